//! Carries out a plan: asks the nodes, decides the next step, gives orders.

use super::conflict::ConflictDetector;
use super::plan::{Layout, WantedRanges};
use super::progress::{Progress, RepartitionStep, Waiting, next};
use super::report::NodeReport;
use crate::coverage::Newest;
use crate::redundancy::{PATIENCE, POLL_EVERY};
use crate::verify::verify;
use beam_remote::view::RemoteViews;
use beam_wire::env::Env;
use beam_wire::message::Call;
use beam_wire::message::view::{Served, ViewDrop, ViewHold, ViewInstances, ViewInstancesReply};
use beam_wire::quic::{Directory, Lane, NodeAddress, Peers};
use beam_wire::{CallError, Code, Complaint, Name, Role, Version};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How long a node may take to respond.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the comparison of all views may take.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two checks of all nodes.
const INTERVAL: Duration = Duration::from_millis(500);

/// The nodes that hold views, as an operator reaches them.
#[derive(Clone)]
pub struct Nodes {
    /// Clock.
    pub env: Env,
    /// Connections.
    pub peers: Peers,
    /// The nodes that DNS names.
    pub directory: Directory,
}

impl Nodes {
    /// Asks every view node that DNS names for its views.
    pub async fn survey(&self) -> Vec<NodeReport> {
        let deadline = self.env.now() + NODE_TIMEOUT;
        let addresses = self.directory.nodes_everywhere(Role::View);
        let mut reports = join_all(addresses.iter().map(|at| self.report(at, deadline))).await;
        reports.sort_by(|a, b| (&a.datacenter, &a.node).cmp(&(&b.datacenter, &b.node)));
        reports
    }

    /// As [`Nodes::survey`], and watches the views that serve until they have reached the newest
    /// version that any of them knows.
    pub async fn survey_paces(&self) -> Vec<NodeReport> {
        let reports = self.survey().await;
        match Newest::of(reports.iter().flat_map(NodeReport::statuses)).version() {
            Some(goal) => join_all(reports.into_iter().map(|first| self.watch(first, goal))).await,
            None => reports,
        }
    }

    /// Asks one node for its views, and watches those that serve until they have reached a goal.
    /// Returns none if its address is unknown.
    pub async fn paces_of(&self, node: &Name, goal: Version) -> Option<NodeReport> {
        let first = self.report(&self.directory.find(node)?, self.env.now() + PATIENCE).await;
        Some(self.watch(first, goal).await)
    }

    async fn watch(&self, first: NodeReport, goal: Version) -> NodeReport {
        let Some(address) = self.directory.find(&first.node) else { return first };
        let began = self.env.now();
        let mut last = first.clone();
        loop {
            last.paces = last.paces_since(&first, goal, self.env.now() - began);
            if last.paces.is_empty() || self.env.now() >= began + PATIENCE {
                return last;
            }
            self.env.sleep(POLL_EVERY).await;
            last = self.report(&address, self.env.now() + PATIENCE).await;
        }
    }

    async fn report(&self, address: &NodeAddress, deadline: Instant) -> NodeReport {
        let views = self.ask(address, ViewInstances { watch: false }, deadline).await;
        let NodeAddress { node, datacenter, .. } = address.clone();
        let topology = self.directory.topology();
        let is_in_read_region =
            topology.is_some_and(|topology| topology.get().read_regions.contains(&datacenter));
        NodeReport {
            node,
            datacenter,
            is_in_read_region,
            views: views.map_err(Complaint::from),
            paces: BTreeMap::new(),
        }
    }

