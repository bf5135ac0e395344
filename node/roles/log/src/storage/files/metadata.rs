//! The metadata file: the node's identity, its vote, its progress, and the list of segments.
//!
//! Each change is one transaction of a small redb file, which writes only the changed values.
//!
//! The last entries of the leaders have a table of their own. Its checksum covers the checksum of
//! the table `meta`. If it does not match, the leaders are searched for in the segments again.
//!
//! Both tables map `&str` to `&[u8]`. Values are postcard unless stated otherwise;
//! `format/raft_state.rs` specifies *log id*, *vote* and *members*. The table `meta` has these
//! keys:
//!
//! ```text
//! format        u32, little-endian: 5 with the key `journal`, and 4 without it. Formats 1 to 3 are read too, and are
//!               replaced before the next entry is written, because releases that know only those look for entries
//!               elsewhere. Any other number is refused.
//! raft_id       u64, drawn at random when the directory was empty
//! cluster       string
//! epoch         option of u64; none until the cluster is initialized
//! vote          option of vote
//! committed     option of log id; may lag by half a second
//! purged        option of log id: the newest truncated entry. Entries up to it may still be in the first segment.
//! machine       { applied: option of log id, discarded: option of log id, memberships: sequence of members }; may lag
//!               by half a second. `discarded` is the newest entry that a committed truncation covers. The
//!               memberships are the one in force there, and all later ones.
//! course        { drained: set of names, epochs: sequence of { epoch u64, kept u64 } }: what the log's own commands
//!               have set, up to `applied`. Since format 2.
//! segments      sequence of { number u64, first u64 }: each segment with the index of its first entry, or of its
//!               next one if it is empty
//! next_segment  u64: the number of the next segment
//! sealed        sequence of { number u64, last u64, bytes u64 }: each segment but the last one, with the index of
//!               its last entry and the length of its file. Since format 2.
//! journal       u32: the size of the journal in blocks, from the first append after a start until the log is closed
//! checksum      the first 8 bytes of BLAKE3 of all other keys and their values, in the order of the keys, each after
//!               its length as u64. Since format 2.
//! ```
//!
//! The table `leaders` has these keys:
//!
//! ```text
//! last_entries  sequence of log id: the last entry of each leader in all segments but the last one
//! checksum      the first 8 bytes of BLAKE3 of the `checksum` in `meta` and of `last_entries`, each after its name,
//!               with lengths as there
//! ```

use super::leaders::Leaders;
use super::redb_guard::{At, guarded};
use crate::storage::error::StoreError;
use crate::storage::format::raft_state::{StoredLogId, StoredMembers, StoredVote};
use crate::storage::machine_state::MachineState;
use crate::types::{Course, LogId, Vote};
use beam_disk::{Disk, DiskFile};
use beam_wire::codec::{self, DecodeError};
use beam_wire::ids::{Epoch, Name};
use redb::{
    Builder, Database, ReadTransaction, ReadableDatabase, ReadableTable, TableDefinition,
    TableError, WriteTransaction,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The format of a log whose journal is in use, and the newest one that this version reads.
pub const METADATA_FORMAT: u32 = 5;
/// The format of a log that needs no journal, as after a clean stop. Version 0.3.0 opens it, too.
pub const FORMAT_WITHOUT_JOURNAL: u32 = 4;
/// The oldest format that this version reads. Values that later formats have added are then as in
/// an empty log.
pub const METADATA_FORMAT_MIN: u32 = 1;
pub const METADATA: &str = "meta";
/// The name of the metadata file until its first commit is durable: an incomplete file must not
/// count.
pub const NEW_METADATA: &str = "meta.new";

type Table = TableDefinition<'static, &'static str, &'static [u8]>;
const TABLE: Table = TableDefinition::new("meta");
const LEADERS: Table = TableDefinition::new("leaders");
/// The size of redb's cache for this file. A vote or a list of segments is some 100 bytes.
const CACHE_BYTES: usize = 1 << 20;

/// The contents of the metadata file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Metadata {
    /// The node's Raft id, drawn at random when the directory was empty.
    pub raft_id: u64,
    pub cluster: Name,
    /// The epoch; none until this node knows that the cluster is initialised.
    pub epoch: Option<Epoch>,
    pub vote: Option<Vote>,
    /// The newest entry known to be committed. It may lag.
    pub committed: Option<LogId>,
    /// The newest removed entry.
    pub purged: Option<LogId>,
    pub machine: Arc<MachineState>,
    /// The segments, in the order of their entries. Only the last one is written to.
    pub segments: Vec<SegmentRecord>,
    /// All segments except the last one, by number. Segments that an earlier version has sealed are
    /// missing until they are first checked.
    pub sealed: BTreeMap<u64, SealedSegment>,
    /// The leaders of the entries in the sealed segments. Those that are missing, since an earlier
    /// version has written to the log, are searched for at the start.
    pub leaders: Leaders,
    /// The number of the next segment. Numbers are never reused.
    pub next_segment: u64,
    /// The size of the journal while entries may be only there; otherwise zero.
    pub journal_blocks: u32,
}

