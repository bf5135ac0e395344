//! Plan fragments that do more than a [`Piece`](super::query::Piece), and the samples by which they are planned.

use super::contain::ViewPieceOf;
use super::query::PieceRows;
use crate::{Range, Space, TermId, Version};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// As [`ViewPieceOf`]. The text may also have OPTIONAL, UNION and BIND, and may select aggregates, of which partial results are
/// returned for each group of the returned variables.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewFragment {
    /// What to run.
    pub piece: ViewPieceOf,
    /// How to run it.
    pub options: FragmentOptions,
}

/// What a fragment has beyond a piece.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FragmentOptions {
    /// The space of the range. In the object space, the patterns have one object instead of one subject.
    pub space: Space,
    /// The further variables that undecided rows have.
    pub rechecked: Vec<String>,
    /// Variables, each with a Bloom filter. Rows whose term is not in it may be left out.
    pub filters: Vec<(String, Bytes)>,
    /// No more decided rows are needed.
    pub limit: Option<u64>,
}

impl Default for FragmentOptions {
    fn default() -> FragmentOptions {
        FragmentOptions { space: Space::Subject, rechecked: Vec::new(), filters: Vec::new(), limit: None }
    }
}

/// Rows of a fragment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FragmentRows {
    /// After the columns of the returned variables, decided rows have one for each aggregate with an argument, and undecided rows
    /// one for each rechecked variable. The position `u32::MAX` leaves a variable unbound.
    pub rows: PieceRows,
    /// The view could not evaluate all expressions for these rows, so the caller must.
    pub are_undecided: bool,
}

call!(ViewFragment -> FragmentRows);

/// Asks for a sample of the objects of some predicates. There is one reply for each, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewSample {
    /// Samples may be of any version of this epoch.
    pub at: Version,
    /// A range of the subject space that the view holds.
    pub range: Range,
    /// The predicates.
    pub predicates: Vec<TermId>,
}

/// An equi-depth histogram.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectSample {
    /// Objects, each of which stands for about the same number of facts.
    pub objects: Vec<TermId>,
}

call!(ViewSample -> ObjectSample);
