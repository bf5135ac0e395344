//! Undoes the changes between two versions by one ordinary transaction, while other writes go on.
//!
//! 1. It looks for [conflicts](super::conflicts) with all later changes.
//! 2. It appends the [inverse](super::inverse) of the difference in parts.
//! 3. It looks for conflicts with what was committed meanwhile, and commits.
//!
//! The read set covers the time between that last check and the commit. It has the subjects and
//! predicates that a small revert changes, and only the predicates of a large one. After a conflict
//! there, only the last step is repeated, and the pipeline lets it go before steady writers.

use super::Past;
use super::conflicts::{Conflicts, subjects};
use super::inverse::{Counts, Inverse};
use super::undone::Undone;
use crate::write::{
    AwaitVerdict, Origin, Parts, Plan, Recheck, Replan, Route, Sender, WriteOptions,
};
use beam_wire::command::{AccessPath, Builder};
use beam_wire::env::Size;
use beam_wire::message::history::{ApiRevert, OnConflict, RevertReply, Reverted};
use beam_wire::message::request::RevertRequest;
use beam_wire::message::view::{Changed, KEYS_MAX, Span};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Code, LogIndex, TransactionId, Version};
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// How often the caller learns the progress.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);
/// The most plans of one revert. It plans again after conflicts that came while it ran.
const ATTEMPTS_MAX: u32 = 5;
/// The size limit for the terms of the conflicts in one report.
const LISTED_BYTES_MAX: usize = 1 << 20;

/// A revert under way.
struct Reverting<'a> {
    past: &'a Past,
    undone: Undone,
    /// All changes of `undone`, if they are few.
    small: Option<Vec<Changed>>,
    on_conflict: OnConflict,
    /// The number of facts that the current attempt has processed.
    progress: &'a AtomicU64,
    deadline: Instant,
}

impl Past {
    /// Answers [`ApiRevert`].
    pub(crate) async fn revert(
        &self,
        mut call: Handle<RevertRequest>,
        sender: &Sender,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let _admitted = self.limit.enter()?;
        let ApiRevert { revert, id, .. } = call.request.revert.clone();
        let load = call.request.options.load;
        let mut undone = Undone::of(self, &revert, sender, deadline).await?;
        let on_conflict = revert.on_conflict;
        self.writes.format.check_takes_bulks().await?;
        let progress = AtomicU64::new(0);
        let mut working = pin!(async {
            undone.restrict_to_load(self, load, deadline).await?;
            let small = self.if_small(&undone).await?;
            let reverting =
                Reverting { past: self, undone, small, on_conflict, progress: &progress, deadline };
            match id {
                Some(id) => reverting.commit(id, sender).await,
                None => reverting.plan().await,
            }
        });
        loop {
            call.reply(&RevertReply::Progress(progress.load(Ordering::Relaxed))).await?;
            if let Ok(reverted) = self.env.timeout(PROGRESS_EVERY, &mut working).await {
                return call.reply(&RevertReply::Done(reverted?)).await;
            }
        }
    }

    /// All changes to undo, if a read set and a list of subjects have room for them.
    async fn if_small(&self, undone: &Undone) -> Result<Option<Vec<Changed>>, CallError> {
        let mut pages = undone.changes_in(self, undone.span.clone());
        let mut changes = Vec::new();
        while let Some(page) = pages.try_next().await? {
            changes.extend(page);
            if changes.len() > KEYS_MAX
                || self.env.sizes().is_exceeded(Size::ReadPaths, changes.len())
            {
                return Ok(None);
            }
        }
        Ok(Some(changes))
    }
}

/// A revert on its way through the pipeline, with what its last plan has found.
struct RevertRoute<'a> {
    reverting: &'a Reverting<'a>,
    id: TransactionId,
    /// The version up to which `conflicts` is complete.
    checked: Version,
    counts: Counts,
    conflicts: Conflicts,
}

impl Route for RevertRoute<'_> {
    fn plan(&mut self) -> BoxFuture<'_, Result<Plan, CallError>> {
        Box::pin(async move {
            let RevertRoute { reverting, id, .. } = *self;
            let planned;
            (planned, self.conflicts) = reverting.check().await?;
            if reverting.is_refused(&self.conflicts) {
                return Ok(Plan::Nothing(planned));
            }

            let mut parts = Parts::new(&reverting.past.writes, id, planned, reverting.deadline);
            self.counts = reverting.inverse(planned, &self.conflicts).write(&mut parts).await?;
            if self.counts == Counts::default() {
                return Ok(Plan::Nothing(planned));
            }
            let collected = parts.finish().await?;

            self.checked = planned;
            let Version { epoch, index } = planned;
            collected
                .into_write(Vec::new(), |facts| facts.build(epoch, id, index, Vec::new()))
                .map(Plan::Write)
        })
    }

    fn recheck(&mut self) -> Option<&mut dyn Recheck> {
        Some(self)
    }
}

impl Recheck for RevertRoute<'_> {
    fn up_to(&mut self, at: Version) -> BoxFuture<'_, Result<Option<Vec<u64>>, CallError>> {
        Box::pin(async move {
            let RevertRoute { reverting, checked, .. } = *self;
            let skipped = self.conflicts.skipped_count();
            reverting.find_conflicts([checked.index; 2], at, &mut self.conflicts).await?;
            self.checked = checked.max(at);

            // The parts may have values that are now to be skipped.
            let holds =
                !reverting.is_refused(&self.conflicts) && self.conflicts.skipped_count() == skipped;
            Ok(holds.then(|| reverting.reads(&self.counts, &self.conflicts)))
        })
    }
}

