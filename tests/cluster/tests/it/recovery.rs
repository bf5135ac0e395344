//! Two of three datacenters are lost permanently, and the log continues in the third. Retained data
//! is unchanged; sessions that have seen lost entries get an error.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, ClientError, Committed, Transaction};
use beam_disk::sim::Loss;
use beam_tests::layouts::one_replica;
use beam_tests::recover::recover;
use beam_tests::{PATIENCE, SimCluster, eventually, inserting, iri, ms, seconds, simulate};
use beam_wire::env::{Env, Task};
use beam_wire::message::api::Shape;
use beam_wire::{Epoch, Position, Term, Version};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

/// Writes that are lost.
const LOST: usize = 20;
/// An update that is retried after the recovery.
const LATE: &str = "INSERT DATA { <urn:late> <urn:is> 5 }";

async fn value(client: &Client, key: &str, position: Position) -> Result<Vec<String>, ClientError> {
    let answer =
        client.query_all(&format!("SELECT ?v {{ <urn:{key}> <urn:is> ?v }}"), position).await?;
    Ok(answer.rows.iter().map(|row| format!("{:?}", row[0])).collect())
}

type Done = Result<Committed<bool>, ClientError>;

/// A transaction that reads before the recovery and writes after it.
struct Slow {
    _task: Task,
    outcome: Arc<Mutex<Option<Done>>>,
}

impl Slow {
    fn begin(env: &Env, client: Client, go_on: Arc<AtomicBool>) -> Slow {
        let (clock, outcome) = (env.clone(), Arc::new(Mutex::new(None)));
        let attempt = move |tx: Transaction| {
            let (clock, go_on) = (clock.clone(), go_on.clone());
            async move {
                let kept = tx.query("ASK { <urn:kept> <urn:is> 1 }").await?.boolean() == Some(true);
                while !go_on.load(Relaxed) {
                    clock.sleep(ms(100)).await;
                }
                tx.insert([iri("urn:slow"), iri("urn:is"), Term::string("done")], None)?;
                Ok::<_, ClientError>(kept)
            }
        };
        let result = outcome.clone();
        let task = async move {
            let done = client.transaction(attempt).await;
            *result.lock().expect("not poisoned") = Some(done);
        };
        Slow { _task: env.tasks().serve("transaction", task), outcome }
    }

    async fn end(self) -> Result<Done> {
        let outcome = async || Ok(self.outcome.lock().expect("not poisoned").take());
        let ended = eventually("the transaction has ended").within(PATIENCE).every_ms(50);
        ended.sees(outcome, Option::is_some).await?.context("it was seen")
    }
}

