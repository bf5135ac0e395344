//! A SELECT that each view can run on its partition.

use crate::rows::batch::Var;
use beam_wire::graphs::Graphs;

/// A SELECT whose rows are partitioned by a variable.
pub struct Partitioned {
    /// The query that each view runs. Its variables `?v0`, `?v1` and so on stand for `columns`, in
    /// that order.
    pub sparql: String,
    pub columns: Vec<Var>,
    /// The graphs of its patterns outside of GRAPH.
    pub default_graphs: Graphs,
    pub centre: Var,
    /// The number of the centre in the text.
    pub centre_number: usize,
    /// The numbers of the patterns that have the centre only as their object, and whether there are
    /// others.
    pub incoming: Vec<usize>,
    pub has_outgoing: bool,
    /// Whether no row is known before all facts are read.
    pub has_groups: bool,
    /// ORDER BY and LIMIT, or nothing.
    pub top: String,
}
