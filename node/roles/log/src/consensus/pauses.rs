//! How long leaders were silent, and then heard again. Voters wait longer for a leader that has
//! paused lately.
//!
//! Every pause that is remembered delays the next fail-over. So one that did no harm is forgotten
//! soon after the overload or the packet loss that caused it. One that cost an election is
//! remembered for longer.
//!
//! Keepalives also say when the leader does not hear this node, or does not hear a majority. A
//! pause of either node causes that for a moment, too. So the way back to the leader only counts as
//! cut if the leader's messages have been arriving without a gap.

use crate::types::Vote;
use std::time::Duration;
use tokio::time::Instant;

/// The least time for which a pause is remembered if the leader went on leading.
const HARMLESS_REMEMBERED: Duration = Duration::from_secs(30);
/// The least time for which a pause is remembered if the leader was replaced during it.
const COSTLY_REMEMBERED: Duration = Duration::from_secs(600);
/// A gap of this length between two messages (3.5 keepalive intervals) shows a pause, which may
/// explain why the leader hears nothing.
const GAP: Duration = Duration::from_millis(70);

/// A follower's record of the gaps between the messages of its leaders.
pub(super) struct Pauses {
    /// The newest leader, and when it was heard last.
    leader: Option<(Vote, Instant)>,
    /// The previous leader, and when it was heard last. If it is heard again, it was only busy, and
    /// was replaced too soon.
    replaced: Option<(Vote, Instant)>,
    /// When the newest leader was first heard, or heard again after a silence of `max`. Pauses
    /// within `max` of this time do not count, because the leader may still be connecting.
    first_heard: Instant,
    /// The limit of a pause. A longer silence is not counted, because it replaces a leader in any
    /// case.
    pub max: Duration,
    harmless: RecentMax,
    costly: RecentMax,
    /// Since when the messages of the newest leader have arrived without a [`GAP`].
    regular_since: Instant,
    hearing: Hearing,
}

/// Whether the leader hears this node and a majority, by its last keepalive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hearing {
    /// The leader hears this node and a majority.
    Heard,
    /// The leader does not hear both this node and a majority, but it is new, or one of the two
    /// nodes has paused.
    Undecided,
    /// The leader does not hear both this node and a majority, although its own messages arrive.
    Cut,
}

impl Pauses {
    pub fn new(now: Instant, max: Duration) -> Self {
        let longest = |period| RecentMax {
            period,
            began: now,
            current: Duration::ZERO,
            previous: Duration::ZERO,
        };
        Self {
            leader: None,
            replaced: None,
            first_heard: now,
            max,
            harmless: longest(HARMLESS_REMEMBERED),
            costly: longest(COSTLY_REMEMBERED),
            regular_since: now,
            hearing: Hearing::Undecided,
        }
    }

    /// The longest pause that is remembered.
    pub fn longest(&self) -> Duration {
        self.harmless.get().max(self.costly.get())
    }

    /// Whether the leader hears this node and a majority.
    pub fn hearing(&self) -> Hearing {
        self.hearing
    }

    /// Records whether the leader of `vote` hears this node and a majority, as its keepalive says.
    /// Call [`Pauses::record_message`] for that keepalive first.
    pub fn set_heard(&mut self, vote: &Vote, is_heard: bool, now: Instant) {
        if self.leader.is_none_or(|(leader, _)| leader != *vote) {
            return;
        }
        let is_regular = now.duration_since(self.regular_since) >= self.max;
        self.hearing = match is_heard {
            true => Hearing::Heard,
            false if is_regular || self.hearing == Hearing::Cut => Hearing::Cut,
            false => Hearing::Undecided,
        };
    }

