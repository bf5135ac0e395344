//! The log loses its quorum permanently, and the survivors continue in a new epoch.

use super::nodes::LogNodes;
use super::{disk, wan};
use beam_disk::sim::Loss;
use beam_log::recovery::conduct::{add_voters, carry_out, survey};
use beam_log::recovery::plan::{NoRecovery, Plan, Source, plan};
use beam_remote::log::RemoteLog;
use beam_tests::{amount, ms, name, seeds, simulate};
use beam_wire::error::Retry;
use beam_wire::message::log::RecoverPart;
use beam_wire::{CallError, Code, Epoch, LogIndex, Name};
use std::sync::{Arc, Mutex};

const THREE: [(&str, &str); 3] = [("log-va", "va"), ("log-or", "or"), ("log-ie", "ie")];
const FIVE: [(&str, &str); 5] =
    [("va-1", "va"), ("va-2", "va"), ("or-1", "or"), ("or-2", "or"), ("ie-1", "ie")];

/// Runs a test on a cluster of these log nodes.
fn story(seed: u64, hosts: &[(&str, &str)], test: impl AsyncFnOnce(LogNodes)) {
    simulate(seed, async |world| {
        let mut nodes = LogNodes::of(&world, hosts, disk(), wan());
        for (host, _) in hosts {
            nodes.start(host).await;
        }
        test(nodes).await;
        Ok(())
    });
}

impl LogNodes {
    /// The plan that `beam log recover` shows.
    async fn plan(&self, admin: &RemoteLog) -> Result<Plan, NoRecovery> {
        let names: Vec<Name> = self.machines.keys().map(|host| name(host)).collect();
        plan(&name("beam"), &survey(&self.env, admin, &names).await)
    }

    /// Applies a plan as `beam log recover --apply` does, and restarts the nodes that request it.
    async fn carry_out(&mut self, admin: &RemoteLog, plan: &Plan) -> Result<(), CallError> {
        let ended = Arc::new(Mutex::new(None));
        let (env, log, plan, end) = (self.env.clone(), admin.clone(), plan.clone(), ended.clone());
        let deadline = self.deadline_in(120);
        let _task = self.env.tasks().serve("operator", async move {
            let result = carry_out(&env, &log, &plan, deadline, |step| println!("{step}")).await;
            *end.lock().unwrap() = Some(result);
        });
        loop {
            if let Some(result) = ended.lock().unwrap().take() {
                return result;
            }
            self.restart_requested().await;
            self.env.sleep(ms(20)).await;
        }
    }

    /// Kills nodes, and waits until no survivor has heard of a leader recently.
    async fn lose(&mut self, hosts: &[&str]) {
        for host in hosts {
            self.kill(host, Loss::Unsynced);
        }
        self.env.sleep(ms(15_000)).await;
    }
}

/// The last entry of the log that a plan continues.
fn last_kept(plan: &Plan) -> LogIndex {
    let Source::Log { last, .. } = plan.source else { panic!("{plan}") };
    last
}

