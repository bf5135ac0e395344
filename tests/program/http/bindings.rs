//! Bound variables in SERVICE. The script `bindings` has the other uses.

use super::federation::allowing;
use super::other_store::OtherStore;
use crate::inputs::numbers;
use crate::processes::Expect;
use reqwest::blocking::RequestBuilder;

#[test]
fn a_service_gets_the_bound_terms() {
    let other = OtherStore::with(&numbers(3));
    let (_home, beam) = allowing(&[&other.url], "");
    let url = format!("{}/sparql", other.url);
    let ask = |group: &str, name, term| {
        let query = beam.query(&format!("SELECT ?s ?o {{ SERVICE ?endpoint {{ {group} }} }}"));
        with(with(query, "$endpoint", &format!("<{url}>")), name, term)
    };
    assert_eq!(ask("?s ?p ?o FILTER(?o > ?least)", "$least", "1").rows(), "urn:s:2,2");
    assert_eq!(
        ask("SELECT ?o { ?s ?p ?o } ORDER BY ?o LIMIT 1", "$s", "<urn:s:1>").rows(),
        "urn:s:1,1"
    );
    assert_eq!(ask("SELECT ?s ?o { ?s ?p ?o }", "$s", "<urn:s:1>").rows(), "urn:s:1,1");
    assert_eq!(ask("?s ?p ?o MINUS { ?s ?q 1 }", "$s", "<urn:s:1>").rows(), "");
    assert_eq!(ask("?s ?p ?o", "$s", "_:b").rows(), "");
    assert_eq!(ask("?s ?p ?o", "$p", "\"p\"").rows(), "");
    let refused = ask("SELECT ?s ?o { ?s ?p ?o } LIMIT 1", "$s", "<urn:s:1>").reply().text();
    assert!(refused.contains("?s cannot be bound inside of this SERVICE"), "{refused}");
}

/// Adds a parameter to the URL.
fn with(request: RequestBuilder, name: &str, value: &str) -> RequestBuilder {
    let (client, request) = request.build_split();
    let mut request = request.unwrap();
    request.url_mut().query_pairs_mut().append_pair(name, value);
    RequestBuilder::from_parts(client, request)
}
