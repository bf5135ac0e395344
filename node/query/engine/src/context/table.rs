//! Hash tables over columns.

use super::Cx;
use super::streams::rows_for;
use crate::limits::tuning::SPAN_PER_ROW;
use crate::rows::batch::{Batch, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::keys::KeySet;
use beam_segments::{Lists, Ranks};

/// Rows by the values of some variables, which all of them bind.
pub struct Table {
    pub rows: Batch,
    keys: KeySet,
    /// The ranks, which replace `keys` for one variable whose ids are close together.
    ranks: Option<Ranks>,
    lists: Lists,
}

impl Table {
    /// What a row takes beside its columns, at most.
    pub const ROW_BYTES: usize = 48;

    pub fn new(cx: Cx<'_>, rows: Batch, on: &Bits) -> Table {
        debug_assert!(
            on.iter().all(|var| !rows.column(var).contains(&UNBOUND)),
            "a key is unbound"
        );
        let mut keys = KeySet::new(on);
        // Ranks would order the keys by their ids, and threads give computed terms their ids in any
        // order.
        let only = only_column(&rows, on).filter(|ids| cx.ids.are_stable(ids));
        let ranks = only.and_then(|ids| Ranks::new(ids, SPAN_PER_ROW * rows.len));
        let (numbers, count) = match ranks.as_ref().zip(only) {
            Some((ranks, ids)) => (ranks.find(ids), ranks.members()),
            None => (keys.insert(&rows).numbers, keys.len()),
        };
        Table {
            lists: Lists::new(count, &numbers, &Vec::from_iter(0..rows.len as u32)),
            rows,
            keys,
            ranks,
        }
    }

    pub fn on(&self) -> &Bits {
        self.keys.vars()
    }

    /// The distinct keys, by their numbers.
    pub fn keys(&self) -> Batch {
        let count = self.ranks.as_ref().map_or(self.keys.len(), Ranks::members);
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
        self.expand(cx, other, &self.find(other), needed)
    }

    /// The number of the key of each row of `other`. It is beyond all keys if the table lacks it.
    pub fn find(&self, other: &Batch) -> Vec<u32> {
        let ranked = self
            .ranks
            .as_ref()
            .zip(only_column(other, self.on()))
            .map(|(ranks, ids)| ranks.find(ids));
        ranked.unwrap_or_else(|| self.keys.find(other))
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
        if cx.weighs(needed)
            && !self.lists.are_single()
            && !self.rows.vars().meets(&own_needed.with(WEIGHT))
        {
            return Box::new(
                other
                    .clone()
                    .keep(needed)
                    .times(keys.iter().map(|key| self.lists.get(*key).len() as u32).collect()),
            );
        }
        let both_have_weights =
            needed.contains(WEIGHT) && self.rows.get(WEIGHT).and(other.get(WEIGHT)).is_some();
        let needed = needed.clone();
        let rows = rows_for(cx, self.rows.columns.len() + other.columns.len());
        let joined = move |[theirs, own]: &[Vec<u32>; 2]| {
            other.gather_only(theirs, &needed).beside(self.rows.gather_only(own, &own_needed))
        };
        let pairs = self.lists.expand(keys, rows);
        if !both_have_weights {
            return Box::new(pairs.map(move |pairs| joined(&pairs)));
        }
        let own_weights =
            |rows: &[u32]| self.rows.gather_only(rows, &Bits::from_iter([WEIGHT])).weights();
        Box::new(pairs.flat_map(move |pairs| joined(&pairs).times(own_weights(&pairs[1]))))
    }
}

fn only_column<'a>(batch: &'a Batch, vars: &Bits) -> Option<&'a [Id]> {
    batch.get(vars.iter().next()?).filter(|_| vars.iter().count() == 1)
}