#[test]
fn one_survivor_of_three_continues_and_returning_nodes_are_refused() {
    story(70, &THREE, async |mut nodes| {
        let clients = nodes.clients();
        let admin = nodes.operator("va");
        let mut before = Vec::new();
        for n in 0..20 {
            before.push(nodes.append(&clients[n % 3], &format!("before {n}")).await.index);
        }
        let everywhere =
            |c: &LogNodes| c.info("log-va").unwrap().committed >= before.last().copied();
        nodes.wait(|c| everywhere(c).then_some(())).await;
        // No recovery while a majority responds.
        assert!(matches!(
            nodes.plan(&admin).await,
            Err(NoRecovery::HasLeader { .. } | NoRecovery::HasMajority { .. })
        ));
        nodes.kill("log-or", Loss::Unsynced);
        nodes.env.sleep(ms(12_000)).await;
        assert!(nodes.plan(&admin).await.is_err(), "two of three are a majority");
        nodes.lose(&["log-ie"]).await;
        let refused =
            clients[0].append(vec!["lost".into()], nodes.deadline_in(10)).await.unwrap_err();
        assert!([Code::NoQuorum, Code::Unavailable].contains(&refused.code), "{refused:?}");
        let plan = nodes.plan(&admin).await.unwrap();
        let kept = last_kept(&plan);
        assert_eq!(
            (plan.founder.as_str(), plan.unreachable.len(), plan.orders.len()),
            ("log-va", 2, 1)
        );
        assert_eq!(
            plan.token,
            nodes.plan(&admin).await.unwrap().token,
            "the same survivors make the same plan"
        );
        nodes.carry_out(&admin, &plan).await.unwrap();
        // Appends continue at the following indexes.
        let after =
            clients[0].append(vec!["after".into()], nodes.deadline_in(30)).await.unwrap()[0];
        assert_eq!(after.epoch, plan.epoch);
        assert!(after.index > kept && plan.epoch > Epoch(1));
        let all = nodes.read_all(&clients[0], after.index.next()).await;
        for (n, index) in before.iter().enumerate() {
            assert_eq!(all[index], format!("before {n}"), "an acknowledged entry is missing");
        }
        assert_eq!(all[&kept.next()], format!("begin {} {}", plan.epoch, kept));
        // A single member needs no answers from others, and never steps down.
        for _ in 0..40 {
            nodes.env.sleep(ms(250)).await;
            let began = nodes.env.now();
            clients[0].tail(true, nodes.deadline_in(10)).await.unwrap();
            assert!(nodes.env.now() - began < ms(200), "a tail took {:?}", nodes.env.now() - began);
        }
        // The lost nodes return. They are a majority of the old members, and could elect a leader
        // among themselves.
        nodes.start("log-or").await;
        nodes.start("log-ie").await;
        nodes.env.sleep(ms(5_000)).await;
        for client in &clients {
            let version =
                client.append(vec!["once more".into()], nodes.deadline_in(30)).await.unwrap()[0];
            assert_eq!(version.epoch, plan.epoch, "the append went to an outdated node");
            assert_eq!(client.tail(true, nodes.deadline_in(10)).await.unwrap().epoch, plan.epoch);
        }
        assert_eq!(nodes.info("log-or").unwrap().epoch, Some(Epoch(1)));
        // The same command detects that, and archives their logs.
        let rest = nodes.plan(&admin).await.unwrap();
        assert_eq!((&rest.source, rest.epoch), (&Source::Begun, plan.epoch));
        let parts: Vec<_> =
            rest.orders.iter().map(|order| (order.node.as_str(), order.part.clone())).collect();
        let archived = RecoverPart::SetAside { epoch: plan.epoch, founder: name("log-va") };
        assert_eq!(parts, [("log-ie", archived.clone()), ("log-or", archived)]);
        nodes.carry_out(&admin, &rest).await.unwrap();
        for host in ["log-or", "log-ie"] {
            assert_eq!(nodes.info(host).unwrap().last, None);
            let kept = nodes.machines[host].disk.clone();
            let names = beam_disk::Disk::list(&kept).unwrap();
            assert!(
                names.iter().any(|file| file.ends_with("-meta") && file.starts_with("aside-")),
                "{names:?}"
            );
        }
        // If the command is interrupted here, the next plan makes them voters. Then any one node
        // may be lost.
        let rest = nodes.plan(&admin).await.unwrap();
        assert_eq!((rest.orders.len(), rest.joining.len()), (0, 2));
        add_voters(&nodes.env, &admin, &rest, ms(60_000), drop).await.unwrap();
        assert!(matches!(nodes.plan(&admin).await, Err(NoRecovery::HasLeader { .. })));
        nodes.kill("log-va", Loss::Unsynced);
        let last = clients[1].append(vec!["last".into()], nodes.deadline_in(60)).await.unwrap()[0];
        assert_eq!(last.epoch, plan.epoch);
        let all = nodes.read_all(&clients[2], last.index.next()).await;
        for (n, index) in before.iter().enumerate() {
            assert_eq!(all[index], format!("before {n}"), "a retained entry is missing");
        }
        // A reader that has seen retained entries only can continue from the old epoch, on new
        // members too.
        let entries =
            clients[1].read(Some(Epoch(1)), kept.next(), true).next().await.unwrap().unwrap();
        assert_eq!(entries.epoch, plan.epoch);
    });
}

