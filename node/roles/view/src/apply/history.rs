//! How far back a view can be read.

use super::applier::Applier;
use crate::verdicts::Timeline;
use beam_store::{Batch, Reserve};
use beam_wire::message::view::{MarkKey, Marks};
use beam_wire::{LogIndex, Timestamp};
use std::time::Duration;

/// How long old versions stay readable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum History {
    /// For so many entries.
    Entries(u64),
    /// For so long, by the time of the log.
    Time(Duration),
}

/// The history of entries without a time: enough for an hour of heavy writing.
const UNSTAMPED_ENTRIES: u64 = 1_000_000;

/// The oldest version advances by this fraction of the history at a time.
const STEP_ONE_IN: u64 = 16;

/// While a version is being copied, it stays readable for up to this many times
/// [`History::entries`]. At full load that is 15 minutes, in which some 30 GB are copied. At
/// ordinary write rates no copy reaches the limit.
const COPIED_HISTORIES: u64 = 32;

impl History {
    /// Returns the length of the history in entries, for where no time is known.
    fn entries(self) -> u64 {
        match self {
            History::Entries(entries) => entries,
            History::Time(_) => UNSTAMPED_ENTRIES,
        }
    }

    /// The oldest version that must stay readable. `oldest` is the one so far.
    fn begins(self, applied: LogIndex, oldest: LogIndex, timeline: &Timeline) -> LogIndex {
        let by_entries = LogIndex(applied.0.saturating_sub(self.entries()));
        let by_entries = if by_entries.0 > oldest.0 + self.entries() / STEP_ONE_IN {
            by_entries
        } else {
            oldest
        };
        let (History::Time(duration), Some(now)) = (self, timeline.newest()) else {
            return by_entries;
        };
        let step_ms = (duration.as_millis() as u64 / STEP_ONE_IN).max(1);
        let time = Timestamp(now.before(duration).0 / step_ms * step_ms);
        match timeline.around(MarkKey::Time(time), applied) {
            // Further entries of that second may be later.
            Marks { before: Some(before), .. } if before.time.second() == time.second() => {
                before.index
            }
            Marks { before: Some(_), after: Some(after) } => LogIndex(after.index.0 - 1),
            Marks { before: Some(before), after: None } => before.index,
            Marks { before: None, after: Some(first) } => {
                by_entries.min(LogIndex(first.index.0 - 1))
            }
            Marks { before: None, after: None } => by_entries,
        }
    }
}

impl Applier {
    /// Raises the oldest readable version. Older versions are refused at once, and removed by later
    /// merges.
    ///
    /// A version that other nodes copy stays readable while they keep requesting it, but for a
    /// limited time, and only while the disk has room.
    pub(super) fn raise_oldest(&mut self) {
        let (applied, history) = (self.progress.applied, self.options.history);
        let begins = history.begins(applied, self.progress.oldest, &self.shared.timeline());
        let longest =
            LogIndex(applied.0.saturating_sub(history.entries().saturating_mul(COPIED_HISTORIES)));
        let copied = self.shared.oldest_copied(|requested_at| requested_at >= begins);
        let copied = copied.filter(|_| self.store.has_room(Reserve::Copying));
        let oldest = copied.map_or(begins, |copied| begins.min(copied.max(longest)));
        self.progress.oldest = self.progress.oldest.max(oldest);
    }

    /// Raises the oldest versions as far as erasures and the limit of disk space have asked for.
    pub(super) fn give_up_history(&mut self, batch: &mut Batch<'_>) {
        let applied = self.progress.applied;
        self.progress.oldest = self.progress.oldest.max(self.shared.given_up_before().min(applied));
        for (database, oldest) in self.shared.take_given_up(applied) {
            batch.select(database);
            batch.raise_oldest(oldest);
            if let Some(own) = self.unsettled.get_mut(&database) {
                own.oldest = own.oldest.max(oldest);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The oldest version with a history of 16 s, after entries that were stamped at some seconds.
    fn oldest(stamps: &[(u64, u64)]) -> u64 {
        let mut timeline = Timeline::default();
        stamps
            .iter()
            .for_each(|(index, second)| timeline.note(LogIndex(*index), Timestamp(second * 1000)));
        let applied = LogIndex(stamps.last().map_or(3_000_000, |(index, _)| *index));
        History::Time(Duration::from_secs(16)).begins(applied, LogIndex(0), &timeline).0
    }

    #[test]
    fn the_version_at_the_beginning_of_the_history_stays_readable() {
        assert_eq!(oldest(&[(2, 100), (5, 110), (9, 115)]), 0);
        assert_eq!(oldest(&[(2, 100), (5, 110), (9, 120)]), 4);
        assert_eq!(oldest(&[(2, 100), (5, 104), (6, 104), (9, 120)]), 5);
        assert_eq!(
            oldest(&[(2, 100), (9, 9000)]),
            8,
            "the first write after a pause can be undone"
        );
    }

    #[test]
    fn only_entries_without_a_time_are_counted() {
        assert_eq!(oldest(&[]), 2_000_000);
        assert_eq!(oldest(&[(2_500_000, 100), (3_000_000, 101)]), 2_000_000);
        assert_eq!(oldest(&[(500, 100), (3_000_000, 101)]), 499);
    }
}
