//! What a log node does about the free space of its disk: a decision from numbers alone.
//!
//! Below the reserve, clients' proposals are refused, but replicated entries are still written, so
//! that a truncation of the log can still be committed and free space. Below a quarter of the
//! reserve, clients' entries wait, unless an [urgent
//! change](super::files::change::Change::is_urgent) follows them. To avoid flapping, each state
//! ends only with 1/8 of the reserve more space than it began with.

use beam_disk::DiskSpace;
use beam_wire::message::space::Room;

/// What the free space of a disk allows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SpaceStatus {
    /// All writes are allowed.
    #[default]
    Sufficient,
    /// Replicated entries are written, but proposals of clients are refused.
    Low,
    /// Only the writes that elect a leader or free space are made.
    Exhausted,
}

impl SpaceStatus {
    /// The status that follows `self`, given the disk's space now.
    pub fn next(self, space: DiskSpace, reserve_bytes: u64) -> SpaceStatus {
        let reserve = reserve(space, reserve_bytes);
        let margin = |already: bool| if already { reserve / 8 } else { 0 };
        if space.free_bytes < reserve / 4 + margin(self == SpaceStatus::Exhausted) {
            SpaceStatus::Exhausted
        } else if space.free_bytes < reserve + margin(self != SpaceStatus::Sufficient) {
            SpaceStatus::Low
        } else {
            SpaceStatus::Sufficient
        }
    }

    /// Whether clients' proposals are refused.
    pub fn refuses_proposals(self) -> bool {
        self != SpaceStatus::Sufficient
    }
}

/// The reserve in bytes: as configured, but at most 5 % of the disk.
pub fn reserve(space: DiskSpace, reserve_bytes: u64) -> u64 {
    reserve_bytes.min(space.total_bytes / 20)
}

/// The room for inserts. Api nodes refuse them at one and a half times the reserve, so that the log
/// still takes deletes and drops.
pub fn room(space: DiskSpace, reserve_bytes: u64) -> Room {
    Room { free_bytes: space.free_bytes, reserve_bytes: reserve(space, reserve_bytes) / 2 * 3 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_changes_with_a_margin() {
        let mut status = SpaceStatus::Sufficient;
        let steps = [
            (2000, SpaceStatus::Sufficient),
            (800, SpaceStatus::Sufficient),
            (799, SpaceStatus::Low),
            (850, SpaceStatus::Low),
            (200, SpaceStatus::Low),
            (199, SpaceStatus::Exhausted),
            (299, SpaceStatus::Exhausted),
            (300, SpaceStatus::Low),
            (899, SpaceStatus::Low),
            (900, SpaceStatus::Sufficient),
            (0, SpaceStatus::Exhausted),
            (2000, SpaceStatus::Sufficient),
        ];
        for (free_bytes, wanted) in steps {
            status = status.next(DiskSpace { free_bytes, total_bytes: 1 << 20 }, 800);
            assert_eq!(status, wanted, "with {free_bytes} bytes free");
        }
    }

    #[test]
    fn the_reserve_of_a_small_disk_is_5_percent() {
        let small = DiskSpace { free_bytes: 51, total_bytes: 1000 };
        assert_eq!(SpaceStatus::Sufficient.next(small, 512 << 20), SpaceStatus::Sufficient);
        let less = DiskSpace { free_bytes: 49, ..small };
        assert_eq!(SpaceStatus::Sufficient.next(less, 512 << 20), SpaceStatus::Low);
    }
}
