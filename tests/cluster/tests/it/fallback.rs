//! Reads continue without some views, and without the log. They wait for a hedged request at most,
//! not for a connection timeout.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position, Version};
use beam_disk::sim::Loss;
use beam_tests::layouts::views_in_va_and_or;
use beam_tests::{SimCluster, amount, ms, name, seconds, seeds, simulate};
use beam_wire::env::Env;
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::message::view::{ViewLoad, ViewLookup};
use beam_wire::quic::CallOptions;
use beam_wire::{ClientRole, LogIndex, Range, Space};
use futures::future::try_join_all;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// Subjects, spread over both partitions.
const SUBJECTS: u64 = 50;
/// Calls that wait for an unreachable log: more than an api node runs at once.
const STUCK: usize = 48;
/// Pause between two queries.
const PAUSE: Duration = ms(5);

async fn start(world: SimWorld) -> Result<(SimCluster, Client, Version)> {
    let mut cluster = SimCluster::start_with(world, views_in_va_and_or).await?;
    let client = cluster.writer().await?;
    let facts: String = (0..SUBJECTS).map(|i| format!("<urn:s:{i}> <urn:p> {i} .")).collect();
    let version = client.update(&format!("INSERT DATA {{ {facts} }}")).await?.version;
    // Waits until the local views have applied it.
    client.query_all("ASK { ?s ?p ?o }", Position::AtLeast(version)).await?;
    Ok((cluster, client, version))
}

/// Looks up single facts for a while. Returns the longest latency.
async fn ask(env: &Env, client: &Client, time: Duration) -> Result<Duration> {
    Ok(ask_each(env, client, time).await?.pop().unwrap_or_default())
}

/// Looks up single facts for a while, each at a recent version. Returns all latencies, sorted.
async fn ask_each(env: &Env, client: &Client, time: Duration) -> Result<Vec<Duration>> {
    let until = env.now() + time;
    let mut took = Vec::new();
    for subject in (0..SUBJECTS).cycle() {
        if env.now() >= until {
            break;
        }
        let asked = env.now();
        let found = client
            .query_all(&format!("SELECT ?o {{ <urn:s:{subject}> <urn:p> ?o }}"), Position::Recent)
            .await?;
        ensure!(
            found.rows.len() == 1,
            "{} rows of subject {subject} at {}",
            found.rows.len(),
            found.version
        );
        took.push(env.now() - asked);
        env.sleep(PAUSE).await;
    }
    took.sort();
    Ok(took)
}

/// One replica of a partition is killed, then the other one in the same datacenter. Queries fail
/// over to the other replica, then to another datacenter, and return to the local one when the
/// views are back.
#[test]
fn queries_fail_over_to_another_datacenter_and_back() {
    simulate(11, views_are_gone);
}

async fn views_are_gone(world: SimWorld) -> Result<()> {
    let (mut cluster, client, _) = start(world).await?;
    let env = cluster.env();
    let healthy = ask(&env, &client, seconds(3)).await?;
    ensure!(healthy < ms(10), "{healthy:?} with all views");
    let [one, other] = ["view-va-1a", "view-va-1b"].map(name);

    cluster.kill_node(&one, Loss::Nothing).await;
    let first = ask(&env, &client, seconds(1)).await.context("as one view dies")?;
    ensure!(first < ms(60), "{first:?} as one view died: more than a hedge");
    let (api, load) = client.api_load().await?;
    ensure!(load.out == [one.clone()], "{api} has ejected {:?}", load.out);
    let without = ask(&env, &client, seconds(8)).await.context("without one view")?;
    ensure!(without < ms(10), "{without:?} with one view ejected");

    cluster.kill_node(&other, Loss::Nothing).await;
    let first = ask(&env, &client, seconds(1)).await.context("as the last view dies")?;
    ensure!(
        first < ms(250),
        "{first:?} as the last view died: more than two hedges and a round trip"
    );
    let away = ask(&env, &client, seconds(8)).await.context("from another datacenter")?;
    ensure!(away > ms(55) && away < ms(100), "{away:?} is not a round trip to another datacenter");

    cluster.start_nodes(&[&one, &other]).await?;
    // They start, are discovered, and pass a few probes.
    ask(&env, &client, seconds(15)).await.context("as they come back")?;
    let home = ask(&env, &client, seconds(3)).await?;
    ensure!(home < ms(10), "{home:?} with all views again: not the local datacenter");
    Ok(())
}

/// The view is ejected while it stands in for the local views. Its probes take a round trip longer
/// than their answers.
#[test]
fn an_ejected_view_of_another_datacenter_is_readmitted() {
    simulate(12, a_far_view_returns);
}

