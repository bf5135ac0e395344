//! Which cluster may extend a backup. A bucket has one current history, and one cluster that owns
//! it.
//!
//! Stores offer no lock that can be trusted, so writers follow Paxos, with the bucket as its only
//! acceptor:
//!
//! 1. A writer puts a *claim* with a number above all others, and then lists the backup.
//! 2. It checks its cluster's [`continuity`] to what it has found, and puts a *heartbeat* that
//!    names the entry which it continues.
//! 3. After that heartbeat, and after each chunk, it looks for a higher claim. Only if there is
//!    none, it confirms what it has put.
//!
//! A later claimant therefore finds all that was confirmed, and readers follow the highest claim
//! that has a heartbeat or a chunk. No clock takes part. Writers of one cluster outbid each other
//! in the same way, and lose nothing by it.
//!
//! A claim is also a question. An owner whose log has a quorum answers it with a heartbeat, and a
//! claimant of another cluster then gives up. So a test copy cannot take the backup of a live
//! cluster, and a successor needs no flag after a disaster.

mod claim;
mod cluster;
mod continuity;

pub(super) use claim::{Claim, Claimant};
pub(super) use cluster::Cluster;
pub(super) use continuity::{Continuation, check_history};
