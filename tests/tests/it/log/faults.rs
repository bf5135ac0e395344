//! Single faults.

use super::cluster::Cluster;
use super::{disk, ms, story, wan};
use beam_disk::sim::Loss;
use beam_tests::seeds;
use beam_wire::CallError;
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::{Code, LogIndex, Name};

/// How long the next append takes.
async fn append_latency(
    cluster: &Cluster,
    client: &beam_remote::log::RemoteLog,
) -> std::time::Duration {
    let began = cluster.env.now();
    client.append(vec!["after".into()], cluster.deadline_in(30)).await.unwrap();
    cluster.env.now() - began
}

#[test]
fn writes_resume_within_two_seconds_of_the_leaders_death() {
    for seed in seeds(10..20) {
        story(seed, async |mut cluster| {
            let clients = ["va", "or", "ie"].map(|dc| cluster.client(dc));
            for client in &clients {
                client.append(vec!["before".into()], cluster.deadline_in(10)).await.unwrap();
            }
            let leader = cluster.wait_for_leader().await;
            cluster.kill(&leader, Loss::Unsynced);
            let alive = clients
                .iter()
                .zip(["log-va", "log-or", "log-ie"])
                .find(|(_, host)| *host != leader)
                .unwrap();
            let gap = append_latency(&cluster, alive.0).await;
            println!("seed {seed}: the append after the death of {leader} took {gap:?}");
            assert!(gap < ms(2000), "seed {seed}: {gap:?}");
        });
    }
}

