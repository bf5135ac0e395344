//! How far the views are behind the log, in entries and in time. There is no I/O here, and no
//! clock.
//!
//! The number of missing entries says little by itself: one view applies them in a second, another
//! in minutes, and readers of `Latest` wait that long. So the age of the oldest missing entry is
//! measured too, from when this node appended it or a view first reported it. Just after a burst
//! that age is still low, so the rate at which the views apply entries is measured as well. It
//! gives the time that they need to catch up, which is the time that readers will wait.

use beam_wire::{Epoch, LogIndex, Version};
use std::collections::VecDeque;
use std::time::Duration;

/// Where the log ended, and what the views covered, over time.
#[derive(Debug, Default)]
pub struct Lag {
    /// The epoch of the log; none before anything was seen.
    epoch: Option<Epoch>,
    /// When each index was first seen in the log. Both the times and the indexes ascend.
    marks: VecDeque<(Duration, LogIndex)>,
    /// The index that the views covered at each sampled time, over the last [`RATE_OVER`].
    covered: VecDeque<(Duration, LogIndex)>,
}

/// How far the views are behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Behind {
    /// The number of entries that the views have yet to apply.
    pub entries: u64,
    /// The age of the oldest entry that the views have yet to apply.
    pub age: Duration,
    /// How long the views need to catch up at their recent rate; none while the rate is unknown.
    pub need: Option<Duration>,
}

/// The shortest time between two marks, and their largest number. Together they span 12.8 s, more
/// than the age at which writes are refused.
const MARK_EVERY: Duration = Duration::from_millis(50);
const MARKS_MAX: usize = 256;

/// The rate of the views is measured over this time.
const RATE_OVER: Duration = Duration::from_secs(2);
/// No rate is known before the views have lagged for this long: they may have been idle before.
const RATE_AFTER: Duration = Duration::from_millis(500);

/// Writes are refused when the oldest missing entry is older than this: readers of `Latest` would
/// wait too long.
pub(super) const AGE_MAX: Duration = Duration::from_secs(4);

impl Lag {
    /// Notes that the log has reached the version `end`.
    pub fn saw(&mut self, end: Version, now: Duration) {
        if Some(end.epoch) < self.epoch {
            return;
        }
        if Some(end.epoch) > self.epoch {
            *self = Lag { epoch: Some(end.epoch), ..Lag::default() };
        }
        match self.marks.back_mut() {
            Some((_, index)) if *index >= end.index => {}
            // Entries since the last mark get its time: their age is up to 50 ms too high, never
            // too low.
            Some((at, index)) if now.saturating_sub(*at) < MARK_EVERY => *index = end.index,
            _ => {
                if self.marks.len() == MARKS_MAX {
                    self.marks.pop_front();
                }
                self.marks.push_back((now, end.index));
            }
        }
    }

    /// The newest version that the log was seen to reach.
    pub fn newest(&self) -> Option<Version> {
        Some(Version { epoch: self.epoch?, index: self.marks.back()?.1 })
    }

    /// Notes the end of the log that a quorum has returned for a request sent at `asked_at`. If
    /// this node saw a later version before that request, that version was of another log, and all
    /// measurements are reset.
    pub fn ends_at(&mut self, end: Version, asked_at: Duration) {
        let is_beyond =
            |(at, index): &(Duration, LogIndex)| *index > end.index && *at + MARK_EVERY < asked_at;
        if self.epoch > Some(end.epoch)
            || (self.epoch == Some(end.epoch) && self.marks.back().is_some_and(is_beyond))
        {
            *self = Lag::default();
        }
    }

    /// The lag of views that cover the version `covered` now.
    pub fn behind(&mut self, covered: Version, now: Duration) -> Behind {
        if Some(covered.epoch) != self.epoch {
            return Behind { entries: 0, age: Duration::ZERO, need: None };
        }
        let Behind { entries, age, .. } = self.behind_without_rate(covered, now);
        // A rate is not measured while there is nothing to apply.
        if entries == 0 {
            self.covered.clear();
        }
        let need = match self.rate(covered.index, now) {
            Some(rate) if age >= RATE_AFTER => {
                Some(Duration::from_secs_f64((entries as f64 / rate.max(0.01)).min(3600.0)))
            }
            _ => None,
        };
        Behind { entries, age, need }
    }

    /// The lag of views that cover the version `covered`, without measuring their rate. So `need`
    /// is none.
    pub fn behind_without_rate(&self, covered: Version, now: Duration) -> Behind {
        let newest = self.marks.back().map_or(LogIndex(0), |(_, index)| *index);
        Behind {
            entries: newest.0.saturating_sub(covered.index.0),
            age: self.age(covered, now),
            need: None,
        }
    }

    /// Whether the views that were last passed to [`Lag::behind`] have applied nothing for
    /// `RATE_OVER`.
    pub fn is_stalled(&self, now: Duration) -> bool {
        let (first, last) = (self.covered.front(), self.covered.back());
        first.zip(last).is_some_and(|(first, last)| {
            first.1 == last.1 && now.saturating_sub(first.0) >= RATE_OVER
        })
    }

