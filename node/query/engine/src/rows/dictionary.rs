//! The terms that a view has numbered already.

use super::ids::Id;
use super::terms::EncodedTerms;
use super::values::IdRange;
use crate::Result;
use beam_wire::TermId;

/// Terms that are numbered from 0.
pub trait Dictionary: Send + Sync {
    /// All its ids are below this.
    fn ids(&self) -> Id;

    /// The id of each term that has one.
    fn search(&self, terms: &[TermId]) -> Result<Vec<Option<Id>>>;
    /// The terms with some ids; anything for ids that are not its own.
    fn term_ids(&self, ids: &[Id]) -> Result<Vec<TermId>>;

    /// The term with an id.
    fn term_id(&self, id: Id) -> Result<TermId>;

    /// The ids of the terms in a range.
    fn ids_in(&self, range: IdRange) -> Result<IdSet>;

    /// Adds the terms that it finds by their ids alone, until `found` is full. The ids ascend.
    fn stored_terms(&self, ids: &[Id], found: &mut EncodedTerms) -> Result<()>;

    /// What a function makes of each encoded term, if that is remembered or cheap to find out. It
    /// must always be the same function.
    fn digests(
        &self,
        ids: &[Id],
        derive: fn(&[u8]) -> Option<TermId>,
    ) -> Result<Vec<Option<TermId>>>;
}

/// Some ranges of ids.
#[derive(Clone, Debug, Default)]
pub struct IdSet(Vec<std::ops::Range<Id>>);

impl IdSet {
    /// Whether one of the ranges has an id.
    #[inline]
    pub fn contains(&self, id: Id) -> bool {
        self.0.iter().fold(false, |any, range| any | range.contains(&id))
    }
}

impl FromIterator<std::ops::Range<Id>> for IdSet {
    fn from_iter<I: IntoIterator<Item = std::ops::Range<Id>>>(ranges: I) -> IdSet {
        IdSet(ranges.into_iter().filter(|range| !range.is_empty()).collect())
    }
}