async fn a_far_view_returns(world: SimWorld) -> Result<()> {
    let (mut cluster, client, _) = start(world).await?;
    let env = cluster.env();
    let [one, other, far] = ["view-va-1a", "view-va-1b", "view-or-1a"].map(name);
    cluster.kill_nodes(&[&one, &other], Loss::Nothing).await;
    ask(&env, &client, seconds(8)).await?;
    cluster.kill_node(&far, Loss::Nothing).await;
    // Several at once, so that it fails often enough before it counts as disconnected.
    try_join_all((0..8).map(|_| ask(&env, &client, seconds(3)))).await?;
    let ejected = client.api_load().await?.1.out;
    ensure!(ejected.contains(&far), "ejected: {ejected:?}");

    cluster.start_nodes(&[&one, &other]).await?;
    ask(&env, &client, seconds(15)).await?;
    cluster.start_node(&far).await?;
    ask(&env, &client, seconds(15)).await?;
    let ejected = client.api_load().await?.1.out;
    ensure!(ejected.is_empty(), "still ejected: {ejected:?}");
    Ok(())
}

/// The link to one view loses 5 % of the packets in each direction, which delays one of ten
/// answers. A hedge bounds each delay, until the view is ejected. That takes eight delays among its
/// last 128 answers, so the number of delayed queries differs from seed to seed.
#[test]
fn a_view_behind_a_lossy_link_barely_slows_queries() {
    for seed in seeds(13..amount(14, 16)) {
        simulate(seed, a_network_is_bad);
    }
}

async fn a_network_is_bad(world: SimWorld) -> Result<()> {
    let (cluster, client, _) = start(world).await?;
    let env = cluster.env();
    ask(&env, &client, seconds(3)).await?;
    let usual = ask(&env, &client, seconds(3)).await?;

    let lossy_view = name("view-va-1a");
    cluster.set_link("api-va", &lossy_view, Link { loss: 0.05, ..Link::default() });
    let before = client.api_load().await?.1;

    let (began, mut delayed) = (env.now(), Vec::new());
    while client.api_load().await?.1.out.is_empty() {
        let took = ask_each(&env, &client, ms(500)).await?;
        delayed.extend(took.into_iter().filter(|took| *took > usual));
        ensure!(
            delayed.len() <= 32 && env.now() < began + seconds(30),
            "not ejected after the delays {delayed:?}"
        );
    }
    ensure!(
        delayed.iter().all(|took| *took <= 2 * usual),
        "more than a hedge: {delayed:?}, before {usual:?}"
    );

    // A long series of good probes readmits the view, also by chance. So this phase is shorter than
    // such a series.
    let without = ask(&env, &client, ms(700)).await?;
    ensure!(without <= usual, "{without:?} without the view, before {usual:?}");

    let (_, load) = client.api_load().await?;
    let [requests, extra] = [
        load.requests - before.requests,
        load.hedges + load.probes - before.hedges - before.probes,
    ];
    // The budget of hedges is 5 % of requests, and what was saved up before. Under this load, the
    // probes fit into it, too.
    ensure!(
        extra <= (requests - extra) / 20 + 25,
        "{extra} of {requests} requests were hedges and probes"
    );
    ensure!(load.out == [lossy_view], "ejected: {:?}", load.out);
    Ok(())
}

/// A datacenter is partitioned from the others, and its log node from the quorum. Versions that its
/// views have can be read. Calls that need the log fail within their deadline and name the reason.
/// All work again once the partition heals.
#[test]
fn recent_and_exact_reads_work_without_the_log() {
    simulate(12, the_log_is_cut_off);
}