    /// For how long views that cover this version have lacked the next entry.
    pub fn age(&self, covered: Version, now: Duration) -> Duration {
        let missing = self
            .marks
            .iter()
            .find(|(_, index)| Some(covered.epoch) == self.epoch && *index > covered.index);
        missing.map_or(Duration::ZERO, |(at, _)| now.saturating_sub(*at))
    }

    /// Entries that the views have applied lately, per second.
    fn rate(&mut self, covered: LogIndex, now: Duration) -> Option<f64> {
        if self.covered.back().is_none_or(|(at, _)| now.saturating_sub(*at) >= MARK_EVERY) {
            self.covered.push_back((now, covered));
        }
        // One older value is kept: after a time without measurements, the rate is taken since then.
        while self.covered.get(1).is_some_and(|(at, _)| now.saturating_sub(*at) >= RATE_OVER) {
            self.covered.pop_front();
        }
        let (at, index) = self.covered.front()?;
        let took = now.saturating_sub(*at);
        let applied = covered.0.saturating_sub(index.0);
        // With no progress, wait longer before reporting a rate of 0: a single large entry may take
        // a while.
        let known_after = if applied == 0 { RATE_OVER } else { RATE_AFTER };
        (took >= known_after).then(|| applied as f64 / took.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::pressure::{Pressure, pressure};

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn at(epoch: u64, index: u64) -> Version {
        Version { epoch: Epoch(epoch), index: LogIndex(index) }
    }

    #[test]
    fn the_oldest_missing_entry_counts() {
        let mut lag = Lag::default();
        for (time, index) in [(0, 100), (1000, 200), (1010, 300), (2000, 400), (2100, 350)] {
            lag.saw(at(1, index), ms(time));
        }
        // (covered, entries, age at 3,000 ms)
        let cases = [
            (400, 0, 0),
            (500, 0, 0),
            (399, 1, 1000),
            (300, 100, 1000),
            (299, 101, 2000),
            (100, 300, 2000),
            (0, 400, 3000),
        ];
        for (covered, entries, age) in cases {
            let expected = Behind { entries, age: ms(age), need: None };
            assert_eq!(lag.behind(at(1, covered), ms(3000)), expected, "{covered} are covered");
        }
        assert_eq!(lag.behind(at(2, 0), ms(3000)).entries, 0, "nothing is known of that epoch");
        lag.saw(at(2, 50), ms(3000));
        lag.saw(at(1, 900), ms(3000));
        assert_eq!(lag.behind(at(2, 40), ms(3001)), Behind { entries: 10, age: ms(1), need: None });
    }

    /// 100 entries come each second and the views apply 10: how long they need is known long before
    /// the oldest missing entry is old.
    #[test]
    fn the_time_to_catch_up_follows_from_the_rate() {
        let mut lag = Lag::default();
        let behind: Vec<Behind> = (0..=40)
            .map(|step| {
                lag.saw(at(1, 5 * step), ms(50 * step));
                lag.behind(at(1, step / 2), ms(50 * step))
            })
            .collect();
        assert_eq!(behind[10].need, None, "there was too little time to know");
        let Behind { entries, need, .. } = behind[20];
        let need = need.unwrap();
        assert!(
            entries == 90 && need > ms(8900) && need < ms(9100),
            "{entries} entries at 10 per second do not take {need:?}"
        );
        assert_eq!(pressure(behind[20], 1_000_000), Pressure::Hold);
        // The views pause for a moment, and their earlier rate still counts.
        let paused = lag.behind(at(1, 20), ms(2600));
        assert!(paused.need.unwrap() < ms(30_000), "{paused:?}");
        assert!(lag.covered.len() <= 64);
    }

    /// One write every ten seconds, for which the views need 0.7 s.
    #[test]
    fn time_without_writes_does_not_lower_the_rate() {
        let mut lag = Lag::default();
        for write in 0..5 {
            let (began, index) = (10_000 * write, 100 + write);
            lag.behind(at(1, index), ms(began));
            lag.saw(at(1, index + 1), ms(began));
            for later in [100, 400, 699] {
                let behind = lag.behind(at(1, index), ms(began + later));
                assert_eq!(pressure(behind, 1_000_000), Pressure::None, "{behind:?}");
            }
            lag.behind(at(1, index + 1), ms(began + 700));
        }
    }

    #[test]
    fn views_that_apply_nothing_stand_still() {
        let mut lag = Lag::default();
        lag.saw(at(1, 200), ms(0));
        for (time, covered, still) in
            [(0, 100, false), (1000, 100, false), (2000, 100, true), (2500, 101, false)]
        {
            lag.behind(at(1, covered), ms(time));
            assert_eq!(lag.is_stalled(ms(time)), still, "at {time} ms");
        }
        assert_eq!(
            lag.behind_without_rate(at(1, 150), ms(2500)),
            Behind { entries: 50, age: ms(2500), need: None }
        );
    }

    #[test]
    fn marks_are_bounded() {
        let mut lag = Lag::default();
        for i in 0..100_000 {
            lag.saw(at(1, i), ms(i));
        }
        assert_eq!(lag.marks.len(), MARKS_MAX);
        assert!(lag.behind(at(1, 0), ms(100_000)).age > AGE_MAX);
    }
}
