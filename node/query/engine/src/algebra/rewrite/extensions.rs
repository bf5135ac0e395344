//! The magic predicates of other stores. As plain predicates they would silently match nothing, so
//! they are refused. Their built-in services and functions get a remedy here, too. Blazegraph's
//! hints change no result, and are dropped.

use super::relations::{GEO, GEOF, relation_function};
use crate::{QueryError, Result};
use beam_sparql::algebra::Path;

/// What to do instead, and the beginnings of the IRIs.
const EXTENSIONS: [(&str, &[&str]); 7] = [
    (
        "search with <http://jena.apache.org/text#query> in a triple of its own \
         (docs/query/text-search.md)",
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
        "write a FILTER with a function of GeoSPARQL, such as geof:sfWithin \
         (docs/query/geosparql.md)",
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
        &[
            "http://jena.apache.org/ARQ/property#",
            "http://jena.hpl.hp.com/ARQ/property#",
            "http://spinrdf.org/spif#",
        ],
    ),
    (
        "ask for rdf:type, rdfs:subClassOf or rdfs:subPropertyOf with infer=false, or drop the \
         indirect ones by FILTER NOT EXISTS",
        &[
            "http://www.openrdf.org/schema/sesame#direct",
            "http://rdf4j.org/schema/rdf4j#direct",
            "tag:stardog:api:property:direct",
            "tag:stardog:api:property:strict",
        ],
    ),
    ("write a property path such as :p+ or :p{1,3}", &["http://www.ontotext.com/path#"]),
    (
        "see docs/start/migrating.md for what takes its place",
        &[
            "tag:stardog:api:",
            "http://www.ontotext.com/owlim/",
            "http://www.ontotext.com/graphdb/",
            "http://www.ontotext.com/plugins/",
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

const HINTS: &str = "http://www.bigdata.com/queryHints#";
const WIKIBASE: &str = "http://wikiba.se/ontology#";
const ARQ: [&str; 2] =
    ["http://jena.apache.org/ARQ/function#", "http://jena.hpl.hp.com/ARQ/function#"];

/// What to do instead of a service that other stores have built in, and the beginnings of its IRIs.
const SERVICES: [(&str, &[&str]); 7] = [
    (
        "ask the API of MediaWiki from your program, or search labels with text:query \
         (docs/query/text-search.md)",
        &["http://wikiba.se/ontology#mwapi"],
    ),
    (
        "write a FILTER with geof:distance or geof:sfWithin (docs/query/geosparql.md)",
        &[
            "http://wikiba.se/ontology#around",
            "http://wikiba.se/ontology#box",
            "http://www.bigdata.com/rdf/geospatial#",
        ],
    ),
    ("write a sub-select with ORDER BY RAND() and LIMIT", &["http://www.bigdata.com/rdf#sample"]),
    ("write a sub-select with OFFSET and LIMIT", &["http://www.bigdata.com/rdf#slice"]),
    (
        "write a property path such as :p+ or :p{1,3}",
        &["http://www.bigdata.com/rdf/gas#", "http://www.ontotext.com/path#"],
    ),
    (
        "search with text:query (docs/query/text-search.md)",
        &[
            "http://www.bigdata.com/rdf/search#",
            "http://www.bigdata.com/rdf/fts#",
            "https://qlever.cs.uni-freiburg.de/textSearch/",
        ],
    ),
    ("write LATERAL { … }", &["loop:"]),
];

/// Whether a predicate gives a hint to the optimizer of Blazegraph.
pub fn is_hint(predicate: &str) -> bool {
    predicate.starts_with(HINTS)
}

pub fn check_service(iri: &str) -> Result<()> {
    let Some((remedy, _)) =
        SERVICES.iter().find(|(_, starts)| starts.iter().any(|start| iri.starts_with(start)))
    else {
        return Ok(());
    };
    Err(QueryError::Unsupported(format!(
        "<{iri:.200}> is a service of another store, which Beam does not have: {remedy}"
    )))
}

/// What to write instead of a function of Jena, Wikibase or Virtuoso that is no spatial one.
fn instead_of_extension(iri: &str) -> Option<&'static str> {
    if let Some(name) = ARQ.iter().find_map(|namespace| iri.strip_prefix(namespace)) {
        return Some(match name {
            "strjoin" => "write CONCAT with the separator between its arguments",
            "sprintf" => "write CONCAT, with STR and ROUND for numbers",
            "now" | "nowtz" => "write NOW()",
            "uuid" | "struuid" => "write UUID() or STRUUID()",
            "sha1sum" => "write SHA1",
            "bnode" => "Beam does not show the labels of blank nodes to expressions",
            _ => return None,
        });
    }
    Some(match iri.strip_prefix(WIKIBASE) {
        Some("isSomeValue") => "write isBLANK(?x) || CONTAINS(STR(?x), \"/.well-known/genid/\")",
        Some("decodeUri") => {
            "compare with ENCODE_FOR_URI of the other side, or decode the text in your program"
        }
        _ if iri.starts_with("bif:") && !iri.starts_with("bif:st_") => {
            "docs/query/sparql.md lists the functions of Beam"
        }
        _ => return None,
    })
}

/// What to write instead of a well-known function that Beam lacks; none for other IRIs.
pub fn instead_of_function(iri: &str) -> Option<&'static str> {
    if let Some(remedy) = instead_of_extension(iri) {
        return Some(remedy);
    }
    if relation_function(iri).is_some() {
        return Some(
            "the relations in geo: are predicates, and their functions have the prefix geof:",
        );
    }
    Some(match iri.strip_prefix(GEOF) {
        Some(name) if name.starts_with("agg") => {
            "the aggregates of GeoSPARQL are aggBoundingBox, aggBoundingCircle, aggCentroid, \
             aggConcaveHull, aggConvexHull and aggUnion"
        }
        _ if iri.starts_with(GEO)
            || OTHER_SPATIAL_FUNCTIONS.iter().any(|start| iri.starts_with(start)) =>
        {
            "docs/query/geosparql.md lists the spatial functions, which have the prefix geof:"
        }
        _ => return None,
    })
}

pub fn check_predicate(iri: &str) -> Result<()> {
    if iri.starts_with(GEOF) {
        return Err(QueryError::Unsupported(format!(
            "<{iri:.200}> is no predicate: call the functions of geof: in a FILTER, or write a \
             relation with the prefix geo: (docs/query/geosparql.md)"
        )));
    }
    if iri == TEXT_QUERY { Ok(()) } else { check(iri) }
}

pub fn check_path(path: &Path) -> Result<()> {
    match path {
        Path::Iri(iri) => check(iri.as_str()),
        Path::Except(_) => Ok(()),
        Path::Sequence(parts) | Path::Alternative(parts) => parts.iter().try_for_each(check_path),
        Path::Reverse(inner)
        | Path::ZeroOrMore(inner)
        | Path::OneOrMore(inner)
        | Path::ZeroOrOne(inner) => check_path(inner),
    }
}

fn check(iri: &str) -> Result<()> {
    let Some((remedy, _)) =
        EXTENSIONS.iter().find(|(_, starts)| starts.iter().any(|start| iri.starts_with(start)))
    else {
        return Ok(());
    };
    Err(QueryError::Unsupported(format!(
        "<{iri:.200}> is an extension that Beam does not serve: {remedy}. To read stored facts \
         with it, bind it to a variable by VALUES"
    )))
}

/// The predicate of a search.
pub const TEXT_QUERY: &str = "http://jena.apache.org/text#query";
