//! Where the log has ended lately, for reads with a greatest age. Plain data in, plain data out.
//!
//! An answer of the log includes every write that was acknowledged before its question was sent. So
//! its age counts from the question, and only the clocks of this node matter.

use beam_wire::Version;
use beam_wire::probe::{Bug, is_planted};
use std::collections::VecDeque;
use std::time::Duration;

/// The shortest time between two ends that are kept, and their largest number.
const KEPT_EVERY: Duration = Duration::from_millis(5);
const KEPT_MAX: usize = 64;
/// An age counts a tenth more than it was measured: a time daemon may slow all clocks by a twelfth
/// while it corrects them.
const SLOWNESS_DIVISOR: u32 = 10;

/// The log is asked so many times within the shortest age that is wanted, and within these limits.
const QUESTIONS_PER_AGE: u32 = 8;
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The log is asked for so long after a read, so that the next page of a user finds an answer, too.
const WANTED_FOR: Duration = Duration::from_secs(30);

/// A moment by two clocks. The first never jumps, and the second goes on while the machine is
/// suspended.
#[derive(Clone, Copy)]
pub struct Moment {
    pub uptime: Duration,
    pub unix_time: Duration,
}

impl Moment {
    /// The longest time that may have passed since an earlier moment.
    fn since(self, earlier: Moment) -> Duration {
        let measured = self
            .uptime
            .saturating_sub(earlier.uptime)
            .max(self.unix_time.abs_diff(earlier.unix_time));
        measured + measured / SLOWNESS_DIVISOR
    }
}

/// Some answers of the log, and the ages that reads have wanted.
#[derive(Default)]
pub struct Ends {
    /// Each with the moment of its question. Ascending in both.
    kept: VecDeque<(Moment, Version)>,
    /// The shortest age that was wanted lately, and the uptime at which it was last.
    wanted: Option<(Duration, Duration)>,
}

impl Ends {
    /// A quorum has answered a question that was sent at a moment, or after it.
    pub fn add(&mut self, asked: Moment, end: Version) {
        if self.kept.back().is_some_and(|(last, _)| asked.uptime < last.uptime + KEPT_EVERY) {
            return;
        }
        // An earlier question has a later end if it was answered late, or by another log.
        self.kept.retain(|(_, earlier)| *earlier <= end);
        if self.kept.len() == KEPT_MAX {
            self.kept.pop_front();
        }
        self.kept.push_back((asked, end));
    }

    /// Another site has newer data, so no end has a known age.
    pub fn forget(&mut self) {
        self.kept.clear();
    }

    /// The oldest end that is young enough, because views are most likely to have applied that one.
    pub fn within(&self, max_age: Duration, now: Moment) -> Option<Version> {
        let max_age = if is_planted(Bug::AgeUnchecked) { Duration::MAX } else { max_age };
        self.kept.iter().find(|(asked, _)| now.since(*asked) < max_age).map(|(_, end)| *end)
    }

    /// A read has a greatest age. Returns whether the log must now be asked more often.
    pub fn want(&mut self, max_age: Duration, uptime: Duration) -> bool {
        let shortest = self.shortest_age(uptime);
        // Regular questions are too rare for such a read, which asks its own.
        if max_age < PAUSE_MIN || shortest.is_some_and(|shortest| shortest < max_age) {
            return false;
        }
        self.wanted = Some((max_age, uptime));
        shortest != Some(max_age)
    }

    /// The time between two regular questions; none if no read needs them.
    pub fn pause(&self, uptime: Duration) -> Option<Duration> {
        self.shortest_age(uptime).map(|age| (age / QUESTIONS_PER_AGE).clamp(PAUSE_MIN, PAUSE_MAX))
    }

    fn shortest_age(&self, uptime: Duration) -> Option<Duration> {
        self.wanted.filter(|(_, last)| uptime < *last + WANTED_FOR).map(|(age, _)| age)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::{Epoch, LogIndex};

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn at(uptime_ms: u64) -> Moment {
        Moment { uptime: ms(uptime_ms), unix_time: ms(1_000_000 + uptime_ms) }
    }

    fn version(index: u64) -> Version {
        Version { epoch: Epoch(1), index: LogIndex(index) }
    }

    #[test]
    fn the_oldest_end_within_the_age_counts() {
        let mut ends = Ends::default();
        for (asked, index) in [(0, 10), (100, 11), (200, 14), (150, 99), (300, 13)] {
            ends.add(at(asked), version(index));
        }

        for (max_age, index) in
            [(1000, Some(10)), (400, Some(11)), (250, Some(13)), (105, None), (0, None)]
        {
            assert_eq!(ends.within(ms(max_age), at(400)), index.map(version), "{max_age} ms");
        }
    }

    #[test]
    fn an_end_expires_if_either_clock_says_so() {
        let mut ends = Ends::default();
        ends.add(at(0), version(10));

        let after_suspension = Moment { unix_time: at(5000).unix_time, ..at(10) };
        let set_back = Moment { unix_time: ms(1000), ..at(10) };
        let standing = Moment { unix_time: at(0).unix_time, ..at(5000) };
        for now in [after_suspension, set_back, standing] {
            assert_eq!(ends.within(ms(200), now), None);
        }
    }

    #[test]
    fn the_shortest_age_of_late_sets_the_pause() {
        let mut ends = Ends::default();
        assert!(!ends.want(ms(5), ms(0)));
        assert_eq!(ends.pause(ms(0)), None);

        assert!(ends.want(Duration::MAX, ms(0)));
        assert_eq!(ends.pause(ms(0)), Some(PAUSE_MAX));
        assert!(ends.want(ms(200), ms(1000)));
        assert!(!ends.want(ms(200), ms(2000)) && !ends.want(ms(4000), ms(20_000)));
        assert_eq!(ends.pause(ms(31_000)), Some(ms(25)));

        assert_eq!(ends.pause(ms(32_000)), None);
        assert!(ends.want(ms(4000), ms(33_000)));
        assert_eq!(ends.pause(ms(33_000)), Some(ms(500)));
    }
}
