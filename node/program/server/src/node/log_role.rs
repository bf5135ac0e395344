//! Runs the log role of a node, opens the log again after its disk has failed, and rebuilds it if
//! it is damaged.
//!
//! Many such errors pass: a limit of open files, a volume that was detached for a moment, one
//! failed sync. Opening the log reads what the disk has really kept, as a restart does, so nothing
//! that was not synced is taken for durable.

use super::roles::Roles;
use beam_disk::Disk;
use beam_log::recovery::damage::{self, Service};
use beam_log::recovery::old_files;
use beam_log::recovery::rebuild::rebuild;
use beam_log::{LogError, LogOptions, LogRole, OutOfService};
use beam_remote::log::RemoteLog;
use beam_wire::env::{Env, Watched};
use beam_wire::probe::{Branch, Bug, is_planted, reached};
use beam_wire::quic::{Directory, Peers};
use beam_wire::resilience::Backoff;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

/// The pause before the log is opened again.
const BETWEEN_ATTEMPTS: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(10));
/// The pauses begin anew when the role has run for this long.
const STABLE_AFTER: Duration = Duration::from_secs(60);

/// What the log role starts with.
pub(super) struct LogStart {
    pub env: Env,
    pub options: LogOptions,
    pub peers: Peers,
    pub directory: Directory,
    pub disk: Arc<dyn Disk>,
    pub log: RemoteLog,
    pub genesis: Bytes,
    pub roles: Arc<Roles>,
    pub restart: Arc<Watched<Option<String>>>,
}

impl LogStart {
    /// Starts the role, or notes why its disk keeps it out of service. Damaged files count as that
    /// only `despite_damage`.
    pub async fn start(self, despite_damage: bool) -> Result<(), LogError> {
        let role = self.open(despite_damage).await?;
        self.env.clone().tasks().own("node.log", self.keep_running(role)).detach();
        Ok(())
    }

    async fn open(
        &self,
        despite_damage: bool,
    ) -> Result<Result<Arc<LogRole>, OutOfService>, LogError> {
        let LogStart { env, options, peers, directory, disk, genesis, roles, .. } = self;
        let starting = LogRole::start(
            env,
            options.clone(),
            peers.clone(),
            directory.clone(),
            disk.clone(),
            genesis.clone(),
        );
        let role = match starting.await {
            Ok(role) => Ok(role),
            Err(error) => Err(error.outage(despite_damage).ok_or(error)?),
        };
        let refusal = role.as_ref().err().map(|outage| outage.refusal.clone());
        if let Some(refusal) = &refusal
            && roles.running().log_outage.as_ref() != Some(refusal)
        {
            tracing::error!("{}", refusal.message);
        }
        roles.start(|running| (running.log, running.log_outage) = (role.clone().ok(), refusal));
        Ok(role)
    }

    /// Ends only with an error that is not of the disk.
    async fn keep_running(
        self,
        mut role: Result<Arc<LogRole>, OutOfService>,
    ) -> Result<(), LogError> {
        let mut pause = BETWEEN_ATTEMPTS;
        loop {
            let began = self.env.now();
            let OutOfService { refusal, damage } = match role {
                Ok(role) => self.until_failed(role).await,
                Err(outage) => outage,
            };
            if is_planted(Bug::LogStaysClosed) {
                return std::future::pending().await;
            }
            if self.env.now() >= began + STABLE_AFTER {
                pause.reset();
            }
            self.env.sleep(pause.pause()).await;

            // Dropping the role closes its files.
            self.roles.start(|running| (running.log, running.log_outage) = (None, Some(refusal)));
            if let Some(finding) = damage {
                self.rebuild(&finding).await;
            }
            role = self.open(true).await?;
            if role.is_ok() {
                reached(Branch::LogReopened);
                tracing::warn!("the log role is in service again");
                self.roles.start(|running| running.log_reopenings += 1);
            }
        }
    }

    /// Sets the damaged files aside, as soon as that is safe. If the disk fails meanwhile, the next
    /// start of the role reports that.
    async fn rebuild(&self, damage: &str) {
        let LogStart { env, log, options, .. } = self;
        let mut reported = None;
        while let Err(why) =
            damage::permit_rebuild(env, log, &options.node, Service::OutOfService, damage).await
        {
            if reported.as_ref() != Some(&why) {
                tracing::warn!("this node keeps its damaged log for now: {why}");
                reported = Some(why);
            }
            env.sleep(damage::TRY_EVERY).await;
        }

        let disk = self.disk.clone();
        let rebuilding = async {
            let set_aside = move || {
                old_files::make_way(&*disk)?;
                rebuild(&*disk, false)
            };
            let rebuilt = env.blocking(set_aside).await?;
            self.disk.settled().await?;
            anyhow::Ok(rebuilt)
        };
        match rebuilding.await {
            Ok(rebuilt) => {
                reached(Branch::DamagedLogRebuilt);
                tracing::warn!(
                    "the damaged log is set aside, and this node copies the log: {}",
                    rebuilt.archived.join(", ")
                );
            }
            Err(error) => tracing::error!("cannot set the damaged log aside: {error}"),
        }
    }

    /// Passes on the role's wish to restart the node, and returns when its disk has failed.
    async fn until_failed(&self, role: Arc<LogRole>) -> OutOfService {
        let restarting = async {
            let why = role.restart().await;
            self.restart.update(|restart| *restart = Some(why));
            std::future::pending().await
        };
        tokio::select! { biased;
            never = restarting => never,
            outage = role.failed() => outage,
        }
    }
}
