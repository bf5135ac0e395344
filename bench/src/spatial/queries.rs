//! Each kind of query, in standard SPARQL and in SQL.

use super::world::{EX, GEO, World, any_point, latitude_at};
use crate::facts::mix;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

/// The expected rows of a small window or radius.
pub const FEW: u32 = 100;
/// The expected rows of a large window or radius.
pub const MANY: u32 = 10_000;

const BEAM_RADIUS_METRES: f64 = 6_371_008.8;
/// The mean radius of WGS 84. PostGIS gets each distance scaled to this sphere, so that both
/// servers search the same circle.
const POSTGIS_RADIUS_METRES: f64 = 6_371_008.771_415_06;
const TILE_DEGREES: i16 = 30;

const PLACES: &str = "?place a ex:Place ; geo:hasGeometry ?geometry . ?geometry geo:asWKT ?point";
const PLACES_IN_COUNTRIES: &str =
    "countries JOIN places ON ST_Contains(countries.geom, places.geom)";

#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    /// The places in a rectangle that is expected to have so many.
    Window(u32),
    /// The places in a circle that is expected to have so many.
    Radius(u32),
    /// The ten places that are nearest to a point.
    Nearest,
    /// The places in one country.
    Country,
    /// The number of places in each country.
    Join,
}

impl Kind {
    pub const ALL: [Kind; 7] = [
        Kind::Window(FEW),
        Kind::Window(MANY),
        Kind::Radius(FEW),
        Kind::Radius(MANY),
        Kind::Nearest,
        Kind::Country,
        Kind::Join,
    ];

    pub fn name(self) -> String {
        match self {
            Kind::Window(rows) => format!("window-{rows}"),
            Kind::Radius(rows) => format!("radius-{rows}"),
            Kind::Nearest => "nearest".into(),
            Kind::Country => "country".into(),
            Kind::Join => "join".into(),
        }
    }
}

/// One question in both languages.
pub struct Query {
    pub sparql: String,
    pub sql: String,
    pub order: RowOrder,
}

/// Whether the order of the rows is a part of the answer.
#[derive(Clone, Copy, PartialEq)]
pub enum RowOrder {
    Any,
    Fixed,
}

impl Query {
    fn new(select: String, sql: String) -> Query {
        let sparql = format!(
            "PREFIX ex: <{EX}> PREFIX geo: <{GEO}> \
             PREFIX geof: <http://www.opengis.net/def/function/geosparql/> \
             PREFIX uom: <http://www.opengis.net/def/uom/OGC/1.0/> {select}"
        );
        Query { sparql, sql, order: RowOrder::Any }
    }
}

/// Queries of one kind at random positions. Each kind has its own sequence, whichever others are
/// run.
pub struct Draws<'a> {
    kind: Kind,
    world: &'a World,
    random: SmallRng,
}

impl Draws<'_> {
    pub fn new(kind: Kind, world: &World, seed: u64) -> Draws<'_> {
        let seed = kind.name().bytes().fold(seed, |seed, byte| mix(seed ^ u64::from(byte)));
        Draws { kind, world, random: SmallRng::seed_from_u64(seed) }
    }

    pub fn draw(&mut self) -> Query {
        let Draws { kind, world, random } = self;
        let share_of = |rows: u32| (f64::from(rows) / world.places.len() as f64).min(1.0);
        match *kind {
            Kind::Window(rows) => window(any_rectangle(random, share_of(rows))),
            Kind::Radius(rows) => radius(&any_point(random), share_of(rows)),
            Kind::Nearest => nearest(&any_point(random)),
            Kind::Country => {
                country(&world.countries[random.random_range(0..world.countries.len())].iri)
            }
            Kind::Join => join(),
        }
    }
}

/// Windows that together cover the world. They warm the caches.
pub fn tiles() -> impl Iterator<Item = Query> {
    let starts = |limit: i16| (-limit..limit).step_by(TILE_DEGREES as usize);
    let tile = |west, south| {
        window([west, south, west + TILE_DEGREES, south + TILE_DEGREES].map(f64::from))
    };
    starts(180).flat_map(move |west| starts(90).map(move |south| tile(west, south)))
}

/// Draws west, south, east and north of a rectangle that has a share of the sphere.
fn any_rectangle(random: &mut SmallRng, share: f64) -> [f64; 4] {
    let side = share.sqrt();
    let west = random.random_range(0.0..=1.0 - side);
    let south = random.random_range(0.0..=1.0 - side);

    let longitude_at = |share: f64| 360.0 * share - 180.0;
    [longitude_at(west), latitude_at(south), longitude_at(west + side), latitude_at(south + side)]
}

fn window(rectangle: [f64; 4]) -> Query {
    let [west, south, east, north] = rectangle.map(|degrees| format!("{degrees:.6}"));
    let polygon = format!(
        "POLYGON(({west} {south},{east} {south},{east} {north},{west} {north},{west} {south}))"
    );
    Query::new(
        format!(
            "SELECT ?place {{ {PLACES} FILTER(geof:sfWithin(?point, '{polygon}'^^geo:wktLiteral)) \
             }}"
        ),
        format!(
            "SELECT iri FROM places WHERE ST_Within(geom, ST_MakeEnvelope({west}, {south}, \
             {east}, {north}, 4326))"
        ),
    )
}

/// The circle has a share of the sphere.
fn radius(center: &str, share: f64) -> Query {
    let metres = ((1.0 - 2.0 * share).acos() * BEAM_RADIUS_METRES).round();
    let scaled = metres * POSTGIS_RADIUS_METRES / BEAM_RADIUS_METRES;
    Query::new(
        format!("SELECT ?place {{ {PLACES} FILTER({} <= {metres}) }}", distance_to(center)),
        format!(
            "SELECT iri FROM places WHERE ST_DWithin(geog, '{center}'::geography, {scaled}, false)"
        ),
    )
}

fn nearest(center: &str) -> Query {
    let query = Query::new(
        format!(
            "SELECT ?place {{ {PLACES} BIND({} AS ?metres) }} ORDER BY ?metres LIMIT 10",
            distance_to(center)
        ),
        format!("SELECT iri FROM places ORDER BY geog <-> '{center}'::geography LIMIT 10"),
    );
    Query { order: RowOrder::Fixed, ..query }
}

fn distance_to(center: &str) -> String {
    format!("geof:distance(?point, '{center}'^^geo:wktLiteral, uom:metre)")
}

fn country(iri: &str) -> Query {
    Query::new(
        format!(
            "SELECT ?place {{ <{iri}> geo:hasGeometry/geo:asWKT ?border . {PLACES} \
             FILTER(geof:sfContains(?border, ?point)) }}"
        ),
        format!("SELECT places.iri FROM {PLACES_IN_COUNTRIES} WHERE countries.iri = '{iri}'"),
    )
}

fn join() -> Query {
    Query::new(
        format!(
            "SELECT ?country (COUNT(*) AS ?places) {{ ?country a ex:Country ; \
             geo:hasGeometry/geo:asWKT ?border . {PLACES} FILTER(geof:sfContains(?border, \
             ?point)) }} GROUP BY ?country"
        ),
        format!("SELECT countries.iri, count(*) FROM {PLACES_IN_COUNTRIES} GROUP BY countries.iri"),
    )
}
