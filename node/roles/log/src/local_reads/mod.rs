//! Local reads: each log node answers reads of the latest version without asking another. Off by
//! default (`[log] local_reads`).
//!
//! The leader [holds](hold) each new entry for a short time, and then *releases* it. No client
//! learns of an entry before its release. In frequent [statements](messages::Statement), the leader
//! names its last entry, and a time before which no later entry is released. Until that time, a
//! [member] with the statement knows of every entry that any client can have seen. The member
//! judges whether the time has come by its [bounds] of the leader's clock.
//!
//! A statement also excludes a later leader, because the [leader] states no time beyond its
//! [lease]: a majority has [promised](crate::storage::store::promises) to vote for no other leader
//! until then.
//!
//! A member learns that an entry is committed only from the leader's commit index, or with the
//! leader's report of its own flush. The leader sends either only together with the release time,
//! or after that time. So a member that has restarted releases nothing early.
//!
//! Clocks decide only when entries are released, and what reads return. What is committed, and in
//! which order, is left to Raft. docs/internals/log.md has the argument.

mod bounds;
pub(crate) mod hold;
pub(crate) mod leader;
mod lease;
pub(crate) mod member;
pub(crate) mod messages;

use crate::storage::store::LogStore;
use beam_wire::LogIndex;
use beam_wire::env::Env;
use beam_wire::probe;
use leader::Leader;
use member::Member;
use std::sync::Arc;
use std::time::Duration;

/// How often the simulator is shown the index that this node would read. Real reads are too rare to
/// hit the short time in which a wrong index is stale.
const SHOW_EVERY: Duration = Duration::from_millis(4);

/// The leader's and the member's side of local reads. Every log node has both. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LocalReads {
    pub leader: Arc<Leader>,
    pub member: Arc<Member>,
}

impl LocalReads {
    /// The index that a read must wait for, if it had arrived at the steady time `began`. None if
    /// this node cannot tell yet.
    pub fn index(&self, began: Duration) -> Option<u64> {
        self.leader.read_index().or_else(|| self.member.read_index(began))
    }

    /// Shows a simulator what this node would read, for as long as the node runs.
    pub async fn show_to_simulator(self, env: Env, store: LogStore) {
        loop {
            env.sleep(SHOW_EVERY).await;
            if let Some((epoch, index)) = store.epoch().zip(self.index(env.steady_time())) {
                probe::may_read(epoch, LogIndex(index));
            }
        }
    }
}
