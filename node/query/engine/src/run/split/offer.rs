//! Decides whether a query is worth splitting, and by which terms.

use super::{hash, path_to};
use crate::Result;
use crate::compile::Compiled;
use crate::context::Cx;
use crate::context::split::Trial;
use crate::data::Extent;
use crate::operators::parallel::Outputs;
use crate::plan::Node;
use crate::plan::split::RangePlan;
use crate::rows::batch::Var;
use crate::rows::bits::Bits;
use crate::rows::ids::Id;
use crate::rows::values::IdRange;
use beam_wire::TermId;
use beam_wire::env::Size;
use beam_wire::message::split::{Cut, Offer, PARTS};
use futures::StreamExt;
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;

/// The facts that are sampled in each part of a scan.
const SAMPLED_FACTS: u64 = 8;
/// No term may be the bound of more parts, because its facts would make one range much larger than
/// the others.
const EQUAL_BOUNDS_MAX: usize = PARTS / 6;
/// Each replica may read the whole scan, and drop the facts of other ranges, if a fact is at least
/// so much work.
const FILTERED_WORK_MIN: usize = 4;
/// A row of a range is taken to have so many bytes.
const ROW_BYTES: usize = 64;

/// Runs a query up to its first output, unless it is better split.
pub async fn first_or_offer<T>(
    cx: Cx<'_>,
    compiled: &Compiled,
    outputs: &mut Outputs<'_, T>,
) -> Result<ControlFlow<Box<Offer>, Option<T>>> {
    loop {
        let until_trial = poll_fn(|task| match outputs.poll_next_unpin(task) {
            Poll::Pending if cx.has_trial() => Poll::Ready(None),
            polled => polled.map(Some),
        });
        if let Some(first) = until_trial.await {
            cx.state.has_result.store(true, Relaxed);
            return first.transpose().map(ControlFlow::Continue);
        }
        if let Some(trial) = cx.take_trial()
            && let Some(offer) = Box::pin(offer(&cx.for_leaf(), compiled, trial)).await?
        {
            return Ok(ControlFlow::Break(Box::new(offer)));
        }
    }
}

/// The best way to split the join of a trial. None if no way is expected to pay.
async fn offer(cx: Cx<'_>, compiled: &Compiled, trial: Trial) -> Result<Option<Offer>> {
    if !cx.options.cores.are_idle() {
        return Ok(None);
    }
    let path = path_to(compiled, trial.join);
    let Some(Node::Join(join)) = path.last().map(|level| level.node) else { return Ok(None) };
    let Some(triple) = join.steps[trial.step].triple() else { return Ok(None) };

    let mut filtered = None;
    for var in [triple.slots[2], triple.slots[0]].into_iter().filter_map(|slot| slot.var()) {
        let Some(plan) =
            RangePlan::of(&path, trial.step, var).filter(|plan| has_few_rows(cx, plan, trial))
        else {
            continue;
        };
        let Some(bounds) = bounds(cx, &plan, var).await? else { continue };
        let cut = Cut {
            plan: hash(compiled, &path),
            join: trial.join,
            step: trial.step,
            variable: var,
            now: cx.setup.now,
        };
        let offer = Offer { cut, bounds };

        let middle = IdRange { first: bounds[PARTS / 2 - 1], ..IdRange::ALL };
        let extents =
            plan.triple.extents_within(cx, Some((var, middle))).await?.unwrap_or_default();
        // The scan is ordered by the variable if half of its terms leave clearly fewer rows. No
        // replica then reads those of another.
        let is_ordered = 4 * extents.iter().map(Extent::len).sum::<usize>() <= 3 * trial.all_rows;
        if is_ordered {
            return Ok(Some(offer));
        }
        filtered = Some(offer);
    }
    let is_worth_filtering = trial.work >= FILTERED_WORK_MIN * trial.rows;
    Ok(if is_worth_filtering { filtered } else { None })
}

/// Whether the rows of all ranges are expected to fit into a request. If they do not, the query
/// runs again as a whole.
fn has_few_rows(cx: Cx<'_>, plan: &RangePlan<'_>, trial: Trial) -> bool {
    let rows_max = cx.sizes().get(Size::SplitBytes) / ROW_BYTES;
    let are_reduced =
        2 * trial.reduced_rows <= trial.found_rows && (plan.reducer.is_some() || plan.has_groups);
    are_reduced
        || plan.has_having
        || plan.rows_max().is_some_and(|rows| rows <= rows_max / 4)
        || trial.scaled(trial.found_rows) <= rows_max
}

/// The terms of a variable that divide a scan into equal parts, by a sample. None if a few terms
/// have most facts.
async fn bounds(cx: Cx<'_>, plan: &RangePlan<'_>, var: Var) -> Result<Option<[TermId; PARTS - 1]>> {
    let Some(extents) = plan.triple.extents_within(cx, None).await? else { return Ok(None) };
    let mut ids: Vec<Id> = Vec::new();
    for extent in samples(&extents) {
        ids.extend(
            &*plan.triple.read_extent(cx, extent, Bits::from_iter([var])).await?.column(var),
        );
    }
    let mut terms = cx.ids.term_ids(&ids)?;
    terms.sort_unstable();
    if terms.is_empty() {
        return Ok(None);
    }
    let bounds: [_; PARTS - 1] = std::array::from_fn(|i| terms[(i + 1) * terms.len() / PARTS]);
    let is_even = bounds.chunk_by(|a, b| a == b).all(|equal| equal.len() <= EQUAL_BOUNDS_MAX);
    Ok(is_even.then_some(bounds))
}

/// A few rows from the beginning of each part.
fn samples(extents: &[Extent]) -> impl Iterator<Item = Extent> {
    let all: usize = extents.iter().map(Extent::len).sum();
    (0..PARTS).filter_map(move |part| {
        let mut skipped = part * all / PARTS;
        let extent = extents.iter().find(|extent| {
            let is_beyond = skipped >= extent.len();
            skipped -= if is_beyond { extent.len() } else { 0 };
            !is_beyond
        })?;
        let start = extent.rows.start + skipped as u64;
        Some(Extent {
            table: extent.table,
            rows: start..extent.rows.end.min(start + SAMPLED_FACTS),
        })
    })
}
