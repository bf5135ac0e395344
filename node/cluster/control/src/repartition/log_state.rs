//! What the log nodes say about the datacenter of a spare.

use super::Nodes;
use super::takeover::LogState;
use beam_remote::log::RemoteLog;
use beam_wire::Name;
use futures::future::join_all;
use std::time::Duration;

/// How long a log node may take to respond.
const LOG_TIMEOUT: Duration = Duration::from_secs(2);

impl Nodes {
    /// Asks all log nodes.
    pub async fn log_state(&self, datacenter: &Name, log: &RemoteLog) -> LogState {
        let deadline = self.env.now() + LOG_TIMEOUT;
        let asked = log.nodes().into_iter().map(|node| async move {
            let status =
                self.env.timeout_at(deadline, log.status(&node.node, deadline)).await.ok()?;
            let status = status
                .inspect_err(|error| tracing::debug!("{} reports no status: {error}", node.node));
            Some((node.datacenter, status.ok()?))
        });
        let answers: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
        let newest =
            answers.iter().max_by_key(|(_, status)| (status.info.epoch, status.info.committed));
        LogState {
            is_in_service: newest.is_some_and(|(_, status)| !status.drained.contains(datacenter)),
            responds_here: answers.iter().any(|(at, _)| at == datacenter),
        }
    }
}
