//! Trigonometry in degrees, which is exact at the poles, the equator and the antimeridian.

use geo_types::Coord;

/// The sine and the cosine of an angle from -720 to 720 degrees.
#[inline]
pub fn sin_cos(degrees: f64) -> (f64, f64) {
    // Whole quarters of a turn are taken off without rounding.
    let quarters = (degrees * (1.0 / 90.0) + 0.5_f64.copysign(degrees)) as i32;
    let (sin, cos) = libm::sincos((degrees - 90.0 * f64::from(quarters)).to_radians());
    match quarters & 3 {
        0 => (sin, cos),
        1 => (cos, -sin),
        2 => (-sin, -cos),
        _ => (-cos, sin),
    }
}

/// The same meridian as a longitude from -180 up to, but without, 180. Nothing is rounded.
#[inline]
pub fn wrap(longitude: f64) -> f64 {
    let rest = if longitude.abs() < 360.0 { longitude } else { libm::fmod(longitude, 360.0) };
    if rest >= 180.0 {
        rest - 360.0
    } else if rest < -180.0 {
        rest + 360.0
    } else {
        rest
    }
}

/// The degrees to the east on the shorter way between two longitudes. Half a turn keeps the
/// direction in which it is written.
#[inline]
pub fn eastward(from: f64, to: f64) -> f64 {
    let written = to - from;
    if written.abs() <= 180.0 { written } else { wrap(wrap(to) - wrap(from)) }
}

/// The central angle between two points, in radians.
///
/// The haversine of the angle and its complement to 1 are both sums of squares here. So neither
/// cancels, and the result is accurate for neighbours and for antipodes.
#[inline]
pub fn between(a: Coord, b: Coord) -> f64 {
    let (sin_east, cos_east) = squared_sin_cos(eastward(a.x, b.x) / 2.0);
    let (sin_north, cos_north) = squared_sin_cos((a.y - b.y) / 2.0);
    let (sin_middle, cos_middle) = squared_sin_cos((a.y + b.y) / 2.0);

    let haversine = sin_north * cos_east + cos_middle * sin_east;
    let complement = cos_north * cos_east + sin_middle * sin_east;
    2.0 * libm::atan((haversine / complement).sqrt())
}

/// The squares of the sine and the cosine of an angle from -90 to 90 degrees. The greater one
/// follows from the lesser without loss.
#[inline]
fn squared_sin_cos(degrees: f64) -> (f64, f64) {
    let degrees = degrees.abs();
    let sin = libm::sin(degrees.min(90.0 - degrees).to_radians());
    let lesser = sin * sin;
    if degrees <= 45.0 { (lesser, 1.0 - lesser) } else { (1.0 - lesser, lesser) }
}
