//! The dimensionally extended nine-intersection matrix (DE-9IM; OGC 06-103r4, section 6.1.15), and
//! patterns over it.

use crate::{Error, Result};
use std::fmt::{self, Write as _};

/// Where a point lies in a geometry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Location {
    Interior,
    Boundary,
    Exterior,
}

/// The dimension of a set of points.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Dimension {
    Empty,
    Point,
    Line,
    Area,
}

use Dimension::{Area, Empty, Line, Point};

/// For the interior, boundary and exterior of two geometries, the dimension of what they have in
/// common. It is displayed row by row, as in `212101212`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Matrix([Dimension; 9]);

impl Matrix {
    /// Nothing is known, except that the two exteriors share an area.
    pub(super) const UNKNOWN: Self = Self::apart([Empty; 2], [Empty; 2]);

    /// Two geometries that don't meet, from the dimensions of their interiors and boundaries.
    pub(super) const fn apart(a: [Dimension; 2], b: [Dimension; 2]) -> Self {
        Self([Empty, Empty, a[0], Empty, Empty, a[1], b[0], b[1], Area])
    }

    /// A geometry in the interior of a polygon.
    pub(super) fn enclosed([interior, boundary]: [Dimension; 2]) -> Self {
        Self([interior, Empty, Empty, boundary, Empty, Empty, Area, Line, Area])
    }

    /// A geometry and itself.
    pub(super) fn equal([interior, boundary]: [Dimension; 2]) -> Self {
        Self([interior, Empty, Empty, Empty, boundary, Empty, Empty, Empty, Area])
    }

    /// Whether the matrix matches a pattern. Fails as [`Pattern::parse`] does.
    pub fn matches(&self, pattern: &str) -> Result<bool> {
        Ok(Pattern::parse(pattern)?.accepts(self))
    }

    /// Notes points of that dimension, with their locations in the first and the second geometry.
    #[inline]
    pub(super) fn raise(&mut self, locations: [Location; 2], dimension: Dimension) {
        let entry = &mut self.0[index(locations)];
        *entry = dimension.max(*entry);
    }

    pub(super) fn transposed(self) -> Self {
        Self(transposed(self.0))
    }
}

impl fmt::Display for Matrix {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0
            .iter()
            .try_for_each(|entry| formatter.write_char(['F', '0', '1', '2'][*entry as usize]))
    }
}

impl fmt::Debug for Matrix {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

/// The least and the greatest dimension for each entry of a [`Matrix`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pattern([(Dimension, Dimension); 9]);

impl Pattern {
    /// Reads nine of `T` (not empty), `F` (empty), `*` (anything), `0`, `1` and `2`, in either
    /// case. Fails with [`Error::Invalid`] for any other text.
    pub fn parse(text: &str) -> Result<Self> {
        text.as_bytes().try_into().ok().and_then(Self::from_symbols).ok_or_else(|| {
            let text: String = text.chars().take(40).collect();
            Error::Invalid(format!(
                "{text:?} is no DE-9IM pattern; write nine of T, F, *, 0, 1 and 2, as in \
                 \"T*F**F***\""
            ))
        })
    }

    pub(super) const fn from_symbols(symbols: &[u8; 9]) -> Option<Self> {
        let mut entries = [(Empty, Area); 9];
        let mut at = 0;
        while at < entries.len() {
            entries[at] = match symbols[at] {
                b'*' => (Empty, Area),
                b'T' | b't' => (Point, Area),
                b'F' | b'f' => (Empty, Empty),
                b'0' => (Point, Point),
                b'1' => (Line, Line),
                b'2' => (Area, Area),
                _ => return None,
            };
            at += 1;
        }
        Some(Self(entries))
    }

    /// Whether only geometries that have a point in common can match.
    pub fn needs_contact(&self) -> bool {
        [0, 1, 3, 4].into_iter().any(|at| self.0[at].0 != Empty)
    }

    /// Whether the first geometry must have no point outside of the second.
    pub(super) fn demands_cover(&self) -> bool {
        self.0[2].1 == Empty && self.0[5].1 == Empty
    }

    pub(super) fn accepts(&self, matrix: &Matrix) -> bool {
        self.0
            .iter()
            .zip(&matrix.0)
            .all(|((least, greatest), entry)| least <= entry && entry <= greatest)
    }

    pub(super) fn transposed(self) -> Self {
        Self(transposed(self.0))
    }
}

/// How much of a matrix a caller needs. Entries only rise while a matrix is computed.
pub(super) struct Goal {
    /// The dimension from which a further rise of an entry changes no answer.
    enough: [Dimension; 9],
    /// The dimension above which an entry makes the answer false.
    greatest: [Dimension; 9],
}

impl Goal {
    pub const WHOLE: Self = Self { enough: [Area; 9], greatest: [Area; 9] };

    pub fn of(pattern: &Pattern) -> Self {
        let enough = pattern.0.map(|(least, greatest)| match greatest {
            Empty => Point,
            Point => Line,
            Line => Area,
            Area => least,
        });
        Self { enough, greatest: pattern.0.map(|(_, greatest)| greatest) }
    }

    /// Whether points of that dimension at those locations would be news that matters.
    pub fn wants(&self, matrix: &Matrix, locations: [Location; 2], dimension: Dimension) -> bool {
        matrix.0[index(locations)] < dimension.min(self.enough[index(locations)])
    }

    /// Whether no rise of any entry can change the answer.
    pub fn is_reached(&self, matrix: &Matrix) -> bool {
        (0..9).any(|at| matrix.0[at] > self.greatest[at])
            || (0..9).all(|at| matrix.0[at] >= self.enough[at])
    }
}

#[inline]
fn index([in_a, in_b]: [Location; 2]) -> usize {
    3 * in_a as usize + in_b as usize
}

fn transposed<T: Copy>([ii, ib, ie, bi, bb, be, ei, eb, ee]: [T; 9]) -> [T; 9] {
    [ii, bi, ei, ib, bb, eb, ie, be, ee]
}
