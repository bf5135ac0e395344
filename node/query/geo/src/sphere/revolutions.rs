//! Longitudes that differ by whole revolutions are different in the plane, and the same meridian on
//! the sphere.

use super::parts::{Part, each_part};
use crate::relate::intersect_as_written;
use crate::{Budget, Error, Geometry, Result};
use geo_types::{Coord, Geometry as Shape, LineString, Point, Polygon, Rect};
use std::borrow::Cow;

/// The revolutions around the axis that a geometry may span, if it is measured. The work for a
/// distance or a length grows with them.
const REVOLUTIONS_MAX: u32 = 4;

/// The steps for copying one point.
const COPY_STEPS: usize = 10;

impl Geometry {
    /// Whether the longitudes span few enough revolutions for measures.
    #[inline]
    pub(crate) fn has_few_turns(&self) -> bool {
        self.extent().is_none_or(|extent| extent.width() <= f64::from(360 * REVOLUTIONS_MAX))
    }

    /// Whether the geometry is a place on the earth that is written with a longitude beyond 180°.
    #[inline]
    pub(crate) fn is_beyond_antimeridian(&self) -> bool {
        let is_beyond = |extent: Rect| extent.min().x < -180.0 || extent.max().x > 180.0;
        self.extent().is_some_and(is_beyond) && self.is_on_sphere() && self.has_few_turns()
    }

    /// The same places with longitudes from -180 to 180. The first call cuts the geometry.
    fn within_one_turn(&self, budget: &dyn Budget) -> Result<&Geometry> {
        let (Some(extent), true) = (self.extent(), self.is_beyond_antimeridian()) else {
            return Ok(self);
        };
        if let Some(known) = self.degrees.get() {
            return Ok(known);
        }
        let mut pieces = Vec::new();
        for east in meeting_revolutions(Rect::new([-180.0, -90.0], [180.0, 90.0]), extent) {
            let revolution = Rect::new([east - 180.0, -90.0], [east + 180.0, 90.0]);
            pieces.push(moved(&self.clipped(revolution, budget)?, -east, budget)?.shape().clone());
        }
        let whole = self.with_shape(Shape::GeometryCollection(pieces.into()));
        Ok(self.degrees.get_or_init(|| Box::new(whole)))
    }

    /// The same places in at most one revolution, so that what overlaps on the earth does so in the
    /// plane.
    pub(crate) fn without_overlapping_turns(&self, budget: &dyn Budget) -> Result<&Geometry> {
        match self.extent() {
            Some(extent) if extent.width() > 360.0 => self.within_one_turn(budget),
            _ => Ok(self),
        }
    }

    /// The stretches of a meridian along which valid polygons meet themselves after a whole
    /// revolution.
    pub(crate) fn seam(&self) -> Vec<[Coord; 2]> {
        let Some(extent) = self.extent().filter(|extent| extent.width() == 360.0) else {
            return Vec::new();
        };
        let sides = [extent.min().x, extent.max().x];
        let mut ends = Vec::new();
        each_part(self.shape(), |part| {
            for edge in part.paths().flat_map(|ring| ring.windows(2)) {
                let (from, to) = (edge[0], edge[1]);
                if from.x == to.x && sides.contains(&from.x) {
                    ends.extend([(from.y.min(to.y), 1), (from.y.max(to.y), -1)]);
                }
            }
        });
        ends.sort_by(|a, b| a.0.total_cmp(&b.0));

        let (mut open, mut seam) = (0, Vec::new());
        for pair in ends.windows(2) {
            open += pair[0].1;
            if open == 2 {
                seam.push([pair[0].0, pair[1].0].map(|y| Coord { x: sides[0], y }));
            }
        }
        seam
    }

    /// Refuses a geometry whose longitudes span too many revolutions.
    #[inline]
    pub(crate) fn check_turns(&self) -> Result<()> {
        if self.has_few_turns() { Ok(()) } else { Err(too_many_revolutions()) }
    }
}

#[cold]
fn too_many_revolutions() -> Error {
    Error::TooLarge(format!(
        "the longitudes of a geometry span more than {} degrees, the limit for measuring it on \
         the earth; write them from -180 to 180",
        360 * REVOLUTIONS_MAX
    ))
}

/// Two geometries of one system, so that they meet in the plane where they meet on the earth.
/// Returns none if they do so as they are written.
#[inline]
pub fn in_one_revolution<'g>(
    [a, b]: [&'g Geometry; 2],
    budget: &dyn Budget,
) -> Result<Option<Box<[Cow<'g, Geometry>; 2]>>> {
    let is_placed = |own: &Geometry| own.is_on_sphere() && own.has_few_turns();
    let may_move =
        a.is_beyond_antimeridian() && is_placed(b) || b.is_beyond_antimeridian() && is_placed(a);
    if !may_move {
        return Ok(None);
    }
    let Some((ours, theirs)) = a.extent().zip(b.extent()) else { return Ok(None) };
    Ok(Some(Box::new(match Vec::from_iter(meeting_revolutions(ours, theirs))[..] {
        [] | [0.0] => return Ok(None),
        [east] => brought_together([a, b], east, budget)?,
        _ => [a.within_one_turn(budget)?, b.within_one_turn(budget)?].map(Cow::Borrowed),
    })))
}

/// Whether two geometries intersect as they are written, or after one is moved by whole
/// revolutions. Both have few revolutions.
pub fn intersect(a: &Geometry, b: &Geometry, budget: &dyn Budget) -> Result<bool> {
    if intersect_as_written(a, b, budget)? {
        return Ok(true);
    }
    let Some((ours, theirs)) = a.extent().zip(b.extent()) else { return Ok(false) };
    let is_within_a_turn =
        ours.max().x - theirs.min().x < 360.0 && theirs.max().x - ours.min().x < 360.0;
    if is_within_a_turn {
        return Ok(false);
    }

    for east in meeting_revolutions(ours, theirs).filter(|east| *east != 0.0) {
        let [a, b] = brought_together([a, b], east, budget)?;
        if intersect_as_written(&a, &b, budget)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The whole revolutions to the east, in degrees, after which the first box meets the second.
fn meeting_revolutions(a: Rect, b: Rect) -> impl Iterator<Item = f64> {
    let first = libm::ceil((b.min().x - a.max().x) / 360.0);
    let all =
        (0..=2 * REVOLUTIONS_MAX).map(move |revolution| 360.0 * (first + f64::from(revolution)));
    all.filter(move |east| boxes_meet(a, *east, b))
}

/// Moves the first geometry to the east, or the second one as far to the west. That rounds the
/// longitudes, so the order of the arguments must not decide which geometry moves.
fn brought_together<'g>(
    [a, b]: [&'g Geometry; 2],
    east: f64,
    budget: &dyn Budget,
) -> Result<[Cow<'g, Geometry>; 2]> {
    let moves_a = a.points() < b.points() || (a.points() == b.points() && east < 0.0);
    Ok(match moves_a {
        true => [Cow::Owned(moved(a, east, budget)?), Cow::Borrowed(b)],
        false => [Cow::Borrowed(a), Cow::Owned(moved(b, -east, budget)?)],
    })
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
