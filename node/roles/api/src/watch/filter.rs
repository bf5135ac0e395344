//! The graphs whose changes a watcher gets. Facts of other graphs are dropped before their terms
//! are read.

use beam_wire::load::LoadReceipt;
use beam_wire::message::request::WatchOptions;
use beam_wire::message::scope::{GRAPHS_MAX, GraphSet};
use beam_wire::message::view::GraphChoice;
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Code, Fact, Term, TermId};
use std::collections::BTreeSet;

/// Up to this many graphs are read one by one. For more, one pass over all graphs takes fewer round
/// trips.
const SEPARATE_GRAPHS_MAX: usize = 8;

/// The facts that a watcher wants.
#[derive(Clone)]
pub(super) struct Filter {
    /// The graphs that the watcher wants; none for all graphs.
    graphs: Option<BTreeSet<TermId>>,
    only_data: bool,
}

impl Filter {
    pub fn of(options: &WatchOptions) -> Result<Filter, CallError> {
        if options.graphs.as_ref().is_some_and(|graphs| graphs.named.len() > GRAPHS_MAX) {
            let message = format!(
                "a change feed can name at most {GRAPHS_MAX} graphs: name fewer, or follow all"
            );
            return Err(CallError::never(Code::Invalid, message));
        }
        let ids = |GraphSet { default, named }: &GraphSet| {
            let named = named.iter().map(|iri| TermId::of(&Term::Iri(iri.clone())));
            named.chain(default.then_some(TermId::DEFAULT_GRAPH)).collect()
        };
        Ok(Filter { graphs: options.graphs.as_ref().map(ids), only_data: options.only_data })
    }

    /// Whether the watcher gets a fact. The receipts of loads are only for the history, so no
    /// watcher gets them.
    pub fn wants(&self, fact: &Fact) -> bool {
        self.wants_graph(&fact.graph) && !LoadReceipt::is_one(fact)
    }

    pub fn wants_graph(&self, graph: &TermId) -> bool {
        let is_listed = self.graphs.as_ref().is_none_or(|graphs| graphs.contains(graph));
        is_listed && !(self.only_data && RESERVED.is_system(graph))
    }

    /// The wanted graphs, if they are few enough to be read one by one.
    pub fn few_graphs(&self) -> Option<Vec<TermId>> {
        let graphs = self.graphs.as_ref().filter(|graphs| graphs.len() <= SEPARATE_GRAPHS_MAX)?;
        Some(graphs.iter().copied().filter(|graph| self.wants_graph(graph)).collect())
    }

    /// The graphs to ask the views for. They cover each wanted graph once, and may cover others.
    pub fn choices(&self) -> Vec<GraphChoice> {
        match self.few_graphs() {
            Some(graphs) => graphs.into_iter().map(GraphChoice::Only).collect(),
            None => vec![GraphChoice::All],
        }
    }
}
