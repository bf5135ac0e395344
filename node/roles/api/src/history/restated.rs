//! Finds the later writes that have stated a fact again which a revert would delete.
//!
//! Such a write has changed nothing, so views do not know of it, and the log is read. Two kinds of
//! entries do not list what their writers have stated, and have an [`Origin`] in their read sets:
//! - A revert inserts what was there before, and states nothing.
//! - A replaced graph lists only its changes, and states all facts that the graph has afterwards.

use super::conflicts::{Conflicts, DifferenceCursor, subjects};
use super::undone::Undone;
use super::{IDLE_MAX, Past};
use crate::write::Origin;
use crate::write::verdict::verdict;
use beam_wire::command::{Bulk, Command, FactRef, Verdict};
use beam_wire::database::Envelope;
use beam_wire::message::log::Entry;
use beam_wire::message::view::{Changed, GraphChoice, KEYS_MAX, Span};
use beam_wire::{CallError, Code, Fact, LogIndex, TermId, Version};
use futures::TryStreamExt;
use std::collections::{BTreeMap, BTreeSet};

/// A search of the log entries of a span for facts that were stated again.
struct Search<'a> {
    past: &'a Past,
    undone: &'a Undone,
    later: &'a Span,
    found: &'a mut Conflicts,
    /// Inserts of the entries so far that are not yet compared with the revert.
    stated: Vec<Changed>,
    /// The entries that have replaced a graph.
    replaced: BTreeMap<Origin, Vec<LogIndex>>,
    is_committed: BTreeMap<LogIndex, bool>,
}

impl Past {
    /// Adds those writes of `later` that state a fact which undoing `undone` would delete.
    pub(super) async fn find_restated(
        &self,
        undone: &Undone,
        later: &Span,
        found: &mut Conflicts,
    ) -> Result<(), CallError> {
        if later.after >= later.at.index || !undone.has_inserts(self).await? {
            return Ok(());
        }
        let mut search = Search {
            past: self,
            undone,
            later,
            found,
            stated: Vec::new(),
            replaced: BTreeMap::new(),
            is_committed: BTreeMap::new(),
        };
        search.read_log().await.map_err(explain_truncation)?;
        search.compare_stated().await?;
        search.compare_replaced().await
    }
}

