//! Bootstrapping a view from its replicas: it copies their data as of one version, and follows the log from there.
//!
//! A replica with the same ranges sends its files ([`image`]). All others, and those of older releases, send rows, which
//! become segments as they arrive.
//!
//! For rows, the copying side ([`copy`]) picks replicas ([`replicas`]), copies a verdict checkpoint ([`begin`]), and then all
//! ranges of the view. It checks the received data ([`received`]), and saves its progress ([`progress`]), so that it
//! can resume. It writes to a [`target`]: a view's store, or a backup. Once the view serves, the copied data is
//! compared with the replicas ([`compare`]).
//!
//! After a recovery, a view may also copy an earlier version from its own old files ([`rollback`]).
//!
//! The sending side reads its data in slices ([`slice`]), in one scan for all views that copy from it
//! ([`shared_scan`]).

pub mod begin;
pub mod compare;
pub mod copy;
pub mod error;
pub mod image;
pub mod intervals;
pub mod progress;
mod received;
pub mod replicas;
pub mod rollback;
pub mod shared_scan;
pub mod slice;
pub mod target;

#[cfg(test)]
mod tests;
