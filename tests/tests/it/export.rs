//! A database is exported while clients change it and a view dies. Loaded into a cluster with other
//! partitions, it exports as the same facts.

use anyhow::{Context, Result, ensure};
use beam_backup::export::export;
use beam_client::{Client, Position, Version};
use beam_disk::sim::Loss;
use beam_fanout::snapshot::{Progress, Wanted};
use beam_load::load;
use beam_rdf::batch::batches;
use beam_rdf::quads::{QuadFormat, Quads};
use beam_rdf::read::{Format, read};
use beam_remote::view::RemoteViews;
use beam_tests::{SimCluster, with_large_stack};
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::fact::GraphPattern;
use beam_wire::topology::Topology;
use beam_wire::{Name, Range, Role, Term, TermId};
use std::io::Cursor;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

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

/// Exports from one datacenter.
struct Operator {
    env: Env,
    views: RemoteViews,
}

impl Operator {
    fn of(cluster: &mut SimCluster, near: &Name) -> Result<Operator> {
        let env = cluster.env();
        let (peers, nodes, _) = cluster.nodes(near)?;
        let views = RemoteViews::start(&env, peers, nodes, near.clone());
        Ok(Operator { env, views })
    }

    async fn export(
        &self,
        at: Version,
        graphs: GraphPattern,
        format: QuadFormat,
    ) -> Result<String> {
        let prefixes =
            [("term", "http://example.org/terms/"), ("thing", "http://example.org/things#")];
        let prefixes = prefixes.map(|(name, namespace)| (name.to_owned(), namespace.to_owned()));
        let quads = Quads::new(format, graphs != GraphPattern::Any, Vec::new())
            .with_prefixes(prefixes.into());
        let wanted = Wanted { at, graphs, idle: PATIENCE };
        let (report, progress) = tokio::sync::watch::channel(Progress::default());
        let report = move |now| _ = report.send_replace(now);
        let (quads, written) = export(&self.env, self.views.clone(), wanted, quads, report).await?;
        let read = progress.borrow().read;
        ensure!(
            graphs == GraphPattern::Any || read == written,
            "{read} facts were read for a graph of {written}"
        );
        Ok(String::from_utf8(quads.finish()?)?)
    }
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
    with_large_stack(|| {
        let exported = SimWorld::run(51, from_a_changing_cluster)?;
        SimWorld::run(52, |world| into_another_cluster(world, exported))
    });
}

/// Returns the database as N-Quads and as TriG.
async fn from_a_changing_cluster(world: SimWorld) -> Result<[String; 2]> {
    let mut cluster =
        SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 12).await?;
    let env = cluster.env();
    let clients = cluster.clients(PATIENCE).await?;
    let here = cluster.topology.datacenters[0].clone();
    let client = &clients[&here];
    ensure!(load_file(client, database(), Format::NQuads).await? == 1500);
    let at = client.query_all("ASK {}", Position::Latest).await?.version;

    // What is written or deleted afterwards is not part of the version.
    client.update("DELETE WHERE { ?s <http://example.org/terms/p1> ?o }").await?;
    let operator = Operator::of(&mut cluster, &here)?;
    let view = cluster
        .topology
        .nodes_with(Role::View)
        .find(|node| node.datacenter == here)
        .context("a view")?;
    let view = view.name.clone();
    let exporting = operator.export(at, GraphPattern::Any, QuadFormat::NQuads);
    let changing = async {
        env.sleep(Duration::from_millis(5)).await;
        cluster.kill_node(&view, Loss::Nothing).await;
        client.update("INSERT DATA { <urn:late> <urn:late> <urn:late> }").await
    };
    let (quads, changed) = futures::join!(exporting, changing);
    let (quads, changed) = (quads?, changed?);
    let mut expected: Vec<String> = database().lines().map(str::to_owned).collect();
    expected.sort_unstable();
    expected.dedup();
    ensure!(facts(&quads, 1) == expected, "another database was exported:\n{quads}");

    let later = operator.export(changed.version, GraphPattern::Any, QuadFormat::NQuads).await?;
    ensure!(later.contains("<urn:late>") && later.len() < quads.len(), "{later}");
    let trig = operator.export(at, GraphPattern::Any, QuadFormat::TriG).await?;
    ensure!(trig.starts_with("@prefix ") && trig.len() < quads.len() * 3 / 4, "{trig}");
    Ok([quads, trig])
}

fn three_partitions(topology: &mut Topology) {
    topology.verdicts.slots_log2 = 12;
    for (number, node) in
        topology.nodes.iter_mut().filter(|node| node.has_role(Role::View)).enumerate()
    {
        let part = [0, 1, 2, 2][number % 4];
        node.serves.iter_mut().for_each(|served| served.range = Range::partition(part, 3));
    }
}

async fn into_another_cluster(world: SimWorld, [quads, trig]: [String; 2]) -> Result<()> {
    let mut cluster = SimCluster::start(world, 0.0, three_partitions).await?;
    let clients = cluster.clients(PATIENCE).await?;
    let here = cluster.topology.datacenters[1].clone();
    let (client, operator) = (&clients[&here], Operator::of(&mut cluster, &here)?);
    for (text, format) in [(&quads, Format::NQuads), (&trig, Format::TriG)] {
        load_file(client, text.clone(), format).await?;
        let at = client.query_all("ASK {}", Position::Latest).await?.version;
        let again = operator.export(at, GraphPattern::Any, QuadFormat::NQuads).await?;
        ensure!(
            facts(&again, 2) == facts(&quads, 1),
            "{format:?} was not loaded as the same facts:\n{again}"
        );

        let graph = TermId::of(&Term::Iri("http://example.org/graph/of/people".into()));
        let people = operator.export(at, GraphPattern::Named(graph), QuadFormat::NTriples).await?;
        let expected = again.lines().filter(|line| line.contains("/of/people"));
        ensure!(
            people.lines().count() == expected.count() && !people.contains("/of/people"),
            "{people}"
        );
        client.update("CLEAR ALL").await?;
    }
    Ok(())
}
