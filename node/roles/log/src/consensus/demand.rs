//! Where the leader would serve best, by the round trips between the log nodes and the requests
//! that each receives.
//!
//! An append or a linearizable read takes a round trip to the leader, and no less than the leader
//! needs to reach a majority. From the requests of the last minute, the leader computes the mean
//! latency that each voter would give as leader. If the topology prefers no datacenter,
//! [`super::leader_placement`] moves the leader to a much better one.

use super::group::Group;
use super::messages::{HeartbeatBody, encode};
use super::network::Network;
use super::round_trips;
use crate::types::LogNode;
use beam_wire::codec;
use beam_wire::env::Watched;
use beam_wire::ids::Name;
use beam_wire::message::log::RoundTrip;
use beam_wire::message::raft::RaftHeartbeat;
use futures::future::join_all;
use openraft::async_runtime::WatchReceiver;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const SAMPLE_EVERY: Duration = Duration::from_secs(10);
/// The number of samples that are kept. The first and the last are a minute apart.
const SAMPLES: usize = 7;
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// With fewer requests than this in a minute, the leader is not moved.
const REQUESTS_MIN: u64 = 30;
/// A move must save a fifth of the time, so that noise and an even load do not move the leader
/// back.
const SAVED_ONE_IN: u32 = 5;
/// A move must also save at least this time, which exceeds the jitter within one datacenter.
const SAVED_MIN: Duration = Duration::from_millis(2);

/// Counts the appends and linearizable reads that clients send to this node.
#[derive(Default)]
pub(crate) struct Requests(AtomicU64);

impl Requests {
    pub fn count(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// The answer to [`HeartbeatBody::Demand`].
    pub async fn report(&self, group: &Group, network: &Network) -> Demand {
        Demand {
            requests: self.0.load(Ordering::Relaxed),
            round_trips: round_trips::now(group, network).await,
        }
    }
}

/// What a log node reports to the leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Demand {
    /// The appends and linearizable reads that the node has received since its start.
    requests: u64,
    round_trips: Vec<RoundTrip>,
}

/// A datacenter where the leader would serve much better than here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BetterDatacenter {
    pub datacenter: Name,
    /// The mean latency of a request with the leader in `datacenter`.
    pub there: Duration,
    /// The mean latency of a request with the current leader.
    pub here: Duration,
}

/// The datacenter to which this leader should move by the latest samples, if there is one.
pub(crate) type Demands = Watched<Option<BetterDatacenter>>;

/// The reports of the members that have answered at one time.
type Sample = BTreeMap<Name, Demand>;

pub(crate) async fn run(
    group: Group,
    network: Network,
    requests: Arc<Requests>,
    better: Arc<Demands>,
) {
    let mut samples = VecDeque::new();
    let mut led_under = None;
    loop {
        group.env.sleep(SAMPLE_EVERY).await;
        let layout = group.options.layout();
        let vote = group.raft.server_metrics().borrow_watched().vote;
        let has_choice =
            group.is_leader() && layout.preferred.is_none() && !group.other_voters().is_empty();
        if led_under.replace(vote) != Some(vote) || !has_choice {
            samples.clear();
        }
        if has_choice {
            samples.push_back(sample(&group, &network, &requests).await);
            samples.drain(..samples.len().saturating_sub(SAMPLES));
        }

        let me = LogNode {
            node: group.options.node.clone(),
            datacenter: group.options.datacenter.clone(),
        };
        let others = Vec::from_iter(group.other_voters().into_values());
        let may_lead = |voter: &LogNode| !layout.witnesses.contains(&voter.datacenter);
        let found = better_datacenter(samples.make_contiguous(), &me, &others, may_lead);
        better.update(|better| *better = found);
    }
}

async fn sample(group: &Group, network: &Network, requests: &Requests) -> Sample {
    let members = group.raft.server_metrics().borrow_watched().membership_config.clone();
    let ask = async |(id, member): (&u64, &LogNode)| {
        if *id == group.id() {
            return Some((member.node.clone(), requests.report(group, network).await));
        }
        let call = RaftHeartbeat {
            envelope: network.envelope(&member.node, *id),
            body: encode(&HeartbeatBody::Demand),
        };
        let answer = network.ask(&member.node, &call, ANSWER_WITHIN).await.ok()?;
        Some((member.node.clone(), codec::decode(&answer.0).ok()?))
    };
    let mut asked = Vec::new();
    for member in members.nodes() {
        asked.push(ask(member));
    }
    join_all(asked).await.into_iter().flatten().collect()
}

