//! A leader must commit. Keepalives do not show that it does: they also pass a link that is thin,
//! or that drops large packets.
//!
//! A leader is *stalled* if an entry has waited for a majority for two seconds, or if a follower's
//! proposals have. It then compares its links with those of the other voters, by
//! [probes](super::link_probe) that need four times its own speed:
//!
//! | its own probes | those between the other voters | what it does |
//! | --- | --- | --- |
//! | pass | | It stays: the cause is elsewhere, such as in the disks of the followers. |
//! | fail | fail | It stays: every leader would be as slow. |
//! | fail | pass | It falls silent, so that the others replace it, and is [unfit](super::fitness) until its own probes pass. |
//!
//! So leadership moves only to links that have just proved to be much better, and does not bounce.

use super::commits::Commits;
use super::fitness::SlowLinks;
use super::group::{Group, names};
use super::leadership::Leadership;
use super::link_probe::{self, FitnessCheck, reaches_majority};
use super::messages::{HeartbeatBody, encode};
use super::network::{Network, QUICK};
use crate::append::backlog::Backlog;
use crate::storage::store::LogStore;
use beam_wire::ids::Name;
use beam_wire::message::raft::RaftHeartbeat;
use beam_wire::previous_release::STALLED_LEADER;
use beam_wire::probe::{Branch, Bug, is_planted, reached};
use beam_wire::quic::{Lane, Peer};
use beam_wire::resilience::Backoff;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long an entry may wait for a majority before the leader counts as stalled. With the probes
/// and an election, a stalled leader is replaced within five seconds.
pub(crate) const STALLED_AFTER: Duration = Duration::from_secs(2);
const POLL_EVERY: Duration = Duration::from_millis(250);
/// The speed of a link is measured over this many intervals between samples, which together are
/// nearly [`STALLED_AFTER`].
const SPEED_INTERVALS: usize = 7;
/// A probe passes only on links that are this many times as fast as the leader's are now.
const BETTER_BY: u64 = 4;
/// The pause before the next probe, for a leader that has stayed and for a voter that has stepped
/// down. The pause grows, because probes fill a link.
const BETWEEN_PROBES: Backoff = Backoff::new(Duration::from_secs(4), Duration::from_secs(30));
/// A leader that steps down is silent for this many leases at most. It goes on if no other has been
/// elected by then.
const SILENT_LEASES: u32 = 8;
/// The lease that a leader first assumes for the other voters. They may have a longer one than the
/// leader, and refuse to vote during it. So the leader doubles this time whenever it has fallen
/// silent and no successor was elected.
const OTHERS_LEASE: Duration = Duration::from_secs(1);
const OTHERS_LEASE_MAX: Duration = Duration::from_secs(16);

/// The dependencies of the task that detects a stalled leader.
pub(crate) struct Stalls {
    pub group: Group,
    pub network: Network,
    pub store: LogStore,
    pub leadership: Arc<Leadership>,
    pub commits: Arc<Commits>,
    pub backlog: Arc<Backlog>,
}

/// The leader's log and the bytes that it has delivered, at one moment.
struct ProgressSample {
    at: Instant,
    last_index: Option<u64>,
    /// The bytes that QUIC has seen acknowledged on the replication connection to each voter.
    acknowledged_bytes: BTreeMap<Name, u64>,
}

/// A comparison of links after which the leader has stayed.
#[derive(Clone, Copy)]
struct ProbeResult {
    /// The leader does not probe again before this time, unless its links become much slower.
    valid_until: Instant,
    /// The speed of the leader's links at the time of the comparison.
    bytes_per_second: u64,
}

impl Stalls {
    pub async fn run(self) {
        let mut others_lease = OTHERS_LEASE;
        loop {
            self.group.env.sleep(POLL_EVERY).await;
            if self.group.is_leader() && !is_planted(Bug::LeaderJudgedByKeepalives) {
                self.watch_as_leader(others_lease).await;
                others_lease = if self.group.is_leader() {
                    OTHERS_LEASE_MAX.min(others_lease * 2)
                } else {
                    OTHERS_LEASE
                };
                self.leadership.fitness().stall_warning = None;
            }
            self.wait_until_fit().await;
        }
    }

