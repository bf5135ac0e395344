//! About a hundred kinds of queries and updates on generated facts, by Beam and by its peers, all
//! over HTTP.
//!
//! The facts describe a shop and a social network. The templates in `bench/query` follow the kinds
//! of queries in SPARQLoscope, BSBM, WatDiv and LDBC, but are our own, so the figures cannot be
//! compared with published ones. One seed determines the facts and all constants. Each execution
//! has new constants, which all servers share.
//!
//! Beam is measured as a [database in use](super::live), and a peer right after its bulk load.
//!
//! All servers run at the same time and take turns. A failure or a different answer becomes a
//! figure, and the benchmark goes on. There is one client with one request at a time: throughput
//! and cold caches are not measured.

pub mod answer;
mod calendar;
mod chance;
mod constants;
mod generate;
mod measure;
pub mod population;
mod quads;
mod report;
mod small;
pub mod template;
pub mod wordings;

use super::Memory;
use super::live::{self, SmallWrites};
use crate::figures::Figures;
use crate::peers::Peer;
use crate::way::Way;
use anyhow::{Context, Result, ensure};
use measure::{Contest, Endpoint};
use population::Population;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use template::Template;

/// Each cluster takes so many small writes after its load.
const SMALL_WRITES: usize = 500;
/// `--write` fills each template this many times.
const WRITTEN_DRAWS: usize = 5;

#[derive(clap::Args)]
pub struct Args {
    /// The sizes to measure, in millions of facts
    #[arg(long, value_name = "MILLIONS", value_delimiter = ',', default_values_t = [2.0, 20.0])]
    facts: Vec<f64>,
    /// The numbers of partitions to measure
    #[arg(
        long,
        value_delimiter = ',',
        default_values_t = [1, 2],
        value_parser = clap::value_parser!(u32).range(1..)
    )]
    partitions: Vec<u32>,
    /// The seed of the facts and the constants. The default comes from the clock
    #[arg(long)]
    seed: Option<u64>,
    /// A time is the median of this many runs, or of fewer if the query is slow
    #[arg(long, default_value_t = 9, value_parser = clap::value_parser!(u16).range(1..))]
    turns: u16,
    /// The time limit of each request
    #[arg(
        long,
        value_name = "SECONDS",
        default_value_t = 60,
        value_parser = clap::value_parser!(u32).range(1..)
    )]
    timeout: u32,
    /// Run only the templates whose GROUP-NAME contains this text
    #[arg(long, value_name = "SUBSTRING")]
    only: Option<String>,
    /// Measure nothing, but write facts.nq and five draws of each template to this directory
    #[arg(long, value_name = "DIR")]
    write: Option<PathBuf>,
    /// Path of `virtuoso-t` (Debian: virtuoso-opensource-7-bin), with `isql-vt` beside it
    #[arg(long, value_name = "PATH", default_value = "/usr/bin/virtuoso-t")]
    virtuoso: PathBuf,
    /// Also measure Fuseki 6 with TDB2: the directory with its libraries, which
    /// tests/clients/install.sh fetches
    #[arg(long, value_name = "DIR")]
    fuseki: Option<PathBuf>,
    #[command(flatten)]
    memory: Memory,
}

pub fn run(args: Args) -> Result<Figures> {
    ensure!(
        args.facts.iter().all(|size| size.is_finite() && *size > 0.0),
        "--facts takes numbers above 0"
    );
    ensure!(
        args.write.is_none() || args.facts.len() == 1,
        "--write needs one size, such as --facts 2"
    );
    let only = args.only.as_deref().unwrap_or_default();
    let templates: Vec<_> =
        Template::all().filter(|template| template.name.contains(only)).collect();
    ensure!(!templates.is_empty(), "no template has {only:?} in its name");
    let seed = args.seed.unwrap_or(UNIX_EPOCH.elapsed()?.as_secs());
    eprintln!("seed {seed}");

    let mut figures = Figures::new("broad");
    if let Some(directory) = &args.write {
        write(directory, Population { millions: args.facts[0], seed }, &templates)?;
        return Ok(figures);
    }
    figures.add("seed", seed as f64, "");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    for millions in args.facts.iter().copied() {
        runtime.block_on(measure_size(
            &args,
            Population { millions, seed },
            &templates,
            &mut figures,
        ))?;
    }
    Ok(figures)
}

