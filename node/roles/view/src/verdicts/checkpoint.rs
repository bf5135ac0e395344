//! Verdict checkpoints: the [`VerdictState`] on disk, so that a restart need not read the log from
//! its beginning.
//!
//! A checkpoint is written in the batch of the run that ends at it. Only what has changed since the
//! previous one is written: chunks of the write history, and pieces of the log's outcomes. A
//! restart loads the checkpoint and judges the entries after it again. Their facts, up to the last
//! applied entry, are on disk already.
//!
//! ```text
//! head                    postcard: index judged, rules
//! slots/ number(4, BE)    8,192 slots, little-endian indexes; missing means never written
//! last-clear              postcard: the last entry that cleared a graph of `default`; missing without one
//! last-mark               postcard: the last commit that may have changed its shapes; missing without one
//! log/   number(8, BE)    postcard: outcome codes and committed ids of 1,024 indexes
//! of/    id(8, BE)        postcard: a database, and its last write, clear and mark; missing while `default` is alone
//! part/  index(8, BE)     the body of an entry with a part of a large transaction; or, if that is evicted, two zero bytes and
//!                         postcard: id, whether it is a piece, whether it deletes, hash, and the database unless that is `default`
//! sum                     postcard: index judged, hash of history and ids
//! time/  number(8, BE)    a piece of the timeline, which is in no hash
//! ```
//!
//! Parts are written with the run that they are in, and removed with the first checkpoint after
//! their transaction was committed or has expired. So there may be parts of later entries than the
//! head's, which are ignored: those entries are judged again.
//!
//! Reading a checkpoint computes the hash again. An incomplete or modified checkpoint is never
//! used. Older programs write no hash: the one on disk is then of another index, and is ignored.

use super::databases::Record as DatabaseRecord;
use super::judge::{VerdictState, hash_id, hash_mark};
use super::outcomes::{Outcome, Outcomes};
use super::parts::{Owner, StagedPart, StagedParts, StoredParts};
use super::timeline;
use super::write_history::{Marks, WriteHistory, hash_chunk, hash_clear};
use beam_store::{Batch, Rules, SLOTS, Snapshot, StorageError, Store, slots_key};
use beam_wire::command::SLOTS_LOG2;
use beam_wire::{DatabaseId, LogIndex, SetHash, TransactionId, Version, codec};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A checkpoint is due after this many bytes of entries, which a restart judges again in half a
/// second; but not before they are four times as many as it writes.
const DUE_BYTES: u64 = 16 << 20;
/// Indexes per piece of the log.
const PIECE_INDEXES: u64 = 1024;

const HEAD: &[u8] = b"head";
const CLEARED: &[u8] = b"last-clear";
const MARKED: &[u8] = b"last-mark";
const LOG: &[u8] = b"log/";
const DATABASE: &[u8] = b"of/";
pub(super) const PART: &[u8] = b"part/";
const HASH: &[u8] = b"sum";

#[derive(Serialize, Deserialize)]
struct Head {
    judged: LogIndex,
    rules: Option<Rules>,
}

#[derive(Serialize, Deserialize)]
struct Piece {
    /// The index of the first code.
    first: LogIndex,
    codes: Vec<u64>,
    committed: Vec<(LogIndex, TransactionId)>,
}

/// Whether a checkpoint is due after this many bytes of entries since the last one.
pub fn is_due(verdicts: &VerdictState, bytes: u64) -> bool {
    // A packed slot takes about two bytes.
    bytes >= DUE_BYTES.max(4 * 2 * verdicts.history().len() as u64)
}

