//! Queries that meet a bug, in clusters of real processes. The bugs are functions that only tests
//! have: they abort, panic, spin or allocate.

mod quarantine;

use crate::processes::{Expect, Nodes, Server, becomes, fails, says, succeeds, text};
use beam_testbed::eventually;
use quarantine::{API, BOTH, VIEW, await_views, has_stored, quarantined, start};
use reqwest::blocking::RequestBuilder;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

const NOT_SENT_ON: &str = "so it was not sent to another node";
const QUARANTINED: &str = "this query is quarantined";

/// A pattern that takes hours, and little memory.
const ENDLESS: &str = "?a ?b ?c FILTER EXISTS { ?d ?e ?f FILTER EXISTS { ?g ?h ?i FILTER EXISTS { \
                       ?j ?k ?l FILTER(?c + ?f + ?i + ?l < 0) } } }";

/// A pattern that calls a faulty function for each fact.
fn calling(function: &str) -> String {
    format!("?s <urn:p> ?o FILTER(<urn:beam:fault:{function}>(?o))")
}

fn select(function: &str) -> String {
    format!("SELECT ?s {{ {} }}", calling(function))
}

/// `operation` is `query` or `update`.
fn send(gateway: &Server, operation: &str, text: &str, timeout_seconds: u32) -> RequestBuilder {
    let path = format!("/sparql?timeout={timeout_seconds}");
    gateway.post(&path, &format!("application/sparql-{operation}"), text)
}

/// Checks that exactly two processes have ended, and starts them again. Returns the id of the text,
/// once it is quarantined.
#[track_caller]
fn restart_two(nodes: &mut Nodes, text: &str) -> String {
    let ended = nodes.processes.ended();
    assert_eq!(ended.len(), 2, "{ended:?}");
    ended.iter().for_each(|name| nodes.run(name.as_str()));
    let is_it = |cause: &serde_json::Value| cause["query"] == text;
    let all = eventually("the query is quarantined")
        .sees_blocking(|| quarantined(nodes), |all| all.iter().any(is_it));
    all.unwrap().into_iter().find(is_it).unwrap()["id"].as_str().unwrap().to_owned()
}

#[test]
fn a_query_that_aborts_ends_two_views_and_is_refused_until_it_is_allowed() {
    let views = ["view-1", "view-2", "view-3", "view-4"].map(|name| (name, VIEW, None));
    let mut nodes = start(&[&views[..], &[("api-1", API, None), ("api-2", API, None)]].concat());
    let gateway = nodes.home.gateway("");
    let query = select("abort");
    fails(&nodes.home.run(&["query", &query]), 1, &[NOT_SENT_ON]);
    succeeds(&nodes.home.run(&["query", "ASK { ?s ?p ?o }"]));
    let id = restart_two(&mut nodes, &query);

    let status = succeeds(&nodes.home.run("status"));
    assert!(status.contains(&query) && status.contains(&format!("beam allow {id}")), "{status}");
    let output = nodes.home.run("status --client reader");
    assert!(succeeds(&output).contains(&id) && !text(&output).contains(&query), "{output:?}");
    assert_eq!(gateway.metric(&["beam_cluster_quarantined_queries{cluster=\"beam\"}"]), 1.0);
    fails(&nodes.home.run(&["query", &query]), 1, &[QUARANTINED]);
    send(&gateway, "query", &query, 30).refused(400, &format!("beam allow {id}"));

    // The only api node is a new one.
    ["api-1", "api-2"].into_iter().for_each(|name| nodes.kill(name));
    std::fs::remove_dir_all(nodes.processes.home.data_of("api-1")).unwrap();
    nodes.run("api-1");
    fails(&nodes.home.run(&["query", &query]), 1, &[&format!("api-1: {QUARANTINED}")]);

    // With other options, the same text is another query. Its plan calls no function.
    succeeds(&nodes.home.run(&["query", "--explain", "--infer", &query]));

    // Erasing removes the text, also from a node that is down meanwhile, and keeps the quarantine.
    let is_listed =
        || succeeds(&nodes.home.run("status --queries --json --timeout 3")).contains("fault:abort");
    assert!(
        is_listed() && has_stored(&nodes, "log", &query) && has_stored(&nodes, "api-2", &query)
    );
    await_views(&nodes);
    assert!(succeeds(&nodes.home.run("erase --yes")).contains("the texts of requests on api-2"));
    assert!(
        !is_listed()
            && !["log", "view-1", "api-1"].iter().any(|node| has_stored(&nodes, node, &query))
    );
    fails(&nodes.home.run(&["query", &query]), 1, &[QUARANTINED]);

    // Without facts the query is harmless. A node that was down when it was allowed does not bring
    // the quarantine back.
    succeeds(&nodes.home.run(&["update", "CLEAR ALL"]));
    fails(&nodes.home.run(&["allow", &id, "--client", "reader"]), 5, &["admin"]);
    says(&nodes.home.run(&["allow", &id]), &["api-2 will learn"]);
    nodes.kill("api-1");
    nodes.run("api-2");
    succeeds(&nodes.home.run(&["query", &query]));
    eventually("api-2 forgets the text")
        .sees_blocking(|| has_stored(&nodes, "api-2", &query), |has| !has)
        .unwrap();
    assert_eq!((quarantined(&nodes).len(), nodes.processes.ended().len()), (0, 0));
}

