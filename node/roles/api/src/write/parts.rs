//! Collects the facts of a write of any size, and reads the parts of a transaction back from the
//! log.
//!
//! Many facts leave for the log part by part, so they are never in memory all at once. If the
//! transaction is not committed, its parts are [released](crate::space::uncommitted).

use super::settings::check_settings;
use super::verdict::{check_triple_terms, too_large};
use super::{AwaitVerdict, Growth, PlannedWrite, SettingsWrite, Writes, own_envelope};
use crate::space::uncommitted::Hold;
use beam_engine::Change;
use beam_wire::command::{
    BULK_FORMAT, Builder, Bulk, Command, JOINED_BYTES_MAX, Part, PartBuilder, Transact,
};
use beam_wire::database::{Envelope, bare};
use beam_wire::env::Size;
use beam_wire::fact::GraphPattern;
use beam_wire::message::log::{BODY_BYTES_MAX, Entry};
use beam_wire::settings::{RESERVED, governs_validation};
use beam_wire::{CallError, Code, Epoch, Fact, LogIndex, Term, TermId, TransactionId, Version};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{FuturesOrdered, StreamExt};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use tokio::time::Instant;

/// The number of parts that may wait for the log at once, 4 MB in all.
const PARTS_IN_FLIGHT: usize = 4;
/// Facts of this size fit into the entry that commits them, beside its read set, its clears and a
/// receipt.
const INLINE_BYTES_MAX: usize = BODY_BYTES_MAX - (128 << 10);

/// The facts of a write, while they are collected.
pub(crate) struct Parts<'a> {
    writes: &'a Writes,
    id: TransactionId,
    /// The version at which to look up the terms of facts that were added only with ids.
    read: Version,
    deadline: Instant,
    builder: PartBuilder,
    appending: FuturesOrdered<BoxFuture<'a, Result<Vec<LogIndex>, CallError>>>,
    collected: Collected,
}

/// All facts of a write.
#[derive(Default)]
pub(crate) struct Collected {
    /// The facts for the entry that commits the write.
    pub(super) inline: Builder,
    /// The entries of the parts.
    pub(super) parts: Vec<Vec<LogIndex>>,
    pub inserts: u64,
    pub deletes: u64,
    settings: SettingsWrite,
    changes_shapes: bool,
    /// Keeps the parts from being released as abandoned; none before the first part.
    hold: Option<Arc<Hold>>,
}

impl Collected {
    /// Makes the write that clears some graphs, and then changes these facts. `transact` builds the
    /// last entry, with the id and the reads.
    pub fn into_write(
        self,
        clears: Vec<GraphPattern>,
        transact: impl FnOnce(Builder) -> Transact,
    ) -> Result<PlannedWrite, CallError> {
        let mut write =
            PlannedWrite::new(Bulk { transact: transact(self.inline), clears, parts: self.parts })?;
        write.settings = write.settings.max(self.settings);
        write.changes_shapes |= self.changes_shapes;
        write.has_shape_facts |= self.changes_shapes;
        write.own_parts = self.hold.inspect(|hold| hold.release_at_end(false));
        Ok(write)
    }
}

