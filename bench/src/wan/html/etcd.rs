//! Medians beside those of etcd, on a logarithmic scale.

use super::svg::{Log, WIDTH, count, escape, svg};
use crate::wan::run::{Latency, Run};
use crate::wan::table::duration;
use std::fmt::Write;

/// The height of one call.
const ROW: f64 = 40.0;
const MARGIN: f64 = 6.0;

/// The explanation of the marks.
pub const KEY: &str = "<ul class=\"key site-0\"><li><svg viewBox=\"0 0 30 14\"><circle \
                       class=\"median\" cx=\"15\" cy=\"7\" r=\"6\"/></svg>Beam</li><li><svg \
                       viewBox=\"0 0 30 14\"><circle class=\"peer\" cx=\"15\" cy=\"7\" \
                       r=\"5\"/></svg>etcd</li></ul>";

/// One chart for each datacenter, all with the same scale.
pub fn charts(run: &Run) -> String {
    let medians = |(ours, theirs): &(&Latency, &Latency)| {
        Some((ours.percentiles.p50?.ms, theirs.percentiles.p50?.ms))
    };
    let values = run
        .beside_etcd()
        .filter_map(|pair| medians(&pair))
        .flat_map(|(ours, theirs)| [ours, theirs]);
    let scale = Log::of(values, MARGIN, WIDTH - MARGIN);
    let chart = |(number, datacenter): (usize, &beam_wire::Name)| {
        let own = run.beside_etcd().filter(|(ours, _)| ours.datacenter == *datacenter);
        let (mut content, mut top) = (String::new(), 0.0);
        for (pair, (ours, theirs)) in own.filter_map(|pair| Some((pair, medians(&pair)?))) {
            content += &row(pair.0, ours, theirs, &scale, top);
            top += ROW;
        }
        let name = escape(datacenter.as_str());
        let chart = svg(top, &format!("Beam and etcd from {datacenter}"), &content);
        format!(
            "<div class=\"card site-{number}\"><h3><span class=\"dot\"></span>from \
             {name}</h3>{chart}</div>"
        )
    };
    run.datacenters.iter().enumerate().map(chart).collect()
}

fn row(call: &Latency, ours: f64, theirs: f64, scale: &Log, top: f64) -> String {
    let (text, y) = (top + 14.0, top + 27.0);
    let (here, there) = (scale.at(ours), scale.at(theirs));
    let mut row = format!("<text x=\"0\" y=\"{text}\">{}", call.operation.name());
    if call.in_flight > 1 {
        write!(row, "<tspan class=\"soft\"> · {}</tspan>", count(call.in_flight as f64))
            .expect("text grows");
    }
    write!(
        row,
        "</text><text class=\"end\" x=\"{WIDTH}\" y=\"{text}\"><tspan \
         class=\"strong\">{}</tspan><tspan class=\"soft\"> · {}</tspan></text><line \
         class=\"track\" x1=\"{MARGIN}\" x2=\"{}\" y1=\"{y}\" y2=\"{y}\"/><line class=\"tail\" \
         x1=\"{here:.1}\" x2=\"{there:.1}\" y1=\"{y}\" y2=\"{y}\"/><circle class=\"median\" \
         cx=\"{here:.1}\" cy=\"{y}\" r=\"5.5\"/><circle class=\"peer\" cx=\"{there:.1}\" \
         cy=\"{y}\" r=\"4.5\"/>",
        duration(ours),
        duration(theirs),
        WIDTH - MARGIN
    )
    .expect("text grows");
    row
}
