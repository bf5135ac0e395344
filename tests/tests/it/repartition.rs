//! A running cluster is repartitioned under load: no query fails or returns a wrong answer, and
//! writes continue.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, is_serving};
use beam_control::coverage;
use beam_control::coverage::replicas;
use beam_control::repartition::{Layout, NodeReport, Nodes, Plan, Progress, plan};
use beam_control::verify::verify;
use beam_disk::sim::Loss;
use beam_remote::view::RemoteViews;
use beam_server::local::checks;
use beam_testbed::{TopologyBuilder, eventually, name, partition, serves_of};
use beam_tests::checked::{Checked, Outcome};
use beam_tests::{SimCluster, seeds, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::message::view::{ViewHold, ViewState};
use beam_wire::quic::Lane;
use beam_wire::topology::{Node, Topology};
use beam_wire::{CallError, Code, Name, Range, Role};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
/// Small, so that a short log has a checkpoint: entries before the oldest one can be truncated.
const CHECKPOINT: u64 = 40;
const LOSS: f64 = 0.001;
/// How much a killed view may delay acknowledgements: until its connection is found dead and
/// another replica returns the verdict.
const FAILOVER_DELAY: Duration = Duration::from_millis(1500);

/// Limits the length of the test.
const KILLS: u32 = 16;
/// Calls of every reader that check the copied data.
const CALLS: u64 = 15;

/// Two replicas of each partition in two datacenters. The third has no views, and queries the
/// others.
pub fn partition_into(topology: &mut Topology, n: u32) {
    // With up to 2^14 slots, `urn:of` shares one with a setting that every update reads, so the
    // writers would conflict.
    topology.verdicts.slots_log2 = 15;
    topology.view.checkpoint = Some(CHECKPOINT);
    topology.nodes.retain(|node| !node.has_role(Role::View));
    let mut builder = TopologyBuilder::from(topology.clone());
    for datacenter in ["va", "or"] {
        for i in 1..=n {
            for letter in ["a", "b"] {
                let view = format!("view-{datacenter}-{i}{letter}");
                builder = builder.node(&view, datacenter, &[Role::View]).partition(i, n);
            }
        }
    }
    *topology = builder.build();
}

/// Truncates the log, so that new views must bootstrap from replicas.
pub async fn truncate_log(
    cluster: &mut SimCluster,
    clients: &BTreeMap<Name, Client>,
) -> Result<()> {
    let here = cluster.topology.datacenters[0].clone();
    cluster.truncate_log(&clients[&here], CHECKPOINT + 1, PATIENCE).await.map(drop)
}

/// Connections of an administrator to all nodes.
pub async fn operator(cluster: &mut SimCluster) -> Result<Nodes> {
    let datacenter = cluster.topology.datacenters[0].clone();
    let (peers, directory, _) = cluster.nodes(&datacenter)?;
    let env = cluster.env();
    directory.ready(&env, PATIENCE).await?;
    Ok(Nodes { env, peers, directory })
}

/// Waits for a plan that is not refused.
async fn accepted_plan(nodes: &Nodes, wanted: Layout) -> Result<Plan> {
    let look = async || Ok(plan(wanted, &nodes.survey().await));
    let accepted = eventually("a plan is accepted").within(PATIENCE).every_ms(500);
    accepted.sees(look, |plan| plan.impossible.is_none() && plan.refused.is_none()).await
}

/// Plans and executes a repartitioning, and prints its progress.
pub async fn carry_out(nodes: &Nodes, wanted: Layout) -> Result<()> {
    let plan = accepted_plan(nodes, wanted).await?;
    let began = nodes.env.now();
    let with_large_stack = |progress: &Progress| {
        let at = (nodes.env.now() - began).as_secs_f64();
        println!(
            "{at:5.1} s: {} of {} serve, {} old; {:?}",
            progress.serving, progress.wanted, progress.old, progress.waiting
        );
    };
    nodes.carry_out(wanted, &plan.targets, PATIENCE, with_large_stack).await?;
    Ok(())
}

/// Checks that each datacenter with views serves all ranges twice, in `n` partitions, and has no
/// other views.
fn check_partitions(seen: &[NodeReport], n: u32) -> Result<()> {
    for node in seen {
        let says = node.views.as_ref().map_err(|why| anyhow::anyhow!("{}: {why}", node.node))?;
        ensure!(says.instances.len() == 1, "{} has {} views", node.node, says.instances.len());
        let status = &says.instances[0].status;
        ensure!(status.state == ViewState::Serving, "{} does not serve", node.node);
        for served in &status.serves {
            let is_part = (0..n).any(|i| Range::partition(i, n) == served.range);
            ensure!(is_part, "{} has {}", node.node, served.range);
        }
    }
    for datacenter in seen.iter().map(|node| &node.datacenter) {
        ensure!(
            min_replicas(seen, datacenter, None) >= 2,
            "{datacenter} has fewer than two replicas of some range"
        );
    }
    Ok(())
}

/// All replicas have the same data, on their disks too.
async fn all_agree(nodes: &Nodes, home: &Name, count: usize) -> Result<()> {
    let views =
        RemoteViews::start(&nodes.env, nodes.peers.clone(), nodes.directory.clone(), home.clone());
    let report = verify(&nodes.env, &views, true, nodes.env.now() + PATIENCE).await;
    ensure!(
        report.all_agree() && report.missing.is_empty() && report.unverified.is_empty(),
        "{report:?}"
    );
    ensure!(
        report.compared.len() == count,
        "{} views were compared, expected {count}",
        report.compared.len()
    );
    ensure!(report.records > 0, "no record was read");
    Ok(())
}

/// The lowest number of replicas of any range in a datacenter, ignoring one node.
fn min_replicas(seen: &[NodeReport], datacenter: &Name, without: Option<&Name>) -> usize {
    let views = seen.iter().filter(|node| Some(&node.node) != without).flat_map(|node| {
        let says = node.views.iter().flat_map(|says| &says.instances);
        says.map(|view| coverage::ViewReport {
            node: &node.node,
            datacenter: &node.datacenter,
            status: &view.status,
        })
    });
    let pieces = replicas(&views.collect::<Vec<_>>(), datacenter);
    pieces.into_iter().map(|piece| piece.serving.len()).min().unwrap_or_default()
}

/// Kills view nodes at random, also several at once, as long as each range keeps a replica in the
/// datacenter. Restarts them soon, some without their data.
struct ViewKiller {
    nodes: Nodes,
    /// Nodes that are down, and when they restart.
    down: Vec<(Name, tokio::time::Instant)>,
    next: tokio::time::Instant,
    killed: u32,
    wiped: u32,
    /// The most nodes that were down at once.
    at_once: usize,
}

impl ViewKiller {
    fn new(nodes: &Nodes) -> ViewKiller {
        ViewKiller {
            nodes: nodes.clone(),
            down: Vec::new(),
            next: nodes.env.now(),
            killed: 0,
            wiped: 0,
            at_once: 0,
        }
    }

    async fn step(&mut self, cluster: &mut SimCluster) -> Result<()> {
        let env = self.nodes.env.clone();
        let within = |ms: usize| Duration::from_millis(100 + env.random_below(ms) as u64);
        let (due, down) = self.down.drain(..).partition(|(_, until)| *until <= env.now());
        self.down = down;
        start(cluster, due).await?;
        if !self.down.is_empty() || env.now() < self.next || self.killed >= KILLS {
            return Ok(());
        }
        self.next = env.now() + within(4000);
        let mut seen = self.nodes.survey().await;
        for _ in 0..1 + env.random_below(3) {
            let victim = env.random_below(seen.len());
            let (node, datacenter) = (seen[victim].node.clone(), seen[victim].datacenter.clone());
            if min_replicas(&seen, &datacenter, Some(&node)) == 0 {
                continue;
            }
            seen.remove(victim);
            cluster.kill_node(&node, Loss::Nothing).await;
            self.killed += 1;
            if env.random_below(3) == 0 {
                cluster.wipe_view(&node)?;
                self.wiped += 1;
            }
            self.down.push((node, env.now() + within(1500)));
        }
        self.at_once = self.at_once.max(self.down.len());
        Ok(())
    }

    /// Restarts all nodes.
    async fn finish(&mut self, cluster: &mut SimCluster) -> Result<()> {
        start(cluster, std::mem::take(&mut self.down)).await
    }
}

async fn start(cluster: &mut SimCluster, nodes: Vec<(Name, tokio::time::Instant)>) -> Result<()> {
    for (node, _) in nodes {
        cluster.start_node(&node).await?;
    }
    Ok(())
}

/// From four partitions to five while views are killed and lose their disks; then back, while the
/// command is interrupted and restarted.
fn by_command(seed: u64) -> Result<Outcome> {
    SimWorld::run(seed, |world| async move {
        let mut cluster =
            SimCluster::start(world, LOSS, |topology| partition_into(topology, 4)).await?;
        let env = cluster.env();
        let clients = cluster.clients(PATIENCE).await?;
        let nodes = operator(&mut cluster).await?;
        let traffic = Checked::start(&env, &clients);
        env.sleep(Duration::from_secs(4)).await;
        truncate_log(&mut cluster, &clients).await?;
        let calm = traffic.take_gap();

        let mut killer = ViewKiller::new(&nodes);
        let (five, four) = (
            Layout { partitions: "5".parse()?, replicas: 2 },
            Layout { partitions: "4".parse()?, replicas: 2 },
        );
        {
            let mut command = Box::pin(carry_out(&nodes, five));
            loop {
                match env.timeout(Duration::from_millis(50), &mut command).await {
                    Ok(done) => break done.context("to five")?,
                    Err(_) => killer.step(&mut cluster).await?,
                }
            }
        }
        killer.finish(&mut cluster).await?;
        // A node that was wiped late has the partitions of its topology: running the command again
        // corrects that.
        carry_out(&nodes, five).await.context("to five, again")?;
        check_partitions(&nodes.survey().await, 5)?;
        let home = cluster.topology.datacenters[0].clone();
        all_agree(&nodes, &home, 16).await.context("in five")?;
        // Several views were killed at once.
        traffic.excuse_suspects();
        traffic.wait_for_reads(CALLS).await?;
        let to_five = traffic.take_gap();

        truncate_log(&mut cluster, &clients).await?;
        let mut interrupted = 0;
        loop {
            let patience = Duration::from_millis(500 + env.random_below(6000) as u64);
            match env.timeout(patience, carry_out(&nodes, four)).await {
                Ok(done) => break done.context("to four")?,
                Err(_) => interrupted += 1,
            }
        }
        ensure!(interrupted > 0, "the command was never interrupted");
        check_partitions(&nodes.survey().await, 4)?;
        let to_four = traffic.take_gap();
        traffic.wait_for_reads(CALLS).await?;
        println!(
            "seed {seed}: {} killed, {} of them wiped, up to {} down at once, interrupted \
             {interrupted} times; longest gap between writes: {calm:?} before, {to_five:?} to \
             five, {to_four:?} to four",
            killer.killed, killer.wiped, killer.at_once
        );
        ensure!(
            killer.killed >= 3 && killer.at_once >= 2,
            "{} killed, {} at once",
            killer.killed,
            killer.at_once
        );
        ensure!(
            to_five <= calm + FAILOVER_DELAY,
            "writes paused for {to_five:?}, before that for {calm:?}"
        );
        ensure!(
            to_four <= calm * 2,
            "writes paused for {to_four:?} without any failure, before that for {calm:?}"
        );
        let outcome = traffic.stop().await?;
        all_agree(&nodes, &home, 16).await.context("in four again")?;
        Ok(outcome)
    })
    .with_context(|| format!("seed {seed}"))
}

#[test]
#[ignore = ".ci/long large"]
fn repartition_by_command_under_load_and_faults() {
    for seed in seeds(1..2) {
        with_large_stack(move || {
            println!("{:?}", by_command(seed)?);
            Ok(())
        })
    }
}

/// A node joins with an added partition, and the others give up its share. Only the new nodes copy
/// over the network.
#[test]
#[ignore = ".ci/long large"]
fn an_added_partition_is_cut_from_the_others_under_load() {
    let story = |world| async move {
        let mut cluster =
            SimCluster::start(world, LOSS, |topology| partition_into(topology, 3)).await?;
        let env = cluster.env();
        let clients = cluster.clients(PATIENCE).await?;
        let nodes = operator(&mut cluster).await?;
        let traffic = Checked::start(&env, &clients);
        env.sleep(Duration::from_secs(4)).await;
        truncate_log(&mut cluster, &clients).await?;

        let partitions = "3+1".parse()?;
        let like = cluster.topology.node(&name("view-va-1a")).context("a view")?.clone();
        for (datacenter, letter) in [("va", "a"), ("va", "b"), ("or", "a"), ("or", "b")] {
            let node = name(&format!("view-{datacenter}-4{letter}"));
            let serves = serves_of(4, partitions);
            cluster
                .join_node(
                    Node { name: node, datacenter: name(datacenter), serves, ..like.clone() },
                    LOSS,
                )
                .await?;
        }
        let survey = async || Ok(nodes.survey().await);
        let all_respond =
            |seen: &Vec<NodeReport>| seen.iter().filter(|node| node.views.is_ok()).count() == 16;
        eventually("the new nodes respond")
            .within(PATIENCE)
            .every_ms(500)
            .sees(survey, all_respond)
            .await?;
        carry_out(&nodes, Layout { partitions, replicas: 2 }).await?;

        for node in nodes.survey().await {
            let number = node.node.as_str()["view-va-".len()..][..1].parse()?;
            let views = node.views.map_err(anyhow::Error::msg)?.instances;
            let held = Vec::from_iter(views.iter().map(|view| view.status.serves.clone()));
            ensure!(held == [serves_of(number, partitions)], "{} holds {held:?}", node.node);
        }
        traffic.wait_for_reads(CALLS).await?;
        traffic.stop().await?;
        all_agree(&nodes, &name("va"), 16).await
    };
    with_large_stack(move || SimWorld::run(1, story));
}

/// How two operators overlap.
#[derive(Clone, Copy, Debug)]
enum Apart {
    /// The second starts later by this time.
    By(Duration),
    /// The views of both targets exist already, so that each operator only removes those of the
    /// other.
    BothExist,
}

/// Two operators repartition from two to three and to four at the same time. They detect the
/// conflict before any range has too few replicas, and running one command again succeeds.
fn two_operators(seed: u64, apart: Apart) -> Result<()> {
    SimWorld::run(seed, |world| async move {
        let mut cluster =
            SimCluster::start(world, 0.0, |topology| partition_into(topology, 2)).await?;
        let env = cluster.env();
        cluster.clients(PATIENCE).await?;
        let (one, other) = (operator(&mut cluster).await?, operator(&mut cluster).await?);
        let (three, four) = (
            Layout { partitions: "3".parse()?, replicas: 2 },
            Layout { partitions: "4".parse()?, replicas: 2 },
        );
        if let Apart::BothExist = apart {
            for wanted in [three, four] {
                hold_all(&one, &accepted_plan(&one, wanted).await?).await?;
            }
        }
        let later = async {
            if let Apart::By(pause) = apart {
                env.sleep(pause).await;
            }
            carry_out(&other, four).await
        };
        let both = env.timeout(5 * PATIENCE, futures::future::join(carry_out(&one, three), later));
        let (ends, least) = min_replicas_during(&one, both).await;
        let ends: [Result<()>; 2] = ends.context("neither has stopped")?.into();
        ensure!(least >= 2, "a range had {least} replicas: {ends:?}");
        let mut noticed = 0;
        for end in &ends {
            if let Err(error) = end {
                let why =
                    error.downcast_ref::<CallError>().with_context(|| format!("{error:?}"))?;
                ensure!(
                    why.code == Code::Conflict && why.message.contains("was ordered to"),
                    "{why}"
                );
                noticed += 1;
            }
        }
        ensure!(noticed > 0, "neither detected the conflict");
        println!("seed {seed}, {apart:?}: {ends:?}");

        let (end, least) = min_replicas_during(&one, carry_out(&one, three)).await;
        end.context("again")?;
        ensure!(least >= 2, "a range had {least} replicas when the command was run again");
        check_partitions(&one.survey().await, 3)
    })
    .with_context(|| format!("seed {seed}, {apart:?}"))
}

#[test]
fn two_operators_with_the_same_target_both_succeed() {
    with_large_stack(|| {
        SimWorld::run(31, |world| async move {
            let mut cluster =
                SimCluster::start(world, 0.0, |topology| partition_into(topology, 2)).await?;
            cluster.clients(PATIENCE).await?;
            let (one, other) = (operator(&mut cluster).await?, operator(&mut cluster).await?);
            let three = Layout { partitions: "3".parse()?, replicas: 2 };
            let later = async {
                other.env.sleep(Duration::from_millis(300)).await;
                carry_out(&other, three).await
            };
            let both = futures::future::try_join(carry_out(&one, three), later);
            let (ends, least) = min_replicas_during(&one, both).await;
            ends?;
            ensure!(least >= 2, "a range had {least} replicas");
            check_partitions(&one.survey().await, 3)
        })
    });
}

/// Starts the views of a plan beside the existing ones, and waits until all serve.
async fn hold_all(nodes: &Nodes, plan: &Plan) -> Result<()> {
    let give_up = nodes.env.now() + PATIENCE;
    for target in &plan.targets {
        let address = nodes.directory.find(&target.node).context("it is not in DNS")?;
        let peer = nodes.peers.peer(&address.target(), Lane::Calls).await?;
        peer.ask(&ViewHold { serves: target.serves.clone() }, give_up).await?;
    }
    let is_serving = |node: &NodeReport| {
        let views = node.views.iter().flat_map(|says| &says.instances);
        node.views.is_ok() && views.into_iter().all(|view| view.status.state == ViewState::Serving)
    };
    let serving = eventually("all views serve").within(give_up - nodes.env.now()).every_ms(200);
    serving
        .sees(async || Ok(nodes.survey().await), |all| all.iter().all(is_serving))
        .await
        .map(drop)
}

/// The lowest number of replicas of any range while a future runs.
async fn min_replicas_during<T>(nodes: &Nodes, something: impl Future<Output = T>) -> (T, usize) {
    let least = Cell::new(usize::MAX);
    let watching = async {
        loop {
            let seen = nodes.survey().await;
            let served = seen.iter().map(|node| min_replicas(&seen, &node.datacenter, None)).min();
            least.set(least.get().min(served.unwrap_or_default()));
            nodes.env.sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        biased;
        done = something => (done, least.get()),
        () = watching => unreachable!("it never returns"),
    }
}

#[test]
fn two_operators_with_different_targets_detect_the_conflict() {
    with_large_stack(|| {
        let by = |ms| Apart::By(Duration::from_millis(ms));
        for (seed, apart) in (21..).zip([by(0), by(300), Apart::BothExist]) {
            two_operators(seed, apart)?;
        }
        Ok(())
    });
}

/// Without the command: nodes with the new ranges join; once they serve, the old ones are stopped.
/// Other nodes' topologies do not change.
#[test]
#[ignore = ".ci/long large"]
fn repartition_manually_with_new_nodes() {
    with_large_stack(|| {
        SimWorld::run(7, |world| async move {
            let mut cluster =
                SimCluster::start(world, LOSS, |topology| partition_into(topology, 2)).await?;
            let env = cluster.env();
            let clients = cluster.clients(PATIENCE).await?;
            let nodes = operator(&mut cluster).await?;
            let traffic = Checked::start(&env, &clients);
            env.sleep(Duration::from_secs(3)).await;
            truncate_log(&mut cluster, &clients).await?;
            let calm = traffic.take_gap();

            let old: Vec<Node> = cluster.topology.nodes_with(Role::View).cloned().collect();
            for like in old.iter().filter(|node| node.name.as_str().ends_with("-1a")) {
                for i in 0..3 {
                    for letter in ["a", "b"] {
                        let name = name(&format!("new-{}-{}{letter}", like.datacenter, i + 1));
                        cluster
                            .join_node(
                                Node { name, serves: partition(i + 1, 3), ..like.clone() },
                                LOSS,
                            )
                            .await?;
                    }
                }
            }
            until_all_serve(&clients, old.len() + 12).await?;
            for node in &old {
                cluster.retire_node(&node.name).await;
                env.sleep(Duration::from_millis(300)).await;
            }
            until_all_serve(&clients, 12).await?;
            traffic.wait_for_reads(CALLS).await?;
            let repartitioning = traffic.take_gap();
            println!("longest gap between writes: {calm:?} before, {repartitioning:?} meanwhile");
            ensure!(
                repartitioning <= calm + FAILOVER_DELAY,
                "writes paused for {repartitioning:?}, before that for {calm:?}"
            );
            check_partitions(&operator(&mut cluster).await?.survey().await, 3)?;
            println!("{:?}", traffic.stop().await?);
            let home = cluster.topology.datacenters[0].clone();
            all_agree(&nodes, &home, 12).await
        })
    });
}

/// Waits until every api node knows exactly this many views, all of them serving.
async fn until_all_serve(clients: &BTreeMap<Name, Client>, count: usize) -> Result<()> {
    let serving_and_known = async || {
        let mut seen = BTreeMap::new();
        for (datacenter, client) in clients {
            let status = client.status().await?;
            let serving = status
                .views
                .iter()
                .filter(|view| view.status.as_ref().is_ok_and(is_serving))
                .count();
            seen.insert(datacenter, (serving, status.views.len()));
        }
        Ok(seen)
    };
    let serving =
        eventually(format!("{count} of {count} views serve")).within(3 * PATIENCE).every_ms(200);
    serving
        .sees(serving_and_known, |seen| seen.values().all(|seen| *seen == (count, count)))
        .await
        .map(drop)
}

/// A view node is lost with its disk. A node with another name replaces it, without further action.
#[test]
fn a_new_node_replaces_a_lost_view() {
    with_large_stack(|| {
        SimWorld::run(8, |world| async move {
            let mut cluster =
                SimCluster::start(world, LOSS, |topology| partition_into(topology, 2)).await?;
            let env = cluster.env();
            let clients = cluster.clients(PATIENCE).await?;
            let traffic = Checked::start(&env, &clients);
            env.sleep(Duration::from_secs(3)).await;
            truncate_log(&mut cluster, &clients).await?;
            // The second successor has only the first one beside it to copy from.
            for victim in ["view-va-1a", "view-va-1b"] {
                let victim = name(victim);
                let lost = cluster.topology.node(&victim).context("it is in the topology")?.clone();
                cluster.kill_node(&victim, Loss::Nothing).await;
                cluster.wipe_view(&victim)?;
                cluster.retire_node(&victim).await;
                let successor = name(&format!("{victim}-successor"));
                cluster.join_node(Node { name: successor, ..lost }, LOSS).await?;
                until_all_serve(&clients, 8).await.with_context(|| format!("after {victim}"))?;
                traffic.wait_for_reads(CALLS).await?;
            }
            checks::until_serving(&env, &clients, PATIENCE).await?;
            println!("{:?}", traffic.stop().await?);
            let home = cluster.topology.datacenters[0].clone();
            all_agree(&operator(&mut cluster).await?, &home, 8).await
        })
    });
}
