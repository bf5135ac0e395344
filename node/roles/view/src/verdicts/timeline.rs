//! The timeline: a sparse table from the time of the log to its indexes.
//!
//! It has a [`Mark`] for the first entry of each second in which an entry was stamped. A stamp that
//! is not later than the newest mark makes none, so the table ascends in both columns even if
//! clocks do not. It follows from the log alone, and is saved with the
//! [checkpoint](super::checkpoint).
//!
//! ```text
//! time/ number(8, BE)     postcard: the marks of 1,024 seconds
//! ```

use beam_store::{Batch, Snapshot, StorageError};
use beam_wire::message::view::{Mark, MarkKey, Marks};
use beam_wire::{LogIndex, Timestamp, codec};
use std::collections::VecDeque;
use std::time::Duration;

pub(super) const TIME: &[u8] = b"time/";

/// A checkpoint rewrites the newest piece, which takes 11 kB at most.
const PIECE_SECONDS: u64 = 1024;

/// A sparse table from the time of the log to its indexes.
#[derive(Debug, Default)]
pub struct Timeline {
    marks: VecDeque<Mark>,
}

impl Timeline {
    /// The timeline of the newest checkpoint.
    pub fn load(snapshot: &Snapshot) -> Result<Timeline, StorageError> {
        let mut marks = VecDeque::new();
        for piece in snapshot.checkpoint_pieces(TIME) {
            marks.extend(read_piece(&piece?.1)?);
        }
        Ok(Timeline { marks })
    }

    /// Notes the stamp of the next entry.
    pub fn note(&mut self, index: LogIndex, time: Timestamp) {
        if self.newest().is_none_or(|newest| newest.second() < time.second()) {
            self.marks.push_back(Mark { index, time });
        }
    }

    /// The time of the log, to a second.
    pub fn newest(&self) -> Option<Timestamp> {
        self.marks.back().map(|mark| mark.time)
    }

    /// The marks on both sides of a place, of those up to an index.
    pub fn around(&self, key: MarkKey, until: LogIndex) -> Marks {
        let count = self.marks.partition_point(|mark| mark.index <= until);
        let Some(newest) = count.checked_sub(1).map(|last| self.marks[last]) else {
            return Marks::default();
        };
        let is_at_or_before = |mark: &Mark| match key {
            MarkKey::Index(index) => mark.index <= index,
            MarkKey::Time(time) => mark.time <= time,
            MarkKey::AgeMs(age) => mark.time <= newest.time.before(Duration::from_millis(age)),
        };
        let first_after = self.marks.partition_point(is_at_or_before).min(count);
        Marks {
            before: first_after.checked_sub(1).map(|last| self.marks[last]),
            after: (first_after < count).then(|| self.marks[first_after]),
        }
    }

    /// Writes the pieces that have changed since the checkpoint at `last`.
    pub fn write(&self, batch: &mut Batch<'_>, last: LogIndex) {
        let mut next = self.marks.partition_point(|mark| mark.index <= last);
        while let Some(number) = self.marks.get(next).map(piece_of) {
            let first = self.marks.partition_point(|mark| piece_of(mark) < number);
            next = self.marks.partition_point(|mark| piece_of(mark) <= number);
            batch.put_checkpoint_piece(
                &key(number),
                &codec::encode(&Vec::from_iter(self.marks.range(first..next))),
            );
        }
    }

    /// Removes the pieces that neither a readable version needs, nor a time that is younger than
    /// `kept`.
    pub fn forget(&mut self, batch: &mut Batch<'_>, oldest: LogIndex, kept: Duration) {
        let piece_at =
            |key| self.around(key, LogIndex(u64::MAX)).before.as_ref().map_or(0, piece_of);
        let first =
            piece_at(MarkKey::Index(oldest)).min(piece_at(MarkKey::AgeMs(kept.as_millis() as u64)));
        while let Some(number) = self.marks.front().map(piece_of).filter(|number| *number < first) {
            batch.remove_checkpoint_piece(&key(number));
            self.marks.drain(..self.marks.partition_point(|mark| piece_of(mark) == number));
        }
    }
}

pub(super) fn read_piece(piece: &[u8]) -> Result<Vec<Mark>, StorageError> {
    codec::decode(piece)
        .map_err(|_| StorageError::Damaged("a piece of the timeline is invalid".into()))
}

fn piece_of(mark: &Mark) -> u64 {
    mark.time.second() / PIECE_SECONDS
}

fn key(number: u64) -> Vec<u8> {
    [TIME, &number.to_be_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_lies_between_the_first_entries_of_two_seconds() {
        let mut timeline = Timeline::default();
        // The clock goes back at entry 6.
        for (index, time) in [(2, 1200), (3, 1900), (5, 4100), (6, 3000), (8, 4999), (9, 5000)] {
            timeline.note(LogIndex(index), Timestamp(time));
        }
        // The key, the last entry that counts, and the entries of the two marks.
        let cases = [
            (MarkKey::Time(Timestamp(1199)), 9, (None, Some(2))),
            (MarkKey::Time(Timestamp(1200)), 9, (Some(2), Some(5))),
            (MarkKey::Time(Timestamp(4999)), 9, (Some(5), Some(9))),
            (MarkKey::Time(Timestamp(9000)), 8, (Some(5), None)),
            (MarkKey::Time(Timestamp(9000)), 1, (None, None)),
            (MarkKey::Index(LogIndex(6)), 9, (Some(5), Some(9))),
            (MarkKey::AgeMs(1000), 9, (Some(2), Some(5))),
            (MarkKey::AgeMs(3000), 8, (None, Some(2))),
        ];
        for (key, until, expected) in cases {
            let Marks { before, after } = timeline.around(key, LogIndex(until));
            assert_eq!(
                (before.map(|mark| mark.index.0), after.map(|mark| mark.index.0)),
                expected,
                "{key:?}"
            );
        }
    }
}
