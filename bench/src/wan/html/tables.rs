//! Figures as tables.

use super::svg::{count, escape};
use crate::wan::against::{Comparison, FigureRatio};
use crate::wan::run::{Latency, Network, PositionCost, Run};
use crate::wan::table::{plain, short};
use beam_wire::Name;
use std::fmt::Write;

/// Figures of an earlier run that are shown at once.
const CHANGED_MOST: usize = 12;

/// A table. Columns of numbers are aligned to the right.
fn table(header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let is_number = |cell: &str| cell.starts_with(|c: char| c.is_ascii_digit() || "–×".contains(c));
    let rows: Vec<Vec<String>> = rows.collect();
    let class = |column: usize| match rows.iter().all(|row| is_number(&row[column])) {
        true => " class=\"number\"",
        false => "",
    };
    let mut html = String::from("<table><thead><tr>");
    for (column, name) in header.iter().enumerate() {
        write!(html, "<th{}>{name}</th>", class(column)).expect("text grows");
    }
    html += "</tr></thead><tbody>";
    for row in &rows {
        html += "<tr>";
        for (column, cell) in row.iter().enumerate() {
            write!(html, "<td{}>{}</td>", class(column), escape(cell)).expect("text grows");
        }
        html += "</tr>";
    }
    html + "</tbody></table>"
}

fn between((a, b): &(Name, Name)) -> String {
    format!("{a}–{b}")
}

/// The networks as asked for and as measured.
pub fn networks(run: &Run) -> String {
    let measured = |n: &Network| [short(n.measured.p50_ms), short(n.measured.p99_ms)];
    if !run.emulated {
        let rows = run
            .networks
            .iter()
            .map(|n| [vec![between(&n.link.between)], measured(n).into()].concat());
        return table(&["between", "median, ms", "p99, ms"], rows);
    }
    let rows = run.networks.iter().map(|n| {
        let asked = vec![
            between(&n.link.between),
            format!("{} ±{}", n.link.round_trip_ms, n.link.jitter_ms),
        ];
        let loss = vec![n.link.loss_percent.to_string(), format!("{:.2}", n.measured.loss_percent)];
        [asked, measured(n).into(), loss].concat()
    });
    let local =
        ["in one datacenter".into(), "–".into(), short(run.local.p50_ms), short(run.local.p99_ms)];
    let local =
        [local.as_slice(), &["–".into(), format!("{:.2}", run.local.loss_percent)]].concat();
    table(
        &["between", "asked for, ms", "median", "p99", "loss, %", "measured"],
        rows.chain([local]),
    )
}

/// All latencies, in tables that are only shown on request.
pub fn latencies(run: &Run) -> String {
    let header = [
        "call",
        "from",
        "floor, ms",
        "p50",
        "p95",
        "p99",
        "p99.9",
        "× floor (p50)",
        "calls/s",
        "failed",
    ];
    let row = |latency: &Latency| {
        let percentiles = latency.percentiles.all().map(|(_, percentile)| plain(percentile));
        let ratio = latency.percentiles.p50.map_or("–".to_owned(), |p| short(p.ratio));
        let mut row = vec![
            latency.operation.name().to_owned(),
            latency.datacenter.to_string(),
            short(latency.floor_ms),
        ];
        row.extend(percentiles);
        row.extend([ratio, count(latency.per_second), latency.failed.to_string()]);
        row
    };
    let shown = |title: &str, latencies: &mut dyn Iterator<Item = &Latency>| {
        details(title, &table(&header, latencies.map(row)))
    };
    let mut html = String::new();
    for in_flight in run.loads() {
        let mut own = run.latencies.iter().filter(|latency| latency.in_flight == in_flight);
        html += &shown(&super::load_title(in_flight), &mut own);
    }
    if !run.positions.is_empty() {
        html += &details("Positions under steady writes", &positions(run));
    }
    if !run.etcd.is_empty() {
        html += &details("Beside etcd", &beside_etcd(run));
    }
    for loss in &run.losses {
        html += &shown(&format!("{} % packet loss", loss.loss_percent), &mut loss.latencies.iter());
    }
    html
}

/// A table that is only shown on request.
fn details(title: &str, table: &str) -> String {
    format!("<details><summary>{title}</summary><div class=\"card scroll\">{table}</div></details>")
}

fn positions(run: &Run) -> String {
    let header =
        ["position", "from", "look-up, p50, ms", "p99, ms", "page, p50, ms", "write, p50, ms"];
    let row = |cost: &PositionCost| {
        [vec![cost.name(), cost.datacenter.to_string()], cost.figures().map(plain).into()].concat()
    };
    table(&header, run.positions.iter().map(row))
}

fn beside_etcd(run: &Run) -> String {
    let header =
        ["call", "in flight", "from", "p50, ms", "etcd", "p99, ms", "etcd", "calls/s", "etcd"];
    let rows = run.beside_etcd().map(|(ours, theirs)| {
        let [ours_p, theirs_p] =
            [ours, theirs].map(|l| [plain(l.percentiles.p50), plain(l.percentiles.p99)]);
        let mut row = vec![
            ours.operation.name().to_owned(),
            ours.in_flight.to_string(),
            ours.datacenter.to_string(),
        ];
        row.extend(ours_p.into_iter().zip(theirs_p).flat_map(|(ours, theirs)| [ours, theirs]));
        row.extend([count(ours.per_second), count(theirs.per_second)]);
        row
    });
    table(&header, rows)
}

/// The figures beside those of an earlier run.
pub fn compared(comparison: &Comparison) -> String {
    let row = |figure: &FigureRatio| {
        vec![
            figure.figure.clone(),
            short(figure.now),
            short(figure.before),
            format!("×{}", short(figure.ratio)),
        ]
    };
    let header = ["figure", "now", "before", "ratio"];
    let mut changed: Vec<&FigureRatio> = comparison.figures.iter().collect();
    changed.sort_by(|a, b| b.ratio.ln().abs().total_cmp(&a.ratio.ln().abs()));
    changed.truncate(CHANGED_MOST);
    format!(
        "<h2>Against {}</h2><p>{} These changed most:</p><div class=\"card scroll\">{}</div>{}",
        escape(&comparison.file),
        comparison.sentence(),
        table(&header, changed.into_iter().map(row)),
        details("All compared figures", &table(&header, comparison.figures.iter().map(row)))
    )
}
