//! The leader's record of its members' promises and delays. From these it computes the end of its
//! lease, and how long to hold entries. This module has no I/O and reads no clock.

use super::messages::{DRIFT, Echo, Promise};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The interval between two statements while entries are held.
pub const STATEMENT_EVERY: Duration = Duration::from_millis(5);
/// The interval between two renewals, and between two statements while no entries are held.
pub const RENEW_EVERY: Duration = Duration::from_millis(20);
/// The allowance for messages and timers that are slower than the quickest ones measured.
const SLACK: Duration = Duration::from_millis(4);
/// The longest hold. On a member with a greater lag, reads wait for the difference.
const HOLD_MAX: Duration = Duration::from_millis(400);
/// A member that has been silent for this long does not count for the length of holds and promises.
const SILENT_AFTER: Duration = Duration::from_millis(200);
/// Round trips and lags count with their minimum over one to two times this window, so that a
/// passing queue does not lengthen the hold.
const DELAY_WINDOW: Duration = Duration::from_secs(2);
/// A link has a standing queue if its least round trip in this window exceeds the least one in
/// [`DISTANCE_WINDOW`].
const QUEUE_WINDOW: Duration = Duration::from_millis(100);
const DISTANCE_WINDOW: Duration = Duration::from_secs(60);
/// The longest pause between two statements or renewals. It is shorter than [`SILENT_AFTER`].
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// The promises and delays of one leader's members, by Raft id.
#[derive(Default)]
pub struct Lease {
    members: BTreeMap<u64, Member>,
}

#[derive(Default)]
struct Member {
    /// Whether the hold must be long enough for reads on this member.
    has_readers: bool,
    promised_until: Duration,
    echo: Option<Echo>,
    round_trip: RecentMin,
    lag: RecentMin,
    /// The round trip including the link's current queue.
    queued: RecentMin,
    /// The round trip without any queue.
    distance: RecentMin,
}

/// The minimum of the delays in the current window and the previous one.
#[derive(Default)]
struct RecentMin {
    since: Duration,
    newer: Option<Duration>,
    older: Option<Duration>,
}

impl RecentMin {
    /// Adds a delay, which is forgotten after one to two times `window`.
    fn add(&mut self, now: Duration, delay: Duration, window: Duration) {
        if now >= self.since + window {
            *self = RecentMin { since: now, newer: None, older: self.newer };
        }
        self.newer = Some(self.newer.map_or(delay, |least| least.min(delay)));
    }

    fn get(&self) -> Option<Duration> {
        self.newer.into_iter().chain(self.older).min()
    }
}

impl Member {
    fn responds(&self, now: Duration) -> bool {
        self.echo.is_some_and(|echo| now < echo.heard + SILENT_AFTER)
    }

    /// Twice the delay of the link's standing queue, up to [`PAUSE_MAX`]. A silent member gets that
    /// maximum.
    fn pause(&self, now: Duration) -> Duration {
        match self.queued.get().zip(self.distance.get()) {
            Some((queued, distance)) if self.responds(now) => {
                (queued.saturating_sub(distance + SLACK) * 2).min(PAUSE_MAX)
            }
            _ => PAUSE_MAX,
        }
    }
}

impl Lease {
    /// Sets all members but the leader, each with whether it has readers that the hold should
    /// serve.
    pub fn set_members(&mut self, members: BTreeMap<u64, bool>) {
        self.members.retain(|id, _| members.contains_key(id));
        for (id, has_readers) in members {
            self.members.entry(id).or_default().has_readers = has_readers;
        }
    }

    /// Records a member's answer to a renewal that was sent at `asked`.
    pub fn hear(&mut self, id: u64, asked: Duration, promise: Promise, now: Duration) {
        let Some(member) = self.members.get_mut(&id) else { return };
        if !promise.lasts.is_zero() {
            member.promised_until =
                member.promised_until.max(asked + promise.lasts.mul_f64(1.0 - DRIFT));
        }
        member.echo = Some(Echo { sent: promise.clock, heard: now });

        let round_trip = now.saturating_sub(asked);
        member.round_trip.add(now, round_trip, DELAY_WINDOW);
        member.queued.add(now, round_trip, QUEUE_WINDOW);
        member.distance.add(now, round_trip, DISTANCE_WINDOW);
        if let Some(lag) = promise.lag {
            member.lag.add(now, lag, DELAY_WINDOW);
        }
    }

    pub fn echo(&self, id: u64) -> Option<Echo> {
        self.members.get(&id)?.echo
    }

    /// The least time between two statements to a member, and between two renewals. It is zero
    /// unless the link is full or silent.
    ///
    /// At their usual rate, these messages would take much of a thin link from entries and
    /// heartbeats, and arrive late anyway.
    pub fn pause(&self, id: u64, now: Duration) -> Duration {
        self.members.get(&id).map_or(PAUSE_MAX, |member| member.pause(now))
    }

    /// The end of the lease: until then, a majority of each set of voters has promised to elect no
    /// other leader. The leader's own promise counts as endless.
    pub fn end(&self, leader: u64, voters: &[BTreeSet<u64>]) -> Duration {
        let promised = |id: &u64| match self.members.get(id) {
            _ if *id == leader => Duration::MAX,
            Some(member) => member.promised_until,
            None => Duration::ZERO,
        };
        let of_majority = |set: &BTreeSet<u64>| {
            let mut ends = Vec::from_iter(set.iter().map(promised));
            ends.sort_unstable_by(|a, b| b.cmp(a));
            ends.get(set.len() / 2).copied().unwrap_or_default()
        };
        voters.iter().map(of_majority).min().unwrap_or_default()
    }