    /// Repeats the next step until all nodes hold what the plan says. Calls `report` whenever the
    /// progress changes. Fails with [`Code::Deadline`] if nothing changes for `stall_timeout`, and
    /// with [`Code::Conflict`] if another repartitioning is running.
    pub async fn carry_out(
        &self,
        layout: Layout,
        targets: &[WantedRanges],
        stall_timeout: Duration,
        mut report: impl FnMut(&Progress),
    ) -> Result<(), CallError> {
        let mut reported = None;
        let mut give_up = self.env.now() + stall_timeout;
        let mut conflicts = ConflictDetector::new(layout, targets);
        let mut is_verified = false;
        loop {
            let nodes = self.survey_paces().await;
            if let Some(conflict) = conflicts.check(targets, &nodes) {
                let message = format!(
                    "stopped: another repartitioning is running: {conflict}. Decide on one number \
                     of partitions and run that command again: it continues from the current state"
                );
                return Err(CallError::never(Code::Conflict, message));
            }
            let (step, mut progress) = next(layout, targets, &nodes);
            let refused = match step {
                RepartitionStep::Done => {
                    report(&progress);
                    return Ok(());
                }
                RepartitionStep::Wait => Vec::new(),
                RepartitionStep::Hold(orders) => {
                    self.order(orders, |serves| ViewHold { serves }).await?
                }
                RepartitionStep::Drop(orders) if is_verified => {
                    self.order(orders, |serves| ViewDrop { serves }).await?
                }
                // That takes a while: check all nodes again before anything is deleted.
                RepartitionStep::Drop(_) => {
                    self.verify(targets).await?;
                    is_verified = true;
                    Vec::new()
                }
            };
            progress.waiting.extend(refused);
            if reported.as_ref() != Some(&progress) {
                report(&progress);
                reported = Some(progress);
                give_up = self.env.now() + stall_timeout;
            } else if self.env.now() >= give_up {
                let waiting: Vec<String> =
                    progress.waiting.iter().map(Waiting::to_string).collect();
                let (seconds, waiting) = (stall_timeout.as_secs(), waiting.join("; "));
                let message = format!(
                    "no progress for {seconds} s ({waiting}): run the command again to continue"
                );
                return Err(CallError::later(Code::Deadline, 1000, message));
            }
            self.env.sleep(INTERVAL).await;
        }
    }

    /// Compares all views before the first old one is deleted: a new view may have copied
    /// undetected damage, and the old one may hold the only intact data. Views that do not respond
    /// compare themselves when they serve.
    async fn verify(&self, targets: &[WantedRanges]) -> Result<(), CallError> {
        let Some(near) = targets.first().map(|target| target.datacenter.clone()) else {
            return Ok(());
        };
        let views = RemoteViews::start(&self.env, self.peers.clone(), self.directory.clone(), near);
        let report = verify(&self.env, &views, false, self.env.now() + VERIFY_TIMEOUT).await;
        match report.findings.first() {
            None => Ok(()),
            Some(finding) => {
                let message = format!(
                    "no view was deleted, because the views differ: {finding}. Run `beam verify \
                     --scan`: damaged views rebuild themselves. Then run this command again: it \
                     continues from the current state"
                );
                Err(CallError::later(Code::Storage, 60_000, message))
            }
        }
    }

    /// Sends orders to all nodes at once. Returns those that were refused for now: they are
    /// repeated.
    async fn order<C: Call<Reply = ViewInstancesReply>>(
        &self,
        orders: Vec<(Name, Vec<Served>)>,
        call: impl Fn(Vec<Served>) -> C,
    ) -> Result<Vec<Waiting>, CallError> {
        let deadline = self.env.now() + NODE_TIMEOUT;
        let sent = orders.into_iter().map(|(node, serves)| {
            let call = call(serves);
            async move {
                let answer = match self.directory.find(&node) {
                    Some(address) => self.ask(&address, call, deadline).await.map(drop),
                    None => Err(CallError::elsewhere(Code::Unavailable, "DNS no longer names it")),
                };
                (node, answer)
            }
        });
        let mut refused = Vec::new();
        for (node, answer) in join_all(sent).await {
            match answer {
                Ok(()) => {}
                Err(error) if error.is_retryable() => {
                    refused.push(Waiting::OrderRefused { node, error: error.to_string() });
                }
                Err(error) => {
                    return Err(CallError {
                        message: format!("{node}: {}", error.message),
                        ..error
                    });
                }
            }
        }
        Ok(refused)
    }

    async fn ask<C: Call>(
        &self,
        address: &NodeAddress,
        call: C,
        deadline: Instant,
    ) -> Result<C::Reply, CallError> {
        let asking = async {
            self.peers.peer(&address.target(), Lane::Calls).await?.ask(&call, deadline).await
        };
        let timed_out = |_| {
            let message = format!("it did not respond within {} s", NODE_TIMEOUT.as_secs());
            CallError::elsewhere(Code::Unavailable, message)
        };
        self.env.timeout_at(deadline, asking).await.map_err(timed_out)?
    }
}
