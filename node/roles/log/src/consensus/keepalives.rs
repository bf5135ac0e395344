//! Keepalives: while this node leads, it sends one-way messages to every member, on streams of
//! their own. No answer is awaited, so the round trip does not delay the detection of a dead
//! leader.
//!
//! A lost packet holds up its stream for more than a round trip. So the keepalives rotate over
//! several streams.
//!
//! A link may fail in one direction only. Keepalives then say that the leader no longer hears the
//! member, or no longer hears a majority ([`super::acks`]), and the member acts as if the leader
//! were silent.

use super::acks::Acks;
use super::group::Group;
use super::leadership::Leadership;
use super::messages::{HeartbeatBody, encode};
use super::network::{Network, QUICK};
use super::timers::KEEPALIVE;
use super::transfer::Transfers;
use crate::types::{LogNode, Vote};
use beam_wire::env::Task;
use beam_wire::error::CallError;
use beam_wire::ids::Name;
use beam_wire::message::raft::{RaftBytes, RaftHeartbeat};
use beam_wire::quic::CallOptions;
use bytes::Bytes;
use openraft::ServerState;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The number of keepalive streams to each member.
const STREAMS: usize = 5;

/// The content of a keepalive while the leader does not hear both the member and a majority. Other
/// keepalives are empty.
pub(super) const UNHEARD: &[u8] = &[1];

/// What a leader needs to send keepalives.
#[derive(Clone)]
pub(crate) struct Keepalives {
    pub group: Group,
    pub network: Network,
    pub leadership: Arc<Leadership>,
    pub transfers: Arc<Transfers>,
}

/// Sends keepalives to all members whenever this node leads.
pub(crate) async fn run(keepalives: Keepalives) {
    let group = &keepalives.group;
    let mut changes = group.changes();
    let mut led_under = None;
    loop {
        let (vote, members, voters) = {
            let metrics = changes.current();
            let leads = metrics.state == ServerState::Leader && metrics.vote.is_committed();
            let nodes =
                metrics.membership_config.nodes().filter(|(id, _)| leads && **id != metrics.id);
            let members: BTreeMap<u64, LogNode> =
                nodes.map(|(id, node)| (*id, node.clone())).collect();
            (
                metrics.vote,
                members,
                metrics.membership_config.membership().get_joint_config().clone(),
            )
        };
        let is_elected = !members.is_empty() && led_under.replace(vote) != Some(vote);
        if is_elected {
            *keepalives.leadership.acks() = Acks::default();
        }
        keepalives.leadership.acks().set_voters(group.id(), voters);
        // Send a heartbeat at once after an election. openraft would wait for a whole interval.
        if is_elected && group.raft.trigger().heartbeat().await.is_err() {
            return;
        }
        let send = |(id, node)| {
            group.env.tasks().serve("log.keepalive", keepalives.clone().send(vote, id, node))
        };
        let _senders: Vec<Task> = members.into_iter().map(send).collect();
        if changes.changed().await.is_err() {
            return;
        }
    }
}

impl Keepalives {
    /// Sends keepalives to one member.
    async fn send(self, vote: Vote, id: u64, node: LogNode) {
        loop {
            if let Err(e) = self.send_on_one_connection(vote, id, &node.node).await {
                tracing::debug!("keepalives to {node} failed: {e}");
            }
            self.group.env.sleep(KEEPALIVE).await;
        }
    }

    async fn send_on_one_connection(
        &self,
        vote: Vote,
        id: u64,
        node: &Name,
    ) -> Result<(), CallError> {
        let env = &self.group.env;
        let every = self.group.options.keepalive.min(KEEPALIVE);
        let peer = self.network.peer(node, QUICK).await?;
        let body = encode(&HeartbeatBody::Keepalives(vote));
        let open = RaftHeartbeat { envelope: self.network.envelope(node, id), body };
        let mut calls = Vec::new();
        for _ in 0..STREAMS {
            calls.push(peer.call(&open, CallOptions::default()).await?);
        }
        let mut acknowledged = peer.packets_acknowledged();
        let mut next = env.now();
        loop {
            for call in &mut calls {
                env.sleep_until(next).await;
                // After a delay, skip the keepalives that are overdue.
                while next <= env.now() {
                    next += every;
                }
                let before = std::mem::replace(&mut acknowledged, peer.packets_acknowledged());
                let content = self.content(id, acknowledged > before);
                if !self.leadership.has_stepped_down() && !self.transfers.has_failed(&vote) {
                    call.send(&RaftBytes(content)).await?;
                }
            }
        }
    }

    /// Records whether a member has acknowledged a packet since its last keepalive, and returns the
    /// content of the next one.
    fn content(&self, id: u64, has_acknowledged: bool) -> Bytes {
        let now = self.group.env.now();
        let mut acks = self.leadership.acks();
        if has_acknowledged {
            acks.add(id, now, self.group.timers().election_max);
        }
        let within = self.group.options.unheard_after();
        let is_heard = acks.has_heard(id, now, within) && acks.has_majority(now, within);
        Bytes::from_static(if is_heard { &[] } else { UNHEARD })
    }
}