    /// How long new entries should be held: until they are committed, and until the next statement
    /// has reached all readers.
    pub fn hold(
        &self,
        leader: u64,
        voters: &[BTreeSet<u64>],
        write_time: Duration,
        now: Duration,
    ) -> Duration {
        let readers =
            self.members.values().filter(|member| member.has_readers && member.responds(now));
        let lag = readers.filter_map(|member| member.lag.get()).max();
        let commit =
            self.to_majority(leader, voters, now).map(|round_trip| round_trip + write_time);
        let reach = lag.map(|lag| lag + STATEMENT_EVERY);
        commit.max(reach).map_or(Duration::ZERO, |longest| (longest + SLACK).min(HOLD_MAX))
    }

    /// How long a promise must last for the lease to reach beyond such a hold, until the next
    /// promise arrives.
    pub fn promise_for(
        &self,
        hold: Duration,
        leader: u64,
        voters: &[BTreeSet<u64>],
        now: Duration,
    ) -> Duration {
        let round_trip = self.to_majority(leader, voters, now);
        let responding = self.members.values().filter(|member| member.responds(now));
        let pause = responding.map(|member| member.pause(now)).max().unwrap_or_default();
        let renewed_after = RENEW_EVERY + pause;
        round_trip.map_or(Duration::ZERO, |round_trip| {
            (round_trip + hold + renewed_after + SLACK * 2).div_f64(1.0 - DRIFT)
        })
    }

    /// The round trip to the nearest majority. Returns `None` if the leader is a majority by
    /// itself, or if no majority responds.
    fn to_majority(
        &self,
        leader: u64,
        voters: &[BTreeSet<u64>],
        now: Duration,
    ) -> Option<Duration> {
        let of_set = |set: &BTreeSet<u64>| {
            let members = set
                .iter()
                .filter_map(|id| self.members.get(id))
                .filter(|member| member.responds(now));
            let mut round_trips =
                Vec::from_iter(members.filter_map(|member| member.round_trip.get()));
            round_trips.sort_unstable();
            round_trips
                .get((set.len() / 2).checked_sub(usize::from(set.contains(&leader)))?)
                .copied()
        };
        voters.iter().filter_map(of_set).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::local_reads::messages::ProcessTime;

    const NOW: Duration = Duration::from_secs(1000);

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn sets(voters: &[&[u64]]) -> Vec<BTreeSet<u64>> {
        voters.iter().map(|set| set.iter().copied().collect()).collect()
    }

    fn answer(lease: &mut Lease, id: u64, round_trip: u64, lag: u64, now: Duration) {
        let clock = ProcessTime { process: id, steady: now };
        let promise = Promise { clock, lasts: ms(1000), lag: Some(ms(lag)) };
        lease.hear(id, now - ms(round_trip), promise, now);
    }

    /// Node 1 leads. The others have answered after 60, 76 and 200 ms, and node 4 is in a read
    /// region.
    fn lease(lags: [u64; 3]) -> Lease {
        let mut lease = Lease::default();
        lease.set_members([(2, true), (3, true), (4, false)].into());
        for ((id, round_trip), lag) in [(2, 60), (3, 76), (4, 200)].into_iter().zip(lags) {
            answer(&mut lease, id, round_trip, lag, NOW);
        }
        lease
    }

    #[test]
    fn the_lease_ends_with_the_promises_of_a_majority_of_each_set() {
        let table: [(&[&[u64]], _); 5] = [
            (&[&[1, 2, 3]], Some(930)),
            (&[&[1, 2, 3, 4]], Some(914)),
            (&[&[1, 2, 3], &[1, 4, 5]], Some(790)),
            (&[&[2, 3, 4]], Some(914)),
            (&[&[1, 5, 6]], None),
        ];
        for (voters, left) in table {
            assert_eq!(
                lease([0; 3]).end(1, &sets(voters)).checked_sub(NOW),
                left.map(ms),
                "{voters:?}"
            );
        }
    }

    #[test]
    fn the_hold_covers_a_commit_and_the_lag_of_the_farthest_readers_that_respond() {
        let hold = |lease: &Lease, now| lease.hold(1, &sets(&[&[1, 2, 3]]), ms(1), now).as_millis();
        assert_eq!(hold(&lease([32, 40, 102]), NOW), 65);
        assert_eq!(hold(&lease([60, 900, 200]), NOW), 400);

        let mut lease = lease([60, 76, 200]);
        answer(&mut lease, 3, 300, 300, NOW + ms(100));
        assert_eq!(hold(&lease, NOW + ms(100)), 85, "a queue is no distance");
        answer(&mut lease, 2, 60, 60, NOW + ms(400));
        assert_eq!(hold(&lease, NOW + ms(400)), 69, "node 3 is silent");
    }

    #[test]
    fn messages_pause_while_a_link_has_a_queue_or_is_silent() {
        let mut lease = lease([0; 3]);
        let mut now = NOW;
        let mut pause_after = |round_trips: &[u64]| {
            for round_trip in round_trips {
                now += RENEW_EVERY;
                answer(&mut lease, 2, *round_trip, 0, now);
            }
            lease.pause(2, now).as_millis()
        };
        assert_eq!(pause_after(&[63; 20]), 0, "jitter");
        assert_eq!(pause_after(&[300, 300]), 0, "lost packets");
        assert_eq!(pause_after(&[84; 10]), 40);
        assert_eq!(pause_after(&[84; 500]), 40, "a queue that has stood for ten seconds");
        assert_eq!(pause_after(&[900; 10]), 100);
        assert_eq!(pause_after(&[60]), 0);
        assert_eq!(pause_after(&[84; 6000]), 0, "a longer route");
        assert_eq!(lease.pause(3, now), PAUSE_MAX);
    }
}
