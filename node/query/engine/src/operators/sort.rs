//! ORDER BY: an external merge sort, which is a top-k sort below a LIMIT.
//!
//! Rows are sorted key by key. For `ORDER BY ?age ?name LIMIT 3`, the distinct ages are read and
//! ranked; names are read only for the rows that are tied on their age and within the limit. It
//! holds the ids of all rows, but with a limit it drops the surplus whenever that has grown large.
//! When it runs short of memory, it writes sorted runs to [files](crate::limits::spill), and merges
//! them. A merge holds the texts of a few rows of each run, so many runs of long texts are merged
//! in several passes.

use super::parallel::buckets;
use super::ranks::{By, RUN_ROWS_MIN, SORTED_TERMS, ranks};
use crate::Result;
use crate::context::Cx;
use crate::context::slices::Slices;
use crate::context::spill::{Spilled, in_portions};
use crate::plan::Sort;
use crate::rows::batch::{Batch, KEY, Rows, Var};
use crate::rows::bits::Bits;
use crate::rows::ids::UNBOUND;
use async_fn_stream::try_fn_stream;
use beam_wire::env::Size;
use futures::{StreamExt, TryStreamExt};
use std::ops::Range;

/// What sorting takes for each row, beside its columns and the terms of its keys.
const ROW_BYTES: usize = 64;
/// The batches in which a sorted run is written. Merging holds one or two of each run.
const RUN_BATCHES: usize = 1024;
/// A merge has one run for so many rows that can be sorted together.
const ROWS_PER_MERGED_RUN: usize = 8;

