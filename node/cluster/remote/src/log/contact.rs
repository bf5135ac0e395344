//! When a stream of appends or entries leaves its log node, and for which.
//!
//! Each log node reports ten times a second whether it is in contact with the majority. A stream
//! leaves a node that denies it, or falls silent, but only for another node that confirms it. So
//! streams stay where they are while a leader is elected, and while their whole datacenter is cut
//! off: a move would gain nothing, and put the appends under way into the log twice.

use super::RemoteLog;
use async_fn_stream::{StreamEmitter, fn_stream};
use beam_wire::error::{CallError, Code};
use beam_wire::ids::Name;
use beam_wire::message::log::{CONTACT_EVERY, LogContact};
use beam_wire::quic::directory::NodeAddress;
use beam_wire::quic::{CallOptions, Lane};
use futures::future::{BoxFuture, FutureExt, Shared, WeakShared, join_all};
use futures::stream::{BoxStream, StreamExt, select_all};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::pin::pin;
use std::sync::PoisonError;
use std::time::Duration;
use tokio::sync::oneshot;

/// A report is overdue this long after the last one.
const OVERDUE: Duration = CONTACT_EVERY.saturating_add(Duration::from_millis(20));
/// A node counts as silent if then no packet at all arrives for this time and [`ROUND_TRIPS`].
const SILENCE: Duration = Duration::from_millis(50);
/// Enough to send a lost packet again, twice.
const ROUND_TRIPS: u32 = 3;
/// A node counts as silent if a connection takes longer: two round trips across an ocean, with time
/// to spare.
const CONNECT_WITHIN: Duration = Duration::from_millis(500);
/// A node is left only after it was out of contact or silent for this long. Voters agree on the
/// next leader sooner, and most pauses of a busy machine are shorter. The other nodes are asked
/// meanwhile.
const GRACE: Duration = Duration::from_millis(125);
/// A node that has not been seen in contact yet gets this much longer. When a cluster starts, the
/// leader is in contact a few round trips before its followers.
const FIRST_CONTACT_WITHIN: Duration = Duration::from_millis(700);
/// The pause before a node is asked again whose reports have failed.
const AFTER_FAILURE: Duration = Duration::from_millis(200);
/// How often lost connections to log nodes are opened again.
const CONNECT_EVERY: Duration = Duration::from_secs(1);

/// Resolves to the log node that a stream should use instead of its own.
pub(super) type Replacement = Shared<BoxFuture<'static, NodeAddress>>;

/// The log nodes that streams use. All streams to one node share its reports.
pub(super) type Watched = BTreeMap<Name, WeakShared<BoxFuture<'static, NodeAddress>>>;

impl RemoteLog {
    /// Keeps connections to all log nodes open, so that a stream that changes to another one need
    /// not wait for a handshake.
    pub async fn stay_connected(self) {
        loop {
            let targets: Vec<_> = self.nodes().iter().map(NodeAddress::target).collect();
            let dialled =
                join_all(targets.iter().map(|target| self.peers.peer(target, Lane::Calls))).await;
            for e in dialled.into_iter().filter_map(Result::err) {
                tracing::debug!("a log node is not connected: {e}");
            }
            self.env.sleep(CONNECT_EVERY).await;
        }
    }

    /// Watches a log node for as long as the result is kept. When that resolves, the node is
    /// ejected.
    pub(super) fn replacement(&self, node: &NodeAddress) -> Replacement {
        if self.only.is_some() {
            return pending().boxed().shared();
        }
        let mut watched = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
        let running = watched.get(&node.node).and_then(WeakShared::upgrade);
        if let Some(running) = running.filter(|running| running.peek().is_none()) {
            return running;
        }
        // In a task of its own, so that a report does not wake every reader.
        let (found, finding) = oneshot::channel();
        let (log, lost) = (self.clone(), node.clone());
        let task = self.env.tasks().serve("remote.log.contact", async move {
            // The last stream may just have ended.
            let _ = found.send(log.find_replacement(&lost).await);
        });
        let replacement = async move {
            let _task = task;
            match finding.await {
                Ok(other) => other,
                // This node is stopping.
                Err(_) => pending().await,
            }
        };
        let replacement = replacement.boxed().shared();
        watched.extend(replacement.downgrade().map(|weak| (node.node.clone(), weak)));
        replacement
    }

