//! Calls that api nodes answer: queries, updates, transactions and change streams.

use super::log::Place;
use super::{log::LogInfoReply, view::ViewLoadReply, view::ViewStatusReply};
use crate::command::Verdict;
use crate::fact::Fact;
use crate::ids::{LogIndex, Name, Position, TransactionId, Version};
use crate::term::{Term, TermId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A part of a query result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum QueryReply {
    /// Always first: the shape of the result, and its version.
    Head {
        /// The version that was read. The whole result is of this version.
        version: Version,
        /// What follows.
        shape: Shape,
    },
    /// Rows of a SELECT: one term for each variable of the head, or none if it is unbound.
    Rows(Vec<Vec<Option<Term>>>),
    /// Triples of a CONSTRUCT or DESCRIBE: subject, predicate, object.
    Triples(Vec<[Term; 3]>),
    /// Always last: statistics.
    Summary {
        /// Facts fetched from views.
        facts_fetched: u64,
        /// Requests sent to views.
        requests: u32,
        /// Hedged requests among them: duplicates sent because the first replica exceeded the hedge
        /// delay.
        hedges: u32,
    },
    /// Before the summary of a query in a transaction: the read set, for conflict detection.
    Reads {
        /// Hashes of the access paths that were read; sorted, at most
        /// [`crate::command::READS_MAX`].
        fine: Vec<u64>,
        /// The same read set with wider access paths: fewer hashes, for transactions that read
        /// much.
        coarse: Vec<u64>,
    },
}

/// The shape of a query result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Shape {
    /// `Rows` follow.
    Solutions {
        /// Names without `?`.
        variables: Vec<String>,
    },
    /// The result of an ASK.
    Boolean(bool),
    /// `Triples` follow.
    Graph,
}

/// All triples of a graph of any size, in no particular order. The replies are those of a
/// CONSTRUCT.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiGraph {
    /// The graph to read; none for the default graph.
    pub graph: Option<Term>,
    /// The version to read.
    pub position: Position,
}

call!(ApiGraph -> QueryReply);

/// An item of a change stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatchReply {
    /// The changes of one version.
    Changes {
        /// The version. No version between the previous item and this one has changes.
        version: Version,
        /// Whether these are the last changes of this version. If not, the next item continues
        /// them.
        last: bool,
        /// Each fact once; deletes before inserts.
        changes: Vec<FactChange>,
    },
    /// There are no further changes up to this version. Sent at least every second, as a heartbeat.
    Reached(Version),
}

/// An inserted or deleted fact. Inserting an existing fact, or deleting a missing one, is not a
/// change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FactChange {
    /// True if the fact was inserted, false if it was deleted.
    pub inserted: bool,
    /// Subject, predicate and object.
    pub fact: [Term; 3],
    /// The graph of the fact; none for the default graph.
    pub graph: Option<Term>,
}

impl FactChange {
    /// The change of a fact, given the terms of its ids.
    pub fn of(fact: &Fact, inserted: bool, term: impl Fn(&TermId) -> Term) -> FactChange {
        let graph = (fact.graph != TermId::DEFAULT_GRAPH).then(|| term(&fact.graph));
        FactChange {
            inserted,
            fact: [&fact.subject, &fact.predicate, &fact.object].map(&term),
            graph,
        }
    }
}

/// Streams every change of facts after a place, in commit order, without end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiWatchFrom {
    /// Start after this entry.
    pub place: Place,
}

/// An item of a change stream, and the place from which the stream can be continued.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watched {
    /// The item.
    pub reply: WatchReply,
    /// With this item, all changes up to here were sent.
    pub place: Place,
}

call!(ApiWatchFrom -> Watched);

/// As [`LogPlace`](super::log::LogPlace), for clients. While no log node answers, only the identity
/// of the log is checked and added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiPlace {
    /// The newest version of a session, and what it has proved before.
    pub place: Place,
}

call!(ApiPlace -> Place);

/// Returns whether a transaction was committed: for a client that lost the response and is about to
/// retry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiCommitted {
    /// The id of the transaction, which is its idempotency key.
    pub id: TransactionId,
}

