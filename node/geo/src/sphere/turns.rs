//! Longitudes that differ by whole turns are different in the plane, and the same meridian on the
//! sphere.

use super::parts::{Part, each_part};
use crate::{Budget, Error, Geometry, Relation, Result};
use geo_types::{Coord, Geometry as Shape, LineString, Point, Polygon, Rect};

/// The turns around the axis that a geometry may span, if it is measured. The work for a distance
/// or a length grows with them.
const TURNS_MAX: u32 = 4;

/// The steps for copying one point.
const COPY_STEPS: usize = 10;

impl Geometry {
    /// Whether the longitudes span few enough turns for measures.
    #[inline]
    pub(crate) fn has_few_turns(&self) -> bool {
        self.extent().is_none_or(|extent| extent.width() <= f64::from(360 * TURNS_MAX))
    }

    /// Refuses a geometry whose longitudes span too many turns.
    #[inline]
    pub(crate) fn check_turns(&self) -> Result<()> {
        if self.has_few_turns() { Ok(()) } else { Err(too_many_turns()) }
    }
}

#[cold]
fn too_many_turns() -> Error {
    Error::TooLarge(format!(
        "the longitudes of a geometry span more than {} degrees, the limit for measuring it on \
         the earth; write them from -180 to 180",
        360 * TURNS_MAX
    ))
}

/// Whether two geometries intersect as they are written, or after one is moved by whole turns. Both
/// have few turns.
pub fn intersect(a: &Geometry, b: &Geometry, budget: &dyn Budget) -> Result<bool> {
    if Relation::SfIntersects.holds(a, b, budget)? {
        return Ok(true);
    }
    let Some((ours, theirs)) = a.extent().zip(b.extent()) else { return Ok(false) };
    let is_within_a_turn =
        ours.max().x - theirs.min().x < 360.0 && theirs.max().x - ours.min().x < 360.0;
    if is_within_a_turn {
        return Ok(false);
    }

    let first = libm::ceil((theirs.min().x - ours.max().x) / 360.0);
    for east in (0..=2 * TURNS_MAX).map(|turn| 360.0 * (first + f64::from(turn))) {
        if east == 0.0 || !boxes_meet(ours, east, theirs) {
            continue;
        }
        // Moving rounds the longitudes, so the order of the arguments must not decide which
        // geometry moves.
        let moves_a = a.points() < b.points() || (a.points() == b.points() && east < 0.0);
        let (copy, other) =
            if moves_a { (moved(a, east, budget)?, b) } else { (moved(b, -east, budget)?, a) };
        if Relation::SfIntersects.holds(&copy, other, budget)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether two boxes meet after the first is moved to the east.
fn boxes_meet(a: Rect, east: f64, b: Rect) -> bool {
    let longitudes_meet = b.min().x - a.max().x <= east && east <= b.max().x - a.min().x;
    east.is_finite() && longitudes_meet && a.min().y <= b.max().y && b.min().y <= a.max().y
}

/// The parts of a geometry, that many degrees further east.
fn moved(geometry: &Geometry, east: f64, budget: &dyn Budget) -> Result<Geometry> {
    budget.reserve(geometry.bytes())?;
    budget.work(geometry.points() * COPY_STEPS)?;
    let point = |point: &Coord| Coord { x: point.x + east, y: point.y };
    let line = |points: &[Coord]| LineString::from_iter(points.iter().map(point));

    let mut parts: Vec<Shape> = vec![];
    each_part(geometry.shape(), |part| {
        parts.push(match part {
            Part::Path([single]) => Point(point(single)).into(),
            Part::Path(points) => line(points).into(),
            Part::Polygon(polygon) => {
                let holes = polygon.interiors().iter().map(|hole| line(&hole.0));
                Polygon::new(line(&polygon.exterior().0), holes.collect()).into()
            }
        });
    });
    Ok(geometry.with_shape(Shape::GeometryCollection(parts.into())))
}
