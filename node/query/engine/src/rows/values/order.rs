//! An order by value for the numbers and times whose ids are hashes, because they are not in
//! canonical form.

use super::{IdRange, IdRanges};
use beam_wire::TermId;

/// The objects with hashed values that a predicate has in one segment.
#[derive(Default)]
pub struct ValueOrder {
    /// Ascending.
    valued: Vec<Valued>,
    /// The objects that are ill-typed or too large for an id, or whose texts are elsewhere.
    others: Vec<TermId>,
}

/// An object, and the inline id of its canonical form.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Valued {
    pub canonical: TermId,
    pub object: TermId,
}

impl ValueOrder {
    /// The memory of one object.
    pub const OBJECT_BYTES: usize = size_of::<Valued>();

    /// Sorts objects of one datatype, each with its [`digest`](super::digest).
    pub fn new(objects: Vec<(TermId, Option<TermId>)>) -> ValueOrder {
        let mut order = ValueOrder::default();
        for (object, digest) in objects {
            match digest {
                Some(canonical) => order.valued.push(Valued { canonical, object }),
                None => order.others.push(object),
            }
        }
        order.valued.sort_unstable();
        order.valued.shrink_to_fit();
        order
    }

    /// The number of its objects.
    pub fn len(&self) -> usize {
        self.valued.len() + self.others.len()
    }

    /// The objects that may have a value in some ranges.
    pub fn candidates(&self, ranges: &IdRanges) -> impl Iterator<Item = TermId> {
        let valued = ranges.iter().flat_map(|range| self.within(range));
        valued.map(|valued| valued.object).chain(self.others.iter().copied())
    }

    pub(crate) fn within(&self, range: IdRange) -> &[Valued] {
        let from_first =
            &self.valued[self.valued.partition_point(|valued| valued.canonical < range.first)..];
        &from_first[..from_first.partition_point(|valued| valued.canonical <= range.last)]
    }

    pub(crate) fn others(&self) -> &[TermId] {
        &self.others
    }
}
