//! What each kind of event does. Those that take data from a cluster are in [`disasters`].

use super::cluster::Cluster;
use super::snapshot::Snapshot;
use super::writers::{self, Interruption};
use super::{SharedBucket, check, client, disasters, spawn};
use crate::chance::Chance;
use crate::scenario::{Event, Kind, single_node};
use anyhow::Result;
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::prune::prune;
use beam_backup::continuous::writer::WriterOptions;
use beam_server::node::BackupUse;
use beam_tests::backups::bucket;
use beam_wire::LogIndex;
use std::rc::Rc;
use std::time::Duration;

/// After an event, the oldest cluster that is not the owner is destroyed if more than so many run.
const CLUSTERS_MAX: usize = 3;
/// A new writer has claimed the backup and written a base within about so many requests.
const REQUESTS_MAX: usize = 30;

pub async fn happen(shared: &Rc<SharedBucket>, event: &Event) -> Result<()> {
    let chance = &Chance::new(shared.scenario.seed, &event.to_string());
    match event.kind {
        Kind::RestoreBeside => {
            shared.fire(event, "the backup is restored elsewhere");
            restore_elsewhere(shared, chance).await?;
        }
        Kind::RestoreCopy => restore_copy(shared, event, chance).await?,
        Kind::CloneDisks => clone_disks(shared, event, chance).await?,
        Kind::TakeOver => take_over(shared, event, chance).await?,
        Kind::FailOver => disasters::fail_over(shared, event, chance).await?,
        Kind::RestoreInPlace => disasters::restore_in_place(shared, event, chance).await?,
        Kind::PutDisksBack => disasters::put_disks_back(shared, event, chance).await?,
        Kind::RecoverWithBackup => disasters::lose_majority(shared, event, chance).await?,
        Kind::Prune => start_pruning(shared, event, chance),
        _ => happen_to_writers(&shared.victim(chance), event, chance),
    }

    // A later `--to` or `--take-over` could excuse what is lost by now.
    if chance.one_in(4) {
        check::plain_restore(shared).await?;
    }
    let mut others = shared.clusters();
    others.retain(|cluster| !Rc::ptr_eq(cluster, &shared.owner()));
    if others.len() >= CLUSTERS_MAX {
        shared.recorder.note("operator", format!("destroys {}", others[0].name));
        others[0].destroy().await?;
    }
    Ok(())
}

fn happen_to_writers(cluster: &Rc<Cluster>, event: &Event, chance: &Chance) {
    let shared = &cluster.shared;
    shared.fire(event, format!("in {}", cluster.name));
    let requests = chance.scaled(1..=8);
    match event.kind {
        Kind::Follow => writers::start(cluster),
        Kind::BackUpOnce => {
            maybe_interrupt(cluster, chance);
            writers::start_once(cluster);
        }
        Kind::KillWriter => writers::interrupt(cluster, Interruption::Kill(event.lasts), requests),
        Kind::PauseWriter => {
            writers::interrupt(cluster, Interruption::Pause(event.lasts), requests)
        }
        Kind::BucketFault => fail_requests(cluster, chance.pick(&[10, 50, 100]), event.lasts),
        other => unreachable!("{other:?} does not happen around a shared bucket"),
    }
}

/// Makes a share of the requests of a cluster's writers fail, while the next events happen.
pub fn fail_requests(cluster: &Rc<Cluster>, percent: usize, duration: Duration) {
    let shared = cluster.shared.clone();
    shared.recorder.note(
        "fault",
        format!("{percent} % of the requests of {} fail for {duration:?}", cluster.name),
    );
    let disruption = cluster.standing.disrupt();
    let store = cluster.store.clone();
    store.fail(percent);
    spawn(&cluster.shared.env, async move {
        shared.env.sleep(duration).await;
        store.fail(0);
        drop(disruption);
    });
}

/// Restores the backup into a new cluster, which then tries to continue it.
pub async fn restore_elsewhere(shared: &Rc<SharedBucket>, chance: &Chance) -> Result<()> {
    let cluster = shared.new_cluster("site", &single_node())?;
    restore(&cluster, chance).await?;
    shared.clusters.borrow_mut().push(cluster.clone());
    start_first_writer(&cluster, chance);
    Ok(())
}

/// Restores an empty cluster, sometimes with `--to`, and starts its client.
pub async fn restore(cluster: &Rc<Cluster>, chance: &Chance) -> Result<()> {
    let shared = &cluster.shared;
    let _no_pruning = shared.pruning.lock().await;
    let newest = check::newest(shared, &shared.store).await?;
    let goal = if chance.one_in(3) {
        let oldest =
            newest.run.bases.iter().map(|base| base.version.index).min().unwrap_or(newest.index);
        let back = chance.below(1 + (newest.index.0 - oldest.0) as usize);
        Goal::Index(Some(newest.record.epoch()), LogIndex(newest.index.0 - back as u64))
    } else {
        Goal::Latest
    };
    shared.recorder.note("operator", format!("restores {} to {goal:?}", cluster.name));
    let before = shared.store.copy();
    cluster.start_from(&shared.store, BackupUse::Restore(goal)).await;
    let client = client::start(cluster).await?;

    // The node has read the bucket between these two copies. A writer that went on may have claimed
    // it already.
    let after = shared.store.copy();
    let current = check::newest(shared, &after).await?.record.epoch();
    let read_by_node = if current == client.epoch { before } else { after };
    let mut skipped = shared.ledger.borrow().skipped(newest.record.epoch());
    skipped.extend(shared.ledger.borrow().skipped(current));
    if goal != Goal::Latest {
        skipped.extend(check::restored_from(shared, &read_by_node).await?);
    }
    shared.ledger.borrow_mut().skip(client.epoch, &skipped - &client.found);
    Ok(())
}

