//! Set operations on any mix of points, lines and polygons.
//!
//! The edges of both operands go into one list. [`noding`] cuts them until they meet only at their
//! ends. [`sweep`] then finds out, for both sides of each edge, how often each operand winds around
//! it. An edge with the result on one side goes to [`rings`], and [`select`] picks the lines and
//! points that the result's area does not cover.
//!
//! All decisions are exact for the doubles that they are about. Only crossings are rounded.

mod noding;
mod rings;
mod select;
mod sweep;

pub(super) use noding::{BOX_STEPS, PAIR_STEPS};

use super::exact::{clean, order};
use super::{Meter, Parts, Pieces};
use crate::{Geometry, Result};
use geo_types::{Coord, Polygon, Rect};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Intersection,
    Union,
    Difference,
    SymDifference,
}

impl Operation {
    /// Whether the result has a point, given which operands have it.
    fn keeps(self, [first, second]: [bool; 2]) -> bool {
        match self {
            Self::Intersection => first && second,
            Self::Union => first || second,
            Self::Difference => first && !second,
            Self::SymDifference => first != second,
        }
    }
}

/// A set operation on two geometries.
pub(super) fn combine(
    operation: Operation,
    operands: [&Geometry; 2],
    meter: &mut Meter,
) -> Result<Pieces> {
    let mut overlay = Overlay::default();
    for (operand, own, other) in [(0, operands[0], operands[1]), (1, operands[1], operands[0])] {
        meter.spend(20 * own.points())?;
        let matters_only_near_other = operation == Operation::Intersection
            || operation == Operation::Difference && operand == 1;
        if matters_only_near_other && other.is_empty() {
            continue;
        }
        let window = if matters_only_near_other { other.extent() } else { None };
        overlay.add_parts(operand, &Parts::of(own.shape()), window, meter)?;
    }
    overlay.finish(operation, meter)
}

/// The union of all parts.
pub(super) fn dissolve(parts: &Parts, meter: &mut Meter) -> Result<Pieces> {
    let mut overlay = Overlay::default();
    overlay.add_parts(0, parts, None, meter)?;
    overlay.finish(Operation::Union, meter)
}

/// The edges and points of two operands, which have the numbers 0 and 1.
#[derive(Default)]
pub(super) struct Overlay {
    edges: Vec<Edge>,
    points: Vec<Probe>,
    next_source: u32,
}

/// An edge of one or more lines and rings. Its left side, seen from `a`, is called above.
#[derive(Clone, Copy, Debug)]
struct Edge {
    /// The end that comes first in [`order`].
    a: Coord,
    b: Coord,
    /// For each operand, by how much its winding number is greater above the edge than beneath.
    winding: [i32; 2],
    /// For each operand, whether one of its lines runs here.
    is_line: [bool; 2],
    /// The number of the input edge that this is a piece of. Lines of the result keep the order of
    /// the input.
    source: u32,
    /// Whether the input edge runs from `b` to `a`.
    is_backward: bool,
    /// Whether the edge has yet to be compared with the others.
    is_new: bool,
}

impl Edge {
    fn ends(&self) -> [Coord; 2] {
        [self.a, self.b]
    }

    /// The edge from `from` to `to`, which stands for the same lines and rings as this one does
    /// from `a` to `b`.
    fn piece(&self, from: Coord, to: Coord) -> Self {
        if order(from, to).is_lt() {
            return Self { a: from, b: to, is_new: true, ..*self };
        }
        let winding = self.winding.map(|step| -step);
        Self { a: to, b: from, winding, is_backward: !self.is_backward, is_new: true, ..*self }
    }

    /// For each operand, whether the edge is on one of its lines or rings.
    fn owners(&self) -> [bool; 2] {
        [0, 1].map(|operand| self.is_line[operand] || self.winding[operand] != 0)
    }
}

/// An isolated point of one or both operands.
struct Probe {
    at: Coord,
    is_point: [bool; 2],
    is_on_edge: [bool; 2],
    winding: [i32; 2],
}

impl Overlay {
    /// The number of edges so far.
    pub fn len(&self) -> usize {
        self.edges.len()
    }

