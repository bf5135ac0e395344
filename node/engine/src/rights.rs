//! Rights on graphs. They hold where facts enter an evaluation and where changes leave it, so no text can get around them.

use super::dataset::{includes, is_alias};
use super::error::QueryError;
use super::source::{BATCH_MAX, Found, Fragments, Source};
use beam_sparql::algebra::{Operation, Transfer};
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::graphs::{Graphs, only};
use beam_wire::message::scope::{GRAPHS_MAX, GraphSet, Scope};
use beam_wire::settings::IndexDefinition;
use beam_wire::settings::{DEFAULT_GRAPH, RESERVED, SETTINGS_GRAPH, SHAPES_GRAPH};
use beam_wire::{CallError, Code, Term, TermId};
use futures::future::BoxFuture;
use std::collections::BTreeSet;

/// The graphs that may be read and written; by default all.
#[derive(Clone, Debug, Default)]
pub struct Rights {
    read: Option<BTreeSet<TermId>>,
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
            let named = graphs.named.iter().map(|iri| TermId::of(&Term::Iri(iri.clone()))).filter(|id| !is_alias(id));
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
    pub(super) fn confinement(&self) -> Option<Graphs> {
        self.read.as_ref().map(|read| Graphs::Only(read.iter().copied().collect()))
    }

    /// Whether all of these graphs may be read.
    pub(super) fn may_read(&self, graphs: GraphPattern) -> bool {
        covers(self.read.as_ref(), graphs)
    }

    /// Whether all of these graphs may be written. The effect of a write shows what was there, so that includes reading.
    pub(super) fn may_write(&self, graphs: GraphPattern) -> bool {
        let is_protected = self.protects_settings && RESERVED.system().map(only).contains(&graphs);
        !is_protected && self.may_read(graphs) && covers(self.write.as_ref(), graphs)
    }

    /// Why the graph of the settings or of the shapes may not be written: for the role, or for the rights on graphs.
    pub(super) fn refusal_of_system(&self, graph: TermId) -> QueryError {
        let (iri, for_role) = match graph == RESERVED.shapes {
            true => (SHAPES_GRAPH, QueryError::writes_shapes()),
            false => (SETTINGS_GRAPH, QueryError::writes_settings()),
        };
        if self.protects_settings { for_role } else { QueryError::Denied(format!("the graph <{iri}>")) }
    }

    /// Refuses a COPY from a graph that may not be read: that graph seems empty, so the target would only be cleared.
    pub(super) fn check_source(&self, operation: &Operation) -> Result<(), QueryError> {
        let Operation::Transfer { kind: Transfer::Copy, from, to } = operation else { return Ok(()) };
        let source = from.as_ref().map(|iri| iri.as_str()).filter(|iri| *iri != DEFAULT_GRAPH);
        let source = source.map(|iri| Term::Iri(iri.into()));
        let id = source.as_ref().map_or(TermId::DEFAULT_GRAPH, TermId::of);
        if from == to || id == RESERVED.union || self.may_read(only(id)) {
            return Ok(());
        }
        let name = graph_name(source.as_ref());
        let message = format!(
            "permission denied: the update may not read {name}, so COPY would empty its target. Nothing was changed"
        );
        Err(CallError::never(Code::Denied, message).into())
    }

    /// What "all graphs" and "all named graphs" mean with these rights. A single graph stays as it is.
    pub(super) fn expand(&self, graphs: GraphPattern) -> Vec<GraphPattern> {
        match &self.read {
            Some(read) if single(graphs).is_none() => {
                read.iter().filter(|id| includes(graphs, id)).map(|id| only(*id)).collect()
            }
            _ => vec![graphs],
        }
    }

