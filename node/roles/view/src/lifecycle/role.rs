//! The views that a node holds: one, or a few while the data is repartitioned.
//!
//! Each is an [`Instance`] with a directory and a position in the log of its own. A call goes to
//! the one that can answer it best. Operators add and drop views; [`Holdings`] keeps the list on
//! disk, so that a restart brings the same views back. A spare holds no view until it takes over.

use super::holdings::Holdings;
use super::instance::Instance;
use super::options::{ClusterContext, ViewOptions};
use crate::error::ViewError;
use crate::serve;
use crate::status::{WATCH_EVERY, WATCH_PAUSE};
use crate::vitals::ViewVitals;
use beam_store::{OpenError, StorageError, Store};
use beam_wire::env::Env;
use beam_wire::env::Watched;
use beam_wire::message::space::{Room, ViewSpace};
use beam_wire::message::view::{
    self, Served, ViewDrop, ViewHold, ViewInstances, ViewInstancesReply, ViewProblem,
    ViewProblemsReply, ViewSave, ViewState,
};
use beam_wire::quic::dispatch::Reply;
use beam_wire::quic::{Handle, Incoming};
use beam_wire::{CallError, Code, DatabaseId};
use futures::FutureExt;
use futures::future::{BoxFuture, join_all, select_all};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// How long a draining view still accepts calls. Clients are notified at once that it drains, but
/// the message may be lost.
const DRAIN_GRACE: Duration = Duration::from_secs(2);
/// How long it then waits for calls in progress. Clients retry the remaining ones on another
/// replica.
const DRAIN_MAX: Duration = Duration::from_secs(60);
/// How often it checks whether they have ended.
const DRAIN_PAUSE: Duration = Duration::from_millis(50);
/// How long to wait for the engine to close before its files are removed.
const CLOSING_MAX: Duration = Duration::from_secs(10);

/// How long a view may take to write a verdict checkpoint on request. It looks for requests once a
/// second.
const CHECKPOINT_WITHIN: Duration = Duration::from_secs(5);

/// The view role of a node. It stops when it is dropped.
pub struct ViewRole {
    pub(crate) env: Env,
    /// The options from the topology, with the view directory of the node.
    options: ViewOptions,
    cluster: ClusterContext,
    /// Locked during a change, so that there is only one at a time.
    holdings: tokio::sync::Mutex<Holdings>,
    /// The views that run, by number.
    instances: Watched<Instances>,
    /// The ranges that takeovers have assigned to this node in place of those of its topology.
    assigned: Watched<Option<Vec<Served>>>,
    /// Why the list of views cannot be read. The node then has none.
    unreadable: Option<String>,
    measuring: Arc<tokio::sync::Mutex<()>>,
}

type Instances = BTreeMap<u64, Arc<Instance>>;

