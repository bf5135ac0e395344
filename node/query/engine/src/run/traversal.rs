//! Runs a traversal on the data of a view, breadth first.

use crate::Result;
use crate::context::Options;
use crate::context::automaton::{Automaton, Key, Lists};
use crate::data::{Data, Read};
use crate::rows::ids::{Id, Ids, Room, UNBOUND};
use beam_wire::TermId;
use beam_wire::env::Size;
use beam_wire::graphs::Graphs;
use beam_wire::message::query::{AdjacencyLists, Traversal};
use futures::TryStreamExt;

/// A traversal stops before it has more lists and neighbours than this, for each node that it may
/// begin at.
const SIZE_PER_NODE: usize = 4;
/// The same in all. Beyond it the estimates were wrong, and fragments are faster.
const SIZE_MAX: usize = 1024;

/// The lists of the nodes that it reaches in some graphs. `holds` tells the nodes of which `data`
/// has all facts, as subjects and as objects.
pub async fn execute_traversal(
    traversal: &Traversal,
    graphs: &Graphs,
    data: &dyn Data,
    holds: impl Fn(&TermId) -> bool,
    options: Options,
) -> Result<AdjacencyLists> {
    let size_max = SIZE_MAX.min(SIZE_PER_NODE * options.env.sizes().get(Size::TraversalNodes));
    let ids = Ids::new(data.dictionary(), Room::of(&options.limits, options.env.sizes()));
    let mut automaton = Automaton::new(traversal, &ids)?;
    let mut lists = Lists::default();
    let mut read = Vec::new();

    'levels: loop {
        let missing = next_level(&mut automaton, &lists, &ids, &holds)?;
        if missing.is_empty() {
            break;
        }
        for keys in missing.chunk_by(|(a, _), (b, _)| a.inverse == b.inverse) {
            let Some(room) = size_max.checked_sub(lists.size() + keys.len()) else { break 'levels };
            let Some(facts) = facts(data, &ids, graphs, keys, room).await? else { break 'levels };
            add_lists(&mut lists, keys, &facts);
            read.extend_from_slice(keys);
        }
    }
    encode(&ids, &lists, &read)
}

/// The key of a list, with the position of a transition that reads it.
type Wanted = (Key, usize);

/// The lists that the view must read next, ascending.
fn next_level(
    automaton: &mut Automaton,
    lists: &Lists,
    ids: &Ids<'_>,
    holds: impl Fn(&TermId) -> bool,
) -> Result<Vec<Wanted>> {
    automaton.advance(lists);
    let nodes = Vec::from_iter(automaton.frontier.iter().map(|(_, node)| *node));
    let mut terms = ids.term_ids(&nodes)?.into_iter();
    automaton.frontier.retain(|_| terms.next().is_some_and(|node| holds(&node)));

    let mut missing: Vec<_> =
        automaton.frontier.iter().flat_map(|at| automaton.missing(*at, lists)).collect();
    missing.sort_unstable();
    missing.dedup_by_key(|(key, _)| *key);
    Ok(missing)
}

/// Keys and facts ascend. A key without facts gets an empty list.
fn add_lists(lists: &mut Lists, keys: &[Wanted], mut facts: &[(Key, Id)]) {
    for (key, _) in keys {
        let (own, rest) = facts.split_at(facts.partition_point(|(of, _)| of == key));
        lists.insert(*key, own.iter().map(|(_, neighbour)| *neighbour));
        facts = rest;
    }
}

fn encode(ids: &Ids<'_>, lists: &Lists, read: &[Wanted]) -> Result<AdjacencyLists> {
    let mut heads = Vec::with_capacity(read.len());
    let mut nodes = Vec::with_capacity(lists.size());
    for (key, position) in read {
        let neighbours = lists.get(key).expect("it was read");
        heads.push((*position as u32, neighbours.len() as u32));
        nodes.push(key.node);
        nodes.extend(neighbours);
    }
    let terms: Vec<_> = ids.term_ids(&nodes)?.into_iter().map(|term| term.0).collect();
    Ok(AdjacencyLists { lists: heads, ids: terms.into_flattened().into() })
}

/// The neighbours for keys of one direction, ascending; none if there are more than `max`.
async fn facts<'a>(
    data: &'a dyn Data,
    ids: &'a Ids<'a>,
    graphs: &Graphs,
    keys: &[Wanted],
    max: usize,
) -> Result<Option<Vec<(Key, Id)>>> {
    let inverse = keys[0].0.inverse;
    let pattern = |(Key { node, predicate, .. }, _): &Wanted| match inverse {
        true => [UNBOUND, *predicate, *node],
        false => [*node, *predicate, UNBOUND],
    };
    let read = Read {
        given: [!inverse, true, inverse],
        keys: keys.iter().map(pattern).collect(),
        by_object: inverse,
        objects: None,
        graphs: graphs.clone(),
        is_merged: graphs.are_several(),
        extent: None,
    };
    let mut columns = ids.read(data, read);
    let mut facts = Vec::new();
    while let Some([subjects, predicates, objects, _]) = columns.try_next().await? {
        let (nodes, neighbours) = if inverse { (objects, subjects) } else { (subjects, objects) };
        let keys = nodes.into_iter().zip(predicates).map(|(node, predicate)| Key {
            inverse,
            node,
            predicate,
        });
        facts.extend(keys.zip(neighbours));
        if facts.len() > max {
            return Ok(None);
        }
    }
    facts.sort_unstable();
    Ok(Some(facts))
}
