//! One edge, and the exact boxes around edges.

use super::orientation;
use crate::Bounds;
use geo_types::{Coord, Rect};
use std::cmp::Ordering;

/// What an edge is part of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    Point,
    Line,
    /// A ring of a polygon, which lies on the left of its edges.
    Ring,
}

/// A straight edge. Its ends are equal exactly if it is a point.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Edge {
    pub from: Coord,
    pub to: Coord,
    pub role: Role,
    /// The number of the edge in its geometry. The next edge of a line or ring has the next number.
    pub index: u32,
}

impl Edge {
    #[inline]
    pub fn extent(&self) -> Extent {
        Extent::of(self.from).with(self.to)
    }

    /// Whether two edges have a point in common.
    #[inline]
    pub fn touches(&self, other: &Self) -> bool {
        self.extent().meets(&other.extent()) && !self.is_beside(other) && !other.is_beside(self)
    }

    /// Whether this edge lies strictly on one side of the line through another.
    #[inline]
    fn is_beside(&self, other: &Self) -> bool {
        let side = other.side_of(self.from);
        side.is_ne() && side == other.side_of(self.to)
    }

    /// `Greater` if a point is on the left of the line through this edge, and `Less` if it is on
    /// the right.
    #[inline]
    pub fn side_of(&self, point: Coord) -> Ordering {
        orientation(self.from, self.to, point)
    }

    /// Whether the edge has a point in a box.
    #[inline]
    pub fn enters(&self, extent: &Extent) -> bool {
        if !self.extent().meets(extent) {
            return false;
        }
        if extent.has(self.from) || extent.has(self.to) {
            return true;
        }
        let Extent { min, max } = *extent;
        let is_rising = (self.from.x < self.to.x) == (self.from.y < self.to.y);
        let corners = if is_rising {
            [Coord { x: min.x, y: max.y }, Coord { x: max.x, y: min.y }]
        } else {
            [min, max]
        };
        let side = self.side_of(corners[0]);
        side.is_eq() || side != self.side_of(corners[1])
    }
}

/// A closed box with exact sides.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Extent {
    pub min: Coord,
    pub max: Coord,
}

impl Extent {
    #[inline]
    pub fn of(point: Coord) -> Self {
        Self { min: point, max: point }
    }

    /// The box around at least one point.
    pub fn around(points: &[Coord]) -> Self {
        points.iter().fold(Self::of(points[0]), |extent, point| extent.with(*point))
    }

    #[inline]
    pub fn with(self, point: Coord) -> Self {
        let least = |one: f64, other: f64| if one < other { one } else { other };
        let greatest = |one: f64, other: f64| if one > other { one } else { other };
        Self {
            min: Coord { x: least(self.min.x, point.x), y: least(self.min.y, point.y) },
            max: Coord { x: greatest(self.max.x, point.x), y: greatest(self.max.y, point.y) },
        }
    }

    #[inline]
    pub fn meets(&self, other: &Self) -> bool {
        (self.min.x <= other.max.x)
            & (other.min.x <= self.max.x)
            & (self.min.y <= other.max.y)
            & (other.min.y <= self.max.y)
    }

    #[inline]
    pub fn has(&self, point: Coord) -> bool {
        self.meets(&Self::of(point))
    }

    /// Whether a point is in the box, and not on one of its sides.
    #[inline]
    pub fn surrounds(&self, point: Coord) -> bool {
        (self.min.x < point.x)
            & (point.x < self.max.x)
            & (self.min.y < point.y)
            & (point.y < self.max.y)
    }

    pub fn contains(&self, other: &Self) -> bool {
        self.has(other.min) && self.has(other.max)
    }

    #[inline]
    pub fn bounds(&self) -> Bounds {
        Bounds::around([self.min.x, self.min.y, self.max.x, self.max.y])
    }
}

impl From<Rect> for Extent {
    #[inline]
    fn from(rectangle: Rect) -> Self {
        Self { min: rectangle.min(), max: rectangle.max() }
    }
}
