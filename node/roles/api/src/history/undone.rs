//! Which changes between two versions a revert undoes.
//!
//! Only an admin's revert undoes shapes and settings. Two kinds of facts in the graph of the
//! settings stay even then:
//! - Receipts. Without its receipt, a repeated request would be applied again.
//! - New prefixes, if several transactions are undone together with data. A load stores its
//!   prefixes after its facts, so going back to the version of a load would otherwise keep the
//!   facts, and lose their prefixes.

use super::loads::EntryFilter;
use super::{IDLE_MAX, Past};
use crate::write::{Privilege, Sender};
use beam_engine::QueryError;
use beam_fanout::past::ChangePages;
use beam_wire::message::api::FactChange;
use beam_wire::message::condition::Receipt;
use beam_wire::message::history::Revert;
use beam_wire::message::loads::LoadId;
use beam_wire::message::view::{Changed, GraphChoice, Span};
use beam_wire::settings::{PREFIX, RESERVED};
use beam_wire::{CallError, LogIndex, Term, TermId};
use foldhash::HashSet;
use futures::{StreamExt, TryStreamExt};
use tokio::time::Instant;

/// The changes that a revert undoes.
pub(super) struct Undone {
    /// The span that contains every change to undo. It may also contain changes that stay.
    pub span: Span,
    entry_filter: EntryFilter,
    includes_system: bool,
    /// The predicates whose facts stay in the graph of the settings.
    spared: HashSet<TermId>,
}

impl Undone {
    pub async fn of(
        past: &Past,
        revert: &Revert,
        sender: &Sender,
        deadline: Instant,
    ) -> Result<Undone, CallError> {
        let mut span = past.span(revert.after, revert.until, &revert.subset, deadline).await?;
        let selects_system = revert.subset.reverts_settings(sender.writer.user.as_ref());
        let includes_system = selects_system && sender.privilege > Privilege::Data;
        let mut spared =
            HashSet::from_iter((0..=u8::MAX).map(|shelf| TermId::of(&Receipt::predicate(shelf))));

        match (span.graphs, includes_system) {
            (GraphChoice::Only(graph), false) if graph == RESERVED.settings => {
                return Err(QueryError::writes_settings().into());
            }
            (GraphChoice::Only(graph), false) if graph == RESERVED.shapes => {
                return Err(QueryError::writes_shapes().into());
            }
            (GraphChoice::Except(_), true) => {
                spared.extend(past.prefixes_beside_data(&span).await?);
                span.graphs = GraphChoice::All;
            }
            _ => {}
        }
        Ok(Undone { span, entry_filter: EntryFilter::ALL, includes_system, spared })
    }

    /// Restricts the revert to the transactions of a load, if one is given. The changes that other
    /// transactions have made between them stay.
    pub async fn restrict_to_load(
        &mut self,
        past: &Past,
        load: Option<LoadId>,
        deadline: Instant,
    ) -> Result<(), CallError> {
        self.entry_filter = EntryFilter::of(past, load, &self.span, deadline).await?;
        Ok(())
    }

    /// The changes of a span, without those of facts that the revert leaves alone.
    pub fn changes_in<'a>(&'a self, past: &'a Past, span: Span) -> ChangePages<'a> {
        let pages = past.sources.fanout.difference(span, None, IDLE_MAX);
        pages.map_ok(|page| page.into_iter().filter(|change| self.covers(change)).collect()).boxed()
    }

    /// Whether the entry at an index is one of those to undo.
    pub fn contains(&self, index: LogIndex) -> bool {
        index <= self.span.at.index && self.entry_filter.contains(index)
    }

    /// Whether the undone changes include an insert, so that the revert may delete a fact.
    pub async fn has_inserts(&self, past: &Past) -> Result<bool, CallError> {
        let mut pages = past.sources.fanout.difference(self.span.clone(), Some(true), IDLE_MAX);
        while let Some(page) = pages.try_next().await? {
            if page.iter().any(|change| self.covers(change)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The last entry up to which all entries of the span are undone. Entries of other writers may
    /// follow it.
    pub fn end_of_own_entries(&self) -> LogIndex {
        if self.entry_filter.is_all() {
            return self.span.at.index;
        }
        let mut end = self.span.after;
        while self.contains(end.next()) {
            end = end.next();
        }
        end
    }

    fn covers(&self, Changed { fact, by, .. }: &Changed) -> bool {
        if *by <= self.span.at.index && !self.entry_filter.contains(*by) {
            return false;
        }
        let is_spared = fact.graph == RESERVED.settings && self.spared.contains(&fact.predicate);
        !is_spared && (self.includes_system || !RESERVED.is_system(&fact.graph))
    }
}

impl Past {
    /// The predicates of the prefixes that were added during the span `data`. The list is empty
    /// unless the span has several entries and changes data.
    async fn prefixes_beside_data(&self, data: &Span) -> Result<Vec<TermId>, CallError> {
        if data.after.next() >= data.at.index {
            return Ok(Vec::new());
        }
        let difference = |span| self.sources.fanout.difference(span, None, IDLE_MAX);
        let graphs = GraphChoice::Only(RESERVED.settings);
        let settings = Span { graphs, subjects: Some(vec![RESERVED.settings]), ..data.clone() };

        let mut added = Vec::new();
        let mut replaced = HashSet::default();
        let mut changes = self.with_terms(data.at, difference(settings));
        while let Some((_, FactChange { inserted, fact: [_, predicate, _], .. })) =
            changes.try_next().await?
        {
            if !inserted {
                replaced.insert(TermId::of(&predicate));
            } else if matches!(&predicate, Term::Iri(iri) if iri.starts_with(PREFIX)) {
                added.push(TermId::of(&predicate));
            }
        }
        added.retain(|predicate| !replaced.contains(predicate));

        let mut pages = difference(data.clone());
        while !added.is_empty()
            && let Some(page) = pages.try_next().await?
        {
            if !page.is_empty() {
                return Ok(added);
            }
        }
        Ok(Vec::new())
    }
}