impl Metadata {
    pub fn new(cluster: Name, raft_id: u64) -> Self {
        Self {
            raft_id,
            cluster,
            epoch: None,
            vote: None,
            committed: None,
            purged: None,
            machine: Arc::default(),
            segments: Vec::new(),
            sealed: BTreeMap::new(),
            leaders: Leaders::default(),
            next_segment: 0,
            journal_blocks: 0,
        }
    }
}

/// An entry of the list of segments. Files that are not listed don't count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentRecord {
    /// The number of the segment, which is part of the file's name.
    pub number: u64,
    /// The index of its first entry, or of the next one if it is empty.
    pub first: u64,
}

/// The end and the size of a segment when it was sealed. A start checks these values, and need not
/// open the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SealedSegment {
    /// The index of its last entry.
    pub last: u64,
    /// The size of its file.
    pub bytes: u64,
}

#[derive(Serialize, Deserialize)]
struct StoredSealed {
    number: u64,
    last: u64,
    bytes: u64,
}

#[derive(Serialize, Deserialize)]
struct StoredMachine {
    applied: Option<StoredLogId>,
    discarded: Option<StoredLogId>,
    memberships: Vec<StoredMembers>,
}

/// The open metadata file.
pub struct MetadataFile {
    /// The database; none if it could not be reopened.
    db: Option<Database>,
    /// The values in the file.
    written: Values,
    /// The values in the table of leaders.
    written_leaders: Values,
}

type Values = BTreeMap<&'static str, Vec<u8>>;

impl MetadataFile {
    /// Creates the file. It gets its name once its contents are durable.
    pub fn create(disk: &dyn Disk, metadata: &Metadata) -> Result<Self, StoreError> {
        let db = Some(database(disk.create(NEW_METADATA)?, NEW_METADATA)?);
        let mut file = Self { db, written: Values::new(), written_leaders: Values::new() };
        file.save(metadata)?;
        disk.replace(NEW_METADATA, METADATA)?;
        Ok(file)
    }

    /// Opens and reads the file.
    pub fn open(disk: &dyn Disk) -> Result<(Self, Metadata), StoreError> {
        let file = disk.open(METADATA)?;
        let (db, found, found_leaders) = guarded(METADATA, || {
            let db = database(file, METADATA)?;
            let read = db.begin_read().at(METADATA)?;
            let found = values(&read, TABLE)?;
            let found_leaders = values(&read, LEADERS)?;
            Ok((db, found, found_leaders))
        })?;
        let mut metadata = decode(&found)?;
        metadata.leaders = decode_leaders(&found, &found_leaders).unwrap_or_default();
        let wanted = encode(&metadata);
        let written = |wanted: &Values, found: &BTreeMap<String, Vec<u8>>| {
            wanted.keys().filter_map(|key| Some((*key, found.get(*key)?.clone()))).collect()
        };
        let written_leaders = written(&encode_leaders(&metadata, &wanted), &found_leaders);
        Ok((Self { db: Some(db), written: written(&wanted, &found), written_leaders }, metadata))
    }

    /// Opens the file again after a failed write: it may hold the old values or the new ones.
    pub fn reopen(&mut self, disk: &dyn Disk) -> Result<(), StoreError> {
        self.db = None;
        *self = Self::open(disk)?.0;
        Ok(())
    }

    /// Whether the file has a current format. Versions that read only formats 1 to 3 then refuse
    /// the log, instead of taking its segments for empty.
    pub fn is_current(&self) -> bool {
        let current = [FORMAT_WITHOUT_JOURNAL, METADATA_FORMAT].map(u32::to_le_bytes);
        self.written.get(FORMAT).is_some_and(|format| current.iter().any(|known| format == known))
    }

