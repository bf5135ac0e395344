//! Clusters give the results of the model.

use super::rows::sorted;
use crate::in_process::{Layout, LocalCluster};
use beam_client::{Position, Scope, Statement};
use beam_engine::testing::differential::{compare, difference, iri};
use beam_engine::testing::{Database, Memory, values};
use beam_wire::env::sim::amount;
use beam_wire::env::{Size, Sizes};
use oxrdf::{Dataset, GraphName, Quad};
use std::collections::HashSet;

#[test]
fn clusters_give_the_results_of_the_model_also_at_old_versions() {
    // Eight rounds in a row have all written queries. The quick tier divides eight among the
    // clusters. In the long one, one partition gets eight, and so do the other clusters together.
    for (layout, rounds) in [
        (Layout::partitions(1), amount(24..28, 24..36)),
        (Layout::three_datacenters("2"), amount(36..39, 36..44)),
        (Layout::partitions(5), amount(47..48, 44..48)),
    ] {
        compare(&mut layout.start(), rounds, 8, |cluster, [dataset, next], round| {
            cluster.replace(dataset);
            if round % 3 == 1 {
                let old = cluster.snapshot();
                cluster.replace(next);
                cluster.position = old;
            }
        });
    }
}

#[test]
fn views_with_all_optimizations_give_the_answers_of_the_engine_without_any() {
    let [old, new] = [0..70, 8..80].map(values::dataset);
    let queries = amount(63, 150);
    for &partitions in amount(&[1, 3][..], &[1, 2, 3]) {
        let mut cluster = LocalCluster::start(partitions);
        let seed = 1000 * partitions as u64;
        cluster.replace(&old);
        let before = cluster.snapshot();
        values::compare(&cluster, &old, seed..seed + queries);
        cluster.replace(&new);
        values::compare(&cluster, &new, seed + 150..seed + 150 + queries);
        cluster.position = before;
        values::compare(&cluster, &old, seed + 300..seed + 340);
    }
}

#[test]
fn distinct_terms_are_counted_one_predicate_at_a_time_also_in_graphs_and_at_old_versions() {
    // Some triples are in two graphs. The new version has lost a predicate, and gained another.
    let facts = |subjects, lost: &str| -> Dataset {
        let all = values::dataset(subjects);
        let kept =
            all.iter().filter(|quad| quad.predicate != iri(lost)).map(|quad| quad.into_owned());
        let with_copy = |(number, quad): (usize, Quad)| {
            let copy = Quad { graph_name: iri(&format!("g{}", number % 2)).into(), ..quad.clone() };
            [quad, copy].into_iter().take(1 + usize::from(number % 3 > 0))
        };
        kept.enumerate().flat_map(with_copy).collect()
    };
    let queries = [
        "SELECT ?p (COUNT(*) AS ?n) (COUNT(DISTINCT ?s) AS ?a) (COUNT(DISTINCT ?o) AS ?b) { ?s ?p \
         ?o } GROUP BY ?p",
        "SELECT ?p (COUNT(DISTINCT ?p) AS ?a) (COUNT(DISTINCT ?unbound) AS ?b) { ?s ?p ?o } GROUP \
         BY ?p",
        "SELECT ?p (COUNT(DISTINCT STR(?o)) AS ?a) (COUNT(DISTINCT *) AS ?b) { ?s ?p ?o } GROUP \
         BY ?p",
        "SELECT ?p ?o (COUNT(DISTINCT ?s) AS ?a) { ?s ?p ?o } GROUP BY ?o ?p",
        "SELECT ?p (COUNT(DISTINCT ?g) AS ?a) (COUNT(?o) AS ?n) { GRAPH ?g { ?s ?p ?o } } GROUP \
         BY ?p",
        "SELECT ?g ?p (COUNT(DISTINCT ?o) AS ?a) { GRAPH ?g { ?s ?p ?o } } GROUP BY ?g ?p",
        "SELECT ?p (COUNT(DISTINCT ?o) AS ?a) { ?s ?p ?s . } GROUP BY ?p",
        "SELECT (COUNT(DISTINCT ?o) AS ?a) (COUNT(DISTINCT ?b) AS ?c) { ?s ?p ?o OPTIONAL { ?o ?p \
         ?b } }",
    ];
    let compare = |cluster: &LocalCluster, facts: &Dataset| {
        let mut oracle = Memory::default();
        oracle.replace(facts);
        oracle.set_union(cluster.is_union());
        for query in queries {
            let [own, expected] = [cluster as &dyn Database, &oracle]
                .map(|from| sorted(from.query(query, None).unwrap().1));
            assert_eq!(own, expected, "{query}");
        }
    };

    let [old, new] = [facts(0..70, "time"), facts(8..80, "kind")];
    let mut cluster = LocalCluster::start(1);
    cluster.replace(&old);
    let before = cluster.snapshot();
    cluster.replace(&new);
    let plan = cluster.analyze(queries[0]);
    assert!(
        plan.iter().any(|operator| operator.label.ends_with("# one predicate at a time")),
        "{plan:#?}"
    );
    compare(&cluster, &new);

    cluster.position = before;
    compare(&cluster, &old);
    cluster.position = Position::Latest;
    cluster.set_union(true);
    compare(&cluster, &new);
}

