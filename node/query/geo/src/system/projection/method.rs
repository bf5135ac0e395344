//! The projections of the grids (IOGP, "Coordinate Conversions and Transformations including
//! Formulas", Guidance Note 7-2). Angles are in radians, and longitudes count from the central
//! meridian. Points are in metres, before the grid's origin is applied.

use super::Definition;
use super::ellipsoid::Ellipsoid;
use super::surfaces::{Cone, Gauss, Lambert, Transverse, angles, direction, tilted};
use libm::{asin, atan2, atanh, cos, log, sin, sincos};

/// The latitude of the turned sphere at which Křovák's cone touches it, in degrees.
const KROVAK_PARALLEL: f64 = 78.5;

#[derive(Debug)]
pub enum Method {
    Mercator {
        radius: f64,
    },
    Transverse(Transverse),
    Lambert(Lambert),
    /// `tip` is the [zone](Ellipsoid::zone) that would reach the tip of the cone.
    Albers {
        cone: Cone,
        tip: f64,
    },
    /// Lambert's projection with true areas, of a sphere with the area of the earth.
    Azimuthal {
        latitude: f64,
        radii: [f64; 2],
    },
    /// A projection of Gauss's sphere, after that is turned by a latitude.
    Oblique {
        sphere: Gauss,
        tilt: f64,
        surface: Surface,
    },
}

#[derive(Debug)]
pub enum Surface {
    Cylinder { radius: f64 },
    Stereographic { radius: f64 },
    Cone(Lambert),
}

impl Method {
    /// Returns none for a system of longitudes and latitudes.
    pub fn of(definition: Definition<'_>, earth: Ellipsoid) -> Option<Method> {
        let scale = definition.number("k").or(definition.number("k_0")).unwrap_or(1.0);
        let origin = definition.angle("lat_0");
        let first = definition.angle("lat_1");
        let second = definition.number("lat_2").map(f64::to_radians);
        let sphere = Gauss::new(earth, origin);
        let radius = scale * sphere.radius;
        let oblique = |tilt, surface| Method::Oblique { sphere, tilt, surface };
        let lambert = |opening, latitude| {
            let radius = scale * earth.parallel(latitude);
            Method::Lambert(Lambert::new(opening, earth.isometric(latitude), radius))
        };

        Some(match (definition.text("proj")?, second) {
            ("longlat", _) => return None,
            ("merc", _) => Method::Mercator { radius: scale * earth.radius },
            ("tmerc", _) => Method::Transverse(Transverse::new(earth, scale)),
            ("utm", _) => Method::Transverse(Transverse::new(earth, 0.9996)),
            ("stere", _) => lambert(origin.signum(), definition.angle("lat_ts")),
            ("lcc", None) => lambert(sin(first), first),
            ("lcc", Some(second)) => {
                let shrinking = log(earth.parallel(first) / earth.parallel(second));
                lambert(shrinking / (earth.isometric(second) - earth.isometric(first)), first)
            }
            ("aea", Some(second)) => Method::albers(earth, [first, second]),
            ("laea", _) => Method::azimuthal(earth, origin),
            ("somerc", _) => oblique(sphere.latitude, Surface::Cylinder { radius }),
            ("sterea", _) => oblique(sphere.latitude, Surface::Stereographic { radius }),
            ("krovak", _) => {
                let (sine, cosine) = sincos(KROVAK_PARALLEL.to_radians());
                let cone = Lambert::new(sine, atanh(sine), radius * cosine);
                oblique(-definition.angle("alpha"), Surface::Cone(cone))
            }
            (other, _) => panic!("no grid has the projection {other}"),
        })
    }

    fn albers(earth: Ellipsoid, parallels: [f64; 2]) -> Method {
        let radii = parallels.map(|latitude| earth.parallel(latitude) / earth.radius);
        let [first, second] = radii.map(|radius| radius * radius);
        let zones = parallels.map(|latitude| earth.zone(sin(latitude)));
        let opening = (first - second) / (zones[1] - zones[0]);
        Method::Albers { cone: Cone { opening }, tip: first / opening + zones[0] }
    }

