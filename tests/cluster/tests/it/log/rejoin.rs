//! Voters that return with an empty or an older disk are replaced without an operator, but only
//! while the others have a quorum.

use super::members::{add, apply, promote, remove};
use super::nodes::{HOSTS, LogNodes, follower_of};
use super::story;
use beam_disk::Disk;
use beam_disk::sim::{Loss, SimDisk};
use beam_remote::log::RemoteLog;
use beam_tests::ms;
use beam_wire::LogIndex;
use beam_wire::message::log::Member;
use bytes::Bytes;
use std::collections::BTreeSet;

/// Appends ten entries, and waits until all nodes that run have them. Returns the last one.
async fn write(nodes: &LogNodes, client: &RemoteLog) -> LogIndex {
    let versions =
        client.append(vec![Bytes::from("entry"); 10], nodes.deadline_in(30)).await.unwrap();
    let last = versions[9].index;
    let has_it =
        |c: &LogNodes, host: &str| c.info(host).is_none_or(|info| info.committed >= Some(last));
    nodes.wait(|c| HOSTS.iter().all(|host| has_it(c, host)).then_some(())).await;
    last
}

/// A stopped follower whose disk is a copy from before the last entries, with its Raft id.
async fn rolled_back(nodes: &mut LogNodes, client: &RemoteLog) -> (&'static str, u64) {
    write(nodes, client).await;
    let leader = nodes.wait_for_leader().await;
    let host = follower_of(&leader);
    let (copy, raft_id) = (nodes.machines[host].disk.copy(), nodes.info(host).unwrap().raft_id);
    write(nodes, client).await;
    nodes.env.sleep(ms(3500)).await;
    nodes.kill(host, Loss::Nothing);
    put_disk(nodes, host, copy);
    (host, raft_id)
}

fn put_disk(nodes: &mut LogNodes, host: &str, disk: SimDisk) {
    nodes.machines.get_mut(host).unwrap().disk = disk;
}

fn others(host: &str) -> Vec<&'static str> {
    HOSTS.into_iter().filter(|other| *other != host).collect()
}

fn is_archived(nodes: &LogNodes, host: &str) -> bool {
    nodes.machines[host].disk.list().unwrap().iter().any(|file| file.starts_with("aside-rebuilt-"))
}

fn members(nodes: &LogNodes) -> Vec<Member> {
    nodes.leader().and_then(|leader| nodes.info(&leader)).map_or(Vec::new(), |info| info.members)
}

/// Lets time pass, and restarts the nodes that ask for it.
async fn pass(nodes: &mut LogNodes, millis: u64) {
    for _ in 0..millis / 50 {
        nodes.restart_requested().await;
        nodes.env.sleep(ms(50)).await;
    }
}

/// Waits until a node votes under another Raft id than `old`, and checks that it completes a
/// quorum.
async fn is_replaced(nodes: &mut LogNodes, client: &RemoteLog, host: &str, old: u64) {
    let deadline = nodes.deadline_in(30);
    loop {
        let (members, new) = (members(nodes), nodes.info(host).unwrap().raft_id);
        let votes = members.iter().any(|member| member.raft_id == new && member.voter);
        if votes && members.iter().all(|member| member.raft_id != old) {
            break;
        }
        assert!(nodes.env.now() < deadline, "{host} is not replaced: {members:?}");
        pass(nodes, 50).await;
    }
    nodes.kill(others(host)[0], Loss::Unsynced);
    write(nodes, client).await;
}

#[test]
fn an_older_disk_is_replaced() {
    story(601, async |mut nodes| {
        let client = nodes.client("va");
        let (host, old) = rolled_back(&mut nodes, &client).await;
        nodes.start(host).await;
        is_replaced(&mut nodes, &client, host, old).await;
        assert!(is_archived(&nodes, host));
        nodes.wait(|c| (!c.machines[host].has_rejoin_marker()).then_some(())).await;
    });
}

#[test]
fn an_older_disk_is_replaced_although_all_other_nodes_have_restarted() {
    story(602, async |mut nodes| {
        let client = nodes.client("va");
        let (host, old) = rolled_back(&mut nodes, &client).await;
        others(host).into_iter().for_each(|other| nodes.kill(other, Loss::Unsynced));
        nodes.start_all().await;
        is_replaced(&mut nodes, &client, host, old).await;
        assert!(is_archived(&nodes, host));
    });
}

