//! Guarantees of the SDK: loads survive failures, updates with an idempotency key commit once, and
//! results can be streamed.

use anyhow::{Context, Result, ensure};
use beam_client::{
    Builder, Client, ClientError, Committed, Done, LoadError, LoadEvent, LoadOptions, Position,
    Term, Transaction, batches,
};
use beam_disk::sim::Loss;
use beam_server::local::checks;
use beam_tests::layouts::one_replica;
use beam_tests::{ClientExt, SimCluster, iri, ms, seconds, seeds, simulate};
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{SrvAnswer, SrvTarget};
use beam_wire::topology::service_name;
use beam_wire::{ClientRole, Code, Name, Role};
use futures::{StreamExt, TryStreamExt, stream};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

fn fact(subject: &str, number: usize, text: String) -> [Term; 3] {
    [iri(format!("urn:{subject}:{number}")), iri(format!("urn:{subject}")), Term::string(text)]
}

#[test]
fn a_client_that_reaches_no_node_asks_dns_again_before_the_ttl_expires() {
    simulate(1, async |world| {
        let mut cluster = SimCluster::start_with(world.clone(), one_replica).await?;
        cluster.clients().await?;
        let (home, zone) = (cluster.topology.datacenters[0].clone(), &cluster.topology.zone);
        let (target, addresses) = (format!("gone.{home}.{zone}"), vec![[10, 9, 9, 9].into()]);
        let gone = SrvTarget { priority: 0, weight: 1, port: 7100, target, addresses, alias: None };
        let outdated = SrvAnswer { targets: vec![gone], ttl: seconds(300) };
        world.dns().set(&service_name(Role::Api, &home, zone), Ok(outdated));
        let client = cluster.client_in(&home, ClientRole::Reader).await?;

        cluster.publish_dns();
        let count = client.within(seconds(10)).count("?s ?p ?o").await?;
        ensure!(count == 0, "{count} facts");
        Ok(())
    });
}

/// During a load, its api node is killed, and then the leader's datacenter. The load continues,
/// counts each fact once, and loses none.
#[test]
fn a_load_survives_lost_api_nodes_and_leaders() {
    for seed in seeds(40..41) {
        simulate(seed, load);
    }
}

async fn load(world: SimWorld) -> Result<()> {
    const FACTS: usize = 9000;
    const EACH: usize = 50;

    let mut cluster = SimCluster::start_lossy(world, 0.001, one_replica).await?;
    let env = cluster.env();
    let clients = cluster.clients_everywhere().await?;
    let leads = checks::leader_datacenter(&clients[&cluster.topology.datacenters[0]]).await?;
    let home = cluster
        .topology
        .datacenters
        .iter()
        .find(|d| **d != leads)
        .context("another datacenter")?
        .clone();
    // Calls time out long before a lost leader is replaced.
    let client = clients[&home].within(ms(500));
    let api = format!("api-{home}");

    let over = Arc::new(AtomicBool::new(false));
    let loading = {
        let (client, over, env) = (client.clone(), over.clone(), env.clone());
        async move {
            // Slow enough for the faults to happen during the load.
            let facts = stream::iter(0..FACTS).then(|number| {
                let env = env.clone();
                async move {
                    if number.is_multiple_of(EACH) {
                        env.sleep(ms(50)).await;
                    }
                    Ok::<_, ClientError>((fact("loaded", number, number.to_string()), None))
                }
            });
            let mut progress = Vec::new();
            let loaded =
                client.load(batches(facts, EACH), 4, |so_far| progress.push(so_far.facts)).await;
            over.store(true, Relaxed);
            anyhow::Ok((loaded?, progress))
        }
    };
    let faults = async {
        env.sleep(seconds(2)).await;
        cluster.kill_node(&api, Loss::Unsynced).await;
        env.sleep(seconds(2)).await;
        ensure!(!over.load(Relaxed), "the load ended before the fault");
        cluster.start_node(&api).await?;
        cluster.lose_datacenter(&leads, Loss::Unsynced).await;
        env.sleep(seconds(2)).await;
        ensure!(!over.load(Relaxed), "the load ended before the fault");
        cluster.return_datacenter(&leads).await
    };
    let ((loaded, progress), ()) = futures::future::try_join(loading, faults).await?;
    ensure!(
        loaded.facts as usize == FACTS && loaded.transactions as usize == FACTS / EACH,
        "{loaded:?}"
    );
    ensure!(
        progress.windows(2).all(|pair| pair[0] < pair[1]) && progress.last() == Some(&loaded.facts),
        "{progress:?}"
    );
    let count = clients[&home].count("?s <urn:loaded> ?o").await?;
    ensure!(count == FACTS, "{count} facts of {FACTS}");
    Ok(())
}

