//! SPARQL. This module does not access the network itself.
//!
//! A [`Text`] is parsed by `beam-sparql` and [rewritten](rewrite). The [`engine`] runs a query: in a view over its own data, or in an api
//! node over a [`Source`]. [`plan_update`] turns an update into the facts that it deletes and inserts, and the access paths that its
//! conditions have read.
//!
//! A result is that of all facts of one version, or ends with an error. What a query holds, and for how long it runs, is bounded
//! by [`Limits`], from its first token on: see [`meter`] and [`control`]. The only clock is
//! that of the `Env`. A query cannot open connections: SERVICE and LOAD are rejected.

mod answer;
#[cfg(test)]
mod cluster;
mod control;
#[cfg(test)]
mod differential;
mod effect;
pub mod engine;
mod error;
#[cfg(test)]
mod expressions;
#[cfg(test)]
mod extremes;
#[cfg(test)]
mod generate;
mod graph;
mod meter;
#[cfg(test)]
mod oracle;
mod overlay;
mod parse;
mod parsed;
#[cfg(test)]
mod paths;
mod reads;
mod rewrite;
mod rights;
mod source;
#[cfg(test)]
mod stories;
#[cfg(test)]
mod testing;
mod update;
mod variables;
#[cfg(test)]
mod w3c;
mod written;

pub use beam_sparql::words;
pub use control::Control;
pub use effect::effect_of;
pub use engine::CHUNK_BYTES;
pub use error::QueryError;
pub use parse::{Query, Text, Update};
pub use reads::Reads;
pub use rights::{Rights, graph_name};
pub use source::{BATCH_MAX, FactPages, Found, Pieces, Source, Subjects, add_traffic};
pub use update::{Changes, FactMap, Large, plan_update};
pub use written::{Request, Written, decode};

use tokio::time::Instant;

/// The stack of threads that run queries. The engine recurses as deep as the parser lets brackets nest, and without optimisation its
/// frames are several times larger.
pub const STACK_BYTES: usize = if cfg!(debug_assertions) { 64 << 20 } else { 16 << 20 };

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
    /// How its caller stops it.
    pub control: Control,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            facts_max: 2_000_000,
            memory_bytes_max: MEMORY_BYTES,
            pool: engine::Pool::default(),
            control: Control::default(),
            entry_facts_max: None,
            deadline: None,
            rights: Rights::default(),
        }
    }
}
