//! Numbers term ids in the order of their arrival. The newest are in a hash table, and the others
//! in files.
//!
//! Sorted rows ask for their terms in no order, which would take a read for each. A term id needs a
//! quarter of the memory without its hash table, so the first ones also stay in a list.

use crate::Result;
use crate::limits::Limits;
use crate::limits::memory::{Held, Memory};
use crate::limits::spill::{Records, Scratch, SortedRuns};
use beam_segments::numbering::Numbering;
use beam_wire::TermId;
use beam_wire::env::{Size, Sizes};
use std::hash::BuildHasher;
use std::sync::Arc;

/// The memory of a term in both directions.
pub const TERM_BYTES: usize = 64;
const ID_BYTES: usize = size_of::<TermId>();
/// A term id with its number.
const NUMBERED_BYTES: usize = ID_BYTES + size_of::<u32>();

/// Where the terms of a query are kept.
#[derive(Clone)]
pub struct Room {
    pub memory: Arc<Memory>,
    /// Without it, all terms count against the query's memory.
    pub scratch: Option<Scratch>,
    pub sizes: Sizes,
}

impl Room {
    /// The room of a new query.
    pub fn of(limits: &Limits, sizes: &Sizes) -> Room {
        let memory = Memory::new(limits.memory_bytes_max, limits.resources.pool.clone());
        Room { memory, scratch: Scratch::for_buffers(limits), sizes: sizes.clone() }
    }

    /// Whether so many terms in memory go to the files, which have so many, although there is
    /// memory for them.
    pub fn are_many(&self, resident: usize, spilled: usize) -> bool {
        resident > spilled && self.sizes.is_reached(Size::ResidentTerms, resident)
    }
}

pub struct NumberedTerms {
    /// The terms after those in the files.
    resident: Vec<TermId>,
    numbering: Numbering,
    hasher: foldhash::fast::RandomState,
    files: Option<Box<Files>>,
    room: Room,
    held: Held,
}

struct Files {
    /// The first terms of `by_number`, and their memory.
    listed: Vec<TermId>,
    listed_held: Held,
    by_number: Records<ID_BYTES>,
    by_term: SortedRuns<NUMBERED_BYTES>,
}

impl Files {
    /// Keeps further terms in the list, if there is memory to spare.
    fn list(&mut self, terms: &[TermId], room: &Room) -> Result<()> {
        let is_long = room.sizes.is_reached(Size::ResidentTerms, self.listed.len());
        if !is_long && self.listed_held.memory().can_spare(size_of_val(terms)) {
            self.listed_held.grow(size_of_val(terms))?;
            self.listed.reserve_exact(terms.len());
            self.listed.extend_from_slice(terms);
        }
        Ok(())
    }

    fn term(&mut self, number: usize) -> Result<TermId> {
        match self.listed.get(number) {
            Some(term) => Ok(*term),
            None => self.by_number.get(number).map(TermId),
        }
    }
}

impl NumberedTerms {
    /// `what` is the subject of "need more than".
    pub fn new(room: Room, what: &'static str) -> NumberedTerms {
        let held = if room.scratch.is_some() {
            room.memory.for_buffer().hold(what)
        } else {
            room.memory.hold(what)
        };
        let (resident, numbering, hasher) = Default::default();
        NumberedTerms { resident, numbering, hasher, files: None, room, held }
    }

    pub fn len(&self) -> usize {
        self.spilled() + self.resident.len()
    }

    fn spilled(&self) -> usize {
        self.files.as_ref().map_or(0, |files| files.by_number.len())
    }

    /// Forgets all terms.
    pub fn clear(&mut self) {
        self.resident = Vec::new();
        self.numbering = Numbering::default();
        self.files = None;
    }

    /// Makes room for so many more terms, if they will stay in memory.
    pub fn reserve(&mut self, more: usize) {
        if self.held.memory().can_spare(more * TERM_BYTES) {
            self.numbering.reserve(more);
            self.resident.reserve(more);
        }
    }

