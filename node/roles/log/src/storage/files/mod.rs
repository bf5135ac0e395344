//! The files of a log, synchronously: segments of entries, and one metadata file that lists them.
//!
//! [`open`] checks and opens them, and [`write_queue`] makes changes in the requested order, also
//! when the disk is full for a while. Everything here may block.

pub mod change;
pub mod journal;
pub mod leaders;
pub mod log_files;
pub mod metadata;
pub mod open;
pub mod redb_guard;
pub mod segment;
pub mod segment_rows;
pub mod write_queue;
