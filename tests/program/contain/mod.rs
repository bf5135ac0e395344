//! Queries that meet a bug, in clusters of real processes. The bugs are functions that only tests
//! have: they abort, panic, spin or allocate.

mod cluster;

use beam_testbed::eventually;
use beam_testbed::output::{fails, succeeds, text};
use cluster::{API, BOTH, Cluster, VIEW};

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

/// Checks that exactly two processes have ended, and starts them again. Returns the id of the text,
/// once it is quarantined.
#[track_caller]
fn restart_two(cluster: &mut Cluster, text: &str) -> String {
    let ended = cluster.ended();
    assert_eq!(ended.len(), 2, "{ended:?}");
    ended.iter().for_each(|name| cluster.run(name.as_str()));
    let is_it = |cause: &serde_json::Value| cause["query"] == text;
    let all = eventually("the query is quarantined")
        .sees_blocking(|| cluster.quarantined(), |all| all.iter().any(is_it));
    all.unwrap().into_iter().find(is_it).unwrap()["id"].as_str().unwrap().to_owned()
}

#[test]
fn a_query_that_aborts_ends_two_views_and_is_refused_until_it_is_allowed() {
    let views = ["view-1", "view-2", "view-3", "view-4"].map(|name| (name, VIEW, None));
    let mut cluster =
        Cluster::start(&[&views[..], &[("api-1", API, None), ("api-2", API, None)]].concat());
    let query = select("abort");
    fails(&cluster.beam(&["query", &query]), 1, &[NOT_SENT_ON]);
    succeeds(&cluster.beam(&["query", "ASK { ?s ?p ?o }"]));
    let id = restart_two(&mut cluster, &query);

    let status = succeeds(&cluster.beam(&["status"]));
    assert!(status.contains(&query) && status.contains(&format!("beam allow {id}")), "{status}");
    let output = cluster.beam(&["status", "--client", "reader"]);
    assert!(succeeds(&output).contains(&id) && !text(&output).contains(&query), "{output:?}");
    assert!(cluster.metrics().contains("beam_cluster_quarantined_queries{cluster=\"beam\"} 1"));
    fails(&cluster.beam(&["query", &query]), 1, &[QUARANTINED]);
    let (status, problem) = cluster.http("query", &query, 30);
    assert!(status == 400 && problem.contains(&format!("beam allow {id}")), "{status} {problem}");

    // The only api node is a new one.
    ["api-1", "api-2"].into_iter().for_each(|name| cluster.kill(name));
    cluster.delete_data("api-1");
    cluster.run("api-1");
    fails(&cluster.beam(&["query", &query]), 1, &[&format!("api-1: {QUARANTINED}")]);

    // With other options, the same text is another query. Its plan calls no function.
    succeeds(&cluster.beam(&["query", "--explain", "--infer", &query]));

    // Erasing removes the text, also from a node that is down meanwhile, and keeps the quarantine.
    let is_listed = || {
        succeeds(&cluster.beam(&["status", "--queries", "--json", "--timeout", "3"]))
            .contains("fault:abort")
    };
    assert!(
        is_listed() && cluster.has_stored("log", &query) && cluster.has_stored("api-2", &query)
    );
    cluster.await_views();
    assert!(
        succeeds(&cluster.beam(&["erase", "--yes"])).contains("the texts of requests on api-2")
    );
    assert!(
        !is_listed()
            && !["log", "view-1", "api-1"].iter().any(|node| cluster.has_stored(node, &query))
    );
    fails(&cluster.beam(&["query", &query]), 1, &[QUARANTINED]);

    // Without facts the query is harmless. A node that was down when it was allowed does not bring
    // the quarantine back.
    succeeds(&cluster.beam(&["update", "CLEAR ALL"]));
    fails(&cluster.beam(&["allow", &id, "--client", "reader"]), 5, &["admin"]);
    fails(&cluster.beam(&["allow", &id]), 0, &["api-2 will learn"]);
    cluster.kill("api-1");
    cluster.run("api-2");
    succeeds(&cluster.beam(&["query", &query]));
    eventually("api-2 forgets the text")
        .sees_blocking(|| cluster.has_stored("api-2", &query), |has| !has)
        .unwrap();
    assert_eq!((cluster.quarantined().len(), cluster.ended().len()), (0, 0));
}

