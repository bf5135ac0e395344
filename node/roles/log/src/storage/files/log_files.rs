//! The open files of a log, and the changes to them.
//!
//! A change that fails because the disk is full can be repeated after [`LogFiles::repair`].
//!
//! Some changes take several steps, each of which is durable before the next begins:
//!
//! - To begin a log, create `meta.new`, commit, rename it, and sync the directory.
//! - To roll, close the full segment cleanly. Create `segment.new`, commit, rename it, and sync the
//!   directory. List the new segment in `meta`, together with the end of the full one.
//! - To seal for an erasure, write the journal's entries to a segment and zeros to the journal, and
//!   then roll.
//! - To remove entries from the end, empty the journal in the same way. Remove segments from the
//!   list in `meta`, remove their files, and cut the end of the last segment.
//! - To truncate, write the truncation point and the shorter list to `meta` in one transaction, and
//!   remove the files.

use super::change::EpochMetadata;
use super::journal::Journal;
use super::leaders::Leaders;
use super::metadata::{Metadata, MetadataFile, SealedSegment, SegmentRecord};
use super::segment::{Segment, is_segment_name};
use crate::storage::error::StoreError;
use crate::storage::machine_state::MachineState;
use crate::types::{Entry, LogId};
use beam_disk::Disk;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// The open files of a log.
pub struct LogFiles {
    disk: Arc<dyn Disk>,
    metadata_file: MetadataFile,
    metadata: Metadata,
    segment_bytes: u64,
    /// The segments that the metadata lists, in the same order.
    segments: Vec<Arc<Segment>>,
    journal: Journal,
    /// The newest index in the segments.
    last: Option<u64>,
    /// The leaders of the entries in the segments. A roll must not search them on the disk, where
    /// damage would end the writer.
    leaders: Leaders,
    /// The bytes written to the last segment, if it is open for writing.
    written_bytes: Option<u64>,
    /// The space that the files of all segments take, except the last one.
    sealed_bytes: u64,
    /// Whether `metadata` has changes that may be saved later.
    unsaved: bool,
}

impl LogFiles {
    /// `leaders` are those of the entries in the segments, and `last` is their newest index.
    pub fn new(
        disk: Arc<dyn Disk>,
        metadata_file: MetadataFile,
        metadata: Metadata,
        segment_bytes: u64,
        segments: Vec<Arc<Segment>>,
        journal: Journal,
        (leaders, last): (Leaders, Option<u64>),
    ) -> Self {
        let sealed_bytes = sealed_bytes(&metadata, &segments);
        Self {
            disk,
            metadata_file,
            metadata,
            segment_bytes,
            segments,
            journal,
            last,
            leaders,
            written_bytes: None,
            sealed_bytes,
            unsaved: false,
        }
    }

    /// All segments, in order.
    pub fn segments(&self) -> &[Arc<Segment>] {
        &self.segments
    }

    /// The newest index on disk.
    pub fn last(&self) -> Option<u64> {
        self.journal.entries().last().map(|entry| entry.log_id.index).or(self.last)
    }

    /// The newest index in the segments.
    pub fn last_in_segments(&self) -> Option<u64> {
        self.last
    }

    /// The newest entry that the metadata names as removed.
    pub fn purged(&self) -> Option<LogId> {
        self.metadata.purged
    }

    /// The newest entry that the metadata names as applied.
    pub fn applied(&self) -> Option<LogId> {
        self.metadata.machine.applied
    }

    /// Whether a committed or applied position has been set, and is not durable yet.
    pub fn is_unsaved(&self) -> bool {
        self.unsaved
    }

    /// The space that all segment files take.
    pub fn bytes(&self) -> Result<u64, StoreError> {
        Ok(self.sealed_bytes + self.segments.last().map_or(Ok(0), |s| s.allocated_bytes())?)
    }

    /// Changes the metadata, and makes it durable.
    pub fn save(&mut self, change: impl FnOnce(&mut Metadata)) -> Result<(), StoreError> {
        change(&mut self.metadata);
        self.metadata_file.save(&self.metadata)?;
        self.unsaved = false;
        Ok(())
    }

    pub fn begin_epoch(&mut self, new: &EpochMetadata) -> Result<(), StoreError> {
        self.save(|metadata| {
            metadata.raft_id = new.raft_id;
            metadata.epoch = Some(new.epoch);
            metadata.vote = Some(new.vote);
            metadata.committed = Some(new.committed);
            metadata.machine = new.machine.clone();
        })
    }

    /// Appends entries. Those that are already written are skipped: a full disk interrupted the
    /// first attempt.
    pub fn append(&mut self, entries: &[Entry]) -> Result<(), StoreError> {
        let entries = after(self.last(), entries);
        if entries.is_empty() {
            return Ok(());
        }
        // The metadata must name the journal, and have a format that has one.
        let journal_blocks = self.journal.prepare()?;
        if self.metadata.journal_blocks != journal_blocks || !self.metadata_file.is_current() {
            self.save(|metadata| metadata.journal_blocks = journal_blocks)?;
        }
        if self.journal.append(entries)? { Ok(()) } else { self.write_journal_and(entries) }
    }

