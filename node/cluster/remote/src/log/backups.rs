//! What the log nodes know of the continuous backups.

use super::{RemoteLog, no_log_node};
use beam_wire::message::Call;
use beam_wire::message::backup::{BackupReport, Backups};
use beam_wire::message::log::Place;
use beam_wire::message::ownership::{
    DetailedBackups, LogBackupDetails, LogBackupUpdate, WriterActivity,
};
use beam_wire::{CallError, Name, Version};
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::time::Instant;

impl RemoteLog {
    /// The backups that any responding log node knows.
    pub async fn backups(&self, deadline: Instant) -> Result<Backups, CallError> {
        self.backup_details(deadline).await.map(Backups::from)
    }

    /// All that the responding log nodes know of backups.
    pub async fn backup_details(&self, deadline: Instant) -> Result<DetailedBackups, CallError> {
        let mut known = Vec::new();
        let mut failure = no_log_node();
        for (_, answer) in self.ask_all(&LogBackupDetails { archived: None }, deadline).await {
            match answer {
                Ok(backups) => known.push(backups),
                Err(error) => failure = error,
            }
        }
        if known.is_empty() { Err(failure) } else { Ok(DetailedBackups::merged(&known)) }
    }

    /// Waits until a log node knows that a version can be restored from a backup.
    pub async fn archived(
        &self,
        version: Version,
        deadline: Instant,
    ) -> Result<DetailedBackups, CallError> {
        let (nodes, call) = (self.nodes(), LogBackupDetails { archived: Some(version) });
        let mut asked: FuturesUnordered<_> =
            nodes.iter().map(|at| self.ask_one(&at.node, &call, deadline)).collect();
        let mut failure = no_log_node();
        while let Some(answer) = asked.next().await {
            match answer {
                Ok(backups) => return Ok(backups),
                Err(error) if failure.is_retryable() => failure = error,
                Err(_) => {}
            }
        }
        Err(failure)
    }

    /// Reports the progress of a writer to one log node. Returns what the node knew before.
    pub async fn report_backup(
        &self,
        node: &Name,
        (report, place, activity): (BackupReport, Option<Place>, WriterActivity),
        deadline: Instant,
    ) -> Result<DetailedBackups, CallError> {
        self.ask_one(node, &LogBackupUpdate::Report(report, place, activity), deadline).await
    }

    /// The answer of each log node.
    pub async fn ask_all<C: Call>(
        &self,
        call: &C,
        deadline: Instant,
    ) -> Vec<(Name, Result<C::Reply, CallError>)> {
        let ask = async |node: Name| {
            let answer = self.ask_one(&node, call, deadline).await;
            (node, answer)
        };
        join_all(self.nodes().into_iter().map(|at| ask(at.node))).await
    }
}
