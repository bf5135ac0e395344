//! Gets the data of a view that has none: from its replicas, or by reading the log from its
//! beginning.

use super::options::ClusterContext;
use super::retained::RetainedLog;
use super::rollback::Refill;
use super::run::Lifecycle;
use crate::StoreTarget;
use crate::apply::Applied;
use crate::bootstrap::cut::CutCopy;
use crate::bootstrap::image::{ImageCopy, ImageError};
use crate::error::ViewError;
use beam_remote::copy::error::BootstrapError;
use beam_remote::copy::receive::Bootstrap;
use beam_remote::copy::replicas;
use beam_remote::log::RemoteLog;
use beam_remote::view::{RemoteViews, View, Views};
use beam_store::{StorageError, Store};
use beam_wire::LogIndex;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::probe::{Branch, reached};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::fmt;
use std::time::Duration;

/// How long a view without data looks for replicas before it reads the log from its beginning.
const DISCOVERY_MAX: Duration = Duration::from_secs(2);

/// How long a view that could copy rows in its datacenter waits for a replica there that has its
/// ranges as files.
const NEIGHBOURS_WITHIN: Duration = Duration::from_millis(250);

/// A log of this size is applied in about the time that finding replicas may take.
const SHORT_LOG_BYTES: u64 = 32 << 20;

/// How a view without data gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Start {
    /// Resume the unfinished copy.
    ResumeCopy,
    /// Copy: the log no longer has all entries.
    LogTruncated,
    /// Copy: replicas have applied so many entries that reading them would take longer.
    ReplicasAhead,
    /// Read the log: it is short.
    ShortLog,
    /// Read the log: no replicas hold all of the view's ranges and are far ahead of the log's
    /// beginning.
    NoReplicas,
}

impl fmt::Display for Start {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Start::ResumeCopy => "resumes copying from replicas",
            Start::LogTruncated => "copies from replicas: the log was truncated",
            Start::ReplicasAhead => "copies from replicas: that is faster than reading the log",
            Start::ShortLog => "reads the log from its beginning: it is short",
            Start::NoReplicas => {
                "reads the log from its beginning: no replicas are far enough ahead to copy from"
            }
        })
    }
}

impl Lifecycle {
    /// Copies from replicas, unless reading the log is as fast. Returns the store, ready to follow
    /// the log from.
    pub(super) async fn fill(
        &self,
        mut store: Store,
        mut must_copy: bool,
    ) -> Result<Store, ViewError> {
        let Some(cluster) = &self.cluster else { return Ok(store) };
        if store.has_unfinished_rollback() {
            drop(store);
            store = self.discard_data().await?;
        }
        if !store.has_unfinished_copy() {
            match self.refill(cluster, &store).await? {
                Refill::Done => return Ok(store),
                Refill::Replicas => must_copy = true,
                Refill::Elsewhere => {}
            }
        }
        let log = &cluster.log;
        let start = match (must_copy, store.has_unfinished_copy()) {
            (true, _) => Some(Start::LogTruncated),
            (false, true) => Some(Start::ResumeCopy),
            (false, false) if self.is_log_short(log).await => Some(Start::ShortLog),
            (false, false) => None,
        };
        if start == Some(Start::ShortLog) {
            tracing::info!("this view {}", Start::ShortLog);
            return self.without_copy(store).await;
        }
        let views = cluster.views(&self.env);
        let start = match start {
            Some(start) => start,
            None if self.are_replicas_ahead(&views).await => Start::ReplicasAhead,
            None => Start::NoReplicas,
        };
        tracing::info!("this view {start}");
        if start == Start::NoReplicas {
            return self.without_copy(store).await;
        }
        if !store.has_unfinished_copy() {
            store = self.copy_image(cluster, &views, store).await?;
            if store.progress().applied > LogIndex(0) {
                return Ok(store);
            }
        }
        loop {
            let (env, serves, status) =
                (self.env.clone(), &self.options.serves, self.status.clone());
            status.set_copied(Some(0));
            let first = RetainedLog::ask(&env, log, None).await.first.unwrap_or_default();
            // The log no longer continues from the unfinished copy, so the rest of it would be
            // copied for nothing.
            if store.has_unfinished_copy() && self.report_checkpoint(&store).await?.next() < first {
                tracing::warn!(
                    "restarting the copy: the log was truncated beyond the version that was being \
                     copied"
                );
                drop(store);
                store = self.discard_data().await?;
            }
            let target = StoreTarget(store.clone());
            let begun =
                Bootstrap::begin(env, cluster.node.clone(), views.clone(), target, serves, first);
            let copied = async {
                let bootstrap = begun.await?.on_progress(move |records| status.add_copied(records));
                self.report_checkpoint(&store).await?;
                self.copy_cuts(&bootstrap, &views, &store).await?;
                bootstrap.finish().await
            };
            match copied.await {
                Ok(at) => {
                    tracing::info!("this view has copied version {at} from replicas");
                    return Ok(store);
                }
                Err(BootstrapError::Storage(error)) => return Err(error.into()),
                Err(BootstrapError::NoReplicas) => {
                    // Replicas that had the data may be gone for good, while the log still has all
                    // of it.
                    let log = RetainedLog::ask(&self.env, log, None).await;
                    if log.first.is_some_and(|first| first <= LogIndex(1)) {
                        tracing::info!(
                            "no replica has what this view copies: it reads the log from its \
                             beginning"
                        );
                        drop(store);
                        return self.without_copy(self.discard_data().await?).await;
                    }
                    // Or the view's old files are all that is left.
                    if Store::aside_of(&self.options.directory).is_some() {
                        drop(store);
                        store = self.discard_data().await?;
                        if self.refill(cluster, &store).await? == Refill::Done {
                            return Ok(store);
                        }
                    }
                }
                Err(error @ BootstrapError::TooOld { .. }) => {
                    tracing::warn!("restarting the copy: {error}");
                    drop(store);
                    store = self.discard_data().await?;
                }
            }
        }
    }

