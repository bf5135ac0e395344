//! Sets of nodes and of pairs, as sorted vectors.

use beam_engine::Id;
use beam_engine::parts::{Batch, Var, sorted};

/// Ascending, each once.
pub type Nodes = Vec<Id>;
/// Nodes and their values. Ascending, each once.
pub type Pairs = Vec<(Id, Id)>;

pub fn has<T: Ord>(sorted: &[T], item: &T) -> bool {
    sorted.binary_search(item).is_ok()
}

pub fn values_in(pairs: &[(Id, Id)]) -> Nodes {
    sorted(pairs.iter().map(|(_, value)| *value))
}

/// The pairs of one node.
pub fn group<T>(pairs: &[(Id, T)], node: Id) -> &[(Id, T)] {
    let rest = &pairs[pairs.partition_point(|(own, _)| *own < node)..];
    &rest[..rest.iter().take_while(|(own, _)| *own == node).count()]
}

pub fn column(var: Var, nodes: &[Id]) -> Batch {
    Batch::of(nodes.len()).with(var, nodes.to_vec())
}

pub fn pairs_of(rows: &Batch, [first, second]: [Var; 2]) -> Pairs {
    sorted(rows.column(first).iter().copied().zip(rows.column(second).iter().copied()))
}

pub fn nodes_in<T>(pairs: &[(Id, T)]) -> Nodes {
    sorted(pairs.iter().map(|(node, _)| *node))
}

/// Each node as its own value.
pub fn with_themselves(nodes: &[Id]) -> Pairs {
    nodes.iter().map(|node| (*node, *node)).collect()
}

pub fn swapped(pairs: Pairs) -> Pairs {
    sorted(pairs.into_iter().map(|(node, value)| (value, node)))
}

/// The difference of two ascending lists.
pub fn without<T: Copy + Ord>(all: &[T], others: &[T]) -> Vec<T> {
    let mut others = others.iter().peekable();
    let is_own = |item: &T| {
        while others.next_if(|other| *other < item).is_some() {}
        others.peek() != Some(&item)
    };
    all.iter().copied().filter(is_own).collect()
}
