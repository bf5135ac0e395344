//! Makes every commit conform to the SHACL shapes of its database.
//!
//! Views cannot judge shapes, which need facts of other partitions. So a write is
//! [validated](super::validate) here, and all that the validation has read joins its read set. Its
//! [`Fence`] names the version of the shapes, and views reject it if these have changed since.
//!
//! Without shapes, a write reads nothing, and may be acknowledged before its verdict. That is safe
//! because the log answers each append with the newest entry that is marked as a change of shapes.
//! Only if this node knows nothing of that entry does it wait for the verdict. The drop of a
//! database is marked, too. A marked transaction in another database costs one such wait, and never
//! rejects a write.

use super::verdict::wrong_epoch;
use super::{PlannedWrite, Writes};
use crate::admit::FairSemaphore;
use beam_engine::{Limits, QueryError};
use beam_shacl::{Affected, ScopedShapes, Write};
use beam_wire::message::log::LogIdentity;
use beam_wire::{CallError, Code, Epoch, Fact, LogIndex, Position, Version};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// How long a busy node pauses its writes after a large write has asked to go first: a few round
/// trips around the world.
const YIELD_FOR: Duration = Duration::from_millis(1500);

/// What an api node knows of the shapes of one database.
pub(crate) struct ShapesInForce {
    state: Mutex<State>,
    /// Lets one large write run at a time, because writes of many facts would mostly conflict with
    /// one another.
    pub(super) large_writes: FairSemaphore,
}

#[derive(Default)]
struct State {
    log: Option<LogIdentity>,
    known: Option<ShapesSnapshot>,
    /// When views last accepted the fence of a write of this node.
    passed: Option<Instant>,
    yields_until: Option<Instant>,
}

#[derive(Clone)]
pub(super) struct ShapesSnapshot {
    /// The version at which the shapes were read. Index 0 means that they were not read yet.
    pub at: Version,
    /// No marked transaction was committed after `at` and up to this index.
    pub through: LogIndex,
    pub facts: Arc<[Fact]>,
    /// The parsed shapes, or why they are invalid: an earlier release may have stored ill-formed
    /// ones.
    pub shapes: Result<Arc<ScopedShapes>, QueryError>,
}

impl ShapesSnapshot {
    pub(super) fn allows_all(&self) -> bool {
        self.shapes.as_ref().is_ok_and(|shapes| shapes.is_empty())
    }

    pub(super) fn has_facts_of(&self, other: &ShapesSnapshot) -> bool {
        Arc::ptr_eq(&self.facts, &other.facts) || self.facts == other.facts
    }

    /// Whether a write changes a graph that `sh:shapesGraph` names.
    pub(super) fn has_graph_changed_by(&self, write: &Write) -> bool {
        self.shapes.as_ref().is_ok_and(|shapes| write.changes_linked_shapes(shapes))
    }
}

pub(super) fn linked_shapes_denied() -> CallError {
    let message = "permission denied: only an admin may change a graph that sh:shapesGraph names. \
                   Nothing was changed";
    CallError::never(Code::Denied, message)
}

impl ShapesInForce {
    pub(super) fn new() -> ShapesInForce {
        ShapesInForce { state: Mutex::default(), large_writes: FairSemaphore::new(1) }
    }

    /// Notes the identity of the log. If another log has replaced the known one, the cached shapes
    /// are dropped, because the new log uses the same versions again.
    fn follow(&self, log: LogIdentity) {
        let mut state = self.state();
        if state.log.replace(log).is_some_and(|before| before != log) {
            state.known = None;
        }
    }

    /// Returns the cached shapes of an epoch. An epoch is taken to have no shapes until they are
    /// read.
    fn known(&self, epoch: Epoch) -> ShapesSnapshot {
        let mut state = self.state();
        let at = Version { epoch, index: LogIndex(0) };
        state.known.take_if(|known| known.at.epoch != epoch);
        state
            .known
            .get_or_insert_with(|| ShapesSnapshot {
                at,
                through: at.index,
                facts: [].into(),
                shapes: Ok(Arc::default()),
            })
            .clone()
    }

    /// Notes that views have accepted the fence of a transaction that was validated with `checked`.
    /// So those shapes are still in force at `at`.
    pub(super) fn passed(&self, checked: &ShapesSnapshot, at: Version, now: Instant) {
        let mut state = self.state();
        state.passed = Some(now);
        if let Some(known) = state.known.as_mut().filter(|known| known.at == checked.at) {
            known.through = known.through.max(at.index);
        }
    }

    /// Makes the other writes of this node pause, because one of its writes asks to go first.
    pub(super) fn begin_to_yield(&self, now: Instant) {
        self.state().yields_until = Some(now + YIELD_FOR);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }
}

impl Writes {
    /// The shapes that this node takes to be in force for a write, and whether the write may have a
    /// stamp.
    pub(super) async fn shapes_for(
        &self,
        write: &PlannedWrite,
        deadline: Instant,
    ) -> Result<(ShapesSnapshot, bool), CallError> {
        if self.format.has_stamps(write.epoch).await == Some(true)
            && let Some(log) = self.versions.identity().await
        {
            self.shapes.follow(log);
        }
        let known = self.shapes.known(write.epoch);
        let is_read = known.at.index > LogIndex(0);
        let has_stamps = is_read || self.has_stamps(write).await?;

        // Views that a recovery has started over have forgotten the last marked transaction.
        if has_stamps && !is_read && write.epoch > Epoch(1) {
            let at = Box::pin(self.newest_in(write.epoch, deadline)).await?;
            return Ok((Box::pin(self.read_shapes(at, deadline)).await?, has_stamps));
        }
        Ok((known, has_stamps))
    }

