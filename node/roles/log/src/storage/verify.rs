//! Reads a whole log from disk, and reports all damage. The node must not run meanwhile.

use super::error::StoreError;
use super::files::journal::FoundJournal;
use super::files::metadata::{METADATA, Metadata, MetadataFile, SealedSegment};
use super::files::open::{
    check_committed, check_size, check_unlisted, check_vote, has_log, missing_file,
};
use super::files::segment::Segment;
use super::read_budget::ReadBudget;
use crate::types::LogId;
use beam_disk::Disk;
use std::fmt;
use std::sync::Arc;

/// The size of one read.
const READ_BYTES: usize = 8 << 20;
/// The number of damages that are reported of one segment.
const REPORTED_MAX: usize = 10;

/// The result of a verification.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// The number of listed segments.
    pub segments: usize,
    /// The number of intact entries.
    pub entries: u64,
    /// The last intact entry.
    pub last: Option<LogId>,
    /// The damaged or missing parts, in the order in which they were found.
    pub damages: Vec<Damage>,
}

/// A damaged or missing part of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    pub file: String,
    /// What is wrong, with the index of the entry if it is known.
    pub why: String,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.file, self.why)
    }
}

/// The progress of a verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The number of verified segments.
    pub segments: usize,
    /// The number of all segments.
    pub of: usize,
}

/// Verifies the log of a directory. The last segment is repaired first if a crash has left it open,
/// as at a start. Fails only for other reasons than damage.
pub fn verify(
    disk: Arc<dyn Disk>,
    mut progress: impl FnMut(Progress),
) -> Result<Verified, StoreError> {
    let mut verified = Verified::default();
    if !has_log(&*disk)? {
        return Err(StoreError::NoLog);
    }
    disk.reload(METADATA)?;
    let (metadata_file, metadata) = match MetadataFile::open(&*disk) {
        Ok(opened) => opened,
        Err(e) => return verified.add_damage(e).map(|()| verified),
    };
    // Check this first: with outdated metadata, a sealed segment would be opened for writing.
    if let Err(e) = check_unlisted(&disk, &metadata) {
        return verified.add_damage(e).map(|()| verified);
    }
    verified.segments = metadata.segments.len();
    for i in 0..verified.segments {
        progress(Progress { segments: i, of: verified.segments });
        if let Err(e) = verified.read_segment(disk.clone(), &metadata, i) {
            verified.add_damage(e)?;
        }
    }
    // Only intact segments tell where the log ends.
    if verified.damages.is_empty()
        && let Err(e) = verified.check_end(&*disk, &metadata)
    {
        verified.add_damage(e)?;
    }
    progress(Progress { segments: verified.segments, of: verified.segments });
    metadata_file.close()?;
    Ok(verified)
}

impl Verified {
    /// Adds an error to the report if it is damage, and returns any other error.
    fn add_damage(&mut self, e: StoreError) -> Result<(), StoreError> {
        match e {
            StoreError::Corrupt { file, why } => {
                let damage = Damage { file, why };
                if !self.damages.contains(&damage) {
                    self.damages.push(damage);
                }
                Ok(())
            }
            e => Err(e),
        }
    }

    fn add_entries(&mut self, count: usize, last: Option<LogId>) {
        self.entries += count as u64;
        self.last = last.max(self.last);
    }

    /// Reads the journal, and compares the last entry with the metadata.
    fn check_end(&mut self, disk: &dyn Disk, metadata: &Metadata) -> Result<(), StoreError> {
        let known = self.last.max(metadata.purged).map(|id| id.index);
        let journal = FoundJournal::read(disk, metadata.journal_blocks, known)?;
        let entries = journal.entries();
        self.add_entries(entries.len(), entries.last().map(|entry| entry.log_id));
        check_committed(self.last, metadata)?;
        check_vote(self.last, metadata)
    }

    fn read_segment(
        &mut self,
        disk: Arc<dyn Disk>,
        metadata: &Metadata,
        number: usize,
    ) -> Result<(), StoreError> {
        let record = metadata.segments[number];
        let segment = Segment::listed(disk.clone(), record);
        if !segment.exists()? {
            return Err(missing_file(&segment));
        }
        disk.reload(&segment.file_name())?;
        let sealed: Option<SealedSegment> = metadata.sealed.get(&record.number).copied();
        match sealed {
            Some(sealed) => {
                if let Err(e) = check_size(&segment, sealed) {
                    self.add_damage(e)?;
                }
            }
            None => segment.open_for_writing()?,
        }
        let next = metadata.segments.get(number + 1).map(|next| next.first);
        // The end of the last segment is known only from its entries.
        if let Some(end) =
            next.map(|next| next - 1).or(segment.index_range()?.map(|(_, last)| last))
        {
            self.read_entries(&segment, record.first, end)?;
        }
        segment.close()
    }

    /// Reads the entries `at..=end` of a segment.
    fn read_entries(&mut self, segment: &Segment, mut at: u64, end: u64) -> Result<(), StoreError> {
        let corrupt = |why: String| StoreError::Corrupt { file: segment.file_name(), why };
        let mut reported = 0;
        while at <= end {
            match segment.entries(at, end, &mut ReadBudget::new(READ_BYTES)) {
                Ok(entries) if entries.is_empty() => {
                    return Err(corrupt(format!("entry {at} is missing")));
                }
                Ok(entries) => {
                    if let Some((entry, index)) =
                        entries.iter().zip(at..).find(|(e, index)| e.log_id.index != *index)
                    {
                        let why =
                            format!("entry {index} is missing before entry {}", entry.log_id.index);
                        return Err(corrupt(why));
                    }
                    self.add_entries(entries.len(), entries.last().map(|e| e.log_id));
                    at += entries.len() as u64;
                }
                // Read row by row, to find all damaged ones.
                Err(StoreError::Corrupt { .. }) => {
                    while at <= end {
                        let next = segment.next_row(at)?.map_or(end + 1, |next| next.min(end + 1));
                        match segment.entries(at, next - 1, &mut ReadBudget::new(usize::MAX)) {
                            Ok(entries) if (entries.len() as u64) < next - at => {
                                return Err(corrupt(format!(
                                    "entry {} is missing",
                                    at + entries.len() as u64
                                )));
                            }
                            Ok(entries) => {
                                self.add_entries(entries.len(), entries.last().map(|e| e.log_id))
                            }
                            Err(e) => {
                                self.add_damage(e)?;
                                reported += 1;
                                if reported == REPORTED_MAX {
                                    return Err(corrupt(format!(
                                        "entries from {next} on were not checked"
                                    )));
                                }
                            }
                        }
                        at = next;
                    }
                }
                Err(e) => return Err(e),
            }
        }
        Ok(())
    }
}