    /// Writes the journal's entries to the segments, and then the entries `following`.
    fn write_journal_and(&mut self, following: &[Entry]) -> Result<(), StoreError> {
        if self.journal.entries().is_empty() {
            self.append_to_segments(following)?;
        } else {
            let entries = [self.journal.entries(), following].concat();
            self.append_to_segments(after(self.last, &entries))?;
        }
        self.journal.set_written(following.last().map(|entry| entry.log_id.index))
    }

    fn append_to_segments(&mut self, mut entries: &[Entry]) -> Result<(), StoreError> {
        while let Some(first) = entries.first() {
            let used = self.open_last(first.log_id.index)?;
            let segment = self.segments.last().expect("the last segment was just opened");
            let (count, bytes) =
                segment.append(entries, self.segment_bytes.saturating_sub(used).max(1))?;
            self.written_bytes = Some(used + bytes);
            self.last = Some(entries[count - 1].log_id.index);
            entries[..count].iter().for_each(|entry| self.leaders.push(entry.log_id));
            entries = &entries[count..];
        }
        Ok(())
    }

    /// Sets the committed position and the state of the state machine, which the next save makes
    /// durable. Call it only after the entries that they name are written: a new segment saves the
    /// metadata, and after a crash a position beyond the end of the log would mean that entries
    /// were removed.
    pub fn set_progress(&mut self, committed: Option<LogId>, machine: Option<&Arc<MachineState>>) {
        self.unsaved |= committed.is_some() || machine.is_some();
        self.metadata.committed = committed.or(self.metadata.committed);
        // On a full disk, a truncation may have overtaken an older state.
        if let Some(machine) = machine.filter(|machine| machine.applied >= self.metadata.purged) {
            self.metadata.machine = machine.clone();
        }
    }

    /// Opens the last segment for writing, or a new one that begins at `next` if there is none or
    /// it is full. Returns the bytes written to it.
    fn open_last(&mut self, next: u64) -> Result<u64, StoreError> {
        let used = match (self.written_bytes, self.segments.last()) {
            (Some(used), Some(_)) => used,
            // After a restart the size of the entries is unknown. The size of the file is used
            // instead, which is larger.
            (None, Some(segment)) => {
                segment.open_for_writing()?;
                if segment.index_range()?.is_none() { 0 } else { segment.file_bytes()? }
            }
            (_, None) => return self.roll(next),
        };
        self.written_bytes = Some(used);
        if used < self.segment_bytes { Ok(used) } else { self.roll(next) }
    }

    /// Begins a new segment. It is durable before it is listed, so a listed segment always exists.
    fn roll(&mut self, first: u64) -> Result<u64, StoreError> {
        let sealed = match (self.segments.last(), self.last) {
            (Some(full), Some(last)) => {
                full.seal()?;
                Some((full.record.number, SealedSegment { last, bytes: full.file_bytes()? }))
            }
            _ => None,
        };
        self.written_bytes = None;
        let record = SegmentRecord { number: self.metadata.next_segment, first };
        let segment = Segment::create(self.disk.clone(), record)?;
        if let Some((number, sealed)) = sealed {
            self.sealed_bytes += self.segments.last().map_or(Ok(0), |s| s.allocated_bytes())?;
            self.metadata.sealed.insert(number, sealed);
            self.metadata.leaders = self.leaders.clone();
        }
        self.segments.push(Arc::new(segment));
        self.save(|metadata| {
            metadata.next_segment += 1;
            metadata.segments.push(record);
        })?;
        self.written_bytes = Some(0);
        Ok(0)
    }

    /// Leaves all entries in segments that are complete, and nowhere else. A truncation after them
    /// then removes them from the disk.
    pub fn seal(&mut self) -> Result<(), StoreError> {
        self.write_journal_and(&[])?;
        self.journal.clear()?;
        let Some(next) = self.last.map(|last| last + 1) else { return Ok(()) };
        // Opening begins a new segment if the last one is full.
        if self.open_last(next)? > 0 {
            self.roll(next)?;
        }
        Ok(())
    }

    /// Removes the entries from an index on. The shorter list becomes durable first, then files are
    /// removed, then the last one is truncated: after a crash, files that are not listed are
    /// removed, and listed ones are complete.
    pub fn remove_from(&mut self, index: u64) -> Result<(), StoreError> {
        self.write_journal_and(&[])?;
        self.journal.clear()?;
        let keep = self.segments.partition_point(|s| s.record.first < index);
        for segment in self.unlist(keep..self.segments.len())? {
            segment.remove()?;
        }
        self.leaders.remove_from(index);
        if self.last.is_some_and(|last| last >= index) {
            self.last = if self.segments.is_empty() { None } else { index.checked_sub(1) };
        }
        if let Some(segment) = self.segments.last() {
            segment.open_for_writing()?;
            segment.remove_from(index)?;
        }
        Ok(())
    }

