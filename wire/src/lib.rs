//! Beam's network protocol: its messages and its transport.
//!
//! Start at [`message`], which has every call with its request and replies. [`quic`] is the
//! transport, and [`topology`] reads `topology.toml`. `docs/internals/wire.md` specifies the bytes,
//! and `wire/golden/` has examples of each type.
//!
//! The protocol rests on two crates, and exports their items: `beam-model` has the data model, and
//! `beam-env` has the clock, random numbers, sockets and tasks.
//!
//! The message modules do not depend on tokio or sockets; `tests/tidy/` checks that.

#![deny(missing_docs)]

pub mod env;
pub mod load;
pub mod message;
pub mod probe;
pub mod quic;
pub mod resilience;
pub mod text;
pub mod topology;

pub use beam_model::{
    CallError, ClientRole, Code, Epoch, Fact, Identity, LogIndex, Name, Origin, Point, Position,
    Range, Retry, Role, SetHash, Space, Term, TermId, Timestamp, TransactionId, Version,
};
pub use beam_model::{Complaint, Problem, previous_release, problem};
pub use beam_model::{DatabaseId, DatabaseName, InvalidPartitioning, Partitioning};
pub use beam_model::{
    codec, command, database, error, fact, failure, graphs, identity, ids, own, set_hash, settings,
    shacl, space, term, time,
};