impl Sort {
    pub fn run<'a>(&'a self, cx: Cx<'a>, input: Rows<'a>, vars: Bits) -> Rows<'a> {
        let mut input = in_portions(cx, input, ROW_BYTES);
        Box::pin(try_fn_stream(move |out| async move {
            let mut rows = Batch::default();
            let mut runs = Runs { files: Vec::new(), rows_max: usize::MAX, sorted_max: 0 };
            let mut held = cx.resources.memory.hold("the rows to sort");
            while let Some(batch) = input.try_next().await? {
                let batch = batch.keep(&vars);
                // Each new column is as long as all rows so far.
                let new_columns =
                    batch.columns.iter().filter(|(var, _)| rows.get(*var).is_none()).count();
                if rows.len > 0 && new_columns > 0 {
                    held.resize(
                        2 * (rows.bytes() + new_columns * rows.len * size_of::<u32>())
                            + rows.len * ROW_BYTES,
                    )?;
                }
                rows.append(batch);
                if rows.len / 2 > self.limit.max(2 * cx.full_rows()) {
                    rows = self.sorted_or_spilled(cx, rows, &mut runs).await?;
                }
                let bytes = 2 * rows.bytes() + rows.len * ROW_BYTES;
                held.resize(bytes)?;
                if Spilled::is_due(cx, bytes) {
                    runs.add(cx, self, std::mem::take(&mut rows)).await?;
                }
            }
            let rows = self.sorted_or_spilled(cx, rows, &mut runs).await?;
            let mut sorted = if runs.files.is_empty() {
                rows.into_rows(cx)
            } else {
                runs.write(cx, rows)?;
                held.resize(0)?;
                runs.merge(cx, self).await?
            };
            while let Some(batch) = sorted.try_next().await? {
                out.emit(batch).await;
            }
            Ok(())
        }))
    }

    /// For a fragment: the rows that may be among the first ones. Those whose first key the view
    /// has no term for are undecided.
    pub fn candidates<'a>(&'a self, cx: Cx<'a>, mut input: Rows<'a>) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            let mut rows = Batch::default();
            while let Some(batch) = input.try_next().await? {
                let lacking = lacking_terms(cx, &batch, self.keys[0].0).await?;
                let [decided, undecided] = batch.undecided(|row| lacking[row]).by_decision();
                out.emit(undecided).await;
                rows.append(decided);
                if rows.len / 2 > self.limit.min(cx.full_rows()) {
                    rows = self.first_rows(cx, rows).await?;
                }
                if rows.len > cx.full_rows() {
                    out.emit(std::mem::take(&mut rows)).await;
                }
            }
            out.emit(self.first_rows(cx, rows).await?).await;
            Ok(())
        }))
    }

    /// The rows within the limit by the first key, in any order, and those between which further
    /// keys must decide. Dropping the other rows only saves work, so all rows stay if their texts
    /// do not fit into memory.
    pub async fn first_rows(&self, cx: Cx<'_>, rows: Batch) -> Result<Batch> {
        if rows.len <= self.limit || self.limit == 0 {
            return Ok(rows);
        }
        match self.first_by_one_key(cx, &rows).await {
            Err(error) if error == cx.resources.memory.exceeded(SORTED_TERMS) => Ok(rows),
            first => first,
        }
    }

    async fn first_by_one_key(&self, cx: Cx<'_>, rows: &Batch) -> Result<Batch> {
        if self.keys.len() == 1 && !self.breaks_ties {
            return self.sorted(cx, rows, self.limit).await;
        }
        let (var, by) = direction(&self.keys[0]);
        let ranks = ranks(cx, rows, var, by, self.limit).await?;
        let last = *ranks.clone().select_nth_unstable(self.limit - 1).1;
        Ok(rows.gather(&rows.rows_where(|row| ranks[row] <= last)))
    }

    /// The first rows in order. If their texts are too long for that, they go to the runs, and none
    /// is returned.
    async fn sorted_or_spilled(
        &self,
        cx: Cx<'_>,
        rows: Batch,
        runs: &mut Runs<'_>,
    ) -> Result<Batch> {
        if let Some(sorted) = runs.try_sort(cx, self, &rows).await? {
            return Ok(sorted);
        }
        runs.add(cx, self, rows).await?;
        Ok(Batch::default())
    }

    /// Sorts the heads of all runs together. That order is final up to the first row that is the
    /// last of its head.
    fn merge<'a>(&'a self, cx: Cx<'a>, mut runs: Vec<Rows<'a>>) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            // For each run: its rows among the heads, and the size of its batches, which is 0 after
            // its end.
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

    pub async fn sorted(&self, cx: Cx<'_>, rows: &Batch, limit: usize) -> Result<Batch> {
        let mut keys: Vec<(Var, By)> = self.keys.iter().map(direction).collect();
        if cx.options.repeatable || self.breaks_ties {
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
            let wanted = if let [only] = &ties[..] { limit - only.start } else { usize::MAX };
            let ranks =
                ranks(cx, &rows.gather_only(&tied, &Bits::from_iter([var])), var, by, wanted)
                    .await?;
            ties = refine(cx, &mut order, ties, &ranks, limit).await?;
            cx.work(tied.len()).await;
        }
        order.truncate(limit);
        Ok(rows.gather(&order))
    }
}

/// Sorted runs in files.
struct Runs<'a> {
    files: Vec<Rows<'a>>,
    /// The texts of more rows do not fit into memory. Their size is known only once they are read.
    rows_max: usize,
    /// The most rows that were sorted together.
    sorted_max: usize,
}

impl<'a> Runs<'a> {
    /// Adds rows in any order, as one run or as several.
    async fn add(&mut self, cx: Cx<'_>, sort: &Sort, rows: Batch) -> Result<()> {
        let mut done = 0;
        while done < rows.len {
            let part = rows.slice(done..rows.len.min(done.saturating_add(self.rows_max)));
            if let Some(sorted) = self.try_sort(cx, sort, &part).await? {
                self.write(cx, sorted)?;
                done += part.len;
            }
        }
        Ok(())
    }

    /// Returns the rows sorted, or none if fewer rows must be sorted at a time.
    async fn try_sort(&mut self, cx: Cx<'_>, sort: &Sort, rows: &Batch) -> Result<Option<Batch>> {
        if rows.len > self.rows_max {
            return Ok(None);
        }
        let can_divide = cx.resources.scratch.is_some() && rows.len > RUN_ROWS_MIN;
        match sort.sorted(cx, rows, sort.limit).await {
            Err(error) if can_divide && error == cx.resources.memory.exceeded(SORTED_TERMS) => {
                self.rows_max = rows.len / 2;
                Ok(None)
            }
            sorted => {
                self.sorted_max = self.sorted_max.max(rows.len);
                sorted.map(Some)
            }
        }
    }

