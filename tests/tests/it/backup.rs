//! The database is backed up under write load, and restored into a cluster with other partitions.

use anyhow::{Context, Result, ensure};
use beam_backup::Source;
use beam_backup::directory::database::{Taken, back_up_database, base_in, check, log_in};
use beam_backup::directory::fill::{FillError, fill};
use beam_backup::directory::restore;
use beam_backup::directory::verify::verify_base;
use beam_backup::restore::NewLog;
use beam_client::{Client, Position, Version};
use beam_log::types::LogNode;
use beam_remote::log::RemoteLog;
use beam_remote::view::RemoteViews;
use beam_server::local::checks;
use beam_server::node::{begin_body, log_options};
use beam_tests::{SimCluster, with_large_stack};
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, LogIndex, Name, Range, Role, Term};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
/// Small, so that a short log has a checkpoint.
const CHECKPOINT: u64 = 40;

fn small(topology: &mut Topology) {
    topology.verdicts.slots_log2 = 12;
    topology.view.checkpoint = Some(CHECKPOINT);
}

/// Increments a counter and adds a fact: this creates history, and terms that are stored in the
/// dictionary.
async fn write(client: &Client, i: usize) -> Result<Version> {
    let update = format!(
        "DELETE {{ <urn:counter> <urn:is> ?n }} INSERT {{ <urn:counter> <urn:is> {i} . \
         <urn:thing:{i}> <urn:says> \"a text that is too long to lie in an id, number {i}\" }} \
         WHERE {{ OPTIONAL {{ <urn:counter> <urn:is> ?n }} }}"
    );
    Ok(client.update(&update).await?.version)
}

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

/// The versions of all writes, by number.
type WriteVersions = Arc<Mutex<Vec<Version>>>;

/// Runs backups from one datacenter.
struct Operator {
    env: Env,
    cluster: Name,
    log: RemoteLog,
    views: RemoteViews,
}

impl Operator {
    fn of(cluster: &mut SimCluster, near: &Name) -> Result<Operator> {
        let env = cluster.env();
        let (peers, nodes, log) = cluster.nodes(near)?;
        let views = RemoteViews::start(&env, peers, nodes, near.clone());
        Ok(Operator { env, cluster: cluster.topology.cluster.clone(), log, views })
    }

    /// Returns none if it was interrupted after this time.
    async fn take(&self, directory: &Path, within: Duration) -> Result<Option<Taken>> {
        let (cluster, me) = (self.cluster.clone(), Name::new("backup")?);
        let source = Source {
            cluster,
            me,
            log: self.log.clone(),
            views: self.views.clone(),
            idle: PATIENCE,
        };
        match self.env.timeout(within, back_up_database(&self.env, source, directory, |_| {})).await
        {
            Ok(taken) => Ok(Some(taken?)),
            Err(_) => Ok(None),
        }
    }
}

#[test]
fn a_backup_under_load_restores_into_other_partitions() {
    with_large_stack(|| {
        let backup = tempfile::tempdir()?;
        let directory = backup.path().to_owned();
        let (written, whole) = SimWorld::run(5, |world| under_load(world, directory))?;
        let directory = backup.path().to_owned();
        SimWorld::run(6, |world| restore_with_other_partitions(world, directory, written, whole))?;
        let directory = backup.path().to_owned();
        SimWorld::run(7, |world| damage_is_named(world, directory))
    });
}

/// Returns all writes and the version of the base.
async fn under_load(
    world: SimWorld,
    directory: std::path::PathBuf,
) -> Result<(Vec<Version>, Version)> {
    let mut cluster = SimCluster::start(world, 0.0, small).await?;
    let env = cluster.env();
    let clients = cluster.clients(PATIENCE).await?;
    let datacenters = cluster.topology.datacenters.clone();
    let here = &clients[&datacenters[0]];
    let admin = cluster.client(&datacenters[0], &datacenters[..1], ClientRole::Admin).await?;
    admin.set_text_index("urn:says", beam_client::Analyzer::Words).await?;
    let written = WriteVersions::default();
    for i in 0..70 {
        let version = write(here, i).await?;
        written.lock().expect("not poisoned").push(version);
    }

    // After this truncation, the log alone no longer holds the whole database.
    cluster.truncate_log(here, CHECKPOINT, PATIENCE).await?;

    // A client writes continuously during the backup.
    let writer = cluster.client(&datacenters[0], &datacenters[..1], ClientRole::Writer).await?;
    let (numbers, stop) = (written.clone(), Arc::new(Mutex::new(false)));
    let stopped = stop.clone();
    let failed = Arc::new(Mutex::new(None));
    let failure = failed.clone();
    let _writing = env.tasks().serve("writer", async move {
        for i in 70.. {
            if *stopped.lock().expect("not poisoned") {
                return;
            }
            match write(&writer, i).await {
                Ok(version) => numbers.lock().expect("not poisoned").push(version),
                Err(error) => {
                    *failure.lock().expect("not poisoned") = Some(error);
                    return;
                }
            }
        }
    });
    // Interrupted repeatedly, it resumes each time.
    let operators = [
        Operator::of(&mut cluster, &datacenters[1])?,
        Operator::of(&mut cluster, &datacenters[2])?,
    ];
    let (mut within, mut broken) = (Duration::from_millis(20), 0);
    let taken = loop {
        match operators[0].take(&directory, within).await? {
            Some(taken) => break taken,
            None => (within, broken) = (within + Duration::from_millis(20), broken + 1),
        }
    };
    let whole = taken.base.whole.context("a complete base")?;
    ensure!(broken > 3, "it was interrupted only {broken} times");
    ensure!(check(&directory)?.1 == whole);
    // A later run adds the new log entries only.
    env.sleep(Duration::from_secs(5)).await;
    *stop.lock().expect("not poisoned") = true;
    env.sleep(Duration::from_secs(1)).await;
    ensure!(failed.lock().expect("not poisoned").is_none(), "a write has failed");
    let later = operators[1].take(&directory, PATIENCE).await?.context("the second run")?;
    ensure!(later.base == taken.base && later.added.last > taken.added.last, "{:?}", later.added);
    let written = written.lock().expect("not poisoned").clone();
    println!(
        "{} writes, base {}, interrupted {broken} times, log up to {:?}",
        written.len(),
        whole.at,
        later.added.last
    );
    Ok((written, whole.at))
}

