//! Finds the ailments of a node in what it has counted during the last minute. Nothing here talks
//! to a node, or reads a clock.
//!
//! The limits are such that one slow sync, one burst of loss or one pause is no ailment, and that
//! an ailment ends within a minute.

use beam_wire::message::metrics::{BOUNDS_US, Histogram};
use beam_wire::message::vitals::{Ailment, Counters, Packets};
use beam_wire::{Name, Role};
use std::collections::VecDeque;
use std::time::Duration;

/// The time between two samples of the counters.
pub const SAMPLE_EVERY: Duration = Duration::from_secs(5);
const SAMPLES_MAX: usize = 13;

/// A timer that fires this much too late shows that the process has not run.
pub const PAUSE_MIN: Duration = Duration::from_millis(700);
/// A view saves about once a second.
pub const UNSAVED_MAX: Duration = Duration::from_secs(30);

/// Pauses and stalls count from this number on, and the median of syncs or of samples needs as
/// many.
const REPEATED: u64 = 3;
const REBUILDS_MIN: u64 = 2;
/// A link is lossy if most samples with enough packets have lost this share of them.
const LOSSY_PERCENT: u64 = 5;
const PACKETS_MIN: u64 = 10;

/// The limits for the syncs of a role, which are bounds of the histogram.
struct SyncLimits {
    role: Role,
    slow: Duration,
    stall: Duration,
}

/// Every write waits for a sync of the log.
const OF_LOG: SyncLimits =
    SyncLimits { role: Role::Log, slow: Duration::from_millis(300), stall: Duration::from_secs(1) };
/// A view also writes its recent facts when it saves.
const OF_VIEWS: SyncLimits = SyncLimits {
    role: Role::View,
    slow: Duration::from_millis(2500),
    stall: Duration::from_secs(10),
};

/// The samples of the last minute, oldest first.
#[derive(Default)]
pub struct Samples(VecDeque<Counters>);

impl Samples {
    /// Adds the newest sample.
    pub fn add(&mut self, counters: Counters) {
        if self.0.len() == SAMPLES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(counters);
    }

    /// What the samples show.
    pub fn ailments(&self) -> Vec<Ailment> {
        let (Some(oldest), Some(newest)) = (self.0.front(), self.0.back()) else {
            return Vec::new();
        };
        let pauses = longer_than(Duration::ZERO, Some(&oldest.pauses), &newest.pauses);
        let mut ailments = Vec::new();
        ailments.extend(of_disk(OF_LOG, oldest.log_syncs.as_ref(), newest.log_syncs.as_ref()));
        ailments.extend(of_disk(OF_VIEWS, oldest.view_syncs.as_ref(), newest.view_syncs.as_ref()));
        ailments.extend(newest.links.iter().filter_map(|(to, _)| self.of_link(to)));
        ailments.extend((pauses >= REPEATED).then_some(Ailment::Pauses(pauses)));
        ailments.extend(
            (newest.view_rebuilds >= REBUILDS_MIN)
                .then_some(Ailment::Rebuilds(newest.view_rebuilds)),
        );
        ailments
    }

    fn of_link(&self, to: &Name) -> Option<Ailment> {
        let packets = |counters: &Counters| {
            counters.links.iter().find(|(other, _)| other == to).map(|(_, all)| *all)
        };
        let percent = |(before, after): (&Counters, &Counters)| {
            let (before, Packets { sent, lost }) =
                (packets(before).unwrap_or_default(), packets(after)?);
            let (sent, lost) = (sent - before.sent, lost - before.lost);
            (sent >= PACKETS_MIN).then(|| (lost * 100 / sent).min(100))
        };
        let mut percents =
            Vec::from_iter(self.0.iter().zip(self.0.iter().skip(1)).filter_map(percent));
        percents.sort_unstable();
        let median = *percents
            .get(percents.len().saturating_sub(1) / 2)
            .filter(|_| percents.len() as u64 >= REPEATED)?;
        (median >= LOSSY_PERCENT)
            .then(|| Ailment::LossyLink { to: to.clone(), percent: median as u8 })
    }
}

fn of_disk(
    SyncLimits { role, slow, stall }: SyncLimits,
    oldest: Option<&Histogram>,
    newest: Option<&Histogram>,
) -> Option<Ailment> {
    let newest = newest?;
    let [all, slow_syncs, stalls] =
        [Duration::ZERO, slow, stall].map(|limit| longer_than(limit, oldest, newest));
    if slow_syncs >= REPEATED && slow_syncs * 2 > all {
        return Some(Ailment::SlowDisk { role, above: slow });
    }
    (stalls >= REPEATED).then_some(Ailment::StallingDisk { role, stalls, above: stall })
}

/// How many durations above a bound were added to a histogram. All of them for a bound of zero.
fn longer_than(bound: Duration, before: Option<&Histogram>, after: &Histogram) -> u64 {
    let first = BOUNDS_US.partition_point(|upper| u128::from(*upper) <= bound.as_micros());
    let count = |histogram: &Histogram| histogram.buckets[first..].iter().sum::<u64>();
    count(after).saturating_sub(before.map_or(0, count))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ailments after a minute in which `count` is called before each sample, with its number.
    fn after(count: impl Fn(&mut Counters, u64)) -> Vec<Ailment> {
        let (mut samples, mut counters) = (Samples::default(), Counters::default());
        for sample in 0..20 {
            count(&mut counters, sample);
            samples.add(counters.clone());
        }
        samples.ailments()
    }

    fn syncs(counters: &mut Counters, count: usize, ms: u64) {
        let histogram = counters.log_syncs.get_or_insert_default();
        (0..count).for_each(|_| histogram.record(Duration::from_millis(ms)));
    }

    #[test]
    fn a_disk_is_sick_if_most_syncs_are_slow_or_several_stall() {
        let slow = Ailment::SlowDisk { role: Role::Log, above: OF_LOG.slow };
        assert_eq!(after(|counters, _| syncs(counters, 5, 800)), [slow]);
        assert_eq!(after(|counters, _| syncs(counters, 5, 300)), []);
        assert_eq!(
            after(|counters, sample| syncs(counters, 5, if sample < 8 { 800 } else { 2 })),
            [],
            "it has passed"
        );

        let stalls = |one_in| {
            after(|counters, sample| {
                syncs(counters, 50, 2);
                syncs(counters, usize::from(sample % one_in == 0), 2500);
            })
        };
        assert_eq!(
            stalls(2),
            [Ailment::StallingDisk { role: Role::Log, stalls: 6, above: OF_LOG.stall }]
        );
        assert_eq!(stalls(6), []);
    }

    #[test]
    fn a_link_is_lossy_only_if_it_loses_packets_most_of_the_time() {
        let to = Name::new("ie").unwrap();
        let losing = |lost: fn(u64) -> u64| {
            after(|counters, sample| {
                let before =
                    counters.links.first().map(|(_, packets)| *packets).unwrap_or_default();
                counters.links = vec![(
                    to.clone(),
                    Packets { sent: before.sent + 200, lost: before.lost + lost(sample) },
                )];
            })
        };
        assert_eq!(losing(|_| 32), [Ailment::LossyLink { to: to.clone(), percent: 16 }]);
        assert_eq!(losing(|_| 9), []);
        assert_eq!(losing(|sample| if sample % 4 == 0 { 200 } else { 0 }), []);
    }
}
