//! Receives all rows of some ranges from views, as of one version.
//!
//! The copy ([`receive`]) picks replicas ([`replicas`]), takes a verdict checkpoint ([`begin`]),
//! the catalog, and then all ranges of each database. It checks what arrives ([`received`]), and
//! saves its progress ([`progress`]), so that it can resume. It writes to a
//! [`target`]: a view's store, a backup or an export.

pub mod begin;
pub mod error;
pub mod intervals;
pub mod progress;
pub mod receive;
pub mod received;
pub mod replicas;
pub mod target;
