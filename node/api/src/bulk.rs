//! Everything that a large transaction does: append its parts, then the entry that commits them.
//!
//! Its facts are never in memory all at once, unless the update's conditions need them: what an operation maps one by one is copied from
//! views as a stream, and leaves for the log part by part. Parts change nothing by themselves. If this node fails before the last entry, or
//! the transaction has a conflict, they expire in the log.

use crate::settings::{Settings, SettingsWrite};
use crate::transact::{NO_FENCE, Preconditions, Sender, Transactions, judge, too_large};
use crate::version::resolve::reason_by;
use beam_engine::{Change, Large, QueryError, StreamedMap};
use beam_fanout::snapshot::{Wanted, facts, graph_facts};
use beam_fanout::{Question, Tally, Topic};
use beam_remote::view::Asking;
use beam_wire::command::{Builder, Bulk, Command, PartBuilder, Verdict, Writer};
use beam_wire::env::Size;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::api::Effect;
use beam_wire::message::condition::Condition;
use beam_wire::message::options::ApiUpdateWith;
use beam_wire::message::view::{Counts, ViewCount};
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Code, Fact, LogIndex, Range, Space, Term, TermId, TransactionId, Version};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{FuturesOrdered, StreamExt};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// Parts that wait for the log: 4 MB.
const PARTS_IN_FLIGHT: usize = 4;

/// How long cleared graphs may take to count.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause before a part is appended again after the node was overloaded.
const PAUSE: Duration = Duration::from_millis(500);

/// A large update whose parts are in the log. It has changed nothing yet.
pub(super) struct Staged {
    preconditions: Preconditions,
    /// The entry that commits the parts.
    body: Bytes,
    /// How many facts it changes. None unless that was asked for, or if the cleared graphs took too long to count.
    effect: Option<Effect>,
}

impl Transactions {
    /// Appends the parts of an update that was planned at the version `read`.
    pub(super) async fn stage(
        &self,
        request: &ApiUpdateWith,
        read: Version,
        large: Large,
        mut reads: Vec<u64>,
        deadline: Instant,
    ) -> Result<Staged, CallError> {
        self.format.check_takes_bulks().await?;
        let (id, counted) = (request.update.id, request.counted);
        let Large { mut planned, maps } = large;
        // Views would reject a part with an invalid term, and could not name the term.
        planned
            .terms
            .values()
            .try_for_each(Term::check)
            .map_err(|error| CallError::never(Code::Invalid, error.to_string()))?;
        // The rights of the update have been checked.
        self.settings
            .check(planned.inserts.iter().map(SettingsWrite::of_insert).max().unwrap_or_default(), true)
            .await?;
        let mut parts = Parts::new(self, id, read, deadline);
        // The maps come first, because they may take back planned inserts.
        for map in &maps {
            self.map_all(map, read, &mut planned.inserts, |id| planned.terms.get(id), &mut parts, deadline).await?;
        }
        for (facts, insert) in [(&planned.deletes, false), (&planned.inserts, true)] {
            for fact in facts {
                parts.add(insert, fact, |id| planned.terms.get(id)).await?;
            }
        }
        let Effect { inserted, deleted, .. } = parts.effect;
        let exact = inserted + deleted == 0;
        let kept = self.settings.to_keep(&planned.clears, read, &mut reads, deadline).await?;
        for fact in kept.iter().filter(|fact| !planned.deletes.contains(fact)) {
            parts.add(true, fact, |_| None).await?;
        }
        let parts = parts.finish().await?;
        let cleared = if counted { self.count(&planned.clears, read).await } else { None };
        let cleared = cleared.map(|cleared| cleared.saturating_sub(kept.len() as u64));
        let effect = cleared.map(|cleared| Effect { inserted, deleted: deleted + cleared, exact });
        let transact = Condition::transact(request.condition.as_ref(), Builder::new(), id, read, reads);
        let bulk = Bulk { transact, clears: planned.clears, parts };
        let mut preconditions = Preconditions::of_bulk(&bulk);
        preconditions.changes_shapes |=
            planned.deletes.iter().chain(&planned.inserts).any(|fact| fact.graph == RESERVED.shapes);
        bulk.check_size().map_err(too_large)?;
        Ok(Staged { preconditions, body: Command::Bulk(bulk).encode(), effect })
    }

    /// Commits the parts of an update. Returns its version, and how many facts it has changed if that is known.
    pub(super) async fn commit_staged(
        &self,
        Staged { preconditions, body, effect }: Staged,
        writer: &Writer,
        deadline: Instant,
    ) -> Result<(Version, Option<Effect>), CallError> {
        match self.commit(preconditions, body, writer, true, deadline).await? {
            // What an earlier request has changed is unknown.
            (version, Some(verdict @ Verdict::Duplicate { .. })) => Ok((judge(version, verdict)?, None)),
            (version, Some(verdict)) => Ok((judge(version, verdict)?, effect)),
            (version, None) => Ok((version, effect)),
        }
    }

