//! Changes in the order in which they were requested, and what happens to them while the disk is
//! full.
//!
//! A change stays in the queue until it is made. When the disk is full, an interrupted change is
//! repaired, and the rest waits until there is space. Repairs, truncations and [urgent
//! changes](Change::is_urgent) take space from the reserve file.

use super::change::Change;
use super::log_files::LogFiles;
use super::segment::Segment;
use crate::storage::error::StoreError;
use crate::storage::free_space::{SpaceStatus, reserve};
use crate::storage::machine_state::MachineState;
use crate::storage::read_budget::is_data;
use crate::storage::reserve_file::ReserveFile;
use crate::types::{Entry, LogId};
use beam_disk::{Disk, DiskSpace};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

/// The files of a log, and the changes that are to be made to them.
pub struct WriteQueue {
    disk: Arc<dyn Disk>,
    files: LogFiles,
    reserve_bytes: u64,
    reserve_file: ReserveFile,
    /// The waiting changes in order. They follow the changes in `batch`.
    changes: VecDeque<Change>,
    batch: Batch,
    status: SpaceStatus,
    space: DiskSpace,
    /// A change failed because the disk was full: the files need [`LogFiles::repair`].
    interrupted: bool,
    closed: bool,
}

/// Entries that are written together, and the newest positions that were set between them.
/// Positions name earlier entries only.
#[derive(Default)]
struct Batch {
    entries: Vec<Entry>,
    committed: Option<LogId>,
    machine: Option<Arc<MachineState>>,
}

/// The state of the queue after [`WriteQueue::write`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// All changes are made.
    Complete,
    /// The rest waits for space on the disk.
    WaitsForSpace,
}

impl WriteQueue {
    pub fn new(
        disk: Arc<dyn Disk>,
        files: LogFiles,
        reserve_bytes: u64,
    ) -> Result<Self, StoreError> {
        let space = disk.space()?;
        let mut reserve_file = ReserveFile::open(&*disk)?;
        reserve_file.fit(files.bytes()?, reserve(space, reserve_bytes));
        let mut queue = Self {
            disk,
            files,
            reserve_bytes,
            reserve_file,
            changes: VecDeque::new(),
            batch: Batch::default(),
            status: SpaceStatus::default(),
            space,
            interrupted: false,
            closed: false,
        };
        queue.refresh_space()?;
        Ok(queue)
    }

    /// All segments, in order.
    pub fn segments(&self) -> &[Arc<Segment>] {
        self.files.segments()
    }

    /// The index at which the log would end after a crash: that of its newest entry on disk, or of
    /// the last removed one.
    pub fn durable_end(&self) -> Option<u64> {
        // An interrupted change may not have saved the metadata.
        let purged = if self.interrupted { None } else { self.files.purged() };
        self.files.last().max(purged.map(|id| id.index))
    }

    /// The newest index in the segments.
    pub fn last_in_segments(&self) -> Option<u64> {
        self.files.last_in_segments()
    }

    /// Whether a committed or applied position has been set, and is not durable yet.
    pub fn is_unsaved(&self) -> bool {
        self.files.is_unsaved()
    }

    /// The size of all segment files.
    pub fn bytes(&self) -> Result<u64, StoreError> {
        self.files.bytes()
    }

    /// Whether [`Change::Close`] was made: only the metadata file is still open.
    pub fn is_closed(&self) -> bool {
        self.closed
    }

    /// Whether [`Change::Close`] is waiting.
    pub fn is_closing(&self) -> bool {
        self.changes.iter().any(|change| matches!(change, Change::Close))
    }

    /// The disk's space at the last write.
    pub fn space(&self) -> (SpaceStatus, DiskSpace) {
        (self.status, self.space)
    }

    /// The space to keep free, in bytes.
    pub fn reserve(&self) -> u64 {
        reserve(self.space, self.reserve_bytes)
    }

    /// The space that the reserve file can give.
    pub fn reserve_file_bytes(&self) -> u64 {
        self.reserve_file.bytes()
    }

    /// Gives the reserve file its size, if the disk has room. `log_bytes` is the size of all
    /// segment files.
    pub fn fill_reserve(&mut self, log_bytes: u64) -> Result<(), StoreError> {
        if self.status == SpaceStatus::Exhausted {
            return Ok(());
        }
        self.reserve_file.fit(log_bytes, self.reserve());
        self.reserve_file.fill(&*self.disk)
    }

    /// Waits until a simulated disk has synced everything.
    pub async fn settled(&self) -> Result<(), StoreError> {
        Ok(self.disk.settled().await?)
    }

    /// Closes the last open file.
    pub fn finish(self) -> Result<(), StoreError> {
        self.files.close_metadata()
    }

    pub fn push(&mut self, changes: Vec<Change>) {
        self.changes.extend(changes);
    }

    /// Makes the changes now, or fails if the disk is full.
    pub fn write_now(&mut self, changes: Vec<Change>) -> Result<(), StoreError> {
        self.push(changes);
        match self.write()? {
            Progress::Complete => Ok(()),
            Progress::WaitsForSpace => {
                let message = "the disk of the log is full: free some space, then start again";
                Err(io::Error::new(io::ErrorKind::StorageFull, message).into())
            }
        }
    }