    async fn find_replacement(&self, node: &NodeAddress) -> NodeAddress {
        let mut reports = self.reports(node);
        let mut was_in_contact = reports.next().await == Some(true);
        loop {
            if was_in_contact {
                until(&mut reports, false).await;
            }
            let finding = async move {
                let other = self.other_in_contact(node).await;
                if !was_in_contact {
                    self.env.sleep(FIRST_CONTACT_WITHIN).await;
                }
                other
            };
            tokio::select! { biased;
                () = until(&mut reports, true) => was_in_contact = true,
                other = finding => {
                    tracing::info!(
                        "log node {} is silent or cut off from the majority: using {}",
                        node.node,
                        other.node
                    );
                    self.eject(&node.node);
                    return other;
                }
            }
        }
    }

    /// Returns the nearest of the other log nodes that are in contact after [`GRACE`] or later: the
    /// first that has said so.
    async fn other_in_contact(&self, node: &NodeAddress) -> NodeAddress {
        let mut others = self.nodes();
        others.retain(|other| other.node != node.node);
        let mut reports =
            select_all((0..others.len()).map(|number| self.numbered_reports(&others, number)));
        let mut in_contact: Vec<usize> = Vec::new();
        let earliest = self.env.now() + GRACE;
        loop {
            let is_early = self.env.now() < earliest;
            if let Some(first) = in_contact.first().filter(|_| !is_early) {
                return others[*first].clone();
            }
            tokio::select! { biased;
                Some((number, is_in_contact)) = reports.next() => match is_in_contact {
                    true if in_contact.contains(&number) => {}
                    true => in_contact.push(number),
                    false => in_contact.retain(|other| *other != number),
                },
                () = self.env.sleep_until(earliest), if is_early => {}
                // There is no other log node.
                else => pending().await,
            }
        }
    }

    fn numbered_reports<'a>(
        &'a self,
        nodes: &'a [NodeAddress],
        number: usize,
    ) -> BoxStream<'a, (usize, bool)> {
        self.reports(&nodes[number]).map(move |in_contact| (number, in_contact)).boxed()
    }

    /// Whether a node is in contact with the majority, again and again without end. Silence and
    /// failures count as a denial.
    fn reports<'a>(&'a self, node: &'a NodeAddress) -> BoxStream<'a, bool> {
        Box::pin(fn_stream(move |out| async move {
            loop {
                let Err(e) = self.listen(node, &out).await;
                tracing::debug!(
                    "log node {} does not report whether it is in contact: {e}",
                    node.node
                );
                out.emit(false).await;
                self.env.sleep(AFTER_FAILURE).await;
            }
        }))
    }

    async fn listen(
        &self,
        node: &NodeAddress,
        out: &StreamEmitter<bool>,
    ) -> Result<Infallible, CallError> {
        let mut connecting = pin!(self.peer(node));
        let peer = match self.env.timeout(CONNECT_WITHIN, &mut connecting).await {
            Ok(peer) => peer?,
            Err(_) => {
                out.emit(false).await;
                connecting.await?
            }
        };
        let mut call = peer.call(&LogContact, CallOptions::default()).await?;
        // Set while a report is overdue. On a slow or lossy link it may wait behind entries, and
        // other packets show that the node lives.
        let mut datagrams = None;
        loop {
            let patience =
                if datagrams.is_none() { OVERDUE } else { SILENCE + peer.rtt() * ROUND_TRIPS };
            match self.env.timeout(patience, call.next()).await {
                Ok(report) => {
                    let ended = || {
                        CallError::elsewhere(Code::Disconnected, "the log node ended its reports")
                    };
                    out.emit(report?.ok_or_else(ended)?.in_contact).await;
                    datagrams = None;
                }
                Err(_) => {
                    let before = datagrams.replace(peer.datagrams_received());
                    if before == datagrams {
                        out.emit(false).await;
                    }
                }
            }
        }
    }
}

/// Waits for a report with this content.
async fn until(reports: &mut BoxStream<'_, bool>, in_contact: bool) {
    while reports.next().await.is_some_and(|report| report != in_contact) {}
}
