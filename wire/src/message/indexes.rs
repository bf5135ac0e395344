//! The announcement of indexes of all kinds, and the progress of building them.

use super::search::{IndexProgress, Indexes};
use crate::settings::IndexDefinition;
use crate::{Name, Version};
use serde::{Deserialize, Serialize};

/// Tells the views of a node which indexes are defined: only one partition has those facts.
///
/// There is a reply for each index that the node can build.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewAllIndexes {
    /// The version of the definitions. A view ignores them if it knows newer ones.
    pub at: Version,
    /// All definitions.
    pub indexes: Vec<IndexDefinition>,
}

call!(ViewAllIndexes -> BuildProgress);

/// How far a node has built an index of any kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuildProgress {
    /// The index.
    pub index: IndexDefinition,
    /// The rows that the node reads for the index.
    pub rows: u64,
    /// The rows that are left.
    pub missing_rows: u64,
    /// The size of the index's files.
    pub bytes: u64,
}

impl BuildProgress {
    /// The progress of a text index; none for another kind.
    pub fn of_text_index(self) -> Option<IndexProgress> {
        let BuildProgress { index, rows, missing_rows, bytes } = self;
        Some(IndexProgress { index: index.text()?, rows, missing_rows, bytes })
    }
}

/// Tells all views the latest definitions, and returns the progress of the indexes of all kinds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiAllIndexes;

call!(ApiAllIndexes -> AllIndexes);

/// The indexes of all views.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllIndexes {
    /// The version of the definitions.
    pub at: Version,
    /// Each view node, with its progress or the reason why that is not known.
    pub nodes: Vec<(Name, Result<Vec<BuildProgress>, String>)>,
}

impl AllIndexes {
    /// The text indexes alone.
    pub fn of_text_indexes(self) -> Indexes {
        let texts = |all: Vec<BuildProgress>| {
            all.into_iter().filter_map(BuildProgress::of_text_index).collect()
        };
        Indexes {
            at: self.at,
            nodes: self.nodes.into_iter().map(|(node, all)| (node, all.map(texts))).collect(),
        }
    }
}
