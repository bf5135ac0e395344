//! Disks that fill up, fail, or rot.

use super::cluster::Cluster;
use super::{disk, ms, wan};
use beam_disk::Disk;
use beam_disk::sim::{Loss, SimDisk};
use beam_log::recovery::rebuild::rebuild;
use beam_remote::log::RemoteLog;
use beam_testbed::name;
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::error::Retry;
use beam_wire::{Code, LogIndex};
use bytes::Bytes;

const RESERVE: u64 = 8 << 20;

/// Runs a test on a cluster whose log nodes keep disk space in reserve.
fn story<F: Future>(seed: u64, test: impl FnOnce(Cluster) -> F) -> F::Output {
    SimWorld::run(seed, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        cluster.options.store.reserve_bytes = RESERVE;
        cluster.start_all().await;
        test(cluster).await
    })
}

/// Fills the disk of a node, except for this many bytes.
fn fill_disk(cluster: &Cluster, host: &str, bytes: u64) {
    let disk = &cluster.machines[host].disk;
    disk.set_capacity(Some(disk.used() + bytes));
}

fn free_disk(cluster: &Cluster, host: &str) {
    cluster.machines[host].disk.set_capacity(None);
}

/// Why a node's log role is out of service.
async fn outage(cluster: &Cluster, client: &RemoteLog, host: &str) -> String {
    let warning = client
        .status(&name(host), cluster.deadline_in(5))
        .await
        .unwrap()
        .warnings
        .remove(0)
        .message;
    assert!(warning.starts_with("the log role is out of service"), "{warning}");
    warning
}

fn bodies(name: &str, count: usize) -> Vec<Bytes> {
    (0..count).map(|i| Bytes::from(format!("{name} {i}"))).collect()
}

#[test]
fn a_leader_with_a_full_disk_transfers_leadership() {
    story(60, async |mut cluster| {
        let clients = ["va", "or", "ie"].map(|dc| cluster.client(dc));
        clients[0].append(bodies("before", 10), cluster.deadline_in(10)).await.unwrap();
        let leader = cluster.wait_for_leader().await;
        fill_disk(&cluster, &leader, RESERVE / 2);
        cluster.wait(|c| c.leader().filter(|now| *now != leader)).await;
        let mut last = LogIndex(0);
        for client in &clients {
            last =
                client.append(bodies("after", 10), cluster.deadline_in(10)).await.unwrap()[9].index;
        }
        // It still accepts replicated entries.
        cluster.wait_until_committed(&leader, last).await;
        let own = cluster.client(leader.strip_prefix("log-").unwrap());
        assert_eq!(cluster.read_all(&own, last.next()).await.len(), 1 + 10 + 30);
    });
}

#[test]
fn a_majority_of_full_disks_refuses_appends_but_serves_reads() {
    story(61, async |mut cluster| {
        let client = cluster.client("or");
        let before = client.append(bodies("before", 10), cluster.deadline_in(10)).await.unwrap()[9];
        let mut reader = client.read(None, LogIndex(0), true);
        for host in ["log-va", "log-or", "log-ie"] {
            fill_disk(&cluster, host, RESERVE / 2);
        }
        cluster.env.sleep(ms(3000)).await;
        for dc in ["va", "or", "ie"] {
            let client = cluster.client(dc);
            let refused =
                client.append(vec!["no".into()], cluster.deadline_in(4)).await.unwrap_err();
            assert_eq!(refused.code, Code::Storage, "{refused:?}");
            assert!(matches!(refused.retry, Retry::Later { .. }), "{refused:?}");
            for host in ["log-va", "log-or", "log-ie"] {
                assert!(refused.message.contains(host), "{refused}");
            }
            assert_eq!(cluster.read_all(&client, before.index.next()).await.len(), 11);
        }
        // Two nodes with free space are a quorum.
        free_disk(&cluster, "log-va");
        free_disk(&cluster, "log-or");
        let after = client.append(bodies("after", 3), cluster.deadline_in(10)).await.unwrap()[2];
        while reader.position() <= after.index {
            cluster.env.timeout(ms(10_000), reader.next()).await.expect("a further entry").unwrap();
        }
    });
}