    /// Watches for stalls. Returns when this node no longer leads, or when it has stepped down and
    /// no successor was elected.
    async fn watch_as_leader(&self, others_lease: Duration) {
        let env = &self.group.env;
        let mut samples: VecDeque<ProgressSample> = VecDeque::new();
        let mut pause = BETWEEN_PROBES;
        let mut last_probe: Option<ProbeResult> = None;
        self.leadership.take_stall_report();
        while self.group.is_leader() {
            // Keep one sample that is at least `STALLED_AFTER` old. If its last entry is still not
            // committed, the leader is stalled.
            samples.push_back(self.sample());
            while samples.get(1).is_some_and(|sample| env.now() >= sample.at + STALLED_AFTER) {
                samples.pop_front();
            }
            let oldest = samples.front().filter(|sample| env.now() >= sample.at + STALLED_AFTER);
            let is_stalled = oldest.is_some_and(|sample| sample.last_index > self.commits.newest());
            let bytes_per_second = speed(&samples);
            self.leadership.fitness().stall_warning =
                is_stalled.then(|| self.describe_stall(&samples));

            let is_reported = self.leadership.take_stall_report();
            let is_due = last_probe.is_none_or(|probe| {
                env.now() >= probe.valid_until
                    || bytes_per_second * BETTER_BY < probe.bytes_per_second
            });
            if (is_stalled || is_reported) && is_due {
                // Whatever holds up entries may also hold up other calls on the same connection. So
                // a leader whose own entries are stuck does not ask on the Raft lane.
                let lane = if is_stalled { QUICK } else { Lane::Raft };
                if let Some(slow_links) = self.compare_links(bytes_per_second, lane).await {
                    return self.step_down(slow_links, others_lease).await;
                }
                let valid_until = env.now() + pause.jittered(|n| env.random_below(n));
                last_probe = Some(ProbeResult { valid_until, bytes_per_second });
            } else if !is_stalled
                && last_probe
                    .is_some_and(|probe| env.now() >= probe.valid_until + STALLED_AFTER * 2)
            {
                last_probe = None;
                pause = BETWEEN_PROBES;
            }
            env.sleep(POLL_EVERY).await;
        }
    }

    fn sample(&self) -> ProgressSample {
        let acknowledged = |(node, peer): (Name, Peer)| (node, peer.bytes_acknowledged());
        ProgressSample {
            at: self.group.env.now(),
            last_index: self.store.state().last.map(|id| id.index),
            acknowledged_bytes: self.connections().into_iter().map(acknowledged).collect(),
        }
    }

    /// The open connections on which entries go to the other voters.
    fn connections(&self) -> BTreeMap<Name, Peer> {
        let open = |node: Name| {
            let peer = self.network.peer(&node, Lane::Raft).now_or_never()?.ok()?;
            Some((node, peer))
        };
        self.group.other_voters().into_values().filter_map(|voter| open(voter.node)).collect()
    }

    fn describe_stall(&self, samples: &VecDeque<ProgressSample>) -> String {
        let link = |node: Name| format!("{} kbit/s to {node}", speed_to(samples, &node) * 8 / 1000);
        let links =
            Vec::from_iter(self.group.other_voters().into_values().map(|voter| link(voter.node)));
        format!(
            "{STALLED_LEADER}: {} KiB wait for a majority, and it sends {}. Check those links, \
             and the disks of those nodes",
            self.backlog.bytes().div_ceil(1 << 10),
            if links.is_empty() { "nothing".into() } else { links.join(", ") },
        )
    }

    /// Probes this leader's links, while the other voters probe theirs. Returns the slow links if
    /// this leader fails and another voter passes. Probes nothing if the links are already too fast
    /// for the largest probe.
    async fn compare_links(&self, bytes_per_second: u64, lane: Lane) -> Option<SlowLinks> {
        let Stalls { group, network, .. } = self;
        let milliseconds = link_probe::time_limit(group).as_millis() as u64;
        let bytes = u32::try_from(bytes_per_second * BETTER_BY * milliseconds / 1000).ok();
        let probe_bytes =
            bytes.filter(|bytes| *bytes <= link_probe::BYTES_MAX)?.max(link_probe::BYTES_MIN);

        let voters = group.other_voters();
        let check = FitnessCheck::ReplaceStalledLeader { bytes: probe_bytes };
        let ask = |(id, voter): (&u64, _)| {
            link_probe::check_fitness(group, network, (*id, voter), check, lane)
        };
        let answers: FuturesUnordered<_> = voters.iter().map(ask).collect();
        let has_better = answers.any(|answer| std::future::ready(answer == Ok(true)));
        let (own, has_better) =
            futures::join!(reaches_majority(group, network, probe_bytes, None), has_better);

        match own {
            Err(to) if has_better && group.is_leader() => Some(SlowLinks { to, probe_bytes }),
            _ => None,
        }
    }

