//! The backlog of a leader: the entries that it has proposed, and that no majority has yet.
//!
//! Entries commit in order, so each one waits for the whole backlog. A [`Window`] therefore limits
//! the backlog to what the links carry within the target time of a commit. Bulk entries beyond the
//! window wait outside of the log, where small entries pass them, and where they are dropped if
//! their caller leaves.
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

/// The first window is less than the largest entry, so that on a slow link at most one large entry
/// is ever in front of a small one.
const FIRST_WINDOW_BYTES: usize = 256 << 10;
/// Small entries wait only if the backlog exceeds the window times this factor, plus
/// [`SMALL_EXTRA_BYTES`], which is two of the largest entries. Only a flood of small entries gets
/// there.
const SMALL_FACTOR: usize = 4;
const SMALL_EXTRA_BYTES: usize = 2 << 20;
/// The largest window at which links count as thin. Faster links have room for a follower to catch
/// up, so bulk entries do not pause for it.
const THIN_WINDOW_BYTES: usize = 2 << 20;
/// How long a committed bulk entry is remembered: several time limits of a client's call.
const REMEMBERED_FOR: Duration = Duration::from_secs(120);
/// The most bulk entries that are remembered, which takes 1 MB. If more commit within
/// [`REMEMBERED_FOR`], the links are fast, and a second copy costs little.
const COPIES_MAX: usize = 8192;

/// The hash by which the leader recognizes a retry of a bulk entry. [`dedup_key`] computes it.
pub(super) type DedupKey = [u8; 32];

/// The state of the first copy of a bulk entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FirstCopy {
    Proposed,
    Committed(LogIndex),
}

/// The period in which retries are deduplicated. A first copy answers a retry only while the vote
/// and the [newest mark](crate::storage::store::LogStore::newest_mark) stay the same. After a
/// marked entry, views may give the retry another verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Generation {
    pub vote: Option<Vote>,
    pub newest_mark: u64,
}

/// Counts the bytes that the leader has proposed and not yet committed, decides how many more it
/// may propose, and remembers its recent bulk entries.
pub(crate) struct Backlog {
    env: Env,
    began: Instant,
    state: Watched<State>,
}

struct State {
    generation: Generation,
    window: Window,
    bytes: usize,
    /// How many batches in the backlog have bulk entries.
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
    /// The size of the backlog up to and including this batch. None for small entries behind a bulk
    /// entry: most of the bulk entry may have been sent already, so their commit time would
    /// overstate the speed of the link.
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

    /// Waits until the backlog has changed since `version`, and so may have more room.
    pub(super) async fn changed_since(&self, version: u64) {
        self.state.changed_since(version).await;
    }

    /// The bytes of a class that may be proposed now. If the result is not zero, one entry of any
    /// size may be proposed.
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

    /// Whether bulk entries [pause](super::stragglers) now, so that a follower can catch up.
    /// `matched` has the newest index of each follower.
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

    /// Removes a batch once openraft has answered it. For a committed batch, `horizon` is the
    /// target time of its commit, and the window is resized by how the real time compares with it.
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

    /// Returns the state of the entry's first copy. If there is none, this entry becomes the first
    /// copy: the caller must propose it, and then call [`Backlog::settle`].
    pub(super) fn claim(&self, key: DedupKey) -> Option<FirstCopy> {
        self.state.update_silently(|state| {
            state.forget_old_copies(self.env.now());
            let first = state.copies.get(&key).copied();
            state.copies.entry(key).or_insert(FirstCopy::Proposed);
            first
        })
    }

    /// Records that the first copy of an entry was committed at `index`, or refused if that is
    /// none.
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

/// Hashes a body so that its retries get the same key. Two api nodes may put different fences on
/// the same transaction. All fences from the newest mark on have the same effect, so they hash
/// alike.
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
