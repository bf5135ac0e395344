//! Latencies by the share of lost packets.

use super::svg::{Linear, WIDTH, escape, svg};
use crate::wan::loss::OPERATIONS;
use crate::wan::operation::Operation;
use crate::wan::run::{Loss, Percentiles, Run};
use beam_wire::Name;
use std::fmt::Write;

const HEIGHT: f64 = 220.0;
const LEFT: f64 = 52.0;
const RIGHT: f64 = WIDTH - 14.0;

/// Chooses a percentile.
type Pick = fn(&Percentiles) -> Option<f64>;

/// One chart for each kind of call.
pub fn charts(run: &Run) -> String {
    let charts = OPERATIONS.iter().map(|operation| {
        format!("<div class=\"card\"><h3>{}</h3>{}</div>", operation.name(), chart(run, *operation))
    });
    charts.collect()
}

/// The explanation of the curves.
pub fn key(run: &Run) -> String {
    let sites = run.datacenters.iter().enumerate().map(|(number, name)| {
        format!(
            "<li class=\"site-{number}\"><span class=\"dot\"></span>from {}</li>",
            escape(name.as_str())
        )
    });
    let curve = |class: &str, name: &str| {
        format!(
            "<li class=\"site-0\"><svg viewBox=\"0 0 30 14\"><path class=\"curve {class}\" d=\"M0 \
             7h30\"/></svg>{name}</li>"
        )
    };
    format!(
        "<ul class=\"key\">{}{}{}</ul>",
        sites.collect::<String>(),
        curve("", "median"),
        curve("thin", "p99")
    )
}

fn chart(run: &Run, operation: Operation) -> String {
    let curve = |datacenter: &Name, percentile: Pick| -> Vec<Option<f64>> {
        let of = |loss: &Loss| {
            let found = loss
                .latencies
                .iter()
                .find(|l| l.operation == operation && l.datacenter == *datacenter)?;
            percentile(&found.percentiles)
        };
        run.losses.iter().map(of).collect()
    };
    let median: Pick = |percentiles| percentiles.p50.map(|p| p.ms);
    let p99: Pick = |percentiles| percentiles.p99.map(|p| p.ms);
    let curves: Vec<_> = run
        .datacenters
        .iter()
        .map(|datacenter| [curve(datacenter, median), curve(datacenter, p99)])
        .collect();
    let highest = curves.iter().flatten().flatten().flatten().copied().fold(0.0, f64::max);
    let scale = Linear::to(highest, HEIGHT - 30.0, 10.0);
    let x = |step: usize| {
        LEFT + 14.0 + (RIGHT - LEFT - 28.0) * step as f64 / (run.losses.len().max(2) - 1) as f64
    };
    let mut content = String::new();
    for (y, name) in scale.ticks() {
        write!(
            content,
            "<line class=\"axis\" x1=\"{LEFT}\" x2=\"{RIGHT}\" y1=\"{y:.1}\" y2=\"{y:.1}\"/><text \
             class=\"soft end\" x=\"{}\" y=\"{:.1}\">{name}</text>",
            LEFT - 6.0,
            y + 4.0
        )
        .expect("text grows");
    }
    for (step, loss) in run.losses.iter().enumerate() {
        let (x, y) = (x(step), HEIGHT - 8.0);
        write!(
            content,
            "<text class=\"soft middle\" x=\"{x:.1}\" y=\"{y}\">{} %</text>",
            loss.loss_percent
        )
        .expect("text grows");
    }
    for (site, curves) in curves.iter().enumerate() {
        for (curve, class) in curves.iter().zip(["", "thin"]) {
            let points =
                curve.iter().enumerate().filter_map(|(step, ms)| Some((x(step), scale.at((*ms)?))));
            let path: Vec<String> = points.map(|(x, y)| format!("{x:.1} {y:.1}")).collect();
            if !path.is_empty() {
                write!(
                    content,
                    "<path class=\"curve {class} site-{site}\" d=\"M{}\"/>",
                    path.join("L")
                )
                .expect("text grows");
            }
        }
    }
    svg(HEIGHT, &format!("Latency by packet loss: {}", operation.name()), &content)
}
