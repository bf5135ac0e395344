//! Takes nodes through the states of a traversal, as far as their adjacency lists are known.

use crate::Result;
use crate::rows::ids::{Id, Ids};
use beam_wire::message::query::Traversal;
use foldhash::{HashMap, HashSet};
use std::ops::Range;

/// The memory of a list without its neighbours.
const LIST_BYTES: usize = 48;

/// Names an adjacency list. Keys sort as their facts do in an index.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    pub inverse: bool,
    pub node: Id,
    pub predicate: Id,
}

/// Complete adjacency lists in one graph.
#[derive(Default)]
pub struct Lists {
    spans: HashMap<Key, Range<u32>>,
    neighbours: Vec<Id>,
}

impl Lists {
    pub fn get(&self, key: &Key) -> Option<&[Id]> {
        self.spans.get(key).map(|span| &self.neighbours[span.start as usize..span.end as usize])
    }

    pub fn insert(&mut self, key: Key, neighbours: impl IntoIterator<Item = Id>) {
        let start = self.neighbours.len() as u32;
        self.neighbours.extend(neighbours);
        self.spans.insert(key, start..self.neighbours.len() as u32);
    }

    /// Lists and neighbours together.
    pub fn size(&self) -> usize {
        self.spans.len() + self.neighbours.len()
    }

    pub fn bytes(&self) -> usize {
        self.spans.len() * LIST_BYTES + size_of_val(&*self.neighbours)
    }
}

/// As on the wire, with numbered terms.
struct Transition {
    from: u32,
    to: Option<u32>,
    predicate: Option<Id>,
    inverse: bool,
    required: Option<Id>,
}

pub struct Automaton {
    transitions: Vec<Transition>,
    visited: HashSet<(u32, Id)>,
    /// Nodes that have not left their states yet.
    pub frontier: Vec<(u32, Id)>,
}

impl Automaton {
    pub fn new(traversal: &Traversal, ids: &Ids<'_>) -> Result<Automaton> {
        let constants = traversal
            .transitions
            .iter()
            .flat_map(|transition| [transition.predicate, transition.required]);
        let mut ids = ids
            .number(constants.flatten().chain(traversal.nodes.iter().map(|(_, node)| *node)))?
            .into_iter();
        let transitions = traversal.transitions.iter().map(|transition| {
            let [predicate, required] = [transition.predicate, transition.required]
                .map(|term| term.and_then(|_| ids.next()));
            Transition {
                from: transition.from,
                to: transition.to,
                predicate,
                inverse: transition.inverse,
                required,
            }
        });
        let transitions = transitions.collect();
        let mut visited =
            HashSet::with_capacity_and_hasher(4 * traversal.nodes.len().max(8), Default::default());
        let frontier = traversal
            .nodes
            .iter()
            .map(|(state, _)| *state)
            .zip(ids)
            .filter(|at| visited.insert(*at))
            .collect();
        Ok(Automaton { transitions, visited, frontier })
    }

    /// The list that the transition at a position reads for a node; none if it stays there.
    pub fn key(&self, position: usize, node: Id) -> Option<Key> {
        let transition = self.transitions.get(position)?;
        Some(Key { inverse: transition.inverse, node, predicate: transition.predicate? })
    }

    /// The lists that a node lacks to leave a state, each with the position of its transition.
    pub fn missing(
        &self,
        (state, node): (u32, Id),
        lists: &Lists,
    ) -> impl Iterator<Item = (Key, usize)> {
        let keys = self
            .leaving(state)
            .filter_map(move |position| Some((self.key(position, node)?, position)));
        keys.filter(|(key, _)| lists.get(key).is_none())
    }

    /// Goes on until each node of the frontier lacks a list.
    pub fn advance(&mut self, lists: &Lists) {
        let mut waiting = Vec::new();
        while let Some(at @ (state, node)) = self.frontier.pop() {
            if self.missing(at, lists).next().is_some() {
                waiting.push(at);
                continue;
            }
            let itself = [node];
            let neighbours = |this: &Self, i| {
                this.key(i, node).and_then(|key| lists.get(&key)).unwrap_or(&itself)
            };
            let lacks = |i: usize| {
                self.transitions[i].required.is_some_and(|id| !neighbours(self, i).contains(&id))
            };
            if self.leaving(state).any(lacks) {
                continue;
            }
            for i in self.leaving(state) {
                let Some(to) = self.transitions[i].to.filter(|to| !self.leaving(*to).is_empty())
                else {
                    continue;
                };
                let reached = neighbours(self, i).iter().map(|neighbour| (to, *neighbour));
                self.frontier.extend(reached.filter(|at| self.visited.insert(*at)));
            }
        }
        self.frontier = waiting;
    }

    /// The positions of the transitions from a state.
    fn leaving(&self, state: u32) -> Range<usize> {
        let first = self.transitions.partition_point(|transition| transition.from < state);
        first
            ..first
                + self.transitions[first..]
                    .iter()
                    .take_while(|transition| transition.from == state)
                    .count()
    }
}
