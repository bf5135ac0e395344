//! Disks that fill up, fail, or rot.

use super::nodes::{HOSTS, LogNodes, follower_of};
use super::prepared;
use beam_disk::Disk;
use beam_disk::sim::{Loss, SimDisk};
use beam_log::recovery::rebuild::rebuild;
use beam_remote::log::RemoteLog;
use beam_tests::{amount, ms, name};
use beam_wire::env::sim::Link;
use beam_wire::error::Retry;
use beam_wire::{Code, LogIndex};
use bytes::Bytes;

const RESERVE: u64 = 8 << 20;

/// Runs a test on a cluster whose log nodes keep disk space in reserve.
fn story(seed: u64, test: impl AsyncFnOnce(LogNodes)) {
    prepared(seed, async |mut nodes| {
        nodes.options.store.reserve_bytes = RESERVE;
        nodes.start_all().await;
        test(nodes).await
    })
}

/// Fills the disk of a node, except for this many bytes.
fn fill_disk(nodes: &LogNodes, host: &str, bytes: u64) {
    let disk = &nodes.machines[host].disk;
    disk.set_capacity(Some(disk.used() + bytes));
}

fn free_disk(nodes: &LogNodes, host: &str) {
    nodes.machines[host].disk.set_capacity(None);
}

/// Why a node's log role is out of service.
async fn outage(nodes: &LogNodes, client: &RemoteLog, host: &str) -> String {
    let warning =
        client.status(&name(host), nodes.deadline_in(5)).await.unwrap().warnings.remove(0).message;
    assert!(warning.starts_with("the log role is out of service"), "{warning}");
    warning
}

fn bodies(name: &str, count: usize) -> Vec<Bytes> {
    (0..count).map(|i| Bytes::from(format!("{name} {i}"))).collect()
}

#[test]
fn a_leader_with_a_full_disk_transfers_leadership() {
    story(60, async |mut nodes| {
        let clients = nodes.clients();
        clients[0].append(bodies("before", 10), nodes.deadline_in(10)).await.unwrap();
        let leader = nodes.wait_for_leader().await;
        fill_disk(&nodes, &leader, RESERVE / 2);
        nodes.wait(|c| c.leader().filter(|now| *now != leader)).await;
        let mut last = LogIndex(0);
        for client in &clients {
            last =
                client.append(bodies("after", 10), nodes.deadline_in(10)).await.unwrap()[9].index;
        }
        // It still accepts replicated entries.
        nodes.wait_until_committed(&leader, last).await;
        let own = nodes.client_beside(&leader);
        assert_eq!(nodes.read_all(&own, last.next()).await.len(), 1 + 10 + 30);
    });
}

#[test]
fn a_majority_of_full_disks_refuses_appends_but_serves_reads() {
    story(61, async |mut nodes| {
        let client = nodes.client("or");
        let before = client.append(bodies("before", 10), nodes.deadline_in(10)).await.unwrap()[9];
        let mut reader = client.read(None, LogIndex(0), true);
        for host in HOSTS {
            fill_disk(&nodes, host, RESERVE / 2);
        }
        nodes.env.sleep(ms(3000)).await;
        for dc in ["va", "or", "ie"] {
            let client = nodes.client(dc);
            let refused = client.append(vec!["no".into()], nodes.deadline_in(4)).await.unwrap_err();
            assert_eq!(refused.code, Code::Storage, "{refused:?}");
            assert!(matches!(refused.retry, Retry::Later { .. }), "{refused:?}");
            for host in HOSTS {
                assert!(refused.message.contains(host), "{refused}");
            }
            assert_eq!(nodes.read_all(&client, before.index.next()).await.len(), 11);
        }
        // Two nodes with free space are a quorum.
        free_disk(&nodes, "log-va");
        free_disk(&nodes, "log-or");
        let after = client.append(bodies("after", 3), nodes.deadline_in(10)).await.unwrap()[2];
        while reader.position() <= after.index {
            nodes.env.timeout(ms(10_000), reader.next()).await.expect("a further entry").unwrap();
        }
    });
}

