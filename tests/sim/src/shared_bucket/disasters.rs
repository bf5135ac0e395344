//! The events in which a cluster loses its data or its way to the bucket, and what the operator
//! does then.

use super::cluster::Cluster;
use super::events::{fail_requests, restore, restore_elsewhere};
use super::load::OpenLoad;
use super::snapshot::Snapshot;
use super::writers::{self, Interruption};
use super::{PATIENCE, SharedBucket, check, client};
use crate::chance::Chance;
use crate::check::Checker;
use crate::scenario::Event;
use anyhow::Result;
use beam_backup::continuous::recovery::{RecoveryRefused, check_backups, read_backups};
use beam_log::recovery::conduct::{carry_out, survey};
use beam_log::recovery::plan::plan;
use beam_tests::backups::bucket;
use std::rc::Rc;

/// The owner seems lost, and the backup is restored elsewhere. Mostly the old site returns, and
/// sometimes so early that it races with its successor.
pub async fn fail_over(shared: &Rc<SharedBucket>, event: &Event, chance: &Chance) -> Result<()> {
    let old = shared.owner();
    let absence = event.lasts + chance.ms(5000..=15_000);
    shared.fire(event, format!("{} seems lost", old.name));
    Snapshot::take(&old).await?;
    match chance.below(5) {
        0 => old.destroy().await?,
        1 => writers::interrupt(&old, Interruption::Kill(absence), 0),
        2 => writers::interrupt(&old, Interruption::Pause(absence), chance.below(3) as u64),
        _ => fail_requests(&old, 100, absence),
    }
    shared.env.sleep(chance.ms(100..=3000)).await;
    restore_elsewhere(shared, chance).await
}

/// A single node is emptied and restored, while its writers go on.
pub async fn restore_in_place(
    shared: &Rc<SharedBucket>,
    event: &Event,
    chance: &Chance,
) -> Result<()> {
    let mut candidates = std::iter::once(shared.victim(chance)).chain(shared.clusters());
    let Some(cluster) = candidates.find(|cluster| cluster.all_nodes().len() == 1) else {
        shared.skip(event, "all clusters have several nodes");
        return Ok(());
    };
    shared.fire(event, &cluster.name);
    let _disruption = cluster.standing.disrupt();
    cluster.wipe().await?;
    cluster.standing.set_last_archived(None);
    restore(&cluster, chance).await
}

/// All disks of a cluster go back to a snapshot, under a load. Half of the time, its writers run on
/// other machines, and go on.
pub async fn put_disks_back(
    shared: &Rc<SharedBucket>,
    event: &Event,
    chance: &Chance,
) -> Result<()> {
    let cluster = shared.victim(chance);
    Snapshot::take(&cluster).await?;
    let load = OpenLoad::begin(&cluster, event.number).await?;
    shared.env.sleep(event.lasts).await;

    let restarts_writer = chance.one_in(2);
    let writer = if restarts_writer { "a new writer" } else { "its running writers" };
    shared.fire(event, format!("of {}, with {writer}", cluster.name));
    let _disruption = cluster.standing.disrupt();
    cluster.wipe().await?;
    let snapshot = chance.pick(&cluster.snapshots.borrow());
    snapshot.start_in(&cluster).await?;
    if restarts_writer {
        cluster.writers.kill_all();
        writers::start(&cluster);
    }
    client::start(&cluster).await?;
    load.finish(&cluster).await
}

/// Only one of three nodes survives. Half of the time, it was down while the last writes were
/// archived.
pub async fn lose_majority(
    shared: &Rc<SharedBucket>,
    event: &Event,
    chance: &Chance,
) -> Result<()> {
    let cluster = shared.owner();
    let nodes = cluster.running_nodes();
    if nodes.len() < 3 {
        shared.skip(event, "the owner has a single node");
        return Ok(());
    }
    let survivor = [chance.pick(&nodes)];
    shared.fire(event, format!("only node {} of {} will survive", survivor[0], cluster.name));
    let _disruption = cluster.standing.disrupt();
    let before = client::of(&cluster);
    before.wake.notify_one();
    if chance.one_in(2) {
        cluster.cut_power(&survivor).await?;
    }
    shared.env.sleep(event.lasts).await;
    client::stop(&cluster);
    cluster.cut_power(&nodes).await?;
    cluster.start_nodes(&survivor);

    if let Err(RecoveryRefused(backup)) = shared.patiently(async || recover(&cluster).await).await?
    {
        shared
            .recorder
            .note("operator", format!("the recovery is refused in favour of a restore. {backup}"));
        cluster.destroy().await?;
        return restore_elsewhere(shared, chance).await;
    }
    let after = client::start(&cluster).await?;
    let skipped = shared.ledger.borrow().skipped(before.epoch);
    shared.ledger.borrow_mut().skip(after.epoch, skipped);

    let restorable = check::plain_restore(shared).await?;
    let given_up = &(&before.archived.take() & &restorable) - &after.found;
    if !given_up.is_empty() {
        let text = format!(
            "the recovery of {} has given up the archived writes {given_up:?}",
            cluster.name
        );
        shared.recorder.violate(Checker::Archived, text);
    }
    Ok(())
}

/// Does what `beam log recover --apply` does.
async fn recover(cluster: &Cluster) -> Result<Result<(), RecoveryRefused>> {
    let SharedBucket { env, recorder, store, .. } = &*cluster.shared;
    let log = &cluster.source.log;
    let survey = survey(env, log, &cluster.all_nodes()).await;
    let plan = plan(&cluster.topology.cluster, &survey)?;
    let verdict = check_backups(&read_backups(env, &survey, &plan, &[bucket(store)]).await);
    if verdict.is_ok() {
        plan.to_string().lines().for_each(|line| recorder.note("operator", line));
        carry_out(env, log, &plan, env.now() + PATIENCE, |step| recorder.note("operator", step))
            .await?;
    }
    Ok(verdict)
}
