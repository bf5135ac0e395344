//! A disk whose syncs do not end.

use super::cluster::Cluster;
use super::{disk, ms, wan};
use beam_disk::sim::Loss;
use beam_testbed::name;
use beam_wire::env::sim::SimWorld;

/// With `truncates`, openraft waits for the disk when it begins to hang.
fn hang_at_the_leader(seed: u64, truncates: bool) {
    SimWorld::run(seed, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        cluster.options.preferred = Some(name("va"));
        cluster.start_all().await;
        cluster.wait_until_led_by("log-va").await;
        let clients = ["va", "or", "ie"].map(|dc| cluster.client(dc));
        let before =
            clients[0].append(vec!["before".into()], cluster.deadline_in(10)).await.unwrap()[0];
        cluster.env.sleep(ms(3000)).await;

        cluster.machines["log-va"].disk.hang_syncs(true);
        let began = cluster.env.now();
        if truncates {
            clients[0].discard(before.epoch, before.index, cluster.deadline_in(5)).await.unwrap();
        } else {
            clients[0].append(vec!["during".into()], cluster.deadline_in(5)).await.unwrap();
        }
        let successor = cluster.wait(|c| c.leader().filter(|leader| leader != "log-va")).await;
        let took = cluster.env.now() - began;
        assert!(took < ms(2000), "the leader handed over after {took:?}");

        let term = cluster.info(&successor).unwrap().term;
        for _ in 0..10 {
            for client in &clients {
                let written =
                    client.append(vec!["after".into()], cluster.deadline_in(2)).await.unwrap()[0];
                assert!(client.tail(true, cluster.deadline_in(2)).await.unwrap() >= written);
            }
            cluster.env.sleep(ms(1000)).await;
        }
        assert_eq!(cluster.info(&successor).unwrap().term, term, "leadership has moved again");
        let warnings = async || {
            clients[0].status(&name("log-va"), cluster.deadline_in(2)).await.unwrap().warnings
        };
        let found = warnings().await;
        assert!(found.iter().any(|warning| warning.message.contains("disk hangs")), "{found:?}");

        cluster.machines["log-va"].disk.hang_syncs(false);
        cluster.wait_until_led_by("log-va").await;
        assert_eq!(warnings().await, []);
    });
}

#[test]
fn a_leader_whose_disk_hangs_hands_over_within_two_seconds() {
    hang_at_the_leader(180, false);
    hang_at_the_leader(181, true);
}

/// The follower has the truncated entries in memory, so openraft would acknowledge the snapshot of
/// them at once.
#[test]
fn a_follower_whose_disk_hangs_during_a_truncation_keeps_its_vote_after_a_power_cut() {
    SimWorld::run(183, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        cluster.options.preferred = Some(name("va"));
        cluster.start_all().await;
        cluster.wait_until_led_by("log-va").await;
        let client = cluster.client("va");
        let mut last =
            client.append(vec!["before".into()], cluster.deadline_in(10)).await.unwrap()[0];
        cluster.env.sleep(ms(3000)).await;
        let (raft_id, on_disk) = (cluster.info("log-ie").unwrap().raft_id, last.index);

        cluster.machines["log-ie"].disk.hang_syncs(true);
        for _ in 0..5 {
            last = client.append(vec!["during".into()], cluster.deadline_in(5)).await.unwrap()[0];
        }
        // Until then, the leader keeps what the follower lacks.
        cluster.env.sleep(ms(65_000)).await;
        client.discard(last.epoch, last.index, cluster.deadline_in(5)).await.unwrap();
        cluster.env.sleep(ms(5000)).await;
        let members = cluster.info("log-va").unwrap().members;
        assert_eq!(
            members.iter().find(|member| member.raft_id == raft_id).unwrap().matched,
            Some(on_disk)
        );

        cluster.kill("log-ie", Loss::Unsynced);
        cluster.machines["log-ie"].disk.hang_syncs(false);
        cluster.start("log-ie").await;
        cluster.wait_until_committed("log-ie", last.index).await;
        assert_eq!(cluster.info("log-ie").unwrap().raft_id, raft_id);
    });
}

/// Only its progress is unsaved, for which openraft does not wait: it would go on answering
/// heartbeats.
#[test]
fn leadership_does_not_return_to_a_voter_whose_disk_hangs_in_an_idle_log() {
    SimWorld::run(182, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        cluster.options.preferred = Some(name("va"));
        cluster.start_all().await;
        cluster.wait_until_led_by("log-va").await;
        let client = cluster.client("or");
        cluster.stop("log-va").await;
        client.append(vec!["without va".into()], cluster.deadline_in(10)).await.unwrap();
        cluster.start("log-va").await;
        let last =
            client.append(vec!["with va".into()], cluster.deadline_in(10)).await.unwrap()[0].index;
        cluster.wait_until_committed("log-va", last).await;
        cluster.env.sleep(ms(50)).await;
        cluster.machines["log-va"].disk.hang_syncs(true);
        let term = cluster.info("log-or").unwrap().term;
        cluster.env.sleep(ms(30_000)).await;
        assert_eq!(cluster.info("log-or").unwrap().term, term);
    });
}
