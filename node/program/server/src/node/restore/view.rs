//! The part of a view in a restore.

use super::RestoreStep;
use crate::node::start::Start;
use anyhow::{Context, Result};
use beam_backup::bucket::Bucket;
use beam_backup::continuous::ContinuousError;
use beam_backup::continuous::restore::ViewTarget;
use beam_backup::restore::{Backup, RunningLog};
use beam_remote::view::places;
use beam_store::Store;
use beam_view::restore::were_changed;
use beam_wire::message::log::LogProveReply;
use beam_wire::message::view::{Served, ViewPlace, ViewProblem, ViewState};
use beam_wire::{Epoch, LogIndex, Role};
use futures::future::join_all;
use std::cmp::Reverse;
use std::fs;
use std::time::Duration;

/// This file in a view's directory says that the view is to be restored again at the next start.
const OVERTAKEN: &str = "overtaken";

/// How long a log node may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// How often a view checks that the log still has the entries that it needs.
const CHECK_EVERY: Duration = Duration::from_secs(5);

/// The view of the node, if it has no data.
pub async fn empty_view(start: &Start) -> Result<Option<ViewTarget>> {
    let Some(target) = target(start)? else { return Ok(None) };
    let marker = target.directory.join(OVERTAKEN);
    if marker.exists() {
        // The view deletes the old files when it serves again.
        Store::set_aside(&target.directory, &*target.store.disks)?;
        fs::remove_file(&marker).with_context(|| format!("cannot remove {}", marker.display()))?;
    }
    // The view role reports data that cannot be opened.
    let is_empty =
        target.open(&start.env).await.is_ok_and(|store| store.progress().applied == LogIndex(0));
    Ok(is_empty.then_some(target))
}

/// Waits for the log, and fills the view from the backup. The view stays empty if it can copy from
/// replicas, or if the backup has no base that leads to the log.
pub async fn restore(start: &Start, bucket: &Bucket, target: &ViewTarget) -> Result<()> {
    let step = RestoreStep::begin(start, Role::View);
    let attempt = || async {
        let history = log_state(start).await?;
        if has_replicas(start, target, &history).await {
            tracing::info!("this view copies from its replicas, and does not need the backup");
            return Ok(());
        }

        let log = running_log(start, history).await?;
        let backup = Backup::open(&start.env, bucket, Some(&start.topology.cluster)).await?;
        if !backup.has_base_for(&log)? {
            tracing::warn!(
                "{} has no base that the log continues, so this view copies from replicas",
                bucket.url()
            );
            return Ok(());
        }
        backup.restore_view(&log, &start.view_options(), &step.progress).await
    };
    Ok(step.run(start, attempt).await?)
}

/// Whether views that follow the log serve all ranges of this one.
async fn has_replicas(start: &Start, target: &ViewTarget, log: &LogProveReply) -> bool {
    let follows_log = |view: &&ViewPlace| {
        let is_of_log =
            view.place.and_then(|place| place.log) == log.lineage.map(|lineage| lineage.log);
        let is_continued =
            view.status.epoch == log.epoch && log.first <= view.status.checkpoint.next();
        view.status.state == ViewState::Serving && is_of_log && is_continued
    };
    let answers =
        places(&start.env, &start.peers, &start.directory, start.env.now() + ANSWER_WITHIN).await;
    let views = answers.iter().flat_map(|(_, views)| views).flatten();
    let held: Vec<&[Served]> =
        views.filter(follows_log).map(|view| &view.status.serves[..]).collect();
    target.is_covered_by(&held)
}

/// A standby's view may need entries that its backup lacks, or be beyond the version that its log
/// was restored to, without the history to go back. It has no replica to copy from then, so the
/// node restarts, and fetches a base.
pub async fn restart_when_stranded(start: &Start, bucket: &Bucket) -> Result<()> {
    let mut was_stranded = false;
    loop {
        start.env.sleep(CHECK_EVERY).await;
        let (Some(target), Some(role)) = (target(start)?, start.roles.running().view.clone())
        else {
            return Ok(());
        };
        let Ok(log) = log_state(start).await else { continue };
        let views = role.reply(false).await.instances;
        let is_overtaken = views.iter().any(|view| {
            view.status.applied > LogIndex(0) && view.status.checkpoint.next() < log.first
        });
        // Such a view has set its files aside by itself.
        let cannot_go_back = Store::aside_of(&target.directory).is_some()
            && role
                .problems()
                .problems
                .iter()
                .any(|(_, problem)| matches!(problem, ViewProblem::OtherLog { .. }));
        let is_stranded = is_overtaken || cannot_go_back;
        // A view that has replicas has begun to copy from them by the second look.
        if std::mem::replace(&mut was_stranded, is_stranded)
            && is_stranded
            && let Ok(true) = has_base(start, bucket, log).await
        {
            if !cannot_go_back {
                let marker = target.directory.join(OVERTAKEN);
                fs::write(&marker, "")
                    .with_context(|| format!("cannot write {}", marker.display()))?;
            }
            start.restart.update(|why| {
                *why = Some("to fetch a base, since the log does not continue its view".into())
            });
            return Ok(());
        }
    }
}

/// The view that the topology gives the node, unless an operator has changed that.
fn target(start: &Start) -> Result<Option<ViewTarget>> {
    let target = ViewTarget::of(&start.view_options());
    let is_planned = start.node.has_role(Role::View)
        && !target.serves.is_empty()
        && !were_changed(&target.directory)?;
    Ok(is_planned.then_some(target))
}

async fn has_base(
    start: &Start,
    bucket: &Bucket,
    history: LogProveReply,
) -> Result<bool, ContinuousError> {
    let log = running_log(start, history).await?;
    Backup::open(&start.env, bucket, Some(&start.topology.cluster)).await?.has_base_for(&log)
}

async fn running_log(start: &Start, history: LogProveReply) -> Result<RunningLog, ContinuousError> {
    // Only the leader knows the end: a log node that was just added may still be copying.
    let end = start.log.tail(true, start.env.now() + ANSWER_WITHIN).await?;
    Ok(RunningLog { history, end: end.index })
}

/// Where the log comes from, as the log node with the newest epoch and the oldest entries knows it.
async fn log_state(start: &Start) -> Result<LogProveReply, ContinuousError> {
    let (nodes, deadline) = (start.log.nodes(), start.env.now() + ANSWER_WITHIN);
    let replies =
        join_all(nodes.iter().map(|at| start.log.prove(&at.node, Vec::new(), deadline))).await;
    let knows_history = |reply: &LogProveReply| {
        let newest = reply.epochs.last().map_or(Epoch(1), |start| start.epoch);
        reply.lineage.is_some() && reply.epoch == Some(newest)
    };
    let best = replies
        .into_iter()
        .flatten()
        .filter(knows_history)
        .max_by_key(|reply| (reply.epoch, Reverse(reply.first)));
    best.ok_or_else(|| ContinuousError::Interrupted("no log node has the log yet".into()))
}