    fn azimuthal(earth: Ellipsoid, origin: f64) -> Method {
        let radius = earth.radius * (earth.zone(1.0) / 2.0).sqrt();
        let latitude = asin(earth.zone(sin(origin)) / earth.zone(1.0));
        let stretch = earth.parallel(origin) / (radius * cos(latitude));
        Method::Azimuthal { latitude, radii: [radius * stretch, radius / stretch] }
    }

    /// Whether an area in the plane is that on the earth, everywhere.
    pub fn keeps_areas(&self) -> bool {
        matches!(self, Method::Albers { .. } | Method::Azimuthal { .. })
    }

    /// The northing of the latitude of origin. Křovák's grid counts from the tip of its cone.
    pub fn northing_of(&self, earth: Ellipsoid, origin: f64) -> f64 {
        match self {
            Method::Oblique { .. } => 0.0,
            _ => self.project(earth, [0.0, origin])[1],
        }
    }

    pub fn project(&self, earth: Ellipsoid, [longitude, latitude]: [f64; 2]) -> [f64; 2] {
        let conformal = || [longitude, earth.isometric(latitude)];
        match self {
            Method::Mercator { radius } => conformal().map(|angle| angle * radius),
            Method::Transverse(cylinder) => cylinder.project(conformal()),
            Method::Lambert(cone) => cone.project(conformal()),
            Method::Albers { cone, tip } => {
                let root = ((tip - earth.zone(sin(latitude))) / cone.opening).sqrt();
                cone.point(longitude, (earth.radius * root).copysign(cone.opening))
            }
            Method::Azimuthal { latitude: tilt, radii } => {
                let isometric = atanh(earth.zone(sin(latitude)) / earth.zone(1.0));
                let [x, y, z] = tilted(direction([longitude, isometric]), *tilt);
                let factor = (2.0 / (1.0 + x)).sqrt();
                [radii[0] * factor * y, radii[1] * factor * z]
            }
            Method::Oblique { sphere, tilt, surface } => {
                surface.project(tilted(sphere.project(conformal()), *tilt))
            }
        }
    }

    pub fn unproject(&self, earth: Ellipsoid, point: [f64; 2]) -> [f64; 2] {
        let conformal =
            |[longitude, isometric]: [f64; 2]| [longitude, earth.of_isometric(isometric)];
        match self {
            Method::Mercator { radius } => conformal(point.map(|metres| metres / radius)),
            Method::Transverse(cylinder) => conformal(cylinder.unproject(point)),
            Method::Lambert(cone) => conformal(cone.unproject(point)),
            Method::Albers { cone, tip } => {
                let [longitude, distance] = cone.place(point);
                let root = distance / earth.radius;
                [longitude, earth.of_zone(tip - cone.opening * root * root)]
            }
            Method::Azimuthal { latitude: tilt, radii } => {
                let [east, north] = [point[0] / radii[0], point[1] / radii[1]];
                let square = east * east + north * north;
                let factor = (1.0 - square / 4.0).sqrt();
                let [x, y, z] = tilted([1.0 - square / 2.0, factor * east, factor * north], -tilt);
                [atan2(y, x), earth.of_zone(z * earth.zone(1.0))]
            }
            Method::Oblique { sphere, tilt, surface } => {
                conformal(sphere.unproject(tilted(surface.unproject(point), -tilt)))
            }
        }
    }
}

impl Surface {
    fn project(&self, direction @ [x, y, z]: [f64; 3]) -> [f64; 2] {
        match self {
            Surface::Cylinder { radius } => angles(direction).map(|angle| angle * radius),
            Surface::Stereographic { radius } => [y, z].map(|own| 2.0 * radius * own / (1.0 + x)),
            Surface::Cone(cone) => cone.project(angles(direction)),
        }
    }

    /// The result need not have the length one.
    fn unproject(&self, point: [f64; 2]) -> [f64; 3] {
        match self {
            Surface::Cylinder { radius } => direction(point.map(|metres| metres / radius)),
            Surface::Stereographic { radius } => {
                let [east, north] = point.map(|metres| metres / radius);
                [1.0 - (east * east + north * north) / 4.0, east, north]
            }
            Surface::Cone(cone) => direction(cone.unproject(point)),
        }
    }
}
