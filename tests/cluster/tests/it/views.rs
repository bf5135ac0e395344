//! Views bootstrap from replicas when the log no longer has the entries that they need.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position, QueryResult, Version, is_serving};
use beam_disk::sim::Loss;
use beam_segments::{Lifetimes, Order};
use beam_store::{Selection, Store, StoreOptions, orders};
use beam_tests::layouts::views_in_va_and_or;
use beam_tests::{ClientExt, PATIENCE, SimCluster, eventually, name, seconds, simulate};
use beam_wire::env::sim::SimWorld;
use beam_wire::message::view::Served;
use beam_wire::{LogIndex, Name, Role, Space};
use std::path::Path;
use std::time::Duration;

/// Until then, api nodes may report the last status of a view that was killed.
const STATUS_DELAY: Duration = seconds(1);
/// Small, so that a short log has a checkpoint: entries before the oldest one can be truncated.
const CHECKPOINT: u64 = 10;

async fn start(world: SimWorld) -> Result<SimCluster> {
    SimCluster::start_with(world, |topology| {
        views_in_va_and_or(topology);
        topology.view.checkpoint = Some(CHECKPOINT);
    })
    .await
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
    simulate(3, async |world| {
        let mut cluster = start(world).await?;
        let env = cluster.env();
        let clients = cluster.clients().await?;
        let datacenters = cluster.topology.datacenters.clone();
        let (here, there) = (&clients[&datacenters[0]], &clients[&datacenters[1]]);
        let early = here.write_numbered(0..15).await?;
        let late = here.write_numbered(15..25).await?;

        // Truncates up to the oldest checkpoint.
        cluster.truncate_log(here, CHECKPOINT).await?;

        let victim = name("view-va-1a");
        cluster.restart_wiped(&victim).await?;
        env.sleep(STATUS_DELAY).await;
        cluster.until_serving(&clients).await.context("with one view wiped")?;

        let expected = [everything(there, early).await?, everything(there, late).await?];
        ensure!(
            expected[1].rows.len() == 26,
            "the other datacenter has {} rows",
            expected[1].rows.len()
        );
        let views = cluster.names_with(Role::View, "va");
        for view in &views {
            cluster.kill_node(view, Loss::Nothing).await;
            cluster.wipe_view(view)?;
        }
        cluster.start_nodes(&views).await?;
        env.sleep(STATUS_DELAY).await;
        cluster.until_serving(&clients).await.context("with all views of a datacenter wiped")?;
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
        here.write_numbered(25..28).await?;
        Ok(())
    });
}

/// A view was killed during its bootstrap, with a verdict checkpoint but no facts. At its next
/// start the log is complete: the view must read all of it, and ignore the checkpoint.
#[test]
fn an_interrupted_bootstrap_without_facts_is_discarded() {
    simulate(5, async |world| {
        let mut cluster = start(world).await?;
        let clients = cluster.clients().await?;
        let datacenters = cluster.topology.datacenters.clone();
        let (here, there) = (&clients[&datacenters[0]], &clients[&datacenters[1]]);
        let late = here.write_numbered(0..25).await?;
        let expected = everything(there, late).await?;

        let [victim, twin] = [name("view-va-1a"), name("view-va-1b")];
        let checkpoint_and_serves = async || {
            let status = here.status().await?;
            let view =
                status.views.into_iter().find(|view| view.node == victim).context("the victim")?;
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
        cluster.until_serving(&clients).await?;
        cluster.kill_node(&twin, Loss::Nothing).await;
        let found = everything(here, late).await?;
        ensure!(
            found.rows == expected.rows,
            "{} rows, expected {}",
            found.rows.len(),
            expected.rows.len()
        );
        Ok(())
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
    simulate(6, async |world| {
        let mut cluster = start(world).await?;
        let env = cluster.env();
        let clients = cluster.clients().await?;
        let home = cluster.topology.datacenters[0].clone();
        clients[&home].write_numbered(0..25).await?;
        cluster.truncate_log(&clients[&home], CHECKPOINT).await?;
        let operator = cluster.operator().await?;

        let victim = name("view-va-1a");

        cluster.kill_node(&victim, Loss::Nothing).await;
        as_copied_without_a_fact(&cluster.open_store(&victim)?)?;
        cluster.start_node(&victim).await?;

        env.sleep(PATIENCE).await;
        cluster.until_serving(&clients).await?;
        let report = operator.verify(false).await;
        ensure!(
            report.all_agree() && report.missing.is_empty(),
            "the damage was not found: {report:?}"
        );
        cluster.kill_node(&victim, Loss::Nothing).await;
        ensure!(
            !cluster.open_store(&victim)?.awaits_comparison(),
            "it would be compared again after each start"
        );
        Ok(())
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
