//! The rows of one predicate, decoded for joins. A key is found in them without reading a page.

use crate::error::Result;
use crate::{Lists, Order, Ranks, Segment, Table};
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
            let rows = self.count(Table::Live(Order::Posg), &[edges.predicate])?;
            let is_worth = rows + u64::from(self.ids()) / 256 <= keys as u64 * ROWS_PER_KEY;
            (is_worth && 8 * rows + u64::from(self.ids()) / 4 <= bytes_max).then(|| self.decode(&edges)).transpose()
        })
    }

    fn decode(self: &Arc<Self>, edges: &Edges) -> Result<Adjacency> {
        let (mut blocks, mut inserted) = (self.blocks(Table::Live(Order::Posg), &[edges.predicate]), 0);
        let (mut from, mut to) = (Vec::new(), Vec::new());
        while let Some(block) = blocks.read()? {
            for i in 0..block.len() {
                let [_, object, subject, graph] = block.row(i);
                if edges.graphs.binary_search(&graph).is_ok() == edges.in_other_graphs {
                    continue;
                }
                inserted = block.inserted[i].max(inserted);
                // The graph is the last column, so the rows of one triple are neighbours.
                if (from.last(), to.last()) != (Some(&subject), Some(&object)) {
                    from.push(subject);
                    to.push(object);
                }
            }
        }
        if edges.inverse {
            std::mem::swap(&mut from, &mut to);
        }
        let keys = Ranks::new(&from, usize::MAX).expect("any span is allowed");
        Ok(Adjacency { lists: Lists::new(keys.members(), &keys.find(&from), &to), keys, inserted })
    }
}
