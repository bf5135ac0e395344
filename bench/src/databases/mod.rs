//! What databases cost each other in one cluster. Each part starts two clusters, which take turns.

mod idle;
mod neighbours;

use crate::figures::Figures;
use anyhow::{Result, ensure};
use beam_wire::database::DATABASES_MAX;

#[derive(clap::Args)]
pub struct Args {
    /// The size of each loaded database, in millions of facts
    #[arg(long, value_name = "MILLIONS", default_value_t = 1.0)]
    facts: f64,
    /// The loaded databases beside the one that is queried
    #[arg(
        long,
        default_value_t = 3,
        value_parser = clap::value_parser!(u16).range(1..=DATABASES_MAX as i64)
    )]
    neighbours: u16,
    /// The idle databases
    #[arg(
        long,
        default_value_t = 1000,
        value_parser = clap::value_parser!(u16).range(1..=DATABASES_MAX as i64)
    )]
    idle: u16,
    /// The facts in each idle database
    #[arg(
        long,
        value_name = "FACTS",
        default_value_t = 100,
        value_parser = clap::value_parser!(u16).range(1..=10_000)
    )]
    idle_facts: u16,
    /// The number of partitions
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    partitions: u32,
    /// Each query is timed this many times, and each rate of writes is measured for as many seconds
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u16).range(1..))]
    turns: u16,
    /// The seed of the facts and the constants
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

pub fn run(args: Args) -> Result<Figures> {
    ensure!(args.facts.is_finite() && args.facts > 0.0, "--facts takes a number above 0");
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut figures = Figures::new("databases");
        neighbours::measure(&args, &mut figures).await?;
        idle::measure(&args, &mut figures).await?;
        Ok(figures)
    })
}
