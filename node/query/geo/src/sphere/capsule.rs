//! The bounding volume of edges: all points of space within a radius of a straight segment.
//!
//! A capsule around a smooth border gets thinner with the square of its length, where a box or a
//! ball would shrink only with the length. A search for the nearest edge therefore visits a few
//! capsules on each level of a tree.

use super::vector::Vector;

/// Covers the rounding of all computations with unit vectors. It is less than a micrometre on the
/// earth.
const MARGIN: f64 = 1e-13;

#[derive(Clone, Copy, Debug, Default)]
pub struct Capsule {
    from: Vector,
    to: Vector,
    radius: f64,
}

impl Capsule {
    /// A capsule around one edge, which is at most `sag` away from its chord. Each point of the
    /// axis is then as near to the edge.
    #[inline]
    pub fn of_edge([from, to]: [Vector; 2], sag: f64) -> Capsule {
        Capsule { from, to, radius: sag + MARGIN }
    }

    /// A capsule around the capsules of edges. Its axis joins two ends that are far apart.
    pub fn around(edges: impl Iterator<Item = Capsule> + Clone) -> Capsule {
        let farthest = |origin: Vector| {
            let further = |best: (f64, Vector), end: Vector| {
                let square = (end - origin).square();
                if square > best.0 { (square, end) } else { best }
            };
            edges
                .clone()
                .fold((0.0, origin), |best, edge| further(further(best, edge.from), edge.to))
                .1
        };
        let from = farthest(edges.clone().next().unwrap_or_default().from);
        Capsule::along([from, farthest(from)], edges)
    }

    /// A capsule with this axis around the capsules of edges.
    pub fn along([from, to]: [Vector; 2], edges: impl Iterator<Item = Capsule>) -> Capsule {
        let axis = to - from;
        let scale = inverse(axis.square());
        let mut widest = 0.0_f64;
        let mut thickest = 0.0_f64;
        for edge in edges {
            widest = widest.max(off_axis(edge.from - from, axis, scale)).max(off_axis(
                edge.to - from,
                axis,
                scale,
            ));
            thickest = thickest.max(edge.radius);
        }
        Capsule { from, to, radius: widest.sqrt() + thickest }
    }

    #[inline]
    pub fn radius(&self) -> f64 {
        self.radius
    }

    /// The straight distance from a point to the axis.
    #[inline]
    pub fn to_axis(self, point: Vector) -> f64 {
        off_axis(point - self.from, self.axis(), inverse(self.axis().square())).sqrt()
    }

    #[inline]
    pub fn axis(&self) -> Vector {
        self.to - self.from
    }

    /// The length from tip to tip.
    pub fn length(&self) -> f64 {
        self.axis().square().sqrt() + 2.0 * self.radius
    }

    /// How far the capsule reaches in the direction of a unit vector.
    fn reach(&self, direction: Vector) -> f64 {
        direction.dot(self.from).max(direction.dot(self.to)) + self.radius
    }

    /// A lower bound of the straight distance between two capsules. It is negative if they overlap.
    pub fn gap(&self, other: &Capsule) -> f64 {
        let (ours, theirs, offset) = (self.axis(), other.axis(), other.from - self.from);
        let (our_square, their_square, both) = (ours.square(), theirs.square(), ours.dot(theirs));
        let (our_offset, their_offset) = (ours.dot(offset), theirs.dot(offset));
        let share = |part: f64, whole: f64| (part * inverse(whole)).clamp(0.0, 1.0);

        let guess = share(
            our_offset * their_square - their_offset * both,
            our_square * their_square - both * both,
        );
        let along_theirs = share(guess * both - their_offset, their_square);
        let along_ours = share(along_theirs * both + our_offset, our_square);
        let between = offset + theirs * along_theirs - ours * along_ours;

        // The gap along any direction is a lower bound, so the rounding of nearly parallel axes
        // does no harm.
        let direction = between * inverse(between.square().sqrt());
        -other.reach(direction * -1.0) - self.reach(direction)
    }
}

/// The square of the distance from a point to an axis, both given from the start of the axis.
/// `scale` is the inverse of its square.
#[inline]
fn off_axis(point: Vector, axis: Vector, scale: f64) -> f64 {
    (point - axis * (point.dot(axis) * scale).clamp(0.0, 1.0)).square()
}

/// The reciprocal, or 0 for a number that is too small to have one.
#[inline]
fn inverse(number: f64) -> f64 {
    if number > 1e-100 { 1.0 / number } else { 0.0 }
}
