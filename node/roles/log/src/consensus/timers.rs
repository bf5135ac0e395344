//! The Raft timers of a log node: how often a leader sends heartbeats and keepalives, and after how
//! much silence it is replaced.
//!
//! Safety never depends on these times. They decide how soon a dead leader is replaced, and keep a
//! live one from being replaced. Each node derives its own from the longest round trip to another
//! log node:
//!
//! - *heartbeat*: openraft sends each member one heartbeat at a time, and an answer that takes
//!   longer than this interval is lost. So it is the longest round trip plus an eighth, for jitter.
//! - *lease* (`election_max`): for this long, a member that heard the leader refuses its vote to
//!   others, and a leader that a majority answered accepts proposals. When it is idle, its newest
//!   answer is as old as a heartbeat, its [delay](tick) and a round trip. So the lease is their
//!   sum, plus [`JITTER`].
//! - *election_min*: openraft waits between this and the lease before it starts an election by
//!   itself, and waits this long for a vote. It is 5/7 of the lease: longer than a heartbeat and
//!   than any round trip.
//! - *keepalive*: the interval of the leader's one-way messages, which need no round trip. After
//!   four and a half of them, voters tell one another that they miss the leader
//!   ([`super::failover`]). A long lease in the topology makes a voter wait for longer
//!   keepalives, but as leader it still sends them each [`KEEPALIVE`].
//!
//! Within one building these times would be a few milliseconds, less than the pauses of a busy
//! machine: hence the minimums. Timers that the topology sets are used as they are, with a warning
//! when they do not fit. If it sets none, they follow the round trips while the node runs
//! ([`super::tuning`]).

use beam_wire::ids::Name;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// How much a round trip varies on a busy network.
const JITTER: Duration = Duration::from_millis(35);
/// The round trip that is assumed for a node that could not be measured: across an ocean.
const ASSUMED_ROUND_TRIP: Duration = Duration::from_millis(130);
const HEARTBEAT_MIN: Duration = Duration::from_millis(100);
const LEASE_MIN: Duration = Duration::from_millis(300);
/// The longest interval at which a leader sends keepalives, whatever its own timers are, because
/// its followers may have the default timers.
pub(super) const KEEPALIVE: Duration = Duration::from_millis(20);
/// A leader is missed after this many half keepalive intervals without a message. By then, at least
/// four messages were lost.
pub(super) const MISSED_AFTER_HALVES: u32 = 9;
/// The time that an answer needs beyond the round trip.
const MARGIN: Duration = Duration::from_millis(5);
/// A lease is reported as too long if it exceeds the fitting one by both this factor and
/// [`SLOW_EXCESS`].
const SLOW_FACTOR: u32 = 3;
const SLOW_EXCESS: Duration = Duration::from_secs(1);

/// The timers and round trips that the topology sets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimerSettings {
    /// The heartbeat interval, from `[log] heartbeat_ms`.
    pub heartbeat: Option<Duration>,
    /// The range of election timeouts, from `[log] election_min_ms` and `election_max_ms`.
    pub election: Option<(Duration, Duration)>,
    /// The round trips to the other log nodes, by the topology's `[[link]]`s.
    pub round_trips: BTreeMap<Name, Duration>,
}

impl TimerSettings {
    /// Whether all timers are set, so that nothing need be measured.
    pub fn is_complete(&self) -> bool {
        self.heartbeat.is_some() && self.election.is_some()
    }

    /// Whether no timer is set, so that all follow the round trips.
    pub(crate) fn is_automatic(&self) -> bool {
        self.heartbeat.is_none() && self.election.is_none()
    }

    /// The round trip to a node that cannot be measured.
    pub(super) fn assumed_round_trip(&self, node: &Name) -> Duration {
        self.round_trips.get(node).copied().unwrap_or(ASSUMED_ROUND_TRIP)
    }
}

/// The Raft timers of one node, in real time. The [module](self) explains each of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timers {
    pub heartbeat: Duration,
    pub keepalive: Duration,
    pub election_min: Duration,
    pub election_max: Duration,
}

