//! ORDER BY: an external merge sort, which is a top-k sort below a LIMIT.
//!
//! Rows are sorted key by key. For `ORDER BY ?age ?name LIMIT 3`, the distinct ages are read and ranked; names are read only for the rows
//! that are tied on their age and within the limit. It holds the ids of all rows, but with a limit it drops the surplus whenever that has
//! grown large. When a view runs short of memory, it writes sorted runs to [files](crate::spill), and merges them.

use crate::Result;
use crate::batch::{Batch, KEY, Rows, Var};
use crate::bits::Bits;
use crate::context::Cx;
use crate::ids::UNBOUND;
use crate::plan::Sort;
use crate::spill::Spilled;
use crate::table::KeySet;
use crate::terms::{Slices, borrow};
use async_fn_stream::try_fn_stream;
use beam_functions::append_sort_key;
use futures::TryStreamExt;
use std::ops::Range;

/// What sorting takes for each row, beside its columns and the terms of its keys.
const ROW_BYTES: usize = 64;
/// The batches in which a sorted run is written. Merging holds one or two of each run.
const RUN_BATCHES: usize = 1024;

#[derive(Clone, Copy, PartialEq)]
enum By {
    Ascending,
    Descending,
    /// An order that is the same on all nodes, and needs no terms.
    TermId,
}

impl Sort {
    pub fn run<'a>(&'a self, cx: Cx<'a>, mut input: Rows<'a>, vars: Bits) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            let mut rows = Batch::default();
            let mut runs = Vec::new();
            let mut held = cx.memory.hold("the rows to sort");
            while let Some(mut batch) = input.try_next().await? {
                if self.passes_unknown {
                    let known = self.has_terms(cx, &batch).await?;
                    if known.contains(&false) {
                        out.emit(batch.gather(&batch.rows_where(|row| !known[row]))).await;
                    }
                    batch = batch.filter(|row| known[row]);
                }
                let batch = batch.keep(&vars);
                // Each new column is as long as all rows so far.
                let new_columns = batch.columns.iter().filter(|(var, _)| rows.get(*var).is_none()).count();
                if rows.len > 0 && new_columns > 0 {
                    held.resize(2 * (rows.bytes() + new_columns * rows.len * size_of::<u32>()) + rows.len * ROW_BYTES)?;
                }
                rows.append(batch);
                if rows.len / 2 > self.limit.max(2 * cx.full_rows()) {
                    rows = self.sorted(cx, &rows, self.limit).await?;
                }
                let bytes = 2 * rows.bytes() + rows.len * ROW_BYTES;
                held.resize(bytes)?;
                if Spilled::is_due(cx, bytes) {
                    runs.push(self.spill(cx, std::mem::take(&mut rows)).await?);
                }
            }
            let mut sorted = if runs.is_empty() {
                self.sorted(cx, &rows, self.limit).await?.into_rows(cx)
            } else {
                runs.push(self.spill(cx, rows).await?);
                self.merge(cx, runs)
            };
            while let Some(batch) = sorted.try_next().await? {
                out.emit(batch).await;
            }
            Ok(())
        }))
    }

    /// For each row, whether this view has the terms of its keys.
    async fn has_terms(&self, cx: Cx<'_>, batch: &Batch) -> Result<Vec<bool>> {
        let mut slices = Slices::new(batch, self.vars().collect());
        let mut known = Vec::new();
        while let Some((rows, terms)) = slices.next(cx).await? {
            known.extend(rows.map(|row| self.vars().all(|var| terms.get(batch.cell(var, row)).is_some())));
        }
        Ok(known)
    }

    async fn spill<'a>(&self, cx: Cx<'_>, rows: Batch) -> Result<Rows<'a>> {
        let sorted = self.sorted(cx, &rows, self.limit).await?;
        let mut file = Spilled::create(cx)?;
        sorted.chunks((sorted.len / RUN_BATCHES).max(4)).try_for_each(|batch| file.write(cx, &batch))?;
        Ok(file.read())
    }

    /// Sorts the heads of all runs together. That order is final up to the first row that is the last of its head.
    fn merge<'a>(&'a self, cx: Cx<'a>, mut runs: Vec<Rows<'a>>) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            // For each run: its rows among the heads, and the size of its batches, which is 0 after its end.
            let mut counts = vec![(0, 1); runs.len()];
            let mut heads = Batch::default();
            loop {
                for (number, (run, (left, size))) in (0..).zip(runs.iter_mut().zip(&mut counts)) {
                    if *left < *size {
                        let batch = run.try_next().await?.unwrap_or_default();
                        *left += batch.len;
                        *size = batch.len;
                        heads.append(batch.with(KEY, vec![number; *size]));
                    }
                }
                if heads.len == 0 {
                    return Ok(());
                }
                let sorted = self.sorted(cx, &heads, usize::MAX).await?;
                let last = sorted.column(KEY).iter().position(|run| {
                    let (left, size) = &mut counts[*run as usize];
                    *left -= 1;
                    *left == 0 && *size > 0
                });
                let end = last.map_or(sorted.len, |last| last + 1);
                heads = sorted.slice(end..sorted.len);
                out.emit(sorted.slice(0..end).keep(&sorted.vars().without(KEY))).await;
            }
        }))
    }

    async fn sorted(&self, cx: Cx<'_>, rows: &Batch, limit: usize) -> Result<Batch> {
        let direction = |(var, descends): &(Var, bool)| (*var, if *descends { By::Descending } else { By::Ascending });
        let mut keys: Vec<(Var, By)> = self.keys.iter().map(direction).collect();
        if cx.options.repeatable {
            keys.extend(rows.vars().without(KEY).iter().map(|var| (var, By::TermId)));
        }
        let mut order: Vec<u32> = (0..rows.len as u32).collect();
        let mut ties = Vec::from_iter(Some(0..rows.len));
        for (var, by) in keys {
            ties.retain(|tie| tie.len() > 1 && tie.start < limit);
            if ties.is_empty() {
                break;
            }
            let tied: Vec<u32> = ties.iter().flat_map(|tie| &order[tie.clone()]).copied().collect();
            let ranks = ranks(cx, &rows.gather_only(&tied, &Bits::from_iter([var])), var, by).await?;
            ties = refine(&mut order, ties, &ranks, limit);
            cx.work(tied.len()).await;
        }
        order.truncate(limit);
        Ok(rows.gather(&order))
    }
}

