//! Voters that return with an empty or an older disk are replaced without an operator, but only
//! while the others have a quorum.

use super::cluster::Cluster;
use super::members::{add, apply, promote, remove};
use super::{ms, story};
use beam_disk::Disk;
use beam_disk::sim::{Loss, SimDisk};
use beam_remote::log::RemoteLog;
use beam_wire::LogIndex;
use beam_wire::message::log::Member;
use bytes::Bytes;
use std::collections::BTreeSet;

const ALL: [&str; 3] = ["log-va", "log-or", "log-ie"];

/// Appends ten entries, and waits until all nodes that run have them. Returns the last one.
async fn write(cluster: &Cluster, client: &RemoteLog) -> LogIndex {
    let versions =
        client.append(vec![Bytes::from("entry"); 10], cluster.deadline_in(30)).await.unwrap();
    let last = versions[9].index;
    let has_it =
        |c: &Cluster, host: &str| c.info(host).is_none_or(|info| info.committed >= Some(last));
    cluster.wait(|c| ALL.iter().all(|host| has_it(c, host)).then_some(())).await;
    last
}

/// A stopped follower whose disk is a copy from before the last entries, with its Raft id.
async fn rolled_back(cluster: &mut Cluster, client: &RemoteLog) -> (&'static str, u64) {
    write(cluster, client).await;
    let leader = cluster.wait_for_leader().await;
    let host = ALL.into_iter().find(|host| *host != leader).unwrap();
    let (copy, raft_id) = (cluster.machines[host].disk.copy(), cluster.info(host).unwrap().raft_id);
    write(cluster, client).await;
    cluster.env.sleep(ms(3500)).await;
    cluster.kill(host, Loss::Nothing);
    put_disk(cluster, host, copy);
    (host, raft_id)
}

fn put_disk(cluster: &mut Cluster, host: &str, disk: SimDisk) {
    cluster.machines.get_mut(host).unwrap().disk = disk;
}

fn others(host: &str) -> Vec<&'static str> {
    ALL.into_iter().filter(|other| *other != host).collect()
}

fn is_archived(cluster: &Cluster, host: &str) -> bool {
    cluster.machines[host]
        .disk
        .list()
        .unwrap()
        .iter()
        .any(|file| file.starts_with("aside-rebuilt-"))
}

fn members(cluster: &Cluster) -> Vec<Member> {
    cluster
        .leader()
        .and_then(|leader| cluster.info(&leader))
        .map_or(Vec::new(), |info| info.members)
}

/// Lets time pass, and restarts the nodes that ask for it.
async fn pass(cluster: &mut Cluster, millis: u64) {
    for _ in 0..millis / 50 {
        cluster.restart_requested().await;
        cluster.env.sleep(ms(50)).await;
    }
}

/// Waits until a node votes under another Raft id than `old`, and checks that it completes a
/// quorum.
async fn is_replaced(cluster: &mut Cluster, client: &RemoteLog, host: &str, old: u64) {
    let deadline = cluster.deadline_in(30);
    loop {
        let (members, new) = (members(cluster), cluster.info(host).unwrap().raft_id);
        let votes = members.iter().any(|member| member.raft_id == new && member.voter);
        if votes && members.iter().all(|member| member.raft_id != old) {
            break;
        }
        assert!(cluster.env.now() < deadline, "{host} is not replaced: {members:?}");
        pass(cluster, 50).await;
    }
    cluster.kill(others(host)[0], Loss::Unsynced);
    write(cluster, client).await;
}

#[test]
fn an_older_disk_is_replaced() {
    story(601, async |mut cluster| {
        let client = cluster.client("va");
        let (host, old) = rolled_back(&mut cluster, &client).await;
        cluster.start(host).await;
        is_replaced(&mut cluster, &client, host, old).await;
        assert!(is_archived(&cluster, host));
        cluster.wait(|c| (!c.machines[host].has_rejoin_marker()).then_some(())).await;
    });
}

#[test]
fn an_older_disk_is_replaced_although_all_other_nodes_have_restarted() {
    story(602, async |mut cluster| {
        let client = cluster.client("va");
        let (host, old) = rolled_back(&mut cluster, &client).await;
        others(host).into_iter().for_each(|other| cluster.kill(other, Loss::Unsynced));
        cluster.start_all().await;
        is_replaced(&mut cluster, &client, host, old).await;
        assert!(is_archived(&cluster, host));
    });
}