/// A timer that does not fit the longest round trip to a voter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimerWarning {
    pub problem: TimerProblem,
    /// The farthest voter.
    pub node: Name,
    pub round_trip: Duration,
    /// The timers that would fit.
    pub fitting: Timers,
}

/// What is wrong with a timer, and its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimerProblem {
    /// Answers of the farthest voter count as lost.
    HeartbeatTooShort(Duration),
    /// An idle leader refuses proposals for a moment.
    LeaseTooShort(Duration),
    /// A dead leader is replaced later than necessary.
    LeaseTooLong(Duration),
}

impl fmt::Display for TimerWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { problem, node, fitting, .. } = self;
        let round_trip =
            format!("the round trip to {node} ({:.1} ms)", self.round_trip.as_secs_f64() * 1000.0);
        match problem {
            TimerProblem::HeartbeatTooShort(heartbeat) => {
                write!(
                    f,
                    "the heartbeat of {heartbeat:?} is shorter than {round_trip}: answers of \
                     {node} are lost"
                )?;
            }
            TimerProblem::LeaseTooShort(lease) => write!(
                f,
                "the election timeout of {lease:?} is shorter than a heartbeat, a tick and \
                 {round_trip} together: an idle leader refuses writes for a moment"
            )?,
            TimerProblem::LeaseTooLong(lease) => write!(
                f,
                "a dead leader is replaced only after {lease:?}; {:?} is enough for {round_trip}",
                fitting.election_max
            )?,
        }
        write!(
            f,
            ". Restart this node without timers in the topology, so that it computes them, or \
             with [log] heartbeat_ms = {}, election_min_ms = {}, election_max_ms = {}",
            fitting.heartbeat.as_millis(),
            fitting.election_min.as_millis(),
            fitting.election_max.as_millis()
        )
    }
}

impl Default for Timers {
    fn default() -> Self {
        Self::for_round_trip(ASSUMED_ROUND_TRIP, &TimerSettings::default())
    }
}

impl Timers {
    /// Derives the timers from the longest round trip. `others` has the measured round trip to each
    /// other log node, or `None` where it must be assumed.
    pub fn derive(settings: &TimerSettings, others: &BTreeMap<Name, Option<Duration>>) -> Self {
        let known = |(node, measured): (&Name, &Option<Duration>)| {
            measured.unwrap_or(settings.assumed_round_trip(node))
        };
        let longest = others.iter().map(known).max().unwrap_or_default();
        Self::for_round_trip(longest, settings)
    }

    pub(super) fn for_round_trip(round_trip: Duration, settings: &TimerSettings) -> Self {
        let derived = round_up(round_trip + (round_trip / 8).max(MARGIN * 2)).max(HEARTBEAT_MIN);
        // openraft does not start with an election_min that is no longer than the heartbeat.
        let at_most =
            settings.election.map_or(derived, |(min, _)| min.saturating_sub(MARGIN).max(MARGIN));
        let heartbeat = settings.heartbeat.unwrap_or(derived.min(at_most));
        let (election_min, election_max) = settings.election.unwrap_or_else(|| {
            let lease = round_up(heartbeat + tick(heartbeat) + round_trip + JITTER).max(LEASE_MIN);
            ((lease * 5 / 7).max(heartbeat + MARGIN), lease)
        });
        // A topology with a long election timeout also wants followers to wait longer for
        // keepalives.
        let wanted = settings.election.map_or(KEEPALIVE, |(_, max)| KEEPALIVE.max(max / 14));
        let keepalive = wanted.min(election_max / 4);
        Self { heartbeat, keepalive, election_min, election_max }
    }

    /// Multiplies these timers by the lowest factor that gives the heartbeat and the lease of
    /// `needed`, or longer ones.
    pub(super) fn scaled_to(self, needed: Timers) -> Timers {
        let scale = |timer: Duration, to: Duration, from: Duration| {
            Duration::from_micros(
                (timer.as_micros() * to.as_micros()).div_ceil(from.as_micros()) as u64
            )
        };
        let lease =
            needed.election_max.max(scale(self.election_max, needed.heartbeat, self.heartbeat));
        Timers {
            heartbeat: scale(self.heartbeat, lease, self.election_max),
            keepalive: self.keepalive,
            election_min: scale(self.election_min, lease, self.election_max),
            election_max: lease,
        }
    }

