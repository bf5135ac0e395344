//! The same queries on the same data by Beam over QUIC, at several sizes and numbers of partitions,
//! and by other servers over HTTP. The servers take turns, so that a busy second of the machine
//! favours none. A time includes the text of the result: TSV, or N-Triples for a graph. Results are
//! compared as JSON, which takes Virtuoso up to ten times as long.

pub mod broad;
mod content;
pub mod cores;
mod document;
mod layered;
mod live;
pub mod replicas;
mod sample;
pub mod scale;
mod strained;
mod union;
mod variants;
mod workload;

use crate::dataset::Dataset;
use crate::figures::Figures;
use crate::interleaved::{RATE_TURN, in_turns};
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::peers::{Peer, Programs};
use crate::usage::now;
use crate::way::{Way, lookups};
use anyhow::{Context, Result, ensure};
use beam_client::Position;
use beam_rdf::write::RowFormat;
use content::Content;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A time is the median of the runs in so many turns.
const TURNS: usize = 25;
/// A slow query stops earlier: after so many runs that have taken so long together.
const ENOUGH: [(usize, Duration); 2] = [(5, Duration::from_secs(2)), (1, Duration::from_secs(15))];
/// A query is repeated within its turn for this long.
const TURN: Duration = Duration::from_millis(20);
const FIRST_ROW_RUNS: usize = 49;
const LOOKUP_TURNS: u16 = 49;

#[derive(clap::Args)]
pub struct Args {
    /// RDF: .nt .nq .ttl .trig .rdf, also .gz and .zst
    file: PathBuf,
    /// A directory of .rq files
    queries: PathBuf,
    /// The sizes to measure, in copies of the file. Below 1: a sample around the strings in the
    /// queries
    #[arg(long, value_delimiter = ',', default_values_t = [1.0])]
    copies: Vec<f64>,
    /// The numbers of partitions to measure
    #[arg(long, value_delimiter = ',', default_values_t = [1, 2])]
    partitions: Vec<u32>,
    /// Also run each query in this many other wordings
    #[arg(long, default_value_t = 0)]
    variants: u64,
    /// Instead of other servers, measure the union of this many named graphs, which have the same
    /// facts
    #[arg(long, value_name = "GRAPHS", value_parser = clap::value_parser!(u32).range(1..))]
    union: Option<u32>,
    /// Instead of other servers, measure a cache of 16 MiB, 8 % of new facts, 100 small writes a
    /// second, and several equal segments
    #[arg(long, conflicts_with = "union")]
    strained: bool,
    #[command(flatten)]
    memory: Memory,
    #[command(flatten)]
    programs: Programs,
}

/// The memory that a cluster gets.
#[derive(clap::Args, Clone, Copy)]
struct Memory {
    /// The cache of all views together. The default is what Virtuoso gets
    #[arg(long, default_value_t = 2656)]
    cache_mib: u32,
    /// The memory of one query
    #[arg(long, default_value_t = 2048)]
    memory_mib: u32,
}

pub struct Query {
    pub name: String,
    pub text: String,
}

/// The result of each query on one server, and its time in ms.
struct Measured {
    contents: Vec<Content>,
    ms: Vec<f64>,
}

/// All queries on another server.
struct Baseline {
    peer: Peer,
    measured: Measured,
}

pub fn run(args: Args) -> Result<Figures> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (queries, lookups, mut figures) =
        (read_queries(&args.queries)?, lookups(&args.file)?, Figures::new("query"));
    for copies in &args.copies {
        let dataset = dataset(&args.file, *copies, &queries)?;
        if let Some(graphs) = args.union {
            runtime.block_on(union::compare(
                &args,
                &dataset,
                graphs,
                &queries,
                &lookups,
                &mut figures,
            ))?;
            continue;
        }
        if args.strained {
            runtime.block_on(strained::compare(&args, &dataset, &queries, &mut figures))?;
            layered::compare(&dataset, &queries, &mut figures)?;
            continue;
        }
        let mut baselines = Vec::new();
        for peer in args.programs.start(&dataset) {
            let peer = peer?;
            baselines.push(Baseline {
                measured: runtime.block_on(ask_all(&peer.way(), &queries))?,
                peer,
            });
        }
        for partitions in args.partitions.iter().copied() {
            let (first, facts) = (figures.figures.len(), dataset.facts as f64);
            runtime.block_on(async {
                let beam = start(args.memory, &dataset.file(), partitions).await?;
                eprintln!("Beam in {partitions}: loaded in {:.1} s", beam.load_seconds);
                let way = Way::Sdk(beam.client.clone());
                let mut own = ask_all(&way, &queries).await?;
                time_all(&way, &mut own, &mut baselines, &queries).await?;
                let [a, b] = of_each(&baselines, |other| facts / other.peer.load_seconds);
                figures.add_compared(
                    "loaded and applied",
                    facts / beam.load_seconds,
                    "facts/s",
                    a,
                    b,
                );
                compare(&queries, &own, &baselines, &mut figures);
                small(&beam, &way, &lookups, &mut figures).await?;
                for query in queries.iter().filter(|_| args.variants > 0) {
                    let spread = spread(&way, query, args.variants).await?;
                    figures.add(format!("{}, worst wording", query.name), spread, "x the best");
                }
                anyhow::Ok(())
            })?;
            let size = format!("{:.1} M in {partitions}", facts / 1e6);
            figures.figures[first..]
                .iter_mut()
                .for_each(|figure| figure.name = format!("{size}: {}", figure.name));
        }
    }
    Ok(figures)
}

