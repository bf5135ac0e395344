//! The database is backed up under write load, and restored into a cluster with other partitions.

use anyhow::{Context, Result, ensure};
use beam_backup::directory::base::EVERYTHING;
use beam_backup::directory::database::{base_in, check};
use beam_backup::directory::fill::{FillError, fill};
use beam_backup::directory::verify::verify_base;
use beam_client::{Client, Position, Version};
use beam_tests::layouts::{logs_and_va, one_replica, three_partitions};
use beam_tests::{ClientExt, PATIENCE, SimCluster, iri, ms, seconds, simulate};
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use beam_wire::{LogIndex, Role};
use futures::future::try_join;
use std::cell::Cell;
use std::path::Path;

/// Small, so that a short log has a checkpoint.
const CHECKPOINT: u64 = 20;

/// Checks that the database has the content that it had after write number `i`.
async fn is_as_after(client: &Client, i: usize, position: Position) -> Result<()> {
    let counter = client.query_all("SELECT ?n { <urn:counter> <urn:is> ?n }", position).await?;
    let counter: Vec<String> = counter.rows.iter().map(|row| format!("{:?}", row[0])).collect();
    ensure!(
        counter.len() == 1 && counter[0].contains(&format!("\"{i}\"")),
        "the counter is {counter:?}, not {i}"
    );
    let things = client.query_all("SELECT ?t ?x { ?t <urn:says> ?x }", position).await?;
    ensure!(things.rows.len() == i + 1, "{} facts after write {i}", things.rows.len());
    for row in things.rows {
        let [Some(thing), Some(text)] = &row[..] else { anyhow::bail!("an incomplete row") };
        let number: usize = format!("{thing:?}")
            .rsplit(':')
            .next()
            .context("a number")?
            .trim_end_matches(['"', ')'])
            .parse()?;
        ensure!(
            number <= i && format!("{text:?}").contains(&format!("number {number}\"")),
            "{thing:?} has {text:?}"
        );
    }
    Ok(())
}

#[test]
fn a_backup_under_load_restores_into_other_partitions() {
    let directory = tempfile::tempdir().unwrap();
    let backup = directory.path();
    let (written, whole) = simulate(5, async |world| under_load(world, backup).await);
    simulate(6, async |world| restore_with_other_partitions(world, backup, written, whole).await);
    simulate(7, async |world| damage_is_named(world, backup).await);
}

/// Returns all writes and the version of the base.
async fn under_load(world: SimWorld, directory: &Path) -> Result<(Vec<Version>, Version)> {
    let mut cluster = SimCluster::start_with(world, |topology| {
        one_replica(topology);
        topology.view.checkpoint = Some(CHECKPOINT);
    })
    .await?;
    let env = cluster.env();
    let admin = cluster.admin().await?;
    admin.set_text_index("urn:says", beam_client::Analyzer::Words).await?;
    let mut written = Vec::new();
    for i in 0..35 {
        written.push(admin.write_numbered(i..i + 1).await?);
    }

    // After this truncation, the log alone no longer holds the whole database.
    cluster.truncate_log(&admin, CHECKPOINT).await?;

    // A client writes continuously during the backup.
    let is_over = Cell::new(false);
    let writing = async {
        while !is_over.get() {
            written.push(admin.write_numbered(written.len()..written.len() + 1).await?);
        }
        Ok(())
    };

    // Interrupted repeatedly, the backup resumes each time.
    let operators = [cluster.operator_in("or")?, cluster.operator_in("ie")?];
    let mut broken = 0;
    let backing_up = async {
        let taken = loop {
            match env.timeout(ms(20) * (broken + 1), operators[0].back_up(directory)).await {
                Ok(taken) => break taken?,
                Err(_) => broken += 1,
            }
        };
        ensure!(Some(check(directory)?.1) == taken.base.whole);
        env.sleep(seconds(3)).await;
        is_over.set(true);
        Ok(taken)
    };
    let ((), taken) = try_join(writing, backing_up).await?;
    let whole = taken.base.whole.context("a complete base")?;
    ensure!(broken > 3, "it was interrupted only {broken} times");

    // A later run adds the new log entries only.
    env.sleep(seconds(1)).await;
    let later = env.timeout(PATIENCE, operators[1].back_up(directory)).await??;
    ensure!(later.base == taken.base && later.added.last > taken.added.last, "{:?}", later.added);
    Ok((written, whole.at))
}

