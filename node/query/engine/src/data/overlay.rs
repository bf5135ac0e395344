//! A version of the database with unwritten changes on top, as later operations of one update see
//! it.

use super::source::{FactPages, Found, Fragments, Source};
use crate::QueryError;
use crate::limits::reads::Reads;
use crate::limits::rights::{includes, single};
use crate::schema::memo::SchemaMemo;
use beam_wire::error::CallError;
use beam_wire::fact::{Fact, GraphPattern, Pattern};
use beam_wire::settings::IndexDefinition;
use beam_wire::{Term, TermId};
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::collections::{BTreeMap, BTreeSet};

/// The changes of an update so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Planned {
    /// Deleted facts.
    pub deletes: BTreeSet<Fact>,
    /// Inserted facts. No fact is in both.
    pub inserts: BTreeSet<Fact>,
    /// The terms of the deleted and the inserted facts, except for those that the source has.
    pub terms: BTreeMap<TermId, Term>,
    /// Cleared graphs. Their facts are not in `deletes`. The settings stay, unless their graph is
    /// named.
    pub clears: Vec<GraphPattern>,
    /// The inserted facts by their predicates, objects and graphs, once an operation reads. Without
    /// it, each of 10,000 operations would look at all that those before it have inserted.
    pub(crate) index: Option<BTreeSet<(TermId, Fact)>>,
    pub(crate) schema: SchemaMemo,
}

/// The memory of a changed fact in a tree, and of its entries in the index.
pub const FACT_BYTES: usize = 3 * size_of::<Fact>() / 2;
pub const INDEXED_BYTES: usize = 9 * size_of::<(TermId, Fact)>() / 2;

/// The least fact, from which a range in a set of facts can start.
const LEAST: Fact =
    Fact { subject: LEAST_ID, predicate: LEAST_ID, object: LEAST_ID, graph: LEAST_ID };
const LEAST_ID: TermId = TermId([0; size_of::<TermId>()]);

impl Planned {
    /// Deletes a fact.
    pub fn delete(&mut self, fact: Fact) {
        self.schema.note_change(&fact);
        self.take_back(fact);
        self.deletes.insert(fact);
    }

    /// Inserts a fact.
    pub fn insert(&mut self, fact: Fact) {
        self.schema.note_change(&fact);
        self.deletes.remove(&fact);
        self.inserts.insert(fact);
        if let Some(index) = &mut self.index {
            index.extend(entries(fact));
        }
    }

    fn take_back(&mut self, fact: Fact) {
        if self.inserts.remove(&fact)
            && let Some(index) = &mut self.index
        {
            for entry in entries(fact) {
                index.remove(&entry);
            }
        }
    }

    /// Adds inserted facts to the index, in which all are from now on.
    pub fn add_to_index(&mut self, facts: &[Fact]) {
        self.index.get_or_insert_default().extend(facts.iter().copied().flat_map(entries));
    }

    /// The inserted facts that match a pattern.
    pub fn inserted(&self, pattern: Pattern) -> impl Iterator<Item = Fact> {
        let graph = match pattern.graph {
            GraphPattern::Default => Some(TermId::DEFAULT_GRAPH),
            GraphPattern::Named(graph) => Some(graph),
            GraphPattern::AnyNamed | GraphPattern::Any => None,
        };
        let candidates: Box<dyn Iterator<Item = &Fact> + Send> = match (
            pattern.subject,
            self.index.as_ref().zip(pattern.object.or(pattern.predicate).or(graph)),
        ) {
            (Some(subject), _) => {
                let first =
                    Fact { subject, predicate: pattern.predicate.unwrap_or(LEAST_ID), ..LEAST };
                let is_near = move |fact: &&Fact| {
                    fact.subject == subject && pattern.predicate.is_none_or(|p| p == fact.predicate)
                };
                Box::new(self.inserts.range(first..).take_while(is_near))
            }
            (None, Some((index, term))) => Box::new(
                index
                    .range((term, LEAST)..)
                    .take_while(move |(own, _)| *own == term)
                    .map(|(_, fact)| fact),
            ),
            (None, None) => Box::new(self.inserts.iter()),
        };
        candidates.copied().filter(move |fact| pattern.matches(fact))
    }

    /// Deletes all facts of some graphs.
    pub fn clear(&mut self, graphs: GraphPattern) {
        let all = Pattern { subject: None, predicate: None, object: None, graph: graphs };
        let inserted =
            Vec::from_iter(self.inserted(all).filter(|fact| includes(graphs, &fact.graph)));
        inserted.into_iter().for_each(|fact| self.take_back(fact));
        self.deletes.retain(|fact| !includes(graphs, &fact.graph));
        self.clears.push(graphs);
        self.schema.note_clear(graphs);
    }

    /// Whether a fact of the source is deleted.
    pub fn has_deleted(&self, fact: &Fact) -> bool {
        self.deletes.contains(fact)
            || self.clears.iter().any(|graphs| includes(*graphs, &fact.graph))
    }

    /// Whether it changes nothing.
    pub fn is_empty(&self) -> bool {
        self.deletes.is_empty() && self.inserts.is_empty() && self.clears.is_empty()
    }

