//! How long cuts that leave a majority connected interrupt the calls of a single client.
//!
//! Each datacenter has an HTTP gateway, and one caller for each kind of call, which makes one call
//! after the other. Its interruption is the longest time between two of its successes, from the
//! last one before the cut to the end of the cut. So it includes the usual time of a call, and a
//! call that fails lengthens it.

use super::cluster::{Cluster, LogNodes};
use super::failover::{PAUSE_MAX_MS, gap};
use super::operation::Site;
use super::profile::Profile;
use super::run::{Interruption, Run};
use super::shape::Shape;
use super::{Args, Progress, emulation, stop, table};
use crate::http_client::HttpClient;
use anyhow::{Context, Result, ensure};
use beam_gateway::gateway;
use beam_gateway::gateway::{GatewayOptions, Upstream};
use beam_gateway::server::Server;
use beam_server::local::ports::free_address;
use beam_wire::env::Task;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::Instant;

/// The time before a cut. Its second half is measured for comparison.
const CALM: Duration = Duration::from_secs(3);
/// A cut outlasts the connections across it, which time out after 4 s.
const CUT: Duration = Duration::from_secs(5);
const GRAPH: &str = "urn:beam:bench:cuts";

/// A kind of call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Call {
    HttpWrite,
    SdkWrite,
    HttpLatest,
}

impl Call {
    /// All, in the order of reports.
    pub const ALL: [Call; 3] = [Call::HttpWrite, Call::SdkWrite, Call::HttpLatest];

    /// What it does, in a few words.
    pub fn name(self) -> &'static str {
        match self {
            Call::HttpWrite => "Writes over HTTP",
            Call::SdkWrite => "Writes with the SDK",
            Call::HttpLatest => "Latest reads over HTTP",
        }
    }
}

/// What one caller has seen of one cut.
struct Sample {
    before: Duration,
    during: Duration,
    failed: u64,
}

/// By the number of the shape, the call, and the position of the datacenter.
type Samples = BTreeMap<(usize, Call, usize), Vec<Sample>>;

/// Makes each cut `count` times.
pub(super) async fn measure(
    profile: &Profile,
    args: &Args,
    count: usize,
    json: bool,
) -> Result<Run> {
    let name = |shape: &Shape| shape.name(&profile.datacenters);
    let is_wanted = |shape: &Shape| {
        args.only.is_empty() || args.only.iter().any(|text| name(shape).contains(text.as_str()))
    };
    let mut shapes = Shape::all();
    let names: Vec<String> = shapes.iter().map(name).collect();
    ensure!(shapes.iter().any(is_wanted), "--only matches none of the cuts: {}", names.join("; "));
    shapes.retain(|shape| *shape == Shape::WHOLE || is_wanted(shape));

    let progress = Progress::new(shapes.len() * count, json)?;
    let mut run = emulation(profile, &profile.emulate()?, args).await?;
    progress.print(&format!(
        "Emulated networks: {}\n\n{}\n",
        profile.name,
        table::networks(&run.networks)
    ));
    // The shapes take turns, so that other load on the machine affects them alike.
    let left: RefCell<VecDeque<usize>> =
        RefCell::new((0..count).flat_map(|_| 0..shapes.len()).collect());
    let samples = RefCell::new(Samples::new());
    let work = async |_| {
        let mut stage = Stage::start(profile).await?;
        let next = || left.borrow_mut().pop_front();
        while let Some(number) = next() {
            let shape = shapes[number];
            progress.begin(name(&shape));
            for (call, datacenter, sample) in
                stage.cut(shape).await.with_context(|| name(&shape))?
            {
                samples.borrow_mut().entry((number, call, datacenter)).or_default().push(sample);
            }
            progress.end();
        }
        stage.stop().await;
        anyhow::Ok(())
    };
    futures::future::try_join_all((0..args.clusters).map(&work)).await?;
    progress.bar.finish_and_clear();

    for ((number, call, datacenter), samples) in samples.take() {
        let repetitions_ms = ascending_ms(samples.iter().map(|sample| sample.during));
        run.cuts.push(Interruption {
            cut: name(&shapes[number]),
            call,
            datacenter: profile.datacenters[datacenter].clone(),
            median_ms: repetitions_ms[count / 2],
            worst_ms: repetitions_ms[count - 1],
            repetitions_ms,
            before_ms: ascending_ms(samples.iter().map(|sample| sample.before))[count / 2],
            failed: samples.iter().map(|sample| sample.failed).sum(),
        });
    }
    Ok(run)
}

fn ascending_ms(times: impl Iterator<Item = Duration>) -> Vec<f64> {
    let mut ms: Vec<f64> = times.map(|time| time.as_secs_f64() * 1e3).collect();
    ms.sort_by(f64::total_cmp);
    ms
}

/// A cluster, with clients and a gateway in each datacenter.
struct Stage {
    cluster: Cluster,
    sites: Vec<Site>,
    /// The clients that ask for the cluster's state. Those calls are slow, and would teach the
    /// others to hedge late.
    operators: Vec<Site>,
    gateways: Vec<(SocketAddr, Server)>,
}

