//! Recognizes data that has a copy of the shapes graph, as when one file is given as both the data
//! and the shapes.
//!
//! The blank nodes of a copy have other labels. In the union, `:a :address [ :zip 1 ]` would give
//! `:a` two addresses. So the vocabulary's facts with blank nodes are hidden while the data has a
//! copy, whose own facts take their place.
//!
//! A write cannot afford to compare all facts. It looks for a sample of them, the *marks*, in which
//! a blank node stands for any term. The first mark has a predicate of SHACL, so one look-up rules
//! out ordinary data.

use super::VocabularyReader;
use crate::Result;
use crate::context::Cx;
use crate::context::look_up::look_up;
use crate::limits::fact_key::{Key, pattern};
use crate::limits::lock;
use crate::rows::sorted;
use beam_wire::{Fact, TermId};

/// The marks among the facts that are not of SHACL. Data with only half of those facts has all of
/// them once in 65,000 cases.
const MARKS_MAX: usize = 16;

/// The patterns from which the marks are taken.
#[derive(Default)]
pub(super) struct Candidates {
    of_shacl: Vec<Key>,
    others: Vec<Key>,
}

impl Candidates {
    pub fn add(&mut self, fact: [TermId; 3], is_of_shacl: bool) {
        // A triple term may have a blank node inside.
        let key = fact.map(|term| (term.is_iri() || term.is_literal()).then_some(term));
        if let [None, _, None] = key {
            return;
        }
        if is_of_shacl { &mut self.of_shacl } else { &mut self.others }.push(key);
    }

    /// The marks are spread over both kinds of facts, and do not depend on the labels of blank
    /// nodes.
    pub fn into_marks(self) -> Vec<Key> {
        let sample = |keys: Vec<Key>, count: usize| {
            let keys = sorted(keys);
            let distance = keys.len().div_ceil(count).max(1);
            keys.into_iter().step_by(distance)
        };
        sample(self.of_shacl, MARKS_MAX / 2).chain(sample(self.others, MARKS_MAX)).collect()
    }
}

impl VocabularyReader {
    pub(super) async fn is_copied(&self, cx: Cx<'_>) -> Result<bool> {
        if let Some(known) = self.is_copied.get() {
            return Ok(*known);
        }
        let marks = &self.vocabulary.marks;
        let is_copied = !marks.is_empty() && has_all(cx, marks).await?;
        Ok(*self.is_copied.get_or_init(|| is_copied))
    }

    /// Whether inserting or deleting some facts may have completed a copy, or taken one apart.
    pub async fn may_change_copy(&self, cx: Cx<'_>, changed: [&[Fact]; 2]) -> Result<bool> {
        let is_changed =
            |mark: &Key| changed.into_iter().flatten().any(|fact| pattern(*mark).matches(fact));
        let marks = &self.vocabulary.marks;
        let unchanged = Vec::from_iter(marks.iter().copied().filter(|mark| !is_changed(mark)));
        Ok(unchanged.len() < marks.len() && has_all(cx, &unchanged).await?)
    }
}

/// Whether the data has a fact for each of some marks.
async fn has_all(cx: Cx<'_>, marks: &[Key]) -> Result<bool> {
    for mark in marks {
        if let Some(reads) = &cx.state.reads {
            lock(reads).record(&pattern(*mark));
        }
        if look_up(cx, &[*mark], &cx.setup.dataset.default, 1).await?.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}
