//! The questions that need no matrix: where a point lies, and whether two geometries meet.

use super::star::Star;
use super::{Location, extent};
use crate::edges::{Extent, Meter};
use crate::{Geometry, Result};
use geo_types::{Coord, Geometry as Shape};
use std::ops::ControlFlow;

pub(super) fn locate(geometry: &Geometry, point: Coord, meter: &mut Meter<'_>) -> Result<Location> {
    let Some(extent) = extent(geometry).filter(|extent| extent.has(point)) else {
        return Ok(Location::Exterior);
    };
    if let Shape::Point(_) = geometry.shape() {
        return Ok(Location::Interior);
    }
    let budget = meter.budget;
    let edges = geometry.edges(budget)?;
    if edges.is_rectangle() {
        return Ok(if extent.surrounds(point) { Location::Interior } else { Location::Boundary });
    }

    let mut star = Star::default();
    let winding = edges.winding(point, meter, |edge| star.add(&edge, Some(point), budget))?;
    star.location(Some(point), winding, edges, meter)
}

/// Whether two geometries have a point in common: if a part of one begins in the other, or if two
/// edges touch.
pub(super) fn intersects(a: &Geometry, b: &Geometry, meter: &mut Meter<'_>) -> Result<bool> {
    let (small, large) = if a.points() <= b.points() { (a, b) } else { (b, a) };
    let (Some(small_extent), Some(large_extent)) = (extent(small), extent(large)) else {
        return Ok(false);
    };
    if !small_extent.meets(&large_extent) {
        return Ok(false);
    }
    if small.points() == 1 {
        return Ok(locate(large, small_extent.min, meter)? != Location::Exterior);
    }
    if begins_in(small, large, &large_extent, meter)? {
        return Ok(true);
    }

    let large_edges = large.edges(meter.budget)?;
    let touch = small.edges(meter.budget)?.visit(&large_extent, meter, |edge, meter| {
        large_edges.visit_touching(&edge, meter, |_| Ok(ControlFlow::Break(())))
    })?;
    Ok(touch.is_break() || begins_in(large, small, &small_extent, meter)?)
}

/// Whether a part of `inner` begins in `outer`, if `outer` has polygons.
fn begins_in(
    inner: &Geometry,
    outer: &Geometry,
    outer_extent: &Extent,
    meter: &mut Meter<'_>,
) -> Result<bool> {
    if !outer.edges(meter.budget)?.has_area() {
        return Ok(false);
    }
    let edges = inner.edges(meter.budget)?;
    let found = edges.visit_chains(outer_extent, meter, |chain, meter| {
        let is_outside = locate(outer, edges.points_of(chain)[0], meter)? == Location::Exterior;
        Ok(if is_outside { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    })?;
    Ok(found.is_break())
}
