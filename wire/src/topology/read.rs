//! Parses `topology.toml` into a [`Topology`].

mod datacenters;
mod nodes;

use super::fault::{Faults, TopologyError};
use super::table::{Located, Section, suggest};
use super::{Dns, Link, Log, NO_ZONE, Node, Query, Topology, Verdicts, View};
use crate::command::SLOTS_LOG2;
use crate::identity::Role;
use crate::ids::Name;
use crate::time::parse_duration;
use datacenters::{Datacenters, check_read_regions, check_witnesses, datacenters};
use nodes::{Nodes, nodes};
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;
use toml::de::DeTable;

pub(super) fn parse(text: &str, file: &str) -> Result<Topology, TopologyError> {
    let faults = Faults::new(text);
    let topology = match DeTable::parse(text) {
        Ok(table) => topology(&faults, Section::new(&faults, &table)),
        Err(e) => {
            faults.add(&e.span().unwrap_or(0..0), e.message());
            None
        }
    };
    match (topology, faults.into_sorted()) {
        (Some(topology), found) if found.is_empty() => Ok(topology),
        (_, faults) => {
            debug_assert!(!faults.is_empty(), "rejected without a fault");
            Err(TopologyError::Faulty { file: file.into(), faults })
        }
    }
}

fn topology(faults: &Faults<'_>, mut root: Section<'_>) -> Option<Topology> {
    let cluster = root.required::<Name>("cluster");
    let dns = root.section("dns").map(dns).unwrap_or_default();
    let Datacenters { all: datacenters, witnesses, read_regions } = datacenters(faults, &mut root);
    let log = root.section("log").map(|section| log(faults, section)).unwrap_or_default();
    let verdicts = root.section("verdicts").map(verdicts).unwrap_or_default();
    let view = root.section("view").map(view).unwrap_or_default();
    let query = root.section("query").map(query).unwrap_or_default();
    let federation = root.section("federation").map(super::federation::read).unwrap_or_default();
    let links = links(faults, &mut root, &datacenters);
    let Nodes { all: nodes, log_spares } = nodes(faults, &mut root, &datacenters);
    // Without a zone or host names, the servers would never be asked.
    let has_host_names = nodes.iter().any(|node| node.address().host_name().is_some());
    let needs_zone = !dns.servers.is_empty() && !has_host_names;
    let zone =
        if needs_zone { root.required::<Zone>("zone") } else { root.optional::<Zone>("zone") };
    root.end();

    let names: Vec<&Name> = datacenters.iter().map(|dc| &dc.value).collect();
    if let Some(preferred) = &log.preferred {
        known_datacenter(faults, preferred, &names);
        let holds_log =
            |node: &Node| node.datacenter == preferred.value && node.has_role(Role::Log);
        if names.contains(&&preferred.value) && !nodes.iter().any(holds_log) {
            let message = format!("`preferred`: datacenter {} has no log node", preferred.value);
            faults.add(&preferred.span, message);
        }
        for (kind, names) in [("witness", &witnesses), ("read region", &read_regions)] {
            if names.iter().any(|name| name.value == preferred.value) {
                let message = format!(
                    "`preferred`: datacenter {} is a {kind}, which does not lead",
                    preferred.value
                );
                faults.add(&preferred.span, message);
            }
        }
    }
    check_witnesses(faults, &witnesses, &nodes);
    check_read_regions(faults, &read_regions, &nodes);
    Some(Topology {
        cluster: cluster?.value,
        zone: zone.map_or_else(|| NO_ZONE.to_owned(), |zone| zone.value.0),
        dns,
        log: Log {
            preferred: log.preferred.map(|preferred| preferred.value),
            heartbeat: log.heartbeat,
            election: log.election,
            segment_mib: log.segment_mib,
            reserve_mib: log.reserve_mib,
            local_reads: log.local_reads,
            clock_error: log.clock_error,
            spare_after: log.spare_after,
            keep: log.keep,
            keep_entries: log.keep_entries,
            hold_bytes: log.hold_bytes,
        },
        verdicts,
        view,
        query,
        federation,
        links,
        datacenters: datacenters.into_iter().map(|dc| dc.value).collect(),
        witnesses: witnesses.into_iter().map(|dc| dc.value).collect(),
        read_regions: read_regions.into_iter().map(|dc| dc.value).collect(),
        log_spares,
        nodes,
    })
}

/// A DNS zone, in lower case, without a trailing dot.
struct Zone(String);

