//! What a voter knows against its own leadership: links that have failed it as leader, and a disk
//! that hangs again and again.
//!
//! Other nodes cannot see either. So the voter itself stays out of elections, and declines when a
//! leader wants to hand over to it.

use super::group::names;
use super::penalty::Penalty;
use beam_wire::{Complaint, Name, Problem};
use std::time::Duration;
use tokio::time::Instant;

/// See the top of this file.
#[derive(Debug, Default)]
pub(crate) struct Fitness {
    /// Set from a step down until a probe of that size passes.
    pub slow_links: Option<SlowLinks>,
    /// What this leader reports while its entries do not commit.
    pub stall_warning: Option<String>,
    /// Until then, it has not passed the examination of a stalled leader. It may share that
    /// leader's links, and have the newest log.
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
    /// The disk has begun to hang.
    pub fn note_hang(&mut self, now: Instant) {
        self.disk_hangs.record(now);
        self.last_hang = Some(now);
    }

    /// Whether this voter should leave an election to others.
    pub fn has_bad_links(&self, now: Instant) -> bool {
        self.slow_links.is_some() || self.abstain_until.is_some_and(|until| now < until)
    }

    /// Whether leadership may return to this voter. After its first hang it waits for `stable_for`,
    /// and then for longer each time.
    pub fn may_take_over(&self, now: Instant, stable_for: Duration) -> bool {
        let has_waited =
            self.last_hang.is_none_or(|at| now >= at + self.disk_hangs.wait(now, stable_for));
        has_waited && self.slow_links.is_none()
    }

    /// What the operator must know.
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
