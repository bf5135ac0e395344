//! Runs a plan. Each operator is told which variables are `needed` above it, and may drop the others.

mod adjacency;
mod construct;
mod group;
mod hash_join;
mod join;
mod nested;
mod path;
mod sort;
mod triple;

pub use adjacency::Indexes;
pub use group::weights;
pub use hash_join::{Caches, Key, Of};
pub use nested::join_with;

use super::batch::{Batch, Rows, WEIGHT};
use super::bits::Bits;
use super::context::Cx;
use super::plan::{Modifier, Node};
use async_fn_stream::try_fn_stream;
use futures::TryStreamExt;

impl Node {
    pub fn run<'a>(&'a self, cx: Cx<'a>, bindings: Batch, needed: &Bits) -> Rows<'a> {
        let (number, input, modifier) = match self {
            Node::Join(join) => return join.run(cx, bindings, needed.clone()),
            Node::Modified { number, input, modifier } => (*number, input, modifier),
        };
        let needed = needed.without(WEIGHT);
        let rows = match modifier {
            Modifier::Group(group) => group.run(cx, input.run(cx, bindings.clone(), &group.reads()), bindings),
            Modifier::Distinct { vars, ordered } => {
                group::distinct(cx, input.run(cx, bindings, &vars.with(WEIGHT)), vars, *ordered)
            }
            Modifier::Sort(sort) => {
                let needed = &needed | &sort.keys.iter().map(|(var, _)| *var).collect();
                sort.run(cx, input.run(cx, bindings, &needed), needed)
            }
            Modifier::Slice { skip, take } => slice(input.run(cx, bindings, &needed), *skip, *take),
            Modifier::Construct { templates, triple } => {
                let needed = templates.iter().flatten().filter_map(|slot| slot.var()).collect();
                construct::construct(cx, input.run(cx, bindings, &needed), templates, *triple)
            }
            Modifier::Describe { vars, facts } => construct::describe(cx, input.run(cx, bindings, vars), vars, facts),
        };
        cx.measure(number, rows)
    }
}

fn slice(mut input: Rows<'_>, mut skip: usize, mut take: usize) -> Rows<'_> {
    Box::pin(try_fn_stream(move |out| async move {
        while take > 0
            && let Some(batch) = input.try_next().await?
        {
            let rows = skip.min(batch.len)..skip.saturating_add(take).min(batch.len);
            (skip, take) = (skip - rows.start, take - rows.len());
            if !rows.is_empty() {
                out.emit(batch.slice(rows)).await;
            }
        }
        Ok(())
    }))
}
