//! Column segments: immutable files of facts and terms, in which views keep most of their data.
//!
//! A segment has a sorted *dictionary* of term ids. The position of an id in it is its *local id*, so local ids compare as
//! term ids do. Facts are rows of local ids with one value each, in up to three [`Order`]s, stored as bit-packed columns.
//! A stored term has a value, too. `docs/disk-view.md` specifies the bytes.
//!
//! ```
//! use beam_segments::{Builder, Memory, Order, Segment};
//! use beam_wire::{Fact, Term, TermId};
//!
//! let [subject, predicate, object] = ["urn:s", "urn:p", "urn:o"].map(|iri| TermId::of(&Term::Iri(iri.into())));
//! let fact = Fact { subject, predicate, object, graph: TermId::DEFAULT_GRAPH };
//! let (mut builder, mut file) = (Builder::default(), Vec::new());
//! builder.add_fact(&fact, &Order::ALL, 7);
//! builder.write(&mut file)?;
//!
//! let segment = Segment::open(file, &Memory::new(1 << 20))?;
//! let found: Vec<_> = segment.rows_with(Order::Posg, &[predicate])?.into_iter().flatten().collect::<Result<_, _>>()?;
//! assert_eq!(found, [(Order::Posg.arrange(&fact), 7)]);
//! # Ok::<(), beam_segments::SegmentError>(())
//! ```
//!
//! Segments form a stack, in which the newest row of a fact counts. [`merge`] replaces neighbours by one segment. The same
//! content always gives the same bytes, whether it was built at once or merged.
//!
//! Every page is checked whenever it is read from its file. This crate opens no files, starts no threads, and gives no
//! meaning to values other than [`TOMBSTONE`].

#![deny(missing_docs)]

mod adjacency;
mod arrays;
mod build;
mod column;
mod dictionary;
mod error;
mod filter;
pub mod keys;
mod lists;
mod memory;
mod merge;
pub mod numbering;
mod order;
mod page;
mod rows;
mod segment;
mod table;
mod texts;

pub use adjacency::{Adjacency, Edges};
pub use arrays::Arrays;
pub use build::Builder;
pub use error::SegmentError;
pub use filter::Holders;
pub use lists::{Lists, Ranks};
pub use memory::Memory;
pub use merge::merge;
pub use order::Order;
pub use page::ReadAt;
pub use rows::{Row, Rows, Terms};
pub use segment::Segment;
pub use table::{Block, Blocks};
pub use texts::Text;

/// The value of a row that hides the same fact in older segments.
pub const TOMBSTONE: u64 = 0;

/// The highest value of a row.
pub const VALUE_MAX: u64 = (1 << column::BITS_MAX) - 1;

#[cfg(test)]
mod tests;
