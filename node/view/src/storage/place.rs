//! Which entry of which log a store has applied last: what the view proves when it continues.
//!
//! ```text
//! log     postcard: LogIdentity
//! place   postcard: index, leader, last entry with data
//! ```
//!
//! `place` is written in the same batch as the progress. It is ignored if it is of another index: then the data was copied since, or
//! an older program has applied entries.

use super::error::StorageError;
use super::store::Store;
use beam_wire::message::log::{LeaderId, LogIdentity, Place, Proposed};
use beam_wire::{LogIndex, Version, codec};
use fjall::Readable;
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::sync::MutexGuard;

const META_LOG: &[u8] = b"log";
const META_PLACE: &[u8] = b"place";

/// An entry, as `place` has it.
pub(super) type StoredPlace = (LogIndex, Option<LeaderId>, Option<Proposed>);

impl Store {
    /// None before the first entry with data.
    pub fn place(&self) -> Result<Option<Place>, StorageError> {
        let snapshot = self.snapshot();
        let progress = snapshot.progress();
        let Some(rules) = &progress.rules else { return Ok(None) };
        let stored: Option<StoredPlace> = read(snapshot.engine().get(&self.meta, META_PLACE)?)?;
        let (_, leader, proposed) = stored.filter(|(index, ..)| *index == progress.applied).unwrap_or_default();
        let version = Version { epoch: rules.epoch, index: progress.applied };
        Ok(Some(Place { log: read(self.meta.get(META_LOG)?)?, version, leader, proposed, format: Some(rules.format) }))
    }

    /// Notes which log the view follows, durably.
    pub fn save_log(&self, log: LogIdentity) -> Result<(), StorageError> {
        self.meta.insert(META_LOG, codec::encode(&log))?;
        self.persist()
    }

    /// Notes the places of entries that were received, until a batch has applied them. Those noted before from the same index on
    /// are forgotten: they came by a stream that has ended.
    pub fn note_received(&self, places: impl Iterator<Item = Place>) {
        let mut places = places.map(|place| (place.version.index, place.leader, place.proposed)).peekable();
        let Some((first, ..)) = places.peek().copied() else { return };
        let mut received = self.received();
        let earlier = received.partition_point(|(index, ..)| *index < first);
        received.truncate(earlier);
        received.extend(places);
    }

    /// Adds the place of the last applied entry to a batch, if that entry was received from the log.
    pub(super) fn put_place(&self, batch: &mut fjall::OwnedWriteBatch, applied: LogIndex) {
        let mut received = self.received();
        let earlier = received.partition_point(|(index, ..)| *index < applied);
        received.drain(..earlier);
        if let Some(place) = received.front().filter(|(index, ..)| *index == applied) {
            batch.insert(&self.meta, META_PLACE, codec::encode(place));
        }
    }

    /// Forgets the entries that were received and not applied.
    pub fn forget_received(&self) {
        self.received().clear();
    }

    fn received(&self) -> MutexGuard<'_, VecDeque<StoredPlace>> {
        self.received.lock().expect("no holder panics")
    }
}

fn read<T: DeserializeOwned>(value: Option<fjall::Slice>) -> Result<Option<T>, StorageError> {
    let damaged = |e: codec::DecodeError| StorageError::Damaged(format!("its place in the log: {e}"));
    value.map(|value| codec::decode(&value).map_err(damaged)).transpose()
}
