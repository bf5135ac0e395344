//! Undoes the changes between two versions by one ordinary large transaction, while other writes go on.
//!
//! 1. It looks for [conflicts](super::conflicts) with all later changes.
//! 2. It appends the inverse of the difference in parts, without the facts that are skipped or were undone already.
//! 3. It looks for conflicts with what was committed meanwhile, and commits.
//!
//! A small revert has read the subjects and predicates that it changes, so a write between the last two steps makes it begin again. A
//! read set holds no more than [`READS_MAX`] of those, and a wider one would conflict with every write of a busy cluster. So a large revert
//! commits without reads, and afterwards reports the conflicts of those few milliseconds.
//!
//! Inserted facts carry their terms. A view that was restored or copied meanwhile may lack those of deleted facts, and so may one whose
//! history passes them before the commit.

use super::conflicts::{Conflicts, property, subjects};
use super::{IDLE_MAX, Past};
use crate::bulk::Parts;
use crate::transact::{Preconditions, judge, too_large};
use beam_fanout::past::ChangePages;
use beam_fanout::snapshot::Batch;
use beam_wire::command::{AccessPath, Builder, Bulk, Command, READS_MAX, Verdict, Writer};
use beam_wire::message::history::{ApiRevert, CONFLICTS_LISTED_MAX, OnConflict, Revert, RevertReply, Reverted};
use beam_wire::message::view::{Changed, GraphChoice, KEYS_MAX, Span};
use beam_wire::quic::Handle;
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Code, Fact, LogIndex, TransactionId, Version};
use futures::stream::{self, StreamExt, TryStreamExt};
use std::collections::{BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// How often the caller learns the progress.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);
/// How often a revert begins because of conflicts that came while it ran.
const ATTEMPTS_MAX: usize = 5;

/// A revert under way.
struct Reverting<'a> {
    past: &'a Past,
    undone: Span,
    /// All changes of `undone`, if they are few.
    small: Option<Vec<Changed>>,
    on_conflict: OnConflict,
    /// The facts that the attempt has dealt with.
    progress: &'a AtomicU64,
    deadline: Instant,
}

