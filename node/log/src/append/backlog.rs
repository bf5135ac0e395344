//! The backlog of a leader: the entries that it has proposed, and that no majority has yet.
//!
//! Entries commit in order, so each one waits for the whole backlog. A [`Window`] therefore limits
//! it to what the links carry in a moment. Bulk entries beyond it wait outside of the log, where
//! small entries pass them, and where they are dropped if their caller leaves.
//!
//! A caller whose append takes long sends it again, perhaps through another node. The leader
//! remembers its recent bulk entries by a hash, and answers such a retry with the index of the
//! first copy. So a retry never adds to the backlog that it waits for.

use super::stragglers::Stragglers;
use crate::types::Vote;
use beam_remote::log::pipeline::Class;
use beam_wire::command::{Fence, Stamp};
use beam_wire::env::{Env, Watched};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::resilience::Window;
use beam_wire::{LogIndex, codec};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tokio::time::Instant;

/// The first window is less than the largest entry, so that on a slow link only one of these is
/// ever in front of a small one.
const FIRST_WINDOW_BYTES: usize = 256 << 10;
/// Small entries may exceed the window by this factor, and by two of the largest entries. Only a
/// flood of them has to wait.
const SMALL_FACTOR: usize = 4;
const SMALL_EXTRA_BYTES: usize = 2 << 20;
/// With a larger window, the links are fast, and have room for a follower to catch up.
const THIN_WINDOW_BYTES: usize = 2 << 20;
/// A copy is remembered for several time limits of a client's call.
const REMEMBERED_FOR: Duration = Duration::from_secs(120);
/// The most copies that are remembered, in 1 MB. If more commit in that time, the links are fast,
/// and a second copy costs little.
const COPIES_MAX: usize = 8192;

/// What two copies of a bulk entry have in common.
pub(super) type DedupKey = [u8; 32];

/// The first copy of a bulk entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FirstCopy {
    Proposed,
    Committed(LogIndex),
}

/// A copy stands for a later one only while both of these stay the same. After a marked entry,
/// views may judge the later one differently.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Generation {
    pub vote: Option<Vote>,
    pub newest_mark: u64,
}

/// See the top of this file.
pub(crate) struct Backlog {
    env: Env,
    began: Instant,
    state: Watched<State>,
}

struct State {
    generation: Generation,
    window: Window,
    bytes: usize,
    /// How many of its batches have bulk entries.
    bulk_batches: usize,
    stragglers: Stragglers,
    copies: BTreeMap<DedupKey, FirstCopy>,
    /// The committed copies, oldest first.
    committed: VecDeque<(Instant, DedupKey)>,
}

/// A batch in the backlog.
pub(super) struct ProposedBatch {
    vote: Option<Vote>,
    class: Class,
    bytes: usize,
    /// The backlog up to and including it. None for small entries behind a bulk entry: most of that
    /// may have passed the link already, so their time would show a faster one.
    ahead_bytes: Option<usize>,
    at: Instant,
}

impl Backlog {
    pub fn new(env: &Env) -> Backlog {
        let state = State {
            generation: Generation::default(),
            window: Window::new(FIRST_WINDOW_BYTES),
            bytes: 0,
            bulk_batches: 0,
            stragglers: Stragglers::default(),
            copies: BTreeMap::new(),
            committed: VecDeque::new(),
        };
        Backlog { env: env.clone(), began: env.now(), state: Watched::new(state) }
    }

    /// Returns the size of the backlog.
    pub fn bytes(&self) -> usize {
        self.state.read(|state| state.bytes)
    }

    pub(super) fn version(&self) -> u64 {
        self.state.version()
    }

    /// Waits until it may have more room than at a version.
    pub(super) async fn changed_since(&self, version: u64) {
        self.state.changed_since(version).await;
    }

    /// The bytes of a class that may be proposed now. With any room at all, one entry of any size
    /// may.
    pub(super) fn room(&self, class: Class, generation: Generation) -> usize {
        if self.state.read(|state| state.generation != generation) {
            self.state.update(|state| state.begin(generation));
        }
        if is_planted(Bug::BulkUnpaced) {
            return usize::MAX;
        }
        self.state.read(|state| {
            let window_bytes = state.window.bytes(self.env.now() - self.began);
            let limit_bytes = match class {
                Class::Small => window_bytes * SMALL_FACTOR + SMALL_EXTRA_BYTES,
                Class::Bulk => window_bytes,
            };
            limit_bytes.saturating_sub(state.bytes)
        })
    }

    /// Whether bulk entries [pause](super::stragglers) for one of the followers, which have the
    /// entries up to these indexes.
    pub(super) fn pauses_for_straggler(&self, matched: &[u64], usual_lag: Duration) -> bool {
        let now = self.env.now() - self.began;
        self.state.update_silently(|state| {
            let is_thin = state.window.bytes(now) <= THIN_WINDOW_BYTES;
            state.stragglers.pause(if is_thin { matched } else { &[] }, usual_lag, now)
        })
    }

