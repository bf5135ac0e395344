//! Copies, backups and erasures of a cluster whose databases use the same IRIs, and have histories
//! of different lengths.

use crate::erase::nodes_having;
use anyhow::{Context, Result, ensure};
use beam_backup::Source;
use beam_backup::bucket::memory::Memory;
use beam_backup::bucket::{Bucket, Credentials, Keys};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::drill::{Scratch, drill};
use beam_backup::continuous::extract::extract;
use beam_backup::continuous::standby::Limit;
use beam_backup::continuous::writer::{WriterOptions, update};
use beam_backup::directory::database::{Taken, back_up_database, check};
use beam_client::{Client, Position};
use beam_control::erase::erase_database;
use beam_control::verify::verify;
use beam_disk::Disk;
use beam_disk::sim::Loss;
use beam_remote::view::RemoteViews;
use beam_server::local::checks;
use beam_server::node::{BackupUse, FromBackup};
use beam_store::StoreOptions;
use beam_testbed::{eventually, name, partition};
use beam_tests::backups::bucket;
use beam_tests::{SimCluster, ms, seconds, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Env, Size};
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Code, LogIndex, Role, Term, TermId, Version};
use futures::TryStreamExt;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

const PATIENCE: Duration = seconds(90);
/// The facts of each write.
const FACTS: usize = 6;
/// With these, more databases exist than a copy takes at once.
const SMALL: [&str; 5] = ["a", "b", "c", "d", "e"];

/// One datacenter, with two replicas of each of two partitions.
fn two_partitions(topology: &mut Topology) {
    topology.nodes.retain(|node| node.datacenter == name("va"));
    topology.datacenters.truncate(1);
    topology.links.clear();
    topology.verdicts.slots_log2 = 12;
    topology.view.checkpoint = Some(20);
}

fn three_partitions(topology: &mut Topology) {
    for (view, number) in
        topology.nodes.iter_mut().filter(|node| node.has_role(Role::View)).zip([1, 2, 3, 3])
    {
        view.serves = partition(number, 3);
    }
}

/// The objects of a database after one of its writes. They are too long to lie in an id.
fn texts(database: &str, write: usize) -> BTreeSet<String> {
    (0..FACTS).map(|fact| format!("{}, fact {fact}", mark(database, write))).collect()
}

fn mark(database: &str, write: usize) -> String {
    format!("7qZ~ of {database} in write {write}")
}

struct Site {
    cluster: SimCluster,
    admin: Client,
    /// The last version before the second writes.
    past: LogIndex,
}

impl Site {
    /// `default`, `shop` and `blog` are written twice. Then `blog` is dropped, and `default` is
    /// erased, which truncates the log.
    async fn start(world: SimWorld) -> Result<Site> {
        let mut cluster = SimCluster::start(world, 0.0, two_partitions).await?;
        let mut site = Site { admin: connect(&mut cluster).await?, cluster, past: LogIndex(0) };
        for database in ["shop", "blog", "empty"].into_iter().chain(SMALL) {
            site.admin.create_database(database).await?;
        }
        for database in ["default", "shop", "blog"].into_iter().chain(SMALL) {
            site.past = site.write(database, 1).await?.index;
        }
        // Views write files meanwhile.
        site.cluster.env().sleep(seconds(5)).await;
        for database in ["default", "shop", "blog"] {
            site.write(database, 2).await?;
        }
        site.admin.drop_database("blog").await?;
        site.erase("default").await?;
        Ok(site)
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
        let (env, source) = (self.cluster.env(), self.cluster.backup_source(&name("va"))?);
        erase_database(&env, &source.log, &source.views, &database.parse()?, env.now() + PATIENCE)
            .await?;
        Ok(())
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
        ensure!(
            read.as_ref().is_err_and(|error| error.code() == Some(Code::TooOld)),
            "{database}: {read:?}"
        );
        Ok(())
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

        let (env, source) = (self.cluster.env(), self.cluster.backup_source(&name("va"))?);
        let report = verify(&env, &source.views, true, env.now() + PATIENCE).await;
        let facts = (FACTS * (SMALL.len() + 2)) as u64;
        ensure!(
            report.all_agree() && report.compared.len() == 4 && report.facts == Some(facts),
            "{report:?}"
        );
        Ok(())
    }

