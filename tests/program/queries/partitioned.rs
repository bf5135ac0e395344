//! Work that finishes in the views has the results of the model, and sends little.

use crate::in_process::{Layout, LocalCluster};
use beam_client::Position;
use beam_engine::testing::Database;
use beam_engine::testing::differential::{difference, iri};
use beam_engine::testing::generate::Generator;
use beam_wire::Partitioning;
use beam_wire::env::sim::amount;
use beam_wire::env::{Size, Sizes};
use oxrdf::{Dataset, GraphName, Literal, Quad, Term, Triple};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;

/// Nodes with links, a number and a long text. Node 0 and the number 0 are frequent objects, if
/// `skew` is high.
pub fn network(seed: u64, nodes: usize, skew: f64) -> Dataset {
    let mut chance = StdRng::seed_from_u64(seed);
    let node = |number: usize| iri(&format!("n{number}"));
    let mut facts = Dataset::new();
    for number in 0..nodes {
        for predicate in ["p", "p", "q", "r", "n", "t"] {
            let other = if predicate != "q" && chance.random_bool(skew) {
                0
            } else {
                chance.random_range(0..nodes)
            };
            let object: Term = match predicate {
                "n" => Literal::from(other as i64 % 16).into(),
                "t" => Literal::from(format!("a text that is too long for its id, number {other}"))
                    .into(),
                _ => node(other).into(),
            };
            for (graph, share) in [(GraphName::DefaultGraph, 0.85), (iri("g").into(), 0.15)] {
                if chance.random_bool(share) {
                    facts.insert(&Quad::new(node(number), iri(predicate), object.clone(), graph));
                }
            }
        }
    }
    facts
}

/// A query whose patterns are mostly around `?c`.
pub fn generated(chance: &mut StdRng) -> String {
    generated_within("BODY", chance)
}

/// The same, with its patterns in place of `BODY` in a frame.
fn generated_within(frame: &str, chance: &mut StdRng) -> String {
    let mut generator = Generator::new(chance.random());
    let [form, body] = ["around", "star"].map(|symbol| generator.text(symbol));
    form.replace("BODY", &frame.replace("BODY", &body))
}

#[test]
fn queries_around_a_centre_give_the_results_of_the_model_also_with_frequent_objects() {
    for (partitions, skew) in [("2", 0.0), ("3", 0.5), ("5", 0.4), ("2+2", 0.4)] {
        let partitioning: Partitioning = partitions.parse().unwrap();
        let mut chance = StdRng::seed_from_u64(partitioning.count().into());
        let mut cluster = Layout::three_datacenters(partitions).start();
        let mut plans = String::new();
        let has_both =
            |plans: &str| plans.contains("in each partition") && plans.contains("by object");
        for round in 0..2 {
            let facts = network(round, 40, skew);
            cluster.replace(&facts);
            cluster.set_union(round == 1);
            for query in (0..amount(25, 120)).map(|_| generated(&mut chance)) {
                assert_eq!(difference(&query, &facts, &cluster), None, "{partitions} partitions");
                if !has_both(&plans) {
                    plans
                        .extend(cluster.analyze(&query).into_iter().map(|operator| operator.label));
                }
            }
        }
        assert!(has_both(&plans), "{plans}");
        assert_eq!(cluster.sizes.never_reached().contains(&Size::FrequentFacts), skew == 0.0);
    }
}

