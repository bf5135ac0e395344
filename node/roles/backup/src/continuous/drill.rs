//! Proves that a backup restores the live data, in a restore without a goal.
//!
//! The views of the cluster report their checksums at a version that the bucket has. Each image of
//! the newest base is then restored into a scratch directory, one at a time, and brought to that
//! version with the bucket's entries. Its checksums must be those of the live views, and a scan of
//! its disk must find the data that they stand for.

use super::catalog::{Catalog, Goal, Point};
use super::image::{ImageRecord, Manifest};
use super::leftovers::{Leftovers, Purpose};
use super::names::BASES;
use super::owner::{Cluster, check_history};
use super::replay::{Feed, first_needed, stretches_of};
use super::restore::{ViewTarget, fetch_image, pinned, remove};
use super::{ContinuousError, Result};
use crate::Source;
use crate::bucket::Bucket;
use beam_control::verify::compare::{ViewChecksums, compare};
use beam_remote::log::RemoteLog;
use beam_remote::view::{Asking, Views};
use beam_store::OpenError;
use beam_store::StoreOptions;
use beam_wire::env::Env;
use beam_wire::message::backup::DrillReport;
use beam_wire::message::log::shared_up_to;
use beam_wire::message::ownership::LogBackupUpdate;
use beam_wire::message::view::{Served, ViewVerify, ViewVerifyReply};
use beam_wire::{Code, LogIndex, Name, Timestamp, Version};
use futures::future::join_all;
use futures::{FutureExt, StreamExt};
use std::path::PathBuf;
use std::time::Duration;

/// How often the views and the bucket are asked while they are not ready.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long a view may take to report its checksums, and a log node to note the outcome.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Where a drill or an [extract](super::extract) restores.
#[derive(Clone, Debug)]
pub struct Scratch {
    /// A directory is created in this one, and removed. A drill needs room for the largest
    /// partition, and an extract for all.
    pub directory: PathBuf,
    /// How views are stored there.
    pub store: StoreOptions,
}

/// What a drill has proved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drilled {
    /// The version that was restored and compared.
    pub version: Version,
    /// The version of its base.
    pub base: Version,
    /// The facts of that version, in all databases.
    pub facts: u64,
    /// The ranges of each image, and how long it took to fetch it and to apply the entries.
    pub partitions: Vec<(Vec<Served>, Duration)>,
}

impl Drilled {
    /// How long a restore takes in which each partition has a machine of its own.
    pub fn slowest(&self) -> Duration {
        self.partitions.iter().map(|(_, took)| *took).max().unwrap_or_default()
    }
}

/// Restores a backup into a scratch directory, and compares it with the live data.
pub async fn drill(
    env: &Env,
    source: &Source<impl Views>,
    bucket: &Bucket,
    scratch: &Scratch,
) -> Result<Drilled> {
    let (point, mut checksums) = live_checksums(env, source, bucket).await?;
    let manifest = Manifest::read(env, bucket, &point.base, BASES).await?;
    let mut partitions = Vec::new();
    let restoring = async {
        let leftovers = Leftovers::create(&scratch.directory, Purpose::Drill, env.random_u64());
        let leftovers =
            leftovers.map_err(|why| OpenError::Io { directory: scratch.directory.clone(), why })?;
        let directory = leftovers.data();
        for (number, image) in manifest.images.iter().enumerate() {
            let (cluster, serves) = (source.cluster.clone(), image.serves.clone());
            let target = ViewTarget {
                cluster,
                serves,
                directory: directory.clone(),
                store: scratch.store.clone(),
            };
            // Without the box, the writer's future is nested too deeply for the compiler to prove
            // that it is `Send`.
            let (reply, took) = restore(env, bucket, &point, image, &target).boxed().await?;
            remove(env, &directory, &scratch.store).await?;
            let node = Name::new(format!("backup-{}", number + 1)).expect("a valid name");
            checksums.push(ViewChecksums {
                datacenter: node.clone(),
                node,
                reply,
                after: LogIndex(0),
            });
            partitions.push((image.serves.clone(), took));
        }
        Ok(())
    };
    pinned(env, bucket, &point.base, &manifest, restoring).await?;
    let comparison = compare(&checksums);
    if let Some(finding) = comparison.findings.first() {
        return Err(ContinuousError::Differs(format!("at version {}, {finding}", point.version())));
    }
    let facts = comparison.facts.unwrap_or_default();
    Ok(Drilled { version: point.version(), base: point.base.version, facts, partitions })
}

/// Reports the outcome of a drill to the log nodes, and returns it. A drill that could not be
/// carried out has none.
pub async fn report(
    env: &Env,
    log: &RemoteLog,
    bucket: &Bucket,
    outcome: &Result<Drilled>,
) -> Option<DrillReport> {
    let outcome = match outcome {
        Ok(drilled) => Ok(drilled.slowest()),
        Err(error @ ContinuousError::Differs(_)) => Err(error.to_string()),
        Err(error) if error.is_damage() => Err(error.to_string()),
        Err(_) => return None,
    };
    let report = DrillReport { time: Timestamp::from_unix(env.unix_time()), outcome };
    let note = LogBackupUpdate::Drill(bucket.url().to_owned(), report.clone());
    for (node, noted) in log.ask_all(&note, env.now() + ANSWER_WITHIN).await {
        if let Err(error) = noted {
            tracing::info!("{node} has not noted the outcome of the drill: {error}");
        }
    }
    Some(report)
}

