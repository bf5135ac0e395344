//! A version of the database with unwritten changes on top, as later operations of one update see it.

use super::error::QueryError;
use super::source::{FactPages, Found, Pieces, Source};
use beam_wire::error::CallError;
use beam_wire::fact::{Fact, GraphPattern, Pattern};
use beam_wire::{Term, TermId};
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::collections::{BTreeMap, BTreeSet, HashSet};

/// The changes of an update so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Changes {
    /// Deleted facts.
    pub deletes: BTreeSet<Fact>,
    /// Inserted facts. No fact is in both.
    pub inserts: BTreeSet<Fact>,
    /// The terms of both, except for those that the source has.
    pub terms: BTreeMap<TermId, Term>,
    /// Cleared graphs. Their facts are not in `deletes`.
    pub clears: Vec<GraphPattern>,
}

impl Changes {
    /// Deletes a fact.
    pub fn delete(&mut self, fact: Fact) {
        self.inserts.remove(&fact);
        self.deletes.insert(fact);
    }

    /// Inserts a fact.
    pub fn insert(&mut self, fact: Fact) {
        self.deletes.remove(&fact);
        self.inserts.insert(fact);
    }

    /// Deletes all facts of some graphs.
    pub fn clear(&mut self, graphs: GraphPattern) {
        self.inserts.retain(|fact| !graphs.matches(&fact.graph));
        self.deletes.retain(|fact| !graphs.matches(&fact.graph));
        self.clears.push(graphs);
    }

    /// Whether a fact of the source is deleted.
    pub fn has_deleted(&self, fact: &Fact) -> bool {
        self.deletes.contains(fact) || self.clears.iter().any(|graphs| graphs.matches(&fact.graph))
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
            return Err(QueryError::TooLarge {
                what: format!("it changes more than {facts_max} facts"),
                advice: "split the update",
            });
        }
        Ok(())
    }
}

/// A source with changes applied.
pub struct Overlay<'s> {
    source: &'s dyn Source,
    changes: &'s Changes,
}

impl<'s> Overlay<'s> {
    /// The source after these changes.
    pub fn new(source: &'s dyn Source, changes: &'s Changes) -> Self {
        Self { source, changes }
    }
}

impl Source for Overlay<'_> {
    fn lookup(&self, patterns: Vec<Pattern>, limit: usize) -> BoxFuture<'_, Result<Found, CallError>> {
        Box::pin(async move {
            // Deleted facts are dropped from the result: fetch that many more.
            let asked: HashSet<Pattern> = patterns.iter().copied().collect();
            let mut enough = limit.saturating_add(self.changes.deletes.len());
            let mut found = loop {
                let mut found = self.source.lookup(patterns.clone(), enough).await?;
                found.facts.retain(|f| !self.changes.hides(f));
                // Cleared graphs may have any number of facts.
                if found.complete || found.facts.len() >= limit {
                    break found;
                }
                enough = enough.saturating_mul(8);
            };
            found.facts.extend(self.changes.inserts.iter().filter(|f| matches_any(&asked, f)));
            Ok(found)
        })
    }

    fn scan(&self, pattern: Pattern) -> Option<FactPages<'_>> {
        let kept =
            self.source.scan(pattern)?.map_ok(|facts| facts.into_iter().filter(|f| !self.changes.hides(f)).collect());
        let inserted = self.changes.inserts.iter().copied().filter(|fact| pattern.matches(fact)).collect();
        Some(kept.chain(stream::iter([Ok(inserted)])).boxed())
    }

    fn pieces(&self) -> Option<&dyn Pieces> {
        let Changes { deletes, inserts, clears, .. } = self.changes;
        self.source.pieces().filter(|_| deletes.is_empty() && inserts.is_empty() && clears.is_empty())
    }

    fn terms(&self, ids: Vec<TermId>) -> BoxFuture<'_, Result<Vec<(TermId, Term)>, CallError>> {
        Box::pin(async move {
            let (ours, theirs): (Vec<_>, Vec<_>) = ids.into_iter().partition(|id| self.changes.terms.contains_key(id));
            let mut found = if theirs.is_empty() { vec![] } else { self.source.terms(theirs).await? };
            found.extend(ours.into_iter().map(|id| (id, self.changes.terms[&id].clone())));
            Ok(found)
        })
    }
}

/// Whether one of many patterns matches, by looking up each of the 24 patterns that a fact can match.
fn matches_any(patterns: &HashSet<Pattern>, fact: &Fact) -> bool {
    let own = match fact.graph {
        TermId::DEFAULT_GRAPH => [GraphPattern::Default; 2],
        g => [GraphPattern::Named(g), GraphPattern::AnyNamed],
    };
    (0..8).any(|given| {
        let term = |bit: u8, id: TermId| (given & bit != 0).then_some(id);
        let (subject, predicate, object) = (term(1, fact.subject), term(2, fact.predicate), term(4, fact.object));
        let graphs = [own[0], own[1], GraphPattern::Any];
        graphs.into_iter().any(|graph| patterns.contains(&Pattern { subject, predicate, object, graph }))
    })
}
