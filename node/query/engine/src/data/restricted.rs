//! A source as a caller with rights on some graphs sees it.

use super::source::{BATCH_MAX, Found, Fragments, Source};
use crate::limits::rights::Rights;
use beam_wire::fact::Pattern;
use beam_wire::settings::IndexDefinition;
use beam_wire::{CallError, Term, TermId};
use futures::future::BoxFuture;
use std::collections::BTreeSet;

/// Views are asked for readable graphs only, so other facts count towards no limit and no
/// statistic.
pub struct Restricted<'s> {
    pub source: &'s dyn Source,
    pub rights: &'s Rights,
}

impl Restricted<'_> {
    fn readable(&self, pattern: Pattern) -> impl Iterator<Item = Pattern> {
        let graphs = self
            .rights
            .expand(pattern.graph)
            .into_iter()
            .filter(|graph| self.rights.may_read(*graph));
        graphs.map(move |graph| Pattern { graph, ..pattern })
    }
}

impl Source for Restricted<'_> {
    fn lookup(
        &self,
        patterns: Vec<Pattern>,
        limit: usize,
    ) -> BoxFuture<'_, Result<Found, CallError>> {
        let Some(read) = &self.rights.read else { return self.source.lookup(patterns, limit) };
        Box::pin(async move {
            let mut facts = BTreeSet::new();
            for batch in patterns.chunks(BATCH_MAX / read.len().max(1)) {
                let readable: BTreeSet<Pattern> =
                    batch.iter().flat_map(|pattern| self.readable(*pattern)).collect();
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
    use crate::QueryError;
    use crate::testing::parse_update;
    use crate::testing::{Memory, env, run};
    use crate::{Limits, plan_update};
    use beam_wire::fact::GraphPattern;
    use beam_wire::message::scope::{GraphSet, Scope};
    use oxrdf::{Literal, NamedNode, Quad};

    /// Large graphs are cleared by name and copied as streams, without the restricted source.
    #[test]
    fn large_updates_stay_within_their_rights() {
        let iri = NamedNode::new_unchecked;
        let facts = |graph| {
            (0..9).map(move |n| Quad::new(iri(graph), iri("urn:p"), Literal::from(n), iri(graph)))
        };
        let source = Memory::new(facts("urn:own").chain(facts("urn:secret")));
        let read = Some(GraphSet { default: true, named: ["urn:own".to_owned()].into() });
        let rights = Rights::of(&Scope { read, ..Scope::default() }).unwrap();
        let plan = |text: &str| {
            let limits =
                Limits { entry_facts_max: Some(2), rights: rights.clone(), ..Limits::default() };
            run(async { plan_update(&parse_update(text, None)?, &source, limits, &env()).await })
        };
        let large = |text| plan(text).unwrap().large.unwrap();
        let own = TermId::of(&Term::Iri("urn:own".into()));
        assert_eq!(
            large("CLEAR ALL").planned.clears,
            [GraphPattern::Default, GraphPattern::Named(own)]
        );
        assert_eq!(large("ADD <urn:own> TO DEFAULT").maps.len(), 1);
        let all = large("INSERT { ?s ?p ?o } WHERE { GRAPH ?g { ?s ?p ?o } }");
        assert_eq!((all.maps.len(), all.planned.inserts.len()), (0, 9));
        assert!(matches!(plan("ADD <urn:own> TO <urn:secret>"), Err(QueryError::Denied(_))));
    }
}
