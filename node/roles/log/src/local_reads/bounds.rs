//! A member's lower and upper bound of the leader's clock. This module has no I/O and reads no
//! clock.
//!
//! The lower bound is the time in a statement, which the leader's clock has already passed. The
//! upper bound comes from the statement's echo: since the leader got the member's time, its clock
//! has run no further than the member's has since reading that time. The two bounds are a round
//! trip apart, and hold however that round trip divides into its directions. Wall clocks with a
//! known error give narrower bounds. Bounds that contradict each other show that a clock is wrong.

use super::messages::{DRIFT, Reading};
use beam_wire::probe::{Branch, Bug, is_planted, reached};
use std::time::Duration;

/// How long a clock is ignored after its last contradiction.
const FAULT_LASTS: Duration = Duration::from_secs(20);

/// The earliest and the latest time that the leader's clock may show, in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Bounds {
    pub lower: f64,
    pub upper: f64,
}

impl Bounds {
    /// The bounds `seconds` later, or earlier if that is negative, widened by the possible drift.
    fn after(self, seconds: f64) -> Bounds {
        let drift = seconds.abs() * DRIFT;
        Bounds { lower: self.lower + seconds - drift, upper: self.upper + seconds + drift }
    }

    /// The intersection of two bounds. If they do not overlap, the error is their gap in seconds.
    fn intersect(self, other: Bounds) -> Result<Bounds, f64> {
        let lower = self.lower.max(other.lower);
        let upper = self.upper.min(other.upper);
        if lower <= upper { Ok(Bounds { lower, upper }) } else { Err(lower - upper) }
    }
}

/// What is wrong with the clocks of this member and the leader. Either of them may be the cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockFault {
    /// The steady clocks differ in speed, or one has stood still.
    Speed,
    /// The wall clocks differ by at least this much, which is more than their errors allow.
    Wall(Duration),
}

/// A member's estimate of one leader's steady clock, and the faults that it has detected.
#[derive(Default)]
pub struct LeaderClock {
    /// The member's time at the last statement, and the bounds that messages gave then.
    by_messages: Option<(Duration, Bounds)>,
    /// The bounds of `by_messages`, narrowed by the wall clocks if those can be trusted.
    narrowed: Option<Bounds>,
    /// Statements before this time of the member give no bounds, because the steady clocks have
    /// contradicted each other.
    speed_fault_until: Duration,
    /// Until when the wall clocks are ignored, and by how much they differed at least.
    wall_fault: Option<(Duration, Duration)>,
}

impl LeaderClock {
    /// Updates the bounds with a statement that the leader made at `theirs`, and that had arrived
    /// by `ours`. `echo` is a time of this member, and the leader's time when it got that.
    pub fn hear(&mut self, theirs: Reading, echo: Option<(Duration, Duration)>, ours: Reading) {
        let now = ours.steady;
        let since_echo = |(sent, heard): (Duration, Duration)| {
            heard.as_secs_f64() + between(sent, now) * (1.0 + DRIFT)
        };
        let stated = Bounds {
            lower: theirs.steady.as_secs_f64(),
            upper: echo.map_or(f64::INFINITY, since_echo),
        };
        let earlier =
            self.by_messages.map_or(stated, |(at, bounds)| bounds.after(between(at, now)));
        let bounds = stated.intersect(earlier).unwrap_or_else(|_| {
            reached(Branch::ClockSpeedDiffers);
            self.speed_fault_until = now + FAULT_LASTS;
            stated
        });

        self.by_messages = Some((now, bounds));
        self.narrowed = self.narrow(bounds, theirs, ours);
    }

    /// Narrows `bounds` by the wall clocks. The wall clocks are only used if the bounds are finite
    /// and trusted, because only then would a wrong wall clock be noticed.
    fn narrow(&mut self, bounds: Bounds, theirs: Reading, ours: Reading) -> Option<Bounds> {
        let is_checked = bounds.upper.is_finite() && ours.steady >= self.speed_fault_until;
        if !is_checked {
            return None;
        }

        let (their_wall, our_wall) = (theirs.wall?, ours.wall?);
        let stated = theirs.steady.as_secs_f64();
        let error = (their_wall.error + our_wall.error).as_secs_f64();
        let spread = error * (1.0 + DRIFT);
        let by_wall = Bounds { lower: stated - spread, upper: stated + spread };

        match by_wall.after(between(their_wall.unix, our_wall.unix)).intersect(bounds) {
            Ok(narrowed) => {
                self.wall_fault.is_none_or(|(until, _)| until <= ours.steady).then_some(narrowed)
            }
            Err(gap) => {
                reached(Branch::WallClockDiffers);
                let difference = Duration::try_from_secs_f64(gap + error).unwrap_or(Duration::MAX);
                self.wall_fault = Some((ours.steady + FAULT_LASTS, difference));
                None
            }
        }
    }

    /// The bounds when the member's clock shows `time`. Returns `None` before the first statement,
    /// and during a [`ClockFault::Speed`].
    pub fn at(&self, time: Duration) -> Option<Bounds> {
        let (at, by_messages) = self.by_messages.filter(|(at, _)| *at >= self.speed_fault_until)?;
        let bounds = self.narrowed.unwrap_or(by_messages).after(between(at, time));
        if is_planted(Bug::MiddleOfBounds) && bounds.upper.is_finite() {
            let middle = bounds.lower.midpoint(bounds.upper);
            return Some(Bounds { lower: middle, upper: middle });
        }
        Some(bounds)
    }

