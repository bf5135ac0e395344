//! Queries and updates that a client makes for somebody with fewer rights than its own, or over a
//! dataset that their text does not name.

use crate::term::Term;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The named graphs of a [`GraphSet`]. A pattern in any graph is looked up in each of them.
pub const GRAPHS_MAX: usize = 256;

/// What a query or an update sees and may use. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scope {
    /// Replaces FROM and FROM NAMED of a query. For an update it means USING and USING NAMED; its
    /// text must have neither, nor WITH.
    pub dataset: Option<Dataset>,
    /// Only these graphs have facts; none for all.
    pub read: Option<GraphSet>,
    /// An update is refused if it would change other graphs, or ones that it may not read; none for
    /// all.
    pub write: Option<GraphSet>,
    /// Lowers the memory limit of the api node.
    pub memory_bytes: Option<u64>,
}

/// An RDF dataset, by the IRIs of its graphs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Dataset {
    /// The graphs that are merged into its default graph.
    pub default: Vec<String>,
    /// The named graphs of the dataset.
    pub named: Vec<String>,
}

/// Some graphs of the database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GraphSet {
    /// Whether the default graph is among them.
    pub default: bool,
    /// The IRIs of at most [`GRAPHS_MAX`] named graphs.
    pub named: BTreeSet<String>,
}

impl GraphSet {
    /// Whether a graph is among them; none is the default graph.
    pub fn contains(&self, graph: Option<&Term>) -> bool {
        graph.map_or(
            self.default,
            |graph| matches!(graph, Term::Iri(iri) if self.named.contains(iri)),
        )
    }
}
