//! The life cycle of a view.
//!
//! ```text
//!          no data: copy from replicas, or read the log from its beginning
//!            ▼
//! open ──► ready ──► follow the log ──► data damaged, or the log truncated too far
//!            ▲                                 ▼
//!            └───── discard the data ◄── wait for something to rebuild from
//! ```

use super::crashes::Crashes;
use super::follow::follow;
use super::log_entries::Follower;
use super::options::{ClusterContext, ViewOptions};
use super::rebuild::{RebuildCause, RebuildSource, wait_for_source};
use crate::apply::{Applied, Applier, ApplyOptions};
use crate::bootstrap::compare;
use crate::bootstrap::compare::CopyCheck;
use crate::error::ViewError;
use crate::integrity::{has_checksums, load_checksums};
use crate::serve::service::{CurrentService, ViewService};
use crate::status::SharedStatus;
use crate::verdicts::checkpoint;
use crate::verdicts::evict::log_needed_after;
use beam_store::checksums::ChecksumRanges;
use beam_store::{HeldRanges, OpenError, StorageError, Store};
use beam_wire::env::{Env, Task};
use beam_wire::message::log::Entries;
use beam_wire::probe::{Branch, reached};
use beam_wire::{CallError, Code, LogIndex, Name};
use futures::Stream;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long to wait for a directory that a stopped view of this process is still closing.
pub(super) const CLOSING_MAX: Duration = Duration::from_secs(60);
pub(super) const CLOSING_PAUSE: Duration = Duration::from_millis(50);

/// The life cycle of a view.
pub struct Lifecycle {
    pub env: Env,
    pub options: ViewOptions,
    /// The access to the rest of the cluster; none in tests of one view alone: then the view reads
    /// the log only, and stops when its data is damaged.
    pub cluster: Option<ClusterContext>,
    pub status: Arc<SharedStatus>,
    pub service: CurrentService,
    pub crashes: Arc<Crashes>,
}

/// What a view finds in its directory.
pub enum Data {
    /// All that it needs to follow the log.
    Ready(Store, Box<Applier>),
    /// The same, but without checksums: all of it must be read first.
    WithoutChecksums(Store),
    /// Files of an earlier layout, which must be converted first.
    Unconverted,
    /// Nothing, or an unfinished copy.
    Missing(Store),
    /// Damaged data.
    Damaged(Arc<ViewError>),
}

impl Lifecycle {
    /// Opens the view's directory.
    pub async fn open(&self) -> Result<Data, ViewError> {
        // The node does not wait for a conversion, which may outlast the time limit of its start.
        if beam_migrate::is_due(&self.options.directory) {
            // A checkpoint tells log nodes that this view has data, and needs all their entries.
            self.status.set_applied(Applied { checkpoint: LogIndex(1), ..Applied::default() });
            return Ok(Data::Unconverted);
        }
        self.read_directory().await
    }

    /// Opens the view's directory, and converts it if it has an earlier layout.
    pub(super) async fn read_directory(&self) -> Result<Data, ViewError> {
        let opened = async {
            let store = self.open_store(self.options.directory.clone()).await?;
            if self.is_missing(&store) {
                self.status.set_applied(Applied::default());
                return Ok(Data::Missing(store));
            }
            // Computing checksums may take minutes. The node does not wait: it may hold another
            // view, which answers meanwhile.
            if !has_checksums(&store) {
                self.report_checkpoint(&store).await?;
                return Ok(Data::WithoutChecksums(store));
            }
            Ok(self.serve_from(store).await?)
        };
        self.or_damaged(opened.await)
    }

    /// Turns a damage error into [`Data::Damaged`] if the view can be rebuilt.
    pub(super) fn or_damaged(&self, data: Result<Data, ViewError>) -> Result<Data, ViewError> {
        match data {
            Err(error) if error.is_damage() && self.cluster.is_some() => {
                Ok(Data::Damaged(Arc::new(error)))
            }
            data => data,
        }
    }

