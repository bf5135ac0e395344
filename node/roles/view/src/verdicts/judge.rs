//! Applies the rules of the [parent module](super) to one entry after another.
//!
//! Only committed commands change the state: their ids are added, and the write history notes their
//! index for each access path of each fact that they write, whether or not that changes anything.
//! All indexes count towards the window W, including those without data.
//!
//! A new epoch changes nothing but the epoch. The entries up to there are still in the log, so
//! their writes and ids keep counting, and a transaction of the new epoch may have read, or got its
//! id, before the epoch began. Only a recovery from views begins with a [blank
//! state](super::checkpoint::write_blank).

use super::databases::{Databases, Record};
use super::judged::{CommittedBulk, JudgeError, Judged, UnknownFormat, WrittenFacts};
use super::parts::{Completeness, Owner, StagedPart, StagedParts, StoredParts};
use super::write_history::{
    Hashes, Marks, SLOTS_PER_CHUNK, SlotSet, WriteHistory, hash_clear, hash_slot,
};
use beam_segments::Threads;
use beam_store::{ClearedGraphs, Rules};
use beam_wire::command::{
    AccessPath, Bulk, Command, CommandError, FORMAT, Fence, GRAPH_READS_FORMAT, Genesis,
    LIMITS_FORMAT, RELEASE_FORMAT, Rejection, Release, SPARING_FORMAT, Stamp, Transact, Verdict,
};
use beam_wire::database::{Catalog, Envelope, bare};
use beam_wire::fact::GraphPattern;
use beam_wire::message::condition::Receipt;
use beam_wire::message::log::Entry;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{DatabaseId, LogIndex, SetHash, TermId, TransactionId};
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

/// The format in force until the genesis sets one.
const FIRST_FORMAT: u16 = 1;

/// Noting the writes of a fact takes about so many times as long as a row of a query takes.
const ROWS_PER_FACT: usize = 16;

const FENCED: Verdict = Verdict::Rejected(Rejection::Fenced);

/// What an api node has put before a transaction.
struct Preamble {
    fence: Fence,
    envelope: Envelope,
}

impl Preamble {
    fn of(body: &[u8]) -> Preamble {
        Preamble { fence: Fence::of(body), envelope: Envelope::of(body) }
    }

    fn owner(&self, id: TransactionId) -> Owner {
        Owner { id, database: self.envelope.database() }
    }
}

/// A command within the limits of all formats, and the ids of its term table.
pub struct Decoded(Command, Vec<TermId>);

impl Decoded {
    /// Decodes a body, or returns none unless it is a command within the limits of all formats.
    /// This function depends on no state, so any thread may call it at any time.
    pub fn of(body: &[u8]) -> Option<Decoded> {
        if Command::has_too_many_triple_terms(body) {
            return None;
        }
        Command::decode_with_ids(body).ok().map(|(command, ids)| Decoded(command, ids))
    }
}

/// The state that verdicts are made from.
pub struct VerdictState {
    judged: LogIndex,
    rules: Option<Rules>,
    pub(super) databases: Databases,
    /// Chunks of the history that were written since the last checkpoint.
    dirty: Vec<AtomicBool>,
    /// Who notes the writes of a large entry.
    threads: Threads,
    /// The newest command format that this program reads.
    newest_format: u16,
    /// The index at which each id was committed, for the last W indexes.
    ids: HashMap<TransactionId, LogIndex>,
    /// The same by index, oldest first.
    committed: VecDeque<(LogIndex, TransactionId)>,
    /// Whether an id from before this index was committed is not known, however recent it is.
    known_from: LogIndex,
    /// The parts of large transactions that are not committed yet.
    staged: StagedParts,
    /// The hash of history, databases, ids and staged parts.
    hash: SetHash,
}

impl VerdictState {
    /// The state before the first entry. Index 0 of a log never has data.
    pub fn new() -> VerdictState {
        VerdictState {
            judged: LogIndex(0),
            rules: None,
            databases: Databases::new(WriteHistory::new(0), Vec::new()),
            dirty: Vec::new(),
            threads: Threads::default(),
            newest_format: FORMAT,
            ids: HashMap::new(),
            committed: VecDeque::new(),
            known_from: LogIndex(0),
            staged: StagedParts::default(),
            hash: SetHash::default(),
        }
    }