    /// Commits the last entry of a client's large transaction. If it clears all graphs, the settings are added to it.
    pub(super) async fn commit_bulk(
        &self,
        preconditions: Preconditions,
        body: Bytes,
        Sender { writer, is_admin }: &Sender,
        deadline: Instant,
    ) -> Result<(Version, Option<Verdict>), CallError> {
        let Ok(Command::Bulk(bulk)) = Command::decode(&body) else { unreachable!("the command has been checked") };
        self.settings.check(self.write_of_pieces(&bulk, deadline).await?, *is_admin).await?;
        if let Some(outcome) = self.commit_as_deletes(&bulk, writer, deadline).await? {
            return Ok(outcome);
        }
        if Settings::swept(&bulk.clears).is_empty() {
            drop(bulk);
            return self.commit(preconditions, body, writer, true, deadline).await;
        }
        let is_blind = bulk.transact.reads.is_empty();
        loop {
            let (mut bulk, read) = (bulk.clone(), self.versions.tail(deadline).await?);
            let mut parts = Parts::new(self, preconditions.id, read, deadline);
            for fact in self.settings.to_keep(&bulk.clears, read, &mut bulk.transact.reads, deadline).await? {
                parts.add(true, &fact, |_| None).await?;
            }
            bulk.parts.extend(parts.finish().await?);
            // What is kept was read at `read`, so a later change of it must be a conflict, whatever the client claims to have read.
            if is_blind || bulk.transact.read_index > read.index {
                bulk.transact.read_index = read.index;
            }
            bulk.check_size().map_err(too_large)?;
            match self.commit(preconditions, Command::Bulk(bulk).encode(), writer, true, deadline).await? {
                // The client has read nothing, so the conflict is none of its own.
                (_, Some(Verdict::Conflict { .. })) if is_blind && self.env.now() + PAUSE < deadline => {
                    self.env.sleep(PAUSE).await;
                }
                outcome => return Ok(outcome),
            }
        }
    }

