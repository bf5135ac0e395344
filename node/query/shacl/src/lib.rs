//! SHACL Core and SHACL-SPARQL.
//!
//! A shapes [`graph`] is [parsed](parse) into the [`model`]. Its [`structure`] says which shapes
//! use which, and its [`scopes`] to which graphs they apply. Tests of values and queries become
//! patterns, which the engine compiles when they are first needed. So validation has the access
//! paths, the limits and the read set of any query.
//!
//! A [`validator`] works on thousands of nodes at a time. It follows [`paths`] through the stated
//! [`facts`] and the [`vocabulary`](beam_engine::parts::Vocabulary) of the shapes graph, finds
//! [`classes`] and [`targets`], [checks](check) constraints and [`literals`], and decides the
//! [`conformance`] of nested shapes. It does so for all targets of a [`request`], or for what a
//! [write](mod@write) has [`affected`]. [`report`] turns what it finds into RDF, and a [`summary`]
//! tells the author of shapes what has no effect.
//!
//! [`Task`] is the door for all requests that read one version, since this is the lowest crate that
//! knows each kind.

mod affected;
mod check;
mod classes;
mod conformance;
mod facts;
mod graph;
mod literals;
mod model;
mod parse;
mod paths;
mod refusal;
mod report;
mod request;
mod scopes;
mod sets;
mod structure;
mod summary;
mod targets;
mod task;
#[cfg(test)]
mod tests;
mod validator;
mod write;

pub use parse::Usage;
pub use scopes::ScopedShapes;
pub use summary::ShapesSummary;
pub use task::Task;
pub use write::{Affected, Write};

use request::{Validation, validate};
