//! The settings of the database over HTTP: the union of all graphs, and prefixes.

use crate::processes::{Expect, Home, Server, becomes};
use reqwest::Method;
use serde_json::json;

const VALUES: &str = "SELECT ?o { ?s <urn:p> ?o }";
const TURN_UNION_OFF: &str = "/api/settings?union-default-graph=false";
const SETTINGS: &str = "graph=urn:beam:config";

#[test]
fn the_union_follows_parameter_and_setting_and_only_admins_change_that() {
    let home = Home::small();
    let (admin, writer) = (home.token("root --role admin"), home.token("bob --role writer"));
    let confined = home.token("shop --role writer --read urn:g");
    let confined_admin = home.token("lead --role admin --read urn:g");
    let monitors =
        [home.token("watch --role monitor"), home.token("scrape --role admin --read none")];
    let (all, beam) = (home.dev(), home.gateway("--tokens tokens.json --client admin"));
    let quads = "<urn:a> <urn:p> 0 . <urn:g> { <urn:a> <urn:p> 1 } <urn:h> { <urn:a> <urn:p> 2 }";
    all.post("/store", "application/trig", quads).expect(204);
    let values = |parameters: &str| {
        all.get(&format!("/sparql?query=SELECT ?o {{ ?s <urn:p> ?o }}&{parameters}"))
    };
    let stored = values("").expect(200);
    assert_eq!(values("union-default-graph").rows(), "0 1 2");
    values("union-default-graph=true").header("if-none-match", stored.header("etag")).expect(200);
    values("union-default-graph=perhaps").refused(400, "true or false");

    let setting = "<urn:beam:config> <urn:beam:union-default-graph> true .";
    let update = format!("INSERT DATA {{ GRAPH <urn:beam:config> {{ {setting} }} }}");
    for write in [
        beam.put(SETTINGS, setting),
        beam.post(&format!("/store?{SETTINGS}"), "text/turtle", setting),
        beam.request(Method::DELETE, &format!("/store?{SETTINGS}")),
        beam.post("/store", "application/trig", format!("<urn:beam:config> {{ {setting} }}")),
        beam.update(&update),
        beam.update(&update).header("idempotency-key", "a"),
    ] {
        write.bearer_auth(&writer).refused(403, "permission denied");
    }
    beam.update(&update).bearer_auth(&admin).expect(204);
    values("").header("if-none-match", stored.header("etag")).expect(200);
    assert_eq!([values("").rows(), values("union-default-graph=false").rows()], ["0 1 2", "0"]);
    assert_eq!(beam.query(VALUES).bearer_auth(&confined).rows(), "1");
    becomes(true, || all.get("/sparql").expect(200).text().contains("UnionDefaultGraph"));

    let lines = |graph: &str| {
        all.get(&format!("/store?{graph}&format=nt")).expect(200).text().lines().count()
    };
    assert_eq!(
        ["default", "graph=urn:x-arq:DefaultGraph", "graph=urn:x-arq:UnionGraph"].map(lines),
        [1, 1, 2]
    );
    all.put("graph=urn:x-arq:UnionGraph", "").refused(400, "name one graph");

    let file = |name: &str| {
        format!("@prefix {name}: <http://{name}.test/> . {name}:a {name}:p {name}:b .")
    };
    beam.post("/store?graph=urn:g", "text/turtle", file("kept")).bearer_auth(&writer).expect(204);
    beam.post("/store?graph=urn:g", "text/turtle", file("private"))
        .bearer_auth(&confined)
        .expect(204);
    for request in [all.get("/store?graph=urn:g"), all.query("CONSTRUCT WHERE { ?s ?p ?o }")] {
        let turtle = request.expect(200).text();
        assert!(
            turtle.contains("kept:a kept:p kept:b") && turtle.contains("<http://private.test/a>"),
            "{turtle}"
        );
    }
    for path in ["/api/settings", "/store?graph=urn:g"] {
        let has_prefix = |token: &str| {
            let text = beam.get(path).bearer_auth(token).expect(200).text();
            text.contains("kept:") || text.contains("\"kept\"")
        };
        assert!(has_prefix(&writer) && !has_prefix(&confined), "{path}");
    }
    monitors.iter().for_each(|token| a_monitor_changes_nothing(&beam, token));
    let refusal = beam.update(&update).bearer_auth(&confined_admin).refused(403, "urn:beam:config");
    assert!(!refusal.text().contains("only admins"));
    beam.request(Method::POST, TURN_UNION_OFF)
        .bearer_auth(&confined_admin)
        .refused(403, "urn:beam:config");

    let version = || values("").expect(200).header("beam-version").to_owned();
    let revert = format!("/api/revert?after={}", version());
    beam.request(Method::POST, TURN_UNION_OFF).bearer_auth(&admin).expect(200);
    let keyed = || {
        beam.update("INSERT DATA { <urn:a> <urn:p> 3 }")
            .header("idempotency-key", "b")
            .bearer_auth(&admin)
    };
    keyed().expect(204);
    let revert_by =
        |token: &str| beam.request(Method::POST, &revert).bearer_auth(token).expect(200).json();
    assert_eq!(
        revert_by(&writer)["not_undone"],
        json!([{ "graph": "<urn:beam:config>", "changes": 2 }])
    );
    assert_eq!(values("").rows(), "0");
    assert_eq!(revert_by(&admin)["not_undone"], json!([]));
    assert_eq!(keyed().expect(204).header("idempotent-replayed"), "true");
    assert_eq!(values("").rows(), "0 1 2");
}

fn a_monitor_changes_nothing(beam: &Server, token: &str) {
    for path in ["/metrics", "/api/status", "/api/activity"] {
        beam.get(path).bearer_auth(token).expect(200);
    }
    assert_eq!(beam.query(VALUES).bearer_auth(token).rows(), "");
    for change in [
        beam.request(Method::POST, TURN_UNION_OFF),
        beam.request(Method::POST, "/api/datacenters/va/stop"),
        beam.request(Method::POST, "/api/revert?after=1"),
        beam.put(SETTINGS, ""),
        beam.update("CLEAR ALL").header("idempotency-key", "a"),
    ] {
        change.bearer_auth(token).refused(403, "permission denied");
    }
}
