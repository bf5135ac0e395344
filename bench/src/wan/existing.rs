//! Measures an existing cluster from here. Nothing fails, and all writes go to a graph of their
//! own, which is cleared at the end.

use super::operation::Site;
use super::profile::Link;
use super::run::{Measured, Network, Run};
use super::{Args, Progress, latencies, run};
use anyhow::{Context, Result, bail};
use beam_client::{Client, ClientConfig};
use beam_server::local::checks::leader_datacenter;
use beam_wire::message::log::LogInfo;
use beam_wire::quic::{Lane, NodeAddress};
use hdrhistogram::Histogram;
use std::path::Path;
use std::time::Duration;

/// Requests from which a round trip is estimated, and those before, because the first estimate
/// includes the handshake.
const REQUESTS: usize = 30;
const WARM_UP: usize = 20;
/// The timeout of one of them.
const PATIENCE: Duration = Duration::from_secs(5);
/// Interrupted calls may still commit for this long.
const CALLS_END_WITHIN: Duration = Duration::from_secs(2);

/// Measures the cluster of a topology.
pub async fn measure(topology: &Path, args: &Args, json: bool) -> Result<Run> {
    let builder = Client::builder().topology(topology).certs(&args.certs).client(&args.client);
    let builder =
        args.datacenter.iter().fold(builder, |builder, name| builder.datacenter(name.as_str()));
    let ClientConfig { topology, env, tls, .. } = builder.load()?;
    let here = args
        .datacenter
        .as_ref()
        .or(topology.datacenters.first())
        .context("the topology has no datacenter")?;
    let graph = format!("urn:beam:bench:wan:{:032x}", env.random_u128());
    let site = Site::connect(env.clone(), tls, &topology, here, &graph).await?;

    let progress = Progress::new(1 + args.measurements(), json)?;
    progress
        .print(&format!("All writes go to the graph <{graph}>, which is cleared at the end.\n"));
    let measuring = async {
        let mut run = round_trips(&site, args, topology.cluster.as_str()).await?;
        progress.begin("loading facts");
        site.load().await?;
        progress.end();
        latencies(&mut run, std::slice::from_ref(&site), args, &progress).await?;
        anyhow::Ok(run)
    };
    let measured = tokio::select! {
        measured = measuring => measured,
        interrupted = tokio::signal::ctrl_c() => {
            interrupted.map_err(Into::into).and_then(|()| bail!("interrupted"))
        }
    };
    progress.bar.finish_and_clear();
    if measured.is_err() {
        env.sleep(CALLS_END_WITHIN).await;
    }
    let clear = format!("CLEAR SILENT GRAPH <{graph}>");
    site.client
        .update(&clear)
        .await
        .with_context(|| format!("cannot clear the graph of the benchmark: run {clear:?}"))?;
    site.client.close().await;
    measured
}

/// A run that only knows the round trips from here.
async fn round_trips(site: &Site, args: &Args, name: &str) -> Result<Run> {
    let nodes = site.log.nodes();
    let mut datacenters = vec![site.datacenter.clone()];
    let (mut local, mut networks) = (None, Vec::new());
    for node in &nodes {
        let measured = round_trip(site, node).await?;
        if node.datacenter == site.datacenter {
            local.get_or_insert(measured);
        } else if !datacenters.contains(&node.datacenter) {
            datacenters.push(node.datacenter.clone());
            let between = (site.datacenter.clone(), node.datacenter.clone());
            let link = Link {
                between,
                round_trip_ms: measured.p50_ms,
                jitter_ms: 0.0,
                loss_percent: 0.0,
                mbit: 0.0,
            };
            networks.push(Network { link, sites: (0, datacenters.len() - 1), measured });
        }
    }
    Ok(Run {
        version: run::VERSION,
        bench: "wan".to_owned(),
        profile: name.to_owned(),
        emulated: false,
        seconds: args.seconds,
        datacenters,
        leader: leader_datacenter(&site.client).await?,
        networks,
        local: local.with_context(|| format!("datacenter {} has no log node", site.datacenter))?,
        latencies: vec![],
        positions: vec![],
        failovers: vec![],
        cuts: vec![],
        losses: vec![],
        etcd: vec![],
        against: None,
    })
}

/// The round trip to a node, as its connection estimates it.
async fn round_trip(site: &Site, node: &NodeAddress) -> Result<Measured> {
    let peer = site.peers.peer(&node.target(), Lane::Calls).await?;
    let mut round_trips_us = Histogram::<u64>::new_with_bounds(1, 60_000_000, 3)?;
    for request in 0..WARM_UP + REQUESTS {
        peer.ask(&LogInfo, site.env.now() + PATIENCE).await?;
        if request < WARM_UP {
            continue;
        }
        round_trips_us.saturating_record(peer.rtt().as_micros() as u64);
    }
    let ms = |quantile| round_trips_us.value_at_quantile(quantile) as f64 / 1e3;
    Ok(Measured {
        p50_ms: ms(0.5),
        p99_ms: ms(0.99),
        loss_percent: 0.0,
        datagrams: REQUESTS as u64,
    })
}
