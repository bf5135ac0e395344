//! Reports the continuous backups, and waits until one of them has a version.
//!
//! While a backup agent is down, each wait lasts until its deadline. So waits have limits of their
//! own, and take neither the permits nor the streams that reads, writes and the status need.

use crate::admit::Limit;
use beam_remote::log::RemoteLog;
use beam_wire::env::Env;
use beam_wire::message::ownership::DetailedBackups;
use beam_wire::{CallError, Code, Retry, Version};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// How long listing may take. All log nodes know the same backups, so a slow node is not worth a
/// long wait.
const LIST_WITHIN: Duration = Duration::from_millis(700);
/// The limit on concurrent calls of each kind: half of the streams of one connection, since all may
/// come from one gateway.
const CALLS_MAX: usize = 512;
/// The limit on waits that hold a stream to every log node. Further waits queue on this node.
const ASKING_MAX: usize = 64;

/// Answers the calls that list the backups or wait for one, each kind within its own limit.
pub(crate) struct BackupCalls {
    env: Env,
    log: RemoteLog,
    lists: Limit,
    waits: Limit,
    asking: Semaphore,
}

impl BackupCalls {
    pub fn new(env: &Env, log: &RemoteLog) -> BackupCalls {
        BackupCalls {
            env: env.clone(),
            log: log.clone(),
            lists: Limit::new(CALLS_MAX, "calls already list the backups on this node", 250),
            waits: Limit::new(
                CALLS_MAX,
                "committed writes already wait for a backup on this node",
                250,
            ),
            asking: Semaphore::new(ASKING_MAX),
        }
    }

    /// Returns the continuous backups. With a version in `archived`, it first waits until one of
    /// them has that version.
    pub async fn answer(
        &self,
        archived: Option<Version>,
        deadline: Instant,
    ) -> Result<DetailedBackups, CallError> {
        match archived {
            Some(version) => self.wait(version, self.shortly_before(deadline)).await,
            None => self.list(deadline).await,
        }
    }

    /// All that the log nodes know of the backups.
    async fn list(&self, deadline: Instant) -> Result<DetailedBackups, CallError> {
        let deadline = self.shortly_before(deadline).min(self.env.now() + LIST_WITHIN);
        let _admitted = self.lists.enter()?;
        // All log nodes were asked. Retries would only hold up the status of a cluster that has
        // none.
        self.log
            .backup_details(deadline)
            .await
            .map_err(|error| CallError { retry: Retry::Never, ..error })
    }

    /// A deadline that leaves a tenth of the time for the reply, so that the caller gets the
    /// reason, and not only its own timeout.
    fn shortly_before(&self, deadline: Instant) -> Instant {
        let now = self.env.now();
        now + deadline.saturating_duration_since(now).mul_f64(0.9)
    }

    async fn wait(
        &self,
        version: Version,
        deadline: Instant,
    ) -> Result<DetailedBackups, CallError> {
        let _admitted = self.waits.enter()?;
        let waiting = async {
            let _asking = self.asking.acquire().await.expect("it is never closed");
            self.log.archived(version, deadline).await
        };
        match self.env.timeout_at(deadline, waiting).await {
            Ok(outcome) if outcome.is_ok() || self.env.now() < deadline => outcome,
            _ => {
                let message = format!(
                    "version {version} is committed, but no backup has it yet: see `beam status`"
                );
                Err(CallError::never(Code::Deadline, message))
            }
        }
    }
}
