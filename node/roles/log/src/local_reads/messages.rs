//! What a leader with local reads and its members send each other. All times are those of
//! [`Env::steady_time`].

use crate::consensus::messages::form;
use crate::types::{LogId, Vote};
use beam_wire::env::Env;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The largest fraction by which the speeds of two steady clocks are assumed to differ. The clocks
/// of healthy machines differ by less than a thousandth.
pub const DRIFT: f64 = 0.01;

/// The leader's word on where its log ends, and until when no client sees a later entry. Each
/// statement is complete by itself, so statements may be delayed or lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    pub clock: Reading,
    /// The last entry of the leader.
    pub last: u64,
    /// The entries up to `last` may be released from this time on.
    pub release: Duration,
    /// Before this time, no later entry is released, and no other leader is elected. Zero if the
    /// leader has no lease.
    pub until: Duration,
    /// The last entry on the leader's disk.
    #[serde(with = "form")]
    pub flushed: Option<LogId>,
    /// The newest entry that the leader has released.
    pub released: Option<u64>,
    /// The newest reading of the receiver's clock that the leader has got. The receiver derives an
    /// upper bound of the leader's clock from it.
    pub echo: Option<Echo>,
}

/// Both clocks of a node at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    pub steady: Duration,
    /// The time of the wall clock; none without `[log] clock_error`.
    pub wall: Option<WallTime>,
}

/// A reading of a wall clock. The true time differs from `unix` by at most `error`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WallTime {
    pub unix: Duration,
    pub error: Duration,
}

impl Reading {
    pub fn now(env: &Env, clock_error: Option<Duration>) -> Reading {
        let steady = env.steady_time();
        let wall = clock_error.map(|error| {
            let unix = env.unix_time();
            // The thread may have been descheduled between reading the two clocks.
            WallTime { unix, error: error + env.steady_time().saturating_sub(steady) }
        });
        Reading { steady, wall }
    }
}

/// A steady time together with the process that has read it. Times of different processes cannot be
/// compared, because the clock may begin anywhere after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessTime {
    /// A random number that identifies the process.
    pub process: u64,
    pub steady: Duration,
}

/// A member's time, returned to it by the leader. The member read `sent` on its own clock, and the
/// message arrived when the leader's clock showed `heard`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Echo {
    pub sent: ProcessTime,
    pub heard: Duration,
}

/// The leader of a vote asks a member to vote for no other leader for a time, which may be zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    #[serde(with = "form")]
    pub vote: Vote,
    pub lasts: Duration,
}

/// The answer to a [`Renewal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promise {
    pub clock: ProcessTime,
    /// The duration of the promise, which may be shorter than the leader has asked.
    pub lasts: Duration,
    /// The upper bound of the age of the newest statement when it reached the member. The leader
    /// holds entries long enough to cover this lag.
    pub lag: Option<Duration>,
}