/// Without a majority, a load says why it waits. It goes on when the log does, or fails when its
/// patience is over.
#[test]
fn a_load_waits_for_a_majority() {
    for seed in seeds(45..46) {
        simulate(seed, wait_for_majority);
    }
}

async fn wait_for_majority(world: SimWorld) -> Result<()> {
    const FACTS: usize = 500;

    let mut cluster = SimCluster::start_with(world, one_replica).await?;
    let env = cluster.env();
    let clients = cluster.clients_everywhere().await?;
    let [home, lost @ ..] = &cluster.topology.datacenters.clone()[..] else {
        anyhow::bail!("no datacenter")
    };
    let client = clients[home].clone();
    for datacenter in lost {
        cluster.lose_datacenter(datacenter, Loss::Unsynced).await;
    }
    let load = async |patience: Duration| {
        let (began, mut reasons, mut complete_last) = (env.now(), Vec::new(), 0);
        let facts = stream::iter(0..FACTS)
            .map(|n| Ok::<_, ClientError>((fact("waits", n, n.to_string()), None)));
        let report = |event: LoadEvent<'_>| match event {
            LoadEvent::Waiting { error } => reasons.push(error.code()),
            LoadEvent::Committed { complete, .. } => complete_last = complete,
            _ => {}
        };
        let options = LoadOptions::default().in_flight(3).patience(patience);
        let loaded = client.load_with(batches(facts, 50), options, report).await;
        (loaded, reasons, complete_last, env.now() - began)
    };

    let (failed, reasons, complete, took) = load(seconds(20)).await;
    let Err(LoadError::Write { error, .. }) = failed else {
        anyhow::bail!("loaded without a majority")
    };
    ensure!(error.is_retryable() || error.may_be_known_later(), "{error}");
    ensure!(complete == 0 && reasons.contains(&Some(Code::NoQuorum)), "{reasons:?}");
    ensure!(took <= seconds(21), "it waited {took:?}");

    let back = async {
        env.sleep(seconds(30)).await;
        cluster.return_datacenter(&lost[0]).await
    };
    let ((loaded, reasons, complete, _), back) = futures::join!(load(seconds(120)), back);
    back?;
    ensure!(loaded?.facts as usize == FACTS && complete == 10, "{complete}");
    ensure!(reasons.contains(&Some(Code::NoQuorum)), "{reasons:?}");
    let count = client.count("?s <urn:waits> ?o").await?;
    ensure!(count == FACTS, "{count} facts of {FACTS}");
    Ok(())
}

/// A write that is too large for an entry is sent in parts, which a large transaction would retry
/// for minutes.
#[test]
fn a_large_write_ends_within_its_time_limit() {
    simulate(50, async |world| {
        let mut cluster = SimCluster::start_with(world, one_replica).await?;
        let (env, datacenters) = (cluster.env(), cluster.topology.datacenters.clone());
        let limit = seconds(3);
        let client = cluster.writer().await?.within(limit);
        client.update("INSERT DATA { <urn:s> <urn:p> 1 }").await?;
        for datacenter in &datacenters[1..] {
            cluster.lose_datacenter(datacenter, Loss::Unsynced).await;
        }
        let mut facts = Builder::new();
        for number in 0..5000 {
            let noise: String = (0..32).map(|_| format!("{:016x}", env.random_u64())).collect();
            facts.insert(fact("large", number, noise), None)?;
        }
        let began = env.now();
        let written = client.write(facts).await;
        let took = env.now() - began;
        ensure!(
            written.is_err() && took > limit / 2 && took < limit + limit / 10,
            "{written:?} after {took:?}"
        );
        Ok(())
    });
}

/// An update that changes nothing is final: a retry with its id must not change anything later.
#[test]
fn an_idempotency_key_covers_updates_that_changed_nothing() {
    const CLEAN: &str = "DELETE WHERE { <urn:late> ?p ?o }";
    simulate(80, async |world| {
        let mut cluster = SimCluster::start_with(world, one_replica).await?;
        let client = &cluster.writer().await?;
        let [update, transaction] = [client.new_id().await?.1, client.new_id().await?.1];
        let before = client.update("INSERT DATA { <urn:other> <urn:p> 1 }").await?.version;
        let read = client.update(CLEAN).await?;
        ensure!(read.version == before, "an update without effect created entry {}", read.version);

        client.update_as(update, CLEAN).await?;
        let clean = async |tx: Transaction| {
            let found = tx.query("SELECT ?o { <urn:late> <urn:p> ?o }").await?;
            for object in found.rows.into_iter().flatten().flatten() {
                tx.delete([iri("urn:late"), iri("urn:p"), object], None)?;
            }
            Ok::<_, ClientError>(())
        };
        let done = client.transaction_as(transaction, clean).await?;
        let Done::Now(Committed { version, .. }) = done else { anyhow::bail!("{done:?}") };
        ensure!(client.committed(transaction).await?.1 == Some(version), "no entry at {version}");

        client.update("INSERT DATA { <urn:late> <urn:p> 1 }").await?;
        let again = client.update_as(update, CLEAN).await?;
        ensure!(again.attempts == 0, "it was executed again: {again:?}");
        let again = client.transaction_as(transaction, clean).await?;
        ensure!(again == Done::Before(version), "it was executed again: {again:?}");
        ensure!(client.count("<urn:late> ?p ?o").await? == 1);
        Ok(())
    });
}

