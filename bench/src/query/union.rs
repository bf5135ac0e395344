//! The same facts in the default graph of one cluster, and spread over the named graphs of another,
//! whose setting makes their union the default graph. The clusters take turns. Each triple gets its
//! graphs by a hash, so that graphs change from row to row.

use super::{Args, LOOKUP_TURNS, Query, ask_all, start, time};
use crate::dataset::Dataset;
use crate::figures::Figures;
use crate::interleaved::{RATE_TURN, in_turns};
use crate::way::Way;
use anyhow::{Context, Result, ensure};
use beam_client::Position;
use std::fs::File;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{BufRead, BufReader, BufWriter, Write};
use std::path::PathBuf;

/// One in this many triples is in a second graph.
const TWICE_ONE_IN: u64 = 10;

pub async fn compare(
    args: &Args,
    dataset: &Dataset,
    graphs: u32,
    queries: &[Query],
    lookups: &[String],
    figures: &mut Figures,
) -> Result<()> {
    let quads = spread(dataset, graphs.into())?;
    for partitions in args.partitions.iter().copied() {
        let plain = start(args.memory, &dataset.file(), partitions).await?;
        let union = start(args.memory, &quads, partitions).await?;
        union.client.set_union_default_graph(true).await?;
        ensure!(
            union.client.settings(Position::Latest).await?.union_default_graph,
            "the setting is off"
        );
        let ways = [&plain, &union].map(|beam| Way::Sdk(beam.client.clone()));
        let (expected, found) =
            (ask_all(&ways[0], queries).await?, ask_all(&ways[1], queries).await?);
        let size = format!("{:.1} M in {partitions}", dataset.facts as f64 / 1e6);
        let mut ratios = Vec::new();
        for (i, query) in queries.iter().enumerate() {
            let (expected, found) = (&expected.contents[i], &found.contents[i]);
            // Which rows are within a limit may be open.
            let is_limited = query.text.contains("LIMIT") && expected.rows == found.rows;
            ensure!(
                expected == found || is_limited,
                "{} has another result in the union",
                query.name
            );
            let ms = time(&ways.each_ref().map(|way| (way, &*query.text)))
                .await
                .with_context(|| query.name.clone())?;
            figures.add_beside(
                format!("{size}: {}", query.name),
                ms[1],
                "ms",
                ("default graph", ms[0]),
            );
            ratios.push(ms[1] / ms[0]);
        }
        let mean = (ratios.iter().map(|ratio| ratio.ln()).sum::<f64>() / ratios.len() as f64).exp();
        figures.add(format!("{size}: geometric mean"), mean, "x the default graph");
        figures.add(
            format!("{size}: slowest query"),
            ratios.into_iter().fold(0.0, f64::max),
            "x the default graph",
        );
        for way in &ways {
            way.warm_up(lookups).await?;
        }
        let rate = async |way: &Way| way.rate(plain.client.env(), lookups, 1, RATE_TURN).await;
        let [rates, _] = in_turns(&ways, LOOKUP_TURNS, rate).await?;
        figures.add_beside(
            format!("{size}: look-ups"),
            rates[1].median(),
            "queries/s",
            ("default graph", rates[0].median()),
        );
    }
    Ok(())
}

/// Writes the facts as N-Quads, beside the file of the dataset.
fn spread(dataset: &Dataset, graphs: u64) -> Result<PathBuf> {
    let path = dataset.file().with_extension("nq");
    let mut quads = BufWriter::new(File::create(&path)?);
    for line in BufReader::new(File::open(dataset.file())?).lines() {
        let line = line?;
        let triple = line.strip_suffix('.').context("a line of N-Triples ends with a dot")?;
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(triple);
        let copies = 1 + u64::from((hash >> 32).is_multiple_of(TWICE_ONE_IN));
        for copy in 0..copies {
            writeln!(quads, "{triple}<urn:graph:{}> .", (hash % graphs + copy) % graphs)?;
        }
    }
    quads.flush()?;
    Ok(path)
}
