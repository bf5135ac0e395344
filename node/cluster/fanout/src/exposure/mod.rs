//! Keeps a query or an update from reaching a third node after two were lost under it.
//!
//! A text that meets a bug ends every node that runs it, so hedges and retries would carry it to
//! all replicas. Therefore a view needs one of two [`slots`] before it gets the text, or a
//! fragment of it. The first call costs nothing more. Before the second slot is taken, the view
//! must show that it is alive, so that one which was dead before does not count. And the client
//! must grant the slot: it is the only one that knows all api nodes that have the request, and it
//! outlives this one.
//!
//! [`inquire`] answers what a client asks about its request. Look-ups of facts and terms carry no
//! text, and are not limited.

mod inquire;
mod slots;

use beam_quarantine::{Guard, Work};
use beam_wire::env::{Control, Env, Sharded};
use beam_wire::failure::Panics;
use beam_wire::message::contain::{ClaimReply, ClientClaim, Involvement, QueryText, nodes_lost};
use beam_wire::quic::{Directory, Incoming, PeerInfo, Peers, TraceContext};
use beam_wire::{CallError, Code, Name};
use slots::{SlotId, Slots};
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The pause before a slot is claimed again that the client has not granted.
const CLAIM_AGAIN: Duration = Duration::from_millis(250);

/// How long a failing request waits for its client to take note of a lost view.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// How many announced retries a shard remembers. The request follows its announcement within a
/// round trip.
const RETRIES_MAX: usize = 64;

/// A faster query is hardly ever computing on two nodes at the moment when both are killed.
const SLOW: Duration = Duration::from_millis(50);

/// The queries and updates of an api node.
pub struct Requests {
    env: Env,
    peers: Peers,
    directory: Directory,
    guard: Guard,
    /// By trace id.
    shards: Sharded<Shard>,
}

#[derive(Default)]
struct Shard {
    /// The requests under way, by trace id. Of several requests with one trace id, the last is
    /// known.
    under_way: foldhash::HashMap<u128, Weak<Exposure>>,
    /// The trace ids of announced retries.
    retries: VecDeque<u128>,
}

/// Who has sent a request, and until when it may run.
#[derive(Clone)]
pub struct Origin {
    client: Arc<PeerInfo>,
    trace: TraceContext,
    pub deadline: Instant,
    control: Control,
}

/// One request, and the views that it has reached.
pub struct Exposure {
    requests: Arc<Requests>,
    origin: Origin,
    /// The text of the request.
    pub query: QueryText,
    /// The panics of the views that have run it.
    pub panics: Panics,
    began: Instant,
    is_retry: bool,
    is_evaluating: AtomicBool,
    slots: Mutex<Slots>,
    changed: Notify,
}

/// The slot of one call. Dropping it ends the call.
pub struct Pass<'a> {
    exposure: &'a Exposure,
    slot: SlotId,
    view: Name,
}

impl Requests {
    pub fn new(env: &Env, peers: Peers, directory: Directory, guard: Guard) -> Arc<Requests> {
        Arc::new(Requests { env: env.clone(), peers, directory, guard, shards: Sharded::default() })
    }

    fn shard(&self, trace: u128) -> MutexGuard<'_, Shard> {
        self.shards.of(trace as u64)
    }
}

impl Origin {
    pub fn of(call: &Incoming, deadline: Instant, control: Control) -> Origin {
        Origin { client: call.peer.clone(), trace: call.trace, deadline, control }
    }

    /// Stops the work of the call on this node.
    pub fn control(&self) -> &Control {
        &self.control
    }
}

impl Requests {
    /// Begins a request with this text, unless that is quarantined.
    pub async fn expose(
        self: &Arc<Self>,
        origin: Origin,
        query: QueryText,
    ) -> Result<Arc<Exposure>, CallError> {
        self.guard.quarantine.check(query.fingerprint).await?;
        let (requests, trace) = (self.clone(), origin.trace.trace);
        let is_retry = {
            let retries = &mut self.shard(trace).retries;
            retries
                .iter()
                .position(|retry| *retry == trace)
                .and_then(|position| retries.remove(position))
                .is_some()
        };
        let exposure = Arc::new(Exposure {
            requests,
            origin,
            query,
            panics: Panics::default(),
            began: self.env.now(),
            is_retry,
            is_evaluating: AtomicBool::new(false),
            slots: Mutex::new(Slots::new(is_retry)),
            changed: Notify::new(),
        });
        self.shard(trace).under_way.insert(trace, Arc::downgrade(&exposure));
        Ok(exposure)
    }

    /// The work of this node on a request, if it parses and evaluates the text itself.
    pub fn work(&self, exposure: &Exposure) -> Work {
        self.guard.running.begin(
            exposure.origin.trace.trace,
            exposure.query.clone(),
            None,
            exposure.control().clone(),
        )
    }

    /// A request has been evaluated to its end, which speaks for its text.
    pub fn completed(&self, exposure: &Exposure) {
        let remember = exposure.is_retry || self.env.now() - exposure.began >= SLOW;
        self.guard.quarantine.completed(&self.env, exposure.query.fingerprint, remember);
    }
}

impl Exposure {
    /// Stops its evaluation on this node.
    pub fn control(&self) -> &Control {
        &self.origin.control
    }

