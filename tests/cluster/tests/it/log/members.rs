//! Changes of members, drained datacenters and leadership transfers, under write load.

use super::nodes::{HOSTS, LogNodes};
use super::round_trips::assert_one_round_trip;
use super::{disk, prepared, story, wan};
use beam_disk::sim::Loss;
use beam_remote::log::RemoteLog;
use beam_tests::{amount, ms, name, seeds, simulate};
use beam_wire::env::Task;
use beam_wire::message::log::{Apply, Change, Member, MemberName, Plan};
use beam_wire::{CallError, Code, LogIndex, Version};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

pub fn add(node: &str, datacenter: &str) -> Change {
    Change::Add { node: name(node), datacenter: name(datacenter) }
}

pub fn promote(nodes: &[&str]) -> Change {
    Change::Promote { nodes: nodes.iter().map(|node| name(node)).collect() }
}

pub fn remove(nodes: &[&str]) -> Change {
    Change::Remove {
        members: nodes.iter().map(|node| MemberName { node: name(node), raft_id: None }).collect(),
    }
}

fn replace(node: &str) -> Change {
    Change::Replace { node: name(node) }
}

pub fn drain(datacenter: &str) -> Change {
    Change::Drain { datacenter: name(datacenter) }
}

/// The plan of a change.
async fn plan(nodes: &LogNodes, operator: &RemoteLog, change: &Change) -> Plan {
    operator.change(change, None, nodes.deadline_in(20)).await.unwrap().plan
}

/// Applies a change and waits for its completion, as `beam log` does.
pub async fn apply(
    nodes: &LogNodes,
    operator: &RemoteLog,
    change: &Change,
    force: bool,
) -> Result<Version, CallError> {
    let until = nodes.deadline_in(60);
    let mut plan = operator.change(change, None, until).await?.plan;
    loop {
        let reply = match operator.change(change, Some(Apply { seen: plan.at, force }), until).await
        {
            // An earlier change was just completing.
            Err(e) if e.code == Code::Conflict => {
                plan = operator.change(change, None, until).await?.plan;
                continue;
            }
            reply => reply?,
        };
        if let Some(done) = reply.done {
            return Ok(done);
        }
        assert!(nodes.env.now() < until, "still waiting: {:?}", reply.plan.waits);
        plan = reply.plan;
    }
}

async fn apply_change(nodes: &LogNodes, operator: &RemoteLog, change: &Change) -> Version {
    apply(nodes, operator, change, false).await.unwrap()
}

/// Continuous appends from every datacenter, and the acknowledged entries.
struct Load {
    acknowledged: Arc<Mutex<BTreeMap<LogIndex, Bytes>>>,
    writers: Vec<Task>,
}

impl Load {
    fn start(nodes: &mut LogNodes) -> Self {
        let acknowledged = Arc::new(Mutex::new(BTreeMap::new()));
        let writers = ["va", "or", "ie"].map(|dc| {
            let (client, acknowledged, env) =
                (nodes.client(dc), acknowledged.clone(), nodes.env.clone());
            nodes.env.tasks().serve("writer", async move {
                let appender = client.appender();
                for n in 0u64.. {
                    let body = Bytes::from(format!("{dc}.{n}"));
                    if let Ok(version) = appender.append(body.clone(), env.now() + ms(8000)).await {
                        let before = acknowledged.lock().unwrap().insert(version.index, body);
                        assert_eq!(before, None, "two bodies at {}", version.index);
                    }
                    env.sleep(ms(20)).await;
                }
            })
        });
        Self { acknowledged, writers: writers.into() }
    }

    fn count(&self) -> usize {
        self.acknowledged.lock().unwrap().len()
    }

    /// Waits for ten further acknowledgements.
    async fn progress(&self, nodes: &LogNodes) {
        let enough = self.count() + 10;
        nodes.wait(|_| (self.count() >= enough).then_some(())).await;
    }

