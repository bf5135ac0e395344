//! Reads one database of a backup at a version, without a cluster: for `beam database copy --from`
//! and `beam export --from`.
//!
//! The views of the base are restored into a scratch directory, one after the other, and brought to
//! the version with the backup's entries. They are then read as [stopped
//! views](crate::export::stopped). The terms of one partition's facts lie in all partitions, and an
//! image has all databases. So the directory needs room for the whole base, however small the
//! database is.

use super::ContinuousError;
use super::catalog::{Catalog, Goal};
use super::drill::Scratch;
use super::image::Manifest;
use super::leftovers::{Leftovers, Purpose};
use super::names::BASES;
use super::replay::{Feed, Stretches, first_needed, stretches_of};
use super::restore::{ViewTarget, fetch_image, pinned};
use crate::bucket::Bucket;
use crate::directory::DirectoryBackup;
use crate::directory::base::EVERYTHING;
use crate::export::stopped::{AllFacts, StoppedError, StoppedViews};
use crate::restore::Consent;
use beam_disk::private;
use beam_store::{OpenError, Store};
use beam_wire::database::{Database, DatabaseName};
use beam_wire::env::Env;
use beam_wire::message::view::Served;
use beam_wire::{LogIndex, Name, Space, Version};
use futures::stream::{self, BoxStream, StreamExt};
use std::path::PathBuf;

pub use beam_fanout::snapshot::Batch;

