//! A free view node takes over from a dead replica, and a replica that was replaced becomes free
//! when it returns.
//!
//! The topology says which nodes were spares at first, and the record of repairs says which have
//! exchanged their places since.

use beam_control::partitions::describe;
use beam_control::repartition::{Nodes, Takeover, Watch, is_surplus};
use beam_remote::log::RemoteLog;
use beam_view::ViewRole;
use beam_wire::Name;
use beam_wire::message::repairs::{Action, Repairs};
use beam_wire::message::view::Served;
use beam_wire::probe::{Branch, Bug, is_planted, reached};
use beam_wire::time::display_duration;
use beam_wire::topology::{LiveTopology, Node, SPARE_AFTER, Topology};
use futures::future::join;
use std::sync::Arc;
use std::time::Duration;

/// The longest pause between two looks. Each look of a free node costs every view node a call.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The dependencies of this task.
pub struct Spare {
    pub view: Arc<ViewRole>,
    pub name: Name,
    pub topology: LiveTopology,
    pub nodes: Nodes,
    pub log: RemoteLog,
}

impl Spare {
    /// Never returns.
    pub async fn run(self) {
        let (env, mut watch) = (&self.nodes.env, Watch::default());
        let began = env.now();
        loop {
            let patience = self.topology.get().view.spare_after.unwrap_or(SPARE_AFTER);
            env.sleep((patience / 10).min(PAUSE_MAX)).await;
            let file = self.topology.get();
            let has_spares = file
                .node(&self.name)
                .is_some_and(|own| file.nodes_in(&own.datacenter).any(Node::is_spare));
            if !has_spares && !self.view.is_free() {
                self.view.assign(None);
                continue;
            }

            let known = self.log.exchange_repairs(Repairs::default()).await;
            // A standby keeps no record.
            if known.shortfall.is_some_and(|error| error.code != beam_wire::Code::UnknownKind) {
                watch = Watch::default();
                continue;
            }
            let topology = known.repairs.applied_to(&file);
            let Some(own) = topology.node(&self.name) else { continue };
            let is_assigned = file.node(&self.name) != Some(own);
            self.view.assign(is_assigned.then(|| own.serves.clone()));

            if !self.view.is_free() {
                watch = Watch::default();
                self.leave_if_replaced(own, &topology, &known.repairs).await;
            } else if !own.is_spare() {
                self.hold(own.serves.clone()).await;
            } else {
                let (reports, log) =
                    join(self.nodes.survey(), self.nodes.log_state(&own.datacenter, &self.log))
                        .await;
                if let Some(takeover) =
                    watch.look(env.now() - began, own, &topology, &known.repairs, &reports, log)
                {
                    self.take_over(takeover, patience).await;
                }
            }
        }
    }

    async fn take_over(&self, Takeover { from, serves }: Takeover, silence: Duration) {
        let reason = format!("it has not responded for {}", display_duration(silence));
        let action = Action::ReplaceView { spare: self.name.clone(), serves: serves.clone() };
        if let Err(withheld) = self.log.begin_repair(&from, action, &reason).await {
            return tracing::info!("this spare does not take over from {from}: {withheld}");
        }
        tracing::warn!(
            "spare {} takes over partition {} from {from}: {reason}",
            self.name,
            describe(&serves)
        );
        self.hold(serves).await;
    }

    async fn hold(&self, serves: Vec<Served>) {
        if let Err(error) = self.view.hold(serves).await {
            tracing::error!("spare {} cannot take over, and tries again later: {error}", self.name);
        }
    }

    async fn leave_if_replaced(&self, own: &Node, topology: &Topology, repairs: &Repairs) {
        let held = self.view.serves();
        if held.is_empty() || held == own.serves || !repairs.has_lost(&self.name, &held) {
            return;
        }
        let reports = self.nodes.survey_paces().await;
        if !is_surplus(own, &held, topology, &reports) && !is_planted(Bug::ReplacedViewLeavesEarly)
        {
            return;
        }

        let reason =
            format!("it has returned, and other nodes serve partition {}", describe(&held));
        if let Err(withheld) = self.log.begin_repair(&self.name, Action::BecomeSpare, &reason).await
        {
            return tracing::info!("this node keeps its view for now: {withheld}");
        }
        match self.view.give_up(held).await {
            Ok(()) => reached(Branch::ReplacedViewFreed),
            Err(error) => {
                tracing::error!("this node cannot become a spare, and tries again later: {error}")
            }
        }
    }
}
