//! Facts (RDF quads) and the patterns that match them.

use crate::space::{Point, Space};
use crate::term::TermId;
use serde::{Deserialize, Serialize};

/// An RDF quad, by the ids of its terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Fact {
    /// The subject.
    pub subject: TermId,
    /// The predicate.
    pub predicate: TermId,
    /// The object.
    pub object: TermId,
    /// The graph, or [`TermId::DEFAULT_GRAPH`].
    pub graph: TermId,
}

/// A quad pattern: each term is bound or a wildcard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Pattern {
    /// The subject; none matches any.
    pub subject: Option<TermId>,
    /// The predicate; none matches any.
    pub predicate: Option<TermId>,
    /// The object; none matches any.
    pub object: Option<TermId>,
    /// The graphs to search.
    pub graph: GraphPattern,
}

/// The graphs that a pattern matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GraphPattern {
    /// The default graph only.
    Default,
    /// One named graph.
    Named(TermId),
    /// All named graphs.
    AnyNamed,
    /// The default graph and all named graphs.
    Any,
}

impl Fact {
    /// The point of the fact in a space, which determines its partition.
    ///
    /// # Panics
    /// For [`Space::Term`], which has terms and no facts.
    pub fn point(&self, space: Space) -> Point {
        match space {
            Space::Subject => self.subject.point(),
            Space::Object => self.object.point(),
            Space::Term => panic!("the term space has no facts"),
        }
    }

    /// What a view sends from its object space in place of all facts with a predicate and a
    /// *frequent* object. Those are only in the subject space. No real fact has its subject.
    pub fn referral(predicate: TermId, object: TermId) -> Fact {
        Fact { subject: TermId::DEFAULT_GRAPH, predicate, object, graph: TermId::DEFAULT_GRAPH }
    }

    /// Whether it is a [referral](Fact::referral).
    pub fn is_referral(&self) -> bool {
        self.subject == TermId::DEFAULT_GRAPH
    }
}

impl GraphPattern {
    /// Whether the pattern matches this graph.
    pub fn matches(&self, graph: &TermId) -> bool {
        match self {
            GraphPattern::Default => *graph == TermId::DEFAULT_GRAPH,
            GraphPattern::Named(id) => graph == id,
            GraphPattern::AnyNamed => *graph != TermId::DEFAULT_GRAPH,
            GraphPattern::Any => true,
        }
    }
}

impl Pattern {
    /// Whether the pattern matches this fact.
    pub fn matches(&self, fact: &Fact) -> bool {
        self.subject.is_none_or(|s| s == fact.subject)
            && self.predicate.is_none_or(|p| p == fact.predicate)
            && self.object.is_none_or(|o| o == fact.object)
            && self.graph.matches(&fact.graph)
    }

    /// The part of this pattern that a [referral](Fact::referral) stands for; none if the fact is
    /// no referral for it.
    pub fn referred(&self, referral: &Fact) -> Option<Pattern> {
        let concerns_it = referral.is_referral()
            && Pattern { subject: None, graph: GraphPattern::Any, ..*self }.matches(referral);
        concerns_it.then_some(Pattern {
            predicate: Some(referral.predicate),
            object: Some(referral.object),
            ..*self
        })
    }
}
