//! Anonymous callers, and gateways behind a proxy.

use super::other_store::OtherStore;
use crate::inputs::{ENDLESS, numbers};
use crate::processes::{Expect, Home, Server, becomes, error_of, succeeds};
use reqwest::Method;

const EVERYTHING: &str = "SELECT DISTINCT ?o { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";
const ORIGIN: &str = "https://editor.test";

#[test]
fn everybody_reads_the_present_and_nothing_else() {
    let home = Home::small();
    let other = OtherStore::with("<urn:s> <urn:p> 'remote' .");
    home.append("topology.toml", format!("[federation]\nallow = [\"{}/sparql\"]", other.url));
    let open = home.dev();
    let past = open.put("graph=urn:catalog", "<urn:s> <urn:p> 'withdrawn' .").expect(201);
    open.put("graph=urn:catalog", "<urn:s> <urn:p> 'public' .").expect(204);
    open.put("graph=urn:staff", "<urn:s> <urn:p> 'secret' .").expect(201);
    let beam = home.gateway("--public --behind-proxy").serving();

    assert_eq!(beam.query(EVERYTHING).rows(), "public secret");
    all_else_needs_a_token(&beam, past.header("beam-version"));
    receipts_are_not_public(&open, &beam);
    let federated = format!("ASK {{ SERVICE <{}/sparql> {{ ?s ?p ?o }} }}", other.url);
    open.query(&federated).expect(200);
    beam.query(&federated).expect(401);
    let writer = home.token("writer --role writer");
    becomes(204, || {
        beam.update("INSERT DATA { <urn:a> <urn:p> 1 }").bearer_auth(&writer).reply().status
    });
    any_page_reads_but_uses_no_token(&beam, &writer);
    the_proxy_names_the_site(&beam, &writer);
    an_anonymous_token_chooses_the_graphs(&home, &beam);
}

fn all_else_needs_a_token(beam: &Server, past: &str) {
    let present = beam.query("ASK {}").expect(200);
    for at in ["latest", "recent", present.header("beam-version")] {
        becomes(200, || beam.query("ASK {}").header("beam-at", at).reply().status);
    }
    let reads = [
        "/metrics",
        "/api/status",
        "/api/activity",
        "/api/history",
        "/api/queries",
        "/outcome?key=k",
    ];
    let past_reads = [
        format!("/store?graph=urn:catalog&at={past}"),
        format!("/sparql?query=ASK%7B%7D&at={}", past.split_once('.').unwrap().1),
        format!("/api/settings?at={past}"),
        format!("/api/difference?after={past}"),
    ];
    let others = [
        beam.query(EVERYTHING).header("beam-at", past),
        beam.query(EVERYTHING).header("beam-at", "-1s"),
        beam.post(
            &format!("/api/plan?analyze=true&at={past}"),
            "application/sparql-query",
            EVERYTHING,
        ),
        beam.update("CLEAR ALL"),
        beam.put("graph=urn:catalog", numbers(1)),
        beam.post("/store", "text/turtle", numbers(1)),
        beam.request(Method::DELETE, "/store?graph=urn:catalog"),
        beam.post("/shacl", "text/turtle", ""),
        beam.post("/api/settings?union-default-graph=true", "text/plain", ""),
        beam.post(&format!("/api/revert?after={past}"), "text/plain", ""),
        beam.query("ASK {}").bearer_auth("wrong"),
    ];
    let paths = reads.into_iter().chain(past_reads.iter().map(String::as_str));
    for request in paths.map(|path| beam.get(path)).chain(others) {
        let asked = format!("{request:?}");
        let reply = request.reply();
        assert_eq!(reply.status, 401, "{asked}: {}", reply.text());
        assert!(reply.header("www-authenticate").starts_with("Basic"));
    }
    assert_eq!(beam.query(EVERYTHING).rows(), "public secret");
}

fn receipts_are_not_public(open: &Server, beam: &Server) {
    open.update("INSERT DATA {}").header("idempotency-key", "k").expect(204);
    let naming = [
        "ASK { GRAPH <urn:beam:config> { ?s ?p ?o } }",
        "ASK FROM <urn:beam:config> { ?s ?p ?o }",
        "ASK FROM NAMED <urn:beam:config> { GRAPH ?g { ?s ?p ?o } }",
        "PREFIX c: <urn:be> ASK { FILTER EXISTS { { SELECT * { GRAPH c:am:config { ?s ?p ?o } } } \
         } }",
        r"ASK { GRAPH <\u0075rn:beam:config> { ?s ?p ?o } }",
    ];
    for text in naming {
        assert!(open.query(text).expect(200).text().contains("true"), "{text}");
        beam.query(text).refused(401, "urn:beam:config");
    }
    for path in
        ["/store?graph=urn:beam:config", "/sparql?query=ASK%7B%7D&named-graph-uri=urn:beam:config"]
    {
        beam.get(path).refused(401, "urn:beam:config");
    }
    beam.post("/api/plan?analyze=true", "application/sparql-query", naming[0])
        .refused(401, "urn:beam:config");

    assert_eq!(
        beam.query("PREFIX u: <ur> SELECT ?s { GRAPH u:n:beam:config { ?s ?p ?o } }").rows(),
        ""
    );
    let binding = [
        "VALUES ?g { <urn:beam:config> }",
        "BIND(<urn:beam:config> AS ?g)",
        "FILTER(?g = <urn:beam:config>)",
    ];
    for binding in binding {
        for pattern in ["GRAPH ?g { ?s ?p ?o }", "FILTER EXISTS { GRAPH ?g { ?s ?p ?o } }"] {
            assert_eq!(
                beam.query(&format!("SELECT ?g {{ {binding} {pattern} }}")).rows(),
                "",
                "{binding} {pattern}"
            );
        }
    }
}

