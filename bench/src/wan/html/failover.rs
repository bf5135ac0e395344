//! Acknowledged writes over time, while something fails.

use super::svg::{WIDTH, escape, svg};
use crate::wan::run::{Failover, Run, Writers};
use crate::wan::table::{duration, short};
use std::fmt::Write;

/// The height of one datacenter, and of its bars.
const ROW: f64 = 62.0;
const BARS: f64 = 34.0;
/// Above the first datacenter.
const TOP: f64 = 20.0;

/// One chart for each fault.
pub fn charts(run: &Run) -> String {
    run.failovers
        .iter()
        .map(|failover| {
            format!(
                "<div class=\"card\"><p>{}</p>{}</div>",
                sentence(failover),
                chart(run, failover)
            )
        })
        .collect()
}

fn sentence(failover: &Failover) -> String {
    let repetitions = failover.clients.first().map_or(0, |writers| writers.repetitions_ms.len());
    let median = if repetitions > 0 {
        format!(" (the median of {repetitions} times)")
    } else {
        String::new()
    };
    let (fault, place) = (escape(&failover.fault), escape(failover.datacenter.as_str()));
    let (healthy, back) = (short(failover.healthy_after_s), short(failover.leader_back_after_s));
    let leader = match failover.leader_back_after_s > failover.healthy_after_s + 0.5 {
        true => format!(", and the leader is back after {back} s"),
        false => String::new(),
    };
    format!(
        "When {fault} ({place}), writes pause for {} at most{median}. Once the fault has ended, \
         all nodes are healthy after {healthy} s{leader}.",
        duration(failover.longest_pause_ms())
    )
}

fn chart(run: &Run, failover: &Failover) -> String {
    let bottom = TOP + ROW * failover.clients.len() as f64;
    let intervals =
        failover.clients.iter().map(|writers| writers.acknowledged.len()).max().unwrap_or(1).max(1);
    let x = |seconds: f64| WIDTH * (seconds * 10.0 / intervals as f64).clamp(0.0, 1.0);
    let (from, until) = (x(failover.from_s), x(failover.until_s));
    let mut content = format!(
        "<rect class=\"fault\" x=\"{from:.1}\" y=\"0\" width=\"{:.1}\" height=\"{bottom}\" \
         rx=\"4\"/><text class=\"fault-ink\" x=\"{:.1}\" y=\"14\">fault, {:.0} s</text>",
        until - from,
        from + 6.0,
        failover.until_s - failover.from_s
    );
    let most = failover
        .clients
        .iter()
        .flat_map(|writers| &writers.acknowledged)
        .copied()
        .max()
        .unwrap_or(1)
        .max(1);
    for (row, writers) in failover.clients.iter().enumerate() {
        let top = TOP + row as f64 * ROW;
        let site =
            run.datacenters.iter().position(|name| *name == writers.datacenter).unwrap_or_default();
        write!(
            content,
            "<g class=\"site-{site}\"><text class=\"strong\" x=\"0\" y=\"{:.0}\">{}</text><text \
             class=\"end\" x=\"{WIDTH}\" y=\"{:.0}\">{}</text><path class=\"bar\" d=\"{}\"/></g>",
            top + 16.0,
            escape(writers.datacenter.as_str()),
            top + 16.0,
            pause(writers),
            bars(&writers.acknowledged, f64::from(most), top + ROW - 6.0, WIDTH / intervals as f64),
        )
        .expect("text grows");
    }
    svg(bottom, &format!("Acknowledged writes over time while {}", failover.fault), &content)
}

fn pause(writers: &Writers) -> String {
    let usual = duration(writers.before_ms);
    match writers.survives {
        true => format!(
            "paused {}<tspan class=\"soft\"> (usually {usual})</tspan>",
            duration(writers.during_ms)
        ),
        false => "cut off".to_owned(),
    }
}

/// All bars as one path.
fn bars(counts: &[u32], most: f64, bottom: f64, width: f64) -> String {
    let mut path = String::new();
    for (number, count) in counts.iter().enumerate().filter(|(_, count)| **count > 0) {
        let height = (BARS * f64::from(*count) / most).max(1.0);
        let (left, wide) = (number as f64 * width, width * 0.8);
        write!(path, "M{left:.1} {bottom:.0}v-{height:.1}h{wide:.1}v{height:.1}z")
            .expect("text grows");
    }
    path
}