/// Whether a transaction was committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommittedReply {
    /// The reply is as of this version, which has everything acknowledged before the call. A
    /// request that is still in flight may be committed after it.
    pub at: Version,
    /// The index at which it was committed; none if it was not.
    pub committed: Option<LogIndex>,
}

call!(ApiCommitted -> CommittedReply);

/// The outcome of a committed update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The version at which the update was committed. For a duplicate, that of the first request;
    /// for an update without effect, the version that it read.
    pub version: Version,
    /// The number of attempts: 1, and 1 more for each conflict. 0 for an update without effect:
    /// then nothing was committed under its id, and another api node that received the same request
    /// may still commit it.
    pub attempts: u32,
}

/// The outcome of an update, and how many facts it changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedOutcome {
    /// The outcome.
    pub outcome: Outcome,
    /// The effect of the update; none if it is unknown: an earlier request had committed the
    /// update, or a cleared graph took too long to count.
    pub effect: Option<Effect>,
}

/// The number of facts that an update changes at the version that it has read. Facts that others
/// have written between that version and the update are not considered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effect {
    /// Facts that didn't exist before. If not `exact`, all facts of the inserts.
    pub inserted: u64,
    /// Facts that existed before. If not `exact`, all facts of the deletes.
    pub deleted: u64,
    /// Whether it was checked which facts exist. It is not if the update has many facts: then both
    /// numbers are upper limits.
    pub exact: bool,
}

/// A transaction that the client has encoded: a [`crate::command::Command::Transact`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiTransact {
    /// The encoded command. The api node validates it before it appends it.
    pub command: Bytes,
    /// Wait until views have applied the transaction, even if it is a blind write, whose verdict is
    /// known in advance.
    pub wait: bool,
}

/// The index of the transaction, and its verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactReply {
    /// The version that ends with the transaction.
    pub version: Version,
    /// The verdict; none for a blind write without `wait`, which is committed as soon as it is
    /// appended.
    pub verdict: Option<Verdict>,
}

call!(ApiTransact -> TransactReply);

/// Returns the status of the cluster, as an api node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiStatus;

/// The status of the cluster, as an api node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiStatusReply {
    /// The node that answers.
    pub node: Name,
    /// The datacenter of the node that answers.
    pub datacenter: Name,
    /// The newest version that the views of its datacenter can serve, if known.
    pub recent: Option<Version>,
    /// All log nodes that discovery returns. They name a leader only if a majority has confirmed it
    /// for this call.
    pub log: Vec<NodeStatus<LogInfoReply>>,
    /// All views that discovery returns.
    pub views: Vec<NodeStatus<ViewStatusReply>>,
    /// Hedged requests since the process started.
    pub hedges: u64,
    /// Requests to views since the process started.
    pub requests: u64,
}

/// The status of a node, or why it is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus<T> {
    /// The node.
    pub node: Name,
    /// The datacenter of the node.
    pub datacenter: Name,
    /// The reply of the node, or the error of the request.
    pub status: Result<T, crate::Complaint>,
}

call!(ApiStatus -> ApiStatusReply);

/// Returns the load of an api node, and its counters since the process started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiLoad;

/// The load of an api node. Counters start at 0 with the process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiLoadReply {
    /// Requests to views.
    pub requests: u64,
    /// Hedged requests among them: duplicates sent because the first replica exceeded the hedge
    /// delay.
    pub hedges: u64,
    /// Probes among them: requests that only test whether an ejected view has recovered.
    pub probes: u64,
    /// Ejected views: they did not respond, or were slower than their replicas.
    pub out: Vec<Name>,
    /// Queries and updates in progress.
    pub running: u32,
    /// Queued queries and updates.
    pub waiting: u32,
    /// Calls that were rejected because of overload.
    pub refused: u64,
    /// The load of every view node that discovery returns.
    pub views: Vec<NodeStatus<ViewLoadReply>>,
}

call!(ApiLoad -> ApiLoadReply);

/// A graph with no more facts is read without a place for downloads, unless its terms are long.
pub const SMALL_GRAPH_FACTS_MAX: usize = 256;