    /// The number of each term. New terms get the next ones.
    pub fn number(&mut self, terms: &[TermId]) -> Result<Vec<u32>> {
        let numbers = match &mut self.files {
            None => self.number_resident(terms),
            Some(files) => {
                let found = files.by_term.find(terms)?;
                let others = Vec::from_iter(
                    terms
                        .iter()
                        .zip(&found)
                        .filter(|(_, found)| found.is_none())
                        .map(|(term, _)| *term),
                );
                let spilled = self.spilled() as u32;
                let mut of_others =
                    self.number_resident(&others).into_iter().map(|number| spilled + number);
                let number_in =
                    |[.., a, b, c, d]: [u8; NUMBERED_BYTES]| u32::from_le_bytes([a, b, c, d]);
                found
                    .into_iter()
                    .filter_map(|record| record.map(number_in).or_else(|| of_others.next()))
                    .collect()
            }
        };

        let resident = self.resident.len();
        if self.held.memory().should_free(resident * TERM_BYTES)
            || self.room.are_many(resident, self.spilled())
        {
            self.spill()?;
        }
        self.held.resize(self.resident.len() * TERM_BYTES)?;
        Ok(numbers)
    }

    /// The positions of terms in `resident`.
    fn number_resident(&mut self, terms: &[TermId]) -> Vec<u32> {
        let hash = |TermId([kind, rest @ ..]): &TermId| {
            (self.hasher.hash_one((u128::from_le_bytes(*rest), kind)) >> 32) as u32
        };
        let mut numbers: Vec<u32> = terms.iter().map(hash).collect();
        self.numbering.insert(
            &mut numbers,
            &mut self.resident,
            |own, i, number| own[number] == terms[i],
            |own, i| own.push(terms[i]),
        );
        numbers
    }

    fn spill(&mut self) -> Result<()> {
        let Some(scratch) = &self.room.scratch else { return Ok(()) };
        let files = match &mut self.files {
            Some(files) => files,
            none => {
                let by_term = SortedRuns::create(scratch, &self.room.memory)?;
                let listed_held = self.room.memory.for_file_index().hold("its terms");
                let by_number = Records::create(scratch)?;
                none.insert(Box::new(Files { listed: Vec::new(), listed_held, by_number, by_term }))
            }
        };
        self.numbering = Numbering::default();
        let terms = std::mem::take(&mut self.resident);

        let record = |(term, number): (&TermId, u32)| {
            let mut record = [0; NUMBERED_BYTES];
            record[..ID_BYTES].copy_from_slice(&term.0);
            record[ID_BYTES..].copy_from_slice(&number.to_le_bytes());
            record
        };
        files
            .by_term
            .add(terms.iter().zip(files.by_number.len() as u32..).map(record).collect())?;
        if files.listed.len() == files.by_number.len() {
            files.list(&terms, &self.room)?;
        }
        files.by_number.extend(terms.into_iter().map(|term| term.0))
    }

    /// The term with a number; anything for a number that was not given out.
    #[inline]
    pub fn term(&mut self, number: u32) -> Result<TermId> {
        let spilled = self.spilled();
        match &mut self.files {
            Some(files) if (number as usize) < spilled => files.term(number as usize),
            _ => {
                Ok(*self.resident.get(number as usize - spilled).unwrap_or(&TermId::DEFAULT_GRAPH))
            }
        }
    }

    /// The same for many numbers. The files are read in order.
    pub fn terms(&mut self, numbers: impl Iterator<Item = u32>) -> Result<Vec<TermId>> {
        let Some(files) = &self.files else {
            let resident =
                |number: u32| *self.resident.get(number as usize).unwrap_or(&TermId::DEFAULT_GRAPH);
            return Ok(numbers.map(resident).collect());
        };
        let mut wanted = Vec::from_iter(numbers.zip(0u32..));
        if files.listed.len() < files.by_number.len() {
            wanted.sort_unstable();
        }
        let mut terms = vec![TermId::DEFAULT_GRAPH; wanted.len()];
        for (number, position) in wanted {
            terms[position as usize] = self.term(number)?;
        }
        Ok(terms)
    }
}
