//! The routes of the admin page: settings, indexes, databases, and uploads from a URL. `routes.rs`
//! checks their rights and limits.

use super::audit::recorded;
use super::federation::allowing;
use super::other_store::OtherStore;
use super::rdf4j::with;
use crate::inputs::numbers;
use crate::processes::{Expect, Home, Server, becomes, succeeds};
use reqwest::Method;
use reqwest::blocking::RequestBuilder;
use serde_json::{Value, json};

const COUNT: &str = "SELECT (COUNT(*) AS ?n) { ?s ?p ?o }";

fn post(beam: &Server, path: &str) -> RequestBuilder {
    beam.request(Method::POST, path)
}

fn delete(beam: &Server, path: &str) -> RequestBuilder {
    beam.request(Method::DELETE, path)
}

#[test]
fn settings_have_the_keys_and_values_of_the_command_line() {
    let home = Home::small();
    let beam = home.dev();
    let set = |key: &str, value: &str| {
        post(&beam, &with("/api/settings", &[("setting", key), ("value", value)]))
    };
    let changes = [
        ("union-default-graph", "true"),
        ("inference", "owl"),
        ("ontology-graphs", "urn:a urn:b"),
        ("allow-shacl-warnings", "true"),
        ("skip-unusable-shapes", "true"),
        ("spatial-relations", "true"),
        ("isolation", "snapshot"),
        ("quota", "20GiB"),
        ("language-tags", "usual"),
        ("title", "It's \\u0027 } \"a\" <title>"),
        ("prefix.ex", "urn:ex:"),
    ];
    let defaults = succeeds(&home.run("config list"));
    for (key, value) in changes {
        set(key, value).expect(200);
        assert_eq!(succeeds(&home.run(&format!("config get {key}"))).trim_end(), value);
    }
    assert_eq!(beam.get("/api/settings").expect(200).json()["values"]["quota"], "20GiB");

    set("inference", "all").refused(400, "none, rdfs, rdfs-plus or owl");
    set("quota", "20").refused(400, "such as 500MiB");
    set("ontology-graphs", " ").refused(400, "at least one graph");
    set("ontology-graphs", "urn:a>").refused(400, "urn:a>");
    set("prefix.a b", "urn:ex:").refused(400, "a b");
    set("colour", "red").refused(400, "the keys are");
    post(&beam, "/api/settings?setting=title").refused(400, "`value`");

    let context = "/api/settings?setting=context.https://example.org/c";
    beam.post(context, "application/json", "{").refused(400, "the file");
    beam.post(context, "application/json", "\u{feff}{\"@context\": {\"p\": \"urn:p\"}}")
        .expect(200);
    let document = r#"{"@context": "https://example.org/c", "@id": "urn:s", "p": 1}"#;
    beam.post("/store?default", "application/ld+json", document).expect(204);

    for key in changes.map(|(key, _)| key).into_iter().chain(["context.https://example.org/c"]) {
        delete(&beam, &with("/api/settings", &[("setting", key)])).expect(200);
    }
    assert_eq!(succeeds(&home.run("config list")), defaults);
}

#[test]
fn only_admins_see_the_values_of_settings_and_each_change_is_audited() {
    let home = Home::small();
    let (admin, writer) = (home.token("ann --role admin"), home.token("will --role writer"));
    let beam = home.serve("--public --audit audit.jsonl");
    let audit = &home.path("audit.jsonl");

    post(&beam, "/api/settings?setting=ontology-graphs&value=urn:secret")
        .bearer_auth(&admin)
        .expect(200);
    recorded(
        audit,
        &json!({
            "user": "ann",
            "selection": { "setting": ["ontology-graphs"], "value": ["urn:secret"] },
        }),
    );
    post(&beam, "/api/indexes?kind=spatial&predicate=urn:p").bearer_auth(&admin).expect(200);
    recorded(
        audit,
        &json!({ "user": "ann", "selection": { "kind": ["spatial"], "predicate": ["urn:p"] } }),
    );
    post(&beam, "/api/copy?from=default&to=copy").bearer_auth(&admin).expect(200);
    recorded(
        audit,
        &json!({
            "user": "ann",
            "database": "copy",
            "selection": { "from": ["default"], "to": ["copy"] },
        }),
    );

    for request in [beam.get("/api/settings"), beam.get("/api/settings").bearer_auth(&writer)] {
        assert!(!request.expect(200).text().contains("secret"));
    }
    delete(&beam, "/db/$/datasets/copy").bearer_auth(&admin).expect(200);
    let listed = beam.get("/api/databases").bearer_auth(&writer).expect(200).json();
    assert_eq!(listed, json!({ "databases": [{ "name": "default", "last_version": null }] }));
}

