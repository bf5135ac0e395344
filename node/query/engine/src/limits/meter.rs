//! The budget of work that cannot pause: parsing, compiling, and functions.
//!
//! Work is counted in *steps* of about a nanosecond, so that the clock is read rarely, and
//! simulations decide alike in every run.

use super::Limits;
use super::memory::{Held, Memory};
use crate::QueryError;
use beam_functions::{Budget, Stopped};
use beam_wire::env::Env;
use std::cell::{Cell, RefCell};
use std::sync::Arc;

/// The deadline and cancellation are looked at after so many steps.
const CHECK_STEPS: usize = 500_000;
/// Work that can pause between its parts does so after so many steps.
const PAUSE_STEPS: usize = 2_000_000;
/// What a thread that serves the network may do without a pause.
const NETWORK_STEPS: usize = 3 * PAUSE_STEPS;

/// Memory is taken from the query in portions, because that changes a counter which all queries
/// share.
const PORTION_BYTES: usize = 4096;
/// Eight cores may each have two tables, which count twice while they grow. Together they take a
/// quarter of the memory.
const SHORTCUT_ONE_IN: usize = 128;

/// Counts the memory and the time of some work against the limits of its query.
pub struct Meter<'a> {
    limits: &'a Limits,
    env: &'a Env,
    held: RefCell<Held>,
    /// The bytes that are in use, and those that `held` has.
    reserved: Cell<usize>,
    granted: Cell<usize>,
    /// Since the last pause.
    steps: Cell<usize>,
    next_check: Cell<usize>,
    needs_thread: Cell<bool>,
    /// Why it has last refused as a [`Budget`].
    refusal: RefCell<Option<QueryError>>,
}