impl FromStr for Zone {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let zone = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
        for label in zone.split('.') {
            Name::new(label).map_err(|_| {
                format!(
                    "invalid DNS zone {text:?}: its labels have 1 to 63 characters of a-z, 0-9 \
                     and '-'"
                )
            })?;
        }
        // The longest name in the zone is `_beam-view._udp.<63 characters>.<zone>`, or
        // `<63>.<63>.<zone>`.
        if zone.len() > 253 - 128 {
            return Err(format!("{text:?} is longer than {} characters", 253 - 128));
        }
        Ok(Zone(zone))
    }
}

/// How long something is retained, or waited for.
struct Period(Duration);

impl FromStr for Period {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let duration = parse_duration(text).map_err(|error| error.to_string())?;
        // A view keeps 16 bytes for each second with a write: 500 MB for a year.
        let bounds = Duration::from_secs(1)..=Duration::from_secs(366 * 24 * 3600);
        if bounds.contains(&duration) {
            Ok(Period(duration))
        } else {
            Err(format!("{text:?} is not from 1s to 366d"))
        }
    }
}

/// How far a wall clock may be from the true time.
struct ClockError(Duration);

impl FromStr for ClockError {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let bounds = Duration::from_micros(1)..=Duration::from_secs(1);
        let error = parse_duration(text).ok().filter(|error| bounds.contains(error));
        error
            .map(ClockError)
            .ok_or_else(|| format!("{text:?} is no duration from 1us to 1s, such as 500us or 2ms"))
    }
}

fn dns(mut section: Section<'_>) -> Dns {
    let servers = section.list::<SocketAddr>("servers").map(|list| list.value).unwrap_or_default();
    section.end();
    Dns { servers: servers.into_iter().map(|server| server.value).collect() }
}

#[derive(Default)]
struct LogKeys {
    preferred: Option<Located<Name>>,
    heartbeat: Option<Duration>,
    election: Option<(Duration, Duration)>,
    segment_mib: Option<u32>,
    reserve_mib: Option<u32>,
    local_reads: bool,
    clock_error: Option<Duration>,
    spare_after: Option<Duration>,
    keep: Option<Duration>,
    keep_entries: Option<u64>,
    hold_bytes: Option<u64>,
}

fn log(faults: &Faults<'_>, mut section: Section<'_>) -> LogKeys {
    let preferred = section.optional("preferred");
    let heartbeat = section.integer("heartbeat_ms", 1..=60_000);
    let shortest = section.integer("election_min_ms", 1..=600_000);
    let longest = section.integer("election_max_ms", 1..=600_000);
    let segment_mib = section.integer("segment_mib", 1..=4096);
    let reserve_mib = section.integer("reserve_mib", 0..=1 << 20);
    let local_reads = section.boolean("local_reads");
    let read_lease = section.boolean("read_lease");
    let clock_error = section.optional::<ClockError>("clock_error").map(|error| error.value.0);
    let keep = section.optional::<Period>("keep");
    let keep_entries = section.integer("keep_entries", 0..=1 << 40);
    let hold_gib = section.integer("hold_gib", 1..=1 << 20);
    let spare_after = section.optional::<Period>("spare_after").map(|period| period.value.0);

    if let (Some(_), Some(old)) = (&local_reads, &read_lease) {
        faults.add(&old.span, "`read_lease` is the old name of `local_reads`: remove it");
    }
    if let (Some(heartbeat), Some(shortest)) = (&heartbeat, &shortest)
        && shortest.value <= heartbeat.value
    {
        faults.add(
            &shortest.span,
            "`election_min_ms` must be greater than `heartbeat_ms`, or followers start elections \
             while the leader is healthy",
        );
    }
    let election = match (shortest, longest) {
        (Some(shortest), Some(longest)) => {
            if longest.value <= shortest.value {
                faults
                    .add(&longest.span, "`election_max_ms` must be greater than `election_min_ms`");
            }
            Some((Duration::from_millis(shortest.value), Duration::from_millis(longest.value)))
        }
        (None, None) => None,
        (Some(alone), None) | (None, Some(alone)) => {
            faults.add(&alone.span, "`election_min_ms` and `election_max_ms` must be set together");
            None
        }
    };
    section.end();
    LogKeys {
        preferred,
        heartbeat: heartbeat.map(|ms| Duration::from_millis(ms.value)),
        election,
        segment_mib: segment_mib.map(|mib| mib.value as u32),
        reserve_mib: reserve_mib.map(|mib| mib.value as u32),
        local_reads: local_reads.or(read_lease).is_some_and(|is_on| is_on.value),
        clock_error,
        spare_after,
        keep: keep.map(|keep| keep.value.0),
        keep_entries: keep_entries.map(|entries| entries.value),
        hold_bytes: hold_gib.map(|gib| gib.value << 30),
    }
}

