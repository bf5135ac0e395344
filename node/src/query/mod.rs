//! SPARQL. This module does not access the network itself.
//!
//! [`parse_query`] parses a query, and the [`engine`] runs it: in a view over its own data, or in an api node over a [`Source`].
//! [`plan_update`] turns an update into the facts that it deletes and inserts, and the access paths that its conditions have read.
//! [`diagnosis`] explains what is wrong with a text that isn't SPARQL.
//!
//! A result is that of all facts of one version, or ends with an error. What a query holds is bounded by [`Limits`]. The only clock is
//! that of the `Env`. A query cannot open connections: SERVICE and LOAD are rejected.

mod algebra;
mod aliases;
mod answer;
#[cfg(test)]
mod cluster;
mod columns;
mod dataset;
mod diagnosis;
#[cfg(test)]
mod differential;
mod effect;
pub mod engine;
mod error;
mod expressions;
#[cfg(test)]
mod generate;
mod graph;
mod guard;
#[cfg(test)]
mod oracle;
mod overlay;
mod parse;
mod parsed;
#[cfg(test)]
mod paths;
mod prologue;
mod reads;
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
mod written;

pub use diagnosis::{Request, words};
pub use effect::effect_of;
pub use engine::CHUNK_BYTES;
pub use error::QueryError;
pub use parse::{Query, Update};
pub use parsed::parse_cached;
pub use reads::Reads;
pub use rights::{Rights, graph_name};
pub use source::{BATCH_MAX, FactPages, Found, Pieces, Source, Subjects, add_traffic};
pub use update::{Changes, FactMap, Large, plan_update};
pub use written::{Written, decode, parse_query, parse_update};

use tokio::time::Instant;

/// Stack size of evaluating threads: parser and evaluator recurse as deep as [`guard`] allows, and frames are large in debug builds.
pub const STACK_BYTES: usize = 16 << 20;

/// The memory of one query, unless it is configured.
pub const MEMORY_BYTES: usize = 512 << 20;

/// Limits of one query.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The facts of one look-up, and those that an update changes one by one.
    pub facts_max: usize,
    /// What its operators hold together.
    pub memory_bytes_max: usize,
    /// An update that changes more facts, or clears larger graphs, returns [`Large`] changes. None if the cluster cannot write these.
    pub entry_facts_max: Option<usize>,
    /// The caller's deadline.
    pub deadline: Option<Instant>,
    /// The graphs that it may read and write.
    pub rights: Rights,
    /// The memory that it shares with other queries.
    pub pool: engine::Pool,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            facts_max: 2_000_000,
            memory_bytes_max: MEMORY_BYTES,
            pool: engine::Pool::default(),
            entry_facts_max: None,
            deadline: None,
            rights: Rights::default(),
        }
    }
}
