//! Entries and disks that stop views, and what an operator can save when views or the log have
//! stopped.

use anyhow::{Context, Result, bail, ensure};
use beam_backup::directory::database::check;
use beam_backup::export::stopped::{StoppedError, StoppedViews};
use beam_client::{Client, Position, Version};
use beam_disk::sim::Loss;
use beam_rdf::quads::{QuadFormat, Quads};
use beam_tests::layouts::logs_and;
use beam_tests::{Operator, PATIENCE, SimCluster, name, seconds, simulate};
use beam_wire::command::{Builder, Bulk, Command, FORMAT, Piece, Rejection, Verdict, pieces_max};
use beam_wire::env::sim::SimWorld;
use beam_wire::fact::GraphPattern;
use beam_wire::message::api::ApiTransact;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::message::view::{ViewProblem, ViewProblems, ViewSave, ViewStatus, ViewVerdict};
use beam_wire::topology::Topology;
use beam_wire::{CallError, Code, LogIndex, Role, Term, TransactionId};
use bytes::Bytes;
use std::path::Path;

/// Three log nodes, an api node, and one view of each of two partitions.
fn small(topology: &mut Topology) {
    logs_and(topology, &["view-va-1a", "view-va-2a", "api-va"]);
}

/// A small cluster, with a writer and an operator.
struct SmallCluster {
    cluster: SimCluster,
    client: Client,
    operator: Operator,
}

impl SmallCluster {
    async fn start(world: SimWorld, change: impl FnOnce(&mut SimCluster)) -> Result<SmallCluster> {
        let mut cluster = SimCluster::prepare(world, small)?;
        change(&mut cluster);
        cluster.start_all().await?;
        SmallCluster::connect(cluster).await
    }

    /// Restores a backup into a new cluster.
    async fn restore(world: SimWorld, backup: &Path, to: Option<LogIndex>) -> Result<SmallCluster> {
        let mut cluster = SimCluster::prepare(world, small)?;
        cluster.restore_log(backup, to).await?;
        for view in cluster.names(Role::View) {
            cluster.fill_view(backup, &view).await?;
        }
        cluster.start_restored().await?;
        SmallCluster::connect(cluster).await
    }

    async fn connect(mut cluster: SimCluster) -> Result<SmallCluster> {
        Ok(SmallCluster {
            client: cluster.writer().await?,
            operator: cluster.operator().await?,
            cluster,
        })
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
        self.cluster.sleep(seconds(1)).await;
        version.context("a write")
    }

    async fn facts(&self, position: Position) -> Result<usize> {
        Ok(self.client.query_all("SELECT * { ?s ?p ?o }", position).await?.rows.len())
    }

    /// Appends a transaction directly to the log, as an older api node would, and returns its
    /// version. Its pieces together exceed the limit of a format.
    async fn append_oversized(&self, after: Version, format: u16) -> Result<Version> {
        let (id, deadline) =
            (TransactionId::new(after.index, 1), self.cluster.env().now() + PATIENCE);
        let count = pieces_max(format) * BODY_BYTES_MAX / OVERSIZED_BYTES + 1;
        let pieces = self.operator.log.append(vec![oversized_piece(id); count], deadline).await?;
        let commit = commit_of(id, after, pieces.iter().map(|piece| piece.index).collect());
        Ok(self.operator.log.append(vec![commit], deadline).await?[0])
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
    backup: &Path,
    to: Option<LogIndex>,
    facts: usize,
) -> Result<()> {
    let story = SmallCluster::restore(world, backup, to).await?;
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
        cluster.formats = cluster.names(Role::Log).into_iter().map(|node| (node, format)).collect();
    }
}

fn refuse_and_reject_oversized_pieces(format: u16) {
    simulate(1, async |world| {
        let story = SmallCluster::start(world, with_format(format)).await?;
        let before = story.write(0..1).await?;
        let id = TransactionId::new(before.index, 2);
        let many_pieces =
            commit_of(id, before, (1..=pieces_max(format) as u64 + 1).map(LogIndex).collect());
        for command in [oversized_piece(id), many_pieces] {
            let request = ApiTransact { command, wait: true };
            let refused =
                story.operator.ask("api-va", &request).await.err().context("a refusal")?;
            ensure!(refused.downcast::<CallError>()?.code == Code::TooLarge);
        }
        let at = story.append_oversized(before, format).await?;
        ensure!(
            story.operator.ask("view-va-1a", &ViewVerdict { at }).await?
                == Verdict::Rejected(Rejection::Malformed)
        );
        story.write(1..2).await?;
        ensure!(story.facts(Position::Latest).await? == 2);
        Ok(())
    });
}

/// The procedure of docs/recover/recovery.md.
#[test]
fn an_entry_that_stops_all_views_is_named_and_left_behind_by_a_restore() {
    let backup = tempfile::tempdir().unwrap();
    let directory = backup.path();
    let entry = simulate(2, async |world| {
        let mut story = SmallCluster::start(world, with_format(2)).await?;
        let entry = story.append_oversized(story.write(0..5).await?, 2).await?.index;
        story.cluster.sleep(seconds(2)).await;
        story.cluster.restart_node("view-va-2a", Loss::Nothing).await?;
        story.cluster.sleep(seconds(5)).await;
        for view in ["view-va-1a", "view-va-2a"] {
            match &story.operator.ask(view, &ViewProblems).await?.problems[..] {
                [(0, ViewProblem::CannotApply { index, .. })] if *index == entry => {}
                other => bail!("{view} reports {other:?}"),
            }
            let status = story.operator.ask(view, &ViewStatus { watch: false }).await?;
            ensure!(status.applied.next() == entry && status.checkpoint < entry, "{status:?}");
            ensure!(story.cluster.ended(view).is_none());
        }
        ensure!(story.facts(Position::Recent).await? == 5);
        let taken = story.operator.back_up(directory).await?;
        ensure!(taken.base.whole.is_some_and(|whole| whole.at.index.next() == entry), "{taken:?}");
        Ok(entry)
    });
    simulate(3, async |world| {
        restores_whole(world, directory, Some(LogIndex(entry.0 - 1)), 5).await
    });
}