impl<'a> Parts<'a> {
    pub fn new(
        writes: &'a Writes,
        id: TransactionId,
        read: Version,
        deadline: Instant,
    ) -> Parts<'a> {
        Parts {
            writes,
            id,
            read,
            deadline,
            builder: PartBuilder::new(),
            appending: FuturesOrdered::new(),
            collected: Collected::default(),
        }
    }

    /// Continues with the facts that [`Parts::pause`] has returned.
    pub fn after(self, collected: Collected) -> Parts<'a> {
        Parts { collected, ..self }
    }

    /// Appends all facts so far, for a write that gets more of them in a later call. They are
    /// released if no write is made of them.
    pub async fn pause(mut self) -> Result<Collected, CallError> {
        let parts = self.send_rest().await;
        if let Some(hold) = &self.collected.hold {
            hold.release_at_end(true);
        }
        Ok(Collected { parts: parts?, ..self.collected })
    }

    /// Adds a fact to insert or to delete. `term` returns the terms that the database may not have.
    pub async fn add<'t>(
        &mut self,
        change: Change,
        fact: &Fact,
        term: impl Fn(&TermId) -> Option<&'t Term>,
    ) -> Result<(), CallError> {
        let collected = &mut self.collected;
        match change {
            Change::Insert => collected.inserts += 1,
            Change::Delete => collected.deletes += 1,
        }
        if RESERVED.is_system(&fact.graph) {
            collected.settings = collected.settings.max(SettingsWrite::Settings);
            collected.changes_shapes |= governs_validation(fact);
        }

        self.builder.add(change == Change::Insert, fact, term);
        let is_full = self.writes.env.sizes().is_reached(Size::PartBytes, self.builder.bytes());
        if is_full { self.send().await } else { Ok(()) }
    }

    /// Awaits `next`, and drives the appends of parts meanwhile. Appends advance only while a
    /// method of this type is awaited.
    pub async fn meanwhile<T>(&mut self, next: impl Future<Output = T>) -> Result<T, CallError> {
        let mut next = std::pin::pin!(next);
        loop {
            tokio::select! {
                biased;
                Some(entries) = self.appending.next() => self.note(entries)?,
                next = &mut next => return Ok(next),
            }
        }
    }

    /// Returns all collected facts. A few facts stay in the entry that commits them, which saves a
    /// round trip to the log and a checkpoint in each view. Otherwise the rest is appended as a
    /// part.
    pub async fn finish(mut self) -> Result<Collected, CallError> {
        match Box::pin(self.as_inline()).await? {
            Some(inline) => Ok(Collected { inline, ..self.collected }),
            None => Ok(Collected { parts: self.send_rest().await?, ..self.collected }),
        }
    }

    /// Appends what is left, and returns the entries of all parts.
    pub(super) async fn send_rest(&mut self) -> Result<Vec<Vec<LogIndex>>, CallError> {
        if !self.builder.is_empty() {
            self.send().await?;
        }
        while !self.appending.is_empty() {
            self.received().await?;
        }
        let mut parts = std::mem::take(&mut self.collected.parts);
        let growth = if self.collected.inserts > 0 { Growth::Inserts } else { Growth::None };
        Box::pin(self.writes.name_entries_once(
            self.read.epoch,
            self.id,
            &mut parts,
            growth,
            self.deadline,
        ))
        .await?;
        Ok(parts)
    }

    /// Returns all facts with their terms, for the entry that commits them; none if they need a
    /// part.
    async fn as_inline(&mut self) -> Result<Option<Builder>, CallError> {
        let has_parts = !self.appending.is_empty() || !self.collected.parts.is_empty();
        let are_many = self.writes.env.sizes().is_exceeded(Size::EntryFacts, self.builder.len());
        if has_parts || are_many || self.builder.bytes() > INLINE_BYTES_MAX {
            return Ok(None);
        }
        let part = self.builder.clone().build(self.id);
        let source = self.writes.sources.at(self.read, self.deadline);
        let found = source.terms_within(part.known.clone(), INLINE_BYTES_MAX).await?;
        Ok(found.and_then(|found| with_terms(&part, &found.into_iter().collect())))
    }

    /// Appends the current part. Waits while too many are on their way.
    async fn send(&mut self) -> Result<(), CallError> {
        let part = std::mem::take(&mut self.builder).build(self.id);
        part.check_size().map_err(too_large)?;
        check_settings(&part.terms, &part.inserts)?;
        if part.format() > BULK_FORMAT {
            self.writes.format.check_takes_long_facts(self.read.epoch).await?;
        }
        let growth = Growth::of(&part.terms, &part.inserts);
        let bodies = part.into_bodies();

        let Parts { writes, id, read, deadline, .. } = *self;
        self.collected.hold.get_or_insert_with(|| writes.hold(id, read.epoch));
        self.appending.push_back(Box::pin(async move {
            let mut entries = Vec::new();
            for body in bodies {
                let (version, _) = writes
                    .append_part(read.epoch, id, body, growth, AwaitVerdict::IfUncertain, deadline)
                    .await?;
                entries.push(version.index);
            }
            Ok(entries)
        }));
        while self.appending.len() >= PARTS_IN_FLIGHT {
            self.received().await?;
        }
        Ok(())
    }

    async fn received(&mut self) -> Result<(), CallError> {
        match self.appending.next().await {
            Some(entries) => self.note(entries),
            None => Ok(()),
        }
    }

    /// Records the entries of an appended part. If the part was finally refused, the write has
    /// failed, and its parts are released.
    fn note(&mut self, entries: Result<Vec<LogIndex>, CallError>) -> Result<(), CallError> {
        if entries.as_ref().is_err_and(super::run::is_final)
            && let Some(hold) = &self.collected.hold
        {
            hold.release_at_end(true);
        }
        self.collected.parts.push(entries?);
        Ok(())
    }
}

