//! Bound variables and deletes without a graph, over HTTP and on the command line.

use super::federation::allowing;
use super::other_store::OtherStore;
use crate::inputs::numbers;
use crate::processes::{Expect, Home, Server};
use reqwest::blocking::RequestBuilder;

const NAMES: &str = "SELECT ?n { ?s <urn:name> ?n }";
const RENAME: &str =
    "DELETE { ?s <urn:name> ?old } INSERT { ?s <urn:name> ?new } WHERE { ?s <urn:name> ?old }";

#[test]
fn parameters_and_flags_bind_variables_and_delete_from_all_graphs() {
    let other = OtherStore::with(&numbers(3));
    let (home, beam) = allowing(&[&other.url], "");
    beam.put(
        "default",
        "<urn:a> <urn:name> 'Ann' . <urn:b> <urn:name> 'Bob' . [] <urn:name> 'Nn' .",
    )
    .expect(204);

    queries_take_parameters(&beam);
    updates_take_parameters(&beam);
    a_service_gets_the_terms(&beam, &format!("{}/sparql", other.url));
    commands_take_flags(&home, &beam);

    let public = home.gateway("--public").serving();
    let in_graph = with(public.query("ASK { GRAPH ?g { ?s ?p ?o } }"), "$g", "<urn:beam:config>");
    in_graph.refused(401, "urn:beam:config");
}

fn queries_take_parameters(beam: &Server) {
    let node = with(beam.query("SELECT ?s { ?s <urn:name> ?n }"), "$n", "\"Nn\"").rows();
    assert_eq!(with(beam.query(NAMES), "$s", &node).rows(), "Nn");
    let form = "query=SELECT+?n+%7B?s+?p+?n%7D&%24s=%3Curn:b%3E";
    assert_eq!(
        beam.post("/db/default/query", "application/x-www-form-urlencoded", form).rows(),
        "Bob"
    );

    let of = |subject| with(beam.query(NAMES), "$s", subject);
    let tag = of("<urn:a>").expect(200).header("etag").to_owned();
    of("<urn:a>").header("if-none-match", &tag).expect(304);
    of("<urn:b>").header("if-none-match", &tag).expect(200);

    of("urn:a").refused(400, "the parameter `$s`: `urn:a` is not a term");
    with(of("<urn:a>"), "$s", "<urn:b>").refused(400, "more than one `$s`");
    let long = format!("query=ASK%7B%7D&%24s=%22{}%22", "a".repeat(1 << 20));
    beam.post("/sparql", "application/x-www-form-urlencoded", long)
        .refused(413, "write long terms into the text");
    with(beam.query(NAMES), "$no name", "1").refused(400, "cannot bind the variable `no name`");
}

fn updates_take_parameters(beam: &Server) {
    let rename = |name| with(with(beam.update(RENAME), "$s", "<urn:b>"), "$new", name);
    let first = rename(r#""B\" } #""#).header("idempotency-key", "k").expect(204);
    assert_eq!(first.header("beam-notice"), "");
    rename("\"other\"").header("idempotency-key", "k").refused(422, "Idempotency-Key");
    assert_eq!(beam.query(NAMES).rows(), r#""B"" } #" Ann Nn"#);

    beam.put("graph=urn:g", "<urn:b> <urn:name> 'Old' .").expect(201);
    let in_union = |request| with(request, "union-default-graph", "true");
    in_union(rename("\"New\"")).refused(400, "in the graph <urn:g>");
    in_union(rename("\"New\"")).header("idempotency-key", "k2").refused(400, "<urn:g>");
    assert!(!beam.query(NAMES).rows().contains("New"));

    let everywhere = with(in_union(rename("\"New\"")), "delete-from-all-graphs", "true");
    assert_eq!(everywhere.expect(204).header("beam-notice"), "");
    assert_eq!(in_union(beam.query(NAMES)).rows(), "Ann New Nn");
}

fn a_service_gets_the_terms(beam: &Server, url: &str) {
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

fn commands_take_flags(home: &Home, beam: &Server) {
    for way in [String::new(), format!("--url {}", beam.url)] {
        let run = |line: &str, text: &str| {
            let output = home.command(&format!("{line} {way}")).arg(text).output().unwrap();
            [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap()).concat()
        };
        let counted = "SELECT ?s (COUNT(*) AS ?n) { ?s ?p ?o }";
        assert_eq!(run("query --output csv --bind ?s=<urn:a>", counted), "s,n\r\nurn:a,1\r\n");
        assert!(run("query --explain --bind s=<urn:a>", NAMES).contains("<urn:a>"));
        assert!(run("query --bind s=Ann", NAMES).contains("`Ann` is not a term"));

        beam.put("graph=urn:g", "<urn:c> <urn:name> 'C' . <urn:d> <urn:name> 'D' .").reply();
        let delete = "DELETE WHERE { ?s ?p ?o }";
        let said = run("update --union-default-graph --bind s=<urn:c>", delete);
        assert!(
            said.contains("Nothing was changed") && said.contains("in the graph <urn:g>"),
            "{said}"
        );
        let said =
            run("update --union-default-graph --bind s=<urn:c> --delete-from-all-graphs", delete);
        assert!(said.ends_with("0 facts inserted, 1 deleted\n"), "{said}");
    }
}

/// Adds a parameter to the URL.
fn with(request: RequestBuilder, name: &str, value: &str) -> RequestBuilder {
    let (client, request) = request.build_split();
    let mut request = request.unwrap();
    request.url_mut().query_pairs_mut().append_pair(name, value);
    RequestBuilder::from_parts(client, request)
}
