//! The data of both servers: places that are spread evenly over the sphere, and the countries of a
//! GeoJSON file.

use anyhow::{Context, Result, ensure};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use serde::Deserialize;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;

pub const EX: &str = "http://example.com/";
pub const GEO: &str = "http://www.opengis.net/ont/geosparql#";
pub const AS_WKT: &str = "http://www.opengis.net/ont/geosparql#asWKT";
const TYPE: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#type";

pub struct World {
    pub places: Vec<Feature>,
    pub countries: Vec<Feature>,
}

/// A place or a country.
pub struct Feature {
    pub iri: String,
    pub wkt: String,
}

impl World {
    pub fn new(countries: &Path, points: u32, seed: u64) -> Result<World> {
        let borders = read_borders(countries).with_context(|| {
            format!("cannot read {} as a GeoJSON collection of polygons", countries.display())
        })?;
        let country = |(number, wkt)| Feature { iri: format!("{EX}country/{number}"), wkt };

        let mut random = SmallRng::seed_from_u64(seed);
        let place =
            |number| Feature { iri: format!("{EX}place/{number}"), wkt: any_point(&mut random) };
        Ok(World {
            places: (0..points).map(place).collect(),
            countries: borders.into_iter().enumerate().map(country).collect(),
        })
    }

    /// Writes N-Triples, with three facts for each feature.
    pub fn write_facts(&self, file: &File) -> Result<()> {
        let mut file = BufWriter::new(file);
        for (class, features) in [("Country", &self.countries), ("Place", &self.places)] {
            for Feature { iri, wkt } in features {
                writeln!(file, "<{iri}> <{TYPE}> <{EX}{class}> .")?;
                writeln!(file, "<{iri}> <{GEO}hasGeometry> <{iri}/geometry> .")?;
                writeln!(file, "<{iri}/geometry> <{AS_WKT}> \"{wkt}\"^^<{GEO}wktLiteral> .")?;
            }
        }
        Ok(file.flush()?)
    }
}

/// Draws a point as WKT. Equal areas of the sphere are equally likely.
pub fn any_point(random: &mut SmallRng) -> String {
    let longitude: f64 = random.random_range(-180.0..180.0);
    let latitude = latitude_at(random.random());
    format!("POINT({longitude:.6} {latitude:.6})")
}

/// The latitude that has this share of the sphere to its south.
pub fn latitude_at(share: f64) -> f64 {
    (2.0 * share - 1.0).clamp(-1.0, 1.0).asin().to_degrees()
}

#[derive(Deserialize)]
struct FeatureCollection {
    features: Vec<Country>,
}

#[derive(Deserialize)]
struct Country {
    geometry: Border,
}

#[derive(Deserialize)]
#[serde(tag = "type", content = "coordinates")]
enum Border {
    Polygon(Vec<Ring>),
    MultiPolygon(Vec<Vec<Ring>>),
}

type Ring = Vec<[f64; 2]>;

/// Returns the geometry of each feature as WKT.
fn read_borders(file: &Path) -> Result<Vec<String>> {
    let FeatureCollection { features } = serde_json::from_slice(&std::fs::read(file)?)?;
    ensure!(!features.is_empty(), "the file has no features");

    let polygon = |rings: &Vec<Ring>| list(rings, |ring| list(ring, |[x, y]| format!("{x} {y}")));
    let wkt = |country: &Country| match &country.geometry {
        Border::Polygon(rings) => format!("POLYGON{}", polygon(rings)),
        Border::MultiPolygon(polygons) => format!("MULTIPOLYGON{}", list(polygons, polygon)),
    };
    Ok(features.iter().map(wkt).collect())
}

fn list<T>(items: &[T], write: impl Fn(&T) -> String) -> String {
    format!("({})", Vec::from_iter(items.iter().map(write)).join(","))
}
