//! Writes a segment from facts and terms in memory.

mod live;
mod sorted_terms;

use crate::error::Result;
use crate::lifetimes::NEVER;
use crate::page::PageWriter;
use crate::segment::Index;
use crate::table::{Table, join};
use crate::table_writer::{NewRow, TableWriter};
use crate::texts::Compression;
use crate::threads::Threads;
use crate::{Order, dictionary, texts};
use beam_model::{Fact, TermId};
use foldhash::HashMap;
use live::LiveRows;
use sorted_terms::{SortedTerms, Terms};
use std::io::Write;

/// Collects facts and terms in any order. What is added twice is written once.
#[derive(Default)]
pub struct Builder {
    /// Ids are numbered as they come. Only [`Builder::write`] sorts them.
    numbers: HashMap<TermId, u32>,
    /// The terms of the previous fact, with their numbers.
    previous: [Option<(TermId, u32)>; 4],
    live: LiveRows,
    /// The other rows of each order, each with the indexes of its insertion and its deletion.
    past: [Vec<NewRow>; 4],
    pins: Vec<u32>,
    /// By number.
    terms: Terms,
}

/// The place of a term that a [`Builder`] lacks. It is valid only for that builder.
#[derive(Clone, Copy, Debug)]
pub struct Gap(u32);

impl Builder {
    /// Makes room for so many further distinct terms.
    pub fn reserve_ids(&mut self, ids: usize) {
        self.numbers.reserve(ids);
    }

    /// Adds a version of a fact to some orders. It is live if `deleted` is [`NEVER`].
    pub fn add_fact(&mut self, fact: &Fact, orders: &[Order], inserted: u64, deleted: u64) {
        let terms = Order::Spog.arrange(fact);
        let numbers = std::array::from_fn(|i| match self.previous[i] {
            Some((same, number)) if same == terms[i] => number,
            _ => {
                let number = self.number(terms[i]);
                self.previous[i].insert((terms[i], number)).1
            }
        });
        let orders = orders.iter().copied().filter(|order| order.has_graph(&fact.graph));
        match deleted {
            NEVER => self.live.add(numbers, orders, inserted),
            _ => orders.for_each(|order| {
                self.past[order as usize].push((order.permute(numbers), inserted, deleted))
            }),
        }
    }

    /// Adds an encoded term.
    pub fn add_term(&mut self, id: &TermId, term: &[u8]) {
        let number = self.number(*id);
        self.set_term(number, term);
    }

    /// Adds an encoded term that was lacking, unless it was added since. That needs no search for
    /// its id.
    pub fn fill(&mut self, gap: Gap, term: &[u8]) {
        if !self.is_filled(gap) {
            self.set_term(gap.0, term);
        }
    }

    fn set_term(&mut self, number: u32, term: &[u8]) {
        self.terms.places[number as usize] = Some(self.terms.append(term));
    }

    /// Makes merges keep the term of an id, whether or not a fact has it.
    pub fn pin(&mut self, id: &TermId) {
        let number = self.number(*id);
        self.pins.push(number);
    }

    /// Adds all that another one has.
    pub fn absorb(&mut self, other: Builder) {
        if self.is_empty() {
            *self = other;
            return;
        }
        self.reserve_ids(other.numbers.len());
        let mut numbers = vec![0; other.numbers.len()];
        for (id, theirs) in other.numbers {
            let ours = self.number(id);
            numbers[theirs as usize] = ours;
            if let Some(term) = other.terms.get(theirs as usize) {
                self.fill(Gap(ours), term);
            }
        }

        let renumber = |ids: [u32; 4]| ids.map(|theirs| numbers[theirs as usize]);
        self.live.absorb(other.live, renumber);
        for (ours, theirs) in self.past.iter_mut().zip(other.past) {
            ours.extend(
                theirs
                    .into_iter()
                    .map(|(ids, inserted, deleted)| (renumber(ids), inserted, deleted)),
            );
        }
        self.pins.extend(other.pins.iter().map(|theirs| numbers[*theirs as usize]));
    }

    /// Where the term of an id belongs, if a fact or a pin has the id and its term was not added.
    pub fn gap_of(&self, id: &TermId) -> Option<Gap> {
        self.numbers.get(id).copied().map(Gap).filter(|gap| !self.is_filled(*gap))
    }

