//! Overload. If views cannot keep up with the write load, writers are slowed down, so that `Latest`
//! reads wait a few seconds at most and no transaction id expires. An api node refuses requests
//! beyond its limits at once, with a retry delay, and retries succeed.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, ClientError, LOADS_IN_FLIGHT, Position};
use beam_tests::layouts::logs_and_va;
use beam_tests::{
    ClientExt, PATIENCE, SimCluster, eventually, inserting, iri, ms, seconds, simulate,
};
use beam_wire::command::Command;
use beam_wire::env::Env;
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::error::Retry;
use beam_wire::message::api::{ApiLoad, ApiLoadReply, ApiTransact};
use beam_wire::message::request::{ApiEvaluate, QueryBody};
use beam_wire::quic::{CallOptions, Peer};
use beam_wire::{CallError, ClientRole, Code, Role, Term, TransactionId, Version};
use futures::future::join_all;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The window in which transaction ids are remembered, in entries. Small, so that a slow writer
/// would exceed it.
const WINDOW: u64 = 2000;
/// Writers with one transaction in flight each.
const WRITERS: u64 = 24;
/// Bytes of incompressible text in each transaction.
const LETTERS: usize = 12_000;
/// Duration of the load.
const LOAD: Duration = seconds(25);
/// Limit for a `Latest` read: the lag at which writes are refused, plus entries in flight and the
/// round trip to the log.
const LATEST_MAX: Duration = seconds(8);

#[derive(Default)]
struct Load {
    stop: AtomicBool,
    written: AtomicU64,
    failed: Mutex<Option<String>>,
}

#[test]
#[ignore = ".ci/long large"]
fn a_sustained_write_load_starves_no_reader_and_expires_no_transaction_id() {
    simulate(21, load_without_end);
}

async fn load_without_end(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start_with(world, |topology| {
        topology.verdicts.window = WINDOW;
    })
    .await?;
    let env = cluster.env();
    let clients = cluster.clients().await?;
    let here = cluster.topology.datacenters[0].clone();
    let reader = clients[&here].clone();
    let writer = cluster.client_in(&here, ClientRole::Writer).await?.within(PATIENCE);
    slow_views_down(&cluster);

    let load = Arc::new(Load::default());
    let writers: Vec<_> = (0..WRITERS)
        .map(|number| {
            env.tasks()
                .serve("load.write", write(env.clone(), writer.clone(), load.clone(), number))
        })
        .collect();
    let (mut reads, mut longest) = (0, Duration::ZERO);
    let until = env.now() + LOAD;
    while env.now() < until {
        let asked = env.now();
        reader
            .query_all("ASK { <urn:load> ?p ?o }", Position::Latest)
            .await
            .context("a read of Latest")?;
        longest = longest.max(env.now() - asked);
        reads += 1;
    }
    load.stop.store(true, Relaxed);
    let running = async || Ok(writers.iter().filter(|writer| !writer.is_finished()).count());
    let patience = (until + PATIENCE).saturating_duration_since(env.now());
    eventually("no writer runs")
        .within(patience)
        .every_ms(50)
        .sees(running, |count| *count == 0)
        .await?;
    let failed = load.failed.lock().expect("not poisoned").take();
    ensure!(failed.is_none(), "{}", failed.unwrap_or_default());
    let written = load.written.load(Relaxed);
    println!("{written} written; {reads} reads, the longest took {longest:?}");
    ensure!(longest <= LATEST_MAX, "a read of Latest took {longest:?}");
    ensure!(longest > seconds(2), "the views kept up: the load was too small");
    ensure!(written > WRITERS, "nothing was written");

    let count = reader.count("<urn:load> <urn:p> ?o").await?;
    ensure!(count as u64 == written, "{count} facts exist, {written} were acknowledged");
    Ok(())
}

/// Makes all links from log nodes to views slower than the writes, so that no replica is current.
fn slow_views_down(cluster: &SimCluster) {
    let slow = Link { loss: 0.15, ..Link::of(ms(8)) };
    for log in cluster.topology.nodes_with(Role::Log) {
        for view in cluster.topology.nodes_with(Role::View) {
            cluster.world.net().set_link(log.bind(), view.bind(), slow);
        }
    }
}

#[test]
#[ignore = ".ci/long large"]
fn a_load_that_waits_for_the_views_sends_each_batch_once() {
    simulate(22, load_with_slow_views);
}

async fn load_with_slow_views(world: SimWorld) -> Result<()> {
    const BATCHES: u64 = 600;
    let mut cluster = SimCluster::start(world).await?;
    let (env, clients) = (cluster.env(), cluster.clients().await?);
    let client = &clients[&cluster.topology.datacenters[0]];
    let before = client.update("INSERT DATA { <urn:load> <urn:p> 0 }").await?.version;
    slow_views_down(&cluster);

    let batch = |_| {
        let letters =
            String::from_iter((0..LETTERS / 16).map(|_| format!("{:016x}", env.random_u64())));
        Ok::<_, ClientError>(inserting([iri("urn:load"), iri("urn:p"), Term::string(letters)]))
    };
    let (mut last, mut longest) = (env.now(), Duration::ZERO);
    let note_pause =
        |_: &_| longest = longest.max(env.now() - std::mem::replace(&mut last, env.now()));
    let loaded = client
        .load(futures::stream::iter((0..BATCHES).map(batch)), LOADS_IN_FLIGHT, note_pause)
        .await?;

    ensure!(longest > ms(300), "the views kept up: the longest pause was {longest:?}");
    let after = client.latest().await?;
    assert_eq!((loaded.transactions, after.index.0 - before.index.0), (BATCHES, BATCHES));
    Ok(())
}

