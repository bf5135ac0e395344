//! A view's side of a query that is [split over replicas](beam_wire::message::split).
//!
//! In `SELECT ?city (COUNT(*) AS ?n) { ?s :city ?city ; :name ?name FILTER REGEX(?name, "…") }
//! GROUP BY ?city`, the first morsel of the scan of `:name` shows that the query is large, and that
//! its groups are few. So the view [offers](offer) to cut that scan by `?name`. Each replica then
//! runs the join for a range of names, and returns its partial groups as [terms](rows). The view
//! that finishes the query merges those as it would merge the partial groups of its own threads.
//!
//! All replicas compile the text themselves. A hash shows whether they have [the same
//! plan](crate::plan::split).

mod offer;
mod rows;

pub use offer::first_or_offer;

use crate::compile::Compiled;
use crate::context::split::{Confinement, Part};
use crate::context::{Context, Cx};
use crate::operators::slice;
use crate::plan::split::{Level, RangePlan, Reducer};
use crate::rows::batch::{Batch, Rows};
use crate::rows::values::IdRange;
use crate::{QueryError, Result};
use beam_wire::codec;
use beam_wire::message::split::{Cut, ScanRange, Split, SplitReply};
use bytes::Bytes;
use futures::TryStreamExt;

/// Gives all views of a query the same time. This comes before the compiler.
pub fn agree_on_time(cx: &mut Context<'_>, split: &Split) {
    if let Split::Range(ScanRange { cut, .. }) | Split::Finish(cut, _) = split {
        cx.setup.now = cut.now;
    }
}

/// Lets a query use the rows of its ranges, if these were computed by its plan.
pub fn prepare_finish(
    cx: &mut Context<'_>,
    compiled: &Compiled,
    cut: &Cut,
    ranges: &[Bytes],
) -> Result<()> {
    if let Some(plan) = plan_of(compiled, cut) {
        let mut batches = Vec::new();
        for range in ranges {
            batches.extend(rows::decode(cx, range)?);
        }
        cx.setup.part = Part::Finish(plan.top.node.number(), batches);
    }
    Ok(())
}

/// Runs a range.
pub async fn run_range(
    cx: &mut Context<'_>,
    compiled: &Compiled,
    range: &ScanRange,
) -> Result<SplitReply> {
    let ScanRange { cut, from, before, bytes_max } = range;
    let Some(plan) = plan_of(compiled, cut) else { return Ok(SplitReply::Declined) };
    let Some(terms) = IdRange::before(*from, *before) else {
        return Ok(SplitReply::Rows(Bytes::new()));
    };
    cx.setup.part =
        Part::Range(Confinement { join: cut.join, step: cut.step, var: cut.variable, terms });
    cx.setup.reads_all = true;

    let cx = &*cx;
    let (mut found, mut encoded) = (rows_of(cx, &plan), rows::Encoder::within(*bytes_max));
    let encoding = async {
        while let Some(batch) = found.try_next().await? {
            encoded.add(cx, &batch)?;
        }
        Ok(())
    };
    match encoding.await {
        Err(error) if error == QueryError::range_declined() => Ok(SplitReply::Declined),
        outcome => outcome.map(|()| SplitReply::Rows(encoded.into_bytes())),
    }
}

fn rows_of<'a>(cx: Cx<'a>, plan: &RangePlan<'a>) -> Rows<'a> {
    match &plan.reducer {
        Some(Reducer::Groups(modifier, group)) => {
            plan.top.node.run_partial_groups(cx, modifier, group, &plan.top.needed)
        }
        // A sort that has spilled returns more rows than its limit.
        Some(Reducer::Itself(Level { node, needed })) => {
            slice(node.run(cx, Batch::start(), needed), 0, plan.rows_max().unwrap_or(usize::MAX))
        }
        None => plan.top.node.run(cx, Batch::start(), &plan.top.needed),
    }
}

/// Returns the range plan for a cut, or none if the cut is of another plan.
fn plan_of<'a>(compiled: &'a Compiled, cut: &Cut) -> Option<RangePlan<'a>> {
    let path = path_to(compiled, cut.join);
    RangePlan::of(&path, cut.step, cut.variable).filter(|_| hash(compiled, &path) == cut.plan)
}

fn path_to(compiled: &Compiled, join: usize) -> Vec<Level<'_>> {
    compiled.root.path_to(join, compiled.columns.iter().copied().collect())
}

/// Two views can differ in their versions, and in the indexes that they have built. Those add
/// steps, and so change the numbers.
fn hash(compiled: &Compiled, path: &[Level<'_>]) -> u64 {
    let levels = Vec::from_iter(
        path.iter().map(|level| (level.node.number(), Vec::from_iter(level.needed.iter()))),
    );
    let software = (env!("CARGO_PKG_VERSION"), crate::operators::group::partial::COLUMNS);
    let hash = blake3::hash(&codec::encode(&(software, &compiled.names, levels)));
    u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"))
}