    /// Waits for a slot for a call to a view. `shares` tells whether the call may share one now.
    ///
    /// # Errors
    /// If the view is unreachable; a permanent one if too many nodes were lost under the request.
    pub async fn enter(
        &self,
        view: &Name,
        shares: impl Fn() -> bool,
    ) -> Result<Pass<'_>, CallError> {
        let slot = self.slots().enter(view, shares());
        match slot {
            Some(slot) => Ok(self.pass(slot, view)),
            None => Box::pin(self.enter_checked(view, shares)).await,
        }
    }

    async fn enter_checked(
        &self,
        view: &Name,
        shares: impl Fn() -> bool,
    ) -> Result<Pass<'_>, CallError> {
        let mut is_alive = false;
        loop {
            let mut changed = pin!(self.changed.notified());
            changed.as_mut().enable();
            self.check_losses()?;
            let slot = self.slots().enter(view, shares());
            if let Some(slot) = slot {
                return Ok(self.pass(slot, view));
            }
            if !is_alive && self.slots().has_room() {
                if self.requests.ask(view, self.origin.trace.trace, self.origin.deadline).await
                    == Involvement::Silent
                {
                    return Err(CallError::elsewhere(
                        Code::Unavailable,
                        format!("{view} does not respond"),
                    ));
                }
                is_alive = true;
                continue;
            }
            let reserved = if is_alive { self.slots().reserve(view) } else { None };
            is_alive = false;
            let Some((slot, needs_grant)) = reserved else {
                let _ = self.requests.env.timeout(CLAIM_AGAIN, changed).await;
                continue;
            };
            let pass = self.pass(slot, view);
            let running = self.slots().running();
            if !needs_grant || self.claim(running).await? {
                self.slots().grant(slot);
                return Ok(pass);
            }
            drop(pass);
            // If the other slot has become free meanwhile, this call needs no grant.
            if !self.slots().is_empty() {
                let _ = self.requests.env.timeout(CLAIM_AGAIN, self.changed.notified()).await;
            }
        }
    }

    /// The slot of a view that has answered a call, and goes on running the request.
    pub fn resume(&self, view: &Name) -> Pass<'_> {
        let slot = self.slots().take(view, true);
        self.pass(slot, view)
    }

    fn pass(&self, slot: SlotId, view: &Name) -> Pass<'_> {
        Pass { exposure: self, slot, view: view.clone() }
    }

    /// Asks the client whether these views may run the request, and tells it of those that were
    /// lost.
    async fn claim(&self, running: Vec<Name>) -> Result<bool, CallError> {
        let Origin { client, trace: TraceContext { trace, span }, deadline, .. } = &self.origin;
        let claim =
            ClientClaim { trace: *trace, span: *span, running, lost: self.slots().lost().to_vec() };
        // Without its client, the request is about to be dropped.
        let Some(client) = self.requests.peers.connection_of(client) else { return Ok(false) };
        match client.ask(&claim, *deadline).await {
            Ok(ClaimReply::Granted) => Ok(true),
            Ok(ClaimReply::Wait) => Ok(false),
            Ok(ClaimReply::Stop(lost)) => {
                self.slots().stop(lost.clone());
                self.changed.notify_waiters();
                Err(nodes_lost(&lost))
            }
            // A tool that serves no calls does not count.
            Err(error) => Ok(error.code == Code::UnknownKind),
        }
    }

    /// Whether a further view could get the request now.
    pub fn has_room(&self) -> bool {
        self.slots().has_room()
    }

    /// Fails if so many nodes were lost under the request that it must end.
    pub fn check_losses(&self) -> Result<(), CallError> {
        let slots = self.slots();
        if slots.is_exhausted() { Err(nodes_lost(slots.lost())) } else { Ok(()) }
    }

    /// Views have answered a fragment for all its subjects.
    pub fn answered(&self) {
        self.slots().answered();
    }

    /// Notes whether the request is being evaluated, or waits for the log or for its turn.
    pub fn set_evaluating(&self, is_evaluating: bool) {
        self.is_evaluating.store(is_evaluating, Ordering::Relaxed);
    }

    /// The error for the client. Before the client retries elsewhere, it learns of a view that was
    /// lost.
    pub async fn failed(&self, error: CallError) -> CallError {
        if !error.is_retryable() || self.slots().lost().is_empty() {
            return error;
        }
        let reported =
            self.requests.env.timeout(REPORT_TIMEOUT, Box::pin(self.claim(Vec::new()))).await;
        reported.ok().and_then(Result::err).unwrap_or(error)
    }

    fn slots(&self) -> MutexGuard<'_, Slots> {
        self.slots.lock().expect("no holder panics")
    }
}

impl Drop for Exposure {
    fn drop(&mut self) {
        let trace = self.origin.trace.trace;
        let under_way = &mut self.requests.shard(trace).under_way;
        if under_way.get(&trace).is_some_and(|known| known.strong_count() == 0) {
            under_way.remove(&trace);
        }
    }
}

impl Pass<'_> {
    /// The call has failed. Its view counts as lost if it has not returned the error itself.
    pub fn failed(self, error: &CallError) {
        if error.code == Code::Disconnected {
            self.exposure.slots().lose(self.slot, &self.view);
        }
    }
}

impl Drop for Pass<'_> {
    fn drop(&mut self) {
        self.exposure.slots().leave(self.slot);
        self.exposure.changed.notify_waiters();
    }
}
