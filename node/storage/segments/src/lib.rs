//! Column segments: immutable files of facts and terms, in which views keep their data.
//!
//! A segment has a sorted *dictionary* of term ids. The position of an id in it is its *local id*,
//! so local ids compare as term ids do. Versions of facts are rows of local ids, in up to four
//! [`Order`]s, stored as bit-packed columns. Each order has a [`Table`] of live facts and one of
//! past versions. `docs/internals/formats.md` describes the file.
//!
//! ```
//! use beam_model::{Fact, Term, TermId};
//! use beam_segments::{Builder, Memory, NEVER, Order, Segment, Table, Threads};
//!
//! let [subject, predicate, object] =
//!     ["urn:s", "urn:p", "urn:o"].map(|iri| TermId::of(&Term::Iri(iri.into())));
//! let fact = Fact { subject, predicate, object, graph: TermId::DEFAULT_GRAPH };
//! let (mut builder, mut file) = (Builder::default(), Vec::new());
//! builder.add_fact(&fact, &Order::ALL, 7, NEVER);
//! builder.write(&Threads::default(), &mut file)?;
//!
//! let segment = Segment::open(file, &Memory::new(1 << 20))?;
//! let local = segment.local_id(&predicate)?.expect("a fact has it");
//! let mut blocks = segment.blocks(Table::Live(Order::Posg), &[local]);
//! let block = blocks.read()?.expect("there is a row");
//! assert_eq!(
//!     (segment.terms_of_row(block.row(0))?, block.inserted[0]),
//!     (Order::Posg.arrange(&fact), 7)
//! );
//! # Ok::<(), beam_segments::SegmentError>(())
//! ```
//!
//! A live row that is deleted later gets a [`Tombstone`] in another file. [`merge`] replaces any
//! segments by one. The same content always gives the same bytes, whether it was built at once or
//! merged, and on any number of [`Threads`]. [`cut`] writes a part of some segments.
//!
//! Every page is checked whenever it is read from its file. This crate opens no files.

#![deny(missing_docs)]

mod adjacency;
mod blocks;
mod build;
mod column;
mod dictionary;
mod digests;
mod error;
mod excerpt;
mod filter;
pub mod first_format;
mod id_map;
pub mod keys;
mod lifetimes;
mod lists;
mod memory;
mod merge;
pub mod numbering;
mod order;
mod page;
mod pieces;
mod segment;
mod symbols;
mod table;
mod table_writer;
mod texts;
mod threads;
mod tombstones;
mod tournament;

pub use adjacency::Adjacency;
pub use blocks::Blocks;
pub use build::{Builder, Gap};
pub use error::SegmentError;
pub use filter::Holders;
pub use lifetimes::{Lifetimes, NEVER};
pub use lists::{Lists, Ranks};
pub use memory::Memory;
pub use merge::{Cut, MERGE_BYTES_PER_ID, Pinning, Placement, Surroundings, cut, merge};
pub use order::Order;
pub use page::ReadAt;
pub use pieces::{Packed, Pieces};
pub use segment::Segment;
pub use table::{Block, Table};
pub use texts::{Terms, Text, TextReader};
pub use threads::Threads;
pub use tombstones::{LiveTable, Tombstone, TombstoneGroup, Tombstones};

/// The highest number in a column.
const VALUE_MAX: u64 = (1 << column::BITS_MAX) - 1;

#[cfg(test)]
mod tests;
