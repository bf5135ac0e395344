//! Latency and cost of small queries while one of two replicas has a fault, with and without
//! hedging, compared with healthy replicas.
//!
//! Each node is a local process. Every view is behind a [`proxy`], which counts bytes and can add
//! loss and delay. To delay single replies, every view is behind a [`relay`] as well. Queries are
//! sent at a fixed rate, independent of earlier answers.

mod proxy;
mod relay;

use crate::cluster::{Cluster, Measured, VIEWS};
use crate::figures::Figures;
use anyhow::{Context, Result, ensure};
use beam_wire::Name;
use beam_wire::topology::Query;
use proxy::{Fault, Proxy};
use relay::Relay;
use rustix::process::Signal;
use std::time::Duration;

#[derive(clap::Args)]
pub struct Args {
    /// Queries a second
    #[arg(long, default_value_t = 200.0)]
    rate: f64,
    /// Duration of each measurement; there are three per case
    #[arg(long, default_value_t = 20.0, value_name = "SECONDS")]
    seconds: f64,
    /// Only these cases: paused, slow, late, lossy
    #[arg(long, value_delimiter = ',')]
    cases: Vec<String>,
}

/// The view with the fault.
const FAULTY: &str = VIEWS[0].0;
/// Two api nodes, one of which does not hedge.
const HEDGED: &str = "api-1";
const PLAIN: &str = "api-2";
/// Warm-up before each measurement.
const WARM: Duration = Duration::from_secs(3);

/// Kinds of faults.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Case {
    Paused,
    Slow,
    Lossy,
    Late,
}

impl Case {
    /// `Late` is last, because its relays stay in place.
    const ALL: [Case; 4] = [Case::Paused, Case::Slow, Case::Lossy, Case::Late];

    fn key(self) -> &'static str {
        match self {
            Case::Paused => "paused",
            Case::Slow => "slow",
            Case::Lossy => "lossy",
            Case::Late => "late",
        }
    }

    fn name(self) -> &'static str {
        match self {
            Case::Paused => "one of two replicas paused (SIGSTOP)",
            Case::Slow => "one of two replicas 100 ms slower",
            Case::Lossy => "one of two replicas with 5 % packet loss",
            Case::Late => "one of two replicas delays 1 % of replies by 1 s",
        }
    }
}

pub fn run(args: Args) -> Result<Figures> {
    let known = |key: &String| Case::ALL.iter().any(|case| case.key() == key);
    ensure!(args.cases.iter().all(known), "cases are paused, slow, lossy and late");
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut bench = Bench::start(args).await?;
        let mut figures = Figures::new("hedge");
        for case in Case::ALL {
            if bench.args.cases.is_empty() || bench.args.cases.iter().any(|key| key == case.key()) {
                bench.case(case, &mut figures).await?;
            }
        }
        Ok(figures)
    })
}

struct Bench {
    args: Args,
    cluster: Cluster,
    proxies: Vec<Proxy>,
    /// One for each view during the `Late` case, so that all have the same overhead.
    relays: Vec<Relay>,
}

/// Queries and their cost.
struct Cost {
    measured: Measured,
    /// Requests to views.
    requests: u64,
    /// Hedges and probes among them.
    extra: u64,
    /// Bytes between api nodes and views.
    bytes: u64,
}

impl Cost {
    /// Relative to the requests that are neither hedges nor probes.
    fn extra_percent(&self) -> f64 {
        100.0 * self.extra as f64 / (self.requests - self.extra) as f64
    }

    fn bytes_a_query(&self) -> f64 {
        self.bytes as f64 / (self.measured.answered + self.measured.failed).max(1) as f64
    }

    /// Merges two measurements.
    fn and(self, other: Cost) -> Result<Cost> {
        let (requests, extra, bytes) =
            (self.requests + other.requests, self.extra + other.extra, self.bytes + other.bytes);
        Ok(Cost { measured: self.measured.and(&other.measured)?, requests, extra, bytes })
    }
}

impl Bench {
    async fn start(args: Args) -> Result<Bench> {
        let plain = Query { hedge: Some(false), ..Query::default() };
        let mut cluster =
            Cluster::prepare(&[(HEDGED, Query::default()), (PLAIN, plain)], true).await?;
        let mut proxies = Vec::new();
        for (name, _) in VIEWS {
            let node = cluster.processes.topology.node(&Name::new(name)?).context("a view")?;
            let address = node.address.socket().context("an IP address")?;
            proxies.push(Proxy::start(&cluster.env, address, node.bind()).await?);
        }
        cluster.start().await?;
        Ok(Bench { args, cluster, proxies, relays: vec![] })
    }

