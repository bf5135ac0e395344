//! The leader replaces a dead voter by a learner of the same datacenter. The two exchange their
//! places in one change of members, so each datacenter keeps its number of votes, and the dead node
//! is a spare when it returns.
//!
//! The silence of a voter counts only while such a learner responds and the datacenter is not
//! drained. Otherwise it says nothing about that one machine: after an outage of the whole
//! datacenter, the spare may merely have started first.

use super::change::Changes;
use super::members::{self, FormerVoters};
use crate::consensus::leadership::Leadership;
use crate::types::LogNode;
use beam_remote::log::RemoteLog;
use beam_wire::CallError;
use beam_wire::message::repairs::Action;
use beam_wire::probe::{Branch, Bug, is_planted, reached};
use beam_wire::time::display_duration;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The pause after an attempt, in which the members settle.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(5);
/// A member responds if it has answered within so many leases.
const LEASES_SILENT: u32 = 4;

/// The dependencies of this task.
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
        let mut since: BTreeMap<Pair, Instant> = BTreeMap::new();
        loop {
            group.env.sleep(LOOK_EVERY).await;
            let now = group.env.now();
            since = self
                .pairs()
                .into_iter()
                .map(|pair| (pair, since.get(&pair).copied().unwrap_or(now)))
                .collect();
            if since.is_empty() {
                continue;
            }

            let Some(patience) = group.options.layout().spare_after else { continue };
            for (pair, _) in since.iter().filter(|(_, since)| now >= **since + patience) {
                match self.exchange(*pair, patience).await {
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

    /// Returns the pairs of a silent voter and a learner that could replace it. There are none
    /// unless this node leads.
    fn pairs(&self) -> Vec<Pair> {
        let (group, store) =
            (&self.changes.forwarder.group, &self.changes.forwarder.readiness.store);
        if !group.is_leader() {
            return Vec::new();
        }
        let (machine, silence_max) = (store.machine(), group.timers().election_max * LEASES_SILENT);
        let metrics = group.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let silence = |id: &u64| {
            let answered = metrics.heartbeat.as_ref().and_then(|answers| *answers.get(id)?);
            answered.map(|at| at.elapsed())
        };
        let is_silent = |id: &u64| {
            *id != metrics.id && silence(id).unwrap_or(self.leadership.leading_for()) > silence_max
        };
        let responds = |id: &u64| silence(id).is_some_and(|silence| silence <= silence_max);
        let are_neighbours = |voter: &LogNode, learner: &LogNode| {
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
        pairs
            .filter(|pair| {
                nodes(pair).is_some_and(|(voter, learner)| are_neighbours(voter, learner))
            })
            .collect()
    }

    /// Returns whether it was attempted.
    async fn exchange(&self, (dead, spare): Pair, silence: Duration) -> Result<bool, CallError> {
        let Some(known) = self.changes.collect(None).await? else { return Ok(false) };
        let Some(change) = members::exchange(&known, dead, spare) else { return Ok(false) };
        let name = |id| known.membership.get_node(&id).expect("the plan has both").node.clone();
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
        if self.changes.write_members(&known, change, FormerVoters::Learn).await? {
            reached(Branch::VoterReplacedBySpare);
            tracing::warn!("spare {spare} votes in place of {dead}: {reason}");
        }
        Ok(true)
    }
}
