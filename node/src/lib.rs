//! Beam's node: the roles log, view and api, and the command line that runs them.
//!
//! [`node`] starts one node; [`local`] runs a whole cluster in this process; [`cli`] is what the
//! binary `beam` does. `docs/ARCHITECTURE.md` is the map.

pub mod api;
pub mod backup;
pub mod cli;
pub mod coverage;
pub mod demo;
pub mod discovery;
pub mod disk;
pub mod expiry;
pub mod export;
pub mod health;
pub mod http;
pub mod load;
pub mod local;
pub mod log;
pub mod node;
pub mod partitions;
mod private;
pub mod quarantine;
pub mod query;
pub mod rdf;
pub mod recovery;
pub mod remote;
pub mod repartition;
pub mod telemetry;
pub mod truncation;
mod trust;
pub mod upgrade;
pub mod verify;
pub mod view;

#[cfg(test)]
mod stories;
