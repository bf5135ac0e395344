//! Writes and look-ups while all links between datacenters lose packets.

use super::cluster::Cluster;
use super::operation::{Operation, Site};
use super::run::{Loss, Run};
use super::{echo, latency};
use anyhow::Result;
use std::time::Duration;

/// Lost packets in each direction.
pub const PERCENT: [f64; 5] = [0.0, 0.05, 0.5, 1.0, 3.0];
/// What is measured at each of them.
pub const OPERATIONS: [Operation; 3] = [Operation::Write, Operation::Latest, Operation::Recent];
/// Calls in flight, of all datacenters together: enough for a p99, too few to load the machine.
pub const IN_FLIGHT: usize = 48;

/// Measures with a share of lost packets.
pub async fn measure(
    cluster: &Cluster,
    run: &Run,
    sites: &[Site],
    percent: f64,
    time: Duration,
) -> Result<Loss> {
    cluster.wan.set_loss(Some(percent / 100.0));
    let mut networks = run.networks.clone();
    let envs: Vec<_> = sites.iter().map(|site| site.env.clone()).collect();
    echo::measure_all(&mut networks, &envs, time).await?;
    let measured_percent =
        networks.iter().map(|network| network.measured.loss_percent).sum::<f64>();
    let mut latencies = Vec::new();
    for operation in OPERATIONS {
        latencies.extend(latency::measure(run, sites, operation, IN_FLIGHT, time).await?);
    }
    cluster.wan.set_loss(None);
    Ok(Loss {
        loss_percent: percent,
        measured_percent: measured_percent / networks.len() as f64,
        latencies,
    })
}
