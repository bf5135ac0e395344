//! Queries that run inside views, their plans, and the queries of an api node.

use super::api::Shape;
use super::view::LookupChunk;
use crate::fact::Pattern;
use crate::{Fact, Name, Range, Space, TermId, Version};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// What is returned for a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wanted {
    /// The result of the query.
    Result,
    /// The plan of the query, with estimates. The query is not run.
    Plan,
    /// The plan of the query, with measurements. The result is discarded.
    Analysis,
}

/// A part of a page. A page ends with `More` or `End`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResultChunk {
    /// The view is computing.
    Working,
    /// The beginning of the result.
    Head(Shape),
    /// An encoded `QueryReply` with rows or triples, to be passed on as it is.
    Rows(Bytes),
    /// The query waits for a [`ViewNext`].
    More {
        /// Names the query on this node.
        cursor: u64,
    },
    /// The end of the result.
    End {
        /// Facts that were read.
        facts: u64,
        /// Empty unless it was wanted.
        plan: Vec<Operator>,
    },
}

/// Asks for the next page of a result, or ends its query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewNext {
    /// From the previous page.
    pub cursor: u64,
    /// No more is wanted.
    pub close: bool,
}

call!(ViewNext -> ResultChunk);

/// Patterns with one subject. A filter keeps the rows whose terms the view does not hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// A `SELECT *`.
    pub sparql: String,
    /// The graphs that are merged into its default graph. The id of
    /// [`UNION_GRAPH`](crate::settings::UNION_GRAPH) stands for all named graphs but that of the
    /// settings.
    pub default_graphs: Vec<TermId>,
    /// The named graphs of the piece; none for all.
    pub named_graphs: Option<Vec<TermId>>,
    /// Only subjects whose ids begin with eight bytes, big-endian, from the first number on and
    /// below the second.
    pub share: [u64; 2],
    /// The variables that `keys` bind.
    pub given: Vec<String>,
    /// A number for each row that it is joined with.
    pub numbers: Vec<u32>,
    /// These rows: for each, a term id of 17 bytes for each given variable.
    pub keys: Bytes,
    /// The variables that are returned.
    pub returned: Vec<String>,
    /// Equal rows are returned once, with their count.
    pub counted: bool,
}

/// Rows of a piece. There are none if the view only shows that it is computing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PieceRows {
    /// Term ids of 17 bytes.
    pub ids: Bytes,
    /// For each row, the number of its key.
    pub keys: Vec<u32>,
    /// For each returned variable, positions in `ids`.
    pub columns: Vec<Vec<u32>>,
    /// How often each row occurs; empty unless rows are counted.
    pub counts: Vec<u32>,
}

/// Follows facts from node to node, as far as the view holds the nodes that it reaches.
///
/// The view may stop at any node. The caller finds out from the reply which nodes were reached but
/// not read, and asks for these next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewTraverse {
    /// The version to read.
    pub at: Version,
    /// The range of the subject and the object space. The first nodes are at these points.
    pub range: Range,
    /// What is followed.
    pub traversal: Traversal,
}

/// An automaton whose transitions are facts, and the nodes at which it begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traversal {
    /// The graph of the facts.
    pub graph: TermId,
    /// Ascending by the state that they leave.
    pub transitions: Vec<Transition>,
    /// States, each with a node.
    pub nodes: Vec<(u32, TermId)>,
}

/// Leads from a node in one state to its neighbours in another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transition {
    /// The state that it leaves.
    pub from: u32,
    /// The state that it leads to; none if the neighbours are only read.
    pub to: Option<u32>,
    /// The predicate of the facts; none if the transition stays at its node.
    pub predicate: Option<TermId>,
    /// Whether the transition leads from objects to subjects.
    pub inverse: bool,
    /// Without this neighbour, a node takes no transition from this state.
    pub required: Option<TermId>,
}

/// The adjacency lists that a traversal has read. Each is complete. There are none if the view only
/// shows that it is computing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdjacencyLists {
    /// For each list, the position of a transition with its predicate and direction, and the number
    /// of neighbours.
    pub lists: Vec<(u32, u32)>,
    /// Term ids of 17 bytes: for each list its node, and then the neighbours.
    pub ids: Bytes,
}

call!(ViewTraverse -> AdjacencyLists);

/// Asks for a page of the facts of one pattern. The replies have at least its first `limit` facts,
/// and at most twice as many.
///
/// Facts count as sorted by object, predicate, subject and graph in the object space. In the
/// subject space, they do by predicate, object, subject and graph if the pattern has a predicate
/// and no subject, or else by subject, predicate, object and graph.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewScan {
    /// The version to read.
    pub at: Version,
    /// `Subject` or `Object`.
    pub space: Space,
    /// Only facts at these points.
    pub range: Range,
    /// What they match.
    pub pattern: Pattern,
    /// The first fact of the page; none for the first page.
    pub from: Option<Fact>,
    /// The size of the page.
    pub limit: u32,
}

call!(ViewScan -> LookupChunk);

/// Asks for the statistics of patterns. There is one reply for each, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewEstimate {
    /// Statistics may be of any version of this epoch.
    pub at: Version,
    /// The range of the subject space.
    pub range: Range,
    /// A subject is a predicate here, and stands for all subjects that have it. Only a pattern
    /// without terms may name a graph, which older views ignore.
    pub patterns: Vec<Pattern>,
}

/// The statistics of a pattern.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Estimate {
    /// Facts that match.
    pub facts: u64,
    /// Distinct subjects of its predicate.
    pub subjects: u64,
    /// Distinct objects of its predicate.
    pub objects: u64,
}

call!(ViewEstimate -> Estimate);

/// The plan of a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueryPlan {
    /// The version that it is for.
    pub version: Version,
    /// A tree: each operator is followed by its inputs.
    pub operators: Vec<Operator>,
}

/// An operator of a plan. Measurements are zero unless the query was run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operator {
    /// 0 for the root.
    pub depth: u32,
    /// What it does, for people.
    pub label: String,
    /// The rows that were expected.
    pub estimate: u64,
    /// The rows that it returned.
    pub rows: u64,
    /// Including that of its inputs.
    pub time: Duration,
    /// The operator's own calls.
    pub traffic: Vec<Traffic>,
}

/// The calls to one view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// The node of the view.
    pub view: Name,
    /// Where that is.
    pub datacenter: Name,
    /// All calls.
    pub calls: u32,
    /// Hedged requests among them.
    pub hedges: u32,
    /// The size of the replies.
    pub bytes: u64,
}

/// Adds calls to a list that is sorted by views.
pub fn add_traffic(all: &mut Vec<Traffic>, more: Traffic) {
    match all.binary_search_by(|known| known.view.cmp(&more.view)) {
        Ok(i) => {
            all[i].calls += more.calls;
            all[i].hedges += more.hedges;
            all[i].bytes += more.bytes;
        }
        Err(i) => all.insert(i, more),
    }
}

/// Lists the running and the slowest recent queries of an api node, one in each reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiQueries {
    /// Ends this query instead, and lists only it, if it runs on this node.
    pub cancel: Option<u64>,
}

/// A query of an api node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueryRecord {
    /// A random number.
    pub id: u64,
    /// Who has sent it.
    pub client: Name,
    /// The beginning of its text.
    pub sparql: String,
    /// How long it has run.
    pub time: Duration,
    /// How it ended: `ok`, `abandoned`, `cancelled` or the name of an error code. None while it
    /// runs.
    pub outcome: Option<String>,
}

call!(ApiQueries -> QueryRecord);
