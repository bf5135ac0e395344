//! Raft for one log node: openraft, what it needs to run, and the tasks that decide who leads.
//!
//! openraft elects leaders and replicates entries. The modules here give it a network, a state
//! machine and a clock, save round trips between datacenters, and replace a leader that is dead,
//! cut off or too slow. The entries themselves are in [`crate::storage`].
//!
//! A *heartbeat* is openraft's empty append request, which the member answers. A *keepalive* is a
//! much more frequent one-way message from the leader. The *lease* is the longest election timeout.
//! A *vote* is openraft's pair of a term and a node, and is *committed* once that node is elected.
//! While the members change, there are two *sets of voters*, and each needs its own majority.
//!
//! Read the modules in this order:
//!
//! 1. **The node.** Every task holds a `group::Group`, its handle on openraft, and `group_changes`
//!    wakes it when the leader or the members change. [`options`] and `layout` are the settings,
//!    and `machine` is the state machine. `bootstrap` creates a new cluster, unless `old_data`
//!    finds that one has existed.
//! 2. **Messages.** `messages` defines the bytes, `network` sends them, and `receive` serves them
//!    after the checks in `envelope`. `connections` keeps the links open, and `quorum` counts the
//!    voters that respond. `search` and `confirmations` save a new leader round trips.
//! 3. **Commits and reads.** `chosen` is the rule by which any node sees that an entry is
//!    committed, and `commits` applies it. `read_index` is the rule for linearizable reads.
//!    `first_copies` finds the first copy of an entry that was proposed twice.
//! 4. **Time.** [`timers`] derives the timers from `round_trips`, and `tuning` adapts them while
//!    the node runs, by changing the speed of the `raft_clock`.
//! 5. **Replacing a silent leader.** The leader sends `keepalives` and tracks their `acks`, while
//!    followers track its `pauses`. `leadership` holds that state for all tasks. In a `failover`,
//!    a majority that misses the leader agrees on a successor. `election` is the slower fallback.
//! 6. **Replacing a leader that cannot work.** A leader falls silent when it has lost its quorum
//!    (`step_down`), when its disk hangs (`hung_disk`), or when it commits nothing and a
//!    `link_probe` shows better links elsewhere (`stall`). `fitness` and `penalty` keep such a
//!    voter from leading again too soon.
//! 7. **Moving a leader.** `leader_placement` chooses where the leader should be, from the
//!    topology, `voter_reports` and `demand`. A `transfer` moves it there.
//!
//! docs/internals/log.md has the guarantees, and the arguments why they hold.

mod acks;
pub(crate) mod bootstrap;
pub(crate) mod chosen;
pub(crate) mod commits;
pub(crate) mod confirmations;
pub(crate) mod connections;
pub(crate) mod demand;
pub(crate) mod election;
pub(crate) mod envelope;
pub(crate) mod failover;
mod first_copies;
pub(crate) mod fitness;
pub(crate) mod group;
pub(crate) mod group_changes;
pub(crate) mod hung_disk;
pub(crate) mod keepalives;
pub(crate) mod layout;
pub(crate) mod leader_placement;
pub(crate) mod leadership;
pub(crate) mod link_probe;
pub(crate) mod machine;
pub(crate) mod messages;
pub(crate) mod network;
mod old_data;
pub mod options;
mod pauses;
mod penalty;
pub(crate) mod quorum;
pub(crate) mod raft_clock;
pub(crate) mod read_index;
pub(crate) mod receive;
pub(crate) mod round_trips;
pub(crate) mod search;
pub(crate) mod stall;
pub(crate) mod step_down;
pub mod timers;
pub(crate) mod transfer;
pub(crate) mod tuning;
pub(crate) mod voter_reports;
