//! Runs a plan. Each operator is told which variables are `needed` above it, and may drop the others.

mod cache;
mod group;
mod indexed;
mod join;
mod nested;
mod path;
mod sort;
mod triple;
mod triples;

pub use cache::{Caches, Key, Of};
pub use group::weights;
pub use indexed::Indexes;
pub use nested::join_with;

use super::batch::{Batch, Rows, WEIGHT};
use super::bits::Bits;
use super::context::Cx;
use super::plan::{Modifier, Node};
use async_fn_stream::try_fn_stream;
use futures::TryStreamExt;

impl Node {
    pub fn run<'a>(&'a self, cx: Cx<'a>, seed: Batch, needed: &Bits) -> Rows<'a> {
        let (number, input, modifier) = match self {
            Node::Join(join) => return join.run(cx, seed, needed.clone()),
            Node::Modified { number, input, modifier } => (*number, input, modifier),
        };
        let needed = needed.without(WEIGHT);
        let rows = match modifier {
            Modifier::Group(group) => group.run(cx, input.run(cx, seed.clone(), &group.reads()), seed),
            Modifier::Distinct { vars, ordered } => {
                group::distinct(cx, input.run(cx, seed, &vars.with(WEIGHT)), vars, *ordered)
            }
            Modifier::Sort(sort) => {
                let needed = &needed | &sort.keys.iter().map(|(var, _)| *var).collect();
                sort.run(cx, input.run(cx, seed, &needed), needed)
            }
            Modifier::Slice { skip, take } => slice(input.run(cx, seed, &needed), *skip, *take),
            Modifier::Construct { templates, triple } => {
                let needed = templates.iter().flatten().filter_map(|slot| slot.var()).collect();
                triples::construct(cx, input.run(cx, seed, &needed), templates, *triple)
            }
            Modifier::Describe { vars, facts } => triples::describe(cx, input.run(cx, seed, vars), vars, facts),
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
