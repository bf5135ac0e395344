//! The figures of a run as text.

use super::against::{Comparison, FigureRatio};
use super::cuts::Call;
use super::loss::IN_FLIGHT;
use super::positions::PAGE;
use super::run::{Failover, Interruption, Latency, Network, Percentile, Run};
use comfy_table::{CellAlignment, Table, presets};
use std::fmt::Write;

/// The emulation beside what was asked for.
pub fn networks(networks: &[Network]) -> String {
    let mut table = new(&["BETWEEN", "ROUND TRIP", "MEASURED P50", "P99", "LOSS", "MEASURED"]);
    for Network { link, measured, .. } in networks {
        table.add_row([
            format!("{}–{}", link.between.0, link.between.1),
            format!("{} ±{} ms", link.round_trip_ms, link.jitter_ms),
            format!("{:.2} ms", measured.p50_ms),
            format!("{:.2} ms", measured.p99_ms),
            format!("{} %", link.loss_percent),
            format!("{:.2} %", measured.loss_percent),
        ]);
    }
    finish(table)
}

/// Everything but the networks.
pub fn figures(run: &Run) -> String {
    let mut text = String::new();
    for in_flight in run.loads() {
        let load = match in_flight {
            1 if !run.emulated => "One call at a time".to_owned(),
            1 => "One call at a time from each datacenter".to_owned(),
            count if run.emulated => {
                format!("{count} calls in flight, a third of them from each datacenter")
            }
            count => format!("{count} calls in flight"),
        };
        let latencies = run.latencies.iter().filter(|latency| latency.in_flight == in_flight);
        line(&mut text, &format!("{load} (in brackets: × the floor)"));
        line(&mut text, &latency_table(latencies));
    }
    if let Some(first) = run.positions.first() {
        let title = format!(
            "Positions at {} writes a second, in ms. A page is {PAGE} look-ups in turn",
            first.writes_per_second
        );
        line(&mut text, &title);
        line(&mut text, &positions(run));
    }
    if !run.etcd.is_empty() {
        line(&mut text, "etcd on the same links, beside Beam");
        line(&mut text, &beside_etcd(run));
    }
    if !run.failovers.is_empty() {
        line(&mut text, "Fail-over: the longest time without an acknowledged write, in ms");
        line(&mut text, &failovers(&run.failovers));
    }
    for call in Call::ALL.into_iter().filter(|_| !run.cuts.is_empty()) {
        let count = run.cuts[0].repetitions_ms.len();
        line(
            &mut text,
            &format!(
                "{}: the longest time without a success, median / worst of {count}, in ms",
                call.name()
            ),
        );
        line(&mut text, &cuts(run, call));
    }
    if !run.losses.is_empty() {
        line(
            &mut text,
            &format!(
                "Packet loss between datacenters in each direction, {IN_FLIGHT} calls in flight"
            ),
        );
        line(&mut text, &losses(run));
    }
    if let Some(comparison) = &run.against {
        line(&mut text, &format!("Compared with {}: {}", comparison.file, comparison.sentence()));
        line(&mut text, &compared_with(comparison));
    }
    let failed: Vec<&Latency> = run.all_latencies().filter(|latency| latency.failed > 0).collect();
    if let Some(first) = failed.first() {
        let count: u64 = failed.iter().map(|latency| latency.failed).sum();
        line(
            &mut text,
            &format!(
                "{count} calls failed, the first with: {}",
                first.error.as_deref().unwrap_or_default()
            ),
        );
    }
    text
}

fn latency_table<'a>(latencies: impl Iterator<Item = &'a Latency>) -> String {
    let header =
        ["CALL", "FROM", "FLOOR, MS", "P50, MS", "P95", "P99", "P99.9", "CALLS/S", "FAILED"];
    let mut table = new(&header);
    for latency in latencies {
        let mut row = vec![
            latency.operation.name().to_owned(),
            latency.datacenter.to_string(),
            short(latency.floor_ms),
        ];
        row.extend(latency.percentiles.all().map(|(_, percentile)| compared(percentile)));
        row.extend([format!("{:.0}", latency.per_second), latency.failed.to_string()]);
        table.add_row(row);
    }
    finish(table)
}

fn positions(run: &Run) -> String {
    let mut table = new(&[
        "POSITION",
        "FROM",
        "LOOK-UP, P50",
        "P99",
        "PAGE, P50",
        "WRITE, P50",
        "LOOK-UP, MEAN",
    ]);
    for cost in &run.positions {
        let mut row = vec![cost.name(), cost.datacenter.to_string()];
        row.extend(cost.figures().map(plain));
        row.push(short(cost.look_up_mean_ms));
        table.add_row(row);
    }
    finish(table)
}

