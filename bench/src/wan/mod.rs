//! What commits, reads and fail-overs cost when the log is replicated over three datacenters.
//!
//! All nodes run in this process, on UDP sockets that delay and drop packets as the networks of a
//! profile would. The emulation is measured first. From the measured round trips follows the floor
//! of each call: the round trips that it cannot do without.

mod against;
pub mod cluster;
mod cuts;
mod echo;
mod etcd;
mod existing;
mod failover;
mod files;
mod html;
mod latency;
mod loss;
pub mod operation;
mod positions;
pub mod profile;
mod relay;
mod run;
mod shape;
mod table;
mod thin;

use against::Comparison;
use anyhow::{Context, Result, ensure};
use beam_server::local::checks::leader_datacenter;
use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::env::wan::EmulatedWan;
use cluster::{Cluster, LEADER_RETURNS_WITHIN, LogNodes};
use failover::Fault;
use indicatif::{ProgressBar, ProgressStyle};
use operation::{Operation, Site};
use positions::Positions;
use profile::Profile;
use run::{Failover, Network, Run, Setting};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

#[derive(clap::Args)]
pub struct Args {
    /// The networks between the datacenters: us-eu, us, global, or a file
    #[arg(long, default_value = "us-eu", value_name = "PROFILE")]
    profile: String,
    /// Duration of each measurement. Single calls that need the log are measured four times as
    /// long, because they are few
    #[arg(long, default_value_t = 5.0, value_name = "SECONDS")]
    seconds: f64,
    /// Calls in flight, of all datacenters together
    #[arg(long, value_delimiter = ',', default_values_t = [1, 256, 4096], value_name = "COUNT")]
    in_flight: Vec<usize>,
    /// Writes a second, from all datacenters together, while the positions are compared
    #[arg(long, default_value_t = 100, value_name = "COUNT")]
    writes: u32,
    /// Only compare the positions, with and without local reads
    #[arg(long, conflicts_with_all = ["files", "mbit", "cuts", "topology", "faults", "in_flight"])]
    positions: bool,
    /// How often each fault is repeated. The pauses are then medians
    #[arg(long, default_value_t = 1, value_name = "COUNT")]
    faults: usize,
    /// Measure only how long cuts of all shapes interrupt calls, and repeat each cut this often
    #[arg(
        long,
        value_name = "COUNT",
        conflicts_with_all = ["topology", "etcd", "against", "html", "faults"]
    )]
    cuts: Option<usize>,
    /// With --cuts: only the cuts whose name contains this text, and the loss of the leader's
    /// datacenter. May be repeated
    #[arg(long, value_name = "TEXT", requires = "cuts")]
    only: Vec<String>,
    /// With --cuts: the clusters that share the work. They run at once, on the same cores
    #[arg(long, default_value_t = 1, value_name = "COUNT", requires = "cuts")]
    clusters: usize,
    /// Measure only bulk writers, and small calls beside them, on links with this capacity in each
    /// direction
    #[arg(
        long,
        value_name = "MBIT",
        conflicts_with_all = ["cuts", "topology", "etcd", "against", "html", "faults"]
    )]
    mbit: Option<f64>,
    /// With --mbit: what each writer writes
    #[arg(long, default_value_t = 40, value_name = "MIB", requires = "mbit")]
    mib: usize,
    /// Measure only `beam load` of this many small files, compared with one file that has their
    /// facts
    #[arg(
        long,
        value_name = "COUNT",
        conflicts_with_all = ["mbit", "cuts", "topology", "etcd", "against", "html", "faults"]
    )]
    files: Option<usize>,
    /// Measure the existing cluster of this topology from here. Nothing fails, and all writes go to
    /// a graph of their own, which is cleared at the end
    #[arg(long, value_name = "FILE", conflicts_with = "profile")]
    topology: Option<PathBuf>,
    /// With --topology: the directory with ca.pem and the client certificate
    #[arg(long, env = "BEAM_CERTS", default_value = "beam-data/certs", value_name = "DIR")]
    certs: PathBuf,
    /// With --topology: the client certificate to use, of an administrator
    #[arg(long, env = "BEAM_CLIENT", default_value = "admin", value_name = "NAME")]
    client: String,
    /// With --topology: the datacenter that is here; by default the first one of the topology
    #[arg(long, env = "BEAM_DATACENTER", value_name = "NAME")]
    datacenter: Option<Name>,
    /// Also measure etcd on the same links: the path of its binary
    #[arg(long, value_name = "PATH", conflicts_with = "topology")]
    etcd: Option<PathBuf>,
    /// Compare with an earlier run: the output of --json
    #[arg(long, value_name = "RUN.json")]
    against: Option<PathBuf>,
    /// Write a report with charts: one HTML file without external resources
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