    /// Whether a term that was lacking was added since.
    pub fn is_filled(&self, Gap(number): Gap) -> bool {
        self.terms.places[number as usize].is_some()
    }

    /// Whether nothing was added.
    pub fn is_empty(&self) -> bool {
        self.numbers.is_empty()
    }

    /// The number of rows in all orders.
    pub fn rows(&self) -> usize {
        self.live.len() + self.past.iter().map(Vec::len).sum::<usize>()
    }

    /// The size of all terms together.
    pub fn term_bytes(&self) -> usize {
        self.terms.bytes.len()
    }

    /// About how much memory it takes while it is written.
    pub fn memory_bytes(&self) -> usize {
        32 * self.rows() + 96 * self.numbers.len() + 2 * self.term_bytes()
    }

    fn number(&mut self, id: TermId) -> u32 {
        *self.numbers.entry(id).or_insert_with(|| {
            self.terms.places.push(None);
            self.terms.places.len() as u32 - 1
        })
    }

    /// Writes the segment, in many small writes.
    pub fn write(self, threads: &Threads, out: &mut dyn Write) -> Result<()> {
        let mut pages = PageWriter::new(out);
        self.write_pages(&mut pages, threads, Compression::WithSymbols)?.write(pages)
    }

    pub(crate) fn write_pages(
        self,
        pages: &mut PageWriter<'_>,
        threads: &Threads,
        compression: Compression,
    ) -> Result<Index> {
        let ids = sorted_ids(self.numbers);
        let mut locals = vec![0; ids.len()];
        (0..).zip(&ids).for_each(|(local, (_, number))| locals[*number as usize] = local);
        let localize = |numbers: [u32; 4]| numbers.map(|number| locals[number as usize]);

        let mut index = Index::default();
        let terms = SortedTerms::of(self.terms, &ids, threads);
        let entries = ids.iter().zip(terms.iter()).map(|((id, _), term)| Ok((*id, term.is_some())));
        dictionary::write(pages, &mut index, ids.len() as u32, entries)?;
        let stored = (0..).zip(terms.iter()).filter_map(|(local, term)| Some(Ok((local, term?))));
        index.texts = texts::write(pages, threads, compression, stored)?;
        drop(terms);

        let mut write_table = |table: Table,
                               rows: &mut dyn Iterator<Item = NewRow>|
         -> Result<()> {
            index.tables[table.number()] = TableWriter::new(table, threads).write(pages, rows)?;
            Ok(())
        };
        self.live.for_each_order(&locals, threads, |order, rows| {
            write_table(Table::Live(order), rows)
        })?;
        for (order, mut rows) in Order::ALL.into_iter().zip(self.past) {
            rows.iter_mut().for_each(|(ids, ..)| *ids = localize(*ids));
            rows.sort_unstable_by_key(|(ids, inserted, _)| (join(*ids), *inserted));
            rows.dedup();
            write_table(Table::Past(order), &mut rows.into_iter())?;
        }
        let mut pins: Vec<[u32; 4]> =
            self.pins.iter().map(|number| localize([*number; 4])).collect();
        pins.sort_unstable();
        pins.dedup();
        write_table(Table::Pins, &mut pins.into_iter().map(|ids| (ids, 0, NEVER)))?;
        Ok(index)
    }
}

/// Ids are first sorted as small numbers: their first bits, and their positions. That leaves few
/// ties among hashes.
fn sorted_ids(numbers: HashMap<TermId, u32>) -> Vec<(TermId, u32)> {
    let unsorted: Vec<(TermId, u32)> = numbers.into_iter().collect();
    let position_mask = unsorted.len().next_power_of_two() as u64 - 1;
    let start = |TermId(bytes): &TermId| {
        u64::from_be_bytes(std::array::from_fn(|i| bytes[i])) & !position_mask
    };
    let mut keys: Vec<u64> =
        (0..).zip(&unsorted).map(|(position, (id, _))| start(id) | position).collect();
    keys.sort_unstable();
    let mut ids: Vec<(TermId, u32)> =
        keys.iter().map(|key| unsorted[(key & position_mask) as usize]).collect();
    ids.chunk_by_mut(|(a, _), (b, _)| start(a) == start(b)).for_each(<[_]>::sort_unstable);
    ids
}
