//! The names of objects. They are part of the format: each is a folder, and numbers between dashes.
//!
//! ```text
//! epochs/EPOCH-TIME-ID
//! owner/CLAIM
//! owner/CLAIM-NUMBER-EPOCH-INDEX-MARK-WRITER-TIME
//! log/EPOCH/LAST-FIRST-TIME-ID-EARLIEST-CLAIM-KEYS-BEFORE-AFTER
//! bases/EPOCH-INDEX-AFTER-TIMED-TIME-ID, and the same with .twin
//! ```
//!
//! Times are in milliseconds since 1970, and `ID` has random bits. A heartbeat says that the backup
//! ends at `INDEX`, and that the log did so at `TIME`, unless that is 0. Its content is a copy of
//! the epoch's record. In a chunk, `TIME` and `EARLIEST` are those of the newest and the oldest
//! transaction, or 0. `KEYS` is a fingerprint of the keys. `BEFORE` and `AFTER` are the *marks*
//! around the entries: the hash of the index and the origin of the last entry with data, or 0 if
//! that is unknown. A base needs the entries after `AFTER`, and restores versions from `INDEX` on.
//! `TIMED` is 1 from command format 3 on.
//!
//! This is format 2. Format 1 has no `owner/` and no twins, and its names in `log/` end with `ID`.

use beam_wire::env::Env;
use beam_wire::message::log::Proposed;
use beam_wire::{Epoch, LogIndex, Timestamp, Version};

pub(super) const EPOCHS: &str = "epochs";
pub(super) const OWNER: &str = "owner";
pub(super) const LOG: &str = "log";
pub(super) const BASES: &str = "bases";
pub(super) const PINS: &str = "pins";
pub(super) const SEGMENTS: &str = "segments";
/// The end of the name of a base's second manifest.
pub(super) const TWIN: &str = ".twin";

/// The random bits of an id. Those above them are the time at which it was drawn.
const ID_RANDOM_BITS: u32 = 20;

/// A chunk of entries. Its last index comes first in its name, so that a list from an index on has
/// all later entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChunkName {
    /// The epoch that the log was in when the entries were read.
    pub epoch: Epoch,
    /// The last entry of the chunk.
    pub last: LogIndex,
    /// The first entry of the chunk.
    pub first: LogIndex,
    /// The newest time in the stamps of its entries.
    pub time: Option<Timestamp>,
    pub(super) id: u64,
    /// The link that ties the chunk into one history; none for a chunk of format 1.
    pub(super) link: Option<Link>,
}

/// What ties a chunk into one history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Link {
    /// The oldest time in the stamps of its entries, or 0.
    pub earliest: Timestamp,
    /// The claim of its writer.
    pub claim: u64,
    /// The fingerprint of the keys that encrypt it.
    pub keys: u64,
    /// The history before its first entry.
    pub before: EntryHash,
    /// The history up to its last entry.
    pub after: EntryHash,
}

/// The hash of the last entry with data up to some index.
///
/// No two entries have the same origin, and logs that share an entry share all earlier ones. So a
/// mark stands for a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EntryHash(pub u64);

impl EntryHash {
    /// The entry is not known, as at the beginning of a backup.
    pub const UNKNOWN: EntryHash = EntryHash(0);

    pub fn of(Proposed { index, boot, sequence }: Proposed) -> EntryHash {
        EntryHash(short_hash([index.0, boot, sequence].map(u64::to_le_bytes).as_flattened()).max(1))
    }

    pub fn is_known(self) -> bool {
        self != EntryHash::UNKNOWN
    }

    /// Whether two marks of one index prove that their histories differ.
    pub fn contradicts(self, other: EntryHash) -> bool {
        self.is_known() && other.is_known() && self != other
    }
}

impl ChunkName {
    pub(super) fn parse(name: &str) -> Option<ChunkName> {
        let ([epoch, last, first, time, id], link) = match numbers(name, LOG) {
            Some([epoch, last, first, time, id, earliest, claim, keys, before, after]) => {
                let link = Link {
                    earliest: Timestamp(earliest),
                    claim,
                    keys,
                    before: EntryHash(before),
                    after: EntryHash(after),
                };
                ([epoch, last, first, time, id], Some(link))
            }
            None => (numbers(name, LOG)?, None),
        };
        let time = (time > 0).then_some(Timestamp(time));
        let chunk = ChunkName {
            epoch: Epoch(epoch),
            last: LogIndex(last),
            first: LogIndex(first),
            time,
            id,
            link,
        };
        (first <= last && last < u64::MAX && chunk.object() == name).then_some(chunk)
    }

    /// The name of its object.
    pub fn object(&self) -> String {
        let time = self.time.unwrap_or_default().0;
        let name =
            format!("{}-{}-{time}-{}", Self::before(self.epoch, self.last), self.first, self.id);
        match self.link {
            Some(Link { earliest, claim, keys, before, after }) => {
                format!("{name}-{}-{claim}-{keys}-{}-{}", earliest.0, before.0, after.0)
            }
            None => name,
        }
    }

    /// The claim of its writer; 0 in format 1.
    pub(super) fn claim(&self) -> u64 {
        self.link.map_or(0, |link| link.claim)
    }

    pub(super) fn mark_before(&self) -> EntryHash {
        self.link.map_or(EntryHash::UNKNOWN, |link| link.before)
    }

    pub(super) fn mark_after(&self) -> EntryHash {
        self.link.map_or(EntryHash::UNKNOWN, |link| link.after)
    }

