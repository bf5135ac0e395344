//! Runs a plan. Each operator is told which variables are `needed` above it, and may drop the
//! others.
//!
//! Operators are streams of batches, pulled from above: the iterator model, vectorised. Each file
//! explains its algorithm.

mod adjacency;
mod aggregate;
mod by_predicate;
mod construct;
mod deferred;
mod distinct;
mod equi_join;
pub mod fragment;
mod gather;
pub mod group;
mod hash_join;
pub mod inference;
mod join;
mod nested;
mod ordered;
pub mod parallel;
mod path;
pub mod provided;
mod ranks;
mod reduce;
pub mod search;
mod seen;
mod semi_join;
pub mod service;
pub mod sets;
mod sort;
pub mod spatial;
mod step;
mod subquery;
pub mod templates;
pub mod traversal;
mod triple;
pub mod vocabulary;

pub use distinct::first_rows;
pub use equi_join::EquiJoin;
pub use join::Routing;
pub use nested::join_with;
pub use ordered::is_chosen as is_ordered_scan;
pub use reduce::keys_repeat;

use crate::context::Cx;
use crate::plan::nearest::Nearest;
use crate::plan::{Group, Modifier, Node, Sort};
use crate::rows::batch::{Batch, Rows, WEIGHT};
use crate::rows::bits::Bits;
use async_fn_stream::try_fn_stream;
use by_predicate::ByPredicate;
use construct::Filling;
use futures::stream::{self, StreamExt, TryStreamExt};
use parallel::{Ids, Output, Outputs, Stage, Unchanged};
use reduce::Reduction;

/// An order that does not depend on how the rows were found.
static BY_TERMS: Sort = Sort::by_terms();

impl Node {
    pub fn run<'a>(&'a self, cx: Cx<'a>, bindings: Batch, needed: &Bits) -> Rows<'a> {
        if cx.has_rows_of_ranges(self.number(), &bindings) {
            return stream::iter(cx.rows_of_ranges()).map(Ok).boxed();
        }
        match self {
            Node::Join(join) => {
                parallel::run_join(cx, join, bindings, needed, Unchanged, |rows| rows)
            }
            Node::Modified { number, input, modifier: Modifier::Partitioned(select) } => {
                select.run(cx, *number, input, bindings, needed)
            }
            Node::Modified {
                number,
                input,
                modifier: modifier @ Modifier::Templates(templates),
            } => templates.run(cx, *number, input, bindings, modifier.needs(needed)),
            // Another batch may ask for the same group, and must get the same sample.
            Node::Modified { number, input, modifier: modifier @ Modifier::Group(group) }
                if group.depends_on_order && !bindings.is_sole =>
            {
                let below = modifier.needs(needed).without(WEIGHT);
                let sorted = BY_TERMS.run(cx, input.run(cx, bindings.clone(), &below), below);
                cx.measure(*number, group.run(cx, sorted, bindings))
            }
            Node::Modified { number, input, modifier } => {
                let below = modifier.needs(needed);
                if let Modifier::Group(group) = modifier
                    && bindings.is_unit()
                    && let Some(by_predicate) = ByPredicate::of(cx, group, input)
                {
                    return cx.measure(*number, by_predicate.run(cx, below));
                }
                let consume = |rows| modifier.run(cx, rows, &bindings, below.clone());
                let rows = match (modifier, Reduction::of(cx, modifier)) {
                    (Modifier::Construct { templates, fact }, _) => input.run_into(
                        cx,
                        bindings.clone(),
                        &below,
                        Filling { templates, fact },
                        consume,
                    ),
                    (_, Some(stage)) => {
                        input.run_for(cx, modifier, bindings.clone(), &below, stage, consume)
                    }
                    (_, None) => {
                        input.run_for(cx, modifier, bindings.clone(), &below, Unchanged, consume)
                    }
                };
                cx.measure(*number, rows)
            }
        }
    }