    /// Removes the entries up to an index, in whole segments. The position and the shorter list
    /// become durable first: a crash then leaves files that are not listed, never a list of missing
    /// files.
    pub fn remove_up_to(&mut self, upto: LogId) -> Result<(), StoreError> {
        if self.metadata.purged.is_some_and(|purged| purged.index >= upto.index) {
            return Ok(());
        }
        self.metadata.purged = Some(upto);
        self.metadata.leaders.remove_up_to(upto.index);
        self.leaders.remove_up_to(upto.index);
        let ends =
            self.segments.iter().skip(1).map(|next| Some(next.record.first - 1)).chain([self.last]);
        let count = ends
            .take_while(|end| end.is_none_or(|end| end <= upto.index))
            .count()
            .min(self.segments.len());
        for segment in self.unlist(0..count)? {
            segment.remove()?;
        }
        if self.segments.is_empty() {
            self.last = None;
        }
        self.journal.remove_up_to(upto.index);
        Ok(())
    }

    /// Removes segments from the list, and returns them. The last remaining one may be written to
    /// again.
    fn unlist(&mut self, range: Range<usize>) -> Result<Vec<Arc<Segment>>, StoreError> {
        if !range.is_empty() && range.end == self.segments.len() {
            self.written_bytes = None;
        }
        self.save(|metadata| {
            for gone in metadata.segments.drain(range.clone()) {
                metadata.sealed.remove(&gone.number);
            }
            if let Some(last) = metadata.segments.last() {
                metadata.sealed.remove(&last.number);
            }
            metadata.leaders.remove_from(metadata.segments.last().map_or(0, |last| last.first));
        })?;
        let gone = self.segments.drain(range).collect();
        self.sealed_bytes = sealed_bytes(&self.metadata, &self.segments);
        Ok(gone)
    }

    /// Saves the metadata, and closes all segments. They then hold all entries.
    pub fn close_segments(&mut self) -> Result<(), StoreError> {
        self.write_journal_and(&[])?;
        self.journal.clear()?;
        self.save(|metadata| metadata.journal_blocks = 0)?;
        for segment in &self.segments {
            segment.seal()?;
            segment.close_sealed()?;
        }
        Ok(())
    }

    /// Closes the metadata file, the last open one.
    pub fn close_metadata(self) -> Result<(), StoreError> {
        self.metadata_file.close()
    }

    /// Repairs the files after a change that failed because the disk was full. redb refuses a file
    /// after a failed write, so the files are opened again, as after a crash, and are made to match
    /// `metadata`. This may itself be interrupted, and then repeated.
    pub fn repair(&mut self) -> Result<(), StoreError> {
        if let Some(last) = self.segments.last() {
            last.abandon();
        }
        self.written_bytes = None;
        self.metadata_file.reopen(&*self.disk)?;
        self.save(|_| ())?;
        let listed: BTreeSet<u64> = self.metadata.segments.iter().map(|s| s.number).collect();
        let (kept, gone) = self.segments.drain(..).partition(|s| listed.contains(&s.record.number));
        self.segments = kept;
        for segment in gone {
            segment.abandon();
        }
        for name in self.disk.list()?.iter().filter(|name| is_segment_name(name)) {
            if !self.segments.iter().any(|s| s.file_name() == *name) {
                self.disk.remove(name)?;
            }
        }
        self.sealed_bytes = sealed_bytes(&self.metadata, &self.segments);
        let before = self.segments.iter().rev().nth(1).map(|s| s.record.number);
        self.last = before.and_then(|number| Some(self.metadata.sealed.get(&number)?.last));
        if let Some(last) = self.segments.last() {
            last.open_for_writing()?;
            self.last = last.index_range()?.map(|(_, end)| end).or(self.last);
        }
        // The change that has failed may be on the disk or not.
        self.leaders.remove_from(self.last.map_or(0, |last| last + 1));
        self.last.map_or(Ok(()), |last| self.leaders.search(&self.segments, last))
    }
}

/// The entries after an index.
fn after(last: Option<u64>, entries: &[Entry]) -> &[Entry] {
    &entries[entries.partition_point(|entry| Some(entry.log_id.index) <= last)..]
}

fn sealed_bytes(metadata: &Metadata, segments: &[Arc<Segment>]) -> u64 {
    let sealed = segments.iter().filter_map(|s| Some((s, metadata.sealed.get(&s.record.number)?)));
    // A file whose blocks can't be counted takes at least its size.
    sealed.map(|(segment, sealed)| segment.allocated_bytes().unwrap_or(sealed.bytes)).sum()
}
