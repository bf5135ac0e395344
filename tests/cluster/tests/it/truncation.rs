//! The log is truncated automatically, up to what views in every datacenter have on disk. While the
//! views of a datacenter are missing it is retained, up to its size limit. Also: views that lag
//! when an operator truncates entries that they still need.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position, is_serving};
use beam_control::coverage::ViewReport;
use beam_control::truncation::{Retention, TruncateOptions, Truncation, decide};
use beam_disk::sim::Loss;
use beam_remote::log::RemoteLog;
use beam_tests::layouts::one_partition;
use beam_tests::{PATIENCE, SimCluster, eventually, noise, seconds, simulate};
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use beam_wire::{LogIndex, Name, Role, Term, Version};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;

/// Api nodes check the log about every 30 s, so each has checked several times.
const SEVERAL_CHECKS: Duration = seconds(150);
/// The size up to which the log is retained for missing views.
const HOLD_BYTES: u64 = 6 << 20;

/// Two views in each datacenter, each with all data. The log has small segments and short
/// retention.
fn small(topology: &mut Topology) {
    one_partition(topology);
    topology.view.checkpoint = Some(8);
    topology.log.segment_mib = Some(1);
    topology.log.keep_entries = Some(4);
    topology.log.hold_bytes = Some(HOLD_BYTES);
}

/// The written facts: numbered subjects with incompressible text.
struct NumberedFacts {
    facts: Vec<String>,
    random: Env,
}

/// Bytes of each text.
const TEXT: usize = 128 << 10;

impl NumberedFacts {
    /// Writes `count` more facts.
    async fn more(&mut self, client: &Client, count: usize) -> Result<()> {
        for _ in 0..count {
            let text = noise(self.random.random_u64(), TEXT);
            let number = self.facts.len();
            client
                .update(&format!("INSERT DATA {{ <urn:{number}> <urn:says> \"{text}\" }}"))
                .await?;
            self.facts.push(text);
        }
        Ok(())
    }

    /// Checks that the client's datacenter has all facts and no others.
    async fn check_content(&self, client: &Client) -> Result<()> {
        self.check_content_at(client, Position::Latest).await
    }

    async fn check_content_at(&self, client: &Client, position: Position) -> Result<()> {
        let answer = client.query_all("SELECT ?s ?o { ?s <urn:says> ?o }", position).await?;
        let mut found = Vec::new();
        for row in answer.rows {
            let [Some(Term::Iri(s)), Some(o)] = &row[..] else {
                anyhow::bail!("an unexpected row")
            };
            let number: usize = s.strip_prefix("urn:").context("an unexpected subject")?.parse()?;
            let Term::Literal { lexical, .. } = o else { anyhow::bail!("no text") };
            found.push((number, lexical.clone()));
        }
        found.sort_unstable();
        let expected: Vec<(usize, String)> = self.facts.iter().cloned().enumerate().collect();
        ensure!(found == expected, "{} of {} facts", found.len(), expected.len());
        Ok(())
    }
}

/// What `beam status` reports on log retention, from the api node of a datacenter.
async fn retention(client: &Client, topology: &Topology) -> Result<(Truncation, String)> {
    let status = client.status().await?;
    let views = status.views.iter().filter_map(|view| {
        Some(ViewReport {
            node: &view.node,
            datacenter: &view.datacenter,
            status: view.status.as_ref().ok()?,
        })
    });
    let log = status.log.iter().filter_map(|n| n.status.as_ref().ok());
    let options = TruncateOptions::of(topology);
    let decision =
        decide(&options, &views.collect::<Vec<_>>(), log).context("no log node answers")?;
    let sentence = decision.sentence(&options);
    Ok((decision, sentence))
}

/// Waits until every log node starts after an index. Returns the lowest first entry.
async fn truncated_beyond(client: &Client, beyond: LogIndex) -> Result<LogIndex> {
    let lowest = async || {
        let status = client.status().await?;
        let firsts =
            status.log.iter().map(|n| n.status.as_ref().map_or(LogIndex(0), |info| info.first));
        firsts.min().context("no log node")
    };
    let truncated =
        eventually(format!("the log starts after {beyond}")).within(SEVERAL_CHECKS).every_ms(1000);
    truncated.sees(lowest, |lowest| *lowest > beyond).await
}

#[test]
#[ignore = ".ci/long large"]
fn the_log_is_truncated_automatically_but_waits_for_missing_views() {
    simulate(11, story);
}