impl ViewRole {
    /// Opens all views that the node holds. Each follows the log from its last applied entry.
    ///
    /// The future is boxed, so that the role's tasks are compiled in this crate, and not in the
    /// caller's.
    pub fn start(
        env: &Env,
        options: ViewOptions,
        cluster: ClusterContext,
    ) -> BoxFuture<'_, Result<Arc<ViewRole>, ViewError>> {
        Box::pin(ViewRole::open(env, options, cluster))
    }

    async fn open(
        env: &Env,
        options: ViewOptions,
        cluster: ClusterContext,
    ) -> Result<Arc<ViewRole>, ViewError> {
        let is_spare = cluster
            .directory
            .topology()
            .is_some_and(|topology| topology.get().is_spare(&cluster.node));
        if options.serves.is_empty() && !is_spare {
            return Err(ViewError::NoRanges);
        }
        let planned = Holdings::of_topology(options.serves.clone());
        let (holdings, was_changed, unreadable) = match read_holdings(&options) {
            Ok((holdings, was_changed)) => (holdings, was_changed, None),
            Err(error) => {
                (planned, false, Some(format!("{error}. Restart the node when that is fixed")))
            }
        };
        let role = Arc::new(ViewRole {
            env: env.clone(),
            options,
            cluster,
            holdings: tokio::sync::Mutex::new(holdings.clone()),
            instances: Watched::default(),
            assigned: Watched::default(),
            unreadable,
            measuring: Arc::default(),
        });
        if let Some(why) = &role.unreadable {
            tracing::error!("this node runs without its views: {why}");
            return Ok(role);
        }
        // A node whose views were never changed keeps following its topology.
        if was_changed {
            match role.remove_dropped().await {
                Ok(()) => {}
                Err(error @ ViewError::Open(OpenError::InUse { .. })) => return Err(error),
                Err(error) => {
                    tracing::warn!("the data of dropped views stays until the next start: {error}")
                }
            }
        }
        for holding in holdings.views.into_iter().filter(|view| !view.dropped) {
            role.start_view(holding.number, holding.serves).await?;
        }
        if role.serves() != role.planned() && !is_spare && !role.is_free() {
            tracing::warn!(
                "this node holds other ranges than its topology says, because an operator changed \
                 them: `beam views list` shows both"
            );
        }
        Ok(role)
    }

    /// Removes the views whose drop was interrupted, and saves the list.
    async fn remove_dropped(&self) -> Result<(), ViewError> {
        let mut holdings = self.holdings.lock().await;
        for view in holdings.views.iter().filter(|view| view.dropped) {
            self.remove_data(view.number).await?;
        }
        holdings.views.retain(|view| !view.dropped);
        Ok(holdings.save(&self.options.directory)?)
    }

    /// Answers a call of a kind that belongs to views.
    pub fn serve(self: &Arc<Self>, call: Incoming) -> BoxFuture<'static, Result<(), CallError>> {
        let role = self.clone();
        async move { serve::serve(&role, call).await }.boxed()
    }

    /// The views that the node has now.
    pub(crate) fn views(&self) -> Vec<Arc<Instance>> {
        self.instances().into_values().collect()
    }

    pub(crate) async fn serve_save(self: &Arc<Self>, _: &mut Handle<ViewSave>) -> Reply<ViewSave> {
        let statuses: Vec<_> =
            self.instances().values().map(|view| view.shared_status().clone()).collect();
        join_all(
            statuses.iter().map(|status| status.ask_for_checkpoint(&self.env, CHECKPOINT_WITHIN)),
        )
        .await;
        Ok(())
    }

    pub(crate) async fn serve_hold(
        self: &Arc<Self>,
        call: &mut Handle<ViewHold>,
    ) -> Reply<ViewHold> {
        let (holder, serves, (send, started)) =
            (self.clone(), call.request.serves.clone(), oneshot::channel());
        // In a task of its own: the client may disconnect, and a change that has begun must still
        // be finished.
        let holding = async move {
            let _ = send.send(holder.hold(serves).await);
        };
        self.env.tasks().serve("view.hold", holding).detach();

        let panicked = |_| {
            CallError::later(
                Code::Internal,
                1000,
                "starting the view failed: see the log of this node",
            )
        };
        started.await.map_err(panicked)??;
        Ok(self.reply(true).await)
    }

    pub(crate) async fn serve_drop(
        self: &Arc<Self>,
        call: &mut Handle<ViewDrop>,
    ) -> Reply<ViewDrop> {
        self.drop(call.request.serves.clone()).await?;
        Ok(self.reply(true).await)
    }

    /// All ranges that it holds, except for those of draining views.
    pub fn serves(&self) -> Vec<Served> {
        let statuses = self.instances().into_values().map(|instance| instance.status());
        sorted(statuses.filter(|s| s.state != ViewState::Draining).flat_map(|s| s.serves).collect())
    }

    /// Whether it holds no view, and could start one: it is a spare that has not taken over.
    pub fn is_free(&self) -> bool {
        self.unreadable.is_none() && self.instances.read(Instances::is_empty)
    }

    /// Sets the ranges that it should hold after takeovers; none if those of its topology count.
    pub fn assign(&self, serves: Option<Vec<Served>>) {
        self.assigned.update(|assigned| *assigned = serves);
    }

    /// The ranges that it should hold now.
    fn planned(&self) -> Vec<Served> {
        if let Some(assigned) = self.assigned.read(Option::clone) {
            return sorted(assigned);
        }
        let topology = self.cluster.directory.topology().map(|topology| topology.get());
        let node = topology.as_ref().and_then(|topology| topology.node(&self.cluster.node));
        sorted(node.map_or(&self.options.serves, |node| &node.serves).clone())
    }

    /// Stops all views, and syncs everything to disk.
    pub async fn stop(&self, within: Duration) -> Result<(), StorageError> {
        let instances = self.instances();
        let stopped = join_all(instances.values().map(|instance| instance.stop(within))).await;
        stopped.into_iter().collect()
    }

    /// Reports the state of all views; with `watch`, again whenever it changes.
    pub(crate) async fn report(
        self: &Arc<Self>,
        mut call: Handle<ViewInstances>,
    ) -> Result<(), CallError> {
        let watch = call.request.watch;
        loop {
            let version = self.instances.version();
            let instances = self.instances();
            let versions: Vec<u64> =
                instances.values().map(|instance| instance.shared_status().version()).collect();
            call.reply(&self.reply(!watch).await).await?;
            if !watch {
                return Ok(());
            }
            self.env.sleep(WATCH_PAUSE).await;
            let seen = instances.values().zip(versions);
            let changes = seen
                .map(|(instance, version)| instance.shared_status().changed_since(version).boxed());
            let changes = changes.chain([self.instances.changed_since(version).boxed()]);
            // Without a change, the next message is a heartbeat.
            let _ = self.env.timeout(WATCH_EVERY - WATCH_PAUSE, select_all(changes)).await;
        }
    }

    /// The state of all views. Watchers get no sizes, which change with every compaction.
    pub async fn reply(&self, sizes: bool) -> ViewInstancesReply {
        let mut instances = Vec::new();
        for (number, instance) in self.instances() {
            let service = if sizes { instance.service() } else { None };
            let disk_bytes = service.map(|service| service.store.disk_bytes());
            let (status, copied) = (instance.status(), instance.copied());
            instances.push(view::Instance { number, status, copied, disk_bytes });
        }
        let free_bytes = if sizes { self.options.free_bytes() } else { None };
        ViewInstancesReply { instances, topology: self.planned(), free_bytes }
    }

    /// The room on its disk, and what its views hold. One call at a time waits for the disk.
    pub async fn space(&self, database: Option<DatabaseId>) -> (Option<Room>, Vec<ViewSpace>) {
        let turn = self.measuring.clone().lock_owned().await;
        let services =
            Vec::from_iter(self.instances().values().filter_map(|instance| instance.service()));
        let measure = move || {
            let _turn = turn;
            let room = services
                .iter()
                .filter_map(|service| service.room())
                .max_by_key(|room| room.reserve_bytes);
            (room, services.iter().map(|service| service.space(database)).collect())
        };
        self.env.blocking(measure).await
    }

    /// What its views have observed of their disk.
    pub fn vitals(&self) -> ViewVitals {
        let of_views = self
            .instances()
            .into_values()
            .map(|instance| instance.shared_status().vitals().clone());
        of_views.fold(ViewVitals::default(), ViewVitals::with)
    }

    /// Why the node must be restarted, if that is all that its views need.
    pub async fn needs_restart(&self) -> Option<String> {
        let options = self.options.clone();
        if self.unreadable.is_some()
            && self.env.blocking(move || read_holdings(&options).is_ok()).await
        {
            return Some(
                "the list of its views could not be read at the start, and can be now".into(),
            );
        }
        self.vitals().halted.map(|why| format!("a view writes nothing more: {why}"))
    }

    /// What keeps its views from applying the log.
    pub fn problems(&self) -> ViewProblemsReply {
        let problem_of = |(number, instance): (u64, Arc<Instance>)| {
            Some((number, instance.shared_status().problem()?))
        };
        let unreadable = self.unreadable.clone().map(|why| (0, ViewProblem::DiskFailed { why }));
        ViewProblemsReply {
            problems: self
                .instances()
                .into_iter()
                .filter_map(problem_of)
                .chain(unreadable)
                .collect(),
        }
    }

    /// Starts a view of these ranges, unless there is one. The node keeps it over restarts.
    ///
    /// # Errors
    /// If the ranges are invalid, the node has too many views, or its disk fails.
    pub async fn hold(&self, serves: Vec<Served>) -> Result<(), CallError> {
        if let Some(why) = &self.unreadable {
            return Err(CallError::never(
                Code::Storage,
                format!("this node cannot change its views: {why}"),
            ));
        }
        let mut holdings = self.holdings.lock().await;
        let mut next = holdings.clone();
        let Some(number) = next.hold(serves.clone())? else { return Ok(()) };
        tracing::info!("starting view {number} of this node: it holds {}", listed(&serves));
        let directory = &self.options.directory;
        next.save(directory).map_err(|error| cannot_change(error.into()))?;
        if let Err(error) = self.start_view(number, serves).await {
            holdings.save(directory).map_err(|error| cannot_change(error.into()))?;
            return Err(cannot_change(error));
        }
        *holdings = next;
        Ok(())
    }

    /// Drains the view that holds exactly these ranges, and removes it later.
    async fn drop(self: &Arc<Self>, serves: Vec<Served>) -> Result<(), CallError> {
        // A view whose disk is full also serves, though it reports that it drains: dropping another
        // view makes space.
        let is_serving = |number| {
            self.instances()
                .get(&number)
                .is_some_and(|i| i.shared_status().state() == ViewState::Serving)
        };
        self.remove_view(|holdings| Ok(holdings.drop(serves, is_serving)?)).await
    }

    /// As a drop, but also of the last view: the node is then free. Other nodes must have these
    /// ranges.
    ///
    /// # Errors
    /// If its disk fails.
    pub async fn give_up(self: &Arc<Self>, serves: Vec<Served>) -> Result<(), CallError> {
        self.remove_view(|holdings| Ok(holdings.give_up(&serves))).await
    }

    async fn remove_view(
        self: &Arc<Self>,
        choose: impl FnOnce(&mut Holdings) -> Result<Option<u64>, CallError>,
    ) -> Result<(), CallError> {
        let mut holdings = self.holdings.lock().await;
        let mut next = holdings.clone();
        let Some(number) = choose(&mut next)? else { return Ok(()) };
        next.save(&self.options.directory).map_err(|error| cannot_change(error.into()))?;
        *holdings = next;
        let Some(instance) = self.instances().get(&number).cloned() else { return Ok(()) };
        tracing::info!("draining view {number} of this node, to remove it");
        instance.drain();
        self.env
            .tasks()
            .serve("view.drop", self.clone().drain_and_remove(number, instance))
            .detach();
        Ok(())
    }

    /// Waits until a draining view has no calls, then removes it with its data.
    async fn drain_and_remove(self: Arc<Self>, number: u64, instance: Arc<Instance>) {
        self.env.sleep(DRAIN_GRACE).await;
        let calls_end = async {
            while instance.status().calls > 0 {
                self.env.sleep(DRAIN_PAUSE).await;
            }
        };
        if self.env.timeout(DRAIN_MAX, calls_end).await.is_err() {
            tracing::warn!(
                "removing view {number} of this node with {} calls in progress",
                instance.status().calls
            );
        }
        // From here on calls go to the other views, or are refused and retried elsewhere.
        self.forget_instance(number);
        // Errors don't matter: its data is removed anyway.
        if let Err(error) = instance.stop(Duration::ZERO).await {
            tracing::warn!("view {number} of this node stopped with an error: {error}");
        }
        drop(instance);
        loop {
            match self.remove_listed(number).await {
                Ok(()) => return tracing::info!("view {number} of this node is removed"),
                // A call still reads from it, and will end soon.
                Err(ViewError::Open(OpenError::InUse { directory })) => {
                    tracing::warn!(
                        "view {number} of this node has stopped, but {} is still open",
                        directory.display()
                    );
                }
                Err(error) => {
                    return tracing::error!(
                        "the data of view {number} cannot be removed: {error}. The next start of \
                         this node tries again"
                    );
                }
            }
        }
    }

    /// Removes the data of a stopped view, then its entry in the list.
    async fn remove_listed(&self, number: u64) -> Result<(), ViewError> {
        self.remove_data(number).await?;
        let mut holdings = self.holdings.lock().await;
        holdings.forget(number);
        Ok(holdings.save(&self.options.directory)?)
    }

    async fn start_view(&self, number: u64, serves: Vec<Served>) -> Result<(), ViewError> {
        let directory = Holdings::directory_of(&self.options.directory, number);
        let options = ViewOptions { serves, directory, ..self.options.clone() };
        let instance = Instance::start(&self.env, options, self.cluster.clone()).await?;
        self.instances.update(|instances| instances.insert(number, instance));
        Ok(())
    }

    fn forget_instance(&self, number: u64) {
        // Dropped outside of the lock.
        drop(self.instances.update(|instances| instances.remove(&number)));
    }

    /// Removes a view's data, once its engine has closed.
    async fn remove_data(&self, number: u64) -> Result<(), ViewError> {
        let directory = Holdings::directory_of(&self.options.directory, number);
        let give_up = self.env.now() + CLOSING_MAX;
        loop {
            let path = directory.clone();
            let disks = self.options.store.disks.clone();
            match self.env.blocking(move || Store::remove(&path, number != 0, &*disks)).await {
                Err(OpenError::InUse { .. }) if self.env.now() < give_up => {
                    self.env.sleep(DRAIN_PAUSE).await
                }
                removed => return Ok(removed?),
            }
        }
    }

    fn instances(&self) -> Instances {
        self.instances.read(Instances::clone)
    }
}

/// Returns what the node holds, and whether that was ever changed.
fn read_holdings(options: &ViewOptions) -> Result<(Holdings, bool), OpenError> {
    Ok(match Holdings::load(&options.directory)? {
        Some(holdings) => (holdings, true),
        None if options.serves.is_empty() => (Holdings::of_spare(&options.directory)?, false),
        None => (Holdings::of_topology(options.serves.clone()), false),
    })
}

fn sorted(mut serves: Vec<Served>) -> Vec<Served> {
    serves.sort_unstable();
    serves.dedup();
    serves
}

fn listed(serves: &[Served]) -> String {
    serves.iter().map(|s| format!("{} {}", s.space, s.range)).collect::<Vec<_>>().join(", ")
}

fn cannot_change(error: ViewError) -> CallError {
    CallError::later(Code::Storage, 1000, format!("this node cannot change its views: {error}"))
}