    /// Stops the load, and checks that these nodes have all acknowledged entries.
    async fn check_complete(self, nodes: &mut LogNodes, hosts: &[&str]) {
        drop(self.writers);
        let acknowledged = std::mem::take(&mut *self.acknowledged.lock().unwrap());
        let last = *acknowledged.keys().last().unwrap();
        let client = nodes.client("va");
        for host in hosts {
            nodes.wait(|c| (c.info(host).unwrap().committed >= Some(last)).then_some(())).await;
            let log = nodes.read_at(&client, host, last.next()).await;
            for (index, body) in &acknowledged {
                assert_eq!(log.get(index), Some(body), "{host} at {index}");
            }
        }
    }
}

/// Names of voters and learners, as the leader reports them.
fn members(nodes: &LogNodes) -> Option<(Vec<String>, Vec<String>)> {
    let info = nodes.info(&nodes.leader()?)?;
    let named = |voter: bool| {
        let mut names: Vec<_> = info
            .members
            .iter()
            .filter(|m| m.voter == voter)
            .map(|m: &Member| m.node.to_string())
            .collect();
        names.sort();
        names
    };
    Some((named(true), named(false)))
}

fn voters(nodes: &LogNodes) -> Vec<String> {
    members(nodes).map(|(voters, _)| voters).unwrap_or_default()
}

const TO_FIVE: [(&str, &str); 2] = [("log-va-2", "va"), ("log-or-2", "or")];
const TO_NINE: [(&str, &str); 4] =
    [("log-va-3", "va"), ("log-or-3", "or"), ("log-ie-2", "ie"), ("log-ie-3", "ie")];

async fn grow(nodes: &mut LogNodes, operator: &RemoteLog, by: &[(&str, &str)]) {
    for (host, datacenter) in by {
        nodes.add(host, datacenter);
        nodes.start(host).await;
    }
    // Time for DNS records to expire.
    nodes.env.sleep(ms(8000)).await;
    for (host, datacenter) in by {
        apply_change(nodes, operator, &add(host, datacenter)).await;
    }
    let hosts: Vec<&str> = by.iter().map(|(host, _)| *host).collect();
    apply_change(nodes, operator, &promote(&hosts)).await;
}

#[test]
fn members_grow_to_nine_and_shrink_to_three_under_load() {
    story(200, async |mut nodes| {
        let operator = nodes.operator("va");
        let load = Load::start(&mut nodes);
        load.progress(&nodes).await;
        grow(&mut nodes, &operator, &TO_FIVE).await;
        assert_eq!(voters(&nodes), ["log-ie", "log-or", "log-or-2", "log-va", "log-va-2"]);
        load.progress(&nodes).await;
        grow(&mut nodes, &operator, &TO_NINE).await;
        assert_eq!(voters(&nodes).len(), 9);
        load.progress(&nodes).await;
        // Now any datacenter may be lost, and one more node.
        let leader = nodes.wait_for_leader().await;
        let lost = nodes.machines[&leader].node.datacenter.clone();
        nodes.cut_off(lost.as_str());
        let other = nodes
            .machines
            .values()
            .find(|m| m.node.datacenter != lost)
            .unwrap()
            .node
            .node
            .to_string();
        nodes.kill(&other, Loss::Unsynced);
        let client = nodes.client(if lost == name("va") { "or" } else { "va" });
        nodes.cut_off(lost.as_str());
        client.append(vec!["without".into()], nodes.deadline_in(30)).await.unwrap();
        nodes.world.net().heal();
        nodes.start(&other).await;
        // Back to three.
        let by: Vec<&str> = TO_NINE.iter().map(|(host, _)| *host).collect();
        apply_change(&nodes, &operator, &remove(&by)).await;
        let by: Vec<&str> = TO_FIVE.iter().map(|(host, _)| *host).collect();
        apply_change(&nodes, &operator, &remove(&by)).await;
        assert_eq!(voters(&nodes), ["log-ie", "log-or", "log-va"]);
        for (host, _) in TO_NINE.iter().chain(&TO_FIVE) {
            nodes.kill(host, Loss::Unsynced);
        }
        load.progress(&nodes).await;
        load.check_complete(&mut nodes, &HOSTS).await;
    });
}

#[test]
fn an_append_takes_one_round_trip_with_five_and_nine_voters() {
    story(201, async |mut nodes| {
        let operator = nodes.operator("va");
        for more in [&TO_FIVE[..], &TO_NINE[..]] {
            grow(&mut nodes, &operator, more).await;
            assert_one_round_trip(&mut nodes).await;
        }
    });
}

