//! How long clients wait after a cut that leaves a majority connected. The leader is in va.
//!
//! In each datacenter, one caller of each kind makes one call after the other. Its interruption is
//! the longest time between two of its successes. `BEAM_SEEDS=0..20 cargo test -p beam-tests cuts::
//! -- --nocapture` prints the median and the worst of 20.

use End::*;
use Fault::*;
use anyhow::{Result, ensure};
use beam_client::{Client, Position};
use beam_disk::sim::Loss;
use beam_remote::log::RemoteLog;
use beam_tests::layouts::{one_replica, unpartitioned};
use beam_tests::{PATIENCE, SimCluster, ms, name, seconds, seeds, simulate};
use beam_wire::env::Task;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::{Apply, Change, Entry};
use beam_wire::{LogIndex, Name};
use futures::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// The time before a fault, in which each caller succeeds once.
const CALM: Duration = ms(350);
/// The duration of most faults: long enough to see calls resume.
const SHORT: Duration = ms(1_100);
/// A fault of this duration outlasts the connections that it cuts, which time out after 4 s.
const LONG: Duration = ms(4_600);
/// The aim for the worst interruption.
const WORST: Duration = ms(1_500);
/// With fewer seeds than this, the median may exceed its aim by a quarter.
const SEEDS_MIN: usize = 5;