/// The older disk and a node that was down would be a majority that lacks acknowledged entries.
#[test]
fn an_older_disk_elects_no_leader_and_keeps_its_files_without_a_quorum() {
    story(603, async |mut cluster| {
        let client = cluster.client("va");
        write(&cluster, &client).await;
        let leader = cluster.wait_for_leader().await;
        let (host, lagging) = (others(&leader)[0], others(&leader)[1]);
        let (copy, old) = (cluster.machines[host].disk.copy(), cluster.info(host).unwrap().raft_id);
        // Only the leader and `host` get these entries. The third node still hears what `host` has.
        let (from, to) = (cluster.machines[&leader].address, cluster.machines[lagging].address);
        cluster.world.net().part(&[from], &[to]);
        let client = cluster.client(leader.trim_start_matches("log-"));
        let acknowledged =
            client.append(vec!["precious".into()], cluster.deadline_in(20)).await.unwrap()[0].index;
        cluster.env.sleep(ms(2000)).await;
        cluster.kill(&leader, Loss::Nothing);
        cluster.kill(host, Loss::Nothing);
        cluster.world.net().heal();
        put_disk(&mut cluster, host, copy);
        cluster.start(host).await;
        pass(&mut cluster, 10_000).await;
        assert!(client.append(vec!["no quorum".into()], cluster.deadline_in(5)).await.is_err());
        assert!(!is_archived(&cluster, host) && cluster.info(host).unwrap().raft_id == old);

        cluster.start(&leader).await;
        is_replaced(&mut cluster, &client, host, old).await;
        assert_eq!(
            cluster.read_at(&client, host, acknowledged.next()).await[&acknowledged],
            "precious"
        );
    });
}

#[test]
fn an_empty_disk_is_replaced_and_so_is_the_old_one_when_it_is_mounted_again() {
    story(604, async |mut cluster| {
        let client = cluster.client("va");
        write(&cluster, &client).await;
        let (mounted, first) =
            (cluster.machines["log-or"].disk.clone(), cluster.info("log-or").unwrap().raft_id);
        cluster.kill("log-or", Loss::Nothing);
        cluster.wipe("log-or");
        cluster.start("log-or").await;
        is_replaced(&mut cluster, &client, "log-or", first).await;
        cluster.start(others("log-or")[0]).await;

        let second = cluster.info("log-or").unwrap().raft_id;
        cluster.kill("log-or", Loss::Nothing);
        put_disk(&mut cluster, "log-or", mounted);
        cluster.start("log-or").await;
        is_replaced(&mut cluster, &client, "log-or", second).await;
        assert!(is_archived(&cluster, "log-or"));
        assert_ne!(cluster.info("log-or").unwrap().raft_id, first);
    });
}

#[test]
fn empty_voters_take_turns_and_removed_nodes_stay_out() {
    story(605, async |mut cluster| {
        let (operator, more) = (cluster.operator("va"), [("log-va-2", "va"), ("log-or-2", "or")]);
        write(&cluster, &operator).await;
        for (host, datacenter) in more {
            cluster.add(host, datacenter);
            cluster.start(host).await;
            // Until the others have looked it up.
            cluster.env.sleep(ms(6000)).await;
            apply(&cluster, &operator, &add(host, datacenter), false).await.unwrap();
        }
        let hosts = more.map(|(host, _)| host);
        apply(&cluster, &operator, &promote(&hosts), false).await.unwrap();
        let wipe_both = async |cluster: &mut Cluster| {
            for host in hosts {
                cluster.kill(host, Loss::Nothing);
                cluster.wipe(host);
            }
            for host in hosts {
                cluster.start(host).await;
            }
        };
        wipe_both(&mut cluster).await;
        let new: BTreeSet<u64> =
            hosts.iter().map(|host| cluster.info(host).unwrap().raft_id).collect();
        let both_vote = |c: &Cluster| {
            let members = members(c);
            assert!(members.iter().filter(|member| !member.voter).count() <= 1, "{members:?}");
            let voting =
                members.iter().filter(|member| member.voter && new.contains(&member.raft_id));
            (voting.count() == 2 && members.len() == 5).then_some(())
        };
        cluster.wait(both_vote).await;

        apply(&cluster, &operator, &remove(&hosts), false).await.unwrap();
        pass(&mut cluster, 6000).await;
        wipe_both(&mut cluster).await;
        pass(&mut cluster, 6000).await;
        assert_eq!(members(&cluster).len(), 3);
    });
}

#[test]
fn crashes_under_load_are_not_taken_for_older_disks() {
    story(606, async |mut cluster| {
        let client = cluster.client("va");
        write(&cluster, &client).await;
        let ids = |c: &Cluster| ALL.map(|host| c.info(host).unwrap().raft_id);
        let (before, env, writer) = (ids(&cluster), cluster.env.clone(), cluster.client("or"));
        let writing = cluster.env.tasks().serve("writer", async move {
            let appender = writer.appender();
            loop {
                // Some fail while the leader changes.
                let _ = appender.append("entry".into(), env.now() + ms(500)).await;
                env.sleep(ms(20)).await;
            }
        });
        for round in 0..9 {
            cluster.kill(ALL[round % 3], if round % 2 == 0 { Loss::Torn } else { Loss::Unsynced });
            cluster.start(ALL[round % 3]).await;
            pass(&mut cluster, 1500).await;
        }
        drop(writing);
        write(&cluster, &client).await;
        assert_eq!(ids(&cluster), before);
    });
}

#[test]
fn a_node_that_the_leader_cannot_look_up_is_not_called_stopped() {
    story(607, async |mut cluster| {
        let operator = cluster.operator("va");
        write(&cluster, &operator).await;
        let plan =
            operator.change(&add("fr-1", "ie"), None, cluster.deadline_in(10)).await.unwrap().plan;
        let why = plan.impossible.unwrap().message;
        assert!(
            why.starts_with("the leader has no address of fr-1") && why.contains("topology.toml"),
            "{why}"
        );
    });
}