#[test]
fn a_node_that_lost_its_disk_is_replaced_under_load() {
    for seed in seeds(210..212) {
        story(seed, async |mut nodes| {
            let operator = nodes.operator("ie");
            let load = Load::start(&mut nodes);
            load.progress(&nodes).await;
            let old = nodes.info("log-or").unwrap().raft_id;
            nodes.kill("log-or", Loss::Unsynced);
            // No node responds under that name.
            let refused =
                plan(&nodes, &operator, &replace("log-or")).await.impossible.unwrap().message;
            assert!(
                refused.starts_with("log-or is not responding: start it, with an empty disk"),
                "{refused}"
            );
            nodes.wipe("log-or");
            nodes.start("log-or").await;
            // The operator is quicker than the node itself.
            let says = |c: &LogNodes| {
                c.blocker("log-or").filter(|what| what.contains("beam log replace log-or"))
            };
            nodes.wait(says).await;
            apply_change(&nodes, &operator, &replace("log-or")).await;
            let new = nodes.info("log-or").unwrap().raft_id;
            assert_ne!(old, new);
            let leader = nodes.wait_for_leader().await;
            let members = nodes.info(&leader).unwrap().members;
            assert_eq!(members.len(), 3, "the old member is still there: {members:?}");
            assert!(members.iter().any(|m| m.raft_id == new && m.voter), "{members:?}");
            // Its vote counts for the quorum.
            nodes.kill("log-ie", Loss::Unsynced);
            load.progress(&nodes).await;
            load.check_complete(&mut nodes, &["log-va", "log-or"]).await;
            let again = plan(&nodes, &operator, &replace("log-or")).await;
            assert!(again.nothing_to_do, "{again:?}");
        });
    }
}

#[test]
fn the_leader_can_be_removed_and_added_again() {
    for seed in seeds(220..222) {
        story(seed, async |mut nodes| {
            let operator = nodes.operator("va");
            grow(&mut nodes, &operator, &TO_FIVE).await;
            let load = Load::start(&mut nodes);
            load.progress(&nodes).await;
            apply_change(&nodes, &operator, &Change::Lead { node: name("log-va-2") }).await;
            assert_eq!(nodes.wait_for_leader().await, "log-va-2");
            let shown = plan(&nodes, &operator, &remove(&["log-va-2", "log-or-2"])).await;
            assert!(
                shown
                    .notes
                    .iter()
                    .any(|note| note == "log-va-2 is the leader, and transfers leadership first"),
                "{shown:?}"
            );
            apply_change(&nodes, &operator, &remove(&["log-va-2", "log-or-2"])).await;
            assert_eq!(voters(&nodes), ["log-ie", "log-or", "log-va"]);
            // The removed node has kept its log, a prefix of the others'.
            load.progress(&nodes).await;
            apply_change(&nodes, &operator, &add("log-va-2", "va")).await;
            load.progress(&nodes).await;
            load.check_complete(&mut nodes, &["log-va", "log-or", "log-ie", "log-va-2"]).await;
        });
    }
}

#[test]
fn writes_continue_while_a_drained_datacenter_is_off() {
    for seed in seeds(230..amount(231, 232)) {
        prepared(seed, async |mut nodes| {
            nodes.options.preferred = Some(name("va"));
            nodes.start_all().await;
            let operator = nodes.operator("or");
            let load = Load::start(&mut nodes);
            nodes.wait_until_led_by("log-va").await;
            apply_change(&nodes, &operator, &drain("va")).await;
            let leader = nodes.wait_for_leader().await;
            assert_ne!(leader, "log-va");
            // It has no leader to lose, so there is no election.
            nodes.kill("log-va", Loss::Unsynced);
            let began = nodes.env.now();
            let client = nodes.client("or");
            nodes.append(&client, "without").await;
            println!(
                "seed {seed}: the append after the drained datacenter was switched off took {:?}",
                nodes.env.now() - began
            );
            let shown = plan(&nodes, &operator, &drain("ie")).await;
            let why = shown.refused.unwrap();
            assert!(why.contains("no quorum without ie, va: 1 of 3 voters left"), "{why}");
            nodes.start("log-va").await;
            load.progress(&nodes).await;
            // The preferred datacenter is ignored while it is drained.
            nodes.env.sleep(ms(30_000)).await;
            assert_ne!(nodes.wait_for_leader().await, "log-va");
            // It does not become leader when the current one dies, either.
            let leader = nodes.wait_for_leader().await;
            nodes.kill(&leader, Loss::Unsynced);
            load.progress(&nodes).await;
            let next = nodes.wait_for_leader().await;
            assert!(next != "log-va" && next != leader, "{next}");
            nodes.start(&leader).await;
            apply_change(&nodes, &operator, &Change::Return { datacenter: name("va") }).await;
            nodes.wait_until_led_by("log-va").await;
            load.check_complete(&mut nodes, &HOSTS).await;
        });
    }
}

