//! The document of a run: `--json` prints it, and `--against` reads it. Its keys are in
//! docs/internals/benchmarks.md.

use super::against::Comparison;
use super::cuts::Call;
use super::operation::Operation;
use super::profile::Link;
use beam_wire::Name;
use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// The version of the document.
pub const VERSION: u32 = 1;

/// All figures of one run.
#[derive(Serialize, Deserialize)]
pub struct Run {
    pub version: u32,
    pub bench: String,
    /// The name of the profile, or of the existing cluster.
    pub profile: String,
    /// False for an existing cluster.
    pub emulated: bool,
    /// The duration of each measurement.
    pub seconds: f64,
    pub datacenters: Vec<Name>,
    /// The datacenter of the log's leader.
    pub leader: Name,
    pub networks: Vec<Network>,
    /// A round trip within a datacenter.
    pub local: Measured,
    pub latencies: Vec<Latency>,
    /// Not of an existing cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub positions: Vec<PositionCost>,
    pub failovers: Vec<Failover>,
    /// With `--cuts`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cuts: Vec<Interruption>,
    pub losses: Vec<Loss>,
    /// Calls of etcd on the same links, with `--etcd`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub etcd: Vec<Latency>,
    /// With `--against`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub against: Option<Comparison>,
}

/// A network between two datacenters.
#[derive(Clone, Serialize, Deserialize)]
pub struct Network {
    #[serde(flatten)]
    pub link: Link,
    /// The positions of the two datacenters in the profile.
    #[serde(skip)]
    pub sites: (usize, usize),
    pub measured: Measured,
}

/// UDP datagrams and their answers.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Measured {
    /// The median round trip.
    pub p50_ms: f64,
    pub p99_ms: f64,
    /// In each direction.
    pub loss_percent: f64,
    pub datagrams: u64,
}

/// The calls of one kind from one datacenter.
#[derive(Clone, Serialize, Deserialize)]
pub struct Latency {
    pub operation: Operation,
    pub datacenter: Name,
    /// Calls in flight, of all datacenters together.
    pub in_flight: usize,
    /// Answered calls.
    pub count: u64,
    pub per_second: f64,
    pub failed: u64,
    /// The first error, if any call failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The round trips that the call cannot do without, as measured in this run.
    pub floor_ms: f64,
    pub percentiles: Percentiles,
}

/// The reads of one position from one datacenter, and the writes beside them.
#[derive(Clone, Serialize, Deserialize)]
pub struct PositionCost {
    pub setting: Setting,
    /// The look-up at that position.
    pub operation: Operation,
    pub datacenter: Name,
    /// From all datacenters together.
    pub writes_per_second: u32,
    pub look_up_mean_ms: f64,
    pub look_up: Percentiles,
    /// Twenty look-ups, one after the other.
    pub page: Percentiles,
    pub write: Percentiles,
}

/// What answers the reads of a [`PositionCost`].
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Setting {
    Default,
    LocalReads,
    SynchronizedClocks,
    Etcd,
}

impl Setting {
    pub fn name(self) -> &'static str {
        match self {
            Setting::Default => "default settings",
            Setting::LocalReads => "local, any clocks",
            Setting::SynchronizedClocks => "local, clocks ±1 ms",
            Setting::Etcd => "etcd",
        }
    }
}

impl PositionCost {
    /// The position, and the setting unless it is the default.
    pub fn name(&self) -> String {
        match (self.setting, self.operation.name().trim_start_matches("look up, ")) {
            (Setting::Default, position) => position.to_owned(),
            (Setting::Etcd, _) if self.operation.needs_quorum() => "etcd, linearizable".to_owned(),
            (Setting::Etcd, _) => "etcd, serializable".to_owned(),
            (setting, position) => format!("{position}, {}", setting.name()),
        }
    }

    /// The median and the p99 of a look-up, and the medians of a page and of a write.
    pub fn figures(&self) -> [Option<Percentile>; 4] {
        [self.look_up.p50, self.look_up.p99, self.page.p50, self.write.p50]
    }
}

/// Latencies in milliseconds. None if there were too few calls to tell.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Percentiles {
    pub p50: Option<Percentile>,
    pub p95: Option<Percentile>,
    pub p99: Option<Percentile>,
    #[serde(rename = "p99.9")]
    pub p99_9: Option<Percentile>,
}

/// A latency, and how many times its floor it is.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Percentile {
    pub ms: f64,
    pub ratio: f64,
}

/// A fault while clients write from all datacenters.
#[derive(Clone, Serialize, Deserialize)]
pub struct Failover {
    pub fault: String,
    /// Where it happened.
    pub datacenter: Name,
    /// When the fault began and ended, in seconds since the start of the writers.
    pub from_s: f64,
    pub until_s: f64,
    /// From the end of the fault until no node reports a problem.
    pub healthy_after_s: f64,
    /// From the end of the fault until the leader is in the preferred datacenter.
    pub leader_back_after_s: f64,
    pub clients: Vec<Writers>,
}