    /// The state at `judged`, from a checkpoint. `hash` is that of history, databases, ids and
    /// staged parts.
    pub(super) fn restore(
        judged: LogIndex,
        rules: Option<Rules>,
        history: WriteHistory,
        records: Vec<Record>,
        committed: impl IntoIterator<Item = (LogIndex, TransactionId)>,
        staged: StagedParts,
        hash: SetHash,
    ) -> VerdictState {
        let committed: VecDeque<_> = committed.into_iter().collect();
        let ids = committed.iter().map(|(index, id)| (*id, *index)).collect();
        let dirty = none_dirty(&history);
        let databases = Databases::new(history, records);
        VerdictState {
            judged,
            rules,
            databases,
            dirty,
            ids,
            committed,
            staged,
            hash,
            ..VerdictState::new()
        }
    }

    /// Notes that nothing is known of the entries before an index. That is within the window only
    /// after a blank checkpoint.
    pub fn set_known_from(&mut self, index: LogIndex) {
        // Index 0 has no data.
        self.known_from = if index > LogIndex(1) { index } else { LogIndex(0) };
    }

    /// Limits the newest format that is read, to stop at the same entry as an older program.
    pub fn set_newest_format(&mut self, format: u16) {
        self.newest_format = format;
    }

    /// Lets idle cores note the writes of large entries. That changes no verdict.
    pub fn set_threads(&mut self, threads: Threads) {
        self.threads = threads;
    }

    /// Fails if the format in force cannot be read. That happens when the data was copied from a
    /// view of a newer program.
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

    /// The write history of `default`. Clones share it, and may read while it is written.
    pub fn history(&self) -> &WriteHistory {
        self.databases.history()
    }

    fn history_of(&self, database: DatabaseId) -> WriteHistory {
        self.history().of(database).expect("the catalog has the database")
    }

    /// The databases.
    pub fn catalog(&self) -> &Arc<Catalog> {
        self.databases.catalog()
    }

    /// The hash of history, databases, ids and staged parts: equal for equal states.
    pub fn hash(&self) -> SetHash {
        self.hash
    }

    /// The ids that were committed after an index, oldest first.
    pub fn committed_after(
        &self,
        index: LogIndex,
    ) -> impl Iterator<Item = &(LogIndex, TransactionId)> {
        let start = self.committed.partition_point(|(i, _)| *i <= index);
        self.committed.range(start..)
    }