#[test]
fn truncation_frees_space_when_all_disks_are_full() {
    SimWorld::run(62, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        cluster.options.store.reserve_bytes = RESERVE;
        cluster.options.store.segment_bytes = 1 << 20;
        cluster.start_all().await;
        let client = cluster.client("va");
        let large = || vec![Bytes::from(vec![7; 512 << 10]); 20];
        let before = client.append(large(), cluster.deadline_in(20)).await.unwrap()[19];
        let hosts = ["log-va", "log-or", "log-ie"];
        // Entries that a member still lacks are not truncated.
        for host in hosts {
            cluster.wait_until_committed(host, before.index).await;
        }
        cluster.env.sleep(ms(3000)).await;
        for host in hosts {
            fill_disk(&cluster, host, RESERVE / 2);
        }
        cluster.env.sleep(ms(3000)).await;
        assert!(client.append(vec!["no".into()], cluster.deadline_in(3)).await.is_err());
        client.discard(before.epoch, before.index, cluster.deadline_in(10)).await.unwrap();
        client.append(vec!["yes".into()], cluster.deadline_in(10)).await.unwrap();
    });
}

#[test]
fn an_oversized_log_is_truncated_despite_a_lagging_member() {
    SimWorld::run(64, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        cluster.options.store.reserve_bytes = RESERVE;
        cluster.options.store.segment_bytes = 1 << 20;
        cluster.options.hold_bytes = 16 << 20;
        cluster.start_all().await;
        let leader = cluster.wait_for_leader().await;
        let client = cluster.client(leader.strip_prefix("log-").unwrap());
        let follower =
            ["log-va", "log-or", "log-ie"].into_iter().find(|host| *host != leader).unwrap();
        fill_disk(&cluster, follower, RESERVE / 8);
        let large = |count| vec![Bytes::from(vec![7; 512 << 10]); count];
        let before = client.append(large(10), cluster.deadline_in(20)).await.unwrap()[9];
        let soon = cluster.env.now() + ms(1800);
        let held = client.discard(before.epoch, before.index, soon).await.unwrap_err();
        assert!(
            held.code == Code::Ahead
                && held.message.contains(&format!("{follower} is catching up")),
            "{held}"
        );

        let before = client.append(large(40), cluster.deadline_in(30)).await.unwrap()[39];
        client.discard(before.epoch, before.index, cluster.deadline_in(5)).await.unwrap();
        for host in ["log-va", "log-or", "log-ie"].into_iter().filter(|host| *host != follower) {
            cluster.wait(|c| (c.info(host)?.first == before.index).then_some(())).await;
        }
        // It is reachable, but lacks truncated entries: it continues at the new start of the log.
        free_disk(&cluster, follower);
        let after = client.append(bodies("after", 3), cluster.deadline_in(10)).await.unwrap()[2];
        let caught_up =
            |c: &Cluster| c.info(follower).filter(|info| info.committed >= Some(after.index));
        assert_eq!(cluster.wait(caught_up).await.first, before.index);
        let own = cluster.client(follower.strip_prefix("log-").unwrap());
        assert_eq!(
            cluster.read_from(&own, follower, before.index, after.index.next()).await.len(),
            4
        );
    });
}

#[test]
fn a_follower_with_a_full_disk_catches_up_once_it_has_space() {
    story(63, async |mut cluster| {
        let client = cluster.client("va");
        client.append(bodies("before", 10), cluster.deadline_in(10)).await.unwrap();
        let leader = cluster.wait_for_leader().await;
        let follower =
            ["log-va", "log-or", "log-ie"].into_iter().find(|host| *host != leader).unwrap();
        fill_disk(&cluster, follower, RESERVE / 8);
        cluster.env.sleep(ms(2000)).await;
        let used = cluster.machines[follower].disk.used();
        let mut last = LogIndex(0);
        for round in 0..5 {
            last = client
                .append(bodies(&format!("round {round}"), 100), cluster.deadline_in(10))
                .await
                .unwrap()[99]
                .index;
        }
        cluster.env.sleep(ms(5000)).await;
        assert_eq!(cluster.machines[follower].disk.used(), used, "the full disk was written to");
        free_disk(&cluster, follower);
        cluster.wait_until_committed(follower, last).await;
        cluster.kill(follower, Loss::Unsynced);
        cluster.start(follower).await;
        cluster.wait_until_committed(follower, last).await;
        let own = cluster.client(follower.strip_prefix("log-").unwrap());
        assert_eq!(cluster.read_all(&own, last.next()).await.len(), 1 + 10 + 500);
    });
}