    /// Adds a batch that is proposed now.
    pub(super) fn add(&self, class: Class, bytes: usize) -> ProposedBatch {
        self.state.update_silently(|state| {
            state.bytes += bytes;
            state.bulk_batches += usize::from(class == Class::Bulk);
            let ahead_bytes =
                (class == Class::Bulk || state.bulk_batches == 0).then_some(state.bytes);
            ProposedBatch {
                vote: state.generation.vote,
                class,
                bytes,
                ahead_bytes,
                at: self.env.now(),
            }
        })
    }

    /// Removes a batch. If it was committed, `horizon` is the time that this should have taken at
    /// most.
    pub(super) fn remove(&self, batch: ProposedBatch, horizon: Option<Duration>) {
        let now = self.env.now();
        self.state.update(|state| {
            if batch.vote != state.generation.vote {
                return;
            }
            state.bytes -= batch.bytes;
            state.bulk_batches -= usize::from(batch.class == Class::Bulk);
            if let Some((ahead_bytes, horizon)) = batch.ahead_bytes.zip(horizon) {
                state.window.answered(ahead_bytes, now - batch.at, horizon, now - self.began);
            }
        });
    }

    /// The first copy of an entry. If there is none, the caller must propose the entry, and then
    /// call [`Backlog::settle`].
    pub(super) fn claim(&self, key: DedupKey) -> Option<FirstCopy> {
        self.state.update_silently(|state| {
            state.forget_old_copies(self.env.now());
            let first = state.copies.get(&key).copied();
            state.copies.entry(key).or_insert(FirstCopy::Proposed);
            first
        })
    }

    /// The first copy of an entry is committed at an index, or was refused.
    pub(super) fn settle(&self, key: DedupKey, index: Option<LogIndex>) {
        self.state.update(|state| {
            if let Some(index) = index {
                state.stragglers.committed(index.0, self.env.now() - self.began);
            }

            let was_claimed = state.copies.remove(&key).is_some();
            let newest_mark = state.generation.newest_mark;
            if let Some(index) = index.filter(|index| was_claimed && index.0 > newest_mark) {
                state.copies.insert(key, FirstCopy::Committed(index));
                state.committed.push_back((self.env.now(), key));
            }
        });
    }

    /// Waits until the first copy of an entry is committed, refused or forgotten.
    pub(super) async fn settled(&self, key: DedupKey) {
        self.state
            .wait_for(|state| (state.copies.get(&key) != Some(&FirstCopy::Proposed)).then_some(()))
            .await;
    }
}

impl State {
    fn begin(&mut self, generation: Generation) {
        if generation.vote != self.generation.vote {
            self.window = Window::new(FIRST_WINDOW_BYTES);
            self.bytes = 0;
            self.bulk_batches = 0;
            self.stragglers = Stragglers::default();
        }
        self.generation = generation;
        self.copies.clear();
        self.committed.clear();
    }

    fn forget_old_copies(&mut self, now: Instant) {
        while let Some(&(at, key)) = self.committed.front()
            && (self.committed.len() > COPIES_MAX || now > at + REMEMBERED_FOR)
        {
            self.committed.pop_front();
            self.copies.remove(&key);
        }
    }
}

/// Two api nodes put different fences on the same transaction. All fences from the newest mark on
/// have the same effect.
pub(super) fn dedup_key(body: &[u8], generation: Generation) -> DedupKey {
    let (stamp, command) =
        Stamp::split(body).map_or((None, body), |(stamp, command)| (Some(stamp), command));
    let fence = Fence::of(body);
    let passes = fence != Fence::NEVER && fence.checked_at.0 >= generation.newest_mark;
    let fence = if passes {
        Fence { checked_at: LogIndex(generation.newest_mark), ..fence }
    } else {
        fence
    };
    blake3::Hasher::new().update(&codec::encode(&(stamp, fence))).update(command).finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::name;
    use beam_wire::command::Writer;

    #[test]
    fn copies_have_one_key_only_if_views_judge_them_alike() {
        let key = |client, checked_at, is_marked, command: &str| {
            let stamp = Stamp::untimed(Writer { client: name(client), user: None });
            let body = stamp.put_with(
                Fence { checked_at: LogIndex(checked_at), is_marked },
                command.as_bytes(),
            );
            dedup_key(&body, Generation { vote: None, newest_mark: 10 })
        };
        let first = key("app", 10, false, "facts");
        assert_eq!(key("app", 17, false, "facts"), first);
        assert_ne!(key("app", 9, false, "facts"), first, "the mark fences it off");
        assert_ne!(key("app", u64::MAX, false, "facts"), first, "a probe never commits");
        assert_ne!(key("app", 10, true, "facts"), first);
        assert_ne!(key("other", 10, false, "facts"), first);
        assert_ne!(key("app", 10, false, "other facts"), first);
    }
}
