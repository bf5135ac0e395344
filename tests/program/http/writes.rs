//! Races and timeouts of writes that happen once, or only if their preconditions hold. The scripts
//! `keys` and `preconditions` have the other cases.

use crate::inputs::numbers;
use crate::processes::{Expect, Home, Reply, Server, becomes, one_node};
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

/// Starts a cluster, and two gateways that need the returned token.
fn two_gateways(home: &Home) -> (Server, [Server; 2], String) {
    let token = home.token("alice --role writer");
    (home.dev(), [(); 2].map(|()| home.gateway("--tokens tokens.json")), token)
}

#[test]
fn racing_repeats_of_a_write_with_a_key_are_applied_once() {
    let home = Home::small();
    let (beam, gateways, token) = two_gateways(&home);
    let insert = "INSERT DATA { GRAPH <urn:g> { [] <urn:once> 1 } }";
    let replies = race(|n| gateways[n % 2].update(insert).bearer_auth(&token).header(KEY, "a"));

    for reply in &replies {
        assert_eq!(reply.status, 204);
        assert_eq!(reply.header("beam-version"), replies[0].header("beam-version"));
    }
    let replayed = replies.iter().filter(|reply| reply.header("idempotent-replayed") == "true");
    assert_eq!(replayed.count(), 7);
    assert_eq!(count(&beam, "urn:once"), "1");
}

#[test]
fn one_of_several_racing_writes_with_the_same_key_is_applied() {
    let home = Home::small();
    let (beam, gateways, token) = two_gateways(&home);
    let insert = |n: usize| gateways[n % 2].update(&format!("INSERT DATA {{ [] <urn:race> {n} }}"));
    one_wins(&race(|n| insert(n).bearer_auth(&token).header(KEY, "b")), 204, 422);
    assert_eq!(count(&beam, "urn:race"), "1");
}

#[test]
fn racing_forms_with_a_key_and_other_boundaries_create_one_graph() {
    let home = Home::small();
    let (beam, [gateway, _], token) = two_gateways(&home);
    let file = "Content-Disposition: form-data; name=f; filename=a.ttl\r\n\r\n[] <urn:upload> 1 .";
    let replies = race(|n| {
        let body = format!("--b{n}\r\n{file}\r\n--b{n}--\r\n");
        let form = gateway.post("/store", &format!("multipart/form-data; boundary=b{n}"), body);
        form.bearer_auth(&token).header(KEY, "d")
    });

    for reply in &replies {
        assert_eq!(reply.status, 201);
        assert_eq!(reply.header("location"), replies[0].header("location"));
    }
    assert_eq!(count(&beam, "urn:upload"), "1");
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
    let put = |n| beam.put("graph=urn:g", format!("<urn:a> <urn:p> {n} ."));
    one_wins(&race(|n| put(n).header("if-none-match", "*")), 201, 412);

    let read = beam.get("/store?graph=urn:g").expect(200);
    let replies = race(|n| put(10 + n).header("if-match", read.header("etag")));
    one_wins(&replies, 204, 412);

    let version = format!("\"{}\"", replies[0].header("beam-version"));
    let insert = |n| beam.update(&format!("INSERT DATA {{ <urn:a> <urn:q> {n} }}"));
    one_wins(&race(|n| insert(n).header("if-match", &version)), 204, 412);
    assert_eq!([count(&beam, "urn:p"), count(&beam, "urn:q")], ["1", "1"]);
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
    let home = Home::of(one_node().with(|topology| topology.verdicts.window = WINDOW));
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
