//! A result does not depend on sizes, memory, segments or partitions.
//!
//! [`seeds`] sends generated requests to clusters that differ in all of these, and compares each
//! answer with a [direct evaluation of the algebra](beam_engine::testing::model). The other tests
//! are written cases.

mod conflicts;
mod queries;
mod requests;
mod seeds;
mod updates;
