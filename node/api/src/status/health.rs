//! Finds the nodes that answer and yet do not follow the log.
//!
//! One look cannot tell them from the others: under load every node is a little behind, and in a
//! quiet cluster a node that is stuck may lack a single entry. So this takes the newest version of
//! the log as a goal, and watches the nodes until they have reached it. In a healthy cluster that
//! takes a round trip.

use super::Status;
use beam_wire::message::Call;
use beam_wire::message::api::NodeStatus;
use beam_wire::message::health::{ApiHealthReply, Pace};
use beam_wire::message::log::{LogStatus, LogStatusReply};
use beam_wire::message::metrics::NodeMetrics;
use beam_wire::message::view::{ViewProblem, ViewProblems, ViewStatusReply};
use beam_wire::quic::{Lane, NodeAddress};
use beam_wire::{CallError, Code, Epoch, LogIndex, Name, Role, Version};
use futures::future::{join, join_all, join3};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a node may take to answer, and to reach the goal: many round trips and syncs, or an
/// election.
const PATIENCE: Duration = Duration::from_secs(2);
/// The pause between two looks at a node that has not reached the goal.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// What a node reported at the first look and at the last.
struct Seen<T> {
    first: T,
    last: T,
}

type Views = Vec<(Name, Arc<ViewStatusReply>)>;

impl Status {
    /// See the top of this file. It takes up to twice [`PATIENCE`].
    pub(crate) async fn health(&self) -> ApiHealthReply {
        let deadline = self.env.now() + PATIENCE;
        // Before the goal is taken, so that a view that follows this log cannot be beyond it.
        let views_before = self.answering_views();
        let watching = async {
            let goal = self
                .env
                .timeout_at(deadline, self.log.tail(true, deadline))
                .await
                .ok()
                .and_then(Result::ok);
            let deadline = self.env.now() + PATIENCE;
            let (log, views) =
                join(self.watch_log(goal, deadline), self.watch_views(goal, deadline)).await;
            (goal, log, views)
        };
        let ((goal, log, views), api, problems) =
            join3(watching, self.api_nodes(deadline), self.view_problems(deadline)).await;
        let members = goal.map(|goal| member_paces(goal, &log)).unwrap_or_default();
        let views = goal.map(|goal| view_paces(goal, &views_before, &views)).unwrap_or_default();
        ApiHealthReply {
            log: log.into_iter().map(|seen| seen.last).collect(),
            api,
            members,
            views,
            problems,
        }
    }

    /// Watches each log node until it has reached the goal, and the leader until all members have
    /// acknowledged it.
    async fn watch_log(
        &self,
        goal: Option<Version>,
        deadline: Instant,
    ) -> Vec<Seen<LogStatusReply>> {
        let is_done = move |status: &LogStatusReply| {
            let info = &status.info;
            let Some(goal) = goal.filter(|goal| info.epoch == Some(goal.epoch)) else {
                return true;
            };
            let all_have_it = info.members.iter().all(|member| member.matched >= Some(goal.index));
            info.last >= Some(goal.index) && (!leads(status) || all_have_it)
        };
        let watching =
            self.directory.nodes_everywhere(Role::Log).into_iter().map(|at| async move {
                // The status of the api node reports those that do not respond.
                let first = self.ask_node(&at, &LogStatus, deadline).await.ok()?;
                let mut last = first.clone();
                while !is_done(&last) && self.env.now() + LOOK_EVERY < deadline {
                    self.env.sleep(LOOK_EVERY).await;
                    last = self.ask_node(&at, &LogStatus, deadline).await.unwrap_or(last);
                }
                Some(Seen { first, last })
            });
        join_all(watching).await.into_iter().flatten().collect()
    }

    /// What the views report once all have reached the goal, or at the deadline.
    async fn watch_views(&self, goal: Option<Version>, deadline: Instant) -> Views {
        loop {
            let views = self.answering_views();
            let is_done =
                goal.is_none_or(|goal| views.iter().all(|(_, view)| has_reached(view, goal)));
            if is_done || self.env.now() >= deadline {
                return views;
            }
            self.env.sleep(LOOK_EVERY).await;
        }
    }

