//! The entries of the table, by group. Each file begins with its entries, and their implementations
//! follow.
//!
//! Keywords follow SPARQL 1.2, section 17.4; `fn:` and `math:` follow XPath and XQuery Functions
//! and Operators 3.1. Where XPath returns an empty sequence, the result is unbound. `geof:` follows
//! GeoSPARQL 1.1. To add a function, add its entry to one of these files.

/// The name of a function by its prefix and local name.
macro_rules! iri {
    (xsd: $local:literal) => {
        $crate::Name::Iri(concat!("http://www.w3.org/2001/XMLSchema#", $local))
    };
    (fn: $local:literal) => {
        $crate::Name::Iri(concat!("http://www.w3.org/2005/xpath-functions#", $local))
    };
    (math: $local:literal) => {
        $crate::Name::Iri(concat!("http://www.w3.org/2005/xpath-functions/math#", $local))
    };
    (afn: $local:literal) => {
        $crate::Name::Iri(concat!("http://jena.apache.org/ARQ/function#", $local))
    };
    (geof: $local:literal) => {
        $crate::Name::Iri(concat!("http://www.opengis.net/def/function/geosparql/", $local))
    };
}

pub mod casts;
pub mod collation;
mod conditions;
#[cfg(feature = "faults")]
pub mod faults;
mod hashes;
mod numbers;
pub mod patterns;
pub mod rewrite;
pub mod spatial;
pub(crate) mod star;
mod terms;
pub mod texts;
mod times;

pub use rewrite::XML_SPACES;
pub use terms::{XML_NAME_REST, XML_NAME_START};

use crate::Name;
use crate::function::{Evaluate, Function, Implementation};
use std::ops::RangeInclusive;

/// The groups of the manual, with their titles.
pub static GROUPS: [(&str, &[Function]); 14] = [
    ("conditions", conditions::FUNCTIONS),
    ("terms", terms::FUNCTIONS),
    ("texts", texts::FUNCTIONS),
    ("changed texts", rewrite::FUNCTIONS),
    ("sorting", collation::FUNCTIONS),
    ("regular expressions", patterns::FUNCTIONS),
    ("numbers", numbers::FUNCTIONS),
    ("dates and times", times::FUNCTIONS),
    ("hashes", hashes::FUNCTIONS),
    ("casts", casts::FUNCTIONS),
    ("relations of geometries", spatial::RELATIONS),
    ("measures on the earth", spatial::MEASURES),
    ("new geometries", spatial::CONSTRUCTIONS),
    ("properties of geometries", spatial::ACCESSORS),
];

/// The prefixes that the manual uses, with their namespaces.
pub const PREFIXES: [(&str, &str); 6] = [
    ("xsd", iri!(xsd: "").as_str()),
    ("fn", iri!(fn: "").as_str()),
    ("math", iri!(math: "").as_str()),
    ("afn", iri!(afn: "").as_str()),
    ("geof", iri!(geof: "").as_str()),
    ("uom", "http://www.opengis.net/def/uom/OGC/1.0/"),
];

/// The entry of a function that needs no preparation.
const fn plain(
    name: Name,
    arity: RangeInclusive<usize>,
    summary: &'static str,
    evaluate: Evaluate,
) -> Function {
    Function::new(name, arity, summary, Implementation::Plain(evaluate))
}