#[test]
fn recovery_keeps_the_newest_log_and_refuses_a_stale_plan() {
    for seed in seeds(80..amount(82, 84)) {
        story(seed, &FIVE, async |mut nodes| {
            let client = nodes.client("va");
            let admin = nodes.operator("va");
            nodes.append(&client, "first").await;
            // One survivor was down during the last append.
            let lagging = ["va-1", "va-2"][seed as usize % 2];
            let other = ["va-2", "va-1"][seed as usize % 2];
            nodes.kill(lagging, Loss::Unsynced);
            let last = nodes.append(&client, "second").await.index;
            let has = |c: &LogNodes| c.info(other).unwrap().last >= Some(last);
            nodes.wait(|c| has(c).then_some(())).await;
            for host in ["or-1", "or-2", "ie-1"] {
                nodes.kill(host, Loss::Unsynced);
            }
            nodes.start(lagging).await;
            nodes.env.sleep(ms(15_000)).await;
            let plan = nodes.plan(&admin).await.unwrap();
            // The lagging one may have caught up meanwhile.
            let kept = last_kept(&plan);
            assert!(kept >= last, "seed {seed}: {plan}");
            assert_eq!(plan.orders.len(), 2);
            // The node itself refuses a plan for another state.
            let mut stale = plan.clone();
            stale.orders[0].seen.last = stale.orders[0].seen.last.map(|last| LogIndex(last.0 - 1));
            let refused = nodes.carry_out(&admin, &stale).await.unwrap_err();
            assert!(refused.message.contains("the plan is outdated"), "{refused}");
            // No log is archived before another node has taken over.
            let mut hasty = plan.clone();
            hasty.orders.remove(0);
            hasty.orders[0].token += 1;
            let refused = admin
                .recover(
                    &hasty.orders[0].node,
                    &beam_wire::message::log::LogRecover { order: Some(hasty.orders[0].clone()) },
                    nodes.deadline_in(10),
                )
                .await
                .unwrap_err();
            assert!(refused.message.contains("does not confirm that epoch"), "{refused}");
            nodes.carry_out(&admin, &plan).await.unwrap();
            let after = nodes.append(&client, "third").await.index;
            let all = nodes.read_all(&client, after.next()).await;
            assert_eq!((&all[&last][..], &all[&after][..]), (&b"second"[..], &b"third"[..]));
            let archived =
                [lagging, other].into_iter().find(|host| *host != plan.founder.as_str()).unwrap();
            assert_eq!(nodes.info(archived).unwrap().last, None);
        });
    }
}

