//! The same facts in one segment, and in about eight equal ones, as a view has them that is too
//! large to be merged.
//!
//! No setting keeps a small view from merging. So both nodes run in this process, and one has a
//! lower limit on merges.

use super::strained::time_all;
use super::{Query, ask_all, geometric_mean};
use crate::dataset::Dataset;
use crate::figures::Figures;
use crate::loaded::load_file;
use crate::way::Way;
use anyhow::{Result, ensure};
use beam_server::local::LocalOptions;
use beam_server::local::wan::{Lab, Wan};
use beam_server::local::{Local, node_directory};
use beam_testbed::TopologyBuilder;
use beam_wire::Role;
use beam_wire::env::{Size, Sizes};
use std::path::Path;
use std::time::Duration;

/// A merge may have one id for so many facts of the dataset.
const FACTS_PER_MERGED_ID: u64 = 12;
/// A view has merged all that it will if its files stay the same for this long.
const REST: Duration = Duration::from_secs(6);

pub fn compare(dataset: &Dataset, queries: &[Query], figures: &mut Figures) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let home = tempfile::tempdir()?;
    runtime.block_on(async {
        let limited = Sizes::default()
            .with(Size::MergedIds, dataset.facts.div_ceil(FACTS_PER_MERGED_ID) as usize);
        let (merged, floor, _) =
            start(dataset, &home.path().join("merged"), Sizes::default()).await?;
        let (layered, way, segments) =
            start(dataset, &home.path().join("layered"), limited).await?;
        eprintln!("segments of {segments:?} bytes");
        ensure!(
            ask_all(&way, queries).await?.contents == ask_all(&floor, queries).await?.contents,
            "segments change a result"
        );

        let times = time_all(&[floor, way], queries).await?;
        let [floor, own] =
            [0, 1].map(|way| geometric_mean(&Vec::from_iter(times.iter().map(|ms| ms[way]))));
        figures.add_beside(
            format!("{} segments, geometric mean", segments.len()),
            own,
            "ms",
            ("one segment", floor),
        );
        merged.stop().await;
        layered.stop().await;
        Ok(())
    })
}

/// Starts a node with all roles, and loads the facts. Also returns the sizes of its segments.
async fn start(
    dataset: &Dataset,
    directory: &Path,
    sizes: Sizes,
) -> Result<(Local, Way, Vec<u64>)> {
    let topology = TopologyBuilder::new(&["a"]).node("all", "a", &Role::ALL).build_on_loopback()?;
    let wan = Wan::new(Lab::None, &topology)?;
    let local = Local::start_with(
        topology.clone(),
        directory,
        topology.dns.servers[0],
        wan,
        LocalOptions { sizes, ..LocalOptions::default() },
    )
    .await?;
    let client = local.connect(&topology.datacenters[0], &topology.datacenters).await?;
    load_file(&client, &dataset.file()).await?;

    let files = node_directory(directory, &topology.nodes[0].name).join("view/segments");
    loop {
        let before = segment_sizes(&files)?;
        client.env().sleep(REST).await;
        if segment_sizes(&files)? == before {
            return Ok((local, Way::Sdk(client), before));
        }
    }
}

fn segment_sizes(directory: &Path) -> Result<Vec<u64>> {
    let mut sizes = Vec::new();
    for entry in directory.read_dir()? {
        let entry = entry?;
        // A merge may have removed the file by now.
        if entry.path().extension().is_some_and(|kind| kind == "segment")
            && let Ok(found) = entry.metadata()
        {
            sizes.push(found.len());
        }
    }
    sizes.sort_unstable();
    Ok(sizes)
}