/// Writes what has changed since the checkpoint at `last`.
pub fn write(
    batch: &mut Batch<'_>,
    verdicts: &mut VerdictState,
    outcomes: &Outcomes,
    last: LogIndex,
) {
    let judged = verdicts.judged();
    let changed_databases = verdicts.databases.take_changed();
    for index in verdicts.take_dropped_parts() {
        batch.remove_checkpoint_piece(&part_key(index));
    }
    for chunk in verdicts.take_dirty() {
        batch.put_checkpoint_piece(&slots_key(chunk), &verdicts.history().chunk(chunk));
    }
    let window = verdicts.rules().map(|rules| rules.window);
    let lowest = |judged: LogIndex| judged.0.saturating_sub(window.unwrap_or(PIECE_INDEXES));
    let mut written = verdicts
        .committed_after(LogIndex((last.0 / PIECE_INDEXES * PIECE_INDEXES).saturating_sub(1)))
        .peekable();
    for number in last.0.max(lowest(judged)) / PIECE_INDEXES..=judged.0 / PIECE_INDEXES {
        let indexes =
            number * PIECE_INDEXES..=(number * PIECE_INDEXES + PIECE_INDEXES - 1).min(judged.0);
        while written.next_if(|(index, _)| index < &LogIndex(*indexes.start())).is_some() {}
        let mut piece = Piece { first: LogIndex(0), codes: Vec::new(), committed: Vec::new() };
        for index in indexes.clone() {
            if let Some(code) = outcomes.code(LogIndex(index)) {
                if piece.codes.is_empty() {
                    piece.first = LogIndex(index);
                }
                piece.codes.push(code);
            }
        }
        while let Some(id) = written.next_if(|(index, _)| index.0 <= *indexes.end()) {
            piece.committed.push(*id);
        }
        batch.put_checkpoint_piece(&log_key(number), &codec::encode(&piece));
    }
    for number in lowest(last) / PIECE_INDEXES..lowest(judged) / PIECE_INDEXES {
        batch.remove_checkpoint_piece(&log_key(number));
    }
    let Marks { cleared, marked, .. } = verdicts.history().marks();
    for (key, index) in
        [(CLEARED, cleared), (MARKED, marked)].into_iter().filter(|(_, index)| *index > last)
    {
        batch.put_checkpoint_piece(key, &codec::encode(&index));
    }
    for (database, record) in changed_databases {
        match record {
            Some(record) => {
                batch.put_checkpoint_piece(&database_key(database), &codec::encode(&record))
            }
            None => batch.remove_checkpoint_piece(&database_key(database)),
        }
    }
    let head = Head { judged, rules: verdicts.rules().cloned() };
    batch.put_checkpoint_piece(HEAD, &codec::encode(&head));
    batch.put_checkpoint_piece(HASH, &codec::encode(&(judged, verdicts.hash())));
}

/// Replaces the checkpoint by one at `judged` that knows nothing of earlier entries. Everything
/// counts as written by the entry before, so whatever was read earlier conflicts. Outcomes begin at
/// `judged`, which makes earlier ids expire. The databases are those of the snapshot.
pub fn write_blank(batch: &mut Batch<'_>, old: &Snapshot, judged: LogIndex, rules: Rules) {
    let cleared = LogIndex(judged.0 - 1);
    let mut outcomes = Outcomes::default();
    outcomes.push(judged, Outcome::Skip, None);
    let piece = Piece {
        first: judged,
        codes: Vec::from_iter(outcomes.code(judged)),
        committed: Vec::new(),
    };
    let records = DatabaseRecord::blank(&old.catalog().as_of(judged), cleared);
    let mut hash = hash_clear(cleared);
    records.iter().for_each(|record| hash += record.hash());

    let pieces = [
        (HEAD.to_vec(), codec::encode(&Head { judged, rules: Some(rules) })),
        (CLEARED.to_vec(), codec::encode(&cleared)),
        (log_key(judged.0 / PIECE_INDEXES), codec::encode(&piece)),
        (HASH.to_vec(), codec::encode(&(judged, hash))),
    ];
    old.checkpoint_keys().for_each(|key| batch.remove_checkpoint_piece(key));
    pieces.iter().for_each(|(key, value)| batch.put_checkpoint_piece(key, value));
    for record in records {
        batch.put_checkpoint_piece(&database_key(record.database.id), &codec::encode(&record));
    }
}

/// Whether a piece is the body of an entry after an index.
pub fn is_part_after(key: &[u8], index: LogIndex) -> bool {
    key.starts_with(PART) && key > &part_key(index)[..]
}

/// Removes the parts of entries after `judged` from a checkpoint that was copied. They are stored
/// again when their entries are judged. But a restore or a recovery may have replaced those entries
/// by then, and a later checkpoint would count the parts as staged.
pub fn remove_later_parts(store: &Store, judged: LogIndex) -> Result<(), StorageError> {
    let mut batch = store.batch();
    for key in store.snapshot().checkpoint_keys().filter(|key| is_part_after(key, judged)) {
        batch.remove_checkpoint_piece(key);
    }
    batch.commit()
}

/// Whether the checkpoint of a snapshot has parts of large transactions.
pub fn has_parts(snapshot: &Snapshot) -> bool {
    snapshot.checkpoint_keys().any(|key| key.starts_with(PART))
}

/// Stores the body of a part, or its stub.
pub fn write_part(batch: &mut Batch<'_>, index: LogIndex, body: &[u8]) {
    batch.put_checkpoint_piece(&part_key(index), body);
}

