//! Whether a node has caught up with the log, so that a rolling restart may stop the next one.
//!
//! The node asks the log for its latest version, and is ready if all its roles reach that version
//! within [`CATCH_UP_WITHIN`]. From then on it asks no other node: it stays ready until one of its
//! own roles is out of service. So a loss of the quorum or a burst of writes does not take all
//! views and api nodes out of a load balancer at once.
//!
//! Nothing in a node waits for readiness. Log nodes form their first log, and views copy their
//! data, while they are not ready.

use super::roles::{Roles, Running};
use beam_control::telemetry::vitals::UNSAVED_MAX;
use beam_remote::log::RemoteLog;
use beam_wire::env::{Env, Watched};
use beam_wire::message::log::LogInfoReply;
use beam_wire::message::view::{ViewInstancesReply, ViewState};
use beam_wire::topology::LiveTopology;
use beam_wire::topology::Node;
use beam_wire::{Epoch, LogIndex, Name, Role, Version};
use futures::future::OptionFuture;
use std::sync::Arc;
use std::time::Duration;

/// How far a node may be behind when it becomes ready. Under steady writes, it is never at the very
/// end of the log.
const CATCH_UP_WITHIN: Duration = Duration::from_secs(2);

/// How long the log may take to return its latest version.
const TAIL_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause between two looks at the roles.
const POLL_EVERY: Duration = Duration::from_millis(250);

/// Why a node is not ready.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReady {
    /// The node's roles do not run yet.
    #[error("the node is starting")]
    Starting,
    /// The node was told to stop or to restart.
    #[error("the node is stopping")]
    Stopping,
    /// The node is restoring its data from a backup.
    #[error("the node is restoring a backup")]
    Restoring,
    /// The log is not initialized or has no quorum, or the node does not reach it.
    #[error("the latest version of the log cannot be read: {0}")]
    NoLog(String),
    /// The disk of the log has failed, or an election is under way.
    #[error("the log node is out of service, or knows no leader")]
    NoLeader,
    /// The node would not count for a quorum if another log node stopped.
    #[error("the log node is not a voter yet: see `beam log members`")]
    NoVoter,
    /// The node is in a read region, and does not receive the log.
    #[error("the log node is not a member yet: see `beam log members`")]
    NoMember,
    /// The node's view is copying data, is damaged, or cannot apply the log.
    #[error("the view is not serving: see `beam status`")]
    NotServing,
    /// The node's view answers from memory, and a restart would lose what it has applied.
    #[error("the disk of the view hangs: see `beam status`")]
    Unsaved,
    /// A role lacks entries of the log.
    #[error("the {role} is catching up: it is at entry {at} of {goal}")]
    Behind {
        /// The role.
        role: Role,
        /// The last entry that it has.
        at: u64,
        /// The last entry of the log.
        goal: u64,
    },
}

/// Reports without waiting whether a node is ready.
pub type Readiness = Arc<dyn Fn() -> Result<(), NotReady> + Send + Sync>;

/// Keeps the readiness of a node up to date.
pub(super) struct Monitor {
    pub env: Env,
    pub node: Name,
    pub roles: Arc<Roles>,
    pub topology: LiveTopology,
    pub log: RemoteLog,
    pub state: Arc<Watched<Result<(), NotReady>>>,
}

impl Monitor {
    /// Never returns.
    pub async fn run(self) {
        loop {
            match self.log.tail(true, self.env.now() + TAIL_TIMEOUT).await {
                Ok(goal) => self.follow(goal).await,
                Err(error) => self.set(Err(self.without_log(error.message))),
            }
            self.env.sleep(POLL_EVERY).await;
        }
    }

    /// Returns when the goal is outdated before it was reached, or when the node is no longer
    /// ready.
    async fn follow(&self, goal: Version) {
        let outdated = self.env.now() + CATCH_UP_WITHIN;
        loop {
            let state = self.check(goal).await;
            let is_ready = state.is_ok();
            self.set(state);
            self.env.sleep(POLL_EVERY).await;
            if !is_ready && self.env.now() >= outdated {
                return;
            }
        }
    }