/// Makes a test copy, whose writer is pointed at the backup by mistake. The copy is destroyed when
/// the event ends.
async fn restore_copy(shared: &Rc<SharedBucket>, event: &Event, chance: &Chance) -> Result<()> {
    let copy = shared.new_cluster("copy", &single_node())?;
    shared.fire(event, &copy.name);
    let no_pruning = shared.pruning.lock().await;
    copy.start_from(&shared.store, BackupUse::Copy(Goal::Latest)).await;
    client::start(&copy).await?;
    drop(no_pruning);

    let options = WriterOptions { take_over: chance.one_in(2), ..WriterOptions::default() };
    writers::run_once(copy.clone(), options).await;
    writers::start(&copy);
    shared.env.sleep(event.lasts).await;
    check::has_archived_nothing(&copy);
    copy.destroy().await
}

async fn clone_disks(shared: &Rc<SharedBucket>, event: &Event, chance: &Chance) -> Result<()> {
    let original = shared.victim(chance);
    let clone = shared.new_cluster("clone", &original.topology)?;
    shared.fire(event, format!("{} is a clone of {}", clone.name, original.name));
    if chance.one_in(2) {
        // Both writers then start from the same entry of the bucket.
        writers::interrupt(&original, Interruption::Kill(chance.ms(1000..=10_000)), 0);
    }
    Snapshot::take(&original).await?.start_in(&clone).await?;
    shared.put_to_work(&clone).await?;
    start_first_writer(&clone, chance);
    Ok(())
}

/// Runs `beam backup URL --take-over`, which gives up the writes that the cluster lacks by then.
async fn take_over(shared: &Rc<SharedBucket>, event: &Event, chance: &Chance) -> Result<()> {
    let current = check::newest(shared, &shared.store).await?.record.epoch();
    let mut candidates = shared.clusters();
    candidates.retain(|cluster| client::of(cluster).epoch != current);
    if candidates.is_empty() {
        shared.skip(event, "all clusters are in the current epoch");
        return Ok(());
    }
    let cluster = chance.pick(&candidates);
    check::plain_restore(shared).await?;

    shared.fire(event, format!("by {}", cluster.name));
    let _disruptions =
        Vec::from_iter(shared.clusters().iter().map(|cluster| cluster.standing.disrupt()));
    maybe_interrupt(&cluster, chance);
    writers::run_once(
        cluster.clone(),
        WriterOptions { take_over: true, ..writers::draw_options(&cluster) },
    )
    .await;

    let client = client::of(&cluster);
    let mut ledger = shared.ledger.borrow_mut();
    let lacking = &ledger.of_others(client.id) - &client.found;
    ledger.skip(client.epoch, lacking);
    Ok(())
}

/// Prunes while the next events happen. Half of the runs are killed on the way.
fn start_pruning(shared: &Rc<SharedBucket>, event: &Event, chance: &Chance) {
    let keep = chance.pick(&[Duration::ZERO, event.lasts]);
    let requests = chance.one_in(2).then(|| chance.scaled(10..=60));
    shared.fire(event, format!("keeps {keep:?}, and is killed after {requests:?} requests"));
    let store = shared.store.client();
    store.cut_after(requests);

    let shared = shared.clone();
    spawn(&shared.env.clone(), async move {
        let _pruning = shared.pruning.lock().await;
        let text = match prune(&shared.env, &bucket(&store), keep, false).await {
            Ok(pruned) => {
                format!("has deleted {} bases and {} other objects", pruned.bases, pruned.objects)
            }
            Err(error) => format!("fails: {error}"),
        };
        shared.recorder.note("prune", text);
    });
}

fn start_first_writer(cluster: &Rc<Cluster>, chance: &Chance) {
    maybe_interrupt(cluster, chance);
    if chance.one_in(4) { writers::start_once(cluster) } else { writers::start(cluster) }
}

/// A third of the new writers is killed or paused at one of its first requests.
fn maybe_interrupt(cluster: &Cluster, chance: &Chance) {
    if chance.one_in(3) {
        let duration = chance.ms(1000..=20_000);
        let interruption =
            chance.pick(&[Interruption::Kill(duration), Interruption::Pause(duration)]);
        writers::interrupt(cluster, interruption, 1 + chance.below(REQUESTS_MAX) as u64);
    }
}
