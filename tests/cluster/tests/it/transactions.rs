//! Transactions on other facts do not conflict, and the id of a transaction expires. The simulator
//! checks them under faults.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, ClientError, Transaction};
use beam_tests::layouts::{logs_and_va, one_replica};
use beam_tests::{
    ClientExt, SimCluster, all_finished, amount, inserting, integer, next_changes, refused_with,
    seconds, simulate, urn,
};
use beam_wire::Code;
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// Runs transactions on two accounts that no other client uses; counts transactions and conflicts.
async fn alone(
    env: Env,
    client: Client,
    client_number: usize,
    end: tokio::time::Instant,
    counts: Arc<[AtomicU64; 2]>,
) {
    let accounts = [0, 1].map(|n| format!("account:{client_number}-{n}"));
    let mut turn = 0;
    while env.now() < end {
        turn += 1;
        let attempt = |tx: Transaction| {
            let accounts = &accounts;
            async move {
                for account in accounts {
                    let found = tx
                        .query(&format!("SELECT ?o {{ <urn:{account}> <urn:balance> ?o }}"))
                        .await?;
                    for old in found.rows.into_iter().flatten().flatten() {
                        tx.delete([urn(account), urn("balance"), old], None)?;
                    }
                    tx.insert([urn(account), urn("balance"), integer(turn)], None)?;
                }
                Ok::<_, ClientError>(())
            }
        };
        let attempts =
            client.transaction(attempt).await.expect("no conflict and no fault").attempts;
        counts[0].fetch_add(1, Relaxed);
        counts[1].fetch_add(u64::from(attempts - 1), Relaxed);
    }
}

/// Eighteen clients in three datacenters read and write the same predicate of subjects of their
/// own. They conflict only through hash collisions in the write history.
#[test]
fn disjoint_transactions_do_not_conflict() {
    simulate(9, async |world| {
        let mut cluster = SimCluster::start_with(world, |topology| {
            one_replica(topology);
            // Collisions become rare only with the slots of a real cluster.
            topology.verdicts.slots_log2 = 20;
        })
        .await?;
        let env = cluster.env();
        let clients = cluster.clients().await?;
        let counts = Arc::new([AtomicU64::new(0), AtomicU64::new(0)]);
        let end = env.now() + seconds(amount(3, 6));
        let mut tasks = Vec::new();
        for (place, client) in clients.values().enumerate() {
            for client_number in 0..6 {
                let work = alone(
                    env.clone(),
                    client.clone(),
                    place * 6 + client_number,
                    end,
                    counts.clone(),
                );
                tasks.push(env.tasks().serve("alone", work));
            }
        }
        all_finished(&tasks).await?;
        let [transactions, conflicts] = [0, 1].map(|n| counts[n].load(Relaxed));
        println!("{transactions} disjoint transactions, {conflicts} conflicts");
        ensure!(transactions > 300, "only {transactions} transactions");
        ensure!(
            conflicts * 200 <= transactions,
            "{conflicts} conflicts in {transactions} transactions"
        );
        Ok(())
    });
}

/// The window in which transaction ids are remembered, in entries.
const WINDOW: u64 = 64;

#[test]
fn an_expired_transaction_id_is_refused() {
    simulate(31, expired_id);
}

/// A client retries an update with its id: soon after, and when the id has expired. The facts were
/// deleted in between, so that a second execution would be visible.
async fn expired_id(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start_with(world, |topology| {
        logs_and_va(topology);
        topology.verdicts.window = WINDOW;
    })
    .await?;
    let client = cluster.writer().await?;
    let (_, id) = client.new_id().await?;
    let kept = "INSERT DATA { <urn:kept> <urn:p> 1 }";
    let first = client.update_as(id, kept).await?.version;
    client.update("DELETE DATA { <urn:kept> <urn:p> 1 }").await?;
    let soon = client.update_as(id, kept).await?;
    ensure!((soon.version, soon.attempts) == (first, 0), "{soon:?}, expected the version {first}");
    let there = async || client.holds("<urn:kept> <urn:p> 1").await;
    ensure!(!there().await?, "it was executed twice");

    for n in 0..WINDOW {
        client.update(&format!("INSERT DATA {{ <urn:other> <urn:p> {n} }}")).await?;
    }
    let is_unknown = |error: &ClientError| {
        matches!(error, ClientError::OutcomeUnknown { .. }) && !error.is_retryable()
    };
    let error = client.update_as(id, kept).await.err().context("an error for the expired id")?;
    ensure!(is_unknown(&error), "{error}");
    let error = client.committed(id).await.err().context("an error for its outcome")?;
    ensure!(is_unknown(&error), "{error}");
    // So does a transaction that is already built.
    let facts = inserting([urn("kept"), urn("p"), integer(1)]);
    let transact = facts.build(first.epoch, id, id.born, Vec::new());
    let error = client
        .transact(transact, true)
        .await
        .err()
        .context("an error for the expired transaction")?;
    ensure!(is_unknown(&error), "{error}");
    ensure!(!there().await?, "it was executed again");

    // The verdicts of such old entries are gone, so a watch from there fails permanently.
    let mut watch = client.watch(first);
    refused_with(next_changes(&mut watch).await, Code::TooOld)?;
    Ok(())
}