    /// Makes the metadata durable (on a simulated disk, once [`Disk::settled`] returns).
    pub fn save(&mut self, metadata: &Metadata) -> Result<(), StoreError> {
        let wanted = encode(metadata);
        let leaders = encode_leaders(metadata, &wanted);
        if wanted == self.written && leaders == self.written_leaders {
            return Ok(());
        }
        let db = self.db.as_ref().expect("a file that could not be reopened is not saved to");
        guarded(METADATA, || {
            let mut write = db.begin_write().at(METADATA)?;
            // Without two phases, redb takes damage in the last commit before a crash for a torn
            // write, and silently returns to the commit before: without the vote, or the segment,
            // that this one has saved.
            write.set_two_phase_commit(true);
            change(&write, TABLE, &self.written, &wanted)?;
            change(&write, LEADERS, &self.written_leaders, &leaders)?;
            write.commit().at(METADATA)
        })?;
        self.written = wanted;
        self.written_leaders = leaders;
        Ok(())
    }

    /// Closes the file cleanly, so that the next start need not repair it.
    pub fn close(self) -> Result<(), StoreError> {
        self.db.map_or(Ok(()), |db| guarded(METADATA, || db.close().at(METADATA)))
    }
}

fn database(file: DiskFile, name: &str) -> Result<Database, StoreError> {
    Builder::new()
        .set_cache_size(CACHE_BYTES)
        .set_check_integrity_on_open(true)
        .create_with_backend(file)
        .at(name)
}

/// The values of a table. The table `leaders` may be missing, because earlier versions did not
/// create it.
fn values(read: &ReadTransaction, table: Table) -> Result<BTreeMap<String, Vec<u8>>, StoreError> {
    let table = match read.open_table(table) {
        Err(TableError::TableDoesNotExist(name)) if name == "leaders" => return Ok(BTreeMap::new()),
        opened => opened.at(METADATA)?,
    };
    let mut found = BTreeMap::new();
    for row in table.iter().at(METADATA)? {
        let (key, value) = row.at(METADATA)?;
        found.insert(key.value().to_owned(), value.value().to_vec());
    }
    Ok(found)
}

fn change(
    write: &WriteTransaction,
    table: Table,
    written: &Values,
    wanted: &Values,
) -> Result<(), StoreError> {
    let mut table = write.open_table(table).at(METADATA)?;
    for (key, value) in wanted.iter().filter(|(key, value)| written.get(*key) != Some(value)) {
        table.insert(key, value.as_slice()).at(METADATA)?;
    }
    for key in written.keys().filter(|key| !wanted.contains_key(*key)) {
        table.remove(key).at(METADATA)?;
    }
    Ok(())
}

fn encode(metadata: &Metadata) -> Values {
    let id = |id: &Option<LogId>| codec::encode(&id.map(StoredLogId::from));
    let machine = StoredMachine {
        applied: metadata.machine.applied.map(Into::into),
        discarded: metadata.machine.truncated.map(Into::into),
        memberships: metadata.machine.memberships.iter().map(Into::into).collect(),
    };
    let sealed = |s: &SegmentRecord| {
        metadata.sealed.get(&s.number).map(|sealed| StoredSealed {
            number: s.number,
            last: sealed.last,
            bytes: sealed.bytes,
        })
    };
    let sealed: Vec<_> = metadata.segments.iter().filter_map(sealed).collect();
    let mut values = BTreeMap::from([
        (FORMAT, FORMAT_WITHOUT_JOURNAL.to_le_bytes().to_vec()),
        ("raft_id", codec::encode(&metadata.raft_id)),
        ("cluster", codec::encode(&metadata.cluster)),
        ("epoch", codec::encode(&metadata.epoch)),
        ("vote", codec::encode(&metadata.vote.map(StoredVote::from))),
        ("committed", id(&metadata.committed)),
        ("purged", id(&metadata.purged)),
        ("machine", codec::encode(&machine)),
        ("course", codec::encode(&metadata.machine.course)),
        ("segments", codec::encode(&metadata.segments)),
        ("next_segment", codec::encode(&metadata.next_segment)),
        ("sealed", codec::encode(&sealed)),
    ]);
    if metadata.journal_blocks > 0 {
        values.insert(FORMAT, METADATA_FORMAT.to_le_bytes().to_vec());
        values.insert("journal", codec::encode(&metadata.journal_blocks));
    }
    let checksum = checksum(values.iter().map(|(key, value)| (*key, value.as_slice())));
    values.insert(CHECKSUM, checksum.to_vec());
    values
}