async fn start(memory: Memory, file: &Path, partitions: u32) -> Result<Beam> {
    let topology = three_logs().with(|topology| {
        topology.query.memory_mib = Some(memory.memory_mib);
        topology.view.cache_mib = Some(memory.cache_mib / partitions.max(1));
    });
    Beam::start(file, partitions, topology).await
}

fn dataset(file: &Path, copies: f64, queries: &[Query]) -> Result<Dataset> {
    ensure!(
        copies > 0.0 && (copies < 1.0 || copies.fract() == 0.0),
        "--copies takes whole numbers, or shares below 1"
    );
    match copies < 1.0 {
        true => sample::sample(
            file,
            copies,
            &queries.iter().map(|query| &*query.text).collect::<String>(),
        ),
        false => Dataset::write(file, copies as u32),
    }
}

pub fn read_queries(directory: &Path) -> Result<Vec<Query>> {
    let mut queries = Vec::new();
    for entry in
        directory.read_dir().with_context(|| format!("cannot read {}", directory.display()))?
    {
        let entry = entry?;
        if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(".rq") {
            queries.push(Query { name: name.into(), text: std::fs::read_to_string(entry.path())? });
        }
    }
    ensure!(!queries.is_empty(), "{} has no .rq files", directory.display());
    queries.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(queries)
}

async fn content(way: &Way, query: &str) -> Result<Content> {
    let result = way
        .connect()
        .await?
        .ask(query)
        .await
        .with_context(|| format!("{way} has not answered {query}"))?;
    Content::of(query, &result)
}

/// The results, without times yet. It also warms the caches.
async fn ask_all(way: &Way, queries: &[Query]) -> Result<Measured> {
    let mut contents = Vec::new();
    for query in queries {
        contents.push(content(way, &query.text).await.with_context(|| query.name.clone())?);
    }
    Ok(Measured { contents, ms: vec![0.0; queries.len()] })
}

async fn time_all(
    beam: &Way,
    own: &mut Measured,
    baselines: &mut [Baseline],
    queries: &[Query],
) -> Result<()> {
    let others: Vec<Way> = baselines.iter().map(|other| other.peer.way()).collect();
    for (i, query) in queries.iter().enumerate() {
        let cases: Vec<_> =
            [beam].into_iter().chain(&others).map(|way| (way, &*query.text)).collect();
        let times = time(&cases).await.with_context(|| query.name.clone())?;
        eprintln!("{}: {times:.1?} ms", query.name);
        own.ms[i] = times[0];
        baselines.iter_mut().zip(&times[1..]).for_each(|(other, ms)| other.measured.ms[i] = *ms);
    }
    Ok(())
}

/// Times queries in turns, each on its way. In milliseconds.
async fn time(cases: &[(&Way, &str)]) -> Result<Vec<f64>> {
    let mut running = Vec::new();
    for (way, query) in cases {
        running.push((way, way.connect().await?, query, Vec::new()));
    }
    for _ in 0..TURNS {
        for (way, connection, query, times) in &mut running {
            let (began, total) = (now(), times.iter().sum::<Duration>());
            let has_enough =
                ENOUGH.iter().any(|(runs, time)| times.len() >= *runs && total >= *time);
            while !has_enough && began.elapsed() < TURN {
                let sent = now();
                connection
                    .ask_as(query, RowFormat::Tsv)
                    .await
                    .with_context(|| format!("{way} has not answered"))?;
                times.push(sent.elapsed());
            }
        }
    }
    Ok(running.into_iter().map(|(.., times)| median_ms(times)).collect())
}

