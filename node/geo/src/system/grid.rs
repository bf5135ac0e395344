//! National grids and older datums, and the conversion of a point between one of them and WGS 84.
//!
//! `grids.txt` lists them, and `proj4rs` computes. That library calls the sine of the platform,
//! whose last bit may differ between machines. So each result is rounded to about a millimetre,
//! which is a million times coarser than such a difference.

use geo_types::Coord;
use proj4rs::Proj;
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

/// Mercator's metres are true only at the equator, so its lengths mean nothing.
const MERCATOR: &str = "+proj=merc ";
const DEGREES: &str = "+proj=longlat ";

static GRIDS: LazyLock<Vec<Grid>> = LazyLock::new(|| {
    include_str!("grids.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(Grid::parse)
        .collect()
});

static WGS_84: LazyLock<Proj> = LazyLock::new(|| projection("+proj=longlat +datum=WGS84"));

/// A system of the EPSG that can be converted to longitudes and latitudes of WGS 84.
#[derive(Debug)]
pub(crate) struct Grid {
    pub code: u32,
    pub name: &'static str,
    pub has_y_first: bool,
    /// West, south, east and north, in degrees. The west is greater than the east if the area
    /// crosses the antimeridian.
    pub area: [f64; 4],
    definition: &'static str,
    projection: OnceLock<Box<Proj>>,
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
        let [code, name, first_axis, area, definition] = columns[..] else {
            panic!("a grid has five columns: {line}")
        };
        let mut sides = area.split(' ').map(|side| side.parse().expect("a side is a number"));
        Grid {
            code: code.parse().expect("a code is a number"),
            name,
            has_y_first: first_axis == "north",
            area: std::array::from_fn(|_| sides.next().expect("an area has four sides")),
            definition,
            projection: OnceLock::new(),
        }
    }

    /// The metres of one unit, if lengths in the plane of the grid are nearly those on the earth.
    pub fn metres_per_unit(&self) -> Option<f64> {
        (!self.has_degrees() && !self.definition.starts_with(MERCATOR))
            .then(|| self.projection().to_meter())
    }

    pub fn has_degrees(&self) -> bool {
        self.definition.starts_with(DEGREES)
    }

    /// The longitude and the latitude of a point; none if it is far from the area of the grid.
    pub fn unproject(&self, point: Coord) -> Option<Coord> {
        let place = Grid::convert(self.projection(), &WGS_84, point)
            .filter(|place| self.is_near(*place))?;
        let error = Grid::convert(&WGS_84, self.projection(), place)? - point;
        (error.x.abs().max(error.y.abs()) <= ROUND_TRIP_UNITS).then_some(place)
    }

    /// The point at a longitude and a latitude; none if that place is far from the area of the
    /// grid.
    pub fn project(&self, place: Coord) -> Option<Coord> {
        let point =
            self.is_near(place).then(|| Grid::convert(&WGS_84, self.projection(), place))??;
        let error = Grid::convert(self.projection(), &WGS_84, point)? - place;
        let eastward = if place.y.abs() == 90.0 { 0.0 } else { crate::sphere::wrap(error.x) };
        (eastward.abs().max(error.y.abs()) <= ROUND_TRIP_DEGREES).then_some(point)
    }

    fn is_near(&self, place: Coord) -> bool {
        let [west, south, east, north] = self.area;
        let width = if west <= east { east - west } else { east - west + 360.0 };
        let eastward = (place.x - west + BEYOND_AREA_DEGREES).rem_euclid(360.0);
        let latitudes =
            (south - BEYOND_AREA_DEGREES).max(-90.0)..=(north + BEYOND_AREA_DEGREES).min(90.0);
        eastward <= width + 2.0 * BEYOND_AREA_DEGREES && latitudes.contains(&place.y)
    }

    fn convert(from: &Proj, to: &Proj, point: Coord) -> Option<Coord> {
        let input = |number: f64| if from.is_latlong() { number.to_radians() } else { number };
        let output = |number: f64| match to.is_latlong() {
            true => rounded(number.to_degrees(), STEPS_PER_DEGREE),
            false => rounded(number, STEPS_PER_UNIT),
        };
        // The library fails for a point that has no image.
        let (x, y) =
            proj4rs::adaptors::transform_xy(from, to, input(point.x), input(point.y)).ok()?;
        (x.is_finite() && y.is_finite()).then(|| Coord { x: output(x), y: output(y) })
    }

    fn projection(&self) -> &Proj {
        self.projection.get_or_init(|| Box::new(projection(self.definition)))
    }
}

fn projection(definition: &str) -> Proj {
    Proj::from_proj_string(definition).expect("a test converts points of each grid")
}

/// Negative zero becomes zero.
fn rounded(number: f64, steps: f64) -> f64 {
    (number * steps).round() / steps + 0.0
}
