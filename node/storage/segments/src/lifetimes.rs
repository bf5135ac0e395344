//! Ranges of the indexes at which versions of facts were inserted and deleted.

use crate::VALUE_MAX;
use beam_model::LogIndex;
use serde::{Deserialize, Serialize};

/// The index at which a live fact is deleted: later than any entry.
pub const NEVER: u64 = VALUE_MAX;

/// The versions that were inserted in one range of indexes, and deleted in another. Both ends are
/// included.
///
/// A reader selects versions with it. A table and its pages describe their rows with it, so that
/// most are skipped unread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lifetimes {
    /// The first and the last index of insertion.
    pub inserted: [u64; 2],
    /// The first and the last index of deletion.
    pub deleted: [u64; 2],
}

impl Lifetimes {
    /// Every version.
    pub const ALL: Lifetimes = Lifetimes { inserted: [0, NEVER], deleted: [0, NEVER] };
    /// No version.
    pub const NONE: Lifetimes = Lifetimes { inserted: [NEVER, 0], deleted: [NEVER, 0] };
    /// The versions that are not deleted.
    pub const LIVE: Lifetimes = Lifetimes { deleted: [NEVER, NEVER], ..Lifetimes::ALL };

    /// The facts of the database at an index.
    pub fn at(index: LogIndex) -> Lifetimes {
        Lifetimes { inserted: [0, index.0], ..Lifetimes::outliving(index) }
    }

    /// The versions that are live, or were deleted after an index.
    pub fn outliving(index: LogIndex) -> Lifetimes {
        Lifetimes { deleted: [index.0.saturating_add(1).min(NEVER), NEVER], ..Lifetimes::ALL }
    }

    /// The versions that were deleted after one index, up to and including another.
    pub fn deleted_between(after: LogIndex, until: LogIndex) -> Lifetimes {
        Lifetimes { deleted: [after.0.saturating_add(1), until.0.min(NEVER - 1)], ..Lifetimes::ALL }
    }

    /// Whether it has a version.
    #[inline]
    pub fn contain(&self, inserted: u64, deleted: u64) -> bool {
        self.overlap(&Lifetimes { inserted: [inserted; 2], deleted: [deleted; 2] })
    }

    /// Whether a version can be in both.
    #[inline]
    pub fn overlap(&self, other: &Lifetimes) -> bool {
        let overlap = |a: [u64; 2], b: [u64; 2]| a[0].max(b[0]) <= a[1].min(b[1]);
        overlap(self.inserted, other.inserted) & overlap(self.deleted, other.deleted)
    }

    /// The smallest ranges that have the versions of both.
    pub fn union(&self, other: &Lifetimes) -> Lifetimes {
        let union = |a: [u64; 2], b: [u64; 2]| [a[0].min(b[0]), a[1].max(b[1])];
        Lifetimes {
            inserted: union(self.inserted, other.inserted),
            deleted: union(self.deleted, other.deleted),
        }
    }
}

/// The lowest and the highest of some indexes; none if there are none.
pub(crate) fn span(indexes: &[u64]) -> Option<[u64; 2]> {
    Some([*indexes.iter().min()?, *indexes.iter().max()?])
}
