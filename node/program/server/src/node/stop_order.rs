//! A node that is told to stop can wait for its turn: until the others keep the quorum and its
//! partitions without it.
//!
//! The others are judged by [one rule](beam_control::redundancy), and by what they do now.
//!
//! No node hands out turns. A node first says that it leaves, then asks the others, and counts only
//! those that do not say so. Of two that do this at once, at least one therefore sees the other. It
//! takes its word back, and tries again after a random time.

use super::config::ConfigChecks;
use super::readiness::Readiness;
use super::roles::{Roles, Running};
use beam_control::redundancy::{self, Duties, Goal, LogSurvey, PATIENCE, Staying, view_version};
use beam_control::repartition::{NodeReport, Nodes};
use beam_remote::log::RemoteLog;
use beam_view::ViewRole;
use beam_wire::env::Env;
use beam_wire::message::turn::{NodeTurn, Standing};
use beam_wire::quic::Lane;
use beam_wire::topology::LiveTopology;
use beam_wire::{Name, Version};
use futures::future::{join, join_all};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const POLL_EVERY: Duration = Duration::from_millis(250);
/// The time limit of a question to another node.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// The longest pause between two attempts.
const PAUSE_MAX_MS: usize = 1500;
/// A node that has not been ready for this long is of no use to the others, and its restart may be
/// the repair. An election is shorter.
const USELESS_AFTER: Duration = Duration::from_secs(30);

/// What decides the answer of a node to [`NodeTurn`].
#[derive(Clone, Copy, Default)]
pub struct Turn {
    /// The node has been ready for long enough that the others have its address.
    has_settled: bool,
    unready_since: Option<Instant>,
    is_leaving: bool,
    /// The node waits in a terminating pod, whose mounted files get no updates.
    pub has_frozen_files: bool,
}

impl Turn {
    pub fn is_reliable(self) -> bool {
        self.has_settled && !self.is_leaving
    }
}

/// Keeps the turn of a node in line with its readiness. Never returns.
pub(super) async fn follow_readiness(
    env: Env,
    roles: Arc<Roles>,
    readiness: Readiness,
    settle: Duration,
) {
    let mut ready_since = None;
    loop {
        let (now, is_ready) = (env.now(), readiness().is_ok());
        ready_since = is_ready.then(|| ready_since.unwrap_or(now));
        roles.turn.update(|turn| {
            turn.has_settled = ready_since.is_some_and(|since| now - since >= settle);
            turn.unready_since = (!is_ready).then(|| turn.unready_since.unwrap_or(now));
        });
        env.sleep(POLL_EVERY).await;
    }
}

/// A node that wants to stop.
pub(super) struct Leaver<'a> {
    pub env: &'a Env,
    pub name: &'a Name,
    pub roles: &'a Roles,
    pub log: &'a RemoteLog,
    pub topology: &'a LiveTopology,
}

