//! Keepalives: while this node leads, it sends one-way messages to every member, on streams of their own. No answer is
//! awaited, so the round trip does not delay the detection of a dead leader.
//!
//! A lost packet holds up its stream for more than a round trip. So the messages take turns on several streams.

use super::group::Group;
use super::leadership::Leadership;
use super::network::{HeartbeatBody, Network, QUICK};
use super::transfer::Transfers;
use crate::log::types::{LogNode, Vote};
use beam_wire::codec;
use beam_wire::env::Task;
use beam_wire::error::CallError;
use beam_wire::ids::Name;
use beam_wire::message::raft::{RaftBytes, RaftHeartbeat};
use beam_wire::quic::CallOptions;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;

/// The streams to each member.
const STREAMS: u32 = 5;

/// What a leader needs to send keepalives.
#[derive(Clone)]
pub(in crate::log) struct Keepalives {
    pub group: Group,
    pub network: Network,
    pub leadership: Arc<Leadership>,
    pub transfers: Arc<Transfers>,
}

/// Sends keepalives to all members whenever this node leads.
pub(in crate::log) async fn run(keepalives: Keepalives) {
    let group = &keepalives.group;
    let mut changes = group.raft.server_metrics();
    let mut led = None;
    loop {
        let (vote, members) = {
            let metrics = changes.borrow_and_update();
            let leads = metrics.state == ServerState::Leader && metrics.vote.is_committed();
            let nodes = metrics.membership_config.nodes().filter(|(id, _)| leads && **id != metrics.id);
            let members: BTreeMap<u64, LogNode> = nodes.map(|(id, node)| (*id, node.clone())).collect();
            (metrics.vote, members)
        };
        // At once after an election: openraft would wait for its next tick.
        if !members.is_empty() && led.replace(vote) != Some(vote) && group.raft.trigger().heartbeat().await.is_err() {
            return;
        }
        let began = group.env.now();
        let streams = members.into_iter().flat_map(|(id, node)| (0..STREAMS).map(move |turn| (id, node.clone(), turn)));
        let _streams: Vec<Task> = streams
            .map(|(id, node, turn)| {
                let first = began + group.options.keepalive * turn;
                group.env.tasks().serve("log.keepalive", keepalives.clone().send(vote, id, node, first))
            })
            .collect();
        if changes.changed().await.is_err() {
            return;
        }
    }
}

impl Keepalives {
    /// Sends a message at `first`, and then whenever it is the turn of this stream again.
    async fn send(self, vote: Vote, id: u64, node: LogNode, first: Instant) {
        let mut next = first;
        loop {
            if let Err(e) = self.send_on_one_stream(vote, id, &node.node, &mut next).await {
                tracing::debug!("keepalives to {node} failed: {e}");
            }
            self.group.env.sleep(self.group.options.keepalive).await;
        }
    }

    async fn send_on_one_stream(&self, vote: Vote, id: u64, node: &Name, next: &mut Instant) -> Result<(), CallError> {
        let (env, every) = (&self.group.env, self.group.options.keepalive * STREAMS);
        let peer = self.network.peer(node, QUICK).await?;
        let body = RaftBytes(codec::encode(&HeartbeatBody::Keepalives { vote }).into());
        let envelope = self.network.envelope(node, id);
        let mut call = peer.call(&RaftHeartbeat { envelope, body }, CallOptions::default()).await?;
        loop {
            env.sleep_until(*next).await;
            // Turns that were missed are not made up for.
            while *next <= env.now() {
                *next += every;
            }
            if !self.leadership.has_stepped_down() && !self.transfers.has_failed(&vote) {
                call.send(&RaftBytes(bytes::Bytes::new())).await?;
            }
        }
    }
}
