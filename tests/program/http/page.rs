//! What the web page asks the gateway besides SPARQL: plans, running queries, settings, and the
//! graphs that an update empties.

use crate::inputs::{ENDLESS, numbers};
use crate::processes::{Expect, Home, Server, becomes};
use beam_testbed::Process;
use reqwest::Method;
use serde_json::{Value, json};
use std::io::Read;

const QUERY: &str = "application/sparql-query";

#[test]
fn the_page_is_told_what_its_caller_may_know() {
    let home = Home::small();
    let open = home.dev();
    open.put("graph=urn:own", numbers(1000)).expect(201);
    open.put("graph=urn:other", numbers(5)).expect(201);
    let tokens = Tokens {
        own: home.token("own --role writer --read urn:own"),
        reader: home.token("reader"),
        admin: home.token("admin --role admin"),
    };
    let guarded = home.gateway("--tokens tokens.json");

    emptied_graphs_are_those_of_the_parsed_update(&open);
    plans_and_hints_keep_to_the_graphs_of_a_token(&guarded, &tokens);
    guarded
        .post("/api/settings?union-default-graph=true", QUERY, "")
        .bearer_auth(&tokens.own)
        .refused(403, "admin");
    open.post("/api/settings?union-default-graph=yes", QUERY, "").refused(400, "true");
    open.post("/api/settings?union-default-graph=true", QUERY, "").expect(200);
    assert_eq!(open.get("/api/where").expect(200).json(), Value::Null);
    assert_eq!(open.get("/api/settings").expect(200).json()["union_default_graph"], true);

    a_token_sees_and_cancels_only_its_own_queries(&guarded, &tokens);
    a_cancelled_result_does_not_end_like_a_whole_one(&open);
    an_admin_cancels_the_query_of_another_client(&home, &open);
}

struct Tokens {
    own: String,
    reader: String,
    admin: String,
}

fn emptied_graphs_are_those_of_the_parsed_update(beam: &Server) {
    let table = [
        ("drop silent graph :a", "urn:a"),
        ("INSERT DATA { :s :p 1 } ; # harmless\n CLEAR GRAPH :a ; CLEAR DEFAULT", "default urn:a"),
        ("DROP ALL", "default named"),
        ("COPY :a TO DEFAULT", "default"),
        ("MOVE :a TO :b", "urn:a urn:b"),
        ("DELETE WHERE { ?s ?p ?o }", "default"),
        ("DELETE WHERE { GRAPH :a { ?s ?p ?o } }", "urn:a"),
        (
            "WITH :a DELETE { ?s ?p ?o } WHERE { ?s ?p ?o OPTIONAL { ?s a :C } FILTER (true) }",
            "urn:a",
        ),
        ("DELETE { GRAPH ?g { ?s ?p ?o } } WHERE { ?g a :Old GRAPH ?g { ?s ?p ?o } }", "matched"),
        (
            "DELETE { ?s ?p ?o } WHERE { { ?s a :C ; ?p ?o } UNION { SELECT * { ?s ?p ?o } } }",
            "default",
        ),
        ("ADD :a TO :b ; MOVE :a TO :a ; CREATE GRAPH :c", ""),
        ("INSERT DATA { :s :p 'DROP ALL' } # ; DROP ALL", ""),
        (
            "DELETE WHERE { :s ?p ?o } ; DELETE WHERE { ?s ?p ?s } ; DELETE WHERE { ?s a :C ; ?p \
             ?o }",
            "",
        ),
        ("DELETE { ?s ?p ?o } WHERE { ?s ?p ?o FILTER isBlank(?s) }", ""),
        ("DELETE { ?s ?p ?o } WHERE { VALUES ?s { :s } ?s ?p ?o }", ""),
        ("DELETE { ?s ?p ?o } WHERE { SELECT * { ?s ?p ?o } LIMIT 1 }", ""),
    ];
    let ask = |text: &str| {
        beam.post("/api/emptied", "application/sparql-update", format!("PREFIX : <urn:> {text}"))
    };
    for (update, expected) in table {
        let answer = ask(update).expect(200).json();
        let graphs = answer["emptied"].as_array().unwrap().iter();
        let names: Vec<_> = graphs
            .map(|graph| graph.get("iri").unwrap_or(&graph["kind"]).as_str().unwrap())
            .collect();
        assert_eq!(names.join(" "), expected, "{update}");
    }
    assert_eq!(ask("DROP GRAPH").expect(400).json()["line"], 1);
    assert_eq!(beam.query("SELECT (COUNT(*) AS ?n) { GRAPH ?g { ?s ?p ?o } }").rows(), "1005");
}

