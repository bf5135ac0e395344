//! Admission control: how many calls an api node runs, queues and answers at once. Further calls
//! are refused before any work is done for them, with a hint when to retry. A client that waits
//! long has timed out before its call gets a slot, and the work for it is wasted.
//!
//! [`queue`] decides how many calls may wait for a slot, and [`tenants`] how many slots one tenant
//! gets.

mod limit;
mod queue;
mod tenants;
#[cfg(test)]
mod tests;

pub use limit::{DatabaseLimit, Limit};
pub(crate) use tenants::{FairPermit, FairSemaphore};

use crate::version::resolve::give_up_at;
use beam_wire::env::Env;
use beam_wire::{CallError, Code, Name};
use queue::{Queue, RETRY_AFTER_MIN};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use tenants::Tenants;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// The limits of admission control.
#[derive(Clone, Debug)]
pub struct AdmitOptions {
    /// The number of slots: queries and updates that are evaluated at once. Each may use as much
    /// memory as its own limits allow.
    pub running_max: usize,
    /// The total size of the answers being sent, in chunks of up to [`beam_engine::CHUNK_BYTES`].
    /// Beyond it, a query keeps its slot of `running_max` until its answer is sent. So a few slow
    /// readers do not block other queries, and many do not exhaust the memory.
    pub sending_max: usize,
    /// The length of the queue. Further calls are refused at once.
    pub waiting_max: usize,
    /// The longest wait in the queue. Calls that are expected to wait longer are refused at once.
    pub wait_max: Duration,
    /// The limit on transactions and updates that have no answer yet. Each holds the data that it
    /// writes, up to a megabyte.
    pub writes_max: usize,
    /// The limit on reads and updates whose version is not known yet; most of them wait for the
    /// log. They hold little more than their text, and no slot of `running_max`.
    pub versions_max: usize,
}

impl Default for AdmitOptions {
    fn default() -> Self {
        Self {
            running_max: 16,
            // 512 MiB, as much as one query may hold.
            sending_max: 4096,
            waiting_max: 256,
            // Interactive users still wait that long.
            wait_max: Duration::from_secs(2),
            // A round trip of 100 ms at 10,000 calls a second.
            writes_max: 1024,
            versions_max: 1024,
        }
    }
}

/// Admits calls to an api node.
pub struct Admission {
    env: Env,
    options: AdmitOptions,
    running: Semaphore,
    sending: Semaphore,
    ahead: Semaphore,
    tenants: Tenants,
    waiting: AtomicU32,
    writes: Limit,
    versions: Limit,
    /// The moving average of the run times of queries.
    run_time_us: AtomicU64,
    started: Instant,
    /// When a call was last admitted without waiting, in microseconds since `started`.
    free_at_us: AtomicU64,
    refused: AtomicU64,
}

/// The slot of a running query or update. Dropping it frees the slot.
pub struct Admitted<'a> {
    admission: &'a Admission,
    /// When the query began to run; none once it is evaluated and only its answer is being sent.
    since: Option<Instant>,
    permit: SemaphorePermit<'a>,
    _ahead: Option<AheadPermit<'a>>,
    _tenant_permit: Option<TenantPermit>,
}

/// Counts a query or update against the quota of slots of its tenant.
pub(crate) struct TenantPermit {
    _permit: OwnedSemaphorePermit,
}

/// Permission to query a version that the views have yet to apply. Such queries may take half of
/// the slots.
pub struct AheadPermit<'a> {
    _permit: SemaphorePermit<'a>,
}

/// Counts a call as waiting while this exists.
struct Waiting<'a>(&'a AtomicU32);

impl Admission {
    pub fn new(env: &Env, options: AdmitOptions) -> Admission {
        let hint = RETRY_AFTER_MIN.as_millis() as u32;
        Admission {
            env: env.clone(),
            running: Semaphore::new(options.running_max),
            sending: Semaphore::new(options.sending_max),
            ahead: Semaphore::new((options.running_max / 2).max(1)),
            tenants: Tenants::new(options.running_max),
            waiting: AtomicU32::new(0),
            writes: Limit::new(
                options.writes_max,
                "transactions already wait for the log on this node",
                hint,
            ),
            versions: Limit::new(
                options.versions_max,
                "calls already wait on this node for the version to read",
                hint,
            ),
            run_time_us: AtomicU64::new(0),
            started: env.now(),
            free_at_us: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            options,
        }
    }

    /// Refuses a query or update that would not get a slot in time, before any work is done for it.
    pub fn check(&self, deadline: Instant) -> Result<(), CallError> {
        match self.running.available_permits() {
            0 => self.may_wait(self.waiting(), self.wait_max(deadline)),
            _ => Ok(()),
        }
    }