    fn write(&mut self, cx: Cx<'_>, sorted: Batch) -> Result<()> {
        let mut file = Spilled::create(cx)?;
        sorted
            .chunks((sorted.len / RUN_BATCHES).max(4))
            .try_for_each(|batch| file.write(&batch))?;
        self.files.push(file.read());
        Ok(())
    }

    /// All rows in order. No merge holds more than half of the rows that are known to fit into
    /// memory.
    async fn merge(mut self, cx: Cx<'a>, sort: &'a Sort) -> Result<Rows<'a>> {
        let fitting_rows = self.sorted_max.min(self.rows_max);
        loop {
            let runs_max = cx.sizes().limit(Size::MergedRuns, self.files.len());
            let count = runs_max.min((fitting_rows / ROWS_PER_MERGED_RUN).max(2));
            let head_rows = (fitting_rows / (4 * count)).max(1);
            let in_heads = |run: Rows<'a>| {
                run.map_ok(move |batch| batch.into_rows_of(head_rows)).try_flatten().boxed()
            };
            let mut merged = sort.merge(cx, self.files.drain(..count).map(in_heads).collect());
            if self.files.is_empty() {
                return Ok(merged);
            }

            let mut file = Spilled::create(cx)?;
            while let Some(batch) = merged.try_next().await? {
                file.write(&batch)?;
            }
            self.files.push(file.read());
        }
    }
}

/// Sorts each tie by the ranks of its rows. Rows beyond the limit may be lost. Returns the ties
/// that are left.
async fn refine(
    cx: Cx<'_>,
    order: &mut [u32],
    ties: Vec<Range<usize>>,
    ranks: &[u32],
    limit: usize,
) -> Result<Vec<Range<usize>>> {
    debug_assert_eq!(ranks.len(), ties.iter().map(Range::len).sum::<usize>());
    let mut ranks = ranks.iter();
    // The rank in the high half of a number and the row in the low half, so that plain numbers are
    // sorted.
    let mut ranked = Vec::new();
    let mut left = Vec::new();
    for tie in ties {
        ranked.clear();
        ranked.extend(
            order[tie.clone()]
                .iter()
                .zip(&mut ranks)
                .map(|(row, rank)| u64::from(*rank) << 32 | u64::from(*row)),
        );
        if tie.end > limit {
            let last = *ranked.select_nth_unstable(limit - tie.start - 1).1 >> 32;
            ranked.retain(|ranked| ranked >> 32 <= last);
        }
        if ranked.len() > cx.full_rows() {
            ranked = Box::pin(buckets::sort(cx, ranked, u64::cmp, |sorted| sorted)).await?.concat();
        } else {
            ranked.sort_unstable();
        }
        order[tie.clone()].iter_mut().zip(&ranked).for_each(|(row, ranked)| *row = *ranked as u32);
        ranked.chunk_by(|a, b| a >> 32 == b >> 32).fold(tie.start, |start, equal| {
            left.extend((equal.len() > 1).then_some(start..start + equal.len()));
            start + equal.len()
        });
    }
    Ok(left)
}

fn direction((var, descends): &(Var, bool)) -> (Var, By) {
    (*var, if *descends { By::Descending } else { By::Ascending })
}

/// For each row, whether the text of a variable is needed for sorting, and is on another view.
async fn lacking_terms(cx: Cx<'_>, batch: &Batch, var: Var) -> Result<Vec<bool>> {
    let ids = batch.column(var);
    let term_ids = cx.ids.term_ids(&ids)?;
    let hashed = batch.rows_where(|row| ids[row] != UNBOUND && !term_ids[row].is_inline());
    let wanted = batch.gather_only(&hashed, &Bits::from_iter([var]));
    let mut slices = Slices::new(&wanted, wanted.vars());
    let mut lacking = vec![false; batch.len];
    while let Some((positions, terms)) = slices.next(cx).await? {
        hashed[positions]
            .iter()
            .map(|row| *row as usize)
            .for_each(|row| lacking[row] = terms.get(ids[row]).is_none());
    }
    Ok(lacking)
}
