//! The maps that several projections are made of. Angles are in radians, and longitudes count from
//! the central meridian.

use super::ellipsoid::Ellipsoid;
use libm::{asinh, atan2, cos, cosh, exp, hypot, log, sin, sincos, sinh, tanh};

/// The transverse Mercator projection, by Krüger's series (Karney, "Transverse Mercator with an
/// accuracy of a few nanometers", 2011). Four terms are true to micrometres near a zone.
#[derive(Debug)]
pub struct Transverse {
    /// The metres of a radian along the central meridian.
    radius: f64,
    ahead: [f64; 4],
    back: [f64; 4],
}

impl Transverse {
    pub fn new(earth: Ellipsoid, scale: f64) -> Transverse {
        let n = earth.flattening / (2.0 - earth.flattening);
        let series = |[a, b, c, d]: [f64; 4]| n * (a + n * (b + n * (c + n * d)));
        let ahead = [
            [1.0 / 2.0, -2.0 / 3.0, 5.0 / 16.0, 41.0 / 180.0],
            [0.0, 13.0 / 48.0, -3.0 / 5.0, 557.0 / 1440.0],
            [0.0, 0.0, 61.0 / 240.0, -103.0 / 140.0],
            [0.0, 0.0, 0.0, 49_561.0 / 161_280.0],
        ];
        let back = [
            [-1.0 / 2.0, 2.0 / 3.0, -37.0 / 96.0, 1.0 / 360.0],
            [0.0, -1.0 / 48.0, -1.0 / 15.0, 437.0 / 1440.0],
            [0.0, 0.0, -17.0 / 480.0, 37.0 / 840.0],
            [0.0, 0.0, 0.0, -4397.0 / 161_280.0],
        ];
        let meridian = 1.0 + series([0.0, 1.0 / 4.0, 0.0, 1.0 / 64.0]);
        let radius = scale * earth.radius / (1.0 + n) * meridian;
        Transverse { radius, ahead: ahead.map(series), back: back.map(series) }
    }

    /// The point of a longitude and an isometric latitude.
    pub fn project(&self, [longitude, isometric]: [f64; 2]) -> [f64; 2] {
        let (sine, cosine) = sincos(longitude);
        let height = sinh(isometric);
        let on_sphere = [asinh(sine / hypot(height, cosine)), atan2(height, cosine)];
        corrected(on_sphere, &self.ahead).map(|angle| angle * self.radius)
    }

    pub fn unproject(&self, point: [f64; 2]) -> [f64; 2] {
        let [east, north] = corrected(point.map(|metres| metres / self.radius), &self.back);
        let (sine, cosine) = sincos(north);
        let width = sinh(east);
        [atan2(width, cosine), asinh(sine / hypot(width, cosine))]
    }
}

/// Adds the sines of the even multiples of a complex number, each with its factor.
fn corrected([east, north]: [f64; 2], factors: &[f64; 4]) -> [f64; 2] {
    let (step_sine, step_cosine) = sincos(2.0 * north);
    let step_power = exp(2.0 * east);
    let (mut sine, mut cosine, mut power) = (0.0, 1.0, 1.0);
    let mut sum = [east, north];
    for factor in factors {
        (sine, cosine) =
            (sine * step_cosine + cosine * step_sine, cosine * step_cosine - sine * step_sine);
        power *= step_power;
        sum[0] += factor * cosine * (power - 1.0 / power) / 2.0;
        sum[1] += factor * sine * (power + 1.0 / power) / 2.0;
    }
    sum
}

/// A cone that is cut open, with its tip at the origin.
#[derive(Clone, Copy, Debug)]
pub struct Cone {
    /// The share of a full turn that it covers; negative if its tip is in the south.
    pub opening: f64,
}

impl Cone {
    /// The point of a longitude at a distance from the tip, which has the sign of the opening.
    pub fn point(self, longitude: f64, distance: f64) -> [f64; 2] {
        let (sine, cosine) = sincos(self.opening * longitude);
        [distance * sine, -distance * cosine]
    }

    /// The longitude and the distance of a point.
    pub fn place(self, [x, y]: [f64; 2]) -> [f64; 2] {
        let sign = self.opening.signum();
        [atan2(sign * x, -sign * y) / self.opening, sign * hypot(x, y)]
    }
}

/// Lambert's conformal cone. With an opening of one, it is the polar stereographic projection.
#[derive(Clone, Copy, Debug)]
pub struct Lambert {
    cone: Cone,
    /// The distance from the tip to the equator.
    equator: f64,
}

impl Lambert {
    /// The cone on which the parallel at an isometric latitude has the length of a circle with a
    /// radius.
    pub fn new(opening: f64, isometric: f64, radius: f64) -> Lambert {
        Lambert { cone: Cone { opening }, equator: radius / opening * exp(opening * isometric) }
    }

    /// The point of a longitude and an isometric latitude.
    pub fn project(self, [longitude, isometric]: [f64; 2]) -> [f64; 2] {
        self.cone.point(longitude, self.equator * exp(-self.cone.opening * isometric))
    }

    pub fn unproject(self, point: [f64; 2]) -> [f64; 2] {
        let [longitude, distance] = self.cone.place(point);
        [longitude, log(self.equator / distance) / self.cone.opening]
    }
}

/// Gauss's sphere, to which the earth is mapped with true angles, and most closely at one latitude.
#[derive(Clone, Copy, Debug)]
pub struct Gauss {
    pub radius: f64,
    /// Where that latitude is on the sphere.
    pub latitude: f64,
    stretch: f64,
    shift: f64,
}

impl Gauss {
    pub fn new(earth: Ellipsoid, latitude: f64) -> Gauss {
        let squared = earth.eccentricity_squared();
        let (sine, cosine) = sincos(latitude);
        let stretch =
            (1.0 + squared * (cosine * cosine) * (cosine * cosine) / (1.0 - squared)).sqrt();
        Gauss {
            radius: earth.radius * (1.0 - squared).sqrt() / (1.0 - squared * sine * sine),
            latitude: libm::asin(sine / stretch),
            stretch,
            shift: libm::atanh(sine / stretch) - stretch * earth.isometric(latitude),
        }
    }

    /// The direction of a longitude and an isometric latitude of the earth.
    pub fn project(self, [longitude, isometric]: [f64; 2]) -> [f64; 3] {
        direction([self.stretch * longitude, self.stretch * isometric + self.shift])
    }

    pub fn unproject(self, direction: [f64; 3]) -> [f64; 2] {
        let [longitude, isometric] = angles(direction);
        [longitude / self.stretch, (isometric - self.shift) / self.stretch]
    }
}

/// The point of the unit sphere with a longitude and an isometric latitude.
pub fn direction([longitude, isometric]: [f64; 2]) -> [f64; 3] {
    let secant = cosh(isometric);
    [cos(longitude) / secant, sin(longitude) / secant, tanh(isometric)]
}

/// The inverse of [`direction`].
pub fn angles([x, y, z]: [f64; 3]) -> [f64; 2] {
    [atan2(y, x), asinh(z / hypot(x, y))]
}

/// Turns the sphere, so that a latitude of the central meridian comes to the equator.
pub fn tilted([x, y, z]: [f64; 3], latitude: f64) -> [f64; 3] {
    let (sine, cosine) = sincos(latitude);
    [x * cosine + z * sine, y, z * cosine - x * sine]
}
