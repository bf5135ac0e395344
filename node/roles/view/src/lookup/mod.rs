//! Looking up facts and terms at one exact version.
//!
//! A [`Lookup`] finds facts by batches of patterns, a [`TermLookup`] finds terms by their ids. Both
//! read one [`Snapshot`] of the disk in bounded slices, so everything that they find is of one
//! version, whatever is applied meanwhile. Between slices, a call can be cancelled or time out.
//!
//! A fact was live at version T if one of its versions was inserted at or before T, and not deleted
//! until then. Results in the [`row_cache`] are used without reading the disk if the write history
//! shows no write since.
//!
//! [`Snapshot`]: beam_store::Snapshot

mod changes;
mod facts;
mod plan;
mod row_cache;
mod shared;
mod terms;
mod version;

pub use changes::{DifferenceLookup, EffectLookup};
pub use facts::{Lookup, Request, Slice};
pub use shared::{SharedState, UncommittedParts};
pub use terms::{TermLookup, read_term};
pub use version::{At, LookupError, check_version};