/// A full disk takes no entries, so the node can't receive the truncation that would make room.
/// Meanwhile it still votes.
#[test]
fn a_truncation_makes_room_on_a_full_disk() {
    const RESERVE: u64 = 256 << 10;
    SimWorld::run(67, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        (cluster.options.store.reserve_bytes, cluster.options.store.segment_bytes) =
            (RESERVE, 64 << 10);
        cluster.start_all().await;
        let leader = cluster.wait_for_leader().await;
        let mut others = ["log-va", "log-or", "log-ie"].into_iter().filter(|host| *host != leader);
        let (full, other) = (others.next().unwrap(), others.next().unwrap());
        let client = cluster.client(other.strip_prefix("log-").unwrap());
        let kib = |count| vec![Bytes::from(vec![7; 1024]); count];
        let before = client.append(kib(1000), cluster.deadline_in(20)).await.unwrap()[999];
        cluster.wait_until_committed(full, before.index).await;
        fill_disk(&cluster, full, RESERVE / 8);
        cluster.env.sleep(ms(2000)).await;
        client.append(kib(100), cluster.deadline_in(20)).await.unwrap();
        // Without its vote, there would be no quorum.
        cluster.kill(&leader, Loss::Unsynced);
        cluster.wait(|c| (c.leader()? == other).then_some(())).await;
        cluster.start(&leader).await;
        let last = client.append(kib(100), cluster.deadline_in(20)).await.unwrap()[99].index;
        client.discard(before.epoch, before.index, cluster.deadline_in(20)).await.unwrap();
        cluster.wait_until_committed(full, last).await;
    });
}

/// A snapshot must arrive over any distance, and a crash at any moment of its installation must not
/// matter.
#[test]
fn a_member_far_away_returns_after_a_truncation() {
    for killed_after in (0..1000).step_by(100) {
        SimWorld::run(68, |world| async move {
            let mut cluster = Cluster::new(&world, disk(), wan());
            cluster.options.store.segment_bytes = 4096;
            cluster.start_all().await;
            let client = cluster.client("va");
            client.append(bodies("before", 10), cluster.deadline_in(10)).await.unwrap();
            cluster.kill("log-ie", Loss::Unsynced);
            let last =
                client.append(bodies("after", 500), cluster.deadline_in(10)).await.unwrap()[499];
            // Truncation waits for a silent member for a minute.
            cluster.env.sleep(ms(61_000)).await;
            client.discard(last.epoch, last.index, cluster.deadline_in(10)).await.unwrap();
            let far = Link::of(ms(160));
            for other in ["log-va", "log-or"] {
                cluster.world.net().set_link(
                    cluster.machines[other].address,
                    cluster.machines["log-ie"].address,
                    far,
                );
            }
            cluster.start("log-ie").await;
            if killed_after > 0 {
                cluster.env.sleep(ms(killed_after)).await;
                cluster.kill("log-ie", Loss::Torn);
                cluster.start("log-ie").await;
            }
            cluster.wait_until_committed("log-ie", last.index).await;
        });
    }
}

