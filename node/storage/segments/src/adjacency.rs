//! The rows of one predicate, decoded for joins. A key is found in them without reading a page.

use crate::{Lists, Ranks};

/// Adjacency lists in compressed sparse rows.
pub struct Adjacency {
    /// Numbers the keys.
    pub keys: Ranks,
    /// The values of each key, ascending.
    pub lists: Lists,
}

impl Adjacency {
    /// The lists of distinct pairs, which are given as two columns.
    pub fn new(keys: &[u32], values: &[u32]) -> Adjacency {
        Adjacency::unless_stopped(keys, values, || false).expect("nothing stops it")
    }

    /// The same, but it asks between two passes over the pairs whether it should give up.
    pub fn unless_stopped(
        keys: &[u32],
        values: &[u32],
        is_stopped: impl Fn() -> bool,
    ) -> Option<Adjacency> {
        let ranks = Ranks::new(keys, usize::MAX).expect("any span is allowed");
        let numbers = ranks.find(keys);
        if is_stopped() {
            return None;
        }
        let mut lists = Lists::new(ranks.members(), &numbers, values);
        if is_stopped() {
            return None;
        }
        lists.sort_each();
        Some(Adjacency { keys: ranks, lists })
    }

    /// Returns the size of the lists in memory.
    pub fn bytes(&self) -> usize {
        size_of::<Adjacency>() + self.keys.bytes() + self.lists.bytes()
    }
}