    /// As [`Node::run_into`], for its rows or enough of them for a modifier.
    pub fn run_for<'a, S: Stage<Output = Batch> + 'a>(
        &'a self,
        cx: Cx<'a>,
        modifier: &'a Modifier,
        bindings: Batch,
        needed: &Bits,
        stage: S,
        consume: impl FnOnce(Rows<'a>) -> Rows<'a>,
    ) -> Rows<'a> {
        if bindings.is_unit()
            && !cx.runs_range()
            && let Some(rows) = ordered::scan(cx, self, modifier, needed)
                .or_else(|| Nearest::scan(cx, self, modifier, needed))
        {
            return consume(stage.run_here(cx, rows));
        }
        self.run_into(cx, bindings, needed, stage, consume)
    }

    /// Hands `consume` what a stage makes of all its rows. Other threads may go on with them while
    /// that works.
    pub fn run_into<'a, S: Stage + 'a, U: Output>(
        &'a self,
        cx: Cx<'a>,
        bindings: Batch,
        needed: &Bits,
        stage: S,
        consume: impl FnOnce(Outputs<'a, S::Output>) -> Outputs<'a, U>,
    ) -> Outputs<'a, U> {
        match self {
            Node::Join(join) if !cx.has_rows_of_ranges(join.number, &bindings) => {
                parallel::run_join(cx, join, bindings, needed, stage, consume)
            }
            _ => {
                parallel::run_stage(cx, self.run(cx, bindings, needed), self.ids(), stage, consume)
            }
        }
    }

    /// The partial rows that a group makes of all its rows. The modifier is that group.
    pub fn run_partial_groups<'a>(
        &'a self,
        cx: Cx<'a>,
        modifier: &'a Modifier,
        group: &'a Group,
        needed: &Bits,
    ) -> Rows<'a> {
        let consume = |rows| group.run_partially(cx, rows);
        match Reduction::of(cx, modifier) {
            Some(stage) => self.run_into(cx, Batch::start(), needed, stage, consume),
            None => self.run_into(cx, Batch::start(), needed, Unchanged, consume),
        }
    }

    fn ids(&self) -> Ids {
        match self {
            Node::Join(join) if join.releases => Ids::Released,
            Node::Join(_) => Ids::Kept,
            Node::Modified { input, .. } => input.ids(),
        }
    }
}

impl Modifier {
    fn run<'a>(&'a self, cx: Cx<'a>, input: Rows<'a>, bindings: &Batch, vars: Bits) -> Rows<'a> {
        match self {
            Modifier::Group(group) => group.run(cx, input, bindings.clone()),
            Modifier::Distinct { vars, ordered } => distinct::distinct(cx, input, vars, *ordered),
            Modifier::Sort(sort) if cx.setup.site.lacks_terms() => sort.candidates(cx, input),
            Modifier::Sort(sort) => sort.run(cx, input, vars),
            Modifier::Slice { skip, take } => slice(input, *skip, *take),
            Modifier::Partitioned(_) | Modifier::Templates(_) => {
                unreachable!("it runs its input by itself")
            }
            Modifier::Construct { .. } => construct::in_batches(cx, input),
            Modifier::Describe { vars, facts, adds_incoming } => {
                construct::describe(cx, input, vars, facts, *adds_incoming)
            }
        }
    }
}

/// OFFSET and LIMIT. It stops pulling its input after the last row.
pub fn slice(mut input: Rows<'_>, mut skip: usize, mut take: usize) -> Rows<'_> {
    Box::pin(try_fn_stream(move |out| async move {
        while take > 0
            && let Some(batch) = input.try_next().await?
        {
            let rows = skip.min(batch.len)..skip.saturating_add(take).min(batch.len);
            skip -= rows.start;
            take -= rows.len();
            if !rows.is_empty() {
                out.emit(batch.slice(rows)).await;
            }
        }
        Ok(())
    }))
}