/// A database that was just created can be backed up.
#[test]
fn a_database_of_one_fact_is_backed_up() {
    with_large_stack(|| {
        let backup = tempfile::tempdir()?;
        let directory = backup.path().to_owned();
        SimWorld::run(8, |world| async move {
            let mut cluster = SimCluster::start(world, 0.0, |_| {}).await?;
            let clients = cluster.clients(PATIENCE).await?;
            let here = cluster.topology.datacenters[0].clone();
            write(&clients[&here], 0).await?;
            let taken = Operator::of(&mut cluster, &here)?
                .take(&directory, PATIENCE)
                .await?
                .context("the backup")?;
            ensure!(check(&directory)?.1 == taken.base.whole.context("a complete base")?);

            // Views save a checkpoint after a large transaction, so no entry follows the base.
            let mut bulk = clients[&here].bulk().await?;
            bulk.insert(["urn:a", "urn:b", "urn:c"].map(|iri| Term::Iri(iri.into())), None).await?;
            let version = bulk.commit().await?;
            clients[&here].query_all("ASK {}", Position::Latest).await?;
            let directory = directory.join("later");
            Operator::of(&mut cluster, &here)?
                .take(&directory, PATIENCE)
                .await?
                .context("the backup")?;
            let (_, whole, log) = check(&directory)?;
            ensure!(whole.at == version && log.last() == Some(version.index));
            Ok(())
        })
    });
}

/// Three partitions instead of two. In each datacenter, two views serve the last one.
fn other_partitions(topology: &mut Topology) {
    small(topology);
    // Restored views write no checkpoint in this test: others must still be able to bootstrap from
    // them.
    topology.view.checkpoint = Some(1 << 20);
    for (number, node) in
        topology.nodes.iter_mut().filter(|node| node.has_role(Role::View)).enumerate()
    {
        let part = [0, 1, 2, 2][number % 4];
        node.serves.iter_mut().for_each(|served| served.range = Range::partition(part, 3));
    }
}

async fn restore_with_other_partitions(
    world: SimWorld,
    backup: std::path::PathBuf,
    written: Vec<Version>,
    base: Version,
) -> Result<()> {
    let mut cluster = SimCluster::prepare(world, 0.0, other_partitions)?;
    let (env, topology) = (cluster.env(), cluster.topology.clone());
    // A version between the base and the end of the log.
    let after_base = written.iter().filter(|version| version.index > base.index).count();
    ensure!(after_base > 10, "only {after_base} writes came after the base");
    let last = written.len() - after_base / 2;

    // Restores one log node and the views of two datacenters. Those of the third start empty.
    let seed = topology.nodes_with(Role::Log).next().context("a log node")?;
    let target = NewLog {
        disk: cluster.disk(&seed.name).context("its disk")?,
        options: log_options(&topology, seed).store,
        node: LogNode { node: seed.name.clone(), datacenter: seed.datacenter.clone() },
        body: begin_body,
    };
    let made = restore(&env, &log_in(&backup), Some(written[last].index), target, |_| {}).await?;
    ensure!(made.first > LogIndex(0) && made.kept == written[last].index, "{made:?}");
    let empty = &topology.datacenters[2];
    for view in topology.nodes_with(Role::View).filter(|node| node.datacenter != *empty) {
        let directory = cluster.view_directory(&view.name);
        let filled =
            fill(&env, &backup, &topology.cluster, &view.serves, &directory, |_, _| {}).await?;
        ensure!(filled.at == base);
    }
    for node in
        topology.nodes.iter().filter(|node| !node.has_role(Role::Log) || node.name == seed.name)
    {
        cluster.start_node(&node.name).await?;
    }
    let clients = cluster.clients(PATIENCE).await?;
    checks::until_serving(&env, &clients, PATIENCE).await?;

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
        ensure!(write(client, i).await?.epoch == made.epoch);
    }
    for client in clients.values() {
        is_as_after(client, last + 5, Position::Latest).await?;
    }
    Ok(())
}

async fn damage_is_named(world: SimWorld, backup: std::path::PathBuf) -> Result<()> {
    let env: Env = world.env("reader");
    let (base, ..) = check(&backup)?;
    let directory = base_in(&backup);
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
        let refused = fill(
            &env,
            &backup,
            &base.cluster,
            &beam_backup::directory::base::EVERYTHING,
            view.path(),
            |_, _| {},
        )
        .await;
        ensure!(matches!(refused, Err(FillError::Damaged { .. })), "{refused:?}");
        std::fs::write(&path, whole)?;
    }
    Ok(())
}