    /// The oldest time that its name shows.
    pub(super) fn earliest(&self) -> Option<Timestamp> {
        self.time.map(|time| self.link.map_or(time, |link| link.earliest))
    }

    pub(super) fn folder(epoch: Epoch) -> String {
        format!("{LOG}/{epoch}")
    }

    /// A name that sorts right before those of the chunks that end at an index.
    pub(super) fn before(epoch: Epoch, last: LogIndex) -> String {
        format!("{}/{:020}", Self::folder(epoch), last.0)
    }
}

/// A heartbeat, with which the holder of a claim says where the backup ends. Later heartbeats are
/// greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HeartbeatName {
    pub claim: u64,
    /// Counts the heartbeats of the claim.
    pub number: u64,
    pub version: Version,
    pub mark: EntryHash,
    /// The writer that answers higher claims; 0 if none follows the log.
    pub writer: u64,
    /// A time at which the log ended at `version`, or 0.
    pub complete_at: Timestamp,
}

impl HeartbeatName {
    pub fn parse(name: &str) -> Option<HeartbeatName> {
        let [claim, number, epoch, index, mark, writer, time] = numbers(name, OWNER)?;
        let version = Version { epoch: Epoch(epoch), index: LogIndex(index) };
        let heartbeat = HeartbeatName {
            claim,
            number,
            version,
            mark: EntryHash(mark),
            writer,
            complete_at: Timestamp(time),
        };
        (index < u64::MAX && heartbeat.object() == name).then_some(heartbeat)
    }

    pub fn object(&self) -> String {
        let HeartbeatName { version, mark, writer, complete_at, .. } = self;
        format!(
            "{}-{}-{}-{}-{writer}-{}",
            self.before(),
            version.epoch,
            version.index,
            mark.0,
            complete_at.0
        )
    }

    /// A name that sorts right before that of the heartbeat.
    pub fn before(&self) -> String {
        format!("{}-{:010}", claim_object(self.claim), self.number)
    }
}

pub(super) fn claim_object(claim: u64) -> String {
    format!("{OWNER}/{claim:020}")
}

/// The number of a claim, or of the claim of a heartbeat.
pub(super) fn claim_of(name: &str) -> Option<u64> {
    let of_claim =
        numbers(name, OWNER).map(|[claim]| claim).filter(|claim| claim_object(*claim) == name);
    of_claim.or_else(|| Some(HeartbeatName::parse(name)?.claim))
}

/// A base, or the pin of one. Bases are ordered by their versions, which no clock decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BaseName {
    /// The newest version of its images, which is the first that can be restored from it.
    pub version: Version,
    /// When its images were taken. For a pin, when it was written.
    pub time: Timestamp,
    /// The base needs the entries after this one.
    pub after: LogIndex,
    /// Whether the transactions after it have stamps, which depends on the command format.
    pub has_times: bool,
    pub(super) id: u64,
}

impl BaseName {
    pub(super) fn parse(name: &str, folder: &str) -> Option<BaseName> {
        let name = name.strip_suffix(TWIN).unwrap_or(name);
        let [epoch, index, after, has_times, time, id] = numbers(name, folder)?;
        let version = Version { epoch: Epoch(epoch), index: LogIndex(index) };
        let base = BaseName {
            time: Timestamp(time),
            version,
            after: LogIndex(after),
            has_times: has_times == 1,
            id,
        };
        (after < u64::MAX && base.object_in(folder) == name).then_some(base)
    }

    /// The name of its object.
    pub fn object(&self) -> String {
        self.object_in(BASES)
    }

    pub(super) fn object_in(&self, folder: &str) -> String {
        let BaseName { time, version, after, has_times, id } = self;
        format!(
            "{folder}/{}-{}-{after}-{}-{}-{id}",
            version.epoch,
            version.index,
            u8::from(*has_times),
            time.0
        )
    }
}

pub(super) fn epoch_object(epoch: Epoch, time: Timestamp, id: u64) -> String {
    format!("{EPOCHS}/{epoch}-{}-{id}", time.0)
}

pub(super) fn epoch_of(name: &str) -> Option<Epoch> {
    numbers(name, EPOCHS).map(|[epoch, _, _]| Epoch(epoch))
}

pub(super) fn part_object(file: [u8; 32], part: usize, id: u64) -> String {
    format!("{SEGMENTS}/{}-{part}-{id}", blake3::Hash::from(file))
}

pub(super) fn is_part(name: &str) -> bool {
    let rest = name.strip_prefix(SEGMENTS).and_then(|rest| rest.strip_prefix('/')?.split_once('-'));
    rest.is_some_and(|(hash, _)| blake3::Hash::from_hex(hash).is_ok())
}

/// An id for a chunk, or for a base and its new parts.
pub(super) fn new_id(env: &Env) -> u64 {
    (super::now(env).0 << ID_RANDOM_BITS) | (env.random_u64() >> (u64::BITS - ID_RANDOM_BITS))
}

/// When an id was drawn. The ids of format 1 are random, and give a time that is years away.
pub(super) fn time_of_id(id: u64) -> Timestamp {
    Timestamp(id >> ID_RANDOM_BITS)
}

pub(super) fn short_hash(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*blake3::hash(bytes).as_bytes().first_chunk().expect("a hash has 32 bytes"))
}

fn numbers<const N: usize>(name: &str, folder: &str) -> Option<[u64; N]> {
    let rest = name.strip_prefix(folder)?.strip_prefix('/')?;
    rest.split(['-', '/'])
        .map(|number| number.parse().ok())
        .collect::<Option<Vec<u64>>>()?
        .try_into()
        .ok()
}