    /// Makes the changes as far as there is space. They are durable on return (on a simulated disk,
    /// after [`WriteQueue::settled`]).
    pub fn write(&mut self) -> Result<Progress, StoreError> {
        for change in &self.changes {
            if let Change::ReportDamage { file, why } = change {
                return Err(StoreError::Corrupt { file: file.clone(), why: why.clone() });
            }
        }
        self.refresh_space()?;
        loop {
            let progress = self.write_what_fits()?;
            let lacks_space =
                progress == Progress::WaitsForSpace && (self.interrupted || self.is_urgent());
            if !lacks_space || !self.reserve_file.release(&*self.disk)? {
                return Ok(progress);
            }
        }
    }

    fn refresh_space(&mut self) -> Result<(), StoreError> {
        self.space = self.disk.space()?;
        if self.status != SpaceStatus::Sufficient {
            self.reserve_file.refresh(&*self.disk)?;
        }
        // Space that the reserve file has released does not count as free for clients' entries.
        let free_bytes = self.space.free_bytes.saturating_sub(self.reserve_file.missing_bytes());
        self.status = self.status.next(DiskSpace { free_bytes, ..self.space }, self.reserve_bytes);
        Ok(())
    }

    /// Whether an [urgent change](Change::is_urgent) waits.
    fn is_urgent(&self) -> bool {
        !self.batch.entries.iter().all(is_data) || self.changes.iter().any(Change::is_urgent)
    }

    fn write_what_fits(&mut self) -> Result<Progress, StoreError> {
        match self.repair().and_then(|()| self.write_in_order()) {
            Ok(Progress::Complete) => return Ok(Progress::Complete),
            Ok(Progress::WaitsForSpace) => {}
            Err(e) if e.is_disk_full() => self.interrupted = true,
            Err(e) => return Err(e),
        }
        // Repair at once, for readers of the last segment, and free space. If the disk is too full
        // even for that, the next call tries again.
        match self.repair().and_then(|()| self.free_space()) {
            Err(e) if e.is_disk_full() => self.interrupted = true,
            Err(e) => return Err(e),
            Ok(()) => {}
        }
        Ok(Progress::WaitsForSpace)
    }

    fn repair(&mut self) -> Result<(), StoreError> {
        if self.interrupted {
            self.files.repair()?;
            self.interrupted = false;
        }
        Ok(())
    }

    /// Carries out truncations ahead of changes that need space. Only durable entries are removed,
    /// and no waiting change depends on them.
    fn free_space(&mut self) -> Result<(), StoreError> {
        let upto = |change: &Change| match change {
            Change::RemoveUpTo(upto) if self.files.last() >= Some(upto.index) => Some(*upto),
            _ => None,
        };
        let Some(upto) = self.changes.iter().filter_map(upto).max() else { return Ok(()) };
        // A start applies the entries after the saved position again, so that position must not lie
        // before `upto`. The newest position may name entries that still wait.
        if self.files.applied() < Some(upto)
            && let Some(waiting) = self.waiting_machine()
        {
            let Some(rewound) = waiting.rewound(upto) else { return Ok(()) };
            self.files.set_progress(None, Some(&Arc::new(rewound)));
        }
        self.files.remove_up_to(upto)
    }

    /// The newest state of the state machine that is still to be saved.
    fn waiting_machine(&self) -> Option<&Arc<MachineState>> {
        let queued = self.changes.iter().rev().find_map(|change| match change {
            Change::SaveMachine(machine) => Some(machine),
            _ => None,
        });
        queued.or(self.batch.machine.as_ref())
    }

    fn write_in_order(&mut self) -> Result<Progress, StoreError> {
        loop {
            while let Some(change) = self.changes.pop_front() {
                match change {
                    Change::Append(more) if self.batch.entries.is_empty() => {
                        self.batch.entries = more
                    }
                    Change::Append(more) => self.batch.entries.extend(more),
                    Change::SaveCommitted(id) => self.batch.committed = Some(id),
                    Change::SaveMachine(machine) => self.batch.machine = Some(machine),
                    other => {
                        self.changes.push_front(other);
                        break;
                    }
                }
            }
            if self.status == SpaceStatus::Exhausted
                && !self.batch.entries.is_empty()
                && !self.is_urgent()
            {
                return Ok(Progress::WaitsForSpace);
            }
            self.files.append(&self.batch.entries)?;
            let Batch { committed, machine, .. } = std::mem::take(&mut self.batch);
            self.files.set_progress(committed, machine.as_ref());
            let Some(change) = self.changes.pop_front() else { return Ok(Progress::Complete) };
            if let Err(e) = self.make(&change) {
                self.changes.push_front(change);
                return Err(e);
            }
        }
    }

    fn make(&mut self, change: &Change) -> Result<(), StoreError> {
        match change {
            Change::Append(_) | Change::SaveCommitted(_) | Change::SaveMachine(_) => {
                unreachable!("these are batched")
            }
            Change::ReportDamage { .. } => unreachable!("write() returns it first"),
            Change::SaveVote(vote) => self.files.save(|metadata| metadata.vote = Some(*vote)),
            Change::SaveEpoch(epoch) => self.files.save(|metadata| metadata.epoch = Some(*epoch)),
            Change::BeginEpoch(new) => self.files.begin_epoch(new),
            Change::Save => self.files.save(|_| ()),
            Change::RemoveFrom(index) => self.files.remove_from(*index),
            Change::RemoveUpTo(upto) => self.files.remove_up_to(*upto),
            Change::Seal => self.files.seal(),
            Change::Close => {
                self.files.close_segments()?;
                self.closed = true;
                Ok(())
            }
        }
    }
}
