//! The quoted triples of RDF-star in expressions. Rows have their reifiers, which the parser turns
//! into triple terms and back where a text of RDF-star looks into them.

use crate::budget::{Context, Error, OrTypeError, reserve_term};
use crate::values::{Cell, term_bytes};
use beam_rdf::convert::{from_oxrdf, to_oxrdf, to_triple};
use beam_rdf::star;
use oxrdf::Term;

/// The IRI of the function that gives a triple term its one reifier.
pub const QUOTE: &str = "urn:beam:function:reifier";
/// The IRI of its inverse, which returns any other term as it is.
pub const UNQUOTE: &str = "urn:beam:function:quoted-triple";

/// Base64 and the escapes of a literal make a text longer by at most this factor.
const GROWTH: usize = 8;

/// The reifier that stands for a quoted triple with these terms.
pub fn reifier(terms: [Term; 3]) -> Result<Term, Error> {
    let [subject, predicate, object] = terms.map(|term| from_oxrdf(term).ok().or_type_error());
    let reifier = star::reifier(&[subject?, predicate?, object?]).map_err(Error::TooLarge)?;
    to_oxrdf(&reifier).ok().or_type_error()
}

pub fn quote<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let Some(term @ oxrdf::TermRef::Triple(triple)) = arguments[0].term() else {
        return Err(Error::Type);
    };
    cx.reserve(GROWTH * term_bytes(term))?;
    let oxrdf::Triple { subject, predicate, object } = triple.clone();
    reifier([subject.into(), predicate.into(), object]).map(Cell::Owned)
}

pub fn unquote<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    reserve_term(arguments[0].term().map_or(0, term_bytes), cx)?;
    let parts = match arguments[0].term() {
        Some(oxrdf::TermRef::NamedNode(iri)) => star::parts(iri.as_str()),
        _ => None,
    };
    let Some([subject, predicate, object]) = parts else { return Ok(arguments[0].clone()) };
    Ok(Cell::Owned(to_triple(&subject, &predicate, &object).ok().or_type_error()?.into()))
}