    /// Records a message from the leader of `vote`, and the pause that the message ends.
    pub fn record_message(&mut self, vote: &Vote, now: Instant) {
        self.harmless.advance(now);
        self.costly.advance(now);
        let pause =
            |last: Instant| Some(now.duration_since(last)).filter(|pause| *pause < self.max);
        match self.leader {
            Some((leader, last)) if leader == *vote => {
                if now.duration_since(last) >= GAP {
                    self.regular_since = now;
                }
                match pause(last) {
                    // Without acknowledgements QUIC sends ever less, which is no pause of the
                    // leader.
                    Some(_) if self.hearing == Hearing::Cut => {}
                    Some(pause) if last > self.first_heard + self.max => self.harmless.add(pause),
                    Some(_) => {}
                    None => self.first_heard = now,
                }
            }
            Some((leader, _)) if leader.leader_id > vote.leader_id => {
                let replaced = self.replaced.take_if(|(replaced, _)| replaced == vote);
                self.costly.add(replaced.and_then(|(_, last)| pause(last)).unwrap_or_default());
                return;
            }
            before => {
                // A leader that was replaced because it heard nothing has not paused, however long
                // its messages go on.
                self.replaced = if self.hearing == Hearing::Cut { None } else { before };
                self.first_heard = now;
                self.regular_since = now;
                self.hearing = Hearing::Undecided;
            }
        }
        self.leader = Some((*vote, now));
    }
}

/// The longest pause of the current period and the previous one.
struct RecentMax {
    period: Duration,
    began: Instant,
    current: Duration,
    previous: Duration,
}

impl RecentMax {
    fn get(&self) -> Duration {
        self.current.max(self.previous)
    }

    fn add(&mut self, pause: Duration) {
        self.current = self.current.max(pause);
    }

    fn advance(&mut self, now: Instant) {
        if now.duration_since(self.began) > self.period {
            self.began = now;
            self.previous = std::mem::take(&mut self.current);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "any instant will do")]
    fn only_a_pause_that_cost_an_election_is_remembered_for_long() {
        let mut now = Instant::now();
        let mut pauses = Pauses::new(now, Duration::from_millis(350));
        let mut hear = |term: u64, messages: u32, every_ms: u64| {
            for _ in 0..messages {
                now += Duration::from_millis(every_ms);
                pauses.record_message(&Vote::new_committed(term, 1), now);
            }
            pauses.longest().as_millis()
        };
        assert_eq!(hear(1, 50, 20), 20);
        assert_eq!(hear(1, 1, 150), 150);
        assert_eq!(hear(1, 50 * 30, 20), 150);
        assert_eq!(hear(1, 50 * 31, 20), 20);

        assert_eq!(hear(2, 1, 190), 20);
        assert_eq!(hear(1, 1, 10), 200, "the replaced leader was only busy");
        assert_eq!(hear(2, 50 * 600, 20), 200);
        assert_eq!(hear(2, 50 * 601, 20), 20);
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "any instant will do")]
    fn a_leader_that_hears_nothing_counts_as_cut_only_if_no_pause_explains_it() {
        let mut now = Instant::now();
        let mut pauses = Pauses::new(now, Duration::from_millis(350));
        let mut hear = |term: u64, messages: u32, every_ms: u64, is_heard: bool| {
            for _ in 0..messages {
                now += Duration::from_millis(every_ms);
                pauses.record_message(&Vote::new_committed(term, 1), now);
                pauses.set_heard(&Vote::new_committed(term, 1), is_heard, now);
            }
            (pauses.hearing(), pauses.longest().as_millis())
        };
        assert_eq!(hear(1, 7, 20, false).0, Hearing::Undecided, "the leader is new");
        assert_eq!(hear(1, 50, 20, true).0, Hearing::Heard);
        hear(1, 1, 130, false);
        assert_eq!(hear(1, 7, 20, false).0, Hearing::Undecided);
        assert_eq!(hear(1, 50, 20, true).0, Hearing::Heard);
        assert_eq!(hear(1, 1, 20, false), (Hearing::Cut, 130));
        hear(2, 1, 190, true);
        assert_eq!(
            hear(1, 1, 10, false),
            (Hearing::Heard, 130),
            "the replaced leader changes nothing"
        );
    }
}
