//! Inference by rewriting: RDFS and a part of OWL 2 RL. Nothing is stored.
//!
//! A query [reads](read) the axioms in all graphs that its caller may read, at its own version. They form a [`schema`]. The compiler has
//! each triple pattern [expanded](expand) into the ways in which it can follow from stated facts, and one of the [`operators`] returns
//! each of its matches once. [`mod@check`] lists what all this leaves out.

mod cache;
mod check;
mod expand;
mod intersections;
mod operators;
mod read;
mod restrictions;
mod schema;
mod vocabulary;

pub use cache::{Schemas, schema_of};
pub use check::check;
pub use expand::{End, Expander, Goal};
pub use intersections::Classify;
pub use operators::{AnyOf, Implies};
pub use schema::Schema;
