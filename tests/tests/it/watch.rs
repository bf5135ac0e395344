//! Watchers receive every change once and in order, despite faults. A reference model of the log says which.

use anyhow::{Context, Result, ensure};
use beam_client::{Builder, ChangeSet, Client, ClientError, Position, Version, Watch};
use beam_disk::sim::Loss;
use beam_testbed::eventually;
use beam_tests::model::{Model, read_log};
use beam_tests::recover::recover;
use beam_tests::{SimCluster, all_finished, discover, seeds, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Env, Task};
use beam_wire::message::api::{ApiCommitted, ApiWatch, FactChange, WatchReply};
use beam_wire::quic::{CallOptions, Lane, Peer};
use beam_wire::{CallError, Code, Epoch, Fact, LogIndex, Role, Term, TermId, TransactionId};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

fn ms(ms: usize) -> Duration {
    Duration::from_millis(ms as u64)
}

fn fact(n: usize) -> [Term; 3] {
    let iri = |text: String| Term::Iri(text);
    [
        iri(format!("urn:s:{}", n % 7)),
        iri(format!("urn:p:{}", n % 2)),
        Term::string(format!("an object, number {}", n % 3)),
    ]
}

/// Inserts facts that may exist, and deletes facts that may not, in two graphs.
async fn write(env: Env, client: Client, stop: Arc<AtomicBool>) {
    while !stop.load(Relaxed) {
        if env.random_below(8) == 0 {
            let _ = write_bulk(&env, &client).await;
            continue;
        }
        let mut facts = Builder::new();
        for _ in 0..env.random_below(5) {
            let graph = (env.random_below(3) == 0).then(|| Term::Iri("urn:graph".to_owned()));
            let (fact, deletes) = (fact(env.random_below(42)), env.random_below(2) == 0);
            let written = if deletes { facts.delete(fact, graph) } else { facts.insert(fact, graph) };
            written.expect("they are facts");
        }
        // The log shows whether it committed.
        let _ = client.write(facts).await;
        env.sleep(ms(env.random_below(40))).await;
    }
}

/// The same in several entries, sometimes with a cleared graph.
async fn write_bulk(env: &Env, client: &Client) -> Result<()> {
    let mut bulk = client.bulk().await?;
    if env.random_below(3) == 0 {
        bulk.clear_graph(Some(&Term::Iri("urn:graph".to_owned())));
    }
    for _ in 0..env.random_below(4) {
        for _ in 0..env.random_below(4) {
            let graph = (env.random_below(2) == 0).then(|| Term::Iri("urn:graph".to_owned()));
            let fact = fact(env.random_below(42));
            if env.random_below(2) == 0 { bulk.delete(fact, graph).await? } else { bulk.insert(fact, graph).await? }
        }
        bulk.flush().await?;
    }
    bulk.commit().await?;
    Ok(())
}

/// What a watcher persists: its position, and the received changes.
#[derive(Default)]
struct Kept {
    after: Option<Version>,
    received: Vec<ChangeSet>,
}

/// Watches from the persisted position, and restarts at random.
async fn watch(env: Env, clients: Arc<Vec<Client>>, kept: Arc<Mutex<Kept>>, stop: Arc<AtomicBool>) -> Result<()> {
    while !stop.load(Relaxed) {
        let client = &clients[env.random_below(clients.len())];
        let after = kept.lock().unwrap().after.context("a start position")?;
        let mut watch = client.watch(after);
        let dies = env.now() + ms(500 + env.random_below(12_000));
        loop {
            // Cancels the call and repeats it: no change may be lost.
            let tick = ms(100 + env.random_below(300));
            match env.timeout(tick, watch.next()).await {
                Ok(Ok(changed)) => {
                    let mut kept = kept.lock().unwrap();
                    kept.after = Some(changed.version);
                    kept.received.push(changed);
                }
                Ok(Err(error)) if error.is_retryable() => {}
                Ok(Err(error)) => return Err(error.into()),
                Err(_) if env.now() < dies => {}
                Err(_) => break,
            }
        }
        drop(watch);
        // Time for changes to catch up with.
        env.sleep(ms(env.random_below(2500))).await;
    }
    Ok(())
}

