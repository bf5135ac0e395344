//! No byte is free on any log node.

use super::nodes::{HOSTS, LogNodes};
use super::prepared;
use beam_disk::Disk;
use beam_disk::sim::Loss;
use beam_tests::ms;
use beam_wire::Code;
use bytes::Bytes;

/// Another program takes all free space.
fn fill_disks(nodes: &LogNodes) {
    for machine in nodes.machines.values() {
        machine.disk.set_capacity(Some(machine.disk.used()));
    }
}

fn reserves(nodes: &LogNodes) -> [Option<u64>; 3] {
    HOSTS.map(|host| nodes.machines[host].disk.len("reserve").ok())
}

/// The disks fill up while `in_flight` large entries are on their way.
fn truncate_full_disks(seed: u64, in_flight: usize, restarts: bool) {
    prepared(seed, async |mut nodes| {
        (nodes.options.store.reserve_bytes, nodes.options.store.segment_bytes) =
            (4 << 20, 256 << 10);
        nodes.start_all().await;
        let client = nodes.client("va");
        let large = |count| vec![Bytes::from(vec![7; 256 << 10]); count];
        let end = client.append(large(20), nodes.deadline_in(20)).await.unwrap()[19];
        nodes.env.sleep(ms(2000)).await;
        let before = reserves(&nodes);

        fill_disks(&nodes);
        // They may commit or not.
        drop(client.append(large(in_flight), nodes.deadline_in(3)).await);
        if restarts {
            HOSTS.iter().for_each(|host| nodes.kill(host, Loss::Nothing));
            fill_disks(&nodes);
            nodes.start_all().await;
        }
        nodes.wait_for_leader().await;
        nodes.env.sleep(ms(3000)).await;
        assert!(client.tail(true, nodes.deadline_in(5)).await.unwrap() >= end);
        let refused = client.append(vec!["no".into()], nodes.deadline_in(3)).await.unwrap_err();
        assert_eq!(refused.code, Code::Storage, "{refused}");

        client.discard(end.epoch, end.index, nodes.deadline_in(5)).await.unwrap();
        nodes.append(&client, "yes").await;
        assert_eq!(before, [Some(4 << 20); 3]);
        nodes.wait(|c| (reserves(c) == before).then_some(())).await;
    });
}

#[test]
fn a_log_is_truncated_with_no_byte_free() {
    truncate_full_disks(170, 0, false);
    truncate_full_disks(171, 3, false);
}

#[test]
fn a_log_that_restarts_with_no_byte_free_elects_a_leader_and_is_truncated() {
    truncate_full_disks(172, 0, true);
    truncate_full_disks(173, 3, true);
}
