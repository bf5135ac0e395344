//! The journal: small appends become durable here, and are written to a segment together, later.
//!
//! A commit of redb writes several pages and makes the file longer, which the file system must
//! record, too. The journal has its full size from the beginning, so an append overwrites a block
//! and syncs it. Once the journal is full, or an append is large, all of its entries go to the
//! segment, and the journal starts again at its first block.
//!
//! Each record names the one before it, so the end of the journal can be found although old records
//! remain behind it. Entries are only removed from the log after the journal was cleared
//! ([`Journal::clear`]): so the entries of all remaining old records are also in the segments.
//!
//! Old records are searched for at every block, also in the middle of what was a body. So the
//! journal takes no body that would pass for a record there.
//!
//! A journal that has lost entries must not pass for an empty one, nor for one whose last append
//! was torn. So:
//!
//! - The metadata has the journal's size before the journal takes an entry. From then on, the first
//!   block always begins with a record or a mark. Both headers lie within one sector, which a crash
//!   does not tear.
//! - After each append, also to a segment, a mark follows the last record, and says where the log
//!   ends. The mark is not synced: it outlives the process, and the next record overwrites it.

use crate::storage::error::StoreError;
use crate::storage::format::record::{
    BLOCK_BYTES, Checksum, Record, decode_mark, decode_record, encode_mark, encode_records,
    has_header, hides_record,
};
use crate::storage::read_budget::entry_bytes;
use crate::types::Entry;
use beam_disk::{Disk, DiskFile};
use beam_wire::probe::{Bug, is_planted};
use bytes::Bytes;
use std::io;
use std::sync::Arc;

pub const JOURNAL: &str = "journal";
/// The name of the journal until it is complete.
pub const NEW_JOURNAL: &str = "journal.new";

/// The journal's entries take at most its size divided by this, and the entries of one append half
/// as much. Writing more entries to a segment at once would delay the next append noticeably. The
/// rest of the journal is padding of small records.
const FILLED_ONE_IN: usize = 4;

/// A preallocated file in which small appends become durable, and the entries that are only in that
/// file.
pub struct Journal {
    disk: Arc<dyn Disk>,
    /// The size of a new file in blocks. If it is zero, all appends go to the segments.
    blocks: u32,
    file: Option<JournalFile>,
    /// Entries that are in no segment.
    entries: Vec<Entry>,
    /// The size of `entries`, as [`entry_bytes`] counts it.
    bytes: usize,
}

struct JournalFile {
    file: DiskFile,
    blocks: u32,
    /// The block at which the next record begins.
    next: u32,
    /// The checksum of the last record.
    previous: Checksum,
    is_clear: bool,
    /// Whether the first block begins with a record or a mark. Earlier formats may have zeros.
    has_header: bool,
}

/// A journal that was read and checked, and not yet written to.
pub struct FoundJournal {
    file: Option<(DiskFile, Contents)>,
    read: Replay,
    /// The newest entry of the log, or the newest removed one.
    last: Option<u64>,
}

impl FoundJournal {
    /// Reads the journal. `listed_blocks` is its size according to the metadata, or zero if the
    /// metadata requires no journal. `known` is the newest entry that is in a segment or was
    /// removed.
    pub fn read(
        disk: &dyn Disk,
        listed_blocks: u32,
        known: Option<u64>,
    ) -> Result<FoundJournal, StoreError> {
        let mut is_needed = listed_blocks > 0;
        if is_planted(Bug::LostJournalTakenForEmpty) {
            is_needed = false;
        }
        let absent = FoundJournal { file: None, read: Replay::default(), last: known };
        if !disk.list()?.iter().any(|name| name == JOURNAL) {
            let why = "the file is missing, with the newest entries";
            return if is_needed { Err(corrupt(why.into())) } else { Ok(absent) };
        }

        disk.reload(JOURNAL)?;
        let file = disk.open(JOURNAL)?;
        let mut contents = vec![0; usize::try_from(named(file.len())?).unwrap_or(usize::MAX)];
        named(file.read(0, &mut contents))?;
        let contents = Contents(contents.into());
        if is_needed {
            contents.check_whole(listed_blocks)?;
        }
        if contents.blocks() == 0 {
            return Ok(absent);
        }

        let read = contents.read(known)?;
        let last = read.entries.last().map(|entry| entry.log_id.index).or(known);
        contents.check_marks(last)?;
        Ok(FoundJournal { file: Some((file, contents)), read, last })
    }

    /// Entries that are in no segment.
    pub fn entries(&self) -> &[Entry] {
        &self.read.entries
    }
}