#[test]
fn nodes_that_are_view_and_api_node_count_once() {
    let mut cluster =
        Cluster::start(&["node-1", "node-2", "node-3", "node-4"].map(|name| (name, BOTH, None)));
    let query = select("abort");
    let (status, problem) = cluster.http("query", &query, 60);
    assert!(status == 500 && problem.contains(NOT_SENT_ON), "{status} {problem}");
    restart_two(&mut cluster, &query);

    cluster.await_views();
    let update = format!("DELETE {{ ?s <urn:p> ?o }} WHERE {{ {} }}", calling("abort"));
    fails(&cluster.beam(&["update", &update]), 1, &[NOT_SENT_ON]);
    restart_two(&mut cluster, &update);
    fails(&cluster.beam(&["update", &update]), 1, &[QUARANTINED]);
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
    let mut cluster = Cluster::start(&[partitions, replicas].concat());
    let query = select("allocate");
    fails(&cluster.beam(&["query", &query]), 1, &[NOT_SENT_ON]);
    restart_two(&mut cluster, &query);
    fails(&cluster.beam(&["query", &query]), 1, &[QUARANTINED]);
}

#[test]
fn views_on_which_a_query_spins_end_themselves() {
    let views = ["view-1", "view-2", "view-3", "view-4"].map(|name| (name, VIEW, None));
    let mut cluster =
        Cluster::start(&[&views[..], &[("api-1", API, None), ("api-2", API, None)]].concat());
    let query = select("spin");
    // A request may or may not have been hedged to a second view.
    let mut incidents = 0;
    while incidents < 2 {
        assert!(!cluster.beam(&["query", "--timeout", "3", &query]).status.success());
        let ended = eventually("a view ends itself")
            .sees_blocking(|| cluster.ended(), |ended| !ended.is_empty())
            .unwrap();
        incidents += ended.len();
        ended.iter().for_each(|name| cluster.run(name.as_str()));
    }
    eventually("the query is quarantined")
        .sees_blocking(|| cluster.quarantined(), |all| !all.is_empty())
        .unwrap();
    assert_eq!(cluster.quarantined()[0]["incidents"][0]["kind"], "hang");
    fails(&cluster.beam(&["query", &query]), 1, &[QUARANTINED]);
}

#[test]
fn a_slow_or_panicking_query_is_not_a_failed_cluster() {
    let mut cluster = Cluster::start(&[("view", VIEW, None), ("api", API, None)]);
    let (query, update) =
        (format!("ASK {{ {ENDLESS} }}"), format!("INSERT {{ ?a ?b 1 }} WHERE {{ {ENDLESS} }}"));
    fails(
        &cluster.beam(&["query", "--timeout", "2", &query]),
        4,
        &["the query exceeded its time limit of 2 s"],
    );
    fails(
        &cluster.beam(&["update", "--timeout", "2", &update]),
        4,
        &["the update exceeded its time limit of 2 s"],
    );
    for (operation, text) in [("query", &query), ("update", &update)] {
        let (status, problem) = cluster.http(operation, text, 2);
        assert!(status == 503 && problem.contains("time limit"), "{status} {problem}");
    }

    let panicking_update = format!("DELETE {{ ?s <urn:p> ?o }} WHERE {{ {} }}", calling("panic"));
    for (operation, text) in [("query", select("panic")), ("update", panicking_update)] {
        fails(&cluster.beam(&[operation, &text]), 1, &["panicked twice"]);
        let (status, problem) = cluster.http(operation, &text, 30);
        assert!(status == 500 && problem.contains("panicked twice"), "{status} {problem}");
    }
    assert_eq!((cluster.quarantined().len(), cluster.ended().len()), (0, 0));

    cluster.kill("view");
    fails(
        &cluster.beam(&["query", "--timeout", "2", &query]),
        4,
        &["no api node answered within 2 s"],
    );
}

#[test]
fn a_frequent_query_is_not_blamed_when_its_node_is_killed() {
    let mut cluster = Cluster::start(&[("node", BOTH, None)]);
    let query = "SELECT (SUM(?c * ?f) AS ?n) { ?a ?b ?c VALUES ?f { 1 2 3 4 5 6 7 8 9 } }";
    for _ in 0..2 {
        let ask = || cluster.http("query", query, 30);
        eventually("the query is answered")
            .sees_blocking(ask, |(status, _)| *status == 200)
            .unwrap();
        cluster.kill_under_load("node", query);
        cluster.run("node");
        cluster.await_views();
        assert!(!cluster.output_of("node").contains("ended while it ran"));
    }
    succeeds(&cluster.beam(&["query", query]));
}
