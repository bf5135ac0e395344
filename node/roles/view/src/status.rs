//! The state of a view: its follower writes it, and calls read it or wait for it to change.

use super::apply::Applied;
use super::error::ViewError;
use super::refusal::Refusal;
use crate::vitals::ViewVitals;
use beam_wire::env::Env;
use beam_wire::env::Watched;
use beam_wire::message::log::Place;
use beam_wire::message::view::{
    Rollback, Served, ViewLoadReply, ViewProblem, ViewRulesReply, ViewState, ViewStatusReply,
};
use beam_wire::{Epoch, LogIndex, Version};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Watchers get changes at most this often.
pub const WATCH_PAUSE: Duration = Duration::from_millis(10);
/// Watchers get a message at least this often, as a heartbeat.
pub const WATCH_EVERY: Duration = Duration::from_secs(1);
/// How long a call without a deadline waits for entries to be applied.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// A view that receives nothing for this long, while reads wait for an entry, refuses such reads.
/// An election takes less.
const STARVED_AFTER: Duration = Duration::from_secs(4);

/// The state of a view, shared by all of its tasks.
pub struct SharedStatus {
    serves: Vec<Served>,
    state: Watched<State>,
    /// The highest index that a call has waited for. It is no part of the state, whose changes wake
    /// all calls.
    awaited: AtomicU64,
    vitals: std::sync::Mutex<ViewVitals>,
}

struct State {
    applied: Applied,
    durable: LogIndex,
    committed: LogIndex,
    /// The last entry that has arrived.
    received: LogIndex,
    /// When a read began to wait for a later entry than that.
    unreceived_since: Option<Instant>,
    state: ViewState,
    /// Why applying has stopped.
    problem: Option<ViewProblem>,
    /// A backup waits for a verdict checkpoint of the newest version.
    is_checkpoint_wanted: bool,
    /// The newest epoch that the log has reported, and the last entry that the view had received
    /// before.
    log_epoch: Option<(Epoch, LogIndex)>,
    /// The place of data that the view keeps, and does not answer from.
    resting_place: Option<Place>,
    rollback: Rollback,
    calls: u32,
    answered: u64,
    cancelled: u64,
    refused: u64,
    copied: Option<u64>,
    /// The error for which the view must stop, reported by one of its tasks.
    failure: Option<Arc<ViewError>>,
    /// The damage for which the view has stopped answering.
    damage: Option<Arc<ViewError>>,
}

/// A call that is being answered. It counts as cancelled if this is dropped before
/// [`CallGuard::answered`].
pub struct CallGuard {
    status: Arc<SharedStatus>,
    answered: bool,
}

fn epoch_of(applied: &Applied) -> Option<Epoch> {
    applied.progress.rules.as_ref().map(|rules| rules.epoch)
}

impl SharedStatus {
    /// The status of a view that has just been opened.
    pub fn new(serves: Vec<Served>, applied: Applied) -> SharedStatus {
        let state = State {
            durable: applied.progress.applied,
            applied,
            committed: LogIndex(0),
            received: LogIndex(0),
            unreceived_since: None,
            state: ViewState::Booting,
            problem: None,
            is_checkpoint_wanted: false,
            log_epoch: None,
            resting_place: None,
            rollback: Rollback::No,
            calls: 0,
            answered: 0,
            cancelled: 0,
            refused: 0,
            copied: None,
            failure: None,
            damage: None,
        };
        SharedStatus {
            serves,
            state: Watched::new(state),
            awaited: AtomicU64::new(0),
            vitals: Default::default(),
        }
    }

    /// Sets what is applied.
    pub fn set_applied(&self, applied: Applied) {
        self.state.update(|state| {
            // Entries that were committed in an earlier epoch, and are not in the new one, are no
            // longer in the log.
            if epoch_of(&state.applied).is_some_and(|before| epoch_of(&applied) != Some(before)) {
                state.committed = applied.progress.applied;
            }
            state.applied = applied;
        });
    }