impl StoredParts for Store {
    fn part(&self, at: LogIndex) -> Result<Option<Bytes>, StorageError> {
        self.snapshot().checkpoint_piece(&part_key(at))
    }
}

/// The version of the newest checkpoint; none without one, or if it is older than the genesis.
pub fn version(snapshot: &Snapshot) -> Result<Option<Version>, StorageError> {
    let Some(head) = snapshot.checkpoint_piece(HEAD)? else { return Ok(None) };
    Ok(read_head(&head)?.version())
}

/// The version of a checkpoint whose head is among these pieces; none if it is not.
pub fn version_among(pieces: &[(Bytes, Bytes)]) -> Result<Option<Version>, StorageError> {
    let head = pieces.iter().find(|(key, _)| key[..] == *HEAD);
    head.map_or(Ok(None), |(_, head)| Ok(read_head(head)?.version()))
}

fn read_head(head: &[u8]) -> Result<Head, StorageError> {
    let head: Head = codec::decode(head).map_err(|_| damaged("the head"))?;
    match &head.rules {
        Some(rules) if !SLOTS_LOG2.contains(&rules.slots_log2) => {
            Err(damaged("the number of slots"))
        }
        _ => Ok(head),
    }
}

fn damaged(what: &str) -> StorageError {
    StorageError::Damaged(format!("{what} of the verdict checkpoint is missing or invalid"))
}

impl Head {
    fn version(self) -> Option<Version> {
        self.rules.map(|rules| Version { epoch: rules.epoch, index: self.judged })
    }

    /// The lowest index whose id is within the window. Outcomes are needed from the next index on.
    /// Pieces may contain older ones, which are ignored.
    fn lowest(&self) -> LogIndex {
        let window = self.rules.as_ref().map_or(PIECE_INDEXES, |rules| rules.window);
        LogIndex(self.judged.0.saturating_sub(window))
    }
}

/// A decoded piece.
enum Record<'a> {
    Head(Head),
    Slots { number: usize, chunk: &'a [u8] },
    Log(Piece),
    Cleared(LogIndex),
    Marked(LogIndex),
    Database(DatabaseRecord),
    Part(LogIndex, Owner, StagedPart),
    Hash(LogIndex, SetHash),
    Time,
}

impl Record<'_> {
    fn read<'a>(key: &[u8], value: &'a [u8]) -> Result<Record<'a>, StorageError> {
        if key == HEAD {
            return Ok(Record::Head(read_head(value)?));
        }
        if key == HASH {
            let (index, hash) = codec::decode(value).map_err(|_| damaged("the hash"))?;
            return Ok(Record::Hash(index, hash));
        }
        if key == MARKED {
            return Ok(Record::Marked(codec::decode(value).map_err(|_| damaged("the last mark"))?));
        }
        if key == CLEARED {
            return Ok(Record::Cleared(
                codec::decode(value).map_err(|_| damaged("the last clear"))?,
            ));
        }
        if key.starts_with(DATABASE) {
            return Ok(Record::Database(codec::decode(value).map_err(|_| damaged("a database"))?));
        }
        if key.starts_with(PART) {
            let index = index_of_part(key)?;
            let (owner, part) = StagedPart::read(index, value)?;
            return Ok(Record::Part(index, owner, part));
        }
        if let Some(number) = key.strip_prefix(SLOTS) {
            let number = number.try_into().map(u32::from_be_bytes).map_err(|_| damaged("a key"))?;
            return Ok(Record::Slots { number: number as usize, chunk: value });
        }
        if key.starts_with(LOG) {
            return Ok(Record::Log(codec::decode(value).map_err(|_| damaged("a piece"))?));
        }
        if key.starts_with(timeline::TIME) {
            return timeline::read_piece(value).map(|_| Record::Time);
        }
        Err(damaged("a key"))
    }
}

/// Verifies the hash of a checkpoint while its pieces are read in the order of their keys.
#[derive(Default)]
pub struct Verifier {
    /// The lowest index whose id is within the window.
    lowest: Option<LogIndex>,
    judged: LogIndex,
    computed: SetHash,
    stored: Option<(LogIndex, SetHash)>,
}

