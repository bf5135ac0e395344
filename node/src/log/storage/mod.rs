//! The log on disk: segments of entries and one metadata file, in one flat directory.
//!
//! Guarantees:
//! - an entry or a vote that is reported as durable survives a crash at any moment, and so does everything requested
//!   before it;
//! - after a crash the log has no gap, and nothing of a later change without the earlier ones;
//! - a full disk loses nothing: pending writes continue in order once there is space, and votes and truncations
//!   take it from a reserve;
//! - damaged data is never returned: reading it ends the log, with an error that names the file.
//!
//! It never decodes bodies, does not decide what is committed, and does not know other nodes.
//!
//! [`store`] is the log as openraft and readers use it; its writer task makes all changes. [`files`] holds the
//! synchronous code below it, [`mod@format`] the encoding, [`crate::disk`] the directory, which tests replace by a [simulated
//! one](crate::disk::sim). `docs/disk-log.md` specifies the files.

pub mod error;
pub(in crate::log) mod files;
pub(in crate::log) mod format;
pub(in crate::log) mod free_space;
pub(in crate::log) mod lineage_file;
pub(in crate::log) mod machine_state;
pub(in crate::log) mod marker_file;
pub mod options;
pub(in crate::log) mod promise_file;
pub(in crate::log) mod read_budget;
pub mod rejoin_marker;
pub(in crate::log) mod reserve_file;
pub mod store;
pub mod verify;
pub(in crate::log) mod witness_file;
