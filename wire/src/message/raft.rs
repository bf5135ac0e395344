//! Raft messages between log nodes. The payloads are openraft's types in postcard, which only the
//! log decodes; here they are bytes in an envelope, which the receiver checks before it decodes
//! them.

use super::{Call, Kind};
use crate::ids::{Epoch, Name};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The sender and the target of a Raft message. The receiver compares them with the sender's
/// certificate and with itself before it decodes the payload: with a wrong DNS record, the
/// acknowledgement of one node must not count as that of another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The cluster.
    pub cluster: Name,
    /// The epoch; none until the cluster is initialized.
    pub epoch: Option<Epoch>,
    /// The sender's node name.
    pub from: Name,
    /// The sender's Raft id.
    pub from_raft_id: u64,
    /// The target's node name.
    pub to: Name,
    /// The target's Raft id.
    pub to_raft_id: u64,
}

/// One openraft message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftBytes(pub Bytes);

macro_rules! raft_call {
    ($(#[$doc:meta])* $name:ident, item = $item:ty) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub struct $name {
            /// Checked before `body` is decoded.
            pub envelope: Envelope,
            /// The request; empty for streams.
            pub body: RaftBytes,
        }
        impl Call for $name {
            const KIND: Kind = Kind::$name;
            type Item = $item;
            type Reply = RaftBytes;
        }
    };
}

raft_call!(
    /// An ordered stream of append-entries requests, answered in order: pipelined replication.
    RaftPipe,
    item = RaftBytes
);
raft_call!(
    /// A vote or pre-vote request.
    RaftVote,
    item = ()
);
raft_call!(
    /// A Raft snapshot. It has no data, only the truncation point, the epoch and the membership.
    ///
    /// The `Lineage` of the log may follow in the body.
    RaftSnapshot,
    item = ()
);
raft_call!(
    /// Transfers leadership to the receiver.
    RaftTransfer,
    item = ()
);
raft_call!(
    /// Single append-entries requests outside of the pipe: heartbeats and read-index probes. Also
    /// probes of links.
    RaftHeartbeat,
    item = RaftBytes
);
