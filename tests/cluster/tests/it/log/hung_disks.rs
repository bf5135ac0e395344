//! A disk whose syncs do not end.

use super::prepared;
use beam_disk::sim::Loss;
use beam_tests::{ms, name};

/// With `truncates`, openraft waits for the disk when it begins to hang.
fn hang_at_the_leader(seed: u64, truncates: bool) {
    prepared(seed, async |mut nodes| {
        nodes.start_led_by_va().await;
        let clients = nodes.clients();
        let before = nodes.append(&clients[0], "before").await;
        nodes.env.sleep(ms(3000)).await;

        nodes.machines["log-va"].disk.hang_syncs(true);
        let began = nodes.env.now();
        if truncates {
            clients[0].discard(before.epoch, before.index, nodes.deadline_in(5)).await.unwrap();
        } else {
            clients[0].append(vec!["during".into()], nodes.deadline_in(5)).await.unwrap();
        }
        let successor = nodes.wait(|c| c.leader().filter(|leader| leader != "log-va")).await;
        let took = nodes.env.now() - began;
        assert!(took < ms(2000), "the leader handed over after {took:?}");

        let term = nodes.info(&successor).unwrap().term;
        for _ in 0..10 {
            for client in &clients {
                let written =
                    client.append(vec!["after".into()], nodes.deadline_in(2)).await.unwrap()[0];
                assert!(client.tail(true, nodes.deadline_in(2)).await.unwrap() >= written);
            }
            nodes.env.sleep(ms(1000)).await;
        }
        assert_eq!(nodes.info(&successor).unwrap().term, term, "leadership has moved again");
        let warnings = async || {
            clients[0].status(&name("log-va"), nodes.deadline_in(2)).await.unwrap().warnings
        };
        let found = warnings().await;
        assert!(found.iter().any(|warning| warning.message.contains("disk hangs")), "{found:?}");

        nodes.machines["log-va"].disk.hang_syncs(false);
        nodes.wait_until_led_by("log-va").await;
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
    prepared(183, async |mut nodes| {
        nodes.start_led_by_va().await;
        let client = nodes.client("va");
        let mut last = nodes.append(&client, "before").await;
        nodes.env.sleep(ms(3000)).await;
        let (raft_id, on_disk) = (nodes.info("log-ie").unwrap().raft_id, last.index);

        nodes.machines["log-ie"].disk.hang_syncs(true);
        for _ in 0..5 {
            last = client.append(vec!["during".into()], nodes.deadline_in(5)).await.unwrap()[0];
        }
        // Until then, the leader keeps what the follower lacks.
        nodes.env.sleep(ms(65_000)).await;
        client.discard(last.epoch, last.index, nodes.deadline_in(5)).await.unwrap();
        nodes.env.sleep(ms(5000)).await;
        let members = nodes.info("log-va").unwrap().members;
        assert_eq!(
            members.iter().find(|member| member.raft_id == raft_id).unwrap().matched,
            Some(on_disk)
        );

        nodes.kill("log-ie", Loss::Unsynced);
        nodes.machines["log-ie"].disk.hang_syncs(false);
        nodes.start("log-ie").await;
        nodes.wait_until_committed("log-ie", last.index).await;
        assert_eq!(nodes.info("log-ie").unwrap().raft_id, raft_id);
    });
}

/// Only its progress is unsaved, for which openraft does not wait: it would go on answering
/// heartbeats.
#[test]
fn leadership_does_not_return_to_a_voter_whose_disk_hangs_in_an_idle_log() {
    prepared(182, async |mut nodes| {
        nodes.start_led_by_va().await;
        let client = nodes.client("or");
        nodes.stop("log-va").await;
        nodes.append(&client, "without va").await;
        nodes.start("log-va").await;
        let last = nodes.append(&client, "with va").await.index;
        nodes.wait_until_committed("log-va", last).await;
        nodes.env.sleep(ms(50)).await;
        nodes.machines["log-va"].disk.hang_syncs(true);
        let term = nodes.info("log-or").unwrap().term;
        nodes.env.sleep(ms(30_000)).await;
        assert_eq!(nodes.info("log-or").unwrap().term, term);
    });
}
