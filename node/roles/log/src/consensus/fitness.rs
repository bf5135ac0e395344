//! A voter's reasons not to lead: links that were too slow when it led, and a disk that hangs again
//! and again.
//!
//! Other nodes cannot see either. So the voter itself stays out of elections, and declines when a
//! leader wants to hand over to it.

use super::group::names;
use super::penalty::Penalty;
use beam_wire::{Complaint, Name, Problem};
use std::time::Duration;
use tokio::time::Instant;

/// The faults of this node's links and disk that keep it from leading.
#[derive(Debug, Default)]
pub(crate) struct Fitness {
    /// The links for which this node has stepped down. Cleared when a probe of the same size
    /// passes, or when the node leads anyway.
    pub slow_links: Option<SlowLinks>,
    /// The warning for the status while this leader's entries do not commit.
    pub stall_warning: Option<String>,
    /// This voter does not stand for election before this time, because its link probe for a
    /// stalled leader is running or has failed. It may use the same links as that leader, and with
    /// the newest log it could win, and stall, too.
    pub abstain_until: Option<Instant>,
    disk_hangs: Penalty,
    last_hang: Option<Instant>,
}

/// The links that have failed a probe.
#[derive(Clone, Debug)]
pub(crate) struct SlowLinks {
    pub to: Vec<Name>,
    pub probe_bytes: u32,
}

impl Fitness {
    /// Records that the disk has begun to hang.
    pub fn note_hang(&mut self, now: Instant) {
        self.disk_hangs.record(now);
        self.last_hang = Some(now);
    }

    /// Whether this voter should leave an election to others.
    pub fn has_bad_links(&self, now: Instant) -> bool {
        self.slow_links.is_some() || self.abstain_until.is_some_and(|until| now < until)
    }

    /// Whether leadership may be transferred to this voter. The voter must have no slow links. It
    /// also waits for `stable_for` after the first hang of its disk, and longer after each further
    /// one.
    pub fn may_take_over(&self, now: Instant, stable_for: Duration) -> bool {
        let has_waited =
            self.last_hang.is_none_or(|at| now >= at + self.disk_hangs.wait(now, stable_for));
        has_waited && self.slow_links.is_none()
    }

    /// The warning for the status, if this node has stepped down for slow links, or is stalled.
    pub fn warning(&self) -> Option<Complaint> {
        let stepped_down = |SlowLinks { to, probe_bytes }: &SlowLinks| {
            format!(
                "this node has stepped down as leader: its links to {} do not carry {} KiB in \
                 time, and those between the other voters do. Check their bandwidth, packet loss \
                 and MTU. It can lead again as soon as they do",
                names(to),
                probe_bytes >> 10
            )
        };
        let stalled = || Some(Complaint::new(Problem::StalledLeader, self.stall_warning.clone()?));
        self.slow_links.as_ref().map(stepped_down).map(Complaint::plain).or_else(stalled)
    }
}
