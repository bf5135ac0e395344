//! The part of the first log node in a restore.

use super::{RestoreKind, RestoreRequest, RestoreStep, patiently};
use crate::node::start::Start;
use crate::node::{begin_body, log_options};
use anyhow::Result;
use beam_backup::bucket::Bucket;
use beam_backup::continuous::ContinuousError;
use beam_backup::restore::{Backup, NewLog, Plan};
use beam_disk::Disk;
use beam_log::recovery::restore::Stage;
use beam_log::storage::error::StoreError;
use beam_log::types::LogNode;
use beam_remote::view;
use beam_wire::message::log::{Apply, Change};
use beam_wire::{Name, Role, Version};
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;

/// How long a log node or a view may take to say whether it has data.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// A change of members takes several commits.
const CHANGE_WITHIN: Duration = Duration::from_secs(15);

/// Restores the log, if this is the first log node and no node has a log. It does not if views have
/// more than the goal: `beam log recover` continues from those. The views of a standby may have all
/// that the backup has.
pub async fn restore(start: &Start, bucket: &Bucket, request: RestoreRequest) -> Result<()> {
    let (env, members) = (&start.env, members(start));
    let Some(disk) = start.log_disk.as_ref().filter(|_| members[0].node == start.node.name) else {
        return Ok(());
    };
    if !on_disk(start, disk, Stage::is_vacant).await? {
        return Ok(());
    }

    let step = RestoreStep::begin(start, Role::Log);
    let attempt = || async {
        if let Some(node) = node_with_log(start, &members[1..]).await? {
            tracing::warn!("nothing is restored, because {node} has a log");
            return leave_empty(start, disk).await;
        }

        let backup = Backup::open(env, bucket, Some(&start.topology.cluster)).await?;
        let plan = request.plan(&backup).await;
        let expendable = match (&plan, request.kind) {
            (_, RestoreKind::Promotion) => {
                backup.highest_version().max(plan.as_ref().ok().map(Plan::version))
            }
            (Ok(plan), _) => Some(plan.version()),
            (Err(error), _) if error.is_transient() => return plan.map(drop),
            // A stale goal must not keep this node from starting while views have data to recover
            // from.
            (Err(_), _) => None,
        };
        if let Some((node, version)) = view_beyond(start, expendable).await {
            tracing::warn!("nothing is restored, because the view of {node} has version {version}");
            return leave_empty(start, disk).await;
        }

        let plan = plan?;
        let relation = request.kind.relation();
        tracing::info!(target: "beam::process", "{}", plan.sentence(relation));
        on_disk(start, disk, Stage::begin).await?;
        let options = start.log_store.clone();
        let target =
            NewLog { disk: disk.clone(), options, node: members[0].clone(), body: begin_body };
        let restored = plan.restore_log(target, relation, &step.progress).await?;
        tracing::warn!(
            "the log is restored to version {}, and continues in epoch {}",
            plan.version(),
            restored.epoch
        );
        on_disk(start, disk, |disk| Stage::AddingMembers.write(disk)).await
    };
    Ok(step.run(start, attempt).await?)
}

/// Removes what an interrupted restore has written.
async fn leave_empty(start: &Start, disk: &Arc<dyn Disk>) -> Result<(), ContinuousError> {
    on_disk(start, disk, Stage::begin).await?;
    on_disk(start, disk, Stage::end).await
}

/// Makes the other log nodes voters of a log that this node has restored.
pub async fn add_members(start: &Start) -> Result<()> {
    let Some(disk) = &start.log_disk else { return Ok(()) };
    if on_disk(start, disk, Stage::read).await? != Some(Stage::AddingMembers) {
        return Ok(());
    }
    let others: Vec<LogNode> =
        members(start).into_iter().filter(|member| member.node != start.node.name).collect();
    let additions =
        others.iter().cloned().map(|LogNode { node, datacenter }| Change::Add { node, datacenter });
    let promotion =
        Change::Promote { nodes: others.iter().map(|member| member.node.clone()).collect() };
    for wanted in additions.chain((!others.is_empty()).then_some(promotion)).collect::<Vec<_>>() {
        patiently(&start.env, || change(start, &wanted)).await?;
    }
    tracing::info!("the restored log has its members");
    Ok(on_disk(start, disk, Stage::end).await?)
}

/// The log nodes that vote. Spares and those of read regions add themselves to the log.
fn members(start: &Start) -> Vec<LogNode> {
    let spares = &start.live.get().log_spares;
    log_options(&start.topology, &start.node)
        .members
        .into_iter()
        .filter(|member| !spares.contains(&member.node))
        .collect()
}

/// One attempt at a change. The topology asks for these members, so the change is forced, as it is
/// in a new cluster.
async fn change(start: &Start, change: &Change) -> Result<(), ContinuousError> {
    let waits = |why: String| {
        ContinuousError::Interrupted(format!("the other log nodes do not vote yet: {why}"))
    };
    let (log, deadline) = (start.log.at(start.node.name.clone()), start.env.now() + CHANGE_WITHIN);
    let plan =
        log.change(change, None, deadline).await.map_err(|error| waits(error.to_string()))?.plan;
    if plan.nothing_to_do {
        return Ok(());
    }
    if let Some(why) = plan.impossible.map(|why| why.message).or(plan.waits) {
        return Err(waits(why));
    }
    let apply = Some(Apply { seen: plan.at, force: true });
    let reply =
        log.change(change, apply, deadline).await.map_err(|error| waits(error.to_string()))?;
    reply.done.map(drop).ok_or_else(|| {
        waits(reply.plan.waits.unwrap_or_else(|| "the change is not complete".into()))
    })
}

/// One of some log nodes that is not empty. If all that respond are empty, the others must respond,
/// too.
async fn node_with_log(start: &Start, nodes: &[LogNode]) -> Result<Option<Name>, ContinuousError> {
    let deadline = start.env.now() + ANSWER_WITHIN;
    let answers = join_all(nodes.iter().map(|member| start.log.info(&member.node, deadline))).await;
    if let Some(info) =
        answers.iter().flatten().find(|info| info.last.is_some() || !info.members.is_empty())
    {
        return Ok(Some(info.node.clone()));
    }
    match nodes.iter().zip(answers).find_map(|(member, answer)| Some((&member.node, answer.err()?)))
    {
        Some((node, error)) => Err(ContinuousError::Interrupted(format!(
            "log node {node} must be started, too: {error}"
        ))),
        None => Ok(None),
    }
}

/// A view that responds, and has a later version than this one.
async fn view_beyond(start: &Start, version: Option<Version>) -> Option<(Name, Version)> {
    let answers =
        view::places(&start.env, &start.peers, &start.directory, start.env.now() + ANSWER_WITHIN)
            .await;
    answers.into_iter().find_map(|(node, views)| {
        let newest = views.ok()?.iter().filter_map(|view| Some(view.place?.version)).max()?;
        (Some(newest) > version).then_some((node, newest))
    })
}

/// Reads or writes the stage of the restore, as soon as the disk works.
async fn on_disk<T: Send + 'static>(
    start: &Start,
    disk: &Arc<dyn Disk>,
    act: fn(&dyn Disk) -> Result<T, StoreError>,
) -> Result<T, ContinuousError> {
    let attempt = || async {
        let files = disk.clone();
        let outcome = start.env.blocking(move || act(&*files)).await?;
        disk.settled().await.map_err(StoreError::from)?;
        Ok(outcome)
    };
    patiently(&start.env, attempt).await
}
