//! Offers the adjacency lists of the base to a query, with the keys whose lists are not those of its version.

use super::{Result, ViewData};
use crate::storage::Selection;
use beam_engine::{Dictionary, Graphs, Id, Indexed};
use beam_segments::{Edges, Lifetimes, Order};
use beam_wire::LogIndex;

/// Reading this many changed rows is assumed to take as long as finding one key without the lists.
const CHANGED_PER_KEY: usize = 8;
const CHANGED_MAX: usize = 1 << 18;

pub fn indexed(data: &ViewData, predicate: Id, graphs: &Graphs, inverse: bool, keys: usize) -> Result<Option<Indexed>> {
    let (Some(base), None) = (&data.base, data.range) else { return Ok(None) };
    let (at, deletions) = (data.at.index, data.snapshot.deletions(base, Order::Posg));
    let Some(cleared) = deletions.cleared_graphs(at).filter(|_| predicate < data.ids()) else { return Ok(None) };
    let mut edges =
        Edges { predicate, graphs: data.graph_ids(graphs)?, in_other_graphs: graphs.listed().is_none(), inverse };
    for graph in cleared {
        match (edges.graphs.binary_search(&graph), edges.in_other_graphs) {
            (Err(position), true) => edges.graphs.insert(position, graph),
            (Ok(position), false) => drop(edges.graphs.remove(position)),
            _ => {}
        }
    }
    if !edges.in_other_graphs && edges.graphs.is_empty() {
        return Ok(None);
    }
    let adjacency = data.checked(base.segment().adjacency(edges, keys))?;
    let Some(adjacency) = adjacency.filter(|lists| lists.inserted <= at.0) else { return Ok(None) };

    let prefix = [data.term_id(predicate)?];
    let deleted = Selection::of(Order::Posg, Lifetimes::deleted_between(LogIndex(0), at)).with_prefix(&prefix);
    let deleted = data.checked(data.snapshot.tombstoned(base, &deleted))?;
    let elsewhere = data.checked(data.snapshot.versions_beside(Some(base), &data.selection(Order::Posg, &prefix)))?;
    let mut changed = Vec::new();
    for version in deleted.chain(elsewhere) {
        let (fact, ..) = data.checked(version)?;
        changed.push(if inverse { fact.object } else { fact.subject });
        if changed.len() > CHANGED_MAX.min(keys * CHANGED_PER_KEY) {
            return Ok(None);
        }
    }
    Ok(Some(Indexed { adjacency, changed, subjects: data.subjects()? }))
}
