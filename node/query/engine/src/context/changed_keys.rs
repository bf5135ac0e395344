//! The keys for which adjacency lists need a correction.

use crate::rows::ids::Id;

/// A set that most keys of a batch are not in. One mark by their low bits rules out nearly all of
/// those.
pub struct ChangedKeys {
    sorted: Vec<Id>,
    /// The marks, whose number is a power of two.
    marks: Vec<bool>,
}

impl ChangedKeys {
    pub fn new(mut keys: Vec<Id>) -> ChangedKeys {
        keys.sort_unstable();
        let mut marks = vec![false; (16 * keys.len()).next_power_of_two().max(1024)];
        let low_bits = marks.len() - 1;
        keys.iter().for_each(|key| marks[*key as usize & low_bits] = true);
        ChangedKeys { sorted: keys, marks }
    }

    pub fn contains(&self, key: Id) -> bool {
        self.marks[key as usize & (self.marks.len() - 1)] && self.sorted.binary_search(&key).is_ok()
    }
}