/// One end of a cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    Datacenter(&'static str),
    OtherDatacenters,
    LogNode(&'static str),
    OtherLogNodes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    /// Packets from the first end to the second are dropped.
    OneWay(End, End),
    BothWays(End, End),
    Killed(&'static str),
    Paused(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Call {
    /// `INSERT DATA`, as the gateway sends it.
    Write,
    Latest,
    /// An update that reads, appends, and gets its verdict from a view.
    Conditional,
}

impl Call {
    /// The bound for the median. Two kinds of calls may need the log twice, and a detour makes that
    /// 206 ms each time: a conditional update, and a write beside a killed leader. That write is
    /// hedged, and its client then asks which copy took effect.
    fn median_max(self, fault: Fault, from: &Name) -> Duration {
        let is_hedged = self == Call::Write && fault == Killed("va") && from.as_str() == "va";
        ms(if self == Call::Conditional || is_hedged { 800 } else { 600 })
    }

    async fn make(self, client: &Client, datacenter: &Name, number: u64) -> Result<()> {
        match self {
            Call::Write => {
                client
                    .update(&format!("INSERT DATA {{ <urn:w:{datacenter}> <urn:p> {number} }}"))
                    .await?;
            }
            Call::Latest => {
                drop(client.query_all("SELECT ?o { <urn:s> <urn:p> ?o }", Position::Latest).await?)
            }
            Call::Conditional => {
                let update = format!(
                    "INSERT {{ <urn:c:{datacenter}> <urn:q> {number} }} WHERE {{ <urn:s> <urn:p> \
                     1 }}"
                );
                client.update(&update).await?;
            }
        }
        Ok(())
    }
}

/// When each call of one caller has succeeded.
type Successes = Arc<Mutex<Vec<Instant>>>;

fn call_without_end(client: Client, datacenter: Name, call: Call) -> (Successes, Task) {
    let successes = Successes::default();
    let (env, noted) = (client.env().clone(), successes.clone());
    let task = env.clone().tasks().serve("caller", async move {
        loop {
            // A failed call shows as an interruption.
            if call.make(&client, &datacenter, env.random_u64() >> 32).await.is_ok() {
                noted.lock().unwrap().push(env.now());
            }
            env.sleep(ms(env.random_below(20) as u64)).await;
        }
    });
    (successes, task)
}

/// The longest time without a success, from the last one before `from`.
fn interruption(successes: &[Instant], from: Instant, until: Instant) -> Duration {
    let last =
        successes.iter().rposition(|at| *at <= from).expect("a call succeeds before the fault");
    let ends: Vec<Instant> = successes[last..].iter().copied().chain([until]).collect();
    ends.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap()
}

fn log_address(cluster: &SimCluster, datacenter: &str) -> SocketAddr {
    cluster.address(format!("log-{datacenter}"))
}

fn addresses(cluster: &SimCluster, end: End) -> Vec<SocketAddr> {
    let all = ["va", "or", "ie"];
    match end {
        Datacenter(datacenter) => cluster.addresses(datacenter),
        OtherDatacenters => {
            all.iter().flat_map(|datacenter| cluster.addresses(datacenter)).collect()
        }
        LogNode(datacenter) => vec![log_address(cluster, datacenter)],
        OtherLogNodes => all.iter().map(|datacenter| log_address(cluster, datacenter)).collect(),
    }
}

fn cut(cluster: &SimCluster, from: End, to: End) {
    let (mut senders, mut receivers) = (addresses(cluster, from), addresses(cluster, to));
    match from {
        OtherDatacenters | OtherLogNodes => senders.retain(|address| !receivers.contains(address)),
        Datacenter(_) | LogNode(_) => receivers.retain(|address| !senders.contains(address)),
    }
    for sender in senders {
        receivers.iter().for_each(|receiver| cluster.world.net().cut(sender, *receiver));
    }
}

impl Fault {
    /// The three ways to cut between two ends.
    fn between(a: End, b: End) -> [Fault; 3] {
        [BothWays(a, b), OneWay(a, b), OneWay(b, a)]
    }

    fn cuts_off(self, datacenter: &Name) -> bool {
        match self {
            OneWay(Datacenter(lost), OtherDatacenters)
            | OneWay(OtherDatacenters, Datacenter(lost))
            | BothWays(Datacenter(lost), OtherDatacenters) => lost == datacenter.as_str(),
            _ => false,
        }
    }

    async fn begin(self, cluster: &mut SimCluster, lasts: Duration) {
        match self {
            OneWay(from, to) => cut(cluster, from, to),
            BothWays(a, b) => {
                cut(cluster, a, b);
                cut(cluster, b, a);
            }
            Killed(datacenter) => {
                cluster.kill_node(format!("log-{datacenter}"), Loss::Unsynced).await
            }
            Paused(datacenter) => {
                cluster.world.net().stall(log_address(cluster, datacenter), lasts)
            }
        }
    }

    async fn repair(self, cluster: &mut SimCluster) -> Result<()> {
        cluster.heal();
        match self {
            Killed(datacenter) => cluster.return_datacenter(datacenter).await,
            _ => Ok(()),
        }
    }
}

/// Two views in each datacenter: replicas of one partition, or with odd seeds one view for each of
/// two.
async fn start(world: SimWorld, loss: f64) -> Result<SimCluster> {
    let is_whole = world.seed().is_multiple_of(2);
    SimCluster::start_lossy(world, loss, |topology| {
        one_replica(topology);
        if is_whole {
            unpartitioned(topology);
        }
    })
    .await
}

/// Transfers leadership to va, unless it is there.
async fn lead_from_va(cluster: &SimCluster, operator: &RemoteLog) -> Result<()> {
    let (change, deadline) =
        (Change::Lead { node: name("log-va") }, cluster.env().now() + PATIENCE);
    while operator.info(&name("log-or"), deadline).await?.leader != Some(name("log-va")) {
        let seen = operator.change(&change, None, deadline).await?.plan.at;
        operator.change(&change, Some(Apply { seen, force: false }), deadline).await?;
        cluster.sleep(ms(200)).await;
    }
    Ok(())
}

type Interruptions = BTreeMap<(Fault, Call, Name), Vec<Duration>>;

async fn measure(
    world: SimWorld,
    faults: &[Fault],
    lasts: Duration,
    found: &mut Interruptions,
) -> Result<()> {
    let mut cluster = start(world, 0.0).await?;
    let env = cluster.env();
    let clients = cluster.clients_everywhere().await?;
    let operator = cluster.log("va")?;
    clients[&name("va")].update("INSERT DATA { <urn:s> <urn:p> 1 }").await?;
    operator.tail(true, env.now() + PATIENCE).await?;
    for (number, fault) in faults.iter().enumerate() {
        if number > 0 {
            // Nodes connect again, and streams return to their datacenters.
            env.sleep(lasts + seconds(2)).await;
        }
        lead_from_va(&cluster, &operator).await?;
        env.sleep(seconds(1)).await;
        // A client that has been idle needs a version for the id of its first write.
        try_join_all(clients.values().map(Client::new_id)).await?;
        let mut callers = Vec::new();
        for (datacenter, client) in &clients {
            for call in [Call::Write, Call::Latest, Call::Conditional] {
                callers.push((
                    datacenter,
                    call,
                    call_without_end(client.clone(), datacenter.clone(), call),
                ));
            }
        }
        env.sleep(CALM + ms(env.random_below(100) as u64)).await;
        let from = env.now();
        fault.begin(&mut cluster, lasts).await;
        env.sleep_until(from + lasts).await;
        for (datacenter, call, (successes, _)) in
            callers.into_iter().filter(|caller| !fault.cuts_off(caller.0))
        {
            let interruption = interruption(&successes.lock().unwrap(), from, env.now());
            found.entry((*fault, call, datacenter.clone())).or_default().push(interruption);
        }
        fault.repair(&mut cluster).await?;
    }
    Ok(())
}

/// Injects the faults one after the other, once for each seed.
fn calls_resume_quickly(seed: u64, lasts: Duration, faults: Vec<Fault>) {
    let mut found = Interruptions::new();
    for seed in seeds(seed..seed + 1) {
        simulate(seed, async |world| measure(world, &faults, lasts, &mut found).await);
    }
    let mut slow = Vec::new();
    for ((fault, call, datacenter), mut times) in found {
        times.sort_unstable();
        let (median, worst) = (times[times.len() / 2], times[times.len() - 1]);
        let line = format!(
            "{fault:?}: {call:?} from {datacenter}: median {median:.0?}, worst {worst:.0?}"
        );
        println!("{line}");
        let bound = call.median_max(fault, &datacenter);
        let median_max = if times.len() < SEEDS_MIN { bound * 5 / 4 } else { bound };
        if median > median_max || worst > WORST {
            slow.push(line);
        }
    }
    assert!(slow.is_empty(), "too slow:\n{}", slow.join("\n"));
}

#[test]
fn a_link_to_the_leaders_datacenter_is_cut() {
    let links = ["or", "ie"].map(|other| Fault::between(Datacenter("va"), Datacenter(other)));
    calls_resume_quickly(600, SHORT, links.concat());
}

#[test]
fn the_link_between_the_followers_is_cut() {
    calls_resume_quickly(601, SHORT, Fault::between(Datacenter("or"), Datacenter("ie")).into());
}

#[test]
fn a_log_node_is_cut_from_the_others() {
    calls_resume_quickly(
        602,
        SHORT,
        ["va", "or"].map(|lost| Fault::between(LogNode(lost), OtherLogNodes)).concat(),
    );
}

#[test]
fn a_datacenter_is_cut_off() {
    calls_resume_quickly(
        603,
        SHORT,
        ["va", "or"].map(|lost| Fault::between(Datacenter(lost), OtherDatacenters)).concat(),
    );
}

#[test]
fn a_log_node_is_killed_or_paused() {
    calls_resume_quickly(604, SHORT, vec![Killed("va"), Paused("va"), Killed("ie"), Paused("or")]);
}

#[test]
fn calls_go_on_when_the_connections_across_a_cut_time_out() {
    calls_resume_quickly(605, LONG, vec![OneWay(Datacenter("or"), Datacenter("va"))]);
}

/// As if one process had all roles: the client must change to an api node that it has never used.
#[test]
fn the_leader_is_killed_together_with_the_api_node() {
    simulate(608, all_roles_are_killed);
}

async fn all_roles_are_killed(world: SimWorld) -> Result<()> {
    let mut cluster = start(world, 0.0).await?;
    let (env, home) = (cluster.env(), name("va"));
    let client = cluster.clients_everywhere().await?[&home].clone();
    let operator = cluster.log(&home)?;
    operator.tail(true, env.now() + PATIENCE).await?;
    lead_from_va(&cluster, &operator).await?;
    let (successes, _task) = call_without_end(client, home.clone(), Call::Write);
    env.sleep(seconds(2)).await;
    let from = env.now();
    cluster.lose_datacenter(&home, Loss::Unsynced).await;
    env.sleep(WORST).await;
    let interruption = interruption(&successes.lock().unwrap(), from, env.now());
    ensure!(interruption < WORST, "{interruption:?}");
    Ok(())
}

/// Packet loss and short pauses are no reason to change the log node or the leader.
#[test]
fn a_healthy_cluster_appends_nothing_twice_and_keeps_its_leader() {
    for seed in seeds(606..607) {
        simulate(seed, stays_calm);
    }
}

async fn stays_calm(world: SimWorld) -> Result<()> {
    let mut cluster = start(world, 0.02).await?;
    let env = cluster.env();
    // These clients know one api node each, so they send nothing twice themselves.
    let clients = cluster.clients().await?;
    let operator = cluster.log("va")?;
    operator.tail(true, env.now() + PATIENCE).await?;
    lead_from_va(&cluster, &operator).await?;
    env.sleep(seconds(3)).await;
    let before = operator.info(&name("log-va"), env.now() + PATIENCE).await?;
    let write =
        |(datacenter, client): (Name, Client)| call_without_end(client, datacenter, Call::Write);
    let callers: Vec<_> = clients.into_iter().map(write).collect();
    for follower in ["or", "ie"].repeat(3) {
        env.sleep(seconds(1)).await;
        cluster.world.net().stall(log_address(&cluster, follower), ms(140));
    }
    drop(callers);
    let after = operator.info(&name("log-va"), env.now() + PATIENCE).await?;
    ensure!(after.term == before.term, "{} elections", after.term - before.term);

    let mut reader =
        operator.read(None, before.committed.map_or(LogIndex(0), LogIndex::next), false);
    let mut bodies = BTreeSet::new();
    while let Some(frame) = reader.next().await? {
        for entry in frame.entries {
            let Entry::Data { body, origin } = entry else { continue };
            ensure!(bodies.insert(body), "{} has appended a write a second time", origin.node);
        }
    }
    ensure!(bodies.len() > 120, "only {} writes", bodies.len());
    Ok(())
}
