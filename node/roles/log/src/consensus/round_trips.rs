//! Measures the round trips to the other log nodes: at the start, and from then on for
//! [`super::tuning`].

use super::group::Group;
use super::network::{Network, QUICK};
use crate::types::LogNode;
use beam_wire::env::Env;
use beam_wire::error::Code;
use beam_wire::ids::Name;
use beam_wire::message::log::{LogInfo, RoundTrip};
use beam_wire::quic::Peer;
use futures::future::{join_all, ready};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How long a starting node tries to reach the others. Two round trips of handshake and three of
/// measurement fit, over any ocean.
const MEASURE_WITHIN: Duration = Duration::from_secs(1);
/// The number of calls in one measurement. The quickest answer counts, because a busy machine
/// delays most calls, but only the distance delays all.
const PINGS: usize = 5;
/// The pause between two attempts to reach a node that is starting as well.
const RETRY_EVERY: Duration = Duration::from_millis(50);
/// The longest delay that is put down to a queue. A voter that takes longer counts as silent.
const DELAYED_MAX: Duration = Duration::from_secs(3);
/// How long to wait for a connection. An open one is available at once, so this time only excludes
/// nodes that are not connected.
const CONNECTED_WITHIN: Duration = Duration::from_millis(1);

/// The round trips to other log nodes; none for a node that does not answer within a second.
pub(crate) async fn measure(
    env: &Env,
    network: &Network,
    others: &[LogNode],
) -> BTreeMap<Name, Option<Duration>> {
    let deadline = env.now() + MEASURE_WITHIN;
    let measuring = others.iter().map(|other| async move {
        let measured = env.timeout_at(deadline, async {
            let peer = loop {
                match network.peer(&other.node, QUICK).await {
                    Ok(peer) => break peer,
                    Err(_) => env.sleep(RETRY_EVERY).await,
                }
            };
            quickest(env, &peer, deadline).await
        });
        (other.node.clone(), measured.await.ok().flatten())
    });
    join_all(measuring).await.into_iter().collect()
}

/// The shortest round trip of [`PINGS`] calls; none if no call is answered. A refusal counts, since
/// it takes a round trip, too. A timeout or a lost connection does not.
async fn quickest(env: &Env, peer: &Peer, deadline: Instant) -> Option<Duration> {
    let mut times = Vec::new();
    for _ in 0..PINGS {
        let asked = env.now();
        match peer.ask(&LogInfo, deadline).await {
            Err(e) if matches!(e.code, Code::Deadline | Code::Disconnected) => break,
            _ => times.push(env.now() - asked),
        }
    }
    times.into_iter().min()
}

/// The round trips to all other log nodes; none for a node that is not connected, or does not
/// answer in time.
pub(crate) async fn sample(
    group: &Group,
    network: &Network,
    within: Duration,
) -> BTreeMap<Name, Option<Duration>> {
    let env = &group.env;
    let deadline = env.now() + within;
    let measuring = group.others().into_iter().map(|node| async move {
        let round_trip = async {
            let peer =
                env.timeout(CONNECTED_WITHIN, network.peer(&node, QUICK)).await.ok()?.ok()?;
            env.timeout_at(deadline, quickest(env, &peer, deadline)).await.ok()?
        };
        (node.clone(), round_trip.await)
    });
    join_all(measuring).await.into_iter().collect()
}

/// The current round trips to the log nodes that this one is connected to.
pub(crate) async fn now(group: &Group, network: &Network) -> Vec<RoundTrip> {
    let asked = group.others().into_iter().map(|node| async move {
        let peer =
            group.env.timeout(CONNECTED_WITHIN, network.peer(&node, QUICK)).await.ok()?.ok()?;
        let micros = u32::try_from(peer.rtt().as_micros()).unwrap_or(u32::MAX);
        Some(RoundTrip { node, micros })
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Measures the round trip to a majority of the voters, and returns it if it exceeds `usual`.
/// QUIC's estimates only decide whether to measure, because they also stay high for a while after a
/// link was cut.
pub(crate) async fn delayed_majority(
    group: &Group,
    network: &Network,
    usual: Duration,
) -> Option<Duration> {
    let env = &group.env;
    let others = group.other_voters();
    let needed = others.len().div_ceil(2);
    let connected = |voter: &LogNode| network.peer(&voter.node, QUICK).now_or_never()?.ok();
    let peers = Vec::from_iter(others.values().filter_map(connected));
    if peers.len() < needed || peers.iter().filter(|peer| peer.rtt() <= usual).count() >= needed {
        return None;
    }

    let asked = env.now();
    let deadline = asked + DELAYED_MAX;
    let answers: FuturesUnordered<_> =
        peers.iter().map(|peer| peer.ask(&LogInfo, deadline)).collect();
    let of_majority = answers.filter(|answer| ready(answer.is_ok())).take(needed).count();
    let has_answered =
        env.timeout_at(deadline, of_majority).await.is_ok_and(|count| count == needed);
    Some(env.now() - asked).filter(|round_trip| has_answered && *round_trip > usual)
}
