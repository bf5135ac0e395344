//! Sets of terms as ranges of their ids.
//!
//! The inline ids of one datatype ascend by value. So the numbers from 5 to 9 are one range for
//! each numeric datatype. A literal that is not in canonical form has a hash as its id, so all
//! hashes of those datatypes belong to the set, too, and a filter decides about them. A set that
//! has a term for a filter also has its canonical form, so a [`ValueOrder`](super::ValueOrder)
//! finds the hashes that matter.

use beam_wire::TermId;
use beam_wire::term::{Family, LOWEST_LITERAL};
use std::sync::Arc;

/// The term ids from one to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IdRange {
    /// The lowest id.
    pub first: TermId,
    /// The highest id.
    pub last: TermId,
}

impl IdRange {
    /// All ids.
    pub const ALL: IdRange = IdRange { first: TermId([0; 17]), last: TermId([u8::MAX; 17]) };

    /// One id.
    pub fn only(id: TermId) -> IdRange {
        IdRange { first: id, last: id }
    }

    /// The ids from one up to another, without that one. A missing bound is open. None if there are
    /// no such ids.
    pub(crate) fn before(first: Option<TermId>, end: Option<TermId>) -> Option<IdRange> {
        let mut last = end.unwrap_or(IdRange::ALL.last);
        if end.is_some() {
            let lowered = last.0.iter().rposition(|byte| *byte > 0)?;
            last.0[lowered] -= 1;
            last.0[lowered + 1..].fill(u8::MAX);
        }
        let first = first.unwrap_or(IdRange::ALL.first);
        (first <= last).then_some(IdRange { first, last })
    }

    /// All literals.
    pub fn literals() -> IdRange {
        IdRange { first: LOWEST_LITERAL, ..IdRange::ALL }
    }

    /// All IRIs.
    pub fn iris() -> IdRange {
        IdRange::of_test("isIRI").expect("it is a test")
    }

    /// Whether it has exactly the hashes of one datatype of numbers or times.
    pub fn is_of_hashed_values(&self) -> bool {
        self.first.is_hashed_value() && *self == IdRange::of_type(self.first.0[0])
    }

    /// All ids with a type byte.
    pub(crate) fn of_type(kind: u8) -> IdRange {
        IdRange::within_type(kind, [[0; 16], [u8::MAX; 16]])
    }

    fn within_type(kind: u8, bounds: [[u8; 16]; 2]) -> IdRange {
        let [first, last] = bounds
            .map(|bytes| TermId(std::array::from_fn(|i| if i == 0 { kind } else { bytes[i - 1] })));
        IdRange { first, last }
    }

    /// The terms for which isIRI, isBLANK, isTRIPLE or isLITERAL is true.
    pub(crate) fn of_test(keyword: &str) -> Option<IdRange> {
        let first_of = |family| IdRange::of_family(family).next();
        match keyword {
            "isIRI" => first_of(Family::Iri),
            "isBLANK" => first_of(Family::Blank),
            "isTRIPLE" => first_of(Family::Triple),
            "isLITERAL" => Some(IdRange::literals()),
            _ => None,
        }
    }

    pub(crate) fn of_family(family: Family) -> impl Iterator<Item = IdRange> {
        family.type_bytes().map(IdRange::of_type)
    }

    /// The inline ids of a family between two bounds, and all its hashes.
    pub(crate) fn between(family: Family, bounds: [[u8; 16]; 2]) -> impl Iterator<Item = IdRange> {
        IdRange::of_family(family).map(move |all| {
            if all.first.is_inline() { IdRange::within_type(all.first.0[0], bounds) } else { all }
        })
    }

    /// What is left after an id, or before it. The id must not be the lowest or the highest of all.
    pub(crate) fn beyond(self, TermId(mut id): TermId, descends: bool) -> IdRange {
        for byte in id.iter_mut().rev() {
            let carries;
            (*byte, carries) = byte.overflowing_add_signed(if descends { -1 } else { 1 });
            if !carries {
                break;
            }
        }
        if descends {
            IdRange { last: TermId(id), ..self }
        } else {
            IdRange { first: TermId(id), ..self }
        }
    }

    pub(crate) fn intersection(self, other: IdRange) -> IdRange {
        IdRange { first: self.first.max(other.first), last: self.last.min(other.last) }
    }

    /// Whether it has a term.
    #[inline]
    pub fn contains(&self, id: &TermId) -> bool {
        self.first <= *id && *id <= self.last
    }
}

/// Ascending ranges that do not overlap. Clones share them.
#[derive(Clone, Debug)]
pub struct IdRanges(Arc<[IdRange]>);

impl FromIterator<IdRange> for IdRanges {
    fn from_iter<I: IntoIterator<Item = IdRange>>(ranges: I) -> IdRanges {
        let mut ranges =
            Vec::from_iter(ranges.into_iter().filter(|range| range.first <= range.last));
        ranges.sort_unstable();
        ranges.dedup_by(|next, kept| {
            let overlaps = next.first <= kept.last;
            if overlaps {
                kept.last = kept.last.max(next.last);
            }
            overlaps
        });
        IdRanges(ranges.into())
    }
}

impl IdRanges {
    /// The ranges.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = IdRange> + Send {
        self.0.iter().copied()
    }

    /// The range with an id, or else the next one.
    pub fn range_from(&self, id: &TermId) -> Option<IdRange> {
        self.from(id).first().copied()
    }

    /// Whether a range has an id.
    pub fn contains(&self, id: &TermId) -> bool {
        self.range_from(id).is_some_and(|range| range.first <= *id)
    }

    fn from(&self, id: &TermId) -> &[IdRange] {
        &self.0[self.0.partition_point(|range| range.last < *id)..]
    }

    /// The ids that both have.
    pub fn intersection(&self, other: &IdRanges) -> IdRanges {
        let common = |own: IdRange| {
            other
                .from(&own.first)
                .iter()
                .take_while(move |range| range.first <= own.last)
                .map(move |range| range.intersection(own))
        };
        self.iter().flat_map(common).collect()
    }

    /// At most so many ranges, which have all of these ids.
    pub(crate) fn coarsened(&self, ranges_max: usize) -> IdRanges {
        let neighbours = self.0.chunks(self.0.len().div_ceil(ranges_max).max(1));
        neighbours
            .map(|some| IdRange { first: some[0].first, last: some[some.len() - 1].last })
            .collect()
    }
}
