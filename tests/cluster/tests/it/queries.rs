//! Long results while views fail, readers pause or leave, and operators cancel: in one view, and in
//! pieces. And traversals.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position, Scope, Statement};
use beam_disk::sim::Loss;
use beam_tests::layouts::{logs_and_va, one_replica, unpartitioned};
use beam_tests::{SimCluster, amount, ms, name, seconds, simulate};
use beam_wire::Role;
use beam_wire::env::Sizes;
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::message::query::{ApiQueries, QueryRecord};
use beam_wire::quic::CallOptions;
use beam_wire::topology::Topology;
use std::collections::HashSet;
use std::time::Duration;

const PATIENCE: Duration = seconds(300);
const SUBJECTS: usize = 80;
/// 20 MB, which is more than a connection holds.
const PAIRS: &str = "SELECT * { ?a <urn:says> ?x . ?b <urn:says> ?y }";
/// A query that would take hours.
const ENDLESS: &str = "SELECT ?x { ?a <urn:says> ?x . ?b ?c ?d . ?e ?f ?g . ?h ?i ?j . ?k ?l ?m }";

#[test]
fn whole_queries_survive_their_view_and_end_when_told() {
    simulate(1, async |world| story(world, true).await);
}

#[test]
fn queries_in_pieces_survive_their_views_and_end_when_told() {
    simulate(2, async |world| story(world, false).await);
}

#[test]
fn a_traversal_takes_fewer_round_trips_than_it_has_steps_and_survives_its_views() {
    simulate(3, traversal);
}

#[test]
fn the_memory_limit_of_a_query_binds_its_filters_in_the_views() {
    simulate(4, filter_in_a_piece);
}

#[test]
fn groups_that_views_finish_survive_the_loss_of_a_view_at_any_time() {
    simulate(5, async |world| groups_in_views(world.with_sizes(Sizes::tiny())).await);
}

async fn groups_in_views(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start_with(world, one_replica).await?;
    let env = cluster.env();
    let client = cluster.writer().await?.within(PATIENCE);
    let facts: String =
        (0..300).map(|i| format!("<urn:{i}> <urn:knows> <urn:{}> . ", i / 3)).collect();
    client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
    env.sleep(seconds(2)).await;

    let query = "SELECT ?c (COUNT(DISTINCT ?a) AS ?n) { ?a <urn:knows> ?c . ?c <urn:knows> ?b } \
                 GROUP BY ?c";
    let plan = client.explain(query, Position::Recent).await?.operators;
    ensure!(plan.iter().any(|step| step.label.contains("in each partition")), "{plan:?}");
    let expected: HashSet<_> =
        client.query_all(query, Position::Recent).await?.rows.into_iter().collect();
    ensure!(expected.len() == 100);

    let view = name("view-va-1a");
    cluster.set_link("api-va", &view, Link::of(ms(5)));
    for delay in amount(vec![3, 12, 20], vec![0, 3, 8, 12, 20, 40]) {
        let losing = async {
            env.sleep(ms(delay)).await;
            cluster.kill_node(&view, Loss::Nothing).await;
        };
        let (result, ()) = futures::join!(client.query_all(query, Position::Recent), losing);
        let rows = result?.rows;
        ensure!(
            rows.len() == 100 && HashSet::from_iter(rows) == expected,
            "with a loss after {delay} ms"
        );

        cluster.start_node(&view).await?;
        env.sleep(seconds(30)).await;
    }
    Ok(())
}

async fn filter_in_a_piece(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start_with(world, logs_and_va).await?;

    let client = cluster.writer().await?.within(PATIENCE);
    let text = "a".repeat(1000);
    client.update(&format!("INSERT DATA {{ <urn:s> <urn:says> '{text}' }}")).await?;
    cluster.sleep(seconds(2)).await;

    // The function makes 10 MB, and the filter leaves no row for the api node.
    let query = format!(
        "SELECT ?s {{ ?s <urn:says> ?x FILTER(REPLACE(?x, 'a', '{}') = 'b') }}",
        text.repeat(10)
    );
    ensure!(client.query_all(&query, Position::Recent).await?.rows.is_empty());
    let small =
        Statement::new(query).scope(Scope { memory_bytes: Some(4 << 20), ..Scope::default() });
    let outcome =
        async { client.query_statement(&small, Position::Recent).await?.next().await }.await;
    let error = outcome.err().context("the query has been answered")?;
    ensure!(error.to_string().contains("its functions"), "{error}");
    Ok(())
}