    /// Loses everything, and starts three partitions from a backup.
    async fn start_from(&mut self, bucket: Bucket, usage: BackupUse) -> Result<()> {
        self.cluster.lose_everything(three_partitions).await?;
        self.cluster.backup = Some(FromBackup { bucket, usage });
        self.cluster.return_datacenter(&name("va")).await?;
        self.admin = connect(&mut self.cluster).await?;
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

async fn back_up(env: &Env, of: &Source<RemoteViews>, directory: &Path) -> Result<Taken> {
    let (cluster, me) = (of.cluster.clone(), of.me.clone());
    let source =
        Source { cluster, me, log: of.log.clone(), views: of.views.clone(), idle: of.idle };
    Ok(Box::pin(back_up_database(env, source, directory, |_| {})).await?)
}

fn bucket_in(directory: &Path) -> Result<Bucket> {
    Ok(Bucket::open(
        directory.to_str().context("a path")?,
        Credentials::Environment,
        Keys::of(&[]),
    )?)
}

async fn connect(cluster: &mut SimCluster) -> Result<Client> {
    let client =
        cluster.client_within(&name("va"), &[name("va")], ClientRole::Admin, PATIENCE).await?;
    checks::until_serving(&cluster.env(), &[(name("va"), client.clone())].into(), PATIENCE).await?;
    Ok(client)
}

#[test]
fn an_interrupted_directory_backup_restores_all_databases_into_other_partitions() {
    with_large_stack(|| {
        SimWorld::run(1, |world| async move {
            let mut site = Site::start(world).await?;
            let (env, directory) = (site.cluster.env(), tempfile::tempdir()?);
            let of = site.cluster.backup_source(&name("va"))?;
            let back_up = |within| env.timeout(within, back_up(&env, &of, directory.path()));
            let mut within = ms(1);
            while back_up(within).await.ok().transpose()?.is_none() {
                within = within * 3 / 2;
            }
            let (base, whole, log) = check(directory.path())?;
            ensure!(base.format == 3 && base.catalog.all().count() == 9, "{base:?}");

            site.write("shop", 3).await?;
            back_up(PATIENCE).await??;
            let format = check(directory.path())?.2.format;
            ensure!(
                format == 2,
                "earlier releases would restore a log of format {format}; it had {}",
                log.format
            );

            let bucket = bucket_in(directory.path())?;
            site.check_extracts(&bucket, whole.at).await?;
            site.start_from(bucket, BackupUse::Restore(Goal::Latest)).await?;
            site.check(3).await
        })
    });
}

#[test]
fn all_databases_are_saved_from_views_that_have_lost_their_log() {
    with_large_stack(|| {
        SimWorld::run(5, |world| async move {
            let mut site = Site::start(world).await?;
            let (env, directory) = (site.cluster.env(), tempfile::tempdir()?);
            let source = site.cluster.backup_source(&name("va"))?;
            site.cluster.kill_node(&name("log-va"), Loss::Unsynced).await;
            ensure!(back_up(&env, &source, directory.path()).await?.base.without_log);

            site.start_from(bucket_in(directory.path())?, BackupUse::Restore(Goal::Latest)).await?;
            site.write("shop", 3).await?;
            site.check(3).await
        })
    });
}

#[test]
fn a_continuous_backup_drills_extracts_feeds_and_restores_all_databases() {
    with_large_stack(|| {
        SimWorld::run(2, |world| async move {
            let mut site = Site::start(world).await?;
            let env = site.cluster.env();
            let (store, source) = (Memory::new(&env), site.cluster.backup_source(&name("va"))?);
            let (bucket, options) = (|| bucket(&store), WriterOptions::default());
            Box::pin(update(&env, &source, &bucket(), &options)).await?;

            // Neither this database nor the write of `shop` is in the base.
            site.admin.create_database("later").await?;
            site.write("later", 1).await?;
            let before_third = site.admin.drop_database("later").await?;
            site.write("shop", 3).await?;
            Box::pin(update(&env, &source, &bucket(), &options)).await?;

            let drilled =
                Box::pin(drill(&env, &source, &bucket(), &site.cluster.scratch())).await?;
            ensure!(drilled.base < before_third && drilled.partitions.len() == 2, "{drilled:?}");
            site.check_extracts(&bucket(), before_third).await?;

            site.start_from(bucket(), BackupUse::Follow(Limit::Until(Goal::Latest))).await?;
            let read = async || Ok(site.has("shop", 3, Position::Latest).await);
            eventually("the standby has the last write")
                .within(PATIENCE)
                .sees(read, Result::is_ok)
                .await??;
            site.start_from(bucket(), BackupUse::Restore(Goal::Latest)).await?;
            site.check(3).await?;
            site.has(
                "later",
                1,
                Position::Exact(Version {
                    index: LogIndex(before_third.index.0 - 1),
                    ..before_third
                }),
            )
            .await
        })
    });
}

#[test]
fn a_view_that_is_killed_while_it_copies_rows_gets_all_databases() {
    with_large_stack(|| {
        SimWorld::run(3, |world| async move {
            // Views refuse to cut, and a copy saves its progress after a few rows.
            let sizes = world.sizes().with(Size::CutRows, 1).with(Size::CopyWriteRecords, 8);
            let mut site = Site::start(world.with_sizes(sizes)).await?;
            let (cluster, view) = (&mut site.cluster, name("view-va-1a"));
            let env = cluster.env();
            cluster.kill_node(&view, Loss::Unsynced).await;
            cluster.wipe_view(&view)?;
            let topology = std::sync::Arc::make_mut(&mut cluster.topology);
            topology.nodes.iter_mut().find(|node| node.name == view).context("the view")?.serves =
                partition(1, 1);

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
            site.admin = connect(cluster).await?;
            site.check(2).await?;

            // Only the copy answers now.
            for other in ["view-va-1b", "view-va-2a", "view-va-2b"] {
                site.cluster.kill_node(&name(other), Loss::Unsynced).await;
            }
            site.has("blog", 1, site.past().await?).await?;
            site.has_no_past("default").await
        })
    });
}

#[test]
fn erasing_a_name_leaves_no_deleted_term_of_its_databases_and_keeps_the_other_histories() {
    with_large_stack(|| {
        SimWorld::run(4, |world| async move {
            let mut site = Site::start(world).await?;
            site.admin.create_database("blog").await?;
            for write in [3, 4] {
                site.write("blog", write).await?;
                site.cluster.env().sleep(seconds(5)).await;
            }
            let is_on_disk = |site: &Site, database, write| {
                anyhow::Ok(!nodes_having(&site.cluster, &mark(database, write))?.is_empty())
            };
            ensure!(
                !is_on_disk(&site, "default", 1)?,
                "erasing `default` has left its deleted terms"
            );
            ensure!(is_on_disk(&site, "blog", 1)? && is_on_disk(&site, "blog", 3)?);

            let error = site.erase("Blog").await.err().context("an unknown database was erased")?;
            ensure!(error.to_string().contains("there is no database `Blog`"), "{error}");
            site.erase("blog").await?;
            for write in 1..=3 {
                ensure!(!is_on_disk(&site, "blog", write)?, "write {write} is still on a disk");
            }
            site.has("blog", 4, Position::Latest).await?;
            site.has_no_past("blog").await?;
            site.has("shop", 1, site.past().await?).await
        })
    });
}
