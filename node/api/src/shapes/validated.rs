//! Commits a write under shapes, or one that changes them.
//!
//! It is validated at the newest version that this node knows, and appended once. If that version was outdated, it has a conflict, and
//! is validated again. A *refusal* at an outdated version would be wrong. So would the refusal of a write that is committed already, or
//! whose own reads are outdated. A *probe* rules out all three: an entry with the same id and the same reads, which cannot commit.
//!
//! A write that depends on much of the data would never win against busy writers. After a conflict it validates only what has changed
//! meanwhile. After another, it commits an empty marked transaction, at which other writers pause for a moment.

use super::{FENCED, Known};
use crate::transact::{Preconditions, Transactions, too_large};
use crate::version::resolve::reason_by;
use beam_engine::{Affected, QueryError, Write};
use beam_wire::command::{AccessPath, Builder, Bulk, Command, Fence, READS_MAX, Stamp, Transact, Verdict, Writer};
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::message::view::{GraphChoice, Span};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::resilience::Backoff;
use beam_wire::{CallError, Code, LogIndex, Range, TermId, TransactionId, Version};
use bytes::Bytes;
use futures::TryStreamExt;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::time::Instant;

type Result<T> = std::result::Result<T, CallError>;

const AFTER_CONFLICT: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(640));
/// A write with more facts is large.
const SMALL_FACTS_MAX: usize = 256;
/// A large write asks to go first after these of its conflicts. The end bounds how long it can hold up others.
const GOES_FIRST_AFTER: RangeInclusive<u32> = 2..=4;

struct Validated<'a> {
    transactions: &'a Transactions,
    preconditions: Preconditions,
    writer: &'a Writer,
    deadline: Instant,
    /// Its read index is the last one at which its own reads are known to hold.
    command: Bulk,
    /// A write may be too large to be held. Like any refusal, that counts only after a probe.
    write: Result<Write>,
    /// The shapes in force.
    known: Known,
    /// For a large write, the version and the shapes of its last validation.
    conformed: Option<Known>,
}

impl Transactions {
    pub(super) async fn commit_validated(
        &self,
        preconditions: Preconditions,
        body: &[u8],
        known: Known,
        writer: &Writer,
        deadline: Instant,
    ) -> Result<(Version, Verdict)> {
        let (command, ids) = match Command::decode_with_ids(body) {
            Ok((Command::Transact(transact), ids)) => (Bulk { transact, clears: Vec::new(), parts: Vec::new() }, ids),
            Ok((Command::Bulk(bulk), ids)) => (bulk, ids),
            _ => return Err(CallError::never(Code::Invalid, "the transaction is not a valid command")),
        };
        let committing = async {
            let write = self.write_of(&command, &ids, deadline).await;
            Validated { transactions: self, preconditions, writer, deadline, command, write, known, conformed: None }
                .commit()
                .await
        };
        let late = |_| {
            Err(CallError::later(
                Code::Deadline,
                500,
                "the write was not validated and committed in time: allow it a longer timeout",
            ))
        };
        self.env.timeout_at(deadline, committing).await.unwrap_or_else(late)
    }

    /// All changes of a command. Its parts have left for the log before. If one is none, views reject the transaction.
    async fn write_of(&self, command: &Bulk, ids: &[TermId], deadline: Instant) -> Result<Write> {
        let Bulk { transact, clears, parts } = command;
        let mut write = Write::clearing(clears, &self.limits(deadline));
        write.add(&transact.terms, ids, &transact.deletes, &transact.inserts)?;
        for entries in parts {
            let body = self.part_at(transact.epoch, entries).await?;
            if let Ok((Command::Part(part), ids)) = Command::decode_with_ids(&body) {
                write.add(&part.terms, &ids, &part.deletes, &part.inserts)?;
            }
        }
        Ok(write)
    }
}

