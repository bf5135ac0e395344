//! A node that starts from a backup, to be restored or to follow it as a standby.
//!
//! The first log node of the topology restores the log once all others are there and empty, and
//! then makes them members. A view that has no data waits for the log, and fetches a base unless it
//! has replicas to copy from. Roles that have data start as usual. So a node may be killed and
//! started again at any step, nothing is restored into a cluster that has a log, and a node whose
//! peers have its data never needs the backup.

mod log;
mod step;
mod view;

pub(super) use step::RestoreStep;

use super::start::Start;
use anyhow::{Result, ensure};
use beam_backup::bucket::{Bucket, BucketError};
use beam_backup::continuous::ContinuousError;
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::standby::{Limit, StandbyLog, StandbyNode};
use beam_backup::restore::{Backup, Consent, Plan, Relation, Views};
use beam_log::types::LogNode;
use beam_remote::view::RemoteViews;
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
    /// The node restores its data, if it has none, as an operator's flags request.
    Requested(RestoreRequest),
    /// Short for a request of [`RestoreKind::Successor`] with full consent.
    Restore(Goal),
    /// Short for a request of [`RestoreKind::Promotion`] with full consent.
    Promote(Goal),
    /// Short for a request of [`RestoreKind::Copy`].
    Copy(Goal),
    /// The node is a standby.
    Follow(Limit),
}

/// What is to be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreRequest {
    /// What the restore makes.
    pub kind: RestoreKind,
    /// The version.
    pub goal: Goal,
    /// Which writes of the backup may be skipped.
    pub consent: Consent,
}

/// What a restore makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreKind {
    /// The database that takes the place of the one in the backup.
    Successor,
    /// The successor, from the nodes of a standby. The views go back if they are beyond the goal.
    Promotion,
    /// A database with a new identity, which can never continue the backup.
    Copy,
}

impl BackupUse {
    /// Returns the request for a restore, or none for a standby.
    pub fn request(self) -> Option<RestoreRequest> {
        let (kind, goal) = match self {
            BackupUse::Requested(request) => return Some(request),
            BackupUse::Follow(_) => return None,
            BackupUse::Restore(goal) => (RestoreKind::Successor, goal),
            BackupUse::Promote(goal) => (RestoreKind::Promotion, goal),
            BackupUse::Copy(goal) => (RestoreKind::Copy, goal),
        };
        Some(RestoreRequest { kind, goal, consent: Consent::Full })
    }
}

impl RestoreRequest {
    /// Finds the goal in a backup, or says why it is refused.
    pub async fn plan<'a>(self, backup: &'a Backup<'a>) -> Result<Plan<'a>, ContinuousError> {
        let views =
            if self.kind == RestoreKind::Promotion { Views::OfStandby } else { Views::Empty };
        backup.plan(self.goal, self.consent, views).await
    }
}

impl RestoreKind {
    fn relation(self) -> Relation {
        match self {
            RestoreKind::Successor | RestoreKind::Promotion => Relation::Successor,
            RestoreKind::Copy => Relation::Copy,
        }
    }
}

/// Starts the roles of a node. Ends only with an error.
pub(super) async fn run(start: Start, backup: FromBackup) -> Result<(), String> {
    Box::pin(start_roles(&start, &backup)).await.map_err(|error| match error.downcast_ref() {
        Some(ContinuousError::Bucket(
            BucketError::Missing { .. } | BucketError::Unreadable { .. },
        )) => format!(
            "{error:#}. `beam verify-backup {}` lists all damage. Start again with empty \
             directories, and with --to before a damaged entry or base",
            backup.bucket.url()
        ),
        Some(ContinuousError::OtherCluster { .. }) => {
            format!("{error:#}. With another `cluster`, the nodes need empty directories")
        }
        _ => format!("{error:#}"),
    })
}

async fn start_roles(start: &Start, FromBackup { bucket, usage }: &FromBackup) -> Result<()> {
    let empty_view = view::empty_view(start).await?;
    if empty_view.is_none() {
        start.view().await?;
    }
    if let BackupUse::Follow(limit) = *usage {
        start_standby(start, bucket, limit)?;
    }
    // The api role answers `beam status` during the restore.
    start.api();

    if let Some(request) = usage.request() {
        log::restore(start, bucket, request).await?;
        start.log().await?;
    }
    let views = async {
        if let Some(target) = &empty_view {
            view::restore(start, bucket, target).await?;
            start.view().await?;
        }
        RestoreStep::end(start);
        view::restart_when_stranded(start, bucket).await
    };
    futures::try_join!(log::add_members(start), views)?;
    std::future::pending().await
}

fn start_standby(start: &Start, bucket: &Bucket, limit: Limit) -> Result<()> {
    let Start { env, topology, node, .. } = start;
    let count = topology.nodes_with(Role::Log).count();
    ensure!(
        count == 1,
        "the topology of a standby needs one node with the role log, which reads the backup, and \
         not {count}"
    );
    if let Some(disk) = start.log_disk.clone() {
        let member = LogNode { node: node.name.clone(), datacenter: node.datacenter.clone() };
        let views = RemoteViews::start(
            env,
            start.peers.clone(),
            start.directory.clone(),
            node.datacenter.clone(),
        );
        let node = StandbyNode { cluster: topology.cluster.clone(), member, disk, views };
        let standby = StandbyLog::start(env, bucket.clone(), node, limit);
        start.roles.start(|running| running.standby = Some(standby));
    }
    Ok(())
}

/// Whether another attempt may succeed. A failing disk counts, since it must not end the node's
/// other roles.
fn may_pass(error: &ContinuousError) -> bool {
    error.is_transient() || error.is_disk_failure()
}

/// Repeats an attempt while it fails for a reason that may pass.
async fn patiently<T, F>(env: &Env, attempt: impl Fn() -> F) -> Result<T, ContinuousError>
where
    F: Future<Output = Result<T, ContinuousError>>,
{
    let (mut pause, mut report_at) = (PAUSE, env.now() + REPORT_EVERY / 2);
    loop {
        match Box::pin(attempt()).await {
            Err(error) if may_pass(&error) => {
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
