//! What a free spare does: it asks the nodes from time to time, until [`super::takeover`] finds a replica to take over from.

use super::execute::Nodes;
use super::takeover::{LogState, Takeover, Watch};
use crate::partitions::describe;
use beam_remote::log::RemoteLog;
use beam_wire::Name;
use beam_wire::message::view::Served;
use beam_wire::topology::{LiveTopology, SPARE_AFTER};
use futures::future::{join, join_all};
use std::time::Duration;

/// The longest pause between two surveys. Each costs every view node a call.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long a log node may take to respond.
const LOG_TIMEOUT: Duration = Duration::from_secs(2);

impl Nodes {
    /// Waits until a spare should hold something, and returns the ranges: those of a dead replica, or those that a changed topology
    /// assigns to it.
    pub async fn stand_by(&self, spare: &Name, topology: &LiveTopology, log: &RemoteLog) -> Vec<Served> {
        let (mut watch, began) = (Watch::default(), self.env.now());
        loop {
            let patience = topology.get().view.spare_after.unwrap_or(SPARE_AFTER);
            self.env.sleep((patience / 10).min(PAUSE_MAX)).await;
            let topology = topology.get();
            let Some(node) = topology.node(spare) else { continue };
            if !node.is_spare() {
                return node.serves.clone();
            }
            let (reports, log) = join(self.survey(), self.log_state(&node.datacenter, log)).await;
            if let Some(Takeover { from, serves }) = watch.look(self.env.now() - began, node, &topology, &reports, log)
            {
                let (seconds, partitions) = (patience.as_secs(), describe(&serves));
                tracing::warn!(
                    "{from} has not responded for {seconds} s: spare {spare} takes over partition {partitions}"
                );
                return serves;
            }
        }
    }

    async fn log_state(&self, datacenter: &Name, log: &RemoteLog) -> LogState {
        let deadline = self.env.now() + LOG_TIMEOUT;
        let asked = log.nodes().into_iter().map(|node| async move {
            let status = self.env.timeout_at(deadline, log.status(&node.node, deadline)).await.ok()?;
            let status = status.inspect_err(|error| tracing::debug!("{} reports no status: {error}", node.node));
            Some((node.datacenter, status.ok()?))
        });
        let answers: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
        let newest = answers.iter().max_by_key(|(_, status)| (status.info.epoch, status.info.committed));
        LogState {
            is_in_service: newest.is_some_and(|(_, status)| !status.drained.contains(datacenter)),
            responds_here: answers.iter().any(|(at, _)| at == datacenter),
        }
    }
}
