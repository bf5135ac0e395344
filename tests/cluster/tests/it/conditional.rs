//! A write that depends on a read takes one round trip between datacenters, and never rests on an
//! outdated read.

use anyhow::{Result, ensure};
use beam_client::{Client, ClientError, Transaction};
use beam_tests::layouts::one_replica;
use beam_tests::{ClientExt, SimCluster, integer, iri, ms, name, seconds, simulate};
use beam_wire::Term;
use futures::future::try_join_all;
use std::error::Error;

const INCREMENT: &str = "DELETE { <urn:counter> <urn:is> ?n } INSERT { <urn:counter> <urn:is> \
                         ?next } WHERE { <urn:counter> <urn:is> ?n BIND(?n + 1 AS ?next) }";
const COUNTER: &str = "SELECT ?n (?n + 1 AS ?next) { <urn:counter> <urn:is> ?n }";

/// The story gets clients in `va`, where the leader is, in `or` and in `ie`. A write from `or` is
/// acknowledged before `ie` hears of it.
fn story(story: impl AsyncFnOnce([Client; 3]) -> Result<()>) {
    simulate(41, async |world| {
        let mut cluster = SimCluster::start_with(world, one_replica).await?;
        let clients = cluster.clients().await?;
        cluster.sleep(seconds(10)).await;
        for client in clients.values() {
            client.update("INSERT DATA { <urn:counter> <urn:is> 0 }").await?;
        }
        story(["va", "or", "ie"].map(|home| clients[&name(home)].clone())).await
    });
}

fn counter(value: Option<Term>) -> [Term; 3] {
    [iri("urn:counter"), iri("urn:is"), value.expect("it is bound")]
}

async fn increment(tx: Transaction) -> Result<(), ClientError> {
    let row = tx.query(COUNTER).await?.rows.remove(0);
    tx.delete(counter(row[0].clone()), None)?;
    tx.insert(counter(row[1].clone()), None)
}

async fn expect_counter(client: &Client, expected: u32) -> Result<()> {
    let rows = client.rows(COUNTER).await?;

    ensure!(rows.len() == 1 && rows[0][0] == Some(integer(expected)), "{rows:?}");
    Ok(())
}

#[test]
fn updates_and_transactions_take_one_round_trip_from_every_datacenter() {
    story(async |clients| {
        for (client, round_trip) in clients.iter().zip([ms(60), ms(60), ms(76)]) {
            client.update(INCREMENT).await?;
            for is_update in [true, false, false, true] {
                let began = client.env().now();
                let attempts = match is_update {
                    true => client.update(INCREMENT).await?.attempts,
                    false => client.transaction(increment).await?.attempts,
                };
                let took = client.env().now() - began;
                // Each hop within a simulated datacenter takes a millisecond.
                ensure!(
                    attempts == 1 && took < round_trip + ms(30),
                    "{attempts} attempts in {took:?}"
                );
            }
        }
        expect_counter(&clients[0], 15).await
    });
}

#[test]
fn an_update_that_finds_nothing_or_fails_has_missed_no_write() {
    story(async |[_, or, ie]| {
        or.update("INSERT DATA { <urn:job> <urn:is> 1 }").await?;
        ie.update("DELETE WHERE { <urn:job> <urn:is> ?n }").await?;
        assert!(!ie.holds("<urn:job> ?p ?o").await?);

        ie.update("INSERT DATA { GRAPH <urn:g> { <urn:job> <urn:is> 1 } }").await?;
        or.update("DELETE DATA { GRAPH <urn:g> { <urn:job> <urn:is> 1 } }").await?;
        ie.update("CREATE GRAPH <urn:g>").await?;
        Ok(())
    });
}

#[test]
fn the_counts_of_an_update_have_missed_no_write() {
    story(async |[_, or, ie]| {
        or.update("INSERT DATA { <urn:job> <urn:is> 1 }").await?;
        let (_, effect) = ie.update_counted("DELETE DATA { <urn:job> <urn:is> 1 }").await?;
        assert_eq!(effect.map(|effect| effect.deleted), Some(1));

        // A second evaluation would choose other values.
        let values: String = (0..300).map(|value| format!("{value} ")).collect();
        let draw = format!(
            "INSERT {{ <urn:lot> <urn:is> ?n }} WHERE {{ VALUES ?n {{ {values} }} FILTER(RAND() < \
             0.5) }}"
        );
        or.update("INSERT DATA { <urn:job> <urn:is> 2 }").await?;
        let (_, effect) = ie.update_counted(&draw).await?;
        let drawn = ie.rows("SELECT * { <urn:lot> <urn:is> ?n }").await?.len();
        assert_eq!(effect.map(|effect| effect.inserted), Some(drawn as u64));
        Ok(())
    });
}

#[test]
fn a_transaction_that_only_reads_refuses_or_panics_has_missed_no_write() {
    story(async |[_, or, ie]| {
        let reactions: [fn() -> Result<bool>; 3] =
            [|| Ok(false), || anyhow::bail!("no job"), || panic!("no job")];
        for (job, if_missing) in reactions.into_iter().enumerate() {
            let written =
                or.update(&format!("INSERT DATA {{ <urn:job> <urn:is> {job} }}")).await?.version;
            let attempt = |tx: Transaction| async move {
                let is_there =
                    tx.query(&format!("ASK {{ <urn:job> <urn:is> {job} }}")).await?.boolean();
                if is_there == Some(true) { Ok(true) } else { if_missing() }
            };
            let done = ie.transaction(attempt).await?;
            assert_eq!((done.value, done.version, done.attempts), (true, written, 2), "job {job}");
        }
        let unchanged = ie.transaction(|tx| async move { tx.query(COUNTER).await }).await?;
        assert_eq!(unchanged.attempts, 1);
        Ok(())
    });
}

#[test]
fn a_refusal_is_returned_and_its_error_need_not_be_send() {
    fn sendable<F: Send>(future: F) -> F {
        future
    }
    story(async |[va, ..]| {
        let refuse = |tx: Transaction| async move {
            increment(tx).await?;
            Err::<(), Box<dyn Error>>("refused".into())
        };
        assert_eq!(sendable(va.transaction(refuse)).await.unwrap_err().to_string(), "refused");
        expect_counter(&va, 0).await
    });
}

#[test]
fn sixteen_writers_of_one_fact_lose_no_increment() {
    story(async |clients| {
        let write = async |number: usize| {
            let client = &clients[number % 3];
            client.update(INCREMENT).await?;
            client.transaction(increment).await
        };
        let began = clients[0].env().now();
        try_join_all((0..16).map(write)).await?;
        println!("32 increments take {:?}", clients[0].env().now() - began);
        expect_counter(&clients[0], 32).await
    });
}
