//! Copies, backups and erasures of a cluster whose databases use the same IRIs, and have histories
//! of different lengths.

use anyhow::{Context, Result, ensure};
use beam_backup::bucket::memory::Memory;
use beam_backup::bucket::{Bucket, Credentials, Keys};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::drill::Scratch;
use beam_backup::continuous::extract::extract;
use beam_backup::continuous::standby::Limit;
use beam_backup::directory::database::check;
use beam_client::{Client, Position};
use beam_disk::Disk;
use beam_disk::sim::Loss;
use beam_server::node::{BackupUse, FromBackup};
use beam_store::StoreOptions;
use beam_tests::backups::bucket;
use beam_tests::layouts::{one_datacenter, three_partitions};
use beam_tests::{
    PATIENCE, SimCluster, before, eventually, ms, name, partition, refused_with, seconds, simulate,
};
use beam_wire::env::Size;
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use beam_wire::{Code, LogIndex, Term, TermId, Version};
use futures::TryStreamExt;
use std::collections::BTreeSet;
use std::path::Path;

/// The facts of each write.
const FACTS: usize = 6;
/// With these, more databases exist than a copy takes at once.
const SMALL: [&str; 5] = ["a", "b", "c", "d", "e"];

/// One datacenter, with two replicas of each of two partitions.
fn two_partitions(topology: &mut Topology) {
    one_datacenter(topology);
    topology.view.checkpoint = Some(20);
}

/// The objects of a database after one of its writes. They are too long to lie in an id.
fn texts(database: &str, write: usize) -> BTreeSet<String> {
    (0..FACTS).map(|fact| format!("{}, fact {fact}", mark(database, write))).collect()
}

fn mark(database: &str, write: usize) -> String {
    format!("7qZ~ of {database} in write {write}")
}

/// A cluster with several databases, which have the same IRIs.
struct ManyDatabases {
    cluster: SimCluster,
    admin: Client,
    /// The last version before the second writes.
    past: LogIndex,
}

impl ManyDatabases {
    /// `default`, `shop` and `blog` are written twice. Then `blog` is dropped, and `default` is
    /// erased, which truncates the log.
    async fn start(world: SimWorld) -> Result<ManyDatabases> {
        let mut cluster = SimCluster::start_with(world, two_partitions).await?;
        let mut story = ManyDatabases { admin: cluster.admin().await?, cluster, past: LogIndex(0) };
        for database in ["shop", "blog", "empty"].into_iter().chain(SMALL) {
            story.admin.create_database(database).await?;
        }
        for database in ["default", "shop", "blog"].into_iter().chain(SMALL) {
            story.past = story.write(database, 1).await?.index;
        }
        // Views write files meanwhile.
        story.cluster.sleep(seconds(5)).await;
        for database in ["default", "shop", "blog"] {
            story.write(database, 2).await?;
        }
        story.admin.drop_database("blog").await?;
        story.erase("default").await?;
        Ok(story)
    }

    /// Replaces all facts of a database.
    async fn write(&self, database: &str, write: usize) -> Result<Version> {
        let facts = texts(database, write).into_iter().enumerate();
        let facts = Vec::from_iter(
            facts.map(|(subject, text)| format!("<urn:thing:{subject}> <urn:says> '{text}'")),
        );
        let update =
            format!("DELETE WHERE {{ ?s ?p ?o }}; INSERT DATA {{ {} }}", facts.join(" . "));
        Ok(self.admin.database(database).update(&update).await?.version)
    }

    async fn erase(&mut self, database: &str) -> Result<()> {
        self.cluster.operator().await?.erase_database(database).await.map(drop)
    }

    async fn has(&self, database: &str, write: usize, position: Position) -> Result<()> {
        let found = self
            .admin
            .database(database)
            .query_all("SELECT ?o { ?s ?p ?o } ORDER BY ?o", position)
            .await;
        let found = found.with_context(|| format!("{database} at {position:?}"))?.rows;
        let expected = Vec::from_iter(
            texts(database, write).iter().map(|text| vec![Some(Term::string(text))]),
        );
        ensure!(found == expected, "{database} has {found:?} at {position:?}");
        Ok(())
    }

    async fn past(&self) -> Result<Position> {
        let now = self.admin.version_of(Position::Latest).await?.version;
        Ok(Position::Exact(Version { index: self.past, ..now }))
    }

    async fn has_no_past(&self, database: &str) -> Result<()> {
        let read = self
            .admin
            .database(database)
            .query_all("SELECT ?o { ?s ?p ?o }", self.past().await?)
            .await;
        refused_with(read, Code::TooOld).with_context(|| database.to_owned()).map(drop)
    }