async fn traversal(world: SimWorld) -> Result<()> {
    const LINKS: usize = 24;
    let mut cluster = SimCluster::start(world).await?;
    let env = cluster.env();
    let client = cluster.writer().await?.within(PATIENCE);
    let facts: String = (0..LINKS)
        .map(|i| format!("<urn:{i}> <urn:next> <urn:{}> ; <urn:is> {i} . ", i + 1))
        .collect();
    client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
    env.sleep(seconds(2)).await;

    let query = "SELECT ?n { <urn:0> <urn:next>+ ?node . ?node <urn:is> ?n }";
    for plan in [
        client.explain(query, Position::Recent).await?,
        client.analyze(query, Position::Recent).await?,
    ] {
        ensure!(
            plan.operators.iter().filter(|step| step.label.starts_with("traversed: ")).count() == 2,
            "{plan:?}"
        );
    }
    let plan = client.analyze(query, Position::Recent).await?.operators;
    // Those of the result are for statistics.
    let calls: u32 =
        plan[1..].iter().flat_map(|operator| &operator.traffic).map(|to| to.calls).sum();
    ensure!(
        plan[0].rows == LINKS as u64 - 1 && (2..LINKS as u32 * 3 / 4).contains(&calls),
        "{plan:?}"
    );

    cluster.kill_nodes(&cluster.names_with(Role::View, "va"), Loss::Nothing).await;
    ensure!(client.query_all(query, Position::Recent).await?.rows.len() == LINKS - 1);
    Ok(())
}

async fn story(world: SimWorld, is_whole: bool) -> Result<()> {
    let change = |topology: &mut Topology| {
        one_replica(topology);
        if is_whole {
            unpartitioned(topology);
        }
    };
    let mut cluster = SimCluster::start_with(world, change).await?;
    let env = cluster.env();
    let client = cluster.writer().await?.within(PATIENCE);
    let facts: String = (0..SUBJECTS)
        .map(|i| format!("<urn:{i}> <urn:says> '{i:01600}' ; <urn:is> {i} . "))
        .collect();
    client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
    env.sleep(seconds(2)).await;
    check_plans(&client, is_whole).await?;

    // A reader that pauses holds up no other query, and its own ends when it leaves.
    let paused = client.query(ENDLESS, Position::Recent).await?;
    env.sleep(seconds(1)).await;
    ensure!(
        client.query_all("SELECT * { <urn:1> ?p ?o }", Position::Recent).await?.rows.len() == 2
    );
    drop(paused);
    let mut cancelled = client.query(ENDLESS, Position::Recent).await?;
    let listed = queries(&mut cluster, None).await?;
    let with = |outcome| {
        listed.iter().find(|query| query.sparql == ENDLESS && query.outcome.as_deref() == outcome)
    };
    ensure!(with(Some("abandoned")).is_some(), "{listed:?}");
    ensure!(queries(&mut cluster, Some(with(None).context("it runs")?.id)).await?.len() == 1);
    let error = loop {
        match cancelled.next().await {
            Ok(row) => ensure!(row.is_some(), "a cancelled result seems complete"),
            Err(error) => break error,
        }
    };
    ensure!(error.to_string().contains("cancelled"), "{error}");

    // All views of the datacenter fail within a result, and its facts are deleted.
    let answer = client.query(PAIRS, Position::Recent).await?;
    cluster.kill_nodes(&cluster.names_with(Role::View, "va"), Loss::Nothing).await;
    client.update("CLEAR DEFAULT").await?;
    let rows = answer.all().await?.rows;
    ensure!(
        [rows.len(), rows.iter().collect::<HashSet<_>>().len()] == [SUBJECTS.pow(2); 2],
        "{} rows",
        rows.len()
    );
    Ok(())
}

async fn check_plans(client: &Client, is_whole: bool) -> Result<()> {
    let top = "SELECT ?n { ?s <urn:is> ?n ; <urn:says> ?x } ORDER BY DESC(?n) LIMIT 3";
    let plan = client.explain(top, Position::Recent).await?.operators;
    ensure!(
        plan[0].label.contains("in a view") == is_whole
            && (plan[0].estimate, plan[0].rows) == (3, 0),
        "{plan:?}"
    );
    let plan = client.analyze(top, Position::Recent).await?.operators;
    ensure!(
        plan[0].rows == 3
            && plan.iter().flat_map(|operator| &operator.traffic).any(|to| to.bytes > 0),
        "{plan:?}"
    );
    // Each of the two partitions sends its first rows only.
    let piece = plan.iter().find(|operator| operator.label.starts_with("in views"));
    ensure!(piece.map(|piece| piece.rows) == (!is_whole).then_some(6), "{plan:?}");
    Ok(())
}

/// The queries of all api nodes.
async fn queries(cluster: &mut SimCluster, cancel: Option<u64>) -> Result<Vec<QueryRecord>> {
    let operator = cluster.operator().await?;
    let mut all = Vec::new();
    for api in cluster.names(Role::Api) {
        let peer = operator.peer(api).await?;
        let mut replies = peer.call(&ApiQueries { cancel }, CallOptions { deadline: None }).await?;
        while let Some(query) = replies.next().await? {
            all.push(query);
        }
    }
    Ok(all)
}
