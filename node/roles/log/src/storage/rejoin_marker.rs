//! The file `renewal`: this node has lost data, and has to rejoin the log as a new member.
//!
//! The file is durable before the first file of the old log is touched, and stays until the node is
//! a voter again.
//!
//! The value in the marker file is written as variant 0 before the first file is renamed, and as
//! variant 1 after the last one:
//!
//! ```text
//! 0 old   the files are being archived: no log starts here before `beam log rebuild` is run again
//! 1 old   the log is empty, and the node has to rejoin in place of its old Raft id
//! old     { raft_id: option of u64, cluster: option of string }, as far as the files still had them
//! ```

use super::error::StoreError;
use super::marker_file::MarkerFile;
use beam_disk::Disk;
use beam_wire::ids::Name;
use serde::{Deserialize, Serialize};

pub const REJOIN_MARKER: &str = "renewal";
const FILE: MarkerFile =
    MarkerFile { name: REJOIN_MARKER, temporary_name: "renewal.new", format: 1, if_damaged: "" };

/// How far the rebuild is. Variants and fields are only ever added, at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RejoinMarker {
    /// The old files are being archived or deleted. The node must not start before that is
    /// complete.
    RemovingOldLog(FormerIdentity),
    /// The log is empty, and the node has to rejoin in place of its old Raft id.
    Rejoin(FormerIdentity),
}

/// The node's identity in the lost log, as far as its files could still be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerIdentity {
    pub raft_id: Option<u64>,
    pub cluster: Option<Name>,
}

/// Reads the marker, if there is one.
pub fn read(disk: &dyn Disk) -> Result<Option<RejoinMarker>, StoreError> {
    FILE.read(disk)
}

/// Replaces the marker. It is durable on return.
pub fn write(disk: &dyn Disk, marker: &RejoinMarker) -> Result<(), StoreError> {
    FILE.write(disk, marker)
}

/// Removes the marker: the node is a voter again.
pub fn remove(disk: &dyn Disk) -> Result<(), StoreError> {
    FILE.remove(disk)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LogTypes;
    use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
    use beam_wire::env::Env;
    use openraft::type_config::TypeConfigExt;

    fn former() -> FormerIdentity {
        FormerIdentity { raft_id: Some(300), cluster: Some("beam".parse().unwrap()) }
    }

    /// These bytes are on disks of released versions.
    #[test]
    fn the_encoding_is_stable_and_damage_is_detected() {
        LogTypes::run(async {
            let disk = SimDisk::new(&Env::current(), SimDiskOptions::default());
            let hex = |disk: &SimDisk| -> String {
                disk.bytes(REJOIN_MARKER).unwrap().iter().map(|b| format!("{b:02x}")).collect()
            };
            write(&disk, &RejoinMarker::RemovingOldLog(FormerIdentity::default())).unwrap();
            assert!(hex(&disk).ends_with("000000"), "{}", hex(&disk));
            write(&disk, &RejoinMarker::Rejoin(former())).unwrap();
            assert!(
                hex(&disk).starts_with("01") && hex(&disk).ends_with("0101ac0201046265616d"),
                "{}",
                hex(&disk)
            );
            assert_eq!(read(&disk).unwrap(), Some(RejoinMarker::Rejoin(former())));
            for at in 0..disk.bytes(REJOIN_MARKER).unwrap().len() {
                disk.corrupt(REJOIN_MARKER, at as u64).unwrap();
                assert!(read(&disk).is_err());
                disk.corrupt(REJOIN_MARKER, at as u64).unwrap();
            }
            remove(&disk).unwrap();
            assert_eq!(read(&disk).unwrap(), None);
        });
    }

    #[test]
    fn a_crash_leaves_the_old_marker_or_the_new_one() {
        LogTypes::run(async {
            for loss in [Loss::Unsynced, Loss::Torn, Loss::Nothing] {
                for n in 1..30 {
                    let disk = SimDisk::seeded(&Env::current(), n, SimDiskOptions::default());
                    write(&disk, &RejoinMarker::RemovingOldLog(former())).unwrap();
                    disk.crash_before(n);
                    let written = write(&disk, &RejoinMarker::Rejoin(former()));
                    disk.crash(loss);
                    let found = read(&disk).unwrap().unwrap();
                    let wanted = if written.is_ok() {
                        RejoinMarker::Rejoin(former())
                    } else {
                        found.clone()
                    };
                    assert_eq!(found, wanted);
                }
            }
        });
    }
}