#[test]
fn views_also_finish_queries_in_named_graphs_and_at_exact_versions() {
    let mut chance = StdRng::seed_from_u64(1);
    let mut cluster = LocalCluster::start(3);
    let mut facts = network(1, 30, 0.3);
    for (seed, graph) in [(2, "g"), (3, "h")] {
        facts.extend(
            network(seed, 20, 0.3)
                .iter()
                .map(|quad| Triple::from(quad.into_owned()).in_graph(iri(graph))),
        );
    }
    cluster.replace(&facts);
    let exact = cluster.snapshot();

    for (position, outer, frame) in [
        (Position::Latest, "QUERY", "GRAPH ?g { BODY }"),
        (Position::Latest, "QUERY", "GRAPH :h { BODY } ?c :n ?m"),
        (Position::Latest, "SELECT * { GRAPH :g { QUERY } }", "BODY"),
        (exact, "QUERY", "BODY"),
    ] {
        cluster.position = position;
        let mut is_sent = false;
        for _ in 0..30 {
            let query = outer.replace("QUERY", &generated_within(frame, &mut chance));
            assert_eq!(difference(&query, &facts, &cluster), None);
            is_sent = is_sent || is_finished_in_views(&cluster, &query);
        }
        assert!(is_sent, "{frame} in {outer} at {position:?}");
    }
}

fn is_finished_in_views(cluster: &LocalCluster, query: &str) -> bool {
    cluster.analyze(query).iter().any(|operator| operator.label.contains("in each partition"))
}

#[test]
fn views_send_finished_rows_and_a_rare_object_is_asked_of_its_owner() {
    let mut cluster = Layout::partitions(4).sizes(Sizes::default()).start();
    let facts = network(1, 2000, 0.0);
    cluster.replace(&facts);
    let traffic = |query: &str| {
        assert_eq!(difference(query, &facts, &cluster), None);
        cluster.analyze(query).into_iter().flat_map(|operator| operator.traffic)
    };
    for query in [
        "SELECT (COUNT(*) AS ?n) { ?a :p ?c . ?c :q ?b }",
        "SELECT (COUNT(*) AS ?n) { SELECT DISTINCT ?s ?o { ?s ?p ?o } }",
        "SELECT ?s (COUNT(*) AS ?n) { ?s ?p ?o } GROUP BY ?s ORDER BY DESC(?n) ?s LIMIT 3",
        "SELECT ?o { ?s :p ?o } GROUP BY ?o HAVING(COUNT(*) > 6)",
        "SELECT ?p (COUNT(DISTINCT ?o) AS ?n) { ?s ?p ?o } GROUP BY ?p",
        "SELECT ?s { ?s :t ?text FILTER(CONTAINS(?text, 'number 177')) }",
        "SELECT (COUNT(?last) AS ?n) { SELECT ?s (MAX(?o) AS ?last) { ?s :q ?o } GROUP BY ?s }",
    ] {
        // The ids of one predicate's subjects alone would take 30,000 bytes.
        let bytes: u64 = traffic(query).map(|view| view.bytes).sum();
        assert!((1..4000).contains(&bytes), "{bytes} bytes for {query}");
    }

    for node in 100..110 {
        let operators = cluster.analyze(&format!("ASK {{ ?s :p :n{node} }}"));
        // The first operator has the calls of planning, which may renew statistics in all
        // partitions.
        let asked = operators.into_iter().skip(1).flat_map(|operator| operator.traffic);
        assert_eq!(BTreeSet::from_iter(asked.map(|asked| asked.view)).len(), 1);
    }
    let requests = |node: usize| {
        let query = format!("ASK {{ ?s {} {} }}", iri("p"), iri(&format!("n{node}")));
        cluster.requests(&query)
    };
    assert_eq!(
        (110..120).map(requests).min(),
        Some(2),
        "one to count its facts, and one to read them"
    );
}

#[test]
fn a_view_with_several_ranges_gets_one_fragment() {
    let requests = |partitioning: &str| {
        let mut cluster = Layout::partitioned(partitioning).sizes(Sizes::default()).start();
        cluster.replace(&network(1, 2000, 0.0));
        let query = "SELECT (COUNT(*) AS ?n) { SELECT DISTINCT ?s ?o { ?s ?p ?o } }";
        (0..10).map(|_| cluster.requests(query)).min()
    };
    assert_eq!(requests("3+1"), requests("4"));
}
