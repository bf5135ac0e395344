//! Limits on free disk space. When space gets low, views stop copying, to leave the rest for views
//! that serve. When it is nearly gone, serving views stop applying entries, too, but still answer.
//! Both resume by themselves once there is space again.
//!
//! Api nodes refuse inserts long before that ([`room_for_inserts`]), so that views can still apply
//! the deletes and drops which free space.

use crate::Disks;
use beam_disk::DiskSpace;
use beam_wire::message::space::Room;
use std::path::Path;

/// Space that must stay free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reserve {
    /// While copying.
    Copying,
    /// While applying. During a merge, tables are briefly on the disk twice.
    Applying,
}

impl Reserve {
    /// In bytes. On a small disk it is a fraction of the disk's size.
    fn of(self, total_bytes: u64) -> u64 {
        match self {
            Reserve::Copying => (512 << 20).min(total_bytes / 20),
            Reserve::Applying => (128 << 20).min(total_bytes / 80),
        }
    }

    /// Whether a disk has more free space than that.
    pub fn is_left(self, free_bytes: u64, total_bytes: u64) -> bool {
        free_bytes > self.of(total_bytes)
    }

    /// Whether the disk of a directory has more free space than that. True if the system does not
    /// report free space: writes then fail when the disk is full.
    pub fn is_left_at(self, disks: &dyn Disks, directory: &Path) -> bool {
        disks.space(directory).is_none_or(|space| self.is_left(space.free_bytes, space.total_bytes))
    }
}

/// A merge makes no segment that is larger than this fraction of the disk, because freeing any of
/// its space means writing it again.
pub const SEGMENT_ONE_IN: u64 = 8;

/// The room for inserts on a disk. They leave enough to write the largest segment again, and to
/// commit the parts that are stored.
pub fn room_for_inserts(
    space: DiskSpace,
    largest_segment_bytes: u64,
    uncommitted_bytes: u64,
) -> Room {
    // A single batch, a replica with a larger disk or an earlier release may have written a larger
    // segment.
    let rewriting_bytes = largest_segment_bytes.min(space.total_bytes / SEGMENT_ONE_IN * 2);
    let reserve_bytes =
        Reserve::Copying.of(space.total_bytes) + rewriting_bytes + uncommitted_bytes;
    Room { free_bytes: space.free_bytes, reserve_bytes }
}

/// The free bytes of a directory's disk above all reserves.
pub fn room(directory: &Path) -> u64 {
    space(directory).map_or(u64::MAX, |space| {
        space.free_bytes.saturating_sub(Reserve::Copying.of(space.total_bytes))
    })
}

/// The space of a directory's file system; none if the system does not report it, or the file
/// system has no limit.
pub fn space(directory: &Path) -> Option<DiskSpace> {
    let found = rustix::fs::statvfs(directory).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
    (found.f_blocks > 0).then(|| DiskSpace {
        free_bytes: bytes(found.f_bavail),
        total_bytes: bytes(found.f_blocks),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copying_stops_before_applying() {
        let (large, small) = (1 << 40, 1 << 30);
        let stops = |total: u64, free: u64| {
            [Reserve::Copying, Reserve::Applying].map(|r| !r.is_left(free, total))
        };
        assert_eq!(stops(large, 1 << 30), [false, false]);
        assert_eq!(stops(large, 300 << 20), [true, false]);
        assert_eq!(stops(large, 100 << 20), [true, true]);
        assert_eq!(stops(small, 100 << 20), [false, false]);
        assert_eq!(stops(small, 20 << 20), [true, false]);
        assert_eq!(stops(small, 0), [true, true]);
    }
}