/// A version that the bucket has, and the checksums of live views that hold all of it. Views know
/// their checksums only for their newest versions, so if the bucket's is too old, this waits for
/// the bucket to get the views' version.
async fn live_checksums(
    env: &Env,
    source: &Source<impl Views>,
    bucket: &Bucket,
) -> Result<(Point, Vec<ViewChecksums>)> {
    let until = env.now() + source.idle;
    let mut waiting: Option<(Version, Vec<ViewChecksums>)> = None;
    loop {
        let catalog = Catalog::of_backup(env, bucket, Some(&source.cluster)).await?;
        check_own(env, source, bucket, &catalog).await?;
        catalog.check_newest()?;
        let latest = catalog.find(env, bucket, Goal::Latest).await?;
        if let Some((version, checksums)) =
            waiting.take_if(|(version, _)| *version <= latest.version())
        {
            // A newer base is the one that a restore would use, so the views are asked again.
            if version.epoch == latest.version().epoch && latest.base.version.index <= version.index
            {
                return Ok((Point { index: version.index, ..latest }, checksums));
            }
        } else if waiting.is_none() {
            if let Some(checksums) = checksums_at(env, &source.views, latest.version()).await {
                return Ok((latest, checksums));
            }
            let table = source.views.table();
            let versions = table.iter().filter_map(|view| {
                Some(Version { epoch: view.status.epoch?, index: view.status.applied })
            });
            if let Some(newest) = versions.max() {
                waiting = checksums_at(env, &source.views, newest)
                    .await
                    .map(|checksums| (newest, checksums));
            }
        }
        if env.now() >= until {
            return Err(ContinuousError::Interrupted(match waiting {
                Some((version, _)) => format!(
                    "the backup ends at version {}, and the views are at {version}: a drill needs \
                     a writer that follows the log",
                    latest.version()
                ),
                None => "no views that hold all partitions report their checksums: see `beam \
                         status`"
                    .into(),
            }));
        }
        env.sleep(LOOK_EVERY).await;
    }
}

/// Fails unless the log has the backup's newest entry. Checksums at an earlier version would prove
/// nothing about a restore.
async fn check_own(
    env: &Env,
    source: &Source<impl Views>,
    bucket: &Bucket,
    catalog: &Catalog,
) -> Result<()> {
    let cluster =
        Cluster::ask(env, &source.log, &source.cluster, bucket.url(), source.idle).await?;
    check_history(env, bucket, catalog, &cluster).await.map_err(|error| match error {
        ContinuousError::Refused { refusal, .. } => ContinuousError::Differs(refusal.why),
        error => error,
    })?;
    match catalog
        .newest()
        .filter(|newest| shared_up_to(&cluster.record.epochs, newest.epoch) < Some(newest.index))
    {
        Some(newest) => Err(ContinuousError::Differs(format!(
            "a restore gives version {newest}, which this cluster does not have"
        ))),
        None => Ok(()),
    }
}

/// Returns the checksums of the views at a version, or none unless the views that answer hold
/// everything.
async fn checksums_at(env: &Env, views: &impl Views, at: Version) -> Option<Vec<ViewChecksums>> {
    let table = views.table();
    let asked = table.iter().map(|view| async move {
        let request = ViewVerify { serves: view.status.serves.clone(), at, scan: None };
        let reply = views
            .call(view, Asking::Copy, request, env.now() + ANSWER_WITHIN)
            .next()
            .await?
            .ok()?;
        Some((view, reply))
    });
    let answers: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
    let is_whole = Served::are_everything(answers.iter().flat_map(|(view, _)| &view.status.serves));
    let checksums = answers.into_iter().map(|(view, reply)| ViewChecksums {
        node: view.node.clone(),
        datacenter: view.datacenter.clone(),
        reply,
        after: LogIndex(0),
    });
    is_whole.then(|| checksums.collect())
}

/// Restores one image to a point. Returns its checksums, and the time until it had that version.
async fn restore(
    env: &Env,
    bucket: &Bucket,
    point: &Point,
    image: &ImageRecord,
    target: &ViewTarget,
) -> Result<(ViewVerifyReply, Duration)> {
    let began = env.now();
    let store = fetch_image(env, bucket, &point.base, image, target).await?;
    let from = first_needed(&store)?;
    drop(store);

    let feed = Feed::start(env, target).await?;
    let at = point.version();
    let checking = async {
        let reply = feed.view.checksums(at).await?;
        let took = env.now() - began;
        feed.view.scan().await.map(|()| (reply, took))
    };
    let outcome = tokio::select! { biased;
        checked = checking => checked.map_err(|error| match error.code {
            Code::Storage => {
                ContinuousError::Differs(format!("the restored view is damaged: {error}"))
            }
            _ => ContinuousError::Interrupted(format!("the restored view has stopped: {error}")),
        }),
        error = feed.send(at, from, stretches_of(env, bucket, point, from)) => Err(error),
    };
    feed.view.stop().await?;
    outcome
}
