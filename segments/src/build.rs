//! Writes a segment from facts and terms in memory.

use crate::error::Result;
use crate::page::PageWriter;
use crate::segment::Index;
use crate::table::{TableWriter, join};
use crate::{Order, dictionary, texts};
use beam_wire::{Fact, TermId};
use foldhash::HashMap;
use std::io::Write;
use std::ops::Range;

/// Collects facts and terms in any order. Each row and each term should be added once: if not, one of them is kept.
#[derive(Default)]
pub struct Builder {
    /// Ids are numbered as they come. Only [`Builder::write`] sorts them.
    numbers: HashMap<TermId, u32>,
    /// The terms of the previous fact, with their numbers.
    previous: [Option<(TermId, u32)>; 4],
    rows: [Vec<([u32; 4], u64)>; 3],
    terms: Vec<(u32, Range<usize>, u64)>,
    texts: Vec<u8>,
}

impl Builder {
    /// With room for so many facts in all orders.
    pub fn with_capacity(facts: usize) -> Builder {
        let numbers = HashMap::with_capacity_and_hasher(facts / 2, Default::default());
        Builder { numbers, rows: [facts; 3].map(Vec::with_capacity), ..Builder::default() }
    }

    /// With room for so many distinct terms.
    pub fn with_room_for_ids(ids: usize) -> Builder {
        Builder { numbers: HashMap::with_capacity_and_hasher(ids, Default::default()), ..Builder::default() }
    }

    /// Adds a row for a fact to some orders. The value is at most [`VALUE_MAX`](crate::VALUE_MAX).
    pub fn add_fact(&mut self, fact: &Fact, orders: &[Order], value: u64) {
        let terms = Order::Spog.arrange(fact);
        let numbers = std::array::from_fn(|i| match self.previous[i] {
            Some((same, number)) if same == terms[i] => number,
            _ => {
                let number = self.number(terms[i]);
                self.previous[i].insert((terms[i], number)).1
            }
        });
        for order in orders {
            self.rows[*order as usize].push((order.permute(numbers), value));
        }
    }

    /// Adds an encoded term. The value is at most [`VALUE_MAX`](crate::VALUE_MAX).
    pub fn add_term(&mut self, id: &TermId, term: &[u8], value: u64) {
        let number = self.number(*id);
        self.terms.push((number, self.texts.len()..self.texts.len() + term.len(), value));
        self.texts.extend_from_slice(term);
    }

    /// Whether nothing was added.
    pub fn is_empty(&self) -> bool {
        self.numbers.is_empty()
    }

    /// About how much memory it takes while it is written.
    pub fn memory_bytes(&self) -> usize {
        let rows: usize = self.rows.iter().map(|rows| size_of_val(&**rows)).sum();
        rows + 64 * self.numbers.len() + size_of_val(&*self.terms) + self.texts.len()
    }

    fn number(&mut self, id: TermId) -> u32 {
        let next = self.numbers.len() as u32;
        *self.numbers.entry(id).or_insert(next)
    }

    /// Writes the segment, in many small writes.
    pub fn write(mut self, out: &mut dyn Write) -> Result<()> {
        let mut ids: Vec<(TermId, u32)> = self.numbers.into_iter().collect();
        ids.sort_unstable_by_key(|(id, _)| *id);
        let (mut locals, mut stored) = (vec![0; ids.len()], vec![None; ids.len()]);
        (0..).zip(&ids).for_each(|(local, (_, number))| locals[*number as usize] = local);
        for (number, bytes, value) in self.terms {
            stored[locals[number as usize] as usize] = Some((&self.texts[bytes], value));
        }

        let (mut pages, mut index) = (PageWriter::new(out), Index::default());
        let entries = ids.iter().zip(&stored).map(|((id, _), term)| Ok((*id, term.is_some())));
        dictionary::write(&mut pages, &mut index, ids.len() as u32, entries)?;
        let terms = (0..).zip(stored).filter_map(|(local, term)| term.map(|(text, value)| Ok((local, text, value))));
        index.texts = texts::write(&mut pages, terms)?;
        for (rows, index) in self.rows.iter_mut().zip(&mut index.tables) {
            rows.iter_mut().for_each(|(ids, _)| *ids = ids.map(|number| locals[number as usize]));
            sort(rows, ids.len());
            rows.dedup_by_key(|(ids, _)| *ids);
            let mut table = TableWriter::default();
            rows.iter().try_for_each(|(ids, value)| table.add(&mut pages, *ids, *value))?;
            *index = table.finish(&mut pages)?;
        }
        index.write(pages)
    }
}

/// A radix sort whose digits are local ids. Facts mostly come by subject and in one graph, so two passes are left, or none.
fn sort(rows: &mut Vec<([u32; 4], u64)>, ids: usize) {
    if rows.is_sorted_by_key(|(ids, _)| join(*ids)) {
        return;
    }
    let mut sorted = rows.clone();
    for column in (0..4).rev() {
        if rows.is_sorted_by_key(|(ids, _)| ids[column]) {
            continue;
        }
        let mut starts = vec![0u32; ids + 1];
        rows.iter().for_each(|(ids, _)| starts[ids[column] as usize + 1] += 1);
        (1..ids).for_each(|id| starts[id] += starts[id - 1]);
        for row in rows.iter() {
            let start = &mut starts[row.0[column] as usize];
            sorted[*start as usize] = *row;
            *start += 1;
        }
        std::mem::swap(rows, &mut sorted);
    }
}
