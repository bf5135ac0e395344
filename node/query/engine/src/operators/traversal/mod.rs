//! Traversals: how a query that touches few nodes gets their facts from several partitions in few
//! round trips.
//!
//! Step by step, a join takes a round trip for each pattern, and a path for each hop. Instead, the
//! api node [plans](plan) an [`automaton`] of the pending steps, and a view [runs](run) it: from a
//! node to its neighbours, and on from all of these that it holds too. Only where a neighbour is in
//! another partition does the api node ask again.
//!
//! Views return no rows, but the adjacency lists that they have read, and the query
//! [keeps](traversed) them. The join then runs as always, and fetches whatever is missing. So a
//! traversal may read too much or stop anywhere, and never changes a result.

mod plan;
pub mod prefetch;

pub use plan::{expected_steps, plan};

/// The most transitions of an automaton. Views refuse a larger one.
pub const TRANSITIONS_MAX: usize = 64;
