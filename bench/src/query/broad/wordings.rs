//! Equivalent wordings of a query beside the best one, and updates beside their SELECT with a write
//! of as many facts.
//!
//! The facts are those of [`broad`](super), and the templates are in `bench/query/wordings.txt`.
//! All requests go over HTTP, and take turns. Wordings must have the same answer.

use super::answer::Answer;
use super::population::Population;
use super::template::{Draw, Template};
use super::write_facts;
use crate::figures::Figures;
use crate::query::{Memory, live, median_ms};
use crate::usage::now;
use crate::way::{Connection, Way};
use anyhow::{Context, Result, bail, ensure};
use beam_rdf::write::RowFormat;
use std::time::{Duration, UNIX_EPOCH};

#[derive(clap::Args)]
pub struct Args {
    /// The sizes to measure, in millions of facts
    #[arg(long, value_name = "MILLIONS", value_delimiter = ',', default_values_t = [1.0, 10.0])]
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
    /// A time is the median of this many runs
    #[arg(long, default_value_t = 9, value_parser = clap::value_parser!(u16).range(1..))]
    turns: u16,
    /// Run only the templates whose name contains this text
    #[arg(long, value_name = "SUBSTRING")]
    only: Option<String>,
    #[command(flatten)]
    memory: Memory,
}

pub fn run(args: Args) -> Result<Figures> {
    ensure!(
        args.facts.iter().all(|size| size.is_finite() && *size > 0.0),
        "--facts takes numbers above 0"
    );
    let only = args.only.as_deref().unwrap_or_default();
    let templates =
        Vec::from_iter(Template::with_wordings().filter(|template| template.name.contains(only)));
    ensure!(!templates.is_empty(), "no template has {only:?} in its name");
    let seed = args.seed.unwrap_or(UNIX_EPOCH.elapsed()?.as_secs());

    let mut figures = Figures::new("wordings");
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
    for partitions in args.partitions.iter().copied() {
        let beam = live::start_grown(args.memory, &file, partitions).await?;
        let gateway = beam.start_gateway()?;
        let mut connection = Way::Http(gateway.address, "/sparql").connect().await?;

        for template in templates {
            let draws = (0..=usize::from(args.turns)).map(|turn| template.draw(population, turn));
            let draws = draws.collect::<Result<Vec<_>>>()?;
            let (times, floor) = match template.is_update() {
                true => (
                    time_update(&mut connection, &template.name, &draws).await,
                    "SELECT and a write",
                ),
                false => (time_wordings(&mut connection, &draws).await, "best wording"),
            };
            let [own, best] = times.with_context(|| template.name.clone())?;
            let name = format!("{} M in {partitions}: {}", population.millions, template.name);
            figures.add_beside(name, own, "ms", (floor, best));
        }
    }
    Ok(())
}

/// The milliseconds of the slowest wording and of the fastest one. The first draw compares their
/// answers.
async fn time_wordings(connection: &mut Connection, draws: &[Draw]) -> Result<[f64; 2]> {
    let mut answers = Vec::new();
    for wording in draws[0].wordings() {
        answers.push(Answer::read(&connection.ask(&wording).await?)?);
    }
    if let Some(difference) =
        answers.iter().find_map(|answer| answer.difference(&answers[0], false))
    {
        bail!("the wordings differ: {difference}");
    }

    let mut times = vec![Vec::new(); answers.len()];
    for draw in &draws[1..] {
        for (times, wording) in times.iter_mut().zip(draw.wordings()) {
            times.push(timed(connection.ask_as(&wording, RowFormat::Tsv)).await?);
        }
    }
    let medians = Vec::from_iter(times.into_iter().map(median_ms));
    Ok([f64::max, f64::min].map(|pick| medians.iter().copied().fold(medians[0], pick)))
}

/// The milliseconds of an update, and those of its SELECT together with an INSERT DATA of one fact
/// for each row.
async fn time_update(connection: &mut Connection, name: &str, draws: &[Draw]) -> Result<[f64; 2]> {
    let [mut updates, mut floors] = [Vec::new(), Vec::new()];
    for (turn, Draw { text, check }) in draws.iter().enumerate() {
        let select = check.as_deref().context("an update needs its SELECT")?;
        let rows = Answer::read(&connection.ask(select).await?)?.rows();
        let facts = String::from_iter(
            (0..rows).map(|row| format!("<urn:row:{row}> <urn:{name}> {turn} . ")),
        );

        let reading = timed(connection.ask_as(select, RowFormat::Tsv)).await?;
        floors
            .push(reading + timed(connection.update(&format!("INSERT DATA {{ {facts} }}"))).await?);
        updates.push(timed(connection.update(text)).await?);
    }
    Ok([updates, floors].map(median_ms))
}

async fn timed<T>(request: impl Future<Output = Result<T>>) -> Result<Duration> {
    let sent = now();
    request.await?;
    Ok(sent.elapsed())
}