/// Such a node keeps its connections, and looks like one whose log is idle.
#[test]
fn readers_avoid_a_log_node_with_a_full_disk_until_it_has_caught_up() {
    story(66, async |mut cluster| {
        let leader = cluster.wait_for_leader().await;
        let follower =
            ["log-va", "log-or", "log-ie"].into_iter().find(|host| *host != leader).unwrap();
        let writing = cluster.client(leader.strip_prefix("log-").unwrap());
        let mut reader =
            cluster.client(follower.strip_prefix("log-").unwrap()).read(None, LogIndex(0), true);
        // The longest time from append to reader within this many seconds.
        let mut longest = async |cluster: &Cluster, seconds: u64| {
            let (until, mut longest) = (cluster.deadline_in(seconds), ms(0));
            while cluster.env.now() < until {
                let began = cluster.env.now();
                let index =
                    writing.append(bodies("news", 1), cluster.deadline_in(10)).await.unwrap()[0]
                        .index;
                while reader.position() <= index {
                    cluster
                        .env
                        .timeout(ms(60_000), reader.next())
                        .await
                        .expect("the entry")
                        .unwrap();
                }
                longest = longest.max(cluster.env.now() - began);
                cluster.env.sleep(ms(200)).await;
            }
            longest
        };
        let before = longest(&cluster, 5).await;
        fill_disk(&cluster, follower, RESERVE / 8);
        // Fills its memory, too.
        loop {
            let last = writing.append(bodies("more", 100), cluster.deadline_in(10)).await.unwrap()
                [99]
            .index;
            cluster.env.sleep(ms(1000)).await;
            if cluster.info(follower).unwrap().committed < Some(last) {
                break;
            }
        }
        let (first, away) = (longest(&cluster, 1).await, longest(&cluster, 100).await);
        free_disk(&cluster, follower);
        let returning = longest(&cluster, 70).await;
        cluster.restrict_to_own_datacenter();
        let back = longest(&cluster, 10).await;
        println!(
            "delivery took {before:?}, then {first:?}; {away:?} from other datacenters; \
             {returning:?} and {back:?} from the local node"
        );
        assert!(first > ms(1000), "the node with the full disk still delivered entries: {first:?}");
        assert!(
            first < ms(5000) && [away, returning, back].iter().all(|took| *took < before + ms(100))
        );
    });
}

#[test]
fn a_failed_fsync_takes_the_role_out_and_names_the_file() {
    story(64, async |mut cluster| {
        let client = cluster.client("or");
        client.append(bodies("before", 10), cluster.deadline_in(10)).await.unwrap();
        let leader = cluster.wait_for_leader().await;
        cluster.machines[&leader].disk.fail_syncs(true);
        let versions = client.append(bodies("during", 20), cluster.deadline_in(20)).await;
        let why = outage(&cluster, &client, &leader).await;
        assert!(why.contains("journal: ") && why.contains("sync failed"), "{why}");
        cluster.kill(&leader, Loss::Unsynced);
        let last = versions.unwrap()[19].index;
        cluster.wait(|c| c.leader().filter(|now| *now != leader)).await;
        client.append(bodies("after", 5), cluster.deadline_in(10)).await.unwrap();
        cluster.machines[&leader].disk.fail_syncs(false);
        cluster.start(&leader).await;
        cluster.wait_until_committed(&leader, last).await;
        let own = cluster.client(leader.strip_prefix("log-").unwrap());
        let all = cluster.read_all(&own, last.next()).await;
        let mut during: Vec<_> = all.values().filter(|body| body.starts_with(b"during")).collect();
        during.dedup();
        assert_eq!(during.len(), 20);
    });
}

/// Small segments and caches, so that old entries are read from the disk.
fn cluster_with_small_segments(world: &SimWorld) -> Cluster {
    let mut cluster = Cluster::new(world, disk(), wan());
    cluster.options.store.segment_bytes = 512 << 10;
    cluster.options.store.cache_bytes = 256 << 10;
    cluster
}

fn large(i: u64) -> Bytes {
    Bytes::from([format!("the entry {i:08}").as_bytes(), &[7; 64 << 10]].concat())
}

/// Damages the entry `large(1)`, and returns its file.
fn rot(disk: &SimDisk) -> &'static str {
    damage_first_entry(disk, SimDisk::corrupt)
}

