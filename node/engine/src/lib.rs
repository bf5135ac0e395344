//! The query engine: the same operators in views and in api nodes. It does not access the network itself.
//!
//! A [`Text`] is parsed by `beam-sparql` and [rewritten](rewrite). The engine runs a query: in a view over its own data, or in an api
//! node over a [`Source`]. [`plan_update`] turns an update into the facts that it deletes and inserts, and the access paths that its
//! conditions have read.
//!
//! A query is [compiled](compile) into a [`plan`] whose joins have no order yet. [`operators`] pull [batches](batch) of numbered
//! terms ([`ids`]) through it, and a join chooses its next step for each batch by [`cost`]. [`texts`] are read late: for
//! [expressions](expression), for sorting, and for the [`output`].
//!
//! Facts come from [`Data`]. In a view these are its segments. In an api node it is [`Remote`], and patterns with the same subject are
//! sent to the views as [pieces](piece). What is near a few nodes is fetched by a [`traversal`].
//!
//!
//! A result is that of all facts of one version, or ends with an error. What a query holds, and for how long it runs, is bounded
//! by [`Limits`], from its first token on: see [`meter`] and [`Control`]. The only clock is
//! that of the `Env`. A query cannot open connections: SERVICE and LOAD are rejected.

mod batch;
mod bits;
mod compile;
mod context;
mod cost;
mod data;
mod error;
mod explain;
mod expression;
mod ids;
mod memory;
mod meter;
mod operators;
mod output;
mod parse;
mod piece;
mod plan;
mod remote;
mod rewrite;
mod rights;
mod source;
mod spill;
mod table;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod texts;
mod traversal;
mod update;

pub use beam_sparql::words;
pub use context::Options;
pub use data::{Data, Dictionary, Facts, Graphs, Indexed, Read};
pub use error::QueryError;
pub use ids::{Id, Ids};
pub use memory::Pool;
pub use memory::{Held, Memory};
pub use output::{CHUNK_BYTES, Event, Summary, execute};
pub use parse::{Query, Request, Text, Update, Written, decode};
pub use piece::{ALL_SHARES, execute_piece, share_of};
pub use remote::Remote;
pub use rights::{Rights, graph_name};
pub use source::{BATCH_MAX, FactPages, Found, Pieces, Source, Subjects};
pub use texts::Texts;
pub use traversal::{NEXT_STEP_WITHIN, TRANSITIONS_MAX, execute_traversal};
pub use update::{Changes, FactMap, Large, Reads, effect_of, plan_update};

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
    pub pool: Pool,
    /// How its caller stops it.
    pub control: Control,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            facts_max: 2_000_000,
            memory_bytes_max: MEMORY_BYTES,
            pool: Pool::default(),
            control: Control::default(),
            entry_facts_max: None,
            deadline: None,
            rights: Rights::default(),
        }
    }
}
