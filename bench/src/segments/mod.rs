//! One view with real facts, at several sizes: loading beside other servers, size on disk, restart,
//! bootstrap and reading.

mod nodes;
mod reads;

use crate::dataset::Dataset;
use crate::figures::Figures;
use crate::peers::Programs;
use anyhow::Result;
use nodes::Nodes;
use std::path::PathBuf;
use std::time::Duration;

#[derive(clap::Args)]
pub struct Args {
    /// RDF: .nt .nq .ttl .trig .rdf, also .gz and .zst
    file: PathBuf,
    /// The sizes to measure, in copies of the file
    #[arg(long, value_delimiter = ',', default_values_t = [1, 10])]
    copies: Vec<u32>,
    /// Load from compressed files: 100 copies of WordNet take 44 GB otherwise
    #[arg(long)]
    gzip: bool,
    /// Go on without the figure of a bootstrap that takes longer than this
    #[arg(long, default_value_t = 60)]
    bootstrap_minutes: u64,
    #[command(flatten)]
    programs: Programs,
}

pub fn run(args: Args) -> Result<Figures> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let (mut figures, mut stopped) = (Figures::echoed("segments"), Vec::new());
    for copies in &args.copies {
        let write = if args.gzip { Dataset::write_compressed } else { Dataset::write };
        let (dataset, first) = (write(&args.file, *copies)?, figures.figures.len());
        let facts = dataset.facts as f64;
        let size = format!("{:.1} M", facts / 1e6);
        eprintln!("Measuring with {size} facts.");
        let (nodes, loaded) = runtime.block_on(async {
            let mut nodes = Nodes::start().await?;
            let loaded = nodes.load(&dataset, &mut figures).await?;
            nodes
                .bootstrap(&dataset, Duration::from_secs(60 * args.bootstrap_minutes), &mut figures)
                .await?;
            nodes.restart(&dataset, &mut figures).await?;
            anyhow::Ok((nodes, loaded))
        })?;
        let view = nodes.stop()?;
        for peer in args.programs.start(&dataset) {
            let peer = peer?;
            let (rate, bytes) = (facts / peer.load_seconds, peer.disk_bytes as f64 / facts);
            figures.add_compared(
                "loaded and applied",
                facts / loaded.seconds,
                "facts/s",
                None,
                Some((peer.name, rate)),
            );
            figures.add_compared(
                "on disk",
                loaded.disk_bytes as f64 / facts,
                "B/fact",
                None,
                Some((peer.name, bytes)),
            );
        }
        figures.figures[first..]
            .iter_mut()
            .for_each(|figure| figure.name = format!("{size}: {}", figure.name));
        stopped.push(reads::View { size, samples: dataset.samples, stopped: view });
    }
    let _entered = runtime.enter();
    reads::measure(&stopped, &mut figures)?;
    Ok(figures)
}