/// Why a database cannot be read from a backup.
#[derive(Debug, thiserror::Error)]
pub enum ExtractError {
    /// The backup does not have the version, or cannot be read, or the scratch directory cannot be
    /// written.
    #[error(transparent)]
    Backup(#[from] ContinuousError),
    /// The version does not have the database, or the scratch directory cannot be read.
    #[error(transparent)]
    Read(#[from] StoppedError),
}

/// A database of a backup, in a scratch directory. Dropping it removes that directory.
pub struct Extract {
    /// The version that was restored.
    pub version: Version,
    /// The database, as the backup's catalog has it.
    pub database: Database,
    /// The restored views, in which the database is selected.
    views: StoppedViews,
    /// The version as the views name it. Its epoch is older if the entry precedes the beginning of
    /// the backup's epoch.
    at: Version,
    scratch: Leftovers,
}

/// Restores the database that has a name at a goal. The backup may be of any cluster, and
/// continuous or in a directory.
///
/// # Errors
/// If that version has no such database, the error lists those that it has, and says when a dropped
/// one last existed. After an error, and if the future is dropped, nothing is left in the scratch
/// directory.
pub async fn extract(
    env: &Env,
    bucket: &Bucket,
    goal: Goal,
    name: &DatabaseName,
    scratch: &Scratch,
) -> Result<Extract, ExtractError> {
    let created = Leftovers::create(&scratch.directory, Purpose::Extract, env.random_u64())
        .and_then(|leftovers| private::create_directory(&leftovers.data()).map(|()| leftovers));
    let leftovers = created.map_err(|why| {
        ContinuousError::from(OpenError::Io { directory: scratch.directory.clone(), why })
    })?;

    let scratch = Scratch { directory: leftovers.data(), ..scratch.clone() };
    let (version, directories) = match DirectoryBackup::is_at(bucket.url()) {
        true => Box::pin(restore_directory(env, bucket.url(), goal, &scratch)).await?,
        false => Box::pin(restore_continuous(env, bucket, goal, &scratch)).await?,
    };

    let name = name.clone();
    let open = move || {
        let mut views = StoppedViews::open(&directories)?;
        views.select(&name, Some((None, version.index))).map(|selected| (views, selected))
    };
    let (views, (at, database)) = env.blocking(open).await?;
    Ok(Extract { version, database, views, at, scratch: leftovers })
}

impl Extract {
    /// All facts of the database with their terms, in no particular order. This includes the graph
    /// of its settings. A batch is read when it is asked for. The scratch directory is removed when
    /// the stream ends, fails or is dropped.
    pub fn into_batches(self, env: &Env) -> BoxStream<'static, Result<Batch, ExtractError>> {
        let Extract { views, at, scratch, .. } = self;
        let reading = match views.into_facts(at) {
            Ok(facts) => (facts, scratch),
            Err(error) => return stream::iter([Err(error.into())]).boxed(),
        };

        // The thread does not own the directory, because the process may end before the thread
        // does.
        let env = env.clone();
        let next = move |(mut facts, scratch): (AllFacts, Leftovers)| {
            let env = env.clone();
            async move {
                let (batch, facts) = env.blocking(move || (facts.next_batch(), facts)).await;
                Ok(batch?.map(|batch| (batch, (facts, scratch))))
            }
        };
        stream::try_unfold(reading, next).boxed()
    }

    /// The restored views, and the version at which to read them.
    pub fn views(&self) -> (&StoppedViews, Version) {
        (&self.views, self.at)
    }
}

/// Restores the images that have subjects or terms. Returns the version, and their directories.
async fn restore_continuous(
    env: &Env,
    bucket: &Bucket,
    goal: Goal,
    scratch: &Scratch,
) -> super::Result<(Version, Vec<PathBuf>)> {
    let catalog = Catalog::of_backup(env, bucket, None).await?;
    if goal == Goal::Latest {
        catalog.check_decided()?;
        catalog.check_newest()?;
    }
    let point = catalog.find(env, bucket, goal).await?;
    let manifest = Manifest::read(env, bucket, &point.base, BASES).await?;

    let restoring = async {
        let mut directories = Vec::new();
        for image in &manifest.images {
            if image.serves.iter().all(|served| served.space == Space::Object) {
                continue;
            }
            let target =
                target_in(scratch, directories.len(), &point.record.cluster, &image.serves);
            let store = fetch_image(env, bucket, &point.base, image, &target).await?;
            let from = first_needed(&store)?;
            advance(
                env,
                store,
                &target,
                point.version(),
                from,
                stretches_of(env, bucket, &point, from),
            )
            .await?;
            directories.push(target.directory);
        }
        Ok(directories)
    };
    Ok((point.version(), pinned(env, bucket, &point.base, &manifest, restoring).await?))
}

/// Restores one view with all subjects and terms. Returns the version, and its directory.
async fn restore_directory(
    env: &Env,
    path: &str,
    goal: Goal,
    scratch: &Scratch,
) -> super::Result<(Version, Vec<PathBuf>)> {
    let backup = DirectoryBackup::open(path, None)?;
    if matches!(goal, Goal::Time(_)) {
        let why = format!(
            "only a continuous backup is read by time: give --at a version. {path} has {backup}"
        );
        return Err(ContinuousError::NotRestorable(why));
    }
    let version = backup.choose_version(env, goal, Consent::Full).await?;

    let target = target_in(scratch, 0, backup.cluster(), &EVERYTHING);
    let store = target.open(env).await?;
    backup.fill(env, &target.serves, store.clone(), |_, _| {}).await?;
    let from = first_needed(&store)?;
    advance(env, store, &target, version, from, backup.stretches(env, from, version.index)).await?;
    Ok((version, vec![target.directory]))
}

fn target_in(scratch: &Scratch, number: usize, cluster: &Name, serves: &[Served]) -> ViewTarget {
    let directory = scratch.directory.join(format!("view-{number}"));
    ViewTarget {
        cluster: cluster.clone(),
        serves: serves.to_vec(),
        directory,
        store: scratch.store.clone(),
    }
}

/// Applies the entries from an index up to a version, unless the store has that version, and closes
/// the store.
async fn advance(
    env: &Env,
    store: Store,
    target: &ViewTarget,
    at: Version,
    from: LogIndex,
    entries: Stretches,
) -> super::Result<()> {
    let applied = store.progress().applied;
    drop(store);
    if applied < at.index {
        let feed = Feed::start(env, target).await?;
        let outcome = tokio::select! { biased;
            saved = feed.view.save_checkpoint(at.index) => {
                saved.map_err(|error| {
                    ContinuousError::Interrupted(format!("the restored view has stopped: {error}"))
                })
            }
            error = feed.send(at, from, entries) => Err(error),
        };
        feed.view.stop().await?;
        // The directory cannot be removed or read while tasks of the view hold its store.
        return target.open_when_closed(env).await.and(outcome);
    }
    Ok(())
}
