//! Judges a whole cluster, and changes it.
//!
//! Each module collects what nodes report, decides without I/O, and only then gives orders. So the
//! command line, the gateway and api nodes all come to the same conclusion, and stories test it
//! without a cluster.
//!
//! | module | its question |
//! | --- | --- |
//! | [`health`] | What is wrong, what may fail next, and what is the remedy? |
//! | [`coverage`] | Which views serve what, and where are replicas missing? |
//! | [`truncation`] | How much of the log may go? |
//! | [`repartition`] | Which node gets which ranges? |
//! | [`partitions`] | How are ranges written as partitions? |
//! | [`verify`] | Do all replicas hold the same data? |
//! | [`erase`] | How does deleted data leave all disks now? |
//! | [`repairs`] | What has the cluster done by itself? |
//! | [`redundancy`] | Can the cluster do without this node now? |
//! | [`upgrade`] | May a new command format come into force? |
//! | [`expiry`] | Which certificates were not renewed? |
//! | [`telemetry`] | How do metrics and traces say all that? |
//!
//! It knows no role from within: it reaches them through `beam-remote`.

pub mod coverage;
pub mod erase;
pub mod expiry;
pub mod health;
pub mod partitions;
pub mod redundancy;
pub mod repairs;
pub mod repartition;
pub mod size;
pub mod telemetry;
pub mod truncation;
pub mod upgrade;
pub mod verify;