    /// Follows the log, and gets or rebuilds the view's data when necessary. Ends only with an
    /// error.
    pub async fn run<S>(
        &self,
        mut data: Data,
        mut log: impl FnMut(Follower, LogIndex, Option<Name>) -> S,
    ) -> Result<(), ViewError>
    where
        S: Stream<Item = Result<Entries, CallError>> + Send + Unpin,
    {
        // Whether the view must copy because the log lacks entries that it needs, and the log node
        // that still has them, if any.
        let (mut must_copy, mut log_node) = (false, None);
        let check: Arc<Mutex<CopyCheck>> = Arc::default();
        loop {
            let (store, applier) = match data {
                Data::Ready(store, applier) => (store, applier),
                Data::WithoutChecksums(store) => {
                    let opened = self.serve_from(store).await;
                    data = self.or_damaged(opened.map_err(ViewError::from))?;
                    continue;
                }
                Data::Unconverted => {
                    data = self.read_directory().await?;
                    continue;
                }
                Data::Missing(store) => {
                    let filled =
                        async { Ok(self.serve_from(self.fill(store, must_copy).await?).await?) };
                    data = self.or_damaged(filled.await)?;
                    continue;
                }
                Data::Damaged(why) => {
                    let scan = check.lock().expect("no holder panics").take_scan();
                    must_copy = self.wait_for_rebuild(why, scan).await == RebuildSource::Replicas;
                    self.keep_damaged_files().await?;
                    data = Data::Missing(self.discard_data().await?);
                    continue;
                }
            };
            let place = store.place();
            let beside = (self.compare_copy(&check), self.remove_old_files());
            let entries =
                log(Follower { store: store.clone(), place }, applier.next(), log_node.take());
            let (status, crashes) = (self.status.clone(), self.crashes.clone());
            let ended =
                follow(self.env.clone(), *applier, store.clone(), entries, status, crashes).await;
            drop(beside);
            match ended {
                Err(ViewError::Log { from, why })
                    if why.code == Code::Discarded && self.cluster.is_some() =>
                {
                    reached(Branch::ViewOvertaken);
                    tracing::warn!("this view needs entry {from}, but {why}");
                    let found = self
                        .after_truncation(store, ViewError::Log { from, why }, &mut log_node)
                        .await;
                    data = self.or_damaged(found)?;
                    must_copy = matches!(data, Data::Missing(_));
                }
                Err(error) if error.is_out_of_line() && self.cluster.is_some() => {
                    data = self.or_damaged(self.realign(store, error).await)?;
                    must_copy = false;
                }
                Err(error) if error.is_damage() && self.cluster.is_some() => {
                    data = Data::Damaged(Arc::new(error))
                }
                ended => return ended,
            }
        }
    }

    /// The log was truncated beyond an entry that the view needs. The view answers from the data it
    /// has until a log node turns out to have the entry, or it can be rebuilt from replicas. In the
    /// first case, `log_node` is set to that node, because others may have truncated more.
    async fn after_truncation(
        &self,
        store: Store,
        why: ViewError,
        log_node: &mut Option<Name>,
    ) -> Result<Data, ViewError> {
        let cluster = self.cluster.as_ref().expect("checked by the caller");
        // The view restarts from its checkpoint, which may be older than what it has applied.
        let from = checkpoint_of(&store)?.next();
        let reason = format!("the log no longer has entry {from}");
        let found = tokio::select! {
            biased;
            why = self.status.failed() => return Err(ViewError::Reported(why)),
            recovered = self.until_recovered(&store) => recovered.map(|()| None)?,
            found = wait_for_source(
                &self.env,
                cluster,
                &self.status,
                from,
                RebuildCause::LogTruncated,
                &reason,
            ) => Some(found),
        };
        match found {
            None => self.realign(store, why).await,
            Some(RebuildSource::Log(node)) => {
                *log_node = Some(node);
                Ok(self.serve_from(store).await?)
            }
            Some(RebuildSource::Replicas) => {
                tracing::warn!("this view is being rebuilt from its replicas");
                drop(store);
                Ok(Data::Missing(self.discard_data().await?))
            }
        }
    }

    /// Compares copied data with the replicas, in the background.
    fn compare_copy(&self, check: &Arc<Mutex<CopyCheck>>) -> Option<Task> {
        let comparing = compare::compare(self.service.get()?, self.cluster.clone()?, check.clone());
        Some(self.env.tasks().serve("view.compare", comparing))
    }

    /// Stops answering, and keeps the damaged data until the view can be rebuilt. With `scan`, the
    /// replicas must scan their disks first.
    async fn wait_for_rebuild(&self, why: Arc<ViewError>, scan: bool) -> RebuildSource {
        reached(Branch::ViewDamaged);
        self.status.vitals().rebuilds += 1;
        tracing::error!("this view stops answering, to be rebuilt: {why}");
        self.service.replace(None);
        let reason = why.to_string();
        self.status.set_damaged(why);
        let cluster = self.cluster.as_ref().expect("checked by the caller");
        if scan {
            compare::scan_replicas(&self.env, cluster).await;
        }
        wait_for_source(
            &self.env,
            cluster,
            &self.status,
            LogIndex(1),
            RebuildCause::Damaged,
            &reason,
        )
        .await
    }