impl Search<'_> {
    async fn read_log(&mut self) -> Result<(), CallError> {
        let Span { after, at, .. } = *self.later;
        let envelope = Envelope::In(self.past.sources.database.id);
        let mut reader = self.past.log.read(Some(at.epoch), after.next(), true);
        let mut reached = after;
        while reached < at.index {
            let ended = || CallError::elsewhere(Code::Unavailable, "a log node ended its stream");
            let frame = reader.next().await?.ok_or_else(ended)?;
            let entries = (frame.first.0..=at.index.0).map(LogIndex).zip(frame.entries);
            for (index, entry) in entries {
                reached = index;
                if let Entry::Data { body, .. } = entry
                    && Envelope::of(&body) == envelope
                    && !self.undone.contains(index)
                {
                    self.read_entry(index, &body).await?;
                }
            }
        }
        Ok(())
    }

    async fn read_entry(&mut self, index: LogIndex, body: &[u8]) -> Result<(), CallError> {
        let (transact, parts) = match Command::decode(body) {
            Ok(Command::Transact(transact)) => (transact, Vec::new()),
            Ok(Command::Bulk(Bulk { transact, parts, .. })) => (transact, parts),
            _ => return Ok(()),
        };
        for origin in transact.reads.iter().copied().filter_map(Origin::of_read) {
            if origin == Origin::revert() {
                return Ok(());
            }
            self.replaced.entry(origin).or_default().push(index);
        }
        self.note(index, &transact.inserts, &transact.term_ids()).await?;

        if !parts.is_empty() && self.is_committed(index).await? {
            for entries in &parts {
                let part = self.past.writes.read_part(transact.epoch, entries).await?;
                if let Some((part, ids)) = part {
                    self.note(index, &part.inserts, &ids).await?;
                }
            }
        }
        Ok(())
    }

    async fn note(
        &mut self,
        by: LogIndex,
        inserts: &[FactRef],
        ids: &[TermId],
    ) -> Result<(), CallError> {
        let Span { graphs, subjects, .. } = self.later;
        let may_matter = |fact: &Fact| {
            graphs.contains(&fact.graph)
                && subjects.as_ref().is_none_or(|own| own.binary_search(&fact.subject).is_ok())
        };
        for fact in inserts.iter().map(|fact| fact.fact(ids)).filter(may_matter) {
            self.stated.push(Changed { fact, inserted: true, by });
            if self.stated.len() == KEYS_MAX {
                self.compare_stated().await?;
            }
        }
        Ok(())
    }

    async fn compare_stated(&mut self) -> Result<(), CallError> {
        let mut stated = std::mem::take(&mut self.stated);
        if stated.is_empty() {
            return Ok(());
        }
        stated.sort_unstable();

        let of_subjects = Span { subjects: Some(subjects(&stated)), ..self.undone.span.clone() };
        let mut deleted_since = self.deleted_up_to(self.later.at, &of_subjects);
        let mut pages = self.undone.changes_in(self.past, of_subjects);
        while let Some(page) = pages.try_next().await? {
            for undone in page.iter().filter(|change| change.inserted) {
                let first = stated.partition_point(|again| again.fact < undone.fact);
                for again in stated[first..].iter().take_while(|again| again.fact == undone.fact) {
                    if again.by > undone.by && !deleted_since.has(&again.fact).await? {
                        self.add(*again).await?;
                    }
                }
            }
        }
        Ok(())
    }

    async fn compare_replaced(&mut self) -> Result<(), CallError> {
        if self.replaced.is_empty() {
            return Ok(());
        }
        let mut replacements = BTreeSet::new();
        let mut pages = self.undone.changes_in(self.past, self.undone.span.clone());
        while let Some(page) = pages.try_next().await? {
            let graphs = BTreeSet::from_iter(page.iter().map(|change| change.fact.graph));
            for graph in graphs {
                let entries = self.replaced.get(&Origin::replacement(graph)).into_iter().flatten();
                replacements.extend(entries.map(|index| (graph, *index)));
            }
        }

        for (graph, by) in replacements {
            let of_graph = Span { graphs: GraphChoice::Only(graph), ..self.undone.span.clone() };
            let replaced_at = Version { index: by.max(of_graph.at.index), ..of_graph.at };
            let mut gone_then = self.deleted_up_to(replaced_at, &of_graph);
            let mut gone_now = self.deleted_up_to(self.later.at, &of_graph);
            let mut pages = self.undone.changes_in(self.past, of_graph);
            while let Some(page) = pages.try_next().await? {
                for undone in page.iter().filter(|change| change.inserted && change.by < by) {
                    if !gone_then.has(&undone.fact).await? && !gone_now.has(&undone.fact).await? {
                        self.add(Changed { by, ..*undone }).await?;
                    }
                }
            }
        }
        Ok(())
    }

    async fn add(&mut self, again: Changed) -> Result<(), CallError> {
        if self.is_committed(again.by).await? { self.found.add_restated(again) } else { Ok(()) }
    }

    /// Whether the entry at `index` was committed. An entry whose verdict the views have forgotten
    /// counts as committed.
    async fn is_committed(&mut self, index: LogIndex) -> Result<bool, CallError> {
        if let Some(known) = self.is_committed.get(&index) {
            return Ok(*known);
        }
        let Past { sources, env, .. } = self.past;
        let at = Version { index, ..self.later.at };
        let is_committed = match verdict(&sources.fanout, at, env.now() + IDLE_MAX).await {
            Ok(verdict) => verdict == Verdict::Committed,
            Err(error) if error.code == Code::OutcomeUnknown => true,
            Err(error) => return Err(error),
        };
        self.is_committed.insert(index, is_committed);
        Ok(is_committed)
    }
}

impl<'a> Search<'a> {
    /// The facts that exist at the end of `span`, and are deleted at the later version `at`.
    fn deleted_up_to(&self, at: Version, span: &Span) -> DifferenceCursor<'a> {
        let since = Span { after: span.at.index, at, ..span.clone() };
        DifferenceCursor::of(self.past.sources.fanout.difference(since, Some(false), IDLE_MAX))
    }
}

fn explain_truncation(error: CallError) -> CallError {
    if error.code != Code::Discarded {
        return error;
    }
    let message = "the log has truncated later writes, which may have stated facts again that \
                   this revert deletes: force the revert to delete them anyway. Nothing was \
                   changed";
    CallError::never(Code::TooOld, message)
}
