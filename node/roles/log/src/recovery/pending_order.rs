//! The file `pending`: what a log node has to do at its next start, before it opens its log.
//!
//! A running node accepts the order, and the next start carries it out, while nothing else uses the
//! files. The file is removed afterwards, so that an interrupted start repeats the order.
//!
//! The value in the marker file is one of these variants:
//!
//! ```text
//! 0 continue           token u64, seen: end, epoch u64, the new raft_id u64; all entries count as committed
//! 1 archive            token u64, seen: end, epoch u64
//! 2 continue           as 0, then the last index that is known to be committed, u64
//! 3 archive and found  as 4
//! 4 found              as 0, then identity u64, base, earlier epochs: sequence of { epoch u64, kept u64 }
//! end                  { raft_id u64, epoch: option of u64, term: option of u64, last: option of u64 }
//! base                 { version { epoch u64, index u64 }, epoch u64, command format u16 }
//! ```
//!
//! To continue a log, the node appends two entries: where the epoch begins, and its only member. It
//! then writes the new Raft id, the epoch, the vote, `committed` and `course` in one transaction of
//! `meta`. To archive a log, the node renames every file and syncs the directory. That needs atomic
//! renames, as ext4, xfs and btrfs have.

use crate::storage::error::StoreError;
use crate::storage::marker_file::MarkerFile;
use beam_disk::Disk;
use beam_wire::ids::{Epoch, LogIndex};
use beam_wire::message::log::{Base, EpochStart, LogEnd, LogIdentity};
use serde::{Deserialize, Serialize};

pub const PENDING: &str = "pending";
/// The name of the file `pending` until it is durable.
const PENDING_NEW: &str = "pending.new";
const FILE: MarkerFile = MarkerFile {
    name: PENDING,
    temporary_name: PENDING_NEW,
    format: 1,
    if_damaged: ": remove the file",
};

/// An order. Variants are only ever added, at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PendingOrder {
    /// Begin a new epoch with the log of this node, and count all its entries as committed. Only
    /// older releases wrote this order; this one writes [`PendingOrder::ContinueLog`].
    BeginEpoch(BeginEpoch),
    /// Rename all files of the log, and start with an empty one.
    ArchiveLog(ArchiveLog),
    /// Begin a new epoch with the log of this node, as the only member. Its entries are known to be
    /// committed up to the index.
    ContinueLog(BeginEpoch, LogIndex),
    /// Archive the log, and then create a log that continues a version of the views.
    ReplaceLog(FoundLog),
    /// Create a log that continues a version of the views. Any existing log files are left from an
    /// interrupted attempt, and are removed.
    FoundLog(FoundLog),
}

/// An order to begin an epoch with this node as its only member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginEpoch {
    /// The token of the recovery plan.
    pub token: u64,
    /// The log that the plan was made for. If the log has changed, the order is ignored.
    pub seen: LogEnd,
    pub epoch: Epoch,
    /// The node's new Raft id. Messages with the old id belong to the old epoch.
    pub raft_id: u64,
}

/// An order to archive a log that a newer epoch has superseded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveLog {
    /// The token of the recovery plan. It is part of the new file names.
    pub token: u64,
    /// The log that the plan was made for. If the log has changed, the order is ignored.
    pub seen: LogEnd,
    /// The epoch that supersedes the node's own.
    pub epoch: Epoch,
}

/// An order to create a new log that continues a version of the views.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundLog {
    /// The plan, the log that it saw, and the new epoch.
    pub begin: BeginEpoch,
    pub log: LogIdentity,
    pub base: Base,
    /// The start of each epoch but the first, up to that of the base's version.
    pub epochs: Vec<EpochStart>,
}

impl PendingOrder {
    /// The token of the recovery plan.
    pub fn token(&self) -> u64 {
        match self {
            Self::BeginEpoch(begin) | Self::ContinueLog(begin, _) => begin.token,
            Self::ReplaceLog(found) | Self::FoundLog(found) => found.begin.token,
            Self::ArchiveLog(archive) => archive.token,
        }
    }
}

/// Removes a file that a crash has left incomplete.
pub fn remove_incomplete(disk: &dyn Disk) -> Result<(), StoreError> {
    if disk.list()?.iter().any(|name| name == PENDING_NEW) {
        disk.remove(PENDING_NEW)?;
    }
    Ok(())
}

/// Reads the order, if there is one.
pub fn read(disk: &dyn Disk) -> Result<Option<PendingOrder>, StoreError> {
    FILE.read(disk)
}

/// Replaces the order. It is durable on return (on a simulated disk, once [`Disk::settled`]
/// returns).
pub fn write(disk: &dyn Disk, order: &PendingOrder) -> Result<(), StoreError> {
    FILE.write(disk, order)
}

pub fn remove(disk: &dyn Disk) -> Result<(), StoreError> {
    FILE.remove(disk)
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_disk::Directory;
    use beam_wire::codec;

    fn orders() -> [PendingOrder; 2] {
        let seen =
            LogEnd { raft_id: 300, epoch: Some(Epoch(1)), term: Some(4), last: Some(LogIndex(5)) };
        let refounding =
            BeginEpoch { token: 7, seen: seen.clone(), epoch: Epoch(70_001), raft_id: 9 };
        let setting_aside = ArchiveLog { token: 7, seen, epoch: Epoch(70_001) };
        [PendingOrder::BeginEpoch(refounding), PendingOrder::ArchiveLog(setting_aside)]
    }

    /// These bytes are on disks of released versions. A change needs a new format number.
    #[test]
    fn the_encoding_is_stable() {
        let hex = |bytes: Vec<u8>| bytes.iter().map(|b| format!("{b:02x}")).collect::<String>();
        let found = orders().map(|order| hex(codec::encode(&order)));
        assert_eq!(found, ["0007ac02010101040105f1a20409", "0107ac02010101040105f1a204"]);
    }

    #[test]
    fn a_damaged_order_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let disk = Directory::open(directory.path()).unwrap();
        assert_eq!(read(&disk).unwrap(), None);
        for order in orders() {
            write(&disk, &order).unwrap();
            assert_eq!(read(&disk).unwrap(), Some(order));
        }
        let path = directory.path().join(PENDING);
        let intact = std::fs::read(&path).unwrap();
        for at in 0..intact.len() {
            let mut damaged = intact.clone();
            damaged[at] ^= 1;
            std::fs::write(&path, damaged).unwrap();
            assert!(read(&disk).is_err(), "byte {at}");
            std::fs::write(&path, &intact[..at]).unwrap();
            assert!(read(&disk).is_err(), "truncated at {at}");
        }
        remove(&disk).unwrap();
        assert_eq!(read(&disk).unwrap(), None);
    }
}