/// If only a node in a drained datacenter can lead, it does: that is better than a log without a
/// leader.
#[test]
fn a_drained_datacenter_leads_if_no_other_node_can() {
    story(240, async |mut nodes| {
        let operator = nodes.operator("va");
        let client = nodes.client("ie");
        apply_change(&nodes, &operator, &drain("ie")).await;
        apply_change(&nodes, &operator, &Change::Lead { node: name("log-va") }).await;
        // Of the other two nodes, one lacks an acknowledged entry and the other is killed.
        nodes.kill("log-or", Loss::Unsynced);
        nodes.append(&client, "without or").await;
        nodes.kill("log-va", Loss::Unsynced);
        nodes.start("log-or").await;
        let version = client.append(vec!["anyway".into()], nodes.deadline_in(60)).await.unwrap()[0];
        // As soon as another can lead, it does.
        nodes.wait(|c| c.info("log-ie")?.leader.filter(|leader| *leader == name("log-or"))).await;
        let all = nodes.read_all(&client, version.index.next()).await;
        assert_eq!(all[&version.index], "anyway");
    });
}

#[test]
fn a_change_that_risks_the_quorum_is_refused_unless_forced() {
    story(250, async |mut nodes| {
        let operator = nodes.operator("va");
        nodes.add("log-va-2", "va");
        nodes.start("log-va-2").await;
        nodes.env.sleep(ms(8000)).await;
        apply_change(&nodes, &operator, &add("log-va-2", "va")).await;
        let refused = apply(&nodes, &operator, &promote(&["log-va-2"]), false).await.unwrap_err();
        assert_eq!(refused.code, Code::Invalid);
        assert_eq!(
            refused.message,
            "the loss of va would stop all writes: 2 of 4 voters left, 3 needed"
        );
        assert_eq!(voters(&nodes).len(), 3);
        apply(&nodes, &operator, &promote(&["log-va-2"]), true).await.unwrap();
        assert_eq!(voters(&nodes).len(), 4);
        // A plan for other members is not applied.
        let stale = Some(Apply { seen: LogIndex(1), force: true });
        let refused = operator
            .change(&remove(&["log-va-2"]), stale, nodes.deadline_in(10))
            .await
            .unwrap_err();
        assert_eq!(refused.code, Code::Conflict);
        assert_eq!(voters(&nodes).len(), 4);
        // `force` does not allow a change that would make the log unavailable.
        nodes.kill("log-or", Loss::Unsynced);
        let refused =
            apply(&nodes, &operator, &remove(&["log-va-2", "log-ie"]), true).await.unwrap_err();
        assert!(
            refused.message.starts_with("all writes would stop: 2 of 2 voters must agree"),
            "{refused}"
        );
        assert_eq!(voters(&nodes).len(), 4);
        // Api nodes and views may not change members.
        let client = nodes.client("va");
        let denied =
            client.change(&remove(&["log-va-2"]), None, nodes.deadline_in(5)).await.unwrap_err();
        assert_eq!(denied.code, Code::Denied);
    });
}

/// Small segments, so that whole ones can be deleted.
fn story_of_small_segments(seed: u64, test: impl AsyncFnOnce(LogNodes)) {
    prepared(seed, async |mut nodes| {
        nodes.options.store.segment_bytes = 4096;
        nodes.start_all().await;
        test(nodes).await;
    });
}

