//! The changes of a large transaction, or of one that clears graphs.
//!
//! They may be any number, so they are never in memory all at once. Views know which facts an entry has deleted and inserted: their versions
//! are copied as a stream, once for the deletes and once for the inserts, and only those of the entry are sent. That reads all facts of the
//! database, which is rare enough.

use super::{STEP_TIMEOUT, Watcher};
use crate::ApiRole;
use crate::transact::VerdictAt;
use beam_fanout::Tally;
use beam_fanout::snapshot::Wanted;
use beam_fanout::snapshot::facts::{FactVersion, copy_versions};
use beam_fanout::snapshot::terms::Terms;
use beam_wire::env::Size;

use beam_wire::command::{Builder, Verdict};
use beam_wire::fact::GraphPattern;
use beam_wire::message::api::FactChange;
use beam_wire::{CallError, Code, Fact, LogIndex, TermId, Version};
use futures::future::ready;
use futures::stream::{self, StreamExt};
use std::pin::pin;
use tokio::sync::mpsc;

/// Batches of changes that wait for the watcher.
const WAITING_MAX: usize = 1;

/// The size of a batch without its last change, in bytes. Thousands of facts may share one long term.
const BATCH_BYTES: usize = 4 << 20;

impl ApiRole {
    /// Sends what the transaction at a version has changed, if it was committed.
    pub(super) async fn watch_bulk(&self, watcher: &mut Watcher<'_>, at: Version) -> Result<(), CallError> {
        let deadline = self.env.now() + STEP_TIMEOUT;
        let asked = watcher.meanwhile(self.fanout.ask(&VerdictAt(at), deadline, &Tally::default())).await??;
        if asked.found.first() != Some(&Verdict::Committed) {
            return Ok(());
        }
        let mut sent = false;
        for inserted in [false, true] {
            let (sender, mut batches) = mpsc::channel(WAITING_MAX);
            let read = stream::once(self.changed_by(at, inserted, sender));
            let failed = read.filter_map(|read| ready(read.err().map(Err)));
            let batches = stream::poll_fn(|context| batches.poll_recv(context)).map(Ok);
            let mut changes = pin!(stream::select(batches, failed));
            while let Some(changes) = watcher.meanwhile(changes.next()).await? {
                sent = true;
                watcher.send_part(at, changes?).await?;
            }
        }
        if sent { watcher.send(at, Vec::new()).await } else { Ok(()) }
    }

    /// Reads all facts that an entry has inserted, or deleted, with their terms.
    async fn changed_by(
        &self,
        at: Version,
        inserted: bool,
        changes: mpsc::Sender<Vec<FactChange>>,
    ) -> Result<(), CallError> {
        let wanted = Wanted { at, graphs: GraphPattern::Any, idle: STEP_TIMEOUT };
        let select = move |versions: &[FactVersion]| changed(versions, at.index, inserted);
        let (copying, mut facts) = copy_versions(&self.env, self.views.clone(), wanted, select, drop).await?;
        let terms = Terms::new(&self.env, self.views.clone(), wanted);
        let joining = async {
            let mut at_once = self.env.sizes().get(Size::ExportFacts);
            while let Some(facts) = facts.next().await {
                let mut left = &facts[..];
                while !left.is_empty() {
                    let (now, later) = left.split_at(at_once.min(left.len()));
                    let Some(found) = terms.of(now).await? else {
                        at_once = now.len() / 2;
                        continue;
                    };
                    let term = |id: TermId| found.terms[&id].clone();
                    let change = |fact: &Fact| FactChange {
                        inserted,
                        fact: [fact.subject, fact.predicate, fact.object].map(term),
                        graph: (fact.graph != TermId::DEFAULT_GRAPH).then(|| term(fact.graph)),
                    };
                    let (mut batch, mut bytes) = (Vec::new(), 0);
                    for (number, fact) in now.iter().enumerate() {
                        let change = change(fact);
                        bytes += Builder::bytes_of(&change.fact, change.graph.as_ref());
                        batch.push(change);
                        if bytes >= BATCH_BYTES || number + 1 == now.len() {
                            // Without a receiver, the watcher has left.
                            let _ = changes.send(std::mem::take(&mut batch)).await;
                            bytes = 0;
                        }
                    }
                    left = later;
                }
            }
            Ok(())
        };
        let (oldest, ()) = futures::try_join!(copying, joining)?;
        if oldest >= at.index {
            let message = format!("the views do not keep what was deleted at {at} any more");
            return Err(CallError::never(Code::TooOld, message));
        }
        Ok(())
    }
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