#[test]
fn the_pages_of_a_result_without_an_order_have_each_row_once() {
    let facts = values::dataset(0..150);
    for partitions in [1, 2] {
        let mut cluster = LocalCluster::start(partitions);
        cluster.replace(&facts);
        let page = |offset| {
            cluster
                .query(&format!("SELECT * {{ ?s ?p ?o }} OFFSET {offset} LIMIT 70"), None)
                .unwrap()
                .1
        };
        let rows = Vec::from_iter((0..facts.len()).step_by(70).flat_map(page));
        assert_eq!([rows.len(), rows.iter().collect::<HashSet<_>>().len()], [facts.len(); 2]);
    }
}

#[test]
fn traversals_give_the_results_of_the_model_also_at_old_versions() {
    // Each node has few neighbours, except the hub, whose list is too long for a traversal.
    let graph = |step: usize| -> Dataset {
        let edge = |from: usize, predicate, to: usize| {
            let [from, to] = [from, to].map(|i| iri(&format!("n{}", i % 64)));
            let graph = if predicate == "g" { iri("g").into() } else { GraphName::DefaultGraph };
            Quad::new(from, iri(predicate), to, graph)
        };
        let edges = |i: usize| {
            [
                edge(i, "p", i + step),
                edge(i, "q", i * i),
                edge(i, "g", 3 * i),
                edge(i, "r", i / 2),
                edge(i, "hub", 0),
            ]
        };
        (0..64).flat_map(edges).collect()
    };
    let patterns = [
        "NODE :p ?a . ?a :q ?b . ?b :p ?c . ?d :r ?c . ?d :p ?e",
        "?a :p NODE . ?a :q ?b ; :r ?c . ?b :r ?d ; :hub :n0 . ?c :p ?d",
        "?a :r NODE ; :q :n4 ; :p ?b . ?b :p/:p ?c",
        "NODE :r+ ?a . ?a :p ?b",
        "NODE (:r|^:p/:hub)* ?a",
        "?a :p ?b . ?b :r* NODE",
        "NODE :hub ?a . ?b :hub ?a . ?b :p ?c",
        "NODE :p ?a { ?a :q ?b . ?b :r ?c } UNION { ?c :p ?a . ?c :r ?b } ?c :p ?d",
        "NODE :q ?a OPTIONAL { ?b :q ?a ; :r :n3 } FILTER NOT EXISTS { ?a :q ?a }",
        "VALUES ?a { NODE :n9 'text' } ?a :p ?b . ?b :q ?c MINUS { ?c :r :n0 }",
        "NODE :p ?a GRAPH :g { ?a :g ?b . ?b :g ?c . ?d :g ?c } ?d :r ?e",
    ];
    let ([old, new], mut cluster) = ([1, 5].map(graph), LocalCluster::start(3));
    cluster.replace(&old);
    let before = cluster.snapshot();
    cluster.replace(&new);
    for (position, dataset) in [(before, &old), (cluster.position, &new)] {
        cluster.position = position;
        for (pattern, node) in patterns
            .iter()
            .flat_map(|pattern| [":n0", ":n1", ":n7", ":n36"].map(|node| (pattern, node)))
        {
            assert_eq!(
                difference(
                    &format!("SELECT * {{ {} }}", pattern.replace("NODE", node)),
                    dataset,
                    &cluster
                ),
                None
            );
        }
    }
}

fn without_cache(layout: Layout) -> LocalCluster {
    layout.without_cache().sizes(Sizes::tiny().with(Size::NumberedIds, usize::MAX)).start()
}

