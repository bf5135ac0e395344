//! When bulk entries pause for a *straggler*: a follower that has fallen a little behind.
//!
//! A load fills the thin links to all followers alike. A follower that has lost a second would
//! therefore lag until the load ends, and so would each read in its datacenter. Pauses let it catch
//! up, and take a quarter of the time at most. A follower that still falls far behind is slower
//! than the majority, and gets no pauses.

use std::collections::VecDeque;
use std::time::Duration;

/// A follower that lacks an entry of this age is no longer a straggler.
const FAR_BEHIND: Duration = Duration::from_secs(5);
/// The longest pause. With a lower limit, a pause would end before the links have sent what is
/// queued.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// After a pause, bulk entries go on for this multiple of its length.
const WORK_FACTOR: u32 = 3;

/// Decides when bulk entries pause, from their commit times and the progress of the followers.
#[derive(Default)]
pub(super) struct Stragglers {
    /// The commit time and the index of each recent bulk entry, oldest first.
    commits: VecDeque<(Duration, u64)>,
    /// The newest bulk entry that was committed more than [`FAR_BEHIND`] ago.
    far_behind_index: u64,
    paused_since: Option<Duration>,
    /// No pause begins before this time.
    work_until: Duration,
}

impl Stragglers {
    /// Records that the bulk entry at this index is committed now.
    pub fn committed(&mut self, index: u64, now: Duration) {
        self.forget_old_commits(now);
        self.commits.push_back((now, index));
    }

    /// Whether bulk entries pause now. `matched` has the newest entry of each follower, which may
    /// lag by `usual_lag`.
    pub fn pause(&mut self, matched: &[u64], usual_lag: Duration, now: Duration) -> bool {
        self.forget_old_commits(now);
        let due = self
            .commits
            .iter()
            .rfind(|(at, _)| *at + usual_lag <= now)
            .map_or(0, |(_, index)| *index);
        let has_straggler =
            matched.iter().any(|index| (self.far_behind_index..due).contains(index));

        match self.paused_since {
            None if has_straggler && now >= self.work_until => self.paused_since = Some(now),
            Some(since) if !has_straggler || now >= since + PAUSE_MAX => {
                self.work_until = now + (now - since).min(PAUSE_MAX) * WORK_FACTOR;
                self.paused_since = None;
            }
            None | Some(_) => {}
        }
        self.paused_since.is_some()
    }

    fn forget_old_commits(&mut self, now: Duration) {
        while let Some(&(at, index)) = self.commits.front()
            && at + FAR_BEHIND < now
        {
            self.commits.pop_front();
            self.far_behind_index = index;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The paused ticks of 100 ms in 20 s. Each other tick commits an entry, and the follower has
    /// `matched(tick, newest)`.
    fn paused_ticks(matched: impl Fn(u64, u64) -> u64) -> u64 {
        let (mut stragglers, mut newest) = (Stragglers::default(), 0);
        for tick in 0..200 {
            let now = Duration::from_millis(100 * tick);
            if !stragglers.pause(&[newest, matched(tick, newest)], Duration::from_millis(300), now)
            {
                newest += 1;
                stragglers.committed(newest, now);
            }
        }
        200 - newest
    }

    #[test]
    fn only_a_follower_that_is_a_little_behind_gets_pauses() {
        assert_eq!(paused_ticks(|_, newest| newest), 0);
        assert_eq!(
            paused_ticks(|_, newest| newest.saturating_sub(2)),
            0,
            "its lag is the usual one"
        );
        assert_eq!(
            paused_ticks(|_, newest| newest.saturating_sub(10)),
            50,
            "a quarter of the time"
        );
        assert_eq!(paused_ticks(|_, _| 0), 18, "a dead one is soon far behind");
    }
}
