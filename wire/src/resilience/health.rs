//! The health of one peer, judged by the outcomes of the requests to it.

use super::Backoff;
use std::time::Duration;

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The peer answered in time.
    Ok,
    /// The peer answered, but far later than the hedge delay; or it rejected the request because it
    /// is overloaded.
    Slow,
    /// The request failed, or another peer answered first.
    Failed,
}

/// When a peer is ejected, and when it is readmitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HealthOptions {
    /// The number of consecutive failures that eject a peer.
    pub failures: u32,
    /// When a slow peer is ejected; none if slow peers are not ejected.
    pub slow: Option<SlowOptions>,
    /// The pause between the ejection and the first probe. It doubles with each failed probe.
    pub probe_after: Duration,
    /// The maximum pause between probes. A recovery is detected at most this late.
    pub probe_after_max: Duration,
    /// The pause after a successful probe.
    pub probe_again_after: Duration,
    /// The number of consecutive successful probes that readmit a peer which was ejected for
    /// failures. After an ejection for slowness, more are required, unless they span three times
    /// `probe_after_max`.
    pub successes: u32,
    /// A peer that is ejected again within `relapse` × its last pause after it was readmitted
    /// starts with twice that pause.
    pub relapse: u32,
}

/// When a peer counts as slow. All conditions must hold at once. An outcome is bad unless it is
/// [`Outcome::Ok`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlowOptions {
    /// The minimum number of recorded outcomes.
    pub outcomes_min: u32,
    /// At least one in `one_in` of the last 128 outcomes must be bad. [`Self::bad_min`] and
    /// [`Self::bad_max`] bound that number.
    pub one_in: u32,
    /// The lower bound for the required number of bad outcomes.
    pub bad_min: u32,
    /// The upper bound for the required number of bad outcomes.
    pub bad_max: u32,
    /// The rate of bad outcomes must be at least this many times that of another peer that could
    /// have answered. So if all peers are slow, none is ejected.
    pub times_worse: u32,
    /// At least this many of the last 32 outcomes must be bad, including the newest one.
    pub recent_min: u32,
    /// How long the peer must have been slower than the other one. When all peers slow down at
    /// once, one of them shows it first.
    pub lasting: Duration,
}

/// The number of newest outcomes that must confirm that a peer is still slow. A peer with few
/// requests keeps old outcomes for longer.
const RECENT: u32 = 32;

/// Successful probes that span this many of the longest pauses readmit a peer, even if it was
/// ejected for slowness. Probes may be copies of requests, so a caller with few of those would need
/// minutes for the full number. It risks little if the peer is still slow.
const GOOD_PAUSES: u32 = 3;

/// The health of one peer.
#[derive(Debug, Default)]
pub(super) struct Health {
    /// The last 128 outcomes, with the newest one in the lowest bit. A 1 is a bad outcome.
    bad: u128,
    outcomes: u32,
    /// Consecutive failures. A request that was sent before the previous failure was known is not
    /// counted.
    failures: u32,
    failed_at: Duration,
    slow_since: Option<Duration>,
    ejected: Option<Ejected>,
    /// The last pause between probes, and until when another ejection counts as a relapse.
    relapse: Option<(Duration, Duration)>,
}

#[derive(Debug)]
struct Ejected {
    backoff: Backoff,
    pause: Duration,
    probe_at: Duration,
    successes: u32,
    successes_min: u32,
    /// When the first of the `successes` was recorded.
    good_since: Option<Duration>,
}

impl Health {
    pub(super) fn record(&mut self, outcome: Outcome, sent: Duration, now: Duration) {
        self.bad = self.bad << 1 | u128::from(outcome != Outcome::Ok);
        self.outcomes = (self.outcomes + 1).min(u128::BITS);
        if outcome != Outcome::Failed {
            self.failures = 0;
        } else if self.failures == 0 || sent >= self.failed_at {
            (self.failures, self.failed_at) = (self.failures + 1, now);
        }
    }

