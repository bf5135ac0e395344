//! The changes of a large transaction, or of one that clears graphs.
//!
//! They may be any number, so they are never in memory all at once. Views know which facts an entry
//! has deleted and inserted, and list them page by page. While views of an older version run, all
//! their facts are copied instead, once for the deletes and once for the inserts.

use super::filter::Filter;
use super::{STEP_TIMEOUT, Watcher, Watches};
use crate::write::verdict::verdict;
use beam_engine::FactPages;
use beam_fanout::snapshot::facts::{FactVersion, copy_versions};
use beam_fanout::snapshot::{Batch, Wanted, pages_with_terms, with_terms};
use beam_wire::command::{Bulk, Verdict};
use beam_wire::fact::GraphPattern;
use beam_wire::message::api::FactChange;
use beam_wire::message::view::{GraphChoice, Span};
use beam_wire::{CallError, Code, Fact, LogIndex, Range, TermId, Version};
use futures::stream::{self, BoxStream, StreamExt};
use futures::{FutureExt, TryStreamExt};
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
            has_sent |= if self.sources.fanout.knows_past() {
                let pages = self.difference(LogIndex(at.index.0 - 1), at, direction, graphs);
                self.send_pages(watcher, filter, at, direction, pages).await?
            } else {
                self.send_copied(watcher, filter, at, direction).await?
            };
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

    /// Sends the wanted ones of some facts as changes of a version. Returns whether there were any.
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

    /// Sends the changes of one entry from a copy of all facts. Returns whether there were any.
    async fn send_copied(
        &self,
        watcher: &mut Watcher<'_>,
        filter: &Filter,
        at: Version,
        direction: Direction,
    ) -> Result<bool, CallError> {
        let views = self.sources.fanout.views();
        let wanted = Wanted { at, graphs: GraphPattern::Any, idle: STEP_TIMEOUT };
        let inserted = direction == Direction::Inserted;
        let filter = filter.clone();
        let select = move |versions: &[FactVersion]| {
            changed(versions, at.index, inserted)
                .into_iter()
                .filter(|fact| filter.wants(fact))
                .collect()
        };

        let beginning = copy_versions(&self.env, views.clone(), wanted, select, drop);
        let (copying, facts) = watcher.meanwhile(beginning).await??;
        let sending = send_batches(
            watcher,
            at,
            inserted,
            with_terms(&self.env, views.clone(), wanted, facts),
        );
        // A copy that fails ends the batches. Its error waits for that, so that it does not
        // interrupt a reply.
        let (oldest, has_sent) = futures::try_join!(copying.map(Ok), sending)?;
        if oldest? >= at.index {
            let message = format!("the views do not keep what was deleted at {at} any more");
            return Err(CallError::never(Code::TooOld, message));
        }
        Ok(has_sent)
    }
}

/// The wanted named graphs in which alone a transaction can have deleted facts, if its last entry
/// shows them.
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

/// Returns whether there was a batch.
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

/// The facts that an entry has inserted, or deleted. `versions` are those of whole facts, one fact
/// after the other.
fn changed(versions: &[FactVersion], index: LogIndex, inserted: bool) -> Vec<Fact> {
    let of_facts = versions.chunk_by(|(a, ..), (b, ..)| a == b);
    let changed = of_facts.filter(|versions| {
        let live_before = versions
            .iter()
            .any(|(_, from, until)| *from < index && until.is_none_or(|until| until >= index));
        let live_after = versions.iter().any(|(_, _, until)| until.is_none());
        live_before != live_after && live_after == inserted
    });
    changed.map(|versions| versions[0].0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_net_changes_of_an_entry_are_returned() {
        let fact = |byte| {
            let id = TermId([byte; 17]);
            Fact { subject: id, predicate: id, object: id, graph: id }
        };
        let of = |byte, from, until: Option<u64>| (fact(byte), LogIndex(from), until.map(LogIndex));
        let versions = [
            of(1, 3, None),
            of(2, 7, None),
            of(3, 3, Some(7)),
            // Deleted and inserted again by the same entry.
            of(4, 3, Some(7)),
            of(4, 7, None),
            of(5, 3, Some(6)),
            of(6, 2, Some(4)),
            of(6, 7, None),
        ];
        assert_eq!(changed(&versions, LogIndex(7), true), [fact(2), fact(6)]);
        assert_eq!(changed(&versions, LogIndex(7), false), [fact(3)]);
    }
}