#[test]
fn nodes_that_are_view_and_api_node_count_once() {
    let mut nodes = start(&["node-1", "node-2", "node-3", "node-4"].map(|name| (name, BOTH, None)));
    let gateway = nodes.home.gateway("");
    let query = select("abort");
    send(&gateway, "query", &query, 60).refused(500, NOT_SENT_ON);
    restart_two(&mut nodes, &query);

    await_views(&nodes);
    let update = format!("DELETE {{ ?s <urn:p> ?o }} WHERE {{ {} }}", calling("abort"));
    fails(&nodes.home.run(&["update", &update]), 1, &[NOT_SENT_ON]);
    restart_two(&mut nodes, &update);
    fails(&nodes.home.run(&["update", &update]), 1, &[QUARANTINED]);
}

#[test]
fn a_query_that_allocates_ends_two_nodes_of_three_partitions() {
    let partitions = [
        ("view-1a", VIEW, Some((1, 3))),
        ("view-2a", VIEW, Some((2, 3))),
        ("view-3a", VIEW, Some((3, 3))),
    ];
    let replicas = [
        ("node-1b", BOTH, Some((1, 3))),
        ("node-2b", BOTH, Some((2, 3))),
        ("node-3b", BOTH, Some((3, 3))),
    ];
    let mut nodes = start(&[partitions, replicas].concat());
    let query = select("allocate");
    fails(&nodes.home.run(&["query", &query]), 1, &[NOT_SENT_ON]);
    restart_two(&mut nodes, &query);
    fails(&nodes.home.run(&["query", &query]), 1, &[QUARANTINED]);
}

#[test]
fn views_on_which_a_query_spins_end_themselves() {
    let views = ["view-1", "view-2", "view-3", "view-4"].map(|name| (name, VIEW, None));
    let mut nodes = start(&[&views[..], &[("api-1", API, None), ("api-2", API, None)]].concat());
    let query = select("spin");
    // A request may or may not have been hedged to a second view.
    let mut incidents = 0;
    while incidents < 2 {
        assert!(!nodes.home.run(&["query", "--timeout", "3", &query]).status.success());
        let ended = eventually("a view ends itself")
            .sees_blocking(|| nodes.processes.ended(), |ended| !ended.is_empty())
            .unwrap();
        incidents += ended.len();
        ended.iter().for_each(|name| nodes.run(name.as_str()));
    }
    eventually("the query is quarantined")
        .sees_blocking(|| quarantined(&nodes), |all| !all.is_empty())
        .unwrap();
    assert_eq!(quarantined(&nodes)[0]["incidents"][0]["kind"], "hang");
    fails(&nodes.home.run(&["query", &query]), 1, &[QUARANTINED]);
}

#[test]
fn a_slow_or_panicking_query_is_not_a_failed_cluster() {
    let mut nodes = start(&[("view", VIEW, None), ("api", API, None)]);
    let gateway = nodes.home.gateway("");
    let query = format!("ASK {{ {ENDLESS} }}");
    let update = format!("INSERT {{ ?a ?b 1 }} WHERE {{ {ENDLESS} }}");
    for (operation, text) in [("query", &query), ("update", &update)] {
        let exceeded = format!("the {operation} exceeded its time limit of 2 s");
        fails(&nodes.home.run(&[operation, "--timeout", "2", text]), 4, &[&exceeded]);
        send(&gateway, operation, text, 2).refused(503, "time limit");
    }

    let panicking_update = format!("DELETE {{ ?s <urn:p> ?o }} WHERE {{ {} }}", calling("panic"));
    for (operation, text) in [("query", select("panic")), ("update", panicking_update)] {
        fails(&nodes.home.run(&[operation, &text]), 1, &["panicked twice"]);
        send(&gateway, operation, &text, 30).refused(500, "panicked twice");
    }
    assert_eq!((quarantined(&nodes).len(), nodes.processes.ended().len()), (0, 0));

    nodes.kill("view");
    let unanswered = nodes.home.run(&["query", "--timeout", "1", &query]);
    fails(&unanswered, 4, &["no api node answered within 1 s"]);
}

#[test]
fn a_frequent_query_is_not_blamed_when_its_node_is_killed() {
    let mut nodes = start(&[("node", BOTH, None)]);
    let gateway = nodes.home.gateway("");
    let query = "SELECT (SUM(?c * ?f) AS ?n) { ?a ?b ?c VALUES ?f { 1 2 3 4 5 6 7 8 9 } }";
    for _ in 0..2 {
        becomes(200, || send(&gateway, "query", query, 30).reply().status);
        kill_under_load(&mut nodes, &gateway, query);
        nodes.run("node");
        await_views(&nodes);
        assert!(!nodes.log_of("node").contains("ended while it ran"));
    }
    succeeds(&nodes.home.run(&["query", query]));
}

/// Kills `node` while a query is sent to the gateway again and again, once that has been answered a
/// few times.
fn kill_under_load(nodes: &mut Nodes, gateway: &Server, query: &str) {
    let answers = AtomicU32::new(0);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let load = scope.spawn(|| {
            while !is_over.load(Relaxed) && send(gateway, "query", query, 5).reply().status == 200 {
                answers.fetch_add(1, Relaxed);
            }
        });
        becomes(true, || answers.load(Relaxed) >= 3 || load.is_finished());
        is_over.store(true, Relaxed);
        nodes.kill("node");
    });
    assert!(answers.into_inner() >= 3, "the query has failed");
}
