//! The course of an edge on the sphere. Areas, distances and the boxes of the index all follow these rules.
//!
//! - A pole is a parallel without length. An edge that touches a pole, or passes over one, changes its longitude there. An edge from a
//!   pole to the same pole does so as it is written, which gives the rectangle of the whole world an inside.
//! - An edge between antipodes passes the equator at the longitude that is midway between its ends.
//! - An edge of exactly 360 degrees is a whole parallel if it is the side of a box, as in the band from `-180 -10` to `180 10`.
//!   Otherwise it is a step over the antimeridian, and has no length.

use super::angles::{eastward, wrap};
use super::arcs::{Arc, Vector};
use geo_types::Coord;

/// Ends that are this many degrees from being antipodes count as antipodes, because rounding would choose their arc.
const ANTIPODES_DEGREES: f64 = 1e-6;

/// A part of an edge.
#[derive(Clone, Copy)]
pub struct Piece {
    pub course: Course,
    pub from: Coord,
    pub to: Coord,
    /// The change of longitude, in degrees.
    pub east: f64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Course {
    /// A great-circle arc of less than half a turn. It touches a pole only if it follows a meridian.
    Arc,
    /// A whole parallel, or a turn at a pole.
    Parallel,
}

/// Visits the pieces of the edge that begins at `path[edge]`.
#[inline]
pub fn each_piece(path: &[Coord], edge: usize, visit: &mut impl FnMut(Piece)) {
    let (from, to) = (path[edge], path[edge + 1]);
    if is_parallel(path, edge) {
        visit(Piece { course: Course::Parallel, from, to, east: to.x - from.x });
    } else {
        split(from, to, visit);
    }
}

/// Whether an edge is a whole parallel: it spans 360 degrees, and the path comes and goes along the meridian, on one side.
#[inline]
pub fn is_parallel(path: &[Coord], edge: usize) -> bool {
    let (from, to) = (path[edge], path[edge + 1]);
    if (to.x - from.x).abs() != 360.0 || from.y != to.y {
        return false;
    }
    let again = if path.first() == path.last() { path } else { &[] };
    let before = path[..edge].iter().rev().chain(again.iter().rev()).find(|point| **point != from);
    let after = path[edge + 1..].iter().chain(again).find(|point| **point != to);

    let follows_meridian = before.is_none_or(|point| point.x == from.x) && after.is_none_or(|point| point.x == to.x);
    follows_meridian && before.zip(after).is_none_or(|(before, after)| (before.y < from.y) == (after.y < from.y))
}

fn split(from: Coord, to: Coord, visit: &mut impl FnMut(Piece)) {
    let east = eastward(from.x, to.x);
    let is_pole = |point: Coord| point.y.abs() == 90.0;
    let are_opposite = (is_pole(from) && is_pole(to)) || 180.0 - east.abs() < ANTIPODES_DEGREES;

    if is_pole(from) && from.y == to.y {
        let written = to.x - from.x;
        visit(Piece { course: Course::Parallel, from, to, east: if written.abs() <= 360.0 { written } else { east } });
    } else if are_opposite && (from.y + to.y).abs() < ANTIPODES_DEGREES {
        let middle = Coord { x: wrap(from.x) + east / 2.0, y: 0.0 };
        split(from, middle, visit);
        split(middle, to, visit);
    } else if is_pole(from) || is_pole(to) || east.abs() == 180.0 {
        let pole = 90.0_f64.copysign(from.y + to.y);
        let (arrival, departure) = (Coord { x: from.x, y: pole }, Coord { x: to.x, y: pole });
        if from != arrival {
            visit(Piece { course: Course::Arc, from, to: arrival, east: 0.0 });
        }
        visit(Piece { course: Course::Parallel, from: arrival, to: departure, east });
        if to != departure {
            visit(Piece { course: Course::Arc, from: departure, to, east: 0.0 });
        }
    } else {
        visit(Piece { course: Course::Arc, from, to, east });
    }
}

/// A range of latitudes that contains an edge. An arc bulges towards the nearer pole.
#[inline]
pub fn latitudes(from: Coord, to: Coord) -> [f64; 2] {
    let (mut south, mut north) = (from.y.min(to.y), from.y.max(to.y));
    let span = (to.x - from.x).abs();
    if span <= 1.0 {
        // An arc over s radians of longitude bulges by about s² / 16 at most, which it does at latitude 45.
        let bulge = span * span.to_radians() / 15.0;
        return [(south - bulge).max(-90.0), (north + bulge).min(90.0)];
    }
    split(from, to, &mut |piece| {
        let is_slanted = piece.course == Course::Arc && piece.east != 0.0;
        let summit = is_slanted.then(|| Arc::new(Vector::of(piece.from), Vector::of(piece.to)).summit()).flatten();
        for latitude in summit.into_iter().chain([piece.to.y]) {
            south = south.min(latitude);
            north = north.max(latitude);
        }
    });
    [south.max(-90.0), north.min(90.0)]
}
