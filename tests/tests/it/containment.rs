//! Entries and disks that stop views, and what an operator can save when views or the log have
//! stopped.

use anyhow::{Context, Result, bail, ensure};
use beam_backup::Source;
use beam_backup::directory::database::{Taken, back_up_database, check, log_in};
use beam_backup::directory::fill::fill;
use beam_backup::directory::restore;
use beam_backup::export::stopped::{StoppedError, StoppedViews};
use beam_backup::restore::NewLog;
use beam_client::{Client, Position, Version};
use beam_disk::sim::Loss;
use beam_log::types::LogNode;
use beam_rdf::quads::{QuadFormat, Quads};
use beam_remote::view::RemoteViews;
use beam_server::local::checks;
use beam_server::node::{begin_body, log_options};
use beam_testbed::name;
use beam_tests::{SimCluster, with_large_stack};
use beam_wire::command::{Builder, Bulk, Command, FORMAT, Piece, Rejection, Verdict, pieces_max};
use beam_wire::env::sim::SimWorld;
use beam_wire::fact::GraphPattern;
use beam_wire::message::Call;
use beam_wire::message::api::ApiTransact;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::message::view::{ViewProblem, ViewProblems, ViewSave, ViewStatus, ViewVerdict};
use beam_wire::quic::{Directory, Lane, Peers};
use beam_wire::topology::Topology;
use beam_wire::{CallError, ClientRole, Code, LogIndex, Role, Term, TransactionId};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(30);

/// Three log nodes, an api node, and one view of each of two partitions.
fn small(topology: &mut Topology) {
    topology.verdicts.slots_log2 = 12;
    let kept = ["view-va-1a", "view-va-2a", "api-va"];
    topology.nodes.retain(|node| node.has_role(Role::Log) || kept.contains(&node.name.as_str()));
}

/// A cluster, and an operator's connections to it.
struct Story {
    cluster: SimCluster,
    client: Client,
    peers: Peers,
    directory: Directory,
    source: Source<RemoteViews>,
}

impl Story {
    async fn start(world: SimWorld, change: impl FnOnce(&mut SimCluster)) -> Result<Story> {
        let mut cluster = SimCluster::prepare(world, 0.0, small)?;
        change(&mut cluster);
        for node in cluster.topology.clone().nodes.iter() {
            cluster.start_node(&node.name).await?;
        }
        Story::connect(cluster).await
    }

    /// Restores a backup into a new cluster.
    async fn restore(world: SimWorld, backup: &Path, to: Option<LogIndex>) -> Result<Story> {
        let mut cluster = SimCluster::prepare(world, 0.0, small)?;
        let (env, topology) = (cluster.env(), cluster.topology.clone());
        let seed = topology.nodes_with(Role::Log).next().context("a log node")?;
        let target = NewLog {
            disk: cluster.disk(&seed.name).context("its disk")?,
            options: log_options(&topology, seed).store,
            node: LogNode { node: seed.name.clone(), datacenter: seed.datacenter.clone() },
            body: begin_body,
        };
        restore(&env, &log_in(backup), to, target, |_| {}).await?;
        for view in topology.nodes_with(Role::View) {
            fill(
                &env,
                backup,
                &topology.cluster,
                &view.serves,
                &cluster.view_directory(&view.name),
                |_, _| {},
            )
            .await?;
        }
        for node in
            topology.nodes.iter().filter(|node| !node.has_role(Role::Log) || node.name == seed.name)
        {
            cluster.start_node(&node.name).await?;
        }
        Story::connect(cluster).await
    }

    async fn connect(mut cluster: SimCluster) -> Result<Story> {
        let (env, home) = (cluster.env(), cluster.topology.datacenters[0].clone());
        let client = cluster.client(&home, std::slice::from_ref(&home), ClientRole::Writer).await?;
        checks::until_serving(&env, &BTreeMap::from([(home.clone(), client.clone())]), PATIENCE)
            .await?;
        let (peers, directory, log) = cluster.nodes(&home)?;
        directory.ready(&env, PATIENCE).await?;
        let views = RemoteViews::start(&env, peers.clone(), directory.clone(), home);
        let source = Source {
            cluster: cluster.topology.cluster.clone(),
            me: name("backup"),
            log,
            views,
            idle: PATIENCE,
        };
        Ok(Story { cluster, client, peers, directory, source })
    }