fn story(seed: u64) -> Result<()> {
    SimWorld::run(seed, |world| async move {
        let mut cluster = SimCluster::start(world, 0.001, |topology| topology.verdicts.slots_log2 = 14).await?;
        let env = cluster.env();
        let clients = cluster.clients_everywhere(PATIENCE).await?;
        let clients: Arc<Vec<Client>> = Arc::new(clients.into_values().collect());
        let begun = clients[0].query_all("ASK {}", Position::Latest).await?.version;
        let stop = Arc::new(AtomicBool::new(false));
        let mut writers: Vec<Task> = Vec::new();
        for client in clients.iter() {
            let writing = write(env.clone(), client.within(ms(8000)), stop.clone());
            writers.push(env.tasks().serve("write", writing));
        }
        let (over, failed) = (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(Vec::new())));
        let mut watchers: Vec<(Task, Arc<Mutex<Kept>>)> = Vec::new();
        for _ in 0..2 {
            let kept = Arc::new(Mutex::new(Kept { after: Some(begun), received: Vec::new() }));
            let watching = watch(env.clone(), clients.clone(), kept.clone(), over.clone());
            let failed = failed.clone();
            let watching = async move {
                if let Err(error) = watching.await {
                    failed.lock().unwrap().push(error.to_string());
                }
            };
            watchers.push((env.tasks().serve("watch", watching), kept));
        }
        let end = env.now() + Duration::from_secs(20);
        while env.now() < end {
            cluster.inject_fault(Loss::Unsynced).await?;
        }
        stop.store(true, Relaxed);
        all_finished(&writers).await?;
        let datacenter = cluster.topology.datacenters[0].clone();
        let log = read_log(&env, &cluster.log(&datacenter)?, PATIENCE).await?;
        let mut model = Model::default();
        let mut expected: Vec<(LogIndex, BTreeSet<(bool, Fact)>)> = Vec::new();
        for (index, entry) in (1..).zip(&log) {
            let (gone, come) = model.advance(index, entry);
            let changes = gone.into_iter().map(|f| (false, f)).chain(come.into_iter().map(|f| (true, f))).collect();
            expected.push((LogIndex(index), changes));
        }
        expected.retain(|(index, changes)| *index > begun.index && !changes.is_empty());
        ensure!(expected.len() > 50, "only {} versions changed facts", expected.len());
        let last = expected.last().map(|(index, _)| *index);
        let slowest = async || Ok(watchers.iter().map(|(_, kept)| kept.lock().unwrap().after.map(|v| v.index)).min());
        let arrived = eventually(format!("all watchers are at {last:?}")).within(PATIENCE);
        let arrived = arrived.sees(slowest, |slowest| slowest.flatten() >= last).await;
        over.store(true, Relaxed);
        let failed = std::mem::take(&mut *failed.lock().unwrap());
        ensure!(failed.is_empty(), "{failed:?}");
        arrived?;
        for (_, kept) in &watchers {
            let received = &kept.lock().unwrap().received;
            let received: Vec<_> = received.iter().map(|changed| (changed.version.index, of(&changed.facts))).collect();
            for (received, expected) in received.iter().zip(&expected) {
                ensure!(received == expected, "received {received:?}\nexpected {expected:?}");
            }
            ensure!(
                received.len() == expected.len(),
                "{} versions received, expected {}",
                received.len(),
                expected.len()
            );
        }
        println!("{} of {} entries changed facts", expected.len(), log.len());
        watch_from_the_future(&clients[0], begun).await
    })
}

/// A watch from a version that does not exist yet is refused.
async fn watch_from_the_future(client: &Client, begun: Version) -> Result<()> {
    let ahead = Version { index: LogIndex(begun.index.0 + 1_000_000), ..begun };
    match client.watch(ahead).next().await {
        Err(ClientError::Refused { error, .. }) => ensure!(error.code == Code::Ahead, "{error}"),
        other => anyhow::bail!("a watch from the future returned {other:?}"),
    }
    Ok(())
}

fn of(changes: &[FactChange]) -> BTreeSet<(bool, Fact)> {
    let id = TermId::of;
    let fact = |change: &FactChange| {
        let [subject, predicate, object] = change.fact.each_ref().map(id);
        Fact { subject, predicate, object, graph: change.graph.as_ref().map_or(TermId::DEFAULT_GRAPH, id) }
    };
    changes.iter().map(|change| (change.inserted, fact(change))).collect()
}