async fn story(world: SimWorld) -> Result<()> {
    let mut written = NumberedFacts { facts: Vec::new(), random: world.env("texts") };
    let mut cluster = SimCluster::start_with(world, small).await?;
    let env = cluster.env();
    let clients = cluster.clients().await?;
    let topology = cluster.topology.clone();
    let [va, _, ie] = &topology.datacenters[..] else { anyhow::bail!("three datacenters") };
    let here = &clients[va];

    // Under load, the log is truncated automatically.
    written.more(here, 24).await?;
    let first = truncated_beyond(here, LogIndex(0)).await.context("under load")?;

    // The views of one datacenter are lost: the log is retained for them, and the status says so.
    let gone = cluster.names_with(Role::View, ie);
    cluster.kill_nodes(&gone, Loss::Nothing).await;
    // Api nodes may have checked just before the loss.
    env.sleep(seconds(20)).await;
    let waits_from = truncated_beyond(here, LogIndex(0)).await?;
    written.more(here, 16).await?;
    env.sleep(SEVERAL_CHECKS).await;
    let still = truncated_beyond(here, LogIndex(0)).await?;
    ensure!(
        still == waits_from,
        "the log was truncated from {waits_from} to {still} although {ie} has no views"
    );
    let (decision, sentence) = retention(here, &topology).await?;
    ensure!(
        matches!(
            &decision.retained_for,
            Retention::MissingReplica { datacenter, .. }
                if datacenter == ie
        ),
        "{sentence}"
    );
    ensure!(sentence.contains("log truncation blocked: ie has 0 of 2 replicas"), "{sentence}");

    // Beyond its size limit, the log is truncated without them.
    written.more(here, 48).await?;
    let beyond = truncated_beyond(here, waits_from).await.context("past its size")?;
    written.check_content(here).await.context("while a datacenter has no views")?;
    written.check_content(&clients[ie]).await.context("in the datacenter without views")?;

    // They return while no replica has the truncated entries: they keep their data and wait.
    let mut others = cluster.names(Role::View);
    others.retain(|view| !gone.contains(view));
    cluster.kill_nodes(&others, Loss::Nothing).await;
    cluster.start_nodes(&gone).await?;
    env.sleep(seconds(30)).await;
    let status = clients[ie].status().await?;
    let back: Vec<_> = status.views.iter().filter(|view| gone.contains(&view.node)).collect();
    ensure!(back.len() == gone.len(), "{} of {} views respond", back.len(), gone.len());
    for view in back {
        let said =
            view.status.as_ref().map_err(|error| anyhow::anyhow!("{}: {error}", view.node))?;
        ensure!(
            said.applied > LogIndex(0),
            "{} has dropped its data without a replacement",
            view.node
        );
    }

    // With the other replicas running again, they bootstrap, and the log is truncated as before.
    cluster.start_nodes(&others).await?;
    cluster.until_serving(&clients).await.context("after their return")?;
    written.check_content(&clients[ie]).await.context("after their return")?;
    written.more(here, 24).await?;
    let last = truncated_beyond(here, beyond).await.context("with all views")?;
    // The newest checkpoints take a moment to become durable.
    let is_as_before = |(decision, _): &(Truncation, String)| {
        decision.despite.is_empty()
            && !matches!(decision.retained_for, Retention::MissingReplica { .. })
    };
    let retained =
        eventually("the log is retained for all views").within(SEVERAL_CHECKS).every_ms(1000);
    retained.sees(async || retention(here, &topology).await, is_as_before).await?;
    for client in clients.values() {
        written.check_content(client).await?;
    }
    println!(
        "the log started at {first}, was retained from {waits_from}, then started at {beyond} and \
         {last}"
    );
    Ok(())
}

/// By then a dead connection has timed out, with all that was in flight.
const CONNECTION_TIMEOUT: Duration = seconds(10);

/// A cluster whose log is truncated by an operator only, and whose views can be partitioned from
/// it.
struct ManualTruncation {
    cluster: SimCluster,
    env: Env,
    log: RemoteLog,
    clients: BTreeMap<Name, Client>,
    written: NumberedFacts,
}

impl ManualTruncation {
    async fn begin(world: SimWorld) -> Result<ManualTruncation> {
        let written = NumberedFacts { facts: Vec::new(), random: world.env("texts") };
        let change = |topology: &mut Topology| {
            small(topology);
            (topology.log.keep_entries, topology.log.hold_bytes) = (None, None);
        };
        let mut cluster = SimCluster::start_with(world, change).await?;
        let (env, clients) = (cluster.env(), cluster.clients().await?);
        let home = cluster.topology.datacenters[0].clone();
        let log = cluster.log(&home)?;
        let mut story = ManualTruncation { cluster, env, log, clients, written };
        story.written.more(&story.clients[&home], 3).await?;
        story.until_all_have(story.tail().await?.index).await.context("at the start")?;
        Ok(story)
    }

    fn home(&self) -> &Client {
        &self.clients[&self.cluster.topology.datacenters[0]]
    }

    /// Partitions two groups of nodes, and waits until their connections have timed out.
    async fn part(&self, these: &[Name], those: &[Name]) {
        self.cluster.part(these, those);
        self.env.sleep(CONNECTION_TIMEOUT).await;
    }

    async fn tail(&self) -> Result<Version> {
        Ok(self.log.tail(true, self.env.now() + PATIENCE).await?)
    }

