//! What each position costs under steady writes: a look-up, a page of look-ups one after the other,
//! and the writes themselves.
//!
//! Calls begin at random times, whether earlier ones have ended or not. A client that waited for
//! each answer would mostly sample the moments in which reads are quick.

use super::Progress;
use super::cluster::{Cluster, LEADER_RETURNS_WITHIN, LogNodes, Reads};
use super::etcd::EtcdSite;
use super::operation::{Operation, Site};
use super::profile::Profile;
use super::run::{Percentiles, PositionCost, Run, Setting};
use anyhow::Result;
use beam_wire::Name;
use beam_wire::env::Env;
use futures::future::{try_join_all, try_join3};
use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryFutureExt};
use hdrhistogram::Histogram;
use std::time::Duration;
use tokio::time::Instant;

/// The look-ups of a page.
pub const PAGE: usize = 20;
/// From each datacenter.
const LOOK_UPS_PER_SECOND: f64 = 100.0;
const PAGES_PER_SECOND: f64 = 3.0;
/// Calls are recorded after this time.
const WARM_UP: Duration = Duration::from_secs(1);

/// The error that log nodes are told with [`Setting::SynchronizedClocks`]. All of them have the
/// clock of this machine.
const CLOCK_ERROR: Duration = Duration::from_millis(1);

const OF_BEAM: [Operation; 5] = [
    Operation::Latest,
    Operation::Bounded,
    Operation::Recent,
    Operation::AtLeast,
    Operation::Exact,
];
const OF_ETCD: [Operation; 2] = [Operation::Latest, Operation::Recent];
const WITH_LOCAL_READS: [(Setting, Reads); 2] = [
    (Setting::SynchronizedClocks, Reads::Local { clock_error: Some(CLOCK_ERROR) }),
    (Setting::LocalReads, Reads::Local { clock_error: None }),
];

/// One run of these measurements.
pub(super) struct Positions<'a> {
    pub time: Duration,
    /// From all datacenters together.
    pub writes_per_second: u32,
    pub progress: &'a Progress,
}

impl Positions<'_> {
    /// The number of measurements.
    pub fn steps(with_etcd: bool) -> usize {
        OF_BEAM.len() + WITH_LOCAL_READS.len() + if with_etcd { OF_ETCD.len() } else { 0 }
    }

    /// Measures all positions in a cluster with the default settings.
    pub async fn of_default(&self, run: &mut Run, sites: &[Site]) -> Result<()> {
        for operation in OF_BEAM {
            self.of_sites(run, sites, Setting::Default, operation).await?;
        }
        Ok(())
    }

    /// Measures `Latest` in clusters of their own.
    pub async fn of_local_reads(&self, run: &mut Run, profile: &Profile) -> Result<()> {
        for (setting, reads) in WITH_LOCAL_READS {
            self.progress.begin(format!("starting three datacenters: {}", setting.name()));
            let cluster =
                Cluster::start_with(profile, profile.emulate()?, LogNodes::WithOthers, reads)
                    .await?;
            let sites = cluster.sites("urn:beam:bench:wan").await?;
            cluster.wait_until_healthy(&sites).await?;
            cluster.wait_for_preferred_leader(&sites, LEADER_RETURNS_WITHIN).await?;
            sites[0].load().await?;

            self.of_sites(run, &sites, setting, Operation::Latest).await?;
            super::stop(cluster, sites).await;
        }
        Ok(())
    }

    pub async fn of_etcd(&self, run: &mut Run, sites: &[EtcdSite]) -> Result<()> {
        for operation in OF_ETCD {
            self.progress.begin(format!("etcd under writes: {}", operation.name()));
            let from = async |site: &EtcdSite| {
                let (read, write) = (
                    async || site.call(operation).await,
                    async || site.call(Operation::Write).await,
                );
                self.measure(
                    run,
                    (Setting::Etcd, operation),
                    &site.env,
                    &site.datacenter,
                    read,
                    write,
                )
                .await
            };
            let costs = try_join_all(sites.iter().map(from)).await?;
            run.positions.extend(costs);
            self.progress.end();
        }
        Ok(())
    }

    async fn of_sites(
        &self,
        run: &mut Run,
        sites: &[Site],
        setting: Setting,
        operation: Operation,
    ) -> Result<()> {
        self.progress.begin(format!("{} under writes: {}", setting.name(), operation.name()));
        let from = async |site: &Site| {
            let caller = site.caller(operation).await?;
            let (read, write) = (async || caller.call().await, async || site.write().await);
            self.measure(run, (setting, operation), &site.env, &site.datacenter, read, write).await
        };
        let costs = try_join_all(sites.iter().map(from)).await?;
        run.positions.extend(costs);
        self.progress.end();
        Ok(())
    }

    async fn measure(
        &self,
        run: &Run,
        (setting, operation): (Setting, Operation),
        env: &Env,
        datacenter: &Name,
        read: impl AsyncFn() -> Result<()>,
        write: impl AsyncFn() -> Result<()>,
    ) -> Result<PositionCost> {
        let page = async || {
            for _ in 0..PAGE {
                read().await?;
            }
            Ok(())
        };
        let writes_per_second = f64::from(self.writes_per_second) / run.datacenters.len() as f64;
        let (look_ups, pages, writes) = try_join3(
            self.at_random(env, LOOK_UPS_PER_SECOND, &read),
            self.at_random(env, PAGES_PER_SECOND, &page),
            self.at_random(env, writes_per_second, &write),
        )
        .await?;

        let is_local = matches!(setting, Setting::LocalReads | Setting::SynchronizedClocks);
        let floor_ms =
            run.floor_ms(if is_local { Operation::Recent } else { operation }, datacenter);
        Ok(PositionCost {
            setting,
            operation,
            datacenter: datacenter.clone(),
            writes_per_second: self.writes_per_second,
            look_up_mean_ms: look_ups.mean() / 1e3,
            look_up: Percentiles::of(&look_ups, floor_ms),
            page: Percentiles::of(&pages, floor_ms * PAGE as f64),
            write: Percentiles::of(&writes, run.floor_ms(Operation::Write, datacenter)),
        })
    }

    /// Begins calls as a Poisson process does, and returns their latencies in microseconds.
    async fn at_random(
        &self,
        env: &Env,
        per_second: f64,
        call: &impl AsyncFn() -> Result<()>,
    ) -> Result<Histogram<u64>> {
        let pause = || {
            let uniform = (env.random_below(1 << 30) + 1) as f64 / f64::from(1 << 30);
            Duration::try_from_secs_f64(-uniform.ln() / per_second)
                .unwrap_or(Duration::MAX)
                .min(WARM_UP + self.time)
        };
        let begin = env.now() + WARM_UP;
        let (mut next, end) = (env.now() + pause(), begin + self.time);

        let (mut calls, mut latency_us) = (FuturesUnordered::new(), Histogram::new(3)?);
        let mut record = |outcome: Result<Instant>| {
            let sent = outcome?;
            if sent >= begin {
                latency_us.record((env.now() - sent).as_micros() as u64)?;
            }
            anyhow::Ok(())
        };
        while next < end || !calls.is_empty() {
            tokio::select! { biased;
                Some(outcome) = calls.next() => record(outcome)?,
                () = env.sleep_until(next), if next < end => {
                    let sent = env.now();
                    calls.push(call().map_ok(move |()| sent));
                    next += pause();
                }
            }
        }
        Ok(latency_us)
    }
}