async fn measure_size(
    args: &Args,
    population: Population,
    templates: &[Template],
    figures: &mut Figures,
) -> Result<()> {
    let home = tempfile::tempdir()?;
    let file = write_facts(home.path(), population)?;
    let mut peers = vec![Peer::virtuoso(&args.virtuoso, &file)?];
    peers.extend(
        args.fuseki.as_deref().map(|libraries| Peer::fuseki(libraries, &file)).transpose()?,
    );
    let endpoint =
        |peer: &Peer| Endpoint { name: peer.name.into(), queries: peer.way(), updates: peer.way() };
    let mut endpoints = Vec::from_iter(peers.iter().map(endpoint));
    let mut clusters = Vec::new();
    for partitions in args.partitions.iter().copied() {
        let beam = live::start_grown(args.memory, &file, partitions).await?;
        SmallWrites::of(&file)?.run_while(&beam, |writes| writes < SMALL_WRITES).await?;
        let gateway = beam.start_gateway()?;
        endpoints.push(Endpoint {
            name: format!("Beam in {partitions}"),
            queries: Way::Http(gateway.address, "/sparql?at=recent"),
            updates: Way::Http(gateway.address, "/sparql"),
        });
        clusters.push((gateway, beam));
    }

    // Small requests come first, so that Java has compiled Fuseki's code before the templates are
    // timed.
    let small = small::measure(&endpoints, &file, args.turns).await?;
    let (_, beam) = clusters.first().context("--partitions needs a number")?;
    let timeout = Duration::from_secs(args.timeout.into());
    let names = Vec::from_iter(peers.iter().map(|peer| peer.name));
    let contest = Contest {
        env: beam.client.env(),
        endpoints,
        peers: names,
        population,
        turns: args.turns,
        timeout,
    };
    let mut by_pair = vec![Vec::new(); clusters.len() * peers.len()];
    for template in templates {
        for (comparisons, comparison) in by_pair.iter_mut().zip(contest.measure(template).await?) {
            comparisons.push(comparison);
        }
    }

    for (cluster, by_peer) in by_pair.chunks(peers.len()).enumerate() {
        let case = format!("{} M in {}", population.millions, args.partitions[cluster]);
        let (own_load_seconds, own_small) =
            (clusters[cluster].1.load_seconds, small[peers.len() + cluster]);
        for ((peer, comparisons), small) in peers.iter().zip(by_peer).zip(&small) {
            figures.add_beside(
                format!("{case}: load"),
                own_load_seconds,
                "s",
                (peer.name, peer.load_seconds),
            );
            figures.add_beside(
                format!("{case}: small read"),
                own_small.read_ms,
                "ms",
                (peer.name, small.read_ms),
            );
            figures.add_beside(
                format!("{case}: small write"),
                own_small.write_ms,
                "ms",
                (peer.name, small.write_ms),
            );
            report::add(&case, peer.name, comparisons, figures);
        }
    }
    Ok(())
}

fn write(directory: &Path, population: Population, templates: &[Template]) -> Result<()> {
    std::fs::create_dir_all(directory)
        .with_context(|| format!("cannot create {}", directory.display()))?;
    write_facts(directory, population)?;
    for template in templates {
        let extension = if template.is_update() { "ru" } else { "rq" };
        for turn in 0..WRITTEN_DRAWS {
            let file = directory.join(format!("{}.{turn}.{extension}", template.name));
            std::fs::write(file, template.draw(population, turn)?.text)?;
        }
    }
    Ok(())
}

/// Returns the path of the file.
pub fn write_facts(directory: &Path, population: Population) -> Result<PathBuf> {
    let path = directory.join("facts.nq");
    let mut file =
        File::create(&path).with_context(|| format!("cannot create {}", path.display()))?;
    eprintln!("{} facts", generate::generate(population, &mut file)?);
    Ok(path)
}