    async fn sleep(&self, seconds: u64) {
        self.cluster.env().sleep(Duration::from_secs(seconds)).await;
    }

    async fn ask<C: Call>(&self, node: &str, call: &C) -> Result<C::Reply, CallError> {
        let address = self.directory.find(&name(node)).expect("DNS names it");
        let peer = self.peers.peer(&address.target(), Lane::Calls).await?;
        peer.ask(call, self.cluster.env().now() + PATIENCE).await
    }

    /// Adds one fact for each number.
    async fn write(&self, numbers: std::ops::Range<usize>) -> Result<Version> {
        let mut version = None;
        for number in numbers {
            let update = format!(
                "INSERT DATA {{ <urn:thing:{number}> <urn:says> \"a text too long for an id: \
                 {number}\" }}"
            );
            version = Some(self.client.update(&update).await?.version);
        }
        self.sleep(1).await;
        version.context("a write")
    }

    async fn facts(&self, position: Position) -> Result<usize> {
        Ok(self.client.query_all("SELECT * { ?s ?p ?o }", position).await?.rows.len())
    }

    async fn back_up(&self, directory: &Path) -> Result<Taken> {
        let Source { cluster, me, log, views, idle } = &self.source;
        let source = Source {
            cluster: cluster.clone(),
            me: me.clone(),
            log: log.clone(),
            views: views.clone(),
            idle: *idle,
        };
        Ok(back_up_database(&self.cluster.env(), source, directory, |_| {}).await?)
    }

    async fn restart(&mut self, node: &str) -> Result<()> {
        self.cluster.kill_node(&name(node), Loss::Nothing).await;
        self.cluster.start_node(&name(node)).await
    }

    /// Appends a transaction directly to the log, as an older api node would, and returns its
    /// version. Its pieces together exceed the limit of a format.
    async fn append_oversized(&self, after: Version, format: u16) -> Result<Version> {
        let (id, deadline) =
            (TransactionId::new(after.index, 1), self.cluster.env().now() + PATIENCE);
        let count = pieces_max(format) * BODY_BYTES_MAX / OVERSIZED_BYTES + 1;
        let pieces = self.source.log.append(vec![oversized_piece(id); count], deadline).await?;
        let commit = commit_of(id, after, pieces.iter().map(|piece| piece.index).collect());
        Ok(self.source.log.append(vec![commit], deadline).await?[0])
    }
}

/// The size of an oversized piece. Two of them just exceed what the formats 2 and 3 allow for one
/// part.
const OVERSIZED_BYTES: usize = 18_432_000 / 2 + 1;

/// A piece that is too large for an entry before compression. Its zeros compress to some 40 KB, so
/// the log takes it.
fn oversized_piece(id: TransactionId) -> Bytes {
    Command::Piece(Piece { id, bytes: vec![0; OVERSIZED_BYTES].into() }).encode()
}

fn commit_of(id: TransactionId, read: Version, pieces: Vec<LogIndex>) -> Bytes {
    let transact = Builder::new().build(read.epoch, id, read.index, Vec::new());
    Command::Bulk(Bulk { transact, clears: Vec::new(), parts: vec![pieces] }).encode()
}

/// A restored backup has this many facts, and takes writes.
async fn restores_whole(
    world: SimWorld,
    backup: PathBuf,
    to: Option<LogIndex>,
    facts: usize,
) -> Result<()> {
    let story = Story::restore(world, &backup, to).await?;
    ensure!(story.facts(Position::Latest).await? == facts);
    story.write(100..102).await?;
    ensure!(story.facts(Position::Latest).await? == facts + 2);
    Ok(())
}

#[test]
fn oversized_pieces_are_refused_by_api_nodes_and_rejected_by_views() {
    refuse_and_reject_oversized_pieces(3);
    refuse_and_reject_oversized_pieces(FORMAT);
}

/// Lets the log begin with a format.
fn with_format(format: u16) -> impl FnOnce(&mut SimCluster) {
    move |cluster| {
        cluster.formats = cluster
            .topology
            .nodes_with(Role::Log)
            .map(|node| (node.name.clone(), format))
            .collect();
    }
}

