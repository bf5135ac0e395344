//! Timers follow the round trips while a node runs, unless the topology sets them.

use super::nodes::{HOSTS, LogNodes};
use super::{prepared, story};
use beam_disk::sim::Loss;
use beam_tests::{ms, name, seconds};
use beam_wire::env::sim::Link;
use beam_wire::message::log::LogStatusReply;

fn set_round_trips(nodes: &LogNodes, round_trip_ms: u64) {
    let [va, or, ie] = HOSTS.map(|host| nodes.machines[host].address);
    for (from, to) in [(va, or), (or, ie), (ie, va)] {
        nodes.world.net().set_link(from, to, Link::of(ms(round_trip_ms / 2)));
    }
}

async fn status(nodes: &mut LogNodes, host: &str) -> LogStatusReply {
    let operator = nodes.operator("va");
    // DNS needs a moment to name the nodes.
    nodes.env.sleep(ms(500)).await;
    operator.status(&name(host), nodes.deadline_in(5)).await.unwrap()
}

#[test]
fn timers_of_a_slow_start_shrink_without_an_election() {
    prepared(296, async |mut nodes| {
        set_round_trips(&nodes, 240);
        nodes.start_all().await;
        nodes.env.sleep(seconds(15)).await;
        let leader = nodes.wait_for_leader().await;
        let slow = status(&mut nodes, &leader).await;
        assert!(slow.lease_ms > 600, "{slow:?}");

        set_round_trips(&nodes, 2);
        nodes.env.sleep(seconds(12)).await;
        for host in HOSTS {
            let quick = status(&mut nodes, host).await;
            assert_eq!((quick.lease_ms, quick.info.term), (300, slow.info.term), "{quick:?}");
            assert_eq!(quick.warnings, []);
        }
    });
}

#[test]
fn a_leader_is_elected_over_routes_that_have_become_longer_than_the_first_timers() {
    story(295, async |mut nodes| {
        nodes.wait_for_leader().await;
        let first = status(&mut nodes, "log-ie").await;
        assert_eq!(
            (first.heartbeat_ms, first.lease_ms),
            (150, 350),
            "it found no other node, and assumes an ocean"
        );
        let last = status(&mut nodes, "log-va").await;
        assert_eq!(
            (last.heartbeat_ms, last.lease_ms),
            (100, 300),
            "76 ms to ie need only the minimum"
        );

        set_round_trips(&nodes, 400);
        nodes.env.sleep(seconds(5)).await;
        assert!(
            status(&mut nodes, "log-va").await.heartbeat_ms > 400,
            "the answers of the majority would be lost"
        );
        nodes.env.sleep(seconds(75)).await;
        for host in HOSTS {
            let grown = status(&mut nodes, host).await;
            assert!(grown.heartbeat_ms > 400 && grown.warnings.is_empty(), "{grown:?}");
        }

        // With its first timers, openraft would wait no more than 250 ms for a vote.
        let leader = nodes.wait_for_leader().await;
        nodes.kill(&leader, Loss::Unsynced);
        nodes.client("va").append(vec!["far".into()], nodes.deadline_in(30)).await.unwrap();
    });
}

#[test]
fn timers_of_the_topology_stay_and_are_reported_if_they_do_not_fit() {
    prepared(297, async |mut nodes| {
        nodes.options.timer_settings.heartbeat = Some(ms(100));
        nodes.start_all().await;
        nodes.env.sleep(seconds(70)).await;

        let far = status(&mut nodes, "log-or").await;
        let [warning] = &far.warnings[..] else { panic!("one warning is expected: {far:?}") };
        assert!(
            warning
                .message
                .starts_with("the heartbeat of 100ms is shorter than the round trip to log-ie (1"),
            "{warning}"
        );
        assert_eq!(
            status(&mut nodes, "log-va").await.warnings,
            [],
            "its own round trips are shorter"
        );
    });
}