/// A large result is streamed: every row once, with back-pressure from a slow reader. Dropping a
/// stream cancels it.
#[test]
fn query_results_can_be_streamed() {
    const FACTS: usize = 80;
    const ROWS: usize = FACTS * FACTS;
    const TEXT_BYTES: usize = 2400;
    const PACKET_BYTES_MAX: usize = 1500;
    simulate(60, async |world| {
        let mut cluster = SimCluster::start_lossy(world, 0.001, one_replica).await?;
        let env = cluster.env();
        let client = &cluster.writer().await?;
        let text = || {
            (0..TEXT_BYTES / 32).map(|_| format!("{:032x}", env.random_u128())).collect::<String>()
        };
        let facts = (0..FACTS).map(|n| Ok::<_, ClientError>((fact("row", n, text()), None)));
        client.load(batches(stream::iter(facts), 100), 4, |_| {}).await?;

        // More than fits into the flow-control window.
        let question = "SELECT ?a ?b { ?s <urn:row> ?a . ?t <urn:row> ?b }";
        let mut rows = pin!(client.query(question, Position::Latest).await?.stream());
        let mut seen = vec![rows.try_next().await?.context("a row")?];
        // By now the flow-control window is full; the rest is sent as it is read.
        env.sleep(seconds(5)).await;
        let before = cluster.world.net().trace().packets;
        while let Some(row) = rows.try_next().await? {
            seen.push(row);
        }
        let packets = cluster.world.net().trace().packets - before;
        let all = (2 * ROWS * TEXT_BYTES / PACKET_BYTES_MAX) as u64;
        println!("{packets} packets while reading, of about {all}");
        ensure!(
            packets > all / 4,
            "only {packets} packets while reading, of about {all}: the result was not streamed"
        );
        seen.sort_unstable_by_key(|row| format!("{row:?}"));
        seen.dedup();
        ensure!(seen.len() == ROWS, "{} different rows", seen.len());

        let answer = client.query(question, Position::Latest).await?;
        let some: Vec<_> = answer.stream().take(3).try_collect().await?;
        ensure!(some.len() == 3);
        ensure!(client.count("?s <urn:row> ?o").await? == FACTS);
        Ok(())
    });
}

/// A watch as a stream returns the same changes as `next`, in order. While nothing changes, it
/// still reports its position.
#[test]
fn changes_can_be_streamed() {
    simulate(70, async |world| {
        let mut cluster = SimCluster::start_lossy(world, 0.001, one_replica).await?;
        let env = cluster.env();
        let clients: Vec<(Name, Client)> = cluster.clients().await?.into_iter().collect();
        let (here, elsewhere) = (&clients[0].1, &clients[1].1);
        let begun = here.latest().await?;
        let mut written = Vec::new();
        for n in 0..20 {
            written.push(here.insert(fact("watched", n, n.to_string())).await?);
        }
        let received: Vec<_> =
            elsewhere.watch(begun).stream().take(written.len()).try_collect().await?;
        for ((n, version), change_set) in written.iter().enumerate().zip(&received) {
            let [change] = change_set.facts.as_slice() else { anyhow::bail!("{change_set:?}") };
            ensure!(
                change_set.version == *version
                    && change.inserted
                    && change.fact == fact("watched", n, n.to_string()),
                "{change_set:?}"
            );
        }

        // An entry that changes nothing is skipped, but moves the position.
        let mut watch = elsewhere.watch(received.last().context("a change")?.version);
        let mut facts = Builder::new();
        facts.delete(fact("nowhere", 0, String::new()), None)?;
        let empty = here.write(facts).await?;
        let next = env.timeout(seconds(5), watch.next()).await;
        ensure!(next.is_err(), "{next:?}");
        ensure!(watch.reached() == empty, "it is at {}, expected {empty}", watch.reached());
        Ok(())
    });
}
