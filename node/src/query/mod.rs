//! SPARQL over remote facts. This module does not access the network itself.
//!
//! A query is answered in three steps. [`parse_query`] parses it. Then facts are fetched through a [`Source`]: a subset of the data
//! in which the query has the same result as in all data ([`fetch`] explains how and why). The subset is small if the query is
//! selective. Finally, spareval evaluates the query over this subset, on a blocking thread; property paths are followed by [`walk`].
//! [`plan_update`] turns an update into the facts that it deletes and inserts, and the access paths that its conditions have read.
//! [`diagnosis`] explains what is wrong with a text that isn't SPARQL.
//!
//! Guarantees:
//! - the result is that of all facts of the source's version;
//! - memory is bounded by [`Limits`]: a query that needs more is rejected, and the error names the pattern;
//! - results are never silently incomplete: if the evaluator needs a term that was not fetched, the result is discarded.
//!
//! The only clock is that of the `Env`. A query cannot open connections: SERVICE and LOAD are rejected.
//!
//! Missing: joins inside the views. Every fact that a pattern can match is transferred, joins have no statistics, COUNT counts
//! fetched facts, and ORDER BY with LIMIT sorts everything.

mod algebra;
mod aliases;
mod answer;
mod columns;
mod dataset;
mod diagnosis;
#[cfg(test)]
mod differential;
mod effect;
mod error;
mod expressions;
mod facts;
mod fetch;
mod graph;
mod guard;
mod local;
mod names;
#[cfg(test)]
mod oewn;
mod overlay;
mod parse;
#[cfg(test)]
mod paths;
mod plan;
mod prologue;
mod rights;
mod scan;
mod source;
#[cfg(test)]
mod stories;
mod syntax;
#[cfg(test)]
mod testing;
mod update;
#[cfg(test)]
mod w3c;
mod walk;
mod work;
mod written;

pub use answer::{Answer, CHUNK_BYTES, Stats, evaluate};
pub use diagnosis::{Request, words};
pub use effect::effect_of;
pub use error::QueryError;
pub use fetch::Reads;
pub use parse::{Query, Update};
pub use rights::{Rights, graph_name};
pub use source::{BATCH_MAX, Found, Source};
pub use update::{Changes, FactMap, Large, plan_update};
pub use written::{Written, decode, parse_query, parse_update};

use tokio::time::Instant;

/// Stack size of evaluating threads: parser and evaluator recurse as deep as [`guard`] allows, and frames are large in debug builds.
pub const STACK_BYTES: usize = 16 << 20;

/// Limits of one query.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Facts in memory at a time.
    pub facts_max: usize,
    /// The estimated memory of the facts, of the terms and of the result. The limit applies to each of them separately.
    pub memory_bytes_max: usize,
    /// An update that changes more facts, or clears larger graphs, returns [`Large`] changes. None if the cluster cannot write these.
    pub entry_facts_max: Option<usize>,
    /// The caller's deadline.
    pub deadline: Option<Instant>,
    /// The graphs that it may read and write.
    pub rights: Rights,
}

impl Default for Limits {
    /// Two million facts take about 300 MiB in three orders, so an api node can hold a few such queries at a time.
    fn default() -> Self {
        Self {
            facts_max: 2_000_000,
            memory_bytes_max: 512 << 20,
            entry_facts_max: None,
            deadline: None,
            rights: Rights::default(),
        }
    }
}
