//! Validation beside pySHACL, and small writes with and without shapes over an emulated WAN.
//!
//! pySHACL gets one university. Neither time includes reading the data. Beam's is that of its first
//! validation after the load.

use super::{PREFIX, count_facts, generate};
use crate::figures::Figures;
use crate::interleaved::median;
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::usage::now;
use crate::wan::cluster::{Cluster, LEADER_RETURNS_WITHIN, LogNodes};
use crate::wan::profile::Profile;
use anyhow::{Result, ensure};
use beam_client::{
    Builder, Client, FACTS_PER_TRANSACTION, LOADS_IN_FLIGHT, Position, SHAPES_GRAPH, Statement,
    Term,
};
use beam_rdf::format::Format;
use beam_rdf::read::{open, read};
use std::path::{Path, PathBuf};
use std::time::Duration;

const SHAPES: &str = include_str!("shapes.ttl");
/// Both validators must find its results.
const MISTAKES: &str = ":d0p1 :age 7 ; :email 'none' ; :takes :d0 .";
const WRITES: usize = 30;
/// Prints the facts, the results and the seconds.
const PYSHACL: &str = "import sys, time, pyshacl, rdflib
data, shapes = rdflib.Graph().parse(sys.argv[1]), rdflib.Graph().parse(data=sys.argv[2])
began = time.perf_counter()
report = pyshacl.validate(data, shacl_graph=shapes, inplace=True)[1]
print(len(data), len(list(report.objects(None, rdflib.SH.result))), time.perf_counter() - began)";

#[derive(clap::Args)]
pub struct Args {
    /// A Python that has pySHACL
    #[arg(long, default_value = "python3")]
    python: PathBuf,
    /// The universities to validate, of about 100,000 facts each
    #[arg(long, default_value_t = 30)]
    universities: u64,
    /// The numbers of universities among which writes are measured
    #[arg(long, value_delimiter = ',', default_values_t = [1, 10])]
    writes_among: Vec<u64>,
}

pub fn run(args: Args) -> Result<Figures> {
    let shapes = read(SHAPES.as_bytes(), "shapes.ttl", Format::Turtle, 1)?
        .map(|quad| Ok(quad?.fact))
        .collect::<Result<Vec<_>>>()?;
    let [their_facts, results, seconds] = pyshacl(&args.python)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .thread_stack_size(16 << 20)
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let mut figures = Figures::echoed("shacl");
        let file = generate(args.universities, MISTAKES)?;
        for partitions in [1, 2] {
            let beam = Beam::start(file.path(), partitions, three_logs()).await?;
            let (facts, began) = (count_facts(&beam.client).await?, now());
            let report = beam
                .client
                .validate(&Statement::validation(&shapes, None)?, Position::Latest)
                .await?;
            let rate = facts / began.elapsed().as_secs_f64();
            ensure!(
                report.results().len() as f64 == results,
                "pySHACL has {results} results, and Beam {:?}",
                report.results()
            );
            figures.add_compared(
                format!("{facts} facts, partitions: {partitions}"),
                rate,
                "facts/s",
                None,
                Some(("pySHACL", their_facts / seconds)),
            );
        }
        for universities in args.writes_among {
            writes(universities, &shapes, &mut figures).await?;
        }
        Ok(figures)
    })
}

fn pyshacl(python: &Path) -> Result<[f64; 3]> {
    let file = generate(1, MISTAKES)?;
    let output = std::process::Command::new(python)
        .args(["-c", PYSHACL])
        .arg(file.path())
        .arg(SHAPES)
        .output()?;
    let numbers = String::from_utf8(output.stdout)?
        .split_whitespace()
        .map(str::parse)
        .collect::<Result<Vec<f64>, _>>()?;
    numbers.try_into().map_err(|_| {
        anyhow::anyhow!("pySHACL has failed: {}", String::from_utf8_lossy(&output.stderr))
    })
}

async fn writes(universities: u64, shapes: &[[Term; 3]], figures: &mut Figures) -> Result<()> {
    let profile = Profile::load("us-eu")?;
    let cluster = Cluster::start(&profile, profile.emulate()?, LogNodes::WithOthers).await?;
    let sites = cluster.sites("urn:bench").await?;
    cluster.wait_until_healthy(&sites).await?;
    let admin = sites[0].client.within(Duration::from_secs(600));
    let file = generate(universities, "")?;
    let batches = beam_rdf::batch::batches(open(file.path(), None, 1)?, FACTS_PER_TRANSACTION);
    beam_load::load(&admin, batches, LOADS_IN_FLIGHT, |_| ()).await?;
    let facts = count_facts(&admin).await?;
    cluster.wait_until_healthy(&sites).await?;
    cluster.wait_for_preferred_leader(&sites, LEADER_RETURNS_WITHIN).await?;

    let mut builder = Builder::new();
    shapes.iter().try_for_each(|triple| {
        builder.insert(triple.clone(), Some(Term::Iri(SHAPES_GRAPH.into())))
    })?;
    admin.write(builder).await?;
    let mut validated = Vec::new();
    for site in &sites {
        validated.push(enrol(&site.client).await?);
    }
    admin.update(&format!("DROP GRAPH <{SHAPES_GRAPH}>")).await?;
    for ((site, datacenter), own) in sites.iter().zip(&profile.datacenters).zip(validated) {
        figures.add_beside(
            format!("write from {datacenter}, {facts} facts"),
            own,
            "ms",
            ("one without shapes", enrol(&site.client).await?),
        );
    }
    cluster.nodes.stop().await;
    Ok(())
}

/// The median milliseconds for adding a student.
async fn enrol(client: &Client) -> Result<f64> {
    let mut times = Vec::new();
    for _ in 0..WRITES {
        let student = "a :Graduate ; :name 'New' ; :email 'new@department0.example' ; :age 25 ; \
                       :memberOf :d0 ; :takes :d0s1 ; :advisor :d0f1";
        let began = now();
        client
            .update(&format!(
                "{PREFIX} INSERT DATA {{ :new{} {student} }}",
                client.env().random_u64()
            ))
            .await?;
        times.push(began.elapsed().as_secs_f64() * 1e3);
    }
    Ok(median(&mut times))
}
