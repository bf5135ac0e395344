//! The part of a view in a restore.

use super::patiently;
use crate::node::start::Start;
use anyhow::{Context, Result};
use beam_backup::bucket::Bucket;
use beam_backup::continuous::ContinuousError;
use beam_backup::continuous::catalog::Catalog;
use beam_backup::continuous::names::BaseName;
use beam_backup::continuous::restore::{ViewTarget, base_for, restore_view};
use beam_view::ViewOptions;
use beam_view::restore::were_changed;
use beam_view::storage::Store;
use beam_wire::message::log::LogProveReply;
use beam_wire::message::view::ViewProblem;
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
    let is_empty = target.open(&start.env).await.is_ok_and(|store| store.progress().applied == LogIndex(0));
    Ok(is_empty.then_some(target))
}

/// Waits for the log, and fills the view from a base that it continues. Without one, the view stays empty, and copies from replicas.
pub async fn restore(start: &Start, bucket: &Bucket, target: &ViewTarget) -> Result<()> {
    let attempt = || async {
        let Some(base) = find_base(start, bucket, &log_state(start).await?).await? else {
            tracing::warn!("{} has no base that the log continues, so this view copies from replicas", bucket.url());
            return Ok(());
        };
        restore_view(&start.env, bucket, &base, target).await?;
        tracing::info!("this view is restored from the base of version {}", base.version);
        Ok(())
    };
    Ok(patiently(&start.env, attempt).await?)
}

/// A standby's view may need entries that its backup lacks, or be beyond the version that its log was restored to, without the history
/// to go back. It has no replica to copy from then, so the node restarts, and fetches a base.
pub async fn restart_when_stranded(start: &Start, bucket: &Bucket) -> Result<()> {
    let mut was_stranded = false;
    loop {
        start.env.sleep(CHECK_EVERY).await;
        let (Some(target), Some(role)) = (target(start)?, start.roles.running().view.clone()) else { return Ok(()) };
        let Ok(log) = log_state(start).await else { continue };
        let views = role.reply(false).await.instances;
        let is_overtaken =
            views.iter().any(|view| view.status.applied > LogIndex(0) && view.status.checkpoint.next() < log.first);
        // Such a view has set its files aside by itself.
        let cannot_go_back = Store::aside_of(&target.directory).is_some()
            && role.problems().problems.iter().any(|(_, problem)| matches!(problem, ViewProblem::OtherLog { .. }));
        let is_stranded = is_overtaken || cannot_go_back;
        // A view that has replicas has begun to copy from them by the second look.
        if std::mem::replace(&mut was_stranded, is_stranded)
            && is_stranded
            && let Ok(Some(_)) = find_base(start, bucket, &log).await
        {
            if !cannot_go_back {
                let marker = target.directory.join(OVERTAKEN);
                fs::write(&marker, "").with_context(|| format!("cannot write {}", marker.display()))?;
            }
            start.restart.update(|why| *why = Some("to fetch a base, since the log does not continue its view".into()));
            return Ok(());
        }
    }
}

/// The view that the topology gives the node, unless an operator has changed that.
fn target(start: &Start) -> Result<Option<ViewTarget>> {
    let ViewOptions { cluster, mut serves, directory, store, .. } = start.view_options();
    serves.sort_unstable();
    let is_planned = start.node.has_role(Role::View) && !serves.is_empty() && !were_changed(&directory)?;
    Ok(is_planned.then_some(ViewTarget { cluster, serves, directory, store }))
}

async fn find_base(start: &Start, bucket: &Bucket, log: &LogProveReply) -> Result<Option<BaseName>, ContinuousError> {
    // Only the leader knows the end: a log node that was just added may still be copying.
    let end = start.log.tail(true, start.env.now() + ANSWER_WITHIN).await?;
    let catalog = Catalog::of_backup(&start.env, bucket, Some(&start.topology.cluster)).await?;
    base_for(bucket, &catalog, log, end.index)
}

/// Where the log comes from, as the log node with the newest epoch and the oldest entries knows it.
async fn log_state(start: &Start) -> Result<LogProveReply, ContinuousError> {
    let (nodes, deadline) = (start.log.nodes(), start.env.now() + ANSWER_WITHIN);
    let replies = join_all(nodes.iter().map(|at| start.log.prove(&at.node, Vec::new(), deadline))).await;
    let knows_history = |reply: &LogProveReply| {
        let newest = reply.epochs.last().map_or(Epoch(1), |start| start.epoch);
        reply.lineage.is_some() && reply.epoch == Some(newest)
    };
    let best =
        replies.into_iter().flatten().filter(knows_history).max_by_key(|reply| (reply.epoch, Reverse(reply.first)));
    best.ok_or_else(|| ContinuousError::Interrupted("no log node has the log yet".into()))
}
