//! Keeps the timers of a running node in line with its round trips.
//!
//! The round trip to a node is the lowest of its last samples, since a busy machine delays some
//! answers, and a distance all of them. So timers shrink after one quick sample, and grow after a
//! minute of slow ones. If the topology sets a timer, none changes, and those that do not fit are
//! reported.
//!
//! A link that is full delays all packets at once. If that would lose the answers of a majority,
//! timers grow within a moment, and shrink again soon after the queue has drained.

use super::group::Group;
use super::leadership::Leadership;
use super::network::Network;
use super::round_trips;
use super::timers::{TimerProblem, TimerSettings, TimerWarning, Timers};
use beam_wire::env::Watched;
use beam_wire::ids::Name;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// How often the round trips are sampled.
const SAMPLE_EVERY: Duration = Duration::from_secs(10);
/// The number of samples that are kept for each node. Together they span a minute.
const SAMPLES: usize = 6;
/// How often the node checks whether queues on its links delay a majority.
const POLL_QUEUES_EVERY: Duration = Duration::from_millis(200);
/// How long the timers stay long enough for a queue after it was measured.
const QUEUE_REMEMBERED: Duration = Duration::from_secs(10);
/// The longest round trip that the timers follow. No distance explains a longer one, and a node
/// that hangs must not slow the timers down without limit.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// The parts of a log node that depend on its timers.
pub(crate) struct Tuning {
    pub group: Group,
    pub network: Network,
    pub leadership: Arc<Leadership>,
    pub warnings: Arc<TimerWarnings>,
}

impl Tuning {
    /// Runs for as long as the node does. `first` has the round trips that it measured at its
    /// start.
    pub async fn run(self, first: BTreeMap<Name, Option<Duration>>) {
        let distance = Watched::new(None);
        futures::join!(self.sample_distance(first, &distance), self.adjust_timers(&distance));
    }

    /// Keeps the timers long enough for the `distance`, and for recent queues.
    async fn adjust_timers(&self, distance: &Watched<Option<Duration>>) {
        let group = &self.group;
        let settings = &group.options.timer_settings;
        if !settings.is_automatic() {
            return;
        }
        let timers_for =
            |round_trip| group.clock.timers_for(Timers::for_round_trip(round_trip, settings));
        let at_start = group.timers();
        let mut queued: VecDeque<(Instant, Duration)> = VecDeque::new();
        loop {
            group.env.sleep(POLL_QUEUES_EVERY).await;
            let usual = distance.read(|distance| distance.map_or(at_start, timers_for));
            group.usual_heartbeat.update_silently(|heartbeat| *heartbeat = Some(usual.heartbeat));
            let delayed =
                round_trips::delayed_majority(group, &self.network, usual.heartbeat).await;
            let now = group.env.now();
            queued.retain(|(at, round_trip)| {
                now < *at + QUEUE_REMEMBERED && *round_trip > usual.heartbeat
            });
            queued.extend(delayed.map(|round_trip| (now, round_trip)));

            let longest = queued.iter().map(|(_, round_trip)| *round_trip).max();
            let wanted = longest.map_or(usual, |longest| timers_for(with_headroom(longest)));
            if is_worth_a_change(group.timers(), wanted) {
                self.change(wanted);
            }
        }
    }

    /// Samples the round trips regularly, publishes the longest in `distance`, and updates the
    /// warnings.
    async fn sample_distance(
        &self,
        first: BTreeMap<Name, Option<Duration>>,
        distance: &Watched<Option<Duration>>,
    ) {
        let group = &self.group;
        let settings = &group.options.timer_settings;
        let mut samples = Samples::default();
        samples.add(first);

        loop {
            group.env.sleep(SAMPLE_EVERY).await;
            samples.add(round_trips::sample(group, &self.network, SAMPLE_EVERY).await);
            let voters = group.voter_names();

            // A node without a majority keeps its timers, since it needs the votes of nodes that it
            // cannot measure.
            let responding = voters
                .iter()
                .filter(|voter| **voter == group.options.node || samples.responds(voter));
            if responding.count() > voters.len() / 2 {
                distance.update(|distance| *distance = Some(samples.longest(settings)));
            }

            let mut warnings = group.timers().warnings(&samples.lasting(&voters));
            if settings.is_automatic() {
                // An automatic lease also fits far learners and silent voters, so it may rightly be
                // longer than the responding voters need.
                warnings
                    .retain(|warning| !matches!(warning.problem, TimerProblem::LeaseTooLong(_)));
            }
            self.warnings.set(warnings);
        }
    }