#[test]
fn watchers_receive_every_change_once_despite_faults() {
    for seed in seeds(700..701) {
        with_large_stack(move || story(seed));
    }
}

/// Inserts one fact with this name.
async fn note(client: &Client, name: &str) -> Result<Version> {
    let mut facts = Builder::new();
    facts.insert([Term::Iri(format!("urn:{name}")), Term::Iri("urn:is".into()), Term::string(name)], None)?;
    Ok(client.write(facts).await?)
}

/// The next change that a watcher receives: the name and the epoch.
async fn next_change(watch: &mut Watch) -> Result<(String, Epoch), ClientError> {
    loop {
        match watch.next().await {
            Ok(changed) => {
                let names = changed.facts.iter().map(|change| format!("{:?}", change.fact[0])).collect::<Vec<_>>();
                return Ok((names.join(" "), changed.version.epoch));
            }
            Err(error) if error.is_retryable() => {}
            Err(error) => return Err(error),
        }
    }
}

fn named(name: &str) -> String {
    format!("{:?}", Term::Iri(format!("urn:{name}")))
}

/// Two of three datacenters are lost permanently, with entries that the third does not have. Watchers from before receive all retained
/// and new changes once. One that has received a lost change gets an error.
#[test]
fn watches_continue_after_a_recovery_unless_they_saw_lost_changes() {
    with_large_stack(|| SimWorld::run(17, recovered));
}

async fn recovered(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start(world.clone(), 0.0, |topology| topology.verdicts.slots_log2 = 14).await?;
    let env = cluster.env();
    let datacenters = cluster.topology.datacenters.clone();
    let (home, clients) = (&datacenters[0], cluster.clients_everywhere(PATIENCE).await?);
    let (near, far) = (&clients[home], &clients[&datacenters[1]]);
    let begun = near.query_all("ASK {}", Position::Latest).await?.version;
    // One watcher stops after the first change and keeps its position; the others continue.
    let (mut all, mut stopped_early, mut ahead) = (near.watch(begun), near.watch(begun), far.watch(begun));
    for kept in ["kept-1", "kept-2"] {
        note(near, kept).await?;
        for watch in [&mut all, &mut ahead] {
            ensure!(next_change(watch).await? == (named(kept), Epoch(1)));
        }
    }
    ensure!(next_change(&mut stopped_early).await? == (named("kept-1"), Epoch(1)));
    let stopped = stopped_early.reached();
    drop(stopped_early);
    env.sleep(Duration::from_secs(2)).await;

    cluster.cut_off(home);
    note(&far.within(PATIENCE), "lost").await?;
    ensure!(next_change(&mut ahead).await? == (named("lost"), Epoch(1)));
    for datacenter in &datacenters[1..] {
        cluster.lose_datacenter(datacenter, Loss::Unsynced).await;
    }
    env.sleep(Duration::from_secs(15)).await;
    world.net().heal();
    let epoch = recover(&mut cluster, home, PATIENCE).await?;
    // Reuses the indexes of lost entries: a watcher that confused the epochs would receive these instead.
    for new in ["new-1", "new-2", "new-3", "new-4", "new-5"] {
        note(&near.within(PATIENCE), new).await?;
    }

    let mut resumed = near.watch(stopped);
    ensure!(next_change(&mut resumed).await?.0 == named("kept-2"));
    for new in ["new-1", "new-2", "new-3", "new-4", "new-5"] {
        for watch in [&mut all, &mut resumed] {
            let found = next_change(watch).await?;
            ensure!(found == (named(new), epoch), "{found:?}, expected {new}");
        }
    }
    match next_change(&mut ahead).await {
        Err(error @ ClientError::EpochChanged { .. }) => {
            ensure!(error.to_string().contains("is lost: the database was recovered"))
        }
        other => anyhow::bail!("the watcher of a lost change received {other:?}"),
    }
    // It reads the current state, and continues from there.
    let current = far.query_all("ASK {}", Position::Latest).await?.version;
    let mut current = far.watch(current);
    note(near, "newest").await?;
    ensure!(next_change(&mut current).await? == (named("newest"), epoch));
    Ok(())
}

/// A direct connection to one api node.
async fn api_node(cluster: &mut SimCluster) -> Result<Peer> {
    let here = cluster.topology.datacenters[0].clone();
    let (peers, directory, _) = cluster.nodes(&here)?;
    let target = discover(&directory, Role::Api, |node| node.datacenter == here).await?;
    Ok(peers.peer(&target, Lane::Calls).await?)
}