fn damage_first_entry(
    disk: &SimDisk,
    damage: fn(&SimDisk, &str, u64) -> std::io::Result<()>,
) -> &'static str {
    let file = "segment-000000000000";
    let bytes = disk.bytes(file).unwrap();
    let marks = bytes.windows(18).enumerate().filter(|(_, w)| *w == b"the entry 00000001");
    let places: Vec<u64> = marks.map(|(at, _)| at as u64).collect();
    assert!(!places.is_empty(), "the entry is in this segment");
    // Unused pages may contain it, too.
    places.into_iter().for_each(|at| damage(disk, file, at).unwrap());
    file
}

/// Nothing else reads the damaged entry until this node leads, which is when another one has
/// failed.
#[test]
fn a_scan_warns_of_damage_and_leaves_the_node_in_service() {
    SimWorld::run(66, |world| async move {
        let mut cluster = cluster_with_small_segments(&world);
        cluster.options.store.scan_every = ms(5000);
        cluster.start_all().await;
        let (client, node) = (cluster.client("or"), name("log-ie"));
        let last =
            client.append((0..40).map(large).collect(), cluster.deadline_in(60)).await.unwrap()[39];
        let warnings_after_a_scan = async |cluster: &Cluster| {
            cluster.env.sleep(ms(12_000)).await;
            let status = client.status(&node, cluster.deadline_in(5)).await.unwrap();
            // This cluster restarts no node that asks for it.
            let warnings = status.warnings.into_iter();
            let of_disk = warnings.filter(|warning| !warning.is(&beam_wire::Problem::Leaving));
            Vec::from_iter(of_disk.map(|warning| warning.message))
        };
        assert_eq!(warnings_after_a_scan(&cluster).await, [""; 0]);

        let file = rot(&cluster.machines["log-ie"].disk);
        let warning = warnings_after_a_scan(&cluster).await.concat();
        assert!(warning.starts_with(&format!("a scan has found damage in {file}: ")), "{warning}");
        assert!(warning.contains("beam log rebuild"), "{warning}");
        let after = client.append(vec!["after".into()], cluster.deadline_in(10)).await.unwrap()[0];
        cluster.wait_until_committed("log-ie", after.index).await;

        client.discard(last.epoch, last.index, cluster.deadline_in(10)).await.unwrap();
        assert_eq!(
            warnings_after_a_scan(&cluster).await,
            [""; 0],
            "the damaged entry is truncated"
        );
    });
}

/// Nobody could send that entry to the rebuilt node, which would never vote again.
#[test]
fn a_damaged_voter_keeps_its_log_if_the_others_have_damage_that_nobody_has_found() {
    SimWorld::run(68, |world| async move {
        let mut cluster = cluster_with_small_segments(&world);
        cluster.start_all().await;
        let client = cluster.client("or");
        let last =
            client.append((0..40).map(large).collect(), cluster.deadline_in(60)).await.unwrap()[39];
        let hosts = ["log-va", "log-or", "log-ie"];
        for host in hosts {
            cluster.wait_until_committed(host, last.index).await;
            rot(&cluster.machines[host].disk);
        }

        // Only this node scans.
        cluster.kill("log-ie", Loss::Unsynced);
        cluster.options.store.scan_every = ms(5000);
        cluster.start("log-ie").await;
        cluster.env.sleep(ms(60_000)).await;

        for host in hosts {
            let status = client.status(&name(host), cluster.deadline_in(5)).await.unwrap();
            assert!(status.has(&beam_wire::Problem::DamagedSegment), "{host}: {status:?}");
            assert!(!cluster.machines[host].has_rejoin_marker(), "{host}");
        }
        client.append(vec!["after".into()], cluster.deadline_in(10)).await.unwrap();
    });
}

#[test]
fn a_voter_starts_without_its_first_segment_and_keeps_the_quorum() {
    SimWorld::run(69, |world| async move {
        let mut cluster = cluster_with_small_segments(&world);
        cluster.start_all().await;
        let client = cluster.client("or");
        let last =
            client.append((0..40).map(large).collect(), cluster.deadline_in(60)).await.unwrap()[39];
        cluster.wait_until_committed("log-ie", last.index).await;

        cluster.stop("log-ie").await;
        cluster.kill("log-va", Loss::Unsynced);
        cluster.machines["log-ie"].disk.remove("segment-000000000000").unwrap();
        cluster.start("log-ie").await;
        client.append(vec!["after".into()], cluster.deadline_in(30)).await.unwrap();
    });
}

