//! When each member last acknowledged a packet of the leader. This module has no I/O and reads no
//! clock.
//!
//! QUIC acknowledges each keepalive, so a leader learns within a few keepalives that either
//! direction is cut, and needs no message for it.

use super::quorum::is_majority;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// A leader's record of which members it hears.
#[derive(Debug, Default)]
pub(crate) struct Acks {
    /// The Raft id of the leader.
    me: u64,
    /// The sets of voters: one, or two while the members change.
    voters: Vec<BTreeSet<u64>>,
    members: BTreeMap<u64, Member>,
}

#[derive(Clone, Copy, Debug)]
struct Member {
    last: Instant,
    /// When its last long silence ended.
    resumed: Option<Instant>,
}

impl Acks {
    /// Sets the Raft id of the leader, and the voters that it leads.
    pub fn set_voters(&mut self, me: u64, voters: Vec<BTreeSet<u64>>) {
        self.me = me;
        self.voters = voters;
    }

    /// Records that a member has acknowledged a packet. If that ends a silence of at least
    /// `long_silence`, the member is not [steady](Acks::is_steady) for a while.
    pub fn add(&mut self, member: u64, now: Instant, long_silence: Duration) {
        let member = self.members.entry(member).or_insert(Member { last: now, resumed: None });
        if now.duration_since(member.last) >= long_silence {
            member.resumed = Some(now);
        }
        member.last = now;
    }

    /// Whether a member was heard within this time.
    pub fn has_heard(&self, member: u64, now: Instant, within: Duration) -> bool {
        self.members.get(&member).is_some_and(|member| now.duration_since(member.last) < within)
    }

    /// Whether a majority of each set of voters was heard within this time. The leader counts as
    /// heard.
    pub fn has_majority(&self, now: Instant, within: Duration) -> bool {
        self.voters.is_empty()
            || is_majority(&self.voters, |id| *id == self.me || self.has_heard(*id, now, within))
    }

    /// Whether a member was heard within the last `long_silence`, and no silence of that length has
    /// ended in that time.
    pub fn is_steady(&self, member: u64, now: Instant, long_silence: Duration) -> bool {
        let resumed = self.members.get(&member).and_then(|member| member.resumed);
        self.has_heard(member, now, long_silence)
            && resumed.is_none_or(|resumed| now.duration_since(resumed) >= long_silence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_millis(300);

    #[test]
    #[allow(clippy::disallowed_methods, reason = "any instant will do")]
    fn a_leader_needs_acks_from_each_set_of_voters() {
        let began = Instant::now();
        let at = |ms| began + Duration::from_millis(ms);
        let within = Duration::from_millis(120);
        let mut acks = Acks::default();
        acks.set_voters(1, vec![[1, 2, 3].into(), [1, 4, 5].into()]);
        acks.add(2, at(0), LONG);
        acks.add(9, at(0), LONG);
        assert!(!acks.has_majority(at(0), within), "a learner does not count");
        acks.add(4, at(50), LONG);
        assert_eq!([119, 120].map(|ms| acks.has_majority(at(ms), within)), [true, false]);

        assert_eq!([299, 300].map(|ms| acks.is_steady(2, at(ms), LONG)), [true, false]);
        acks.add(2, at(350), LONG);
        acks.add(2, at(600), LONG);
        assert_eq!([649, 650].map(|ms| acks.is_steady(2, at(ms), LONG)), [false, true]);
    }
}
