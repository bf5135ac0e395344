//! What appends and linearizable reads wait for: one round trip, also after the leader has changed,
//! and whatever packets are lost.

use super::members::apply;
use super::nodes::LogNodes;
use super::{disk, story, wan};
use beam_tests::{ms, simulate};
use beam_wire::Name;
use beam_wire::env::sim::Link;
use beam_wire::message::log::Change;
use bytes::Bytes;
use futures::future::join_all;

/// Appends and linearizable tails take the round trip to the leader, or from the leader to its
/// nearest follower.
pub async fn assert_one_round_trip(nodes: &mut LogNodes) {
    let clients = ["va", "or", "ie"].map(|dc| (dc, nodes.client(dc)));
    for (_, client) in &clients {
        nodes.append(client, "warm").await;
    }
    let leader = nodes.wait_for_leader().await;
    let expected = match nodes.machines[&leader].node.datacenter.as_str() {
        "va" => [60, 60, 76],
        "or" => [60, 60, 130],
        _ => [76, 130, 76],
    };
    for ((dc, client), expected) in clients.iter().zip(expected) {
        let appender = client.appender();
        appender.append("warm".into(), nodes.deadline_in(10)).await.unwrap();
        let began = nodes.env.now();
        for _ in 0..20 {
            appender.append("x".into(), nodes.deadline_in(10)).await.unwrap();
        }
        let appended = nodes.env.now();
        for _ in 0..20 {
            client.tail(true, nodes.deadline_in(10)).await.unwrap();
        }
        for (what, took) in
            [("an append", appended - began), ("a linearizable tail", nodes.env.now() - appended)]
        {
            let mean = took / 20;
            println!("{dc}, {leader} leads: {what} takes {mean:?}, the round trip {expected} ms");
            assert!(
                mean < ms(expected + 8),
                "{dc}: {what} takes {mean:?} for a round trip of {expected} ms"
            );
        }
    }
}

#[test]
fn an_append_takes_only_its_round_trips() {
    story(7, async |mut nodes| assert_one_round_trip(&mut nodes).await);
}

#[test]
fn a_linearizable_tail_takes_one_round_trip_under_steady_writes() {
    story(10, async |mut nodes| {
        nodes.wait_for_leader().await;
        let _writers = super::transfer::busy(&mut nodes, "va", 16);
        assert_one_round_trip(&mut nodes).await;
    });
}

/// The new leader knows where the log of each voter ends, whatever its length.
#[test]
fn an_append_takes_only_its_round_trips_after_a_transfer() {
    story(8, async |mut nodes| {
        let client = nodes.client("va");
        client.append(vec!["x".into(); 3000], nodes.deadline_in(10)).await.unwrap();
        let operator = nodes.operator("va");
        for to in ["log-ie", "log-or", "log-va", "log-or"] {
            apply(&nodes, &operator, &Change::Lead { node: Name::new(to).unwrap() }, false)
                .await
                .unwrap();
            nodes.wait_until_led_by(to).await;
            assert_one_round_trip(&mut nodes).await;
        }
    });
}

#[test]
fn packet_loss_does_not_limit_the_rate() {
    const ENTRIES: usize = 3000;
    const ENTRY_BYTES: usize = 16 << 10;
    simulate(9, async |world| {
        let mut nodes = LogNodes::new(&world, disk(), Link { loss: 0.005, ..wan() });
        nodes.start_all().await;
        let appender = nodes.client("va").appender();
        appender.append("warm".into(), nodes.deadline_in(10)).await.unwrap();
        let began = nodes.env.now();
        let body = Bytes::from(vec![7; ENTRY_BYTES]);
        let appends = (0..ENTRIES).map(|_| appender.append(body.clone(), nodes.deadline_in(60)));
        assert!(join_all(appends).await.iter().all(Result::is_ok));
        let rate = (ENTRIES * ENTRY_BYTES) as f64 / (nodes.env.now() - began).as_secs_f64();
        println!("{:.1} MB/s", rate / 1e6);
        assert!(rate > 10e6, "{rate} bytes/s");
        Ok(())
    });
}
