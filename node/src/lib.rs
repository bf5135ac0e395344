//! The program `beam`: it starts the roles of a node, and has the command line.
//!
//! [`node`] starts one node, and is the only place that runs more than one role. [`local`] runs a whole cluster in this process, and
//! [`cli`] is what the binary does. The roles themselves are crates below this one: `docs/internals/ARCHITECTURE.md` is the map.

pub mod caller;
pub mod cli;
pub mod demo;
pub mod discovery;
pub mod load;
pub mod local;
pub mod node;
mod trust;
