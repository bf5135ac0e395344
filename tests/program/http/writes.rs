//! Writes that happen once, and only if their preconditions hold.

use crate::http::cluster::{Expect, Home, Reply, Server, becomes, numbers};
use beam_testbed::eventually;
use reqwest::Method;
use reqwest::blocking::RequestBuilder;
use rustix::process::Signal;

const KEY: &str = "idempotency-key";

fn count(beam: &Server, predicate: &str) -> String {
    let pattern = format!("?s <{predicate}> ?o");
    beam.query(&format!(
        "SELECT (COUNT(*) AS ?n) {{ {{ {pattern} }} UNION {{ GRAPH ?g {{ {pattern} }} }} }}"
    ))
    .rows()
}

/// Sends eight requests at once. The replies are sorted by their status.
fn race(request: impl Fn(usize) -> RequestBuilder) -> Vec<Reply> {
    let mut replies: Vec<Reply> = std::thread::scope(|scope| {
        let sending: Vec<_> =
            (0..8).map(&request).map(|request| scope.spawn(|| request.reply())).collect();
        sending.into_iter().map(|thread| thread.join().unwrap()).collect()
    });
    replies.sort_by_key(|reply| reply.status);
    replies
}

#[track_caller]
fn one_wins(replies: &[Reply], winner: u16, others: u16) {
    let statuses: Vec<u16> = replies.iter().map(|reply| reply.status).collect();
    assert_eq!(statuses, [&[winner][..], &[others; 7]].concat(), "{}", replies[7].text());
}

#[test]
fn a_write_with_a_key_is_applied_once_through_any_gateway() {
    let home = Home::small();
    let (alice, bob) =
        (home.token("alice --role writer"), home.token("bob --role writer --write urn:g"));
    let all = home.dev();
    let gateways = [(); 2].map(|()| home.gateway("--tokens tokens.json"));
    let keyed = |request: RequestBuilder, key: &str| request.bearer_auth(&alice).header(KEY, key);
    let insert = "INSERT DATA { GRAPH <urn:g> { [] <urn:once> 1 } }";

    let replies = race(|n| keyed(gateways[n % 2].update(insert), "a"));
    let version = replies[0].header("beam-version");
    assert!(
        replies.iter().all(|reply| reply.status == 204 && reply.header("beam-version") == version)
    );
    assert_eq!(
        replies.iter().filter(|reply| reply.header("idempotent-replayed") == "true").count(),
        7
    );
    one_wins(
        &race(|n| {
            keyed(gateways[n % 2].update(&format!("INSERT DATA {{ [] <urn:race> {n} }}")), "b")
        }),
        204,
        422,
    );
    assert_eq!([count(&all, "urn:once"), count(&all, "urn:race")], ["1", "1"]);

    drop(gateways);
    let beam = home.gateway("--tokens tokens.json");
    assert_eq!(keyed(beam.update(insert), "\"a\"").expect(204).header("beam-version"), version);
    keyed(beam.put("graph=urn:g", ""), "a").refused(422, "new key");
    let outcome = |token| beam.get("/outcome?key=a").bearer_auth(token).expect(200).json();
    assert_eq!(outcome(&alice), serde_json::json!({ "committed": true, "version": version }));
    assert_eq!(outcome(&bob)["committed"], false);
    beam.update(insert).bearer_auth(&bob).header(KEY, "a").expect(204);
    assert_eq!(count(&all, "urn:once"), "2", "each token has its own keys");

    // A request that fails leaves its key unused, and one that changes nothing uses it up.
    keyed(beam.update("INSERT DATA {"), "c").expect(400);
    let later = "DELETE WHERE { ?s <urn:later> ?o }";
    keyed(beam.update(later), "c").expect(204);
    all.update("INSERT DATA { <urn:a> <urn:later> 1 }").expect(204);
    keyed(beam.update(later), "c").expect(204);
    assert_eq!(count(&all, "urn:later"), "1");
    keyed(beam.update(later), &"x".repeat(256)).refused(400, "255");

    let form = |boundary: &str| {
        let file =
            "Content-Disposition: form-data; name=f; filename=a.ttl\r\n\r\n[] <urn:upload> 1 .";
        let body = format!("--{boundary}\r\n{file}\r\n--{boundary}--\r\n");
        keyed(beam.post("/store", &format!("multipart/form-data; boundary={boundary}"), body), "d")
    };
    let replies = race(|n| form(&format!("b{n}")));
    assert!(
        replies.iter().all(|reply| reply.status == 201
            && reply.header("location") == replies[0].header("location"))
    );
    assert_eq!(count(&all, "urn:upload"), "1");
    for _ in 0..2 {
        keyed(beam.put("graph=urn:new", numbers(2)), "e").header("if-none-match", "*").expect(201);
    }
    for _ in 0..2 {
        keyed(beam.request(Method::DELETE, "/store?graph=urn:new"), "f").expect(204);
    }
    all.update("CLEAR ALL").expect(204);
    keyed(beam.update(insert), "a").expect(204);
    assert_eq!(
        all.query("SELECT * { GRAPH ?g { ?s ?p ?o } }").rows(),
        "",
        "receipts are hidden, and outlive the data"
    );
}

