//! Offers the adjacency lists of the base to a query, with the keys whose lists are not those of its version.

use super::{Result, ViewData};
use crate::storage::{Layer, Selection};
use async_fn_stream::try_fn_stream;
use beam_engine::{Dictionary, Id, Indexed, ListScan, Property};
use beam_segments::{Edges, Lifetimes, Order, Segment};
use beam_wire::command::AccessPath;
use beam_wire::{LogIndex, TermId};
use foldhash::HashMap;
use futures::stream::BoxStream;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

/// Reading this many changed rows is assumed to take as long as finding one key without the lists.
const CHANGED_PER_KEY: usize = 8;
const CHANGED_MAX: usize = 1 << 18;

/// The pages in a step of a scan, which take about a millisecond.
const SCANNED_PAGES: usize = 256;

/// The changes of so many predicates are remembered, if they are so few: 4 MiB in all.
const KNOWN_PREDICATES_MAX: usize = 256;
const KNOWN_CHANGES_MAX: usize = 512;

/// The changes that queries have read, by predicate. Each deleted row takes a page to read, which is much for a small query.
#[derive(Default)]
pub struct KnownChanges(Mutex<HashMap<TermId, Arc<Changes>>>);

/// The facts of a predicate that a version and its base do not have in common.
struct Changes {
    base: Weak<Segment>,
    at: LogIndex,
    /// The subject and the object of each.
    ends: Vec<[TermId; 2]>,
}

impl KnownChanges {
    fn lock(&self) -> MutexGuard<'_, HashMap<TermId, Arc<Changes>>> {
        self.0.lock().expect("no holder panics")
    }
}

pub fn indexed(data: &ViewData, property: Property<'_>, keys: usize) -> Result<Option<Indexed>> {
    let Some((base, edges)) = edges(data, property)? else { return Ok(None) };
    let adjacency = data.checked(base.segment().adjacency(edges, keys))?;
    let Some(adjacency) = adjacency.filter(|lists| lists.inserted <= data.at.index.0) else { return Ok(None) };
    let Some(changed) = changed_keys(data, base, property, keys)? else { return Ok(None) };
    Ok(Some(Indexed { adjacency, changed, subjects: data.subjects()? }))
}

pub fn scan<'a>(data: &'a ViewData, property: Property<'a>, keys: &'a [Id]) -> BoxStream<'a, Result<ListScan>> {
    Box::pin(try_fn_stream(move |out| async move {
        let Some((base, edges)) = edges(data, property)? else { return Ok(()) };
        let Some(mut scan) = data.checked(base.segment().scan_adjacency(edges, property.object, keys))? else {
            return Ok(());
        };
        let Some(changed) = changed_keys(data, base, property, keys.len())? else { return Ok(()) };
        for page in 0.. {
            let has_more = data.checked(scan.read_page())?;
            if page % SCANNED_PAGES == 0 || !has_more {
                out.emit(ListScan::Unfinished { bytes: scan.bytes() }).await;
            }
            if !has_more {
                break;
            }
        }
        let adjacency = Arc::new(scan.finish());
        if adjacency.inserted <= data.at.index.0 {
            out.emit(ListScan::Finished(Indexed { adjacency, changed, subjects: data.subjects()? })).await;
        }
        Ok(())
    }))
}

/// The base, and its rows of a property without those of cleared graphs. None if lists cannot serve.
fn edges<'a>(data: &'a ViewData, property: Property<'_>) -> Result<Option<(&'a Layer, Edges)>> {
    let Property { predicate, graphs, inverse, .. } = property;
    let Some(base) = data.base.as_ref().filter(|_| data.has_all_subjects()) else { return Ok(None) };
    let deletions = data.snapshot.deletions(base, Order::Posg);
    let Some(cleared) = deletions.cleared_graphs(data.at.index).filter(|_| predicate < data.ids()) else {
        return Ok(None);
    };
    let mut edges =
        Edges { predicate, graphs: data.graph_ids(graphs)?, in_other_graphs: graphs.listed().is_none(), inverse };
    for graph in cleared {
        match (edges.graphs.binary_search(&graph), edges.in_other_graphs) {
            (Err(position), true) => edges.graphs.insert(position, graph),
            (Ok(position), false) => drop(edges.graphs.remove(position)),
            _ => {}
        }
    }
    Ok((edges.in_other_graphs || !edges.graphs.is_empty()).then_some((base, edges)))
}

/// The keys whose lists are out of date. None if reading them does not pay for so many keys.
fn changed_keys(data: &ViewData, base: &Layer, property: Property<'_>, keys: usize) -> Result<Option<Vec<TermId>>> {
    let changes = changes(data, base, data.term_id(property.predicate)?, CHANGED_MAX.min(keys * CHANGED_PER_KEY))?;
    Ok(changes.map(|changes| changes.ends.iter().map(|ends| ends[usize::from(property.inverse)]).collect()))
}

/// None if they are more than `most`.
fn changes(data: &ViewData, base: &Layer, predicate: TermId, most: usize) -> Result<Option<Arc<Changes>>> {
    let (known, at, segment) = (&data.service.known_changes, data.at.index, Arc::downgrade(base.segment()));
    let is_current = |changes: &Arc<Changes>| {
        changes.base.ptr_eq(&segment) && data.is_unchanged(changes.at, || AccessPath::Predicate(predicate).hash())
    };
    if let Some(changes) = known.lock().get(&predicate).cloned().filter(is_current) {
        return Ok(Some(changes).filter(|changes| changes.ends.len() <= most));
    }
    let deleted = Selection::of(Order::Posg, Lifetimes::deleted_between(LogIndex(0), at)).with_prefix(&[predicate]);
    let deleted = data.checked(data.snapshot.tombstoned(base, &deleted))?;
    let elsewhere =
        data.checked(data.snapshot.versions_beside(Some(base), &data.selection(Order::Posg, &[predicate])))?;
    let ends =
        deleted.chain(elsewhere).take(most + 1).map(|version| version.map(|(fact, ..)| [fact.subject, fact.object]));
    let ends: Vec<_> = data.checked(ends.collect::<std::result::Result<_, _>>())?;
    if ends.len() > most {
        return Ok(None);
    }
    let changes = Arc::new(Changes { base: segment, at, ends });
    if changes.ends.len() <= KNOWN_CHANGES_MAX {
        let mut known = known.lock();
        if known.len() >= KNOWN_PREDICATES_MAX {
            known.clear();
        }
        known.insert(predicate, changes.clone());
    }
    Ok(Some(changes))
}
