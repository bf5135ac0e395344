//! A node that starts from a continuous backup, to be restored or to follow it as a standby.
//!
//! The first log node of the topology restores the log once all others are there and empty, and then makes them members. A view that has
//! no data waits for the log, and fetches a base that the log continues. Roles that have data start as usual. So a node may be killed and
//! started again at any step, and nothing is restored into a cluster that has a log.

mod log;
mod view;

use super::start::Start;
use anyhow::{Result, ensure};
use beam_backup::bucket::{Bucket, BucketError};
use beam_backup::continuous::ContinuousError;
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::standby::{Limit, StandbyLog};
use beam_log::types::LogNode;
use beam_wire::Role;
use beam_wire::env::Env;
use beam_wire::resilience::Backoff;
use std::time::Duration;

/// The pause before another attempt.
const PAUSE: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1));
/// How often a node that waits says why.
const REPORT_EVERY: Duration = Duration::from_secs(10);

/// A backup, and what a node does with it.
#[derive(Clone)]
pub struct FromBackup {
    /// Where it is.
    pub bucket: Bucket,
    /// What the node does.
    pub usage: BackupUse,
}

/// What a node does with a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupUse {
    /// It restores its data, if it has none.
    Restore(Goal),
    /// The same for a node that was a standby. The views go back if they are beyond the goal.
    Promote(Goal),
    /// It is a standby.
    Follow(Limit),
}

/// Starts the roles of a node. Ends only with an error.
pub(super) async fn run(start: Start, backup: FromBackup) -> Result<(), String> {
    Box::pin(start_roles(&start, &backup)).await.map_err(|error| match error.downcast_ref() {
        Some(ContinuousError::Bucket(BucketError::Missing { .. } | BucketError::Unreadable { .. })) => format!(
            "{error:#}. `beam verify-backup {}` lists all damage. Start again with empty directories, and with --to before a damaged \
             entry or base",
            backup.bucket.url()
        ),
        _ => format!("{error:#}"),
    })
}

async fn start_roles(start: &Start, FromBackup { bucket, usage }: &FromBackup) -> Result<()> {
    let Start { env, topology, node, .. } = start;
    let empty_view = view::empty_view(start).await?;
    if empty_view.is_none() {
        start.view().await?;
    }
    match *usage {
        BackupUse::Follow(limit) => {
            let count = topology.nodes_with(Role::Log).count();
            ensure!(
                count == 1,
                "the topology of a standby needs one node with the role log, which reads the backup, and not {count}"
            );
            if node.has_role(Role::Log) {
                let member = LogNode { node: node.name.clone(), datacenter: node.datacenter.clone() };
                let standby = StandbyLog::start(env, bucket.clone(), topology.cluster.clone(), member, limit);
                start.roles.start(|running| running.standby = Some(standby));
            }
        }
        BackupUse::Restore(goal) | BackupUse::Promote(goal) => {
            let may_lose_writes = matches!(usage, BackupUse::Promote(_));
            log::restore(start, bucket, goal, may_lose_writes).await?;
            start.log().await?;
        }
    }
    start.api();
    let views = async {
        if let Some(target) = &empty_view {
            view::restore(start, bucket, target).await?;
            start.view().await?;
        }
        view::restart_when_stranded(start, bucket).await
    };
    futures::try_join!(log::add_members(start), views)?;
    std::future::pending().await
}

/// Repeats an attempt while it fails for a reason that may pass. A failing disk is one, since it must not end the node's other roles.
async fn patiently<T, F>(env: &Env, attempt: impl Fn() -> F) -> Result<T, ContinuousError>
where
    F: Future<Output = Result<T, ContinuousError>>,
{
    let (mut pause, mut report_at) = (PAUSE, env.now() + REPORT_EVERY / 2);
    loop {
        match Box::pin(attempt()).await {
            Err(error) if error.is_transient() || error.is_disk_failure() => {
                if env.now() >= report_at {
                    tracing::warn!("the restore waits: {error}");
                    report_at = env.now() + REPORT_EVERY;
                }
                env.sleep(pause.pause()).await;
            }
            outcome => return outcome,
        }
    }
}