    /// Adds a closed ring. `winding` is 1 if the area is to its left, and -1 if it is to its right.
    pub fn add_ring(
        &mut self,
        operand: usize,
        points: &[Coord],
        winding: i32,
        meter: &mut Meter,
    ) -> Result<()> {
        let mut windings = [0; 2];
        windings[operand] = winding;
        self.add_path(points, windings, [false; 2], meter)
    }

    /// Adds the polygons of an earlier result.
    pub fn add_result(
        &mut self,
        operand: usize,
        polygons: &[Polygon],
        meter: &mut Meter,
    ) -> Result<()> {
        let mut rings = polygons
            .iter()
            .flat_map(|polygon| [polygon.exterior()].into_iter().chain(polygon.interiors()));
        rings.try_for_each(|ring| self.add_ring(operand, &ring.0, 1, meter))
    }

    /// Adds a geometry. With a window, only its part inside of the window stays as it is.
    fn add_parts(
        &mut self,
        operand: usize,
        parts: &Parts,
        window: Option<Rect>,
        meter: &mut Meter,
    ) -> Result<()> {
        let is_own = [operand == 0, operand == 1];
        let mut points = parts.points.clone();
        for line in &parts.lines {
            if line.iter().all(|point| *point == line[0]) {
                points.push(line[0]);
            }
            self.add_path(&shortened(line, window), [0; 2], is_own, meter)?;
        }
        for ring in &parts.rings {
            self.add_ring(operand, &shortened(ring.points, window), ring.winding, meter)?;
        }

        meter.hold_edges(self.edges.len() + self.points.len() + points.len())?;
        let probe =
            |at| Probe { at: clean(at), is_point: is_own, is_on_edge: [false; 2], winding: [0; 2] };
        self.points.extend(points.into_iter().map(probe));
        Ok(())
    }

    fn add_path(
        &mut self,
        points: &[Coord],
        winding: [i32; 2],
        is_line: [bool; 2],
        meter: &mut Meter,
    ) -> Result<()> {
        meter.hold_edges(self.edges.len() + self.points.len() + points.len())?;
        meter.spend(20 * points.len())?;
        self.edges.reserve(points.len());
        for [a, b] in
            points.windows(2).map(|pair| [clean(pair[0]), clean(pair[1])]).filter(|[a, b]| a != b)
        {
            let source = self.next_source;
            self.edges.push(
                Edge { a, b, winding, is_line, source, is_backward: false, is_new: true }
                    .piece(a, b),
            );
            self.next_source += 1;
        }
        // The gap keeps this line apart from one that starts at its end.
        self.next_source += 1;
        Ok(())
    }

    pub fn finish(self, operation: Operation, meter: &mut Meter) -> Result<Pieces> {
        let Self { mut edges, mut points, .. } = self;
        noding::place(&mut points, &edges, meter)?;
        noding::cut(&mut edges, meter)?;
        let swept = sweep::sweep(&edges, &mut points, meter)?;

        let selection = select::Selection { edges: &edges, swept: &swept, operation };
        Ok(Pieces {
            points: selection.points(&points),
            lines: selection.lines(meter)?,
            polygons: rings::polygons(&selection, meter)?,
        })
    }
}

/// The path with a single edge for each stretch that stays beyond one side of the window. Clipping
/// a long border to a small box then costs little more than reading it.
fn shortened(path: &[Coord], window: Option<Rect>) -> Vec<Coord> {
    let Some(window) = window else { return path.to_vec() };
    let (min, max) = (clean(window.min()), clean(window.max()));
    let beyond = |point: Coord| {
        let Coord { x, y } = clean(point);
        u8::from(x < min.x)
            | u8::from(x > max.x) << 1
            | u8::from(y < min.y) << 2
            | u8::from(y > max.y) << 3
    };

    let mut kept: Vec<Coord> = vec![];
    for &point in path {
        if matches!(kept[..], [.., a, b] if beyond(a) & beyond(b) & beyond(point) != 0) {
            kept.pop();
        }
        kept.push(point);
    }
    kept
}
