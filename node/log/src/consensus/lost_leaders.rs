//! How often each voter was lost while it led, and how long it must therefore be healthy before it
//! leads again.
//!
//! A machine that pauses regularly would otherwise interrupt writes twice for each pause: when it
//! is replaced, and when leadership returns to it. Every node keeps this count, since any of them
//! may be the leader that decides.

use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Each loss after the first multiplies the wait by this: 5 s become 20 s, 80 s, 5 minutes and 21
/// minutes.
const GROWTH: u32 = 4;
/// Further losses don't lengthen the wait.
const LOSSES_MAX: u32 = 5;
/// One loss is forgotten for each such time in which the voter was healthy. It exceeds the longest
/// wait.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(30 * 60);

/// See the top of this file.
#[derive(Debug, Default)]
pub(super) struct LostLeaders {
    /// By Raft id, the number of losses, and since when they are being forgotten.
    losses: BTreeMap<u64, (u32, Instant)>,
}

impl LostLeaders {
    /// A leader was replaced without handing over.
    pub fn lost(&mut self, id: u64, now: Instant) {
        self.losses.insert(id, ((self.count(id, now) + 1).min(LOSSES_MAX), now));
    }

    /// A voter is not healthy now, so the time until one of its losses is forgotten begins again.
    pub fn unhealthy(&mut self, id: u64, now: Instant) {
        self.losses.insert(id, (self.count(id, now), now));
    }

    /// For how long a voter must have been healthy before leadership returns to it. `first` applies
    /// up to its first loss.
    pub fn wait(&self, id: u64, now: Instant, first: Duration) -> Duration {
        first * GROWTH.pow(self.count(id, now).saturating_sub(1))
    }

    /// Whether a loss of a voter is still remembered.
    pub fn was_lost(&self, id: u64, now: Instant) -> bool {
        self.count(id, now) > 0
    }

    fn count(&self, id: u64, now: Instant) -> u32 {
        let Some((count, since)) = self.losses.get(&id) else { return 0 };
        let forgotten = now.duration_since(*since).as_secs() / FORGOTTEN_AFTER.as_secs();
        count.saturating_sub(u32::try_from(forgotten).unwrap_or(u32::MAX))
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