#[test]
fn a_new_member_starts_at_the_truncation_point() {
    for (seed, restart) in [(260, false), (261, true)] {
        story_of_small_segments(seed, async |mut nodes| {
            let (client, operator) = (nodes.client("va"), nodes.operator("va"));
            let versions = client
                .append(vec![Bytes::from(vec![1; 512]); 64], nodes.deadline_in(20))
                .await
                .unwrap();
            let Version { epoch, index: last } = *versions.last().unwrap();
            client.discard(epoch, last, nodes.deadline_in(20)).await.unwrap();
            nodes
                .wait(|c| c.machines.keys().all(|h| c.info(h).unwrap().first == last).then_some(()))
                .await;
            if restart {
                for host in HOSTS {
                    nodes.kill(host, Loss::Unsynced);
                }
                nodes.start_all().await;
            }
            nodes.add("log-va-2", "va");
            nodes.start("log-va-2").await;
            let waits = |c: &LogNodes| {
                c.blocker("log-va-2").filter(|what| what.contains("beam log add log-va-2"))
            };
            nodes.wait(waits).await;
            nodes.env.sleep(ms(8000)).await;
            apply_change(&nodes, &operator, &add("log-va-2", "va")).await;
            let holds = |c: &LogNodes| {
                c.info("log-va-2").filter(|i| i.committed >= Some(last)).map(|i| i.first)
            };
            assert_eq!(nodes.wait(holds).await, last, "it starts where the others do");
            apply(&nodes, &operator, &promote(&["log-va-2"]), true).await.unwrap();
            let version = nodes.append(&client, "after").await;
            nodes
                .wait(|c| (c.info("log-va-2")?.committed >= Some(version.index)).then_some(()))
                .await;
            let log = nodes.read_from(&client, "log-va-2", last, version.index.next()).await;
            assert_eq!(log[&version.index], "after");
            // It can lead without having the first entry, and does not write another one.
            apply_change(&nodes, &operator, &Change::Lead { node: name("log-va-2") }).await;
            nodes.append(&client, "led").await;
        });
    }
}

/// As the only survivor, a member without the identity would make up another, and take all other
/// nodes for those of another database.
#[test]
fn a_new_member_of_a_truncated_log_knows_its_identity_as_soon_as_it_has_the_log() {
    story_of_small_segments(262, async |mut nodes| {
        let (client, operator) = (nodes.client("va"), nodes.operator("va"));
        let versions = client
            .append(vec![Bytes::from(vec![1; 512]); 64], nodes.deadline_in(20))
            .await
            .unwrap();
        let Version { epoch, index: last } = *versions.last().unwrap();
        client.discard(epoch, last, nodes.deadline_in(20)).await.unwrap();
        nodes
            .wait(|c| c.machines.keys().all(|h| c.info(h).unwrap().first == last).then_some(()))
            .await;
        let known = operator
            .prove(&name("log-va"), Vec::new(), nodes.deadline_in(5))
            .await
            .unwrap()
            .lineage;
        assert!(known.is_some());

        // All members that it can ask are far away.
        nodes.kill("log-ie", Loss::Unsynced);
        nodes.add("log-ie-2", "ie");
        nodes.start("log-ie-2").await;
        nodes.env.sleep(ms(8000)).await;
        let (change, deadline) = (add("log-ie-2", "ie"), nodes.deadline_in(20));
        let plan = operator.change(&change, None, deadline).await.unwrap().plan;
        let has_log = || nodes.wait(|c| (c.info("log-ie-2")?.first == last).then_some(()));
        tokio::select! { biased;
            () = has_log() => {}
            added = operator.change(
                &change,
                Some(Apply { seen: plan.at, force: true }),
                deadline,
            ) => {
                added.unwrap();
                has_log().await;
            }
        }
        nodes.kill("log-va", Loss::Unsynced);
        nodes.kill("log-or", Loss::Unsynced);

        let learned = operator
            .prove(&name("log-ie-2"), Vec::new(), nodes.deadline_in(5))
            .await
            .unwrap()
            .lineage;
        assert_eq!(learned, known);
    });
}

