//! The log on disk: segments of entries and one metadata file, in one flat directory.
//!
//! Guarantees:
//! - an entry or a vote that is reported as durable survives a crash at any moment, and so does
//!   everything requested before it;
//! - after a crash the log has no gap, and nothing of a later change without the earlier ones;
//! - a full disk loses nothing: pending writes continue in order once there is space, and votes and
//!   truncations take it from a reserve;
//! - damaged data is never returned: reading it ends the log, with an error that names the file.
//!
//! It never decodes bodies, does not decide what is committed, and does not know other nodes.
//!
//! [`store`] is the log as openraft and readers use it; its writer task makes all changes.
//! [`files`] holds the synchronous code below it, [`mod@format`] the encoding, [`beam_disk`] the
//! directory, which tests replace by a [simulated one](beam_disk::sim). `docs/internals/formats.md`
//! lists the files.

pub mod error;
pub(crate) mod files;
pub(crate) mod format;
pub(crate) mod free_space;
pub(crate) mod lineage_file;
pub(crate) mod machine_state;
pub(crate) mod marker_file;
pub mod options;
pub(crate) mod promise_file;
pub(crate) mod read_budget;
pub mod rejoin_marker;
pub(crate) mod reserve_file;
pub mod standby_file;
pub mod store;
pub mod verify;
pub(crate) mod witness_file;