/// The survivor lacks the last entries. Readers that have seen them get an error; all others
/// continue in the new epoch.
#[test]
fn only_readers_of_lost_entries_get_an_error() {
    story(90, &THREE, async |mut nodes| {
        let (near, far) = (nodes.client("va"), nodes.client("or"));
        let admin = nodes.operator("va");
        let common = nodes.append(&far, "common").await.index;
        nodes.wait(|c| (c.info("log-va").unwrap().committed >= Some(common)).then_some(())).await;
        // Entries that the survivor does not receive.
        nodes.cut_off("va");
        let lost = nodes.append(&far, "lost").await.index;
        assert!(lost > common);
        nodes.lose(&["log-or", "log-ie"]).await;
        nodes.world.net().heal();
        let plan = nodes.plan(&admin).await.unwrap();
        let kept = last_kept(&plan);
        assert!(kept >= common && kept < lost, "{kept}");
        nodes.carry_out(&admin, &plan).await.unwrap();
        let after = nodes.append(&near, "after").await.index;
        // A reader beyond the retained entries, then one within them.
        let error = near.read(Some(Epoch(1)), lost.next(), true).next().await.unwrap_err();
        assert_eq!((error.code, &error.retry), (Code::WrongEpoch, &Retry::Never), "{error}");
        assert!(error.message.contains(&format!("up to {kept}")), "{error}");
        let mut reader = near.read(Some(Epoch(1)), kept.next(), true);
        let entries = reader.next().await.unwrap().unwrap();
        assert_eq!((entries.epoch, entries.first), (plan.epoch, kept.next()));
        // An epoch that does not belong to the history of this log.
        let error =
            near.read(Some(Epoch(plan.epoch.0 - 1)), LogIndex(1), true).next().await.unwrap_err();
        assert!(error.message.contains("another log"), "{error}");
        // The lost nodes return with the lost entries, which must not become visible.
        nodes.start("log-or").await;
        nodes.start("log-ie").await;
        nodes.env.sleep(ms(5_000)).await;
        let all = nodes.read_all(&far, after.next()).await;
        assert_ne!(all.get(&lost).map(|body| &body[..]), Some(&b"lost"[..]));
        let refused = far.read(Some(Epoch(1)), lost.next(), true).next().await.unwrap_err();
        assert_eq!(refused.code, Code::WrongEpoch);
    });
}

/// Prevents a leader of the old epoch, to which clients could write.
#[test]
fn nodes_that_a_recovery_left_behind_start_no_election() {
    story(75, &THREE, async |mut nodes| {
        let (client, admin) = (nodes.client("va"), nodes.operator("va"));
        nodes.append(&client, "before").await;
        // The others keep their leader, and could elect each other.
        nodes.cut_off("va");
        nodes.env.sleep(ms(15_000)).await;
        let plan = nodes.plan(&admin).await.unwrap();
        nodes.carry_out(&admin, &plan).await.unwrap();
        nodes.world.net().heal();
        nodes.env.sleep(ms(5_000)).await;
        let leader = nodes.info("log-or").unwrap().leader.unwrap().to_string();
        let terms =
            |nodes: &LogNodes| ["log-or", "log-ie"].map(|host| nodes.info(host).unwrap().term);
        let before = terms(&nodes);
        // One of them misses its leader, which then returns and would vote for it.
        nodes.kill(&leader, Loss::Unsynced);
        nodes.env.sleep(ms(5_000)).await;
        nodes.start(&leader).await;
        nodes.env.sleep(ms(20_000)).await;
        assert_eq!(terms(&nodes), before);
    });
}

/// On each side of a partition, an operator recovers the log. The two sides never merge, and the
/// command reports them both.
#[test]
fn two_recoveries_create_separate_epochs() {
    story(95, &FIVE, async |mut nodes| {
        let client = nodes.client("va");
        let (here, there) = (nodes.operator("va"), nodes.operator("or"));
        nodes.append(&client, "common").await;
        nodes.kill("ie-1", Loss::Unsynced);
        nodes.cut_off("va");
        nodes.env.sleep(ms(20_000)).await;
        let (one, other) = (nodes.plan(&here).await.unwrap(), nodes.plan(&there).await.unwrap());
        assert_ne!((one.token, one.epoch), (other.token, other.epoch));
        nodes.carry_out(&here, &one).await.unwrap();
        nodes.carry_out(&there, &other).await.unwrap();
        nodes.world.net().heal();
        nodes.env.sleep(ms(10_000)).await;
        let error = nodes.plan(&here).await.unwrap_err();
        assert!(matches!(error, NoRecovery::Diverged { .. }), "{error}");
        let (founder, rival) = (one.founder.as_str(), other.founder.as_str());
        let members = |host: &str| -> Vec<String> {
            nodes.info(host).unwrap().members.iter().map(|m| m.node.to_string()).collect()
        };
        assert_eq!(
            (members(founder), members(rival)),
            (vec![founder.to_owned()], vec![rival.to_owned()])
        );
    });
}
