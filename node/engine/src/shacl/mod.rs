//! SHACL Core and SHACL-SPARQL.
//!
//! A shapes [`graph`] is [parsed](parse) into the [`model`]. Each step of a path, each test of a value and each [query](sparql) becomes a
//! pattern, which the engine compiles. The [`validator`] runs these for thousands of nodes at a time, to [`check`] either all targets or
//! those that a [write](mod@write) has [`affected`]. So validation has the access paths, the limits and the read set of any query. It sees
//! only stated facts. [`report`] turns what it finds into RDF.

mod affected;
mod check;
mod graph;
mod matches;
mod model;
mod parse;
mod report;
mod request;
mod sparql;
mod validator;
mod write;

pub use model::Shapes;
pub use request::{Validation, validate};
pub use write::{Affected, Write};
