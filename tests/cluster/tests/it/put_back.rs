//! The disk of the log is put back to an earlier state under a running job. The epoch stays the
//! same, and other writers may soon bring the log to the same indexes again.

use crate::patches::follow;
use anyhow::{Context, Result, bail, ensure};
use beam_client::{Builder, Client, ClientError, LoadError, Term, Version};
use beam_disk::sim::{Loss, SimDisk};
use beam_load::patch::AtEnd;
use beam_tests::layouts::{logs_and, one_datacenter};
use beam_tests::{ClientExt, SimCluster, inserting, name, partition, seconds, simulate};
use beam_wire::Role;
use beam_wire::env::Env;
use beam_wire::message::log::Place;
use beam_wire::topology::Topology;
use futures::channel::mpsc::{self, UnboundedSender};
use futures::{FutureExt, TryStreamExt};
use std::ops::Range;
use std::pin::pin;
use std::time::Duration;

const PATIENCE: Duration = seconds(600);
const CHECKPOINT: u64 = 10;
/// The node with the log and the view.
const NODE: &str = "log-va";

/// What other clients do to the log after it was put back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Growth {
    None,
    PastLostEntries,
    UntilTruncated,
}

/// A cluster whose log is put back under a job.
struct JobCluster {
    cluster: SimCluster,
    env: Env,
    /// The client of the job.
    client: Client,
    stranger: Client,
}

fn story(test: impl AsyncFnOnce(&mut JobCluster) -> Result<()>) {
    let two_nodes = |topology: &mut Topology| {
        one_datacenter(topology);
        logs_and(topology, &["api-va"]);
        topology.view.checkpoint = Some(CHECKPOINT);
        topology.nodes[0].roles = [Role::Log, Role::View].into();
        topology.nodes[0].serves = partition(1, 1);
    };
    simulate(1, async |world| {
        let mut cluster = SimCluster::start_with(world, two_nodes).await?;
        let client = cluster.writer().await?.within(PATIENCE);
        let stranger = cluster.admin().await?.within(PATIENCE);
        let mut story = JobCluster { env: cluster.env(), cluster, client, stranger };
        story.write(1).await?;
        test(&mut story).await
    });
}

fn fact(predicate: &str, number: u64) -> [Term; 3] {
    [format!("urn:s:{number}"), format!("urn:{predicate}"), "urn:o".into()].map(Term::Iri)
}

/// Gives a load the batches with these numbers.
fn send(input: &UnboundedSender<Result<Builder, ClientError>>, numbers: Range<u64>) -> Result<()> {
    for number in numbers {
        input.unbounded_send(Ok(inserting(fact("job", number))))?;
    }
    Ok(())
}

impl JobCluster {
    /// Writes some transactions that do not belong to the job, and returns the latest version.
    async fn write(&self, count: u64) -> Result<Version> {
        for _ in 0..count {
            self.stranger.insert(fact("other", self.env.random_u64())).await?;
        }
        Ok(self.stranger.latest().await?)
    }

    async fn facts_of_job(&self) -> Result<usize> {
        self.stranger.count("?s <urn:job> ?o").await
    }

    fn snapshot(&self) -> SimDisk {
        self.cluster.log_disk(NODE).copy()
    }

    async fn put_back(&mut self, snapshot: SimDisk, growth: Growth) -> Result<()> {
        let (node, before) = (name(NODE), self.write(0).await?);
        self.cluster.kill_node(&node, Loss::Unsynced).await;
        self.cluster.set_disk(&node, snapshot);
        self.cluster.wipe_view(&node)?;
        self.cluster.start_node(&node).await?;
        self.env.sleep(seconds(10)).await;

        if growth != Growth::None {
            let after = self.write(before.index.0 + 2 * CHECKPOINT).await?;
            ensure!(after.epoch == before.epoch);
        }
        if growth == Growth::UntilTruncated {
            self.cluster.truncate_log(&self.stranger, CHECKPOINT).await?;
        }
        Ok(())
    }

    /// Lets a job work for some seconds, in which it must not end. It stands still afterwards.
    async fn run(&self, job: impl Future) -> Result<()> {
        ensure!(self.env.timeout(seconds(2), job).await.is_err(), "the job has ended");
        Ok(())
    }
}

fn is_loss<T, E>(loaded: &Result<T, LoadError<E>>) -> bool {
    matches!(loaded, Err(LoadError::Write { error, .. })
        if matches!(**error, ClientError::EpochChanged { .. }))
}

#[test]
fn a_load_fails_whether_it_has_more_to_send_or_not() {
    for (growth, further) in [
        (Growth::None, 0),
        (Growth::None, 1),
        (Growth::PastLostEntries, 0),
        (Growth::PastLostEntries, 1),
        (Growth::UntilTruncated, 1),
    ] {
        story(async move |story| {
            let (client, (input, batches)) = (story.client.clone(), mpsc::unbounded());
            let mut load = pin!(client.load(batches, 4, |_| {}));
            send(&input, 0..1)?;
            story.run(&mut load).await?;
            let snapshot = story.snapshot();
            send(&input, 1..6)?;
            story.run(&mut load).await?;

            story.put_back(snapshot, growth).await?;
            send(&input, 6..6 + further)?;
            drop(input);
            let loaded = load.await;
            ensure!(is_loss(&loaded), "{growth:?}, {further} further: {loaded:?}");
            Ok(())
        });
    }
}

