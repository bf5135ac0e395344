//! A continuous backup: how long a restore takes compared with the load, how far the backup lags,
//! and what it costs appends.
//!
//! Nodes, writer and client share the machine, so the writer's processor time is taken from the
//! appends.

use crate::dataset::Dataset;
use crate::facts::terms;
use crate::figures::Figures;
use crate::interleaved::{in_turns, median};
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::operator;
use crate::usage::now;
use anyhow::{Result, ensure};
use beam_client::{Builder, Client, Position, Version, is_serving};
use beam_testbed::{Process, eventually};
use beam_wire::message::log::LogInfoReply;
use futures::future::{try_join, try_join_all};
use futures::stream::{FuturesUnordered, TryStreamExt};
use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

/// For a first base, and for a restore.
const PATIENCE: Duration = Duration::from_secs(3600);
/// How long appends are counted with a writer, and without one. It has several chunks.
const TURN: Duration = Duration::from_secs(4);
/// The time between two writes whose lag is measured. It is no divisor of the second after which a
/// chunk is closed.
const SAMPLE_EVERY: Duration = Duration::from_millis(37);

#[derive(clap::Args)]
pub struct Args {
    /// RDF: .nt .nq .ttl .trig .rdf, also .gz and .zst
    file: PathBuf,
    /// An empty bucket, with its credentials in the environment; by default a temporary directory
    #[arg(long, value_name = "URL")]
    bucket: Option<String>,
    /// The size to measure, in copies of the file
    #[arg(long, default_value_t = 1)]
    copies: u32,
    /// The writes in flight
    #[arg(long, default_value_t = 64)]
    in_flight: usize,
    /// How often appends are counted with a writer, and without one
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u16).range(1..))]
    turns: u16,
    /// For how many seconds the lag is measured
    #[arg(long, default_value_t = 30)]
    seconds: u64,
}

struct Site {
    beam: Beam,
    /// The arguments that name the backup.
    backup: [String; 3],
    in_flight: usize,
    written: Cell<u64>,
}

pub fn run(args: Args) -> Result<Figures> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let (dataset, mut figures) = (Dataset::write(&args.file, args.copies)?, Figures::echoed("dr"));
    let files = tempfile::tempdir()?;
    let path = |name: &str| files.path().join(name).display().to_string();
    std::fs::write(path("key"), "7".repeat(64))?;
    let backup = [args.bucket.unwrap_or_else(|| path("bucket")), "--key".into(), path("key")];
    runtime.block_on(async {
        let beam = Beam::start(&dataset.file(), 1, three_logs()).await?;
        let load = ("load", beam.load_seconds);
        let mut site = Site { beam, backup, in_flight: args.in_flight, written: Cell::new(0) };

        let began = now();
        let writer = site.start_writer().await?;
        figures.add_beside("first base", began.elapsed().as_secs_f64(), "s", load);
        drop(writer);
        figures.add_beside("restore of a base", site.restore(dataset.facts).await?, "s", load);
        site.beam.rest().await?;

        let [rates] = in_turns(&[false, true], args.turns, async |has_writer| {
            let _writer = if *has_writer { Some(site.start_writer().await?) } else { None };
            site.beam.applied().await?;
            Ok([site.write_for(TURN).await?])
        })
        .await?;
        figures.add_beside(
            "appends with a writer",
            rates[1].median(),
            "/s",
            ("without", rates[0].median()),
        );
        figures.add(
            "the same, as the median of the ratios of the turns",
            rates[1].relative_to(&rates[0]).median(),
            "x",
        );

        let writer = site.start_writer().await?;
        let time = Duration::from_secs(args.seconds);
        let (rate, mut lags) = try_join(site.write_for(time), site.sample_lags(time)).await?;
        figures.add("writes while the lag is measured", rate, "/s");
        figures.add("lag, median", median(&mut lags), "s");
        figures.add("lag, p99", lags[lags.len() * 99 / 100], "s");
        figures.add("lag, longest", lags[lags.len() - 1], "s");
        site.archived().await?;
        drop(writer);
        let facts = dataset.facts + site.written.get();
        figures.add_beside("restore after all these writes", site.restore(facts).await?, "s", load);
        anyhow::Ok(())
    })?;
    Ok(figures)
}