    async fn case(&mut self, case: Case, figures: &mut Figures) -> Result<()> {
        if case == Case::Late {
            let (env, processes) = (&self.cluster.env, &self.cluster.processes);
            for ((name, _), proxy) in VIEWS.iter().zip(&self.proxies) {
                let node = processes.topology.node(&Name::new(*name)?).context("a view")?;
                let relay =
                    Relay::start(env, &processes.home.certs(), &node.name, node.bind()).await?;
                proxy.redirect(relay.address());
                self.relays.push(relay);
            }
            self.cluster.restart_apis().await?;
        }
        let (hedged, plain) = (Name::new(HEDGED)?, Name::new(PLAIN)?);
        for api in [&hedged, &plain] {
            self.cluster.query_at_rate(api, self.args.rate, WARM).await?;
        }
        // The speed of the machine varies, so the baseline is measured before and after.
        let seconds = self.args.seconds;
        let healthy = self.measure(&hedged, seconds / 2.0).await?;
        let mut faulty = Vec::new();
        for api in [&hedged, &plain] {
            self.inject(case)?;
            faulty.push(self.measure(api, seconds).await?);
            self.recover(case)?;
            self.cluster
                .wait_until_healthy()
                .await
                .with_context(|| format!("after {}", case.name()))?;
        }
        let healthy = healthy.and(self.measure(&hedged, seconds / 2.0).await?)?;
        report(case, &healthy, &faulty[0], &faulty[1], figures);
        Ok(())
    }

    fn inject(&self, case: Case) -> Result<()> {
        match case {
            Case::Paused => {
                self.cluster.processes.process(&Name::new(FAULTY)?)?.signal(Signal::STOP)?
            }
            Case::Slow => {
                self.proxies[0].set(Fault { delay: Duration::from_millis(100), ..Fault::default() })
            }
            Case::Lossy => self.proxies[0].set(Fault { loss: 0.05, ..Fault::default() }),
            Case::Late => self.relays[0].set_late(0.01),
        }
        Ok(())
    }

    fn recover(&self, case: Case) -> Result<()> {
        match case {
            Case::Paused => {
                self.cluster.processes.process(&Name::new(FAULTY)?)?.signal(Signal::CONT)?
            }
            Case::Slow | Case::Lossy => self.proxies[0].set(Fault::default()),
            Case::Late => self.relays[0].set_late(0.0),
        }
        Ok(())
    }

    async fn measure(&self, api: &Name, seconds: f64) -> Result<Cost> {
        let bytes = || self.proxies.iter().map(Proxy::bytes).sum::<u64>();
        let (before, bytes_before) = (self.cluster.load(api).await?, bytes());
        let measured = self
            .cluster
            .query_at_rate(api, self.args.rate, Duration::from_secs_f64(seconds))
            .await?;
        let (after, bytes) = (self.cluster.load(api).await?, bytes() - bytes_before);
        let extra = after.hedges + after.probes - before.hedges - before.probes;
        Ok(Cost { measured, requests: after.requests - before.requests, extra, bytes })
    }
}

fn report(case: Case, healthy: &Cost, hedged: &Cost, plain: &Cost, figures: &mut Figures) {
    let case = case.name();
    for percent in [50.0, 99.0, 99.9] {
        let floor = ("all healthy", healthy.measured.percentile(percent));
        figures.add_beside(
            format!("{case}: p{percent}"),
            hedged.measured.percentile(percent),
            "ms",
            floor,
        );
        figures.add_beside("  without hedging", plain.measured.percentile(percent), "ms", floor);
    }
    figures.add_beside(
        "  extra requests",
        hedged.extra_percent(),
        "%",
        ("all healthy", healthy.extra_percent()),
    );
    figures.add_beside(
        "  bytes per query",
        hedged.bytes_a_query(),
        "B",
        ("all healthy", healthy.bytes_a_query()),
    );
    figures.add(
        "  failed with and without hedging",
        (hedged.measured.failed + plain.measured.failed) as f64,
        "queries",
    );
}