/// Returns the facts of a part with all their terms. `known` has the terms of which the part has
/// only ids. Returns none if the facts do not fit into one entry with these terms.
fn with_terms(part: &Part, known: &HashMap<TermId, Term>) -> Option<Builder> {
    // Each fact gets copies of its terms for a moment, and thousands may share a long one.
    const COPIED_BYTES_MAX: usize = 16 * INLINE_BYTES_MAX;

    let table: Vec<&Term> = part
        .terms
        .iter()
        .map(Some)
        .chain(part.known.iter().map(|id| known.get(id)))
        .collect::<Option<_>>()?;
    let term = |position: u32| table[position as usize].clone();
    let mut builder = Builder::new();
    let mut copied_bytes = 0;
    for (change, facts) in [(Change::Delete, &part.deletes), (Change::Insert, &part.inserts)] {
        let add = if change == Change::Insert { Builder::insert } else { Builder::delete };
        for fact in facts {
            let triple = [fact.subject, fact.predicate, fact.object].map(term);
            let graph = fact.graph.map(term);
            copied_bytes += Builder::bytes_of(&triple, graph.as_ref());
            add(&mut builder, triple, graph).ok()?;
            if copied_bytes > COPIED_BYTES_MAX || builder.bytes() > INLINE_BYTES_MAX {
                return None;
            }
        }
    }
    Some(builder)
}

impl Writes {
    /// The part in these entries of the log, with the ids of its terms. None if they hold no valid
    /// part of this database.
    pub(crate) async fn read_part(
        &self,
        epoch: Epoch,
        entries: &[LogIndex],
    ) -> Result<Option<(Part, Vec<TermId>)>, CallError> {
        let mut joined = Vec::new();
        for index in entries {
            if joined.len() <= JOINED_BYTES_MAX {
                let Some(piece) = self.piece_at(epoch, *index).await? else { return Ok(None) };
                joined.extend(piece);
            }
        }
        if Envelope::is_on(&joined) {
            return Err(own_envelope());
        }
        check_triple_terms(&joined)?;
        Ok(match Command::decode_with_ids(&joined) {
            Ok((Command::Part(part), ids)) => Some((part, ids)),
            _ => None,
        })
    }

    /// Makes `parts` name each entry only once, as a commit must. The log gives equal bulk entries
    /// the same index. So a repeated part is dropped from the list, and a repeated piece is
    /// appended again for each further use. These copies take the lane of small entries, where each
    /// gets its own index. They go one at a time, which stays within any window of appends.
    pub(crate) async fn name_entries_once(
        &self,
        epoch: Epoch,
        id: TransactionId,
        parts: &mut Vec<Vec<LogIndex>>,
        growth: Growth,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let mut seen_parts = HashSet::new();
        let mut seen_entries = HashSet::new();
        parts.retain(|entries| seen_parts.insert(entries.clone()));

        for index in parts.iter_mut().flatten().filter(|index| !seen_entries.insert(**index)) {
            let is_own_piece = |body: &Bytes| {
                matches!(
                    Command::decode(body),
                    Ok(Command::Piece(piece))
                        if piece.id == id
                )
            };
            let named_twice = || {
                CallError::never(
                    Code::Invalid,
                    format!("malformed command: entry {index} is named twice"),
                )
            };
            let body =
                self.body_at(epoch, *index).await?.filter(is_own_piece).ok_or_else(named_twice)?;
            let _admitted = self.admit(&body, growth, true, deadline).await?;
            *index = self.shared.appender.append(body, deadline).await?.index;
        }
        Ok(())
    }

    /// The bytes of a piece, or the command of any other entry.
    async fn piece_at(&self, epoch: Epoch, index: LogIndex) -> Result<Option<Vec<u8>>, CallError> {
        Ok(self.body_at(epoch, index).await?.map(|body| match Command::decode(&body) {
            Ok(Command::Piece(piece)) => piece.bytes.into(),
            _ => bare(&body).to_vec(),
        }))
    }

    /// Reads the body of the entry at an index. Returns none for an entry of another database: a
    /// client may name any index.
    async fn body_at(&self, epoch: Epoch, index: LogIndex) -> Result<Option<Bytes>, CallError> {
        let mut reader = self.shared.log.read(Some(epoch), index, true);
        while let Some(frame) = reader.next().await? {
            let Some(entry) =
                index.0.checked_sub(frame.first.0).and_then(|i| frame.entries.get(i as usize))
            else {
                continue;
            };
            let Entry::Data { body, .. } = entry else { return Ok(Some(Bytes::new())) };
            return Ok((Envelope::of(body) == self.envelope()).then(|| body.clone()));
        }
        Err(CallError::elsewhere(
            Code::Unavailable,
            format!("a log node ended the stream before entry {index}"),
        ))
    }
}