    /// Resets the state after the view's data was discarded, including the errors found in that
    /// data.
    pub fn reset(&self) {
        self.set_state(ViewState::Booting);
        self.set_resumed();
        self.state.update(|state| {
            (state.applied, state.durable, state.committed) = Default::default();
            (state.copied, state.failure, state.log_epoch) = (None, None, None);
            (state.received, state.unreceived_since) = Default::default();
        });
    }

    /// What the view has observed of its disk.
    pub fn vitals(&self) -> std::sync::MutexGuard<'_, ViewVitals> {
        self.vitals.lock().expect("no holder panics")
    }

    /// Sets the last entry that is synced to disk.
    pub fn set_durable(&self, durable: LogIndex) {
        self.state.update(|state| {
            // The log is truncated by what views report as durable.
            debug_assert!(
                durable <= state.applied.progress.applied,
                "entry {durable} is durable, but not applied"
            );
            state.durable = durable;
        });
    }

    /// Sets the last entry that is committed, as reported by a log node.
    pub fn set_committed(&self, committed: LogIndex) {
        if committed > self.state.read(|state| state.committed) {
            self.state.update(|state| state.committed = committed);
        }
    }

    /// Sets the last entry that has arrived.
    pub fn set_received(&self, received: LogIndex) {
        self.state.update_silently(|state| {
            if state.received != received {
                (state.received, state.unreceived_since) = (received, None);
            }
        });
    }

    /// Notes the epoch of the log from which the view receives the entries after `received`.
    pub fn set_log_epoch(&self, epoch: Epoch, received: LogIndex) {
        self.state.update_silently(|state| {
            if state.log_epoch.is_none_or(|(known, _)| known < epoch) {
                state.log_epoch = Some((epoch, received.max(state.applied.progress.applied)));
            }
        });
    }

    /// Refused unless the view has, or may get, the very entries of a version.
    ///
    /// A recovery keeps uncommitted entries, where the old epoch may have committed others. They
    /// come before the entry that begins the new epoch, so for a moment a view has them under the
    /// number of the old one.
    pub fn check_epoch(&self, at: Version) -> Result<(), Refusal> {
        match self.state.read(|state| (epoch_of(&state.applied), state.log_epoch)) {
            (Some(epoch), _) if epoch != at.epoch => Err(Refusal::OtherEpoch { at, epoch }),
            (_, Some((epoch, received))) if epoch > at.epoch && at.index > received => {
                Err(Refusal::OtherEpoch { at, epoch })
            }
            _ => Ok(()),
        }
    }

    /// Changes the state, unless the view is draining: that is final.
    pub fn set_state(&self, next: ViewState) {
        self.state.update(|state| {
            if state.state != ViewState::Draining {
                state.state = next;
            }
            state.damage = None;
        });
    }

    /// Sets why the view applies no entries; none when it applies them again. Meanwhile a view that
    /// serves reports that it drains, so that clients ask other replicas first.
    pub fn set_problem(&self, problem: Option<ViewProblem>) {
        if self.problem() != problem {
            self.state.update(|state| state.problem = problem);
        }
    }

    /// See [`SharedStatus::set_problem`].
    pub fn problem(&self) -> Option<ViewProblem> {
        self.state.read(|state| state.problem.clone())
    }

    /// Sets or removes [`ViewProblem::DiskFull`]. Removing it leaves any other problem as it is.
    pub fn set_disk_full(&self, full: bool) {
        if full || self.problem() == Some(ViewProblem::DiskFull) {
            self.set_problem(full.then_some(ViewProblem::DiskFull));
        }
    }

    /// Removes a problem with an entry or with the disk.
    pub fn set_resumed(&self) {
        use ViewProblem::{CannotApply, DiskFailed, DiskFull};
        if self.state.read(|state| {
            matches!(state.problem, Some(CannotApply { .. } | DiskFull | DiskFailed { .. }))
        }) {
            self.set_problem(None);
        }
    }

    /// Asks for a verdict checkpoint of the newest version, and waits for it. Returns after
    /// `within` if the view cannot write one.
    pub async fn ask_for_checkpoint(&self, env: &Env, within: Duration) {
        self.set_checkpoint_wanted(true);
        let written = self.state.wait_for(|state| (!state.is_checkpoint_wanted).then_some(()));
        if env.timeout(within, written).await.is_err() {
            tracing::info!(
                "this view cannot write a verdict checkpoint now: it keeps an older one"
            );
        }
    }

    /// See [`SharedStatus::ask_for_checkpoint`].
    pub fn is_checkpoint_wanted(&self) -> bool {
        self.state.read(|state| state.is_checkpoint_wanted)
    }

    /// See [`SharedStatus::ask_for_checkpoint`].
    pub fn set_checkpoint_wanted(&self, wanted: bool) {
        self.state.update(|state| state.is_checkpoint_wanted = wanted);
    }

    /// Sets the place of intact data that the view does not answer from, because the log does not
    /// continue it.
    pub fn set_resting_place(&self, place: Option<Place>) {
        self.state.update_silently(|state| state.resting_place = place);
    }

    /// See [`SharedStatus::set_resting_place`].
    pub fn resting_place(&self) -> Option<Place> {
        self.state.read(|state| state.resting_place)
    }

    /// Sets how far the view is with going back to an earlier version.
    pub fn set_rollback(&self, rollback: Rollback) {
        self.state.update_silently(|state| state.rollback = rollback);
    }

    /// See [`SharedStatus::set_rollback`].
    pub fn rollback(&self) -> Rollback {
        self.state.read(|state| state.rollback)
    }

    /// Sets the number of records copied, plus those read to compute checksums; none when the view
    /// does neither any more.
    pub fn set_copied(&self, copied: Option<u64>) {
        self.state.update(|state| state.copied = copied);
    }

    /// Adds to the number of [`SharedStatus::set_copied`].
    pub fn add_copied(&self, more: u64) {
        self.state.update(|state| state.copied = Some(state.copied.unwrap_or_default() + more));
    }

    /// See [`SharedStatus::set_copied`].
    pub fn copied(&self) -> Option<u64> {
        self.state.read(|state| state.copied)
    }

    /// Reports an error for which the view must stop. Only the first one is kept.
    pub fn fail(&self, why: impl Into<Arc<ViewError>>) {
        self.state.update(|state| {
            state.failure.get_or_insert(why.into());
        });
    }

    /// Removes the error that a task has reported, and returns it.
    pub fn take_failure(&self) -> Option<Arc<ViewError>> {
        self.state.update_silently(|state| state.failure.take())
    }

    /// Waits until a task has found such an error.
    pub async fn failed(&self) -> Arc<ViewError> {
        self.state.wait_for(|state| state.failure.clone()).await
    }

    /// Marks the view's data as damaged: the view answers nothing until it is rebuilt.
    pub fn set_damaged(&self, why: Arc<ViewError>) {
        self.set_state(ViewState::Damaged);
        self.set_resumed();
        self.state.update(|state| (state.failure, state.damage) = (None, Some(why)));
    }

    /// The damage for which the view stops, or has stopped answering.
    pub fn damage(&self) -> Option<Arc<ViewError>> {
        self.state.read(|state| state.damage.clone().or_else(|| state.failure.clone()))
    }

    /// The ranges that it holds.
    pub fn serves(&self) -> &[Served] {
        &self.serves
    }

    /// Counts a call until the guard is dropped. Refused if there are `calls_max` already.
    pub fn enter(self: &Arc<Self>, calls_max: u32) -> Result<CallGuard, Refusal> {
        self.state.update_silently(|state| {
            if state.calls >= calls_max {
                state.refused += 1;
                return Err(Refusal::Overloaded { calls_max });
            }
            state.calls += 1;
            Ok(CallGuard { status: self.clone(), answered: false })
        })
    }

    /// The view's calls: now, and since it started.
    pub fn load(&self) -> ViewLoadReply {
        self.state.read(|state| {
            let State { calls, answered, cancelled, refused, .. } = *state;
            ViewLoadReply { calls, answered, cancelled, refused }
        })
    }

    /// Calls being answered.
    pub fn calls(&self) -> u32 {
        self.state.read(|state| state.calls)
    }

    /// What the view is doing.
    pub fn state(&self) -> ViewState {
        self.state.read(|state| state.state)
    }

    /// The epoch of what is applied; none before the genesis.
    pub fn epoch(&self) -> Option<Epoch> {
        self.state.read(|state| epoch_of(&state.applied))
    }

    /// The status as it is reported to other nodes.
    pub fn reply(&self) -> ViewStatusReply {
        self.state.read(|state| {
            let progress = &state.applied.progress;
            let drains = state.problem.is_some() && state.state == ViewState::Serving;
            ViewStatusReply {
                epoch: progress.rules.as_ref().map(|rules| rules.epoch),
                serves: self.serves.clone(),
                state: if drains { ViewState::Draining } else { state.state },
                oldest: progress.oldest,
                applied: progress.applied,
                durable: state.durable,
                checkpoint: state.applied.checkpoint,
                committed: state.committed,
                facts: progress.facts,
                window: progress.rules.as_ref().map_or(0, |rules| rules.window),
                calls: state.calls,
            }
        })
    }

    /// The rules that the applied part of the log has set.
    pub fn rules(&self) -> ViewRulesReply {
        self.state.read(|state| {
            let progress = &state.applied.progress;
            ViewRulesReply {
                at: progress.applied,
                format: progress.rules.as_ref().map(|rules| rules.format),
            }
        })
    }

    /// The version of this state. Numbers of calls do not change it.
    pub fn version(&self) -> u64 {
        self.state.version()
    }

    /// Waits until the state has changed since a version.
    pub async fn changed_since(&self, version: u64) {
        self.state.changed_since(version).await
    }

    /// Waits until an index is applied, at most until the deadline.
    pub async fn applied(
        &self,
        env: &Env,
        index: LogIndex,
        deadline: Option<Instant>,
    ) -> Result<(), Refusal> {
        self.reached(env, index, deadline, |applied| applied.progress.applied).await
    }

    /// The same for a read, which other views could answer. It is refused early if no entries
    /// arrive here, so that it does not wait behind a broken link. A view that is busy with the
    /// entries that it has is worth waiting for.
    pub async fn readable(
        &self,
        env: &Env,
        index: LogIndex,
        deadline: Option<Instant>,
    ) -> Result<(), Refusal> {
        let deadline = deadline.unwrap_or_else(|| env.now() + WAIT_MAX);
        loop {
            let starved_at = self.starved_at(index, env.now());
            let look_again_at = starved_at.unwrap_or(env.now() + STARVED_AFTER).min(deadline);
            let outcome = self.applied(env, index, Some(look_again_at)).await;

            let now = env.now();
            if !matches!(outcome, Err(Refusal::Behind { .. })) || now >= deadline {
                return outcome;
            }
            if self.starved_at(index, now).is_some_and(|at| at <= now) {
                return Err(Refusal::Starved { index });
            }
        }
    }

    /// When a read of an index is given up, unless an entry arrives. None if the view has the
    /// index, or has entries to apply.
    fn starved_at(&self, index: LogIndex, now: Instant) -> Option<Instant> {
        let is_idle =
            |state: &State| (state.received..index).contains(&state.applied.progress.applied);
        if !self.state.read(is_idle) {
            return None;
        }
        let since = self.state.update_silently(|state| *state.unreceived_since.get_or_insert(now));
        Some(since + STARVED_AFTER)
    }

    /// Waits until an index is judged, at most until the deadline.
    pub async fn judged(
        &self,
        env: &Env,
        index: LogIndex,
        deadline: Option<Instant>,
    ) -> Result<(), Refusal> {
        self.reached(env, index, deadline, |applied| applied.judged).await
    }

    /// Whether a call has waited for this index, or for a later one.
    pub fn is_awaited(&self, index: LogIndex) -> bool {
        self.awaited.load(Ordering::Relaxed) >= index.0
    }

    async fn reached(
        &self,
        env: &Env,
        index: LogIndex,
        deadline: Option<Instant>,
        of: impl Fn(&Applied) -> LogIndex,
    ) -> Result<(), Refusal> {
        let reached = || self.state.read(|state| of(&state.applied));
        if reached() >= index {
            return Ok(());
        }
        // A call for an index beyond the log must not hurry the view for ever.
        let committed = self.state.read(|state| state.committed);
        self.awaited.fetch_max(index.min(committed.next()).0, Ordering::Relaxed);

        let deadline = deadline.unwrap_or_else(|| env.now() + WAIT_MAX);
        let waited = self.state.wait_for(|state| match &state.problem {
            _ if of(&state.applied) >= index => Some(Ok(())),
            Some(ViewProblem::CannotApply { index: entry, .. }) if *entry <= index => {
                Some(Err(Refusal::CannotApply { entry: *entry }))
            }
            _ => None,
        });
        env.timeout_at(deadline, waited)
            .await
            .unwrap_or_else(|_| Err(Refusal::Behind { index, reached: reached() }))
    }
}

