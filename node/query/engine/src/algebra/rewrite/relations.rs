//! Finds GeoSPARQL's relations among the predicates of a text.
//!
//! The meaning of `?a geo:sfWithin ?b` depends on the setting `spatial-relations`, and a parsed
//! text is cached for all databases. So the algebra keeps the pattern, and the compiler expands it
//! (`compile/relations.rs`).

use crate::{QueryError, Result};
use beam_functions::SpatialAggregate;
use beam_geo::Geometry;
use beam_sparql::Child;
use beam_sparql::algebra::{
    AggregateFunction, Expression, Function, Name, Operation, Path, Pattern, TermPattern,
    TriplePattern,
};
use oxrdf::Variable;

/// The namespace of GeoSPARQL's properties.
pub const GEO: &str = "http://www.opengis.net/ont/geosparql#";
/// The namespace of GeoSPARQL's functions.
pub const GEOF: &str = "http://www.opengis.net/def/function/geosparql/";

/// The names of the relations of Simple Features, Egenhofer and RCC8 begin so.
const FAMILIES: [&str; 3] = ["sf", "eh", "rcc8"];

/// The function that decides a relation; none for any other predicate.
pub fn relation_function(predicate: &str) -> Option<&'static Function> {
    let name = predicate
        .strip_prefix(GEO)
        .filter(|name| FAMILIES.iter().any(|family| name.starts_with(family)))?;
    beam_functions::by_iri(&format!("{GEOF}{name}"))
}

/// Whether a triple or a path of a pattern has a relation as its predicate.
pub fn names_relation(pattern: &Pattern) -> bool {
    let mut is_named = false;
    each_pattern(Child::Pattern(pattern), &mut |part| match part {
        Pattern::Triples(triples) => {
            is_named |= triples.iter().any(|triple| is_relation(&triple.predicate))
        }
        Pattern::Path(way) => is_named |= relation_in(&way.path).is_some(),
        _ => {}
    });
    is_named
}

/// Whether a pattern has a function, an aggregate or a relation of GeoSPARQL.
pub fn uses_geometries(pattern: &Pattern) -> bool {
    let is_spatial = |function: &AggregateFunction| {
        matches!(function, AggregateFunction::Named(iri)
            if SpatialAggregate::named(iri.as_str()).is_some())
    };
    let mut has_aggregate = false;
    each_pattern(Child::Pattern(pattern), &mut |part| {
        if let Pattern::Group(_, _, aggregates) = part {
            has_aggregate |= aggregates.iter().any(|(_, own)| is_spatial(&own.function));
        }
    });
    has_aggregate || Child::Pattern(pattern).calls(Function::is_spatial) || names_relation(pattern)
}

/// Refuses a relation with a geometry literal as one end, which no stored fact would match.
pub fn check_stored(pattern: &Pattern) -> Result<()> {
    let is_geometry = |end: &TermPattern| {
        matches!(end, TermPattern::Literal(literal)
            if Geometry::is_datatype(literal.datatype().as_str()))
    };
    let compares = |triple: &TriplePattern| {
        is_relation(&triple.predicate)
            && (is_geometry(&triple.subject) || is_geometry(&triple.object))
    };
    let mut is_found = false;
    each_pattern(Child::Pattern(pattern), &mut |part| {
        is_found |= matches!(part, Pattern::Triples(triples) if triples.iter().any(compares))
    });
    if !is_found {
        return Ok(());
    }
    Err(QueryError::Invalid(
        "a relation of GeoSPARQL has a geometry literal, but matches only stored facts: run `beam \
         config set spatial-relations true`, or call its function in a FILTER"
            .into(),
    ))
}

/// Whether the WHERE of an operation has a relation as a predicate.
pub fn reads_relation(operation: &Operation) -> bool {
    matches!(operation, Operation::Modify(modify) if names_relation(&modify.pattern))
}

pub fn is_relation(predicate: &Name) -> bool {
    matches!(predicate, Name::Iri(iri) if relation_function(iri.as_str()).is_some())
}

/// Refuses a relation inside of `*`, `+` or `?`, which would follow only stored facts. Other paths
/// have become triples.
pub fn check_closures(pattern: &Pattern) -> Result<()> {
    let mut found = None;
    each_pattern(Child::Pattern(pattern), &mut |part| {
        if let Pattern::Path(way) = part {
            found = found.or(relation_in(&way.path));
        }
    });
    let Some(name) = found else { return Ok(()) };
    Err(QueryError::Unsupported(format!(
        "geo:{name} cannot be inside of `*`, `+` or `?` in a path while the setting \
         `spatial-relations` is on: write one pattern for each step. One step of geo:sfWithin or \
         geo:sfContains reaches all levels"
    )))
}

/// The local name of the first relation that a path follows.
fn relation_in(path: &Path) -> Option<&str> {
    match path {
        Path::Iri(iri) => relation_function(iri.as_str()).and(iri.as_str().strip_prefix(GEO)),
        Path::Except(_) => None,
        Path::Sequence(parts) | Path::Alternative(parts) => parts.iter().find_map(relation_in),
        Path::Reverse(inner)
        | Path::ZeroOrMore(inner)
        | Path::OneOrMore(inner)
        | Path::ZeroOrOne(inner) => relation_in(inner),
    }
}

/// Visits a pattern and all that are below it, but not those that another endpoint evaluates.
pub fn each_pattern<'p>(
    node: Child<&'p Pattern, &'p Expression, &'p Variable>,
    visit: &mut dyn FnMut(&'p Pattern),
) {
    match node {
        Child::Pattern(pattern @ Pattern::Service(..)) => visit(pattern),
        Child::Pattern(pattern) => {
            visit(pattern);
            pattern.children(&mut |child| each_pattern(child, visit));
        }
        Child::Expression(expression) => {
            expression.children(&mut |child| each_pattern(child, visit))
        }
        Child::Variable(_) => {}
    }
}