/// A new leader must find the last common entry with each follower. Votes carry it, so that this
/// takes no round trip, whatever the length of the log.
#[test]
fn a_long_log_does_not_delay_failover() {
    for (seed, entries) in
        [(60, 1), (61, 40), (62, 2000), (63, 20_000), (64, 20_000), (65, 20_000), (66, 50_000)]
    {
        story(seed, async |mut cluster| {
            let clients = ["va", "or", "ie"].map(|dc| cluster.client(dc));
            let versions = clients[0]
                .append(vec!["x".into(); entries], cluster.deadline_in(120))
                .await
                .unwrap();
            let last = versions.last().unwrap().index;
            let has_all =
                |c: &Cluster, host: &String| c.info(host).unwrap().committed >= Some(last);
            cluster.wait(|c| c.machines.keys().all(|host| has_all(c, host)).then_some(())).await;
            let leader = cluster.wait_for_leader().await;
            cluster.kill(&leader, Loss::Unsynced);
            let alive = clients
                .iter()
                .zip(["log-va", "log-or", "log-ie"])
                .find(|(_, host)| *host != leader)
                .unwrap();
            let gap = append_latency(&cluster, alive.0).await;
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
        story(seed, async |mut cluster| {
            let clients = ["va", "or", "ie"].map(|dc| cluster.client(dc));
            let bodies = |text: &str, count| {
                (0..count).map(|n| format!("{text} {n}").into()).collect::<Vec<_>>()
            };
            clients[0].append(bodies("before", 300), cluster.deadline_in(20)).await.unwrap();
            let first = cluster.wait_for_leader().await;
            let lost = first.strip_prefix("log-").unwrap().to_owned();
            cluster.cut_off(&lost);
            let of = |dc: &str| {
                clients.iter().zip(["va", "or", "ie"]).find(|(_, there)| *there == dc).unwrap().0
            };
            let (inside, outside) = (of(&lost), of(if lost == "va" { "or" } else { "va" }));
            let refused = inside.append(bodies("inside", 100), cluster.deadline_in(4));
            let written = outside.append(bodies("outside", 30), cluster.deadline_in(20));
            let (refused, written) = futures::future::join(refused, written).await;
            assert!(refused.is_err());
            // The current leader is killed, and the former one returns.
            let second = cluster.wait_for_leader().await;
            cluster.kill(&second, Loss::Unsynced);
            cluster.world.net().heal();
            let third = clients
                .iter()
                .zip(["va", "or", "ie"])
                .find(|(_, dc)| format!("log-{dc}") != second)
                .unwrap()
                .0;
            let after =
                third.append(vec!["after".into()], cluster.deadline_in(20)).await.unwrap()[0];
            assert_ne!(
                cluster.wait_for_leader().await,
                first,
                "the former leader lacks acknowledged entries"
            );
            let all = cluster.read_all(inside, after.index.next()).await;
            for (n, version) in written.unwrap().iter().enumerate() {
                assert_eq!(all[&version.index], format!("outside {n}"));
            }
        });
    }
}

#[test]
fn a_returning_datacenter_catches_up() {
    story(21, async |mut cluster| {
        let clients = ["va", "or", "ie"].map(|dc| cluster.client(dc));
        clients[0].append(vec!["before".into()], cluster.deadline_in(10)).await.unwrap();
        let leader = cluster.wait_for_leader().await;
        let lost = leader.strip_prefix("log-").unwrap().to_owned();
        cluster.cut_off(&lost);
        let (inside, outside) =
            if lost == "va" { (&clients[0], &clients[1]) } else { (&clients[1], &clients[0]) };
        let inside = if lost == "ie" { &clients[2] } else { inside };
        // Appends succeed outside of the lost datacenter. Inside they fail within their deadline.
        let outside_append = outside.append(vec!["outside".into()], cluster.deadline_in(10));
        let inside_append = inside.append(vec!["inside".into()], cluster.deadline_in(8));
        let (written, refused) = futures::future::join(outside_append, inside_append).await;
        let refused: CallError = refused.unwrap_err();
        assert!([Code::NoQuorum, Code::Unavailable].contains(&refused.code), "{refused:?}");
        let tail = inside.tail(true, cluster.deadline_in(8)).await.unwrap_err();
        assert!([Code::NoQuorum, Code::Unavailable].contains(&tail.code), "{tail:?}");
        // Committed entries can be read inside, too.
        let tail = inside.tail(false, cluster.deadline_in(2)).await.unwrap();
        assert!(
            cluster.read_all(inside, tail.index.next()).await.values().any(|body| body == "before")
        );
        cluster.world.net().heal();
        let written = written.unwrap()[0];
        let all = cluster.read_all(inside, written.index.next()).await;
        assert_eq!(all[&written.index], "outside");
        inside.append(vec!["again".into()], cluster.deadline_in(10)).await.unwrap();
    });
}

/// Raft stops before its node, which then hears of no further leader. All nodes of this test share
/// one thread, so a busy loop there would block the test.
#[test]
fn a_follower_can_stop_while_it_forwards_appends() {
    story(26, async |mut cluster| {
        let leader = cluster.wait_for_leader().await;
        let follower =
            ["log-va", "log-or", "log-ie"].into_iter().find(|host| *host != leader).unwrap();
        let client = cluster.client(follower.strip_prefix("log-").unwrap());
        client.append(vec!["before".into()], cluster.deadline_in(10)).await.unwrap();
        let (env, appender, deadline) =
            (cluster.env.clone(), client.appender(), cluster.deadline_in(60));
        let appends = (0..300u64).map(|n| {
            let (env, appender) = (&env, &appender);
            async move {
                env.sleep(ms(n)).await;
                appender.append(format!("{n}").into(), deadline).await.unwrap().index
            }
        });
        let stopping = async {
            env.sleep(ms(150)).await;
            cluster.stop(follower).await;
        };
        let (indexes, ()) =
            futures::future::join(futures::future::join_all(appends), stopping).await;
        let last = *indexes.iter().max().unwrap();
        let all = cluster.read_all(&client, last.next()).await;
        for (n, index) in indexes.iter().enumerate() {
            assert_eq!(all[index], format!("{n}"));
        }
    });
}

#[test]
fn wrong_dns_records_create_no_quorum() {
    story(22, async |mut cluster| {
        let client = cluster.client("va");
        let before =
            client.append(vec!["before".into()], cluster.deadline_in(10)).await.unwrap()[0];
        // `log-or` and `log-ie` are down, and DNS gives both the address of `log-va`; later,
        // `log-or` that of `log-ie`, which is running again.
        cluster.kill("log-or", Loss::Nothing);
        cluster.kill("log-ie", Loss::Nothing);
        cluster.publish_dns("or", &[("log-or", "log-va")]);
        cluster.publish_dns("ie", &[("log-ie", "log-va")]);
        cluster.env.sleep(ms(10_000)).await;
        let refused =
            client.append(vec!["alone".into()], cluster.deadline_in(20)).await.unwrap_err();
        assert!([Code::NoQuorum, Code::Unavailable].contains(&refused.code), "{refused:?}");
        assert!(client.tail(true, cluster.deadline_in(6)).await.is_err());
        assert_eq!(client.tail(false, cluster.deadline_in(6)).await.unwrap().index, before.index);
        cluster.publish_dns("or", &[("log-or", "log-ie")]);
        cluster.publish_dns("ie", &[]);
        cluster.start("log-ie").await;
        client.append(vec!["two".into()], cluster.deadline_in(30)).await.unwrap();
        // Answers from this address must not count for both names.
        let leader = cluster.wait_for_leader().await;
        let ie = cluster.info("log-ie").unwrap().raft_id;
        let info = cluster.info(&leader).unwrap();
        for member in info.members.iter().filter(|m| m.node == Name::new("log-or").unwrap()) {
            assert_ne!(member.raft_id, ie);
            assert!(member.matched < info.committed, "log-or is down: {member:?}");
        }
    });
}

#[test]
fn a_node_with_an_empty_disk_does_not_vote() {
    story(23, async |mut cluster| {
        let client = cluster.client("va");
        client.append(vec!["before".into()], cluster.deadline_in(10)).await.unwrap();
        let old_id = cluster.info("log-or").unwrap().raft_id;
        cluster.kill("log-or", Loss::Nothing);
        cluster.wipe("log-or");
        // Two of three nodes are a quorum. Without one of them, the empty node does not complete
        // it.
        client.append(vec!["two".into()], cluster.deadline_in(20)).await.unwrap();
        cluster.kill("log-ie", Loss::Unsynced);
        cluster.start("log-or").await;
        let info = cluster.info("log-or").unwrap();
        assert_ne!(info.raft_id, old_id);
        assert_eq!((info.members.len(), info.last), (0, None));
        let refused = client.append(vec!["one".into()], cluster.deadline_in(15)).await.unwrap_err();
        assert!([Code::NoQuorum, Code::Unavailable].contains(&refused.code), "{refused:?}");
        assert_eq!(cluster.info("log-or").unwrap().last, None);
        cluster.start("log-ie").await;
        client.append(vec!["two again".into()], cluster.deadline_in(30)).await.unwrap();
    });
}

#[test]
fn appends_wait_until_all_initial_log_nodes_have_started() {
    SimWorld::run(24, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        cluster.start("log-va").await;
        cluster.start("log-ie").await;
        let client = cluster.client("va");
        let refused =
            client.append(vec!["early".into()], cluster.deadline_in(20)).await.unwrap_err();
        assert_eq!(refused.code, Code::Unavailable);
        assert!(refused.message.contains("log-or"), "{refused}");
        cluster.start("log-or").await;
        let version =
            client.append(vec!["first".into()], cluster.deadline_in(20)).await.unwrap()[0];
        let all = cluster.read_all(&client, version.index.next()).await;
        assert_eq!(all.values().collect::<Vec<_>>(), [super::FIRST_ENTRY, b"first"]);
    });
}

#[test]
fn packet_loss_and_reordering_lose_no_entry() {
    for seed in seeds(30..34) {
        let link = Link { jitter: ms(20), loss: 0.03, duplicate: 0.02, reorder: 0.05, ..wan() };
        SimWorld::run(seed, |world| async move {
            let mut cluster = Cluster::new(&world, disk(), link);
            cluster.start_all().await;
            let clients = ["va", "or", "ie"].map(|dc| cluster.client(dc));
            let mut expected = std::collections::BTreeMap::new();
            for round in 0..20 {
                let appends = clients.iter().enumerate().map(|(n, client)| {
                    let body = bytes::Bytes::from(format!("{round}.{n}"));
                    let deadline = cluster.deadline_in(60);
                    async move {
                        (client.append(vec![body.clone()], deadline).await.unwrap()[0].index, body)
                    }
                });
                expected.extend(futures::future::join_all(appends).await);
            }
            let last = *expected.keys().last().unwrap();
            for client in &clients {
                let all = cluster.read_all(client, last.next()).await;
                assert!(expected.iter().all(|(index, body)| all[index] == *body), "seed {seed}");
            }
        });
    }
}

#[test]
fn leadership_moves_to_the_preferred_datacenter_again_after_its_loss() {
    SimWorld::run(40, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        cluster.options.preferred = Some(Name::new("ie").unwrap());
        cluster.start_all().await;
        let client = cluster.client("or");
        client.append(vec!["first".into()], cluster.deadline_in(20)).await.unwrap();
        let in_ie = |c: &Cluster| c.leader().filter(|leader| leader == "log-ie");
        cluster.wait(in_ie).await;
        cluster.kill("log-ie", Loss::Unsynced);
        client.append(vec!["without".into()], cluster.deadline_in(20)).await.unwrap();
        assert_ne!(cluster.wait_for_leader().await, "log-ie");
        cluster.start("log-ie").await;
        cluster.wait(in_ie).await;
        let version = client.append(vec!["last".into()], cluster.deadline_in(20)).await.unwrap()[0];
        assert!(version.index > LogIndex(0));
    });
}

