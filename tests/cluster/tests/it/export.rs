//! A database is exported while clients change it and a view dies. Loaded into a cluster with other
//! partitions, it exports as the same facts.

use anyhow::{Result, ensure};
use beam_backup::export::export;
use beam_client::{Client, Version};
use beam_disk::sim::Loss;
use beam_fanout::snapshot::{Progress, Wanted};
use beam_load::load;
use beam_rdf::batch::batches;
use beam_rdf::quads::{QuadFormat, Quads};
use beam_rdf::read::{Format, read};
use beam_tests::layouts::{three_partitions, views_in_va};
use beam_tests::{ClientExt, Operator, PATIENCE, SimCluster, iri, ms, name, simulate};
use beam_wire::TermId;
use beam_wire::env::sim::SimWorld;
use beam_wire::fact::GraphPattern;
use std::io::Cursor;

/// Facts in the default graph and two others, with blank nodes, triple terms, and texts that have
/// their own entry in the dictionary.
fn database() -> String {
    let fact = |n: usize| {
        let text =
            "a text that is too long to lie in an id, with \\\"quotes\\\", a \\n line end, and ü";
        let object = match n % 5 {
            0 => format!("\"{text} {n}\"@en--ltr"),
            1 => format!("\"0{n}\"^^<http://www.w3.org/2001/XMLSchema#integer>"),
            2 => format!("_:b{}", n % 50),
            3 => format!("<<( _:b{} <urn:a-predicate-with-a-name:p> \"{text}\" )>>", n % 50),
            _ => format!("<http://example.org/things#{}>", n % 90),
        };
        let graph = ["", "<http://example.org/graph/of/people> ", "_:g "][n % 3];
        format!("_:b{} <http://example.org/terms/p{}> {object} {graph}.\n", n % 70, n % 7)
    };
    (0..1500).map(fact).collect()
}

/// Loads a file as `beam load` does.
async fn load_file(client: &Client, text: String, format: Format) -> Result<u64> {
    let quads = read(Cursor::new(text.into_bytes()), "export", format, client.env().random_u64())?;
    Ok(load(client, batches(quads, 100), 4, |_| {}).await?.facts)
}

async fn export_as(
    operator: &Operator,
    at: Version,
    graphs: GraphPattern,
    format: QuadFormat,
) -> Result<String> {
    let prefixes = [("term", "http://example.org/terms/"), ("thing", "http://example.org/things#")];
    let prefixes = prefixes.map(|(name, namespace)| (name.to_owned(), namespace.to_owned()));
    let quads =
        Quads::new(format, graphs != GraphPattern::Any, Vec::new()).with_prefixes(prefixes.into());
    let wanted = Wanted { at, graphs, idle: PATIENCE };
    let (report, progress) = tokio::sync::watch::channel(Progress::default());
    let report = move |now| _ = report.send_replace(now);
    let (quads, written) =
        export(&operator.env, operator.views().clone(), wanted, quads, report).await?;
    let read = progress.borrow().read;
    ensure!(
        graphs == GraphPattern::Any || read == written,
        "{read} facts were read for a graph of {written}"
    );
    Ok(String::from_utf8(quads.finish()?)?)
}

/// The lines, sorted. Each load puts 16 characters before the labels of blank nodes: without those
/// of `loads` loads.
fn facts(text: &str, loads: usize) -> Vec<String> {
    let without = |line: &str| {
        let mut parts = line.split("_:");
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |line, part| line + "_:" + &part[16 * loads..])
    };
    let mut lines: Vec<String> = text.lines().map(without).collect();
    lines.sort_unstable();
    lines
}

#[test]
fn what_is_exported_loads_as_the_same_facts() {
    let exported = simulate(51, from_a_changing_cluster);
    simulate(52, async |world| into_another_cluster(world, exported).await);
}

/// Returns the database as N-Quads and as TriG.
async fn from_a_changing_cluster(world: SimWorld) -> Result<[String; 2]> {
    let mut cluster = SimCluster::start_with(world, views_in_va).await?;
    let env = cluster.env();
    let client = &cluster.writer().await?;
    ensure!(load_file(client, database(), Format::NQuads).await? == 1500);
    let at = client.latest().await?;

    // What is written or deleted afterwards is not part of the version.
    client.update("DELETE WHERE { ?s <http://example.org/terms/p1> ?o }").await?;
    let operator = cluster.operator().await?;

    let exporting = export_as(&operator, at, GraphPattern::Any, QuadFormat::NQuads);
    let changing = async {
        env.sleep(ms(5)).await;
        cluster.kill_node("view-va-1a", Loss::Nothing).await;
        client.update("INSERT DATA { <urn:late> <urn:late> <urn:late> }").await
    };
    let (quads, changed) = futures::join!(exporting, changing);
    let (quads, changed) = (quads?, changed?);
    let mut expected: Vec<String> = database().lines().map(str::to_owned).collect();
    expected.sort_unstable();
    expected.dedup();
    ensure!(facts(&quads, 1) == expected, "another database was exported:\n{quads}");

    let later =
        export_as(&operator, changed.version, GraphPattern::Any, QuadFormat::NQuads).await?;
    ensure!(later.contains("<urn:late>") && later.len() < quads.len(), "{later}");
    let trig = export_as(&operator, at, GraphPattern::Any, QuadFormat::TriG).await?;
    ensure!(trig.starts_with("@prefix ") && trig.len() < quads.len() * 3 / 4, "{trig}");
    Ok([quads, trig])
}

async fn into_another_cluster(world: SimWorld, [quads, trig]: [String; 2]) -> Result<()> {
    let mut cluster = SimCluster::start_with(world, three_partitions).await?;
    let client = &cluster.clients().await?[&name("or")];
    let operator = cluster.operator_in("or")?;
    for (text, format) in [(&quads, Format::NQuads), (&trig, Format::TriG)] {
        load_file(client, text.clone(), format).await?;
        let at = client.latest().await?;
        let again = export_as(&operator, at, GraphPattern::Any, QuadFormat::NQuads).await?;
        ensure!(
            facts(&again, 2) == facts(&quads, 1),
            "{format:?} was not loaded as the same facts:\n{again}"
        );

        let graph = TermId::of(&iri("http://example.org/graph/of/people"));
        let people =
            export_as(&operator, at, GraphPattern::Named(graph), QuadFormat::NTriples).await?;
        let expected = again.lines().filter(|line| line.contains("/of/people"));
        ensure!(
            people.lines().count() == expected.count() && !people.contains("/of/people"),
            "{people}"
        );
        client.update("CLEAR ALL").await?;
    }
    Ok(())
}
