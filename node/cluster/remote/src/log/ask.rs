//! How a call finds a log node that answers it.

use super::nodes::{LogNodes, PROBE_EVERY};
use super::round::{Next, Round};
use super::{BETWEEN_ROUNDS, DIAL_TIMEOUT, RemoteLog, no_log_node, not_responding};
use beam_wire::error::{CallError, Code, Retry};
use beam_wire::ids::Name;
use beam_wire::message::Call;
use beam_wire::message::age::Tail;
use beam_wire::message::log::{LogInfo, LogPlace, LogTail, Place};
use beam_wire::message::request::TailRequest;
use beam_wire::message::tagged::Encoded;
use beam_wire::quic::directory::NodeAddress;
use beam_wire::quic::{Lane, Peer};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// How long one log node may take to prove a place: it may have to ask a quorum.
const PLACE_WITHIN: Duration = Duration::from_millis(500);

impl RemoteLog {
    /// Proves a place, and returns it with the parts that it lacks. If no healthy log node can
    /// tell, it is returned as it is, so that readers outlast the log.
    pub async fn complete(&self, place: Place) -> Result<Place, CallError> {
        let (nodes, healthy) = self.in_order();
        for node in &nodes[..healthy] {
            let until = self.env.now() + PLACE_WITHIN;
            match self.env.timeout_at(until, self.ask(node, &LogPlace { place }, until)).await {
                Ok(Ok(place)) => return Ok(place),
                Ok(Err(e)) if e.code == Code::WrongEpoch && !e.is_retryable() => return Err(e),
                Ok(Err(e)) if e.code != Code::Deadline => {}
                Ok(Err(_)) | Err(_) => self.eject(&node.node),
            }
        }
        Ok(place)
    }

    fn known(&self) -> MutexGuard<'_, LogNodes> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// All log nodes, the ejected ones last, and how many are healthy. Probes the others, if it is
    /// time.
    fn in_order(&self) -> (Vec<NodeAddress>, usize) {
        let (mut nodes, now) = (self.nodes(), self.env.now());
        let (healthy, probes, asks_for_leader) = {
            let mut known = self.known();
            let healthy = known.sort(&self.datacenter, &mut nodes);
            (healthy, known.probes(now, &nodes), known.asks_for_leader(now))
        };
        if asks_for_leader && let Some(node) = nodes.first().cloned() {
            self.env.tasks().serve("remote.log.leader", self.clone().learn_leader(node)).detach();
        }
        for node in probes {
            let log = self.clone();
            let probe = async move {
                log.probe(&node).await;
            };
            self.env.tasks().serve("remote.log.probe", probe).detach();
        }
        (nodes, healthy)
    }

    /// The healthy log nodes, in the order in which to ask them: all, if all are ejected.
    pub(super) fn healthy(&self) -> Vec<NodeAddress> {
        let (mut nodes, healthy) = self.in_order();
        if healthy > 0 {
            nodes.truncate(healthy);
        }
        nodes
    }

    async fn learn_leader(self, node: NodeAddress) {
        let until = self.env.now() + PROBE_EVERY;
        if let Ok(Ok(info)) = self.env.timeout_at(until, self.ask(&node, &LogInfo, until)).await
            && let Some(leader) = info.leader
        {
            self.known().leads(leader);
        }
    }

    /// Whether a node can forward a call to the leader. If so, it is readmitted. Takes
    /// [`PROBE_EVERY`] at most.
    pub(super) async fn probe(&self, node: &NodeAddress) -> bool {
        let until = self.env.now() + PROBE_EVERY;
        let tail = LogTail { linearizable: true, forwarded: false };
        let answers =
            matches!(self.env.timeout_at(until, self.ask(node, &tail, until)).await, Ok(Ok(_)));
        if answers && self.known().answered(&node.node, self.env.now()) {
            tracing::info!("log node {} readmitted: it answers again", node.node);
        }
        answers
    }

    /// Whether a node answers anything within this time.
    pub(super) async fn is_alive(&self, node: &NodeAddress, within: Duration) -> bool {
        let until = self.env.now() + within;
        let tail = LogTail { linearizable: false, forwarded: false };
        match self.env.timeout_at(until, self.ask(node, &tail, until)).await {
            Ok(Ok(_)) => true,
            Ok(Err(e)) => e.retry != Retry::Elsewhere,
            Err(_) => false,
        }
    }

    pub(super) fn eject(&self, node: &Name) {
        if self.known().failed(node, self.env.now()) {
            tracing::info!(
                "log node {node} ejected: it does not respond. Other log nodes are used, and it \
                 is probed each second"
            );
        }
    }

    /// Ejects a node if its stream has failed for a reason that is its own.
    pub(super) fn stream_failed(&self, node: &Name, e: &CallError) {
        if (is_vague(e) || e.code == Code::NoQuorum) && e.retry == Retry::Elsewhere {
            self.eject(node);
        }
    }

    pub(super) async fn peer(&self, node: &NodeAddress) -> Result<Peer, CallError> {
        self.peer_on(node, Lane::Calls).await
    }

