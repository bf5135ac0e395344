//! Watches the log nodes until they have reached a goal. In a healthy cluster that takes a round
//! trip.

use super::Voters;
use beam_remote::log::RemoteLog;
use beam_wire::env::Env;
use beam_wire::message::health::Pace;
use beam_wire::message::log::LogStatusReply;
use beam_wire::{CallError, Code, Name, Version};
use futures::future::join_all;
use std::time::Duration;
use tokio::time::Instant;

/// How long a node may take to answer, and to reach the goal: many round trips and syncs, or an
/// election.
pub const PATIENCE: Duration = Duration::from_secs(2);
/// The pause between two looks at a node that has not reached the goal.
pub const POLL_EVERY: Duration = Duration::from_millis(100);

/// The version that nodes must reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The newest version. This writes nothing, so it may be asked again and again.
    Newest,
    /// A new, empty entry. Only that shows a link or a disk that has stopped since the last write,
    /// so a node asks for it before it leaves.
    NewEntry,
}

impl Goal {
    /// Takes the version from the log.
    ///
    /// # Errors
    /// If no quorum confirms it in time.
    pub async fn take(self, env: &Env, log: &RemoteLog) -> Result<Version, CallError> {
        let deadline = env.now() + PATIENCE;
        let asking = match self {
            Goal::Newest => log.tail(true, deadline),
            Goal::NewEntry => log.commit_blank(deadline),
        };
        let timed_out = |_| CallError::elsewhere(Code::Deadline, "the log has no quorum");
        env.timeout_at(deadline, asking).await.map_err(timed_out)?
    }
}

/// What the log nodes report.
#[derive(Clone, Debug, Default)]
pub struct LogSurvey {
    /// The last status of each node that responds.
    pub statuses: Vec<LogStatusReply>,
    /// The members that respond, and have missed the goal.
    pub paces: Vec<(Name, Pace)>,
}

/// What a node reported at the first look and at the last.
struct Seen {
    first: LogStatusReply,
    last: LogStatusReply,
}

impl LogSurvey {
    /// Watches each log node until it has reached the goal, and the leader until all members have
    /// acknowledged it. Without a goal, it asks each node once. It takes up to [`PATIENCE`].
    pub async fn take(env: &Env, log: &RemoteLog, goal: Option<Version>) -> LogSurvey {
        LogSurvey::until(env, log, goal, env.now() + PATIENCE).await
    }

    /// Asks each log node once, and waits half as long. The leader's lags then decide alone.
    pub async fn glance(env: &Env, log: &RemoteLog) -> LogSurvey {
        LogSurvey::until(env, log, None, env.now() + PATIENCE / 2).await
    }

    async fn until(env: &Env, log: &RemoteLog, goal: Option<Version>, deadline: Instant) -> Self {
        let nodes = log.nodes();
        let watching = nodes.iter().map(|at| watch(env, log, &at.node, goal, deadline));
        let seen = Vec::from_iter(join_all(watching).await.into_iter().flatten());
        let paces = goal.map(|goal| member_paces(goal, &seen)).unwrap_or_default();
        LogSurvey { statuses: seen.into_iter().map(|seen| seen.last).collect(), paces }
    }

    /// Returns none if no log node has responded.
    pub fn voters(&self) -> Option<Voters<'_>> {
        Voters::of(&self.statuses, &self.paces)
    }
}

/// Returns none if the node does not respond.
async fn watch(
    env: &Env,
    log: &RemoteLog,
    node: &Name,
    goal: Option<Version>,
    deadline: Instant,
) -> Option<Seen> {
    let is_done = |LogStatusReply { info, .. }: &LogStatusReply| {
        let Some(goal) = goal.filter(|goal| info.epoch == Some(goal.epoch)) else { return true };
        let all_have_it = info.members.iter().all(|member| member.matched >= Some(goal.index));
        info.last >= Some(goal.index) && (!info.leads() || all_have_it)
    };
    let ask = async || env.timeout_at(deadline, log.status(node, deadline)).await.ok()?.ok();

    let first = ask().await?;
    let mut last = first.clone();
    while !is_done(&last) && env.now() + POLL_EVERY < deadline {
        env.sleep(POLL_EVERY).await;
        last = ask().await.unwrap_or(last);
    }
    Some(Seen { first, last })
}

/// The members that respond, and have not reached the goal or have no connection to the leader.
fn member_paces(goal: Version, log: &[Seen]) -> Vec<(Name, Pace)> {
    let leaders = log
        .iter()
        .filter(|seen| seen.last.info.leads() && seen.last.info.epoch == Some(goal.epoch));
    let Some(leader) = leaders.max_by_key(|seen| seen.last.info.term) else { return Vec::new() };
    // Only the leader knows what a member has on disk, and only the member whether it still has
    // that.
    let held = |leader: &LogStatusReply, own: &LogStatusReply| {
        let member =
            leader.info.members.iter().find(|member| member.raft_id == own.info.raft_id)?;
        Some(member.matched.min(own.info.last))
    };
    let followers = log.iter().filter(|seen| seen.last.info.node != leader.last.info.node);
    let pace = |seen: &Seen| {
        let node = seen.last.info.node.clone();
        let (before, now) =
            (held(&leader.first, &seen.first).flatten(), held(&leader.last, &seen.last)?);
        let entries = goal.index.next().0.saturating_sub(now.map_or(0, |index| index.next().0));
        let is_connected = leader.last.round_trips.iter().any(|to| to.node == node);
        match entries {
            0 if is_connected => None,
            1.. if now > before => Some((node, Pace::Behind { entries })),
            _ => Some((node, Pace::Stalled { entries })),
        }
    };
    followers.filter_map(pace).collect()
}
