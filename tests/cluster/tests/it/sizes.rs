//! A cluster with tiny sizes gives the right results, and its work crosses every size: see
//! [`Sizes`]. The generated requests of `tests/program/exact` cross the [`SIZES_OF_REQUESTS`].

use anyhow::{Context, Result, ensure};
use beam_backup::export::export;
use beam_client::{Client, Position, Scope, Statement};
use beam_fanout::snapshot::Wanted;
use beam_load::load;
use beam_rdf::batch::batches;
use beam_rdf::quads::{QuadFormat, Quads};
use beam_rdf::read::Options;
use beam_testbed::SIZES_OF_REQUESTS;
use beam_tests::layouts::one_datacenter;
use beam_tests::{ClientExt, PATIENCE, SimCluster, iri, name, seconds, simulate};
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Size, Sizes};
use beam_wire::fact::GraphPattern;
use beam_wire::topology::Topology;
use beam_wire::{Range, Term, TermId};
use std::time::Duration;

/// These need replicas that hold everything, as in `tests/program/queries/split.rs`.
const SIZES_OF_SPLITS: [Size; 2] = [Size::SplitWork, Size::SplitBytes];

/// After this time without writes, views have done their background work.
const REST: Duration = seconds(10);
/// Entries between two verdict checkpoints, and versions that stay readable.
const RETAINED: u64 = 20;
/// The nodes of a binary tree, which are also linked as a chain. Each has a text of 1,200 bytes.
const NODES: usize = 255;

#[test]
fn every_size_is_crossed() {
    simulate(1, story);
}

async fn story(world: SimWorld) -> Result<()> {
    // An export divides what a copy writes at a time, so that must be more than a batch of the
    // export.
    let sizes = Sizes::tiny().with(Size::CopyWriteRecords, 64);
    // The views are too large to be merged into one layer, to number all their layers, or to be
    // cut.
    let sizes = sizes.with(Size::MergedIds, 400).with(Size::NumberedIds, 400);
    let sizes = sizes.with(Size::CutRows, 100).with(Size::LoadLayers, 2);
    let mut cluster = SimCluster::start_with(world.with_sizes(sizes.clone()), small).await?;
    let env = cluster.env();
    let clients = cluster.clients().await?;
    let (_, client) = clients.first_key_value().context("a client")?;

    let mut facts = Vec::new();
    for node in 1..=NODES {
        let text: String = (0..60).map(|_| format!("{:020}", env.random_u64())).collect();
        facts.push(format!("<urn:{node}> <urn:says> \"{text}\" ."));
        facts.push(format!("<urn:{}> <urn:child> <urn:{node}> .", node / 2));
        facts.push(format!("<urn:{node}> <urn:link> <urn:{}> .", node + 1));
        facts.push(format!("<urn:{node}> <urn:is> <urn:node> ."));
    }
    // Statistics do not show this hub, so a traversal runs into it.
    facts.extend((200..230).map(|node| format!("<urn:2> <urn:link> <urn:{node}> .")));
    load_file(client, &facts, &sizes).await?;
    // Views write a checkpoint while they rest.
    env.sleep(REST).await;
    query(client).await?;
    spill(client).await?;
    churn(client).await?;

    // Without the beginning of the log, one view copies the image of its twin, and a view with
    // other ranges copies rows.
    cluster.truncate_log(client, RETAINED).await?;
    let mut view = cluster.node("view-va-1a");
    cluster.restart_wiped(&view.name).await?;
    view.name = name("view-va-third");
    view.serves.iter_mut().for_each(|served| served.range = Range::partition(1, 3));
    cluster.join_node(view).await?;
    env.sleep(REST).await;
    cluster.until_serving(&clients).await?;

    let operator = cluster.operator().await?;
    let report = operator.ensure_views_agree(5).await?;
    ensure!(report.facts == Some(facts.len() as u64), "{report:?}");

    let exported = async |at, graphs| {
        let wanted = Wanted { at, graphs, idle: PATIENCE };
        let (quads, _) = export(
            &env,
            operator.views().clone(),
            wanted,
            Quads::new(QuadFormat::NQuads, false, Vec::new()),
            drop,
        )
        .await?;
        let mut lines: Vec<String> =
            String::from_utf8(quads.finish()?)?.lines().map(str::to_owned).collect();
        lines.sort();
        anyhow::Ok(lines)
    };
    facts.sort();
    ensure!(
        exported(report.at.context("a version")?, GraphPattern::Any).await? == facts,
        "the export is not the file"
    );

    // A small graph is looked up, and a larger one is copied.
    for (graph, count) in [("urn:small", 5), ("urn:large", 50)] {
        let triples = Vec::from_iter(
            (0..count).map(|number| format!("<urn:{number:02}> <urn:is> <urn:node>")),
        );
        let at = client
            .update(&format!("INSERT DATA {{ GRAPH <{graph}> {{ {} }} }}", triples.join(" . ")))
            .await?
            .version;
        let lines = exported(at, GraphPattern::Named(TermId::of(&Term::Iri(graph.into())))).await?;
        ensure!(
            lines == Vec::from_iter(triples.iter().map(|triple| format!("{triple} <{graph}> ."))),
            "{lines:?}"
        );
    }

    let is_crossed_elsewhere =
        |size: &Size| SIZES_OF_REQUESTS.contains(size) || SIZES_OF_SPLITS.contains(size);
    let uncrossed = Vec::from_iter(
        sizes.never_reached().into_iter().filter(|size| !is_crossed_elsewhere(size)),
    );
    ensure!(uncrossed.is_empty(), "no work has crossed {uncrossed:?}");
    Ok(())
}

