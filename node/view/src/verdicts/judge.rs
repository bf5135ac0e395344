//! Applies the rules of the [parent module](super) to one entry after another.
//!
//! Only committed commands change the state: their ids are added, and the write history notes their index for each
//! access path of each fact that they write, whether or not that changes anything. All indexes count towards the window
//! W, including those without data.
//!
//! A new epoch changes nothing but the epoch. The entries up to there are still in the log, so their writes and ids
//! keep counting, and a transaction of the new epoch may have read, or got its id, before the epoch began. Only a recovery
//! from views begins with a [blank state](super::checkpoint::write_blank).

use super::parts::{Completeness, StagedPart, StagedParts, StoredParts};
use super::write_history::{SLOTS_PER_CHUNK, SlotSet, WriteHistory, hash_clear, hash_slot};
use crate::storage::{ClearedGraphs, Rules, StorageError};
use beam_wire::command::{
    AccessPath, Bulk, Command, CommandError, FORMAT, FactRef, Fence, Genesis, JOINED_BYTES_MAX, LIMITS_FORMAT,
    NewEpoch, Part, Rejection, SPARING_FORMAT, Stamp, Transact, Verdict,
};
use beam_wire::message::condition::Receipt;
use beam_wire::message::log::Entry;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{Fact, LogIndex, Point, SetHash, Term, TermId, TransactionId};
use std::collections::{BTreeSet, HashMap, VecDeque};

/// The format in force until the genesis sets one.
const FIRST_FORMAT: u16 = 1;

/// The state that verdicts are made from.
pub struct VerdictState {
    judged: LogIndex,
    rules: Option<Rules>,
    history: WriteHistory,
    /// Chunks of the history that were written since the last checkpoint.
    dirty: Vec<bool>,
    /// The newest command format that this program reads.
    newest_format: u16,
    /// The index at which each id was committed, for the last W indexes.
    ids: HashMap<TransactionId, LogIndex>,
    /// The same by index, oldest first.
    committed: VecDeque<(LogIndex, TransactionId)>,
    /// Whether an id from before this index was committed is not known, however recent it is.
    known_from: LogIndex,
    /// The last committed transaction with a marked [`Fence`].
    pub(super) marked: LogIndex,
    /// The parts of large transactions that are not committed yet.
    staged: StagedParts,
    /// The hash of history, ids and staged parts.
    hash: SetHash,
}

/// The result of judging an entry.
#[derive(Debug)]
pub enum Judged {
    /// The entry has no data.
    NoData,
    /// The command is not committed and changes nothing.
    Refused(Verdict),
    /// The command changed the rules, but no facts.
    RulesChanged,
    /// A new epoch began. No facts were changed.
    EpochBegan(NewEpoch),
    /// The transaction is committed, and must be applied.
    Committed(Box<WrittenFacts>),
    /// A part of a large transaction. Its body must be stored, or evicted. What it would write is known unless it is a piece.
    Staged(TransactionId, Option<Box<WrittenFacts>>),
    /// The large transaction is committed, and must be applied. The writes of its parts are not in the history yet.
    Bulk(Box<CommittedBulk>),
}

/// What a committed transaction writes, or a part of it.
#[derive(Debug)]
pub struct WrittenFacts {
    /// The terms that the dictionary may lack: the first ones of the term table.
    pub terms: Vec<Term>,
    /// The ids of the whole term table.
    pub ids: Vec<TermId>,
    /// Their points.
    pub points: Vec<Point>,
    /// Facts to delete, before the inserts.
    pub deletes: Vec<FactRef>,
    /// Facts to insert.
    pub inserts: Vec<FactRef>,
}

impl WrittenFacts {
    fn new(terms: Vec<Term>, ids: Vec<TermId>, deletes: Vec<FactRef>, inserts: Vec<FactRef>) -> WrittenFacts {
        let points = ids.iter().map(TermId::point).collect();
        WrittenFacts { terms, ids, points, deletes, inserts }
    }

    /// What a part writes, given the ids of its term table.
    pub fn of_part(part: Part, ids: Vec<TermId>) -> WrittenFacts {
        WrittenFacts::new(part.terms, ids, part.deletes, part.inserts)
    }

    /// Adds a fact to delete. Its terms are appended to the table, even if that has them.
    pub fn add_delete(&mut self, fact: &Fact) {
        let mut position = |id: TermId| {
            self.ids.push(id);
            self.points.push(id.point());
            self.ids.len() as u32 - 1
        };
        let [subject, predicate, object] = [fact.subject, fact.predicate, fact.object].map(&mut position);
        let graph = (fact.graph != TermId::DEFAULT_GRAPH).then(|| position(fact.graph));
        self.deletes.push(FactRef { subject, predicate, object, graph });
    }