/// The leader reaches only one node, which all others reach, too. Unless the leader steps down,
/// that node keeps hearing it, and no other leader can be elected.
#[test]
fn a_leader_without_quorum_steps_down() {
    SimWorld::run(50, |world| async move {
        let hosts = [("a", "va"), ("b", "va"), ("c", "or"), ("d", "or"), ("e", "ie")];
        let hosts = hosts.map(|(host, dc)| (host.to_owned(), dc));
        let mut cluster = Cluster::of(&world, &hosts, disk(), wan());
        cluster.start_all().await;
        let client = cluster.client("ie");
        client.append(vec!["before".into()], cluster.deadline_in(20)).await.unwrap();
        let leader = cluster.wait_for_leader().await;
        let mut others: Vec<String> =
            cluster.machines.keys().filter(|host| **host != leader).cloned().collect();
        let hub = others.remove(0);
        let address = |host: &String| cluster.machines[host].address;
        // The hub reaches all nodes; all others reach only the hub.
        for host in &others {
            world.net().part(&[address(host)], &[address(&leader)]);
            for other in others.iter().filter(|other| *other != host) {
                world.net().part(&[address(host)], &[address(other)]);
            }
        }
        let next = cluster.wait(|c| c.leader().filter(|now| *now != leader)).await;
        assert_eq!(next, hub, "only the hub reaches a quorum");
        client.append(vec!["after".into()], cluster.deadline_in(20)).await.unwrap();
    });
}
