//! The adjacency lists that a query has fetched by traversals, and joins with them.

use super::automaton::Lists;
use crate::Result;
use crate::limits::lock;
use crate::limits::memory::Held;
use beam_wire::env::{Size, Sizes};
use beam_wire::graphs::Graphs;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// A join with the lists makes a single batch, so it may have only so many rows for each node that
/// a traversal may begin at.
const ROWS_PER_NODE: usize = 64;

pub struct Traversed(pub Mutex<State>);

pub struct State {
    pub by_graph: BTreeMap<Graphs, Lists>,
    pub rounds: usize,
    pub has_ended: bool,
    pub rows_max: usize,
    pub held: Held,
}

impl Traversed {
    pub fn new(sizes: &Sizes, held: Held) -> Traversed {
        let rows_max = ROWS_PER_NODE * sizes.get(Size::TraversalNodes);
        Traversed(Mutex::new(State {
            by_graph: BTreeMap::new(),
            rounds: 0,
            has_ended: false,
            rows_max,
            held,
        }))
    }

    pub fn has_ended(&self) -> bool {
        lock(&self.0).has_ended
    }

    /// Forgets all ids.
    pub fn clear(&self) -> Result<()> {
        let state = &mut *lock(&self.0);
        state.by_graph.clear();
        state.has_ended = true;
        state.held.resize(0)
    }
}