/// The next change depends on views that are cut off from the log. The api node sends heartbeats meanwhile: without them, a watcher would
/// assume that the node is dead and start over elsewhere, again and again.
#[test]
fn a_waiting_watch_gets_a_heartbeat_every_second() {
    with_large_stack(|| {
        SimWorld::run(18, |world| async move {
            let mut cluster = SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 14).await?;
            let (env, clients) = (cluster.env(), cluster.clients(PATIENCE).await?);
            let client = clients.values().next().context("a client")?;
            let after = note(client, "before").await?;
            let peer = api_node(&mut cluster).await?;
            let mut watching = peer.call(&ApiWatch { after }, CallOptions::default()).await?;
            watching.next().await?.context("a first message")?;

            let addresses = |role| cluster.topology.nodes_with(role).map(|node| node.address).collect::<Vec<_>>();
            cluster.world.net().part(&addresses(Role::Log), &addresses(Role::View));
            let written = note(client, "behind").await?;
            let (silent_from, until) = (env.now(), env.now() + Duration::from_secs(12));
            let (mut heard_at, mut longest) = (silent_from, Duration::ZERO);
            while env.now() < until {
                match env.timeout_at(until, watching.next()).await {
                    Ok(reply) => match reply?.context("a further message")? {
                        WatchReply::Reached(reached) => ensure!(reached < written, "{reached} was skipped"),
                        changes => anyhow::bail!("changes that no view can have applied: {changes:?}"),
                    },
                    Err(_) => break,
                }
                longest = longest.max(env.now() - heard_at);
                heard_at = env.now();
            }
            ensure!(longest < ms(1200) && until - heard_at < ms(1200), "no message for {longest:?}");

            cluster.world.net().heal();
            loop {
                match env.timeout(PATIENCE, watching.next()).await??.context("a further message")? {
                    WatchReply::Reached(_) => {}
                    WatchReply::Changes { version, changes, .. } => {
                        ensure!(version == written && changes.len() == 1, "{version}: {changes:?}");
                        return Ok(());
                    }
                }
            }
        })
    });
}

/// Limits of an api node: watches, and lookups of transaction ids in the log.
const WATCHERS: usize = 256;
const LOOKING_BACK: usize = 16;

#[test]
fn an_api_node_limits_watches_and_id_lookups() {
    with_large_stack(|| {
        SimWorld::run(19, |world| async move {
            let mut cluster = SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 14).await?;
            let (env, clients) = (cluster.env(), cluster.clients(PATIENCE).await?);
            let client = clients.values().next().context("a client")?;
            let after = note(client, "before").await?;
            let peer = api_node(&mut cluster).await?;
            let watch = || async {
                let mut watching = peer.call(&ApiWatch { after }, CallOptions::default()).await?;
                watching.next().await?;
                Ok::<_, CallError>(watching)
            };
            let mut watchers = Vec::new();
            for _ in 0..WATCHERS {
                watchers.push(watch().await?);
            }
            let refused = watch().await.err().context("an error beyond the limit")?;
            ensure!(refused.code == Code::Overloaded && refused.is_retryable(), "{refused}");
            watchers.pop();
            env.sleep(ms(100)).await;
            watchers.push(watch().await.context("a watch after another has ended")?);

            // Without a connection to the log, lookups keep running.
            let addresses = |role| cluster.topology.nodes_with(role).map(|node| node.address).collect::<Vec<_>>();
            cluster.world.net().part(&addresses(Role::Log), &addresses(Role::Api));
            let id = TransactionId::new(after.index, 7);
            let look = || async { (peer.ask(&ApiCommitted { id }, env.now() + PATIENCE).await, env.now()) };
            let asked = env.now();
            let looked = futures::future::join_all((0..=LOOKING_BACK).map(|_| look())).await;
            let at_once = looked.into_iter().filter(|(_, at)| *at < asked + ms(100)).map(|(answer, _)| answer);
            let refused: Vec<Option<Code>> = at_once.map(|answer| answer.err().map(|error| error.code)).collect();
            ensure!(refused == [Some(Code::Overloaded)], "{refused:?}");
            Ok(())
        })
    });
}
