//! Finds the later changes that conflict with a revert.
//!
//! The facts with one subject, predicate and graph are the values of one [`Property`]. If Ann's age
//! was changed from 41 to 42, and later to 43, undoing the first change would give her two ages. So
//! a later change conflicts if the revert changes another value of its property. A later change of
//! the very same fact has done a part of the revert's work, and is no conflict. A write that has
//! [restated](super::restated) a fact is a conflict, although it has changed nothing.
//!
//! This is a join of two differences by subject. It reads the later changes in pages, and asks for
//! the earlier ones of each page's subjects. If the revert is small, only the later changes of its
//! subjects are read. So a small revert after a large load is cheap, and so is a large revert after
//! a few writes.

use super::undone::Undone;
use super::{IDLE_MAX, Past};
use beam_fanout::past::ChangePages;
use beam_wire::message::history::CONFLICTS_LISTED_MAX;
use beam_wire::message::view::{Changed, KEYS_MAX, Span};
use beam_wire::{CallError, Code, Fact, TermId};
use foldhash::{HashMap, HashSet};
use futures::{StreamExt, TryStreamExt};
use std::collections::VecDeque;

/// A subject, a predicate and a graph.
pub(super) type Property = [TermId; 3];

/// The most values that one revert can skip. They take up to 250 MB.
const SKIPPED_MAX: usize = 1 << 20;

fn property(fact: &Fact) -> Property {
    [fact.subject, fact.predicate, fact.graph]
}

/// The conflicts that were found so far.
#[derive(Default)]
pub(super) struct Conflicts {
    pub count: u64,
    /// The first [`CONFLICTS_LISTED_MAX`] conflicts, for the report.
    pub listed: Vec<Changed>,
    /// The values that the revert leaves as they are; none unless conflicts are to be skipped.
    pub skipped: Option<Skipped>,
}

#[derive(Default)]
pub(super) struct Skipped {
    /// The properties that were changed again.
    changed: HashSet<Property>,
    /// The facts that were stated again.
    restated: HashSet<Fact>,
    /// The properties of the restated facts. They get no old value back.
    of_restated: HashSet<Property>,
}

impl Conflicts {
    /// Whether the revert leaves this change in place because of a conflict.
    pub fn skips(&self, Changed { fact, inserted, .. }: &Changed) -> bool {
        let Some(Skipped { changed, restated, of_restated }) = &self.skipped else { return false };
        changed.contains(&property(fact))
            || if *inserted {
                restated.contains(fact)
            } else {
                of_restated.contains(&property(fact))
            }
    }

    pub fn skipped_count(&self) -> usize {
        self.skipped.as_ref().map_or(0, |skipped| skipped.changed.len() + skipped.restated.len())
    }

    fn add(&mut self, change: Changed) -> Result<(), CallError> {
        if let Some(skipped) = &mut self.skipped {
            skipped.changed.insert(property(&change.fact));
        }
        self.list(change)
    }

    pub fn add_restated(&mut self, change: Changed) -> Result<(), CallError> {
        if let Some(skipped) = &mut self.skipped {
            skipped.restated.insert(change.fact);
            skipped.of_restated.insert(property(&change.fact));
        }
        self.list(change)
    }

    fn list(&mut self, change: Changed) -> Result<(), CallError> {
        self.count += 1;
        if self.listed.len() < CONFLICTS_LISTED_MAX {
            self.listed.push(change);
        }
        if self.skipped_count() <= SKIPPED_MAX {
            return Ok(());
        }
        let message = format!(
            "more than {SKIPPED_MAX} values were written again, which are too many to skip: \
             revert one graph at a time, or the later transactions, too"
        );
        Err(CallError::never(Code::TooLarge, message))
    }
}

impl Past {
    /// Adds those changes of `later` that conflict with undoing `undone`.
    pub(super) async fn find_conflicts(
        &self,
        undone: &Undone,
        later: Span,
        found: &mut Conflicts,
    ) -> Result<(), CallError> {
        if later.after >= later.at.index {
            return Ok(());
        }
        let fanout = &self.sources.fanout;
        let mut pages = undone.changes_in(self, later.clone());
        while let Some(page) = pages.try_next().await? {
            for changes in page.chunks(KEYS_MAX) {
                let mut is_undone: HashMap<Property, bool> =
                    changes.iter().map(|c| (property(&c.fact), false)).collect();
                let mut others: HashSet<Fact> = changes.iter().map(|change| change.fact).collect();
                let of_subjects = Span { subjects: Some(subjects(changes)), ..undone.span.clone() };
                let since =
                    Span { after: undone.span.at.index, at: later.at, ..of_subjects.clone() };
                let mut done_already =
                    DifferenceCursor::of(fanout.difference(since, None, IDLE_MAX));
                let mut earlier = undone.changes_in(self, of_subjects);
                while let Some(page) = earlier.try_next().await? {
                    for Changed { fact, .. } in page {
                        if !done_already.has(&fact).await? {
                            is_undone
                                .entry(property(&fact))
                                .and_modify(|is_undone| *is_undone = true);
                        }
                        others.remove(&fact);
                    }
                }
                let conflicts = |change: &&Changed| {
                    is_undone[&property(&change.fact)] && others.contains(&change.fact)
                };
                changes.iter().filter(conflicts).try_for_each(|change| found.add(*change))?;
            }
        }
        Ok(())
    }
}

/// The distinct subjects of ascending changes.
pub(super) fn subjects(changes: &[Changed]) -> Vec<TermId> {
    changes
        .chunk_by(|a, b| a.fact.subject == b.fact.subject)
        .map(|same| same[0].fact.subject)
        .collect()
}

/// A cursor over the pages of a difference. [`DifferenceCursor::has`] must be asked for facts in
/// ascending order.
pub(super) struct DifferenceCursor<'a> {
    pages: ChangePages<'a>,
    page: VecDeque<Changed>,
}

impl<'a> DifferenceCursor<'a> {
    pub fn of(pages: ChangePages<'a>) -> Self {
        DifferenceCursor { pages: pages.fuse().boxed(), page: VecDeque::new() }
    }

    pub async fn has(&mut self, fact: &Fact) -> Result<bool, CallError> {
        loop {
            match self.page.front() {
                Some(next) if next.fact < *fact => _ = self.page.pop_front(),
                Some(next) => return Ok(next.fact == *fact),
                None => match self.pages.try_next().await? {
                    Some(page) => self.page = page.into(),
                    None => return Ok(false),
                },
            }
        }
    }
}