impl Reverting<'_> {
    async fn plan(&self) -> Result<Reverted, CallError> {
        let (now, conflicts) = self.check().await?;
        let inverse = self.inverse(now, &conflicts);
        let counts = inverse.count().await?;

        let writes = &self.past.writes;
        let would_commit = counts != Counts::default() && !self.is_refused(&conflicts);
        if would_commit && (counts.changes_shapes || writes.has_shapes(now, self.deadline).await?) {
            Box::pin(writes.check_conforms(&inverse.as_write().await?, now, self.deadline)).await?;
        }
        self.report(now, &counts, conflicts).await
    }

    async fn commit(&self, id: TransactionId, sender: &Sender) -> Result<Reverted, CallError> {
        let write_options = WriteOptions {
            sender,
            wait: AwaitVerdict::Always,
            replan: Replan::UpTo(ATTEMPTS_MAX),
            deadline: self.deadline,
        };
        let mut route = RevertRoute {
            reverting: self,
            id,
            checked: self.undone.span.at,
            counts: Counts::default(),
            conflicts: Conflicts::default(),
        };
        let written = self.past.writes.commit(&mut route, write_options).await?;

        let version = written.version;
        if written.plans == 0 {
            return self.report(version, &Counts::default(), route.conflicts).await;
        }
        // The report looks up its terms at the version before the revert, so that it need not wait
        // until the views have applied the revert.
        let before = Version { index: LogIndex(version.index.0 - 1), ..version };
        let reverted = self.report(before, &route.counts, route.conflicts).await.map_err(|error| {
            let message = format!(
                "the revert is committed at version {version}, but its report has failed: {error}"
            );
            CallError::never(Code::OutcomeUnknown, message)
        })?;
        Ok(Reverted { version: Some(version), ..reverted })
    }

    /// The latest version, and the conflicts up to it.
    async fn check(&self) -> Result<(Version, Conflicts), CallError> {
        let now = self.now().await?;
        let skipped = (self.on_conflict == OnConflict::Skip).then(Default::default);
        let mut conflicts = Conflicts { skipped, ..Conflicts::default() };
        let after = [self.undone.span.at.index, self.undone.end_of_own_entries()];
        self.find_conflicts(after, now, &mut conflicts).await?;
        Ok((now, conflicts))
    }

    /// Adds the conflicts up to `at`: changes after `changed_after`, and facts that were stated
    /// again after `stated_after`. A forced revert does not read the log for restated facts.
    async fn find_conflicts(
        &self,
        [changed_after, stated_after]: [LogIndex; 2],
        at: Version,
        found: &mut Conflicts,
    ) -> Result<(), CallError> {
        self.past.find_conflicts(&self.undone, self.later(changed_after, at), found).await?;
        if self.on_conflict == OnConflict::Force {
            return Ok(());
        }
        let later = self.later(stated_after, at);
        let finding = self.past.find_restated(&self.undone, &later, found);
        let timed_out = |_| Err(CallError::never(Code::Deadline, "the revert has timed out"));
        self.past.env.timeout_at(self.deadline, Box::pin(finding)).await.unwrap_or_else(timed_out)
    }

    async fn now(&self) -> Result<Version, CallError> {
        let now = self.past.versions.tail(self.deadline).await?;
        if now.epoch == self.undone.span.at.epoch {
            return Ok(now);
        }
        Err(CallError::never(
            Code::WrongEpoch,
            "the database was recovered or restored during the revert: run it again",
        ))
    }

    fn is_refused(&self, conflicts: &Conflicts) -> bool {
        self.on_conflict == OnConflict::Refuse && conflicts.count > 0
    }

    /// Returns the span of the later changes that may matter.
    fn later(&self, after: LogIndex, at: Version) -> Span {
        let subjects =
            self.small.as_deref().map(subjects).or_else(|| self.undone.span.subjects.clone());
        Span { after, at, subjects, ..self.undone.span.clone() }
    }

    /// The read set, which a conflicting write hits unless the revert is forced.
    fn reads(&self, counts: &Counts, conflicts: &Conflicts) -> Vec<u64> {
        let paths = match &self.small {
            _ if self.on_conflict == OnConflict::Force => Vec::new(),
            Some(changes) => changes
                .iter()
                .filter(|change| !conflicts.skips(change))
                .map(|Changed { fact, .. }| {
                    AccessPath::SubjectPredicate(fact.subject, fact.predicate)
                })
                .collect(),
            None => counts.predicates.iter().copied().map(AccessPath::Predicate).collect(),
        };
        paths.iter().map(AccessPath::hash).chain([Origin::revert().as_read()]).collect()
    }

    /// The inverse of the changes that are left to undo at the version `now`.
    fn inverse<'a>(&'a self, now: Version, conflicts: &'a Conflicts) -> Inverse<'a> {
        let later = self.later(self.undone.span.at.index, now);
        Inverse { past: self.past, undone: &self.undone, later, conflicts, progress: self.progress }
    }

    async fn report(
        &self,
        at: Version,
        counts: &Counts,
        conflicts: Conflicts,
    ) -> Result<Reverted, CallError> {
        let listed = self.past.with_terms(at, stream::iter([Ok(conflicts.listed)]).boxed());
        // A reply has a limit, and the terms of one fact may come close to it.
        let mut room = LISTED_BYTES_MAX;
        let fitting = listed.try_filter(move |(_, change)| {
            let left = room.checked_sub(Builder::bytes_of(&change.fact, change.graph.as_ref()));
            room = left.unwrap_or(room);
            std::future::ready(left.is_some())
        });
        let Counts { inserted, deleted, .. } = *counts;
        let listed = fitting.try_collect().await?;
        Ok(Reverted {
            version: None,
            inserted,
            deleted,
            conflicts: conflicts.count,
            late_conflicts: 0,
            listed,
        })
    }
}
