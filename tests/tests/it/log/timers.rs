//! Timers follow the round trips while a node runs, unless the topology sets them.

use super::cluster::Cluster;
use super::{disk, ms, story, wan};
use beam_disk::sim::Loss;
use beam_testbed::name;
use beam_tests::seconds;
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::message::log::LogStatusReply;

const HOSTS: [&str; 3] = ["log-va", "log-or", "log-ie"];

fn set_round_trips(cluster: &Cluster, round_trip_ms: u64) {
    let [va, or, ie] = HOSTS.map(|host| cluster.machines[host].address);
    for (from, to) in [(va, or), (or, ie), (ie, va)] {
        cluster.world.net().set_link(from, to, Link::of(ms(round_trip_ms / 2)));
    }
}

async fn status(cluster: &mut Cluster, host: &str) -> LogStatusReply {
    let operator = cluster.operator("va");
    // DNS needs a moment to name the nodes.
    cluster.env.sleep(ms(500)).await;
    operator.status(&name(host), cluster.deadline_in(5)).await.unwrap()
}

#[test]
fn timers_of_a_slow_start_shrink_without_an_election() {
    SimWorld::run(296, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        set_round_trips(&cluster, 240);
        cluster.start_all().await;
        cluster.env.sleep(seconds(15)).await;
        let leader = cluster.wait_for_leader().await;
        let slow = status(&mut cluster, &leader).await;
        assert!(slow.lease_ms > 600, "{slow:?}");

        set_round_trips(&cluster, 2);
        cluster.env.sleep(seconds(12)).await;
        for host in HOSTS {
            let quick = status(&mut cluster, host).await;
            assert_eq!((quick.lease_ms, quick.info.term), (300, slow.info.term), "{quick:?}");
            assert_eq!(quick.warnings, []);
        }
    });
}

#[test]
fn a_leader_is_elected_over_routes_that_have_become_longer_than_the_first_timers() {
    story(295, async |mut cluster| {
        cluster.wait_for_leader().await;
        let first = status(&mut cluster, "log-ie").await;
        assert_eq!(
            (first.heartbeat_ms, first.lease_ms),
            (150, 350),
            "it found no other node, and assumes an ocean"
        );
        let last = status(&mut cluster, "log-va").await;
        assert_eq!(
            (last.heartbeat_ms, last.lease_ms),
            (100, 300),
            "76 ms to ie need only the minimum"
        );

        set_round_trips(&cluster, 400);
        cluster.env.sleep(seconds(5)).await;
        assert!(
            status(&mut cluster, "log-va").await.heartbeat_ms > 400,
            "the answers of the majority would be lost"
        );
        cluster.env.sleep(seconds(75)).await;
        for host in HOSTS {
            let grown = status(&mut cluster, host).await;
            assert!(grown.heartbeat_ms > 400 && grown.warnings.is_empty(), "{grown:?}");
        }

        // With its first timers, openraft would wait no more than 250 ms for a vote.
        let leader = cluster.wait_for_leader().await;
        cluster.kill(&leader, Loss::Unsynced);
        cluster.client("va").append(vec!["far".into()], cluster.deadline_in(30)).await.unwrap();
    });
}

#[test]
fn timers_of_the_topology_stay_and_are_reported_if_they_do_not_fit() {
    SimWorld::run(297, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        cluster.options.timer_settings.heartbeat = Some(ms(100));
        cluster.start_all().await;
        cluster.env.sleep(seconds(70)).await;

        let far = status(&mut cluster, "log-or").await;
        let [warning] = &far.warnings[..] else { panic!("one warning is expected: {far:?}") };
        assert!(
            warning
                .message
                .starts_with("the heartbeat of 100ms is shorter than the round trip to log-ie (1"),
            "{warning}"
        );
        assert_eq!(
            status(&mut cluster, "log-va").await.warnings,
            [],
            "its own round trips are shorter"
        );
    });
}
