//! A node that is told to stop can wait for its turn: until the others keep the quorum and its
//! partitions without it.
//!
//! No node hands out turns. A node first says that it leaves, then asks the others, and counts only
//! those that do not say so. Of two that do this at once, at least one therefore sees the other. It
//! takes its word back, and tries again after a random time.

use super::config::ConfigChecks;
use super::readiness::Readiness;
use super::roles::{Roles, Running};
use beam_control::turns::{Duties, Staying};
use beam_wire::env::Env;
use beam_wire::message::turn::{NodeTurn, Standing};
use beam_wire::quic::Lane;
use beam_wire::topology::LiveTopology;
use beam_wire::{Code, Name};
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const LOOK_EVERY: Duration = Duration::from_millis(250);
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
        env.sleep(LOOK_EVERY).await;
    }
}

/// A node that wants to stop.
pub(super) struct Leaver<'a> {
    pub env: &'a Env,
    pub name: &'a Name,
    pub roles: &'a Roles,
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
                    LOOK_EVERY + Duration::from_millis(self.env.random_below(PAUSE_MAX_MS) as u64),
                )
                .await;
        }
    }

    /// Takes the turn, or returns why the node cannot have it.
    async fn claim(&self) -> Option<String> {
        // A claim that is bound to fail would only keep others from their turn.
        let mut obstacle = self.obstacle().await;
        if obstacle.is_none() {
            self.roles.turn.update(|turn| turn.is_leaving = true);
            obstacle = self.obstacle().await;
        }
        self.roles.turn.update(|turn| turn.is_leaving = obstacle.is_none());
        obstacle
    }

    async fn obstacle(&self) -> Option<String> {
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
        let asked = duties.deputies(own, &topology).into_iter().map(async |node| {
            let standing =
                self.env.timeout(ANSWER_WITHIN, self.ask(&network, &node)).await.ok()??;
            let Standing::Stays(serves) = standing else { return None };
            Some((node, serves))
        });
        let staying = Staying::from_iter(join_all(asked).await.into_iter().flatten());
        duties.obstacle(own, &topology, &staying)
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
        match peer.ask(&NodeTurn, self.env.now() + ANSWER_WITHIN).await {
            // A node of an earlier release takes no turns.
            Err(error) if error.code == Code::UnknownKind => {
                Some(Standing::Stays(peer.info().hello.serves.clone()))
            }
            standing => standing.ok(),
        }
    }
}
