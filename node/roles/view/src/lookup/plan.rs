//! How a pattern is looked up: in which order of terms, from which key on, and when counters or the
//! write history suffice.

use super::row_cache::Prefix;
use crate::verdicts::WriteHistory;
use beam_segments::Order;
use beam_store::{Snapshot, StorageError};
use beam_wire::command::AccessPath;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::{LogIndex, Space, TermId};

/// A graph with at most this many facts is read whole instead of those of a predicate in all
/// graphs, if these are more.
const SMALL_GRAPH_FACTS: u64 = 4096;

/// How one pattern of a request is looked up.
pub(super) struct Plan {
    /// The pattern's position in the request.
    pub number: u32,
    pub pattern: Pattern,
    /// The order of the result, and the prefix of the keys of all facts that can match.
    pub prefix: Prefix,
}

impl Plan {
    pub fn new(number: u32, pattern: &Pattern, space: Space) -> Plan {
        let order = Order::of(pattern, space);
        let terms = order.permute([pattern.subject, pattern.predicate, pattern.object, None]);
        Plan {
            number,
            pattern: *pattern,
            prefix: (order, terms.into_iter().map_while(|term| term).collect()),
        }
    }

    /// The graph of the pattern, if reading that takes less time than reading the prefix. Unless
    /// the prefix is empty, it is small.
    pub fn cheaper_graph(&self, snapshot: &Snapshot) -> Result<Option<TermId>, StorageError> {
        let ((order, prefix), Pattern { subject, graph, .. }) = (&self.prefix, self.pattern);
        let (GraphPattern::Named(graph), None, Space::Subject) = (graph, subject, order.space())
        else {
            return Ok(None);
        };
        if !Order::Gspo.has_graph(&graph) {
            return Ok(None);
        }
        let is_cheaper = prefix.is_empty() || {
            let in_graph = snapshot.rows_with(Order::Gspo, &[graph])?;
            in_graph <= SMALL_GRAPH_FACTS && in_graph < snapshot.rows_with(*order, prefix)?
        };
        Ok(is_cheaper.then_some(graph))
    }

    /// The number of live facts that match, if there is a counter for the pattern.
    pub fn count(&self, snapshot: &Snapshot) -> Option<u64> {
        match &self.pattern {
            Pattern { subject: None, predicate: None, object: None, graph: GraphPattern::Any } => {
                Some(snapshot.progress().facts)
            }
            Pattern { subject: None, predicate: Some(predicate), object: None, graph } => {
                match graph {
                    GraphPattern::Default => Some(snapshot.count(predicate, false)),
                    GraphPattern::AnyNamed => Some(snapshot.count(predicate, true)),
                    GraphPattern::Any => {
                        Some(snapshot.count(predicate, false) + snapshot.count(predicate, true))
                    }
                    GraphPattern::Named(_) => None,
                }
            }
            _ => None,
        }
    }

    /// Whether a matching fact may have been written after `index`. Each access path that is
    /// checked contains all matching facts. So if one of the paths was not written, no matching
    /// fact was.
    pub fn may_be_written_after(&self, history: &WriteHistory, index: LogIndex) -> bool {
        let Pattern { subject, predicate, object, graph } = self.pattern;
        let narrowest = match (subject, predicate, object) {
            (Some(s), Some(p), Some(o)) => AccessPath::SubjectPredicateObject(s, p, o),
            (Some(s), Some(p), None) => AccessPath::SubjectPredicate(s, p),
            (None, Some(p), Some(o)) => AccessPath::PredicateObject(p, o),
            (Some(s), None, _) => AccessPath::Subject(s),
            (None, Some(p), None) => AccessPath::Predicate(p),
            (None, None, Some(o)) => AccessPath::Object(o),
            (None, None, None) => AccessPath::Everything,
        };
        let graph = match graph {
            GraphPattern::Default => AccessPath::Graph(TermId::DEFAULT_GRAPH),
            GraphPattern::Named(graph) => AccessPath::Graph(graph),
            GraphPattern::AnyNamed | GraphPattern::Any => AccessPath::Everything,
        };
        history.last_write(narrowest.hash()) > index && history.last_write(graph.hash()) > index
    }
}
