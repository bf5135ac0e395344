//! How two geometries lie to each other in the plane: the DE-9IM matrix, and the relations that are
//! patterns over it.
//!
//! A geometry is the union of its parts, so the polygons of a collection may overlap or share
//! edges. The boundary of lines follows the mod-2 rule. A polygon that is not valid covers the
//! points around which its rings wind. Every decision is exact: no point of intersection is ever
//! computed.
//!
//! Boxes, single points and rectangles decide where they can. Otherwise [`contacts`] finds the few
//! edges that matter, and [`walk`] follows each of them through both geometries. The work grows
//! with the edges that touch, not with the size of the larger geometry, and is reported to the
//! budget as it is done.
//!
//! `geo::Relate` is only the oracle of the tests. It can't be stopped, reads all edges of both
//! geometries for each pair, is wrong for overlapping members and empty parts, and panics on some
//! polygons that are not valid.

mod contacts;
mod locate;
mod matrix;
mod relation;
mod star;
#[cfg(test)]
pub(crate) mod tests;
mod walk;

pub use matrix::{Matrix, Pattern};
pub use relation::Relation;

use crate::edges::{Extent, Meter, Role};
use crate::{Budget, Geometry, Result};
use geo_types::{Coord, Geometry as Shape};
use matrix::{Dimension, Goal, Location};

/// The DE-9IM matrix of two geometries. Fails if they have no system in common, or if too many of
/// their edges cross.
pub fn relate(a: &Geometry, b: &Geometry, budget: &dyn Budget) -> Result<Matrix> {
    metered(a, b, budget, |a, b, meter| matrix(a, b, &Goal::WHOLE, meter))
}

impl Pattern {
    /// Whether the matrix of two geometries matches. Faster than [`relate`], because only the
    /// entries that matter are computed.
    pub fn holds(&self, a: &Geometry, b: &Geometry, budget: &dyn Budget) -> Result<bool> {
        metered(a, b, budget, |a, b, meter| self.is_met(a, b, meter))
    }

    fn is_met(&self, a: &Geometry, b: &Geometry, meter: &mut Meter<'_>) -> Result<bool> {
        if let (Some(a), Some(b)) = (extent(a), extent(b)) {
            let juts_out = |pattern: Pattern, inner, outer: Extent| {
                pattern.demands_cover() && !outer.contains(inner)
            };
            if juts_out(*self, &a, b) || juts_out(self.transposed(), &b, a) {
                return Ok(false);
            }
        }
        Ok(self.accepts(&matrix(a, b, &Goal::of(self), meter)?))
    }
}

#[inline]
fn metered<T>(
    a: &Geometry,
    b: &Geometry,
    budget: &dyn Budget,
    decide: impl FnOnce(&Geometry, &Geometry, &mut Meter<'_>) -> Result<T>,
) -> Result<T> {
    let both = a.in_one_system(b, budget)?;
    let aligned = crate::sphere::in_one_revolution(both, budget)?;
    as_written(aligned.as_deref().map_or(both, |[a, b]| [a, b]), budget, decide)
}

/// Whether two geometries have a point of the plane in common, whatever its longitude means.
pub(crate) fn intersect_as_written(
    a: &Geometry,
    b: &Geometry,
    budget: &dyn Budget,
) -> Result<bool> {
    as_written([a, b], budget, |a, b, meter| Relation::SfIntersects.is_met(a, b, meter))
}

#[inline]
fn as_written<T>(
    [a, b]: [&Geometry; 2],
    budget: &dyn Budget,
    decide: impl FnOnce(&Geometry, &Geometry, &mut Meter<'_>) -> Result<T>,
) -> Result<T> {
    let mut meter = Meter::new(budget);
    let answer = decide(a, b, &mut meter)?;
    meter.report()?;
    Ok(answer)
}

/// The matrix, at least as far as `goal` needs it.
fn matrix(a: &Geometry, b: &Geometry, goal: &Goal, meter: &mut Meter<'_>) -> Result<Matrix> {
    let budget = meter.budget;
    if !boxes_meet(a, b) {
        return Ok(Matrix::apart(dimensions(a, budget)?, dimensions(b, budget)?));
    }
    match (a.shape(), b.shape()) {
        (Shape::Point(point), _) => return matrix_of_point(point.0, b, meter),
        (_, Shape::Point(point)) => return Ok(matrix_of_point(point.0, a, meter)?.transposed()),
        _ => {}
    }
    if is_inside_of_rectangle(a, b, budget)? {
        return Ok(Matrix::enclosed(dimensions(a, budget)?));
    }
    if is_inside_of_rectangle(b, a, budget)? {
        return Ok(Matrix::enclosed(dimensions(b, budget)?).transposed());
    }
    if a.points() == b.points() && a.extent() == b.extent() {
        meter.spend(a.points())?;
        if a.shape() == b.shape() {
            return Ok(Matrix::equal(dimensions(a, budget)?));
        }
    }
    contacts::matrix(a, b, goal, meter)
}

fn matrix_of_point(point: Coord, other: &Geometry, meter: &mut Meter<'_>) -> Result<Matrix> {
    let location = locate::locate(other, point, meter)?;
    let is_all_of_other = extent(other) == Some(Extent::of(point));
    let rest =
        if is_all_of_other { [Dimension::Empty; 2] } else { dimensions(other, meter.budget)? };

    let mut matrix = Matrix::apart([Dimension::Empty; 2], rest);
    matrix.raise([Location::Interior, location], Dimension::Point);
    Ok(matrix)
}

fn is_inside_of_rectangle(inner: &Geometry, outer: &Geometry, budget: &dyn Budget) -> Result<bool> {
    let (Some(inside), Some(around)) = (extent(inner), extent(outer)) else { return Ok(false) };
    Ok(around.surrounds(inside.min)
        && around.surrounds(inside.max)
        && outer.edges(budget)?.is_rectangle())
}

/// The dimensions of the interior and of the boundary. Empty parts don't count.
fn dimensions(geometry: &Geometry, budget: &dyn Budget) -> Result<[Dimension; 2]> {
    if let Shape::Point(_) = geometry.shape() {
        return Ok([Dimension::Point, Dimension::Empty]);
    }
    let edges = geometry.edges(budget)?;
    Ok(match edges.highest_role() {
        None => [Dimension::Empty, Dimension::Empty],
        Some(Role::Point) => [Dimension::Point, Dimension::Empty],
        Some(Role::Line) if edges.ends().is_empty() => [Dimension::Line, Dimension::Empty],
        Some(Role::Line) => [Dimension::Line, Dimension::Point],
        Some(Role::Ring) => [Dimension::Area, Dimension::Line],
    })
}

#[inline]
fn boxes_meet(a: &Geometry, b: &Geometry) -> bool {
    extent(a).zip(extent(b)).is_some_and(|(a, b)| a.meets(&b))
}

#[inline]
fn extent(geometry: &Geometry) -> Option<Extent> {
    geometry.extent().map(Extent::from)
}
