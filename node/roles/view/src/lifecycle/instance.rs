//! One view of a node: starts its tasks, and stops them.

use super::log_entries::{Follower, log_entries};
use super::options::{ClusterContext, ViewOptions};
use super::run::Lifecycle;
use crate::apply::Applied;
use crate::error::{ViewError, caught};
use crate::maintenance::compare::compare_regularly;
use crate::maintenance::erase::finish_erasures;
use crate::maintenance::merge::merge_regularly;
use crate::maintenance::prune::prune_regularly;
use crate::maintenance::space::free_when_short;
use crate::maintenance::verify::scan_regularly;
use crate::serve::service::{CurrentService, ViewService};
use crate::status::SharedStatus;
use beam_store::{OpenError, StorageError};
use beam_wire::env::{Env, Task};
use beam_wire::message::log::Entries;
use beam_wire::message::view::{ViewState, ViewStatusReply};
use beam_wire::{CallError, LogIndex, Name};
use futures::Stream;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How often a stopping view checks whether its calls have ended.
const DRAIN_PAUSE: Duration = Duration::from_millis(10);

/// A running view. It stops when it is dropped.
pub struct Instance {
    env: Env,
    status: Arc<SharedStatus>,
    service: CurrentService,
    following: Mutex<Option<Task>>,
    _scanning: Option<Task>,
    _comparing: Option<Task>,
    _pruning: Task,
    _merging: Task,
    _erasing: Task,
    _freeing: Task,
}

impl Instance {
    /// Opens the view's directory, and follows the log from the last applied entry. If the view has
    /// no data, or needs entries that the log no longer has, it copies from replicas first.
    pub async fn start(
        env: &Env,
        options: ViewOptions,
        cluster: ClusterContext,
    ) -> Result<Arc<Instance>, ViewError> {
        let (log_env, log) = (env.clone(), cluster.log.clone());
        let entries =
            move |view, from, node| log_entries(log_env.clone(), log.clone(), view, from, node);
        Instance::start_with(env, options, Some(cluster), entries).await
    }

    /// As [`Instance::start`], with another source of entries. `log` is called with the view, the
    /// index to begin at, and the log node to read from first, if only that one has the entries.
    pub async fn start_with<S>(
        env: &Env,
        mut options: ViewOptions,
        cluster: Option<ClusterContext>,
        log: impl FnMut(Follower, LogIndex, Option<Name>) -> S + Send + 'static,
    ) -> Result<Arc<Instance>, ViewError>
    where
        S: Stream<Item = Result<Entries, CallError>> + Send + Unpin + 'static,
    {
        if options.serves.is_empty() {
            return Err(ViewError::NoRanges);
        }
        options.serves.sort_unstable();
        let status = Arc::new(SharedStatus::new(options.serves.clone(), Applied::default()));
        let (service, scan_every) = (CurrentService::default(), options.scan_every);
        let history_bytes = options.history_bytes;
        let lifecycle = Lifecycle {
            env: env.clone(),
            options,
            cluster,
            status: status.clone(),
            service: service.clone(),
            crashes: Arc::default(),
        };
        // A view that has data answers as soon as this returns.
        let data = match caught(lifecycle.open()).await {
            // The node was started with a wrong directory, or twice. Waiting would not help.
            Err(error @ ViewError::Open(OpenError::OtherView { .. } | OpenError::InUse { .. })) => {
                return Err(error);
            }
            data => data,
        };
        if let Err(why) = lifecycle.crashes.open(&lifecycle.options.directory) {
            tracing::warn!(
                "this view cannot note what it applies, so an entry that ends its process is not \
                 found: {why}"
            );
        }
        let comparing = lifecycle.cluster.clone().map(|cluster| {
            env.tasks()
                .serve("view.compare", compare_regularly(env.clone(), cluster, status.clone()))
        });
        let following =
            env.tasks().own::<ViewError>("view.follow", lifecycle.run_contained(data, log));
        let scanning = scan_every.map(|every| {
            let scanning = scan_regularly(env.clone(), every, status.clone(), service.clone());
            env.tasks().serve("view.scan", scanning)
        });
        let pruning = env
            .tasks()
            .serve("view.prune", prune_regularly(env.clone(), service.clone(), history_bytes));
        let merging =
            env.tasks().serve("view.merge", merge_regularly(env.clone(), service.clone()));
        let erasing =
            env.tasks().serve("view.erase", finish_erasures(env.clone(), service.clone()));
        let freeing = env.tasks().serve("view.free", free_when_short(env.clone(), service.clone()));
        let following = Mutex::new(Some(following));
        Ok(Arc::new(Instance {
            env: env.clone(),
            status,
            service,
            following,
            _scanning: scanning,
            _comparing: comparing,
            _pruning: pruning,
            _merging: merging,
            _erasing: erasing,
            _freeing: freeing,
        }))
    }

    /// Returns the state of the view, as it is reported to other nodes.
    pub fn status(&self) -> ViewStatusReply {
        self.status.reply()
    }

    /// Returns the state of the view, to wait for changes.
    pub fn shared_status(&self) -> &Arc<SharedStatus> {
        &self.status
    }

    /// The number of records copied so far, plus those read to compute checksums; none if the view
    /// does neither.
    pub fn copied(&self) -> Option<u64> {
        self.status.copied()
    }

    /// The service that answers its calls; none while it has no data.
    pub fn service(&self) -> Option<ViewService> {
        self.service.get()
    }

    /// Reports the view as draining, so that clients ask other replicas. It still answers.
    pub fn drain(&self) {
        self.status.set_state(ViewState::Draining);
    }

    /// Stops following the log, waits at most `within` for calls to end, and syncs everything to
    /// disk.
    pub async fn stop(&self, within: Duration) -> Result<(), StorageError> {
        self.drain();
        let calls_end = async {
            while self.status.calls() > 0 {
                self.env.sleep(DRAIN_PAUSE).await;
            }
        };
        // Calls that are still in progress then fail, and are retried on another replica.
        let _ = self.env.timeout(within, calls_end).await;
        drop(self.following.lock().expect("nothing panics while it holds this").take());
        let Some(service) = self.service() else { return Ok(()) };
        service.close();
        self.env.blocking(move || service.store.persist()).await.map(drop)
    }
}
