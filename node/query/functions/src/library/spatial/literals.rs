//! Geometries as terms, and the budget and the errors of `beam_geo` as those of this crate.

use crate::budget::{Budget, Error, Stopped, Unusable, check_term};
use crate::values::{Cell, Number};
use beam_geo::{Format, Geometry};
use oxrdf::vocab::xsd;
use oxrdf::{Literal, NamedNodeRef, Term, TermRef};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// The characters of a term that a message quotes.
const QUOTED_CHARACTERS: usize = 100;

/// What to write in place of an IRI or a blank node.
const LITERAL_WANTED: &str =
    "pass a literal, such as the object of geo:asWKT or \"POINT(2.35 48.86)\"^^geo:wktLiteral";

/// Reads the geometry of a row. A term that is no geometry, or none that Beam supports, is noted in
/// the budget, and is [`Error::Type`] unless that stops.
#[inline]
pub fn geometry_of(cell: &Cell<'_>, budget: &dyn Budget) -> Result<Geometry, Error> {
    let read = match cell.literal() {
        Some(literal) => {
            Geometry::read(literal.value(), literal.datatype().as_str(), &Lent(budget))
        }
        None => {
            Err(beam_geo::Error::Invalid(format!("the value is no geometry: {LITERAL_WANTED}")))
        }
    };
    read.map_err(|error| unusable_cell(cell, &error, budget))
}

#[cold]
fn unusable_cell(cell: &Cell<'_>, error: &beam_geo::Error, budget: &dyn Budget) -> Error {
    if *error == beam_geo::Error::Stopped {
        return Error::Stopped;
    }
    let noted = budget.note_unusable(cell.with_term(|term| Unusable::of(Some(term), error)));
    noted.map_or_else(Error::from, |()| Error::Type)
}

impl Unusable {
    /// A value with the reason why it cannot be used. Its term may not be at hand.
    pub fn of(term: Option<TermRef<'_>>, reason: &beam_geo::Error) -> Unusable {
        let message = format!("{}: {reason}", term.map_or_else(|| "a geometry".into(), quoted));
        let key = BuildHasherDefault::<DefaultHasher>::default().hash_one(term.ok_or(&message));
        // The message is shown in terminals and written into comments.
        let is_unprintable =
            |letter: char| letter.is_control() || matches!(letter, '\u{fffe}' | '\u{ffff}');
        let is_valid = !matches!(reason, beam_geo::Error::Invalid(_));
        Unusable { key, message: message.replace(is_unprintable, " "), is_valid }
    }
}

/// Reads a constant of a query. A term that is no valid geometry is [`Error::Refused`], with the
/// reason.
pub fn constant_geometry(term: &Term, budget: &dyn Budget) -> Result<Geometry, Error> {
    let refused = |reason: &str| {
        Error::Refused(format!("the constant {} is no geometry: {reason}", quoted(term.as_ref())))
    };
    let Term::Literal(literal) = term else { return Err(refused(LITERAL_WANTED)) };
    Geometry::read(literal.value(), literal.datatype().as_str(), &Lent(budget)).map_err(|error| {
        match error {
            beam_geo::Error::Invalid(_) if !Geometry::is_datatype(literal.datatype().as_str()) => {
                refused(
                    "give it the datatype ^^geo:wktLiteral, ^^geo:geoJSONLiteral or \
                     ^^geo:gmlLiteral, spelt just so",
                )
            }
            beam_geo::Error::Invalid(reason) => refused(&reason),
            other => other.into(),
        }
    })
}

/// The beginning of a term, for a message.
pub fn quoted(term: TermRef<'_>) -> String {
    let (open, text, close) = match term {
        TermRef::NamedNode(iri) => ('<', iri.as_str(), '>'),
        TermRef::Literal(literal) => ('"', literal.value(), '"'),
        TermRef::BlankNode(_) => return "[]".into(),
        TermRef::Triple(_) => return "<<( … )>>".into(),
    };
    let more = if text.chars().nth(QUOTED_CHARACTERS).is_some() { "…" } else { "" };
    format!("{open}{text:.QUOTED_CHARACTERS$}{more}{close}")
}

/// A geometry as a literal.
pub fn written(
    geometry: &Geometry,
    format: Format,
    budget: &Lent<'_>,
) -> Result<Cell<'static>, Error> {
    let mut text = geometry.write(format, budget)?;
    check_term(text.len())?;
    text.shrink_to_fit();
    Ok(Cell::Owned(
        Literal::new_typed_literal(text, NamedNodeRef::new_unchecked(format.datatype())).into(),
    ))
}

/// The name of a unit or a reference system: an IRI, an `xsd:anyURI` or a string.
pub fn iri_of<'c>(cell: &'c Cell<'_>) -> Option<&'c str> {
    match cell.term()? {
        TermRef::NamedNode(iri) => Some(iri.as_str()),
        TermRef::Literal(literal) if [xsd::ANY_URI, xsd::STRING].contains(&literal.datatype()) => {
            Some(literal.value())
        }
        _ => None,
    }
}

pub fn any_uri(iri: String) -> Cell<'static> {
    Cell::Owned(Literal::new_typed_literal(iri, xsd::ANY_URI).into())
}

pub fn double(number: f64) -> Cell<'static> {
    Number::Double(number).into()
}

/// The budget of a query, lent to `beam_geo`.
pub struct Lent<'b>(pub &'b dyn Budget);

impl beam_geo::Budget for Lent<'_> {
    fn reserve(&self, bytes: usize) -> beam_geo::Result<()> {
        self.0.reserve(bytes).map_err(|Stopped| beam_geo::Error::Stopped)
    }

    fn work(&self, steps: usize) -> beam_geo::Result<()> {
        self.0.work(steps).map_err(|Stopped| beam_geo::Error::Stopped)
    }
}

impl From<beam_geo::Error> for Error {
    fn from(error: beam_geo::Error) -> Self {
        match error {
            beam_geo::Error::Invalid(_) | beam_geo::Error::Undefined => Error::Type,
            beam_geo::Error::Unsupported(reason) => Error::Refused(reason),
            beam_geo::Error::TooLarge(reason) => Error::TooLarge(reason),
            beam_geo::Error::Stopped => Error::Stopped,
        }
    }
}