#[test]
fn views_and_clients_continue_in_the_new_epoch() {
    simulate(7, async |world| {
        let mut cluster = SimCluster::start_with(world.clone(), one_replica).await?;
        let env = cluster.env();
        let datacenters = cluster.topology.datacenters.clone();
        let clients = cluster.clients().await?;
        let home = &datacenters[0];
        let (near, far) = (&clients[home], &clients[&datacenters[1]]);
        let session = near.session();
        session.update("INSERT DATA { <urn:kept> <urn:is> 1 }").await?;
        let kept = session.seen().context("the version of its own write")?;
        ensure!(kept.epoch == Epoch(1));
        env.sleep(seconds(2)).await;

        let recovered = Arc::new(AtomicBool::new(false));
        let slow = Slow::begin(&env, near.within(2 * PATIENCE), recovered.clone());
        env.sleep(seconds(1)).await;

        // The datacenter that will be left is cut off, and misses a write. Then the others are
        // lost.
        cluster.cut_off(home);
        let lost_session = far.session();
        for _ in 0..LOST {
            lost_session
                .update("INSERT DATA { <urn:lost> <urn:is> 2 }")
                .await
                .context("the majority goes on")?;
        }
        let lost = lost_session.seen().context("the version of its own write")?;
        let lost_id = far.new_id().await?.1;
        for datacenter in &datacenters[1..] {
            cluster.lose_datacenter(datacenter, Loss::Unsynced).await;
        }
        env.sleep(seconds(15)).await;
        world.net().heal();
        ensure!(
            near.update("INSERT DATA { <urn:no> <urn:is> 0 }").await.is_err(),
            "there is no majority"
        );

        let epoch = recover(&mut cluster, home, PATIENCE).await?;
        ensure!(epoch > Epoch(1));
        let written = near
            .update("INSERT DATA { <urn:new> <urn:is> 3 }")
            .await
            .context("a write after the recovery")?
            .version;
        ensure!(written.epoch == epoch, "{written}");
        for key in ["kept", "new"] {
            ensure!(value(near, key, Position::Latest).await?.len() == 1, "{key} is missing");
        }
        ensure!(value(near, "lost", Position::Latest).await?.is_empty(), "a lost entry is visible");

        // The transaction that had read before is retried, and commits once.
        recovered.store(true, Relaxed);
        let done = slow.end().await?.context("the transaction")?;
        ensure!(done.version.epoch == epoch && done.attempts == 2 && done.value, "{done:?}");
        ensure!(
            value(near, "slow", Position::Latest).await?.len() == 1,
            "it did not commit exactly once"
        );

        // A session that has seen retained entries only continues, and can still read its last
        // version.
        ensure!(session.query_all("ASK { <urn:kept> <urn:is> 1 }").await?.version.epoch == epoch);
        let past = near.query_all("ASK { <urn:new> <urn:is> 3 }", Position::Exact(kept)).await?;
        ensure!(
            past.version == Version { epoch, ..kept } && past.shape == Shape::Boolean(false),
            "{past:?}"
        );
        // One that has seen lost entries gets a specific error.
        let error =
            near.query("ASK {}", Position::AtLeast(lost)).await.err().context("an error")?;
        ensure!(
            matches!(error, ClientError::EpochChanged { .. }) && !error.is_retryable(),
            "{error}"
        );
        ensure!(error.to_string().contains(&format!("version {lost} is lost")), "{error}");
        let resumed = near.session_from(lost);
        ensure!(matches!(resumed.query_all("ASK {}").await, Err(ClientError::EpochChanged { .. })));
        resumed.forget();
        resumed.query_all("ASK {}").await?;
        // Its writes do not hide that, and its transactions do not decide on older data.
        let resumed = near.session_from(lost);
        let decided = resumed.transaction(async |tx| tx.query("ASK {}").await.map(drop)).await;
        ensure!(matches!(decided, Err(ClientError::EpochChanged { .. })), "{decided:?}");
        resumed.write(inserting(["urn:after", "urn:is", "urn:written"].map(iri))).await?;
        ensure!(matches!(resumed.query_all("ASK {}").await, Err(ClientError::EpochChanged { .. })));

        // An id that was created at a lost entry is refused until the log reaches that index again.
        // Then it commits once.
        let error = near.update_as(lost_id, LATE).await.err().context("an error for the id")?;
        ensure!(matches!(error, ClientError::BornAhead { .. }) && error.is_retryable(), "{error}");
        let facts = inserting(["urn:late", "urn:is", "urn:wrong"].map(iri));
        let error = near.transact(facts.build(epoch, lost_id, written.index, vec![]), false).await;
        ensure!(matches!(error, Err(ClientError::EpochChanged { .. })), "{error:?}");
        let mut refused = 0;
        while let Err(error) = near.update_as(lost_id, LATE).await {
            ensure!(matches!(error, ClientError::BornAhead { .. }) && refused < LOST, "{error}");
            refused += 1;
            near.update("INSERT DATA { <urn:new> <urn:is> 3 }").await?;
        }
        ensure!(refused > 0 && near.update_as(lost_id, LATE).await?.attempts == 0, "{refused}");
        ensure!(
            value(near, "late", Position::Latest).await?.len() == 1,
            "it did not commit exactly once"
        );

        // The lost log nodes return. They are refused, and their entries stay invisible.
        cluster.start_nodes(&["log-or", "log-ie"]).await?;
        env.sleep(seconds(5)).await;
        near.update("INSERT DATA { <urn:newer> <urn:is> 4 }")
            .await
            .context("a write after the recovery")?;
        ensure!(value(near, "lost", Position::Latest).await?.is_empty(), "a lost entry is visible");
        recover(&mut cluster, home, PATIENCE).await.context("archiving the old logs")?;
        Ok(())
    });
}
