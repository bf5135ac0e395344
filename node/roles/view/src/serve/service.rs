//! The service that answers the calls of a view, from when the view has data until that is closed.

use super::crowding::Crowding;
use super::databases::{Memo, Memos};
use super::image::Leases;
use super::inline::Inline;
use super::queries::Cursors;
use crate::ViewOptions;
use crate::bootstrap::shared_scan::SharedScan;
use crate::error::ViewError;
use crate::lookup::{LookupError, SharedState};
use crate::query::{Counts, Estimates, LiveLists};
use crate::refusal::Refusal;
use crate::status::SharedStatus;
use beam_engine::Pool;
use beam_quarantine::{Guard, Thread};
use beam_store::{HeldRanges, Store};
use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::env::Watched;
use beam_wire::{CallError, DatabaseId, Range, Space, TermId, Version};
use std::sync::{Arc, RwLock};
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// The maximum number of slices read at the same time, each on a thread of its own. More would not
/// be faster on any disk or machine that we know. Calls take turns slice by slice, so a scan does
/// not delay look-ups of single keys.
const SLICES_MAX: usize = 16;

/// Answers the calls of a view, for one of its databases. Cheap to clone.
#[derive(Clone)]
pub struct ViewService {
    parts: Arc<Parts>,
    /// The view's disk.
    pub store: Store,
    /// The queries that wait for their readers.
    pub cursors: Cursors,
}

impl std::ops::Deref for ViewService {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.parts
    }
}

/// What the clones of a service share.
pub struct Parts {
    /// The node's clock and threads.
    pub env: Env,
    /// The state in memory that the applier shares.
    pub shared: Arc<SharedState>,
    /// The state of the view.
    pub status: Arc<SharedStatus>,
    /// What it holds.
    pub held: Arc<HeldRanges>,
    /// The scan that other views copy from.
    pub scan: SharedScan,
    /// The files that other views copy.
    pub leases: Leases,
    /// The memory of all queries.
    pub pool: Pool,
    /// What queries are planned by.
    pub statistics: Estimates,
    /// What queries have counted.
    pub counts: Counts,
    /// The adjacency lists that they share.
    pub lists: LiveLists,
    /// Allows one scan of all data at a time.
    pub scanning: Arc<Semaphore>,
    /// The queries that its node refuses and runs.
    pub guard: Guard,
    memos: Memos,
    slices: Arc<Semaphore>,
    crowding: Arc<Crowding>,
    inline: Inline,
    calls_max: u32,
    closed: Watched<bool>,
}

impl ViewService {
    /// The service of an open store.
    pub fn new(
        env: Env,
        store: Store,
        shared: Arc<SharedState>,
        status: Arc<SharedStatus>,
        held: Arc<HeldRanges>,
        options: &ViewOptions,
    ) -> ViewService {
        let crowding = Arc::new(Crowding::new(env.cores()));
        let scan = SharedScan::new(
            env.clone(),
            store.clone(),
            status.clone(),
            options.copy_bytes_per_second,
        );
        let parts = Parts {
            env,
            shared,
            status,
            held,
            scan,
            leases: Leases::default(),
            pool: options.pool.clone(),
            statistics: Estimates::default(),
            counts: Counts::default(),
            lists: LiveLists::default(),
            memos: Memos::default(),
            scanning: Arc::new(Semaphore::new(1)),
            guard: options.guard.clone(),
            crowding,
            slices: Arc::new(Semaphore::new(SLICES_MAX)),
            inline: Inline::new(options.reads_inline),
            calls_max: options.calls_max,
            closed: Watched::default(),
        };
        ViewService { parts: Arc::new(parts), store, cursors: Cursors::default() }
    }

    /// The service for a database.
    pub fn of(self, database: DatabaseId) -> ViewService {
        ViewService { store: self.store.of(database), ..self }
    }

    /// What the queries of its database share.
    pub fn memo(&self) -> Arc<Memo> {
        self.memos.of(self.store.database())
    }

    /// Ends all calls, so that the store can be closed soon.
    pub fn close(&self) {
        self.closed.update(|closed| *closed = true);
        self.cursors.close();
    }

    /// Answers a call. It fails as soon as the service is closed.
    pub async fn while_open<T, E: From<Refusal>>(
        &self,
        answering: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        tokio::select! {
            biased;
            () = self.closed.wait_for(|closed| closed.then_some(())) => {
                Err(match self.status.damage() {
                    Some(why) => Refusal::of_stopped_view(why).into(),
                    None => Refusal::Closed.into(),
                })
            }
            outcome = answering => outcome,
        }
    }