/// The entry is still in the memory of the node, in that of redb, and in the page cache.
#[test]
fn a_scan_finds_what_only_the_disk_has_lost_of_the_last_segment() {
    SimWorld::run(67, |world| async move {
        let mut cluster = cluster_with_small_segments(&world);
        cluster.options.store.segment_bytes = 64 << 20;
        cluster.options.store.cache_bytes = 64 << 20;
        cluster.options.store.journal_bytes = 0;
        // The first scan begins after an hour in a day.
        cluster.options.store.scan_every = 24 * ms(20_000);
        cluster.start_all().await;
        let client = cluster.client("or");
        client.append((0..3).map(large).collect(), cluster.deadline_in(10)).await.unwrap();
        cluster.env.sleep(ms(1000)).await;

        let file = damage_first_entry(&cluster.machines["log-ie"].disk, SimDisk::decay);
        cluster.env.sleep(ms(25_000)).await;
        let status = client.status(&name("log-ie"), cluster.deadline_in(5)).await.unwrap();
        let warning = String::from_iter(status.warnings.into_iter().map(|warning| warning.message));
        assert!(warning.starts_with(&format!("a scan has found damage in {file}: ")), "{warning}");
    });
}

/// A reader finds a corrupt segment, and the node goes on voting. After one command on its host it
/// has the same entries and a new Raft id, because its votes were lost with its data.
#[test]
fn a_node_with_a_corrupt_log_still_votes_and_is_rebuilt_from_its_peers() {
    SimWorld::run(65, |world| async move {
        let mut cluster = cluster_with_small_segments(&world);
        cluster.start_all().await;
        let client = cluster.client("or");
        let versions =
            client.append((0..40).map(large).collect(), cluster.deadline_in(60)).await.unwrap();
        let last = versions[39].index;
        cluster.wait_until_committed("log-ie", last).await;
        let before = cluster.info("log-ie").unwrap().raft_id;
        let rotting = cluster.machines["log-ie"].disk.clone();
        let file = rot(&rotting);
        // Other nodes serve the corrupt range to a local reader.
        let beside = cluster.client("ie");
        // Time to discover the log nodes.
        cluster.env.sleep(ms(2000)).await;
        let all = cluster.env.timeout(ms(20_000), cluster.read_all(&beside, last.next())).await;
        let all = all.expect("other nodes serve it");
        assert!(versions.iter().zip(0..).all(|(version, i)| all[&version.index] == large(i)));
        let status = client.status(&name("log-ie"), cluster.deadline_in(5)).await.unwrap();
        let why = &status.warning(&beam_wire::Problem::DamagedSegment).unwrap().message;
        assert!(why.contains(&format!("{file}: ")) && why.contains("beam log rebuild"), "{why}");
        assert!(status.info.leader.is_some(), "it is in service");
        cluster.kill("log-ie", Loss::Unsynced);
        let rebuilt = rebuild(&rotting, true).unwrap();
        assert_eq!(rebuilt.former.raft_id, Some(before));
        cluster.start("log-ie").await;
        let leader = cluster.wait_for_leader().await;
        let info = cluster
            .wait(|c| {
                let (own, led) = (c.info("log-ie")?, c.info(&leader)?);
                let votes = led.members.iter().any(|m| m.raft_id == own.raft_id && m.voter);
                (votes && own.committed >= Some(last) && !c.machines["log-ie"].has_rejoin_marker())
                    .then_some(led)
            })
            .await;
        assert!(info.members.iter().all(|m| m.raft_id != before), "{info:?}");
        let own = cluster.client("ie");
        let all = cluster.read_all(&own, last.next()).await;
        assert!(versions.iter().zip(0..).all(|(version, i)| all[&version.index] == large(i)));
        client.append(vec!["after".into()], cluster.deadline_in(10)).await.unwrap();
    });
}
