//! The names of objects. They are part of the format: each is a folder, and numbers between dashes.

use beam_wire::{Epoch, LogIndex, Timestamp, Version};

pub(super) const EPOCHS: &str = "epochs";
pub(super) const LOG: &str = "log";
pub(super) const BASES: &str = "bases";
pub(super) const PINS: &str = "pins";
pub(super) const SEGMENTS: &str = "segments";

/// A chunk of entries. Its last index comes first in its name, so that a list from an index on has all later entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChunkName {
    /// The epoch that the log was in when the entries were read.
    pub epoch: Epoch,
    /// Its last entry.
    pub last: LogIndex,
    /// Its first entry.
    pub first: LogIndex,
    /// The newest time in the stamps of its entries.
    pub time: Option<Timestamp>,
    pub(super) id: u64,
}

impl ChunkName {
    pub(super) fn parse(name: &str) -> Option<ChunkName> {
        let [epoch, last, first, time, id] = numbers(name, LOG)?;
        let (epoch, last, first) = (Epoch(epoch), LogIndex(last), LogIndex(first));
        let chunk = ChunkName { epoch, last, first, time: (time > 0).then_some(Timestamp(time)), id };
        (first <= last && last.0 < u64::MAX && chunk.object() == name).then_some(chunk)
    }

    /// The name of its object.
    pub fn object(&self) -> String {
        let time = self.time.unwrap_or_default().0;
        format!("{}-{}-{time}-{}", Self::before(self.epoch, self.last), self.first, self.id)
    }

    pub(super) fn folder(epoch: Epoch) -> String {
        format!("{LOG}/{epoch}")
    }

    /// A name that sorts right before those of the chunks that end at an index.
    pub(super) fn before(epoch: Epoch, last: LogIndex) -> String {
        format!("{}/{:020}", Self::folder(epoch), last.0)
    }
}

/// A base, or the pin of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BaseName {
    /// When its images were taken. For a pin, when it was written.
    pub time: Timestamp,
    /// The newest version of its images, which is the first that can be restored from it.
    pub version: Version,
    /// It needs the entries after this one.
    pub after: LogIndex,
    /// Whether the transactions after it have stamps, which depends on the command format.
    pub has_times: bool,
    pub(super) id: u64,
}

impl BaseName {
    pub(super) fn parse(name: &str, folder: &str) -> Option<BaseName> {
        let [epoch, index, after, has_times, time, id] = numbers(name, folder)?;
        let version = Version { epoch: Epoch(epoch), index: LogIndex(index) };
        let base = BaseName { time: Timestamp(time), version, after: LogIndex(after), has_times: has_times == 1, id };
        (after < u64::MAX && base.object_in(folder) == name).then_some(base)
    }

    /// The name of its object.
    pub fn object(&self) -> String {
        self.object_in(BASES)
    }

    pub(super) fn object_in(&self, folder: &str) -> String {
        let BaseName { time, version, after, has_times, id } = self;
        format!("{folder}/{}-{}-{after}-{}-{}-{id}", version.epoch, version.index, u8::from(*has_times), time.0)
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

fn numbers<const N: usize>(name: &str, folder: &str) -> Option<[u64; N]> {
    let rest = name.strip_prefix(folder)?.strip_prefix('/')?;
    rest.split(['-', '/']).map(|number| number.parse().ok()).collect::<Option<Vec<u64>>>()?.try_into().ok()
}