    pub(super) async fn peer_on(&self, node: &NodeAddress, lane: Lane) -> Result<Peer, CallError> {
        let dialled = self.env.timeout(DIAL_TIMEOUT, self.peers.peer(&node.target(), lane)).await;
        let peer = dialled.unwrap_or_else(|_| Err(not_responding(node)));
        if peer.is_err() {
            self.eject(&node.node);
        }
        peer
    }

    pub(super) async fn ask<C: Call>(
        &self,
        node: &NodeAddress,
        call: &C,
        deadline: Instant,
    ) -> Result<C::Reply, CallError> {
        self.peer(node).await?.ask(call, deadline).await
    }

    /// The first answer to a question that may be asked twice: when a log node is slower than the
    /// hedge delay, all others are asked as well.
    pub(super) async fn ask_tail(
        &self,
        call: &TailRequest,
        deadline: Instant,
    ) -> Result<Tail, CallError> {
        let mut reason = no_log_node();
        loop {
            match self.env.timeout_at(deadline, self.ask_round(call, deadline, &mut reason)).await {
                Ok(Some(answer)) => return answer,
                Ok(None) if self.env.now() + BETWEEN_ROUNDS < deadline => {
                    self.env.sleep(BETWEEN_ROUNDS).await
                }
                _ => return Err(reason),
            }
        }
    }

    /// Asks one node after another until one answers. Returns none when all have refused, and keeps
    /// the best reason.
    async fn ask_round(
        &self,
        call: &TailRequest,
        deadline: Instant,
        reason: &mut CallError,
    ) -> Option<Result<Tail, CallError>> {
        let (nodes, healthy) = self.in_order();
        let began = self.env.now();
        let elapsed = || self.env.now() - began;
        // Nodes must return their reasons before this call gives up.
        let reasons_by = began + deadline.saturating_duration_since(began).mul_f64(0.9);
        let mut round = Round::new(nodes.len(), healthy, self.known().hedge_delay());
        let mut asked = FuturesUnordered::new();
        loop {
            let hedge_at = match round.next(elapsed()) {
                Next::Ask(number) => {
                    let (node, since) = (&nodes[number], self.env.now());
                    if asked.is_empty() {
                        keep_better(reason, not_responding(node));
                    }
                    let asking = async move {
                        let peer = self.peer(node).await?;
                        Ok(Tail::decode(&peer.ask_encoded(Encoded::of(call), reasons_by).await?)?)
                    };
                    asked.push(async move { (number, since, asking.await) });
                    continue;
                }
                Next::WaitUntil(at) => Some(began + at),
                Next::Wait => None,
                Next::Ended => return None,
            };
            let slow = async {
                match hedge_at {
                    Some(at) => self.env.sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            let (number, since, answer): (_, _, Result<Tail, CallError>) = tokio::select! { biased;
                Some(answered) = asked.next() => answered,
                () = slow => continue,
            };
            match answer {
                Ok(tail) => {
                    if call.tail.linearizable {
                        self.known().took(self.env.now() - since);
                    }
                    round.slower_than(number).for_each(|slower| self.eject(&nodes[slower].node));
                    return Some(Ok(tail));
                }
                Err(e) if !e.is_retryable() => return Some(Err(e)),
                Err(e) => {
                    keep_better(reason, e);
                    round.refused(number, elapsed());
                }
            }
        }
    }

    /// Asks one log node after another, never two at once, until one answers or the deadline has
    /// passed.
    pub(super) async fn ask_any<C: Call>(
        &self,
        call: &C,
        deadline: Instant,
    ) -> Result<C::Reply, CallError> {
        let mut reason = no_log_node();
        loop {
            let nodes = self.healthy();
            let count = nodes.len() as u32;
            for (asked, node) in (0..).zip(&nodes) {
                // A node that hangs leaves time for the others.
                let now = self.env.now();
                let share = deadline.saturating_duration_since(now) / (count - asked);
                // The node must return its reason before this call gives up on it.
                let asking = self.ask(node, call, now + share.mul_f64(0.9));
                match self.env.timeout_at(now + share, asking).await {
                    Ok(Ok(answer)) => return Ok(answer),
                    // The last attempts have less time than a round trip, which says nothing new.
                    Ok(Err(e)) if e.code == Code::Deadline && !is_vague(&reason) => {}
                    Ok(Err(e)) if !e.is_retryable() => return Err(e),
                    Ok(Err(e)) => keep_better(&mut reason, e),
                    Err(_) => keep_better(&mut reason, not_responding(node)),
                }
            }
            if self.env.now() + BETWEEN_ROUNDS >= deadline {
                return Err(reason);
            }
            self.env.sleep(BETWEEN_ROUNDS).await;
        }
    }
}

/// Keeps the more informative reason: the answer of one node says more than that another does not
/// respond.
fn keep_better(reason: &mut CallError, e: CallError) {
    if !is_vague(&e) || is_vague(reason) {
        *reason = e;
    }
}

fn is_vague(e: &CallError) -> bool {
    matches!(e.code, Code::Unavailable | Code::Disconnected)
}
