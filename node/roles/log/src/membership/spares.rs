//! The leader replaces a dead voter by a learner of the same datacenter. The two exchange their
//! roles in one change of members, so each datacenter keeps its number of votes, and the dead node
//! is a spare when it returns.
//!
//! The silence of a voter counts only while such a learner responds and the datacenter is not
//! drained. Otherwise the silence says nothing about that one machine: after an outage of the whole
//! datacenter, the spare may merely have started first.
//!
//! Followers also measure the silence, from their leader's reports. So a new leader continues the
//! count.

use super::change::Changes;
use super::members::{self, FormerVoters};
use crate::consensus::leadership::Leadership;
use crate::forward::Forwarder;
use crate::info::info;
use crate::types::LogNode;
use beam_remote::log::RemoteLog;
use beam_wire::CallError;
use beam_wire::message::log::{LogStatus, Member};
use beam_wire::message::repairs::Action;
use beam_wire::probe::{Branch, Bug, is_planted, reached};
use beam_wire::time::display_duration;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const POLL_EVERY: Duration = Duration::from_secs(1);
/// The pause after an attempt, in which the members settle.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(5);
/// A member responds if it has answered within so many leases.
const LEASES_SILENT: u32 = 4;

/// The task that replaces dead voters by spares.
pub(crate) struct Spares {
    pub changes: Changes,
    pub leadership: Arc<Leadership>,
    pub remote: RemoteLog,
}

/// The Raft ids of a silent voter, and of a learner that could replace it.
type Pair = (u64, u64);

impl Spares {
    pub async fn run(self) {
        let group = &self.changes.forwarder.group;
        let mut silences: BTreeMap<Pair, Duration> = BTreeMap::new();
        loop {
            group.env.sleep(POLL_EVERY).await;
            let pairs = if group.is_leader() {
                self.pairs_as_leader()
            } else {
                self.pairs_as_follower().await
            };
            let Some(pairs) = pairs else { continue };
            let longer =
                |pair| (pair, silences.get(&pair).map_or(Duration::ZERO, |s| *s + POLL_EVERY));
            silences = pairs.into_iter().map(longer).collect();
            if silences.is_empty() || !group.is_leader() {
                continue;
            }

            let Some(spare_after) = group.options.layout().spare_after else { continue };
            for (pair, _) in silences.iter().filter(|(_, silence)| **silence >= spare_after) {
                match self.exchange(*pair, spare_after).await {
                    Ok(false) => continue,
                    Ok(true) => {}
                    Err(error) => {
                        tracing::warn!("a spare cannot replace a dead voter yet: {error}")
                    }
                }
                group.env.sleep(ATTEMPT_PAUSE).await;
                break;
            }
        }
    }

    /// Returns the pairs of a silent voter and a possible spare, judged by the connections in the
    /// leader's status. Returns none if the leader does not respond.
    async fn pairs_as_follower(&self) -> Option<Vec<Pair>> {
        let Forwarder { group, network, readiness } = &self.changes.forwarder;
        let own = info(group, &readiness.store);
        let (voters, learners): (Vec<&Member>, Vec<&Member>) =
            own.members.iter().partition(|member| member.voter);
        if learners.is_empty() {
            return Some(Vec::new());
        }
        let leader = network.ask(own.leader.as_ref()?, &LogStatus, POLL_EVERY).await.ok()?;
        if !leader.info.leads() {
            return None;
        }

        let responds = |member: &Member| {
            member.node == leader.info.node
                || leader.round_trips.iter().any(|to| to.node == member.node)
        };
        let mut pairs = Vec::new();
        for voter in voters.iter().filter(|voter| !responds(voter)) {
            let could_replace = |learner: &&&Member| {
                responds(learner)
                    && learner.datacenter == voter.datacenter
                    && !leader.drained.contains(&voter.datacenter)
            };
            let spares = learners.iter().filter(could_replace);
            pairs.extend(spares.map(|spare| (voter.raft_id, spare.raft_id)));
        }
        Some(pairs)
    }

    /// Returns the pairs of a silent voter and a possible spare, judged by this leader's
    /// heartbeats. Returns none while this node has not led for long enough to know.
    fn pairs_as_leader(&self) -> Option<Vec<Pair>> {
        let group = &self.changes.forwarder.group;
        let store = &self.changes.forwarder.readiness.store;
        let machine = store.machine();
        let silence_max = group.timers().election_max * LEASES_SILENT;
        if self.leadership.leading_for() <= silence_max {
            return None;
        }
        let metrics = group.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let silence = |id: &u64| {
            let answered = metrics.heartbeat.as_ref().and_then(|answers| *answers.get(id)?);
            answered.map(|at| at.elapsed())
        };
        let is_silent =
            |id: &u64| *id != metrics.id && silence(id).is_none_or(|silence| silence > silence_max);
        let responds = |id: &u64| silence(id).is_some_and(|silence| silence <= silence_max);
        let may_replace = |voter: &LogNode, learner: &LogNode| {
            if is_planted(Bug::SpareFromAnywhere) {
                return true;
            }
            voter.datacenter == learner.datacenter
                && !machine.course.drained.contains(&voter.datacenter)
        };
        let pairs = membership.voter_ids().filter(is_silent).flat_map(|voter| {
            membership.non_write_voter_ids().filter(responds).map(move |learner| (voter, learner))
        });
        let nodes =
            |(voter, learner): &Pair| membership.get_node(voter).zip(membership.get_node(learner));
        let pairs = pairs
            .filter(|pair| nodes(pair).is_some_and(|(voter, learner)| may_replace(voter, learner)));
        Some(pairs.collect())
    }

    /// Gives the dead voter's vote to the spare, if that is safe and repairs are permitted. Returns
    /// whether the change of members was attempted.
    async fn exchange(&self, (dead, spare): Pair, silence: Duration) -> Result<bool, CallError> {
        let Some(input) = self.changes.collect(None).await? else { return Ok(false) };
        let Some(change) = members::exchange(&input, dead, spare) else { return Ok(false) };
        let name = |id| input.membership.get_node(&id).expect("the plan has both").node.clone();
        let (dead, spare) = (name(dead), name(spare));

        let reason = format!("it has not responded for {}", display_duration(silence));
        if let Err(withheld) = self
            .remote
            .begin_repair(&dead, Action::ReplaceVoter { spare: spare.clone() }, &reason)
            .await
        {
            tracing::info!("{spare} does not replace {dead}: {withheld}");
            return Ok(false);
        }
        if self.changes.write_members(&input, change, FormerVoters::Learn).await? {
            reached(Branch::VoterReplacedBySpare);
            tracing::warn!("spare {spare} votes in place of {dead}: {reason}");
        }
        Ok(true)
    }
}
