//! Local reads: each log node answers reads of the latest version without asking another. Off by
//! default (`[log] local_reads`).
//!
//! The leader [holds](hold) new entries: it [states](messages::Statement) that no entry after its
//! last one is released before a time, and no client learns of an entry before its release. So a
//! [member] that has a statement whose time has not come knows all that any client can have seen.
//! It judges that by its [bounds] of the leader's clock.
//!
//! A statement also excludes a later leader, because the [leader] states no time beyond its
//! [lease]: a majority has [promised](crate::storage::store::promises) to vote for no other leader
//! until then.
//!
//! A member learns that an entry is committed only from the leader, or with a report of the leader.
//! The leader gives both only with the time of the release, or after it. So a member that has
//! restarted releases nothing early.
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

/// How often a simulator sees what this node would read. Few reads fall into the short time in
/// which a wrong index is stale.
const SHOW_EVERY: Duration = Duration::from_millis(4);

/// Both sides of a log node, which may lead or follow. Cheap to clone.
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
