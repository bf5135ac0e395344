//! The query engine: the same code runs in views and in api nodes. This is the life of one query:
//!
//! ```sparql
//! SELECT ?name { ?person :knows/:name ?name FILTER(?person = :alice) } ORDER BY ?name LIMIT 3
//! ```
//!
//! 1. **Text to algebra** ([`algebra`]). [`Text::query`] has `beam-sparql` parse the text, and
//!    applies the [rewrites](algebra::rewrite) that the standard demands: the path becomes two
//!    triple patterns. Before that, the terms of a request's [bindings](algebra::bindings) replace
//!    their variables. The resulting [`Query`] does not depend on any data, so it can be cached.
//! 2. **Algebra to plan** ([`compile`]). [`execute`] numbers the variables and the constants, and
//!    builds a [`plan`]: a limit, above a sort, above a join. The steps of the join are the two
//!    patterns, the filter, and a table with `:alice`, which an [`Optimization`] has added. They
//!    have no order yet.
//! 3. **Plan to rows** ([`operators`]). The consumer pulls [batches](rows::batch) through the plan.
//!    A batch has a column of [ids](rows::ids) for each variable. For each batch, the join chooses
//!    its next step by [cost](plan::cost): here the table, and then the patterns.
//! 4. **Facts** come from [`Data`]. In a view these are its segments. In an api node it is
//!    [`Remote`], which asks the views: it looks up keys, sends patterns with one subject as a
//!    [fragment](operators::fragment), or fetches what is near a few nodes by a
//!    [traversal](operators::traversal). The [site](data::site) says which ways exist, and
//!    [`plan::access`] chooses one.
//! 5. **Rows to bytes** ([`run`]). Terms are read as late as possible: for expressions, for
//!    sorting, and for the rows that are returned. The caller gets [`Event`]s: a head, encoded
//!    rows, and a [`Summary`].
//!
//! An [`update`] is parsed in the same way. [`plan_update`] runs its WHERE as a query, and returns
//! the facts that it deletes and inserts, with the access paths that it has read. The engine writes
//! nothing itself.
//!
//! A result is that of all facts of one version, or ends with an error. [`Limits`] bound the memory
//! and the time of a query from its first token on. The only clock is that of the `Env`. The engine
//! opens no connections: SERVICE and LOAD go through a [`Web`].
//!
//! Each directory is a floor, and uses only itself and those below it. From the top:
//!
//! | floor | has |
//! | --- | --- |
//! | [`update`] | the changes of an update |
//! | [`run`] | the entries for queries, fragments and traversals |
//! | [`compile`] | the compiler, which puts operators together |
//! | [`operators`] | joins, groups and sorts; fragments, inference, searches and SERVICE |
//! | [`plan`] | the plan, its costs and its expressions |
//! | [`context`] | what the operators of one query share |
//! | [`data`] | the doors to facts, statistics and indexes |
//! | [`schema`] | axioms and rules |
//! | [`rows`] | ids, batches and values |
//! | [`algebra`] | parsing and rewriting |
//! | [`limits`] | rights, memory, time and errors |

mod algebra;
mod compile;
mod context;
mod data;
mod limits;
mod operators;
pub mod parts;
mod plan;
mod rows;
mod run;
mod schema;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod update;

pub use algebra::bindings::{check_used, parse_term};
pub use algebra::choices::Choices;
pub use algebra::parse::{Emptied, Query, Request, SourceText, Text, Update};
pub use algebra::rewrite::TEXT_QUERY;
pub use algebra::rewrite::{Optimization, check_written_graph};
pub use beam_cores::{Cores, STACK_BYTES};
pub use beam_functions::usual_case;
pub use beam_sparql::{Dialect, Peer, shows_tags};
pub use beam_sparql::{STAR_VERSION, calls_out, words};
pub use compile::QUAD_COLUMNS;
pub use context::Options;
pub use context::split::finished_splits;
pub use data::indexes::Indexes;
pub use data::indexes::{Indexed, ListScan, Property, Proposed, WindowObjects};
pub use data::remote::Remote;
pub use data::source::{BATCH_MAX, Centres, FactPages, Found, Fragment, Fragments, Source};
pub use data::spool::{Spool, Spooled};
pub use data::statistics::GraphSizes;
pub use data::statistics::Statistics;
pub use data::{Data, Extent, FactPage, Facts, Read};
pub use limits::error::QueryError;
pub use limits::memory::{Held, Memory, Pool, pool_bytes};
pub use limits::reads::{Clears, Conflicts, Reads};
pub use limits::rights::{Rights, graph_name, includes};
pub use limits::spill::ScratchSpace;
pub use limits::unusable::{Skipped, UnusableValues};
pub use limits::web::{Select, Selected, Solutions, Web};
pub use limits::{DefaultGraph, Limits, MEMORY_BYTES, Resources, Settings};
pub use operators::fragment::{ALL_ID_PREFIXES, centres_of, id_prefix};
pub use operators::traversal::TRANSITIONS_MAX;
pub use oxrdf::Variable;
pub use rows::dictionary::{Dictionary, IdSet};
pub use rows::ids::{Id, Ids, KeyTerms};
pub use rows::terms::EncodedTerms;
pub use rows::values::{IdRange, IdRanges, ValueOrder, digest::digest};
pub use run::encode::CHUNK_BYTES;
pub use run::fragment::execute_fragment;
pub use run::output::{Event, Summary, execute};
pub use run::traversal::execute_traversal;
pub use schema::schemas::Schemas;
pub use update::{
    BLIND_CLEARS_MAX, Change, ChangedFacts, Changes, Large, StreamedMap, WholeViews, plan_update,
    plan_update_in,
};
pub use update::{Draft, DraftInput, Unwritten, edit_reads};

/// What the functions of the engine return.
pub type Result<T> = std::result::Result<T, QueryError>;