    /// Calls `each` with the hashes of the access paths of its facts, so many at a time that their slots fit the processor's cache.
    pub fn for_access_paths(&self, mut each: impl FnMut(&[u64])) {
        let default_graph = TermId::DEFAULT_GRAPH.point();
        let point = |term: u32| self.points[term as usize];
        let mut hashes = Vec::new();
        for facts in self.deletes.chunks(128).chain(self.inserts.chunks(128)) {
            hashes.clear();
            for FactRef { subject, predicate, object, graph } in facts {
                let graph = graph.map_or(default_graph, point);
                hashes.extend(AccessPath::classes([point(*subject), point(*predicate), point(*object), graph]));
            }
            each(&hashes);
        }
    }
}

/// A committed transaction of several entries, or one that clears graphs.
#[derive(Debug)]
pub struct CommittedBulk {
    /// Its id.
    pub id: TransactionId,
    /// The graphs that it clears, before anything else.
    pub clears: Vec<ClearedGraphs>,
    /// The facts in its own entry.
    pub own: WrittenFacts,
    /// The entries of each part.
    pub parts: Vec<Vec<LogIndex>>,
    /// Whether it may delete facts one by one.
    pub deletes: bool,
}

/// An entry puts a command format in force that this program cannot read. The view must stop, because it could misread
/// what follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "entry {index} puts command format {format} in force, and this version of Beam reads formats up to {reads}: \
     install a newer beam on this node; its data is kept"
)]
pub struct UnknownFormat {
    /// The entry.
    pub index: LogIndex,
    /// The format.
    pub format: u16,
    /// The newest format that this program reads.
    pub reads: u16,
}

/// Why an entry cannot be judged.
#[derive(Debug, thiserror::Error)]
pub enum JudgeError {
    /// It needs a newer program.
    #[error(transparent)]
    UnknownFormat(#[from] UnknownFormat),
    /// A part cannot be read.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// An older program may commit it, so rejecting it could make replicas differ.
    #[error(
        "it commits a transaction with a part of more than {} MiB, which no client of Beam writes. Command format \
         {LIMITS_FORMAT} rejects such entries",
        JOINED_BYTES_MAX >> 20
    )]
    PartTooLarge,
    /// It commits parts whose bodies must be read from the log again.
    #[error("it commits {} parts that are not on the disk", .parts.len())]
    Evicted {
        /// Their entries.
        parts: BTreeSet<LogIndex>,
    },
}

impl VerdictState {
    /// The state before the first entry. Index 0 of a log never has data.
    pub fn new() -> VerdictState {
        VerdictState {
            judged: LogIndex(0),
            rules: None,
            history: WriteHistory::new(0),
            dirty: Vec::new(),
            newest_format: FORMAT,
            ids: HashMap::new(),
            committed: VecDeque::new(),
            known_from: LogIndex(0),
            marked: LogIndex(0),
            staged: StagedParts::default(),
            hash: SetHash::default(),
        }
    }

    /// The state at `judged`, from a checkpoint. `hash` is that of history, ids and staged parts.
    pub fn restore(
        judged: LogIndex,
        rules: Option<Rules>,
        history: WriteHistory,
        committed: impl IntoIterator<Item = (LogIndex, TransactionId)>,
        staged: StagedParts,
        hash: SetHash,
    ) -> VerdictState {
        let committed: VecDeque<_> = committed.into_iter().collect();
        let ids = committed.iter().map(|(index, id)| (*id, *index)).collect();
        let dirty = vec![false; history.chunks()];
        VerdictState { judged, rules, history, dirty, ids, committed, staged, hash, ..VerdictState::new() }
    }

    /// Notes that nothing is known of the entries before an index. That is within the window only after a blank
    /// checkpoint.
    pub fn set_known_from(&mut self, index: LogIndex) {
        // Index 0 has no data.
        self.known_from = if index > LogIndex(1) { index } else { LogIndex(0) };
    }

    /// Limits the newest format that is read, to stop at the same entry as an older program.
    pub fn set_newest_format(&mut self, format: u16) {
        self.newest_format = format;
    }

