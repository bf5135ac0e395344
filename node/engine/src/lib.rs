//! The query engine: the same code runs in views and in api nodes. This is the life of one query:
//!
//! ```sparql
//! SELECT ?name { ?person :knows/:name ?name FILTER(?person = :alice) } ORDER BY ?name LIMIT 3
//! ```
//!
//! 1. **Text to algebra** ([`parse`]). [`Text::query`] has `beam-sparql` parse the text, and applies the [rewrites](rewrite) that the
//!    standard demands: the path becomes two triple patterns. Before that, the terms of a request's [`bindings`] replace their variables.
//!    The resulting [`Query`] does not depend on any data, so it can be cached.
//! 2. **Algebra to plan** ([`compile`]). [`execute`] numbers the variables and the constants, and builds a [`plan`]: a limit, above a
//!    sort, above a join. The steps of the join are the two patterns, the filter, and a table with `:alice`, which an
//!    [optimization](rewrite::Optimization) has added. They have no order yet.
//! 3. **Plan to rows** ([`operators`]). The consumer pulls [batches](batch) through the plan. A batch has a column of [`ids`] for each
//!    variable. For each batch, the join chooses its next step by [`cost`]: here the table, and then the patterns.
//! 4. **Facts** come from [`Data`]. In a view these are its segments. In an api node it is [`Remote`], which asks the views: it looks up
//!    keys, sends patterns with one subject as a [`fragment`], or fetches what is near a few nodes by a [`traversal`]. The
//!    [`site`] says which ways exist, and [`access`] chooses one. Rows that are not facts come from a [`provider`].
//! 5. **Rows to bytes** ([`output`]). [Terms](terms) are read as late as possible: for [expressions](expression), for sorting, and for
//!    the rows that are returned. The caller gets [`Event`]s: a head, encoded rows, and a [`Summary`].
//!
//! An [`update`] is parsed in the same way. [`plan_update`] runs its WHERE as a query, and returns the facts that it deletes and inserts,
//! with the access paths that it has read. The engine writes nothing itself.
//!
//! A result is that of all facts of one version, or ends with an error. [`Limits`] bound the memory and the time of a query from its first
//! token on; work that cannot pause is counted by a [`meter`]. The only clock is that of the `Env`. The engine opens no connections:
//! [SERVICE](service) and LOAD go through a [`Web`]. [`search`] is `text:query`. [`inference`] expands patterns by the
//! schema, and [`shacl`] validates with the same operators.

mod access;
mod account;
mod batch;
mod bindings;
mod bits;
mod bloom;
mod compile;
mod context;
mod cost;
mod count;
mod data;
mod dataset;
mod error;
mod explain;
mod expression;
mod fragment;
mod ids;
mod inference;
mod kept;
mod look_up;
mod memory;
mod meter;
mod operators;
mod output;
mod parse;
mod plan;
mod provider;
mod release;
mod remote;
mod rewrite;
mod rights;
mod search;
mod service;
mod shacl;
mod site;
mod source;
mod spatial;
mod spill;
mod statistics;
mod table;
mod task;
mod terms;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod traversal;
mod tuning;
mod unusable;
mod update;
mod values;
mod web;

pub use beam_functions::usual_case;
pub use beam_sparql::{Dialect, Peer, TagUse, tag_use};
pub use beam_sparql::{STAR_VERSION, calls_out, words};
pub use bindings::parse_term;
pub use compile::QUAD_COLUMNS;
pub use context::Options;
pub use data::{
    Data, Dictionary, FactPage, Facts, GraphSizes, IdSet, Indexed, ListScan, Property, Proposed, Read, WindowObjects,
};
pub use dataset::{Choices, DefaultGraph, includes};
pub use error::QueryError;
pub use fragment::{ALL_ID_PREFIXES, Spool, Spooled, centres_of, execute_fragment, id_prefix};
pub use ids::{Id, Ids, KeyTerms};
pub use inference::{Clears, Schemas};
pub use memory::{Held, Memory, Pool, pool_bytes};
pub use operators::Cores;
pub use output::{CHUNK_BYTES, Event, Summary, execute};
pub use oxrdf::Variable;
pub use parse::{Emptied, Query, Request, Text, Update, Written, decode};
pub use remote::Remote;
pub use rewrite::{Optimization, check_written_graph};
pub use rights::{Rights, graph_name};
pub use search::TEXT_QUERY;
pub use shacl::{Affected, ScopedShapes, ShapesSummary, Usage as ShapesUsage, Write};
pub use source::{BATCH_MAX, Centres, FactPages, Found, Fragment, Fragments, Source};
pub use spill::ScratchSpace;
pub use task::Task;
pub use terms::EncodedTerms;
pub use traversal::{TRANSITIONS_MAX, execute_traversal};
pub use unusable::UnusableValues;
pub use update::{BLIND_CLEARS_MAX, Change, ChangedFacts, Changes, Conflicts, Large, Reads, StreamedMap, plan_update};
pub use update::{ChangesSoFar, Draft, Step, Unwritten, edit_reads};
pub use values::{IdRange, IdRanges, ValueOrder, digest};
pub use web::{Select, Selected, Solutions, UPSTREAM_FAILURE, Web};

use beam_wire::env::Control;
use tokio::time::Instant;

type Result<T> = std::result::Result<T, QueryError>;

/// The stack of threads that run queries. The engine recurses as deep as the parser lets brackets nest, and without optimisation its
/// frames are several times larger.
pub const STACK_BYTES: usize = if cfg!(debug_assertions) { 64 << 20 } else { 16 << 20 };

/// The memory of one query, unless it is configured.
pub const MEMORY_BYTES: usize = 512 << 20;

/// Limits of one query.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The most facts of one look-up, and the most that an update changes one by one.
    pub facts_max: usize,
    /// The memory that the parsed text, the plan and the operators may hold together.
    pub memory_bytes_max: usize,
    /// An update that changes more facts, or clears graphs, returns [`Large`] changes. None if the cluster cannot write these.
    pub entry_facts_max: Option<usize>,
    /// How views will judge the read set of an update.
    pub conflicts: Conflicts,
    /// The caller's deadline.
    pub deadline: Option<Instant>,
    /// The graphs that the query may read and write.
    pub rights: Rights,
    /// What it reads if it names no graphs.
    pub default_graph: DefaultGraph,
    /// The axioms that it follows. None if no setting could make it infer.
    pub inference: Option<beam_wire::settings::Ruleset>,
    /// The setting `spatial-relations`. None if the request names no relation of GeoSPARQL, and for a fragment, whose api node
    /// has expanded the relations.
    pub spatial_relations: Option<bool>,
    /// The memory that all queries of the node share.
    pub pool: Pool,
    /// Where it keeps what does not fit into memory. Without that, it fails instead.
    pub scratch: Option<ScratchSpace>,
    /// How the caller stops the query.
    pub control: Control,
    /// The other servers that it may call.
    pub web: Option<std::sync::Arc<dyn Web>>,
    /// Where it notes the values that its spatial functions cannot use; none if its caller takes no notice.
    pub unusable: Option<UnusableValues>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            facts_max: 2_000_000,
            memory_bytes_max: MEMORY_BYTES,
            pool: Pool::default(),
            scratch: None,
            control: Control::default(),
            entry_facts_max: None,
            conflicts: Conflicts::default(),
            web: None,
            unusable: None,
            inference: None,
            spatial_relations: None,
            deadline: None,
            rights: Rights::default(),
            default_graph: DefaultGraph::default(),
        }
    }
}