impl Site {
    /// Starts `beam backup --follow`, and waits until the backup has everything.
    async fn start_writer(&self) -> Result<Process> {
        let writer = Process::spawn(
            self.beam.nodes.home.command(&["backup", "--follow"]).args(&self.backup),
        )?;
        self.archived().await?;
        Ok(writer)
    }

    async fn archived(&self) -> Result<()> {
        let client = &self.beam.client;
        let version = client.version_of(Position::Latest).await?.version;
        let archived = async || Ok(client.archived(version).await);
        eventually("the backup has everything")
            .within(PATIENCE)
            .sees(archived, Result::is_ok)
            .await
            .map(drop)
    }

    /// Destroys all nodes, and restores them. Returns the seconds until all facts can be counted,
    /// and the log has its three voters.
    async fn restore(&mut self, facts: u64) -> Result<f64> {
        let nodes = &mut self.beam.nodes;
        let names: Vec<_> = nodes.topology.nodes.iter().map(|node| node.name.clone()).collect();
        for name in &names {
            nodes.kill(name)?;
            std::fs::remove_dir_all(nodes.home.data_of(name.as_str()))?;
        }
        let began = now();
        for name in &names {
            let mut command = nodes.home.command(&[]);
            nodes.spawn(
                name,
                command.args(nodes.node_arguments(name)).arg("--restore-from").args(&self.backup),
            )?;
        }
        let connecting = async || Ok(operator::client(nodes, PATIENCE).await.map(drop));
        eventually("a client connects").every_ms(20).sees(connecting, Result::is_ok).await??;
        self.beam.client = operator::client(nodes, PATIENCE).await?;
        let client = self.beam.client.within(Duration::from_secs(1));
        let serves = async || Ok(serves(&client).await.unwrap_or(false));
        eventually("the cluster serves")
            .within(PATIENCE)
            .every_ms(20)
            .sees(serves, |serves| *serves)
            .await?;
        self.beam.expect_facts(facts).await?;
        Ok(began.elapsed().as_secs_f64())
    }

    async fn write(&self) -> Result<Version> {
        let mut fact = Builder::new();
        fact.insert(terms(self.written.replace(self.written.get() + 1)), None)?;
        Ok(self.beam.client.write(fact).await?)
    }

    /// Writes single facts as fast as they are acknowledged. Returns their rate.
    async fn write_for(&self, time: Duration) -> Result<f64> {
        let (began, before) = (now(), self.written.get());
        let keep_writing = async || {
            while began.elapsed() < time {
                self.write().await?;
            }
            anyhow::Ok(())
        };
        try_join_all((0..self.in_flight).map(|_| keep_writing())).await?;
        Ok((self.written.get() - before) as f64 / began.elapsed().as_secs_f64())
    }

    /// The seconds from the acknowledgement of some writes until the cluster knows that the bucket
    /// has them.
    async fn sample_lags(&self, time: Duration) -> Result<Vec<f64>> {
        let client = &self.beam.client;
        let sample = async |number: u32| {
            client.env().sleep(SAMPLE_EVERY * number).await;
            let version = self.write().await?;
            let acknowledged = now();
            client.archived(version).await?;
            anyhow::Ok(acknowledged.elapsed().as_secs_f64())
        };
        let samples: FuturesUnordered<_> =
            (0..time.div_duration_f64(SAMPLE_EVERY) as u32).map(sample).collect();
        let lags: Vec<f64> = samples.try_collect().await?;
        ensure!(!lags.is_empty(), "--seconds must be at least 1");
        Ok(lags)
    }
}

async fn serves(client: &Client) -> Result<bool> {
    let status = client.status().await?;
    let voters = |log: &LogInfoReply| log.members.iter().filter(|member| member.voter).count();
    let has_voters = status.log.iter().flat_map(|log| &log.status).any(|log| voters(log) == 3);
    Ok(has_voters && status.views.iter().all(|view| view.status.as_ref().is_ok_and(is_serving)))
}