/// The writers in one datacenter.
#[derive(Clone, Serialize, Deserialize)]
pub struct Writers {
    pub datacenter: Name,
    /// False for those that the fault separates from the others.
    pub survives: bool,
    /// The longest time without an acknowledged write before the fault, during it, and after it.
    pub before_ms: f64,
    pub during_ms: f64,
    pub after_ms: f64,
    /// That during the fault in each repetition, if there were several. `during_ms` is their
    /// median.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repetitions_ms: Vec<f64>,
    pub failed: u64,
    /// Acknowledged writes in each tenth of a second.
    pub acknowledged: Vec<u32>,
}

/// What one shape of cut does to the calls of one kind from one datacenter.
#[derive(Clone, Serialize, Deserialize)]
pub struct Interruption {
    pub cut: String,
    pub call: Call,
    pub datacenter: Name,
    /// The longest time without a success during each repetition of the cut, ascending.
    pub repetitions_ms: Vec<f64>,
    pub median_ms: f64,
    pub worst_ms: f64,
    /// The median of the longest time without a success just before the cut.
    pub before_ms: f64,
    /// The calls that returned an error, in all repetitions.
    pub failed: u64,
}

/// Calls while all links between datacenters lose packets.
#[derive(Clone, Serialize, Deserialize)]
pub struct Loss {
    /// In each direction.
    pub loss_percent: f64,
    pub measured_percent: f64,
    pub latencies: Vec<Latency>,
}

impl Failover {
    /// The longest pause that clients saw which the fault did not cut off.
    pub fn longest_pause_ms(&self) -> f64 {
        self.clients
            .iter()
            .filter(|writers| writers.survives)
            .map(|writers| writers.during_ms)
            .fold(0.0, f64::max)
    }

    /// The repetition with the median of the longest pauses, with the median pause of each
    /// datacenter. There must be at least one.
    pub fn median(mut repetitions: Vec<Failover>) -> Failover {
        repetitions.sort_by(|a, b| a.longest_pause_ms().total_cmp(&b.longest_pause_ms()));
        let mut median = repetitions[repetitions.len() / 2].clone();
        if repetitions.len() > 1 {
            for (place, writers) in median.clients.iter_mut().enumerate() {
                let mut pauses: Vec<f64> =
                    repetitions.iter().map(|one| one.clients[place].during_ms).collect();
                pauses.sort_by(f64::total_cmp);
                writers.during_ms = pauses[pauses.len() / 2];
                writers.repetitions_ms = pauses;
            }
        }
        median
    }
}

impl Percentiles {
    /// Each percentile needs at least one call beyond it.
    pub fn of(latency_us: &Histogram<u64>, floor_ms: f64) -> Percentiles {
        let percentile = |percent: f64| {
            let beyond = latency_us.len() as f64 * (1.0 - percent / 100.0);
            let ms = latency_us.value_at_percentile(percent) as f64 / 1e3;
            (beyond >= 0.999).then_some(Percentile { ms, ratio: ms / floor_ms })
        };
        Percentiles {
            p50: percentile(50.0),
            p95: percentile(95.0),
            p99: percentile(99.0),
            p99_9: percentile(99.9),
        }
    }

    /// With their names.
    pub fn all(&self) -> [(&'static str, Option<Percentile>); 4] {
        [("p50", self.p50), ("p95", self.p95), ("p99", self.p99), ("p99.9", self.p99_9)]
    }
}

impl Run {
    /// The numbers of calls in flight that were measured.
    pub fn loads(&self) -> Vec<usize> {
        let mut loads: Vec<usize> =
            self.latencies.iter().map(|latency| latency.in_flight).collect();
        loads.dedup();
        loads
    }

    /// Returns the latencies of all measurements.
    pub fn all_latencies(&self) -> impl Iterator<Item = &Latency> {
        self.latencies.iter().chain(self.losses.iter().flat_map(|loss| &loss.latencies))
    }

    /// The calls of etcd, each after the same one of Beam.
    pub fn beside_etcd(&self) -> impl Iterator<Item = (&Latency, &Latency)> {
        self.etcd.iter().filter_map(|theirs| {
            let is_same = |ours: &&Latency| {
                (ours.operation, &ours.datacenter, ours.in_flight)
                    == (theirs.operation, &theirs.datacenter, theirs.in_flight)
            };
            Some((self.latencies.iter().find(is_same)?, theirs))
        })
    }

    /// The median round trip between two datacenters, as measured.
    pub fn round_trip_ms(&self, a: &Name, b: &Name) -> f64 {
        let is_between = |network: &&Network| {
            let (one, other) = &network.link.between;
            (one, other) == (a, b) || (one, other) == (b, a)
        };
        self.networks
            .iter()
            .find(is_between)
            .map_or(self.local.p50_ms, |network| network.measured.p50_ms)
    }

    /// The least that a call from a datacenter can take.
    pub fn floor_ms(&self, operation: Operation, from: &Name) -> f64 {
        let nearest = || {
            let others = self.datacenters.iter().filter(|other| *other != from);
            others.map(|other| self.round_trip_ms(from, other)).fold(f64::INFINITY, f64::min)
        };
        let quorum =
            if *from == self.leader { nearest() } else { self.round_trip_ms(from, &self.leader) };
        match operation {
            // One round trip finds the version to read, and another one commits.
            Operation::Open => 2.0 * quorum,
            _ if operation.needs_quorum() => quorum,
            _ => self.local.p50_ms,
        }
    }
}
