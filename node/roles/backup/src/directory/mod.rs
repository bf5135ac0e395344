//! Backups in a directory, which a command extends. This format of the first release is still read
//! and written, but gets no new features.
//!
//! A backup of the log consists of committed entries in *chunks*: compressed files that are named
//! by their first and last index and never change. The [`manifest`] lists the valid chunks with
//! their hashes, cluster and epochs. It is replaced atomically after its chunks are durable, so an
//! interrupted backup continues from the last manifest.
//!
//! [`write`] extends a backup of the log, [`verify`] reads all of it, and [`restore()`] creates the
//! log directory of one node from it, in a new epoch.
//!
//! A backup of all databases ([`database`]) is a [`base`], copied from views in the same way as a
//! new replica, and a backup of the log from there on. [`fill`] creates a view's directory from the
//! base, for any partitioning; the view reads the rest from the restored log. A database that has
//! lost its quorum is backed up from what survives ([`no_quorum`]), and views that do not advance
//! at the newest version that they hold ([`stalled`]).
//!
//! A backup in a directory has one base, and its restore replays the log from there on.

pub mod base;
mod chunk;
pub mod database;
pub mod fill;
pub mod manifest;
mod no_quorum;
mod place;
mod restore;
mod restore_log;
mod segment;
mod stalled;
pub mod verify;
pub mod write;

#[cfg(test)]
mod tests;

pub use restore::DirectoryBackup;
pub use restore_log::{RestoreError, restore};