impl CallGuard {
    /// The call was answered, by a reply or an error.
    pub fn answered(mut self) {
        self.answered = true;
    }
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        self.status.state.update_silently(|state| {
            state.calls -= 1;
            let counter = if self.answered { &mut state.answered } else { &mut state.cancelled };
            *counter += 1;
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_store::StorageError;
    use beam_wire::error::Retry;
    use beam_wire::{CallError, Code};
    use futures::FutureExt;

    /// An error in discarded data must not be reported for the data copied since.
    #[test]
    fn a_rebuilt_view_has_no_errors_of_its_old_data() {
        let status = SharedStatus::new(Vec::new(), Applied::default());
        status.fail(ViewError::from(StorageError::Damaged("a block".into())));
        status.add_copied(7);
        assert!(status.failed().now_or_never().is_some() && status.damage().is_some());
        status.reset();
        assert!(status.failed().now_or_never().is_none());
        assert!(status.damage().is_none() && status.copied().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_waits_for_a_busy_view_but_not_for_one_that_receives_nothing() {
        let env = &beam_engine::testing::env();
        let status = SharedStatus::new(Vec::new(), Applied::default());
        let waited = async || {
            let began = env.now();
            let refusal = status
                .readable(env, LogIndex(5), Some(began + Duration::from_secs(15)))
                .await
                .unwrap_err();
            ((env.now() - began).as_secs(), CallError::from(refusal).code)
        };
        assert_eq!(
            [waited().await, waited().await],
            [(4, Code::Unavailable), (0, Code::Unavailable)]
        );
        status.readable(env, LogIndex(0), None).await.expect("it has that version");

        status.set_received(LogIndex(2));
        assert_eq!(waited().await, (15, Code::Ahead));
    }

    #[test]
    fn calls_are_limited_and_each_is_counted_once() {
        let status = Arc::new(SharedStatus::new(Vec::new(), Applied::default()));
        let enter = || status.enter(2);
        let (one, other) = (enter().unwrap(), enter().unwrap());
        for _ in 0..3 {
            let refused = CallError::from(enter().err().expect("two calls are the limit"));
            assert_eq!(refused.code, Code::Overloaded);
            assert_eq!(
                refused.retry,
                Retry::Later { after_ms: 100 },
                "the client learns when to retry"
            );
        }
        one.answered();
        drop(other);
        let last = enter().unwrap();
        assert_eq!(
            status.load(),
            ViewLoadReply { calls: 1, answered: 1, cancelled: 1, refused: 3 }
        );
        last.answered();
        assert_eq!(
            status.load(),
            ViewLoadReply { calls: 0, answered: 2, cancelled: 1, refused: 3 }
        );
    }
}
