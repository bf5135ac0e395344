//! A view's data: immutable files, and a manifest that names them.
//!
//! A [`Store`] holds the versions of facts in each [`Order`](beam_segments::Order) of terms; the
//! terms; the number of facts per predicate; range checksums ([`checksums`]); the newest verdict
//! checkpoint; and how far the view has applied the log ([`Progress`]). All of that is one
//! immutable [`whole`], which each change replaces.
//!
//! - All writes of a [`Batch`] become readable at the same moment.
//! - [`Store::persist`] makes a state durable ([`manifest`]). After a crash the store has the last
//!   such state, and the view reads the later entries from the log again.
//! - A [`Snapshot`] reads one state, whatever is written or removed meanwhile.
//!
//! # Databases
//!
//! Each database has a [`state`] of its own, with its layers, tombstones, indexes and counters. A
//! [`Store`] and a [`Snapshot`] are handles for one database, and reach no facts or terms of
//! another: [`Store::of`] makes the handle for another one. The databases share the manifest, the
//! applied index, the verdict checkpoint and the checksums.
//!
//! # Facts
//!
//! Each version of a fact is one row of each order, in exactly one [`layer`]. So layers have no
//! order, and none hides another.
//!
//! ```text
//! inserted    a row in a live table of the batch's new layer
//! deleted     a tombstone for that row, or a clear of its graph in that layer      (deletions)
//! merged      a row in a past table, with the index of its deletion                (merge)
//! too old     dropped by a later merge, with the terms that only it had            (jobs)
//! ```
//!
//! Small layers are in memory until the state is saved. [`versions`] reads all layers at once. The
//! layers of a large transaction are written before it is committed, as a [`draft`].
//!
//! # Terms
//!
//! A batch stores the terms of its facts in its own layer, even if other layers have them. So a
//! merge can drop a term that none of its rows has, whatever is applied meanwhile. There are two
//! exceptions. A term that facts of other partitions may have is *pinned* ([`HeldRanges`]). And a
//! copy receives facts and terms apart, so one of its layers may *lend* terms to another.
//!
//! # Damage
//!
//! All files go through [`beam_disk`], which tests simulate, and each page has a checksum. No such
//! checksum shows that rows are missing or are not those that were applied. A scan of all data
//! finds these: once a day, and on `beam verify`. `docs/internals/formats.md` has the format, and
//! the order of syncs.

mod activity;
mod batch;
mod borrow;
mod checkpoint;
pub mod checksums;
mod copy;
mod cut;
mod damaged;
mod deletions;
mod discard;
mod disk_space;
mod download;
mod draft;
mod erasures;
mod error;
mod files;
mod find;
mod frequent;
mod graph_counts;
mod held;
mod identity;
mod image;
mod indexes;
mod jobs;
mod layer;
mod manifest;
mod merge;
mod merge_policy;
mod old_files;
mod open;
mod options;
mod outline;
mod pending_deletes;
mod place;
mod progress;
mod snapshot;
mod sorted;
mod state;
mod store;
mod tombstones;
mod versions;
mod whole;

pub use activity::Activity;
pub use batch::Batch;
pub use beam_segments::keys::orders;
pub use borrow::BorrowedStore;
pub use checkpoint::{CheckpointPieces, SLOTS, slots_key};
pub use cut::{CutOrder, DatabaseCut};
pub use deletions::Deletions;
pub use disk_space::{Reserve, room_for_inserts};
pub use download::Download;
pub use draft::Draft;
pub use error::{OpenError, StorageError};
pub use files::StoredFile;
pub use files::is_block;
pub use frequent::Frequent;
pub use graph_counts::GraphCounts;
pub use held::HeldRanges;
pub use identity::Identity;
pub use image::Image;
pub use indexes::{BoxPart, BoxParts, Group, Readable, Summary, TextPart};
pub use jobs::{FinishedJob, Job, PruneStep, Pruning};
pub use layer::Layer;
pub use open::{IMAGE_LAYOUTS, LAYOUT, SEGMENTS, UNCONVERTED};
pub use options::{Disks, StoreOptions};
pub use pending_deletes::{DeleteOutcome, LiveFact, PendingDeletes, WrittenTombstones};
pub use progress::{Clear, ClearedGraphs, Progress, Rules, Unsettled};
pub use snapshot::{Snapshot, TermScan};
pub use sorted::Sorted;
pub use store::Store;
pub use versions::{Cursor, FactVersion, ScanStep, Selection, Versions, facts_at};

type Result<T> = std::result::Result<T, StorageError>;