    /// Puts other timers in force. No other node needs to know, since the interval of keepalives
    /// stays the same.
    fn change(&self, timers: Timers) {
        let Group { env, clock, .. } = &self.group;
        clock.set_timers(env, timers);
        self.leadership.set_pause_max(timers.election_max);
        tracing::info!(
            "the round trips have changed: the heartbeat is now {} ms, and the election timeout \
             {} ms",
            timers.heartbeat.as_millis(),
            timers.election_max.as_millis()
        );
    }
}

/// Adds a quarter to a round trip, and rounds it up to a power of two milliseconds. The steps are
/// coarse because the length of a queue changes all the time.
fn with_headroom(queued: Duration) -> Duration {
    let milliseconds = (queued * 5 / 4).as_millis().next_power_of_two();
    Duration::from_millis(milliseconds as u64).min(ROUND_TRIP_MAX)
}

/// Whether the current timers are too short, or more than a quarter too long. The margin keeps
/// jitter from changing them back and forth.
fn is_worth_a_change(current: Timers, wanted: Timers) -> bool {
    !(wanted.election_max..=wanted.election_max * 5 / 4).contains(&current.election_max)
}

/// The last round trips to each other log node.
#[derive(Default)]
struct Samples(BTreeMap<Name, NodeSamples>);

#[derive(Default)]
struct NodeSamples {
    /// The last round trips, oldest first. They are kept while the node is silent.
    round_trips: VecDeque<Duration>,
    /// The number of samples in a row that the node has missed.
    missed: usize,
}

impl NodeSamples {
    fn lowest(&self) -> Option<Duration> {
        self.round_trips.iter().min().copied()
    }
}

impl Samples {
    /// Adds one sample of all other log nodes, with `None` for each node that did not answer.
    fn add(&mut self, sample: BTreeMap<Name, Option<Duration>>) {
        self.0.retain(|node, _| sample.contains_key(node));
        for (node, round_trip) in sample {
            let known = self.0.entry(node).or_default();
            known.missed = if round_trip.is_some() { 0 } else { known.missed + 1 };
            known.round_trips.extend(round_trip);
            if known.round_trips.len() > SAMPLES {
                known.round_trips.pop_front();
            }
        }
    }

    fn responds(&self, node: &Name) -> bool {
        self.0.get(node).is_some_and(|known| known.missed == 0)
    }

    /// The round trip to the farthest node, which the timers must fit.
    fn longest(&self, settings: &TimerSettings) -> Duration {
        let round_trip = |(node, known): (&Name, &NodeSamples)| match known.lowest() {
            Some(lowest) if known.missed < SAMPLES => lowest,
            // The samples may be from a busy time, and a node that is lost would never correct
            // them.
            Some(lowest) => lowest.min(settings.assumed_round_trip(node)),
            None => settings.assumed_round_trip(node),
        };
        self.0.iter().map(round_trip).max().unwrap_or_default().min(ROUND_TRIP_MAX)
    }

    /// The round trips to those of the voters that respond, and have been measured for a minute.
    fn lasting(&self, voters: &[Name]) -> BTreeMap<Name, Duration> {
        let round_trip = |voter: &Name| {
            let known = self
                .0
                .get(voter)
                .filter(|known| known.missed == 0 && known.round_trips.len() == SAMPLES)?;
            Some((voter.clone(), known.lowest()?))
        };
        voters.iter().filter_map(round_trip).collect()
    }
}

/// The timers that do not fit the round trips to the voters.
#[derive(Default)]
pub(crate) struct TimerWarnings(Mutex<Vec<TimerWarning>>);

impl TimerWarnings {
    pub fn get(&self) -> Vec<TimerWarning> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the warnings. They are logged only if their number has changed, as their figures
    /// vary all the time.
    fn set(&self, found: Vec<TimerWarning>) {
        let mut warnings = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if found.len() != warnings.len() {
            found.iter().for_each(|warning| tracing::warn!("{warning}"));
        }
        *warnings = found;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::name;

    #[test]
    fn a_busy_moment_is_no_distance() {
        // The number of samples, their round trip, and the one that counts after each of them.
        let story = [
            ("not measured yet", 1, None, 130),
            ("a busy start", 1, Some(750), 750),
            ("one quick answer", 1, Some(80), 80),
            ("a near node is down", 9, None, 80),
            ("a busy moment", 5, Some(400), 80),
            ("a longer route", 1, Some(400), 400),
            ("a restart", 5, None, 400),
            ("the node is lost", 1, None, 130),
            ("it returns, and hangs", 5, Some(9000), 400),
            ("it goes on hanging", 1, Some(9000), 1000),
        ];
        let mut samples = Samples::default();
        for (what, count, sampled_ms, expected_ms) in story {
            for _ in 0..count {
                samples.add([(name("other"), sampled_ms.map(Duration::from_millis))].into());
                assert_eq!(
                    samples.longest(&TimerSettings::default()).as_millis(),
                    expected_ms,
                    "{what}"
                );
            }
        }
    }
}