impl Validated<'_> {
    async fn commit(mut self) -> Result<(Version, Verdict)> {
        let Transactions { env, shapes, .. } = self.transactions;
        let _turn = if self.is_large() { Some(shapes.turn.lock().await) } else { None };
        let mut at = self.transactions.newest_in(self.preconditions.epoch, self.deadline).await?;
        at = at.max(self.known.at);
        if self.preconditions.read_index > at.index {
            at = self
                .transactions
                .versions
                .existing(Version { index: self.preconditions.read_index, ..at }, self.deadline)
                .await?;
        }
        let (mut pause, mut conflicts) = (AFTER_CONFLICT, 0);
        // Whether the entry at `at` is one of this write, against which only its fence stood.
        let mut is_confirmed = false;
        loop {
            let mut outcome = match self.validate(at).await {
                Ok(reads) => Some(self.append(at, reads).await?),
                Err(error) if is_confirmed || error.is_retryable() => return Err(error),
                Err(_) => None,
            };
            if let Some((refused, Verdict::Conflict { .. })) = outcome {
                conflicts += 1;
                if self.is_large() && GOES_FIRST_AFTER.contains(&conflicts) {
                    self.ask_to_go_first(refused).await?;
                } else if self.command.transact.reads.is_empty() {
                    env.sleep(pause.scattered(|n| env.random_below(n))).await;
                    at = refused.max(self.transactions.newest_in(at.epoch, self.deadline).await?);
                    is_confirmed = false;
                    continue;
                }
                outcome = None;
            }
            let (version, verdict) = match outcome {
                Some(outcome) => outcome,
                None => self.probe().await?,
            };
            if verdict != FENCED {
                return Ok((version, verdict));
            }
            (at, is_confirmed) = (version, true);
            self.command.transact.read_index = at.index;
            if outcome.is_some() {
                self.known = self.transactions.after_fence(&self.known, at, self.deadline).await?;
                self.transactions.yield_to_large(self.deadline).await;
            } else {
                self.known = self.transactions.read_shapes(at, self.deadline).await?;
            }
        }
    }

    fn is_large(&self) -> bool {
        let Bulk { transact, clears, parts } = &self.command;
        let has_many = transact.deletes.len() + transact.inserts.len() > SMALL_FACTS_MAX;
        self.preconditions.changes_shapes || has_many || !clears.is_empty() || !parts.is_empty()
    }

    /// Returns what it has read.
    async fn validate(&mut self, at: Version) -> Result<Vec<u64>> {
        let Validated { transactions, write, preconditions, .. } = &*self;
        if !preconditions.changes_shapes && self.known.allows_all() {
            return Ok(Vec::new());
        }
        let write = write.as_ref().map_err(CallError::clone)?;
        let deadline = reason_by(transactions.env.now(), self.deadline);
        let _admitted = transactions.versions.admit_for(at, None, deadline).await?;
        let after = match preconditions.changes_shapes || write.has_shape_facts() {
            true => transactions.shapes_after(write, at, deadline).await?,
            false => Known { at, ..self.known.clone() },
        };
        // A clear of all graphs inserts the shapes again. The parts of an earlier attempt may have others.
        if !preconditions.changes_shapes && after.facts != self.known.facts {
            return Err(QueryError::writes_shapes().into());
        }
        let shapes = after.shapes.clone()?;
        let earlier = self.conformed.as_ref().filter(|earlier| earlier.facts == after.facts && !shapes.is_empty());
        let affected = match earlier {
            Some(earlier) => self.changes_between(earlier.at.index, at).await?,
            None if preconditions.changes_shapes => Affected::All,
            None => write.affected(),
        };
        let source = &transactions.settings.sources.at(at, deadline);
        let reads =
            write.validate(&shapes, &affected, source, transactions.limits(deadline), &transactions.env).await?;
        let reads = if earlier.is_some() { everything() } else { reads };
        self.conformed = self.is_large().then_some(after);
        if is_planted(Bug::ValidationReadsLost) {
            return Ok(Vec::new());
        }
        Ok(reads)
    }

    async fn changes_between(&self, after: LogIndex, at: Version) -> Result<Affected> {
        let sources = &self.transactions.settings.sources;
        let span = Span { after, at, range: Range::ALL, graphs: GraphChoice::All, subjects: None };
        let mut pages =
            sources.fanout.difference(span, None, self.deadline.saturating_duration_since(self.transactions.env.now()));
        let mut facts = Vec::new();
        while let Some(page) = pages.try_next().await? {
            facts.extend(page.iter().map(|change| change.fact));
            if facts.len() > sources.limits.facts_max {
                return Ok(Affected::All);
            }
        }
        Ok(Affected::By(facts))
    }

    /// Appends the write, with the reads of a validation at a version.
    async fn append(&self, at: Version, reads: Vec<u64>) -> Result<(Version, Verdict)> {
        let own = &self.command.transact;
        let read_index = if own.reads.is_empty() { at.index } else { own.read_index };
        let encode = |reads| {
            let Bulk { clears, parts, .. } = &self.command;
            let transact = Transact { read_index, reads, ..own.clone() };
            if clears.is_empty() && parts.is_empty() {
                return transact.into_body();
            }
            let bulk = Bulk { transact, clears: clears.clone(), parts: parts.clone() };
            bulk.check_size().map(|()| Command::Bulk(bulk).encode())
        };
        let reads = Vec::from_iter(BTreeSet::from_iter(reads.iter().chain(&own.reads).copied()));
        let exact = (reads.len() <= READS_MAX)
            .then(|| encode(reads).ok())
            .flatten()
            .filter(|body| body.len() <= BODY_BYTES_MAX);
        let body = exact.map_or_else(|| encode(everything()), Ok).map_err(too_large)?;
        let is_marked = self.preconditions.changes_shapes;
        let (version, verdict) = self.send(body, Fence { checked_at: self.known.at.index, is_marked }).await?;
        if verdict == Verdict::Committed && !is_marked {
            self.transactions.shapes.passed(&self.known, version, self.transactions.env.now());
        }
        Ok((version, verdict))
    }

    async fn probe(&self) -> Result<(Version, Verdict)> {
        let Transact { epoch, id, read_index, reads, .. } = &self.command.transact;
        self.send(
            Command::Transact(Builder::new().build(*epoch, *id, *read_index, reads.clone())).encode(),
            Fence::NEVER,
        )
        .await
    }

    /// If this is fenced off, another mark has the same effect.
    async fn ask_to_go_first(&self, at: Version) -> Result<()> {
        let Transactions { env, shapes, .. } = self.transactions;
        shapes.state().yields_until = Some(env.now() + super::YIELD_FOR);
        let empty =
            Builder::new().build(at.epoch, TransactionId::new(at.index, env.random_u128()), at.index, Vec::new());
        self.send(Command::Transact(empty).encode(), Fence { checked_at: at.index, is_marked: true }).await.map(drop)
    }

    async fn send(&self, body: Bytes, fence: Fence) -> Result<(Version, Verdict)> {
        let stamped = Stamp::untimed(self.writer.clone()).put_with(fence, &body);
        let (version, verdict) = self.transactions.append(self.preconditions, stamped, None, self.deadline).await?;
        Ok((version, verdict.expect("it was waited for")))
    }
}

fn everything() -> Vec<u64> {
    vec![AccessPath::Everything.hash()]
}
