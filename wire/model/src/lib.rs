//! Beam's data model: terms, facts, versions, and the commands that change them.
//!
//! Start at [`term`] and [`fact`]. [`space`] divides facts among partitions, and [`command`] has
//! the entries of the log. Nothing here reads a clock, opens a socket or needs a runtime.

#![deny(missing_docs)]

pub mod codec;
pub mod command;
pub mod database;
pub mod error;
pub mod fact;
pub mod failure;
pub mod graphs;
pub mod identity;
pub mod ids;
pub mod own;
pub mod partitioning;
pub mod previous_release;
pub mod problem;
pub mod set_hash;
pub mod settings;
pub mod shacl;
pub mod space;
pub mod term;
pub mod time;

pub use database::{DatabaseId, DatabaseName};
pub use error::{CallError, Code, Retry};
pub use fact::Fact;
pub use identity::{ClientRole, Identity, Role};
pub use ids::{Epoch, LogIndex, Name, Origin, Position, TransactionId, Version};
pub use partitioning::{InvalidPartitioning, Partitioning};
pub use problem::{Complaint, Problem};
pub use set_hash::SetHash;
pub use space::{Point, Range, Space};
pub use term::{Term, TermId};
pub use time::Timestamp;

/// The maximum size of an entry's body, in bytes and without its stamp and its envelope. With its
/// framing it stays below the frame limit of 1 MiB.
pub const BODY_BYTES_MAX: usize = 900 * 1024;

/// The maximum number of keys in one look-up. It bounds the memory that a view needs for one call.
pub const KEYS_MAX: usize = 4096;