    /// Whether a change may be among the facts that a read set depends on.
    pub(crate) fn is_in(&self, reads: &Reads) -> bool {
        if self.is_empty() {
            return false;
        }
        let (by_subject, others): (Vec<_>, Vec<_>) =
            reads.patterns().into_iter().partition(|read| read.subject.is_some());
        let has_deleted = |read: &Pattern| {
            let first = Fact { subject: read.subject.expect("it has one"), ..LEAST };
            self.deletes
                .range(first..)
                .take_while(|fact| fact.subject == first.subject)
                .any(|fact| read.matches(fact))
        };
        let is_cleared = |read: &Pattern| {
            self.clears
                .iter()
                .any(|cleared| single(read.graph).is_none_or(|graph| includes(*cleared, &graph)))
        };

        by_subject
            .iter()
            .chain(&others)
            .any(|read| is_cleared(read) || self.inserted(*read).next().is_some())
            || by_subject.iter().any(has_deleted)
            || !others.is_empty() && self.deletes.iter().any(|fact| reads.has_without_subject(fact))
    }

    /// Whether a pattern with a subject may have other facts than in the source.
    pub(crate) fn may_change_subject(&self, pattern: Pattern) -> bool {
        let first = Fact { subject: pattern.subject.expect("the pattern has a subject"), ..LEAST };
        let has_subject = |facts: &BTreeSet<Fact>| {
            facts.range(first..).next().is_some_and(|fact| fact.subject == first.subject)
        };
        self.has_cleared(pattern.graph) || has_subject(&self.deletes) || has_subject(&self.inserts)
    }

    /// Whether these are a single graph that is cleared, so that the source need not be asked for
    /// it.
    fn has_cleared(&self, graphs: GraphPattern) -> bool {
        single(graphs)
            .is_some_and(|graph| self.clears.iter().any(|cleared| includes(*cleared, &graph)))
    }

    fn hides(&self, fact: &Fact) -> bool {
        self.has_deleted(fact) || self.inserts.contains(fact)
    }

    /// Stores a term, and returns its id.
    pub fn id(&mut self, term: Term) -> TermId {
        let id = TermId::of(&term);
        self.terms.entry(id).or_insert(term);
        id
    }

    /// Checks that the number of changes is within the limit.
    pub fn within(&self, facts_max: usize) -> Result<(), QueryError> {
        if self.deletes.len() + self.inserts.len() > facts_max {
            return Err(Planned::too_many(facts_max));
        }
        Ok(())
    }

    pub(crate) fn too_many(facts_max: usize) -> QueryError {
        QueryError::TooLarge {
            what: format!("it changes more than {facts_max} facts"),
            advice: "split the update",
        }
    }
}

/// A source with changes applied.
pub struct Overlay<'s> {
    source: &'s dyn Source,
    changes: &'s Planned,
}

impl<'s> Overlay<'s> {
    /// The source after these changes.
    pub fn new(source: &'s dyn Source, changes: &'s Planned) -> Self {
        Self { source, changes }
    }

    /// Looks up the facts of the source that are not changed.
    async fn remaining(
        &self,
        mut patterns: Vec<Pattern>,
        limit: usize,
    ) -> Result<Found, CallError> {
        patterns.retain(|pattern| !self.changes.has_cleared(pattern.graph));
        if patterns.is_empty() {
            return Ok(Found { facts: Vec::new(), complete: true });
        }

        // Deleted facts are dropped from the result: fetch that many more.
        let mut enough = limit.saturating_add(self.changes.deletes.len());
        loop {
            let mut found = self.source.lookup(patterns.clone(), enough).await?;
            found.facts.retain(|fact| !self.changes.hides(fact));
            if found.complete || found.facts.len() >= limit {
                return Ok(found);
            }
            // Cleared graphs may have any number of facts.
            enough = enough.saturating_mul(8);
        }
    }
}

impl Source for Overlay<'_> {
    fn lookup(
        &self,
        patterns: Vec<Pattern>,
        limit: usize,
    ) -> BoxFuture<'_, Result<Found, CallError>> {
        Box::pin(async move {
            let mut found = self.remaining(patterns.clone(), limit).await?;
            let inserted: BTreeSet<Fact> =
                patterns.iter().flat_map(|pattern| self.changes.inserted(*pattern)).collect();
            found.facts.extend(inserted);
            Ok(found)
        })
    }

    fn scan(&self, pattern: Pattern) -> Option<FactPages<'_>> {
        let kept = self
            .source
            .scan(pattern)?
            .map_ok(|facts| facts.into_iter().filter(|f| !self.changes.hides(f)).collect());
        let inserted = self.changes.inserted(pattern).collect();
        Some(kept.chain(stream::iter([Ok(inserted)])).boxed())
    }

    fn indexes(&self, is_exact: bool) -> BoxFuture<'_, Result<Vec<IndexDefinition>, CallError>> {
        let patterns = IndexDefinition::patterns();
        if !patterns.iter().any(|pattern| self.changes.may_change_subject(*pattern)) {
            return self.source.indexes(is_exact);
        }
        Box::pin(async move {
            Ok(IndexDefinition::defined_by(&self.lookup(patterns.into(), usize::MAX).await?.facts))
        })
    }

    fn without_changes(&self) -> Option<(&dyn Source, &Planned)> {
        Some((self.source, self.changes))
    }

    fn fragments(&self) -> Option<&dyn Fragments> {
        if self.changes.is_empty() { self.source.fragments() } else { None }
    }

    fn terms(&self, ids: Vec<TermId>) -> BoxFuture<'_, Result<Vec<(TermId, Term)>, CallError>> {
        Box::pin(async move {
            let (ours, theirs): (Vec<_>, Vec<_>) =
                ids.into_iter().partition(|id| self.changes.terms.contains_key(id));
            let mut found =
                if theirs.is_empty() { vec![] } else { self.source.terms(theirs).await? };
            found.extend(ours.into_iter().map(|id| (id, self.changes.terms[&id].clone())));
            Ok(found)
        })
    }
}

fn entries(fact: Fact) -> [(TermId, Fact); 3] {
    [fact.predicate, fact.object, fact.graph].map(|term| (term, fact))
}
