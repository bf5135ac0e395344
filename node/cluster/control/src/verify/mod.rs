//! Whether all views of a running cluster hold the same data.
//!
//! Each view is asked for checksums as of one index; [`compare`] decides which differ, also between
//! views with different partitions. With a scan, each view also reads its whole disk first, which
//! finds bits that have flipped.
//!
//! The index is the newest that any view has applied. Views that lag wait until they have applied
//! it, and views that are ahead still know their checksums at that index. A view that has copied
//! terms whose entries its source did not know may hold some of later entries, until it has applied
//! those itself. So differences are checked again a second later, and count only if they remain.

pub(crate) mod ask;
pub mod compare;
mod text;

pub use ask::{Report, newer_half, verify};