#[test]
fn truncation_frees_space_when_all_disks_are_full() {
    prepared(62, async |mut nodes| {
        nodes.options.store.reserve_bytes = RESERVE;
        nodes.options.store.segment_bytes = 1 << 20;
        nodes.start_all().await;
        let client = nodes.client("va");
        let large = || vec![Bytes::from(vec![7; 512 << 10]); 20];
        let before = client.append(large(), nodes.deadline_in(20)).await.unwrap()[19];

        // Entries that a member still lacks are not truncated.
        for host in HOSTS {
            nodes.wait_until_committed(host, before.index).await;
        }
        nodes.env.sleep(ms(3000)).await;
        for host in HOSTS {
            fill_disk(&nodes, host, RESERVE / 2);
        }
        nodes.env.sleep(ms(3000)).await;
        assert!(client.append(vec!["no".into()], nodes.deadline_in(3)).await.is_err());
        client.discard(before.epoch, before.index, nodes.deadline_in(10)).await.unwrap();
        nodes.append(&client, "yes").await;
    });
}

#[test]
fn an_oversized_log_is_truncated_despite_a_lagging_member() {
    prepared(64, async |mut nodes| {
        nodes.options.store.reserve_bytes = RESERVE;
        nodes.options.store.segment_bytes = 1 << 20;
        nodes.options.hold_bytes = 16 << 20;
        nodes.start_all().await;
        let leader = nodes.wait_for_leader().await;
        let client = nodes.client_beside(&leader);
        let follower = follower_of(&leader);
        fill_disk(&nodes, follower, RESERVE / 8);
        let large = |count| vec![Bytes::from(vec![7; 512 << 10]); count];
        let before = client.append(large(10), nodes.deadline_in(20)).await.unwrap()[9];
        let soon = nodes.env.now() + ms(1800);
        let held = client.discard(before.epoch, before.index, soon).await.unwrap_err();
        assert!(
            held.code == Code::Ahead
                && held.message.contains(&format!("{follower} is catching up")),
            "{held}"
        );

        let before = client.append(large(40), nodes.deadline_in(30)).await.unwrap()[39];
        client.discard(before.epoch, before.index, nodes.deadline_in(5)).await.unwrap();
        for host in HOSTS.into_iter().filter(|host| *host != follower) {
            nodes.wait(|c| (c.info(host)?.first == before.index).then_some(())).await;
        }
        // It is reachable, but lacks truncated entries: it continues at the new start of the log.
        free_disk(&nodes, follower);
        let after = client.append(bodies("after", 3), nodes.deadline_in(10)).await.unwrap()[2];
        let caught_up =
            |c: &LogNodes| c.info(follower).filter(|info| info.committed >= Some(after.index));
        assert_eq!(nodes.wait(caught_up).await.first, before.index);
        let own = nodes.client_beside(follower);
        assert_eq!(
            nodes.read_from(&own, follower, before.index, after.index.next()).await.len(),
            4
        );
    });
}

#[test]
fn a_follower_with_a_full_disk_catches_up_once_it_has_space() {
    story(63, async |mut nodes| {
        let client = nodes.client("va");
        client.append(bodies("before", 10), nodes.deadline_in(10)).await.unwrap();
        let leader = nodes.wait_for_leader().await;
        let follower = follower_of(&leader);
        fill_disk(&nodes, follower, RESERVE / 8);
        nodes.env.sleep(ms(2000)).await;
        let used = nodes.machines[follower].disk.used();
        let mut last = LogIndex(0);
        for round in 0..5 {
            last = client
                .append(bodies(&format!("round {round}"), 100), nodes.deadline_in(10))
                .await
                .unwrap()[99]
                .index;
        }
        nodes.env.sleep(ms(5000)).await;
        assert_eq!(nodes.machines[follower].disk.used(), used, "the full disk was written to");
        free_disk(&nodes, follower);
        nodes.wait_until_committed(follower, last).await;
        nodes.kill(follower, Loss::Unsynced);
        nodes.start(follower).await;
        nodes.wait_until_committed(follower, last).await;
        let own = nodes.client_beside(follower);
        assert_eq!(nodes.read_all(&own, last.next()).await.len(), 1 + 10 + 500);
    });
}

