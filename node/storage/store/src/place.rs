//! Which entry of which log a store has applied last: what the view proves when it continues.
//!
//! The place is saved with the progress. It is ignored if it is of another index: then the data was
//! copied since.

use super::store::{Store, lock};
use beam_wire::message::log::{LeaderId, LogIdentity, Place, Proposed};
use beam_wire::{LogIndex, Version};

/// The index of an entry, its leader, and the last entry with data up to it.
pub(super) type StoredPlace = (LogIndex, Option<LeaderId>, Option<Proposed>);

impl Store {
    /// Returns the place of the entry that was applied last, or none before the first entry with
    /// data.
    pub fn place(&self) -> Option<Place> {
        let whole = self.whole();
        let (applied, rules) = (whole.progress().applied, whole.progress().rules.as_ref()?);
        let (_, leader, proposed) =
            whole.notes.place.filter(|(index, ..)| *index == applied).unwrap_or_default();
        let version = Version { epoch: rules.epoch, index: applied };
        Some(Place {
            log: whole.notes.log,
            version,
            leader,
            proposed,
            format: Some(rules.format),
            graphs: None,
        })
    }

    /// Notes which log the view follows. That is saved with the next state, so before any entry of
    /// that log is.
    pub fn note_log(&self, log: LogIdentity) {
        self.change_notes(|notes| notes.log = Some(log));
    }

    /// Notes the places of entries that were received, until a batch has applied them. Those noted
    /// before from the same index on are forgotten: they came by a stream that has ended.
    pub fn note_received(&self, places: impl Iterator<Item = Place>) {
        let mut places =
            places.map(|place| (place.version.index, place.leader, place.proposed)).peekable();
        let Some((first, ..)) = places.peek().copied() else { return };
        let mut received = lock(&self.received);
        let earlier = received.partition_point(|(index, ..)| *index < first);
        received.truncate(earlier);
        received.extend(places);
    }

    /// The place of the last applied entry, if it was received from the log.
    pub(super) fn received_place(&self, applied: LogIndex) -> Option<StoredPlace> {
        let mut received = lock(&self.received);
        let earlier = received.partition_point(|(index, ..)| *index < applied);
        received.drain(..earlier);
        received.front().copied().filter(|(index, ..)| *index == applied)
    }

    /// Forgets the entries that were received and not applied.
    pub fn forget_received(&self) {
        lock(&self.received).clear();
    }
}