fn median_ms(mut times: Vec<Duration>) -> f64 {
    times.sort();
    times[(times.len() - 1) / 2].as_secs_f64() * 1e3
}

pub fn geometric_mean(times: &[f64]) -> f64 {
    (times.iter().map(|ms| ms.ln()).sum::<f64>() / times.len() as f64).exp()
}

fn of_each(
    baselines: &[Baseline],
    value: impl Fn(&Baseline) -> f64,
) -> [Option<(&'static str, f64)>; 2] {
    [0, 1].map(|i| baselines.get(i).map(|other| (other.peer.name, value(other))))
}

fn compare(queries: &[Query], own: &Measured, baselines: &[Baseline], figures: &mut Figures) {
    for (i, query) in queries.iter().enumerate() {
        let [a, b] = of_each(baselines, |other| other.measured.ms[i]);
        figures.add_compared(&query.name, own.ms[i], "ms", a, b);
    }
    let [a, b] = of_each(baselines, |other| geometric_mean(&other.measured.ms));
    figures.add_compared("geometric mean", geometric_mean(&own.ms), "ms", a, b);
    for Baseline { peer, measured } in baselines {
        let differing: Vec<usize> =
            (0..queries.len()).filter(|i| own.contents[*i] != measured.contents[*i]).collect();
        figures.add(
            format!("results equal to {}'s", peer.name),
            (queries.len() - differing.len()) as f64,
            "queries",
        );
        for i in differing {
            let (name, rows) =
                (format!("{} differs", queries[i].name), measured.contents[i].rows as f64);
            figures.add_beside(name, own.contents[i].rows as f64, "rows", (peer.name, rows));
        }
    }
}

/// Look-ups, a query that reads nothing, and the first row of all facts.
async fn small(beam: &Beam, way: &Way, lookups: &[String], figures: &mut Figures) -> Result<()> {
    way.warm_up(lookups).await?;
    let rate =
        async |in_flight: &u16| way.rate(beam.client.env(), lookups, *in_flight, RATE_TURN).await;
    let in_flight = [1, 64];
    let [rates, _] = in_turns(&in_flight, LOOKUP_TURNS, rate).await?;
    for (in_flight, rates) in in_flight.iter().zip(rates) {
        figures.add(format!("look-ups, {in_flight} in flight"), rates.median(), "queries/s");
        figures.add(
            format!("look-ups, {in_flight} in flight, best turn"),
            rates.max(),
            "queries/s",
        );
    }
    let empty = async || Ok(beam.client.query_all("ASK {}", Position::Recent).await.map(drop)?);
    figures.add("a query without patterns", median_of(1000, empty).await?, "ms");
    let first = async || {
        Ok(beam
            .client
            .query("SELECT * { ?s ?p ?o }", Position::Recent)
            .await?
            .next()
            .await
            .map(drop)?)
    };
    figures.add("first row of all facts", median_of(FIRST_ROW_RUNS, first).await?, "ms");
    Ok(())
}

/// In milliseconds.
async fn median_of(runs: usize, run: impl AsyncFn() -> Result<()>) -> Result<f64> {
    let mut times = Vec::new();
    for _ in 0..runs {
        let sent = now();
        run().await?;
        times.push(sent.elapsed());
    }
    Ok(median_ms(times))
}

/// The time of the slowest wording, divided by that of the fastest.
async fn spread(way: &Way, query: &Query, variants: u64) -> Result<f64> {
    let others: Vec<_> =
        (0..variants).map(|seed| variants::variant(&query.text, seed)).collect::<Result<_>>()?;
    let original = content(way, &query.text).await?;
    for text in &others {
        let content = content(way, text).await?;
        // Which rows are within a limit may be open.
        let is_limited = text.contains(" LIMIT ") && content.rows == original.rows;
        ensure!(content == original || is_limited, "{} has another result as {text}", query.name);
    }
    let texts: Vec<_> = [&query.text].into_iter().chain(&others).collect();
    let times = time(&Vec::from_iter(texts.iter().map(|text| (way, text.as_str())))).await?;
    let mut times: Vec<_> = times.into_iter().zip(texts).collect();
    times.sort_by(|a, b| a.0.total_cmp(&b.0));
    let ((best, _), (worst, text)) = (&times[0], &times[times.len() - 1]);
    if worst / best > 3.0 {
        eprintln!("{} takes {worst:.1} ms instead of {best:.1} as {text}", query.name);
    }
    Ok(worst / best)
}
