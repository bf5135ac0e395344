//! The state in memory that look-ups read while entries are applied.

use super::row_cache::RowCache;
use crate::verdicts::outcomes::Outcomes;
use crate::verdicts::{Timeline, WriteHistory};
use beam_store::checksums::Checksums;
use beam_wire::database::Erasure;
use beam_wire::message::space::Uncommitted;
use beam_wire::{DatabaseId, LogIndex};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock};

/// The state in memory that the applier shares with readers. Each part has its own lock, and
/// nothing takes two of them at the same time.
pub struct SharedState {
    outcomes: Mutex<Outcomes>,
    timeline: Mutex<Timeline>,
    history: OnceLock<WriteHistory>,
    row_cache: RowCache,
    checksums: Mutex<Checksums>,
    /// Versions that other nodes copy, each with the index that was applied when it was last
    /// requested.
    copied_versions: Mutex<BTreeMap<LogIndex, LogIndex>>,
    /// The oldest index that an operator wants to be readable.
    given_up_before: AtomicU64,
    /// The same for single databases, until the applier has taken it.
    given_up_in: Mutex<BTreeMap<DatabaseId, LogIndex>>,
    are_checksums_wanted: AtomicBool,
    uncommitted: Mutex<UncommittedParts>,
}

/// The transactions that have parts and are not committed.
#[derive(Clone, Default)]
pub struct UncommittedParts {
    /// The oldest of them.
    pub transactions: Vec<Uncommitted>,
    /// The disk space that their commits will take, beyond what they have now.
    pub needed_bytes: u64,
}

const POISONED: &str = "no holder of this lock panics";

impl SharedState {
    /// The state of a view that has been opened.
    pub fn new(outcomes: Outcomes, timeline: Timeline, checksums: Checksums) -> SharedState {
        SharedState {
            outcomes: Mutex::new(outcomes),
            timeline: Mutex::new(timeline),
            history: OnceLock::new(),
            row_cache: RowCache::new(),
            checksums: Mutex::new(checksums),
            copied_versions: Mutex::default(),
            given_up_before: AtomicU64::new(0),
            given_up_in: Mutex::default(),
            are_checksums_wanted: AtomicBool::new(false),
            uncommitted: Mutex::default(),
        }
    }

    /// The transactions that have parts.
    pub fn uncommitted(&self) -> MutexGuard<'_, UncommittedParts> {
        self.uncommitted.lock().expect(POISONED)
    }

    /// The outcomes of recent entries.
    pub fn outcomes(&self) -> MutexGuard<'_, Outcomes> {
        self.outcomes.lock().expect(POISONED)
    }

    /// When the judged entries were stamped.
    pub fn timeline(&self) -> MutexGuard<'_, Timeline> {
        self.timeline.lock().expect(POISONED)
    }

    /// The write history of a database; none until it covers all entries that are applied.
    pub fn history(&self, database: DatabaseId) -> Option<WriteHistory> {
        self.history.get()?.of(database)
    }

    /// Shows the write history to readers, from now on.
    pub fn share_history(&self, history: &WriteHistory) {
        self.history.get_or_init(|| history.clone());
    }

    /// The checksums. They may be one run of entries ahead of what can be read.
    pub fn checksums(&self) -> MutexGuard<'_, Checksums> {
        self.checksums.lock().expect(POISONED)
    }

    /// Tells the applier whether someone waits until the checksums are settled.
    pub fn set_checksums_wanted(&self, are_wanted: bool) {
        self.are_checksums_wanted.store(are_wanted, Ordering::Relaxed);
    }

    /// See [`SharedState::set_checksums_wanted`].
    pub fn are_checksums_wanted(&self) -> bool {
        self.are_checksums_wanted.load(Ordering::Relaxed)
    }

    /// Keeps a version readable while another node copies it: until a whole history has been
    /// applied after `applied`.
    pub fn keep_readable(&self, version: LogIndex, applied: LogIndex) {
        self.copied_versions.lock().expect(POISONED).insert(version, applied);
    }

    /// The oldest version that is still being copied. `is_current` returns whether a request at
    /// that applied index still counts.
    pub fn oldest_copied(&self, is_current: impl Fn(LogIndex) -> bool) -> Option<LogIndex> {
        let mut copied = self.copied_versions.lock().expect(POISONED);
        copied.retain(|_, requested_at| is_current(*requested_at));
        copied.keys().next().copied()
    }

    /// Asks the applier to make all versions before an applied one unreadable, even if they are
    /// being copied.
    pub fn give_up_before(&self, of: Erasure, oldest: LogIndex) {
        match of {
            Erasure::All => {
                self.given_up_before.fetch_max(oldest.0, Ordering::Relaxed);
            }
            Erasure::Only(database) => {
                let mut all = self.given_up_in.lock().expect(POISONED);
                let own = all.entry(database).or_default();
                *own = oldest.max(*own);
            }
        }
    }

    /// What was given up in single databases since the last call, as far as that is applied.
    pub fn take_given_up(&self, applied: LogIndex) -> Vec<(DatabaseId, LogIndex)> {
        let mut all = self.given_up_in.lock().expect(POISONED);
        let taken =
            Vec::from_iter(all.iter().map(|(database, oldest)| (*database, applied.min(*oldest))));
        all.retain(|_, oldest| *oldest > applied);
        taken
    }

    /// The newest index that [`SharedState::give_up_before`] was called with for all databases.
    pub fn given_up_before(&self) -> LogIndex {
        LogIndex(self.given_up_before.load(Ordering::Relaxed))
    }

    /// Recent results of look-ups.
    pub fn row_cache(&self) -> &RowCache {
        &self.row_cache
    }
}