async fn the_log_is_cut_off(world: SimWorld) -> Result<()> {
    let (mut cluster, client, version) = start(world).await?;
    let env = cluster.env();
    let here = cluster.topology.datacenters[0].clone();
    let limit = seconds(12);
    let hasty = cluster.client_in(&here, ClientRole::Writer).await?.within(limit);
    let all = "SELECT ?s ?o { ?s <urn:p> ?o } ORDER BY ?s";
    let before = client.query_all(all, Position::Exact(version)).await?;
    ensure!(before.rows.len() as u64 == SUBJECTS);

    cluster.cut_off(&here);
    // More calls wait for the log than an api node runs at once: they must not block others.
    let stop = Arc::new(AtomicBool::new(false));
    let mut stuck = Vec::new();
    for number in 0..STUCK {
        let (patient, stop) = (client.within(seconds(4)), stop.clone());
        let calling = async move {
            while !stop.load(Relaxed) {
                // These fail without a quorum, as is checked below.
                if number % 2 == 0 {
                    let _ = patient.query_all("ASK { ?s ?p ?o }", Position::Latest).await;
                } else {
                    let _ = patient
                        .update(&format!("INSERT DATA {{ <urn:stuck:{number}> <urn:q> 1 }}"))
                        .await;
                }
            }
        };
        stuck.push(env.tasks().serve("stuck", calling));
    }
    // Also while connections to the other datacenters time out.
    for second in 0..10 {
        let longest = ask(&env, &client, seconds(1))
            .await
            .with_context(|| format!("{second} s after the cut"))?;
        ensure!(longest < ms(10), "{longest:?} {second} s after the cut");
    }
    stop.store(true, Relaxed);
    let exact =
        client.query_all(all, Position::Exact(version)).await.context("an exact version")?;
    ensure!(exact.rows == before.rows && exact.version == before.version);

    let asked = env.now();
    let latest =
        hasty.query_all(all, Position::Latest).await.err().context("Latest without a majority")?;
    let took = env.now() - asked;
    ensure!(took <= limit + seconds(1), "Latest failed after {took:?}");
    ensure!(
        latest.is_retryable() && names_quorum(&latest.to_string()),
        "Latest failed with {latest}"
    );
    let asked = env.now();
    let write = hasty
        .update("INSERT DATA { <urn:late> <urn:p> 1 }")
        .await
        .err()
        .context("a write without a majority")?;
    let took = env.now() - asked;
    ensure!(took <= limit + seconds(1), "the write failed after {took:?}");
    ensure!(names_quorum(&write.to_string()), "the write failed with {write}");

    // Clients that may use other datacenters get the same error, also with a timeout shorter than
    // the log's own.
    let everywhere = cluster.topology.datacenters.clone();
    for limit in [seconds(3), limit] {
        let client = cluster.client_within(&here, &everywhere, ClientRole::Writer, limit).await?;
        let latest = client
            .query_all(all, Position::Latest)
            .await
            .err()
            .context("Latest without a majority")?;
        ensure!(names_quorum(&latest.to_string()), "within {limit:?}, Latest failed with {latest}");
        let write = client
            .update("INSERT DATA { <urn:late> <urn:p> 2 }")
            .await
            .err()
            .context("a write without it")?;
        ensure!(
            names_quorum(&write.to_string()),
            "within {limit:?}, the write failed with {write}"
        );
    }

    cluster.heal();
    let back = env.now() + seconds(30);
    while let Err(error) = client.query_all("ASK { ?s ?p ?o }", Position::Latest).await {
        ensure!(env.now() < back, "still failing: {error}");
    }
    client
        .update("INSERT DATA { <urn:after> <urn:p> 1 }")
        .await
        .context("a write after the return")?;
    Ok(())
}

/// Whether an error says that the log has no quorum.
fn names_quorum(error: &str) -> bool {
    error.contains("majority") || error.contains("quorum") || error.contains("leader")
}

/// A caller cancels its request: within a round trip the view stops working on it, and counts it.
#[test]
fn a_view_cancels_work_when_its_caller_leaves() {
    simulate(13, caller_leaves);
}

async fn caller_leaves(world: SimWorld) -> Result<()> {
    let (mut cluster, _client, version) = start(world).await?;
    let env = cluster.env();
    let peer = cluster.operator_in("or")?.peer("view-va-1a").await?;
    let round_trip = ms(60);
    let deadline = || env.now() + seconds(20);
    let before = peer.ask(&ViewLoad, deadline()).await?;

    // A version far in the future, so that the view waits.
    let at = Version { index: LogIndex(version.index.0 + 1000), ..version };
    let lookup =
        ViewLookup { at, space: Space::Subject, range: Range::partition(0, 2), patterns: vec![] };
    let call = peer.call(&lookup, CallOptions { deadline: Some(deadline()) }).await?;
    env.sleep(2 * round_trip).await;
    ensure!(
        peer.ask(&ViewLoad, deadline()).await?.calls == before.calls + 1,
        "the view has no running call"
    );

    drop(call);
    env.sleep(round_trip / 2 + ms(5)).await;
    // This request arrives after the cancellation.
    let after = peer.ask(&ViewLoad, deadline()).await?;
    ensure!(after.calls == before.calls, "the call is still running: {after:?}");
    ensure!(after.cancelled == before.cancelled + 1, "the cancellation was not counted: {after:?}");

    // The same when the deadline passes, which the view knows without a cancellation.
    let call = peer.call(&lookup, CallOptions { deadline: Some(env.now() + ms(200)) }).await?;
    env.sleep(ms(200) + round_trip).await;
    let expired = peer.ask(&ViewLoad, deadline()).await?;
    ensure!(
        expired.calls == before.calls && expired.cancelled == after.cancelled + 1,
        "after its deadline: {expired:?}"
    );
    drop(call);
    Ok(())
}