    /// Fails if the format in force cannot be read. That happens when the data was copied from a view of a newer
    /// program.
    pub fn check_format(&self) -> Result<(), UnknownFormat> {
        self.rules.as_ref().map_or(Ok(()), |rules| self.check_readable(self.judged, rules.format))
    }

    fn check_readable(&self, index: LogIndex, format: u16) -> Result<(), UnknownFormat> {
        let reads = self.newest_format;
        if format > reads { Err(UnknownFormat { index, format, reads }) } else { Ok(()) }
    }

    /// The newest index that was judged.
    pub fn judged(&self) -> LogIndex {
        self.judged
    }

    /// The rules in force; none before the genesis.
    pub fn rules(&self) -> Option<&Rules> {
        self.rules.as_ref()
    }

    /// The write history. Clones share it, and may read while it is written.
    pub fn history(&self) -> &WriteHistory {
        &self.history
    }

    /// The hash of history, ids and staged parts: equal for equal states.
    pub fn hash(&self) -> SetHash {
        self.hash
    }

    /// The ids that were committed after an index, oldest first.
    pub fn committed_after(&self, index: LogIndex) -> impl Iterator<Item = &(LogIndex, TransactionId)> {
        let start = self.committed.partition_point(|(i, _)| *i <= index);
        self.committed.range(start..)
    }

    /// The chunks of the history that were written since the last call.
    pub fn take_dirty(&mut self) -> Vec<usize> {
        let chunks = self.dirty.iter().enumerate().filter(|(_, dirty)| **dirty).map(|(i, _)| i).collect();
        self.dirty.fill(false);
        chunks
    }

    /// The parts whose bodies are no longer needed once the next checkpoint is written.
    pub fn take_dropped_parts(&mut self) -> Vec<LogIndex> {
        self.staged.take_dropped()
    }

    /// The parts of large transactions that are not committed yet.
    pub fn staged(&self) -> &StagedParts {
        &self.staged
    }

    /// As [`StagedParts::evict`]. That changes no verdict.
    pub fn evict_part(&mut self, index: LogIndex, id: TransactionId) -> Option<Vec<u8>> {
        self.staged.evict(index, id)
    }

    /// Drops all parts of the transactions that have evicted ones, as if they had expired.
    pub(super) fn drop_evicted(&mut self) {
        for id in self.staged.with_evicted() {
            self.hash -= self.staged.drop_of(&id);
        }
    }

    /// Judges the next entry. `stored` has the bodies of all parts so far.
    ///
    /// # Panics
    /// If `index` does not follow the last one judged.
    pub fn judge(&mut self, index: LogIndex, entry: &Entry, stored: &dyn StoredParts) -> Result<Judged, JudgeError> {
        assert_eq!(index, self.judged.next(), "entries are judged in order");
        let judged = match entry {
            Entry::Skip => Judged::NoData,
            Entry::Data { body, .. } => self.judge_body(index, body, stored)?,
        };
        if let (Judged::Committed(_) | Judged::Bulk(_), Entry::Data { body, .. }) = (&judged, entry)
            && Fence::of(body).is_marked
        {
            self.hash -= hash_mark(std::mem::replace(&mut self.marked, index));
            self.hash += hash_mark(index);
        }
        self.judged = index;
        self.drop_expired();
        Ok(judged)
    }

