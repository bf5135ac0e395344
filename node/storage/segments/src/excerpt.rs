//! Translates the rows of a scan into term ids, also if the dictionary is larger than memory.
//!
//! The local ids in a table are spread over the whole dictionary, so a scan would read a page of it
//! for almost every row. Instead, a table is divided into *stretches* of up to four rows for each
//! page of the dictionary. The *excerpt* of a stretch has the term ids of just its rows, and is
//! made in one pass over the dictionary. So the cost of a row grows with the segment only once the
//! limit on memory shortens the stretches.
//!
//! It is not known how far a reader will read. So it reads single pages until these have cost about
//! as much as the pass would (the rule of ski rental), unless it comes from a stretch with an
//! excerpt. Excerpts and that count are in the cache, so a scan that is divided into many calls
//! gets them, too.

use crate::blocks::Blocks;
use crate::column::VALUES_MAX as PAGE_ROWS;
use crate::error::Result;
use crate::lists::Ranks;
use crate::memory::{Key, lock};
use crate::segment::Segment;
use crate::table::Table;
use beam_model::TermId;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

/// So many rows share the cost of each page of the pass. With more, an excerpt takes more memory.
const ROWS_PER_DICTIONARY_PAGE: usize = 4;
/// A stretch has at most one row for so many bytes of the limit. Its excerpt then fits the cache
/// even if no two rows share a term.
const LIMIT_BYTES_PER_ROW: u64 = 512;
/// Reading so many pages in order takes as long as reading one by itself.
const PAGES_PER_READ: usize = 8;
/// Fewer rows of a page are those of a look-up.
const SCANNED_ROWS_MIN: usize = 32;

/// Consecutive pages of a table.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Stretch {
    /// The number of the table.
    table: usize,
    /// The position of the stretch among the stretches of its table.
    number: usize,
}

/// The term ids of the rows in a stretch.
struct Excerpt {
    locals: Ranks,
    /// By the rank of their local ids.
    ids: Vec<TermId>,
}

impl Blocks {
    /// Translates some rows of the current block. The terms of each go to the place that `terms_in`
    /// finds in the next item of `out`.
    #[inline]
    pub fn translate<T>(
        &self,
        rows: &[usize],
        out: &mut [T],
        terms_in: impl Fn(&mut T) -> &mut [TermId; 4],
    ) -> Result<()> {
        let (segment, block) = (self.segment(), self.current());
        let misses_before = segment.dictionary_misses.load(Relaxed);
        let may_need_excerpt = misses_before > 0 && block.len() >= SCANNED_ROWS_MIN;
        let stretch =
            may_need_excerpt.then(|| segment.stretch_at(self.table(), block.first)).flatten();
        let excerpt = stretch.and_then(|stretch| segment.excerpt(stretch));
        for (column, ids) in block.ids.iter().enumerate() {
            let locals = rows.iter().map(|i| ids[*i] as u32);
            let places = out.iter_mut().map(|item| &mut terms_in(item)[column]);
            match &excerpt {
                Some(excerpt) => excerpt.translate(locals, places),
                None => segment.translate(locals, places)?,
            }
        }
        let misses = segment.dictionary_misses.load(Relaxed) - misses_before;
        match stretch {
            Some(stretch) if excerpt.is_none() && misses > 0 => {
                segment.count_misses(self.table(), stretch, block.first, misses)
            }
            _ => Ok(()),
        }
    }
}

impl Stretch {
    fn previous(self) -> Option<Stretch> {
        Some(Stretch { number: self.number.checked_sub(1)?, ..self })
    }
}

impl Segment {
    /// The rows in a stretch. None if the limit allows so few that the pass would skip most pages,
    /// and so be no faster.
    fn stretch_rows(&self) -> Option<usize> {
        let allowed = (self.account.limit() / LIMIT_BYTES_PER_ROW) as usize;
        let rows =
            allowed.min(ROWS_PER_DICTIONARY_PAGE * self.dictionary.len()) / PAGE_ROWS * PAGE_ROWS;
        (2 * rows > self.dictionary.len()).then_some(rows)
    }

    /// The stretch that has the row at a position.
    fn stretch_at(&self, table: Table, position: u64) -> Option<Stretch> {
        Some(Stretch { table: table.number(), number: position as usize / self.stretch_rows()? })
    }

    /// Whether a position is in the first page of its stretch, and the stretch before has an
    /// excerpt.
    fn is_entered_by_scan(&self, stretch: Stretch, position: u64) -> bool {
        self.stretch_rows().is_some_and(|rows| position as usize % rows < PAGE_ROWS)
            && stretch.previous().is_some_and(|previous| self.excerpt(previous).is_some())
    }

    fn excerpt(&self, stretch: Stretch) -> Option<Arc<Excerpt>> {
        self.account.get(&Key::Excerpt(stretch))
    }

    /// Counts pages of the dictionary that were read for rows at a position, and makes the excerpt
    /// once these have cost a pass. Of several callers at once, one makes it, and the others wait.
    fn count_misses(
        self: &Arc<Self>,
        table: Table,
        stretch: Stretch,
        position: u64,
        misses: u64,
    ) -> Result<()> {
        // The count of a stretch that is read only now and then is evicted.
        let count = self.account.get_or_keep(Key::Misses(stretch), 0, || Ok(Mutex::new(0u64)))?;
        let mut count = lock(&count);
        *count += misses;
        let is_enough = *count >= (self.dictionary.len() / PAGES_PER_READ) as u64;
        if self.excerpt(stretch).is_some()
            || !(is_enough || self.is_entered_by_scan(stretch, position))
        {
            return Ok(());
        }
        *count = 0;

        // Other threads of the same scan may still be in the stretch before.
        if let Some(passed) = stretch.previous().and_then(Stretch::previous) {
            self.account.remove(&Key::Excerpt(passed));
        }
        let excerpt = self.read_excerpt(table, stretch)?;
        let bytes = excerpt.bytes();
        self.account.keep(Key::Excerpt(stretch), Arc::new(excerpt), bytes);
        Ok(())
    }

    fn read_excerpt(self: &Arc<Self>, table: Table, stretch: Stretch) -> Result<Excerpt> {
        let rows = self.stretch_rows().expect("the table has stretches");
        let (mut blocks, mut locals) = (self.blocks(table, &[]), Vec::new());
        blocks.skip_to_position((stretch.number * rows) as u64);
        for _ in 0..rows / PAGE_ROWS {
            let Some(block) = blocks.read()? else { break };
            for column in &block.ids {
                locals.extend(column.chunk_by(|a, b| a == b).map(|same| same[0] as u32));
            }
        }
        self.check_local(locals.iter().copied().max().unwrap_or_default())?;
        let locals = Ranks::new(&locals, usize::MAX).expect("any span is allowed");
        Ok(Excerpt { ids: self.read_term_ids(&locals.ids())?, locals })
    }
}

impl Excerpt {
    /// Returns the size of the excerpt in memory.
    fn bytes(&self) -> usize {
        size_of::<Excerpt>() + self.locals.bytes() + size_of_val(&*self.ids)
    }

    /// As [`Segment::translate`], for local ids of its stretch.
    fn translate<'a>(
        &self,
        locals: impl Iterator<Item = u32>,
        places: impl Iterator<Item = &'a mut TermId>,
    ) {
        for (rank, place) in self.locals.find(&Vec::from_iter(locals)).into_iter().zip(places) {
            *place = self.ids[rank as usize];
        }
    }
}