impl Journal {
    /// Continues a journal, once the whole log is known to be intact. `bytes` is the size of the
    /// file if one has to be created.
    pub fn open(disk: Arc<dyn Disk>, bytes: u64, found: FoundJournal) -> Result<Self, StoreError> {
        let blocks = u32::try_from(bytes / BLOCK_BYTES as u64).unwrap_or(u32::MAX);
        let mut journal = Self { disk, blocks, file: None, entries: Vec::new(), bytes: 0 };
        let Some((file, contents)) = found.file else { return Ok(journal) };
        let Replay { entries, next, previous } = found.read;
        let mut file = JournalFile {
            file,
            blocks: contents.blocks(),
            next,
            previous,
            is_clear: false,
            has_header: has_header(&contents.0),
        };
        // The operating system may have kept pages that a failed sync has not written. Only writing
        // them again makes sure.
        if !entries.is_empty() {
            named(file.file.write(0, &contents.0[..next as usize * BLOCK_BYTES]))?;
            named(file.file.sync_data())?;
        }
        // Erase the remains of an append that a crash has interrupted, so that they are not taken
        // for damage later.
        if contents.records(next).any(|record| is_after(&record, found.last)) {
            file.clear_from(next)?;
        }
        journal.file = Some(file);
        journal.bytes = entries.iter().map(entry_bytes).sum();
        journal.entries = entries;
        Ok(journal)
    }

    /// Creates the file if there is none, and gives it a header. Returns its size in blocks, which
    /// the metadata must have before the next append.
    pub fn prepare(&mut self) -> Result<u32, StoreError> {
        match &mut self.file {
            Some(file) if !file.has_header => file.clear_from(0)?,
            None if self.blocks > 0 => {
                self.file = Some(JournalFile::create(&*self.disk, self.blocks)?)
            }
            Some(_) | None => {}
        }
        Ok(self.file.as_ref().map_or(0, |file| file.blocks))
    }

    /// Entries that are in no segment.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Makes entries durable. Returns false and writes nothing if there is no room for them, if a
    /// segment takes them faster, or if a body would pass for a record.
    pub fn append(&mut self, entries: &[Entry]) -> Result<bool, StoreError> {
        let bytes: usize = entries.iter().map(entry_bytes).sum();
        let bytes_max = (self.blocks as usize * BLOCK_BYTES / FILLED_ONE_IN).max(BLOCK_BYTES);
        if self.blocks == 0 || self.bytes + bytes > bytes_max || bytes > bytes_max / 2 {
            return Ok(false);
        }
        let is_appended = self.file.as_mut().expect("it was prepared").append(entries)?;
        if is_appended {
            self.entries.extend_from_slice(entries);
            self.bytes += bytes;
        }
        Ok(is_appended)
    }

    /// Notes that all entries are in the segments now. `appended` is the index of the last entry if
    /// that went to a segment directly, without passing the journal.
    pub fn set_written(&mut self, appended: Option<u64>) -> Result<(), StoreError> {
        self.entries.clear();
        self.bytes = 0;
        let Some(file) = &mut self.file else { return Ok(()) };
        let after_records = std::mem::take(&mut file.next).min(file.blocks - 1);
        match appended {
            Some(last) => file.mark(after_records, last),
            None => Ok(()),
        }
    }

    /// Forgets the entries up to an index, which a truncation has removed.
    pub fn remove_up_to(&mut self, index: u64) {
        self.entries.retain(|entry| entry.log_id.index > index);
        self.bytes = self.entries.iter().map(entry_bytes).sum();
    }

