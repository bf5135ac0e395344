//! Bulk writers follow the link: their bytes are in the log once, and small calls pass them.

use super::{BATCH_BYTES, DATACENTERS, LimitedLinks, facts, large_batch, load, mbit, run};
use anyhow::{Result, ensure};
use beam_tests::{ClientExt, amount, iri, ms, noise, seconds};
use beam_wire::Term;
use beam_wire::env::sim::Bottleneck;
use futures::future::try_join_all;
use std::time::Duration;

const BATCHES: u64 = 16;
const BYTES: usize = BATCHES as usize * BATCH_BYTES;

/// What some work of [`BYTES`] has cost.
#[derive(Debug)]
struct Cost {
    /// The time of the work, as a multiple of the time of its bytes at 20 Mbit/s.
    time: f64,
    slowest_small_call: Duration,
}

/// Fails if the work has caused an election, or has put its bytes into the log more than once.
async fn measure(story: &LimitedLinks, work: impl Future<Output = Result<()>>) -> Result<Cost> {
    let (leader, before, began) =
        (story.leader().await?, story.log_bytes().await?, story.env.now());
    let (done, slowest_small_call) = story.beside_small_calls(&DATACENTERS, work).await?;
    done?;
    let time =
        (story.env.now() - began).as_secs_f64() / (BYTES as f64 / mbit(20).bytes_per_second as f64);
    let cost = Cost { time, slowest_small_call };

    let in_log = (story.log_bytes().await? - before) as f64 / BYTES as f64;
    println!("{cost:?}, {in_log:.2} times in the log");
    ensure!((0.99..1.1).contains(&in_log), "the bytes are {in_log:.2} times in the log: {cost:?}");
    ensure!(story.leader().await? == leader, "the leader has changed: {cost:?}");
    Ok(cost)
}

/// Far from the leader, the time of so short a load varies by a quarter with the packets that a
/// seed loses, from 1.45 to 1.88. So the median counts, and its bound is above that range.
#[test]
fn a_load_takes_about_the_time_of_its_bytes() {
    for (datacenter, time_max, runs) in [("va", 1.5, amount(1, 3)), ("ie", 1.9, 3)] {
        let (mut times, mut slowest) = (Vec::new(), Vec::new());
        for seed in 1..=runs {
            let cost = run(seed, async |story| {
                story.limit_links(mbit(20));
                measure(&story, load(story.client(datacenter), BATCHES)).await
            });
            assert!(cost.slowest_small_call < ms(2000), "{datacenter}: {cost:?}");
            times.push(cost.time);
            slowest.push(cost.slowest_small_call);
        }
        times.sort_by(f64::total_cmp);
        slowest.sort();
        let median = times.len() / 2;
        assert!(
            times[median] < time_max && slowest[median] < ms(1500),
            "{datacenter}: {times:?} {slowest:?}"
        );
    }
}

/// The leader sends each entry twice over its uplink, whose router holds packets for a second.
#[test]
fn a_load_over_shared_uplinks_with_long_queues_causes_no_election() {
    run(2, async |story| {
        DATACENTERS.iter().for_each(|from| {
            story.limit_uplink(from, Some(Bottleneck { queue: seconds(1), ..mbit(20) }))
        });
        let cost = measure(&story, load(story.client("or"), BATCHES)).await?;
        ensure!(cost.time < 4.0 && cost.slowest_small_call < seconds(5), "{cost:?}");
        Ok(())
    });
}

/// As released clients do: all batches at once, each of them repeated on other api nodes.
#[test]
fn impatient_writers_append_their_bytes_once() {
    run(3, async |story| {
        story.limit_links(mbit(20));
        let client = story.client("va").within(seconds(2));
        let write = async |seed| {
            let (version, id) = story.client("va").new_id().await?;
            let transact = large_batch(seed).build(version.epoch, id, version.index, Vec::new());
            for _ in 0..60 {
                if client.transact(transact.clone(), false).await.is_ok() {
                    return Ok(());
                }
            }
            anyhow::bail!("batch {seed} was never acknowledged")
        };
        let cost = measure(&story, async { try_join_all((0..BATCHES).map(write)).await.map(drop) })
            .await?;
        ensure!(cost.slowest_small_call < ms(1200), "{cost:?}");
        Ok(())
    });
}

#[test]
fn an_upload_and_a_large_update_follow_the_link() {
    run(4, async |story| {
        story.limit_links(mbit(20));
        let client = story.client("or");
        let upload = async {
            let mut bulk = client.bulk().await?;
            for fact in facts(0, BYTES / 10_000, 10_000) {
                bulk.insert(fact, None).await?;
            }
            Ok(bulk.commit().await.map(drop)?)
        };
        let cost = measure(&story, upload).await?;
        ensure!(cost.time < 1.9 && cost.slowest_small_call < seconds(2), "{cost:?}");

        let update = "INSERT { ?s <urn:longer> ?longer } WHERE { ?s <urn:text> ?text \
                      FILTER(STRLEN(?text) > 100) BIND(CONCAT('>', ?text) AS ?longer) }";
        let cost = measure(&story, async { Ok(client.update(update).await.map(drop)?) }).await?;
        ensure!(cost.time < 2.0 && cost.slowest_small_call < seconds(2), "{cost:?}");
        Ok(())
    });
}

/// The log gives equal parts one index, which a commit may name only once.
#[test]
fn a_transaction_may_have_equal_parts() {
    run(5, async |story| {
        let (client, graph) = (story.client("va"), iri("urn:graph"));
        let mut bulk = client.bulk().await?;
        for _ in 0..3 {
            for fact in facts(0, 10, 10_000) {
                bulk.insert(fact, Some(graph.clone())).await?;
            }
            bulk.flush().await?;
        }
        bulk.commit().await?;
        let rows = client.rows("SELECT ?s { GRAPH <urn:graph> { ?s ?p ?o } }").await?;
        ensure!(rows.len() == 10);
        ensure!(story.log_bytes().await? < 150_000, "the part is in the log twice");
        Ok(())
    });
}

/// The two texts differ only at their ends, so their other pieces are equal.
#[test]
fn the_parts_of_a_transaction_may_have_equal_pieces() {
    run(6, async |story| {
        let (client, text) = (story.client("va"), noise(1, 3_000_000));
        let fact = |end| [iri("urn:a"), iri("urn:text"), Term::string(format!("{text}{end}"))];
        let mut bulk = client.bulk().await?;
        bulk.insert(fact('a'), None).await?;
        bulk.insert(fact('b'), None).await?;
        bulk.commit().await?;

        let rows = client.rows("SELECT ?o { <urn:a> ?p ?o } ORDER BY ?o").await?;
        ensure!(
            rows == ['a', 'b'].map(|end| [Some(fact(end)[2].clone())]),
            "{} other rows",
            rows.len()
        );
        Ok(())
    });
}
