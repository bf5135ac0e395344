//! The place of a reader, as frames of entries pass.

use beam_wire::ids::{LogIndex, Version};
use beam_wire::message::log::{Entries, Followed, LeaderId, LogIdentity, Place, Proposed};

/// What a reader knows of the entries that it has read.
#[derive(Clone, Debug, Default)]
pub(super) struct Trail {
    /// The newest entry that the reader has. It is ahead of the frames while the reader reads
    /// entries again.
    pub place: Option<Place>,
    pub log: Option<LogIdentity>,
    /// The leader of the newest frame.
    leader: Option<LeaderId>,
    /// The last entry with data before that frame.
    proposed_before: Option<Proposed>,
    /// The last entry with data up to the end of that frame.
    proposed: Option<Proposed>,
}

impl Trail {
    /// The trail of a reader that has a place, and reads from an index on.
    pub fn at(place: Place, from: LogIndex) -> Trail {
        let proposed = place.proposed.filter(|proposed| proposed.index < from);
        Trail { place: Some(place), log: place.log, proposed, ..Trail::default() }
    }

    pub fn pass(&mut self, frame: &Followed) {
        self.log = frame.log.or(self.log);
        self.leader = frame.leader;
        self.proposed_before = self.proposed;
        let last = self.places(&frame.entries).last();
        self.proposed = last.map_or(self.proposed, |last| last.proposed);
        let is_newest =
            |last: &Place| self.place.is_none_or(|place| place.version.index <= last.version.index);
        self.place =
            last.filter(is_newest).or(self.place).map(|place| Place { log: self.log, ..place });
    }

    /// The place of each entry of the newest frame.
    pub fn places<'a>(&self, frame: &'a Entries) -> impl Iterator<Item = Place> + use<'a> {
        let Trail { log, leader, proposed_before: mut proposed, .. } = *self;
        (frame.first.0..).map(LogIndex).zip(&frame.entries).map(move |(index, entry)| {
            proposed = Proposed::of(index, entry).or(proposed);
            Place {
                log,
                version: Version { epoch: frame.epoch, index },
                leader,
                proposed,
                format: None,
                graphs: None,
            }
        })
    }
}