/// A log node, an api node, and two replicas of each of two partitions.
fn small(topology: &mut Topology) {
    one_datacenter(topology);
    topology.view.checkpoint = Some(RETAINED);
    topology.view.history = Some(RETAINED);
}

/// Loads the facts from a file of Turtle that also has a fact and a statement above the limits.
/// Both are skipped.
async fn load_file(client: &Client, facts: &[String], sizes: &Sizes) -> Result<()> {
    let too_long = |size| format!("<urn:long> <urn:says> \"{}\" .\n", "x".repeat(sizes.get(size)));
    let file = tempfile::NamedTempFile::with_suffix(".ttl")?;
    std::fs::write(
        &file,
        too_long(Size::FileFactBytes) + &too_long(Size::FilePartBytes) + &facts.join("\n"),
    )?;
    let quads =
        Options { sizes: sizes.clone(), ..Options::default() }.open(file.path(), Some(1))?;
    let loaded = load(client, batches(quads, 100).skip_invalid(|_| Ok(())), 4, |_| {}).await?;
    ensure!(loaded.facts == facts.len() as u64, "{} facts were loaded", loaded.facts);
    Ok(())
}

/// Scans, joins, paths down the tree, and steps through the hub.
async fn query(client: &Client) -> Result<()> {
    for (pattern, rows) in [
        ("?s <urn:says> ?text", NODES),
        ("?s ?p <urn:node>", NODES),
        (
            "?parent <urn:child> ?child . ?child <urn:says> ?text . ?parent <urn:says> ?own",
            NODES - 1,
        ),
        ("<urn:1> <urn:child>+ ?below", NODES - 1),
        // A level of the tree has 2^k nodes, and each has k + 1 above it.
        ("?above <urn:child>+ ?below", (0..8).map(|level| (level + 1) << level).sum()),
        ("<urn:1> <urn:link> ?a . ?a <urn:link> ?b . ?b <urn:link> ?c", 31),
        // Each has three facts, and node 3 also has two children.
        ("<urn:2> <urn:link> ?a . ?a ?p ?o", 31 * 3 + 2),
    ] {
        let found = client.rows(&format!("SELECT DISTINCT * {{ {pattern} }}")).await?.len();
        ensure!(found == rows, "{pattern} has {found} rows, not {rows}");
    }
    Ok(())
}

/// Sorts and groups more texts than fit into memory.
async fn spill(client: &Client) -> Result<()> {
    let scope = Scope { memory_bytes: Some(128 << 10), ..Scope::default() };
    for query in [
        "SELECT ?s { ?s <urn:says> ?text } ORDER BY ?text",
        "SELECT ?s (GROUP_CONCAT(?text) AS ?all) { ?s <urn:says> ?text } GROUP BY ?s \
         (STRLEN(?text)) ORDER BY ?s",
    ] {
        let limited = Statement::new(query).scope(scope.clone());
        let rows = client.query_statement(&limited, Position::Latest).await?.all().await?.rows;
        ensure!(rows.len() == NODES && rows == client.rows(query).await?, "{query}");
    }
    Ok(())
}

/// Inserts and deletes the same facts again and again, then fills and clears a graph. No fact of
/// that remains.
async fn churn(client: &Client) -> Result<()> {
    for _ in 0..RETAINED {
        client.update("INSERT DATA { <urn:lamp> <urn:shows> 1, 2, 3, 4, 5, 6, 7, 8 }").await?;
        client.update("DELETE WHERE { <urn:lamp> ?p ?o }").await?;
    }
    client
        .update(
            "INSERT { GRAPH <urn:copy> { ?s a ?o, 1, 2, 3, 4, 5, 6, 7, 8 } } WHERE { ?s \
             <urn:link> ?o FILTER(?s = <urn:2>) }",
        )
        .await?;
    let rows = client.rows("SELECT * { GRAPH <urn:copy> { ?s ?p ?o } }").await?;
    ensure!(rows.len() == 31 + 8, "the graph has {} facts", rows.len());
    let mut filling = client.bulk().await?;
    for part in 0..3 {
        for number in 0..8 {
            let fact =
                [iri(format!("urn:part:{part}")), iri("urn:has"), iri(format!("urn:{number}"))];
            filling.insert(fact, Some(iri("urn:copy"))).await?;
        }
        filling.flush().await?;
    }
    filling.commit().await?;
    let mut clearing = client.bulk().await?;
    clearing.clear_graph(Some(&iri("urn:copy")));
    clearing.commit().await?;
    Ok(())
}