/// Sorts each tie by the ranks of its rows. Rows beyond the limit may be lost. Returns the ties that are left.
fn refine(order: &mut [u32], ties: Vec<Range<usize>>, ranks: &[u32], limit: usize) -> Vec<Range<usize>> {
    debug_assert_eq!(ranks.len(), ties.iter().map(Range::len).sum::<usize>());
    let mut ranks = ranks.iter();
    // The rank in the high half of a number and the row in the low half, so that plain numbers are sorted.
    let mut ranked = Vec::new();
    let mut left = Vec::new();
    for tie in ties {
        ranked.clear();
        ranked.extend(
            order[tie.clone()].iter().zip(&mut ranks).map(|(row, rank)| u64::from(*rank) << 32 | u64::from(*row)),
        );
        if tie.end > limit {
            let last = *ranked.select_nth_unstable(limit - tie.start - 1).1 >> 32;
            ranked.retain(|ranked| ranked >> 32 <= last);
        }
        ranked.sort_unstable();
        order[tie.clone()].iter_mut().zip(&ranked).for_each(|(row, ranked)| *row = *ranked as u32);
        ranked.chunk_by(|a, b| a >> 32 == b >> 32).fold(tie.start, |start, equal| {
            left.extend((equal.len() > 1).then_some(start..start + equal.len()));
            start + equal.len()
        });
    }
    left
}

/// For each row, a number that sorts as the variable's term does.
async fn ranks(cx: Cx<'_>, rows: &Batch, var: Var, by: By) -> Result<Vec<u32>> {
    let vars = Bits::from_iter([var]);
    let (numbers, firsts) = KeySet::new(&vars).insert(rows);
    let distinct = rows.gather(&firsts);
    let (mut keys, mut ends) = (Vec::new(), vec![0]);
    let mut slices = Slices::new(&distinct, if by == By::TermId { Bits::default() } else { vars });
    let mut held = cx.memory.hold("the terms to sort");
    while let Some((slice, terms)) = slices.next(cx).await? {
        for id in slice.map(|row| distinct.cell(var, row)) {
            match terms.get(id).and_then(borrow) {
                _ if id == UNBOUND => {}
                // The labels of new blank nodes are given out in the order of the result.
                _ if by == By::TermId && cx.has_new_blank(id) => keys.push(0),
                _ if by == By::TermId => keys.extend(cx.ids.term_id(id)?.0),
                Some(term) => append_sort_key(term, &mut keys),
                None => append_sort_key(terms.term(id)?.as_ref(), &mut keys),
            }
            ends.push(keys.len());
        }
        held.resize(keys.len())?;
    }
    let ranks = rank(&ends.windows(2).map(|ends| &keys[ends[0]..ends[1]]).collect::<Vec<_>>());
    Ok(numbers.iter().map(|i| if by == By::Descending { !ranks[*i as usize] } else { ranks[*i as usize] }).collect())
}

/// Most comparisons are decided by the eight bytes after those that all keys share.
fn rank(keys: &[&[u8]]) -> Vec<u32> {
    let shared = keys.iter().fold(keys[0].len(), |shared, key| match key.starts_with(&keys[0][..shared]) {
        true => shared,
        false => key.iter().zip(keys[0]).take_while(|(a, b)| a == b).count(),
    });
    let start = |key: &[u8]| u64::from_be_bytes(std::array::from_fn(|i| key.get(shared + i).copied().unwrap_or(0)));
    let compare = |a: &(u64, usize), b: &(u64, usize)| a.0.cmp(&b.0).then_with(|| keys[a.1].cmp(keys[b.1]));
    let mut sorted: Vec<(u64, usize)> = keys.iter().map(|key| start(key)).zip(0..).collect();
    sorted.sort_unstable_by(compare);
    let mut ranks = vec![0; keys.len()];
    for (rank, equal) in (0..).zip(sorted.chunk_by(|a, b| compare(a, b).is_eq())) {
        equal.iter().for_each(|(_, i)| ranks[*i] = rank);
    }
    ranks
}