/// A full disk takes no entries, so the node can't receive the truncation that would make room.
/// Meanwhile it still votes.
#[test]
fn a_truncation_makes_room_on_a_full_disk() {
    const RESERVE: u64 = 256 << 10;
    prepared(67, async |mut nodes| {
        (nodes.options.store.reserve_bytes, nodes.options.store.segment_bytes) =
            (RESERVE, 64 << 10);
        nodes.start_all().await;
        let leader = nodes.wait_for_leader().await;
        let mut others = HOSTS.into_iter().filter(|host| *host != leader);
        let (full, other) = (others.next().unwrap(), others.next().unwrap());
        let client = nodes.client_beside(other);
        let kib = |count| vec![Bytes::from(vec![7; 1024]); count];
        let before = client.append(kib(1000), nodes.deadline_in(20)).await.unwrap()[999];
        nodes.wait_until_committed(full, before.index).await;
        fill_disk(&nodes, full, RESERVE / 8);
        nodes.env.sleep(ms(2000)).await;
        client.append(kib(100), nodes.deadline_in(20)).await.unwrap();
        // Without its vote, there would be no quorum.
        nodes.kill(&leader, Loss::Unsynced);
        nodes.wait(|c| (c.leader()? == other).then_some(())).await;
        nodes.start(&leader).await;
        let last = client.append(kib(100), nodes.deadline_in(20)).await.unwrap()[99].index;
        client.discard(before.epoch, before.index, nodes.deadline_in(20)).await.unwrap();
        nodes.wait_until_committed(full, last).await;
    });
}

/// A snapshot must arrive over any distance, and a crash at any moment of its installation must not
/// matter.
#[test]
fn a_member_far_away_returns_after_a_truncation() {
    for killed_after in (0..1000).step_by(amount(400, 100)) {
        prepared(68, async |mut nodes| {
            nodes.options.store.segment_bytes = 4096;
            nodes.start_all().await;
            let client = nodes.client("va");
            client.append(bodies("before", 10), nodes.deadline_in(10)).await.unwrap();
            nodes.kill("log-ie", Loss::Unsynced);
            let last =
                client.append(bodies("after", 500), nodes.deadline_in(10)).await.unwrap()[499];
            // Truncation waits for a silent member for a minute.
            nodes.env.sleep(ms(61_000)).await;
            client.discard(last.epoch, last.index, nodes.deadline_in(10)).await.unwrap();
            let far = Link::of(ms(160));
            for other in ["log-va", "log-or"] {
                nodes.world.net().set_link(
                    nodes.machines[other].address,
                    nodes.machines["log-ie"].address,
                    far,
                );
            }
            nodes.start("log-ie").await;
            if killed_after > 0 {
                nodes.env.sleep(ms(killed_after)).await;
                nodes.kill("log-ie", Loss::Torn);
                nodes.start("log-ie").await;
            }
            nodes.wait_until_committed("log-ie", last.index).await;
        });
    }
}

