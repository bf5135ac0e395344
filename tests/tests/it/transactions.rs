//! Transactions on other facts do not conflict, and the id of a transaction expires. The simulator
//! checks them under faults.

use anyhow::{Context, Result, ensure};
use beam_client::{Builder, Client, ClientError, Position, Transaction};
use beam_tests::{SimCluster, all_finished, with_large_stack};
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::{Code, Term};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

fn iri(text: impl AsRef<str>) -> Term {
    Term::Iri(format!("urn:{}", text.as_ref()))
}

fn number(n: i64) -> Term {
    Term::Literal {
        lexical: n.to_string(),
        datatype: "http://www.w3.org/2001/XMLSchema#integer".to_owned(),
    }
}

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
                        tx.delete([iri(account), iri("balance"), old], None)?;
                    }
                    tx.insert([iri(account), iri("balance"), number(turn)], None)?;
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
    with_large_stack(|| {
        SimWorld::run(9, |world| async move {
            let mut cluster =
                SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 20).await?;
            let env = cluster.env();
            let clients = cluster.clients(PATIENCE).await?;
            let counts = Arc::new([AtomicU64::new(0), AtomicU64::new(0)]);
            let end = env.now() + Duration::from_secs(6);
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
        })
    });
}

/// The window in which transaction ids are remembered, in entries.
const WINDOW: u64 = 200;

#[test]
fn an_expired_transaction_id_is_refused() {
    with_large_stack(|| SimWorld::run(31, expired_id));
}

/// A client retries an update with its id: soon after, and when the id has expired. The facts were
/// deleted in between, so that a second execution would be visible.
async fn expired_id(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start(world, 0.0, |topology| {
        topology.verdicts.slots_log2 = 12;
        topology.verdicts.window = WINDOW;
    })
    .await?;
    let clients = cluster.clients(PATIENCE).await?;
    let client = clients[&cluster.topology.datacenters[0]].clone();
    let (_, id) = client.new_id().await?;
    let kept = "INSERT DATA { <urn:kept> <urn:p> 1 }";
    let first = client.update_as(id, kept).await?.version;
    client.update("DELETE DATA { <urn:kept> <urn:p> 1 }").await?;
    let soon = client.update_as(id, kept).await?;
    ensure!((soon.version, soon.attempts) == (first, 0), "{soon:?}, expected the version {first}");
    let there = async || {
        anyhow::Ok(
            client.query_all("ASK { <urn:kept> <urn:p> 1 }", Position::Latest).await?.boolean(),
        )
    };
    ensure!(there().await? == Some(false), "it was executed twice");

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
    let mut facts = Builder::new();
    facts.insert([iri("kept"), iri("p"), number(1)], None)?;
    let transact = facts.build(first.epoch, id, id.born, Vec::new());
    let error = client
        .transact(transact, true)
        .await
        .err()
        .context("an error for the expired transaction")?;
    ensure!(is_unknown(&error), "{error}");
    ensure!(there().await? == Some(false), "it was executed again");

    // The verdicts of such old entries are gone, so a watch from there fails permanently.
    let mut watch = client.watch(first);
    let error = loop {
        match watch.next().await {
            Ok(changed) => anyhow::bail!("the watch returned {}", changed.version),
            Err(error) if error.is_retryable() => {}
            Err(error) => break error,
        }
    };
    ensure!(error.code() == Some(Code::TooOld), "{error}");
    Ok(())
}