fn encode_leaders(metadata: &Metadata, encoded: &Values) -> Values {
    let ids: Vec<StoredLogId> =
        metadata.leaders.last_entries().iter().map(|id| (*id).into()).collect();
    let ids = codec::encode(&ids);
    let checksum =
        checksum([("meta", encoded[CHECKSUM].as_slice()), (LAST_ENTRIES, &ids)].into_iter());
    Values::from([(LAST_ENTRIES, ids), (CHECKSUM, checksum.to_vec())])
}

/// Decodes the leaders. Returns none if there are none, or if an earlier version has changed the
/// log since they were written.
fn decode_leaders(
    metadata: &BTreeMap<String, Vec<u8>>,
    found: &BTreeMap<String, Vec<u8>>,
) -> Option<Leaders> {
    let ids = found.get(LAST_ENTRIES)?;
    let wanted =
        checksum([("meta", metadata.get(CHECKSUM)?.as_slice()), (LAST_ENTRIES, ids)].into_iter());
    if *found.get(CHECKSUM)? != wanted {
        return None;
    }
    let ids: Vec<StoredLogId> = codec::decode(ids).ok()?;
    Some(Leaders::new(ids.into_iter().map(Into::into).collect()))
}

/// The key of the last entries of the leaders, in their table.
const LAST_ENTRIES: &str = "last_entries";
/// The key of the format's number.
const FORMAT: &str = "format";
/// The key of the checksum of all other values: redb verifies its own checksums only after a crash.
const CHECKSUM: &str = "checksum";

fn checksum<'a>(values: impl Iterator<Item = (&'a str, &'a [u8])>) -> [u8; 8] {
    let mut hasher = blake3::Hasher::new();
    for (key, value) in values.filter(|(key, _)| *key != CHECKSUM) {
        for part in [key.as_bytes(), value] {
            hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
        }
    }
    hasher.finalize().as_bytes()[..8].try_into().expect("a hash has 32 bytes")
}

fn decode(found: &BTreeMap<String, Vec<u8>>) -> Result<Metadata, StoreError> {
    let corrupt = |why: String| StoreError::Corrupt { file: METADATA.into(), why };
    let format =
        found.get(FORMAT).and_then(|v| Some(u32::from_le_bytes(v.as_slice().try_into().ok()?)));
    let format = match format {
        Some(format @ METADATA_FORMAT_MIN..=METADATA_FORMAT) => format,
        Some(found) => {
            return Err(StoreError::UnknownFormat {
                file: METADATA.into(),
                found,
                known: METADATA_FORMAT,
            });
        }
        None => return Err(corrupt("it has no format number".into())),
    };
    let wanted = checksum(found.iter().map(|(key, value)| (key.as_str(), value.as_slice())));
    if found.get(CHECKSUM).map_or(format >= 2, |found| *found != wanted) {
        return Err(corrupt("checksum mismatch".into()));
    }
    let id = |id: Option<StoredLogId>| id.map(LogId::from);
    let machine: StoredMachine = value(found, "machine")?;
    let memberships =
        machine.memberships.into_iter().map(TryInto::try_into).collect::<Result<_, DecodeError>>();
    let machine = MachineState {
        applied: id(machine.applied),
        truncated: id(machine.discarded),
        memberships: memberships.map_err(|e| corrupt(format!("machine: {e}")))?,
        course: if format < 2 { Course::default() } else { value(found, "course")? },
    };
    let sealed: Vec<StoredSealed> =
        if found.contains_key("sealed") { value(found, "sealed")? } else { Vec::new() };
    let sealed = sealed
        .into_iter()
        .map(|s| (s.number, SealedSegment { last: s.last, bytes: s.bytes }))
        .collect();
    Ok(Metadata {
        raft_id: value(found, "raft_id")?,
        cluster: value(found, "cluster")?,
        epoch: value(found, "epoch")?,
        vote: value::<Option<StoredVote>>(found, "vote")?.map(Into::into),
        committed: id(value(found, "committed")?),
        purged: id(value(found, "purged")?),
        machine: Arc::new(machine),
        segments: value(found, "segments")?,
        sealed,
        leaders: Leaders::default(),
        next_segment: value(found, "next_segment")?,
        journal_blocks: if format < 5 { 0 } else { value(found, "journal")? },
    })
}

fn value<T: DeserializeOwned>(
    found: &BTreeMap<String, Vec<u8>>,
    key: &str,
) -> Result<T, StoreError> {
    let corrupt = |why: String| StoreError::Corrupt { file: METADATA.into(), why };
    let bytes = found.get(key).ok_or_else(|| corrupt(format!("it has no {key}")))?;
    codec::decode(bytes).map_err(|e| corrupt(format!("{key}: {e}")))
}