fn verdicts(mut section: Section<'_>) -> Verdicts {
    let default = Verdicts::default();
    let slots = u64::from(*SLOTS_LOG2.start())..=u64::from(*SLOTS_LOG2.end());
    let slots_log2 =
        section.integer("slots_log2", slots).map_or(default.slots_log2, |n| n.value as u8);
    let window = section.integer("window", 1..=1 << 40).map_or(default.window, |n| n.value);
    section.end();
    Verdicts { slots_log2, window }
}

fn view(mut section: Section<'_>) -> View {
    let (history, history_time) = match section.has_text("history") {
        true => (None, section.optional::<Period>("history").map(|period| period.value.0)),
        false => (section.integer("history", 0..=1 << 40).map(|n| n.value), None),
    };
    let history_bytes = section.integer("history_gib", 1..=1 << 20).map(|gib| gib.value << 30);
    let checkpoint = section.integer("checkpoint", 1..=1 << 40).map(|n| n.value);
    let copy_mib_per_second =
        section.integer("copy_mib_per_second", 1..=1 << 20).map(|n| n.value as u32);
    let scan_hours = section.integer("scan_hours", 0..=100_000).map(|n| n.value as u32);
    let calls = section.integer("calls", 1..=1 << 20).map(|n| n.value as u32);
    let cache_mib = section.integer("cache_mib", 16..=1 << 20).map(|n| n.value as u32);
    let spare_after = section.optional::<Period>("spare_after").map(|period| period.value.0);
    let compare_every = section.optional::<Period>("compare_every").map(|period| period.value.0);
    section.end();
    View {
        history,
        history_time,
        history_bytes,
        checkpoint,
        copy_mib_per_second,
        scan_hours,
        calls,
        cache_mib,
        spare_after,
        compare_every,
    }
}

fn query(mut section: Section<'_>) -> Query {
    let memory_mib = section.integer("memory_mib", 1..=1 << 20).map(|n| n.value as u32);
    let hedge = section.boolean("hedge").map(|b| b.value);
    let [running, waiting, writes] = ["running", "waiting", "writes"]
        .map(|key| section.integer(key, 1..=1 << 20).map(|n| n.value as u32));
    section.end();
    Query { memory_mib, hedge, running, waiting, writes }
}

fn known_datacenter(faults: &Faults<'_>, name: &Located<Name>, known: &[&Name]) {
    if !known.contains(&&name.value) {
        let words: Vec<&str> = known.iter().map(|name| name.as_str()).collect();
        let advice = match words[..] {
            [] => "; the file has no [[datacenter]]".into(),
            _ => suggest(name.value.as_str(), &words),
        };
        faults.add(&name.span, format!("unknown datacenter {:?}{advice}", name.value.as_str()));
    }
}

fn links(faults: &Faults<'_>, root: &mut Section<'_>, datacenters: &[Located<Name>]) -> Vec<Link> {
    let known: Vec<&Name> = datacenters.iter().map(|dc| &dc.value).collect();
    let mut links: Vec<Link> = Vec::new();
    for mut section in root.sections("link") {
        section.need("between");
        section.need("round_trip_ms");
        let between = section.list::<Name>("between");
        let round_trip = section.integer("round_trip_ms", 0..=60_000);
        let reserved_mbit = section.integer("reserved_mbit", 1..=1_000_000).map(|n| n.value as u32);
        section.end();
        if let (Some(Located { value: ends, span }), Some(round_trip)) = (between, round_trip) {
            ends.iter().for_each(|end| known_datacenter(faults, end, &known));
            let [a, b] = &ends[..] else {
                faults.add(&span, "`between` must have two datacenters");
                continue;
            };
            let same = |link: &Link| {
                let (one, other) = &link.between;
                (*one == a.value && *other == b.value) || (*one == b.value && *other == a.value)
            };
            if a.value == b.value {
                faults.add(&span, "`between` must have two different datacenters");
            } else if links.iter().any(same) {
                faults.add(&span, format!("duplicate link between {} and {}", a.value, b.value));
            }
            let round_trip = Duration::from_millis(round_trip.value);
            links.push(Link {
                between: (a.value.clone(), b.value.clone()),
                round_trip,
                reserved_mbit,
            });
        }
    }
    links
}