#[test]
fn indexes_are_added_listed_and_dropped() {
    let home = Home::small();
    let beam = home.dev();
    beam.put("default", "<urn:s> <urn:p> 'running dogs' .").expect(204);
    let listed = || {
        let indexes =
            beam.get("/api/indexes").expect(200).json()["indexes"].as_array().unwrap().clone();
        Value::from_iter(
            indexes.iter().map(|index| json!([index["kind"], index["analyzer"], index["percent"]])),
        )
    };

    post(&beam, "/api/indexes?kind=text&predicate=urn:p&analyzer=stemmed").expect(200);
    post(&beam, "/api/indexes?kind=spatial&predicate=urn:p").expect(200);
    becomes(json!([["text", "stemmed", 100], ["spatial", null, 100]]), listed);

    post(&beam, "/api/indexes?kind=text&predicate=p").refused(400, "`predicate`");
    post(&beam, "/api/indexes?kind=text&predicate=urn:p&analyzer=fuzzy").refused(400, "stemmed");
    post(&beam, "/api/indexes?kind=spatial&predicate=urn:p&analyzer=words")
        .refused(400, "no `analyzer`");
    delete(&beam, "/api/indexes?kind=text&predicate=urn:other").refused(404, "no such index");
    delete(&beam, "/api/indexes?kind=text&predicate=urn:p").expect(200);
    assert_eq!(listed(), json!([["spatial", null, 100]]));
}

#[test]
fn a_database_has_a_size_and_comes_back_after_its_drop() {
    let home = Home::small();
    let beam = home.dev();
    post(&beam, "/db/$/datasets?dbName=shop").expect(200);
    let size = |name: &str| beam.get(&format!("/db/{name}/api/size")).expect(200).json();
    let bytes = |name| size(name)["bytes"].as_u64().unwrap();

    let empty = bytes("shop");
    beam.post("/db/shop/store?default", "text/turtle", numbers(5000)).expect(204);
    assert!(
        bytes("shop") > empty + 5000 && bytes("default") < 5000,
        "{} and {}",
        bytes("shop"),
        bytes("default")
    );
    post(&beam, "/db/shop/api/settings?setting=quota&value=1MiB").expect(200);
    assert_eq!(size("shop")["quota_bytes"], 1 << 20);

    post(&beam, "/api/copy?from=default&to=shop").refused(409, "exists");
    post(&beam, "/api/copy?from=none&to=other").refused(404, "none");
    delete(&beam, "/db/$/datasets/shop").expect(200);
    beam.get("/db/shop/api/size").refused(404, "shop");

    let listed = beam.get("/api/databases").expect(200).json();
    let [_default, dropped] = &listed["databases"].as_array().unwrap()[..] else {
        panic!("{listed}")
    };
    let undo =
        format!("/api/copy?from=shop&to=shop&at={}", dropped["last_version"].as_str().unwrap());
    post(&beam, &undo).expect(200);
    assert_eq!(beam.post("/db/shop/sparql", "application/sparql-query", COUNT).rows(), "5000");
    assert_eq!(size("shop")["quota"], "1MiB");
}

#[test]
fn an_upload_from_a_url_has_all_options_and_reaches_only_what_is_allowed() {
    let (other, unlisted) = (OtherStore::with(""), OtherStore::with(""));
    let (home, beam) = allowing(&[&other.url], "");
    let load = |beam: &Server, url: &str, options: &str| {
        beam.request(
            Method::PUT,
            &format!("{}&default{options}", with("/store", &[("source-url", url)])),
        )
    };
    let url = format!("{}/data/a.nt", other.url);

    other.respond_once("200 OK", "<urn:s> <urn:p> <near> .");
    load(&beam, &url, "&format=ttl").expect(204);
    assert_eq!(beam.query("SELECT ?o { ?s ?p ?o }").rows(), format!("{}/data/near", other.url));

    let odd = "<urn:s> <urn:p> 1 .\n<urn:s> <urn:p> \"2\" .\n<urn:s> <urn:p> \"3\" .\n";
    other.respond_once("200 OK", odd);
    load(&beam, &url, "&format=nt").refused(400, &url);
    other.respond_once("200 OK", odd);
    assert_eq!(load(&beam, &url, "&format=nt&skip-invalid").expect(200).json()["skipped"], 1);

    load(&beam, &format!("{}/a.ttl", unlisted.url), "").refused(400, "[federation]");
    load(&beam, &format!("{}/to?{}/a.ttl", other.url, unlisted.url), "")
        .refused(400, "it redirects to");
    load(&beam, &format!("{}/none", other.url), "").refused(502, "404");
    other.respond_once("200 OK\r\ncontent-length: 100", "<urn:s> <urn:p> 1 .");
    load(&beam, &url, "&format=ttl").refused(502, "Nothing was changed");
    load(&beam, &url, "").body("<urn:s> <urn:p> 4 .").refused(400, "only one");
    assert!(unlisted.take_requests().is_empty());

    let (plain, small) = (
        home.token("plain --role writer"),
        home.token("small --role writer --federate --body-mib 1"),
    );
    let guarded = home.gateway("--tokens tokens.json");
    other.take_requests();
    load(&guarded, &url, "").bearer_auth(&plain).refused(403, "--federate");
    assert!(other.take_requests().is_empty());
    other.respond_once("200 OK", &"# a comment\n".repeat(200_000));
    load(&guarded, &url, "&format=ttl").bearer_auth(&small).refused(413, "split it");
    assert_eq!(beam.query(COUNT).rows(), "2");
}
