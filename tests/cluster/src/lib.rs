//! Whole clusters for tests: every node real, the world around them simulated.
//!
//! A test starts with [`simulate`], and runs a [`SimCluster`] in one thread on virtual time. The
//! network is in memory, with latency and packet loss. The logs, and the tiny segments of the
//! views, lose unsynced writes when they crash.
//!
//! ```ignore
//! simulate(1, async |world| {
//!     let mut cluster = SimCluster::start_with(world, layouts::one_replica).await?;
//!     let client = cluster.writer().await?;
//!     client.update("INSERT DATA { <urn:a> <urn:is> 1 }").await?;
//!
//!     cluster.kill_node("view-va-1a", Loss::Unsynced).await;
//!     assert_eq!(client.count("?s <urn:is> ?n").await?, 1);
//!     Ok(())
//! });
//! ```
//!
//! | to | see |
//! | --- | --- |
//! | choose the nodes | [`layouts`] |
//! | start and kill nodes, cut links, fill disks, get clients and the status | [`SimCluster`] |
//! | write, count and ask | [`ClientExt`] |
//! | verify, erase, repartition, change the members, call one node | [`Operator`] |
//! | back up, restore and recover | [`backups`], [`recover`] |
//! | check every answer under load | [`checked`] |
//!
//! A test costs about as much as its nodes times its virtual seconds, plus its views times its
//! writes. So take the smallest layout that shows the behaviour, and give a call that must fail a
//! short limit.

pub mod backups;
pub mod checked;
mod clients;
mod cluster;
mod disks;
mod facts;
pub mod layouts;
mod network;
mod nodes;
mod operator;
pub mod recover;
mod requests;
mod simulate;
mod status;
mod topology;
pub mod view_disks;

pub use beam_testbed::{eventually, name, partition};
pub use beam_wire::env::sim::{amount, seeds};
pub use cluster::SimCluster;
pub use facts::{inserting, integer, iri, noise, numbered_update, urn};
pub use operator::Operator;
pub use requests::{ClientExt, assert_refused, before, fails_with, next_changes, refused_with};
pub use simulate::{
    PATIENCE, all_finished, ms, seconds, simulate, simulate_with_clock, try_simulate,
};
pub use status::findings;