impl<'a> Meter<'a> {
    /// `what` is the subject of "need more than".
    pub fn new(
        limits: &'a Limits,
        env: &'a Env,
        memory: &Arc<Memory>,
        what: &'static str,
    ) -> Meter<'a> {
        Meter {
            limits,
            env,
            held: RefCell::new(memory.hold(what)),
            reserved: Cell::new(0),
            granted: Cell::new(0),
            steps: Cell::new(0),
            next_check: Cell::new(CHECK_STEPS),
            needs_thread: Cell::new(false),
            refusal: RefCell::new(None),
        }
    }

    /// The limits that it keeps, with their clock.
    pub(crate) fn limits(&self) -> (&'a Limits, &'a Env) {
        (self.limits, self.env)
    }

    /// Does some work. If it is too long for a thread that serves the network, it is called again
    /// on another.
    pub async fn run<T>(
        &mut self,
        mut work: impl FnMut(&Meter<'a>) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        let reserved = self.reserved();
        let outcome = work(self);
        if outcome.is_ok() || !self.needs_thread.take() {
            return outcome;
        }
        drop(outcome);
        self.limits.resources.control.leave_network().await;
        self.set_reserved(reserved);
        work(self)
    }

    /// As [`Meter::run`], for a result whose memory the caller counts, if it keeps it.
    pub async fn transient<T>(
        &mut self,
        work: impl FnMut(&Meter<'a>) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        let reserved = self.reserved();
        let outcome = self.run(work).await;
        self.set_reserved(reserved);
        outcome
    }

    /// Moves to a thread that may block, if so many steps are too many for this one. For work that
    /// cannot be repeated.
    pub async fn prepare_for(&mut self, steps: usize) -> Result<(), QueryError> {
        self.run(|meter| meter.spend(steps)).await
    }

    /// Reserves memory that is about to be allocated.
    #[inline]
    pub fn take(&self, bytes: usize) -> Result<(), QueryError> {
        let reserved = self.reserved.get().saturating_add(bytes);
        if reserved > self.granted.get() {
            self.grant(reserved.saturating_add(PORTION_BYTES))?;
        }
        self.reserved.set(reserved);
        Ok(())
    }

    #[cold]
    fn grant(&self, bytes: usize) -> Result<(), QueryError> {
        let mut held = self.held.borrow_mut();
        match held.resize(bytes) {
            Ok(()) => self.granted.set(bytes),
            // What was refused is never allocated, and must not count against other queries.
            Err(error) => return held.resize(self.granted.get()).and(Err(error)),
        }
        Ok(())
    }

    /// Counts work that is about to be done.
    #[inline]
    pub fn spend(&self, steps: usize) -> Result<(), QueryError> {
        self.steps.set(self.steps.get().saturating_add(steps));
        if self.steps.get() < self.next_check.get() { Ok(()) } else { self.check() }
    }

    #[cold]
    fn check(&self) -> Result<(), QueryError> {
        let control = &self.limits.resources.control;
        if self.limits.deadline.is_some_and(|deadline| self.env.now() >= deadline) {
            return Err(QueryError::Deadline);
        }
        if control.is_stopped() {
            return Err(QueryError::Stopped);
        }
        if self.steps.get() > NETWORK_STEPS && control.is_on_network() {
            self.needs_thread.set(true);
            return Err(QueryError::Stopped);
        }
        self.next_check.set(self.steps.get().saturating_add(CHECK_STEPS));
        Ok(())
    }

    pub fn is_pause_due(&self) -> bool {
        self.steps.get() >= PAUSE_STEPS
    }

    /// Returns the steps so far, and counts anew. The caller pauses as often as they require.
    pub fn take_steps(&mut self) -> usize {
        self.next_check.set(CHECK_STEPS);
        self.steps.take()
    }

    #[inline]
    pub fn reserved(&self) -> usize {
        self.reserved.get()
    }

    /// Says that only so much is still in use.
    #[inline]
    pub fn set_reserved(&self, bytes: usize) {
        self.reserved.set(bytes);
    }

    /// Returns to the query what was granted beyond the reserved bytes.
    pub fn release(&self) -> Result<(), QueryError> {
        let kept = self.reserved().saturating_add(PORTION_BYTES);
        if self.granted.get() > kept { self.grant(kept) } else { Ok(()) }
    }

    /// What is reserved, for as long as the result of the work lives.
    pub fn into_held(self) -> Held {
        self.held.into_inner()
    }

    /// The error of the query, after this meter has refused as a [`Budget`].
    pub fn refusal(&self) -> QueryError {
        self.refusal.take().unwrap_or(QueryError::Stopped)
    }

    /// Turns the error of a function into that of the query. Returns none for an error of SPARQL,
    /// which leaves a variable unbound and lets the query go on.
    pub fn failure(&self, error: beam_functions::Error) -> Option<QueryError> {
        match error {
            beam_functions::Error::Type => None,
            beam_functions::Error::Stopped => Some(self.refusal()),
            beam_functions::Error::Refused(reason) => Some(QueryError::Invalid(reason)),
            beam_functions::Error::TooLarge(reason) => Some(QueryError::Limit(reason)),
        }
    }

    #[cold]
    fn refuse(&self, error: QueryError) -> Stopped {
        self.refusal.replace(Some(error));
        Stopped
    }
}

impl Budget for Meter<'_> {
    #[inline]
    fn reserve(&self, bytes: usize) -> Result<(), Stopped> {
        self.take(bytes).map_err(|error| self.refuse(error))
    }

    #[inline]
    fn work(&self, steps: usize) -> Result<(), Stopped> {
        self.spend(steps).map_err(|error| self.refuse(error))
    }

    fn shortcut_bytes(&self) -> usize {
        self.held.borrow().memory().max / SHORTCUT_ONE_IN
    }

    fn note_unusable(&self, value: beam_functions::Unusable) -> Result<(), Stopped> {
        self.limits.settings.skipped.check(&value).map_err(|error| self.refuse(error))?;
        if let Some(all) = &self.limits.resources.unusable {
            all.note(value);
        }
        Ok(())
    }
}
