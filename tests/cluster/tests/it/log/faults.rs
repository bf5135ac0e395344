//! Single faults.

use super::nodes::{LogNodes, follower_of};
use super::{disk, prepared, story, wan};
use beam_disk::sim::Loss;
use beam_tests::{amount, ms, name, seeds, simulate};
use beam_wire::env::sim::Link;
use beam_wire::{CallError, Code, LogIndex};

/// How long the next append takes.
async fn append_latency(
    nodes: &LogNodes,
    client: &beam_remote::log::RemoteLog,
) -> std::time::Duration {
    let began = nodes.env.now();
    client.append(vec!["after".into()], nodes.deadline_in(30)).await.unwrap();
    nodes.env.now() - began
}

#[test]
fn writes_resume_within_two_seconds_of_the_leaders_death() {
    for seed in seeds(10..20) {
        story(seed, async |mut nodes| {
            let clients = nodes.clients();
            for client in &clients {
                nodes.append(client, "before").await;
            }
            let leader = nodes.wait_for_leader().await;
            nodes.kill(&leader, Loss::Unsynced);
            let alive = &clients[usize::from(leader == "log-va")];
            let gap = append_latency(&nodes, alive).await;
            println!("seed {seed}: the append after the death of {leader} took {gap:?}");
            assert!(gap < ms(2000), "seed {seed}: {gap:?}");
        });
    }
}

/// A new leader must find the last common entry with each follower. Votes carry it, so that this
/// takes no round trip, whatever the length of the log.
#[test]
fn a_long_log_does_not_delay_failover() {
    let quick = [(60, 1), (61, 40), (62, 2000), (63, 20_000)];
    let long = [(64, 20_000), (65, 20_000), (66, 50_000)];
    for &(seed, entries) in amount(&quick[..], &long) {
        story(seed, async |mut nodes| {
            let clients = nodes.clients();
            let versions =
                clients[0].append(vec!["x".into(); entries], nodes.deadline_in(120)).await.unwrap();
            let last = versions.last().unwrap().index;
            let has_all =
                |c: &LogNodes, host: &String| c.info(host).unwrap().committed >= Some(last);
            nodes.wait(|c| c.machines.keys().all(|host| has_all(c, host)).then_some(())).await;
            let leader = nodes.wait_for_leader().await;
            nodes.kill(&leader, Loss::Unsynced);
            let alive = &clients[usize::from(leader == "log-va")];
            let gap = append_latency(&nodes, alive).await;
            println!(
                "seed {seed}: {entries} entries, the append after the death of {leader} took \
                 {gap:?}"
            );
            assert!(gap < ms(1400), "seed {seed}: {gap:?}");
        });
    }
}

/// A former leader has uncommitted entries that no other node has. Its vote is needed for the
/// quorum, and it replaces them.
#[test]
fn a_voter_drops_its_uncommitted_tail() {
    for seed in seeds(70..74) {
        story(seed, async |mut nodes| {
            let clients = nodes.clients();
            let bodies = |text: &str, count| {
                (0..count).map(|n| format!("{text} {n}").into()).collect::<Vec<_>>()
            };
            clients[0].append(bodies("before", 300), nodes.deadline_in(20)).await.unwrap();
            let first = nodes.wait_for_leader().await;
            let lost = first.strip_prefix("log-").unwrap().to_owned();
            nodes.cut_off(&lost);
            let of = |dc: &str| {
                clients.iter().zip(["va", "or", "ie"]).find(|(_, there)| *there == dc).unwrap().0
            };
            let (inside, outside) = (of(&lost), of(if lost == "va" { "or" } else { "va" }));
            let refused = inside.append(bodies("inside", 100), nodes.deadline_in(4));
            let written = outside.append(bodies("outside", 30), nodes.deadline_in(20));
            let (refused, written) = futures::future::join(refused, written).await;
            assert!(refused.is_err());
            // The current leader is killed, and the former one returns.
            let second = nodes.wait_for_leader().await;
            nodes.kill(&second, Loss::Unsynced);
            nodes.world.net().heal();
            let third = clients
                .iter()
                .zip(["va", "or", "ie"])
                .find(|(_, dc)| format!("log-{dc}") != second)
                .unwrap()
                .0;
            let after = nodes.append(third, "after").await;
            assert_ne!(
                nodes.wait_for_leader().await,
                first,
                "the former leader lacks acknowledged entries"
            );
            let all = nodes.read_all(inside, after.index.next()).await;
            for (n, version) in written.unwrap().iter().enumerate() {
                assert_eq!(all[&version.index], format!("outside {n}"));
            }
        });
    }
}

