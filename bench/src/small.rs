//! Small requests of one client to `beam serve`, with its default settings, and to other servers.
//! All take turns.

use crate::dataset::Dataset;
use crate::figures::Figures;
use crate::interleaved::{RATE_TURN, Series, in_turns};
use crate::peers::{Peer, Server};
use crate::usage::{cpu_seconds, now, wait_for_rest};
use crate::way::{Way, lookups};
use anyhow::Result;
use beam_testbed::Home;
use std::cell::Cell;
use std::path::{Path, PathBuf};

/// The conditional writes of one turn.
const WRITES: u32 = 100;
const INCREMENT: &str = "DELETE { <urn:counter> <urn:is> ?old } INSERT { <urn:counter> <urn:is> \
                         ?new } WHERE { <urn:counter> <urn:is> ?old BIND(?old + 1 AS ?new) }";
const OTHER: &str = "the other release";

#[derive(clap::Args)]
pub struct Args {
    /// RDF with facts in the default graph, in any format of `beam load`
    file: PathBuf,
    /// Also measure oxigraph's server: the path of its binary
    #[arg(long, value_name = "PATH")]
    oxigraph: Option<PathBuf>,
    /// Also measure this `beam`, to compare releases
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
    /// A figure is the median of this many turns
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u16).range(1..))]
    turns: u16,
}

/// `beam serve` in a directory of its own.
struct Served {
    server: Server,
    _home: Home,
}

pub fn run(args: Args) -> Result<Figures> {
    let dataset = Dataset::write(&args.file, 1)?;
    let oxigraph =
        args.oxigraph.as_deref().map(|binary| Peer::oxigraph(binary, &dataset)).transpose()?;
    let programs = [std::env::current_exe()?].into_iter().chain(args.program.clone());
    let beams: Vec<Served> =
        programs.map(|program| Served::start(program, &dataset.file())).collect::<Result<_>>()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(measure(&args, &beams, oxigraph.as_ref()))
}

async fn measure(args: &Args, beams: &[Served], oxigraph: Option<&Peer>) -> Result<Figures> {
    let queries = lookups(&args.file)?;
    let ways = Vec::from_iter(beams.iter().map(Served::way).chain(oxigraph.map(Peer::way)));
    for beam in beams {
        wait_for_rest(&beam.server.process).await?;
        beam.way().connect().await?.update("INSERT DATA { <urn:counter> <urn:is> 0 }").await?;
    }
    for way in &ways {
        way.warm_up(&queries).await?;
    }

    let asked = Cell::new(0);
    let [rates] =
        in_turns(&ways, args.turns, async |way| Ok([rate(way, &queries, &asked).await?])).await?;
    let [cpu_us] =
        in_turns(beams, args.turns, async |beam| Ok([beam.cpu_us_of_write().await?])).await?;

    let of_other =
        |series: &[Series]| series[..beams.len()].get(1).map(|other| (OTHER, other.median()));
    let of_oxigraph = rates.get(beams.len()).map(|rates| ("oxigraph", rates.median()));
    let mut figures = Figures::new("small");
    figures.add_compared(
        "point queries",
        rates[0].median(),
        "queries/s",
        of_other(&rates),
        of_oxigraph,
    );
    figures.add_compared(
        "CPU time of a conditional write",
        cpu_us[0].median(),
        "us",
        of_other(&cpu_us),
        None,
    );
    Ok(figures)
}

/// Queries a second. `asked` counts those of all turns, so that no text comes again soon.
async fn rate(way: &Way, queries: &[String], asked: &Cell<usize>) -> Result<f64> {
    let mut connection = way.connect().await?;
    let first = asked.get();
    let began = now();
    while began.elapsed() < RATE_TURN {
        connection.ask(&queries[asked.replace(asked.get() + 1) % queries.len()]).await?;
    }
    Ok((asked.get() - first) as f64 / began.elapsed().as_secs_f64())
}

impl Served {
    fn start(program: PathBuf, file: &Path) -> Result<Served> {
        let home = Home::empty(program)?;
        let mut server = Server::start(home.command(&["serve"]).arg(file).arg("--listen"))?;
        server.process.wait_until("the file is loaded", |output| output.contains("Ready."))?;
        Ok(Served { server, _home: home })
    }

    fn way(&self) -> Way {
        Way::Http(self.server.address, "/sparql")
    }

    async fn cpu_us_of_write(&self) -> Result<f64> {
        let mut connection = self.way().connect().await?;
        let before = cpu_seconds(&self.server.process)?;
        for _ in 0..WRITES {
            connection.update(INCREMENT).await?;
        }
        Ok(1e6 * (cpu_seconds(&self.server.process)? - before) / f64::from(WRITES))
    }
}
