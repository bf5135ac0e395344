//! Coordinate reference systems, known by their IRIs.
//!
//! There are three kinds. Longitudes and latitudes within two metres of WGS 84 count as one system.
//! A [`Grid`] has a conversion to these. Of any other system, such as that of the Moon, only the
//! name is known, so its geometries meet only one another.

mod grid;
mod projection;

pub(crate) use grid::Grid;

use std::sync::Arc;

const CRS84: &str = "http://www.opengis.net/def/crs/OGC/1.3/CRS84";
const EPSG: &str = "http://www.opengis.net/def/crs/EPSG/0/";

/// Wikidata names the globe of a place where GeoSPARQL has the system.
const WIKIDATA_EARTH: &str = "http://www.wikidata.org/entity/Q2";

/// The systems of the EPSG whose latitudes and longitudes are within about two metres of WGS 84:
/// WGS 84, ETRS89 and its national forms, NAD83, SIRGAS 2000, GDA94, GDA2020, NZGD2000, JGD2011 and
/// CGCS2000.
const NEAR_WGS_84: [u32; 16] = [
    4326, 4979, 4258, 4937, 4171, 4619, 6706, 4269, 4617, 6318, 4674, 4283, 7844, 4167, 6668, 4490,
];

/// The coordinate reference system of a geometry.
///
/// Systems that differ only in the order in which literals have the axes are equal. In memory, x is
/// the longitude or the easting.
#[derive(Clone, Debug, Default)]
pub struct System(Name);

#[derive(Clone, Debug, Default)]
enum Name {
    #[default]
    Crs84,
    /// One of [`NEAR_WGS_84`].
    LatitudeFirst(u32),
    Grid(&'static Grid),
    Other(Arc<str>),
}

impl System {
    /// The system that `iri` names. Those of the EPSG and the OGC are known in their usual
    /// spellings, also as URNs.
    pub fn named(iri: &str) -> Self {
        let is_one_of = |code, names: &[&str]| names.iter().any(|name| is(code, name));
        let other = || Self(Name::Other(iri.into()));
        match authority_and_code(iri) {
            Some((authority, code)) if is(authority, "EPSG") => {
                code.parse().map_or_else(|_| other(), Self::of_epsg)
            }
            Some((authority, code))
                if is(authority, "OGC") && is_one_of(code, &["CRS84", "CRS84h", "CRS83"]) =>
            {
                Self::default()
            }
            Some((authority, "84")) if is(authority, "CRS") => Self::default(),
            // The Ordnance Survey's names of the British National Grid.
            Some(("os" | "osgb", "BNG")) => Self::of_epsg(27700),
            // The names of the German cadastre.
            _ if iri == "urn:adv:crs:ETRS89_UTM32" => Self::of_epsg(25832),
            _ if iri == "urn:adv:crs:ETRS89_UTM33" => Self::of_epsg(25833),
            _ if iri == WIKIDATA_EARTH => Self::default(),
            _ => other(),
        }
    }

    /// Whether each point of the system with this name has a third number.
    pub(crate) fn has_heights(iri: &str) -> bool {
        authority_and_code(iri).is_some_and(|(_, code)| {
            ["4979", "4937", "7415", "7405", "CRS84h"].iter().any(|own| is(code, own))
        })
    }

    /// The system of a code where x comes first, as in PostGIS's `SRID=code;`. The code 0 names no
    /// system.
    pub(crate) fn of_srid(code: u32) -> Self {
        if matches!(code, 0 | 4326) { Self::default() } else { Self::of_epsg(code) }
    }

    fn of_epsg(code: u32) -> Self {
        if NEAR_WGS_84.contains(&code) {
            return Self(Name::LatitudeFirst(code));
        }
        let code = match code {
            // Web Mercator has had three codes.
            900_913 | 3785 => 3857,
            // These are grids with heights.
            7415 => 28992,
            7405 => 27700,
            _ => code,
        };
        Self(Grid::of(code).map_or_else(|| Name::Other(format!("{EPSG}{code}").into()), Name::Grid))
    }

