//! The demo: three datacenters on this machine, one of which is lost without losing data.
//!
//! [`run`] has all steps. Writers and readers in every datacenter never pause ([`traffic`]). Each acknowledged write is recorded, and at
//! the end must be readable from every datacenter.

pub mod checks;
mod report;
mod sample;
pub mod traffic;

pub use report::Report;

use crate::load::load;
use crate::local::Local;
use crate::local::ports::free_address;
use crate::local::wan::{Lab, Wan};
use anyhow::{Context, Result, ensure};
use beam_client::FACTS_PER_TRANSACTION;
use beam_client::{Client, LOADS_IN_FLIGHT, LoadProgress};
use beam_rdf as rdf;
use beam_rdf::batch::batches;
use beam_rdf::read::{Quad, Quads};
use beam_wire::env::Env;
use beam_wire::topology::Topology;
use beam_wire::{Name, Position, Term};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::Instant;
use traffic::Traffic;

/// The cluster that the demo runs: the topology at the root of the repository, on free ports.
const TOPOLOGY: &str = include_str!("../../../topology.toml");

/// How long the cluster may take for each step before the demo fails.
const PATIENCE: Duration = Duration::from_secs(60);
/// The duration of the traffic before the loss, for comparison.
const BEFORE: Duration = Duration::from_secs(4);
/// The duration of the traffic while the datacenter is down.
const WITHOUT: Duration = Duration::from_secs(9);
/// The duration of the traffic after the datacenter has returned.
const AFTER: Duration = Duration::from_secs(3);

/// What to run.
pub struct Options {
    /// RDF to load instead of the sample.
    pub file: Option<PathBuf>,
    /// The emulated WAN.
    pub lab: Lab,
    /// Progress goes to stderr, since stdout is for the JSON document.
    pub json: bool,
}

struct Progress {
    env: Env,
    began: Instant,
    to_stderr: bool,
}

impl Progress {
    fn say(&self, line: impl AsRef<str>) {
        let line = format!("{:6.1} s  {}", (self.env.now() - self.began).as_secs_f64(), line.as_ref());
        if self.to_stderr { eprintln!("{line}") } else { println!("{line}") }
    }
}

/// Runs the demo with its data in `home`, and returns its cluster, which still runs. An error means that it could not be completed; lost
/// writes are in the report.
pub async fn run(options: Options, home: &Path) -> Result<(Report, Local)> {
    let topology = on_free_ports(Topology::parse(TOPOLOGY, "the built-in topology")?)?;
    let wan = Wan::new(options.lab, &topology)?;
    let dns = SocketAddr::from(([127, 0, 0, 1], 0));
    let nodes = topology.nodes.len();
    let datacenters = topology.datacenters.clone();
    let mut cluster = Local::start(topology, home, dns, wan).await?;
    let env = cluster.env(&datacenters[0]).child("demo");
    let progress = Progress { began: env.now(), env, to_stderr: options.json };
    progress.say(format!(
        "{nodes} nodes run in {} datacenters, with their own certificates, DNS and UDP sockets",
        datacenters.len()
    ));

    let mut clients = BTreeMap::new();
    for datacenter in &datacenters {
        clients.insert(datacenter.clone(), connect(&cluster, datacenter, &datacenters).await?);
    }
    checks::until_serving(&progress.env, &clients, PATIENCE).await?;
    progress.say("all views have caught up, and every datacenter serves");

    let near = &clients[&datacenters[0]];
    let loading = progress.env.now();
    let quads = open(&progress.env, options.file.as_deref())?;
    let reported = Cell::new(loading);
    let report = |&LoadProgress { facts, .. }: &LoadProgress| {
        if progress.env.now() - reported.get() > Duration::from_secs(2) {
            reported.set(progress.env.now());
            progress.say(format!("… {facts} facts"));
        }
    };
    let facts_loaded = load(near, batches(quads, FACTS_PER_TRANSACTION), LOADS_IN_FLIGHT, report).await?.facts;
    let load_seconds = (progress.env.now() - loading).as_secs_f64();
    progress.say(format!("loaded {facts_loaded} facts in {load_seconds:.1} s, each batch as one transaction"));

    let queries = match &options.file {
        None => sample::queries(),
        Some(file) => queries_for(open(&progress.env, Some(file))?)?,
    };
    ask_from_everywhere(&progress, &clients, &queries).await?;

    progress.say("writers and readers start in every datacenter, and run until the end");
    let sparql = queries.into_iter().map(|(_, sparql)| sparql).collect();
    let traffic = Traffic::start(&progress.env, &clients, sparql);
    watch(&progress, &traffic, BEFORE).await;

    let lost = checks::leader_datacenter(near).await?;
    progress.say(format!("datacenter {lost} is lost, with the log's leader, its views and its api node"));
    cluster.lose_datacenter(&lost).await;
    watch(&progress, &traffic, WITHOUT).await;

    cluster.return_datacenter(&lost).await?;
    progress.say(format!("datacenter {lost} is back: each node restarts from its own disk"));
    checks::until_serving(&progress.env, &clients, PATIENCE).await?;
    progress.say(format!("the views of {lost} have caught up, and serve"));
    watch(&progress, &traffic, AFTER).await;

    let gap = traffic.ledger.gap(progress.env.now());
    let ledger = traffic.stop(&progress.env).await;
    let acknowledged: BTreeSet<u64> = ledger.acknowledged().into_iter().collect();
    ensure!(!acknowledged.is_empty(), "no write was acknowledged: {}", ledger.take_error().unwrap_or_default());
    let mut missing = BTreeSet::new();
    for datacenter in &datacenters {
        // Only the api node of this datacenter is used.
        let client = connect(&cluster, datacenter, std::slice::from_ref(datacenter)).await?;
        let found = checks::read_back(&client).await.with_context(|| format!("cannot read back from {datacenter}"))?;
        let absent: Vec<_> = acknowledged.difference(&found).copied().collect();
        progress.say(format!(
            "{datacenter} has {} of {} acknowledged writes",
            acknowledged.len() - absent.len(),
            acknowledged.len()
        ));
        missing.extend(absent);
    }

    let (mut hedges, mut requests) = (0, 0);
    for datacenter in &datacenters {
        let status = connect(&cluster, datacenter, std::slice::from_ref(datacenter)).await?.status().await?;
        hedges += status.hedges;
        requests += status.requests;
    }
    let report = Report {
        version: 1,
        wan: options.lab.name().to_owned(),
        facts_loaded,
        load_seconds,
        datacenter_lost: lost.to_string(),
        writes_acked: acknowledged.len() as u64,
        writes_lost: missing.len() as u64 + ledger.not_found.load(Relaxed),
        writes_failed: ledger.writes_failed.load(Relaxed),
        write_gap_ms: gap.as_millis() as u64,
        queries_ok: ledger.queries_ok.load(Relaxed),
        queries_failed: ledger.queries_failed.load(Relaxed),
        hedges,
        requests,
        seconds: (progress.env.now() - progress.began).as_secs_f64(),
    };
    Ok((report, cluster))
}

