//! The routes of the admin page: all settings, and uploads from a URL. The script `administration`
//! has the other routes, and `routes.rs` checks their rights and limits.

use super::federation::allowing;
use super::other_store::OtherStore;
use super::rdf4j::with;
use crate::processes::{Expect, Home, Server, succeeds};
use reqwest::Method;

const COUNT: &str = "SELECT (COUNT(*) AS ?n) { ?s ?p ?o }";

#[test]
fn settings_have_the_keys_and_values_of_the_command_line() {
    let home = Home::small();
    let beam = home.dev();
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
        let path = with("/api/settings", &[("setting", key), ("value", value)]);
        beam.request(Method::POST, &path).expect(200);
        assert_eq!(succeeds(&home.run(&format!("config get {key}"))).trim_end(), value);
    }
    assert_eq!(beam.get("/api/settings").expect(200).json()["values"]["quota"], "20GiB");

    for (key, _) in changes {
        beam.request(Method::DELETE, &with("/api/settings", &[("setting", key)])).expect(200);
    }
    assert_eq!(succeeds(&home.run("config list")), defaults);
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