#[test]
fn a_returning_datacenter_catches_up() {
    story(21, async |mut nodes| {
        let clients = nodes.clients();
        nodes.append(&clients[0], "before").await;
        let leader = nodes.wait_for_leader().await;
        let lost = leader.strip_prefix("log-").unwrap().to_owned();
        nodes.cut_off(&lost);
        let (inside, outside) =
            if lost == "va" { (&clients[0], &clients[1]) } else { (&clients[1], &clients[0]) };
        let inside = if lost == "ie" { &clients[2] } else { inside };
        // Appends succeed outside of the lost datacenter. Inside they fail within their deadline.
        let outside_append = outside.append(vec!["outside".into()], nodes.deadline_in(10));
        let inside_append = inside.append(vec!["inside".into()], nodes.deadline_in(8));
        let (written, refused) = futures::future::join(outside_append, inside_append).await;
        let refused: CallError = refused.unwrap_err();
        assert!([Code::NoQuorum, Code::Unavailable].contains(&refused.code), "{refused:?}");
        let tail = inside.tail(true, nodes.deadline_in(8)).await.unwrap_err();
        assert!([Code::NoQuorum, Code::Unavailable].contains(&tail.code), "{tail:?}");
        // Committed entries can be read inside, too.
        let tail = inside.tail(false, nodes.deadline_in(2)).await.unwrap();
        assert!(
            nodes.read_all(inside, tail.index.next()).await.values().any(|body| body == "before")
        );
        nodes.world.net().heal();
        let written = written.unwrap()[0];
        let all = nodes.read_all(inside, written.index.next()).await;
        assert_eq!(all[&written.index], "outside");
        nodes.append(inside, "again").await;
    });
}

/// Raft stops before its node, which then hears of no further leader. All nodes of this test share
/// one thread, so a busy loop there would block the test.
#[test]
fn a_follower_can_stop_while_it_forwards_appends() {
    story(26, async |mut nodes| {
        let leader = nodes.wait_for_leader().await;
        let follower = follower_of(&leader);
        let client = nodes.client_beside(follower);
        nodes.append(&client, "before").await;
        let (env, appender, deadline) =
            (nodes.env.clone(), client.appender(), nodes.deadline_in(60));
        let appends = (0..300u64).map(|n| {
            let (env, appender) = (&env, &appender);
            async move {
                env.sleep(ms(n)).await;
                appender.append(format!("{n}").into(), deadline).await.unwrap().index
            }
        });
        let stopping = async {
            env.sleep(ms(150)).await;
            nodes.stop(follower).await;
        };
        let (indexes, ()) =
            futures::future::join(futures::future::join_all(appends), stopping).await;
        let last = *indexes.iter().max().unwrap();
        let all = nodes.read_all(&client, last.next()).await;
        for (n, index) in indexes.iter().enumerate() {
            assert_eq!(all[index], format!("{n}"));
        }
    });
}

#[test]
fn wrong_dns_records_create_no_quorum() {
    story(22, async |mut nodes| {
        let client = nodes.client("va");
        let before = nodes.append(&client, "before").await;
        // `log-or` and `log-ie` are down, and DNS gives both the address of `log-va`; later,
        // `log-or` that of `log-ie`, which is running again.
        nodes.kill("log-or", Loss::Nothing);
        nodes.kill("log-ie", Loss::Nothing);
        nodes.publish_dns("or", &[("log-or", "log-va")]);
        nodes.publish_dns("ie", &[("log-ie", "log-va")]);
        nodes.env.sleep(ms(10_000)).await;
        let refused = client.append(vec!["alone".into()], nodes.deadline_in(20)).await.unwrap_err();
        assert!([Code::NoQuorum, Code::Unavailable].contains(&refused.code), "{refused:?}");
        assert!(client.tail(true, nodes.deadline_in(6)).await.is_err());
        assert_eq!(client.tail(false, nodes.deadline_in(6)).await.unwrap().index, before.index);
        nodes.publish_dns("or", &[("log-or", "log-ie")]);
        nodes.publish_dns("ie", &[]);
        nodes.start("log-ie").await;
        client.append(vec!["two".into()], nodes.deadline_in(30)).await.unwrap();
        // Answers from this address must not count for both names.
        let leader = nodes.wait_for_leader().await;
        let ie = nodes.info("log-ie").unwrap().raft_id;
        let info = nodes.info(&leader).unwrap();
        for member in info.members.iter().filter(|m| m.node == name("log-or")) {
            assert_ne!(member.raft_id, ie);
            assert!(member.matched < info.committed, "log-or is down: {member:?}");
        }
    });
}