#[test]
fn joins_without_memory_for_adjacency_lists_scan_predicates_for_gathered_keys() {
    const NODES: usize = 2500;
    // A scan pays from 20 keys on, which is more than a batch has. A hash table would pay from 84
    // on.
    const STARTS: usize = 56;
    let graph = |moved: usize| -> Dataset {
        let node = |i: usize| iri(&format!("n{}", i % NODES));
        let quad = |i, predicate, object| {
            Quad::new(node(i), iri(predicate), object, GraphName::DefaultGraph)
        };
        let links = (0..NODES)
            .filter(|i| i % 9 != 0)
            .map(|i| quad(i, "p", node(7 * i + usize::from(i % 1000 == moved))));
        let kinds =
            (0..NODES).map(|i| quad(i, "is", iri(if i % 5 == 0 { "rare" } else { "usual" })));
        links.chain(kinds).chain((0..STARTS).map(|i| quad(i, "first", node(i + 1)))).collect()
    };
    let patterns = [
        "?a :first ?b . ?b :p ?c . ?c :p ?d",
        "?a :first ?b . ?c :p ?b FILTER(?c != :n3)",
        "?a :first ?b . ?b :is :usual",
        "?a :first ?b OPTIONAL { ?b :p ?c }",
        "?a :first ?b FILTER NOT EXISTS { ?b :p ?c }",
        "?a :first ?b { ?b :p ?c } UNION { ?b :is ?c } ?a :p ?d",
    ];
    let [old, new] = [20, 40].map(graph);
    let mut cluster = without_cache(Layout::partitions(1));
    cluster.replace(&old);
    let before = cluster.snapshot();
    cluster.replace(&new);
    for (position, dataset) in [(before, &old), (cluster.position, &new)] {
        cluster.position = position;
        for pattern in patterns {
            let query = format!("SELECT * {{ {pattern} }} ORDER BY ?a");
            assert_eq!(difference(&query, dataset, &cluster), None);
            let plan = cluster.analyze(&query);
            assert!(
                plan.iter().any(|operator| operator.label.contains("predicate scan")),
                "{query}: {plan:#?}"
            );
        }
    }
}

#[test]
fn gathering_neither_exhausts_the_memory_of_a_streamed_query_nor_delays_its_limit() {
    const NODES: usize = 1500;
    let quad = |i, predicate, object: usize| {
        Quad::new(
            iri(&format!("n{i}")),
            iri(predicate),
            iri(&format!("n{object}")),
            GraphName::DefaultGraph,
        )
    };
    // Helpers could read ahead.
    let mut cluster = without_cache(Layout::one_node().cores(1));
    cluster.replace(
        &(0..NODES).flat_map(|i| [quad(i, "p", (i + 1) % NODES), quad(i, "q", i % 10)]).collect(),
    );
    let ask = |query: String| {
        let scope = Scope { memory_bytes: Some(1 << 20), ..Scope::default() };
        let statement =
            Statement::new(format!("PREFIX : <http://example.com/> {query}")).scope(scope);
        cluster.ask_at(&statement, cluster.position).unwrap()
    };
    // Many keys are read for each row of the union.
    let rare = "{ ?a :p ?b . ?b :q ?c FILTER(STRENDS(CONCAT(STR(?c), STR(?a)), '00')) } UNION { \
                ?a :p :none }";
    let [first, all] = ["LIMIT 1", ""]
        .map(|limit| ask(format!("SELECT * {{ {rare} OPTIONAL {{ ?a :q ?d }} }} {limit}")));
    assert_eq!((first.rows.len(), all.rows.len()), (1, 14));
    let facts = [first, all].map(|result| result.summary.facts_fetched);
    assert!(facts[0] + NODES as u64 / 2 < facts[1], "{facts:?}");
    // Together, the computed terms are three times as large as the memory.
    let long = "x".repeat(2000);
    let computed = ask(format!(
        "SELECT ?x {{ ?a :p ?b . ?b :q ?c BIND(CONCAT(STR(?b), STR(?c), '{long}') AS ?x) }}"
    ));
    assert_eq!(computed.rows.len(), NODES);
}

#[test]
fn keys_with_many_facts_are_read_in_pages_also_at_old_versions_and_under_changes() {
    let spokes = |i: usize| {
        let (node, graph) = (
            iri(&format!("n{i}")),
            if i.is_multiple_of(4) { iri("g").into() } else { GraphName::DefaultGraph },
        );
        [
            Quad::new(node.clone(), iri("p"), iri("hub"), graph.clone()),
            Quad::new(iri("hub"), iri("q"), node, graph),
        ]
    };
    let [old, new]: [Dataset; 2] = [0..60, 30..80].map(|nodes| nodes.flat_map(spokes).collect());
    let (mut cluster, mut memory, hub) = (LocalCluster::start(2), Memory::default(), iri("hub"));
    cluster.replace(&old);
    let before = cluster.snapshot();
    cluster.replace(&new);
    for (position, dataset) in [(before, &old), (cluster.position, &new)] {
        cluster.position = position;
        for pattern in
            [format!("?s ?p {hub}"), format!("{hub} ?p ?o"), format!("GRAPH ?g {{ ?s ?p {hub} }}")]
        {
            assert_eq!(difference(&format!("SELECT * {{ {pattern} }}"), dataset, &cluster), None);
        }
    }
    let uncrossed = cluster.sizes.never_reached();
    for size in [Size::FirstFacts, Size::PageFacts] {
        assert!(!uncrossed.contains(&size), "no query has crossed {size:?}");
    }
    let (p, n) = (iri("p"), iri("n31"));
    let update = format!(
        "DELETE DATA {{ {n} {p} {hub} }}; INSERT DATA {{ {hub} {p} {n} }}; INSERT {{ ?o ?s ?s }} \
         WHERE {{ ?s {p} ?o }}"
    );
    memory.replace(&new);
    assert_eq!(cluster.update(&update, None).unwrap(), memory.update(&update, None).unwrap());
}