#[test]
fn an_unknown_outcome_comes_with_a_key_that_settles_it() {
    let home = Home::small();
    let (cluster, beam) = (home.dev(), home.gateway(""));
    let insert = |parameters| {
        beam.post(
            &format!("/sparql?{parameters}"),
            "application/sparql-update",
            "INSERT DATA { [] <urn:p> 1 }",
        )
    };
    // The request must be sent, so the gateway must know a recent version. Otherwise it gets 503,
    // and changes nothing.
    let unanswered = || {
        beam.query("ASK {}").expect(200);
        cluster.process.signal(Signal::STOP).unwrap();
        let reply = insert("timeout=0.3").reply();
        cluster.process.signal(Signal::CONT).unwrap();
        reply.json()
    };
    let problem = eventually("it is unknown")
        .sees_blocking(unanswered, |problem| problem["status"] == 504)
        .unwrap();
    let key = problem["idempotency_key"].as_str().unwrap();
    assert!(
        problem["detail"].as_str().unwrap().contains(&format!("Idempotency-Key: {key}")),
        "{problem}"
    );
    let versions =
        [(); 2].map(|()| insert("").header(KEY, key).expect(204).header("beam-version").to_owned());
    assert_eq!((count(&beam, "urn:p"), &versions[0]), ("1".into(), &versions[1]));
    let outcome = beam
        .get(problem["outcome"].as_str().unwrap().strip_prefix(&beam.url).unwrap())
        .expect(200)
        .json();
    assert_eq!(outcome, serde_json::json!({ "committed": true, "version": versions[0] }));
    becomes(true, || beam.metric(&["beam_http_errors_total", "client_timeout"]) >= 1.0);
}

// Finds Bug::PreconditionNotCommitted.
#[test]
fn a_precondition_holds_at_the_commit() {
    let home = Home::small();
    let beam = home.dev();
    let fact = |n| format!("<urn:a> <urn:p> {n} .");
    let get = |graph: &str| beam.get(&format!("/store?{graph}"));
    let etag = |graph: &str| get(graph).expect(200).header("etag").to_owned();

    beam.put("graph=urn:g", fact(0)).header("if-match", "*").refused(412, "has none");
    one_wins(&race(|n| beam.put("graph=urn:g", fact(n)).header("if-none-match", "*")), 201, 412);
    let seen = etag("graph=urn:g");
    one_wins(&race(|n| beam.put("graph=urn:g", fact(10 + n)).header("if-match", &seen)), 204, 412);
    beam.request(Method::DELETE, "/store?graph=urn:g")
        .header("if-match", &seen)
        .refused(412, "was changed");

    // Other graphs do not count, although views take a cleared graph for a write to all.
    let seen = etag("graph=urn:g");
    beam.put("default", fact(1)).expect(204);
    beam.put("graph=urn:g", fact(2)).header("if-match", etag("default")).refused(412, "no ETag");
    let written = beam
        .post("/store?graph=urn:g", "text/turtle", fact(2))
        .header("if-match", &seen)
        .expect(204);
    assert_eq!(count(&beam, "urn:p"), "3");

    let seen = format!("\"{}\"", written.header("beam-version"));
    let insert = |n| beam.update(&format!("INSERT DATA {{ <urn:a> <urn:q> {n} }}"));
    one_wins(&race(|n| insert(n).header("if-match", &seen)), 204, 412);
    beam.update("DELETE WHERE { ?s <urn:none> ?o }")
        .header("if-match", &seen)
        .refused(412, "was changed");
    insert(9).header("if-match", beam.query("ASK {}").expect(200).header("etag")).expect(204);
    assert_eq!(count(&beam, "urn:q"), "2");

    get("graph=urn:g").header("if-match", &seen).refused(412, "If-Match");
    get("graph=urn:g").header("if-match", etag("graph=urn:g")).expect(200);
    get("graph=urn:g").header("if-none-match", "*").expect(304);
    get("graph=urn:absent").header("if-none-match", "*").expect(404);
    beam.query("ASK {}").header("if-match", &seen).expect(412);
    beam.put("graph=urn:g", fact(3))
        .header("content-range", "bytes 44-62/63")
        .refused(400, "Content-Range");
    assert_eq!(count(&beam, "urn:p"), "3");
}

#[test]
fn an_etag_of_a_deleted_database_matches_nothing() {
    let homes = [(); 2].map(|()| Home::small());
    let [old, new] = homes.each_ref().map(Home::dev);
    let etags = [&old, &new].map(|beam| {
        beam.put("default", numbers(1)).expect(204);
        beam.get("/store?default").expect(200).header("etag").to_owned()
    });
    // The same version, whatever the two logs have appended by themselves.
    let stale =
        format!("{}-{}", etags[1].split_once('-').unwrap().0, etags[0].split_once('-').unwrap().1);
    new.get("/store?default").header("if-none-match", &etags[1]).expect(304);
    new.get("/store?default").header("if-none-match", &stale).expect(200);
    new.put("default", "").header("if-match", &stale).expect(412);
}

#[test]
fn a_get_writes_nothing_and_finds_the_version_of_a_key_whose_id_has_expired() {
    const WINDOW: u64 = 64;
    let home = Home::with_window(WINDOW);
    let beam = home.dev();
    let insert = |number: u64| beam.update(&format!("INSERT DATA {{ <urn:a> <urn:p> {number} }}"));
    let latest = || beam.query("ASK {}").expect(200).header("beam-version").to_owned();

    let keyed = insert(0).header(KEY, "a").expect(204);
    let expected =
        serde_json::json!({ "committed": true, "version": keyed.header("beam-version") });

    // The log knows the version at first, and then only the history does.
    for later_writes in [1, WINDOW] {
        for number in 1..=later_writes {
            insert(number).expect(204);
        }

        let before = latest();
        assert_eq!(beam.get("/outcome?key=a").expect(200).json(), expected);
        for path in [
            "/outcome?key=a",
            "/outcome?key=b",
            "/store?default",
            "/sparql",
            "/sparql?query=ASK%7B%7D",
        ] {
            for method in [Method::GET, Method::HEAD] {
                beam.request(method, path).header(KEY, "a").expect(200);
            }
        }
        assert_eq!(latest(), before, "a read has appended an entry");
    }
}