#[test]
fn truncation_waits_for_a_member_that_catches_up_but_not_for_a_lost_one() {
    story_of_small_segments(270, async |mut nodes| {
        let client = nodes.client("va");
        nodes.append(&client, "first").await;
        let leader = nodes.wait_for_leader().await;
        let slow = if leader == "log-ie" { "log-or" } else { "log-ie" };
        nodes.kill(slow, Loss::Unsynced);
        let dc = leader.strip_prefix("log-").unwrap().to_owned();
        let client = nodes.client(&dc);
        let versions = client
            .append(vec![Bytes::from(vec![1; 512]); 64], nodes.deadline_in(20))
            .await
            .unwrap();
        let Version { epoch, index: last } = *versions.last().unwrap();
        // It was reachable a moment ago.
        let held = client.discard(epoch, last, nodes.deadline_in(2)).await.unwrap_err();
        assert_eq!(held.code, Code::Ahead);
        assert!(
            held.is_retryable()
                && held.message.contains(&format!("{slow} is catching up and has the")),
            "{held}"
        );
        // It returns in time and catches up, and the truncation completes.
        nodes.start(slow).await;
        client.discard(epoch, last, nodes.deadline_in(30)).await.unwrap();
        assert!(nodes.info(slow).unwrap().last >= Some(last), "the truncation did not wait for it");
        // After a minute without the node, truncation no longer waits. The node continues at the
        // truncation point.
        nodes.kill(slow, Loss::Unsynced);
        let versions = client
            .append(vec![Bytes::from(vec![2; 512]); 64], nodes.deadline_in(20))
            .await
            .unwrap();
        let last = versions.last().unwrap().index;
        nodes.env.sleep(ms(61_000)).await;
        client.discard(epoch, last, nodes.deadline_in(5)).await.unwrap();
        nodes.start(slow).await;
        let holds =
            |c: &LogNodes| c.info(slow).filter(|i| i.committed >= Some(last)).map(|i| i.first);
        assert_eq!(nodes.wait(holds).await, last);
    });
}

#[test]
fn members_change_while_a_datacenter_is_partitioned_off() {
    story(280, async |mut nodes| {
        let operator = nodes.operator("va");
        let load = Load::start(&mut nodes);
        nodes.add("log-va-2", "va");
        nodes.add("log-or-2", "or");
        nodes.start("log-va-2").await;
        nodes.start("log-or-2").await;
        nodes.env.sleep(ms(8000)).await;
        nodes.cut_off("ie");
        apply_change(&nodes, &operator, &add("log-va-2", "va")).await;
        apply_change(&nodes, &operator, &add("log-or-2", "or")).await;
        apply_change(&nodes, &operator, &promote(&["log-va-2", "log-or-2"])).await;
        load.progress(&nodes).await;
        nodes.world.net().heal();
        nodes.wait(|c| (c.info("log-ie")?.members.len() == 5).then_some(())).await;
        // The returned node can lead, and knows the new voters.
        apply_change(&nodes, &operator, &Change::Lead { node: name("log-ie") }).await;
        load.progress(&nodes).await;
        load.check_complete(&mut nodes, &["log-va", "log-or", "log-ie", "log-va-2", "log-or-2"])
            .await;
    });
}

#[test]
fn leadership_returns_to_a_stable_voter_of_the_preferred_datacenter() {
    let hosts = [("a", "va"), ("b", "va"), ("c", "or"), ("d", "or"), ("e", "ie")];
    simulate(290, async |world| {
        let mut nodes = LogNodes::of(&world, &hosts, disk(), wan());
        nodes.options.preferred = Some(name("va"));
        nodes.start_all().await;
        let client = nodes.client("or");
        nodes.append(&client, "first").await;
        let home = |c: &LogNodes| c.leader().filter(|leader| ["a", "b"].contains(&leader.as_str()));
        let leader = nodes.wait(home).await;
        // The datacenter is lost. One of its nodes returns and restarts again and again: leadership
        // must not follow it.
        nodes.kill("a", Loss::Unsynced);
        nodes.kill("b", Loss::Unsynced);
        nodes.append(&client, "without").await;
        let away = nodes.wait_for_leader().await;
        for _ in 0..4 {
            nodes.start(&leader).await;
            nodes.env.sleep(ms(3000)).await;
            assert_eq!(nodes.wait_for_leader().await, away, "leadership moved to a flapping node");
            nodes.kill(&leader, Loss::Unsynced);
            nodes.env.sleep(ms(1000)).await;
        }
        // The other node is stable.
        let stable = if leader == "a" { "b" } else { "a" };
        nodes.start(stable).await;
        assert_eq!(nodes.wait(home).await, stable);
        Ok(())
    });
}