/// The older disk and a node that was down would be a majority that lacks acknowledged entries.
#[test]
fn an_older_disk_elects_no_leader_and_keeps_its_files_without_a_quorum() {
    story(603, async |mut nodes| {
        let client = nodes.client("va");
        write(&nodes, &client).await;
        let leader = nodes.wait_for_leader().await;
        let (host, lagging) = (others(&leader)[0], others(&leader)[1]);
        let (copy, old) = (nodes.machines[host].disk.copy(), nodes.info(host).unwrap().raft_id);
        // Only the leader and `host` get these entries. The third node still hears what `host` has.
        let (from, to) = (nodes.machines[&leader].address, nodes.machines[lagging].address);
        nodes.world.net().part(&[from], &[to]);
        let client = nodes.client_beside(&leader);
        let acknowledged = nodes.append(&client, "precious").await.index;
        nodes.env.sleep(ms(2000)).await;
        nodes.kill(&leader, Loss::Nothing);
        nodes.kill(host, Loss::Nothing);
        nodes.world.net().heal();
        put_disk(&mut nodes, host, copy);
        nodes.start(host).await;
        pass(&mut nodes, 10_000).await;
        assert!(client.append(vec!["no quorum".into()], nodes.deadline_in(5)).await.is_err());
        assert!(!is_archived(&nodes, host) && nodes.info(host).unwrap().raft_id == old);

        nodes.start(&leader).await;
        is_replaced(&mut nodes, &client, host, old).await;
        assert_eq!(
            nodes.read_at(&client, host, acknowledged.next()).await[&acknowledged],
            "precious"
        );
    });
}

#[test]
fn an_empty_disk_is_replaced_and_so_is_the_old_one_when_it_is_mounted_again() {
    story(604, async |mut nodes| {
        let client = nodes.client("va");
        write(&nodes, &client).await;
        let (mounted, first) =
            (nodes.machines["log-or"].disk.clone(), nodes.info("log-or").unwrap().raft_id);
        nodes.kill("log-or", Loss::Nothing);
        nodes.wipe("log-or");
        nodes.start("log-or").await;
        is_replaced(&mut nodes, &client, "log-or", first).await;
        nodes.start(others("log-or")[0]).await;

        let second = nodes.info("log-or").unwrap().raft_id;
        nodes.kill("log-or", Loss::Nothing);
        put_disk(&mut nodes, "log-or", mounted);
        nodes.start("log-or").await;
        is_replaced(&mut nodes, &client, "log-or", second).await;
        assert!(is_archived(&nodes, "log-or"));
        assert_ne!(nodes.info("log-or").unwrap().raft_id, first);
    });
}

#[test]
fn empty_voters_take_turns_and_removed_nodes_stay_out() {
    story(605, async |mut nodes| {
        let (operator, more) = (nodes.operator("va"), [("log-va-2", "va"), ("log-or-2", "or")]);
        write(&nodes, &operator).await;
        for (host, datacenter) in more {
            nodes.add(host, datacenter);
            nodes.start(host).await;
            // Until the others have looked it up.
            nodes.env.sleep(ms(6000)).await;
            apply(&nodes, &operator, &add(host, datacenter), false).await.unwrap();
        }
        let hosts = more.map(|(host, _)| host);
        apply(&nodes, &operator, &promote(&hosts), false).await.unwrap();
        let wipe_both = async |nodes: &mut LogNodes| {
            for host in hosts {
                nodes.kill(host, Loss::Nothing);
                nodes.wipe(host);
            }
            for host in hosts {
                nodes.start(host).await;
            }
        };
        wipe_both(&mut nodes).await;
        let new: BTreeSet<u64> =
            hosts.iter().map(|host| nodes.info(host).unwrap().raft_id).collect();
        let both_vote = |c: &LogNodes| {
            let members = members(c);
            assert!(members.iter().filter(|member| !member.voter).count() <= 1, "{members:?}");
            let voting =
                members.iter().filter(|member| member.voter && new.contains(&member.raft_id));
            (voting.count() == 2 && members.len() == 5).then_some(())
        };
        nodes.wait(both_vote).await;

        apply(&nodes, &operator, &remove(&hosts), false).await.unwrap();
        pass(&mut nodes, 6000).await;
        wipe_both(&mut nodes).await;
        pass(&mut nodes, 6000).await;
        assert_eq!(members(&nodes).len(), 3);
    });
}

#[test]
fn crashes_under_load_are_not_taken_for_older_disks() {
    story(606, async |mut nodes| {
        let client = nodes.client("va");
        write(&nodes, &client).await;
        let ids = |c: &LogNodes| HOSTS.map(|host| c.info(host).unwrap().raft_id);
        let (before, env, writer) = (ids(&nodes), nodes.env.clone(), nodes.client("or"));
        let writing = nodes.env.tasks().serve("writer", async move {
            let appender = writer.appender();
            loop {
                // Some fail while the leader changes.
                let _ = appender.append("entry".into(), env.now() + ms(500)).await;
                env.sleep(ms(20)).await;
            }
        });
        for round in 0..9 {
            nodes.kill(HOSTS[round % 3], if round % 2 == 0 { Loss::Torn } else { Loss::Unsynced });
            nodes.start(HOSTS[round % 3]).await;
            pass(&mut nodes, 1500).await;
        }
        drop(writing);
        write(&nodes, &client).await;
        assert_eq!(ids(&nodes), before);
    });
}

#[test]
fn a_node_that_the_leader_cannot_look_up_is_not_called_stopped() {
    story(607, async |mut nodes| {
        let operator = nodes.operator("va");
        write(&nodes, &operator).await;
        let plan =
            operator.change(&add("fr-1", "ie"), None, nodes.deadline_in(10)).await.unwrap().plan;
        let why = plan.impossible.unwrap().message;
        assert!(
            why.starts_with("the leader has no address of fr-1") && why.contains("topology.toml"),
            "{why}"
        );
    });
}
