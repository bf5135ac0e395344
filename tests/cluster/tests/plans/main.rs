//! Recorded plans. Right rows do not show that a query has become a hundred times slower; its plan,
//! and what it has read, do.
//!
//! A script in `scripts/` is a list of queries over [`data`]. Each runs on a cluster of one
//! partition and on one of two, and both must return the same rows. The tag `[one]` or `[two]`
//! records the plan of that cluster only. `docs/internals/contributing.md` explains the output.
//!
//! The output does not depend on the machine: the clusters are simulated, a range has one replica,
//! so nothing is hedged, and the data is written at once, as one segment. Each script has its own
//! clusters, whose caches are empty at its first query.

use anyhow::{Result, ensure};
use beam_client::{Client, Operator, Position, QueryResult, Term};
use beam_rdf::convert::to_oxrdf;
use beam_tests::layouts::empty_topology;
use beam_tests::{SimCluster, seconds, simulate};
use beam_wire::Role;
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use goldenscript::{Command, Context, Runner};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

const PREFIX: &str = "PREFIX : <urn:x:>";
/// As the first command of a script, it spreads the data over named graphs, and turns
/// `union-default-graph` on.
const SPREAD: &str = "spread";
/// As the first command of a script, it gives each person literals whose ids are hashes.
const HASHED: &str = "hashed";
const PATIENCE: Duration = seconds(300);

/// More than the 128 facts that a traversal reads in one step, and than the 128 keys of a look-up.
const PEOPLE: usize = 600;

#[test]
fn scripts() {
    beam_remote::testing::stories::run("tests/plans/scripts", 3, || {
        Script([ClusterThread::start(1), ClusterThread::start(2)])
    });
}

/// People in ten cities. Their bosses form a binary tree below `:p0`, every third has a mail
/// address, and every hundredth is a pilot.
fn data() -> Vec<String> {
    let person = |i: usize| {
        let mut facts = format!(
            ":p{i} :name 'The person with number {i:03}' ; :age {} ; :city :c{}",
            i % 60,
            i % 10
        );
        facts += &format!(" ; :knows :p{}, :p{}", (7 * i + 1) % PEOPLE, (i + 60) % PEOPLE);
        if i > 0 {
            facts += &format!(" ; :boss :p{}", (i - 1) / 2);
        }
        if i.is_multiple_of(3) {
            facts += &format!(" ; :mail 'p{i}@x'");
        }
        if i.is_multiple_of(100) {
            facts += " ; :job :pilot";
        }
        facts + " .\n"
    };
    let cities = (0..10).map(|i| format!(":c{i} :label 'City {i}' ; :country :n{} .\n", i % 2));
    (0..PEOPLE).map(person).chain(cities).collect()
}

/// The facts of each subject are in one of three named graphs, and those of every fifth in the
/// default graph, too. The graph `:few` repeats two facts.
fn spread(data: Vec<String>) -> String {
    let place = |(i, facts): (usize, String)| {
        format!("GRAPH :g{} {{ {facts} }} {}", i % 3, if i % 5 == 0 { &facts } else { "" })
    };
    data.into_iter()
        .enumerate()
        .map(place)
        .chain(["GRAPH :few { :p3 :age 3 . :p4 :age 4 }".into()])
        .collect()
}

struct Script([ClusterThread; 2]);

impl Runner for Script {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        context: &Context,
    ) -> Result<String, Box<dyn std::error::Error>> {
        if [SPREAD, HASHED].contains(&&*command.name) {
            self.0.iter().try_for_each(|cluster| cluster.queries.send(command.name.clone()))?;
            return Ok(String::new());
        }
        let [one, two] = self.0.each_ref().map(|cluster| cluster.run(&command.name));
        let [one, two] = [one?, two?];
        assert_eq!(rows(&one.result), rows(&two.result), "{}", command.name);
        let mut lines = vec![abridged(&rows(&one.result))];
        for (name, recorded) in [("one", one), ("two", two)] {
            if context.tags.is_empty() || context.tags.contains(name) {
                let summary = recorded.result.summary;
                lines.push(format!(
                    "{name}: facts={} requests={}",
                    summary.facts_fetched, summary.requests
                ));
                lines.extend(recorded.plan[1..].iter().map(line));
            }
        }
        Ok(lines.join("\n").replace("urn:x", "").replace("http://www.w3.org/2001/XMLSchema#", ""))
    }
}

