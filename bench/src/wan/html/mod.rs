//! The report of a run: one HTML document without external resources.
//!
//! Every chart has a sentence above it that states its result. All text of files and command lines
//! is escaped.

mod etcd;
mod failover;
mod latency;
mod loss;
mod network;
mod positions;
mod svg;
mod tables;

use super::operation::Operation;
use super::run::{Latency, Network, Run, Setting};
use super::table::{duration, short};
use std::fmt::Write;
use svg::{count, escape};

const STYLE: &str = include_str!("style.css");

/// The whole document.
pub fn page(run: &Run) -> String {
    let profile = escape(&run.profile);
    let mut sections = overview(run);
    if let Some(first) = run.positions.first() {
        let key = if run.positions.iter().any(|cost| cost.setting == Setting::Etcd) {
            etcd::KEY
        } else {
            ""
        };
        section(
            &mut sections,
            "A page at each position",
            &positions::sentence(first.writes_per_second),
            key,
        );
        write!(sections, "<div class=\"grid\">{}</div>", positions::charts(run))
            .expect("text grows");
    }
    for in_flight in run.loads() {
        section(
            &mut sections,
            &load_title(in_flight),
            &load_sentence(run, in_flight),
            latency::KEY,
        );
        write!(sections, "<div class=\"grid\">{}</div>", latency::charts(run, in_flight))
            .expect("text grows");
    }
    if !run.etcd.is_empty() {
        section(&mut sections, "Beside etcd", &etcd_sentence(run), etcd::KEY);
        write!(sections, "<div class=\"grid\">{}</div>", etcd::charts(run)).expect("text grows");
    }
    if !run.failovers.is_empty() {
        let sentence = "Clients write from every datacenter all the time. The bars count \
                        acknowledged writes in each tenth of a second.";
        section(&mut sections, "When something fails", sentence, "");
        write!(sections, "<div class=\"grid\">{}</div>", failover::charts(run))
            .expect("text grows");
    }
    if !run.losses.is_empty() {
        section(&mut sections, "With packet loss", &loss_sentence(run), &loss::key(run));
        write!(sections, "<div class=\"grid\">{}</div>", loss::charts(run)).expect("text grows");
    }
    if let Some(comparison) = &run.against {
        sections += &tables::compared(comparison);
    }
    section(&mut sections, "All figures", "", "");
    sections += &tables::latencies(run);
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" \
         content=\"width=device-width, initial-scale=1\"><meta name=\"color-scheme\" \
         content=\"light dark\"><title>Beam over a WAN: \
         {profile}</title><style>{STYLE}</style></head><body><main><h1>Beam over a WAN: \
         {profile}</h1><p \
         class=\"soft\">{}</p>{sections}<footer>{}</footer></main></body></html>\n",
        introduction(run),
        "Ratios hold on other machines, absolute times less so. The JSON keys are in \
         docs/internals/benchmarks.md.",
    )
}

fn section(html: &mut String, title: &str, sentence: &str, key: &str) {
    write!(html, "<h2>{title}</h2>").expect("text grows");
    if !sentence.is_empty() {
        write!(html, "<p>{sentence}</p>").expect("text grows");
    }
    html.push_str(key);
}

fn introduction(run: &Run) -> String {
    let names: Vec<String> = run.datacenters.iter().map(|name| escape(name.as_str())).collect();
    let measured = format!("Each measurement took at least {} s.", run.seconds);
    match run.emulated {
        true => format!(
            "The log is replicated over {}, all on one machine, with the round trips of a WAN \
             between them. {measured}",
            names.join(", ")
        ),
        false => format!(
            "An existing cluster in {}, measured from {}. {measured}",
            names.join(", "),
            names[0]
        ),
    }
}

/// Calls of one kind with one at a time, from the leader's datacenter or from the others.
fn medians(run: &Run, operation: Operation, from_leader: bool) -> Vec<(f64, f64)> {
    let is_asked = |latency: &&Latency| {
        latency.operation == operation
            && latency.in_flight == 1
            && (latency.datacenter == run.leader) == from_leader
    };
    run.latencies
        .iter()
        .filter(is_asked)
        .filter_map(|l| l.percentiles.p50)
        .map(|p| (p.ms, p.ratio))
        .collect()
}