    /// The number of facts in the shapes that this node has cached.
    pub(crate) fn cached_shape_facts(&self) -> usize {
        self.shapes.state().known.as_ref().map_or(0, |known| known.facts.len())
    }

    /// Whether writes are validated at a version.
    pub(crate) async fn has_shapes(
        &self,
        at: Version,
        deadline: Instant,
    ) -> Result<bool, CallError> {
        let nothing = Write::clearing(&[], &self.sources.limits);
        Ok(!self.shapes_after(&nothing, at, deadline).await?.allows_all())
    }

    /// Validates a write at a version without appending anything, and fails as its commit would.
    pub(crate) async fn check_conforms(
        &self,
        write: &Write,
        at: Version,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let _admitted = self.versions.admit_for(at, None, deadline).await?;
        let shapes = self.shapes_after(write, at, deadline).await?.shapes?;
        let affected = if write.has_shape_facts() || write.changes_linked_shapes(&shapes) {
            Affected::All
        } else {
            write.affected()
        };
        let source = &self.sources.at(at, deadline);
        write.validate(&shapes, &affected, source, self.limits(deadline), &self.env).await?;
        Ok(())
    }

    /// Whether the write may have a stamp. Fails if it may need a fence, which is part of the
    /// stamp, and cannot have one.
    async fn has_stamps(
        &self,
        &PlannedWrite { epoch, changes_shapes, .. }: &PlannedWrite,
    ) -> Result<bool, CallError> {
        match self.format.has_stamps(epoch).await {
            None if changes_shapes || epoch > Epoch(1) => Err(CallError::later(
                Code::Unavailable,
                500,
                "no view has answered which command format is in force",
            )),
            Some(false) if changes_shapes => Err(CallError::never(
                Code::Unsupported,
                "shapes need command format 3: run `beam log upgrade 3`. Nothing was changed",
            )),
            has_stamps => Ok(has_stamps == Some(true)),
        }
    }

    /// The newest version that this node has heard of. Fails with `WrongEpoch` unless that version
    /// is in `epoch`.
    pub(super) async fn newest_in(
        &self,
        epoch: Epoch,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        let mut at = self.versions.resolve_snapshot(Position::Recent, deadline).await?;
        if at.epoch < epoch {
            at = self.versions.tail(deadline).await?;
        }
        if at.epoch == epoch { Ok(at) } else { Err(wrong_epoch(epoch, at)) }
    }

    /// Reads the shapes at an entry that views have rejected at its fence. If the shapes are
    /// unchanged, a priority entry caused the rejection, and a busy node then pauses its writes.
    pub(super) async fn after_fence(
        &self,
        old: &ShapesSnapshot,
        at: Version,
        deadline: Instant,
    ) -> Result<ShapesSnapshot, CallError> {
        // Cached shapes that are ahead of the log were read from a log that another one has
        // replaced.
        self.shapes.state().known.take_if(|known| known.at == old.at && old.at >= at);
        let new = self.read_shapes(at, deadline).await?;
        let mut state = self.shapes.state();
        let now = self.env.now();
        if new.facts == old.facts
            && state.passed.take().is_some_and(|passed| now < passed + YIELD_FOR)
        {
            state.yields_until = Some(now + YIELD_FOR);
        }
        Ok(new)
    }

    /// Pauses while another write goes first, but for at most half of the time that is left.
    pub(super) async fn yield_to_large(&self, deadline: Instant) {
        let until = self.shapes.state().yields_until;
        let now = self.env.now();
        if let Some(until) = until.filter(|until| *until > now) {
            self.env
                .sleep_until(until.min(now + deadline.saturating_duration_since(now) / 2))
                .await;
        }
    }

    pub(super) async fn read_shapes(
        &self,
        at: Version,
        deadline: Instant,
    ) -> Result<ShapesSnapshot, CallError> {
        let new =
            self.shapes_after(&Write::clearing(&[], &self.sources.limits), at, deadline).await?;
        let known = &mut self.shapes.state().known;
        if known.as_ref().is_none_or(|known| known.at < at) {
            *known = Some(new.clone());
        }
        Ok(new)
    }

    /// The shapes that would be in force if `write` were applied to the version `at`.
    pub(super) async fn shapes_after(
        &self,
        write: &Write,
        at: Version,
        deadline: Instant,
    ) -> Result<ShapesSnapshot, CallError> {
        let source = &self.sources.at(at, deadline);
        let old = self.shapes.known(at.epoch);
        let (facts, shapes) = match write.shape_facts(source).await {
            Ok(facts) if *facts == *old.facts && old.shapes.is_ok() => (old.facts, old.shapes),
            Ok(facts) => (
                facts[..].into(),
                write.shapes(&facts, source, self.limits(deadline), &self.env).await.map(Arc::new),
            ),
            Err(error) => ([].into(), Err(error)),
        };
        match shapes {
            Err(
                error @ (QueryError::Source(_) | QueryError::Deadline | QueryError::Evaluation(_)),
            ) => Err(error.into()),
            shapes => Ok(ShapesSnapshot { at, through: at.index, facts, shapes }),
        }
    }

    pub(super) fn limits(&self, deadline: Instant) -> Limits {
        Limits { deadline: Some(deadline), ..self.sources.limits.clone() }
    }
}
