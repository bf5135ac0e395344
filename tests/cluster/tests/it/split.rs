//! Who runs a query that is split over replicas. `tests/program/queries/split.rs` compares the
//! answers.

use anyhow::{Result, ensure};
use beam_client::{Client, Position, Summary};
use beam_cores::Cores;
use beam_disk::sim::Loss;
use beam_tests::layouts::empty_topology;
use beam_tests::{SimCluster, integer, ms, name, seconds, simulate};
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Size, Sizes};
use beam_wire::message::log::Entry;
use beam_wire::probe::{self, Branch, Bug, Observer};
use beam_wire::{Epoch, LogIndex, Role};
use futures::future::try_join_all;
use std::cell::Cell;
use std::rc::Rc;
use std::sync::LazyLock;

const REPLICAS: u32 = 4;
const TEXTS: usize = 400;
const QUERY: &str = "SELECT (COUNT(*) AS ?n) { ?s <urn:says> ?text FILTER CONTAINS(?text, '0.') }";

async fn loaded(world: SimWorld) -> Result<(SimCluster, Client)> {
    let mut nodes = empty_topology(&["a"]).node("log", "a", &[Role::Log, Role::Api]);
    for i in 0..REPLICAS {
        nodes = nodes.node(&format!("view-{i}"), "a", &[Role::View]);
    }
    let world =
        world.with_sizes(Sizes::default().with(Size::BatchRows, 64).with(Size::SplitWork, 64));
    let mut cluster = SimCluster::of(world, nodes.build())?;
    cluster.start_all().await?;
    let client = cluster.writer().await?;

    let facts = String::from_iter(
        (0..TEXTS).map(|i| format!("<urn:{i}> <urn:says> 'This is the text {i}.' . ")),
    );
    client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
    cluster.sleep(seconds(10)).await;
    Ok((cluster, client))
}

/// Runs the query, and checks its answer.
async fn count(client: &Client) -> Result<Summary> {
    let result = client.query_all(QUERY, Position::Latest).await?;

    ensure!(result.rows == [[Some(integer(TEXTS / 10))]], "{:?}", result.rows);
    Ok(result.summary)
}

#[test]
fn idle_replicas_each_scan_a_range_and_busy_ones_get_none() {
    simulate(1, async |world| {
        let (_cluster, client) = loaded(world).await?;
        let Summary { requests, hedges, facts_fetched } = count(&client).await?;
        ensure!(requests - hedges > 1 + REPLICAS, "{requests} requests");
        ensure!(facts_fetched == TEXTS as u64, "{facts_fetched} facts were read");

        let all = try_join_all((0..32).map(|_| count(&client))).await?;
        let split =
            all.iter().filter(|summary| summary.requests - summary.hedges > REPLICAS).count();
        ensure!(split == 0, "{split} queries were split");
        Ok(())
    });
}

#[test]
fn another_replica_takes_the_share_of_one_that_is_paused_or_lost() {
    simulate(2, async |world| {
        let (mut cluster, client) = loaded(world.clone()).await?;
        let env = cluster.env();
        for _ in 0..40 {
            count(&client).await?;
        }

        let paused = world.host("view-1").pause();
        let began = env.now();
        let Summary { requests, hedges, .. } = count(&client).await?;
        ensure!(hedges > 0 && requests > REPLICAS + 1, "{requests} requests with {hedges} hedges");
        ensure!(env.now() - began < ms(200), "it took {:?}", env.now() - began);
        drop(paused);

        env.sleep(seconds(5)).await;
        cluster.kill_node("view-2", Loss::Nothing).await;
        let began = env.now();
        ensure!(count(&client).await?.facts_fetched == TEXTS as u64);
        ensure!(env.now() - began < ms(200), "it took {:?}", env.now() - began);
        Ok(())
    });
}

/// Counts the queries that were finished with the rows of their ranges.
#[derive(Default)]
struct Splits(Cell<usize>);

impl Observer for Splits {
    fn is_planted(&self, _: Bug) -> bool {
        false
    }

    fn reached(&self, branch: Branch) {
        self.0.update(|count| count + usize::from(branch == Branch::QuerySplit));
    }

    fn served(&self, _: Epoch, _: LogIndex, _: &[Entry]) {}
    fn released(&self, _: Epoch, _: LogIndex) {}
    fn may_read(&self, _: Epoch, _: LogIndex) {}
    fn queued(&self, _: &'static str, _: usize) {}
}

#[test]
fn a_replica_that_is_busy_with_other_callers_declines_its_range() {
    static CORE: LazyLock<Cores> = LazyLock::new(|| Cores::new(1));
    let splits = Rc::new(Splits::default());
    probe::observe(splits.clone());
    simulate(3, async |world| {
        let (mut cluster, client) = loaded(world).await?;
        let busy = name("view-1");
        cluster.kill_node(&busy, Loss::Nothing).await;
        cluster.adjust = |options| options.view_store.cores = CORE.clone();
        cluster.start_node(&busy).await?;
        cluster.sleep(seconds(30)).await;

        let other_work = CORE.occupy();
        for _ in 0..10 {
            count(&client).await?;
        }
        ensure!(splits.0.get() == 0, "{} queries were split", splits.0.get());

        drop(other_work);
        count(&client).await?;
        ensure!(splits.0.get() == 1, "the query was not split");
        Ok(())
    });
}