    /// Sends nothing until another node leads, or [`SILENT_LEASES`] have passed. A transfer would
    /// not work, because its target would wait for entries that do not arrive.
    async fn step_down(&self, slow_links: SlowLinks, others_lease: Duration) {
        let Stalls { group, network, leadership, .. } = self;
        reached(Branch::LeaderResigned);
        tracing::warn!(
            "this leader steps down: its links to {} are too slow for entries",
            names(&slow_links.to)
        );
        leadership.fitness().slow_links = Some(slow_links);
        leadership.set_links_slow(true);
        network.set_muted(true);
        self.connections().values().for_each(|peer| peer.close("the leader steps down"));

        let until = group.env.now() + group.timers().election_max.max(others_lease) * SILENT_LEASES;
        while group.is_leader() && group.env.now() < until {
            group.env.sleep(group.options.keepalive).await;
        }
        network.set_muted(false);
        leadership.set_links_slow(false);
    }

    /// After a step down, probes the links until they pass, or until this node leads all the same.
    async fn wait_until_fit(&self) {
        let Stalls { group, network, leadership, .. } = self;
        let mut pause = BETWEEN_PROBES;
        let mut probe_at = group.env.now() + pause.jittered(|n| group.env.random_below(n));
        loop {
            let Some(probe_bytes) =
                leadership.fitness().slow_links.as_ref().map(|links| links.probe_bytes)
            else {
                return;
            };
            let is_due = group.env.now() >= probe_at;
            if group.is_leader()
                || is_due && reaches_majority(group, network, probe_bytes, None).await.is_ok()
            {
                tracing::info!("this node can lead again");
                leadership.fitness().slow_links = None;
            } else if is_due {
                probe_at = group.env.now() + pause.jittered(|n| group.env.random_below(n));
            }
            group.env.sleep(POLL_EVERY).await;
        }
    }
}

/// The bytes per second that all voters together have lately acknowledged.
fn speed(samples: &VecDeque<ProgressSample>) -> u64 {
    samples.back().map_or(0, |newest| {
        newest.acknowledged_bytes.keys().map(|node| speed_to(samples, node)).sum()
    })
}

fn speed_to(samples: &VecDeque<ProgressSample>, node: &Name) -> u64 {
    let Some(newest) = samples.back() else { return 0 };
    let older = &samples[samples.len().saturating_sub(SPEED_INTERVALS + 1)];
    let [now, before] =
        [newest, older].map(|sample| sample.acknowledged_bytes.get(node).copied().unwrap_or(0));
    now.saturating_sub(before) * 1000 / (newest.at - older.at).as_millis().max(1) as u64
}

/// Reports to the leader that this follower's proposals get no answer. They may not even reach it.
pub(crate) fn report(group: &Group, network: &Network, leader: u64, node: &Name) {
    let call = RaftHeartbeat {
        envelope: network.envelope(node, leader),
        body: encode(&HeartbeatBody::Stalled),
    };
    let env = group.env.clone();
    let network = network.clone();
    let node = node.clone();
    let reporting = async move {
        let deadline = env.now() + STALLED_AFTER;
        // From a follower to the leader, the Raft lane carries only small answers, so the report
        // does not queue behind the proposals.
        let asking = async { network.peer(&node, Lane::Raft).await?.ask(&call, deadline).await };
        if let Ok(Err(e)) = env.timeout_at(deadline, asking).await {
            tracing::debug!("{node} has not heard that proposals are stuck: {e}");
        }
    };
    group.env.tasks().serve("log.stalled", reporting).detach();
}
