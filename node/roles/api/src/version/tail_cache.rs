//! Remembers recent tails of the log, for reads with a maximum age. There is no I/O here, and no
//! clock.
//!
//! A tail includes every write that was acknowledged before the request for it was sent. So its age
//! counts from that request, and only the clocks of this node matter.

use beam_wire::Version;
use beam_wire::probe::{Bug, is_planted};
use std::collections::VecDeque;
use std::time::Duration;

/// The shortest time between two cached tails, and their largest number.
const CACHE_EVERY: Duration = Duration::from_millis(5);
const TAILS_MAX: usize = 64;
/// A measured age is increased by a tenth, because a time daemon may slow all clocks by a twelfth
/// while it corrects them.
const SLOWNESS_DIVISOR: u32 = 10;

/// The number of polls within the shortest maximum age of recent reads, and the bounds of the pause
/// between two polls.
const POLLS_PER_AGE: u32 = 8;
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Polling goes on for this long after a read, so that a user's next read finds a cached tail, too.
const WANTED_FOR: Duration = Duration::from_secs(30);

/// A moment by two clocks: `uptime` never jumps, and `unix_time` goes on while the machine is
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

/// Recent tails of the log, and the shortest maximum age that reads have asked for.
#[derive(Default)]
pub struct TailCache {
    /// Each tail with the moment of its request. Both ascend.
    tails: VecDeque<(Moment, Version)>,
    /// The shortest maximum age of recent reads, and the uptime at the last read with that age.
    wanted: Option<(Duration, Duration)>,
}

impl TailCache {
    /// Caches a tail that the log has returned for a request sent at `asked` or later.
    pub fn add(&mut self, asked: Moment, tail: Version) {
        if self.tails.back().is_some_and(|(last, _)| asked.uptime < last.uptime + CACHE_EVERY) {
            return;
        }
        // An earlier request may have a later tail if its answer was slow, or came from another
        // log.
        self.tails.retain(|(_, earlier)| *earlier <= tail);
        if self.tails.len() == TAILS_MAX {
            self.tails.pop_front();
        }
        self.tails.push_back((asked, tail));
    }

    /// Empties the cache. Call this when another cluster may have newer data, since no tail then
    /// has a known age.
    pub fn forget(&mut self) {
        self.tails.clear();
    }

    /// Returns the oldest tail that is younger than `max_age`, because views are most likely to
    /// have applied that one.
    pub fn within(&self, max_age: Duration, now: Moment) -> Option<Version> {
        let max_age = if is_planted(Bug::AgeUnchecked) { Duration::MAX } else { max_age };
        self.tails.iter().find(|(asked, _)| now.since(*asked) < max_age).map(|(_, tail)| *tail)
    }

    /// Notes the maximum age of a read. Returns whether the log must now be polled more often.
    pub fn want(&mut self, max_age: Duration, uptime: Duration) -> bool {
        let shortest = self.shortest_age(uptime);
        // Polls are too rare for an age below `PAUSE_MIN`, so such a read sends its own request.
        if max_age < PAUSE_MIN || shortest.is_some_and(|shortest| shortest < max_age) {
            return false;
        }
        self.wanted = Some((max_age, uptime));
        shortest != Some(max_age)
    }

    /// The time between two polls; none if no recent read needs them.
    pub fn pause(&self, uptime: Duration) -> Option<Duration> {
        self.shortest_age(uptime).map(|age| (age / POLLS_PER_AGE).clamp(PAUSE_MIN, PAUSE_MAX))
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
    fn the_oldest_tail_within_the_age_counts() {
        let mut cache = TailCache::default();
        for (asked, index) in [(0, 10), (100, 11), (200, 14), (150, 99), (300, 13)] {
            cache.add(at(asked), version(index));
        }

        for (max_age, index) in
            [(1000, Some(10)), (400, Some(11)), (250, Some(13)), (105, None), (0, None)]
        {
            assert_eq!(cache.within(ms(max_age), at(400)), index.map(version), "{max_age} ms");
        }
    }

    #[test]
    fn a_tail_expires_if_either_clock_says_so() {
        let mut cache = TailCache::default();
        cache.add(at(0), version(10));

        let after_suspension = Moment { unix_time: at(5000).unix_time, ..at(10) };
        let set_back = Moment { unix_time: ms(1000), ..at(10) };
        let standing = Moment { unix_time: at(0).unix_time, ..at(5000) };
        for now in [after_suspension, set_back, standing] {
            assert_eq!(cache.within(ms(200), now), None);
        }
    }

    #[test]
    fn the_shortest_recent_age_sets_the_pause() {
        let mut cache = TailCache::default();
        assert!(!cache.want(ms(5), ms(0)));
        assert_eq!(cache.pause(ms(0)), None);

        assert!(cache.want(Duration::MAX, ms(0)));
        assert_eq!(cache.pause(ms(0)), Some(PAUSE_MAX));
        assert!(cache.want(ms(200), ms(1000)));
        assert!(!cache.want(ms(200), ms(2000)) && !cache.want(ms(4000), ms(20_000)));
        assert_eq!(cache.pause(ms(31_000)), Some(ms(25)));

        assert_eq!(cache.pause(ms(32_000)), None);
        assert!(cache.want(ms(4000), ms(33_000)));
        assert_eq!(cache.pause(ms(33_000)), Some(ms(500)));
    }
}
