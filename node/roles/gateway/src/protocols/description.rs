//! The SPARQL 1.1 Service Description of the endpoint.

use crate::http::body::Response;
use crate::http::encoding::Coding;
use crate::http::negotiate;
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::resolve;
use beam_rdf::write::Triples;
use beam_wire::{Position, Term};

const SD: &str = "http://www.w3.org/ns/sparql-service-description#";
const RDF_TYPE: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#type";
const LANGUAGES: [&str; 5] =
    ["SPARQL10Query", "SPARQL11Query", "SPARQL11Update", "SPARQLQuery", "SPARQLUpdate"];
const VERSIONS: [&str; 4] = ["1.0", "1.1", "1.2-basic", "1.2"];
const ROW_FORMATS: [&str; 4] =
    ["SPARQL_Results_JSON", "SPARQL_Results_XML", "SPARQL_Results_CSV", "SPARQL_Results_TSV"];
const RDF_FORMATS: [&str; 6] = ["Turtle", "N-Triples", "N-Quads", "TriG", "RDF_XML", "JSON-LD"];

/// Describes the endpoint.
pub async fn respond(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let endpoint = &exchange.url("sparql");
    let version = resolve(exchange, Position::Recent).await?.version;
    let settings = exchange.known.settings(&exchange.client()?, version).await?;
    let regime = if settings.inference == beam_client::Inference::None { "Simple" } else { "RDFS" };
    let sd = |name: &str| format!("{SD}{name}");
    let mut properties =
        vec![(RDF_TYPE.to_owned(), sd("Service")), (sd("endpoint"), endpoint.to_owned())];
    properties.extend(LANGUAGES.map(|language| (sd("supportedLanguage"), sd(language))));
    let version_iri = |name| format!("http://www.w3.org/ns/sparql#version-{name}");
    properties.extend(VERSIONS.map(|name| (sd("supportedVersion"), version_iri(name))));
    let formats = ROW_FORMATS.iter().chain(&RDF_FORMATS);
    properties.extend(
        formats.map(|name| (sd("resultFormat"), format!("http://www.w3.org/ns/formats/{name}"))),
    );
    properties
        .push((sd("defaultEntailmentRegime"), format!("http://www.w3.org/ns/entailment/{regime}")));
    properties
        .extend(settings.union_default_graph.then(|| (sd("feature"), sd("UnionDefaultGraph"))));

    properties.push((sd("propertyFeature"), beam_engine::TEXT_QUERY.to_owned()));
    if exchange.caller.federate
        && exchange.cluster.topology().is_some_and(|own| !own.federation.allow.is_empty())
    {
        properties.push((sd("feature"), sd("BasicFederatedQuery")));
        properties.extend(
            RDF_FORMATS
                .map(|name| (sd("inputFormat"), format!("http://www.w3.org/ns/formats/{name}"))),
        );
    }
    let (media_type, format) = negotiate::graph(exchange)?;
    let mut triples = Triples::start(format, Vec::new());
    for (predicate, object) in properties {
        triples.write(&[[endpoint.to_owned(), predicate, object].map(Term::Iri)])?;
    }
    Coding::accepted(&exchange.head.headers).respond(media_type, triples.finish()?)
}