#[test]
fn parts_beyond_the_budget_stay_in_the_log_until_they_are_committed() {
    let backup = tempfile::tempdir().unwrap();
    let directory = backup.path();
    simulate(4, async |world| {
        let mut story = SmallCluster::start(world, |cluster| cluster.room = Some(|_| 0)).await?;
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
        story.operator.ask("view-va-1a", &ViewSave).await?;
        story.cluster.restart_node("view-va-1a", Loss::Nothing).await?;
        story.cluster.sleep(seconds(3)).await;
        let status = story.operator.ask("view-va-1a", &ViewStatus { watch: false }).await?;
        ensure!(
            status.checkpoint == before.index && status.applied > before.index.next(),
            "{status:?}"
        );
        story.operator.back_up(directory).await?;

        let committed = bulk.commit().await?;
        ensure!(story.facts(Position::Latest).await? == 10);
        let status = story.operator.ask("view-va-1a", &ViewStatus { watch: false }).await?;
        ensure!(status.checkpoint == committed.index, "the log is still held back: {status:?}");
        story.cluster.sleep(seconds(1)).await;
        story.operator.back_up(directory).await.map(drop)
    });
    simulate(5, async |world| restores_whole(world, directory, None, 10).await);
}

#[test]
fn a_backup_without_a_quorum_has_the_newest_version_that_survives() {
    let home = tempfile::tempdir().unwrap();
    let names = ["survivor", "views", "restarted"];
    let [survivor, views, restarted] = names.map(|name| home.path().join(name));
    simulate(6, async |world| {
        let mut story = SmallCluster::start(world, |_| {}).await?;
        let first = story.write(0..3).await?;
        ensure!(story.operator.back_up(&views).await?.has_quorum);

        // One log node survives, with all entries.
        let second = story.write(3..5).await?;
        story.cluster.kill_nodes(&["log-or", "log-ie"], Loss::Nothing).await;
        story.cluster.sleep(seconds(5)).await;
        let taken = story.operator.back_up(&survivor).await?;
        ensure!(
            !taken.has_quorum
                && !taken.base.without_log
                && check(&survivor)?.2.end_version() == second
        );

        // It misses some writes, and the others are lost.
        story.cluster.kill_node("log-va", Loss::Nothing).await;
        story.cluster.start_nodes(&["log-or", "log-ie"]).await?;
        story.cluster.sleep(seconds(10)).await;
        let third = story.write(5..8).await?;
        story.cluster.sleep(seconds(5)).await;
        story.cluster.kill_nodes(&["log-or", "log-ie"], Loss::Nothing).await;

        // No log node is left, and the views cannot judge the entries after their checkpoints
        // again.
        for view in ["view-va-1a", "view-va-2a"] {
            story.cluster.restart_node(view, Loss::Nothing).await?;
        }
        story.cluster.sleep(seconds(5)).await;
        let taken = story.operator.back_up(&restarted).await?;
        ensure!(taken.base.without_log && check(&restarted)?.2.end_version() == third, "{taken:?}");

        // The survivor cannot bring the first backup up to date. That one is kept beside a new
        // one.
        story.cluster.start_node("log-va").await?;
        story.cluster.sleep(seconds(5)).await;
        let earlier =
            story.operator.back_up(&views).await?.earlier.context("the first backup is kept")?;
        ensure!(check(&views)?.2.end_version() == third && check(&earlier)?.1.at == first);
        ensure!(story.operator.back_up(&views).await?.earlier.is_none(), "there is nothing new");
        Ok(())
    });
    for (directory, facts) in [(&survivor, 5), (&views, 8), (&restarted, 8)] {
        println!("restoring {}", directory.display());
        simulate(7, async |world| restores_whole(world, directory, None, facts).await);
    }
}

#[test]
fn stopped_views_are_exported_at_the_newest_version_that_all_partitions_hold() {
    simulate(8, async |world| {
        // Views keep their segments in real files if the directory exists.
        let real_files = |cluster: &mut SimCluster| {
            for view in cluster.topology.nodes_with(Role::View) {
                std::fs::create_dir_all(cluster.view_directory(&view.name).join("segments"))
                    .expect("a directory");
            }
        };
        let mut story = SmallCluster::start(world, real_files).await?;
        let views = ["view-va-1a", "view-va-2a"].map(name);
        let directories = views.each_ref().map(|view| story.cluster.view_directory(view));
        let before = story.write(0..20).await?;
        let newest = story.client.update("DELETE WHERE { <urn:thing:7> ?p ?o }").await?.version;
        story.cluster.sleep(seconds(5)).await;
        ensure!(matches!(StoppedViews::open(&directories), Err(StoppedError::Running(_))));

        // One partition is ahead.
        story.cluster.kill_node(&views[0], Loss::Nothing).await;
        story.append_oversized(newest, FORMAT).await?;
        story.cluster.sleep(seconds(2)).await;
        story.cluster.kill_node(&views[1], Loss::Nothing).await;
        let half = StoppedViews::open(&directories[..1])
            .err()
            .context("one partition is not enough")?
            .to_string();
        ensure!(half.contains("lack subject 2/2") && half.contains("term 2/2"), "{half}");

        let mut stopped = StoppedViews::open(&directories)?;
        let mut version = |wanted| stopped.select(&Default::default(), wanted).map(|(at, _)| at);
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
    });
}