/// The rows or triples of a result, sorted.
fn rows(result: &QueryResult) -> Vec<String> {
    let text = |term: &Term| to_oxrdf(term).expect("the data is RDF").to_string();
    let rows = result
        .rows
        .iter()
        .map(|row| row.iter().map(|cell| cell.as_ref().map_or("-".into(), text)).collect());
    let triples = result.triples.iter().map(|triple| triple.iter().map(text).collect());
    let mut rows = Vec::from_iter(rows.chain(triples).map(|terms: Vec<String>| terms.join(" ")));
    rows.sort();
    rows
}

fn abridged(rows: &[String]) -> String {
    match rows {
        [first, _, .., last] => format!("{} rows: {first} | … | {last}", rows.len()),
        [only] => format!("1 row: {only}"),
        _ => format!("{} rows: {}", rows.len(), rows.join(" | ")),
    }
}

fn line(operator: &Operator) -> String {
    let indent = "  ".repeat(operator.depth as usize);
    let label = operator.label.replace('\n', " . ");
    match operator.traffic.iter().map(|to| to.calls).sum::<u32>() {
        0 => format!("{indent}{label}  rows={}", operator.rows),
        calls => format!("{indent}{label}  rows={} requests={calls}", operator.rows),
    }
}

struct Recorded {
    result: QueryResult,
    plan: Vec<Operator>,
}

/// A simulated cluster on a thread of its own. Its time stands still between queries.
struct ClusterThread {
    queries: Sender<String>,
    answers: Receiver<Result<Recorded>>,
}

impl ClusterThread {
    fn start(partitions: usize) -> ClusterThread {
        let (queries, asked) = channel();
        let (answer, answers) = channel();
        let story =
            move || simulate(1, async |world| serve(world, partitions, asked, answer).await);
        #[allow(
            clippy::disallowed_methods,
            reason = "the simulation has a thread of its own, outside of any `Env`"
        )]
        std::thread::spawn(story);
        ClusterThread { queries, answers }
    }

    fn run(&self, query: &str) -> Result<Recorded> {
        self.queries.send(format!("{PREFIX} {query}"))?;
        self.answers.recv()?
    }
}

async fn serve(
    world: SimWorld,
    partitions: usize,
    queries: Receiver<String>,
    answers: Sender<Result<Recorded>>,
) -> Result<()> {
    let mut cluster = SimCluster::of(world, topology(partitions as u32))?;
    cluster.start_all().await?;
    let mut client = cluster.writer().await?;
    let mut queries = queries.into_iter().peekable();
    let mut facts = data().concat();
    if queries.next_if_eq(SPREAD).is_some() {
        client = cluster.admin().await?;
        facts = spread(data())
            + "GRAPH <urn:beam:config> { <urn:beam:config> <urn:beam:union-default-graph> true }";
    }
    if queries.next_if_eq(HASHED).is_some() {
        let language = |i: usize| ["en", "de", "fr"][i % 3];
        facts.extend((0..PEOPLE).map(|i| {
            format!(":p{i} :badge {i:05} ; :motto 'The motto of person {i}'@{} .", language(i))
        }));
    }
    client.within(PATIENCE).update(&format!("{PREFIX} INSERT DATA {{ {facts} }}")).await?;
    cluster.sleep(seconds(10)).await;
    for query in queries {
        answers.send(record(&client, &query, partitions).await)?;
    }
    Ok(())
}

/// One datacenter, with one view for each partition.
fn topology(partitions: u32) -> Topology {
    let mut builder = empty_topology(&["va"]).everywhere("log", &[Role::Log]);
    for i in 1..=partitions {
        builder =
            builder.node(&format!("view-va-{i}a"), "va", &[Role::View]).partition(i, partitions);
    }
    builder.everywhere("api", &[Role::Api]).build()
}

async fn record(client: &Client, query: &str, partitions: usize) -> Result<Recorded> {
    let result = client.query_all(query, Position::Recent).await?;
    let plan = client.analyze(query, Position::Recent).await?.operators;
    ensure!(plan[0].label.contains("in a view") == (partitions == 1), "{}", plan[0].label);
    Ok(Recorded { result, plan })
}
