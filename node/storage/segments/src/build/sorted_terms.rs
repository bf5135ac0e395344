//! The terms of a new segment, by local id.
//!
//! They were added in another order, so the processor misses its cache for each. All cores copy
//! them first, and the one thread that then appends them to the file reads on from one to the next.

use crate::threads::Threads;
use beam_model::TermId;
use std::ops::Range;

/// A term takes about so many times as long to copy as a row takes to encode.
const ROWS_PER_TERM: usize = 4;

/// Some consecutive terms for each task.
pub(super) struct SortedTerms(Vec<Terms>);

/// Terms in one buffer. An id may have none.
#[derive(Default)]
pub(super) struct Terms {
    pub places: Vec<Option<Range<usize>>>,
    pub bytes: Vec<u8>,
}

impl Terms {
    pub fn get(&self, number: usize) -> Option<&[u8]> {
        self.places[number].clone().map(|place| &self.bytes[place])
    }

    /// Adds the bytes of a term, and returns their place.
    pub fn append(&mut self, term: &[u8]) -> Range<usize> {
        self.bytes.extend_from_slice(term);
        self.bytes.len() - term.len()..self.bytes.len()
    }

    fn copy_of(&self, ids: &[(TermId, u32)]) -> Terms {
        // In a loop that does nothing else, the processor waits for many places at once.
        let terms = Vec::from_iter(ids.iter().map(|(_, number)| self.get(*number as usize)));
        let bytes = Vec::with_capacity(terms.iter().flatten().map(|term| term.len()).sum());

        let mut copy = Terms { places: Vec::new(), bytes };
        copy.places = terms.into_iter().map(|term| Some(copy.append(term?))).collect();
        copy
    }
}

impl SortedTerms {
    /// `ids` has the ascending ids, each with its number in `terms`.
    pub fn of(terms: Terms, ids: &[(TermId, u32)], threads: &Threads) -> SortedTerms {
        let tasks = ids.chunks(threads.task_rows.div_ceil(ROWS_PER_TERM));
        SortedTerms(threads.cores.map(tasks, |ids| terms.copy_of(ids)))
    }

    /// The term of each local id.
    pub fn iter(&self) -> impl Iterator<Item = Option<&[u8]>> {
        self.0.iter().flat_map(|terms| (0..terms.places.len()).map(|number| terms.get(number)))
    }
}
