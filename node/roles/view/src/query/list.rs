//! Lists the named graphs with the numbers of their facts.

use super::{Result, ViewData};
use async_fn_stream::try_fn_stream;
use beam_engine::{GraphSizes, Ids, id_prefix};
use beam_store::GraphCounts;
use beam_wire::TermId;
use beam_wire::env::Size;
use beam_wire::graphs::Graphs;
use beam_wire::settings::RESERVED;
use futures::stream::BoxStream;
use std::sync::Arc;

/// Reading a page takes as long as so many rows of a scan.
const PAGE_ROWS: usize = 256;

/// Returns the sizes of the graphs, or none if the facts must be read. For listed graphs, reading
/// costs only what these graphs cost.
pub fn sizes<'a>(
    data: &'a ViewData,
    ids: &'a Ids<'a>,
    graphs: &'a Graphs,
) -> Option<BoxStream<'a, Result<GraphSizes>>> {
    let are_all_named = graphs.listed().is_none() && !graphs.contains(&TermId::DEFAULT_GRAPH);
    if !are_all_named || !data.has_all_subjects() {
        return None;
    }
    let rows_max = data.snapshot.sizes().get(Size::ReadRows);
    Some(Box::pin(try_fn_stream(move |out| async move {
        let (layers, mut past) =
            data.checked(data.snapshot.graph_counts(data.at.index, data.id_range()))?;
        for mut layer in layers {
            while let Some(sizes) =
                of_layer(data, ids, graphs, &mut layer, rows_max.div_ceil(PAGE_ROWS))?
            {
                out.emit(sizes).await;
            }
        }
        loop {
            let versions: Vec<_> =
                data.checked(past.by_ref().take(rows_max).collect::<std::result::Result<_, _>>())?;
            if versions.is_empty() {
                return Ok(());
            }
            let facts = versions.into_iter().map(|(fact, ..)| fact);
            let facts = facts.filter(|fact| graphs.contains(&fact.graph));
            let facts = facts.filter(|fact| data.id_range.contains(&id_prefix(&fact.subject)));
            let graphs = ids.number(facts.map(|fact| fact.graph))?;
            out.emit(GraphSizes { facts: vec![1; graphs.len()], graphs }).await;
        }
    })))
}

/// What the next pages of a layer have; none at its end.
fn of_layer(
    data: &ViewData,
    ids: &Ids<'_>,
    graphs: &Graphs,
    layer: &mut GraphCounts,
    pages: usize,
) -> Result<Option<GraphSizes>> {
    let (segment, mut sizes, mut read) = (layer.segment().clone(), GraphSizes::default(), 0);
    let mut left_out = Vec::new();
    for graph in RESERVED.system().iter().filter(|graph| !graphs.contains(graph)) {
        left_out.extend(data.checked(segment.local_id(graph))?);
    }
    let mut add = |graph, facts| {
        if !left_out.contains(&graph) {
            sizes.graphs.push(graph);
            sizes.facts.push(facts);
        }
    };
    while read < pages && data.checked(layer.step(&mut add))? {
        read += 1;
    }
    if !data.numbering.layers.first().is_some_and(|first| Arc::ptr_eq(first.segment(), &segment)) {
        sizes.graphs = ids.number(data.checked(segment.term_ids(&sizes.graphs))?)?;
    }
    Ok((read > 0).then_some(sizes))
}