/// Returns a datacenter where the leader would serve much better, if there is one. Returns none
/// also if the samples span less than a minute, or if a voter has not reported in all of them.
fn better_datacenter(
    samples: &[Sample],
    leader: &LogNode,
    others: &[LogNode],
    may_lead: impl Fn(&LogNode) -> bool,
) -> Option<BetterDatacenter> {
    let voters = Vec::from_iter(others.iter().chain([leader]));
    let has_all_voters =
        |sample: &Sample| voters.iter().all(|voter| sample.contains_key(&voter.node));
    if samples.len() < SAMPLES || !samples.iter().all(has_all_voters) {
        return None;
    }

    let (oldest, newest) = (samples.first()?, samples.last()?);
    let since_oldest = |(node, demand): (&'_ Name, &Demand)| {
        demand.requests.saturating_sub(oldest.get(node).unwrap_or(demand).requests)
    };
    let load = Vec::from_iter(
        newest
            .iter()
            .map(|report| (report.0, since_oldest(report)))
            .filter(|(_, requests)| *requests > 0),
    );
    let total: u64 = load.iter().map(|(_, requests)| requests).sum();
    if total < REQUESTS_MIN {
        return None;
    }

    let mean_latency_with = |leader: &LogNode| {
        let mut to_voters = voters
            .iter()
            .map(|voter| round_trip(samples, &leader.node, &voter.node))
            .collect::<Option<Vec<_>>>()?;
        to_voters.sort_unstable();
        let to_majority = to_voters[voters.len() / 2];
        let weighted_latency = |(node, requests): &(&Name, u64)| {
            Some(
                round_trip(samples, node, &leader.node)?
                    .max(to_majority)
                    .mul_f64(*requests as f64 / total as f64),
            )
        };
        load.iter().map(weighted_latency).sum::<Option<Duration>>()
    };
    let here = mean_latency_with(leader)?;
    let elsewhere =
        others.iter().filter(|voter| may_lead(voter) && voter.datacenter != leader.datacenter);
    let (there, datacenter) =
        elsewhere.filter_map(|voter| Some((mean_latency_with(voter)?, &voter.datacenter))).min()?;
    let is_worth_it = here.saturating_sub(there) >= (here / SAVED_ONE_IN).max(SAVED_MIN);
    is_worth_it.then(|| BetterDatacenter { datacenter: datacenter.clone(), there, here })
}

/// The shortest round trip between two nodes that either has reported. The minimum leaves out
/// passing queues, and so measures the distance.
fn round_trip(samples: &[Sample], one: &Name, other: &Name) -> Option<Duration> {
    if one == other {
        return Some(Duration::ZERO);
    }
    let reported = |from, to: &Name| {
        let all = samples
            .iter()
            .filter_map(|sample| sample.get::<Name>(from))
            .flat_map(|demand| &demand.round_trips);
        all.filter(|round_trip| round_trip.node == *to).map(|round_trip| round_trip.micros).min()
    };
    let micros = reported(one, other).into_iter().chain(reported(other, one)).min()?;
    Some(Duration::from_micros(micros.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::name;

    const DATACENTERS: [&str; 3] = ["va", "or", "ie"];

    /// Where a leader moves if the datacenters send so many requests in each ten seconds.
    fn moves(leader: &str, requests: [u64; 3], round_trips_ms: [[u32; 3]; 3]) -> Option<String> {
        let demand = |time: u64, at: usize| {
            let round_trip = |(datacenter, ms): (&str, u32)| RoundTrip {
                node: name(datacenter),
                micros: ms * 1000,
            };
            let round_trips =
                DATACENTERS.into_iter().zip(round_trips_ms[at]).map(round_trip).collect();
            (name(DATACENTERS[at]), Demand { requests: time * requests[at], round_trips })
        };
        let samples = Vec::from_iter(
            (0..SAMPLES as u64).map(|time| (0..3).map(|at| demand(time, at)).collect()),
        );
        let node = |datacenter| LogNode { node: name(datacenter), datacenter: name(datacenter) };
        let others = Vec::from_iter(
            DATACENTERS.into_iter().filter(|datacenter| *datacenter != leader).map(node),
        );
        better_datacenter(&samples, &node(leader), &others, |_| true)
            .map(|better| better.datacenter.to_string())
    }

    #[test]
    fn the_leader_moves_only_if_that_saves_a_fifth() {
        let wan = [[0, 60, 70], [60, 0, 130], [70, 130, 0]];
        let table = [
            ("ie", [10, 10, 10], Some("va")),
            ("or", [10, 10, 10], Some("va")),
            ("va", [10, 10, 10], None),
            ("va", [0, 0, 100], None),
            ("or", [0, 100, 0], None),
            ("ie", [0, 100, 0], Some("or")),
            ("ie", [1, 1, 1], None),
        ];
        for (leader, requests, expected) in table {
            assert_eq!(
                moves(leader, requests, wan).as_deref(),
                expected,
                "{leader} with {requests:?}"
            );
        }
        assert_eq!(
            moves("ie", [10, 10, 10], [[0, 1, 1], [1, 0, 3], [1, 3, 0]]),
            None,
            "one datacenter"
        );
    }
}
