//! How many entries a view applies at once, and where it stops.
//!
//! A run is applied as a whole, so its failure does not show which entry is the cause. Its entries
//! are then applied again one by one. The view stops before the first that fails.

use beam_wire::LogIndex;
use std::ops::RangeInclusive;

/// How many entries a view applies at once, and where it stops.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Pace {
    /// As many as have arrived.
    #[default]
    Runs,
    /// These entries one by one, and all others in runs.
    Singly(RangeInclusive<LogIndex>),
    /// Only the entries before this one.
    StopBefore(LogIndex),
    /// The view applies no entries, and writes nothing else either.
    Halted,
}

impl Pace {
    /// The most entries in a run that begins at an index.
    pub fn entries_max(&self, first: LogIndex) -> u64 {
        match self {
            Pace::Singly(entries) if entries.contains(&first) => 1,
            Pace::Singly(entries) if first < *entries.start() => entries.start().0 - first.0,
            Pace::Singly(_) | Pace::Runs => u64::MAX,
            Pace::StopBefore(index) => index.0.saturating_sub(first.0),
            Pace::Halted => 0,
        }
    }

    /// Whether the view has given up on an entry.
    pub fn stops(&self) -> bool {
        matches!(self, Pace::StopBefore(_) | Pace::Halted)
    }

    /// Whether some of the entries from `next` on are to be applied one by one.
    pub fn has_single_entries_from(&self, next: LogIndex) -> bool {
        matches!(self, Pace::Singly(entries) if next <= *entries.end())
    }

    /// The pace after these entries have failed at this one. Each entry gets a second attempt: the
    /// cause may have been a passing one.
    pub fn after_failure(&self, entries: RangeInclusive<LogIndex>) -> Pace {
        match self {
            Pace::Singly(single) if single.contains(entries.start()) => {
                Pace::StopBefore(*entries.start())
            }
            Pace::Singly(_) | Pace::Runs => Pace::Singly(entries),
            Pace::StopBefore(_) | Pace::Halted => Pace::Halted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_narrow_a_run_down_to_one_entry() {
        let entries = |first, last| LogIndex(first)..=LogIndex(last);
        let runs = |pace: &Pace| [3, 10, 14, 20, 21].map(|first| pace.entries_max(LogIndex(first)));
        let singly = Pace::Runs.after_failure(entries(10, 20));
        assert_eq!(runs(&singly), [7, 1, 1, 1, u64::MAX]);
        assert_eq!(singly.after_failure(entries(30, 40)), Pace::Singly(entries(30, 40)));
        let stopped = singly.after_failure(entries(14, 14));
        assert_eq!(runs(&stopped), [11, 4, 0, 0, 0]);
        assert_eq!(runs(&stopped.after_failure(entries(3, 13))), [0; 5]);
    }
}
