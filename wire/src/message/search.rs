//! Searches in text indexes, and the progress of building these.

use super::contain::QueryText;
use crate::settings::TextIndex;
use crate::{Fact, Name, Range, TermId, Version};
use serde::{Deserialize, Serialize};

/// Searches the facts whose objects are in a range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewSearch {
    /// The version that is read.
    pub at: Version,
    /// A range that the view holds of all spaces.
    pub range: Range,
    /// The search.
    pub search: Search,
    /// The query that it is a part of.
    pub query: QueryText,
}

call!(ViewSearch -> SearchReply);

/// A search in the literals of one predicate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    /// The predicate and its analyzer.
    pub index: TextIndex,
    /// The graphs. The id of [`UNION_GRAPH`](crate::settings::UNION_GRAPH) stands for all named
    /// graphs but that of the settings.
    pub graphs: Vec<TermId>,
    /// What is searched for.
    pub query: TextQuery,
    /// What follows `lang:`. Statistics are of all languages.
    pub language: Option<String>,
    /// A triple in several graphs is one hit.
    pub is_merged: bool,
    /// The most hits.
    pub limit: u64,
    /// The sum of all partitions, by which hits are scored. Without it, statistics are returned
    /// instead of hits.
    pub statistics: Option<TextStatistics>,
}

/// What is searched for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TextQuery {
    /// In Lucene's syntax.
    Lucene(String),
    /// At least the literals that a filter would pass.
    Substrings {
        /// Each is a part of one of their words.
        substrings: Vec<String>,
        /// The filter would pass IRIs, too. A view that has any as objects is unready.
        reads_iris: bool,
    },
}

/// Exact counts of the facts with literals that a search reads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextStatistics {
    /// All of them.
    pub facts: u64,
    /// The sum of their lengths.
    pub tokens: u64,
    /// For each word of the query, those that have it.
    pub with_word: Vec<u64>,
}

impl TextStatistics {
    /// Adds those of other facts.
    pub fn add(&mut self, other: &TextStatistics) {
        self.facts += other.facts;
        self.tokens += other.tokens;
        self.with_word.resize(self.with_word.len().max(other.with_word.len()), 0);
        self.with_word.iter_mut().zip(&other.with_word).for_each(|(sum, count)| *sum += count);
    }
}

/// A part of the answer to a search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SearchReply {
    /// The best hits of the view, or some of them. Without any, it shows that the view is
    /// computing.
    Hits(Vec<Hit>),
    /// The statistics of the view.
    Statistics(TextStatistics),
    /// The index is not built yet, so the caller must scan.
    Unready,
}

/// A fact that matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hit {
    /// The bits of its score, a float that is not negative.
    pub score: u32,
    /// The fact.
    pub fact: Fact,
}

impl Hit {
    /// Keeps the best hits, in their order. Ties go by the ids of object, predicate, subject and
    /// graph.
    pub fn keep_best(hits: &mut Vec<Hit>, limit: usize, is_merged: bool) {
        let triple = |hit: &Hit| (hit.fact.object, hit.fact.predicate, hit.fact.subject);
        hits.sort_by_key(|hit| (std::cmp::Reverse(hit.score), triple(hit), hit.fact.graph));
        hits.dedup_by(|a, b| is_merged && triple(a) == triple(b));
        hits.truncate(limit);
    }
}

/// How far a node has built an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexProgress {
    /// The index.
    pub index: TextIndex,
    /// The rows that the node reads for it.
    pub rows: u64,
    /// The rows that are left to read.
    pub missing_rows: u64,
    /// The size of its files.
    pub bytes: u64,
}

/// The text indexes of all views.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Indexes {
    /// The version of the definitions.
    pub at: Version,
    /// Each view node, with its progress or the reason why that is not known.
    pub nodes: Vec<(Name, Result<Vec<IndexProgress>, String>)>,
}
