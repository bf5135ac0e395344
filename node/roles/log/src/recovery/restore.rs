//! Builds a log from the entries of a backup, as the beginning of a new epoch.

use super::new_epoch::NewEpoch;
use crate::storage::error::StoreError;
use crate::storage::files::change::Change;
use crate::storage::files::metadata::Metadata;
use crate::storage::files::open::{OpenedLog, open};
use crate::storage::files::write_queue::WriteQueue;
use crate::storage::lineage_file;
use crate::storage::machine_state::MachineState;
use crate::storage::marker_file::MarkerFile;
use crate::storage::options::StoreOptions;
use crate::storage::standby_file;
use crate::types::{Course, Entry, EntryContent, EpochStart, LogCommand};
use beam_disk::Disk;
use beam_wire::ids::LogIndex;
use beam_wire::message::log::{Lineage, LogIdentity};
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The term of all restored entries: a backup does not hold the original terms.
const RESTORED_TERM: u64 = 1;

const STAGE: MarkerFile =
    MarkerFile { name: "restore", temporary_name: "restore.new", format: 1, if_damaged: "" };

/// How far a node is with a restore that it carries out by itself. The file `restore` keeps the
/// stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// The log is being written, and of no use yet.
    Writing,
    /// The log is complete, and the other log nodes have yet to become its members.
    AddingMembers,
}

impl Stage {
    /// Reads the stage, or returns none if no restore is under way.
    pub fn read(disk: &dyn Disk) -> Result<Option<Stage>, StoreError> {
        STAGE.read(disk)
    }

    /// Notes the stage durably.
    pub fn write(self, disk: &dyn Disk) -> Result<(), StoreError> {
        STAGE.write(disk, &self)
    }

    /// Begins to write, and removes what an interrupted attempt has written.
    pub fn begin(disk: &dyn Disk) -> Result<(), StoreError> {
        Stage::Writing.write(disk)?;
        disk.list()?
            .iter()
            .filter(|name| *name != STAGE.name)
            .try_for_each(|name| disk.remove(name))?;
        Ok(disk.sync_dir()?)
    }

    /// Whether a disk has no log, or only that of an interrupted restore.
    pub fn is_vacant(disk: &dyn Disk) -> Result<bool, StoreError> {
        let is_no_log =
            |name: &String| name == STAGE.temporary_name || standby_file::has_name(name);
        Ok(Stage::read(disk)? == Some(Stage::Writing) || disk.list()?.iter().all(is_no_log))
    }

    /// Whether a disk has a log that was restored completely, or that has been a member of a
    /// cluster.
    pub fn has_log(disk: &dyn Disk) -> Result<bool, StoreError> {
        Ok(match Stage::read(disk)? {
            Some(stage) => stage == Stage::AddingMembers,
            None => lineage_file::read(disk)?.is_some(),
        })
    }

    /// Notes that the restore is complete.
    pub fn end(disk: &dyn Disk) -> Result<(), StoreError> {
        disk.remove(STAGE.name)?;
        Ok(disk.sync_dir()?)
    }
}

/// A log that is being restored.
pub struct RestoredLog {
    queue: WriteQueue,
    metadata: Metadata,
    epochs: Vec<EpochStart>,
    /// The epochs that no appended entry has begun yet, the next one last.
    unannounced: Vec<EpochStart>,
    new_epoch: NewEpoch,
    next: u64,
    has_data: bool,
}

impl RestoredLog {
    /// Creates the log on an empty disk. Each of the `epochs` began at one of the restored entries,
    /// or before the first. `log` is the identity of the log that was backed up, if the backup
    /// knows it.
    pub fn create(
        disk: Arc<dyn Disk>,
        options: StoreOptions,
        first: LogIndex,
        epochs: Vec<EpochStart>,
        log: Option<LogIdentity>,
        new_epoch: NewEpoch,
    ) -> Result<Self, StoreError> {
        let mut metadata = Metadata::new(options.cluster.clone(), new_epoch.raft_id);
        metadata.purged =
            first.0.checked_sub(1).map(|index| new_epoch.log_id(RESTORED_TERM, index));
        let OpenedLog { queue, metadata, .. } = open(disk.clone(), &options, metadata)?;
        if let Some(log) = log {
            lineage_file::write(&*disk, &Lineage { log, base: None })?;
        }
        let unannounced =
            epochs.iter().rev().filter(|start| start.kept.next() >= first).copied().collect();
        Ok(Self { queue, metadata, epochs, unannounced, new_epoch, next: first.0, has_data: false })
    }

    /// Whether any entry was appended by a client.
    pub fn has_data(&self) -> bool {
        self.has_data
    }

    /// Appends the next entries.
    pub fn append(mut self, contents: Vec<EntryContent>) -> Result<Self, StoreError> {
        let mut entries = Vec::with_capacity(contents.len());
        for content in contents {
            // Members that join learn of an epoch from the first entry with data after the entries
            // that the epoch has kept.
            let has_data = matches!(content, EntryContent::Data { .. });
            let began = self.unannounced.pop_if(|start| has_data && start.kept.0 < self.next);
            let payload = match (content, began) {
                (EntryContent::Skip, _) => EntryPayload::Blank,
                (EntryContent::Data { origin, body }, None) => {
                    self.has_data = true;
                    EntryPayload::Normal(LogCommand::Data { origin, body })
                }
                (EntryContent::Data { origin, body }, Some(EpochStart { epoch, kept })) => {
                    EntryPayload::Normal(LogCommand::Begin { epoch, kept, origin, body })
                }
            };
            entries
                .push(Entry { log_id: self.new_epoch.log_id(RESTORED_TERM, self.next), payload });
            self.next += 1;
        }
        self.queue.write_now(vec![Change::Append(entries)])?;
        Ok(self)
    }

    /// Begins the new epoch after the last entry, and closes the log.
    pub fn finish(mut self, last: LogIndex) -> Result<(), StoreError> {
        assert_eq!(last.0 + 1, self.next, "all entries were appended");
        let machine = MachineState {
            applied: Some(self.new_epoch.log_id(RESTORED_TERM, last.0)),
            truncated: self.metadata.purged,
            memberships: Vec::new(),
            course: Course { epochs: self.epochs, ..Course::default() },
        };
        self.new_epoch.begin(
            &mut self.queue,
            &self.metadata,
            machine,
            RESTORED_TERM,
            last,
            last,
        )?;
        self.queue.write_now(vec![Change::Close])?;
        self.queue.finish()
    }
}
