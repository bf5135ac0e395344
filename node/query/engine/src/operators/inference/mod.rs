//! Inference at query time: RDFS and a part of OWL 2 RL. Nothing is stored.
//!
//! The [`axioms`] of a version are [read] into a [`schema`], which a node keeps in its [`cache`]
//! until the [`ontology`] changes.
//! A triple pattern is then answered in one of two ways, with the same result:
//!
//! - If a few joins of stated facts give all its matches, the compiler [unfolds](unfold) it into
//!   these. They get the statistics and the access paths of any join, and [`any_of`] returns each
//!   match once.
//! - Any other pattern is [`derived`]. The [`reasoner`] starts at the facts of the nodes in
//!   question, and applies the schema's [`rules`] up to a fixed point. Its work follows the facts
//!   that it reaches.
//!
//! [`same_as`] makes classes and properties equivalent, and [`mod@check`] lists the axioms that
//! have no effect.

mod any_of;
pub mod axioms;
mod cache;
mod derived;
mod graphs;
mod read;
mod reasoner;
mod restrictions;
mod same_as;

pub use any_of::AnyOf;
pub use cache::schema_of;
pub use derived::Derived;