fn any_page_reads_but_uses_no_token(beam: &Server, token: &str) {
    let preflight = beam.request(Method::OPTIONS, "/sparql").header("origin", ORIGIN).expect(204);
    assert_eq!(preflight.header("access-control-allow-origin"), "*");
    assert_eq!(preflight.header("access-control-allow-headers"), "*");
    for (request, status) in
        [(beam.query("ASK {}"), 200), (beam.query("ASK"), 400), (beam.update("CLEAR ALL"), 401)]
    {
        assert_eq!(
            request.header("origin", ORIGIN).expect(status).header("access-control-allow-origin"),
            "*"
        );
    }
    beam.query("ASK {}").header("sec-fetch-site", "cross-site").expect(200);

    // A browser adds a password that it remembers by itself.
    let forged = beam.update("CLEAR ALL").basic_auth("any", Some(token)).header("origin", ORIGIN);
    assert_eq!(forged.refused(403, "--allow-origin").header("access-control-allow-origin"), "");
    assert_eq!(
        beam.query("ASK {}").bearer_auth(token).expect(200).header("access-control-allow-origin"),
        ""
    );
}

fn the_proxy_names_the_site(beam: &Server, token: &str) {
    let request = beam.post("/store", "text/turtle", "<urn:s> <urn:p> 1 .").bearer_auth(token);
    let forwarded = request.header("host", "data.test").header("x-forwarded-proto", "https");
    let created = forwarded.header("origin", "https://data.test").expect(201);
    assert!(created.header("location").starts_with("https://data.test/store/"));
}

fn an_anonymous_token_chooses_the_graphs(home: &Home, beam: &Server) {
    assert_eq!(home.token("public --anonymous --read urn:catalog"), "");
    becomes("public".to_owned(), || beam.query(EVERYTHING).rows());
    beam.get("/store?graph=urn:catalog").expect(200);
    beam.get("/store?graph=urn:staff").refused(401, "urn:staff");

    succeeds(&home.run("token revoke public"));
    becomes(401, || beam.query(EVERYTHING).reply().status);
    assert_eq!(home.gateway("--public").query(EVERYTHING).reply().status, 401, "after a restart");
    home.token("public --anonymous --read urn:catalog");
    becomes(200, || beam.query(EVERYTHING).reply().status);
}

#[test]
fn a_restart_without_the_option_for_tokens_opens_nothing() {
    let home = Home::small();
    let serve =
        |options: &str| home.command(format!("serve --listen 127.0.0.1:0 {options}").trim());
    let answers = |options, status| {
        let beam = Server::start(&mut serve(options));
        becomes(status, || beam.query("ASK {}").reply().status);
    };
    home.token("alice");
    answers("", 401);

    std::fs::rename(home.path("tokens.json"), home.path("other.json")).unwrap();
    let refused = serve("").output().unwrap();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--no-tokens"), "{refused:?}");
    answers("--tokens other.json", 401);
    answers("--no-tokens", 200);
    answers("", 200);
}

#[test]
fn a_greedy_address_takes_nothing_from_the_others() {
    let home = Home::small();
    home.token("public --anonymous --timeout 1000");
    let member = home.token("member");
    let (open, beam) = (home.dev(), home.gateway("--tokens tokens.json --behind-proxy"));
    open.put("default", numbers(2000)).expect(204);
    let endless = |from: &str| {
        let head =
            format!("POST /sparql HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-For: {from}\r\n");
        beam.send(&format!(
            "{head}Content-Type: application/sparql-query\r\nContent-Length: {}\r\n\r\n{ENDLESS}",
            ENDLESS.len()
        ))
    };
    let small = |from: &str| beam.query("ASK { ?s ?p ?o }").header("x-forwarded-for", from);
    let running = || open.metric(&["beam_api_queries_running"]);

    // The client itself has written the first address.
    let greedy = Vec::from_iter((0..80).map(|n| endless(&format!("198.51.100.{n}, 192.0.2.1"))));
    let refusals = || beam.get("/metrics").bearer_auth(&member).expect(200).text();
    becomes(true, || refusals().contains(r#"cause="too_many_requests",aborted="false"} 16"#));
    becomes(2.0, running);
    small("192.0.2.2").expect(200);
    assert_eq!(running(), 2.0);

    let crowd = Vec::from_iter((10..26).map(|n| endless(&format!("192.0.2.{n}"))));
    becomes(12.0, running);
    small("192.0.2.1").bearer_auth(&member).expect(200);
    drop((greedy, crowd));
    becomes(200, || small("192.0.2.1").reply().status);
}

#[test]
fn unsafe_options_are_refused() {
    let home = Home::small();
    let table = [
        ("http --behind-proxy", "needs --tokens or --public"),
        ("http --public --listen 0.0.0.0:0", "--behind-proxy"),
        ("http --public --tokens missing.json", "does not exist"),
        ("http --public --login-client page", "--issuer"),
        ("http --audit missing/audit.jsonl", "cannot open the audit file"),
        ("token create a --anonymous --role writer", "only read"),
        ("token create a --anonymous --federate", "only read"),
        ("token create a --issuer http://id.test --audience beam", "https://"),
        ("token create a --issuer https://id.test", "--audience"),
        ("token create a --issuer https://id.test --audience beam", "--all-accounts"),
        (
            "token create a --issuer https://id.test --audience beam --claim groups=a",
            "/groups=editors",
        ),
        ("token create a --issuer urn:id --audience beam --jwks topology.toml", "topology.toml"),
    ];
    for (line, says) in table {
        let error = error_of(&home.run(line));
        assert!(error.contains(says), "{line}: {error}");
    }
    assert!(!home.path("tokens.json").exists());
}