#[test]
fn a_node_with_an_empty_disk_does_not_vote() {
    story(23, async |mut nodes| {
        let client = nodes.client("va");
        nodes.append(&client, "before").await;
        let old_id = nodes.info("log-or").unwrap().raft_id;
        nodes.kill("log-or", Loss::Nothing);
        nodes.wipe("log-or");
        // Two of three nodes are a quorum. Without one of them, the empty node does not complete
        // it.
        nodes.append(&client, "two").await;
        nodes.kill("log-ie", Loss::Unsynced);
        nodes.start("log-or").await;
        let info = nodes.info("log-or").unwrap();
        assert_ne!(info.raft_id, old_id);
        assert_eq!((info.members.len(), info.last), (0, None));
        let refused = client.append(vec!["one".into()], nodes.deadline_in(15)).await.unwrap_err();
        assert!([Code::NoQuorum, Code::Unavailable].contains(&refused.code), "{refused:?}");
        assert_eq!(nodes.info("log-or").unwrap().last, None);
        nodes.start("log-ie").await;
        client.append(vec!["two again".into()], nodes.deadline_in(30)).await.unwrap();
    });
}

#[test]
fn appends_wait_until_all_initial_log_nodes_have_started() {
    prepared(24, async |mut nodes| {
        nodes.start("log-va").await;
        nodes.start("log-ie").await;
        let client = nodes.client("va");
        let refused = client.append(vec!["early".into()], nodes.deadline_in(20)).await.unwrap_err();
        assert_eq!(refused.code, Code::Unavailable);
        assert!(refused.message.contains("log-or"), "{refused}");
        nodes.start("log-or").await;
        let version = nodes.append(&client, "first").await;
        let all = nodes.read_all(&client, version.index.next()).await;
        assert_eq!(all.values().collect::<Vec<_>>(), [super::FIRST_ENTRY, b"first"]);
    });
}

#[test]
fn packet_loss_and_reordering_lose_no_entry() {
    for seed in seeds(30..34) {
        let link = Link { jitter: ms(20), loss: 0.03, duplicate: 0.02, reorder: 0.05, ..wan() };
        simulate(seed, async |world| {
            let mut nodes = LogNodes::new(&world, disk(), link);
            nodes.start_all().await;
            let clients = nodes.clients();
            let mut expected = std::collections::BTreeMap::new();
            for round in 0..20 {
                let appends = clients.iter().enumerate().map(|(n, client)| {
                    let body = bytes::Bytes::from(format!("{round}.{n}"));
                    let deadline = nodes.deadline_in(60);
                    async move {
                        (client.append(vec![body.clone()], deadline).await.unwrap()[0].index, body)
                    }
                });
                expected.extend(futures::future::join_all(appends).await);
            }
            let last = *expected.keys().last().unwrap();
            for client in &clients {
                let all = nodes.read_all(client, last.next()).await;
                assert!(expected.iter().all(|(index, body)| all[index] == *body), "seed {seed}");
            }
            Ok(())
        });
    }
}

#[test]
fn leadership_moves_to_the_preferred_datacenter_again_after_its_loss() {
    prepared(40, async |mut nodes| {
        nodes.options.preferred = Some(name("ie"));
        nodes.start_all().await;
        let client = nodes.client("or");
        nodes.append(&client, "first").await;
        let in_ie = |c: &LogNodes| c.leader().filter(|leader| leader == "log-ie");
        nodes.wait(in_ie).await;
        nodes.kill("log-ie", Loss::Unsynced);
        nodes.append(&client, "without").await;
        assert_ne!(nodes.wait_for_leader().await, "log-ie");
        nodes.start("log-ie").await;
        nodes.wait(in_ie).await;
        let version = nodes.append(&client, "last").await;
        assert!(version.index > LogIndex(0));
    });
}

/// The leader reaches only one node, which all others reach, too. Unless the leader steps down,
/// that node keeps hearing it, and no other leader can be elected.
#[test]
fn a_leader_without_quorum_steps_down() {
    simulate(50, async |world| {
        let hosts = [("a", "va"), ("b", "va"), ("c", "or"), ("d", "or"), ("e", "ie")];

        let mut nodes = LogNodes::of(&world, &hosts, disk(), wan());
        nodes.start_all().await;
        let client = nodes.client("ie");
        nodes.append(&client, "before").await;
        let leader = nodes.wait_for_leader().await;
        let mut others: Vec<String> =
            nodes.machines.keys().filter(|host| **host != leader).cloned().collect();
        let hub = others.remove(0);
        let address = |host: &String| nodes.machines[host].address;
        // The hub reaches all nodes; all others reach only the hub.
        for host in &others {
            world.net().part(&[address(host)], &[address(&leader)]);
            for other in others.iter().filter(|other| *other != host) {
                world.net().part(&[address(host)], &[address(other)]);
            }
        }
        let next = nodes.wait(|c| c.leader().filter(|now| *now != leader)).await;
        assert_eq!(next, hub, "only the hub reaches a quorum");
        nodes.append(&client, "after").await;
        Ok(())
    });
}
