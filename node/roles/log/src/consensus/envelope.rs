//! The checks that every Raft message passes before it reaches openraft: cluster, epoch, sender and
//! target.

use crate::types::StoredMembership;
use beam_wire::error::{CallError, Code};
use beam_wire::identity::Identity;
use beam_wire::ids::{Epoch, Name};
use beam_wire::message::raft::Envelope;

/// The identity and the membership of the receiving node, against which a Raft message is checked.
pub(super) struct Receiver<'a> {
    pub cluster: &'a Name,
    pub node: &'a Name,
    pub raft_id: u64,
    pub epoch: Option<Epoch>,
    pub membership: &'a StoredMembership,
}

/// Why a Raft message was refused before it reached openraft.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misdirected {
    #[error("the sender belongs to cluster {theirs}, this node to {mine}")]
    Cluster { theirs: Name, mine: Name },
    #[error("the message claims to be from {claimed}, the certificate is of {certified}")]
    Sender { claimed: Name, certified: String },
    #[error("the Raft id {raft_id} belongs to {member}, not to {claimed}")]
    SenderId { raft_id: u64, member: Name, claimed: Name },
    #[error("the message is for {meant}, this is {me}")]
    Target { meant: Name, me: Name },
    #[error(
        "the message is for the Raft id {meant}, but {node} has lost its disk and has the Raft id \
         {now} now"
    )]
    TargetId { node: Name, meant: u64, now: u64 },
    #[error(
        "the message is of epoch {}, this node is in epoch {}: the log was recovered or restored \
         without one of the two. `beam log recover` shows which, and archives its log",
        or_none(.theirs),
        or_none(.mine)
    )]
    Epoch { theirs: Option<u64>, mine: Option<u64> },
}

fn or_none(epoch: &Option<u64>) -> String {
    epoch.map_or("none".into(), |epoch| epoch.to_string())
}

impl From<Misdirected> for CallError {
    fn from(e: Misdirected) -> Self {
        let code =
            if matches!(e, Misdirected::Epoch { .. }) { Code::WrongEpoch } else { Code::Denied };
        CallError::never(code, e.to_string())
    }
}

/// Refuses a message that is not for this node, or whose sender does not match its certificate.
pub(super) fn check(
    envelope: &Envelope,
    certified: &Identity,
    me: &Receiver<'_>,
) -> Result<(), Misdirected> {
    if envelope.cluster != *me.cluster {
        return Err(Misdirected::Cluster {
            theirs: envelope.cluster.clone(),
            mine: me.cluster.clone(),
        });
    }
    match certified {
        Identity::Node { node, .. } if *node == envelope.from => {}
        other => {
            return Err(Misdirected::Sender {
                claimed: envelope.from.clone(),
                certified: other.to_string(),
            });
        }
    }
    if envelope.to != *me.node {
        return Err(Misdirected::Target { meant: envelope.to.clone(), me: me.node.clone() });
    }
    if envelope.to_raft_id != me.raft_id {
        return Err(Misdirected::TargetId {
            node: me.node.clone(),
            meant: envelope.to_raft_id,
            now: me.raft_id,
        });
    }
    // An unknown Raft id passes: its node may have become a member without our knowing yet. The
    // certificate proves its name.
    let member = me.membership.nodes().find(|(id, _)| **id == envelope.from_raft_id);
    if let Some((raft_id, member)) = member
        && member.node != envelope.from
    {
        return Err(Misdirected::SenderId {
            raft_id: *raft_id,
            member: member.node.clone(),
            claimed: envelope.from.clone(),
        });
    }
    match (envelope.epoch, me.epoch) {
        (Some(_), None) => Ok(()),
        (Some(theirs), Some(mine)) if theirs == mine => Ok(()),
        (theirs, mine) => {
            Err(Misdirected::Epoch { theirs: theirs.map(|e| e.0), mine: mine.map(|e| e.0) })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{name, two_voters};
    use beam_wire::identity::Role;

    fn certified(node: &str) -> Identity {
        Identity::Node {
            cluster: name("beam"),
            datacenter: name("va"),
            node: name(node),
            roles: vec![Role::Log],
        }
    }

    /// How node `a` judges a valid message of `b` after `change`.
    fn verdict(
        epoch: Option<u64>,
        certified: &Identity,
        change: impl Fn(&mut Envelope),
    ) -> Result<(), String> {
        let mut envelope = Envelope {
            cluster: name("beam"),
            epoch: Some(Epoch(1)),
            from: name("b"),
            from_raft_id: 2,
            to: name("a"),
            to_raft_id: 1,
        };
        change(&mut envelope);
        let me = Receiver {
            cluster: &name("beam"),
            node: &name("a"),
            raft_id: 1,
            epoch: epoch.map(Epoch),
            membership: &StoredMembership::new(None, two_voters()),
        };
        check(&envelope, certified, &me).map_err(|e| e.to_string())
    }

    #[test]
    fn only_messages_for_this_node_from_their_certified_sender_pass() {
        let b = certified("b");
        assert_eq!(verdict(Some(1), &b, |_| {}), Ok(()));
        assert_eq!(verdict(None, &b, |_| {}), Ok(()), "a node without an epoch accepts any");
        let refused = |certified: &Identity, change: &dyn Fn(&mut Envelope)| {
            verdict(Some(1), certified, change).unwrap_err()
        };
        type Change<'a> = &'a dyn Fn(&mut Envelope);
        let table: [(Change<'_>, &str); 6] = [
            (
                &|e| e.cluster = name("other"),
                "the sender belongs to cluster other, this node to beam",
            ),
            (&|e| e.to = name("c"), "the message is for c, this is a"),
            (
                &|e| e.to_raft_id = 9,
                "the message is for the Raft id 9, but a has lost its disk and has the Raft id 1 \
                 now",
            ),
            (&|e| e.from_raft_id = 1, "the Raft id 1 belongs to a, not to b"),
            (
                &|e| e.epoch = Some(Epoch(2)),
                "the message is of epoch 2, this node is in epoch 1: the log was recovered or \
                 restored without one of the two. `beam log recover` shows which, and archives \
                 its log",
            ),
            (
                &|e| e.epoch = None,
                "the message is of epoch none, this node is in epoch 1: the log was recovered or \
                 restored without one of the two. `beam log recover` shows which, and archives \
                 its log",
            ),
        ];
        for (change, why) in table {
            assert_eq!(refused(&b, change), why);
        }
        let c = refused(&certified("c"), &|_| {});
        assert!(c.starts_with("the message claims to be from b, the certificate is of "), "{c}");
        // The sender has lost its disk and drawn another Raft id, which is not a member yet.
        assert_eq!(verdict(Some(1), &b, |e| e.from_raft_id = 77), Ok(()));
    }
}