    /// As [`ViewService::while_open`], for a call that counts towards the limit. Refused if the
    /// limit is reached.
    pub async fn counted(
        &self,
        answering: impl Future<Output = Result<(), CallError>>,
    ) -> Result<(), CallError> {
        let counted = self.status.enter(self.calls_max)?;
        let outcome = self.while_open(answering).await;
        counted.answered();
        outcome
    }

    /// Runs `read` on a thread that may block.
    pub async fn read<T: Send + 'static>(&self, read: impl FnOnce() -> T + Send + 'static) -> T {
        let permit = self.slices.clone().acquire_owned().await.expect("it is never closed");
        // The thread holds the permit, because it runs on if the call is dropped.
        self.env
            .blocking(move || {
                let _permit = permit;
                read()
            })
            .await
    }

    /// As [`ViewService::read`]. The first slice of a small request is [expected to be
    /// brief](super::inline). `read` learns where it runs.
    pub async fn read_slice<T: Send + 'static>(
        &self,
        is_brief: bool,
        read: impl FnOnce(Thread) -> T + Send + 'static,
    ) -> T {
        let thread =
            if is_brief && self.inline.is_on() { Thread::Network } else { Thread::Blocking };
        let env = self.env.clone();
        let timed = move || {
            let began = env.now();
            (read(thread), env.now() - began)
        };
        let (slice, took) =
            if thread == Thread::Network { timed() } else { Box::pin(self.read(timed)).await };
        if is_brief {
            self.inline.record(took);
        }
        slice
    }

    /// As [`ViewService::read`], for a slice of a [long query](super::crowding) of a tenant.
    pub async fn read_for<T: Send + 'static>(
        &self,
        tenant: &Name,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let turn = self.crowding.enter(&self.env, tenant).await;
        if !turn.is_crowded {
            return self.read(move || (read(), turn).0).await;
        }
        let permit = self.slices.clone().acquire_owned().await.expect("it is never closed");
        self.env.blocking_aside(move || (read(), permit, turn).0).await
    }

    /// Refused unless the view holds all of a range.
    pub fn check_held(&self, space: Space, range: &Range) -> Result<(), Refusal> {
        match self.held.covers(space, range) {
            true => Ok(()),
            false => Err(Refusal::RangeNotHeld {
                space,
                range: *range,
                held: self.held.ranges(space).to_vec(),
            }),
        }
    }

    /// Waits until a version is applied, at most until the deadline. Refused if the version does
    /// not have its database.
    pub async fn wait_for(&self, at: Version, deadline: Option<Instant>) -> Result<(), Refusal> {
        self.status.check_epoch(at)?;
        self.status.readable(&self.env, at.index, deadline).await?;
        self.status.check_epoch(at)?;
        if self.store.exists_at(at.index) { Ok(()) } else { Err(Refusal::NoDatabase { at }) }
    }

    /// The same, whether or not the version has its database, and also while no entries arrive.
    pub async fn wait_until_applied(
        &self,
        at: Version,
        deadline: Option<Instant>,
    ) -> Result<(), Refusal> {
        self.status.check_epoch(at)?;
        self.status.applied(&self.env, at.index, deadline).await?;
        // A recovery may have put other entries at this index while the call waited.
        self.status.check_epoch(at)
    }

    /// The same, until a version is judged.
    pub async fn wait_until_judged(
        &self,
        at: Version,
        deadline: Option<Instant>,
    ) -> Result<(), Refusal> {
        self.status.check_epoch(at)?;
        self.status.judged(&self.env, at.index, deadline).await?;
        self.status.check_epoch(at)
    }

    /// Converts an error for the client. If the disk failed, the view stops.
    pub fn refuse(&self, error: LookupError) -> CallError {
        match error {
            LookupError::Call(error) => error,
            LookupError::Storage(error) => {
                let error = Arc::new(ViewError::from(error));
                self.status.fail(error.clone());
                Refusal::Failed(error).into()
            }
        }
    }
}

/// The first id whose term a view does not hold.
pub fn not_held<'a>(held: &HeldRanges, ids: &'a [TermId]) -> Option<&'a TermId> {
    ids.iter().find(|id| !id.is_inline() && !held.contains(Space::Term, id.point()))
}

/// The current service of a view; none while it has no data, or is being rebuilt. Clones share it.
#[derive(Clone, Default)]
pub struct CurrentService(Arc<RwLock<Option<ViewService>>>);

impl CurrentService {
    /// Returns the current service, or none while there is nothing to answer from.
    pub fn get(&self) -> Option<ViewService> {
        self.0.read().expect("nothing panics while it holds this").clone()
    }

    /// Replaces the service, and closes the previous one.
    pub fn replace(&self, service: Option<ViewService>) {
        let before = std::mem::replace(
            &mut *self.0.write().expect("nothing panics while it holds this"),
            service,
        );
        if let Some(before) = before {
            before.close();
        }
    }
}
