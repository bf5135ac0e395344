//! A running cluster is repartitioned under load: no query fails or returns a wrong answer, and
//! writes continue.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, is_serving};
use beam_control::coverage;
use beam_control::coverage::replicas;
use beam_control::repartition::{Layout, NodeReport, Nodes, Plan};
use beam_disk::sim::Loss;
use beam_testbed::serves_of;
use beam_tests::checked::{Checked, Outcome};
use beam_tests::layouts::partition_into;
use beam_tests::{
    Operator, PATIENCE, SimCluster, amount, eventually, ms, name, partition, seconds, seeds,
    simulate,
};
use beam_wire::env::sim::SimWorld;
use beam_wire::message::view::{ViewHold, ViewState};
use beam_wire::topology::{Node, Topology};
use beam_wire::{CallError, Code, Name, Range, Role};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

/// Small, so that a short log has a checkpoint: entries before the oldest one can be truncated.
const CHECKPOINT: u64 = 40;
const LOSS: f64 = 0.001;
/// How much a killed view may delay acknowledgements: until its connection is found dead and
/// another replica returns the verdict.
const FAILOVER_DELAY: Duration = ms(1500);

/// Limits the length of the test.
const KILLS: u32 = 16;
/// Calls of every reader that check the copied data.
const CALLS: u64 = 15;

/// Two replicas of each partition in two datacenters. The third has no views, and queries the
/// others.
fn with_partitions(topology: &mut Topology, partitions: u32) {
    partition_into(topology, partitions, &["va", "or"]);
    // With up to 2^14 slots, `urn:of` shares one with a setting that every update reads, so the
    // writers would conflict.
    topology.verdicts.slots_log2 = 15;
    topology.view.checkpoint = Some(CHECKPOINT);
}

