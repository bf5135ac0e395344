//! The same facts in clusters that take turns: one at rest, one with a small cache, one that has
//! grown by 8 %, and one that takes small writes all the time. So the CPU time of those writes
//! slows all of them alike.

use super::live::{SmallWrites, start_grown};
use super::{Args, Memory, Query, ask_all, geometric_mean, start, time};
use crate::dataset::Dataset;
use crate::figures::Figures;
use crate::way::Way;
use anyhow::{Context, Result, ensure};
use futures::FutureExt;
use futures::future::try_join;
use std::cell::Cell;

const SMALL_CACHE_MIB: u32 = 16;
const CASES: [&str; 3] = ["a cache of 16 MiB", "8 % of new facts", "100 writes a second"];

pub async fn compare(
    args: &Args,
    dataset: &Dataset,
    queries: &[Query],
    figures: &mut Figures,
) -> Result<()> {
    let file = &dataset.file();
    for partitions in args.partitions.iter().copied() {
        let resting = start(args.memory, file, partitions).await?;
        let small = start(
            Memory { cache_mib: SMALL_CACHE_MIB * partitions, ..args.memory },
            file,
            partitions,
        )
        .await?;
        let grown = start_grown(args.memory, file, partitions).await?;
        let written = start(args.memory, file, partitions).await?;
        let ways = [&resting, &small, &grown, &written].map(|beam| Way::Sdk(beam.client.clone()));

        let is_timing = Cell::new(true);
        let writes = SmallWrites::of(file)?;
        let timing = time_all(&ways, queries).inspect(|_| is_timing.set(false));
        let (times, rate) =
            try_join(timing, writes.run_while(&written, |_| is_timing.get())).await?;

        let expected = ask_all(&ways[0], queries).await?;
        for (way, case) in ways[1..].iter().zip(CASES) {
            ensure!(
                ask_all(way, queries).await?.contents == expected.contents,
                "{case} change a result"
            );
        }
        let size = format!("{:.1} M in {partitions}", dataset.facts as f64 / 1e6);
        add_figures(&size, queries, &times, figures);
        figures.add(format!("{size}: small writes that were reached"), rate, "a second");
    }
    Ok(())
}

/// For each query, its time on each way.
pub async fn time_all(ways: &[Way], queries: &[Query]) -> Result<Vec<Vec<f64>>> {
    let mut times = Vec::new();
    for query in queries {
        let cases: Vec<_> = ways.iter().map(|way| (way, &*query.text)).collect();
        times.push(time(&cases).await.with_context(|| query.name.clone())?);
    }
    Ok(times)
}

fn add_figures(size: &str, queries: &[Query], times: &[Vec<f64>], figures: &mut Figures) {
    let mean = |way: usize| geometric_mean(&Vec::from_iter(times.iter().map(|ms| ms[way])));
    let means = Vec::from_iter((0..=CASES.len()).map(mean));
    let names = queries.iter().map(|query| &*query.name).chain(["geometric mean"]);
    for (name, ms) in names.zip(times.iter().chain([&means])) {
        for (case, own) in CASES.into_iter().zip(&ms[1..]) {
            figures.add_to_row(
                &format!("{size}: {name}"),
                case,
                *own,
                "ms",
                Some(("at rest", ms[0])),
            );
        }
    }
}
