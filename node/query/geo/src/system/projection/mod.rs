//! Converts a point between a grid and WGS 84, as its PROJ string says.
//!
//! All functions beyond arithmetic come from `libm`, so every platform gives the same bits. The
//! libraries for projections call the sine of the platform, so `proj4rs` is only the oracle of the
//! tests.

mod ellipsoid;
mod method;
mod surfaces;

use crate::sphere::wrap;
use ellipsoid::Ellipsoid;
use geo_types::Coord;
use method::Method;

const US_FOOT: f64 = 1200.0 / 3937.0;
/// The longitude of the meridian of Paris.
const PARIS: f64 = 2.337_229_166_666_667;

/// A PROJ string of `grids.txt`. A test converts points with each of them.
#[derive(Clone, Copy)]
struct Definition<'t>(&'t str);

impl<'t> Definition<'t> {
    /// The value of a parameter; empty for a flag.
    fn text(self, name: &str) -> Option<&'t str> {
        let mut parameters =
            self.0.split(' ').map(|word| word.split_once('=').unwrap_or((word, "")));
        parameters.find(|(own, _)| own[1..] == *name).map(|(_, value)| value)
    }

    fn number(self, name: &str) -> Option<f64> {
        self.text(name).map(number)
    }

    /// An angle in radians, which is 0 by default.
    fn angle(self, name: &str) -> f64 {
        self.number(name).unwrap_or(0.0).to_radians()
    }
}

pub fn number(text: &str) -> f64 {
    text.parse().expect("grids.txt has a number here")
}

#[derive(Debug)]
pub struct Projection {
    earth: Ellipsoid,
    /// The way to WGS 84; none if the datum counts as WGS 84.
    shift: Option<Shift>,
    /// The map; none for longitudes and latitudes.
    method: Option<Method>,
    /// The central meridian, in degrees.
    meridian: f64,
    /// What the grid adds to the point of the method, in metres.
    offset: [f64; 2],
    pub metres_per_unit: f64,
}

impl Projection {
    pub fn of(definition: &str) -> Projection {
        let definition = Definition(definition);
        let given = |name| definition.number(name).unwrap_or(0.0);
        let earth = match definition.text("ellps").or(definition.text("datum")) {
            Some(name) => Ellipsoid::named(name),
            None => {
                let flattening = definition.number("rf").map_or(0.0, f64::recip);
                Ellipsoid { radius: given("a"), flattening }
            }
        };
        let method = Method::of(definition, earth);

        let (meridian, [east, north]) = match (definition.number("zone"), definition.text("south"))
        {
            (Some(zone), None) => (6.0 * zone - 183.0, [5e5, 0.0]),
            (Some(zone), Some(_)) => (6.0 * zone - 183.0, [5e5, 1e7]),
            (None, _) => (given("lon_0"), [given("x_0"), given("y_0")]),
        };
        let origin = |method: &Method| method.northing_of(earth, definition.angle("lat_0"));
        Projection {
            earth,
            shift: definition.text("towgs84").filter(|shift| *shift != "0,0,0").map(Shift::parse),
            meridian: meridian + if definition.text("pm") == Some("paris") { PARIS } else { 0.0 },
            offset: [east, north - method.as_ref().map_or(0.0, origin)],
            method,
            metres_per_unit: if definition.text("units") == Some("us-ft") { US_FOOT } else { 1.0 },
        }
    }

    pub fn has_degrees(&self) -> bool {
        self.method.is_none()
    }

    /// Whether an area in the plane is that on the earth, everywhere.
    pub fn keeps_areas(&self) -> bool {
        self.method.as_ref().is_some_and(Method::keeps_areas)
    }

    /// The point at a longitude and a latitude of WGS 84. It is not finite if there is none.
    pub fn project(&self, place: Coord) -> Coord {
        let mut angles = [place.x, place.y];
        if let Some(shift) = &self.shift {
            let in_space = Ellipsoid::WGS_84.in_space(angles.map(f64::to_radians));
            angles = self.earth.of_space(shift.undo(in_space)).map(f64::to_degrees);
        }
        let Some(method) = &self.method else { return angles.into() };

        let own = [within_a_turn(angles[0] - self.meridian), angles[1]].map(f64::to_radians);
        (Coord::from(method.project(self.earth, own)) + self.offset.into()) / self.metres_per_unit
    }

    /// The inverse of [`Projection::project`].
    pub fn unproject(&self, point: Coord) -> Coord {
        let mut angles = [point.x, point.y];
        if let Some(method) = &self.method {
            let own = point * self.metres_per_unit - self.offset.into();
            let [longitude, latitude] =
                method.unproject(self.earth, own.into()).map(f64::to_degrees);
            angles = [within_a_turn(longitude + self.meridian), latitude];
        }
        let Some(shift) = &self.shift else { return angles.into() };

        let in_space = shift.apply(self.earth.in_space(angles.map(f64::to_radians)));
        Ellipsoid::WGS_84.of_space(in_space).map(f64::to_degrees).into()
    }
}

/// Both ends of the map keep their side, although millimetres are rounded.
fn within_a_turn(longitude: f64) -> f64 {
    if longitude.abs() <= 180.0 + 1e-7 { longitude.clamp(-180.0, 180.0) } else { wrap(longitude) }
}

/// Helmert's transformation of a datum to WGS 84, which turns the position by small angles.
#[derive(Debug)]
struct Shift {
    metres: [f64; 3],
    radians: [f64; 3],
    scale: f64,
}

impl Shift {
    /// Reads three metres, and perhaps three seconds of arc and parts per million.
    fn parse(text: &str) -> Shift {
        let mut numbers = text.split(',').map(number);
        let [x, y, z, turns @ .., parts]: [f64; 7] =
            std::array::from_fn(|_| numbers.next().unwrap_or(0.0));
        let radians = turns.map(|seconds| (seconds / 3600.0).to_radians());
        Shift { metres: [x, y, z], radians, scale: 1.0 + parts / 1e6 }
    }

    fn apply(&self, position: [f64; 3]) -> [f64; 3] {
        let turned = turned(position, self.radians);
        std::array::from_fn(|axis| self.metres[axis] + self.scale * turned[axis])
    }

    fn undo(&self, position: [f64; 3]) -> [f64; 3] {
        let moved = std::array::from_fn(|axis| (position[axis] - self.metres[axis]) / self.scale);
        turned(moved, self.radians.map(|angle| -angle))
    }
}

fn turned([x, y, z]: [f64; 3], [a, b, c]: [f64; 3]) -> [f64; 3] {
    [x + b * z - c * y, y + c * x - a * z, z + a * y - b * x]
}
