//! Calls that limit how many nodes one query can end, if it meets a bug.
//!
//! A *request* is one query or update of a client, with all its retries and hedges. Its calls have
//! the same trace id. The client counts the nodes that may be running it, or were lost while they
//! did, and keeps them to [`NODES_MAX`].

use crate::{CallError, Code, Name};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The nodes that may run a request at once, together with those that were lost under it. With one,
/// no request would survive the loss of a node. With three, a request could end all replicas of a
/// small cluster.
pub const NODES_MAX: usize = 2;

/// The error of a request under which these nodes were lost.
pub fn nodes_lost(nodes: &[Name]) -> CallError {
    let nodes = nodes.iter().map(Name::as_str).collect::<Vec<_>>().join(" and ");
    let message = format!(
        "{nodes} stopped responding while they ran this request, so it was not sent to another \
         node: it may be the cause. Check `beam status` and the log output of these nodes before \
         you send it again"
    );
    CallError::never(Code::Internal, message)
}

/// Asks a client whether its request may run on a further node. Also reports the nodes that were
/// lost under it.
///
/// A client that answers `UnknownKind` grants all claims.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientClaim {
    /// From the header of the client's call.
    pub trace: u128,
    /// From the header of the client's call.
    pub span: u64,
    /// The nodes on which this api node wants the request to run at once; empty if it only reports.
    pub running: Vec<Name>,
    /// The nodes that this api node has lost while they ran the request.
    pub lost: Vec<Name>,
}

/// The decision of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClaimReply {
    /// The request may run on these nodes.
    Granted,
    /// Too many nodes may be running it. Ask again later.
    Wait,
    /// Too many nodes were lost under it: these.
    Stop(Vec<Name>),
}

call!(ClientClaim -> ClaimReply);

/// Announces a request that another api node has received before. The reply shows that this node is
/// alive before it gets the text.
///
/// The header of the call has the trace id of the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiRetry {
    /// Nodes to ask what became of the request; [`NODES_MAX`] and their api nodes at most.
    pub nodes: Vec<Name>,
}

/// What became of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiRetryReply {
    /// For each node that was named, in order.
    pub nodes: Vec<Involvement>,
    /// Whether the named nodes are all in one datacenter, which has further nodes, and none of its
    /// nodes responds.
    pub is_datacenter_lost: bool,
}

call!(ApiRetry -> ApiRetryReply);

/// Asks a node whether it runs a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRequest {
    /// The trace id of the request.
    pub trace: u128,
}

/// What a node has to do with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Involvement {
    /// The node does not run it.
    Idle,
    /// The node runs it.
    Running,
    /// The previous process of the node ended while it ran it.
    Ended,
    /// The node does not respond.
    Silent,
}

call!(NodeRequest -> Involvement);

/// Asks an api node why a request has no answer yet, shortly before its deadline.
///
/// The header of the call has the trace id of the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiProgress;

/// Why a request has no answer yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiProgressReply {
    /// Whether the request is being evaluated, and the views that it needs respond. If not, it
    /// waits for the log, for a view or for its turn.
    pub is_evaluating: bool,
}

call!(ApiProgress -> ApiProgressReply);

/// Identifies the text of a query or an update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueryText {
    /// The XXH3-64 of the whole text. That hash seeds further ones over the database, the dataset,
    /// the rights and the options of the request, if it has any. The upper 32 bits are set for
    /// Beam's own statements.
    pub fingerprint: u64,
    /// The beginning of the text.
    pub beginning: String,
}

/// Passes on the queries under which nodes have ended. The receiver merges them with its own, and
/// replies with the result.
///
/// The file `quarantine` of a node has the same bytes. The fingerprint `u64::MAX` names no query:
/// its `allowed_at` is the time of the last erasure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSuspects {
    /// Ascending by fingerprint.
    pub suspects: Vec<Suspect>,
}

call!(NodeSuspects -> NodeSuspects);

/// A query that was running when a node ended or hung. With two incidents it is quarantined: nodes
/// refuse it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspect {
    /// The text of the query.
    pub query: QueryText,
    /// The incidents that count, oldest first.
    pub incidents: Vec<Incident>,
    /// Incidents until this Unix time do not count: an administrator has allowed the query then.
    /// Zero if none has.
    pub allowed_at: Duration,
    /// Crashes until this Unix time do not count: the query has run to its end then. Zero if that
    /// is not known.
    pub completed_at: Duration,
}

/// A node has ended or hung while it ran a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// A random number. Nodes that end as one process report the same.
    pub id: u64,
    /// The node.
    pub node: Name,
    /// In Unix time.
    pub at: Duration,
    /// The query did not stop when it was told to. If false, the process has crashed or was killed.
    pub is_hang: bool,
}

/// Lists the quarantined queries. Only administrators get their texts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiQuarantine;

call!(ApiQuarantine -> NodeSuspects);