impl Verifier {
    /// Adds the next piece.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        self.add_record(&Record::read(key, value)?)
    }

    fn add_record(&mut self, record: &Record<'_>) -> Result<(), StorageError> {
        if let Record::Head(head) = record {
            (self.lowest, self.judged) = (Some(head.lowest()), head.judged);
            return Ok(());
        }
        // The head has the lowest key.
        let lowest = self.lowest.ok_or_else(|| damaged("the head"))?;
        match record {
            Record::Head(_) => {}
            Record::Slots { number, chunk } => self.computed += hash_chunk(*number, chunk),
            Record::Log(piece) => {
                let ids = piece.committed.iter().filter(|(index, _)| *index >= lowest);
                ids.for_each(|(index, id)| self.computed += hash_id(id, *index));
            }
            Record::Cleared(index) => self.computed += hash_clear(*index),
            Record::Marked(index) => self.computed += hash_mark(*index),
            Record::Database(database) => self.computed += database.hash(),
            Record::Part(index, _, part) if *index <= self.judged => self.computed += part.hash(),
            Record::Part(..) | Record::Time => {}
            Record::Hash(index, hash) => self.stored = Some((*index, *hash)),
        }
        Ok(())
    }

    /// The hash of history and ids. Fails if another one is stored for the same index.
    pub fn finish(&self) -> Result<SetHash, StorageError> {
        match self.stored {
            Some((index, hash)) if index == self.judged && hash != self.computed => {
                Err(StorageError::Damaged("the verdict checkpoint does not match its hash".into()))
            }
            _ => Ok(self.computed),
        }
    }
}

/// Loads the newest checkpoint. Without one, returns the state before the first entry.
pub fn load(snapshot: &Snapshot) -> Result<(VerdictState, Outcomes), StorageError> {
    let mut pieces = snapshot.checkpoint_pieces(&[]);
    let Some(head) = pieces.next().transpose()? else {
        return Ok((VerdictState::new(), Outcomes::default()));
    };
    let mut verifier = Verifier::default();
    verifier.add(&head.0, &head.1)?;
    let head = read_head(&head.1)?;
    let history = WriteHistory::new(head.rules.as_ref().map_or(0, |rules| 1 << rules.slots_log2));
    let (mut outcomes, mut committed, mut staged) =
        (Outcomes::default(), Vec::new(), StagedParts::default());
    let (lowest, window) = (head.lowest(), head.rules.as_ref().map(|rules| rules.window));
    let (mut marks, mut databases) = (history.marks(), Vec::new());
    for piece in pieces {
        let (key, value) = piece?;
        let record = Record::read(&key, &value)?;
        verifier.add_record(&record)?;
        match record {
            Record::Slots { number, chunk } if !history.restore_chunk(number, chunk) => {
                return Err(damaged("a chunk of the write history"));
            }
            Record::Log(piece) => {
                let codes = (piece.first.0..)
                    .map(LogIndex)
                    .zip(piece.codes)
                    .filter(|(index, _)| *index > lowest);
                for (index, code) in codes {
                    if !outcomes.push_code(index, code, window) {
                        return Err(damaged("an outcome"));
                    }
                }
                committed.extend(piece.committed.into_iter().filter(|(index, _)| *index >= lowest));
            }
            Record::Cleared(index) => marks.cleared = index,
            Record::Marked(index) => marks.marked = index,
            Record::Database(database) => databases.push(database),
            Record::Part(index, owner, part) if index <= head.judged => {
                staged.add(index, owner, part)
            }
            Record::Head(_)
            | Record::Slots { .. }
            | Record::Part(..)
            | Record::Hash(..)
            | Record::Time => {}
        }
    }
    let hash = verifier.finish()?;
    if outcomes.code(head.judged).is_none() || outcomes.code(head.judged.next()).is_some() {
        return Err(damaged("the last outcome"));
    }
    history.set_marks(DatabaseId::DEFAULT, marks);
    let mut verdicts =
        VerdictState::restore(head.judged, head.rules, history, databases, committed, staged, hash);
    verdicts.set_known_from(outcomes.first());
    Ok((verdicts, outcomes))
}

pub(super) fn part_key(index: LogIndex) -> Vec<u8> {
    [PART, &index.0.to_be_bytes()].concat()
}

pub(super) fn index_of_part(key: &[u8]) -> Result<LogIndex, StorageError> {
    let index = key
        .strip_prefix(PART)
        .and_then(|index| index.try_into().ok())
        .ok_or_else(|| damaged("a key"))?;
    Ok(LogIndex(u64::from_be_bytes(index)))
}

fn database_key(database: DatabaseId) -> Vec<u8> {
    [DATABASE, &database.0.to_be_bytes()].concat()
}

fn log_key(number: u64) -> Vec<u8> {
    [LOG, &number.to_be_bytes()].concat()
}
