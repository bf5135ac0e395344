//! Rights on graphs. They hold where facts enter an evaluation and where changes leave it, so no
//! text can get around them.

use super::error::QueryError;
use beam_sparql::algebra::{Operation, Transfer};
use beam_wire::fact::GraphPattern;
use beam_wire::graphs::{Graphs, only};
use beam_wire::message::scope::{GRAPHS_MAX, GraphSet, Scope};
use beam_wire::settings::{DEFAULT_GRAPH, RESERVED, SETTINGS_GRAPH, SHAPES_GRAPH};
use beam_wire::{CallError, Code, Term, TermId};
use std::collections::BTreeSet;

/// The graphs that may be read and written; by default all.
#[derive(Clone, Debug, Default)]
pub struct Rights {
    pub(crate) read: Option<BTreeSet<TermId>>,
    write: Option<BTreeSet<TermId>>,
    protects_settings: bool,
}

impl Rights {
    /// The rights that a scope gives.
    pub fn of(scope: &Scope) -> Result<Rights, QueryError> {
        let ids = |graphs: &GraphSet| {
            if graphs.named.len() > GRAPHS_MAX {
                return Err(QueryError::TooLarge {
                    what: format!("its rights name more than {GRAPHS_MAX} graphs"),
                    advice: "name fewer",
                });
            }
            let named = graphs
                .named
                .iter()
                .map(|iri| TermId::of(&Term::Iri(iri.clone())))
                .filter(|id| !is_alias(id));
            Ok(named.chain(graphs.default.then_some(TermId::DEFAULT_GRAPH)).collect())
        };
        Ok(Rights {
            read: scope.read.as_ref().map(ids).transpose()?,
            write: scope.write.as_ref().map(ids).transpose()?,
            protects_settings: false,
        })
    }

    /// The same rights, but the graph of the settings may not be written.
    pub fn protecting_settings(self) -> Rights {
        Rights { protects_settings: true, ..self }
    }

    /// The graphs that may be read; none if all may.
    pub(crate) fn confinement(&self) -> Option<Graphs> {
        self.read.as_ref().map(|read| Graphs::Only(read.iter().copied().collect()))
    }

    /// Whether all of these graphs may be read.
    pub(crate) fn may_read(&self, graphs: GraphPattern) -> bool {
        covers(self.read.as_ref(), graphs)
    }

    /// Whether all of these graphs may be written. The effect of a write shows what was there, so
    /// that includes reading.
    pub(crate) fn may_write(&self, graphs: GraphPattern) -> bool {
        let is_protected = self.protects_settings && RESERVED.system().map(only).contains(&graphs);
        !is_protected && self.may_read(graphs) && covers(self.write.as_ref(), graphs)
    }

    /// Why the graph of the settings or of the shapes may not be written: for the role, or for the
    /// rights on graphs.
    pub(crate) fn refusal_of_system(&self, graph: TermId) -> QueryError {
        let (iri, for_role) = match graph == RESERVED.shapes {
            true => (SHAPES_GRAPH, QueryError::writes_shapes()),
            false => (SETTINGS_GRAPH, QueryError::writes_settings()),
        };
        if self.protects_settings {
            for_role
        } else {
            QueryError::Denied(format!("the graph <{iri}>"))
        }
    }

    /// Refuses a COPY from a graph that may not be read: that graph seems empty, so the target
    /// would only be cleared.
    pub(crate) fn check_source(&self, operation: &Operation) -> Result<(), QueryError> {
        let Operation::Transfer { kind: Transfer::Copy, from, to } = operation else {
            return Ok(());
        };
        let source = from.as_ref().map(|iri| iri.as_str()).filter(|iri| *iri != DEFAULT_GRAPH);
        let source = source.map(|iri| Term::Iri(iri.into()));
        let id = source.as_ref().map_or(TermId::DEFAULT_GRAPH, TermId::of);
        if from == to || id == RESERVED.union || self.may_read(only(id)) {
            return Ok(());
        }
        let name = graph_name(source.as_ref());
        let message = format!(
            "permission denied: the update may not read {name}, so COPY would empty its target. \
             Nothing was changed"
        );
        Err(CallError::never(Code::Denied, message).into())
    }

    /// What "all graphs" and "all named graphs" mean with these rights. A single graph stays as it
    /// is.
    pub(crate) fn expand(&self, graphs: GraphPattern) -> Vec<GraphPattern> {
        match &self.read {
            Some(read) if single(graphs).is_none() => {
                read.iter().filter(|id| includes(graphs, id)).map(|id| only(*id)).collect()
            }
            _ => vec![graphs],
        }
    }
}

/// A graph in a message; none is the default graph.
pub fn graph_name(graph: Option<&Term>) -> String {
    match graph {
        None => "the default graph".to_owned(),
        Some(Term::Iri(iri)) => format!("the graph <{iri}>"),
        Some(_) => "a graph without an IRI".to_owned(),
    }
}

/// The graph of a pattern, if it has only one.
pub(crate) fn single(graphs: GraphPattern) -> Option<TermId> {
    match graphs {
        GraphPattern::Default => Some(TermId::DEFAULT_GRAPH),
        GraphPattern::Named(id) => Some(id),
        GraphPattern::AnyNamed | GraphPattern::Any => None,
    }
}

fn covers(allowed: Option<&BTreeSet<TermId>>, graphs: GraphPattern) -> bool {
    allowed.is_none_or(|allowed| single(graphs).is_some_and(|id| allowed.contains(&id)))
}

/// Whether a name stands for graphs that have other names, or none.
pub fn is_alias(name: &TermId) -> bool {
    *name == RESERVED.union || *name == RESERVED.default
}

/// Whether a graph is among some graphs. "All graphs" and "all named graphs" never include the
/// settings and the shapes.
pub fn includes(graphs: GraphPattern, graph: &TermId) -> bool {
    graphs.matches(graph) && (!RESERVED.is_system(graph) || graphs == GraphPattern::Named(*graph))
}

/// The graphs with these names that may be read.
pub fn readable(mut names: Vec<TermId>, rights: &Rights) -> Graphs {
    names
        .iter_mut()
        .filter(|name| **name == RESERVED.default)
        .for_each(|name| *name = TermId::DEFAULT_GRAPH);
    if !rights.may_read(GraphPattern::Any) {
        if names.contains(&RESERVED.union) {
            let id = |graph| if let GraphPattern::Named(id) = graph { Some(id) } else { None };
            names.extend(rights.expand(GraphPattern::AnyNamed).into_iter().filter_map(id));
        }
        names.retain(|graph| rights.may_read(only(*graph)));
    }
    Graphs::from_ids(names)
}