    /// Checks each database now and in the past, after a write of `shop`, and that all views agree.
    async fn check(&mut self, last_of_shop: usize) -> Result<()> {
        let names = Vec::from_iter(
            self.admin.databases().await?.iter().map(|database| database.name.to_string()),
        );
        ensure!(names == ["a", "b", "c", "d", "default", "e", "empty", "shop"], "{names:?}");
        for (database, write) in
            [("default", 2), ("shop", last_of_shop)].into_iter().chain(SMALL.map(|it| (it, 1)))
        {
            self.has(database, write, Position::Latest).await?;
        }
        for database in ["shop", "blog"] {
            self.has(database, 1, self.past().await?).await?;
        }
        self.has_no_past("default").await?;

        let report = self.cluster.operator().await?.ensure_views_agree(4).await?;
        ensure!(report.facts == Some((FACTS * (SMALL.len() + 2)) as u64), "{report:?}");
        Ok(())
    }

    /// Loses everything, and starts three partitions from a backup.
    async fn start_from(&mut self, bucket: Bucket, usage: BackupUse) -> Result<()> {
        self.cluster.lose_everything(three_partitions).await?;
        self.cluster.backup = Some(FromBackup { bucket, usage });
        self.cluster.return_datacenter("va").await?;
        self.admin = self.cluster.admin().await?;
        Ok(())
    }

    /// Reads single databases from a backup that ends with the third write of `shop`.
    async fn check_extracts(&self, bucket: &Bucket, before_third: Version) -> Result<()> {
        let (env, directory) = (self.cluster.env(), tempfile::tempdir()?);
        let scratch = Scratch { directory: directory.path().into(), store: StoreOptions::tiny() };
        let objects = async |database: &str, goal| -> Result<BTreeSet<Term>> {
            let extract =
                Box::pin(extract(&env, bucket, goal, &database.parse()?, &scratch)).await?;
            let batches: Vec<_> = extract.into_batches(&env).try_collect().await?;
            let mut objects = BTreeSet::new();
            for batch in batches {
                let facts = batch.facts.iter().filter(|fact| fact.graph == TermId::DEFAULT_GRAPH);
                objects.extend(facts.map(|fact| batch.terms[&fact.object].clone()));
            }
            Ok(objects)
        };

        for (goal, write) in [(Goal::Latest, 3), (Goal::Index(None, before_third.index), 2)] {
            let found = objects("shop", goal).await?;
            ensure!(
                found == texts("shop", write).iter().map(Term::string).collect(),
                "{found:?} at {goal:?}"
            );
        }
        let error = objects("blog", Goal::Latest)
            .await
            .err()
            .context("a dropped database was read")?
            .to_string();
        ensure!(
            error.contains("`empty`, `shop`") && error.contains("last existed at version 1."),
            "{error}"
        );
        ensure!(
            directory.path().read_dir()?.next().is_none(),
            "the scratch directory is not empty"
        );
        Ok(())
    }
}

fn bucket_in(directory: &Path) -> Result<Bucket> {
    Ok(Bucket::open(
        directory.to_str().context("a path")?,
        Credentials::Environment,
        Keys::of(&[]),
    )?)
}

#[test]
fn an_interrupted_directory_backup_restores_all_databases_into_other_partitions() {
    simulate(1, async |world| {
        let mut story = ManyDatabases::start(world).await?;
        let (env, directory) = (story.cluster.env(), tempfile::tempdir()?);
        let operator = story.cluster.operator().await?;
        let back_up = |within| env.timeout(within, operator.back_up(directory.path()));
        let mut within = ms(1);
        while back_up(within).await.ok().transpose()?.is_none() {
            within = within * 3 / 2;
        }
        let (base, whole, log) = check(directory.path())?;
        ensure!(base.format == 3 && base.catalog.all().count() == 9, "{base:?}");

        story.write("shop", 3).await?;
        back_up(PATIENCE).await??;
        let format = check(directory.path())?.2.format;
        ensure!(
            format == 2,
            "earlier releases would restore a log of format {format}; it had {}",
            log.format
        );

        let bucket = bucket_in(directory.path())?;
        story.check_extracts(&bucket, whole.at).await?;
        story.start_from(bucket, BackupUse::Restore(Goal::Latest)).await?;
        story.check(3).await
    });
}

#[test]
fn all_databases_are_saved_from_views_that_have_lost_their_log() {
    simulate(5, async |world| {
        let mut story = ManyDatabases::start(world).await?;
        let directory = tempfile::tempdir()?;
        let operator = story.cluster.operator().await?;
        story.cluster.kill_node("log-va", Loss::Unsynced).await;
        ensure!(operator.back_up(directory.path()).await?.base.without_log);

        story.start_from(bucket_in(directory.path())?, BackupUse::Restore(Goal::Latest)).await?;
        story.write("shop", 3).await?;
        story.check(3).await
    });
}