    pub fn fault(&self, now: Duration) -> Option<ClockFault> {
        let wall = self
            .wall_fault
            .filter(|(until, _)| now < *until)
            .map(|(_, difference)| ClockFault::Wall(difference));
        (now < self.speed_fault_until).then_some(ClockFault::Speed).or(wall)
    }
}

/// The seconds from `from` to `to`, which are negative if `to` is earlier.
fn between(from: Duration, to: Duration) -> f64 {
    let seconds = from.abs_diff(to).as_secs_f64();
    if from <= to { seconds } else { -seconds }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::local_reads::messages::WallTime;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    /// A leader and a member. All times are true ones, in milliseconds.
    #[derive(Clone, Copy)]
    struct Pair {
        to_member: f64,
        to_leader: f64,
        /// The speed of the leader's steady clock, compared with the member's.
        speed: f64,
        /// By how much the leader's wall clock is ahead of the member's.
        offset: f64,
        clock_error: Option<f64>,
    }

    const EVEN: Pair =
        Pair { to_member: 40.0, to_leader: 40.0, speed: 1.0, offset: 0.0, clock_error: None };

    fn ms(ms: f64) -> Duration {
        Duration::from_secs_f64(ms / 1000.0)
    }

    impl Pair {
        fn leader(&self, time: f64) -> Duration {
            ms(7e6 + time * self.speed)
        }

        fn member(&self, time: f64) -> Duration {
            ms(1e5 + time)
        }

        /// Gives `clock` a statement that arrives at the true time `arrives`.
        fn deliver_statement(&self, clock: &mut LeaderClock, arrives: f64) {
            let wall = |time: f64| {
                self.clock_error.map(|error| WallTime { unix: ms(1e12 + time), error: ms(error) })
            };
            let sent = arrives - self.to_member;
            let heard = sent - 3.0;
            let theirs = Reading { steady: self.leader(sent), wall: wall(sent + self.offset) };
            let echo = (self.member(heard - self.to_leader), self.leader(heard));
            clock.hear(
                theirs,
                Some(echo),
                Reading { steady: self.member(arrives), wall: wall(arrives) },
            );
        }

        /// The clock after the statements of ten seconds.
        fn clock(&self) -> LeaderClock {
            let mut clock = LeaderClock::default();
            (0..=2000)
                .for_each(|number| self.deliver_statement(&mut clock, f64::from(number) * 5.0));
            clock
        }
    }

    #[test]
    fn the_bounds_hold_for_any_links_and_any_clocks_within_the_limits() {
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..300 {
            let error = random.random_range(0.1..30.0);
            let mut pair = Pair { speed: random.random_range(0.991..1.009), ..EVEN };
            pair.clock_error = random.random_bool(0.5).then_some(error);

            let mut clock = LeaderClock::default();
            let mut now = 0.0;
            for _ in 0..100 {
                pair.to_member = random.random_range(0.1..200.0);
                pair.to_leader = random.random_range(0.1..200.0);
                pair.offset = random.random_range(-2.0 * error..2.0 * error);
                now += random.random_range(0.0..50.0);
                pair.deliver_statement(&mut clock, now);

                let time = now + random.random_range(-500.0..500.0);
                let Bounds { lower, upper } = clock.at(pair.member(time)).unwrap();
                assert!((lower..=upper).contains(&pair.leader(time).as_secs_f64()));
                assert_eq!(clock.fault(pair.member(now)), None);
            }
        }
    }

    #[test]
    fn wall_clocks_narrow_a_round_trip_to_four_times_their_error() {
        for (clock_error, width_ms) in [(None, 81.0), (Some(1.0), 5.0), (Some(500.0), 81.0)] {
            let pair = Pair { clock_error, ..EVEN };
            let Bounds { lower, upper } = pair.clock().at(pair.member(10_000.0)).unwrap();
            assert_eq!(((upper - lower) * 1000.0).round(), width_ms, "{clock_error:?}");
        }
    }

    #[test]
    fn wall_clocks_beyond_their_error_are_ignored_until_they_have_been_right_for_a_while() {
        for offset in [-100.0, 100.0] {
            let mut pair = Pair { offset, clock_error: Some(1.0), ..EVEN };
            let mut clock = pair.clock();
            let Some(ClockFault::Wall(difference)) = clock.fault(pair.member(10_000.0)) else {
                panic!("{offset}")
            };
            assert!((ms(55.0)..=ms(100.0)).contains(&difference), "{difference:?}");

            pair.offset = 0.0;
            for (now, has_fault) in [(29_000.0, true), (31_000.0, false)] {
                pair.deliver_statement(&mut clock, now);
                let Bounds { lower, upper } = clock.at(pair.member(now)).unwrap();
                assert_eq!(
                    (clock.fault(pair.member(now)).is_some(), upper - lower > 0.08),
                    (has_fault, has_fault)
                );
            }
        }
    }

    #[test]
    fn a_clock_of_another_speed_gives_no_bounds() {
        for speed in [0.0, 0.97, 1.03] {
            let pair = Pair { speed, ..EVEN };
            let clock = pair.clock();
            let now = pair.member(10_000.0);
            assert_eq!(
                (clock.fault(now), clock.at(now)),
                (Some(ClockFault::Speed), None),
                "{speed}"
            );
        }
    }
}
