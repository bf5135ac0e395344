//! The same facts in three clusters that take turns: one at rest, one with an eighth of its cache, and one that has just applied small
//! updates.

use super::{Args, Memory, Query, ask_all, start, time};
use crate::dataset::Dataset;
use crate::figures::Figures;
use crate::loaded::Beam;
use crate::way::Way;
use anyhow::{Context, Result, ensure};
use beam_rdf::read::{Quad, open};
use beam_wire::Term;

const UPDATES: u64 = 200;
const CASES: [&str; 2] = ["an eighth of the cache", "after small updates"];

pub async fn compare(args: &Args, dataset: &Dataset, queries: &[Query], figures: &mut Figures) -> Result<()> {
    for partitions in args.partitions.iter().copied() {
        let mut clusters = Vec::new();
        for cache_mib in [args.memory.cache_mib, args.memory.cache_mib / 8, args.memory.cache_mib] {
            clusters.push(start(Memory { cache_mib, ..args.memory }, &dataset.file(), partitions).await?);
        }
        let ways: Vec<Way> = clusters.iter().map(|beam| Way::Sdk(beam.client.clone())).collect();
        let expected = ask_all(&ways[0], queries).await?;
        ensure!(ask_all(&ways[1], queries).await?.contents == expected.contents, "a small cache changes a result");
        ask_all(&ways[2], queries).await?;
        update(&clusters[2], dataset).await?;

        let (size, mut log_ratios) = (format!("{:.1} M in {partitions}", dataset.facts as f64 / 1e6), [0.0; 2]);
        for query in queries {
            let cases: Vec<_> = ways.iter().map(|way| (way, &*query.text)).collect();
            let ms = time(&cases).await.with_context(|| query.name.clone())?;
            for (i, case) in CASES.into_iter().enumerate() {
                figures.add_to_row(&format!("{size}: {}", query.name), case, ms[i + 1], "ms", Some(("at rest", ms[0])));
                log_ratios[i] += (ms[i + 1] / ms[0]).ln() / queries.len() as f64;
            }
        }
        for (case, log_ratio) in CASES.into_iter().zip(log_ratios) {
            figures.add(format!("{size}: {case}, geometric mean"), 100.0 * log_ratio.exp(), "% of at rest");
        }
    }
    Ok(())
}

/// Each update gives one fact a new subject. The facts lie all over the file.
async fn update(beam: &Beam, dataset: &Dataset) -> Result<()> {
    let facts = open(&dataset.file(), None, 1)?.step_by(dataset.facts.div_ceil(UPDATES) as usize);
    for (number, quad) in facts.enumerate() {
        let (Quad { fact, graph }, mut update) = (quad?, beam.client.bulk().await?);
        let [_, predicate, object] = fact.clone();
        update.delete(fact, graph.clone()).await?;
        update.insert([Term::Iri(format!("urn:updated:{number}")), predicate, object], graph).await?;
        update.commit().await?;
    }
    beam.applied().await
}