    /// Overwrites all records. Their entries must be in the segments.
    pub fn clear(&mut self) -> Result<(), StoreError> {
        assert!(self.entries.is_empty(), "all entries are in the segments");
        match &mut self.file {
            Some(file) if !file.is_clear => {
                file.clear_from(0)?;
                file.next = 0;
                file.is_clear = true;
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

impl JournalFile {
    fn create(disk: &dyn Disk, blocks: u32) -> Result<Self, StoreError> {
        let file = disk.create(NEW_JOURNAL)?;
        named(file.write(0, &blank(0, blocks)))?;
        named(file.sync_data())?;
        disk.replace(NEW_JOURNAL, JOURNAL)?;
        let previous = Checksum::default();
        Ok(Self { file, blocks, next: 0, previous, is_clear: true, has_header: true })
    }

    fn append(&mut self, entries: &[Entry]) -> Result<bool, StoreError> {
        let mut bytes = Vec::with_capacity(BLOCK_BYTES);
        let previous = encode_records(entries, self.previous, self.next, &mut bytes);
        let next = self.next + (bytes.len() / BLOCK_BYTES) as u32;
        // The mark needs a block, too.
        if next >= self.blocks || hides_record(&bytes) {
            return Ok(false);
        }
        self.is_clear = false;
        named(self.file.write(u64::from(self.next) * BLOCK_BYTES as u64, &bytes))?;
        if !is_planted(Bug::JournalNotSynced) {
            named(self.file.sync_data())?;
        }
        self.mark(next, entries.last().expect("an append has entries").log_id.index)?;
        self.next = next;
        self.previous = previous;
        Ok(true)
    }

    /// Notes that the entries up to `last` are durable.
    fn mark(&mut self, block: u32, last: u64) -> Result<(), StoreError> {
        self.is_clear = false;
        named(self.file.write(u64::from(block) * BLOCK_BYTES as u64, &encode_mark(last + 1)))
    }

    fn clear_from(&mut self, block: u32) -> Result<(), StoreError> {
        named(self.file.write(u64::from(block) * BLOCK_BYTES as u64, &blank(block, self.blocks)))?;
        named(self.file.sync_data())?;
        self.has_header = true;
        Ok(())
    }
}

/// Returns the blocks `from..to` of an empty journal: zeros, behind a mark that names no entry.
fn blank(from: u32, to: u32) -> Vec<u8> {
    let mut bytes = if from == 0 { encode_mark(0) } else { Vec::new() };
    bytes.resize((to - from) as usize * BLOCK_BYTES, 0);
    bytes
}

fn corrupt(why: String) -> StoreError {
    StoreError::Corrupt { file: JOURNAL.into(), why }
}

/// Adds the file's name to an error.
fn named<T>(result: io::Result<T>) -> Result<T, StoreError> {
    result.map_err(|e| io::Error::new(e.kind(), format!("{JOURNAL}: {e}")).into())
}

/// The contents of the file.
struct Contents(Bytes);

/// The result of reading the chain of records: the entries that are in no segment, and where the
/// chain continues.
#[derive(Default)]
struct Replay {
    entries: Vec<Entry>,
    next: u32,
    previous: Checksum,
}

impl Contents {
    fn blocks(&self) -> u32 {
        (self.0.len() / BLOCK_BYTES) as u32
    }

    fn record(&self, block: u32) -> Option<Record> {
        decode_record(&self.0.slice(block as usize * BLOCK_BYTES..))
    }

    /// All intact records from a block on, whether or not they continue the chain.
    fn records(&self, from: u32) -> impl Iterator<Item = Record> {
        (from..self.blocks()).filter_map(|block| self.record(block))
    }

    /// Checks that the file was neither shortened nor overwritten.
    fn check_whole(&self, listed_blocks: u32) -> Result<(), StoreError> {
        if self.blocks() != listed_blocks {
            let wanted = listed_blocks as usize * BLOCK_BYTES;
            return Err(corrupt(format!("it is {} bytes long instead of {wanted}", self.0.len())));
        }
        if !has_header(&self.0) {
            return Err(corrupt("its first block is damaged".into()));
        }
        Ok(())
    }

    /// Checks that a log which ends with `last` has all entries that were marked as durable.
    fn check_marks(&self, last: Option<u64>) -> Result<(), StoreError> {
        let end = self.0.chunks(BLOCK_BYTES).filter_map(decode_mark).max().unwrap_or(0);
        let first_missing = last.map_or(0, |last| last + 1);
        if end <= first_missing {
            return Ok(());
        }
        Err(corrupt(format!(
            "entries {first_missing} to {} were written, but are neither here nor in the last \
             segment",
            end - 1
        )))
    }

    fn read(&self, known: Option<u64>) -> Result<Replay, StoreError> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut next: u32 = 0;
        let mut previous: Option<Checksum> = None;
        let mut last = known;
        while next < self.blocks()
            && let Some(record) = self.record(next)
            && previous.is_none_or(|previous| previous == record.previous)
        {
            next += record.blocks;
            previous = Some(record.checksum);
            for entry in record.entries.into_iter().filter(|entry| Some(entry.log_id.index) > known)
            {
                let index = entry.log_id.index;
                if let Some(last) = last.filter(|last| index != last + 1) {
                    return Err(corrupt(format!("entry {index} follows entry {last}")));
                }
                last = Some(index);
                entries.push(entry);
            }
        }
        // The block at which the chain ends is damaged if a later record was written when that
        // block was durable, and has entries that are nowhere else.
        if self.records(next).any(|later| later.durable > next && is_after(&later, last)) {
            let after = last.map_or("all".into(), |last| format!("those after {last}"));
            let why = format!("its block {next} is damaged: entries are missing ({after})");
            return Err(corrupt(why));
        }
        Ok(Replay { entries, next, previous: previous.unwrap_or_default() })
    }
}

fn is_after(record: &Record, last: Option<u64>) -> bool {
    record.entries.last().map(|entry| entry.log_id.index) > last
}
