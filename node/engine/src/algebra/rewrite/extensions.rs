//! The magic predicates of other stores. As plain predicates they would silently match nothing, so they are refused. Spatial
//! functions that Beam lacks get their remedy here, too.

use super::relations::{GEO, GEOF, relation_function};
use crate::{QueryError, Result};
use beam_sparql::algebra::Path;

/// What to do instead, and the beginnings of the IRIs.
const EXTENSIONS: [(&str, &[&str]); 7] = [
    (
        "search with <http://jena.apache.org/text#query> in a triple of its own (docs/query/text-search.md)",
        &[
            "http://jena.apache.org/text#",
            "bif:",
            "http://www.openlinksw.com/schemas/bif#",
            "http://www.openlinksw.com/schema/sparql/extensions#",
            "http://www.bigdata.com/rdf/search#",
            "http://www.bigdata.com/rdf/fts#",
            "http://www.ontotext.com/fts",
            "http://www.ontotext.com/connectors/",
            "http://www.ontotext.com/owlim/lucene#",
            "http://www.openrdf.org/contrib/lucenesail#",
            "http://franz.com/ns/allegrograph/2.2/textindex/",
            "http://qlever.cs.uni-freiburg.de/builtin-functions/",
            "tag:stardog:api:property:textMatch",
            "tag:stardog:api:search:",
        ],
    ),
    (
        "write a FILTER with a function of GeoSPARQL, such as geof:sfWithin (docs/query/geosparql.md)",
        &[
            "http://jena.apache.org/spatial#",
            "http://www.bigdata.com/rdf/geospatial#",
            "http://www.ontotext.com/owlim/geo#",
        ],
    ),
    (
        "read a list with the path rdf:rest*/rdf:first",
        &["http://jena.apache.org/ARQ/list#", "http://jena.hpl.hp.com/ARQ/list#"],
    ),
    (
        "use BIND with one of the functions in docs/query/sparql.md",
        &["http://jena.apache.org/ARQ/property#", "http://jena.hpl.hp.com/ARQ/property#", "http://spinrdf.org/spif#"],
    ),
    ("Beam takes no hints, so remove the triple", &["http://www.bigdata.com/queryHints#"]),
    (
        "ask for rdf:type, rdfs:subClassOf or rdfs:subPropertyOf with infer=false, or drop the indirect ones by FILTER NOT EXISTS",
        &[
            "http://www.openrdf.org/schema/sesame#direct",
            "http://rdf4j.org/schema/rdf4j#direct",
            "tag:stardog:api:property:direct",
            "tag:stardog:api:property:strict",
        ],
    ),
    (
        "see docs/start/migrating.md for what takes its place",
        &[
            "tag:stardog:api:",
            "http://www.ontotext.com/owlim/",
            "http://www.ontotext.com/graphdb/",
            "http://www.ontotext.com/plugins/",
            "http://www.ontotext.com/path#",
            "http://www.ontotext.com/proof/",
            "http://www.ontotext.com/at/",
            "http://www.ontotext.com/gpt/",
            "http://www.ontotext.com/js#",
            "http://www.ontotext.com/helper/",
            "http://www.ontotext.com/provenance/",
        ],
    ),
];

/// The beginnings of the IRIs of the spatial functions of Jena, GraphDB and Virtuoso.
const OTHER_SPATIAL_FUNCTIONS: [&str; 4] = [
    "http://jena.apache.org/function/spatial#",
    "http://rdf.useekm.com/ext#",
    "http://www.ontotext.com/owlim/geo#",
    "bif:st_",
];

/// What to write instead of a spatial function that Beam lacks; none for other IRIs.
pub fn instead_of_function(iri: &str) -> Option<&'static str> {
    if relation_function(iri).is_some() {
        return Some("the relations in geo: are predicates, and their functions have the prefix geof:");
    }
    Some(match iri.strip_prefix(GEOF) {
        Some(name) if name.starts_with("agg") => {
            "the aggregates of GeoSPARQL are aggBoundingBox, aggBoundingCircle, aggCentroid, aggConcaveHull, aggConvexHull and \
             aggUnion"
        }
        _ if iri.starts_with(GEO) || OTHER_SPATIAL_FUNCTIONS.iter().any(|start| iri.starts_with(start)) => {
            "docs/query/geosparql.md lists the spatial functions, which have the prefix geof:"
        }
        _ => return None,
    })
}

pub fn check_predicate(iri: &str) -> Result<()> {
    if iri.starts_with(GEOF) {
        return Err(QueryError::Unsupported(format!(
            "<{iri:.200}> is no predicate: call the functions of geof: in a FILTER, or write a relation with the prefix geo: \
             (docs/query/geosparql.md)"
        )));
    }
    if iri == TEXT_QUERY { Ok(()) } else { check(iri) }
}

pub fn check_path(path: &Path) -> Result<()> {
    match path {
        Path::Iri(iri) => check(iri.as_str()),
        Path::Except(_) => Ok(()),
        Path::Sequence(parts) | Path::Alternative(parts) => parts.iter().try_for_each(check_path),
        Path::Reverse(inner) | Path::ZeroOrMore(inner) | Path::OneOrMore(inner) | Path::ZeroOrOne(inner) => {
            check_path(inner)
        }
    }
}

fn check(iri: &str) -> Result<()> {
    let Some((remedy, _)) = EXTENSIONS.iter().find(|(_, starts)| starts.iter().any(|start| iri.starts_with(start)))
    else {
        return Ok(());
    };
    Err(QueryError::Unsupported(format!(
        "<{iri:.200}> is an extension that Beam does not serve: {remedy}. To read stored facts with it, bind it to a variable by VALUES"
    )))
}

/// The predicate of a search.
pub const TEXT_QUERY: &str = "http://jena.apache.org/text#query";
