//! GeoSPARQL on whole clusters: a spatial index changes no answer, and respects rights, databases
//! and transactions.
//!
//! Each stage of a story runs only a share of its queries. In `.ci/long seeds`, each runs all of
//! them.

mod border;
mod generated;
mod isolation;
mod relations;
mod unusable;

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Notice, Position, Statement};
use beam_testbed::TopologyBuilder;
use beam_tests::layouts::one_datacenter;
use beam_tests::{SimCluster, amount, eventually, seconds, simulate};
use beam_wire::env::Sizes;
use beam_wire::topology::{Node, Topology};
use beam_wire::{Role, Term, Version};
use std::time::Duration;

const PATIENCE: Duration = seconds(90);
const AS_WKT: &str = "http://www.opengis.net/ont/geosparql#asWKT";
const PREFIXES: &str =
    "PREFIX : <x:> PREFIX geo: <http://www.opengis.net/ont/geosparql#>
    PREFIX geof: <http://www.opengis.net/def/function/geosparql/> PREFIX uom: <http://www.opengis.net/def/uom/OGC/1.0/>
    PREFIX xsd: <http://www.w3.org/2001/XMLSchema#> PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>";
const GML: &str = "'<gml:Point><gml:pos>1 1</gml:pos></gml:Point>'^^geo:gmlLiteral";

/// Runs a story on a cluster with tiny sizes, and with an admin.
fn run(partitions: u32, story: impl AsyncFnOnce(SimCluster, Client) -> Result<()>) {
    simulate(81, async |world| {
        let world = world.with_sizes(Sizes::tiny());
        let mut cluster =
            SimCluster::start_with(world, |topology| with_views(topology, partitions)).await?;
        let admin = cluster.admin().await?.within(PATIENCE);
        story(cluster, admin).await
    });
}

/// Whether the query with a number runs in a stage. Any `stages` consecutive ones run all queries.
fn is_in_share(number: usize, stage: usize, stages: usize) -> bool {
    amount(number % stages == stage % stages, true)
}

/// A log node, an api node, and one view for each partition.
fn with_views(topology: &mut Topology, partitions: u32) {
    one_datacenter(topology);
    topology.nodes.retain(|node| !node.has_role(Role::View));
    topology.nodes.extend(views(partitions));
}

fn views(partitions: u32) -> Vec<Node> {
    let add = |builder: TopologyBuilder, number| {
        builder
            .node(&format!("view-{number}-of-{partitions}"), "va", &[Role::View])
            .partition(number, partitions)
    };
    let all = (1..=partitions).fold(TopologyBuilder::standard(), add).build().nodes;
    all.into_iter().filter(|node| node.name.as_str().contains("-of-")).collect()
}

fn statement(sparql: &str) -> Statement {
    Statement::new(format!("{PREFIXES} {sparql}"))
}

fn wkt(text: &str) -> String {
    format!("'{text}'^^geo:wktLiteral")
}

/// The literal of a rectangle.
fn window(west: f64, south: f64, east: f64, north: f64) -> String {
    wkt(&format!(
        "POLYGON(({west} {south}, {east} {south}, {east} {north}, {west} {north}, {west} {south}))"
    ))
}

async fn write(client: &Client, update: &str) -> Result<Version> {
    Ok(client
        .update(&format!("{PREFIXES} {update}"))
        .await
        .with_context(|| format!("{update:.300}"))?
        .version)
}

/// Each row as a line, without the prefix `x:`. Rows are sorted unless the query has ORDER BY.
async fn answer(client: &Client, statement: &Statement, position: Position) -> Result<Vec<String>> {
    let rows = client.query_statement(statement, position).await?.all().await?.rows;
    let cell = |cell: &Option<Term>| match cell {
        Some(Term::Iri(iri)) => iri.trim_start_matches("x:").to_owned(),
        Some(Term::Literal { lexical, .. }) => lexical.clone(),
        other => format!("{other:?}"),
    };
    let mut lines =
        Vec::from_iter(rows.iter().map(|row| Vec::from_iter(row.iter().map(cell)).join(" ")));
    if !statement.sparql.contains("ORDER BY") {
        lines.sort();
    }
    Ok(lines)
}

/// Checks the rows of a query, which are given with commas between them.
async fn finds(client: &Client, statement: &Statement, expected: &str) -> Result<()> {
    let query = statement.sparql.trim_start_matches(PREFIXES);
    let found = answer(client, statement, Position::Latest)
        .await
        .with_context(|| query.to_owned())?
        .join(", ");
    ensure!(found == expected, "{query} finds `{found}` instead of `{expected}`");
    Ok(())
}

/// Checks the rows of a query, and returns its notice.
async fn notice_of(
    client: &Client,
    statement: &Statement,
    expected: &str,
) -> Result<Option<Notice>> {
    finds(client, statement, expected).await?;
    Ok(client.query_statement(statement, Position::Latest).await?.all_with_notice().await?.1)
}

/// Whether a notice counts one value, and has these words.
fn names_one(notice: Option<&Notice>, words: &str) -> bool {
    matches!(
        notice,
        Some(Notice::UnusableGeometries { count: 1, example })
            if example.contains(words)
    )
}

/// Checks that a query fails with these words, and returns the message.
async fn fails(client: &Client, statement: &Statement, words: &str) -> Result<String> {
    let outcome = answer(client, statement, Position::Latest).await;
    let query = statement.sparql.trim_start_matches(PREFIXES);
    let message = outcome
        .as_ref()
        .err()
        .map(|error| format!("{error:#}"))
        .filter(|message| message.contains(words));
    message.with_context(|| format!("{query} does not fail with `{words}`: {outcome:?}"))
}

/// The lines of the plan of a query that has run.
async fn analysis(client: &Client, statement: &Statement, position: Position) -> Result<String> {
    let plan = client.explain_statement(statement, position, true).await?;
    let line = |operator: &beam_wire::message::query::Operator| {
        format!(
            "{}{} ({} rows)\n",
            "  ".repeat(operator.depth as usize),
            operator.label,
            operator.rows
        )
    };
    Ok(plan.operators.iter().map(line).collect())
}

/// Waits until queries use the spatial index of a predicate, which must have facts in the default
/// graph.
async fn until_indexed(client: &Client, predicate: &str) -> Result<()> {
    let nowhere = wkt("POINT(-77.7 -77.7)");
    let query = statement(&format!(
        "SELECT * {{ ?s <{predicate}> ?w FILTER(geof:sfIntersects(?w, {nowhere})) }}"
    ));
    let read = async || analysis(client, &query, Position::Latest).await;
    eventually("the index is used")
        .within(PATIENCE)
        .sees(read, |plan| plan.contains("spatial index"))
        .await
        .map(drop)
}

async fn add_index(client: &Client, predicate: &str) -> Result<()> {
    client.set_spatial_index(predicate, true).await?;
    until_indexed(client, predicate).await
}