    /// The source without the graphs that may not be read.
    pub(super) fn restrict<'s>(&'s self, source: &'s dyn Source) -> impl Source {
        Restricted { source, rights: self }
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
pub(super) fn single(graphs: GraphPattern) -> Option<TermId> {
    match graphs {
        GraphPattern::Default => Some(TermId::DEFAULT_GRAPH),
        GraphPattern::Named(id) => Some(id),
        GraphPattern::AnyNamed | GraphPattern::Any => None,
    }
}

fn covers(allowed: Option<&BTreeSet<TermId>>, graphs: GraphPattern) -> bool {
    allowed.is_none_or(|allowed| single(graphs).is_some_and(|id| allowed.contains(&id)))
}

/// Views are asked for readable graphs only, so other facts count towards no limit and no statistic.
struct Restricted<'s> {
    source: &'s dyn Source,
    rights: &'s Rights,
}

impl Restricted<'_> {
    fn readable(&self, pattern: Pattern) -> impl Iterator<Item = Pattern> {
        let graphs = self.rights.expand(pattern.graph).into_iter().filter(|graph| self.rights.may_read(*graph));
        graphs.map(move |graph| Pattern { graph, ..pattern })
    }
}

impl Source for Restricted<'_> {
    fn lookup(&self, patterns: Vec<Pattern>, limit: usize) -> BoxFuture<'_, Result<Found, CallError>> {
        let Some(read) = &self.rights.read else { return self.source.lookup(patterns, limit) };
        Box::pin(async move {
            let mut facts = BTreeSet::new();
            for batch in patterns.chunks(BATCH_MAX / read.len().max(1)) {
                let readable: BTreeSet<Pattern> = batch.iter().flat_map(|pattern| self.readable(*pattern)).collect();
                let found = self.source.lookup(readable.into_iter().collect(), limit).await?;
                facts.extend(found.facts);
                if !found.complete || facts.len() > limit {
                    return Ok(Found { facts: facts.into_iter().collect(), complete: false });
                }
            }
            Ok(Found { facts: facts.into_iter().collect(), complete: true })
        })
    }

    /// An id is a hash, known only from a fact that was read or from the term itself.
    fn terms(&self, ids: Vec<TermId>) -> BoxFuture<'_, Result<Vec<(TermId, Term)>, CallError>> {
        self.source.terms(ids)
    }

    fn indexes(&self, is_exact: bool) -> BoxFuture<'_, Result<Vec<IndexDefinition>, CallError>> {
        self.source.indexes(is_exact)
    }

    /// The engine names only readable graphs in its fragments.
    fn fragments(&self) -> Option<&dyn Fragments> {
        self.source.fragments()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::parse_update;
    use crate::testing::{Memory, env, run};
    use crate::{Limits, plan_update};
    use oxrdf::{Literal, NamedNode, Quad};

    /// Large graphs are cleared by name and copied as streams, without the restricted source.
    #[test]
    fn large_updates_stay_within_their_rights() {
        let iri = NamedNode::new_unchecked;
        let facts = |graph| (0..9).map(move |n| Quad::new(iri(graph), iri("urn:p"), Literal::from(n), iri(graph)));
        let source = Memory::new(facts("urn:own").chain(facts("urn:secret")));
        let read = Some(GraphSet { default: true, named: ["urn:own".to_owned()].into() });
        let rights = Rights::of(&Scope { read, ..Scope::default() }).unwrap();
        let plan = |text: &str| {
            let limits = Limits { entry_facts_max: Some(2), rights: rights.clone(), ..Limits::default() };
            run(async { plan_update(&parse_update(text, None)?, &source, limits, &env()).await })
        };
        let large = |text| plan(text).unwrap().large.unwrap();
        let own = TermId::of(&Term::Iri("urn:own".into()));
        assert_eq!(large("CLEAR ALL").planned.clears, [GraphPattern::Default, GraphPattern::Named(own)]);
        assert_eq!(large("ADD <urn:own> TO DEFAULT").maps.len(), 1);
        let all = large("INSERT { ?s ?p ?o } WHERE { GRAPH ?g { ?s ?p ?o } }");
        assert_eq!((all.maps.len(), all.planned.inserts.len()), (0, 9));
        assert!(matches!(plan("ADD <urn:own> TO <urn:secret>"), Err(QueryError::Denied(_))));
    }
}
