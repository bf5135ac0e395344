//! The state and the counters of nodes, for monitoring.

use super::api::{ApiLoadReply, NodeStatus};
use super::log::LogStatusReply;
use super::view::ViewInstancesReply;
use crate::ids::Name;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The upper bounds of the buckets of a [`Histogram`], in microseconds: closest around the round
/// trips of a WAN. They never change.
pub const BOUNDS_US: [u64; 21] = [
    250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 65_000, 80_000, 100_000, 125_000,
    150_000, 200_000, 300_000, 500_000, 1_000_000, 2_500_000, 5_000_000, 10_000_000, 30_000_000,
];

/// Durations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Histogram {
    /// How many were at most each of [`BOUNDS_US`] and above the previous one; then how many were
    /// longer.
    pub buckets: [u64; 22],
    /// The sum of the durations.
    pub sum_us: u64,
}

impl Histogram {
    /// Adds a duration.
    pub fn record(&mut self, duration: Duration) {
        let us = duration.as_micros() as u64;
        self.buckets[BOUNDS_US.partition_point(|bound| *bound < us)] += 1;
        self.sum_us += us;
    }
}

/// Returns the metrics of a node. It asks no other node for them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeMetrics;

/// The metrics of a node. Counters start at 0 with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeMetricsReply {
    /// The release that the node runs.
    pub software: String,
    /// The names of its roles.
    pub roles: Vec<String>,
    /// When it started, in Unix time.
    pub started: Duration,
    /// The Unix time from which the lifetime of its certificate counts: see `beam_certs::Validity`.
    pub not_before: Duration,
    /// When its certificate expires, in Unix time.
    pub not_after: Duration,
    /// Tasks and calls that have panicked.
    pub panics: u64,
    /// The shortest round trip to each datacenter that it is connected to.
    pub round_trips: Vec<(Name, Duration)>,
    /// The calls that it has served for clients.
    pub calls: Vec<CallMetrics>,
    /// The status of the node's log, if it has one.
    pub log: Option<LogStatusReply>,
    /// The views of the node, if it has that role.
    pub views: Option<ViewInstancesReply>,
    /// The node's load as an api node, without that of views.
    pub api: Option<ApiLoadReply>,
}

/// The calls of one kind that have ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallMetrics {
    /// The name of the calls, such as `query`.
    pub call: String,
    /// How many ended `ok`, `cancelled`, or with each error code.
    pub outcomes: Vec<(String, u64)>,
    /// The durations of the calls that ended `ok`.
    pub durations: Histogram,
}

call!(NodeMetrics -> NodeMetricsReply);

/// Returns the metrics of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiMetrics;

/// The metrics of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiMetricsReply {
    /// All nodes that discovery returns, by name.
    pub nodes: Vec<NodeStatus<NodeMetricsReply>>,
    /// How long before this reply they were asked.
    pub age: Duration,
}

call!(ApiMetrics -> ApiMetricsReply);