    /// Ejects the peer if the conditions hold, and returns whether it did. `slower`: its rate of
    /// bad outcomes is far above that of another peer.
    pub(super) fn eject_if_due(
        &mut self,
        options: &HealthOptions,
        slower: bool,
        now: Duration,
    ) -> bool {
        let failed = self.failures >= options.failures;
        let slow = options.slow.filter(|_| slower);
        let slow_since = *self.slow_since.get_or_insert(now);
        if slow.is_none() {
            self.slow_since = None;
        }
        let slow = slow
            .is_some_and(|slow| self.is_bad_recently(&slow) && now - slow_since >= slow.lasting);
        if failed || slow {
            // If one in n requests was slow, n × `successes` probes must succeed in a row. With 3
            // `successes`, a peer that is still as slow passes that with a probability of about 5
            // %.
            let share = self.share();
            let successes_min =
                if failed { options.successes } else { options.successes * share.of / share.bad };
            self.eject(options, successes_min, now);
        }
        failed || slow
    }

    fn is_bad_recently(&self, slow: &SlowOptions) -> bool {
        let recent = self.bad & ((1 << RECENT) - 1);
        recent & 1 == 1 && recent.count_ones() >= slow.recent_min
    }

    fn eject(&mut self, options: &HealthOptions, successes_min: u32, now: Duration) {
        let last = self.relapse.filter(|(_, until)| now < *until).map(|(pause, _)| pause);
        let first =
            last.map_or(options.probe_after, |pause| (pause * 2).min(options.probe_after_max));
        let mut backoff = Backoff::new(first, options.probe_after_max);
        let pause = backoff.pause();
        let probe_at = now + pause;
        self.ejected = Some(Ejected {
            backoff,
            pause,
            probe_at,
            successes: 0,
            successes_min,
            good_since: None,
        });
    }

    /// Records the outcome of a probe. True if the peer is readmitted.
    pub(super) fn probed(
        &mut self,
        options: &HealthOptions,
        outcome: Outcome,
        now: Duration,
    ) -> bool {
        let Some(ejected) = &mut self.ejected else { return false };
        if outcome != Outcome::Ok {
            (ejected.successes, ejected.good_since) = (0, None);
            ejected.pause = ejected.backoff.pause();
            ejected.probe_at = now + ejected.pause;
            return false;
        }
        ejected.successes += 1;
        ejected.probe_at = now + options.probe_again_after;
        let good_for = now.saturating_sub(*ejected.good_since.get_or_insert(now));
        let has_lasted = good_for >= options.probe_after_max * GOOD_PAUSES;
        let readmitted =
            ejected.successes >= if has_lasted { options.successes } else { ejected.successes_min };
        if readmitted {
            let relapse = Some((ejected.pause, now + ejected.pause * options.relapse));
            *self = Health { relapse, ..Health::default() };
        }
        readmitted
    }

    /// Records that a probe was sent. The next one is due after a pause, even if this one gets no
    /// response.
    pub(super) fn probe_sent(&mut self, now: Duration) {
        if let Some(ejected) = &mut self.ejected {
            ejected.probe_at = now + ejected.pause;
        }
    }

    /// When to probe the peer next; none if it is not ejected.
    pub(super) fn probe_at(&self) -> Option<Duration> {
        self.ejected.as_ref().map(|ejected| ejected.probe_at)
    }

    pub(super) fn share(&self) -> Share {
        Share { bad: self.bad.count_ones(), of: self.outcomes }
    }
}

/// The number of bad outcomes, and of all outcomes.
#[derive(Clone, Copy)]
pub(super) struct Share {
    bad: u32,
    of: u32,
}

impl Share {
    pub(super) fn is_slow(self, slow: &SlowOptions) -> bool {
        self.of >= slow.outcomes_min
            && self.bad >= (self.of / slow.one_in).clamp(slow.bad_min, slow.bad_max)
    }

    /// Whether there are enough outcomes, few of them are bad, and their rate is far below that of
    /// `than`.
    pub(super) fn is_much_better(self, than: Share, slow: &SlowOptions) -> bool {
        self.of >= slow.outcomes_min
            && !self.is_slow(slow)
            && self.bad * slow.times_worse * than.of <= than.bad * self.of
    }
}
