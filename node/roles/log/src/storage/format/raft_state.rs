//! The encoding of Raft's ids, votes and memberships.
//!
//! ```text
//! log id    { term u64, leader u64, index u64 }
//! vote      { term u64, node u64, committed bool }
//! members   { at: option of log id, config }
//! config    { configs: sequence of sets of u64, nodes: map of u64 to { node string, datacenter string } }
//! ```

use crate::types::{LogId, LogNode, Membership, StoredMembership, Vote};
use beam_wire::codec::DecodeError;
use openraft::errors::NodeNotFound;
use openraft::vote::leader_id_adv::LeaderId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredLogId {
    term: u64,
    leader: u64,
    index: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredVote {
    term: u64,
    node: u64,
    committed: bool,
}

/// `configs` has two sets while the membership changes, otherwise one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredConfig {
    configs: Vec<BTreeSet<u64>>,
    nodes: BTreeMap<u64, LogNode>,
}

impl From<LogId> for StoredLogId {
    fn from(id: LogId) -> Self {
        Self { term: id.leader_id.term, leader: id.leader_id.node_id, index: id.index }
    }
}

impl From<StoredLogId> for LogId {
    fn from(id: StoredLogId) -> Self {
        LogId::new(LeaderId { term: id.term, node_id: id.leader }, id.index)
    }
}

impl From<Vote> for StoredVote {
    fn from(vote: Vote) -> Self {
        Self { term: vote.leader_id.term, node: vote.leader_id.node_id, committed: vote.committed }
    }
}

impl From<StoredVote> for Vote {
    fn from(vote: StoredVote) -> Self {
        Vote {
            leader_id: LeaderId { term: vote.term, node_id: vote.node },
            committed: vote.committed,
        }
    }
}

impl From<&Membership> for StoredConfig {
    fn from(membership: &Membership) -> Self {
        let nodes = membership.nodes().map(|(id, node)| (*id, node.clone())).collect();
        Self { configs: membership.get_joint_config().clone(), nodes }
    }
}

impl TryFrom<StoredConfig> for Membership {
    type Error = DecodeError;

    fn try_from(config: StoredConfig) -> Result<Self, DecodeError> {
        let malformed = |e: NodeNotFound<u64>| DecodeError::Malformed {
            what: "Membership",
            why: e.to_string(),
        };
        Membership::new(config.configs, config.nodes).map_err(malformed)
    }
}

/// A membership and the id of its entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredMembers {
    at: Option<StoredLogId>,
    config: StoredConfig,
}

impl From<&StoredMembership> for StoredMembers {
    fn from(membership: &StoredMembership) -> Self {
        Self {
            at: membership.log_id().as_ref().map(|id| (*id).into()),
            config: membership.membership().into(),
        }
    }
}

impl TryFrom<StoredMembers> for StoredMembership {
    type Error = DecodeError;

    fn try_from(members: StoredMembers) -> Result<Self, DecodeError> {
        Ok(StoredMembership::new(members.at.map(Into::into), members.config.try_into()?))
    }
}