impl Stage {
    async fn start(profile: &Profile) -> Result<Stage> {
        let cluster = Cluster::start(profile, profile.emulate()?, LogNodes::Apart).await?;
        let (sites, operators) = (cluster.sites(GRAPH).await?, cluster.sites(GRAPH).await?);
        let mut gateways = Vec::new();
        for site in cluster.sites(GRAPH).await? {
            let client = async || anyhow::Ok(site.client.clone());
            let upstream = Upstream::connect(cluster.topology.clone(), client).await?;
            let address = free_address()?;
            gateways.push((address, gateway::start(upstream, GatewayOptions::new(address)).await?));
        }
        Ok(Stage { cluster, sites, operators, gateways })
    }

    /// Waits for a healthy cluster, makes one cut, and repairs it. Returns what each caller has
    /// seen that was not cut off.
    async fn cut(&mut self, shape: Shape) -> Result<Vec<(Call, usize, Sample)>> {
        let env = self.sites[0].env.clone();
        self.cluster.wait_until_healthy(&self.operators).await?;
        self.cluster.wait_for_preferred_leader(&self.operators, Duration::ZERO).await?;
        let mut callers = Vec::new();
        for (datacenter, (site, (gateway, _))) in self.sites.iter().zip(&self.gateways).enumerate()
        {
            callers.extend(
                Call::ALL.map(|call| (call, datacenter, Calling::start(site, *gateway, call))),
            );
        }
        env.sleep(CALM).await;

        let from = env.now();
        shape.begin(&mut self.cluster).await;
        env.sleep_until(from + CUT).await;
        let until = env.now();
        callers.retain(|(_, datacenter, _)| !shape.cuts_off(*datacenter));
        let sample = |(call, datacenter, calling): (_, _, Calling)| {
            (call, datacenter, calling.sample(from, until))
        };
        let samples = callers.into_iter().map(sample).collect();
        self.cluster.wan.heal();
        self.cluster.nodes.start_missing().await?;
        Ok(samples)
    }

    async fn stop(self) {
        futures::future::join_all(self.gateways.into_iter().map(|(_, server)| server.stop())).await;
        stop(self.cluster, self.sites.into_iter().chain(self.operators).collect()).await;
    }
}

/// One caller.
struct Calling {
    ledger: Arc<Mutex<Ledger>>,
    _task: Task,
}

#[derive(Default)]
struct Ledger {
    successes: Vec<Instant>,
    failed: u64,
}

impl Calling {
    fn start(site: &Site, gateway: SocketAddr, call: Call) -> Calling {
        let ledger = Arc::<Mutex<Ledger>>::default();
        let (env, site, noted) = (site.env.clone(), site.clone(), ledger.clone());
        let task = env.tasks().serve("bench.call", async move {
            let mut connection = None;
            loop {
                match make(call, &site, gateway, &mut connection).await {
                    Ok(()) => lock(&noted).successes.push(site.env.now()),
                    Err(_) => lock(&noted).failed += 1,
                }
                site.env
                    .sleep(Duration::from_millis(site.env.random_below(PAUSE_MAX_MS) as u64))
                    .await;
            }
        });
        Calling { ledger, _task: task }
    }

    fn sample(&self, from: Instant, until: Instant) -> Sample {
        let Ledger { successes, failed } = &*lock(&self.ledger);
        let last = successes.iter().rev().find(|at| **at <= from).copied().unwrap_or(from - CALM);
        Sample {
            before: gap(successes, from - CALM / 2, from),
            during: gap(successes, last, until),
            failed: *failed,
        }
    }
}

fn lock(ledger: &Mutex<Ledger>) -> MutexGuard<'_, Ledger> {
    ledger.lock().expect("no panic while it is locked")
}

/// Makes one call. `connection` is kept for the next one, unless this one fails.
async fn make(
    call: Call,
    site: &Site,
    gateway: SocketAddr,
    connection: &mut Option<HttpClient<TcpStream>>,
) -> Result<()> {
    if call == Call::SdkWrite {
        return site.write().await;
    }
    let mut http = match connection.take() {
        Some(http) => http,
        None => {
            let socket = TcpStream::connect(gateway).await?;
            socket.set_nodelay(true)?;
            HttpClient::new(socket, "/sparql")
        }
    };
    let subject = format!("<urn:w:{:016x}>", site.env.random_u64());
    if call == Call::HttpWrite {
        http.update(&format!("INSERT DATA {{ GRAPH <{GRAPH}> {{ {subject} <urn:p> 1 }} }}"))
            .await?;
    } else {
        // Queries over HTTP read the latest version by default.
        http.query(
            &format!("SELECT ?o {{ GRAPH <{GRAPH}> {{ {subject} <urn:p> ?o }} }}"),
            "text/csv",
        )
        .await?;
    }
    *connection = Some(http);
    Ok(())
}
