//! The facts of a shapes graph, which validation sees beside the data.
//!
//! Publishers such as Brick and SPDX put their classes, properties and named values into one file
//! with their shapes, and their queries read all of it. So targets, `sh:class`, paths and queries
//! follow the union of the data and this *vocabulary*. The vocabulary need not conform itself,
//! which [`targets`](super::targets) ensures.
//!
//! The shapes of a request are in no database, so the facts are kept in an [`index`] in memory. The
//! validator reads them through a [`VocabularyReader`], and a query through a [`pattern`]. A
//! pattern inside of GRAPH, and `text:query`, see only the data. If the data has a [`copy`] of the
//! file, the blank nodes of the vocabulary are hidden.

mod copy;
mod index;

pub use index::Vocabulary;

use super::Cx;
use crate::Result;
use crate::limits::fact_key::Key;
use crate::rows::ids::Id;
use index::Row;
use std::sync::{Arc, OnceLock};

/// A vocabulary, as one validation sees it.
pub struct VocabularyReader {
    pub vocabulary: Arc<Vocabulary>,
    /// Whether the data has a copy of it. That is looked up when the first blank node is met.
    is_copied: OnceLock<bool>,
}

impl VocabularyReader {
    pub fn new(vocabulary: Arc<Vocabulary>) -> VocabularyReader {
        VocabularyReader { vocabulary, is_copied: OnceLock::new() }
    }

    /// The facts of some keys. The context gets the texts of their terms, which the data may lack.
    pub async fn facts(&self, cx: Cx<'_>, keys: &[Key]) -> Result<Vec<[Id; 3]>> {
        let vocabulary = &self.vocabulary;
        let mut rows = Vec::from_iter(keys.iter().flat_map(|key| vocabulary.matches(*key)));
        cx.work(keys.len() + rows.len()).await;

        let has_blank = |row: &Row| row.iter().any(|number| vocabulary.term(*number).is_blank());
        if rows.iter().any(has_blank) && Box::pin(self.is_copied(cx)).await? {
            rows.retain(|row| !has_blank(row));
        }
        vocabulary.in_ids(&cx.ids, &rows)
    }
}

/// Which facts a pattern outside of GRAPH sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sight {
    Data,
    Vocabulary,
    Both,
}
