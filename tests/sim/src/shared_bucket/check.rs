//! What a backup promises, whatever else has used its URL.

use super::cluster::Cluster;
use super::ledger::Writes;
use super::{SharedBucket, client, writers};
use crate::check::Checker;
use crate::scenario::single_node;
use anyhow::{Context, Result, ensure};
use beam_backup::bucket::memory::Memory;
use beam_backup::continuous::catalog::{Catalog, Goal, Point};
use beam_backup::continuous::verify::verify;
use beam_server::node::BackupUse;
use beam_tests::backups::bucket;
use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// After the last fault, the writers of all clusters compete for this long. A change of the owner
/// fits into it.
const COMPETE_FOR: Duration = Duration::from_secs(12);

/// Restores a copy of the bucket as it is now into a new node, without `--to`. The node must have
/// all archived writes. Returns its database.
pub async fn plain_restore(shared: &Rc<SharedBucket>) -> Result<Writes> {
    let archived = shared.ledger.borrow().archived();
    let store = shared.store.copy();
    let version = newest(shared, &store).await?.version();
    let database = restored_from(shared, &store).await?;

    let missing = &archived - &database;
    let lost = &missing - &shared.ledger.borrow().skipped(version.epoch);
    if !lost.is_empty() {
        let text = format!(
            "a plain restore gives version {version}, which lacks the archived writes {lost:?}"
        );
        shared.recorder.violate(Checker::Archived, text);
    }
    Ok(database)
}

/// Returns the database that a new node gets from a store without `--to`.
pub async fn restored_from(shared: &Rc<SharedBucket>, store: &Arc<Memory>) -> Result<Writes> {
    let cluster = shared.new_cluster("check", &single_node())?;
    cluster.start_from(store, BackupUse::Restore(Goal::Latest)).await;
    let (_, database) = client::connect(&cluster).await?;
    cluster.destroy().await?;
    Ok(database)
}

/// Returns what a restore without `--to` would choose now.
pub async fn newest(shared: &SharedBucket, store: &Arc<Memory>) -> Result<Point> {
    let bucket = bucket(&store.copy());
    let catalog = Catalog::load(&shared.env, &bucket).await?;
    catalog.find(&shared.env, &bucket, Goal::Latest).await.context("a plain restore fails")
}

/// A cluster was fenced or refused, which must not happen to a live owner.
pub fn may_lose_backup(cluster: &Cluster, how: impl Display) {
    if cluster.standing.is_live_owner() {
        let text =
            format!("{} owns the backup, is alive and reaches the bucket, but {how}", cluster.name);
        cluster.shared.recorder.violate(Checker::Ownership, text);
    }
}

pub fn has_archived_nothing(copy: &Cluster) {
    if copy.standing.last_archived().is_some() {
        copy.shared.recorder.violate(
            Checker::Ownership,
            format!("the test copy {} has archived a write", copy.name),
        );
    }
}

/// Waits until a cluster has archived a new write.
pub async fn archives(cluster: &Cluster) -> Result<()> {
    let since = cluster.shared.env.now();
    let has_archived = async || {
        client::of(cluster).wake.notify_waiters();
        ensure!(
            cluster.standing.last_archived() >= Some(since),
            "{} archives no write",
            cluster.name
        );
        Ok(())
    };
    cluster.shared.patiently(has_archived).await
}

/// All faults end, and every cluster gets a writer. In the end, all clusters are lost.
pub async fn at_the_end(shared: &Rc<SharedBucket>) -> Result<()> {
    shared.recorder.note("operator", "starts a writer in each cluster that has none");
    for cluster in shared.clusters() {
        cluster.writers.cancel_interruption();
        if !cluster.writers.is_following.get() {
            writers::start(&cluster);
        }
    }
    shared.env.sleep(COMPETE_FOR).await;
    plain_restore(shared).await?;

    if let Err(error) = has_one_owner(shared).await {
        shared.recorder.violate(Checker::Ownership, format!("{error:#}"));
    }
    survives_loss_of_all(shared).await.context("after the loss of all clusters")
}

/// A live owner goes on archiving, and each earlier owner in another epoch ends fenced.
async fn has_one_owner(shared: &SharedBucket) -> Result<()> {
    for cluster in shared.clusters() {
        if cluster.standing.is_live_owner() {
            archives(&cluster).await?;
        }
    }

    let are_old_sites_fenced = async || {
        let current = newest(shared, &shared.store).await?.record.epoch();
        for cluster in shared.clusters() {
            let client = client::of(&cluster);
            if client.epoch != current && !client.archived.borrow().is_empty() {
                client.wake.notify_waiters();
                ensure!(
                    client.is_fenced.get(),
                    "{} is not fenced by its successor in epoch {current}",
                    cluster.name
                );
            }
        }
        Ok(())
    };
    shared.patiently(are_old_sites_fenced).await
}

/// A restored cluster continues the backup without any flag, whatever the others have left in the
/// bucket.
async fn survives_loss_of_all(shared: &Rc<SharedBucket>) -> Result<()> {
    let _no_pruning = shared.pruning.lock().await;
    shared.recorder.note("fault", "all clusters are lost");
    for cluster in shared.clusters() {
        cluster.destroy().await?;
    }

    let parent = newest(shared, &shared.store).await?.record.epoch();
    let successor = shared.new_cluster("site", &single_node())?;
    successor.start_from(&shared.store, BackupUse::Restore(Goal::Latest)).await;
    let epoch = client::start(&successor).await?.epoch;
    let skipped = shared.ledger.borrow().skipped(parent);
    shared.ledger.borrow_mut().skip(epoch, skipped);
    writers::start(&successor);
    archives(&successor).await?;
    successor.destroy().await?;
    plain_restore(shared).await?;

    let bucket = bucket(&shared.store);
    let catalog = Catalog::load(&shared.env, &bucket).await?;
    if let Some(damage) = verify(&shared.env, &bucket, &catalog, |_, _| {}).await?.damage.first() {
        shared
            .recorder
            .violate(Checker::Backups, format!("no fault has damaged the backup, but {damage}"));
    }
    Ok(())
}
