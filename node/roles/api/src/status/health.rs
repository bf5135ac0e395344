//! Finds the nodes that answer and yet do not follow the log, by the rule of
//! [`redundancy`](beam_control::redundancy).

use super::Status;
use beam_control::redundancy::{Goal, LogSurvey, PATIENCE, POLL_EVERY, view_pace, view_version};
use beam_wire::message::Call;
use beam_wire::message::api::NodeStatus;
use beam_wire::message::health::{ApiHealthReply, Pace};
use beam_wire::message::metrics::NodeMetrics;
use beam_wire::message::view::{ViewProblem, ViewProblems, ViewStatusReply};
use beam_wire::quic::{Lane, NodeAddress};
use beam_wire::{CallError, Name, Role, Version};
use futures::future::{join, join_all, join3};
use std::sync::Arc;
use tokio::time::Instant;

type Views = Vec<(Name, Arc<ViewStatusReply>)>;

impl Status {
    /// Reports which log nodes and views keep up with the log, which api nodes respond, and the
    /// problems of the views. Takes up to twice [`PATIENCE`].
    pub(crate) async fn health(&self) -> ApiHealthReply {
        let deadline = self.env.now() + PATIENCE;
        // The views are sampled before the goal is taken, so that a view that follows this log
        // cannot be beyond the goal.
        let views_before = self.answering_views();
        let watching = async {
            let goal = Goal::Newest.take(&self.env, &self.log).await.ok();
            let deadline = self.env.now() + PATIENCE;
            let log = LogSurvey::take(&self.env, &self.log, goal);
            let (log, views) = join(log, self.watch_views(goal, deadline)).await;
            (goal, log, views)
        };
        let ((goal, log, views), api, problems) =
            join3(watching, self.api_nodes(deadline), self.view_problems(deadline)).await;
        let views = goal.map(|goal| view_paces(goal, &views_before, &views)).unwrap_or_default();
        ApiHealthReply { log: log.statuses, api, members: log.paces, views, problems }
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
            self.env.sleep(POLL_EVERY).await;
        }
    }

    fn answering_views(&self) -> Views {
        let reported =
            self.views.all().into_iter().filter_map(|(at, status)| Some((at.node, status.ok()?)));
        reported.filter(|(_, view)| view.state.answers()).collect()
    }

    async fn api_nodes(&self, deadline: Instant) -> Vec<NodeStatus<()>> {
        let asked = self.directory.nodes_everywhere(Role::Api).into_iter().map(|at| async move {
            let answer = self.ask_node(&at, &NodeMetrics, deadline).await;
            let status = answer.map(drop).map_err(Into::into);
            NodeStatus { node: at.node, datacenter: at.datacenter, status }
        });
        join_all(asked).await
    }

    async fn view_problems(&self, deadline: Instant) -> Vec<(Name, ViewProblem)> {
        let asked = self.directory.nodes_everywhere(Role::View).into_iter().map(|at| async move {
            // The status of the api node reports the views that do not respond.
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

/// The views that were beyond the goal before it was taken, or have not reached it.
fn view_paces(goal: Version, before: &Views, after: &Views) -> Vec<(Name, Pace)> {
    let pace = |(node, now): &(Name, Arc<ViewStatusReply>)| {
        let (_, before) =
            before.iter().find(|(other, view)| other == node && view.serves == now.serves)?;
        let pace = match view_version(before) > (Some(goal.epoch), goal.index) {
            true => Pace::Ahead,
            false => view_pace(goal, before, now, PATIENCE)?,
        };
        Some((node.clone(), pace))
    };
    after.iter().filter_map(pace).collect()
}

fn has_reached(view: &ViewStatusReply, goal: Version) -> bool {
    view_version(view) >= (Some(goal.epoch), goal.index)
}