/// Such a node keeps its connections, and looks like one whose log is idle.
#[test]
fn readers_avoid_a_log_node_with_a_full_disk_until_it_has_caught_up() {
    story(66, async |mut nodes| {
        let leader = nodes.wait_for_leader().await;
        let follower = follower_of(&leader);
        let writing = nodes.client_beside(&leader);
        let mut reader = nodes.client_beside(follower).read(None, LogIndex(0), true);
        // The longest time from append to reader within this many seconds.
        let mut longest = async |nodes: &LogNodes, seconds: u64| {
            let (until, mut longest) = (nodes.deadline_in(seconds), ms(0));
            while nodes.env.now() < until {
                let began = nodes.env.now();
                let index = writing.append(bodies("news", 1), nodes.deadline_in(10)).await.unwrap()
                    [0]
                .index;
                while reader.position() <= index {
                    nodes.env.timeout(ms(60_000), reader.next()).await.expect("the entry").unwrap();
                }
                longest = longest.max(nodes.env.now() - began);
                nodes.env.sleep(ms(200)).await;
            }
            longest
        };
        let before = longest(&nodes, 5).await;
        fill_disk(&nodes, follower, RESERVE / 8);
        // Fills its memory, too.
        loop {
            let last =
                writing.append(bodies("more", 100), nodes.deadline_in(10)).await.unwrap()[99].index;
            nodes.env.sleep(ms(1000)).await;
            if nodes.info(follower).unwrap().committed < Some(last) {
                break;
            }
        }
        let (first, away) = (longest(&nodes, 1).await, longest(&nodes, amount(20, 100)).await);
        free_disk(&nodes, follower);
        let returning = longest(&nodes, 70).await;
        nodes.restrict_to_own_datacenter();
        let back = longest(&nodes, 10).await;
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
    story(64, async |mut nodes| {
        let client = nodes.client("or");
        client.append(bodies("before", 10), nodes.deadline_in(10)).await.unwrap();
        let leader = nodes.wait_for_leader().await;
        nodes.machines[&leader].disk.fail_syncs(true);
        let versions = client.append(bodies("during", 20), nodes.deadline_in(20)).await;
        let why = outage(&nodes, &client, &leader).await;
        assert!(why.contains("journal: ") && why.contains("sync failed"), "{why}");
        nodes.kill(&leader, Loss::Unsynced);
        let last = versions.unwrap()[19].index;
        nodes.wait(|c| c.leader().filter(|now| *now != leader)).await;
        client.append(bodies("after", 5), nodes.deadline_in(10)).await.unwrap();
        nodes.machines[&leader].disk.fail_syncs(false);
        nodes.start(&leader).await;
        nodes.wait_until_committed(&leader, last).await;
        let own = nodes.client_beside(&leader);
        let all = nodes.read_all(&own, last.next()).await;
        let mut during: Vec<_> = all.values().filter(|body| body.starts_with(b"during")).collect();
        during.dedup();
        assert_eq!(during.len(), 20);
    });
}

/// Small segments and caches, so that old entries are read from the disk.
fn small_segments(nodes: &mut LogNodes) {
    nodes.options.store.segment_bytes = 512 << 10;
    nodes.options.store.cache_bytes = 256 << 10;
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
    prepared(66, async |mut nodes| {
        small_segments(&mut nodes);
        nodes.options.store.scan_every = ms(5000);
        nodes.start_all().await;
        let (client, node) = (nodes.client("or"), name("log-ie"));
        let last =
            client.append((0..40).map(large).collect(), nodes.deadline_in(60)).await.unwrap()[39];
        let warnings_after_a_scan = async |nodes: &LogNodes| {
            nodes.env.sleep(ms(12_000)).await;
            let status = client.status(&node, nodes.deadline_in(5)).await.unwrap();
            // This cluster restarts no node that asks for it.
            let warnings = status.warnings.into_iter();
            let of_disk = warnings.filter(|warning| !warning.is(&beam_wire::Problem::Leaving));
            Vec::from_iter(of_disk.map(|warning| warning.message))
        };
        assert_eq!(warnings_after_a_scan(&nodes).await, [""; 0]);

        let file = rot(&nodes.machines["log-ie"].disk);
        let warning = warnings_after_a_scan(&nodes).await.concat();
        assert!(warning.starts_with(&format!("a scan has found damage in {file}: ")), "{warning}");
        assert!(warning.contains("beam log rebuild"), "{warning}");
        let after = nodes.append(&client, "after").await;
        nodes.wait_until_committed("log-ie", after.index).await;

        client.discard(last.epoch, last.index, nodes.deadline_in(10)).await.unwrap();
        assert_eq!(warnings_after_a_scan(&nodes).await, [""; 0], "the damaged entry is truncated");
    });
}

/// Nobody could send that entry to the rebuilt node, which would never vote again.
#[test]
fn a_damaged_voter_keeps_its_log_if_the_others_have_damage_that_nobody_has_found() {
    prepared(68, async |mut nodes| {
        small_segments(&mut nodes);
        nodes.start_all().await;
        let client = nodes.client("or");
        let last =
            client.append((0..40).map(large).collect(), nodes.deadline_in(60)).await.unwrap()[39];

        for host in HOSTS {
            nodes.wait_until_committed(host, last.index).await;
            rot(&nodes.machines[host].disk);
        }

        // Only this node scans.
        nodes.kill("log-ie", Loss::Unsynced);
        nodes.options.store.scan_every = ms(5000);
        nodes.start("log-ie").await;
        nodes.env.sleep(ms(60_000)).await;

        for host in HOSTS {
            let status = client.status(&name(host), nodes.deadline_in(5)).await.unwrap();
            assert!(status.has(&beam_wire::Problem::DamagedSegment), "{host}: {status:?}");
            assert!(!nodes.machines[host].has_rejoin_marker(), "{host}");
        }
        nodes.append(&client, "after").await;
    });
}

#[test]
fn a_voter_starts_without_its_first_segment_and_keeps_the_quorum() {
    prepared(69, async |mut nodes| {
        small_segments(&mut nodes);
        nodes.start_all().await;
        let client = nodes.client("or");
        let last =
            client.append((0..40).map(large).collect(), nodes.deadline_in(60)).await.unwrap()[39];
        nodes.wait_until_committed("log-ie", last.index).await;

        nodes.stop("log-ie").await;
        nodes.kill("log-va", Loss::Unsynced);
        nodes.machines["log-ie"].disk.remove("segment-000000000000").unwrap();
        nodes.start("log-ie").await;
        client.append(vec!["after".into()], nodes.deadline_in(30)).await.unwrap();
    });
}

/// The entry is still in the memory of the node, in that of redb, and in the page cache.
#[test]
fn a_scan_finds_what_only_the_disk_has_lost_of_the_last_segment() {
    prepared(67, async |mut nodes| {
        small_segments(&mut nodes);
        nodes.options.store.segment_bytes = 64 << 20;
        nodes.options.store.cache_bytes = 64 << 20;
        nodes.options.store.journal_bytes = 0;
        // The first scan begins after an hour in a day.
        nodes.options.store.scan_every = 24 * ms(20_000);
        nodes.start_all().await;
        let client = nodes.client("or");
        client.append((0..3).map(large).collect(), nodes.deadline_in(10)).await.unwrap();
        nodes.env.sleep(ms(1000)).await;

        let file = damage_first_entry(&nodes.machines["log-ie"].disk, SimDisk::decay);
        nodes.env.sleep(ms(25_000)).await;
        let status = client.status(&name("log-ie"), nodes.deadline_in(5)).await.unwrap();
        let warning = String::from_iter(status.warnings.into_iter().map(|warning| warning.message));
        assert!(warning.starts_with(&format!("a scan has found damage in {file}: ")), "{warning}");
    });
}

/// A reader finds a corrupt segment, and the node goes on voting. After one command on its host it
/// has the same entries and a new Raft id, because its votes were lost with its data.
#[test]
fn a_node_with_a_corrupt_log_still_votes_and_is_rebuilt_from_its_peers() {
    prepared(65, async |mut nodes| {
        small_segments(&mut nodes);
        nodes.start_all().await;
        let client = nodes.client("or");
        let versions =
            client.append((0..40).map(large).collect(), nodes.deadline_in(60)).await.unwrap();
        let last = versions[39].index;
        nodes.wait_until_committed("log-ie", last).await;
        let before = nodes.info("log-ie").unwrap().raft_id;
        let rotting = nodes.machines["log-ie"].disk.clone();
        let file = rot(&rotting);
        // Other nodes serve the corrupt range to a local reader.
        let beside = nodes.client("ie");
        // Time to discover the log nodes.
        nodes.env.sleep(ms(2000)).await;
        let all = nodes.env.timeout(ms(20_000), nodes.read_all(&beside, last.next())).await;
        let all = all.expect("other nodes serve it");
        assert!(versions.iter().zip(0..).all(|(version, i)| all[&version.index] == large(i)));
        let status = client.status(&name("log-ie"), nodes.deadline_in(5)).await.unwrap();
        let why = &status.warning(&beam_wire::Problem::DamagedSegment).unwrap().message;
        assert!(why.contains(&format!("{file}: ")) && why.contains("beam log rebuild"), "{why}");
        assert!(status.info.leader.is_some(), "it is in service");
        nodes.kill("log-ie", Loss::Unsynced);
        let rebuilt = rebuild(&rotting, true).unwrap();
        assert_eq!(rebuilt.former.raft_id, Some(before));
        nodes.start("log-ie").await;
        let leader = nodes.wait_for_leader().await;
        let info = nodes
            .wait(|c| {
                let (own, led) = (c.info("log-ie")?, c.info(&leader)?);
                let votes = led.members.iter().any(|m| m.raft_id == own.raft_id && m.voter);
                (votes && own.committed >= Some(last) && !c.machines["log-ie"].has_rejoin_marker())
                    .then_some(led)
            })
            .await;
        assert!(info.members.iter().all(|m| m.raft_id != before), "{info:?}");
        let own = nodes.client("ie");
        let all = nodes.read_all(&own, last.next()).await;
        assert!(versions.iter().zip(0..).all(|(version, i)| all[&version.index] == large(i)));
        nodes.append(&client, "after").await;
    });
}
