//! The query engine: the same operators in views and in api nodes.
//!
//! A query is [compiled](compile) into a [`plan`] whose joins have no order yet. [`operators`] pull [batches](batch) of numbered
//! terms ([`ids`]) through it, and a join chooses its next step for each batch by [`cost`]. [`texts`] are read late: for
//! [expressions](expression), for sorting, and for the [`output`].
//!
//! Facts come from [`Data`]. In a view these are its segments. In an api node it is [`Remote`], and patterns with the same subject are
//! sent to the views as [pieces](piece). What is near a few nodes is fetched by a [`traversal`].
//!
//! All of it is one stream, which works only while it is polled, and pauses after a bounded amount of work. Dropping it ends the query.

mod batch;
mod bits;
mod compile;
mod context;
mod cost;
mod data;
mod explain;
mod expression;
mod hash;
mod ids;
mod memory;
mod operators;
mod output;
mod piece;
mod plan;
mod remote;
mod spill;
mod table;
mod texts;
mod traversal;

pub use context::Options;
pub use data::{Data, Dictionary, Facts, Graphs, Indexed, Read};
pub(crate) use hash::Numbering;
pub use ids::{Id, Ids};
pub use memory::Pool;
pub(crate) use memory::{Held, Memory};
pub use output::{CHUNK_BYTES, Event, Summary, execute};
pub use piece::{ALL_SHARES, execute_piece, share_of};
pub use remote::Remote;
pub use texts::Texts;
pub use traversal::{NEXT_STEP_WITHIN, TRANSITIONS_MAX, execute_traversal};

type Result<T> = std::result::Result<T, super::QueryError>;