fn refuse_and_reject_oversized_pieces(format: u16) {
    with_large_stack(move || {
        SimWorld::run(1, |world| async move {
            let story = Story::start(world, with_format(format)).await?;
            let before = story.write(0..1).await?;
            let id = TransactionId::new(before.index, 2);
            let many_pieces =
                commit_of(id, before, (1..=pieces_max(format) as u64 + 1).map(LogIndex).collect());
            for command in [oversized_piece(id), many_pieces] {
                let refused = story.ask("api-va", &ApiTransact { command, wait: true }).await;
                ensure!(
                    refused.as_ref().is_err_and(|error| error.code == Code::TooLarge),
                    "{refused:?}"
                );
            }
            let at = story.append_oversized(before, format).await?;
            ensure!(
                story.ask("view-va-1a", &ViewVerdict { at }).await?
                    == Verdict::Rejected(Rejection::Malformed)
            );
            story.write(1..2).await?;
            ensure!(story.facts(Position::Latest).await? == 2);
            Ok(())
        })
    });
}

/// The procedure of docs/recover/recovery.md.
#[test]
fn an_entry_that_stops_all_views_is_named_and_left_behind_by_a_restore() {
    with_large_stack(|| {
        let backup = tempfile::tempdir()?;
        let directory = backup.path().to_owned();
        let entry = SimWorld::run(2, |world| async move {
            let mut story = Story::start(world, with_format(2)).await?;
            let entry = story.append_oversized(story.write(0..5).await?, 2).await?.index;
            story.sleep(2).await;
            story.restart("view-va-2a").await?;
            story.sleep(5).await;
            for view in ["view-va-1a", "view-va-2a"] {
                match &story.ask(view, &ViewProblems).await?.problems[..] {
                    [(0, ViewProblem::CannotApply { index, .. })] if *index == entry => {}
                    other => bail!("{view} reports {other:?}"),
                }
                let status = story.ask(view, &ViewStatus { watch: false }).await?;
                ensure!(status.applied.next() == entry && status.checkpoint < entry, "{status:?}");
                ensure!(story.cluster.ended(&name(view)).is_none());
            }
            ensure!(story.facts(Position::Recent).await? == 5);
            let taken = story.back_up(&directory).await?;
            ensure!(
                taken.base.whole.is_some_and(|whole| whole.at.index.next() == entry),
                "{taken:?}"
            );
            Ok(entry)
        })?;
        let directory = backup.path().to_owned();
        SimWorld::run(3, |world| restores_whole(world, directory, Some(LogIndex(entry.0 - 1)), 5))
    });
}

#[test]
fn parts_beyond_the_budget_stay_in_the_log_until_they_are_committed() {
    with_large_stack(|| {
        let backup = tempfile::tempdir()?;
        let directory = backup.path().to_owned();
        SimWorld::run(4, |world| async move {
            let mut story = Story::start(world, |cluster| cluster.room = Some(|_| 0)).await?;
            let before = story.write(0..1).await?;
            let mut bulk = story.client.bulk().await?;
            for number in 0..8 {
                bulk.insert(
                    [format!("urn:{number}"), "urn:p".into(), "urn:o".into()].map(Term::Iri),
                    None,
                )
                .await?;
                bulk.flush().await?;
            }
            story.write(1..2).await?;
            story.ask("view-va-1a", &ViewSave).await?;
            story.restart("view-va-1a").await?;
            story.sleep(3).await;
            let status = story.ask("view-va-1a", &ViewStatus { watch: false }).await?;
            ensure!(
                status.checkpoint == before.index && status.applied > before.index.next(),
                "{status:?}"
            );
            story.back_up(&directory).await?;

            let committed = bulk.commit().await?;
            ensure!(story.facts(Position::Latest).await? == 10);
            let status = story.ask("view-va-1a", &ViewStatus { watch: false }).await?;
            ensure!(status.checkpoint == committed.index, "the log is still held back: {status:?}");
            story.sleep(1).await;
            story.back_up(&directory).await.map(drop)
        })?;
        let directory = backup.path().to_owned();
        SimWorld::run(5, |world| restores_whole(world, directory, None, 10))
    });
}

