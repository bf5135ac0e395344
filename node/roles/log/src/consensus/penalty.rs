//! How long a voter must be healthy before it leads again. The wait grows with each failure.
//!
//! A machine that pauses regularly would otherwise interrupt writes twice for each pause: when it
//! is replaced, and when leadership returns to it.

use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Each failure after the first multiplies the wait by this factor: 5 s become 20 s, 80 s, 5
/// minutes and 21 minutes.
const GROWTH: u32 = 4;
/// Failures beyond this number don't lengthen the wait.
const FAILURES_MAX: u32 = 5;
/// One failure is forgotten each time this period passes. The period exceeds the longest wait.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(30 * 60);

/// The recent failures of one voter.
#[derive(Debug, Default)]
pub(super) struct Penalty {
    /// The number of failures that counted at `forgetting_since`.
    failures: u32,
    forgetting_since: Option<Instant>,
}

impl Penalty {
    /// Counts one more failure.
    pub fn record(&mut self, now: Instant) {
        self.failures = (self.count(now) + 1).min(FAILURES_MAX);
        self.forgetting_since = Some(now);
    }

    /// Restarts the period after which the next failure is forgotten.
    fn prolong(&mut self, now: Instant) {
        self.failures = self.count(now);
        self.forgetting_since = Some(now);
    }

    /// How long the voter must have been healthy before it leads again. The wait is `first` until
    /// the second failure.
    pub fn wait(&self, now: Instant, first: Duration) -> Duration {
        first * GROWTH.pow(self.count(now).saturating_sub(1))
    }

    /// The number of failures that are not forgotten yet.
    fn count(&self, now: Instant) -> u32 {
        let Some(since) = self.forgetting_since else { return 0 };
        let forgotten = now.duration_since(since).as_secs() / FORGOTTEN_AFTER.as_secs();
        self.failures.saturating_sub(u32::try_from(forgotten).unwrap_or(u32::MAX))
    }
}

/// The penalties of the voters that were lost while they led. Every node keeps them, since any
/// node may become the leader that decides where leadership goes.
#[derive(Debug, Default)]
pub(super) struct LostLeaders {
    /// The penalty of each voter, by Raft id.
    penalties: BTreeMap<u64, Penalty>,
}

impl LostLeaders {
    /// Records that the leader `id` was replaced without handing over.
    pub fn lost(&mut self, id: u64, now: Instant) {
        self.penalties.entry(id).or_default().record(now);
    }

    /// Records that a voter is unhealthy now. Its losses are only forgotten while it is healthy.
    pub fn unhealthy(&mut self, id: u64, now: Instant) {
        self.penalties.entry(id).or_default().prolong(now);
    }

    /// How long a voter must have been healthy before leadership returns to it. The wait is `first`
    /// until its second loss.
    pub fn wait(&self, id: u64, now: Instant, first: Duration) -> Duration {
        self.penalties.get(&id).map_or(first, |penalty| penalty.wait(now, first))
    }

    /// Whether a loss of a voter is still remembered.
    pub fn was_lost(&self, id: u64, now: Instant) -> bool {
        self.penalties.get(&id).is_some_and(|penalty| penalty.count(now) > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "any instant will do")]
    fn the_wait_grows_with_each_loss_and_shrinks_while_the_voter_is_healthy() {
        let began = Instant::now();
        let at = |minutes: u64| began + Duration::from_secs(60 * minutes);
        let seconds = |leaders: &LostLeaders, id, now| {
            leaders.wait(id, now, Duration::from_secs(5)).as_secs()
        };
        let mut leaders = LostLeaders::default();
        for expected in [5, 20, 80, 320, 1280, 1280] {
            leaders.lost(1, at(0));
            assert_eq!((seconds(&leaders, 1, at(0)), seconds(&leaders, 2, at(0))), (expected, 5));
        }
        assert_eq!(
            [29, 30, 60, 120, 9000].map(|minutes| seconds(&leaders, 1, at(minutes))),
            [1280, 320, 80, 5, 5]
        );
        leaders.unhealthy(1, at(59));
        assert_eq!([88, 89].map(|minutes| seconds(&leaders, 1, at(minutes))), [320, 80]);
    }
}