    /// Sets the files aside for an operator, unless the disk has no room for two views.
    async fn keep_damaged_files(&self) -> Result<(), OpenError> {
        let give_up = self.env.now() + CLOSING_MAX;
        loop {
            let (directory, disks) =
                (self.options.directory.clone(), self.options.store.disks.clone());
            match self.env.blocking(move || Store::keep_damaged(&directory, &*disks)).await {
                // Calls that still read it end soon.
                Err(OpenError::InUse { .. }) if self.env.now() < give_up => {
                    self.env.sleep(CLOSING_PAUSE).await
                }
                kept => return kept,
            }
        }
    }

    /// Whether the store has no data yet, and there may be replicas to copy from.
    fn is_missing(&self, store: &Store) -> bool {
        self.cluster.is_some() && store.progress().applied == LogIndex(0)
    }

    /// Reports and returns the index after which a copied verdict checkpoint needs the log, so that
    /// it is not truncated beyond.
    pub(super) async fn report_checkpoint(&self, store: &Store) -> Result<LogIndex, StorageError> {
        let snapshot = store.snapshot();
        let checkpoint = self.env.blocking(move || log_needed_after(&snapshot)).await?;
        self.status.set_applied(Applied { checkpoint, ..Applied::default() });
        Ok(checkpoint)
    }

    /// Opens the data of the store, and answers calls from it.
    pub(super) async fn serve_from(&self, store: Store) -> Result<Data, StorageError> {
        let ViewOptions { cluster, serves, format, history, timeline, checkpoint_indexes, .. } =
            self.options.clone();
        let held = Arc::new(HeldRanges::new(&serves));
        let apply = ApplyOptions { cluster, format, history, timeline, checkpoint_indexes };
        let (opened, ranges, status) =
            (store.clone(), ChecksumRanges::of(&held), self.status.clone());
        let prepare =
            move || load_checksums(&opened, &ranges, |records| status.add_copied(records));
        self.env.blocking_aside(prepare).await?;
        let opened = store.clone();
        let applier = self.env.blocking(move || Applier::open(opened, apply)).await?;
        self.status.set_copied(None);
        self.status.set_applied(applier.applied());
        self.status.set_durable(store.durable());
        let shared = applier.shared().clone();
        let (env, status) = (self.env.clone(), self.status.clone());
        let service = ViewService::new(env, store.clone(), shared, status, held, &self.options);
        self.service.replace(Some(service));
        tracing::info!(
            "the view in {} is open, and needs entry {} next",
            self.options.directory.display(),
            applier.next()
        );
        Ok(Data::Ready(store, Box::new(applier)))
    }

    /// Discards all data of the view. Returns an empty store. No task may still use the old one,
    /// except for calls that end soon.
    pub(super) async fn discard_data(&self) -> Result<Store, ViewError> {
        self.service.replace(None);
        self.status.reset();
        let directory = self.options.directory.clone();
        self.env.blocking(move || Store::discard(&directory)).await?;
        let store = self.open_store(self.options.directory.clone()).await?;
        // Calls that still read the old data may have reported damage since the first reset.
        self.status.reset();
        Ok(store)
    }

    /// Opens the view's directory, or that of its old files.
    pub(super) async fn open_store(&self, directory: PathBuf) -> Result<Store, OpenError> {
        let give_up = self.env.now() + CLOSING_MAX;
        loop {
            let ViewOptions { cluster, serves, store, .. } = self.options.clone();
            let directory = directory.clone();
            match self
                .env
                .blocking(move || beam_migrate::open(&directory, &cluster, &serves, &store))
                .await
            {
                Err(OpenError::InUse { .. }) if self.env.now() < give_up => {
                    self.env.sleep(CLOSING_PAUSE).await
                }
                opened => return opened,
            }
        }
    }
}

/// The version of the store's verdict checkpoint; zero if it has none.
pub fn checkpoint_of(store: &Store) -> Result<LogIndex, StorageError> {
    Ok(checkpoint::version(&store.snapshot())?.map_or(LogIndex(0), |at| at.index))
}