    /// Copies all that other views can cut from their files. The rest is left to be copied as rows.
    async fn copy_cuts(
        &self,
        bootstrap: &Bootstrap<RemoteViews, StoreTarget>,
        views: &RemoteViews,
        store: &Store,
    ) -> Result<(), BootstrapError<StorageError>> {
        if store.takes_cuts() {
            let report = |facts| self.status.add_copied(facts);
            let cuts = CutCopy {
                env: &self.env,
                views,
                store,
                serves: &self.options.serves,
                report: &report,
            };
            bootstrap.copy_cuts(&cuts).await?;
        }
        let clean = store.clone();
        self.env.blocking(move || clean.downloads(&[])).await?;
        Ok(())
    }

    /// Copies the image of a replica with the same ranges. Returns an empty store if none sends it.
    async fn copy_image(
        &self,
        cluster: &ClusterContext,
        views: &RemoteViews,
        store: Store,
    ) -> Result<Store, ViewError> {
        let (store, mut failed, serves) =
            (self.without_checkpoint(store).await?, Vec::new(), &self.options.serves);
        loop {
            self.status.set_copied(Some(0));
            let first =
                RetainedLog::ask(&self.env, &cluster.log, None).await.first.unwrap_or_default();
            let sources =
                |table: &[View]| replicas::with_image(table, &cluster.node, serves, first);
            // The views of the own datacenter are the first to report their state, in any order. If
            // they have the ranges in another partitioning, a source may never appear, so the wait
            // for one is short.
            let are_known =
                |table: &[View]| !sources(table).is_empty() || table.iter().any(|view| !view.home);
            let is_near =
                |table: &[View]| are_known(table) || replicas::are_at_home(table, serves, first);
            self.discover(views, DISCOVERY_MAX, is_near).await;
            self.discover(views, NEIGHBOURS_WITHIN, are_known).await;
            let sources = sources(&views.table());
            let Some(source) = sources.iter().find(|source| !failed.contains(&source.node)) else {
                return self.without_copy(store).await;
            };
            let mut has_advanced = false;
            let copied = async {
                let copy = ImageCopy::begin(&self.env, views, source, &store).await?;
                self.status.set_applied(Applied {
                    checkpoint: copy.needs_log_after,
                    ..Applied::default()
                });
                let report = |facts| {
                    has_advanced = true;
                    self.status.add_copied(facts);
                };
                copy.finish(&sources, report).await
            };
            match copied.await {
                Ok(at) => {
                    reached(Branch::ViewCopiedFiles);
                    tracing::info!(
                        "this view has copied the files of {} at version {at}",
                        source.node
                    );
                    return Ok(store);
                }
                Err(ImageError::Storage(error)) => return Err(error.into()),
                Err(ImageError::Source(why)) => {
                    tracing::info!("copying the files of {} failed: {why}", source.node)
                }
            }
            match has_advanced {
                // The connection may come back.
                true => self.env.sleep(DISCOVERY_MAX).await,
                false => failed.push(source.node.clone()),
            }
        }
    }

    /// Whether the log is so short that the view reads it without looking for replicas. So the
    /// views of a new cluster start at once.
    async fn is_log_short(&self, log: &RemoteLog) -> bool {
        let deadline = self.env.now() + DISCOVERY_MAX;
        match log.tail(false, deadline).await.map(|tail| tail.index.0) {
            Ok(entries) if entries > self.options.copy_entries => false,
            Ok(entries) if entries * BODY_BYTES_MAX as u64 <= SHORT_LOG_BYTES => true,
            Ok(_) => {
                let nodes = log.nodes();
                let infos: FuturesUnordered<_> =
                    nodes.iter().map(|node| log.info(&node.node, deadline)).collect();
                let mut answers = infos.filter_map(|info| std::future::ready(info.ok()));
                answers.next().await.is_none_or(|info| info.bytes <= SHORT_LOG_BYTES)
            }
            Err(_) => false,
        }
    }

    /// Whether replicas are so far ahead of the log's beginning that copying is faster than reading
    /// it.
    async fn are_replicas_ahead(&self, views: &RemoteViews) -> bool {
        let are_ahead = |table: &[View]| {
            replicas::are_ahead(table, &self.options.serves, self.options.copy_entries)
        };
        self.discover(views, DISCOVERY_MAX, are_ahead).await
    }

    /// Waits a moment for the views to report a state that is `enough`. Returns whether they did.
    async fn discover(
        &self,
        views: &RemoteViews,
        within: Duration,
        enough: impl Fn(&[View]) -> bool,
    ) -> bool {
        let until = self.env.now() + within;
        loop {
            let changed = views.changed();
            if enough(&views.table()) {
                return true;
            }
            if self.env.timeout_at(until, changed).await.is_err() {
                return false;
            }
        }
    }

    /// Removes all that an interrupted copy has left in an empty store.
    async fn without_copy(&self, store: Store) -> Result<Store, ViewError> {
        let clean = store.clone();
        self.env.blocking(move || clean.downloads(&[])).await?;
        self.without_checkpoint(store).await
    }

    /// An interrupted copy may have left a verdict checkpoint without
    /// facts. With it, the view would skip all entries before the checkpoint.
    async fn without_checkpoint(&self, store: Store) -> Result<Store, ViewError> {
        let clean = store.clone();
        self.env.blocking(move || clean.remove_checkpoint()).await?;
        Ok(store)
    }
}