/// A database that was just created can be backed up.
#[test]
fn a_database_of_one_fact_is_backed_up() {
    simulate(8, async |world| {
        let directory = tempfile::tempdir()?;
        let mut cluster = SimCluster::start_with(world, logs_and_va).await?;
        let client = cluster.writer().await?;
        client.write_numbered(0..1).await?;
        let taken = cluster.operator().await?.back_up(directory.path()).await?;
        ensure!(check(directory.path())?.1 == taken.base.whole.context("a complete base")?);

        // Views save a checkpoint after a large transaction, so no entry follows the base.
        let mut bulk = client.bulk().await?;
        bulk.insert(["urn:a", "urn:b", "urn:c"].map(iri), None).await?;
        let version = bulk.commit().await?;
        client.latest().await?;
        let later = directory.path().join("later");
        cluster.operator().await?.back_up(&later).await?;
        let (_, whole, log) = check(&later)?;
        ensure!(whole.at == version && log.last() == Some(version.index));
        Ok(())
    });
}

/// Three partitions instead of two. In each datacenter, two views serve the last one.
fn other_partitions(topology: &mut Topology) {
    three_partitions(topology);
    // Restored views write no checkpoint in this test: others must still be able to bootstrap from
    // them.
    topology.view.checkpoint = Some(1 << 20);
}

async fn restore_with_other_partitions(
    world: SimWorld,
    backup: &Path,
    written: Vec<Version>,
    base: Version,
) -> Result<()> {
    let mut cluster = SimCluster::prepare(world, other_partitions)?;
    let topology = cluster.topology.clone();
    // A version between the base and the end of the log.
    let after_base = written.iter().filter(|version| version.index > base.index).count();
    ensure!(after_base > 10, "only {after_base} writes came after the base");
    let last = written.len() - after_base / 2;

    // Restores one log node and the views of two datacenters. Those of the third start empty.
    let made = cluster.restore_log(backup, Some(written[last].index)).await?;
    ensure!(made.first > LogIndex(0) && made.kept == written[last].index, "{made:?}");
    let empty = &topology.datacenters[2];
    for view in topology.nodes_with(Role::View).filter(|node| node.datacenter != *empty) {
        ensure!(cluster.fill_view(backup, &view.name).await?.at == base);
    }
    cluster.start_restored().await?;
    let clients = cluster.clients().await?;

    // The content is complete, also at earlier versions since the base.
    for (datacenter, client) in &clients {
        is_as_after(client, last, Position::Latest)
            .await
            .with_context(|| format!("in {datacenter}"))?;
        crate::search::search_in_index(client).await?;
        let before =
            written.iter().position(|version| version.index > base.index).context("a write")?;
        for i in [before, (before + last) / 2] {
            let at = Version { epoch: made.epoch, index: written[i].index };
            is_as_after(client, i, Position::Exact(at))
                .await
                .with_context(|| format!("in {datacenter} at {at}"))?;
        }
    }
    // New transactions are judged against the restored data.
    let client = &clients[&topology.datacenters[0]];
    for i in last + 1..last + 6 {
        ensure!(client.write_numbered(i..i + 1).await?.epoch == made.epoch);
    }
    for client in clients.values() {
        is_as_after(client, last + 5, Position::Latest).await?;
    }
    Ok(())
}

async fn damage_is_named(world: SimWorld, backup: &Path) -> Result<()> {
    let env = world.env("reader");
    let (base, ..) = check(backup)?;
    let directory = base_in(backup);
    ensure!(verify_base(&env, &directory, &base, |_, _| {}).await.is_empty());
    for piece in &base.pieces {
        let path = directory.join(&piece.file);
        let whole = std::fs::read(&path)?;
        for at in (0..whole.len()).step_by(7) {
            let mut rotten = whole.clone();
            rotten[at] ^= 1;
            std::fs::write(&path, rotten)?;
            let found = verify_base(&env, &directory, &base, |_, _| {}).await;
            ensure!(
                found.len() == 1 && found[0].0 == *piece,
                "byte {at} of {}: {found:?}",
                piece.file
            );
        }
        let view = tempfile::tempdir()?;
        let refused = fill(&env, backup, &base.cluster, &EVERYTHING, view.path(), |_, _| {}).await;
        ensure!(matches!(refused, Err(FillError::Damaged { .. })), "{refused:?}");
        std::fs::write(&path, whole)?;
    }
    Ok(())
}
