//! Raft: openraft with this node's storage, network, clock and tasks, and what keeps a healthy leader in place.

pub mod bootstrap;
pub(in crate::log) mod chosen;
pub(in crate::log) mod commits;
pub(in crate::log) mod connections;
pub(in crate::log) mod election;
pub mod envelope;
pub(in crate::log) mod full_disks;
pub(in crate::log) mod group;
pub(in crate::log) mod heartbeat;
pub(in crate::log) mod leader_placement;
pub(in crate::log) mod leadership;
pub(in crate::log) mod lease;
pub mod machine;
pub mod network;
pub mod options;
mod pauses;
pub(in crate::log) mod quorum;
pub(in crate::log) mod read_index;
pub(in crate::log) mod receive;
pub(in crate::log) mod round_trips;
pub(in crate::log) mod search;
pub(in crate::log) mod step_down;
pub(in crate::log) mod succession;
pub mod timers;
pub(in crate::log) mod transfer;
pub(in crate::log) mod votes;