#[test]
fn a_backup_without_a_quorum_has_the_newest_version_that_survives() {
    with_large_stack(|| {
        let home = tempfile::tempdir()?;
        let names = ["survivor", "views", "restarted"];
        let [survivor, views, restarted] = names.map(|name| home.path().join(name));
        SimWorld::run(6, |world| async move {
            let mut story = Story::start(world, |_| {}).await?;
            let first = story.write(0..3).await?;
            ensure!(story.back_up(&views).await?.has_quorum);

            // One log node survives, with all entries.
            let second = story.write(3..5).await?;
            for log in ["log-or", "log-ie"] {
                story.cluster.kill_node(&name(log), Loss::Nothing).await;
            }
            story.sleep(5).await;
            let taken = story.back_up(&survivor).await?;
            ensure!(
                !taken.has_quorum
                    && !taken.base.without_log
                    && check(&survivor)?.2.end_version() == second
            );

            // It misses some writes, and the others are lost.
            story.cluster.kill_node(&name("log-va"), Loss::Nothing).await;
            for log in ["log-or", "log-ie"] {
                story.cluster.start_node(&name(log)).await?;
            }
            story.sleep(10).await;
            let third = story.write(5..8).await?;
            story.sleep(5).await;
            for log in ["log-or", "log-ie"] {
                story.cluster.kill_node(&name(log), Loss::Nothing).await;
            }

            // No log node is left, and the views cannot judge the entries after their checkpoints
            // again.
            for view in ["view-va-1a", "view-va-2a"] {
                story.restart(view).await?;
            }
            story.sleep(5).await;
            let taken = story.back_up(&restarted).await?;
            ensure!(
                taken.base.without_log && check(&restarted)?.2.end_version() == third,
                "{taken:?}"
            );

            // The survivor cannot bring the first backup up to date. That one is kept beside a new
            // one.
            story.cluster.start_node(&name("log-va")).await?;
            story.sleep(5).await;
            let earlier =
                story.back_up(&views).await?.earlier.context("the first backup is kept")?;
            ensure!(check(&views)?.2.end_version() == third && check(&earlier)?.1.at == first);
            ensure!(story.back_up(&views).await?.earlier.is_none(), "there is nothing new");
            Ok(())
        })?;
        for (name, facts) in names.into_iter().zip([5, 8, 8]) {
            let directory = home.path().join(name);
            SimWorld::run(7, |world| restores_whole(world, directory, None, facts))
                .context(name)?;
        }
        Ok(())
    });
}

#[test]
fn stopped_views_are_exported_at_the_newest_version_that_all_partitions_hold() {
    with_large_stack(|| {
        SimWorld::run(8, |world| async move {
            // Views keep their segments in real files if the directory exists.
            let real_files = |cluster: &mut SimCluster| {
                for view in cluster.topology.nodes_with(Role::View) {
                    std::fs::create_dir_all(cluster.view_directory(&view.name).join("segments"))
                        .expect("a directory");
                }
            };
            let mut story = Story::start(world, real_files).await?;
            let views = ["view-va-1a", "view-va-2a"].map(name);
            let directories = views.each_ref().map(|view| story.cluster.view_directory(view));
            let before = story.write(0..20).await?;
            let newest = story.client.update("DELETE WHERE { <urn:thing:7> ?p ?o }").await?.version;
            story.sleep(5).await;
            ensure!(matches!(StoppedViews::open(&directories), Err(StoppedError::Running(_))));

            // One partition is ahead.
            story.cluster.kill_node(&views[0], Loss::Nothing).await;
            story.append_oversized(newest, FORMAT).await?;
            story.sleep(2).await;
            story.cluster.kill_node(&views[1], Loss::Nothing).await;
            let half = StoppedViews::open(&directories[..1])
                .err()
                .context("one partition is not enough")?
                .to_string();
            ensure!(half.contains("lack subject 2/2") && half.contains("term 2/2"), "{half}");

            let mut stopped = StoppedViews::open(&directories)?;
            let mut version =
                |wanted| stopped.select(&Default::default(), wanted).map(|(at, _)| at);
            ensure!(version(None)? == newest && version(Some((None, before.index)))? == before);
            ensure!(version(Some((None, newest.index.next()))).is_err());
            for (at, facts) in [(newest, 19), (before, 20)] {
                let mut output = Quads::new(QuadFormat::NQuads, false, Vec::new());
                ensure!(stopped.export(at, GraphPattern::Any, &mut output, |_| true)? == facts);
                let text = String::from_utf8(output.finish()?)?;
                let has_deleted =
                    text.contains("<urn:thing:7> <urn:says> \"a text too long for an id: 7\" .");
                ensure!(
                    text.lines().count() as u64 == facts && has_deleted == (at == before),
                    "{text}"
                );
            }
            Ok(())
        })
    });
}
