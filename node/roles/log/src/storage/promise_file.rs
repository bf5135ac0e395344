//! The file `promise`: for how long this node may promise a leader to elect no other. The next
//! start waits that long, whatever its own settings are.

use super::error::StoreError;
use super::marker_file::MarkerFile;
use beam_disk::Disk;
use std::time::Duration;

const FILE: MarkerFile =
    MarkerFile { name: "promise", temporary_name: "promise.new", format: 1, if_damaged: "" };

/// Reads for how long this node may promise to elect no other leader. Returns none if that is
/// unknown: an earlier version has run here last, or the file is damaged.
pub fn read(disk: &dyn Disk) -> Result<Option<Duration>, StoreError> {
    match FILE.read(disk) {
        Err(e @ (StoreError::Corrupt { .. } | StoreError::UnknownFormat { .. })) => {
            tracing::warn!("the length of earlier promises is unknown: {}", e.finding());
            Ok(None)
        }
        result => result,
    }
}

/// Records the longest promise of this process. The file is durable on return (on a simulated disk,
/// once [`Disk::settled`] returns).
pub fn write(disk: &dyn Disk, lasts: Duration) -> Result<(), StoreError> {
    FILE.write(disk, &lasts)
}