    fn answering_views(&self) -> Views {
        let reported =
            self.views.all().into_iter().filter_map(|(at, status)| Some((at.node, status.ok()?)));
        reported.filter(|(_, view)| view.state.answers()).collect()
    }

    async fn api_nodes(&self, deadline: Instant) -> Vec<NodeStatus<()>> {
        let asked = self.directory.nodes_everywhere(Role::Api).into_iter().map(|at| async move {
            let status = match self.ask_node(&at, &NodeMetrics, deadline).await {
                Err(error) if error.code != Code::UnknownKind => Err(error.to_string()),
                // The first release has no metrics.
                _ => Ok(()),
            };
            NodeStatus { node: at.node, datacenter: at.datacenter, status }
        });
        join_all(asked).await
    }

    async fn view_problems(&self, deadline: Instant) -> Vec<(Name, ViewProblem)> {
        let asked = self.directory.nodes_everywhere(Role::View).into_iter().map(|at| async move {
            // The node is of an older release, or the status of the api node reports that it does
            // not respond.
            let problems =
                self.ask_node(&at, &ViewProblems, deadline).await.unwrap_or_default().problems;
            problems.into_iter().map(|(_, problem)| (at.node.clone(), problem)).collect::<Vec<_>>()
        });
        join_all(asked).await.concat()
    }

    async fn ask_node<C: Call>(
        &self,
        at: &NodeAddress,
        call: &C,
        deadline: Instant,
    ) -> Result<C::Reply, CallError> {
        let asking =
            async { self.peers.peer(&at.target(), Lane::Calls).await?.ask(call, deadline).await };
        self.within(deadline, asking).await
    }
}

fn leads(status: &LogStatusReply) -> bool {
    status.info.leader.as_ref() == Some(&status.info.node)
}

/// The members that respond, and have not reached the goal or have no connection to the leader.
fn member_paces(goal: Version, log: &[Seen<LogStatusReply>]) -> Vec<(Name, Pace)> {
    let leaders =
        log.iter().filter(|seen| leads(&seen.last) && seen.last.info.epoch == Some(goal.epoch));
    let Some(leader) = leaders.max_by_key(|seen| seen.last.info.term) else { return Vec::new() };
    // Only the leader knows what a member has on disk, and only the member whether it still has
    // that.
    let held = |leader: &LogStatusReply, own: &LogStatusReply| {
        let member =
            leader.info.members.iter().find(|member| member.raft_id == own.info.raft_id)?;
        Some(member.matched.min(own.info.last))
    };
    let followers = log.iter().filter(|seen| seen.last.info.node != leader.last.info.node);
    let pace = |seen: &Seen<LogStatusReply>| {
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

/// The views that were beyond the goal before it was taken, or have not reached it.
fn view_paces(goal: Version, before: &Views, after: &Views) -> Vec<(Name, Pace)> {
    let pace = |(node, now): &(Name, Arc<ViewStatusReply>)| {
        let (_, before) =
            before.iter().find(|(other, view)| other == node && view.serves == now.serves)?;
        let entries = goal.index.0.saturating_sub(now.applied.0);
        let pace = if version(before) > (Some(goal.epoch), goal.index) {
            Pace::Ahead
        } else if has_reached(now, goal) {
            return None;
        } else if version(now) == version(before) {
            Pace::Stalled { entries }
        } else {
            Pace::Behind { entries }
        };
        Some((node.clone(), pace))
    };
    after.iter().filter_map(pace).collect()
}

fn version(view: &ViewStatusReply) -> (Option<Epoch>, LogIndex) {
    (view.epoch, view.applied)
}

fn has_reached(view: &ViewStatusReply, goal: Version) -> bool {
    version(view) >= (Some(goal.epoch), goal.index)
}
