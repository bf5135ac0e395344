//! Hash tables over columns.

use super::batch::{Batch, WEIGHT, rows_for};
use super::bits::Bits;
use super::context::Cx;
use super::ids::{Id, UNBOUND};
use super::tuning::SPAN_PER_ROW;
use beam_segments::numbering::Numbering;
use beam_segments::{Lists, Ranks};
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
        self.numbering.insert(&mut numbers, &mut self.keys, |keys, row, number| is(&columns, row, keys, number), add);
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
                // Each operation is a bijection, so keys with equal hashes and equal other ids have the same last id.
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

/// Rows by the values of some variables, which all of them bind.
pub struct Table {
    pub rows: Batch,
    keys: KeySet,
    /// It replaces `keys` for one variable whose ids are close together.
    ranks: Option<Ranks>,
    lists: Lists,
}

impl Table {
    /// What a row takes beside its columns, at most.
    pub const ROW_BYTES: usize = 48;

    pub fn new(rows: Batch, on: &Bits) -> Table {
        debug_assert!(on.iter().all(|var| !rows.column(var).contains(&UNBOUND)), "a key is unbound");
        let mut keys = KeySet::new(on);
        let only = only_column(&rows, on);
        let ranks = only.and_then(|ids| Ranks::new(ids, SPAN_PER_ROW * rows.len));
        let (numbers, count) = match ranks.as_ref().zip(only) {
            Some((ranks, ids)) => (ranks.find(ids), ranks.members()),
            None => (keys.insert(&rows).numbers, keys.numbering.len()),
        };
        Table { lists: Lists::new(count, &numbers, &Vec::from_iter(0..rows.len as u32)), rows, keys, ranks }
    }

    pub fn on(&self) -> &Bits {
        &self.keys.vars
    }

    /// The distinct keys, by their numbers.
    pub fn keys(&self) -> Batch {
        let count = self.ranks.as_ref().map_or(self.keys.numbering.len(), Ranks::members);
        let firsts: Vec<u32> = (0..count).map(|key| self.rows_of(key)[0]).collect();
        self.rows.gather_only(&firsts, self.on())
    }

    #[inline]
    pub fn rows_of(&self, key: usize) -> &[u32] {
        self.lists.get(key as u32)
    }

    /// Each row of `other` with each own row of the same key.
    pub fn join<'a>(
        &'a self,
        cx: Cx<'_>,
        other: &'a Batch,
        needed: &Bits,
    ) -> Box<dyn Iterator<Item = Batch> + Send + 'a> {
        let ranked = self.ranks.as_ref().zip(only_column(other, self.on())).map(|(ranks, ids)| ranks.find(ids));
        self.expand(cx, other, &ranked.unwrap_or_else(|| self.keys.find(other)), needed)
    }

    /// As [`Table::join`], if the number of each row's key is known.
    pub fn expand<'a>(
        &'a self,
        cx: Cx<'_>,
        other: &'a Batch,
        keys: &[u32],
        needed: &Bits,
    ) -> Box<dyn Iterator<Item = Batch> + Send + 'a> {
        debug_assert_eq!(keys.len(), other.len);
        let own_needed = needed - &other.vars();
        if cx.weighs(needed) && !self.lists.are_single() && !self.rows.vars().meets(&own_needed.with(WEIGHT)) {
            return Box::new(
                other.clone().keep(needed).times(keys.iter().map(|key| self.lists.get(*key).len() as u32).collect()),
            );
        }
        let both_have_weights = needed.contains(WEIGHT) && self.rows.get(WEIGHT).and(other.get(WEIGHT)).is_some();
        let needed = needed.clone();
        let rows = rows_for(cx, self.rows.columns.len() + other.columns.len());
        let joined = move |[theirs, own]: &[Vec<u32>; 2]| {
            other.gather_only(theirs, &needed).beside(self.rows.gather_only(own, &own_needed))
        };
        let pairs = self.lists.expand(keys, rows);
        if !both_have_weights {
            return Box::new(pairs.map(move |pairs| joined(&pairs)));
        }
        let own_weights = |rows: &[u32]| self.rows.gather_only(rows, &Bits::from_iter([WEIGHT])).weights();
        Box::new(pairs.flat_map(move |pairs| joined(&pairs).times(own_weights(&pairs[1]))))
    }
}

fn only_column<'a>(batch: &'a Batch, vars: &Bits) -> Option<&'a [Id]> {
    batch.get(vars.iter().next()?).filter(|_| vars.iter().count() == 1)
}
