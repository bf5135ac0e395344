//! What a log node knows of the log.

use crate::consensus::group::Group;
use crate::storage::store::LogStore;
use beam_wire::ids::LogIndex;
use beam_wire::message::log::{LogInfoReply, Member};
use openraft::async_runtime::WatchReceiver;

pub(super) fn info(group: &Group, store: &LogStore) -> LogInfoReply {
    let metrics = group.raft.metrics();
    let metrics = metrics.borrow_watched();
    let membership = metrics.membership_config.membership();
    let state = store.state();
    let voters: Vec<u64> = membership.voter_ids().collect();
    let members = membership.nodes().map(|(id, node)| {
        let matched = metrics.replication.as_ref().and_then(|all| *all.get(id)?);
        Member {
            node: node.node.clone(),
            datacenter: node.datacenter.clone(),
            raft_id: *id,
            voter: voters.contains(id),
            matched: matched.map(|matched| LogIndex(matched.index)),
            lag: matched.map(|matched| store.lag(matched.index)),
        }
    });
    LogInfoReply {
        node: group.options.node.clone(),
        raft_id: store.raft_id(),
        epoch: store.epoch(),
        first: LogIndex(state.first),
        last: state.last.map(|id| LogIndex(id.index)),
        committed: state.committed.map(|id| LogIndex(id.index)),
        bytes: state.bytes,
        term: metrics.current_term,
        leader: metrics
            .current_leader
            .and_then(|id| membership.get_node(&id))
            .map(|n| n.node.clone()),
        members: members.collect(),
    }
}
