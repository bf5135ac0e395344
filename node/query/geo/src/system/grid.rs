//! National grids and older datums, and the conversion of a point between one of them and WGS 84.
//!
//! `grids.txt` lists them. Results are rounded to about a millimetre, which keeps them short.

use super::projection::{Projection, number};
use geo_types::{Coord, Rect};
use std::sync::{LazyLock, OnceLock};

/// The steps of the rounding in one degree, and in one metre or foot.
const STEPS_PER_DEGREE: f64 = 1e8;
const STEPS_PER_UNIT: f64 = 1e3;

/// Publishers use a grid beyond its official area, so it is converted up to so many degrees from
/// there.
const BEYOND_AREA_DEGREES: f64 = 10.0;

/// Far from its area, a projection or its inverse can return any numbers. A result counts if it
/// leads back to within this.
const ROUND_TRIP_UNITS: f64 = 1.0;
const ROUND_TRIP_DEGREES: f64 = 1e-3;

/// This projection has no points for the poles.
const MERCATOR: &str = "+proj=merc ";

static GRIDS: LazyLock<Vec<Grid>> = LazyLock::new(|| {
    include_str!("grids.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(Grid::parse)
        .collect()
});

/// A system of the EPSG that can be converted to longitudes and latitudes of WGS 84.
#[derive(Debug)]
pub(crate) struct Grid {
    pub code: u32,
    pub name: &'static str,
    pub has_y_first: bool,
    /// West, south, east and north, in degrees. The west is greater than the east if the area
    /// crosses the antimeridian.
    pub area: [f64; 4],
    /// The box in which lengths in the plane are within 0.45 % of those on the earth.
    true_plane: Option<Rect>,
    pub(crate) definition: &'static str,
    projection: OnceLock<Box<Projection>>,
}

impl Grid {
    pub fn of(code: u32) -> Option<&'static Grid> {
        let all = Grid::all();
        all.binary_search_by_key(&code, |grid| grid.code).ok().map(|position| &all[position])
    }

    /// All grids, by their codes.
    pub fn all() -> &'static [Grid] {
        &GRIDS
    }

    fn parse(line: &'static str) -> Grid {
        let columns = Vec::from_iter(line.split('|'));
        let [code, name, first_axis, area, true_plane, definition] = columns[..] else {
            panic!("a grid has six columns: {line}")
        };
        let sides = |text: &str| {
            <[f64; 4]>::try_from(Vec::from_iter(text.split_whitespace().map(number))).ok()
        };
        Grid {
            code: code.parse().expect("a code is a number"),
            name,
            has_y_first: first_axis == "north",
            area: sides(area).expect("an area has four sides"),
            true_plane: sides(true_plane)
                .map(|[west, south, east, north]| Rect::new([west, south], [east, north])),
            definition,
            projection: OnceLock::new(),
        }
    }

    /// The metres of one unit, if lengths in the plane are nearly those on the earth in a box, and
    /// up to so many metres from it.
    pub fn metres_per_unit(&self, extent: Rect, reach: f64) -> Option<f64> {
        let (plane, unit) = (self.true_plane?, self.projection().metres_per_unit);
        let margins = [extent.min() - plane.min(), plane.max() - extent.max()];
        margins.iter().all(|margin| margin.x.min(margin.y) * unit >= reach).then_some(unit)
    }

    /// The same for areas, which some projections keep everywhere.
    pub fn metres_per_unit_of_area(&self, extent: Rect) -> Option<f64> {
        let projection = self.projection();
        let is_on_earth =
            || extent.to_lines().iter().all(|side| self.unproject(side.start).is_some());
        self.metres_per_unit(extent, 0.0).or_else(|| {
            (projection.keeps_areas() && is_on_earth()).then_some(projection.metres_per_unit)
        })
    }

    pub fn has_degrees(&self) -> bool {
        self.projection().has_degrees()
    }

    /// The longitude and the latitude of a point; none if it is far from the area of the grid.
    pub fn unproject(&self, point: Coord) -> Option<Coord> {
        let place = Some(rounded(self.projection().unproject(point), STEPS_PER_DEGREE))
            .filter(|place| self.is_near(*place))?;
        let error = self.projection().project(place) - point;
        is_within(error, ROUND_TRIP_UNITS).then_some(place)
    }

    /// The point at a longitude and a latitude; none if that place is far from the area of the
    /// grid.
    pub fn project(&self, place: Coord) -> Option<Coord> {
        let steps = if self.has_degrees() { STEPS_PER_DEGREE } else { STEPS_PER_UNIT };
        let point =
            self.is_near(place).then(|| rounded(self.projection().project(place), steps))?;
        let error = self.projection().unproject(point) - place;
        let eastward = if place.y.abs() == 90.0 { 0.0 } else { crate::sphere::wrap(error.x) };
        is_within(Coord { x: eastward, ..error }, ROUND_TRIP_DEGREES).then_some(point)
    }

    fn is_near(&self, place: Coord) -> bool {
        let [west, south, east, north] = self.area;
        let width = if west <= east { east - west } else { east - west + 360.0 };
        let eastward = (place.x - west + BEYOND_AREA_DEGREES).rem_euclid(360.0);
        let latitudes =
            (south - BEYOND_AREA_DEGREES).max(-90.0)..=(north + BEYOND_AREA_DEGREES).min(90.0);
        let has_image = place.y.abs() < 90.0 || !self.definition.starts_with(MERCATOR);
        eastward <= width + 2.0 * BEYOND_AREA_DEGREES && latitudes.contains(&place.y) && has_image
    }

    fn projection(&self) -> &Projection {
        self.projection.get_or_init(|| Box::new(Projection::of(self.definition)))
    }
}

/// An error that is no number is not within any limit.
fn is_within(error: Coord, limit: f64) -> bool {
    error.x.abs() <= limit && error.y.abs() <= limit
}

/// Negative zero becomes zero.
fn rounded(point: Coord, steps: f64) -> Coord {
    [point.x, point.y].map(|number| (number * steps).round() / steps + 0.0).into()
}