/// Writes one fact at a time. The client retries each with the same id until it is acknowledged.
async fn write(env: Env, client: Client, load: Arc<Load>, writer: u64) {
    for number in 0.. {
        if load.stop.load(Relaxed) {
            return;
        }
        let letters: String =
            (0..LETTERS / 16).map(|_| format!("{:016x}", env.random_u64())).collect();
        let update =
            format!("INSERT DATA {{ <urn:load> <urn:p> \"{writer} {number} {letters}\" }}");
        // The client retries refused calls until its timeout.
        if let Err(error) = client.update(&update).await {
            *load.failed.lock().expect("not poisoned") = Some(format!("writer {writer}: {error}"));
            return;
        }
        load.written.fetch_add(1, Relaxed);
    }
}

/// Limits of the api node: concurrent transactions, running queries, queued queries.
const WRITES: usize = 4;
const RUNNING: usize = 2;
const WAITING: usize = 3;
/// Simultaneous requests.
const AT_ONCE: usize = 32;
/// A refusal must be faster than any acknowledged write: the nearest quorum is 60 ms away.
const REFUSED_WITHIN: Duration = ms(20);
/// The shortest retry delay that may be suggested.
const HINT_MIN_MS: u32 = 100;

/// A direct connection to one api node.
struct ApiNode {
    env: Env,
    cluster: SimCluster,
    client: Client,
    peer: Peer,
    version: Version,
}

/// Outcomes of simultaneous requests.
#[derive(Default)]
struct Outcomes {
    accepted: usize,
    refused: usize,
}

impl ApiNode {
    async fn open(world: SimWorld) -> Result<ApiNode> {
        let mut cluster = SimCluster::start_with(world, |topology| {
            logs_and_va(topology);
            topology.query.writes = Some(WRITES as u32);
            topology.query.running = Some(RUNNING as u32);
            topology.query.waiting = Some(WAITING as u32);
        })
        .await?;
        let env = cluster.env();
        let client = cluster.writer().await?;
        let version = client.update("INSERT DATA { <urn:api> <urn:p> 0 }").await?.version;
        let peer = cluster.operator().await?.peer("api-va").await?;
        // Establishes the connection.
        peer.ask(&ApiLoad, env.now() + PATIENCE).await?;
        Ok(ApiNode { env, cluster, client, peer, version })
    }

    async fn load(&self) -> Result<ApiLoadReply> {
        Ok(self.peer.ask(&ApiLoad, self.env.now() + PATIENCE).await?)
    }

    /// Sends one blind write, once.
    async fn write(&self, object: Term, timeout: Duration) -> Result<(), CallError> {
        let facts = inserting([iri("urn:api"), iri("urn:p"), object]);
        let Version { epoch, index } = self.version;
        let id = TransactionId::new(index, self.env.random_u128());
        let command = Command::Transact(facts.build(epoch, id, index, Vec::new())).encode();
        let request = ApiTransact { command, wait: false };
        self.peer.ask(&request, self.env.now() + timeout).await.map(drop)
    }

    /// One query.
    async fn ask(&self, position: Position) -> Result<(), CallError> {
        let sparql = "SELECT ?o { <urn:api> <urn:p> ?o }".to_owned();
        let request =
            ApiEvaluate { body: QueryBody::Sparql(sparql), position, options: Default::default() };
        let deadline = Some(self.env.now() + PATIENCE);
        let mut call = self.peer.call(&request, CallOptions { deadline }).await?;
        while call.next().await?.is_some() {}
        Ok(())
    }

    /// Sends simultaneous requests. Refusals must be immediate and suggest a retry delay.
    async fn send_all<F: Future<Output = Result<(), CallError>>>(
        &self,
        one: impl Fn(usize) -> F,
    ) -> Result<Outcomes> {
        let before = self.load().await?.refused;
        let came = self.env.now();
        let all = join_all((0..AT_ONCE).map(|number| {
            let call = one(number);
            async move { (call.await, self.env.now() - came) }
        }));
        let mut outcomes = Outcomes::default();
        for (outcome, took) in all.await {
            match outcome {
                Ok(()) => outcomes.accepted += 1,
                Err(error) => {
                    ensure!(error.code == Code::Overloaded, "{error}");
                    let Retry::Later { after_ms } = error.retry else {
                        anyhow::bail!("no retry delay: {:?}", error.retry)
                    };
                    ensure!(after_ms >= HINT_MIN_MS, "retry after {after_ms} ms: {error}");
                    ensure!(took <= REFUSED_WITHIN, "refused after {took:?}: {error}");
                    outcomes.refused += 1;
                }
            }
        }
        let counted = self.load().await?.refused - before;
        ensure!(
            counted == outcomes.refused as u64,
            "{} refusals, but the node counted {counted}",
            outcomes.refused
        );
        Ok(outcomes)
    }
}

