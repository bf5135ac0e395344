//! The changes of a large transaction, or of one that clears graphs.
//!
//! They may be any number, so they are never in memory all at once. Views know which facts an entry has deleted and inserted, and list
//! them page by page. While views of an older version run, all their facts are copied instead, once for the deletes and once for the
//! inserts.

use super::{STEP_TIMEOUT, Watcher, Watches};
use crate::write::verdict::verdict;
use beam_fanout::snapshot::facts::{FactVersion, copy_versions};
use beam_fanout::snapshot::{Batch, Wanted, pages_with_terms, with_terms};
use beam_wire::command::{Bulk, Verdict};
use beam_wire::fact::GraphPattern;
use beam_wire::load::LoadReceipt;
use beam_wire::message::api::FactChange;
use beam_wire::message::view::{GraphChoice, Span};
use beam_wire::{CallError, Code, Fact, LogIndex, Range, TermId, Version};
use futures::stream::{self, BoxStream, StreamExt};
use futures::{FutureExt, TryStreamExt};
use std::collections::BTreeSet;

impl Watches {
    /// Sends what the transaction at a version has changed, if it was committed.
    pub(super) async fn watch_bulk(
        &self,
        watcher: &mut Watcher<'_>,
        at: Version,
        bulk: &Bulk,
    ) -> Result<(), CallError> {
        let deadline = self.env.now() + STEP_TIMEOUT;
        if watcher.meanwhile(verdict(&self.sources.fanout, at, deadline)).await?? != Verdict::Committed {
            return Ok(());
        }
        let has_deleted =
            self.send_changed(watcher, at, false, graphs_of_deletes(bulk).unwrap_or(vec![GraphChoice::All])).await?;
        let has_inserted = self.send_changed(watcher, at, true, vec![GraphChoice::All]).await?;
        if has_deleted || has_inserted { watcher.send(at, Vec::new()).await } else { Ok(()) }
    }

    /// Sends all facts that an entry has inserted, or deleted. Returns whether there were any.
    async fn send_changed(
        &self,
        watcher: &mut Watcher<'_>,
        at: Version,
        inserted: bool,
        graphs: Vec<GraphChoice>,
    ) -> Result<bool, CallError> {
        let (fanout, wanted) = (&self.sources.fanout, Wanted { at, graphs: GraphPattern::Any, idle: STEP_TIMEOUT });
        if !fanout.knows_past() {
            return self.send_copied(watcher, wanted, inserted).await;
        }
        let span = |graphs| Span { after: LogIndex(at.index.0 - 1), at, range: Range::ALL, graphs, subjects: None };
        let spans: Vec<Span> = graphs.into_iter().map(span).collect();
        let pages = stream::iter(spans).flat_map(move |span| fanout.difference(span, Some(inserted), STEP_TIMEOUT));
        let is_sent = |fact: &beam_wire::Fact| !LoadReceipt::is_one(fact);
        let pages = pages.map_ok(move |page| page.iter().map(|change| change.fact).filter(is_sent).collect()).boxed();
        let batches = pages_with_terms(&self.env, fanout, &self.sources.terms, wanted, pages);
        send_batches(watcher, at, inserted, batches).await
    }

    /// The same from a copy of all facts.
    async fn send_copied(&self, watcher: &mut Watcher<'_>, wanted: Wanted, inserted: bool) -> Result<bool, CallError> {
        let (views, at) = (self.sources.fanout.views(), wanted.at);
        let select = move |versions: &[FactVersion]| changed(versions, at.index, inserted);
        let beginning = copy_versions(&self.env, views.clone(), wanted, select, drop);
        let (copying, facts) = watcher.meanwhile(beginning).await??;
        let sending = send_batches(watcher, at, inserted, with_terms(&self.env, views.clone(), wanted, facts));
        // A copy that fails ends the batches. Its error waits for that, so that it does not interrupt a reply.
        let (oldest, has_sent) = futures::try_join!(copying.map(Ok), sending)?;
        if oldest? >= at.index {
            let message = format!("the views do not keep what was deleted at {at} any more");
            return Err(CallError::never(Code::TooOld, message));
        }
        Ok(has_sent)
    }
}

/// The named graphs in which alone a transaction can have deleted facts, if its last entry shows them.
fn graphs_of_deletes(bulk: &Bulk) -> Option<Vec<GraphChoice>> {
    let named = |graphs: &GraphPattern| if let GraphPattern::Named(graph) = graphs { Some(*graph) } else { None };
    let only_clears = bulk.parts.is_empty() && bulk.transact.deletes.is_empty();
    let graphs: BTreeSet<TermId> = bulk.clears.iter().map(named).collect::<Option<_>>()?;
    only_clears.then(|| graphs.into_iter().map(GraphChoice::Only).collect())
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

/// The facts that an entry has inserted, or deleted. `versions` are those of whole facts, one fact after the other.
fn changed(versions: &[FactVersion], index: LogIndex, inserted: bool) -> Vec<Fact> {
    let of_facts = versions.chunk_by(|(a, ..), (b, ..)| a == b);
    let changed = of_facts.filter(|versions| {
        let live_before =
            versions.iter().any(|(_, from, until)| *from < index && until.is_none_or(|until| until >= index));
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
