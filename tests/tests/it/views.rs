//! Views bootstrap from replicas when the log no longer has the entries that they need.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position, QueryResult, Version, is_serving};
use beam_control::verify::verify;
use beam_disk::sim::Loss;
use beam_remote::view::RemoteViews;
use beam_segments::{Lifetimes, Order};
use beam_server::local::checks;
use beam_store::{Selection, Store, StoreOptions, orders};
use beam_testbed::eventually;
use beam_tests::{SimCluster, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::message::view::Served;
use beam_wire::{LogIndex, Name, Space};
use std::path::Path;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
/// Until then, api nodes may report the last status of a view that was killed.
const STATUS_DELAY: Duration = Duration::from_secs(1);
/// Small, so that a short log has a checkpoint: entries before the oldest one can be truncated.
const CHECKPOINT: u64 = 40;

async fn start(world: SimWorld) -> Result<SimCluster> {
    SimCluster::start(world, 0.0, |topology| {
        topology.verdicts.slots_log2 = 12;
        topology.view.checkpoint = Some(CHECKPOINT);
    })
    .await
}

/// Increments a counter and adds facts: this creates history, and terms that are stored in the
/// dictionary.
async fn write(client: &Client, from: u64, to: u64) -> Result<Version> {
    let mut last = None;
    for i in from..to {
        let update = format!(
            "DELETE {{ <urn:counter> <urn:is> ?n }} INSERT {{ <urn:counter> <urn:is> {i} . \
             <urn:thing:{i}> <urn:says> \"a text that is too long to lie in an id, number {i}\" \
             }} WHERE {{ OPTIONAL {{ <urn:counter> <urn:is> ?n }} }}"
        );
        last = Some(client.update(&update).await?.version);
    }
    last.context("nothing was written")
}

/// All facts at a version, read from the client's datacenter.
async fn everything(client: &Client, at: Version) -> Result<QueryResult> {
    Ok(client
        .query_all("SELECT ?s ?p ?o { ?s ?p ?o } ORDER BY ?s ?p ?o", Position::Exact(at))
        .await?)
}

/// After the log was truncated, one view is wiped, then all views of a datacenter. They bootstrap
/// from replicas without help, and return the same answers for current and earlier versions.
#[test]
fn wiped_views_bootstrap_from_replicas_after_truncation() {
    with_large_stack(wiped);
}

fn wiped() -> Result<()> {
    SimWorld::run(3, |world| async move {
        let mut cluster = start(world).await?;
        let env = cluster.env();
        let clients = cluster.clients(PATIENCE).await?;
        let datacenters = cluster.topology.datacenters.clone();
        let (here, there) = (&clients[&datacenters[0]], &clients[&datacenters[1]]);
        let early = write(here, 0, 60).await?;
        let late = write(here, 60, 100).await?;

        // Truncates up to the oldest checkpoint.
        cluster.truncate_log(here, CHECKPOINT, PATIENCE).await?;

        let victim = Name::new("view-va-1a")?;
        cluster.kill_node(&victim, Loss::Nothing).await;
        cluster.wipe_view(&victim)?;
        cluster.start_node(&victim).await?;
        env.sleep(STATUS_DELAY).await;
        checks::until_serving(&env, &clients, PATIENCE).await.context("with one view wiped")?;

        let expected = [everything(there, early).await?, everything(there, late).await?];
        ensure!(
            expected[1].rows.len() == 101,
            "the other datacenter has {} rows",
            expected[1].rows.len()
        );
        let views: Vec<Name> =
            cluster.topology.nodes_in(&datacenters[0]).map(|n| n.name.clone()).collect();
        let views: Vec<Name> =
            views.into_iter().filter(|name| name.as_str().starts_with("view")).collect();
        for view in &views {
            cluster.kill_node(view, Loss::Nothing).await;
            cluster.wipe_view(view)?;
        }
        for view in &views {
            cluster.start_node(view).await?;
        }
        env.sleep(STATUS_DELAY).await;
        checks::until_serving(&env, &clients, PATIENCE)
            .await
            .context("with all views of a datacenter wiped")?;
        let status = here.status().await?;
        let home = status.views.iter().filter(|view| view.datacenter == datacenters[0]);
        ensure!(
            home.filter(|view| view.status.as_ref().is_ok_and(is_serving)).count() == views.len()
        );
        for (at, expected) in [early, late].into_iter().zip(expected) {
            let found = everything(here, at).await?;
            ensure!(
                found.rows == expected.rows,
                "at {at}: {} rows, expected {}",
                found.rows.len(),
                expected.rows.len()
            );
        }
        // They judge new transactions as their replicas do.
        write(here, 100, 110).await?;
        Ok(())
    })
}

/// A view was killed during its bootstrap, with a verdict checkpoint but no facts. At its next
/// start the log is complete: the view must read all of it, and ignore the checkpoint.
#[test]
fn an_interrupted_bootstrap_without_facts_is_discarded() {
    with_large_stack(|| {
        SimWorld::run(5, |world| async move {
            let mut cluster = start(world).await?;
            let env = cluster.env();
            let clients = cluster.clients(PATIENCE).await?;
            let datacenters = cluster.topology.datacenters.clone();
            let (here, there) = (&clients[&datacenters[0]], &clients[&datacenters[1]]);
            let late = write(here, 0, 100).await?;
            let expected = everything(there, late).await?;

            let [victim, twin] = [Name::new("view-va-1a")?, Name::new("view-va-1b")?];
            let checkpoint_and_serves = async || {
                let status = here.status().await?;
                let view = status
                    .views
                    .into_iter()
                    .find(|view| view.node == victim)
                    .context("the victim")?;
                let status = view.status.map_err(|error| anyhow::anyhow!("{error}"))?;
                anyhow::Ok((status.checkpoint, status.serves))
            };
            let checkpointed = eventually("the view has a checkpoint");
            let (_, serves) =
                checkpointed.sees(checkpoint_and_serves, |(at, _)| at.0 >= CHECKPOINT).await?;
            cluster.kill_node(&victim, Loss::Nothing).await;
            leave_only_the_checkpoint(
                &cluster.view_directory(&victim),
                &cluster.topology.cluster,
                &serves,
                cluster.store_options(),
            )?;
            cluster.start_node(&victim).await?;
            checks::until_serving(&env, &clients, PATIENCE).await?;
            cluster.kill_node(&twin, Loss::Nothing).await;
            let found = everything(here, late).await?;
            ensure!(
                found.rows == expected.rows,
                "{} rows, expected {}",
                found.rows.len(),
                expected.rows.len()
            );
            Ok(())
        })
    });
}

/// Deletes the data of a view except for its verdict checkpoint.
fn leave_only_the_checkpoint(
    home: &Path,
    cluster: &Name,
    serves: &[Served],
    options: StoreOptions,
) -> Result<()> {
    let directory = [home.to_path_buf()]
        .into_iter()
        .chain(std::fs::read_dir(home)?.filter_map(|entry| Some(entry.ok()?.path())))
        .find(|directory| directory.join("view.txt").exists())
        .with_context(|| format!("{} has no view", home.display()))?;
    let kept = Store::open(&directory, cluster, serves, &options)?
        .snapshot()
        .checkpoint_pieces(&[])
        .chunk(usize::MAX)?;
    ensure!(!kept.is_empty(), "it has no checkpoint");
    Store::discard(&directory)?;
    let store = Store::open(&directory, cluster, serves, &options)?;
    store.put_checkpoint(&kept)?;
    Ok(store.persist().map(drop)?)
}

/// A view bootstrapped from a corrupt replica, and was killed before it could compare checksums
/// with the others. It does so after its restart, and bootstraps again.
#[test]
fn a_bootstrapped_view_is_verified_even_after_a_restart() {
    with_large_stack(|| {
        SimWorld::run(6, |world| async move {
            let mut cluster = start(world).await?;
            let env = cluster.env();
            let clients = cluster.clients(PATIENCE).await?;
            let home = cluster.topology.datacenters[0].clone();
            write(&clients[&home], 0, 100).await?;
            cluster.truncate_log(&clients[&home], CHECKPOINT, PATIENCE).await?;
            let (peers, directory, _) = cluster.nodes(&home)?;
            let views = RemoteViews::start(&env, peers, directory, home);

            let victim = Name::new("view-va-1a")?;
            let mut serves = cluster.topology.node(&victim).context("the victim")?.serves.clone();
            serves.sort_unstable();
            let (directory, of) =
                (cluster.view_directory(&victim), cluster.topology.cluster.clone());
            let options = cluster.store_options();
            let open = || Store::open(&directory, &of, &serves, &options);
            cluster.kill_node(&victim, Loss::Nothing).await;
            as_copied_without_a_fact(&open()?)?;
            cluster.start_node(&victim).await?;

            env.sleep(PATIENCE).await;
            checks::until_serving(&env, &clients, PATIENCE).await?;
            let report = verify(&env, &views, false, env.now() + PATIENCE).await;
            ensure!(
                report.all_agree() && report.missing.is_empty(),
                "the damage was not found: {report:?}"
            );
            cluster.kill_node(&victim, Loss::Nothing).await;
            ensure!(!open()?.awaits_comparison(), "it would be compared again after each start");
            Ok(())
        })
    });
}

/// Leaves the store as a bootstrap from a replica that has lost a fact of the subject space.
fn as_copied_without_a_fact(store: &Store) -> Result<()> {
    let mut live = store.snapshot().versions(&Selection::of(Order::Spog, Lifetimes::LIVE))?;
    let (fact, inserted, _) = live.next().context("there are facts")??;
    let mut batch = store.batch();
    batch.delete(orders(Space::Subject), &fact, inserted, LogIndex(0));
    batch.commit()?;
    Ok(store.finish_copy(&store.progress())?)
}