/// The log completes the place of the lost transaction with a stranger's entry.
#[test]
fn a_load_fails_if_a_transaction_is_lost_before_its_place_is_known() {
    story(async |story| {
        let (client, (input, batches)) = (story.client.clone(), mpsc::unbounded());
        let mut load = pin!(client.load(batches, 4, |_| {}));
        send(&input, 0..1)?;
        story.run(&mut load).await?;
        let snapshot = story.snapshot();
        send(&input, 1..2)?;
        ensure!(load.as_mut().now_or_never().is_none());
        story.env.sleep(seconds(1)).await;
        ensure!(story.facts_of_job().await? == 2);

        story.put_back(snapshot, Growth::PastLostEntries).await?;
        drop(input);
        let loaded = load.await;
        ensure!(is_loss(&loaded), "{loaded:?}");
        Ok(())
    });
}

#[test]
fn a_load_goes_on_if_the_earlier_state_has_all_its_transactions() {
    for growth in [Growth::None, Growth::UntilTruncated] {
        story(async move |story| {
            let (client, (input, batches)) = (story.client.clone(), mpsc::unbounded());
            let mut load = pin!(client.load(batches, 4, |_| {}));
            send(&input, 0..3)?;
            story.run(&mut load).await?;
            let snapshot = story.snapshot();
            story.write(5).await?;

            story.put_back(snapshot, growth).await?;
            send(&input, 3..4)?;
            drop(input);
            ensure!(load.await?.facts == 4 && story.facts_of_job().await? == 4);
            Ok(())
        });
    }
}

/// Uploads, copies and patches are such transactions. The commit would name each index twice, and
/// find a part of its own there.
#[test]
fn a_large_transaction_fails_if_later_parts_get_the_indexes_of_lost_ones() {
    story(async |story| {
        let snapshot = story.snapshot();
        let before_parts = story.write(10).await?;
        let mut bulk = story.client.bulk().await?;
        // With so many on their way, a transaction waits, and sends them all.
        for number in 0..4 {
            bulk.insert(fact("job", number), None).await?;
            bulk.flush().await?;
        }
        story.env.sleep(seconds(1)).await;

        story.put_back(snapshot, Growth::None).await?;
        let missing = before_parts.index.0 - story.write(0).await?.index.0;
        ensure!(story.write(missing).await? == before_parts);
        for number in 4..8 {
            bulk.insert(fact("job", number), None).await?;
            bulk.flush().await?;
        }
        let committed = bulk.commit().await;
        ensure!(matches!(committed, Err(ClientError::EpochChanged { .. })), "{committed:?}");
        ensure!(story.facts_of_job().await? == 0);
        Ok(())
    });
}

#[test]
fn the_source_of_a_copy_fails_if_its_version_has_become_another() {
    story(async |story| {
        let snapshot = story.snapshot();
        let facts = story.client.facts(story.write(5).await?).await?;
        story.put_back(snapshot, Growth::PastLostEntries).await?;
        match facts.try_collect::<Vec<_>>().await {
            Err(ClientError::EpochChanged { .. }) => Ok(()),
            other => bail!("{other:?}"),
        }
    });
}

#[test]
fn the_proof_of_an_export_waits_for_a_log_node_that_comes_back() {
    story(async |story| {
        let (client, node) = (story.client.clone(), name(NODE));
        let snapshot = story.snapshot();
        let place = client.prove_place(Place::of(story.write(5).await?)).await?;
        story.cluster.kill_node(&node, Loss::Unsynced).await;
        client.confirm_place(place).await.context("readers outlast the log")?;

        let returning = async {
            story.env.sleep(seconds(1)).await;
            story.cluster.set_disk(&node, snapshot);
            story.cluster.wipe_view(&node)?;
            story.cluster.start_node(&node).await
        };
        let (proved, returned) = futures::join!(client.confirm_place(place), returning);
        returned?;
        ensure!(matches!(proved, Err(ClientError::EpochChanged { .. })), "{proved:?}");
        Ok(())
    });
}

#[test]
fn a_follower_applies_lost_patches_again() {
    story(async |story| {
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("job.rdfp");
        let patch = |number| format!("TX .\nA <urn:s:{number}> <urn:job> <urn:o> .\nTC .\n");
        let grow_to = |count| std::fs::write(&file, String::from_iter((0..count).map(patch)));
        let (env, client) = (story.env.clone(), story.client.clone());
        let mut follower = pin!(follow(&env, &client, &file, AtEnd::Wait));
        grow_to(1)?;
        story.run(&mut follower).await?;
        let snapshot = story.snapshot();
        grow_to(2)?;
        story.run(&mut follower).await?;
        ensure!(story.facts_of_job().await? == 2);

        story.put_back(snapshot, Growth::PastLostEntries).await?;
        ensure!(story.facts_of_job().await? == 1);
        grow_to(3)?;
        story.run(&mut follower).await?;
        ensure!(story.facts_of_job().await? == 3);
        Ok(())
    });
}
