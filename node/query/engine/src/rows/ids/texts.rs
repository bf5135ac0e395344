//! The encoded terms that a query has written or computed, and that no view may have.

use super::Id;
use super::numbered::Room;
use crate::Result;
use crate::limits::memory::Held;
use crate::limits::spill::{Extent, ScratchFile, SortedRuns};
use crate::rows::terms::EncodedTerms;
use beam_wire::TermId;
use bytes::{Buf, BufMut};
use foldhash::HashMap;

/// The memory of a text beside its bytes.
const ENTRY_BYTES: usize = 64;
/// A term id with an extent.
const RECORD_BYTES: usize = size_of::<TermId>() + size_of::<Extent>();
/// Texts are written together until they have so many bytes.
const WRITE_BYTES: usize = 256 << 10;

pub struct Texts {
    resident: HashMap<Id, (TermId, Box<[u8]>)>,
    resident_bytes: usize,
    files: Option<Box<Files>>,
    room: Room,
    held: Held,
}

struct Files {
    texts: ScratchFile,
    extents: SortedRuns<RECORD_BYTES>,
    count: usize,
}

impl Texts {
    pub fn new(room: Room) -> Texts {
        Texts {
            resident: HashMap::default(),
            resident_bytes: 0,
            files: None,
            held: room.memory.hold("its terms"),
            room,
        }
    }

    /// The memory that a release could free.
    pub fn bytes(&self) -> usize {
        self.resident_bytes
    }

    pub fn add(&mut self, id: Id, term: TermId, encode: impl FnOnce() -> Vec<u8>) -> Result<()> {
        self.resident.entry(id).or_insert_with(|| {
            let text = encode();
            self.resident_bytes += ENTRY_BYTES + text.len();
            (term, text.into())
        });
        self.account()?;
        let spilled = self.files.as_ref().map_or(0, |files| files.count);
        if self.room.memory.should_free(self.resident_bytes)
            || self.room.are_many(self.resident.len(), spilled)
        {
            self.spill()?;
        }
        Ok(())
    }

    /// Moves the texts that it has from `wanted` to `found`, until that is full.
    pub fn read(&mut self, wanted: &mut Vec<(Id, TermId)>, found: &mut EncodedTerms) -> Result<()> {
        wanted.retain(|(id, _)| {
            let text = self.resident.get(id).filter(|_| !found.is_full());
            text.map(|(_, text)| found.add(*id, text)).is_none()
        });
        let Some(files) = &mut self.files else { return Ok(()) };

        let records = files.extents.find(&Vec::from_iter(wanted.iter().map(|(_, term)| *term)))?;
        for ((id, term), record) in std::mem::take(wanted).into_iter().zip(records) {
            match record.filter(|_| !found.is_full()) {
                Some(record) => found.add(id, &files.texts.read(extent_in(&record))?),
                None => wanted.push((id, term)),
            }
        }
        Ok(())
    }

    /// Drops the texts in memory whose ids are `end` or higher, unless they are `renumbered` from
    /// one id to another.
    pub fn release(&mut self, end: Id, renumbered: impl Iterator<Item = (Id, Id)>) -> Result<()> {
        let mut released: HashMap<_, _> = self.resident.extract_if(|id, _| *id >= end).collect();
        self.resident
            .extend(renumbered.filter_map(|(old, new)| Some((new, released.remove(&old)?))));
        self.resident_bytes =
            self.resident.values().map(|(_, text)| ENTRY_BYTES + text.len()).sum();
        self.account()
    }

    fn spill(&mut self) -> Result<()> {
        let Some(scratch) = &self.room.scratch else { return Ok(()) };
        let files = match &mut self.files {
            Some(files) => files,
            none => {
                let extents = SortedRuns::create(scratch, &self.room.memory)?;
                none.insert(Box::new(Files { texts: scratch.create()?, extents, count: 0 }))
            }
        };

        let mut records = Vec::with_capacity(self.resident.len());
        let mut unwritten = Vec::new();
        for (term, text) in std::mem::take(&mut self.resident).into_values() {
            records.push(record_of(
                term,
                Extent::of(files.texts.end() + unwritten.len() as u64, &text),
            ));
            unwritten.extend_from_slice(&text);
            if unwritten.len() >= WRITE_BYTES {
                files.texts.append(&std::mem::take(&mut unwritten))?;
            }
        }
        files.texts.append(&unwritten)?;
        files.count += records.len();
        files.extents.add(records)?;
        self.resident_bytes = 0;
        self.account()
    }

    fn account(&mut self) -> Result<()> {
        self.held.resize(self.resident_bytes)
    }
}

fn record_of(term: TermId, extent: Extent) -> [u8; RECORD_BYTES] {
    let mut record = [0; RECORD_BYTES];
    let mut rest = &mut record[..];
    rest.put_slice(&term.0);
    rest.put_u64(extent.offset);
    rest.put_u32(extent.length);
    rest.put_u32(extent.checksum);
    record
}

fn extent_in(record: &[u8; RECORD_BYTES]) -> Extent {
    let mut rest = &record[size_of::<TermId>()..];
    Extent { offset: rest.get_u64(), length: rest.get_u32(), checksum: rest.get_u32() }
}