    async fn check(&self, goal: Version) -> Result<(), NotReady> {
        let Running { log, log_outage, standby, restore, view, api, .. } =
            self.roles.running().clone();
        if restore.is_some() {
            return Err(NotReady::Restoring);
        }
        if log_outage.is_some() {
            return Err(NotReady::NoLeader);
        }
        let topology = self.topology.get();
        let is_running = |role: &Role| match role {
            Role::Log => log.is_some() || standby.is_some(),
            Role::View => view.is_some(),
            Role::Api => api.is_some(),
        };
        if !topology.node(&self.node).is_some_and(|node| node.roles.iter().all(is_running)) {
            return Err(NotReady::Starting);
        }

        if let Some(log) = log {
            let has_spares = |own: &Node| topology.log_spares_in(&own.datacenter) > 0;
            let may_learn = topology.is_in_read_region(&self.node)
                || topology.node(&self.node).is_some_and(has_spares);
            check_log(&log.status().await.info, may_learn, goal)?;
        }
        match view {
            Some(view) if view.vitals().saving_for(self.env.now()) >= UNSAVED_MAX => {
                Err(NotReady::Unsaved)
            }
            Some(view) if !view.is_free() => check_views(&view.reply(false).await, goal),
            _ => Ok(()),
        }
    }

    /// The node's own reason is more useful than the error of the call, if it has one.
    fn without_log(&self, error: String) -> NotReady {
        let running = self.roles.running();
        if running.restore.is_some() {
            return NotReady::Restoring;
        }
        NotReady::NoLog(running.log.as_ref().and_then(|log| log.blocker()).unwrap_or(error))
    }

    fn set(&self, new: Result<(), NotReady>) {
        self.state.update(|state| *state = new);
    }
}

/// Keeps up to date why the node must be restarted. Never returns.
pub(super) async fn watch_liveness(
    env: Env,
    roles: Arc<Roles>,
    needs_restart: Arc<Watched<Option<String>>>,
) {
    loop {
        let view = roles.running().view.clone();
        let why =
            OptionFuture::from(view.as_ref().map(|view| view.needs_restart())).await.flatten();
        if let Some(why) = why.as_ref().filter(|_| needs_restart.read(Option::is_none)) {
            tracing::error!("this node fails its liveness check, so that it is restarted: {why}");
        }
        needs_restart.update(|known| *known = why);
        env.sleep(POLL_EVERY * 4).await;
    }
}

fn check_log(info: &LogInfoReply, may_learn: bool, goal: Version) -> Result<(), NotReady> {
    // A node that has lost its disk is still listed by its name, under its former id.
    let member = info.members.iter().find(|member| member.raft_id == info.raft_id);
    if may_learn && member.is_none() {
        return Err(NotReady::NoMember);
    }
    let awaits_vote =
        !may_learn || info.members.iter().any(|member| member.voter && member.node == info.node);
    if awaits_vote && !member.is_some_and(|member| member.voter) {
        return Err(NotReady::NoVoter);
    }
    if info.leader.is_none() {
        return Err(NotReady::NoLeader);
    }
    check_version(Role::Log, (info.epoch, info.committed.unwrap_or_default()), goal)
}

/// One view is enough: during a repartitioning, the old one serves while the new one copies.
fn check_views(views: &ViewInstancesReply, goal: Version) -> Result<(), NotReady> {
    let serving = views
        .instances
        .iter()
        .map(|view| &view.status)
        .filter(|status| status.state == ViewState::Serving);
    let newest =
        serving.map(|status| (status.epoch, status.applied)).max().ok_or(NotReady::NotServing)?;
    check_version(Role::View, newest, goal)
}

fn check_version(
    role: Role,
    (epoch, index): (Option<Epoch>, LogIndex),
    goal: Version,
) -> Result<(), NotReady> {
    match (epoch, index) >= (Some(goal.epoch), goal.index) {
        true => Ok(()),
        false => Err(NotReady::Behind { role, at: index.0, goal: goal.index.0 }),
    }
}
