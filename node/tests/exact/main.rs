//! A result does not depend on sizes, memory, segments or partitions.
//!
//! [`seeds`] sends generated requests to clusters that differ in all of these, and compares each answer with a
//! [direct evaluation of the algebra](model). The other tests are written cases.

mod canonical;
mod cluster;
mod generate;
mod model;
mod queries;
mod seeds;
mod updates;

/// The prologue of all requests.
const PREFIX: &str = "PREFIX : <x:>";
