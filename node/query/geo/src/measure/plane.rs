//! Distances, lengths and areas in the plane, in the units of the coordinates.

use crate::edges::{Edge, Extent, Meter, Role};
use crate::sphere::parts::{Part, try_each_part};
use crate::{Budget, Geometry, Relation, Result};
use geo_types::{Coord, Geometry as Shape};
use std::cell::Cell;

/// The nanoseconds for measuring one edge, and for the gap between two.
const EDGE_STEPS: usize = 5;
const PAIR_STEPS: usize = 60;

/// The least distance between two geometries that are not empty.
pub(super) fn distance(a: &Geometry, b: &Geometry, budget: &dyn Budget) -> Result<f64> {
    if let (Shape::Point(a), Shape::Point(b)) = (a.shape(), b.shape()) {
        return Ok(norm(a.0 - b.0));
    }
    if Relation::SfIntersects.holds(a, b, budget)? {
        return Ok(0.0);
    }

    let (smaller, larger) = if a.points() <= b.points() { (a, b) } else { (b, a) };
    let (walked, searched) = (smaller.edges(budget)?, larger.edges(budget)?);
    let least = Cell::new(f64::INFINITY);
    let mut meter = Meter::new(budget);
    for chain in
        [Role::Point, Role::Line, Role::Ring].into_iter().flat_map(|role| walked.chains(role))
    {
        for edge in chain.indexes().map(|index| walked.edge(chain.role, index)) {
            searched.visit_near(&edge.extent(), &least, &mut meter, |other, meter| {
                meter.add(PAIR_STEPS);
                least.set(least.get().min(gap_between(&edge, &other)));
            })?;
        }
    }
    meter.report()?;
    Ok(least.get())
}

/// The length of a line or a ring.
pub(super) fn length(path: &[Coord], budget: &dyn Budget) -> Result<f64> {
    budget.work(path.len() * EDGE_STEPS)?;
    Ok(path.windows(2).map(|edge| norm(edge[1] - edge[0])).sum::<f64>() + 0.0)
}

/// The sum of the areas of all polygons without their holes.
pub(super) fn area(geometry: &Geometry, budget: &dyn Budget) -> Result<f64> {
    budget.work(geometry.points() * EDGE_STEPS)?;
    let mut sum = 0.0;
    try_each_part(geometry.shape(), &mut |part| {
        if let Part::Polygon(_) = part {
            let without_holes = part.paths().map(ring_area).reduce(|shell, hole| shell - hole);
            // An overflow must stay NaN, which `max` would drop.
            sum += without_holes.map_or(0.0, |area| if area < 0.0 { 0.0 } else { area });
        }
        Ok::<_, crate::Error>(())
    })?;
    Ok(sum)
}

/// The corners are taken from the first one, because the coordinates of a grid are millions of
/// metres.
fn ring_area(ring: &[Coord]) -> f64 {
    let doubled = |edge: &[Coord]| cross(edge[0] - ring[0], edge[1] - ring[0]);
    ring.windows(2).map(doubled).sum::<f64>().abs() / 2.0
}

/// The distance between two edges that do not cross.
fn gap_between(a: &Edge, b: &Edge) -> f64 {
    let ends_to = |ends: &Edge, edge: &Edge| {
        gap_to_edge(ends.from, edge.from, edge.to).min(gap_to_edge(ends.to, edge.from, edge.to))
    };
    ends_to(a, b).min(ends_to(b, a))
}

/// The distance between a point and an edge.
pub(crate) fn gap_to_edge(point: Coord, from: Coord, to: Coord) -> f64 {
    let along = to - from;
    if dot(point - from, along) <= 0.0 {
        norm(point - from)
    } else if dot(point - to, along) >= 0.0 {
        norm(point - to)
    } else {
        cross(along, point - from).abs() / norm(along)
    }
}

impl Extent {
    /// The distance between two boxes.
    pub(crate) fn gap(&self, other: &Extent) -> f64 {
        let (ahead, behind) = (other.min - self.max, self.min - other.max);
        norm(Coord { x: ahead.x.max(behind.x).max(0.0), y: ahead.y.max(behind.y).max(0.0) })
    }
}

fn norm(vector: Coord) -> f64 {
    dot(vector, vector).sqrt()
}

fn dot(a: Coord, b: Coord) -> f64 {
    a.x * b.x + a.y * b.y
}

fn cross(a: Coord, b: Coord) -> f64 {
    a.x * b.y - a.y * b.x
}
