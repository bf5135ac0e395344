//! The time of a page at each position, on a logarithmic scale.

use super::svg::{Log, WIDTH, escape, svg};
use crate::wan::positions::PAGE;
use crate::wan::run::{PositionCost, Run, Setting};
use crate::wan::table::duration;
use beam_wire::Name;

/// The height of one position.
const ROW: f64 = 40.0;
const MARGIN: f64 = 6.0;

pub fn sentence(writes_per_second: u32) -> String {
    format!(
        "The median time of {PAGE} look-ups, one after the other, while clients write \
         {writes_per_second} facts a second. The second figure is the median time of a write. A \
         local read waits while a write is due within the error of the clocks."
    )
}

/// One chart for each datacenter, all with the same scale.
pub fn charts(run: &Run) -> String {
    let scale = Log::of(
        run.positions.iter().filter_map(|cost| Some(cost.page.p50?.ms)),
        MARGIN,
        WIDTH - MARGIN,
    );
    let chart = |(number, datacenter): (usize, &Name)| {
        let own = run.positions.iter().filter(|cost| cost.datacenter == *datacenter);
        let rows = Vec::from_iter(
            own.zip(0..).map(|(cost, place)| row(cost, &scale, f64::from(place) * ROW)),
        );
        let chart =
            svg(ROW * rows.len() as f64, &format!("Pages from {datacenter}"), &rows.concat());
        let name = escape(datacenter.as_str());
        format!(
            "<div class=\"card site-{number}\"><h3><span class=\"dot\"></span>from \
             {name}</h3>{chart}</div>"
        )
    };
    run.datacenters.iter().enumerate().map(chart).collect()
}

fn row(cost: &PositionCost, scale: &Log, top: f64) -> String {
    let (text, y, end) = (top + 14.0, top + 27.0, WIDTH - MARGIN);
    let [page, write] = [cost.page.p50, cost.write.p50]
        .map(|median| median.map_or("–".into(), |median| duration(median.ms)));
    let class = if cost.setting == Setting::Etcd { "peer" } else { "median" };
    let mark = cost.page.p50.map(|page| {
        format!("<circle class=\"{class}\" cx=\"{:.1}\" cy=\"{y}\" r=\"5\"/>", scale.at(page.ms))
    });
    format!(
        "<text x=\"0\" y=\"{text}\">{}</text><text class=\"end\" x=\"{WIDTH}\" \
         y=\"{text}\"><tspan class=\"strong\">{page}</tspan><tspan class=\"soft\"> · \
         {write}</tspan></text><line class=\"track\" x1=\"{MARGIN}\" x2=\"{end}\" y1=\"{y}\" \
         y2=\"{y}\"/>{}",
        cost.name(),
        mark.unwrap_or_default()
    )
}
