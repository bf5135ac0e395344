//! A view's data on disk.
//!
//! A [`Store`] holds, for each order of terms ([`Order`](beam_segments::Order)), the live facts and their past versions; the
//! term dictionary; the number of facts per predicate; range checksums ([`checksums`]); the newest verdict checkpoint;
//! and how far the view has applied the log ([`Progress`]). It is the only part of the program that knows the storage
//! engine.
//!
//! - All writes of a [`Batch`] become readable at the same moment, and survive a kill of the process together.
//! - [`Store::persist`] syncs them to the disk. After a power loss the store may be back at an older batch, never
//!   between two: the engine syncs its journal before it writes a table.
//! - A [`Snapshot`] reads one version of all data, whatever is written meanwhile.
//!
//! # Layers
//!
//! Live facts and terms lie in a stack of [`layers`], in which the newest [`row`] of a fact counts:
//!
//! ```text
//! small batches ──► active generation   in fjall, a log-structured merge tree: good at writing little
//!                   frozen generation   being folded ─┐
//! large batches ──► newest segment    ◄───────────────┘
//!                   …                   immutable columns: small, good at reading; neighbours are merged
//!                   oldest segment
//! ```
//!
//! [`fold`] moves rows down, in the background. Everything else stays in fjall. `docs/disk-view.md` has the format, the order of
//! syncs, and why it is fjall. Three of its weaknesses are worked around:
//!
//! - It keeps each version of a row in memory until it writes a table, and a scan walks all of them. A fact that
//!   changes again and again is therefore *hot*: it is stored apart, where it is only ever read by its whole key
//!   ([`hot`]).
//! - It searches each table and memtable for a key. Recent results are therefore cached
//!   (`lookup/row_cache.rs`). An entry is valid for as long as the write history shows no
//!   write to what it covers, so nothing has to be invalidated when facts change.
//! - Compaction drops past versions that are too old to be read, but only where something is written. A background pass
//!   removes the rest ([`maintenance::prune`](crate::maintenance::prune)), in slices, at a limited rate, and only
//!   after the new oldest index is durable.
//!
//! # Damage
//!
//! Segments go through [`beam_disk`], which tests simulate. fjall's file system cannot be replaced, so tests truncate its
//! journal and flip bits in its real files instead (`src/tests`). The view is then either complete at an earlier index and
//! continues from there, or reports damage and is rebuilt. No checksum of a block shows that rows are missing or are
//! not those that were applied. A scan of all data finds these: once a day, and on `beam verify`
//! ([`integrity::Scan`](crate::integrity::Scan)). A verdict checkpoint contains its own hash, which scans and
//! restarts verify. Data copied from other views is compared with all replicas by checksums as soon as the view serves.

mod aside;
mod batch;
mod borrow;
pub(crate) mod checksums;
mod copy;
mod download;
mod engine;
mod error;
mod files;
mod fold;
mod generation;
mod held;
mod history_file;
mod hot;
mod image;
mod layers;
mod merge_policy;
mod open;
mod options;
mod place;
mod progress;
mod prune;
mod reclaim;
mod row;
mod scan;
mod snapshot;
mod store;
mod term;
#[cfg(test)]
mod testing;
mod writer;

pub use batch::Batch;
pub use beam_segments::keys::orders;
pub use borrow::BorrowedStore;
pub use download::Download;
pub use error::{OpenError, StorageError};
pub use files::StoredFile;
pub use fold::Job;
pub use held::HeldRanges;
pub use history_file::{SLOTS, slots_key};
pub use hot::{DeletionCounter, Found, Heat};
pub use open::LAYOUT;
pub(crate) use open::write_durably;
pub use options::{Disks, StoreOptions};
pub use progress::{Clear, Progress, Rules, Unsettled, read_counter};
pub use prune::Pruned;
pub use row::Row;
pub use scan::{LiveScan, TermScan};
pub use snapshot::{Scan, Snapshot, StoredBytes};
pub use store::Store;
pub use term::StoredTerm;