impl Args {
    /// The numbers of calls in flight with which all kinds of calls are measured.
    fn loads(&self) -> &[usize] {
        if self.positions { &[] } else { &self.in_flight }
    }

    /// The number of latency measurements.
    fn measurements(&self) -> usize {
        self.loads().len() * Operation::ALL.len()
    }
}

/// How long the emulation is measured.
const ECHO: Duration = Duration::from_secs(2);

pub fn run(args: Args, json: bool) -> Result<()> {
    ensure!(!args.in_flight.contains(&0), "--in-flight must be at least 1");
    ensure!(args.writes <= 100_000, "--writes must be at most 100000");
    ensure!(args.faults > 0, "--faults must be at least 1");
    ensure!(args.cuts != Some(0), "--cuts must be at least 1");
    ensure!(args.clusters > 0, "--clusters must be at least 1");
    ensure!((0.1..=3600.0).contains(&args.seconds), "--seconds must be 0.1 to 3600");
    if let Some(binary) = &args.etcd {
        let version = std::process::Command::new(binary).arg("--version").output();
        version.with_context(|| format!("cannot start {}", binary.display()))?;
    }
    let earlier = args.against.as_deref().map(against::read).transpose()?;
    if let Some(file) = &args.html {
        // A long run should not end with an error that was known from the start.
        std::fs::write(file, "").with_context(|| format!("cannot write {}", file.display()))?;
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    if let Some(count) = args.files {
        ensure!((1..=1_000_000).contains(&count), "--files must be 1 to 1000000");
        return runtime.block_on(files::measure(Profile::load(&args.profile)?, count))?.print(json);
    }
    if let Some(mbit) = args.mbit {
        ensure!((1.0..=100_000.0).contains(&mbit), "--mbit must be 1 to 100000");
        ensure!((1..=4096).contains(&args.mib), "--mib must be 1 to 4096");
        let figures =
            runtime.block_on(thin::measure(Profile::load(&args.profile)?, mbit, args.mib))?;
        return figures.print(json);
    }
    let mut run = match (&args.topology, args.cuts) {
        (Some(topology), _) => runtime.block_on(existing::measure(topology, &args, json))?,
        (None, Some(count)) => {
            runtime.block_on(cuts::measure(&Profile::load(&args.profile)?, &args, count, json))?
        }
        (None, None) => runtime.block_on(measure(&Profile::load(&args.profile)?, &args, json))?,
    };
    run.against = args
        .against
        .iter()
        .zip(&earlier)
        .map(|(file, earlier)| Comparison::of(&run, earlier, file))
        .next();
    if let Some(file) = &args.html {
        std::fs::write(file, html::page(&run))
            .with_context(|| format!("cannot write {}", file.display()))?;
    }
    if json {
        println!("{}", serde_json::to_string_pretty(&run)?);
    } else {
        println!("{}", table::figures(&run));
    }
    Ok(())
}

/// Shows on stderr what is being measured.
struct Progress {
    bar: ProgressBar,
    /// Standard output is for the JSON document.
    json: bool,
}

impl Progress {
    fn new(steps: usize, json: bool) -> Result<Progress> {
        let bar = ProgressBar::new(steps as u64);
        bar.set_style(ProgressStyle::with_template("{bar:24} {pos}/{len}  {elapsed}  {msg}")?);
        bar.enable_steady_tick(Duration::from_millis(200));
        Ok(Progress { bar, json })
    }

    fn begin(&self, step: impl Into<String>) {
        self.bar.set_message(step.into());
    }

    fn end(&self) {
        self.bar.inc(1);
    }

    /// Prints text above the bar.
    fn print(&self, text: &str) {
        self.bar.suspend(|| if self.json { eprintln!("{text}") } else { println!("{text}") });
    }
}

async fn measure(profile: &Profile, args: &Args, json: bool) -> Result<Run> {
    let time = Duration::from_secs_f64(args.seconds);
    let etcd = if args.etcd.is_some() { args.loads().len() * etcd::OPERATIONS.len() } else { 0 };
    let faults =
        if args.positions { 0 } else { Fault::ALL.len() * args.faults + loss::PERCENT.len() };
    let progress = Progress::new(
        2 + args.measurements() + etcd + faults + Positions::steps(args.etcd.is_some()),
        json,
    )?;
    progress.begin("emulated networks");
    let wan = profile.emulate()?;
    let mut run = emulation(profile, &wan, args).await?;
    progress.print(&format!(
        "Emulated networks: {}\n\n{}\n",
        profile.name,
        table::networks(&run.networks)
    ));
    progress.end();

    progress.begin("starting three datacenters");
    let mut cluster = Cluster::start(profile, wan, LogNodes::WithOthers).await?;
    let sites = cluster.sites("urn:beam:bench:wan").await?;
    cluster.wait_until_healthy(&sites).await?;
    cluster.wait_for_preferred_leader(&sites, LEADER_RETURNS_WITHIN).await?;
    run.leader = leader_datacenter(&sites[0].client).await?;
    sites[0].load().await?;
    progress.end();

    let positions = Positions { time, writes_per_second: args.writes, progress: &progress };
    positions.of_default(&mut run, &sites).await?;
    latencies(&mut run, &sites, args, &progress).await?;
    if let Some(binary) = &args.etcd {
        progress.begin("starting etcd");
        let peer = etcd::Peer::start(&sites[0].env, binary, profile, &cluster.wan).await?;
        positions.of_etcd(&mut run, &peer.sites).await?;
        for in_flight in args.loads().iter().copied() {
            for operation in etcd::OPERATIONS {
                progress.begin(format!("etcd: {}, {in_flight} in flight", operation.name()));
                run.etcd
                    .extend(etcd::measure(&run, &peer.sites, operation, in_flight, time).await?);
                progress.end();
            }
        }
    }
    if !args.positions {
        faults_of(&mut cluster, &mut run, &sites, args, &progress).await?;
    }
    stop(cluster, sites).await;

    positions.of_local_reads(&mut run, profile).await?;
    run.positions.sort_by_key(|cost| (cost.setting == Setting::Etcd, cost.operation));
    progress.bar.finish_and_clear();
    Ok(run)
}

/// Measures calls under packet loss, and then the fail-overs.
async fn faults_of(
    cluster: &mut Cluster,
    run: &mut Run,
    sites: &[Site],
    args: &Args,
    progress: &Progress,
) -> Result<()> {
    for percent in loss::PERCENT {
        progress.begin(format!("{percent} % packet loss"));
        run.losses.push(
            loss::measure(cluster, run, sites, percent, Duration::from_secs_f64(args.seconds))
                .await?,
        );
        progress.end();
    }

    // Last, because api nodes prefer the log nodes of other datacenters for a while after a fault.
    cluster.wait_until_healthy(sites).await?;
    for fault in Fault::ALL {
        let mut repetitions = Vec::new();
        for number in 1..=args.faults {
            progress.begin(format!("{}, {number} of {}", fault.name(), args.faults));
            repetitions.push(failover::measure(cluster, sites, fault).await?);
            progress.end();
        }
        run.failovers.push(Failover::median(repetitions));
    }
    Ok(())
}

/// Measures all kinds of calls at all loads.
async fn latencies(run: &mut Run, sites: &[Site], args: &Args, progress: &Progress) -> Result<()> {
    let time = Duration::from_secs_f64(args.seconds);
    for in_flight in args.loads().iter().copied() {
        for operation in Operation::ALL {
            progress.begin(format!("{}, {in_flight} in flight", operation.name()));
            let longer = if in_flight == 1 && operation.needs_quorum() { 4 } else { 1 };
            run.latencies
                .extend(latency::measure(run, sites, operation, in_flight, time * longer).await?);
            progress.end();
        }
    }
    Ok(())
}

/// A run that only knows the accuracy of the emulation.
async fn emulation(profile: &Profile, wan: &EmulatedWan<usize>, args: &Args) -> Result<Run> {
    let resolver = Arc::new(Resolver::new(&[])?);
    let places = 0..profile.datacenters.len();
    let envs: Vec<Env> =
        places.map(|place| Env::with_sockets(resolver.clone(), wan.sockets(place))).collect();
    let place = |name: &Name| {
        profile.datacenters.iter().position(|other| other == name).expect("it is in the profile")
    };
    let network = |link: &profile::Link| Network {
        link: link.clone(),
        sites: (place(&link.between.0), place(&link.between.1)),
        measured: run::Measured::default(),
    };
    let mut networks: Vec<Network> = profile.links.iter().map(network).collect();
    echo::measure_all(&mut networks, &envs, ECHO).await?;
    Ok(Run {
        version: run::VERSION,
        bench: "wan".to_owned(),
        profile: profile.name.clone(),
        emulated: true,
        seconds: args.seconds,
        datacenters: profile.datacenters.clone(),
        leader: profile.datacenters[0].clone(),
        networks,
        local: echo::measure(&envs[0], &envs[0], ECHO / 4).await?,
        latencies: vec![],
        positions: vec![],
        failovers: vec![],
        cuts: vec![],
        losses: vec![],
        etcd: vec![],
        against: None,
    })
}

async fn stop(cluster: Cluster, sites: Vec<Site>) {
    for site in &sites {
        site.client.close().await;
    }
    drop(sites);
    cluster.nodes.stop().await;
}
