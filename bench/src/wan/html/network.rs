//! The datacenters and the round trips between them.

use super::svg::{WIDTH, escape, svg};
use crate::wan::run::Run;
use crate::wan::table::short;
use std::fmt::Write;

/// The places of the three datacenters.
const PLACES: [(f64, f64); 3] = [(180.0, 36.0), (52.0, 190.0), (308.0, 190.0)];
const RADIUS: f64 = 26.0;

/// A triangle with the measured round trips.
pub fn chart(run: &Run) -> String {
    let mut content = String::new();
    let position = |name| {
        run.datacenters.iter().position(|other| other == name).unwrap_or_default() % PLACES.len()
    };
    let mut spoken = Vec::new();
    for network in &run.networks {
        let (a, b) = &network.link.between;
        let ((x1, y1), (x2, y2)) = (PLACES[position(a)], PLACES[position(b)]);
        let (x, y) = (f64::midpoint(x1, x2), f64::midpoint(y1, y2));
        let ms = short(network.measured.p50_ms);
        // Labels are beside the line, outside of the triangle.
        let (x, y, anchor) = match x {
            x if x < WIDTH / 2.0 - 20.0 => (x - 12.0, y, "end"),
            x if x > WIDTH / 2.0 + 20.0 => (x + 12.0, y, ""),
            x => (x, y + 22.0, "middle"),
        };
        write!(
            content,
            "<line class=\"link\" x1=\"{x1}\" y1=\"{y1}\" x2=\"{x2}\" y2=\"{y2}\"/><text \
             class=\"strong {anchor}\" x=\"{x}\" y=\"{y}\">{ms} ms</text>"
        )
        .expect("text grows");
        spoken.push(format!("{a} to {b} {ms} ms"));
    }
    for (number, (datacenter, (x, y))) in run.datacenters.iter().zip(PLACES).enumerate() {
        let name = datacenter.as_str();
        let inside = name.chars().count() <= 6;
        let (class, at) = if inside { ("on-site", y + 4.5) } else { ("", y + RADIUS + 16.0) };
        write!(
            content,
            "<g class=\"site-{number}\"><circle class=\"site\" cx=\"{x}\" cy=\"{y}\" \
             r=\"{RADIUS}\"/><text class=\"middle {class}\" x=\"{x}\" y=\"{at}\">{}</text></g>",
            escape(name)
        )
        .expect("text grows");
        if *datacenter == run.leader {
            write!(
                content,
                "<text class=\"soft\" x=\"{}\" y=\"{}\">leader</text>",
                x + RADIUS + 8.0,
                y + 4.5
            )
            .expect("text grows");
        }
    }
    svg(240.0, &format!("Round trips: {}", spoken.join(", ")), &content)
}
