//! The boxes that a spatial index stores for a geometry, and the boxes in which it searches for the
//! neighbours of one.
//!
//! Relations and distances take an edge for the same straight line, so one stored box serves both.
//!
//! To cover a geometry with windows, its large parts are cut into strips from south to north. The
//! strips and the small parts are then divided into the groups that leave out the most area.

mod groups;
pub(crate) mod system_boxes;
#[cfg(test)]
mod tests;

pub use system_boxes::SystemBoxes;

use crate::sphere::parts::{Part, each_part};
use crate::sphere::{EARTH_RADIUS, sin_cos, wrap};
use crate::{Bounds, Geometry};
use geo_types::{Coord, Rect};

/// The least x and y, and the greatest x and y.
type Extent = [f64; 4];

const NOWHERE: Extent = [f64::INFINITY, f64::INFINITY, f64::NEG_INFINITY, f64::NEG_INFINITY];

/// The strips of one part.
const STRIPS_MAX: usize = 32;
/// A part is cut into strips if it has this share of the area of the boxes of all parts.
const STRIPS_SHARE: f64 = 1.0 / 16.0;
/// Many boxes are first merged by the cells of a grid with this many rows and columns.
const GRID: usize = 32;
/// A geometry of less than a kilometre gets a single window, because more searches would cost more
/// than its false candidates.
const TINY_DEGREES: f64 = 0.01;
/// Products of larger coordinates could overflow, so a geometry that has one gets a single window.
const COORDINATE_MAX: f64 = 1e30;
/// Covers the rounding of a coordinate or a distance: as a share of it, and in degrees.
const MARGIN: f64 = 1e-9;

impl Geometry {
    /// The box for an index, which is the extent; none if the geometry is empty.
    pub(crate) fn index_bounds(&self) -> Option<Bounds> {
        let mut extent = sides(self.extent()?);
        if self.is_beyond_antimeridian() {
            // A window may name its places by their usual longitudes.
            extent = union(extent, [-180.0, extent[1], 180.0, extent[3]]);
        }
        // Every distance from a geometry with too many turns fails, so every search must find it.
        let has_too_many_turns = self.is_on_sphere() && !self.has_few_turns();
        Some(if has_too_many_turns { Bounds::ALL } else { Bounds::around(extent) })
    }

    /// At most `max` boxes, but at least one, that cover the geometry in the plane, and its places
    /// at their usual longitudes. An empty geometry has none.
    pub(crate) fn windows(&self, max: usize) -> Vec<Bounds> {
        let mut usual = Vec::new();
        if let (Some(extent), true) = (self.extent(), self.is_beyond_antimeridian()) {
            widen(sides(extent), MARGIN, &mut usual);
            if usual.len() >= max {
                return vec![Bounds::ALL];
            }
        }
        self.cover(max - usual.len()).into_iter().map(Bounds::around).chain(usual).collect()
    }

    /// Boxes that meet the [`index_bounds`](Self::index_bounds) of every geometry in CRS84 whose
    /// distance from this one is at most `metres`, or fails. None if this geometry has no
    /// distances.
    ///
    /// There are at most `max` boxes. Four of them are outside of the usual longitudes and
    /// latitudes, where most indexes have nothing, and the antimeridian may cut a box in two. So
    /// the only box is the whole plane if `max` is less than 6.
    pub(crate) fn windows_within(&self, metres: f64, max: usize) -> Option<Vec<Bounds>> {
        if self.is_empty() || !self.is_on_sphere() || !self.has_few_turns() {
            return None;
        }
        let degrees = (metres.max(0.0) / EARTH_RADIUS).to_degrees() * (1.0 + MARGIN) + MARGIN;
        let Some(room) = max.checked_sub(4).filter(|room| *room >= 2) else {
            return Some(vec![Bounds::ALL]);
        };
        let mut windows = Vec::with_capacity(6);
        for count in [room, room / 2] {
            windows.clear();
            self.cover(count).into_iter().for_each(|extent| widen(extent, degrees, &mut windows));
            if windows.len() <= room {
                break;
            }
        }

        let all = windows.iter().copied().reduce(|a, b| a.union(&b))?;
        let (far, beyond_180, beyond_90) = (f32::INFINITY, 180_f32.next_up(), 90_f32.next_up());
        windows.extend([
            Bounds { min: [beyond_180, all.min[1]], max: [far, all.max[1]] },
            Bounds { min: [-far, all.min[1]], max: [-beyond_180, all.max[1]] },
            Bounds { min: [-far, beyond_90], max: [far, far] },
            Bounds { min: [-far, -far], max: [far, -beyond_90] },
        ]);
        Some(windows)
    }

