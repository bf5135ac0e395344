//! The rows of one predicate, decoded for joins. A key is found in them without reading a page.
//!
//! The lists of all keys are cached. If they are too large for that, one scan of the predicate makes those of many keys, for one use.

use crate::column::VALUES_MAX as PAGE_ROWS;
use crate::error::Result;
use crate::{Blocks, Lists, Order, Ranks, Segment, Table};
use std::sync::Arc;

/// Decoding this many rows is assumed to take as long as finding one key in a page.
const ROWS_PER_KEY: u64 = 128;

/// Which rows, in local ids, and by what they are found.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Edges {
    /// Their predicate.
    pub predicate: u32,
    /// Their graphs, ascending. A triple in several of them is listed once.
    pub graphs: Vec<u32>,
    /// They are in any graph but these.
    pub in_other_graphs: bool,
    /// Keys are objects instead of subjects.
    pub inverse: bool,
}

/// Adjacency lists of the rows in a live table, whether or not they were deleted since.
pub struct Adjacency {
    /// Numbers the subjects, or the objects.
    pub keys: Ranks,
    /// The objects of each subject, or the subjects of each object, ascending.
    pub lists: Lists,
    /// The last index at which one of its rows was inserted.
    pub inserted: u64,
}

impl Adjacency {
    /// Its memory.
    pub fn bytes(&self) -> usize {
        size_of::<Adjacency>() + self.keys.bytes() + self.lists.bytes()
    }
}

impl Segment {
    /// The lists, if they are in memory, or fit there and are worth decoding for so many keys.
    pub fn adjacency(self: &Arc<Self>, edges: Edges, keys: usize) -> Result<Option<Arc<Adjacency>>> {
        self.account.adjacency(edges.clone(), |bytes_max| {
            let prefix = [edges.predicate];
            let rows = self.count(Table::Live(Order::Posg), &prefix)?;
            if !self.is_worth_scan(rows, keys) || 8 * rows + u64::from(self.ids()) / 4 > bytes_max {
                return Ok(None);
            }
            let mut scan = AdjacencyScan::new(self, edges, &prefix, None);
            while scan.read_page()? {}
            Ok(Some(scan.finish()))
        })
    }

    /// Begins the lists of only some keys, and of only the rows with an object if one is given. None if finding each key is faster.
    pub fn scan_adjacency(
        self: &Arc<Self>,
        edges: Edges,
        object: Option<u32>,
        keys: &[u32],
    ) -> Result<Option<AdjacencyScan>> {
        let prefix = Vec::from_iter([edges.predicate].into_iter().chain(object));
        if !self.is_worth_scan(self.count(Table::Live(Order::Posg), &prefix)?, keys.len()) {
            return Ok(None);
        }
        let mut wanted = vec![0; self.ids().div_ceil(64) as usize];
        keys.iter().filter(|key| **key < self.ids()).for_each(|key| wanted[*key as usize / 64] |= 1 << (key % 64));
        Ok(Some(AdjacencyScan::new(self, edges, &prefix, Some(wanted))))
    }

    fn is_worth_scan(&self, rows: u64, keys: usize) -> bool {
        rows + u64::from(self.ids()) / 256 <= keys as u64 * ROWS_PER_KEY
    }
}

/// Makes adjacency lists, a page of rows at a time.
pub struct AdjacencyScan {
    blocks: Blocks,
    edges: Edges,
    /// A bit for each local id that is a wanted key; none for all keys.
    wanted: Option<Vec<u64>>,
    /// The subject and the object of each triple so far.
    subjects: Vec<u32>,
    objects: Vec<u32>,
    inserted: u64,
}

impl AdjacencyScan {
    fn new(segment: &Arc<Segment>, edges: Edges, prefix: &[u32], wanted: Option<Vec<u64>>) -> AdjacencyScan {
        let blocks = segment.blocks(Table::Live(Order::Posg), prefix);
        AdjacencyScan { blocks, edges, wanted, subjects: Vec::new(), objects: Vec::new(), inserted: 0 }
    }

    /// Reads the next page. Returns false if there was none.
    pub fn read_page(&mut self) -> Result<bool> {
        let Some(block) = self.blocks.read()? else { return Ok(false) };
        let [_, objects, subjects, graphs] = &block.ids;
        let keys = if self.edges.inverse { objects } else { subjects };
        let mut are_wanted = [true; PAGE_ROWS];
        if let Some(words) = &self.wanted {
            // In a loop of their own, the processor waits for many bits at once.
            for (is_wanted, key) in are_wanted.iter_mut().zip(keys) {
                *is_wanted = words.get(*key as usize / 64).unwrap_or(&0) >> (key % 64) & 1 == 1;
            }
        }
        for row in (0..keys.len()).filter(|row| are_wanted[*row]) {
            if self.edges.graphs.binary_search(&(graphs[row] as u32)).is_ok() == self.edges.in_other_graphs {
                continue;
            }
            self.inserted = block.inserted[row].max(self.inserted);
            // The graph is the last column, so the rows of one triple are neighbours.
            let (subject, object) = (subjects[row] as u32, objects[row] as u32);
            if (self.subjects.last(), self.objects.last()) != (Some(&subject), Some(&object)) {
                self.subjects.push(subject);
                self.objects.push(object);
            }
        }
        Ok(true)
    }

    /// The memory that it would take to finish now.
    pub fn bytes(&self) -> usize {
        // Each triple has its two ids, the number of its list, and a value and a start in the lists. The keys take two bits an id.
        5 * size_of::<u32>() * self.subjects.len() + self.blocks.segment().ids() as usize / 4
    }

    /// The lists of the rows that were read.
    pub fn finish(self) -> Adjacency {
        drop(self.wanted);
        let (from, to) = if self.edges.inverse { (self.objects, self.subjects) } else { (self.subjects, self.objects) };
        let keys = Ranks::new(&from, usize::MAX).expect("any span is allowed");
        Adjacency { lists: Lists::new(keys.members(), &keys.find(&from), &to), keys, inserted: self.inserted }
    }
}
