//! What is known about facts without reading them.

use crate::Result;
use crate::rows::ids::{Id, Ids};
use beam_wire::TermId;
use beam_wire::fact::Pattern;
use beam_wire::graphs::Graphs;
use beam_wire::message::query::Estimate;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use std::sync::Arc;

/// Graphs with numbers of their facts. If a graph comes several times, its numbers add up.
#[derive(Default)]
pub struct GraphSizes {
    /// The graphs.
    pub graphs: Vec<Id>,
    /// A number for each of them, at least 1.
    pub facts: Vec<u64>,
}

/// What data knows about its facts without reading them.
pub trait Statistics {
    /// The number of facts in these graphs with a predicate, or with any, if it keeps such numbers.
    /// If the graphs are merged, it is the number of distinct triples.
    fn count<'a>(
        &'a self,
        _ids: &'a Ids<'a>,
        _predicate: Option<TermId>,
        _graphs: &'a Graphs,
        _is_merged: bool,
    ) -> Option<BoxFuture<'a, Result<u64>>> {
        None
    }

    /// At least the predicates of all facts in some graphs. None if it has no list of about that
    /// length.
    fn predicates(&self, _graphs: &Graphs) -> Option<Vec<TermId>> {
        None
    }

    /// Returns the sizes of those of these graphs that have facts, if the data finds them without
    /// reading the facts. Items are as in [`Data::facts`].
    fn graph_sizes<'a>(
        &'a self,
        _ids: &'a Ids<'a>,
        _graphs: &'a Graphs,
    ) -> Option<BoxStream<'a, Result<GraphSizes>>> {
        None
    }

    /// For each predicate, or for none, objects that each stand for the same share of its facts.
    fn samples(&self, predicates: Vec<TermId>) -> BoxFuture<'_, Result<Vec<Arc<[TermId]>>>>;

    /// The statistics of each pattern, or of none. The subject of a pattern is a predicate, and
    /// stands for all subjects that have it.
    fn estimates(&self, patterns: Vec<Pattern>) -> BoxFuture<'_, Result<Vec<Estimate>>>;
}
