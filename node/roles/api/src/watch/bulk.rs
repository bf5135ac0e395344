//! The changes of a large transaction, or of one that clears graphs.
//!
//! There may be any number of changes, so they are never in memory all at once. Views know which
//! facts an entry has deleted and inserted, and list them page by page.

use super::filter::Filter;
use super::{STEP_TIMEOUT, Watcher, Watches};
use crate::write::verdict::verdict;
use beam_engine::FactPages;
use beam_fanout::snapshot::{Batch, Wanted, pages_with_terms};
use beam_wire::command::{Bulk, Verdict};
use beam_wire::fact::GraphPattern;
use beam_wire::message::api::FactChange;
use beam_wire::message::view::{GraphChoice, Span};
use beam_wire::{CallError, LogIndex, Range, TermId, Version};
use futures::TryStreamExt;
use futures::stream::{self, BoxStream, StreamExt};
use std::collections::BTreeSet;

/// One half of a change set. All deletes are sent before the first insert.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Deleted,
    Inserted,
}

impl Watches {
    /// Sends what the transaction at a version has changed, if it was committed.
    pub(super) async fn watch_bulk(
        &self,
        watcher: &mut Watcher<'_>,
        filter: &Filter,
        at: Version,
        bulk: &Bulk,
    ) -> Result<(), CallError> {
        let deadline = self.env.now() + STEP_TIMEOUT;
        if watcher.meanwhile(verdict(&self.sources.fanout, at, deadline)).await??
            != Verdict::Committed
        {
            return Ok(());
        }

        let of_deletes = graphs_of_deletes(bulk, filter).unwrap_or_else(|| filter.choices());
        let mut has_sent = false;
        for (direction, graphs) in
            [(Direction::Deleted, of_deletes), (Direction::Inserted, filter.choices())]
        {
            let pages = self.difference(LogIndex(at.index.0 - 1), at, direction, graphs);
            has_sent |= self.send_pages(watcher, filter, at, direction, pages).await?;
        }
        if has_sent { watcher.send(at, Vec::new()).await } else { Ok(()) }
    }

    /// The facts of some graphs that the entries after one index and up to a version have inserted,
    /// or deleted.
    pub(super) fn difference(
        &self,
        after: LogIndex,
        at: Version,
        direction: Direction,
        graphs: Vec<GraphChoice>,
    ) -> FactPages<'_> {
        let pages = stream::iter(graphs).flat_map(move |graphs| {
            let span = Span { after, at, range: Range::ALL, graphs, subjects: None };
            self.sources.fanout.difference(
                span,
                Some(direction == Direction::Inserted),
                STEP_TIMEOUT,
            )
        });
        pages.map_ok(|page| page.iter().map(|change| change.fact).collect()).boxed()
    }

    /// Sends the facts of `pages` that pass the filter, as changes of the version `at`. Returns
    /// whether there were any.
    pub(super) async fn send_pages(
        &self,
        watcher: &mut Watcher<'_>,
        filter: &Filter,
        at: Version,
        direction: Direction,
        pages: FactPages<'_>,
    ) -> Result<bool, CallError> {
        let pages = pages
            .map_ok(|page| page.into_iter().filter(|fact| filter.wants(fact)).collect())
            .boxed();
        let wanted = Wanted { at, graphs: GraphPattern::Any, idle: STEP_TIMEOUT };
        let batches =
            pages_with_terms(&self.env, &self.sources.fanout, &self.sources.terms, wanted, pages);
        send_batches(watcher, at, direction == Direction::Inserted, batches).await
    }
}

/// The wanted graphs in which a transaction can have deleted facts, if it deletes only by clearing
/// named graphs. Returns none if it may delete in any graph.
fn graphs_of_deletes(bulk: &Bulk, filter: &Filter) -> Option<Vec<GraphChoice>> {
    let named = |graphs: &GraphPattern| {
        if let GraphPattern::Named(graph) = graphs { Some(*graph) } else { None }
    };
    let only_clears = bulk.parts.is_empty() && bulk.transact.deletes.is_empty();
    let graphs: BTreeSet<TermId> = bulk.clears.iter().map(named).collect::<Option<_>>()?;
    only_clears.then(|| {
        graphs
            .into_iter()
            .filter(|graph| filter.wants_graph(graph))
            .map(GraphChoice::Only)
            .collect()
    })
}

/// Sends batches as changes of the version `at`. Returns whether there was a batch.
async fn send_batches(
    watcher: &mut Watcher<'_>,
    at: Version,
    inserted: bool,
    mut batches: BoxStream<'_, Result<Batch, CallError>>,
) -> Result<bool, CallError> {
    let mut has_sent = false;
    while let Some(batch) = watcher.meanwhile(batches.try_next()).await?? {
        has_sent = true;
        watcher.send_part(at, changes_of(batch, inserted)).await?;
    }
    Ok(has_sent)
}

/// Each change gets its terms only when it is sent: thousands of facts may share one long term.
fn changes_of(Batch { facts, terms }: Batch, inserted: bool) -> impl Iterator<Item = FactChange> {
    facts.into_iter().map(move |fact| FactChange::of(&fact, inserted, |id| terms[id].clone()))
}