/// Gives every node a free port.
fn on_free_ports(mut topology: Topology) -> Result<Topology> {
    for node in &mut topology.nodes {
        node.address = free_address()?;
    }
    Ok(topology)
}

async fn connect(cluster: &Local, datacenter: &Name, allowed: &[Name]) -> Result<Client> {
    Ok(cluster.connect(datacenter, allowed).await?.within(PATIENCE))
}

/// Opens the file or the sample.
fn open(env: &Env, file: Option<&Path>) -> Result<Quads> {
    Ok(match file {
        Some(file) => rdf::read::open(file, None, env.random_u64())?,
        None => sample::open(env.random_u64())?,
    })
}

/// A query that fits any file: the facts of its first subject that is an IRI. None if there is no such subject.
fn queries_for(quads: Quads) -> Result<Vec<(String, String)>> {
    for quad in quads {
        if let Quad { fact: [Term::Iri(subject), ..], graph } = quad? {
            let facts = format!("<{subject}> ?p ?o");
            let facts = if graph.is_some() { format!("GRAPH ?g {{ {facts} }}") } else { facts };
            let question = format!("which facts does {subject} have");
            return Ok(vec![(question, format!("SELECT ?p ?o WHERE {{ {facts} }}"))]);
        }
    }
    Ok(Vec::new())
}

async fn ask_from_everywhere(
    progress: &Progress,
    clients: &BTreeMap<Name, Client>,
    queries: &[(String, String)],
) -> Result<()> {
    for (question, sparql) in queries {
        let mut took = vec![];
        let mut rows = None;
        for (datacenter, client) in clients {
            let asked = progress.env.now();
            let answer = client.query_all(sparql, Position::Latest).await?;
            took.push(format!("{datacenter} {} ms", (progress.env.now() - asked).as_millis()));
            let count = answer.rows.len();
            ensure!(*rows.get_or_insert(count) == count, "two datacenters answer differently: {question}");
        }
        progress.say(format!("{question}? {} rows: {}", rows.unwrap_or(0), took.join(", ")));
    }
    Ok(())
}

/// Lets the traffic run, and reports it every two seconds.
async fn watch(progress: &Progress, traffic: &Traffic, time: Duration) {
    let ledger = &traffic.ledger;
    let end = progress.env.now() + time;
    let tick = Duration::from_secs(2);
    let (mut writes, mut queries) = (ledger.writes(), ledger.queries_ok.load(Relaxed));
    while progress.env.now() < end {
        progress.env.sleep_until((progress.env.now() + tick).min(end)).await;
        let (w, q) = (ledger.writes(), ledger.queries_ok.load(Relaxed));
        progress.say(format!(
            "{} writes acknowledged, {} queries answered ({} failed); longest time without a write so far {} ms",
            w - writes,
            q - queries,
            ledger.queries_failed.load(Relaxed),
            ledger.gap(progress.env.now()).as_millis(),
        ));
        if let Some(error) = ledger.take_error() {
            progress.say(format!("  latest error: {error}"));
        }
        (writes, queries) = (w, q);
    }
}
