//! Latencies of all calls from one datacenter, on a logarithmic scale, with their floors.

use super::svg::{Log, WIDTH, count, escape, svg};
use crate::wan::run::{Latency, Run};
use crate::wan::table::{duration, short};
use beam_wire::Name;
use std::fmt::Write;

/// The height of one call.
const ROW: f64 = 44.0;
/// Rounded ends need some room.
const MARGIN: f64 = 6.0;

/// The explanation of the marks.
pub const KEY: &str = "<ul class=\"key site-0\"><li><svg viewBox=\"0 0 30 14\"><line \
                       class=\"floor\" x1=\"15\" x2=\"15\" y1=\"0\" y2=\"14\"/></svg>floor: round \
                       trips it cannot do without</li><li><svg viewBox=\"0 0 30 14\"><circle \
                       class=\"median\" cx=\"15\" cy=\"7\" r=\"6\"/></svg>median, and × its \
                       floor</li><li><svg viewBox=\"0 0 30 14\"><line class=\"range\" x1=\"5\" \
                       x2=\"25\" y1=\"7\" y2=\"7\"/></svg>to p95</li><li><svg viewBox=\"0 0 30 \
                       14\"><line class=\"tail\" x1=\"2\" x2=\"28\" y1=\"7\" y2=\"7\"/></svg>to \
                       p99.9 or the rarest that was measured</li></ul>";

/// One chart for each datacenter, all with the same scale.
pub fn charts(run: &Run, in_flight: usize) -> String {
    let latencies: Vec<&Latency> =
        run.latencies.iter().filter(|latency| latency.in_flight == in_flight).collect();
    let scale =
        Log::of(latencies.iter().flat_map(|latency| values(latency)), MARGIN, WIDTH - MARGIN);
    let mut html = String::new();
    for (number, datacenter) in run.datacenters.iter().enumerate() {
        let own: Vec<&Latency> =
            latencies.iter().copied().filter(|l| l.datacenter == *datacenter).collect();
        if own.is_empty() {
            continue;
        }
        let leads = if *datacenter == run.leader { "the leader is here" } else { "" };
        write!(
            html,
            "<div class=\"card site-{number}\"><h3><span class=\"dot\"></span>from {}<span \
             class=\"tag\">{leads}</span></h3>{}</div>",
            escape(datacenter.as_str()),
            chart(datacenter, &own, &scale),
        )
        .expect("text grows");
    }
    html
}

fn values(latency: &Latency) -> impl Iterator<Item = f64> {
    let percentiles =
        latency.percentiles.all().into_iter().filter_map(|(_, percentile)| percentile);
    percentiles.map(|percentile| percentile.ms).chain([latency.floor_ms])
}

fn chart(datacenter: &Name, latencies: &[&Latency], scale: &Log) -> String {
    let bottom = ROW * latencies.len() as f64;
    let mut content = String::new();
    for (x, name) in scale.ticks() {
        let anchor = match x {
            x if x < 20.0 => "",
            x if x > WIDTH - 20.0 => "end",
            _ => "middle",
        };
        write!(
            content,
            "<line class=\"axis\" x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"20\" y2=\"{bottom}\"/><text \
             class=\"soft {anchor}\" x=\"{x:.1}\" y=\"{:.0}\">{name}</text>",
            bottom + 16.0
        )
        .expect("text grows");
    }
    for (row, latency) in latencies.iter().enumerate() {
        content += &mark(latency, scale, row as f64 * ROW);
    }
    svg(bottom + 22.0, &format!("Latencies from {datacenter}"), &content)
}

fn mark(latency: &Latency, scale: &Log, top: f64) -> String {
    let name = latency.operation.name();
    let (text, y) = (top + 14.0, top + 28.0);
    let rate = match latency.in_flight {
        1 => String::new(),
        _ => format!("<tspan class=\"soft\"> · {}/s</tspan>", count(latency.per_second)),
    };
    let mut mark = format!("<text x=\"0\" y=\"{text}\">{name}{rate}</text>");
    let all = latency.percentiles.all();
    let Some(median) = latency.percentiles.p50 else {
        return mark
            + &format!("<text class=\"end soft\" x=\"{WIDTH}\" y=\"{text}\">no answer</text>");
    };
    let spoken: Vec<String> = all
        .iter()
        .filter_map(|(name, value)| value.map(|v| format!("{name} {} ms", short(v.ms))))
        .collect();
    // Under load, queues hide the round trip within a datacenter.
    let ratio =
        if median.ratio < 100.0 { format!(" ×{}", short(median.ratio)) } else { String::new() };
    let x = scale.at(median.ms);
    let line = |class: &str, to: f64| {
        format!("<line class=\"{class}\" x1=\"{x:.1}\" x2=\"{to:.1}\" y1=\"{y}\" y2=\"{y}\"/>")
    };
    write!(
        mark,
        "<text class=\"end\" x=\"{WIDTH}\" y=\"{text}\"><tspan class=\"strong\">{}</tspan><tspan \
         class=\"soft\">{ratio}</tspan></text><g><title>{name}: floor {} ms, {}</title>",
        duration(median.ms),
        short(latency.floor_ms),
        spoken.join(", "),
    )
    .expect("text grows");
    mark += &format!(
        "<line class=\"track\" x1=\"{MARGIN}\" x2=\"{:.0}\" y1=\"{y}\" y2=\"{y}\"/>",
        WIDTH - MARGIN
    );
    if let Some(rarest) = all.iter().rev().find_map(|(_, value)| *value) {
        mark += &line("tail", scale.at(rarest.ms));
    }
    if let Some(p95) = latency.percentiles.p95 {
        mark += &line("range", scale.at(p95.ms));
    }
    let floor = scale.at(latency.floor_ms);
    let (top, bottom) = (y - 8.0, y + 8.0);
    mark + &format!(
        "<circle class=\"median\" cx=\"{x:.1}\" cy=\"{y}\" r=\"5.5\"/><line class=\"floor\" \
         x1=\"{floor:.1}\" x2=\"{floor:.1}\" y1=\"{top}\" y2=\"{bottom}\"/></g>"
    )
}
