//! Starts the roles of a node.
//!
//! [`node`] starts one node, and is the only place that runs more than one role. [`local`] runs a
//! whole cluster in this process. The roles themselves are crates below this one:
//! `docs/internals/ARCHITECTURE.md` is the map.

pub mod caller;
pub mod discovery;
pub mod local;
pub mod node;
mod trust;

pub use trust::deliver_renewals;
