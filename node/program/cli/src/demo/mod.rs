//! The demo: three datacenters on this machine, one of which is lost without losing data.
//!
//! [`run`] has all steps. Writers and readers in every datacenter never pause ([`traffic`]). Each
//! acknowledged write is recorded, and at the end must be readable from every datacenter. Then the
//! writes are deleted, so that the cluster holds only the data that was loaded.

pub mod disasters;
mod narrator;
mod question;
pub mod reads;
mod report;
mod sample;
pub mod spare;
mod tour;

pub use report::Report;

use anyhow::Result;
use beam_rdf::read::Quads;
use beam_server::local::Local;
use beam_server::local::wan::Lab;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tour::Tour;

/// The duration of the traffic before the loss, for comparison.
const BEFORE: Duration = Duration::from_secs(4);
/// The duration of the traffic while the datacenter is down.
const WITHOUT: Duration = Duration::from_secs(8);
/// The duration of the traffic after the datacenter has returned.
const AFTER: Duration = Duration::from_secs(2);

/// What to run.
pub struct Options {
    /// The facts to load.
    pub data: Data,
    /// The emulated WAN.
    pub lab: Lab,
    /// The tour goes to stderr, since stdout is for the JSON document.
    pub json: bool,
}

/// The facts that the demo loads.
pub struct Data {
    quads: Quads,
    is_sample: bool,
}

impl Data {
    /// Opens a file, or the built-in sample.
    ///
    /// # Errors
    /// If the file cannot be read, or its format is unknown.
    pub fn open(file: Option<&Path>) -> Result<Data> {
        // It distinguishes the blank nodes of several loads, and this is the first.
        const LOAD: u64 = 1;
        let quads = match file {
            Some(file) => beam_rdf::read::open(file, None, LOAD)?,
            None => sample::open(LOAD)?,
        };
        Ok(Data { quads, is_sample: file.is_none() })
    }
}

/// Runs the demo with its data in `home`, and returns its cluster, which still runs. An error means
/// that it could not be completed; lost writes are in the report.
pub async fn run(options: Options, home: &Path) -> Result<(Report, Local)> {
    let Options { data, lab, json } = options;
    let introduction = "This demo runs three datacenters on this machine, stops one of them under \
                        load,\nand checks that no write is lost. It takes about half a minute.";
    let mut tour = Tour::start(home, lab, json, introduction).await?;

    tour.heading("2. Load data, and query it from every datacenter");
    let is_sample = data.is_sample;
    let (facts_loaded, load_time) = tour.load(data).await?;
    let queries = tour.ask_questions(is_sample).await?;

    tour.heading("3. Write and read in every datacenter, without a break");
    let traffic = tour.start_traffic(queries);
    tour.watch(&traffic, BEFORE).await;

    tour.heading("4. Lose a whole datacenter");
    let lost = tour.lose_leader().await?;
    tour.watch(&traffic, WITHOUT).await;

    tour.heading("5. Bring it back");
    tour.bring_back(&lost).await?;
    tour.watch(&traffic, AFTER).await;

    tour.heading("6. Look for every acknowledged write in every datacenter");
    let (ledger, gap) = tour.stop_traffic(traffic).await;
    let missing = tour.read_back(&ledger).await?;
    let (hedges, requests) = tour.hedges_and_requests().await?;
    tour.remove_writes().await?;

    let report = Report {
        version: 1,
        wan: lab.name().to_owned(),
        facts_loaded,
        load_seconds: load_time.as_secs_f64(),
        datacenter_lost: lost.to_string(),
        writes_acked: ledger.writes(),
        writes_lost: missing + ledger.not_found.load(Relaxed),
        writes_failed: ledger.writes_failed.load(Relaxed),
        write_gap_ms: gap.as_millis() as u64,
        queries_ok: ledger.queries_ok.load(Relaxed),
        queries_failed: ledger.queries_failed.load(Relaxed),
        hedges,
        requests,
        seconds: tour.elapsed().as_secs_f64(),
    };
    Ok((report, tour.end().await))
}

/// The topology of a demo in `home`. Other commands need only this file to reach its cluster.
pub fn topology_file(home: &Path) -> PathBuf {
    home.join("topology.toml")
}

/// A datacenter as a sentence names it: `or` alone would be read as a word.
fn place(datacenter: &str) -> String {
    match datacenter {
        "va" => "Virginia".into(),
        "or" => "Oregon".into(),
        "ie" => "Ireland".into(),
        other => format!("`{other}`"),
    }
}
