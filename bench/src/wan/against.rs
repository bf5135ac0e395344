//! The figures of a run, compared with those of an earlier one.

use super::run::{Latency, Run, VERSION};
use super::table::short;
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;

/// All figures that both runs have.
#[derive(Clone, Serialize, Deserialize)]
pub struct Comparison {
    /// The file of the earlier run.
    pub file: String,
    /// The profile of the earlier run.
    pub profile: String,
    pub figures: Vec<FigureRatio>,
}

/// One figure of both runs.
#[derive(Clone, Serialize, Deserialize)]
pub struct FigureRatio {
    pub figure: String,
    pub now: f64,
    pub before: f64,
    pub ratio: f64,
}

/// Reads the document of an earlier run.
pub fn read(file: &Path) -> Result<Run> {
    let name = file.display();
    let text = std::fs::read_to_string(file).with_context(|| format!("cannot read {name}"))?;
    let document: serde_json::Value =
        serde_json::from_str(&text).with_context(|| format!("{name} is not JSON"))?;
    ensure!(document["bench"] == "wan", "{name} is not a run of `beam-bench wan --json`");
    ensure!(
        document["version"] == VERSION,
        "{name} has version {}, expected {VERSION}",
        document["version"]
    );
    serde_json::from_value(document).with_context(|| format!("{name} is damaged"))
}

impl Comparison {
    /// Compares two runs.
    pub fn of(run: &Run, earlier: &Run, file: &Path) -> Comparison {
        let before: BTreeMap<String, f64> = figures(earlier).into_iter().collect();
        let ratio = |(figure, now): (String, f64)| {
            let before = *before.get(&figure)?;
            (before > 0.0).then(|| FigureRatio { figure, now, before, ratio: now / before })
        };
        let figures = figures(run).into_iter().filter_map(ratio).collect();
        let file = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Comparison { file, profile: earlier.profile.clone(), figures }
    }

    /// The result in short.
    pub fn sentence(&self) -> String {
        let mut ratios: Vec<f64> = self.figures.iter().map(|figure| figure.ratio).collect();
        ratios.sort_by(f64::total_cmp);
        match ratios.get(ratios.len() / 2) {
            Some(median) => format!(
                "Of {} figures, half are below {} times the earlier ones; the extremes are {} and \
                 {}.",
                ratios.len(),
                short(*median),
                short(ratios[0]),
                short(ratios[ratios.len() - 1])
            ),
            None => "The two runs have no figure in common.".to_owned(),
        }
    }
}

/// Milliseconds, by name. Less is better.
fn figures(run: &Run) -> Vec<(String, f64)> {
    let mut figures = Vec::new();
    let mut add = |latency: &Latency, more: &str| {
        let call = format!(
            "{} from {}, {} in flight{more}",
            latency.operation.name(),
            latency.datacenter,
            latency.in_flight
        );
        let known = latency
            .percentiles
            .all()
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?.ms)));
        figures.extend(known.map(|(name, ms)| (format!("{call}: {name}, ms"), ms)));
    };
    run.latencies.iter().for_each(|latency| add(latency, ""));
    for loss in &run.losses {
        loss.latencies
            .iter()
            .for_each(|latency| add(latency, &format!(", {} % loss", loss.loss_percent)));
    }
    for cost in &run.positions {
        let known = ["look-up, p50", "look-up, p99", "page, p50", "write, p50"]
            .into_iter()
            .zip(cost.figures());
        let read = format!(
            "{} from {}, {} writes a second",
            cost.name(),
            cost.datacenter,
            cost.writes_per_second
        );
        figures.extend(
            known.filter_map(|(name, value)| Some((format!("{read}: {name}, ms"), value?.ms))),
        );
    }
    for failover in &run.failovers {
        for writers in failover.clients.iter().filter(|writers| writers.survives) {
            let pause = format!("{}: pause seen from {}, ms", failover.fault, writers.datacenter);
            figures.push((pause, writers.during_ms));
        }
        figures.push((format!("{}: healthy after, s", failover.fault), failover.healthy_after_s));
    }
    figures
}
