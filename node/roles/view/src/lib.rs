//! Views: indexes of the log's content, for some ranges of one or more spaces.
//!
//! A view reads the log in order and applies it to the index on its disk. Whether a transaction is
//! committed follows from the log alone ([`verdicts`]), so all views reach the same verdict without
//! asking each other.
//!
//! The way in is [`ViewRole::start`]. Backups and tools read the directory of a view through
//! [`stopped`]. The data on disk is the job of [`beam_store`].
//!
//! | module | its job |
//! | --- | --- |
//! | [`lifecycle`] | which views a node holds; how each starts, follows the log, is rebuilt and stops |
//! | [`bootstrap`] | copying data from replicas, and letting them copy |
//! | [`apply`] | applies entries: the only place that changes facts |
//! | [`verdicts`] | which transactions are committed, and checkpoints of what that depends on |
//! | [`lookup`] | finds facts and terms as they were at one exact version |
//! | [`query`] | gives columns and statistics to the engine, for the queries that run in this view |
//! | [`serve`] | answers calls of other nodes; [`refusal`] lists why one is refused |
//! | [`integrity`] | whether the data on disk is what was applied |
//! | [`maintenance`] | merging, regular scans, and removal of old versions |
//! | [`restore`] | what continuous backups need of views |
//! | [`stopped`] | reads the directory of a view that does not run |
//! | [`status`] | the state of a view, shared by its tasks |
//!
//! Guarantees:
//! - a view that is killed resumes from the last state that it has saved, never from between two
//!   batches;
//! - a look-up sees one version, completely, or fails;
//! - an invalid entry gets a verdict, a failing disk stops the view from applying, and the two are
//!   never confused;
//! - no error or panic, by an entry or a disk, ends the process: the view serves the last version
//!   that it could apply;
//! - a view that was copied from replicas equals one that read the whole log;
//! - views that hold the same data report the same checksums at every index, whatever their
//!   partitioning;
//! - a view applies no entry on top of one that the log does not have;
//! - a view discards its data only when it can be rebuilt from the log, or from replicas that the
//!   log continues from.
//!
//! A view never reads a clock while it applies entries, calls another view except to copy and
//! compare data, writes to the log, or answers for points that it does not hold.

mod apply;
mod bootstrap;
mod error;
mod integrity;
mod lifecycle;
mod lookup;
mod maintenance;
mod query;
mod refusal;
pub mod restore;
mod serve;
mod status;
pub mod stopped;
pub mod verdicts;
pub mod vitals;

pub use apply::History;
pub use bootstrap::target::StoreTarget;
pub use error::ViewError;
pub use lifecycle::options::{ClusterContext, ViewOptions};
pub use lifecycle::role::ViewRole;

#[cfg(test)]
mod tests;