fn overview(run: &Run) -> String {
    let mut tiles = Vec::new();
    let mut tile = |values: &[(f64, f64)], what: &str| {
        if let Some(text) = spread(values.iter().map(|(ms, _)| *ms)) {
            let ratios = spread(values.iter().map(|(_, ratio)| *ratio)).unwrap_or_default();
            tiles.push(format!(
                "<div class=\"card tile\"><b>{text} ms</b><span>{what}</span><span \
                 class=\"soft\">{ratios} × the floor</span></div>"
            ));
        }
    };
    let leader = escape(run.leader.as_str());
    tile(
        &medians(run, Operation::Write, true),
        &format!("to write a fact from {leader}, where the leader is"),
    );
    tile(&medians(run, Operation::Write, false), "to write a fact from elsewhere");
    let local =
        [medians(run, Operation::Recent, true), medians(run, Operation::Recent, false)].concat();
    tile(&local, "to look up a fact in the own datacenter");
    if let Some(failover) = run.failovers.first() {
        tiles.push(format!(
            "<div class=\"card tile\"><b>{}</b><span>without an acknowledged write when \
             {}</span></div>",
            duration(failover.longest_pause_ms()),
            escape(&failover.fault)
        ));
    }
    let error = |n: &Network| (n.measured.p50_ms - n.link.round_trip_ms).abs();
    let sentence = match run.emulated {
        true => format!(
            "Median round trips, as measured with UDP datagrams. They are within {} ms of what \
             the profile asks for, and all floors below come from them.",
            short(run.networks.iter().map(error).fold(0.0, f64::max))
        ),
        false => "Round trips from here, as the connections measure them. All floors below come \
                  from them."
            .to_owned(),
    };
    let chart = if run.datacenters.len() == 3 && run.networks.len() == 3 {
        network::chart(run)
    } else {
        String::new()
    };
    format!(
        "<div class=\"grid tiles\">{}</div><h2>The network</h2><p>{sentence}</p><div \
         class=\"grid\">{}<div class=\"card scroll\">{}</div></div>",
        tiles.concat(),
        if chart.is_empty() { chart } else { format!("<div class=\"card\">{chart}</div>") },
        tables::networks(run)
    )
}

/// The least and the greatest value.
fn spread(values: impl Iterator<Item = f64>) -> Option<String> {
    let (low, high) =
        values.fold((f64::INFINITY, 0.0_f64), |(low, high), v| (low.min(v), high.max(v)));
    let (from, to) = (short(low), short(high));
    low.is_finite().then(|| if from == to { from } else { format!("{from}–{to}") })
}

fn load_title(in_flight: usize) -> String {
    match in_flight {
        1 => "One call at a time".to_owned(),
        calls => format!("{} calls in flight", count(calls as f64)),
    }
}

fn load_sentence(run: &Run, in_flight: usize) -> String {
    let ratios = |quorum: bool| {
        let of = run
            .latencies
            .iter()
            .filter(|l| l.in_flight == in_flight && l.operation.needs_quorum() == quorum);
        spread(of.filter_map(|l| l.percentiles.p50).map(|p| p.ratio))
            .unwrap_or_else(|| "–".to_owned())
    };
    match in_flight {
        1 => format!(
            "A call that needs the log takes {} times the round trips that it cannot do without; \
             a call that stays in its datacenter, {} times a datagram there and back.",
            ratios(true),
            ratios(false)
        ),
        _ => format!(
            "{}{}Calls that need the log take {} times their floor.",
            if run.emulated { "A third of the calls is from each datacenter. " } else { "" },
            failed(run, in_flight),
            ratios(true)
        ),
    }
}

/// How many calls failed, and why.
fn failed(run: &Run, in_flight: usize) -> String {
    let own = run.latencies.iter().filter(|latency| latency.in_flight == in_flight);
    let (failed, all) =
        own.clone().fold((0, 0), |(failed, all), l| (failed + l.failed, all + l.failed + l.count));
    let Some(error) = own.filter_map(|latency| latency.error.as_deref()).next() else {
        return String::new();
    };
    let (failed, all) = (count(failed as f64), count(all as f64));
    format!("{failed} of {all} calls failed, the first because: “{}”. ", escape(error))
}

fn etcd_sentence(run: &Run) -> String {
    let ratio = |operation| {
        let single = run
            .beside_etcd()
            .filter(|(ours, _)| ours.operation == operation && ours.in_flight == 1);
        let medians = single.filter_map(|(ours, theirs)| {
            Some(ours.percentiles.p50?.ms / theirs.percentiles.p50?.ms)
        });
        spread(medians).unwrap_or_else(|| "–".to_owned())
    };
    format!(
        "A member of etcd in each datacenter, led from the same one, with the same delays. One at \
         a time, a write takes {} times as long as with etcd, a look-up of the latest version {} \
         times. Behind each call: how many are in flight, if more than one.",
        ratio(Operation::Write),
        ratio(Operation::Latest)
    )
}

fn loss_sentence(run: &Run) -> String {
    let medians = |loss: &super::run::Loss| {
        let values: Vec<f64> =
            loss.latencies.iter().filter_map(|l| l.percentiles.p50).map(|p| p.ratio).collect();
        values.iter().sum::<f64>() / values.len().max(1) as f64
    };
    let (Some(first), Some(last)) = (run.losses.first(), run.losses.last()) else {
        return String::new();
    };
    format!(
        "When the links between datacenters lose {}&nbsp;% of all packets in each direction, the \
         median call takes {} times as long as with {}&nbsp;%.",
        last.loss_percent,
        short(medians(last) / medians(first)),
        first.loss_percent
    )
}