    fn judge_body(&mut self, index: LogIndex, body: &[u8], stored: &dyn StoredParts) -> Result<Judged, JudgeError> {
        let rejected = |rejection| Ok(Judged::Refused(Verdict::Rejected(rejection)));
        let in_force = self.format_in_force();
        match Command::format_of(body) {
            Ok(format) if format <= in_force => {}
            Ok(_) | Err(CommandError::Format { .. }) => return rejected(Rejection::FormatNotInForce),
            Err(CommandError::Malformed(_)) => return rejected(Rejection::Malformed),
        }
        // The body behind a stamp names a format of its own. A program that cannot read that one finds it malformed.
        if Command::format_of(Stamp::strip(body)).is_ok_and(|format| format > in_force) {
            return rejected(Rejection::Malformed);
        }
        let has_limits = in_force >= LIMITS_FORMAT;
        if has_limits && Command::has_too_many_triple_terms(body) {
            return rejected(Rejection::Malformed);
        }
        // This program reads the format: otherwise it would have stopped when that was put in force.
        let Ok((command, ids)) = Command::decode_with_ids(body) else { return rejected(Rejection::Malformed) };
        match (command, &self.rules) {
            (Command::Genesis(_), Some(_)) => rejected(Rejection::SecondGenesis),
            (Command::Genesis(genesis), None) => Ok(self.initialize(index, genesis)?),
            (_, None) => rejected(Rejection::BeforeGenesis),
            // Formats come one after the other. No program has ever judged anything else: it would have been too old.
            (Command::Upgrade(format), Some(rules)) if format > rules.format.saturating_add(1) => {
                rejected(Rejection::FormatNotInForce)
            }
            (Command::Upgrade(format), Some(rules)) => {
                self.check_readable(index, format)?;
                // An upgrade that was delayed must not undo a newer one.
                let format = rules.format.max(format);
                self.rules = Some(Rules { format, ..rules.clone() });
                Ok(Judged::RulesChanged)
            }
            (Command::Begin(begin), Some(rules)) => {
                // The log itself writes an epoch's first entry, with a higher epoch and the index before it. Anything
                // else was proposed by a client.
                if begin.epoch <= rules.epoch || begin.kept.next() != index {
                    return rejected(Rejection::WrongEpoch);
                }
                self.rules = Some(Rules { epoch: begin.epoch, ..rules.clone() });
                Ok(Judged::EpochBegan(begin))
            }
            (Command::Transact(transact), Some(rules)) => {
                match self.refusal(index, rules, &transact, Fence::of(body)) {
                    Some(verdict) => Ok(Judged::Refused(verdict)),
                    None => Ok(Judged::Committed(Box::new(self.commit(index, transact, ids)))),
                }
            }
            (Command::Bulk(bulk), Some(rules)) => match self.refusal(index, rules, &bulk.transact, Fence::of(body)) {
                Some(verdict) => Ok(Judged::Refused(verdict)),
                None => match self.staged.complete(&bulk, stored, has_limits)? {
                    Completeness::Missing => rejected(Rejection::PartMissing),
                    Completeness::Invalid => rejected(Rejection::Malformed),
                    Completeness::TooLarge if has_limits => rejected(Rejection::Malformed),
                    Completeness::TooLarge => Err(JudgeError::PartTooLarge),
                    Completeness::Evicted(parts) => Err(JudgeError::Evicted { parts }),
                    Completeness::Complete { deletes } => {
                        Ok(Judged::Bulk(Box::new(self.commit_bulk(index, bulk, ids, deletes))))
                    }
                },
            },
            (command @ (Command::Part(_) | Command::Piece(_)), Some(rules)) => {
                let (id, part) = StagedPart::of(index, &command, body).expect("both are parts");
                match self.id_refusal(index, rules, &id) {
                    Some(verdict) => Ok(Judged::Refused(verdict)),
                    None => {
                        self.hash += part.hash();
                        self.staged.add(index, id, part);
                        let written = match command {
                            Command::Part(part) => Some(Box::new(WrittenFacts::of_part(part, ids))),
                            _ => None,
                        };
                        Ok(Judged::Staged(id, written))
                    }
                }
            }
        }
    }

    fn format_in_force(&self) -> u16 {
        self.rules.as_ref().map_or(FIRST_FORMAT, |rules| rules.format)
    }

    fn initialize(&mut self, index: LogIndex, genesis: Genesis) -> Result<Judged, UnknownFormat> {
        let Genesis { cluster, epoch, format, slots_log2, window } = genesis;
        self.check_readable(index, format)?;
        self.history = WriteHistory::new(1 << slots_log2);
        self.dirty = vec![false; self.history.chunks()];
        self.rules = Some(Rules { cluster, epoch, format, slots_log2, window });
        Ok(Judged::RulesChanged)
    }

    /// The verdict on a transaction that is not committed; none if it is.
    fn refusal(&self, index: LogIndex, rules: &Rules, transact: &Transact, fence: Fence) -> Option<Verdict> {
        let Transact { epoch, id, read_index, reads, .. } = transact;
        if *epoch != rules.epoch {
            return Some(Verdict::Rejected(Rejection::WrongEpoch));
        }
        // The order of these rules is part of the format.
        if id.born < index && *read_index >= index {
            return Some(Verdict::Rejected(Rejection::ReadAhead));
        }
        if let Some(verdict) = self.id_refusal(index, rules, id) {
            return Some(verdict);
        }
        // A writer reads the key of its receipt to see that it is unused, which no clear can change.
        let has_missed_clear = !reads.is_empty() && self.history.cleared() > *read_index;
        let receipt =
            if has_missed_clear && rules.format >= SPARING_FORMAT { Receipt::inserted_by(transact) } else { None };
        let own_key = receipt.map(|[key, ..]| AccessPath::Subject(TermId::of(key)).hash());
        let written = reads.iter().map(|hash| match Some(*hash) == own_key {
            true => self.history.last_single_write(*hash),
            false => self.history.last_write(*hash),
        });
        let seen = if is_planted(Bug::ConflictOffByOne) { read_index.next() } else { *read_index };
        let conflict = written.into_iter().find(|with| *with > seen).map(|with| Verdict::Conflict { with });
        conflict.or((!fence.admits(self.marked, index)).then_some(Verdict::Rejected(Rejection::Fenced)))
    }

