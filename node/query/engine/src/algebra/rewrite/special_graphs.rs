//! The special graphs of GraphDB, RDF4J and Stardog. As plain graphs they would silently be empty.
//!
//! FROM and USING serve those that mean something in Beam. Everywhere else they are refused, with
//! what to write instead.

use crate::{QueryError, Result};
use beam_sparql::algebra::Dataset;
use beam_wire::settings::{DEFAULT_GRAPH, UNION_GRAPH};
use beam_wire::{Term, TermId};
use oxrdf::NamedNode;

const GRAPHDB: &str = "http://www.ontotext.com/";
const STARDOG: &str = "tag:stardog:api:context:";
const DEFAULT_GRAPHS: [&str; 3] = [
    "http://rdf4j.org/schema/rdf4j#nil",
    "http://www.openrdf.org/schema/sesame#nil",
    "tag:stardog:api:context:default",
];

enum Meaning {
    /// The special graph stands for these graphs. A switch for something that Beam never does
    /// stands for none.
    Graphs(&'static [&'static str]),
    StatedFacts,
    /// What to do instead.
    Unserved(&'static str),
}

fn meaning(iri: &str) -> Option<Meaning> {
    if DEFAULT_GRAPHS.contains(&iri) {
        return Some(Meaning::Graphs(&[DEFAULT_GRAPH]));
    }
    if iri.starts_with("virtual://") {
        return Some(Meaning::Unserved("load its facts, or read them with SERVICE"));
    }
    if let Some(name) = iri.strip_prefix(STARDOG) {
        return Some(match name {
            "all" | "local" => Meaning::Graphs(&[DEFAULT_GRAPH, UNION_GRAPH]),
            "named" => Meaning::Graphs(&[UNION_GRAPH]),
            _ => Meaning::Unserved("name the graphs themselves"),
        });
    }
    Some(match iri.strip_prefix(GRAPHDB)? {
        "explicit" => Meaning::StatedFacts,
        "disable-sameAs" | "skip-redundant-implicit" | "distinct" | "merge" => Meaning::Graphs(&[]),
        "implicit" => Meaning::Unserved(
            "inferred facts are not stored, so compare the results with infer=true and infer=false",
        ),
        "count" => Meaning::Unserved("use SELECT (COUNT(*) AS ?n)"),
        "explain" | "explain-gpt" | "gpt" => Meaning::Unserved("use `beam query --explain`"),
        "readwrite" | "readonly" | "retain-bind-position" | "retain-values-position" => {
            Meaning::Unserved("remove it")
        }
        name if name.starts_with("at/") => {
            Meaning::Unserved("read a past version with `--at`, or the parameter `at`")
        }
        name if name.starts_with("describe/") || name.starts_with("owlim/") => {
            Meaning::Unserved("remove it")
        }
        _ => return None,
    })
}

/// Refuses a special graph.
pub fn check_graph(iri: &str) -> Result<()> {
    let remedy = match meaning(iri) {
        None => return Ok(()),
        Some(Meaning::Graphs([own])) => &format!("write <{own}>"),
        Some(Meaning::Graphs(_)) => "name it only after FROM",
        Some(Meaning::StatedFacts) => "name it after the FROM of a query, or send infer=false",
        Some(Meaning::Unserved(remedy)) => remedy,
    };
    Err(QueryError::Unsupported(format!(
        "<{iri:.200}> is a special graph of another store, which Beam does not serve here: \
         {remedy}. To reach stored facts in it, bind it to a variable by VALUES"
    )))
}

/// Refuses a special graph as that of a fact in a load or a transaction.
pub fn check_written_graph(iri: &str) -> Result<()> {
    if meaning(iri).is_none() {
        return Ok(());
    }
    Err(QueryError::Unsupported(format!(
        "<{iri:.200}> is a special graph of another store, and can have no facts: give these \
         facts another graph, or none"
    )))
}

/// Replaces the special graphs of a dataset. Returns the one that asks for stated facts only, if it
/// was there.
pub fn resolve_dataset(dataset: &mut Option<Dataset>) -> Result<Option<NamedNode>> {
    let Some(Dataset { default, named }) = dataset else { return Ok(None) };
    named.iter().flatten().try_for_each(|graph| check_graph(graph.as_str()))?;

    let had_default = !default.is_empty();
    let mut stated = None;
    for graph in std::mem::take(default) {
        match meaning(graph.as_str()) {
            None => default.push(graph),
            Some(Meaning::Graphs(graphs)) => {
                default.extend(graphs.iter().copied().map(NamedNode::new_unchecked))
            }
            Some(Meaning::StatedFacts) => stated = Some(graph),
            Some(Meaning::Unserved(_)) => check_graph(graph.as_str())?,
        }
    }

    let had_only_switches =
        had_default && default.is_empty() && named.as_ref().is_none_or(Vec::is_empty);
    if had_only_switches {
        *dataset = None;
    }
    Ok(stated)
}

/// Beam's names for the graphs that a name stands for.
pub fn graphs_meant_by(name: TermId) -> Vec<TermId> {
    let id = |iri: &str| TermId::of(&Term::Iri(iri.into()));
    let of_stardog = ["all", "local", "named"].map(|own| [STARDOG, own].concat());
    let mut served = DEFAULT_GRAPHS.into_iter().chain(of_stardog.iter().map(String::as_str));
    match served.find(|iri| id(iri) == name).and_then(meaning) {
        Some(Meaning::Graphs(graphs)) => graphs.iter().copied().map(id).collect(),
        _ => vec![name],
    }
}
