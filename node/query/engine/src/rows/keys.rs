//! A hash set of the values of some columns.

use super::batch::Batch;
use super::bits::Bits;
use super::ids::Id;
use beam_segments::numbering::Numbering;
use std::borrow::Cow;

/// Numbers the distinct values of some variables, in the order of their first rows.
pub struct KeySet {
    vars: Bits,
    numbering: Numbering,
    /// The keys, without their last id: given the others, no two of those have the same hash.
    keys: Vec<Id>,
}

type Columns<'a> = Vec<Cow<'a, [Id]>>;

/// What [`KeySet::insert`] has found.
pub struct Inserted {
    /// The number of each row's key.
    pub numbers: Vec<u32>,
    /// The rows that have added a key.
    pub firsts: Vec<u32>,
}

impl KeySet {
    /// What a key takes beside its ids, at most.
    pub const ROW_BYTES: usize = 48;

    pub fn new(vars: &Bits) -> KeySet {
        KeySet { vars: vars.clone(), numbering: Numbering::default(), keys: Vec::new() }
    }

    pub fn bytes(&self) -> usize {
        self.numbering.bytes() + self.keys.capacity() * size_of::<Id>()
    }

    /// About the bytes by which so many further keys would enlarge it.
    pub fn growth(&self, more: usize) -> usize {
        let ids = self.keys.len() + more * self.vars.iter().count().saturating_sub(1);
        let more_ids = if ids > self.keys.capacity() { ids } else { 0 };
        self.numbering.growth(more) + more_ids * size_of::<Id>()
    }

    pub fn len(&self) -> usize {
        self.numbering.len()
    }

    pub fn is_empty(&self) -> bool {
        self.numbering.len() == 0
    }

    pub fn vars(&self) -> &Bits {
        &self.vars
    }

    pub fn insert(&mut self, batch: &Batch) -> Inserted {
        if self.vars.is_empty() && self.numbering.len() == 1 {
            return Inserted { numbers: vec![0; batch.len], firsts: Vec::new() };
        }
        let (mut numbers, columns) = self.hash(batch);
        let mut added = Vec::with_capacity(batch.len);
        if self.numbering.len() == 0 {
            self.numbering.reserve(batch.len);
        }
        let add = |keys: &mut Vec<Id>, row: usize| {
            columns.iter().for_each(|column| keys.push(column[row]));
            added.push(row as u32);
        };
        self.numbering.insert(
            &mut numbers,
            &mut self.keys,
            |keys, row, number| is(&columns, row, keys, number),
            add,
        );
        Inserted { numbers, firsts: added }
    }

    /// Inserts rows, and returns the keys that were not there.
    pub fn unseen(&mut self, batch: &Batch) -> Batch {
        let firsts = self.insert(batch).firsts;
        batch.gather_only(&firsts, &self.vars)
    }

    pub fn find(&self, batch: &Batch) -> Vec<u32> {
        let (mut numbers, columns) = self.hash(batch);
        self.numbering.find(&mut numbers, |row, number| is(&columns, row, &self.keys, number));
        numbers
    }

    /// The hashes of rows, and the columns that must be compared.
    fn hash<'a>(&self, batch: &'a Batch) -> (Vec<u32>, Columns<'a>) {
        let mut hashes = vec![0u32; batch.len];
        let mut columns = Vec::from_iter(self.vars.iter().map(|var| batch.column(var)));
        for column in &columns {
            for (hash, id) in hashes.iter_mut().zip(column.iter()) {
                // Each operation is a bijection, so keys with equal hashes and equal other ids have
                // the same last id.
                let mixed = (*hash ^ id).wrapping_mul(0x9e37_79b1);
                *hash = (mixed ^ mixed >> 15).wrapping_mul(0x85eb_ca6b);
            }
        }
        columns.pop();
        (hashes, columns)
    }
}

#[inline]
fn is(columns: &Columns<'_>, row: usize, keys: &[Id], number: usize) -> bool {
    columns.iter().zip(&keys[number * columns.len()..]).all(|(column, id)| column[row] == *id)
}