    /// 0 for longitude and latitude, and otherwise a hash of the IRI. Indexes store the key, so a
    /// change needs a new version of them.
    pub fn key(&self) -> u32 {
        if self.is_geographic() {
            0
        } else {
            (xxhash_rust::xxh3::xxh3_64(self.iri().as_bytes()) as u32).max(1)
        }
    }

    /// The IRI. For a system of the EPSG or the OGC, it is the spelling of the GeoSPARQL standard.
    pub fn iri(&self) -> String {
        match &self.0 {
            Name::Crs84 => CRS84.into(),
            Name::LatitudeFirst(code) | Name::Grid(Grid { code, .. }) => format!("{EPSG}{code}"),
            Name::Other(iri) => iri.to_string(),
        }
    }

    /// Whether x and y are degrees of longitude and latitude of WGS 84.
    #[inline]
    pub fn is_geographic(&self) -> bool {
        matches!(self.0, Name::Crs84 | Name::LatitudeFirst(_))
    }

    /// Whether literals have the latitude or the northing first, so that the first number of a
    /// point is its y in memory.
    pub fn has_y_first(&self) -> bool {
        matches!(self.0, Name::LatitudeFirst(_) | Name::Grid(Grid { has_y_first: true, .. }))
    }

    /// Whether an equal system also has the same IRI.
    pub(crate) fn is_spelt_like(&self, equal: &Self) -> bool {
        match (&self.0, &equal.0) {
            (Name::LatitudeFirst(a), Name::LatitudeFirst(b)) => a == b,
            (a, b) => std::mem::discriminant(a) == std::mem::discriminant(b),
        }
    }

    /// Whether the system is a national grid or an older datum that Beam can convert.
    pub fn is_grid(&self) -> bool {
        self.grid().is_some()
    }

    pub(crate) fn grid(&self) -> Option<&'static Grid> {
        if let Name::Grid(grid) = self.0 { Some(grid) } else { None }
    }

    /// Whether WKT needs no IRI to be in this system.
    pub(crate) fn is_default(&self) -> bool {
        matches!(self.0, Name::Crs84)
    }

    /// The memory that the IRI takes.
    pub(crate) fn bytes(&self) -> usize {
        if let Name::Other(iri) = &self.0 { iri.len() } else { 0 }
    }
}

impl PartialEq for System {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Name::Grid(a), Name::Grid(b)) => a.code == b.code,
            (Name::Other(a), Name::Other(b)) => a == b,
            _ => self.is_geographic() && other.is_geographic(),
        }
    }
}

impl Eq for System {}

/// Splits `http://www.opengis.net/def/crs/EPSG/0/4326`, `urn:ogc:def:crs:EPSG::4326` or
/// `EPSG:4326`. The version is ignored.
fn authority_and_code(iri: &str) -> Option<(&str, &str)> {
    let (path, separator) = match iri
        .strip_prefix("http://")
        .or_else(|| iri.strip_prefix("https://"))
    {
        Some(address) => {
            let path =
                address.strip_prefix("www.").unwrap_or(address).strip_prefix("opengis.net/def/")?;
            // Some catalogues leave this part out.
            (path.strip_prefix("crs/").unwrap_or(path), '/')
        }
        None => {
            let urn = iri
                .strip_prefix("urn:ogc:def:crs:")
                .or_else(|| iri.strip_prefix("urn:x-ogc:def:crs:"));
            (urn.unwrap_or(iri), ':')
        }
    };
    let (authority, rest) = path.split_once(separator)?;
    Some((authority, rest.split_once(separator).map_or(rest, |(_version, code)| code)))
}

fn is(text: &str, name: &str) -> bool {
    text.eq_ignore_ascii_case(name)
}
