//! Rewrites the algebra of a text.

mod algebra;
mod graph;
mod variables;

pub use algebra::Rewrite;
pub use graph::needs_each_graph;