    /// The timers that do not fit the round trips to the voters.
    pub fn warnings(&self, voters: &BTreeMap<Name, Duration>) -> Vec<TimerWarning> {
        let Some((node, longest)) = voters.iter().max_by_key(|(_, round_trip)| **round_trip) else {
            return Vec::new();
        };
        let fitting = Self::for_round_trip(*longest, &TimerSettings::default());
        let lease_min = self.heartbeat + tick(self.heartbeat) + *longest;
        let lease_max =
            (fitting.election_max * SLOW_FACTOR).max(fitting.election_max + SLOW_EXCESS);
        let problems = [
            (self.heartbeat < *longest + MARGIN, TimerProblem::HeartbeatTooShort(self.heartbeat)),
            (self.election_max < lease_min, TimerProblem::LeaseTooShort(self.election_max)),
            (self.election_max > lease_max, TimerProblem::LeaseTooLong(self.election_max)),
        ];
        let found = problems.into_iter().filter(|(applies, _)| *applies);
        found
            .map(|(_, problem)| TimerWarning {
                problem,
                node: node.clone(),
                round_trip: *longest,
                fitting,
            })
            .collect()
    }
}

/// openraft's tick, which is the most by which it sends a heartbeat late.
fn tick(heartbeat: Duration) -> Duration {
    heartbeat * 13 / 64
}