    /// Permission for one more query of a version that the views have yet to apply; none if such
    /// queries hold half of the slots already.
    pub fn ahead(&self) -> Option<AheadPermit<'_>> {
        self.ahead.try_acquire().ok().map(|permit| AheadPermit { _permit: permit })
    }

    /// Waits until a tenant is below its quota of slots. The call waits outside the node's queue,
    /// so that it holds up no other tenant.
    pub(crate) async fn tenant_permit(
        &self,
        tenant: &Name,
        deadline: Instant,
    ) -> Result<TenantPermit, CallError> {
        let entered = self
            .env
            .timeout_at(give_up_at(self.env.now(), deadline), self.tenants.enter(tenant))
            .await;
        entered.map(|permit| TenantPermit { _permit: permit }).map_err(|_| {
            self.count_refusal();
            let running = self.tenants.slots_each();
            let message =
                format!("too many requests: {tenant} already runs {running} queries on this node");
            CallError::later(Code::Overloaded, RETRY_AFTER_MIN.as_millis() as u32, message)
        })
    }

    /// Waits for a slot for a query or update, or refuses it if that would take too long. A running
    /// query should wait for nothing but its look-ups: a query of a version that the views have yet
    /// to apply needs the permission `ahead`.
    pub async fn query<'a>(
        &'a self,
        ahead: Option<AheadPermit<'a>>,
        deadline: Instant,
    ) -> Result<Admitted<'a>, CallError> {
        let admitted = |permit| Admitted {
            admission: self,
            since: Some(self.env.now()),
            permit,
            _ahead: ahead,
            _tenant_permit: None,
        };
        if let Ok(permit) = self.running.try_acquire() {
            self.free_at_us.store(self.uptime().as_micros() as u64, Ordering::Relaxed);
            return Ok(admitted(permit));
        }
        let wait_max = self.wait_max(deadline);
        let waiting = self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiting(&self.waiting);
        self.may_wait(waiting, wait_max)?;
        match self.env.timeout(wait_max, self.running.acquire()).await {
            Ok(permit) => Ok(admitted(permit.expect("the semaphore is never closed"))),
            Err(_) => Err(self.refuse(RETRY_AFTER_MIN, "none of them ended in time")),
        }
    }

    fn wait_max(&self, deadline: Instant) -> Duration {
        self.options.wait_max.min(deadline.saturating_duration_since(self.env.now()))
    }

    fn may_wait(&self, waiting: u32, wait_max: Duration) -> Result<(), CallError> {
        let free_at = Duration::from_micros(self.free_at_us.load(Ordering::Relaxed));
        let queue = Queue {
            waiting: waiting as usize,
            run_time: Duration::from_micros(self.run_time_us.load(Ordering::Relaxed)),
            full_for: self.uptime().saturating_sub(free_at),
        };
        queue
            .admits(&self.options, wait_max)
            .map_err(|after| self.refuse(after, &format!("{waiting} more wait")))
    }

    fn uptime(&self) -> Duration {
        self.env.now() - self.started
    }

    /// Admits a transaction until the permit is dropped.
    pub fn write(&self) -> Result<SemaphorePermit<'_>, CallError> {
        self.writes.enter().inspect_err(|_| self.count_refusal())
    }

    /// Admits a call that must wait for its version, until the permit is dropped.
    pub fn version(&self) -> Result<SemaphorePermit<'_>, CallError> {
        self.versions.enter().inspect_err(|_| self.count_refusal())
    }

    /// Queries and updates that are being evaluated.
    pub fn running(&self) -> u32 {
        (self.options.running_max - self.running.available_permits()) as u32
    }

    /// Queries and updates that wait for a slot.
    pub fn waiting(&self) -> u32 {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Calls that were refused since the start.
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    fn count_refusal(&self) {
        self.refused.fetch_add(1, Ordering::Relaxed);
    }

    fn refuse(&self, after: Duration, why: &str) -> CallError {
        self.count_refusal();
        let running = self.options.running_max;
        let message = format!(
            "too many requests: {running} queries run on this node, and {why}. Retry later, or on \
             another api node"
        );
        CallError::later(Code::Overloaded, after.as_millis() as u32, message)
    }

    /// Adds the run time of a query to the average.
    fn record_run_time(&self, took: Duration) {
        // Two queries that end at once may count as one.
        let mean = self.run_time_us.load(Ordering::Relaxed);
        let took = took.as_micros() as u64;
        self.run_time_us
            .store(if mean == 0 { took } else { (mean * 15 + took) / 16 }, Ordering::Relaxed);
    }
}

impl Admitted<'_> {
    /// Keeps the tenant's permit for as long as the query holds its slot.
    pub(crate) fn with_tenant_permit(mut self, permit: Option<TenantPermit>) -> Self {
        self._tenant_permit = permit;
        self
    }

    /// Notes that the query has its first rows, and holds up to `chunks` chunks while they are
    /// sent. Frees the slot, unless the answers being sent have reached `sending_max`. The time
    /// that the reader takes does not count as run time.
    pub fn evaluated(&mut self, chunks: usize) {
        self.record_run_time();
        self._ahead = None;
        if let Ok(sending) =
            self.admission.sending.try_acquire_many(u32::try_from(chunks).unwrap_or(u32::MAX))
        {
            self.permit = sending;
            self._tenant_permit = None;
        }
    }

    fn record_run_time(&mut self) {
        if let Some(since) = self.since.take() {
            self.admission.record_run_time(self.admission.env.now() - since);
        }
    }
}

impl Drop for Admitted<'_> {
    fn drop(&mut self) {
        self.record_run_time();
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