fn beside_etcd(run: &Run) -> String {
    let header = [
        "CALL",
        "IN FLIGHT",
        "FROM",
        "P50, MS",
        "ETCD",
        "P99",
        "ETCD",
        "CALLS/S",
        "ETCD",
        "ETCD FAILED",
    ];
    let mut table = new(&header);
    for (ours, theirs) in run.beside_etcd() {
        let mut row = vec![
            ours.operation.name().to_owned(),
            ours.in_flight.to_string(),
            ours.datacenter.to_string(),
        ];
        let [p50, _, p99, _] = ours.percentiles.all().map(|(_, percentile)| plain(percentile));
        let [their_p50, _, their_p99, _] =
            theirs.percentiles.all().map(|(_, percentile)| plain(percentile));
        let rates = [ours.per_second, theirs.per_second].map(|rate| format!("{rate:.0}"));
        row.extend([p50, their_p50, p99, their_p99]);
        row.extend(rates);
        row.push(theirs.failed.to_string());
        table.add_row(row);
    }
    finish(table)
}

fn failovers(failovers: &[Failover]) -> String {
    let mut table = new(&[
        "FAULT",
        "IN",
        "SEEN FROM",
        "BEFORE",
        "DURING",
        "AFTER",
        "HEALTHY AFTER",
        "LEADER BACK",
    ]);
    for failover in failovers {
        for writers in &failover.clients {
            table.add_row([
                failover.fault.clone(),
                failover.datacenter.to_string(),
                writers.datacenter.to_string(),
                format!("{:.0}", writers.before_ms),
                if writers.survives {
                    format!("{:.0}", writers.during_ms)
                } else {
                    "cut off".into()
                },
                format!("{:.0}", writers.after_ms),
                format!("{:.1} s", failover.healthy_after_s),
                format!("{:.1} s", failover.leader_back_after_s),
            ]);
        }
    }
    finish(table)
}

fn cuts(run: &Run, call: Call) -> String {
    let from: Vec<String> =
        run.datacenters.iter().map(|datacenter| format!("FROM {datacenter}")).collect();
    let header: Vec<&str> = ["CUT"]
        .into_iter()
        .chain(from.iter().map(String::as_str))
        .chain(["BEFORE", "FAILED"])
        .collect();
    let mut table = new(&header);
    let all: Vec<&Interruption> = run.cuts.iter().filter(|one| one.call == call).collect();
    for same in all.chunk_by(|a, b| a.cut == b.cut) {
        let mut row = vec![same[0].cut.clone()];
        for datacenter in &run.datacenters {
            let seen = same.iter().find(|one| one.datacenter == *datacenter);
            row.push(
                seen.map_or("–".into(), |one| {
                    format!("{:.0} / {:.0}", one.median_ms, one.worst_ms)
                }),
            );
        }
        row.push(format!("{:.0}", same.iter().map(|one| one.before_ms).fold(0.0, f64::max)));
        row.push(same.iter().map(|one| one.failed).sum::<u64>().to_string());
        table.add_row(row);
    }
    finish(table)
}

fn losses(run: &Run) -> String {
    let mut table =
        new(&["LOSS", "MEASURED", "CALL", "FROM", "P50, MS", "P95", "P99", "CALLS/S", "FAILED"]);
    for loss in &run.losses {
        for latency in &loss.latencies {
            let [p50, p95, p99, _] =
                latency.percentiles.all().map(|(_, percentile)| compared(percentile));
            table.add_row([
                format!("{} %", loss.loss_percent),
                format!("{:.2} %", loss.measured_percent),
                latency.operation.name().to_owned(),
                latency.datacenter.to_string(),
                p50,
                p95,
                p99,
                format!("{:.0}", latency.per_second),
                latency.failed.to_string(),
            ]);
        }
    }
    finish(table)
}

fn compared_with(comparison: &Comparison) -> String {
    let mut table = new(&["FIGURE", "NOW", "BEFORE", "RATIO"]);
    for FigureRatio { figure, now, before, ratio } in &comparison.figures {
        table.add_row([figure.clone(), short(*now), short(*before), short(*ratio)]);
    }
    finish(table)
}

/// A latency, and how many times its floor it is.
fn compared(percentile: Option<Percentile>) -> String {
    percentile.map_or("–".to_owned(), |Percentile { ms, ratio }| {
        format!("{} ({})", short(ms), short(ratio))
    })
}

/// A latency alone.
pub fn plain(percentile: Option<Percentile>) -> String {
    percentile.map_or("–".to_owned(), |percentile| short(percentile.ms))
}

/// A time with its unit.
pub fn duration(ms: f64) -> String {
    if ms < 999.5 { format!("{} ms", short(ms)) } else { format!("{} s", short(ms / 1e3)) }
}

/// Three significant digits.
pub fn short(value: f64) -> String {
    match value.abs() {
        small if small < 9.995 => format!("{value:.2}"),
        medium if medium < 99.95 => format!("{value:.1}"),
        _ => format!("{value:.0}"),
    }
}

fn new(header: &[&str]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header);
    table
}

/// Aligns numbers to the right.
fn finish(mut table: Table) -> String {
    let columns = table.column_count();
    for column in 0..columns {
        let is_number = |cell: &str| cell.starts_with(|c: char| c.is_ascii_digit() || c == '–');
        let mut cells = table.column_cells_iter(column).flatten().map(|cell| cell.content());
        if cells.any(|cell| is_number(&cell))
            && let Some(column) = table.column_mut(column)
        {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table.to_string()
}

fn line(text: &mut String, line: &str) {
    writeln!(text, "{line}\n").expect("text grows");
}
