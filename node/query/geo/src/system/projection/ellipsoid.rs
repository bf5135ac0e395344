//! The shape of the earth in a datum, and the latitudes by which projections map it to a sphere.

use libm::{asin, asinh, atan, atan2, atanh, hypot, sin, sincos, sinh, tan};

/// Each step of an iteration gains two digits, because the square of an eccentricity is below 0.01.
const STEPS: usize = 7;

#[derive(Clone, Copy, Debug)]
pub struct Ellipsoid {
    /// The radius of the equator, in metres.
    pub radius: f64,
    pub flattening: f64,
}

impl Ellipsoid {
    pub const WGS_84: Ellipsoid =
        Ellipsoid { radius: 6_378_137.0, flattening: 1.0 / 298.257_223_563 };

    /// The ellipsoid with a name of PROJ.
    pub fn named(name: &str) -> Ellipsoid {
        let (radius, inverse_flattening) = match name {
            "WGS84" => return Ellipsoid::WGS_84,
            "GRS80" | "NAD83" => (6_378_137.0, 298.257_222_101),
            "GRS67" => (6_378_160.0, 298.247_167_427),
            "airy" => (6_377_563.396, 299.324_964_6),
            "bessel" => (6_377_397.155, 299.152_812_8),
            "clrk80ign" => (6_378_249.2, 293.466_021_293_627),
            "intl" => (6_378_388.0, 297.0),
            "krass" => (6_378_245.0, 298.3),
            _ => panic!("no grid has the ellipsoid {name}"),
        };
        Ellipsoid { radius, flattening: 1.0 / inverse_flattening }
    }

    pub fn eccentricity_squared(self) -> f64 {
        self.flattening * (2.0 - self.flattening)
    }

    /// The radius of curvature from east to west, at the latitude with a sine.
    pub fn normal(self, sine: f64) -> f64 {
        self.radius / (1.0 - self.eccentricity_squared() * sine * sine).sqrt()
    }

    /// The radius of the parallel at a latitude.
    pub fn parallel(self, latitude: f64) -> f64 {
        let (sine, cosine) = sincos(latitude);
        self.normal(sine) * cosine
    }

    /// The northing of Mercator's projection, in radii. It is finite also at the poles.
    pub fn isometric(self, latitude: f64) -> f64 {
        asinh(tan(latitude)) - self.isometric_lag(sin(latitude))
    }

    /// The inverse of [`Ellipsoid::isometric`].
    pub fn of_isometric(self, isometric: f64) -> f64 {
        let on_sphere =
            (0..STEPS).fold(isometric, |own, _| isometric + self.isometric_lag(libm::tanh(own)));
        atan(sinh(on_sphere))
    }

    fn isometric_lag(self, sine: f64) -> f64 {
        let eccentricity = self.eccentricity_squared().sqrt();
        eccentricity * atanh(eccentricity * sine)
    }

    /// The area from the equator to the latitude with a sine, over that of the equator's disc.
    pub fn zone(self, sine: f64) -> f64 {
        let squared = self.eccentricity_squared();
        let sum = sine / (1.0 - squared * sine * sine) + self.isometric_lag(sine) / squared;
        (1.0 - squared) * sum
    }

    /// The latitude up to which a [zone](Ellipsoid::zone) reaches.
    pub fn of_zone(self, zone: f64) -> f64 {
        let slope = self.zone(1.0);
        asin((0..STEPS).fold(zone / slope, |sine, _| sine + (zone - self.zone(sine)) / slope))
    }

    /// The place of a longitude and a latitude in space, from the centre of the earth.
    pub fn in_space(self, [longitude, latitude]: [f64; 2]) -> [f64; 3] {
        let (sine, cosine) = sincos(latitude);
        let (east, ahead) = sincos(longitude);
        let normal = self.normal(sine);
        let polar = normal * (1.0 - self.eccentricity_squared());
        [normal * cosine * ahead, normal * cosine * east, polar * sine]
    }

    /// The longitude and the latitude of a place near the surface (Bowring, 1976).
    pub fn of_space(self, [x, y, z]: [f64; 3]) -> [f64; 2] {
        let (from_axis, ratio) = (hypot(x, y), 1.0 - self.flattening);
        let (sine, cosine) = sincos(atan2(z, from_axis * ratio));
        let offset = self.eccentricity_squared() * self.radius;
        let north = z + offset / ratio * sine * sine * sine;
        [atan2(y, x), atan2(north, from_axis - offset * cosine * cosine * cosine)]
    }
}
