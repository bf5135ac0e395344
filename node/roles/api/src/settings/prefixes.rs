//! Adds the prefixes of a loaded file, unless their names have a meaning already.

use beam_rdf::convert::check_iri;
use beam_rdf::prefixes::COMMON;
use beam_wire::message::prefixes::ApiAddPrefixes;
use beam_wire::message::request::{ApiModify, UpdateOptions};
use beam_wire::own::own_statement;
use beam_wire::settings::{PREFIX, PREFIXES_MAX, SETTINGS_GRAPH, check_prefix};
use std::collections::BTreeMap;

/// Prefixes that have only one usual meaning. A typing error in one file must not change the
/// updates that use them.
const STANDARD: [&str; 6] = ["rdf", "rdfs", "owl", "xsd", "skos", "sh"];

fn redefines_standard(name: &str, namespace: &str) -> bool {
    STANDARD.contains(&name) && !COMMON.contains(&(name, namespace))
}

/// Makes the update that adds the valid prefixes of a request. Its conditions make it a
/// transaction, so of two concurrent loads only one defines a name.
pub(crate) fn adding_prefixes(request: &ApiAddPrefixes) -> ApiModify {
    let is_valid = |(name, namespace): &&(String, String)| {
        check_prefix(name, namespace).is_ok()
            && check_iri(namespace).is_ok()
            && !redefines_standard(name, namespace)
    };
    let by_name: BTreeMap<_, _> =
        request.prefixes.iter().filter(is_valid).take(PREFIXES_MAX).cloned().collect();
    let rows: String = by_name
        .iter()
        .map(|(name, namespace)| format!("(<{PREFIX}{name}> <{namespace}>) "))
        .collect();
    let setting = |rest: &str| format!("GRAPH <{SETTINGS_GRAPH}> {{ <{SETTINGS_GRAPH}> {rest} }}");
    let [new, same_name, any] = ["?name ?namespace", "?name ?other", "?p ?o"].map(setting);
    let sparql = format!(
        "INSERT {{ {new} }} WHERE {{
            {{ SELECT (COUNT(*) AS ?known) {{ {any} }} }} FILTER(?known <= {PREFIXES_MAX})
            VALUES (?name ?namespace) {{ {rows} }} FILTER NOT EXISTS {{ {same_name} }}
        }}"
    );
    ApiModify {
        sparql: own_statement(&sparql),
        id: request.id,
        options: UpdateOptions { counted: true, ..Default::default() },
    }
}
