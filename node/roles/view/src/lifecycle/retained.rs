//! Which entries the log nodes still have.
//!
//! Log nodes truncate independently, so one may have entries that another no longer has. A new node
//! has none. A node that was left behind in an earlier epoch has old entries, from which the log
//! does not continue. So entries count only if the log can be followed from them to its end.

use beam_remote::log::RemoteLog;
use beam_wire::env::Env;
use beam_wire::message::log::LogInfoReply;
use beam_wire::{Epoch, LogIndex, Name};
use futures::future::join_all;
use std::cmp::Reverse;
use std::time::Duration;

/// How long a log node may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The entries that the log nodes have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RetainedLog {
    /// The epoch that the log is in.
    pub epoch: Option<Epoch>,
    /// The lowest entry from which the log can be followed to its end. None unless a majority
    /// answers: the other nodes may have more recent entries, and have truncated more.
    pub first: Option<LogIndex>,
    /// Nodes from which the log can be followed to its end, the nearest first.
    nodes: Vec<Retained>,
}

/// The entries of one log node.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Retained {
    node: Name,
    first: LogIndex,
    last: LogIndex,
}

impl RetainedLog {
    /// Asks all log nodes. Nodes that are in an earlier epoch than the `known` one do not count.
    pub async fn ask(env: &Env, log: &RemoteLog, known: Option<Epoch>) -> RetainedLog {
        let (nodes, deadline) = (log.nodes(), env.now() + ANSWER_WITHIN);
        let answers = join_all(nodes.iter().map(|node| log.info(&node.node, deadline))).await;
        RetainedLog::of(answers.into_iter().flatten().collect(), known)
    }

    fn of(mut infos: Vec<LogInfoReply>, known: Option<Epoch>) -> RetainedLog {
        let epoch = infos.iter().map(|info| info.epoch).max().flatten().max(known);
        infos.retain(|info| info.epoch == epoch);
        // A node that was removed from the members keeps its entries, but refuses readers.
        if let Some(newest) = infos.iter().max_by_key(|info| info.committed).cloned() {
            let is_member = |node: &Name| newest.members.iter().any(|member| member.node == *node);
            infos.retain(|info| info.node == newest.node || is_member(&info.node));
        }
        let retained = |info: &LogInfoReply| {
            let last = info.committed.filter(|last| *last >= info.first)?;
            Some(Retained { node: info.node.clone(), first: info.first, last })
        };
        let mut nodes: Vec<Retained> = infos.iter().filter_map(retained).collect();
        let mut newest_first: Vec<&Retained> = nodes.iter().collect();
        newest_first.sort_by_key(|node| Reverse(node.last));
        let Some(newest) = newest_first.first() else {
            return RetainedLog { epoch, ..RetainedLog::default() };
        };
        let first =
            newest_first.iter().fold(newest.first, |first, node| match node.last.next() >= first {
                true => first.min(node.first),
                false => first,
            });
        let is_majority = has_majority(&infos, &newest.node);
        nodes.retain(|node| node.last.next() >= first);
        RetainedLog { epoch, first: is_majority.then_some(first), nodes }
    }

    /// The nearest node that has an entry and all that follow it.
    pub fn node_with(&self, entry: LogIndex) -> Option<&Name> {
        self.nodes
            .iter()
            .find(|node| node.first <= entry && entry <= node.last)
            .map(|node| &node.node)
    }
}

/// Whether a majority of the voters has answered. `by` is the node whose list of members is used.
fn has_majority(infos: &[LogInfoReply], by: &Name) -> bool {
    let members = infos.iter().filter(|info| info.node == *by).flat_map(|info| &info.members);
    let voters: Vec<u64> =
        members.filter(|member| member.voter).map(|member| member.raft_id).collect();
    2 * infos.iter().filter(|info| voters.contains(&info.raft_id)).count() > voters.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::message::log::Member;

    fn name(id: u64) -> Name {
        Name::new(format!("log-{id}")).unwrap()
    }

    /// The answer of a node that has entries `first..=committed`, one of three voters.
    fn info(id: u64, epoch: u64, first: u64, committed: Option<u64>) -> LogInfoReply {
        let datacenter = Name::new("va").unwrap();
        let member = |id| Member {
            node: name(id),
            datacenter: datacenter.clone(),
            raft_id: id,
            voter: true,
            matched: None,
            lag: None,
        };
        LogInfoReply {
            node: name(id),
            raft_id: id,
            epoch: (epoch > 0).then_some(Epoch(epoch)),
            first: LogIndex(first),
            last: committed.map(LogIndex),
            committed: committed.map(LogIndex),
            bytes: 0,
            term: 1,
            leader: None,
            members: (1..=3).map(member).collect(),
        }
    }

    #[test]
    fn only_entries_up_to_the_end_of_the_log_count() {
        /// What the nodes have, where the log begins, and which node has entry 50.
        type Case = (&'static str, Vec<LogInfoReply>, Option<u64>, Option<u64>);
        let cases: [Case; 10] = [
            (
                "all nodes have all entries",
                vec![info(1, 1, 0, Some(90)), info(2, 1, 0, Some(91))],
                Some(0),
                Some(1),
            ),
            (
                "each truncates in its own time",
                vec![info(1, 1, 60, Some(90)), info(2, 1, 40, Some(89))],
                Some(40),
                Some(2),
            ),
            (
                "one is new",
                vec![info(1, 1, 60, Some(90)), info(2, 1, 60, Some(90)), info(3, 0, 0, None)],
                Some(60),
                None,
            ),
            (
                "one is new and knows the epoch",
                vec![info(1, 1, 60, Some(90)), info(2, 1, 0, None)],
                Some(60),
                None,
            ),
            (
                "one has fallen too far behind",
                vec![info(1, 1, 60, Some(90)), info(2, 1, 0, Some(55))],
                Some(60),
                None,
            ),
            (
                "one goes on where another ends",
                vec![info(1, 1, 60, Some(90)), info(2, 1, 0, Some(59))],
                Some(0),
                Some(2),
            ),
            (
                "one is in an earlier epoch",
                vec![info(1, 7, 60, Some(90)), info(2, 1, 0, Some(95))],
                None,
                None,
            ),
            (
                "one is no longer a member",
                vec![info(1, 1, 60, Some(90)), info(2, 1, 60, Some(90)), info(4, 1, 0, Some(70))],
                Some(60),
                None,
            ),
            ("only one answers", vec![info(2, 1, 40, Some(60))], None, Some(2)),
            ("none answers", vec![], None, None),
        ];
        for (what, infos, first, node) in cases {
            let log = RetainedLog::of(infos, Some(Epoch(1)));
            assert_eq!(
                (log.first, log.node_with(LogIndex(50))),
                (first.map(LogIndex), node.map(name).as_ref()),
                "{what}"
            );
        }
        let superseded =
            RetainedLog::of(vec![info(1, 1, 0, Some(90)), info(2, 1, 0, Some(90))], Some(Epoch(7)));
        assert_eq!(
            (superseded.first, superseded.node_with(LogIndex(50))),
            (None, None),
            "the view knows a newer epoch"
        );
    }
}
