//! One file as a load, and as one large transaction, which is then replaced, deleted fact by fact,
//! and dropped. The loaded facts are dropped, too, and brought back by a revert.
//!
//! Meanwhile a client writes one fact and reads it at `Latest`, again and again. The figure of its
//! waits is the longest one.

use crate::dataset::Dataset;
use crate::facts::mix;
use crate::figures::Figures;
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::usage::now;
use anyhow::{Result, ensure};
use beam_client::{LogIndex, OnConflict, Position, Revert, Subset, Version};
use beam_rdf::read::{Quad, open};
use futures::future::try_join;
use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

/// Between two rounds of the client.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(clap::Args)]
pub struct Args {
    /// RDF: .nt .nq .ttl .trig .rdf, also .gz and .zst
    file: PathBuf,
    /// The size to measure, in copies of the file
    #[arg(long, default_value_t = 1)]
    copies: u32,
    /// The number of partitions
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    partitions: u32,
}

/// What a large transaction does with the facts of the file.
#[derive(Clone, Copy)]
enum Change {
    Insert,
    Replace,
    /// Deletes the facts that a hash puts into these tenths.
    Delete([u64; 2]),
}

/// What happened during a change.
struct Seen {
    readable_seconds: f64,
    longest_write_ms: f64,
    longest_read_ms: f64,
    /// The growth of the views, from rest to rest.
    bytes: f64,
}

pub fn run(args: Args) -> Result<Figures> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let (dataset, mut figures) =
        (Dataset::write(&args.file, args.copies)?, Figures::echoed("large"));
    runtime.block_on(async {
        let beam = Beam::empty(args.partitions, three_logs()).await?;
        let load = observe(&beam, beam.load(&dataset.file())).await?;
        let revert = drop_and_revert(&beam).await?;
        beam.expect_facts(dataset.facts).await?;
        drop(beam);
        let mut report = |row, seen: &Seen, facts: u64| {
            figures.add_to_row(
                row,
                "readable after",
                seen.readable_seconds,
                "s",
                Some(("load", load.readable_seconds)),
            );
            figures.add_to_row(row, "longest small write", seen.longest_write_ms, "ms", None);
            figures.add_to_row(row, "longest Latest read", seen.longest_read_ms, "ms", None);
            figures.add_to_row(row, "views grow by", seen.bytes / facts as f64, "B/fact", None);
        };
        report("load", &load, dataset.facts);
        report("revert its drop", &revert, dataset.facts);
        let (beam, mut left) = (Beam::empty(args.partitions, three_logs()).await?, dataset.facts);
        let changes = [
            ("one transaction", Change::Insert),
            ("replace by the same facts", Change::Replace),
            ("delete a tenth", Change::Delete([0, 1])),
            ("delete three more tenths", Change::Delete([1, 4])),
        ];
        for (row, change) in changes {
            let facts = Cell::new(0);
            let seen = observe(&beam, async {
                transact(&beam, &dataset, change).await.map(|n| facts.set(n))
            })
            .await?;
            report(row, &seen, facts.get());
            left -= if matches!(change, Change::Delete(_)) { facts.get() } else { 0 };
            beam.expect_facts(left).await?;
        }
        let dropping = async { Ok(beam.client.update("DROP DEFAULT").await.map(drop)?) };
        report("drop the rest", &observe(&beam, dropping).await?, left);
        beam.expect_facts(0).await
    })?;
    Ok(figures)
}

/// Observes the revert. The small writes have a graph of their own, which is not dropped.
async fn drop_and_revert(beam: &Beam) -> Result<Seen> {
    let until = beam.client.update("DROP DEFAULT").await?.version;
    let after = Version { index: LogIndex(until.index.0 - 1), ..until };
    let revert =
        Revert { after, until, subset: Subset::default(), on_conflict: OnConflict::Refuse };
    observe(beam, async { Ok(beam.client.revert(&revert, drop).await.map(drop)?) }).await
}

/// Returns the number of facts that the transaction has.
async fn transact(beam: &Beam, dataset: &Dataset, change: Change) -> Result<u64> {
    let (client, file) = (beam.client.clone(), dataset.file());
    // In a task of its own, so that parsing does not hold up the other client.
    let writing = async move {
        let (mut bulk, mut facts) = (client.bulk().await?, 0);
        if matches!(change, Change::Replace) {
            bulk.clear_graph(None);
        }
        for (number, quad) in (0..).zip(open(&file, None, 1)?) {
            let Quad { fact, graph } = quad?;
            match change {
                Change::Insert | Change::Replace => bulk.insert(fact, graph).await?,
                Change::Delete([from, to]) if (from..to).contains(&(mix(number) % 10)) => {
                    bulk.delete(fact, graph).await?
                }
                Change::Delete(_) => continue,
            }
            facts += 1;
        }
        bulk.commit().await?;
        Ok(facts)
    };
    let runtime = tokio::runtime::Handle::current();
    beam.client.env().blocking(move || runtime.block_on(writing)).await
}

async fn observe(beam: &Beam, change: impl Future<Output = Result<()>>) -> Result<Seen> {
    let (bytes_before, began, over) = (beam.rest().await?, now(), Cell::new(false));
    let changing = async {
        change.await?;
        beam.applied().await?;
        over.set(true);
        Ok(began.elapsed().as_secs_f64())
    };
    let probing = async {
        let mut longest = [Duration::ZERO; 2];
        while !over.get() {
            let (fact, sent) = (
                format!("GRAPH <urn:small> {{ <urn:at> <urn:ns> {} }}", began.elapsed().as_nanos()),
                now(),
            );
            beam.client.update(&format!("INSERT DATA {{ {fact} }}")).await?;
            let written = now();
            let found =
                beam.client.query_all(&format!("SELECT * {{ {fact} }}"), Position::Latest).await?;
            ensure!(found.rows.len() == 1, "a read at Latest has missed {fact}");
            longest = [longest[0].max(written - sent), longest[1].max(written.elapsed())];
            beam.client.env().sleep(PAUSE).await;
        }
        Ok(longest.map(|time| time.as_secs_f64() * 1e3))
    };
    let (readable_seconds, [longest_write_ms, longest_read_ms]) =
        try_join(changing, probing).await?;
    let bytes = beam.rest().await? as f64 - bytes_before as f64;
    Ok(Seen { readable_seconds, longest_write_ms, longest_read_ms, bytes })
}