    fn cover(&self, max: usize) -> Vec<Extent> {
        let Some(whole) = self.extent().map(sides) else { return Vec::new() };
        if let geo_types::Geometry::Point(_) = self.shape() {
            return vec![whole];
        }
        let (mut all, mut parts, mut areas) = (NOWHERE, 0, 0.0);
        each_part(self.shape(), |part| {
            let extent = part_extent(part);
            if extent != NOWHERE {
                all = union(all, extent);
                parts += 1;
                areas += area(extent, 0.0);
            }
        });
        let is_tiny =
            self.system().is_geographic() && (all[2] - all[0]).max(all[3] - all[1]) < TINY_DEGREES;
        if max <= 1 || is_tiny || whole.iter().any(|side| side.abs() > COORDINATE_MAX) {
            return vec![all];
        }

        let mut boxes =
            if parts > GRID * GRID / 4 { vec![NOWHERE; GRID * GRID] } else { Vec::new() };
        let has_grid = !boxes.is_empty();
        each_part(self.shape(), |part| {
            let extent = part_extent(part);
            if extent == NOWHERE {
                return;
            }
            if area(extent, 0.0) > areas * STRIPS_SHARE {
                boxes.extend(strips(part, extent, max.saturating_mul(2).min(STRIPS_MAX)));
            } else if has_grid {
                let cell = &mut boxes[grid_line(extent, all, 0) * GRID + grid_line(extent, all, 1)];
                *cell = union(*cell, extent);
            } else {
                boxes.push(extent);
            }
        });
        boxes.retain(|extent| *extent != NOWHERE);
        groups::group(&mut boxes, all, max)
    }
}

fn part_extent(part: Part<'_>) -> Extent {
    part.paths()
        .flatten()
        .fold(NOWHERE, |extent, point| union(extent, [point.x, point.y, point.x, point.y]))
}

/// Cuts the box of a part into strips, each from the lowest to the highest edge in it. The inside
/// of a polygon is between these edges.
fn strips(part: Part<'_>, [west, _, east, _]: Extent, count: usize) -> Vec<Extent> {
    let border = |strip: usize| {
        if strip == count {
            east
        } else {
            (west + (east - west) * (strip as f64 / count as f64)).min(east)
        }
    };
    let mut strips = Vec::from_iter(
        (0..count).map(|strip| [border(strip), NOWHERE[1], border(strip + 1), NOWHERE[3]]),
    );

    let mut first = 0;
    for path in part.paths() {
        for (from, to) in path.iter().zip(path.iter().skip(1).chain(path.last())) {
            let (left, right) = if from.x <= to.x { (*from, *to) } else { (*to, *from) };
            while first > 0 && strips[first - 1][2] >= left.x {
                first -= 1;
            }
            while strips[first][2] < left.x {
                first += 1;
            }
            for strip in strips[first..].iter_mut().take_while(|strip| strip[0] <= right.x) {
                let [low, high] = heights(left, right, [strip[0], strip[2]]);
                strip[1] = strip[1].min(low);
                strip[3] = strip[3].max(high);
            }
        }
    }
    strips.retain(|strip| strip[1] <= strip[3]);
    strips
}

/// The least and the greatest y of a straight edge between two values of x.
fn heights(left: Coord, right: Coord, [west, east]: [f64; 2]) -> [f64; 2] {
    let (low, high) = (left.y.min(right.y), left.y.max(right.y));
    if west <= left.x && right.x <= east {
        return [low, high];
    }
    let at = |x: f64| left.y + (right.y - left.y) * ((x - left.x) / (right.x - left.x));
    let (first, last) = (at(west.max(left.x)), at(east.min(right.x)));
    let margin = (low.abs() + high.abs()) * MARGIN;
    [(first.min(last) - margin).max(low), (first.max(last) + margin).min(high)]
}

/// The column or the row of the grid in which a box begins.
fn grid_line(extent: Extent, all: Extent, axis: usize) -> usize {
    let share = (extent[axis] - all[axis]) / (all[axis + 2] - all[axis]);
    ((share * GRID as f64) as usize).min(GRID - 1)
}

/// Adds the boxes of all points within an angle of a box, with longitudes from -180 to 180.
fn widen([west, south, east, north]: Extent, degrees: f64, windows: &mut Vec<Bounds>) {
    let furthest = south.abs().max(north.abs());
    let reach = if furthest + degrees < 90.0 {
        libm::asin((sin_cos(degrees).0 / sin_cos(furthest).1).min(1.0)).to_degrees()
    } else {
        f64::INFINITY
    };
    let (south, north) = ((south - degrees).max(-90.0), (north + degrees).min(90.0));
    let mut add = |west, east| windows.push(Bounds::around([west, south, east, north]));

    let (west, east) = (wrap(west) - reach, wrap(west) + (east - west) + reach);
    if east - west >= 360.0 {
        add(-180.0, 180.0);
    } else if west <= -180.0 {
        add(-180.0, east);
        add(west + 360.0, 180.0);
    } else if east >= 180.0 {
        add(west, 180.0);
        add(-180.0, east - 360.0);
    } else {
        add(west, east);
    }
}

fn sides(rectangle: Rect) -> Extent {
    [rectangle.min().x, rectangle.min().y, rectangle.max().x, rectangle.max().y]
}

fn union(a: Extent, b: Extent) -> Extent {
    [a[0].min(b[0]), a[1].min(b[1]), a[2].max(b[2]), a[3].max(b[3])]
}

/// The area of a box whose sides are longer by `padding`.
fn area(extent: Extent, padding: f64) -> f64 {
    (extent[2] - extent[0] + padding) * (extent[3] - extent[1] + padding)
}
