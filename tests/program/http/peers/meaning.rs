//! The meaning of requests at the URLs of peers, without the peers themselves.

use crate::processes::{Expect, Home, succeeds};
use reqwest::Method;

const PATHS: [&str; 3] = ["/sparql", "/db/default/sparql", "/repositories/default"];

#[test]
fn a_comparison_of_language_tags_ignores_their_case() {
    let home = Home::small();
    let beam = home.dev();
    beam.update("INSERT DATA { <urn:a> <urn:p> 'colour'@en-GB, 'color'@en, 'x'@zh-Hant-x-ab }")
        .expect(204);
    let conditions = [
        "LANG(?l) = 'en-GB'",
        "'en-gb' = LANG(?l)",
        "?tag IN ('de', 'en-GB')",
        "STR(LANG(?l)) = ?wanted",
        "?tag = 'en-gb'",
    ];
    let all_match = |path| {
        for condition in conditions {
            let pattern = "VALUES ?wanted { 'en-GB' } ?s ?p ?l BIND(LANG(?l) AS ?tag)";
            let query = format!("SELECT ?l {{ {pattern} FILTER({condition}) }}");
            let rows = beam.post(path, "application/sparql-query", query).rows();
            assert_eq!(rows, "colour", "{condition} at {path}");
        }
    };
    PATHS.into_iter().for_each(all_match);

    let delete_others =
        "DELETE { ?s ?p ?l } WHERE { ?s ?p ?l FILTER(LANG(?l) != 'en-GB' && STR(?l) = 'colour') }";
    succeeds(&home.run(&["update", delete_others]));
    all_match("/sparql");

    succeeds(&home.run("config set language-tags usual"));
    PATHS.into_iter().for_each(all_match);
}

/// A script cannot send a body without `Content-Type`.
#[test]
fn an_update_for_fuseki_and_a_prefix_for_rdf4j_need_no_media_type() {
    let home = Home::small();
    let beam = home.dev();
    let update = beam.request(Method::POST, "/db/default/update");
    update.body("INSERT DATA { <urn:a> <urn:p> 1 }").expect(204);
    assert_eq!(beam.query("SELECT ?o { ?s ?p ?o }").rows(), "1");

    let prefix = "/repositories/default/namespaces/ex";
    beam.request(Method::PUT, prefix).body("urn:ex:").expect(204);
    assert_eq!(beam.get(prefix).expect(200).text(), "urn:ex:");
}
