//! Probes: whether the links of a voter carry entries, and not only keepalives.
//!
//! A probe sends some bytes to another voter, which answers with a few full packets. It passes if
//! that ends in time. Probes use the lane of bulk data, so one that is stuck holds up neither votes
//! nor entries.

use super::group::Group;
use super::messages::{HeartbeatBody, encode};
use super::network::Network;
use super::quorum::is_majority;
use crate::types::LogNode;
use beam_wire::codec;
use beam_wire::error::{CallError, Code};
use beam_wire::ids::Name;
use beam_wire::message::raft::{RaftBytes, RaftHeartbeat};
use beam_wire::quic::{CallOptions, Handle, Lane};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The smallest probe, and the size of each answer and of each item: a dozen full packets.
pub(super) const BYTES_MIN: u32 = 16 << 10;
/// The largest probe. A link that carries it in time has about 100 Mbit/s.
pub(super) const BYTES_MAX: u32 = 16 << 20;
/// The time limit of a probe is this time plus [`ROUND_TRIPS`] round trips, which the congestion
/// window of a connection needs to open.
const WITHIN: Duration = Duration::from_secs(1);
const ROUND_TRIPS: u32 = 4;
/// The longest round trip that counts for the time limit, so that the queue of a degraded link
/// cannot give its own probe more time.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(200);

static PADDING: [u8; BYTES_MIN as usize] = [0; BYTES_MIN as usize];

/// The reason for which a leader asks a voter whether it is fit to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FitnessCheck {
    /// The leader is stalled. The voter is fit if probes of `bytes` pass to a majority that does
    /// not include the leader.
    ReplaceStalledLeader { bytes: u32 },
    /// The leader could stay, but is about to hand over because the voter's datacenter is
    /// preferred.
    BeforeTransfer,
}

/// The time that a probe may take.
pub(super) fn time_limit(group: &Group) -> Duration {
    WITHIN + group.timers().heartbeat.min(ROUND_TRIP_MAX) * ROUND_TRIPS
}

/// Probes the links to all other voters but `except`, until a majority has passed, this node
/// included. If no majority passes, the error names the voters that have not passed.
pub(super) async fn reaches_majority(
    group: &Group,
    network: &Network,
    bytes: u32,
    except: Option<u64>,
) -> Result<(), Vec<Name>> {
    let voters = group
        .raft
        .server_metrics()
        .borrow_watched()
        .membership_config
        .membership()
        .get_joint_config()
        .clone();
    let mut unproven: BTreeMap<u64, LogNode> = group.other_voters();
    let probe_of = |(id, voter): (u64, LogNode)| async move {
        let probed =
            group.env.timeout(time_limit(group), probe(network, id, &voter.node, bytes)).await;
        matches!(probed, Ok(Ok(()))).then_some(id)
    };
    let mut probes: FuturesUnordered<_> =
        unproven.clone().into_iter().filter(|(id, _)| Some(*id) != except).map(probe_of).collect();

    while !is_majority(&voters, |id| !unproven.contains_key(id)) {
        match probes.next().await {
            Some(Some(passed)) => drop(unproven.remove(&passed)),
            Some(None) => {}
            None => return Err(unproven.into_values().map(|voter| voter.node).collect()),
        }
    }
    Ok(())
}

async fn probe(network: &Network, id: u64, node: &Name, bytes: u32) -> Result<(), CallError> {
    let peer = network.peer(node, Lane::Bulk).await?;
    let open =
        RaftHeartbeat { envelope: network.envelope(node, id), body: encode(&HeartbeatBody::Probe) };
    let (mut items, mut replies) = peer.call(&open, CallOptions::default()).await?.split();
    let sending = async {
        for _ in 0..bytes.min(BYTES_MAX).div_ceil(BYTES_MIN) {
            items.send(&padding()).await?;
        }
        items.finish().await
    };
    // If the voter has refused the call, its reason is in the replies.
    let sent = sending.await;
    replies.next().await?;
    sent
}

/// Reads the padding of a probe to its end, and answers with padding.
pub(super) async fn serve(mut call: Handle<RaftHeartbeat>) -> Result<(), CallError> {
    while call.item().await?.is_some() {}
    call.reply(&padding()).await
}

fn padding() -> RaftBytes {
    RaftBytes(Bytes::from_static(&PADDING))
}

/// Asks a voter to probe its links, and returns whether the voter is fit to lead.
pub(super) async fn check_fitness(
    group: &Group,
    network: &Network,
    (id, voter): (u64, &LogNode),
    check: FitnessCheck,
    lane: Lane,
) -> Result<bool, CallError> {
    let body = encode(&HeartbeatBody::CheckFitness(check));
    let call = RaftHeartbeat { envelope: network.envelope(&voter.node, id), body };
    let deadline = group.env.now() + time_limit(group) + group.timers().election_max;
    let asking = async { network.peer(&voter.node, lane).await?.ask(&call, deadline).await };
    let timed_out =
        |_| CallError::elsewhere(Code::Deadline, format!("{voter} has not reported on its links"));
    Ok(codec::decode(&group.env.timeout_at(deadline, asking).await.map_err(timed_out)??.0)?)
}
