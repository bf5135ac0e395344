//! No byte is free on any log node.

use super::cluster::Cluster;
use super::{disk, ms, wan};
use beam_disk::Disk;
use beam_disk::sim::Loss;
use beam_wire::Code;
use beam_wire::env::sim::SimWorld;
use bytes::Bytes;

const HOSTS: [&str; 3] = ["log-va", "log-or", "log-ie"];

/// Another program takes all free space.
fn fill_disks(cluster: &Cluster) {
    for machine in cluster.machines.values() {
        machine.disk.set_capacity(Some(machine.disk.used()));
    }
}

fn reserves(cluster: &Cluster) -> [Option<u64>; 3] {
    HOSTS.map(|host| cluster.machines[host].disk.len("reserve").ok())
}

/// The disks fill up while `in_flight` large entries are on their way.
fn truncate_full_disks(seed: u64, in_flight: usize, restarts: bool) {
    SimWorld::run(seed, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        (cluster.options.store.reserve_bytes, cluster.options.store.segment_bytes) =
            (4 << 20, 256 << 10);
        cluster.start_all().await;
        let client = cluster.client("va");
        let large = |count| vec![Bytes::from(vec![7; 256 << 10]); count];
        let end = client.append(large(20), cluster.deadline_in(20)).await.unwrap()[19];
        cluster.env.sleep(ms(2000)).await;
        let before = reserves(&cluster);

        fill_disks(&cluster);
        // They may commit or not.
        drop(client.append(large(in_flight), cluster.deadline_in(3)).await);
        if restarts {
            HOSTS.iter().for_each(|host| cluster.kill(host, Loss::Nothing));
            fill_disks(&cluster);
            cluster.start_all().await;
        }
        cluster.wait_for_leader().await;
        cluster.env.sleep(ms(3000)).await;
        assert!(client.tail(true, cluster.deadline_in(5)).await.unwrap() >= end);
        let refused = client.append(vec!["no".into()], cluster.deadline_in(3)).await.unwrap_err();
        assert_eq!(refused.code, Code::Storage, "{refused}");

        client.discard(end.epoch, end.index, cluster.deadline_in(5)).await.unwrap();
        client.append(vec!["yes".into()], cluster.deadline_in(10)).await.unwrap();
        assert_eq!(before, [Some(4 << 20); 3]);
        cluster.wait(|c| (reserves(c) == before).then_some(())).await;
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
