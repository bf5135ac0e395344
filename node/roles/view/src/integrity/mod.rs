//! Whether the data on a view's disk is the data that was applied.
//!
//! Checksums are updated with each entry ([`beam_store::checksums`]), so they cannot show
//! a bit that flips on the disk later. A [`Scan`] reads everything and compares it with them.

mod load;
mod scan;

pub use load::{has_checksums, load_checksums};
pub use scan::Scan;
#[cfg(test)]
pub(crate) use scan::compute_checksums;
