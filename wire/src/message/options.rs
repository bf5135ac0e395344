//! Queries and updates with options, and the other calls of the release that has
//! [settings](crate::settings).
//!
//! An older node answers them with `UnknownKind`, where it would silently ignore a setting or a
//! reserved name in an older call.

use super::api::{ApiQuery, ApiUpdate, CountedOutcome, QueryReply};
use super::condition::Condition;
use super::query::{AdjacencyLists, QueryPlan, ResultChunk, ViewQuery, ViewTraverse};
use super::scope::Scope;
use crate::{Name, TermId, TransactionId};
use serde::{Deserialize, Serialize};

/// The options of a query or an update. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestOptions {
    /// Whether all graphs together are the default graph; none for the setting of the database.
    pub union_default_graph: Option<bool>,
    /// An update may not write the settings, even if the client is an admin.
    pub protects_settings: bool,
    /// The requests of one tenant get only a share of the slots of an api node.
    pub tenant: Option<Name>,
    /// SERVICE and LOAD may call the URLs that the operator has listed. Older gateways know no such
    /// right, so it must be asked for.
    pub federates: bool,
    /// Whether it sees inferred facts; none for the setting of the database.
    pub infer: Option<bool>,
    /// What is done with the text of a query.
    pub purpose: Purpose,
}

/// Work that reads one version and streams its result travels as a query, so it has the same
/// limits, rights and hedges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// The query is answered.
    #[default]
    Answer,
    /// The template of a CONSTRUCT has SHACL shapes. The result is the report on its default graph.
    Validate,
    /// The result lists the axioms that inference ignores, whatever the text is.
    CheckAxioms,
}

/// As [`ApiQuery`], within a scope and with options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiQueryWith {
    /// The query.
    pub query: ApiQuery,
    /// The scope of the query.
    pub scope: Scope,
    /// The options of the query.
    pub options: RequestOptions,
    /// The replies include the read set, as those of [`ApiRead`](super::api::ApiRead) do.
    pub in_transaction: bool,
}

call!(ApiQueryWith -> QueryReply);

/// As [`ApiExplain`](super::query::ApiExplain), within a scope and with options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiExplainWith {
    /// The query.
    pub query: ApiQueryWith,
    /// Run and measure it.
    pub analyze: bool,
}

call!(ApiExplainWith -> QueryPlan);

/// As [`ApiUpdate`], within a scope and with options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiUpdateWith {
    /// The update.
    pub update: ApiUpdate,
    /// Whether to count the facts that it changes.
    pub counted: bool,
    /// The scope of the update.
    pub scope: Scope,
    /// The options of the update.
    pub options: RequestOptions,
    /// What must be unchanged for it to be committed.
    pub condition: Option<Condition>,
}

call!(ApiUpdateWith -> CountedOutcome);

/// Stores those prefixes whose names have no meaning in the database yet. Unlike other changes of
/// the settings, any writer may.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiAddPrefixes {
    /// The idempotency key.
    pub id: TransactionId,
    /// Names and namespaces, at most [`PREFIXES_MAX`](crate::settings::PREFIXES_MAX).
    pub prefixes: Vec<(String, String)>,
}

call!(ApiAddPrefixes -> CountedOutcome);

/// As [`ViewQuery`], for a view that knows the settings and the reserved names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewQueryWith {
    /// The query.
    pub query: ViewQuery,
    /// See [`RequestOptions`].
    pub union_default_graph: Option<bool>,
    /// See [`RequestOptions`].
    pub infer: Option<bool>,
    /// See [`RequestOptions`].
    pub purpose: Purpose,
}

call!(ViewQueryWith -> ResultChunk);

/// As [`ViewTraverse`], in several graphs that are merged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewTraverseWith {
    /// The traversal. Its own graph is ignored.
    pub traverse: ViewTraverse,
    /// The graphs. The id of [`UNION_GRAPH`](crate::settings::UNION_GRAPH) stands for all named
    /// graphs but that of the settings.
    pub graphs: Vec<TermId>,
}

call!(ViewTraverseWith -> AdjacencyLists);
