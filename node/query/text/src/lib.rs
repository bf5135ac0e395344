//! Full-text search in literals: analysis, Lucene's query syntax, BM25, and inverted indexes. It
//! knows no facts, files or versions.
//!
//! A [`Query`] meets a text in one of two ways, with the same score to the bit. A scan takes the
//! [`Profile`] of each text. An [`InvertedIndex`] lists the texts of each word. In both cases the
//! caller adds up the statistics of all facts first, and makes [`Weights`] of them. So a score does
//! not depend on how the texts are divided.
//!
//! ```
//! use beam_text::Query;
//! use beam_wire::message::search::TextStatistics;
//! use beam_wire::settings::Analyzer;
//!
//! let query = Query::parse("cafe -tea", Analyzer::Words)?;
//! let profiles = ["Café au lait", "Tea in a café"].map(|text| query.profile(text, "en"));
//! let mut statistics = TextStatistics::default();
//! profiles.iter().for_each(|profile| profile.add_to(&mut statistics));
//! let weights = query.weights(&statistics);
//! assert_eq!(profiles.map(|profile| query.score(&profile, &weights).is_some()), [true, false]);
//! # Ok::<(), beam_text::SyntaxError>(())
//! ```
//!
//! There are no positions, stop words or synonyms. A phrase is checked on the text itself, and so
//! is a [`Highlight`] made.

#![deny(missing_docs)]

mod analyze;
mod highlight;
mod index;
mod literal;
mod parse;
mod query;
mod rank;
mod substrings;
#[cfg(test)]
mod tests;
mod word;

pub use analyze::{ANALYSIS_VERSION, has_language};
pub use highlight::{Highlight, OptionError};
pub use index::{IndexBuilder, InvertedIndex};
pub use literal::literal_text;
pub use parse::SyntaxError;
pub use query::{Profile, Query, Weights};
pub use rank::{FactCounts, Ranking};
pub use substrings::{substrings_of_regex, substrings_of_text};