    /// Appends an entry with a part, or a piece of one. Waits while the cluster is overloaded.
    async fn append_part(
        &self,
        preconditions: Preconditions,
        body: Bytes,
        deadline: Instant,
    ) -> Result<LogIndex, CallError> {
        loop {
            let appended = async {
                self.versions.hold_back().await?;
                self.append(preconditions, body.clone(), Some(NO_FENCE), deadline).await
            };
            match appended.await {
                Ok((version, Some(verdict))) => return Ok(judge(version, verdict)?.index),
                Ok((version, None)) => return Ok(version.index),
                Err(error) if error.code == Code::Overloaded && self.env.now() + PAUSE < deadline => {
                    self.env.sleep(PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// The number of facts in some graphs; none if that takes too long.
    async fn count(&self, graphs: &[GraphPattern], at: Version) -> Option<u64> {
        let patterns =
            graphs.iter().map(|graph| Pattern { subject: None, predicate: None, object: None, graph: *graph });
        let question = CountAll { at, patterns: patterns.collect() };
        if graphs.is_empty() {
            return Some(0);
        }
        let counted = self.fanout.ask(&question, self.env.now() + COUNT_TIMEOUT, &Tally::default()).await;
        counted.ok().map(|counted| counted.found.iter().sum())
    }

    /// Maps each fact of a version, as it arrives from the views.
    async fn map_all<'t>(
        &self,
        map: &StreamedMap,
        at: Version,
        planned_inserts: &mut BTreeSet<Fact>,
        term: impl Fn(&TermId) -> Option<&'t Term> + Copy,
        parts: &mut Parts<'_>,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let wanted = Wanted { at, graphs: map.graphs(), idle: reason_by(self.env.now(), deadline) - self.env.now() };
        let mapping = async {
            let tally = Tally::default();
            let mut pages = match graph_facts(&self.env, &self.fanout, wanted, &tally) {
                Some(pages) => pages,
                None => facts::stream(&self.env, self.fanout.views().clone(), wanted),
            };
            while let Some(batch) = parts.meanwhile(pages.next()).await?.transpose()? {
                for stored in &batch {
                    for (change, fact) in map.changes(stored) {
                        if change == Change::Delete {
                            planned_inserts.remove(&fact);
                        }
                        parts.add(change == Change::Insert, check_mapped(&fact)?, term).await?;
                    }
                }
            }
            Ok(())
        };
        let timed_out = |_| Err(CallError::never(Code::Deadline, "the update exceeded its deadline"));
        self.env.timeout_at(deadline, mapping).await.unwrap_or_else(timed_out)
    }
}

/// Facts that are mapped as a stream were not checked when the update was planned. They may not be in a reserved graph.
fn check_mapped(fact: &Fact) -> Result<&Fact, CallError> {
    match fact.graph {
        graph if graph == RESERVED.union => Err(QueryError::writes_union().into()),
        graph if RESERVED.is_system(&graph) => {
            let message =
                "a large operation cannot change the settings or the shapes through a variable: name their graph";
            Err(CallError::never(Code::TooLarge, message))
        }
        _ => Ok(fact),
    }
}

/// Asks for the number of facts that match some patterns.
struct CountAll {
    at: Version,
    patterns: Vec<Pattern>,
}

impl Question for CountAll {
    type Call = ViewCount;
    type Found = u64;

    fn topic(&self) -> Topic<'_> {
        Topic { asking: Asking::Scan, at: self.at, space: Some(Space::Subject), wanted: &[Range::ALL] }
    }

    fn request(&self, range: Range) -> ViewCount {
        ViewCount { at: self.at, space: Space::Subject, range, patterns: self.patterns.clone(), limit: u64::MAX }
    }

    fn take(&self, _: &ViewCount, reply: Counts) -> Result<Vec<u64>, CallError> {
        Ok(reply.counts)
    }
}

/// The parts of a transaction.
pub(crate) struct Parts<'a> {
    transactions: &'a Transactions,
    id: TransactionId,
    read: Version,
    deadline: Instant,
    builder: PartBuilder,
    appending: FuturesOrdered<BoxFuture<'a, Result<Vec<LogIndex>, CallError>>>,
    appended: Vec<Vec<LogIndex>>,
    /// The facts so far.
    effect: Effect,
}

impl<'a> Parts<'a> {
    pub fn new(transactions: &'a Transactions, id: TransactionId, read: Version, deadline: Instant) -> Parts<'a> {
        let (builder, appending) = (PartBuilder::new(), FuturesOrdered::new());
        let effect = Effect { inserted: 0, deleted: 0, exact: false };
        Parts { transactions, id, read, deadline, builder, appending, appended: Vec::new(), effect }
    }

    /// Adds a fact to insert or to delete.
    pub async fn add<'t>(
        &mut self,
        insert: bool,
        fact: &Fact,
        term: impl Fn(&TermId) -> Option<&'t Term>,
    ) -> Result<(), CallError> {
        self.builder.add(insert, fact, term);
        *if insert { &mut self.effect.inserted } else { &mut self.effect.deleted } += 1;
        let is_full = self.transactions.env.sizes().is_reached(Size::PartBytes, self.builder.bytes());
        if is_full { self.send().await } else { Ok(()) }
    }

    /// Appends the current part. Waits while too many are on their way.
    async fn send(&mut self) -> Result<(), CallError> {
        let part = std::mem::take(&mut self.builder).build(self.id);
        part.check_size().map_err(too_large)?;
        let bodies = part.into_bodies();
        let (transactions, id, read, deadline) = (self.transactions, self.id, self.read, self.deadline);
        self.appending.push_back(Box::pin(async move {
            let preconditions = Preconditions {
                epoch: read.epoch,
                id,
                read_index: read.index,
                blind: true,
                is_part: true,
                changes_shapes: false,
            };
            let mut entries = Vec::new();
            for body in bodies {
                entries.push(transactions.append_part(preconditions, body, deadline).await?);
            }
            Ok(entries)
        }));
        while self.appending.len() >= PARTS_IN_FLIGHT {
            self.received().await?;
        }
        Ok(())
    }

    /// Awaits the next facts. Parts on their way advance only while this or another method is awaited.
    pub async fn meanwhile<T>(&mut self, next: impl Future<Output = T>) -> Result<T, CallError> {
        let mut next = std::pin::pin!(next);
        loop {
            tokio::select! {
                biased;
                Some(entries) = self.appending.next() => self.appended.push(entries?),
                next = &mut next => return Ok(next),
            }
        }
    }

    async fn received(&mut self) -> Result<(), CallError> {
        if let Some(entries) = self.appending.next().await {
            self.appended.push(entries?);
        }
        Ok(())
    }

    /// The entries of all parts.
    pub async fn finish(mut self) -> Result<Vec<Vec<LogIndex>>, CallError> {
        if !self.builder.is_empty() {
            self.send().await?;
        }
        while !self.appending.is_empty() {
            self.received().await?;
        }
        Ok(self.appended)
    }
}
