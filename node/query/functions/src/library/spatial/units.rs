//! The units of measure of the OGC and of QUDT.

use super::literals::iri_of;
use crate::budget::{Error, OrTypeError};
use crate::values::Cell;
use beam_geo::EARTH_RADIUS;
use std::f64::consts::PI;

/// The namespaces whose units are words, after the scheme: the OGC's, and that of QUDT 1.
const WITH_WORDS: [&str; 2] = ["www.opengis.net/def/uom/OGC/1.0/", "qudt.org/vocab/unit#"];
/// The namespace of QUDT 2 and later, whose units are symbols.
const WITH_SYMBOLS: &str = "qudt.org/vocab/unit/";
/// No word of a unit has more bytes.
const WORD_BYTES_MAX: usize = 32;

const FOOT: f64 = 0.3048;
const YARD: f64 = 0.9144;
const MILE: f64 = 1609.344;

/// Each unit with its word and its symbol.
const UNITS: [(&str, &str, Unit); 21] = [
    ("metre", "M", Unit::METRE),
    ("kilometre", "KiloM", Unit::Length(1000.0)),
    ("centimetre", "CentiM", Unit::Length(0.01)),
    ("millimetre", "MilliM", Unit::Length(0.001)),
    ("mile", "MI", Unit::Length(MILE)),
    ("statuteMile", "MI", Unit::Length(MILE)),
    ("nauticalMile", "MI_N", Unit::Length(1852.0)),
    ("yard", "YD", Unit::Length(YARD)),
    ("foot", "FT", Unit::Length(FOOT)),
    ("surveyFootUS", "FT_US", Unit::Length(1200.0 / 3937.0)),
    ("inch", "IN", Unit::Length(0.0254)),
    ("degree", "DEG", Unit::Angle(1.0)),
    ("radian", "RAD", Unit::Angle(180.0 / PI)),
    ("squareMetre", "M2", Unit::Area(1.0)),
    ("squareKilometre", "KiloM2", Unit::Area(1e6)),
    ("squareMile", "MI2", Unit::Area(MILE * MILE)),
    ("squareYard", "YD2", Unit::Area(YARD * YARD)),
    ("squareFoot", "FT2", Unit::Area(FOOT * FOOT)),
    ("hectare", "HA", Unit::Area(1e4)),
    ("acre", "AC", Unit::Area(4840.0 * YARD * YARD)),
    ("unity", "UNITLESS", Unit::Coordinate),
];

#[derive(Clone, Copy)]
pub enum Unit {
    /// That many metres.
    Length(f64),
    /// That many degrees.
    Angle(f64),
    /// That many square metres.
    Area(f64),
    /// Whatever the coordinates of a geometry count.
    Coordinate,
}

/// What a function measures with a unit.
#[derive(Clone, Copy)]
pub enum Quantity {
    Length,
    Area,
    Radius,
}

impl Unit {
    pub const METRE: Unit = Unit::Length(1.0);

    /// The unit that an argument names. A name that is unknown, or does not fit the quantity, is
    /// refused with a list of those that do.
    pub fn of(cell: &Cell<'_>, quantity: Quantity) -> Result<Unit, Error> {
        let iri = iri_of(cell).or_type_error()?;
        Unit::named(iri)
            .filter(|unit| unit.size(quantity).is_some())
            .ok_or_else(|| unknown(iri, quantity))
    }

    fn named(iri: &str) -> Option<Unit> {
        let address = iri.strip_prefix("http://").or_else(|| iri.strip_prefix("https://"))?;
        if let Some(local) = address.strip_prefix(WITH_SYMBOLS) {
            return UNITS.iter().find(|(_, symbol, _)| *symbol == local).map(|(.., unit)| *unit);
        }
        let local = WITH_WORDS.iter().find_map(|namespace| address.strip_prefix(namespace))?;
        if local.len() > WORD_BYTES_MAX {
            return None;
        }
        let spelled = local.to_ascii_lowercase().replace('_', "").replace("meter", "metre");
        UNITS.iter().find(|(word, ..)| word.eq_ignore_ascii_case(&spelled)).map(|(.., unit)| *unit)
    }

    /// The metres or square metres in one unit, or its degrees or coordinates for a radius. None if
    /// the unit does not fit the quantity.
    ///
    /// An angle stands for its arc of a great circle, and a length for its square.
    pub fn size(self, quantity: Quantity) -> Option<f64> {
        match (quantity, self) {
            (Quantity::Length | Quantity::Radius, Unit::Length(metres)) => Some(metres),
            (Quantity::Length, Unit::Angle(degrees)) => Some(degrees.to_radians() * EARTH_RADIUS),
            (Quantity::Area, Unit::Length(metres)) => Some(metres * metres),
            (Quantity::Area, Unit::Area(size)) | (Quantity::Radius, Unit::Angle(size)) => {
                Some(size)
            }
            (Quantity::Radius, Unit::Coordinate) => Some(1.0),
            _ => None,
        }
    }
}

fn unknown(iri: &str, quantity: Quantity) -> Error {
    let fitting = UNITS.iter().filter(|(.., unit)| unit.size(quantity).is_some());
    let (words, mut symbols): (Vec<_>, Vec<_>) =
        fitting.map(|(word, symbol, _)| (*word, *symbol)).unzip();
    symbols.dedup();
    let what = match quantity {
        Quantity::Length => "a length",
        Quantity::Area => "an area",
        Quantity::Radius => "a radius",
    };
    Error::Refused(format!(
        "<{iri:.200}> is no unit that Beam knows for {what}: use one of {} in <http://{}>, or of \
         {} in <http://{WITH_SYMBOLS}>",
        words.join(", "),
        WITH_WORDS[0],
        symbols.join(", ")
    ))
}