#[test]
fn a_continuous_backup_drills_extracts_feeds_and_restores_all_databases() {
    simulate(2, async |world| {
        let mut story = ManyDatabases::start(world).await?;
        let env = story.cluster.env();
        let (store, source) = (Memory::new(&env), story.cluster.backup_source("va")?);
        let bucket = || bucket(&store);
        story.cluster.update_backup(&source, &store).await?;

        // Neither this database nor the write of `shop` is in the base.
        story.admin.create_database("later").await?;
        story.write("later", 1).await?;
        let before_third = story.admin.drop_database("later").await?;
        story.write("shop", 3).await?;
        story.cluster.update_backup(&source, &store).await?;

        let drilled = story.cluster.drill(&source, &store).await?;
        ensure!(drilled.base < before_third && drilled.partitions.len() == 2, "{drilled:?}");
        story.check_extracts(&bucket(), before_third).await?;

        story.start_from(bucket(), BackupUse::Follow(Limit::Until(Goal::Latest))).await?;
        let read = async || Ok(story.has("shop", 3, Position::Latest).await);
        eventually("the standby has the last write")
            .within(PATIENCE)
            .sees(read, Result::is_ok)
            .await??;
        story.start_from(bucket(), BackupUse::Restore(Goal::Latest)).await?;
        story.check(3).await?;
        story.has("later", 1, Position::Exact(before(before_third))).await
    });
}

#[test]
fn a_view_that_is_killed_while_it_copies_rows_gets_all_databases() {
    simulate(3, async |world| {
        // Views refuse to cut, and a copy saves its progress after a few rows.
        let sizes = world.sizes().with(Size::CutRows, 1).with(Size::CopyWriteRecords, 8);
        let mut story = ManyDatabases::start(world.with_sizes(sizes)).await?;
        let (cluster, view) = (&mut story.cluster, name("view-va-1a"));
        let env = cluster.env();
        cluster.kill_node(&view, Loss::Unsynced).await;
        cluster.wipe_view(&view)?;
        cluster.set_serves(&view, partition(1, 1));

        // Each database gets a segment of its own when the progress is saved.
        let segments = |cluster: &SimCluster| {
            let files = cluster
                .segment_disks(&view)
                .iter()
                .map(Disk::list)
                .collect::<Result<Vec<_>, _>>()?;
            anyhow::Ok(files.iter().flatten().filter(|file| file.ends_with(".segment")).count())
        };
        cluster.start_node(&view).await?;
        let give_up = env.now() + seconds(10);
        while segments(cluster)? < 3 && env.now() < give_up {
            env.sleep(ms(1)).await;
        }
        cluster.kill_node(&view, Loss::Unsynced).await;
        let saved = segments(cluster)?;
        ensure!((1..SMALL.len() + 3).contains(&saved), "the kill has left {saved} segments");

        cluster.start_node(&view).await?;
        story.admin = cluster.admin().await?;
        story.check(2).await?;

        // Only the copy answers now.
        story.cluster.kill_nodes(&["view-va-1b", "view-va-2a", "view-va-2b"], Loss::Unsynced).await;
        story.has("blog", 1, story.past().await?).await?;
        story.has_no_past("default").await
    });
}

#[test]
fn erasing_a_name_leaves_no_deleted_term_of_its_databases_and_keeps_the_other_histories() {
    simulate(4, async |world| {
        let mut story = ManyDatabases::start(world).await?;
        story.admin.create_database("blog").await?;
        for write in [3, 4] {
            story.write("blog", write).await?;
            story.cluster.sleep(seconds(5)).await;
        }
        let is_on_disk = |story: &ManyDatabases, database, write| {
            anyhow::Ok(!story.cluster.nodes_having(&mark(database, write))?.is_empty())
        };
        ensure!(!is_on_disk(&story, "default", 1)?, "erasing `default` has left its deleted terms");
        ensure!(is_on_disk(&story, "blog", 1)? && is_on_disk(&story, "blog", 3)?);

        let error = story.erase("Blog").await.err().context("an unknown database was erased")?;
        ensure!(error.to_string().contains("there is no database `Blog`"), "{error}");
        story.erase("blog").await?;
        for write in 1..=3 {
            ensure!(!is_on_disk(&story, "blog", write)?, "write {write} is still on a disk");
        }
        story.has("blog", 4, Position::Latest).await?;
        story.has_no_past("blog").await?;
        story.has("shop", 1, story.past().await?).await
    });
}