/// A removed member receives no further entries, so its readers would wait forever.
#[test]
fn readers_leave_a_removed_member() {
    story(297, async |mut nodes| {
        let (operator, client) = (nodes.operator("va"), nodes.client("va"));
        grow(&mut nodes, &operator, &TO_FIVE).await;
        let mut reader = client.read(None, LogIndex(0), true);
        let at_spare = client.at(name("log-va-2"));
        let before = nodes.append(&client, "before").await.index;
        nodes.read_at(&client, "log-va-2", before.next()).await;
        // The reader uses the node that will be removed, as the other one in its datacenter is
        // down.
        nodes.kill("log-va", Loss::Nothing);
        while reader.position() <= before {
            reader.next().await.unwrap();
        }
        nodes.start("log-va").await;
        apply_change(&nodes, &operator, &remove(&["log-va-2", "log-or-2"])).await;
        let after = nodes.append(&client, "after").await.index;
        let follow = async {
            while reader.position() <= after {
                reader.next().await.unwrap();
            }
        };
        nodes
            .env
            .timeout_at(nodes.deadline_in(20), follow)
            .await
            .expect("the reader leaves the removed node");
        // The node learns of its removal a little later, and then refuses readers.
        nodes.env.sleep(ms(8000)).await;
        let mut refused = at_spare.read(None, after, true);
        assert!(nodes.env.timeout(ms(2000), refused.next()).await.is_err());
        assert_eq!(
            refused.last_error().unwrap().message,
            "log-va-2 is no longer a member of the log"
        );
        let said = operator.status(&name("log-va-2"), nodes.deadline_in(5)).await.unwrap();
        assert!(
            said.warnings[0].message.starts_with("no longer a member: run beam log add log-va-2"),
            "{said:?}"
        );
        // Added again, it serves again.
        apply_change(&nodes, &operator, &add("log-va-2", "va")).await;
        let read = nodes
            .env
            .timeout_at(nodes.deadline_in(20), at_spare.read(None, after, true).next())
            .await;
        assert_eq!(read.unwrap().unwrap().unwrap().first, after);
    });
}

/// The leader dies between the two steps of a change. The next leader completes it or rolls it
/// back.
#[test]
fn a_member_change_completes_after_its_leader_dies() {
    for delay in (100..=340).step_by(amount(120, 60)) {
        story(298, async |mut nodes| {
            let operator = nodes.operator("va");
            for (host, datacenter) in TO_FIVE {
                nodes.add(host, datacenter);
                nodes.start(host).await;
            }
            nodes.env.sleep(ms(8000)).await;
            for (host, datacenter) in TO_FIVE {
                apply_change(&nodes, &operator, &add(host, datacenter)).await;
            }
            let newcomers = promote(&["log-va-2", "log-or-2"]);
            let shown = plan(&nodes, &operator, &newcomers).await;
            let leader = nodes.wait_for_leader().await;
            let apply = Some(Apply { seen: shown.at, force: false });
            let (asked, change, until) =
                (operator.clone(), newcomers.clone(), nodes.deadline_in(1));
            let changing = nodes.env.tasks().serve("changing", async move {
                // The leader dies, so the outcome is unknown.
                let _ = asked.change(&change, apply, until).await;
            });
            nodes.env.sleep(ms(delay)).await;
            nodes.kill(&leader, Loss::Unsynced);
            let client = nodes.client(if leader == "log-va" { "or" } else { "va" });
            nodes.append(&client, "on").await;
            drop(changing);
            nodes.start(&leader).await;
            apply_change(&nodes, &operator, &newcomers).await;
            nodes.wait(|c| (voters(c).len() == 5).then_some(())).await;
            apply_change(&nodes, &operator, &remove(&["log-va-2", "log-or-2"])).await;
            assert_eq!(voters(&nodes), ["log-ie", "log-or", "log-va"], "{delay} ms");
        });
    }
}
