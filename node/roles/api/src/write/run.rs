//! The retry loop of all writes. It does what [`super::decide`] says.

use super::append::AwaitVerdict;
use super::attempt::{PendingWrite, StepOutcome};
use super::decide::{Attempts, Event, Next, Replan};
use super::verdict::judge;
use super::{PlannedWrite, Sender, Writes};
use crate::version::resolve::give_up_at;
use beam_wire::command::Verdict;
use beam_wire::message::space::is_no_room;
use beam_wire::resilience::Backoff;
use beam_wire::{CallError, Code, Version};
use futures::future::BoxFuture;
use std::time::Duration;
use tokio::time::Instant;

/// The pause before the next attempt after a conflict.
const AFTER_CONFLICT: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(640));
/// The pause after a change of epoch: the views need that long to learn of it.
const EPOCH_PAUSE: Duration = Duration::from_millis(500);

/// A way in which writes reach an api node.
pub(crate) trait Route: Send {
    /// Plans the write. It is called again after a conflict, as [`WriteOptions::replan`] allows.
    fn plan(&mut self) -> BoxFuture<'_, Result<Plan, CallError>>;

    /// Called when a new epoch has begun during the first plan. Returns whether the route can plan
    /// again in the new epoch.
    fn cross_epochs(&mut self) -> bool {
        false
    }

    /// The check that each attempt makes for the route.
    fn recheck(&mut self) -> Option<&mut dyn Recheck> {
        None
    }
}

/// A route whose plan depends on more facts than a read set can name. Wider access paths then cover
/// only the moments before the commit, and a conflict with them needs no new plan.
pub(crate) trait Recheck: Send {
    /// Checks that the plan holds up to a version. Returns the access paths that cover it from
    /// there on, or none if it is outdated.
    fn up_to(&mut self, at: Version) -> BoxFuture<'_, Result<Option<Vec<u64>>, CallError>>;
}

/// What a route has planned.
pub(crate) enum Plan {
    Write(PlannedWrite),
    /// There is nothing to write at this version.
    Nothing(Version),
}

/// For whom a write is committed, and how.
#[derive(Clone, Copy)]
pub(crate) struct WriteOptions<'a> {
    pub sender: &'a Sender,
    pub wait: AwaitVerdict,
    pub replan: Replan,
    pub deadline: Instant,
}

/// A write that has succeeded.
pub(crate) struct CommittedWrite {
    /// The version at which it took effect, or at which there was nothing to write.
    pub version: Version,
    /// The verdict on the write; none unless a view was asked.
    pub verdict: Option<Verdict>,
    /// The number of plans; 0 if there was nothing to write.
    pub plans: u32,
}

/// One write on its way through the loop.
struct Run<'a> {
    writes: &'a Writes,
    route: &'a mut dyn Route,
    options: WriteOptions<'a>,
    plans: u32,
    /// An attempt was made in an earlier epoch, which may have committed it.
    has_crossed_epochs: bool,
    attempts: Attempts,
    /// The current plan.
    pending: Option<PendingWrite<'a>>,
}

impl Writes {
    /// Commits what a route plans.
    pub(crate) async fn commit(
        &self,
        route: &mut dyn Route,
        options: WriteOptions<'_>,
    ) -> Result<CommittedWrite, CallError> {
        self.versions.hold_back(options.deadline).await?;

        let mut run = Run {
            writes: self,
            route,
            options,
            plans: 0,
            has_crossed_epochs: false,
            attempts: Attempts::default(),
            pending: None,
        };
        let mut pause = AFTER_CONFLICT;
        let mut next = Next::Replan;
        loop {
            let began = self.env.now();
            let ended = run.step(next).await;
            let (event, outcome) = run.interpret(ended);
            next = event.map_or(Next::Finish, |event| run.attempts.next(event));

            match (next, outcome) {
                (Next::Finish, Err(error))
                    if error.code == Code::WrongEpoch
                        && run.plans == 1
                        && run.route.cross_epochs() =>
                {
                    tracing::info!("retrying a write in the new epoch: {error}");
                    self.env.sleep(EPOCH_PAUSE).await;
                    run.has_crossed_epochs = true;
                    next = Next::Replan;
                }
                (Next::Finish, mut outcome) => {
                    if outcome.as_ref().is_err_and(is_no_room)
                        && let Some(written) = Box::pin(run.committed_before()).await
                    {
                        outcome = Ok(written);
                    }
                    if outcome.as_ref().is_err_and(is_final)
                        && let Some(pending) = &run.pending
                    {
                        pending.give_up();
                    }
                    return outcome;
                }
                (Next::Replan | Next::Retry, _) => {
                    let wait = pause.scattered(|n| self.env.random_below(n));
                    // An attempt that the deadline cuts off would leave the outcome unknown.
                    let now = self.env.now();
                    let append_time =
                        run.pending.as_ref().map_or(Duration::ZERO, |pending| pending.append_time);
                    let needed = if next == Next::Replan { now - began } else { append_time };
                    if now + wait + needed + append_time >= give_up_at(now, options.deadline) {
                        return Err(run.out_of_time());
                    }
                    self.env.sleep(wait).await;
                }
                _ => {}
            }
        }
    }
}