impl Leaver<'_> {
    /// Returns when it is the turn of this node. From then on, no other node relies on it.
    pub async fn wait(&self) {
        let mut reported = None;
        while let Some(obstacle) = self.claim().await {
            if reported.as_ref() != Some(&obstacle) {
                tracing::warn!("this node waits for its turn to stop, because {obstacle}");
                reported = Some(obstacle);
            }
            self.env
                .sleep(
                    POLL_EVERY + Duration::from_millis(self.env.random_below(PAUSE_MAX_MS) as u64),
                )
                .await;
        }
    }

    /// Takes the turn, or returns why the node cannot have it.
    async fn claim(&self) -> Option<String> {
        // A claim that is bound to fail would only keep others from their turn.
        let mut obstacle = self.obstacle(Goal::Newest).await;
        if obstacle.is_none() {
            self.announce(true);
            obstacle = self.obstacle(Goal::NewEntry).await;
        }
        self.announce(obstacle.is_none());
        obstacle
    }

    fn announce(&self, is_leaving: bool) {
        self.roles.turn.update(|turn| turn.is_leaving = is_leaving);
        if let Some(log) = &self.roles.running().log {
            log.set_stopping(is_leaving);
        }
    }

    async fn obstacle(&self, goal: Goal) -> Option<String> {
        let topology = self.topology.get();
        let own = topology.node(self.name)?;
        let unready_since = self.roles.turn.read(|turn| turn.unready_since);
        if unready_since.is_some_and(|since| self.env.now() - since >= USELESS_AFTER) {
            tracing::warn!("this node needs no turn to stop, because it is not ready");
            return None;
        }
        let Ok(duties) = self.env.timeout(USELESS_AFTER, self.duties()).await else {
            tracing::warn!("this node needs no turn to stop, because its log hangs");
            return None;
        };

        let network = self.roles.running().config.clone()?;
        let deputies = duties.deputies(own, &topology);
        if deputies.is_empty() {
            return None;
        }
        let newest = goal.take(self.env, self.log).await.ok();
        let of_log = async {
            match duties.needs_quorum() {
                true => LogSurvey::take(self.env, self.log, newest).await,
                false => LogSurvey::default(),
            }
        };
        let (of_log, staying) = join(of_log, self.staying(&network, deputies, newest)).await;
        // Only a leader knows what the others have on their disks.
        let has_leader = of_log.voters().is_some_and(|voters| voters.leader().is_some());
        let is_unconfirmed = duties.needs_quorum() && !(newest.is_some() && has_leader);
        let obstacle = duties.obstacle(own, &topology, of_log.voters(), &staying);
        obstacle.or(is_unconfirmed.then(|| "the log has no quorum now".into()))
    }

    /// The deputies that stay, each with the ranges of its views that count.
    async fn staying(
        &self,
        network: &ConfigChecks,
        deputies: BTreeSet<Name>,
        newest: Option<Version>,
    ) -> Staying {
        let view = self.roles.running().view.clone();
        let goal = match view {
            Some(view) => self.own_version(&view, newest).await,
            None => None,
        };
        let nodes = Nodes {
            env: self.env.clone(),
            peers: network.peers.clone(),
            directory: network.directory.clone(),
        };
        let asked = deputies.into_iter().map(|node| async {
            let standing =
                self.env.timeout(ANSWER_WITHIN, self.ask(network, &node)).await.ok()??;
            let Standing::Stays(serves) = standing else { return None };
            let counting = match goal {
                Some(goal) if !serves.is_empty() => {
                    let report = nodes.paces_of(&node, goal).await;
                    report.iter().flat_map(NodeReport::counting).flatten().cloned().collect()
                }
                _ => serves,
            };
            Some((node, counting))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// What the views of this node have applied, once they have had the time to reach the newest
    /// version. A replica that gets as far is as good as they are, also while the log has no
    /// quorum.
    async fn own_version(&self, view: &ViewRole, newest: Option<Version>) -> Option<Version> {
        let deadline = self.env.now() + PATIENCE;
        loop {
            let reply = view.reply(false).await;
            let (epoch, index) =
                reply.instances.iter().map(|own| view_version(&own.status)).max()?;
            let applied = Version { epoch: epoch?, index };
            if Some(applied) >= newest || self.env.now() >= deadline {
                return Some(applied);
            }
            self.env.sleep(redundancy::POLL_EVERY).await;
        }
    }

    async fn duties(&self) -> Duties {
        let Running { log, view, .. } = self.roles.running().clone();
        let mut duties = Duties {
            serves: view.map(|view| view.serves()).unwrap_or_default(),
            ..Duties::default()
        };
        if let Some(log) = log {
            let info = log.status().await.info;
            let voters = info.members.iter().filter(|member| member.voter);
            if voters.clone().any(|voter| voter.raft_id == info.raft_id) {
                duties.voters = voters.map(|voter| voter.node.clone()).collect();
            }
        }
        duties
    }

    /// Asks a node for its standing. Returns none if the node does not respond.
    async fn ask(&self, network: &ConfigChecks, node: &Name) -> Option<Standing> {
        let peer =
            network.peers.peer(&network.directory.find(node)?.target(), Lane::Calls).await.ok()?;
        peer.ask(&NodeTurn, self.env.now() + ANSWER_WITHIN).await.ok()
    }
}