#[test]
fn an_api_node_limits_concurrent_transactions() {
    simulate(22, too_many_transactions);
}

async fn too_many_transactions(world: SimWorld) -> Result<()> {
    let api = &ApiNode::open(world).await?;
    let outcomes =
        api.send_all(|number| api.write(Term::string(number.to_string()), PATIENCE)).await?;
    ensure!(
        outcomes.accepted == WRITES,
        "{} of {AT_ONCE} transactions were accepted",
        outcomes.accepted
    );

    // Clients retry after the suggested delay, and all succeed.
    let many = (0..AT_ONCE).map(|number| {
        api.client.insert([iri("urn:program"), iri("urn:p"), Term::string(number.to_string())])
    });
    let refused = api.load().await?.refused;
    for written in join_all(many).await {
        written?;
    }
    ensure!(api.load().await?.refused > refused, "no request was refused: the load was too small");
    let here = api.client.count("<urn:api> <urn:p> ?o").await?;
    ensure!(here == 1 + WRITES, "{here} facts exist, {WRITES} were acknowledged");
    let here = api.client.count("<urn:program> <urn:p> ?o").await?;
    ensure!(here == AT_ONCE, "{here} of {AT_ONCE} facts exist");
    Ok(())
}

#[test]
fn an_api_node_limits_running_and_queued_queries() {
    simulate(23, too_many_queries);
}

async fn too_many_queries(world: SimWorld) -> Result<()> {
    let api = &ApiNode::open(world).await?;
    // `Recent` needs no round trip to the log, during which a query would not count as running.
    let outcomes = api.send_all(|_| api.ask(Position::Recent)).await?;
    ensure!(
        outcomes.accepted == RUNNING + WAITING,
        "{} of {AT_ONCE} queries were accepted",
        outcomes.accepted
    );

    let refused = api.load().await?.refused;
    let many =
        (0..AT_ONCE).map(|_| api.client.query_all("ASK { <urn:api> <urn:p> 0 }", Position::Latest));
    for answered in join_all(many).await {
        answered?;
    }
    ensure!(api.load().await?.refused > refused, "no request was refused: the load was too small");
    Ok(())
}

/// Views are cut off from the log. `Latest` queries wait for them, and must not block `Recent`
/// ones.
#[test]
fn queries_that_wait_for_lagging_views_do_not_block_others() {
    simulate(24, views_behind);
}

async fn views_behind(world: SimWorld) -> Result<()> {
    let api = &ApiNode::open(world).await?;
    api.cluster.part_roles(Role::Log, Role::View);
    api.client.update("INSERT DATA { <urn:api> <urn:p> 1 }").await?;
    let latest = join_all((0..AT_ONCE).map(|_| async {
        api.ask(Position::Latest).await?;
        Ok::<_, CallError>(api.env.now())
    }));
    let recent = async {
        api.env.sleep(seconds(1)).await;
        for _ in 0..20 {
            let asked = api.env.now();
            api.ask(Position::Recent).await.context("a Recent read")?;
            let took = api.env.now() - asked;
            ensure!(took < ms(100), "a Recent read took {took:?}");
            api.env.sleep(ms(50)).await;
        }
        api.cluster.heal();
        anyhow::Ok(api.env.now())
    };
    let (latest, healed) = futures::join!(latest, recent);
    let healed = healed?;
    let mut waited = 0;
    for answered in latest {
        match answered {
            Ok(at) => waited += usize::from(at > healed),
            // Once the views are current, all waiting queries run at the same time.
            Err(error) => ensure!(error.code == Code::Overloaded, "{error}"),
        }
    }
    ensure!(waited > 0, "no query waited for the views");
    Ok(())
}

/// The SDK repeats a refused write, so only a direct call shows when the api node refuses it.
#[test]
fn a_writer_waits_for_lagging_views_until_shortly_before_its_deadline() {
    simulate(23, write_while_views_lag);
}

async fn write_while_views_lag(world: SimWorld) -> Result<()> {
    let api = ApiNode::open(world).await?;
    api.cluster.part_roles(Role::Log, Role::View);
    api.write(iri("urn:o"), PATIENCE).await.context("the entry that the views miss")?;
    api.env.sleep(seconds(5)).await;

    let began = api.env.now();
    let error =
        api.write(iri("urn:o"), seconds(3)).await.err().context("the write was accepted")?;
    let waited = api.env.now() - began;
    ensure!(
        error.code == Code::Overloaded && error.message.contains("Write more slowly"),
        "{error}"
    );
    ensure!((2400..2700).contains(&waited.as_millis()), "the refusal came after {waited:?}");

    let healing = async {
        api.env.sleep(seconds(1)).await;
        api.cluster.heal();
    };
    let (written, ()) = futures::future::join(api.write(iri("urn:o"), PATIENCE), healing).await;
    written.context("a write during which the views catch up")
}