impl Past {
    /// Answers [`ApiRevert`].
    pub(crate) async fn revert(
        &self,
        mut call: Handle<ApiRevert>,
        writer: &Writer,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let _admitted = self.limit.enter()?;
        let ApiRevert { revert: Revert { after, until, subset, on_conflict }, id, .. } = call.request.clone();
        let undone = self.span(after, until, &subset, deadline).await?;
        if undone.graphs == GraphChoice::Only(RESERVED.settings) {
            return Err(CallError::never(Code::Invalid, "settings are not reverted: change them with `beam config`"));
        }
        self.transactions.format.check_takes_bulks().await?;
        let progress = AtomicU64::new(0);
        let mut working = pin!(async {
            let small = self.if_small(&undone).await?;
            let reverting = Reverting { past: self, undone, small, on_conflict, progress: &progress, deadline };
            match id {
                Some(id) => reverting.commit(id, writer).await,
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

    /// All changes of a span, if a read set and a list of subjects have room for them.
    async fn if_small(&self, span: &Span) -> Result<Option<Vec<Changed>>, CallError> {
        let (mut pages, mut changes) = (self.sources.fanout.difference(span.clone(), None, IDLE_MAX), Vec::new());
        while let Some(page) = pages.try_next().await? {
            changes.extend(page);
            if changes.len() > READS_MAX.min(KEYS_MAX) {
                return Ok(None);
            }
        }
        Ok(Some(changes))
    }
}

/// The facts that a revert inserts, and those that it deletes.
#[derive(Clone, Copy, Default, PartialEq)]
struct Counts {
    inserted: u64,
    deleted: u64,
}

impl Reverting<'_> {
    async fn plan(&self) -> Result<Reverted, CallError> {
        let (now, conflicts) = self.check().await?;
        let counts = self.inverse(now, &conflicts, None).await?;
        self.report(now, counts, conflicts).await
    }

    async fn commit(&self, id: TransactionId, writer: &Writer) -> Result<Reverted, CallError> {
        for _ in 0..ATTEMPTS_MAX {
            if let Some(reverted) = self.attempt(id, writer).await? {
                return Ok(reverted);
            }
        }
        let message = format!("other writers changed the same values during each of {ATTEMPTS_MAX} attempts to revert");
        Err(CallError::never(Code::Conflict, message))
    }

    /// None if it must begin again.
    async fn attempt(&self, id: TransactionId, writer: &Writer) -> Result<Option<Reverted>, CallError> {
        let (transactions, deadline) = (&*self.past.transactions, self.deadline);
        let (planned, mut conflicts) = self.check().await?;
        if self.is_refused(&conflicts) {
            return self.report(planned, Counts::default(), conflicts).await.map(Some);
        }
        let mut parts = Parts::new(transactions, id, planned, deadline);
        let counts = self.inverse(planned, &conflicts, Some(&mut parts)).await?;
        if counts == Counts::default() {
            return self.report(planned, counts, conflicts).await.map(Some);
        }
        let parts = parts.finish().await?;

        let (checked, skipped) = (self.now().await?, conflicts.skipped.as_ref().map(|skipped| skipped.len()));
        self.past.find_conflicts(&self.undone, self.later(planned.index, checked), &mut conflicts).await?;
        if self.is_refused(&conflicts) {
            return self.report(checked, Counts::default(), conflicts).await.map(Some);
        }
        // The parts have values that are now to be skipped.
        if conflicts.skipped.as_ref().map(|skipped| skipped.len()) != skipped {
            return Ok(None);
        }

        let transact = Builder::new().build(checked.epoch, id, checked.index, self.reads(&conflicts));
        // Its verdict also depends on its parts.
        let preconditions = Preconditions { blind: false, ..Preconditions::of(&transact) };
        let bulk = Bulk { transact, clears: Vec::new(), parts };
        bulk.check_size().map_err(too_large)?;
        let version =
            match transactions.commit(preconditions, Command::Bulk(bulk).encode(), writer, true, deadline).await? {
                (_, Some(Verdict::Conflict { .. })) => return Ok(None),
                (version, Some(verdict)) => judge(version, verdict)?,
                (version, None) => version,
            };
        let reporting = self.report_commit(checked, version, counts, conflicts);
        reporting.await.map(Some).map_err(|error| {
            let message = format!("the revert is committed at version {version}, but its report has failed: {error}");
            CallError::never(Code::OutcomeUnknown, message)
        })
    }

    /// The latest version, and the conflicts up to it.
    async fn check(&self) -> Result<(Version, Conflicts), CallError> {
        let now = self.now().await?;
        let skipped = (self.on_conflict == OnConflict::Skip).then(Default::default);
        let mut conflicts = Conflicts { skipped, ..Conflicts::default() };
        self.past.find_conflicts(&self.undone, self.later(self.undone.at.index, now), &mut conflicts).await?;
        Ok((now, conflicts))
    }

    async fn now(&self) -> Result<Version, CallError> {
        let now = self.past.versions.tail(self.deadline).await?;
        if now.epoch == self.undone.at.epoch {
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

    /// Those later changes that may matter.
    fn later(&self, after: LogIndex, at: Version) -> Span {
        let subjects = self.small.as_deref().map(subjects).or_else(|| self.undone.subjects.clone());
        Span { after, at, subjects, ..self.undone.clone() }
    }

    /// The read set: empty for a large revert, and for one that is forced.
    fn reads(&self, conflicts: &Conflicts) -> Vec<u64> {
        let changes = self.small.iter().flatten().filter(|_| self.on_conflict != OnConflict::Force);
        let facts = changes.map(|change| change.fact).filter(|fact| !is_skipped(conflicts, fact));
        let reads: BTreeSet<u64> =
            facts.map(|fact| AccessPath::SubjectPredicate(fact.subject, fact.predicate).hash()).collect();
        reads.into_iter().collect()
    }

    /// Counts the facts that undo the changes at the version `now`, and adds them to the parts.
    async fn inverse(
        &self,
        now: Version,
        conflicts: &Conflicts,
        mut parts: Option<&mut Parts<'_>>,
    ) -> Result<Counts, CallError> {
        self.progress.store(0, Ordering::Relaxed);
        // The views read the next page while this node deals with one.
        let (sender, mut pages) = mpsc::channel(1);
        let writing = async {
            let mut counts = Counts::default();
            while let Some(page) = pages.recv().await {
                let (to_delete, to_insert) = split(page);
                counts.deleted += to_delete.len() as u64;
                counts.inserted += to_insert.len() as u64;
                if let Some(parts) = parts.as_deref_mut() {
                    self.write(parts, to_delete, to_insert).await?;
                }
                self.progress.store(counts.deleted + counts.inserted, Ordering::Relaxed);
            }
            Ok(counts)
        };
        Ok(futures::try_join!(self.read_remaining(now, conflicts, sender), writing)?.1)
    }

    /// Sends the changes that are neither skipped nor undone already, page by page.
    async fn read_remaining(
        &self,
        now: Version,
        conflicts: &Conflicts,
        to: mpsc::Sender<Vec<Changed>>,
    ) -> Result<(), CallError> {
        let fanout = &self.past.sources.fanout;
        let mut pages = fanout.difference(self.undone.clone(), None, IDLE_MAX);
        let later = fanout.difference(self.later(self.undone.at.index, now), None, IDLE_MAX);
        let mut later = Ascending { pages: later.fuse().boxed(), page: VecDeque::new() };
        while let Some(page) = pages.try_next().await? {
            let mut remaining = Vec::with_capacity(page.len());
            for change in page {
                if !is_skipped(conflicts, &change.fact) && !later.has(&change.fact).await? {
                    remaining.push(change);
                }
            }
            // Without a receiver, writing has failed, and its error is returned.
            let _ = to.send(remaining).await;
        }
        Ok(())
    }

    async fn write(&self, parts: &mut Parts<'_>, to_delete: Vec<Fact>, to_insert: Vec<Fact>) -> Result<(), CallError> {
        for fact in &to_delete {
            parts.add(false, fact, |_| None).await?;
        }
        let mut batches = self.past.batches(self.undone.at, to_insert);
        while let Some(Batch { facts, terms }) = batches.try_next().await? {
            for fact in &facts {
                parts.add(true, fact, |id| terms.get(id)).await?;
            }
        }
        Ok(())
    }

    /// The report of a revert that was checked at one version, and committed at another.
    async fn report_commit(
        &self,
        checked: Version,
        version: Version,
        counts: Counts,
        mut conflicts: Conflicts,
    ) -> Result<Reverted, CallError> {
        let mut late = Conflicts::default();
        let before = Version { index: LogIndex(version.index.0 - 1), ..version };
        self.past.find_conflicts(&self.undone, self.later(checked.index, before), &mut late).await?;
        late.listed.append(&mut conflicts.listed);
        late.listed.truncate(CONFLICTS_LISTED_MAX);
        let all = Conflicts { count: conflicts.count + late.count, listed: late.listed, skipped: None };
        // At an earlier version, the terms need not wait until the views have applied the revert.
        let reverted = self.report(before, counts, all).await?;
        Ok(Reverted { version: Some(version), late_conflicts: late.count, ..reverted })
    }

    async fn report(&self, at: Version, counts: Counts, conflicts: Conflicts) -> Result<Reverted, CallError> {
        let listed = self.past.with_terms(at, stream::iter([Ok(conflicts.listed)]).boxed());
        // A reply has a limit, and the terms of one fact may come close to it.
        let mut room = LISTED_BYTES_MAX;
        let fitting = listed.try_filter(move |(_, change)| {
            let left = room.checked_sub(Builder::bytes_of(&change.fact, change.graph.as_ref()));
            room = left.unwrap_or(room);
            std::future::ready(left.is_some())
        });
        let Counts { inserted, deleted } = counts;
        let listed = fitting.try_collect().await?;
        Ok(Reverted { version: None, inserted, deleted, conflicts: conflicts.count, late_conflicts: 0, listed })
    }
}

/// The terms of the conflicts in one report.
const LISTED_BYTES_MAX: usize = 1 << 20;

fn is_skipped(conflicts: &Conflicts, fact: &Fact) -> bool {
    conflicts.skipped.as_ref().is_some_and(|skipped| skipped.contains(&property(fact)))
}

/// The facts that some changes have inserted, and those that they have deleted.
fn split(changes: Vec<Changed>) -> (Vec<Fact>, Vec<Fact>) {
    let facts =
        |inserted| changes.iter().filter(|change| change.inserted == inserted).map(|change| change.fact).collect();
    (facts(true), facts(false))
}

/// A difference that is searched for ascending facts.
struct Ascending<'a> {
    pages: ChangePages<'a>,
    page: VecDeque<Changed>,
}

impl Ascending<'_> {
    async fn has(&mut self, fact: &Fact) -> Result<bool, CallError> {
        loop {
            self.page.drain(..self.page.partition_point(|change| change.fact < *fact));
            if let Some(next) = self.page.front() {
                return Ok(next.fact == *fact);
            }
            let Some(page) = self.pages.try_next().await? else { return Ok(false) };
            self.page = page.into();
        }
    }
}