/// Truncates the log, so that new views must bootstrap from replicas.
async fn truncate_log(cluster: &mut SimCluster, clients: &BTreeMap<Name, Client>) -> Result<()> {
    cluster.truncate_log(&clients[&name("va")], CHECKPOINT + 1).await.map(drop)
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
async fn all_agree(operator: &Operator, count: usize) -> Result<()> {
    let report = operator.ensure_views_agree(count).await?;
    ensure!(report.missing.is_empty() && report.unverified.is_empty(), "{report:?}");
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
async fn by_command(world: SimWorld) -> Result<Outcome> {
    let seed = world.seed();
    let mut cluster =
        SimCluster::start_lossy(world, LOSS, |topology| with_partitions(topology, 4)).await?;
    let env = cluster.env();
    let clients = cluster.clients().await?;
    let operator = cluster.operator().await?;
    let traffic = Checked::start(&env, &clients);
    env.sleep(seconds(4)).await;
    truncate_log(&mut cluster, &clients).await?;
    let calm = traffic.take_gap();

    let mut killer = ViewKiller::new(&operator.nodes());
    let (five, four) = (
        Layout { partitions: "5".parse()?, replicas: 2 },
        Layout { partitions: "4".parse()?, replicas: 2 },
    );
    {
        let mut command = Box::pin(operator.repartition(five));
        loop {
            match env.timeout(ms(50), &mut command).await {
                Ok(done) => break done.context("to five")?,
                Err(_) => killer.step(&mut cluster).await?,
            }
        }
    }
    killer.finish(&mut cluster).await?;
    // A node that was wiped late has the partitions of its topology: running the command again
    // corrects that.
    operator.repartition(five).await.context("to five, again")?;
    check_partitions(&operator.nodes().survey().await, 5)?;

    all_agree(&operator, 16).await.context("in five")?;
    // Several views were killed at once.
    traffic.excuse_suspects();
    traffic.wait_for_reads(CALLS).await?;
    let to_five = traffic.take_gap();

    truncate_log(&mut cluster, &clients).await?;
    let mut interrupted = 0;
    loop {
        let patience = ms(500 + env.random_below(6000) as u64);
        match env.timeout(patience, operator.repartition(four)).await {
            Ok(done) => break done.context("to four")?,
            Err(_) => interrupted += 1,
        }
    }
    ensure!(interrupted > 0, "the command was never interrupted");
    check_partitions(&operator.nodes().survey().await, 4)?;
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
    all_agree(&operator, 16).await.context("in four again")?;
    Ok(outcome)
}

#[test]
#[ignore = ".ci/long large"]
fn repartition_by_command_under_load_and_faults() {
    for seed in seeds(1..2) {
        println!("{:?}", simulate(seed, by_command));
    }
}

/// A node joins with an added partition, and the others give up its share. Only the new nodes copy
/// over the network.
#[test]
#[ignore = ".ci/long large"]
fn an_added_partition_is_cut_from_the_others_under_load() {
    simulate(1, async |world| {
        let mut cluster =
            SimCluster::start_lossy(world, LOSS, |topology| with_partitions(topology, 3)).await?;
        let env = cluster.env();
        let clients = cluster.clients().await?;
        let operator = cluster.operator().await?;
        let traffic = Checked::start(&env, &clients);
        env.sleep(seconds(4)).await;
        truncate_log(&mut cluster, &clients).await?;

        let partitions = "3+1".parse()?;
        let like = cluster.node("view-va-1a");
        for (datacenter, letter) in [("va", "a"), ("va", "b"), ("or", "a"), ("or", "b")] {
            let node = name(&format!("view-{datacenter}-4{letter}"));
            let serves = serves_of(4, partitions);
            cluster
                .join_node(Node {
                    name: node,
                    datacenter: name(datacenter),
                    serves,
                    ..like.clone()
                })
                .await?;
        }
        let survey = async || Ok(operator.nodes().survey().await);
        let all_respond =
            |seen: &Vec<NodeReport>| seen.iter().filter(|node| node.views.is_ok()).count() == 16;
        eventually("the new nodes respond")
            .within(PATIENCE)
            .every_ms(500)
            .sees(survey, all_respond)
            .await?;
        operator.repartition(Layout { partitions, replicas: 2 }).await?;

        for node in operator.nodes().survey().await {
            let number = node.node.as_str()["view-va-".len()..][..1].parse()?;
            let views = node.views.map_err(anyhow::Error::msg)?.instances;
            let held = Vec::from_iter(views.iter().map(|view| view.status.serves.clone()));
            ensure!(held == [serves_of(number, partitions)], "{} holds {held:?}", node.node);
        }
        traffic.wait_for_reads(CALLS).await?;
        traffic.stop().await?;
        all_agree(&operator, 16).await
    });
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
async fn two_operators(world: SimWorld, apart: Apart) -> Result<()> {
    let mut cluster =
        SimCluster::start_with(world, |topology| with_partitions(topology, 2)).await?;
    let env = cluster.env();
    cluster.clients().await?;
    let (one, other) = (cluster.operator().await?, cluster.operator().await?);
    let (three, four) = (
        Layout { partitions: "3".parse()?, replicas: 2 },
        Layout { partitions: "4".parse()?, replicas: 2 },
    );
    if let Apart::BothExist = apart {
        for wanted in [three, four] {
            hold_all(&one, &one.plan_repartition(wanted).await?).await?;
        }
    }
    let later = async {
        if let Apart::By(pause) = apart {
            env.sleep(pause).await;
        }
        other.repartition(four).await
    };
    let both = env.timeout(5 * PATIENCE, futures::future::join(one.repartition(three), later));
    let (ends, least) = min_replicas_during(&one.nodes(), both).await;
    let ends: [Result<()>; 2] = ends.context("neither has stopped")?.into();
    ensure!(least >= 2, "a range had {least} replicas: {ends:?}");
    let mut noticed = 0;
    for end in &ends {
        if let Err(error) = end {
            let why = error.downcast_ref::<CallError>().with_context(|| format!("{error:?}"))?;
            ensure!(why.code == Code::Conflict && why.message.contains("was ordered to"), "{why}");
            noticed += 1;
        }
    }
    ensure!(noticed > 0, "neither detected the conflict");
    println!("{apart:?}: {ends:?}");

    let (end, least) = min_replicas_during(&one.nodes(), one.repartition(three)).await;
    end.context("again")?;
    ensure!(least >= 2, "a range had {least} replicas when the command was run again");
    check_partitions(&one.nodes().survey().await, 3)
}

#[test]
fn two_operators_with_the_same_target_both_succeed() {
    simulate(31, async |world| {
        let mut cluster =
            SimCluster::start_with(world, |topology| with_partitions(topology, 2)).await?;
        cluster.clients().await?;
        let (one, other) = (cluster.operator().await?, cluster.operator().await?);
        let three = Layout { partitions: "3".parse()?, replicas: 2 };
        let later = async {
            other.env.sleep(ms(300)).await;
            other.repartition(three).await
        };
        let both = futures::future::try_join(one.repartition(three), later);
        let (ends, least) = min_replicas_during(&one.nodes(), both).await;
        ends?;
        ensure!(least >= 2, "a range had {least} replicas");
        check_partitions(&one.nodes().survey().await, 3)
    });
}

/// Starts the views of a plan beside the existing ones, and waits until all serve.
async fn hold_all(operator: &Operator, plan: &Plan) -> Result<()> {
    for target in &plan.targets {
        operator.ask(&target.node, &ViewHold { serves: target.serves.clone() }).await?;
    }
    let is_serving = |node: &NodeReport| {
        let views = node.views.iter().flat_map(|says| &says.instances);
        node.views.is_ok() && views.into_iter().all(|view| view.status.state == ViewState::Serving)
    };
    let serving = eventually("all views serve").within(PATIENCE).every_ms(200);
    serving
        .sees(async || Ok(operator.nodes().survey().await), |all| all.iter().all(is_serving))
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
            nodes.env.sleep(ms(100)).await;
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
    let cases = [(21, Apart::By(ms(0))), (23, Apart::BothExist), (22, Apart::By(ms(300)))];
    for (seed, apart) in cases.into_iter().take(amount(2, 3)) {
        simulate(seed, async |world| two_operators(world, apart).await);
    }
}

/// Without the command: nodes with the new ranges join; once they serve, the old ones are stopped.
/// Other nodes' topologies do not change.
#[test]
#[ignore = ".ci/long large"]
fn repartition_manually_with_new_nodes() {
    simulate(7, async |world| {
        let mut cluster =
            SimCluster::start_lossy(world, LOSS, |topology| with_partitions(topology, 2)).await?;
        let env = cluster.env();
        let clients = cluster.clients().await?;
        let operator = cluster.operator().await?;
        let traffic = Checked::start(&env, &clients);
        env.sleep(seconds(3)).await;
        truncate_log(&mut cluster, &clients).await?;
        let calm = traffic.take_gap();

        let old: Vec<Node> = cluster.topology.nodes_with(Role::View).cloned().collect();
        for like in old.iter().filter(|node| node.name.as_str().ends_with("-1a")) {
            for i in 0..3 {
                for letter in ["a", "b"] {
                    let name = name(&format!("new-{}-{}{letter}", like.datacenter, i + 1));
                    cluster
                        .join_node(Node { name, serves: partition(i + 1, 3), ..like.clone() })
                        .await?;
                }
            }
        }
        until_all_serve(&clients, old.len() + 12).await?;
        for node in &old {
            cluster.retire_node(&node.name).await;
            env.sleep(ms(300)).await;
        }
        until_all_serve(&clients, 12).await?;
        traffic.wait_for_reads(CALLS).await?;
        let repartitioning = traffic.take_gap();
        println!("longest gap between writes: {calm:?} before, {repartitioning:?} meanwhile");
        ensure!(
            repartitioning <= calm + FAILOVER_DELAY,
            "writes paused for {repartitioning:?}, before that for {calm:?}"
        );
        check_partitions(&cluster.operator().await?.nodes().survey().await, 3)?;
        println!("{:?}", traffic.stop().await?);

        all_agree(&operator, 12).await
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
    simulate(8, async |world| {
        let mut cluster = SimCluster::prepare(world, |topology| with_partitions(topology, 2))?;
        // The traffic goes on until api nodes have found the successors.
        cluster.dns_ttl = seconds(5);
        cluster.publish_dns();
        cluster.set_loss(LOSS);
        cluster.start_all().await?;
        let env = cluster.env();
        let clients = cluster.clients().await?;
        let traffic = Checked::start(&env, &clients);
        env.sleep(seconds(3)).await;
        truncate_log(&mut cluster, &clients).await?;
        // The second successor has only the first one beside it to copy from.
        for victim in ["view-va-1a", "view-va-1b"] {
            let victim = name(victim);
            let lost = cluster.node(&victim);
            cluster.kill_node(&victim, Loss::Nothing).await;
            cluster.wipe_view(&victim)?;
            cluster.retire_node(&victim).await;
            let successor = name(&format!("{victim}-successor"));
            cluster.join_node(Node { name: successor, ..lost }).await?;
            until_all_serve(&clients, 8).await.with_context(|| format!("after {victim}"))?;
            traffic.wait_for_reads(CALLS).await?;
        }
        cluster.until_serving(&clients).await?;
        println!("{:?}", traffic.stop().await?);

        all_agree(&cluster.operator().await?, 8).await
    });
}
