//! Runs a plan. Each operator is told which variables are `needed` above it, and may drop the others.
//!
//! Operators are streams of batches, pulled from above: the iterator model, vectorised. Each file explains its algorithm.

mod adjacency;
mod construct;
mod gather;
mod group;
mod hash_join;
mod join;
mod nested;
mod path;
mod sort;
mod triple;

pub use adjacency::ChangedKeys;
pub use gather::Gathering;
pub use group::weights;
pub use nested::join_with;

use super::batch::{Batch, Rows};
use super::bits::Bits;
use super::context::Cx;
use super::plan::{Modifier, Node};
use async_fn_stream::try_fn_stream;
use futures::TryStreamExt;

impl Node {
    pub fn run<'a>(&'a self, cx: Cx<'a>, bindings: Batch, needed: &Bits) -> Rows<'a> {
        let (number, input, modifier) = match self {
            Node::Join(join) => return join.run(cx, bindings, needed),
            Node::Modified { number, input, modifier } => (*number, input, modifier),
        };
        let below = modifier.needs(needed);
        let input = |bindings| input.run(cx, bindings, &below);
        let rows = match modifier {
            Modifier::Group(group) => group.run(cx, input(bindings.clone()), bindings),
            Modifier::Distinct { vars, ordered } => group::distinct(cx, input(bindings), vars, *ordered),
            Modifier::Sort(sort) => sort.run(cx, input(bindings), below),
            Modifier::Slice { skip, take } => slice(input(bindings), *skip, *take),
            Modifier::Construct { templates, triple } => construct::construct(cx, input(bindings), templates, *triple),
            Modifier::Describe { vars, facts } => construct::describe(cx, input(bindings), vars, facts),
        };
        cx.measure(number, rows)
    }
}

/// OFFSET and LIMIT. It stops pulling its input after the last row.
fn slice(mut input: Rows<'_>, mut skip: usize, mut take: usize) -> Rows<'_> {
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