    /// Appends entries without effect. Returns the last version.
    async fn append(&self) -> Result<Version> {
        let nothing = Bytes::from_static(b"no command");
        let appended = self.log.append(vec![nothing; 30], self.env.now() + PATIENCE).await?;
        appended.into_iter().max().context("they have indexes")
    }

    /// Truncates the log before an index, and waits for these log nodes.
    async fn truncate(&self, before: Version, nodes: &[Name]) -> Result<()> {
        let deadline = self.env.now() + PATIENCE;
        self.log.discard(before.epoch, before.index, deadline).await?;
        for node in nodes {
            let first = async || Ok(self.log.info(node, deadline).await?.first);
            eventually("the log is truncated").sees(first, |first| *first >= before.index).await?;
        }
        Ok(())
    }

    /// The last entry that each serving view has applied.
    async fn applied(&self) -> Result<BTreeMap<Name, LogIndex>> {
        let views = self.home().status().await?.views.into_iter();
        let serving = views
            .filter_map(|view| Some((view.node, view.status.ok().filter(is_serving)?.applied)));
        Ok(serving.collect())
    }

    /// Waits until all running views serve and have applied this entry.
    async fn until_all_have(&self, index: LogIndex) -> Result<()> {
        let running = self
            .cluster
            .names(Role::View)
            .into_iter()
            .filter(|view| self.cluster.is_running(view))
            .count();
        let have_it = |applied: &BTreeMap<Name, LogIndex>| {
            applied.values().filter(|at| **at >= index).count() == running
        };
        let applied = eventually(format!("{running} views have applied {index}"))
            .within(PATIENCE)
            .every_ms(200);
        applied.sees(async || self.applied().await, have_it).await.map(drop)
    }
}

/// All views lag, and an operator truncates entries that all of them need. No replica has these
/// entries, so no view may drop its data.
#[test]
fn lagging_views_keep_data_that_no_replica_has() {
    simulate(12, async |world| {
        let story = ManualTruncation::begin(world).await?;
        let (views, logs) = (story.cluster.names(Role::View), story.cluster.names(Role::Log));
        story.part(&views, &logs).await;
        let had = story.applied().await?;
        story.truncate(story.append().await?, &logs).await?;
        story.cluster.join(&views, &logs);

        story.env.sleep(PATIENCE).await;
        let has = story.applied().await?;
        ensure!(has == had && has.len() == views.len(), "before {had:?}, now {has:?}");
        for (datacenter, client) in &story.clients {
            story
                .written
                .check_content_at(client, Position::Recent)
                .await
                .with_context(|| datacenter.to_string())?;
        }
        Ok(())
    });
}

/// The same, but one view in another datacenter is current: all others bootstrap from it, and not
/// from one another.
#[test]
fn lagging_views_rebuild_from_the_current_replica() {
    simulate(13, async |world| {
        let mut story = ManualTruncation::begin(world).await?;
        let (mut views, logs) = (story.cluster.names(Role::View), story.cluster.names(Role::Log));
        views.retain(|view| view.as_str() != "view-or-1b");
        story.part(&views, &logs).await;
        story.truncate(story.append().await?, &logs).await?;
        // So that its verdict checkpoint is within the remaining log.
        let newest = story.append().await?;
        story.cluster.join(&views, &logs);

        story.until_all_have(newest.index).await?;
        let home = story.cluster.topology.datacenters[0].clone();
        story.written.more(&story.clients[&home], 2).await?;
        for (datacenter, client) in &story.clients {
            story.written.check_content(client).await.with_context(|| datacenter.to_string())?;
        }
        Ok(())
    });
}

/// Log nodes truncate at different times. The next entry of a lagging view is on one log node only,
/// and on no replica: it reads from there.
#[test]
fn a_lagging_view_reads_from_the_only_log_node_with_its_next_entry() {
    simulate(14, async |world| {
        let mut story = ManualTruncation::begin(world).await?;
        let (views, logs) = (story.cluster.names(Role::View), story.cluster.names(Role::Log));
        story.cluster.kill_nodes(&views[1..], Loss::Nothing).await;
        story.part(&views[..1], &logs).await;
        let all_have = story.append().await?;
        let (slow, others) = logs.split_last().context("log nodes")?;
        let committed =
            async || Ok(story.log.info(slow, story.env.now() + PATIENCE).await?.committed);
        eventually("the entry is committed")
            .sees(committed, |seen| *seen >= Some(all_have.index))
            .await?;
        story.part(std::slice::from_ref(slow), others).await;
        story.truncate(all_have, others).await?;
        let newest = story.append().await?;
        let first = story.log.info(slow, story.env.now() + PATIENCE).await?.first;
        let applied = story.applied().await?;
        ensure!(first < all_have.index, "{slow} has truncated it, too");
        ensure!(
            applied.values().all(|applied| *applied < all_have.index),
            "the view does not lag: {applied:?}"
        );

        story.cluster.join(&views[..1], &logs);
        story.until_all_have(newest.index).await
    });
}
