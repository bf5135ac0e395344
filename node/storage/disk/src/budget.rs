//! One limit for all that a node keeps on its disk only for a while: temporary files of queries,
//! and parts of large transactions that are not committed yet.
//!
//! Together they may take half of the room that there would be without them. The other half stays
//! for the database. The room is measured at each request, so the budget shrinks as the database
//! grows, or as other programs fill the disk.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The budget of one node. Clones share it.
#[derive(Clone, Debug)]
pub struct Budget {
    used_bytes: Arc<AtomicU64>,
    room: fn(&Path) -> u64,
}

/// Bytes that count against a budget until this is dropped.
#[derive(Debug)]
pub struct Share {
    budget: Budget,
    directory: PathBuf,
    bytes: u64,
}

impl Budget {
    /// `room` returns the free bytes on the disk of a directory, less its reserve.
    pub fn new(room: fn(&Path) -> u64) -> Budget {
        Budget { used_bytes: Arc::default(), room }
    }

    /// An empty share, for files in a directory.
    pub fn share(&self, directory: &Path) -> Share {
        Share { budget: self.clone(), directory: directory.to_owned(), bytes: 0 }
    }
}

impl Share {
    /// Adds bytes that are about to be written, unless they would exceed the budget. Returns
    /// whether it did.
    #[must_use]
    pub fn grow(&mut self, bytes: u64) -> bool {
        self.grow_within(bytes, [])
    }

    /// The same for owners, each of which gets no more once it holds its portion of the budget.
    #[must_use]
    pub fn grow_within(&mut self, bytes: u64, owners: impl IntoIterator<Item = Portion>) -> bool {
        let room_after = (self.budget.room)(&self.directory).saturating_sub(bytes);
        let budget_bytes = room_after.midpoint(self.budget.used_bytes.load(Relaxed) + bytes);
        if owners.into_iter().any(|owner| owner.held_bytes > budget_bytes / 8 * owner.eighths) {
            return false;
        }
        let within_half = |used: u64| Some(used + bytes).filter(|used| *used <= room_after);
        let is_granted = self.budget.used_bytes.try_update(Relaxed, Relaxed, within_half).is_ok();
        if is_granted {
            self.bytes += bytes;
        }
        is_granted
    }

    /// Sets the bytes that are on the disk, whatever the budget.
    pub fn set(&mut self, bytes: u64) {
        self.budget.used_bytes.fetch_add(bytes, Relaxed);
        self.budget.used_bytes.fetch_sub(std::mem::replace(&mut self.bytes, bytes), Relaxed);
    }
}

/// What an owner of files holds of a budget, and may hold.
#[derive(Clone, Copy, Debug)]
pub struct Portion {
    /// The size of all its files.
    pub held_bytes: u64,
    /// The owner's limit, in eighths of the budget.
    pub eighths: u64,
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_leaves_a_quarter_to_the_others() {
        let mut share = Budget::new(|_| 1200).share(Path::new(""));
        share.set(800);
        assert_eq!(
            [800, 700]
                .map(|held_bytes| share.grow_within(10, [Portion { held_bytes, eighths: 6 }])),
            [false, true]
        );
    }

    #[test]
    fn all_shares_together_leave_as_much_room_as_they_take() {
        let budget = Budget::new(|_| 100);
        let (mut parts, mut query) = (budget.share(Path::new("a")), budget.share(Path::new("b")));
        assert!(!query.grow(51));
        parts.set(60);
        assert!(!query.grow(21) && query.grow(20));
        assert!(!parts.grow(11));
        drop(query);
        assert!(parts.grow(20));
    }
}