fn plans_and_hints_keep_to_the_graphs_of_a_token(beam: &Server, tokens: &Tokens) {
    let root = |token: &str| {
        let request =
            beam.post("/api/plan?analyze=true", QUERY, "SELECT * { GRAPH ?g { ?s ?p ?o } }");
        let plan = request.bearer_auth(token).expect(200).json();
        (plan["operators"][0]["rows"].clone(), plan["operators"][0]["estimate"].is_number())
    };
    assert_eq!(root(&tokens.reader), (json!(1005), true));
    assert_eq!(root(&tokens.own), (json!(1000), false));

    let hint = |token: &str| beam.get("/api/where").bearer_auth(token).expect(200).json();
    assert_eq!(hint(&tokens.reader), json!({ "facts": 1005, "graphs": 2, "exact": true }));
    assert_eq!(hint(&tokens.own), json!({ "facts": 1000, "graphs": 1, "exact": true }));
}

fn a_token_sees_and_cancels_only_its_own_queries(beam: &Server, tokens: &Tokens) {
    let list = |token: &str| {
        beam.get("/api/queries").bearer_auth(token).expect(200).json()["queries"].clone()
    };
    for canceller in [&tokens.own, &tokens.admin] {
        std::thread::scope(|scope| {
            let query = scope.spawn(|| beam.query(ENDLESS).bearer_auth(&tokens.own).reply());
            becomes(json!(ENDLESS), || list(&tokens.own)[0]["query"].clone());
            assert_eq!(list(&tokens.admin)[0]["token"], "own");
            assert_eq!(list(&tokens.reader), json!([]));
            let path = format!("/api/queries/{}", list(&tokens.own)[0]["id"].as_str().unwrap());
            beam.request(Method::DELETE, &path)
                .bearer_auth(&tokens.reader)
                .refused(404, "no query");
            beam.request(Method::DELETE, &path).bearer_auth(canceller).expect(204);
            assert!(query.join().unwrap().text().contains("was cancelled"));
        });
        assert_eq!(list(&tokens.own), json!([]));
    }
}

fn a_cancelled_result_does_not_end_like_a_whole_one(beam: &Server) {
    let text = "SELECT * { ?a ?b ?c . ?d ?e ?f . ?g ?h ?i }";
    let mut response = beam.query(text).header("accept", "text/csv").send().unwrap();
    assert_eq!(response.status(), 200);
    cancel(beam, text);
    assert!(response.read_to_end(&mut Vec::new()).is_err());
}

fn an_admin_cancels_the_query_of_another_client(home: &Home, beam: &Server) {
    let text = format!("{ENDLESS} # from the command line");
    let mut client = Process::spawn(home.command("query").arg(&text)).unwrap();
    assert!(cancel(beam, &text)["client"].is_string());
    becomes(true, || client.exit_status().is_some());
    assert!(client.output().contains("cancelled"), "{client}");
}

/// Cancels the query with this text once it is listed, and returns its entry.
fn cancel(beam: &Server, text: &str) -> Value {
    let find = || {
        let list = beam.get("/api/queries").expect(200).json();
        list["queries"].as_array().unwrap().iter().find(|query| query["query"] == text).cloned()
    };
    becomes(true, || find().is_some());
    let query = find().unwrap();
    beam.request(Method::DELETE, &format!("/api/queries/{}", query["id"].as_str().unwrap()))
        .expect(204);
    query
}