    /// The verdict on an entry whose transaction cannot be committed any more, or not yet.
    fn id_refusal(&self, index: LogIndex, rules: &Rules, id: &TransactionId) -> Option<Verdict> {
        if id.born >= index {
            return Some(Verdict::Rejected(Rejection::BornAhead));
        }
        if index.0 - id.born.0 > rules.window || id.born < self.known_from {
            return Some(Verdict::Expired);
        }
        let first = *self.ids.get(id)?;
        if is_planted(Bug::IdForgotten) && first.0 + 3 < index.0 {
            return None;
        }
        Some(Verdict::Duplicate { of: first })
    }

    fn commit(&mut self, index: LogIndex, transact: Transact, ids: Vec<TermId>) -> WrittenFacts {
        let Transact { id, terms, deletes, inserts, .. } = transact;
        let written = WrittenFacts::new(terms, ids, deletes, inserts);
        self.note_writes(index, &written);
        self.ids.insert(id, index);
        self.committed.push_back((index, id));
        self.hash += hash_id(&id, index);
        // Parts that an earlier attempt has left behind.
        self.hash -= self.staged.drop_of(&id);
        written
    }

    fn commit_bulk(&mut self, index: LogIndex, bulk: Bulk, ids: Vec<TermId>, deletes: bool) -> CommittedBulk {
        let Bulk { transact, clears, parts } = bulk;
        if !clears.is_empty() && !is_planted(Bug::ClearWithoutConflict) {
            self.hash -= hash_clear(self.history.cleared());
            self.hash += hash_clear(index);
            self.history.clear(index);
        }

        let format = self.format_in_force();
        let clears = clears.into_iter().map(|pattern| ClearedGraphs::of(pattern, format)).collect();
        let id = transact.id;
        CommittedBulk { id, clears, own: self.commit(index, transact, ids), parts, deletes }
    }

    /// Notes the writes of a committed transaction, or of one of its parts.
    pub fn note_writes(&mut self, index: LogIndex, written: &WrittenFacts) {
        written.for_access_paths(|hashes| {
            self.history.prefetch(hashes);
            hashes.iter().for_each(|hash| self.note_write(index, *hash));
        });
    }

    /// The same for writes that were collected before.
    pub fn note_slots(&mut self, index: LogIndex, slots: &SlotSet) {
        slots.iter().for_each(|slot| self.note_write(index, slot));
    }

    #[inline]
    fn note_write(&mut self, index: LogIndex, hash: u64) {
        let (slot, before) = self.history.write(hash, index);
        if before != index {
            self.dirty[slot / SLOTS_PER_CHUNK] = true;
            self.hash -= hash_slot(slot, before);
            self.hash += hash_slot(slot, index);
        }
    }

    /// Drops ids and parts that are older than the window: a transaction that uses them again is expired anyway.
    fn drop_expired(&mut self) {
        let Some(rules) = &self.rules else { return };
        let first = self.judged.0.saturating_sub(rules.window);
        while let Some(id) = self.staged.oldest().filter(|id| id.born.0 < first) {
            self.hash -= self.staged.drop_of(&id);
        }
        while let Some(&(index, id)) = self.committed.front().filter(|(index, _)| index.0 < first) {
            self.committed.pop_front();
            self.ids.remove(&id);
            self.hash -= hash_id(&id, index);
        }
    }
}

/// The hash of a committed id.
pub(super) fn hash_id(id: &TransactionId, index: LogIndex) -> SetHash {
    SetHash::of(&[&[4], &id.born.0.to_be_bytes()[..], &id.random.to_be_bytes(), &index.0.to_be_bytes()].concat())
}

/// The hash of the last marked commit.
pub(super) fn hash_mark(index: LogIndex) -> SetHash {
    if index == LogIndex(0) {
        SetHash::default()
    } else {
        SetHash::of(&[&b"mark"[..], &index.0.to_be_bytes()].concat())
    }
}