/// Whether a write with this error has not committed, and would not on another node either.
pub(super) fn is_final(error: &CallError) -> bool {
    !error.is_retryable()
        && !matches!(error.code, Code::OutcomeUnknown | Code::Deadline | Code::WrongEpoch)
}

impl Run<'_> {
    async fn step(&mut self, next: Next) -> Result<StepOutcome, CallError> {
        if next == Next::Replan {
            self.pending = None;
            self.plans += 1;
            self.attempts = Attempts::of_plan(self.plans, self.options.replan);
            let write = match self.route.plan().await? {
                Plan::Write(write) => write,
                Plan::Nothing(version) => {
                    self.writes.sources.confirm(version, self.options.deadline).await?;
                    return Ok(StepOutcome::Nothing(version));
                }
            };
            let authorized = write.settings.authorize(self.options.sender);
            if authorized.as_ref().is_err_and(is_final)
                && let Some(hold) = &write.own_parts
            {
                hold.release_at_end(true);
            }
            authorized?;
            self.attempts = self.attempts.with_reads(!write.reads.paths.is_empty());
            self.pending = Some(PendingWrite::begin(self.writes, write, self.options).await?);
        }

        let pending = self.pending.as_mut().expect("the first step plans");
        match next {
            Next::Probe => return Box::pin(pending.probe()).await,
            Next::GoFirst => return Box::pin(pending.go_first()).await,
            Next::Resume => Box::pin(pending.resume()).await?,
            Next::Yield => Box::pin(pending.resume_after_fence()).await?,
            Next::Replan | Next::Retry => {}
            Next::Finish => unreachable!("the loop has ended"),
        }
        self.attempts = self.attempts.with_fences(pending.has_stamps);
        pending.attempt(&self.attempts, self.route.recheck()).await
    }

    /// Returns the event to decide on, if there is one, and the outcome of the write in case no
    /// further step follows.
    fn interpret(
        &self,
        ended: Result<StepOutcome, CallError>,
    ) -> (Option<Event>, Result<CommittedWrite, CallError>) {
        let plans = self.plans;
        match ended {
            Ok(StepOutcome::Nothing(version)) => {
                (None, Ok(CommittedWrite { version, verdict: None, plans: 0 }))
            }
            Ok(StepOutcome::Certain(version)) => {
                (None, Ok(CommittedWrite { version, verdict: None, plans }))
            }
            Ok(StepOutcome::Judged(sent, at, verdict)) => {
                let written = judge(at, verdict).map(|version| CommittedWrite {
                    version,
                    verdict: Some(verdict),
                    plans,
                });
                (Some(Event::Judged(sent, verdict)), written)
            }
            Ok(StepOutcome::Refused(error)) => (Some(Event::Refused), Err(error)),
            Ok(StepOutcome::Outdated) => {
                let message = format!(
                    "other writers changed the same values during each of {plans} attempts"
                );
                (Some(Event::Outdated), Err(CallError::never(Code::Conflict, message)))
            }
            // The first plan was made in time, so the conflicts are the cause.
            Err(error) if error.code == Code::Deadline && error.is_unwritten() && plans > 1 => {
                (None, Err(self.out_of_time()))
            }
            Err(error) => (None, Err(error)),
        }
    }

    /// Searches the log for the commit of an earlier request with the same id. That commit may have
    /// taken the room that this request lacks.
    async fn committed_before(&mut self) -> Option<CommittedWrite> {
        let id = self.pending.as_ref()?.id();
        let name = &self.writes.sources.database.name;
        let searched = self
            .writes
            .committed(id, name, give_up_at(self.writes.env.now(), self.options.deadline))
            .await;
        let found = searched
            .inspect_err(|error| tracing::debug!("a refused write was not searched for: {error}"))
            .ok()?;
        let version = Version { index: found.committed?, ..found.at };
        Some(CommittedWrite {
            version,
            verdict: Some(Verdict::Duplicate { of: version.index }),
            plans: self.plans,
        })
    }

    fn out_of_time(&self) -> CallError {
        match self.options.replan {
            // To the caller, a conflict would mean that its own reads are outdated, and that no
            // other copy can commit.
            Replan::Never => {
                let error = CallError::later(
                    Code::Deadline,
                    500,
                    "after conflicts with others, the write reached its time limit",
                );
                if self.has_crossed_epochs { error } else { error.unwritten() }
            }
            Replan::UpTo(_) | Replan::UntilDeadline => {
                let message = "the write had a conflict in each attempt, because other writers \
                               keep changing what it reads. Let it read less, or send it again \
                               later";
                CallError::later(Code::Conflict, 100, message)
            }
        }
    }
}
