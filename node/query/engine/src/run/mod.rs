//! The entries that compile a request and run it: a whole query, a fragment, a traversal, or a
//! check of the axioms.

pub mod axioms;
pub mod encode;
pub mod explain;
pub mod fragment;
pub mod output;
pub mod split;
pub mod traversal;
