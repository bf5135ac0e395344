//! What is being written to each database. Only a database that has changed can have merges to do.

use super::store::{Store, lock};
use beam_wire::DatabaseId;
use beam_wire::env::Size;
use std::collections::BTreeMap;

/// What is being written to a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// Little or nothing.
    Resting,
    /// Many rows, in small batches.
    Writing,
    /// Batches of [`Size::DirectRows`] or more.
    Loading,
}

/// What was written to the databases of a store.
#[derive(Default)]
pub(super) struct Writes {
    /// The databases that have changed since [`Store::take_activity`] was last called.
    recent: BTreeMap<DatabaseId, Recent>,
    /// The rows of large batches since each database last rested.
    loaded_rows: BTreeMap<DatabaseId, u64>,
}

#[derive(Default)]
struct Recent {
    /// Rows and deletions.
    rows: u64,
    /// Whether a large batch was among them.
    has_loaded: bool,
}

impl Store {
    /// The databases that have changed since the last call, and what was written to them.
    pub fn take_activity(&self) -> BTreeMap<DatabaseId, Activity> {
        let activity = |recent: Recent| match recent.has_loaded {
            true => Activity::Loading,
            false if recent.rows >= self.sizes().get(Size::DirectRows) as u64 => Activity::Writing,
            false => Activity::Resting,
        };
        let recent = std::mem::take(&mut lock(&self.writes).recent);
        recent.into_iter().map(|(database, recent)| (database, activity(recent))).collect()
    }

    /// Notes that databases may have jobs to do.
    pub(super) fn note_changed(&self, databases: &[DatabaseId]) {
        let recent = &mut lock(&self.writes).recent;
        for database in databases {
            recent.entry(*database).or_default();
        }
    }

    /// Notes what a batch has written to its database.
    pub(super) fn note_written(&self, rows: usize, deletions: usize) {
        let is_large = rows >= self.sizes().get(Size::DirectRows);
        let writes = &mut *lock(&self.writes);
        let recent = writes.recent.entry(self.database()).or_default();
        recent.rows += (rows + deletions) as u64;
        recent.has_loaded |= is_large;
        if is_large {
            *writes.loaded_rows.entry(self.database()).or_default() += rows as u64;
        }
    }

    /// The rows of large batches since the last call.
    pub(super) fn take_loaded_rows(&self) -> u64 {
        lock(&self.writes).loaded_rows.remove(&self.database()).unwrap_or(0)
    }
}