    /// The chunks of the history that were written since the last call.
    pub fn take_dirty(&mut self) -> Vec<usize> {
        (0..self.dirty.len()).filter(|chunk| std::mem::take(self.dirty[*chunk].get_mut())).collect()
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
    pub fn evict_part(&mut self, index: LogIndex, owner: Owner) -> Option<Vec<u8>> {
        self.staged.evict(index, owner)
    }

    /// Drops all parts of the transactions that have evicted ones, as if they had expired.
    pub(super) fn drop_evicted(&mut self) {
        for owner in self.staged.with_evicted() {
            self.hash -= self.staged.drop_of(&owner);
        }
    }

    /// Judges the next entry. `stored` has the bodies of all parts so far.
    ///
    /// # Panics
    /// If `index` does not follow the last one judged.
    pub fn judge(
        &mut self,
        index: LogIndex,
        entry: &Entry,
        stored: &dyn StoredParts,
    ) -> Result<Judged, JudgeError> {
        self.judge_decoded(index, entry, None, stored)
    }

    /// The same, if its command may be decoded already.
    pub fn judge_decoded(
        &mut self,
        index: LogIndex,
        entry: &Entry,
        decoded: Option<Decoded>,
        stored: &dyn StoredParts,
    ) -> Result<Judged, JudgeError> {
        assert_eq!(index, self.judged.next(), "entries are judged in order");
        let judged = match entry {
            Entry::Skip => Judged::NoData,
            Entry::Data { body, .. } => self.judge_body(index, body, decoded, stored)?,
        };
        self.judged = index;
        self.drop_expired();
        Ok(judged)
    }

    fn judge_body(
        &mut self,
        index: LogIndex,
        body: &[u8],
        decoded: Option<Decoded>,
        stored: &dyn StoredParts,
    ) -> Result<Judged, JudgeError> {
        let rejected = |rejection| Ok(Judged::Refused(Verdict::Rejected(rejection)));
        let in_force = self.format_in_force();
        match Command::format_of(body) {
            Ok(format) if format <= in_force => {}
            Ok(_) | Err(CommandError::Format { .. }) => {
                return rejected(Rejection::FormatNotInForce);
            }
            Err(CommandError::Malformed(_)) => return rejected(Rejection::Malformed),
        }
        // The body behind a stamp or an envelope names a format of its own. A program that cannot
        // read that one finds it malformed.
        let is_too_new = |inner| Command::format_of(inner).is_ok_and(|format| format > in_force);
        if is_too_new(Stamp::strip(body)) || is_too_new(bare(body)) {
            return rejected(Rejection::Malformed);
        }
        if let Some(Release { id, up_to }) = Release::of(body) {
            self.hash -= self.staged.drop_up_to(&Preamble::of(body).owner(id), up_to);
            return rejected(Rejection::Malformed);
        }
        let has_limits = in_force >= LIMITS_FORMAT;
        if has_limits && decoded.is_none() && Command::has_too_many_triple_terms(body) {
            return rejected(Rejection::Malformed);
        }
        // This program reads the format: otherwise it would have stopped when that was put in
        // force.
        let decoded = decoded.map_or_else(
            || Command::decode_with_ids(body),
            |Decoded(command, ids)| Ok((command, ids)),
        );
        let Ok((command, ids)) = decoded else { return rejected(Rejection::Malformed) };
        match (command, &self.rules) {
            (Command::Genesis(_), Some(_)) => rejected(Rejection::SecondGenesis),
            (Command::Genesis(genesis), None) => Ok(self.initialize(index, genesis)?),
            (_, None) => rejected(Rejection::BeforeGenesis),
            // Formats come one after the other. No program has ever judged anything else: it would
            // have been too old.
            (Command::Upgrade(format), Some(rules)) if format > rules.format.saturating_add(1) => {
                rejected(Rejection::FormatNotInForce)
            }
            (Command::Upgrade(format), Some(rules)) => {
                self.check_readable(index, format)?;
                // An upgrade that was delayed must not undo a newer one.
                let before = rules.format;
                self.rules = Some(Rules { format: before.max(format), ..rules.clone() });

                // Earlier writes have no graph hashes.
                if before < GRAPH_READS_FORMAT {
                    let databases =
                        Vec::from_iter(self.catalog().live().map(|database| database.id));
                    for database in databases {
                        self.note_clear(database, index, &AccessPath::outdating_all());
                    }
                }
                Ok(Judged::RulesChanged)
            }
            (Command::Begin(begin), Some(rules)) => {
                // The log itself writes an epoch's first entry, with a higher epoch and the index
                // before it. Anything else was proposed by a client.
                if begin.epoch <= rules.epoch || begin.kept.next() != index {
                    return rejected(Rejection::WrongEpoch);
                }
                self.rules = Some(Rules { epoch: begin.epoch, ..rules.clone() });
                Ok(Judged::EpochBegan(begin))
            }
            (Command::Transact(transact), Some(rules)) => {
                let target = Preamble::of(body);
                Ok(match self.refusal(index, rules, &transact, &target) {
                    Some(verdict) => Judged::Refused(verdict),
                    None => self.commit_transact(index, transact, ids, &target),
                })
            }
            (Command::Bulk(bulk), Some(rules)) => {
                let target = Preamble::of(body);
                if let Some(verdict) = self.refusal(index, rules, &bulk.transact, &target) {
                    return Ok(Judged::Refused(verdict));
                }
                match self.staged.complete(
                    target.owner(bulk.transact.id),
                    &bulk,
                    stored,
                    in_force,
                )? {
                    Completeness::Missing => rejected(Rejection::PartMissing),
                    Completeness::Invalid => rejected(Rejection::Malformed),
                    Completeness::TooLarge if has_limits => rejected(Rejection::Malformed),
                    Completeness::TooLarge => Err(JudgeError::PartTooLarge),
                    Completeness::Evicted(parts) => Err(JudgeError::Evicted { parts }),
                    Completeness::Complete { deletes } => Ok(Judged::Bulk(Box::new(
                        self.commit_bulk(index, bulk, ids, deletes, &target),
                    ))),
                }
            }
            (command @ (Command::Part(_) | Command::Piece(_)), Some(rules)) => {
                let (owner, part) = StagedPart::of(index, &command, body).expect("both are parts");
                match self.id_refusal(index, rules, owner.id, &Envelope::In(owner.database)) {
                    Some(verdict) => Ok(Judged::Refused(verdict)),
                    None => {
                        self.hash += part.hash();
                        self.staged.add(index, owner, part);
                        let written = match command {
                            Command::Part(part) => Some(Box::new(WrittenFacts::of_part(part, ids))),
                            _ => None,
                        };
                        Ok(Judged::Staged(owner, written))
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
        self.databases = Databases::new(WriteHistory::new(1 << slots_log2), Vec::new());
        self.dirty = none_dirty(self.history());
        self.rules = Some(Rules { cluster, epoch, format, slots_log2, window });
        Ok(Judged::RulesChanged)
    }

    /// The verdict on a transaction that is not committed; none if it is.
    fn refusal(
        &self,
        index: LogIndex,
        rules: &Rules,
        transact: &Transact,
        target: &Preamble,
    ) -> Option<Verdict> {
        let Transact { epoch, id, read_index, reads, .. } = transact;
        if *epoch != rules.epoch {
            return Some(Verdict::Rejected(Rejection::WrongEpoch));
        }
        // The order of these rules is part of the format.
        if id.born < index && *read_index >= index {
            return Some(Verdict::Rejected(Rejection::ReadAhead));
        }
        if let Some(verdict) = self.id_refusal(index, rules, *id, &target.envelope) {
            return Some(verdict);
        }
        let is_fenced = |marked| (!target.fence.admits(marked, index)).then_some(FENCED);
        let Envelope::In(database) = target.envelope else { return is_fenced(LogIndex(0)) };
        let history = self.history_of(database);

        // A writer reads the key of its receipt to see that it is unused, which no clear can
        // change.
        let has_missed_clear = !reads.is_empty() && history.cleared() > *read_index;
        let receipt = if has_missed_clear && rules.format >= SPARING_FORMAT {
            Receipt::inserted_by(transact)
        } else {
            None
        };
        let own_key = receipt.map(|[key, ..]| AccessPath::Subject(TermId::of(key)).hash());
        let names_its_clears =
            |hash| rules.format >= GRAPH_READS_FORMAT && AccessPath::is_graph_hash(hash);
        let written =
            reads.iter().map(|hash| match Some(*hash) == own_key || names_its_clears(*hash) {
                true => history.last_single_write(*hash),
                false => history.last_write(*hash),
            });
        let seen = if is_planted(Bug::ConflictOffByOne) { read_index.next() } else { *read_index };
        let conflict =
            written.into_iter().find(|with| *with > seen).map(|with| Verdict::Conflict { with });
        conflict.or(is_fenced(history.marks().marked))
    }

    /// The verdict on an entry whose transaction cannot be committed any more, or not yet.
    fn id_refusal(
        &self,
        index: LogIndex,
        rules: &Rules,
        id: TransactionId,
        envelope: &Envelope,
    ) -> Option<Verdict> {
        if id.born >= index {
            return Some(Verdict::Rejected(Rejection::BornAhead));
        }
        if index.0 - id.born.0 > rules.window || id.born < self.known_from {
            return Some(Verdict::Expired);
        }
        if let Some(first) = self.key_of(envelope, id).and_then(|key| self.ids.get(&key)) {
            if is_planted(Bug::IdForgotten) && first.0 + 3 < index.0 {
                return None;
            }
            return Some(Verdict::Duplicate { of: *first });
        }

        let is_allowed = match envelope {
            Envelope::In(database) | Envelope::Drop(database) => {
                self.catalog().has(*database, index)
            }
            Envelope::Create(database, name) => self.catalog().can_create(*database, name),
        };
        (!is_allowed).then_some(FENCED)
    }

    /// The key of an id in `ids`.
    fn key_of(&self, envelope: &Envelope, id: TransactionId) -> Option<TransactionId> {
        match envelope {
            Envelope::In(database) => self.databases.key_of(*database, id),
            Envelope::Create(..) | Envelope::Drop(_) => Some(id),
        }
    }

    fn commit_transact(
        &mut self,
        index: LogIndex,
        transact: Transact,
        ids: Vec<TermId>,
        target: &Preamble,
    ) -> Judged {
        match &target.envelope {
            Envelope::In(database) => {
                Judged::Committed(*database, Box::new(self.commit(index, transact, ids, target)))
            }
            Envelope::Create(database, name) => {
                self.databases.create(*database, name.clone(), index, &mut self.hash);
                self.note_clear(*database, index, &AccessPath::outdating_all());
                Judged::Committed(*database, Box::new(self.commit(index, transact, ids, target)))
            }
            Envelope::Drop(database) => {
                let bulk = Bulk { transact, clears: vec![GraphPattern::Any], parts: Vec::new() };
                let committed = self.commit_bulk(index, bulk, ids, false, target);
                self.databases.drop(*database, index, &mut self.hash);
                if self.format_in_force() >= RELEASE_FORMAT {
                    self.drop_parts_in(*database);
                }
                // Unlike other clears, it spares no graph.
                Judged::Bulk(Box::new(CommittedBulk {
                    clears: vec![ClearedGraphs::All],
                    ..committed
                }))
            }
        }
    }

    fn drop_parts_in(&mut self, database: DatabaseId) {
        let owners = self
            .staged
            .transactions()
            .map(|(owner, _)| *owner)
            .filter(|owner| owner.database == database);
        for owner in Vec::from_iter(owners) {
            self.hash -= self.staged.drop_of(&owner);
        }
    }

    fn commit(
        &mut self,
        index: LogIndex,
        transact: Transact,
        ids: Vec<TermId>,
        target: &Preamble,
    ) -> WrittenFacts {
        let Transact { id, terms, deletes, inserts, .. } = transact;
        let owner = target.owner(id);
        self.change_marks(owner.database, |marks| {
            marks.written = index;
            marks.marked = if target.fence.is_marked { index } else { marks.marked };
        });
        let written = WrittenFacts::new(terms, ids, deletes, inserts);
        self.note_writes(owner.database, index, &written);

        let key = self.key_of(&target.envelope, id).expect("the catalog has the database");
        self.ids.insert(key, index);
        self.committed.push_back((index, key));
        self.hash += hash_id(&key, index);
        // Parts that an earlier attempt has left behind.
        self.hash -= self.staged.drop_of(&owner);
        written
    }

    fn commit_bulk(
        &mut self,
        index: LogIndex,
        bulk: Bulk,
        ids: Vec<TermId>,
        deletes: bool,
        target: &Preamble,
    ) -> CommittedBulk {
        let Bulk { transact, clears, parts } = bulk;
        let owner = target.owner(transact.id);
        if !clears.is_empty() && !is_planted(Bug::ClearWithoutConflict) {
            self.change_marks(owner.database, |marks| marks.cleared = index);
            clears.iter().for_each(|graphs| {
                self.note_clear(owner.database, index, &AccessPath::cleared_by(*graphs))
            });
        }

        let format = self.format_in_force();
        let clears = clears.into_iter().map(|pattern| ClearedGraphs::of(pattern, format)).collect();
        CommittedBulk {
            owner,
            clears,
            own: self.commit(index, transact, ids, target),
            parts,
            deletes,
        }
    }

    fn change_marks(&mut self, database: DatabaseId, change: impl FnOnce(&mut Marks)) {
        let before = self.history_of(database).marks();
        let mut after = before;
        change(&mut after);
        // A checkpoint has pieces of their own for these two marks of `default`.
        if database.is_default() && (before.cleared, before.marked) != (after.cleared, after.marked)
        {
            self.hash -= hash_clear(before.cleared);
            self.hash -= hash_mark(before.marked);
            self.hash += hash_clear(after.cleared);
            self.hash += hash_mark(after.marked);
        }
        self.databases.note_commit(database, after, &mut self.hash);
    }

    /// Notes the writes of a committed transaction, or of one of its parts.
    pub fn note_writes(&mut self, database: DatabaseId, index: LogIndex, written: &WrittenFacts) {
        let history = self.history_of(database);
        let note = |facts| {
            let mut change = SetHash::default();
            for kind in Hashes::of_format(self.format_in_force()) {
                written.for_access_paths(facts, *kind, |hashes| {
                    history.prefetch(hashes);
                    change += self.note_hashes(&history, index, hashes.iter().copied());
                });
            }
            change
        };

        let task_facts = self.threads.task_rows.div_ceil(ROWS_PER_FACT);
        let mut changes = match written.deletes.len() + written.inserts.len() > task_facts {
            true => self.threads.cores.map(written.chunks(task_facts), note),
            false => written.chunks(task_facts).map(note).collect(),
        };
        if is_planted(Bug::DividedWritesUnhashed) {
            changes.truncate(1);
        }
        changes.into_iter().for_each(|change| self.hash += change);
    }

    /// The same for writes that were collected before.
    pub fn note_slots(&mut self, database: DatabaseId, index: LogIndex, slots: &SlotSet) {
        let history = self.history_of(database);
        for kind in Hashes::of_format(self.format_in_force()) {
            let change = self.note_hashes(&history, index, slots.iter(*kind));
            self.hash += change;
        }
    }

    /// Notes the graph hashes of a clear, if the format has those.
    fn note_clear(&mut self, database: DatabaseId, index: LogIndex, hashes: &[u64]) {
        if self.format_in_force() >= GRAPH_READS_FORMAT {
            let change =
                self.note_hashes(&self.history_of(database), index, hashes.iter().copied());
            self.hash += change;
        }
    }

    /// Returns what must be added to the hash of the state. For all writes of an entry, that sum
    /// does not depend on their order.
    #[must_use]
    fn note_hashes(
        &self,
        history: &WriteHistory,
        index: LogIndex,
        hashes: impl Iterator<Item = u64>,
    ) -> SetHash {
        let mut change = SetHash::default();
        for (slot, before) in hashes.filter_map(|hash| history.write(hash, index)) {
            let is_dirty = &self.dirty[slot / SLOTS_PER_CHUNK];
            if !is_dirty.load(Relaxed) {
                is_dirty.store(true, Relaxed);
            }
            change -= hash_slot(slot, before);
            change += hash_slot(slot, index);
        }
        change
    }

    /// Drops ids and parts that are older than the window: a transaction that uses them again is
    /// expired anyway.
    fn drop_expired(&mut self) {
        let Some(rules) = &self.rules else { return };
        let first = self.judged.0.saturating_sub(rules.window);
        while let Some(owner) = self.staged.oldest().filter(|owner| owner.id.born.0 < first) {
            self.hash -= self.staged.drop_of(&owner);
        }
        while let Some(&(index, id)) = self.committed.front().filter(|(index, _)| index.0 < first) {
            self.committed.pop_front();
            self.ids.remove(&id);
            self.hash -= hash_id(&id, index);
        }
    }
}

fn none_dirty(history: &WriteHistory) -> Vec<AtomicBool> {
    (0..history.chunks()).map(|_| AtomicBool::new(false)).collect()
}

/// The hash of a committed id: of the byte 4, `born`, `random` and the index of the commit, all
/// big-endian.
pub(super) fn hash_id(id: &TransactionId, index: LogIndex) -> SetHash {
    SetHash::of(
        &[&[4], &id.born.0.to_be_bytes()[..], &id.random.to_be_bytes(), &index.0.to_be_bytes()]
            .concat(),
    )
}

/// The hash of the last marked commit.
pub(super) fn hash_mark(index: LogIndex) -> SetHash {
    if index == LogIndex(0) {
        SetHash::default()
    } else {
        SetHash::of(&[&b"mark"[..], &index.0.to_be_bytes()].concat())
    }
}
