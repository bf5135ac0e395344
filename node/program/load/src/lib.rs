//! Loads RDF files into a database, and follows sources of RDF Patch.
//!
//! This crate knows no command line and no terminal: it tells an [`Observer`] what happens. A
//! [`Load`] takes a [`Job`] to the api nodes, in many transactions or in one, and resumes after an
//! interruption. [`whole::send`] gives a job to any other [`Bulk`] transaction. [`patch`] applies
//! each patch of a source exactly once.

mod batched;
pub mod begun;
pub mod files;
mod findings;
mod job;
mod journal;
pub mod list;
mod numbers;
pub mod patch;
mod pipeline;
pub mod plural;
mod record;
mod transaction;
mod undo;
pub mod whole;

pub use batched::Load;
pub use job::{
    HOW_TO_SKIP, IfEmpty, Job, Mode, Observer, Reading, Settings, Start, Summary, name_in_history,
};
pub use numbers::Numbers;
pub use pipeline::load;
pub use record::RecordFile;
pub use transaction::{Bulk, ReadFile};

/// An error after which the same work may succeed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Temporary(pub String);

/// The caller has interrupted the work. The message says how far it is.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Interrupted(pub String);
