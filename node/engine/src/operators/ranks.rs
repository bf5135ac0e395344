//! Turns one key of ORDER BY into numbers: by the values in its ids if all have one, and otherwise by the texts of its distinct terms.

use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::context::Cx;
use crate::context::slices::Slices;
use crate::rows::batch::{Batch, Var};
use crate::rows::bits::Bits;
use crate::rows::ids::UNBOUND;
use crate::rows::keys::{Inserted, KeySet};
use crate::rows::terms::borrow;
use crate::rows::values::order_keys;
use beam_functions::append_sort_key;
use std::cmp::Ordering;

/// What the texts of a key count as, in the memory of a query.
pub const SORTED_TERMS: &str = "the terms to sort";
/// Shorter runs of a sort could not be merged, because that holds several rows of each.
pub const RUN_ROWS_MIN: usize = 8;

#[derive(Clone, Copy, PartialEq)]
pub enum By {
    Ascending,
    Descending,
    /// An order that is the same on all nodes, and needs no terms.
    TermId,
}

/// For each row, a number that sorts as the variable's term does.
/// Terms after the first `wanted` ones may all get the highest number.
pub async fn ranks(cx: Cx<'_>, rows: &Batch, var: Var, by: By, wanted: usize) -> Result<Vec<u32>> {
    let vars = Bits::from_iter([var]);
    let Inserted { numbers, firsts } = KeySet::new(&vars).insert(rows);
    let distinct = rows.gather_only(&firsts, &vars);
    let keys = if by != By::TermId && cx.optimizes(Optimization::Kernels) {
        value_keys(cx, &distinct, var).await?
    } else {
        None
    };
    let ranks = match keys {
        Some(keys) => rank(keys.into_iter().zip(0..).collect(), by, wanted, |a, b| a.0.cmp(&b.0)),
        None => by_texts(cx, &distinct, var, by, wanted).await?,
    };
    Ok(numbers.iter().map(|i| ranks[*i as usize]).collect())
}

async fn value_keys(cx: Cx<'_>, distinct: &Batch, var: Var) -> Result<Option<Vec<i128>>> {
    let mut values = Vec::new();
    for ids in distinct.column(var).chunks(cx.full_rows()) {
        values.extend(cx.values(ids).await?);
        cx.work(ids.len()).await;
        if order_keys(&values[values.len() - 1..]).is_none() {
            return Ok(None);
        }
    }
    Ok(order_keys(&values))
}

async fn by_texts(cx: Cx<'_>, distinct: &Batch, var: Var, by: By, wanted: usize) -> Result<Vec<u32>> {
    let vars = Bits::from_iter([var]);
    let (mut keys, mut ends) = (Vec::new(), vec![0]);
    let mut slices = Slices::new(distinct, if by == By::TermId { Bits::default() } else { vars });
    let mut held = cx.resources.memory.hold(SORTED_TERMS);
    let can_divide = cx.resources.scratch.is_some() && distinct.len > RUN_ROWS_MIN;
    while let Some((slice, terms)) = slices.next(cx).await? {
        let before = keys.len();
        for id in slice.map(|row| distinct.cell(var, row)) {
            match terms.get(id).and_then(borrow) {
                _ if id == UNBOUND => {}
                // The labels of new blank nodes are given out in the order of the result.
                _ if by == By::TermId && cx.has_new_blank(id)? => keys.push(0),
                _ if by == By::TermId => keys.extend(cx.ids.term_id(id)?.0),
                Some(term) => append_sort_key(term, &mut keys),
                None => append_sort_key(terms.term(id)?.as_ref(), &mut keys),
            }
            ends.push(keys.len());
        }
        if can_divide && !cx.resources.memory.can_attempt(before, keys.len() - before) {
            return Err(cx.resources.memory.exceeded(SORTED_TERMS));
        }
        held.resize(keys.len())?;
    }
    let keys = Vec::from_iter(ends.windows(2).map(|ends| &keys[ends[0]..ends[1]]));
    // Most comparisons are decided by the eight bytes after those that all keys share.
    let shared = keys.iter().fold(keys[0].len(), |shared, key| match key.starts_with(&keys[0][..shared]) {
        true => shared,
        false => key.iter().zip(keys[0]).take_while(|(a, b)| a == b).count(),
    });
    let start = |key: &[u8]| u64::from_be_bytes(std::array::from_fn(|i| key.get(shared + i).copied().unwrap_or(0)));
    let compare = |a: &(u64, usize), b: &(u64, usize)| a.0.cmp(&b.0).then_with(|| keys[a.1].cmp(keys[b.1]));
    Ok(rank(keys.iter().map(|key| start(key)).zip(0..).collect(), by, wanted, compare))
}

/// The rank of each key, which comes with its position.
fn rank<K: Copy>(
    mut sorted: Vec<(K, usize)>,
    by: By,
    wanted: usize,
    ascending: impl Fn(&(K, usize), &(K, usize)) -> Ordering,
) -> Vec<u32> {
    let compare = |a: &(K, usize), b: &(K, usize)| if by == By::Descending { ascending(b, a) } else { ascending(a, b) };
    let mut ranks = vec![u32::MAX; sorted.len()];
    if wanted < sorted.len() {
        let last = *sorted.select_nth_unstable_by(wanted, compare).1;
        sorted.retain(|key| compare(key, &last).is_le());
    }
    sorted.sort_unstable_by(compare);
    for (rank, equal) in (0..).zip(sorted.chunk_by(|a, b| compare(a, b).is_eq())) {
        equal.iter().for_each(|(_, i)| ranks[*i] = rank);
    }
    ranks
}