/// Rounds up to the next 10 ms, so that a little jitter does not give other times at each start.
fn round_up(duration: Duration) -> Duration {
    Duration::from_millis((duration.as_micros() as u64).div_ceil(10_000) * 10)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::name;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn timers(heartbeat: u64, keepalive: u64, election_min: u64, election_max: u64) -> Timers {
        let (heartbeat, keepalive) = (ms(heartbeat), ms(keepalive));
        let round = |d: Duration| Duration::from_millis(d.as_millis() as u64);
        Timers {
            heartbeat,
            keepalive,
            election_min: round(ms(election_min)),
            election_max: ms(election_max),
        }
    }

    /// Derives timers, and rounds them down to whole milliseconds, as openraft gets them.
    fn derive(settings: &TimerSettings, round_trips: &[Option<u64>]) -> Timers {
        let others =
            (0..).zip(round_trips).map(|(n, rtt)| (name(&format!("n{n}")), rtt.map(ms))).collect();
        let Timers { heartbeat, keepalive, election_min, election_max } =
            Timers::derive(settings, &others);
        let whole = |d: Duration| ms(d.as_millis() as u64);
        Timers {
            heartbeat,
            keepalive: whole(keepalive),
            election_min: whole(election_min),
            election_max,
        }
    }

    #[test]
    fn timers_are_derived_from_the_longest_round_trip() {
        let nothing = TimerSettings::default();
        let table: [(&[Option<u64>], Timers); 8] = [
            (&[Some(0), Some(1)], timers(100, 20, 214, 300)),
            (&[Some(20), Some(30)], timers(100, 20, 214, 300)),
            (&[Some(60), Some(76)], timers(100, 20, 214, 300)),
            (&[Some(60), Some(130)], timers(150, 20, 250, 350)),
            (&[Some(250), Some(300)], timers(340, 20, 535, 750)),
            // One node could not be measured.
            (&[Some(60), None], timers(150, 20, 250, 350)),
            (&[Some(300), None], timers(340, 20, 535, 750)),
            // A single node.
            (&[], timers(100, 20, 214, 300)),
        ];
        for (round_trips, expected) in table {
            assert_eq!(derive(&nothing, round_trips), expected, "{round_trips:?}");
        }
    }

    #[test]
    fn links_of_the_topology_replace_missing_measurements() {
        let settings = TimerSettings {
            round_trips: [(name("n0"), ms(20)), (name("n1"), ms(300))].into(),
            ..TimerSettings::default()
        };
        assert_eq!(derive(&settings, &[None, None]), timers(340, 20, 535, 750));
        assert_eq!(
            derive(&settings, &[None, Some(1)]),
            timers(100, 20, 214, 300),
            "measurements take precedence"
        );
    }

    #[test]
    fn timers_of_the_topology_are_kept_and_the_others_fit_them() {
        let heartbeat = TimerSettings { heartbeat: Some(ms(500)), ..TimerSettings::default() };
        assert_eq!(derive(&heartbeat, &[Some(1)]), timers(500, 20, 505, 640));
        let election =
            TimerSettings { election: Some((ms(90), ms(120))), ..TimerSettings::default() };
        assert_eq!(derive(&election, &[Some(60)]), timers(85, 20, 90, 120));
        let both = TimerSettings {
            heartbeat: Some(ms(150)),
            election: Some((ms(1000), ms(2000))),
            ..TimerSettings::default()
        };
        assert_eq!(derive(&both, &[Some(1)]), timers(150, 142, 1000, 2000));
        assert!(both.is_complete() && !election.is_complete());
    }

    #[test]
    fn timers_are_consistent_for_any_round_trip() {
        for rtt in 0..2000 {
            let t = Timers::for_round_trip(ms(rtt), &TimerSettings::default());
            assert!(
                t.heartbeat > ms(rtt)
                    && t.election_min > t.heartbeat
                    && t.election_max > t.election_min,
                "{t:?}"
            );
            assert!(t.election_min > ms(rtt), "a vote arrives in time: {t:?}");
            assert!(t.election_max >= t.heartbeat + tick(t.heartbeat) + ms(rtt), "{t:?}");
            assert!(t.keepalive * 4 <= t.election_max, "{t:?}");
            assert_eq!(t.warnings(&[(name("other"), ms(rtt))].into()), [], "{rtt} ms");
        }
    }

    #[test]
    fn scaled_timers_fit_any_other_round_trip() {
        let fitting =
            |round_trip| Timers::for_round_trip(ms(round_trip), &TimerSettings::default());
        for at_start in (0..=130).step_by(5) {
            for later in 0..=1000 {
                let scaled = fitting(at_start).scaled_to(fitting(later));
                assert_eq!(
                    scaled.warnings(&[(name("other"), ms(later))].into()),
                    [],
                    "{at_start} ms, then {later} ms"
                );
                assert!(
                    scaled.election_max <= fitting(later).election_max * 3 / 2,
                    "{scaled:?} for {later} ms"
                );
            }
        }
    }

    #[test]
    fn timers_that_do_not_fit_the_round_trips_are_warned_about() {
        let far = [(name("near"), ms(1)), (name("far"), ms(200))].into();
        let warnings = Timers::default().warnings(&far);
        let problems: Vec<TimerProblem> = warnings.iter().map(|warning| warning.problem).collect();
        assert_eq!(
            problems,
            [TimerProblem::HeartbeatTooShort(ms(150)), TimerProblem::LeaseTooShort(ms(350))]
        );
        assert_eq!(
            warnings[0].to_string(),
            "the heartbeat of 150ms is shorter than the round trip to far (200.0 ms): answers of \
             far are lost. Restart this node without timers in the topology, so that it computes \
             them, or with [log] heartbeat_ms = 230, election_min_ms = 371, election_max_ms = 520"
        );
        let slow = Timers { election_max: ms(5000), election_min: ms(4000), ..Timers::default() };
        let [warning] = &slow.warnings(&[(name("near"), ms(1))].into())[..] else {
            panic!("one warning")
        };
        assert_eq!(warning.problem, TimerProblem::LeaseTooLong(ms(5000)));
        let text = warning.to_string();
        assert!(
            text.starts_with(
                "a dead leader is replaced only after 5s; 300ms is enough for the round"
            ),
            "{text}"
        );
        assert_eq!(slow.warnings(&BTreeMap::new()), [], "nothing was measured");
    }
}
