//! Turns one key of ORDER BY into numbers: by the values in its ids if all have one, and otherwise
//! by the texts of its distinct terms.

use super::parallel::{self, buckets};
use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::context::Cx;
use crate::context::slices::Slices;
use crate::limits::lock;
use crate::limits::memory::Held;
use crate::rows::batch::{Batch, Var};
use crate::rows::bits::Bits;
use crate::rows::ids::UNBOUND;
use crate::rows::keys::{Inserted, KeySet};
use crate::rows::terms::borrow;
use crate::rows::values::order_keys;
use beam_functions::{Cell, append_sort_key, check_served};
use futures::FutureExt;
use std::cmp::Ordering;
use std::sync::Mutex;

/// What the texts of a key count as, in the memory of a query.
pub const SORTED_TERMS: &str = "the terms to sort";
/// Shorter runs of a sort could not be merged, because that holds several rows of each.
pub const RUN_ROWS_MIN: usize = 8;
/// One task reads the texts for this fraction of a full batch.
const TASK_ONE_IN: usize = 8;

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
        Some(keys) => {
            rank(cx, keys.into_iter().zip(0..).collect(), by, wanted, |a, b| a.0.cmp(&b.0)).await?
        }
        None => by_texts(cx, &distinct, by, wanted).await?,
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

/// The sort keys of some terms, one after the other.
struct Texts {
    keys: Vec<u8>,
    /// Where each key begins, and where the last one ends.
    ends: Vec<usize>,
}

/// The memory of all sort keys so far, and their bytes.
type TextMemory = Mutex<(Held, usize)>;

/// `can_divide` says whether the caller can try again with fewer rows.
async fn read_texts(
    cx: Cx<'_>,
    terms: &Batch,
    by: By,
    memory: &TextMemory,
    can_divide: bool,
) -> Result<Texts> {
    let (mut keys, mut ends) = (Vec::new(), vec![0]);
    let ids =
        terms.columns.first().map_or_else(|| vec![UNBOUND; terms.len], |(_, ids)| ids.clone());
    let mut slices =
        Slices::new(terms, if by == By::TermId { Bits::default() } else { terms.vars() });
    while let Some((slice, terms)) = slices.next(cx).await? {
        let before = keys.len();
        for id in ids[slice].iter().copied() {
            match terms.get(id).and_then(borrow) {
                _ if id == UNBOUND => {}
                // The labels of new blank nodes are given out in the order of the result.
                _ if by == By::TermId && cx.has_new_blank(id)? => keys.push(0),
                _ if by == By::TermId => keys.extend(cx.ids.term_id(id)?.0),
                Some(term) => append_served(term, &mut keys)?,
                None => append_served(terms.term(id)?.as_ref(), &mut keys)?,
            }
            ends.push(keys.len());
        }

        let (held, bytes) = &mut *lock(memory);
        if can_divide && !cx.resources.memory.can_attempt(*bytes, keys.len() - before) {
            return Err(cx.resources.memory.exceeded(SORTED_TERMS));
        }
        *bytes += keys.len() - before;
        held.resize(*bytes)?;
    }
    Ok(Texts { keys, ends })
}

/// A value beyond Beam's limits would be sorted as a text, so it fails the query.
fn append_served(term: oxrdf::TermRef<'_>, keys: &mut Vec<u8>) -> Result<()> {
    if let Err(beam_functions::Error::TooLarge(reason)) = check_served(&Cell::Borrowed(term)) {
        return Err(crate::QueryError::Limit(reason));
    }
    append_sort_key(term, keys);
    Ok(())
}

async fn by_texts(cx: Cx<'_>, distinct: &Batch, by: By, wanted: usize) -> Result<Vec<u32>> {
    let memory = &Mutex::new((cx.resources.memory.hold(SORTED_TERMS), 0));
    let can_divide = cx.resources.scratch.is_some() && distinct.len > RUN_ROWS_MIN;
    let task_rows = cx.full_rows().div_ceil(TASK_ONE_IN);
    let texts = if cx.divides() && distinct.len > task_rows {
        let read = |terms: Batch| async move {
            let cx = cx.for_leaf();
            let texts = read_texts(&cx, &terms, by, memory, can_divide).await;
            cx.end_task();
            texts
        };
        let jobs = Vec::from_iter(distinct.chunks(task_rows).map(|terms| read(terms).boxed()));
        parallel::all(cx, jobs).await?
    } else {
        vec![read_texts(cx, distinct, by, memory, can_divide).await?]
    };

    let mut keys = Vec::with_capacity(distinct.len);
    for Texts { keys: bytes, ends } in &texts {
        keys.extend(ends.windows(2).map(|ends| &bytes[ends[0]..ends[1]]));
    }
    // Most comparisons are decided by the eight bytes after those that all keys share.
    let shared =
        keys.iter().fold(keys[0].len(), |shared, key| match key.starts_with(&keys[0][..shared]) {
            true => shared,
            false => key.iter().zip(keys[0]).take_while(|(a, b)| a == b).count(),
        });
    let start = |key: &[u8]| {
        u64::from_be_bytes(std::array::from_fn(|i| key.get(shared + i).copied().unwrap_or(0)))
    };
    let compare =
        |a: &(u64, usize), b: &(u64, usize)| a.0.cmp(&b.0).then_with(|| keys[a.1].cmp(keys[b.1]));
    let starts = Vec::from_iter(keys.iter().map(|key| start(key)).zip(0..));
    rank(cx, starts, by, wanted, compare).await
}

/// The rank of each key, which comes with its position. Ranks ascend as the keys do, and may have
/// gaps.
async fn rank<K: Copy + Send + Sync>(
    cx: Cx<'_>,
    mut keys: Vec<(K, usize)>,
    by: By,
    wanted: usize,
    ascending: impl Fn(&(K, usize), &(K, usize)) -> Ordering + Sync,
) -> Result<Vec<u32>> {
    let compare = |a: &(K, usize), b: &(K, usize)| {
        if by == By::Descending { ascending(b, a) } else { ascending(a, b) }
    };
    let mut ranks = vec![u32::MAX; keys.len()];
    if wanted < keys.len() {
        let last = *keys.select_nth_unstable_by(wanted, compare).1;
        keys.retain(|key| compare(key, &last).is_le());
    }

    let ranks_in_bucket = |sorted: Vec<(K, usize)>| {
        let mut ranked = Vec::with_capacity(sorted.len());
        for (rank, equal) in (0..).zip(sorted.chunk_by(|a, b| compare(a, b).is_eq())) {
            ranked.extend(equal.iter().map(|(_, position)| (*position as u32, rank)));
        }
        ranked
    };
    let mut first = 0;
    for ranked in buckets::sort(cx, keys, compare, ranks_in_bucket).await? {
        ranked
            .iter()
            .for_each(|(position, rank): &(u32, u32)| ranks[*position as usize] = first + rank);
        first += ranked.len() as u32;
    }
    Ok(ranks)
}
