//! Watches across a recovery, their heartbeats and their limits. The simulator compares their
//! changes with its model.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, ClientError, Version, Watch};
use beam_disk::sim::Loss;
use beam_tests::layouts::{logs_and_va, one_replica};
use beam_tests::recover::recover;
use beam_tests::{ClientExt, PATIENCE, SimCluster, iri, ms, next_changes, seconds, simulate, urn};
use beam_wire::env::sim::SimWorld;
use beam_wire::message::api::{ApiCommitted, ApiWatchFrom, WatchReply};
use beam_wire::message::log::Place;
use beam_wire::quic::CallOptions;
use beam_wire::{CallError, Code, Epoch, LogIndex, Role, Term, TransactionId};
use std::time::Duration;

/// Inserts one fact with this name.
async fn note(client: &Client, name: &str) -> Result<Version, ClientError> {
    client.insert([urn(name), urn("is"), Term::string(name)]).await
}

/// The next change that a watcher receives: the name and the epoch.
async fn next_change(watch: &mut Watch) -> Result<(String, Epoch), ClientError> {
    let changed = next_changes(watch).await?;
    let names = Vec::from_iter(changed.facts.iter().map(|change| format!("{:?}", change.fact[0])));
    Ok((names.join(" "), changed.version.epoch))
}

fn named(name: &str) -> String {
    format!("{:?}", iri(format!("urn:{name}")))
}

/// Two of three datacenters are lost permanently, with entries that the third does not have.
/// Watchers from before receive all retained and new changes once. One that has received a lost
/// change gets an error.
#[test]
fn watches_continue_after_a_recovery_unless_they_saw_lost_changes() {
    simulate(17, recovered);
}

async fn recovered(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start_with(world.clone(), one_replica).await?;
    let env = cluster.env();
    let datacenters = cluster.topology.datacenters.clone();
    let (home, clients) = (&datacenters[0], cluster.clients_everywhere().await?);
    let (near, far) = (&clients[home], &clients[&datacenters[1]]);
    let begun = near.latest().await?;
    let future = near.watch(Version { index: LogIndex(1_000_000), ..begun }).next().await;
    ensure!(future.as_ref().is_err_and(|error| error.code() == Some(Code::Ahead)), "{future:?}");
    // One watcher stops after the first change and keeps its position; the others continue.
    let (mut all, mut stopped_early, mut ahead) =
        (near.watch(begun), near.watch(begun), far.watch(begun));
    for kept in ["kept-1", "kept-2"] {
        note(near, kept).await?;
        for watch in [&mut all, &mut ahead] {
            ensure!(next_change(watch).await? == (named(kept), Epoch(1)));
        }
    }
    ensure!(next_change(&mut stopped_early).await? == (named("kept-1"), Epoch(1)));
    let stopped = stopped_early.reached();
    drop(stopped_early);
    env.sleep(seconds(2)).await;

    cluster.cut_off(home);
    note(&far.within(PATIENCE), "lost").await?;
    ensure!(next_change(&mut ahead).await? == (named("lost"), Epoch(1)));
    for datacenter in &datacenters[1..] {
        cluster.lose_datacenter(datacenter, Loss::Unsynced).await;
    }
    env.sleep(seconds(15)).await;
    world.net().heal();
    let epoch = recover(&mut cluster, home, PATIENCE).await?;
    // Reuses the indexes of lost entries: a watcher that confused the epochs would receive these
    // instead.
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
    let current = far.latest().await?;
    let mut current = far.watch(current);
    note(near, "newest").await?;
    ensure!(next_change(&mut current).await? == (named("newest"), epoch));
    Ok(())
}

/// The next change depends on views that are cut off from the log. The api node sends heartbeats
/// meanwhile: without them, a watcher would assume that the node is dead and start over elsewhere,
/// again and again.
#[test]
fn a_waiting_watch_gets_a_heartbeat_every_second() {
    simulate(18, async |world| {
        let mut cluster = SimCluster::start_with(world, logs_and_va).await?;
        let env = cluster.env();
        let client = &cluster.writer().await?;
        let after = note(client, "before").await?;
        let peer = cluster.operator().await?.peer("api-va").await?;
        let mut watching =
            peer.call(&ApiWatchFrom { place: Place::of(after) }, CallOptions::default()).await?;
        watching.next().await?.context("a first message")?;

        cluster.part_roles(Role::Log, Role::View);
        let written = note(client, "behind").await?;
        let (silent_from, until) = (env.now(), env.now() + seconds(12));
        let (mut heard_at, mut longest) = (silent_from, Duration::ZERO);
        while env.now() < until {
            match env.timeout_at(until, watching.next()).await {
                Ok(reply) => match reply?.context("a further message")?.reply {
                    WatchReply::Reached(reached) => {
                        ensure!(reached < written, "{reached} was skipped")
                    }
                    changes => {
                        anyhow::bail!("changes that no view can have applied: {changes:?}")
                    }
                },
                Err(_) => break,
            }
            longest = longest.max(env.now() - heard_at);
            heard_at = env.now();
        }
        ensure!(longest < ms(1200) && until - heard_at < ms(1200), "no message for {longest:?}");

        cluster.heal();
        loop {
            match env.timeout(PATIENCE, watching.next()).await??.context("a further message")?.reply
            {
                WatchReply::Reached(_) => {}
                WatchReply::Changes { version, changes, .. } => {
                    ensure!(version == written && changes.len() == 1, "{version}: {changes:?}");
                    return Ok(());
                }
            }
        }
    });
}

/// Limits of an api node: watches, and lookups of transaction ids in the log.
const WATCHERS: usize = 256;
const LOOKING_BACK: usize = 16;

#[test]
fn an_api_node_limits_watches_and_id_lookups() {
    simulate(19, async |world| {
        let mut cluster = SimCluster::start_with(world, logs_and_va).await?;
        let env = cluster.env();
        let client = &cluster.writer().await?;
        let after = note(client, "before").await?;
        let peer = cluster.operator().await?.peer("api-va").await?;
        let watch = || async {
            let mut watching = peer
                .call(&ApiWatchFrom { place: Place::of(after) }, CallOptions::default())
                .await?;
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
        cluster.part_roles(Role::Log, Role::Api);
        let id = TransactionId::new(after.index, 7);
        let look =
            || async { (peer.ask(&ApiCommitted { id }, env.now() + PATIENCE).await, env.now()) };
        let asked = env.now();
        let looked = futures::future::join_all((0..=LOOKING_BACK).map(|_| look())).await;
        let at_once =
            looked.into_iter().filter(|(_, at)| *at < asked + ms(100)).map(|(answer, _)| answer);
        let refused: Vec<Option<Code>> =
            at_once.map(|answer| answer.err().map(|error| error.code)).collect();
        ensure!(refused == [Some(Code::Overloaded)], "{refused:?}");
        Ok(())
    });
}
