//! Sums of floats and doubles are exact, however threads, replicas and partitions divide the rows.

use super::rows::sorted;
use crate::in_process::Layout;
use beam_engine::testing::differential::iri;
use beam_engine::testing::{Database, Memory, values};
use beam_wire::env::{Size, Sizes};
use oxrdf::{Dataset, GraphName, Literal, Quad, Term};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

const SUBJECTS: usize = 900;

/// The predicates, each with another kind of numbers.
const KINDS: [&str; 5] = ["prices", "floats", "wide", "huge", "mixed"];

const QUERIES: [&str; 8] = [
    "SELECT ?k (SUM(xsd:integer(?n) / 700000) AS ?sum) { ?s :prices ?n ; :kind ?k } GROUP BY ?k",
    "SELECT (SUM(?n) AS ?sum) (AVG(?n) AS ?mean) { ?s KIND ?n }",
    "SELECT ?k (SUM(?n) AS ?sum) (COUNT(*) AS ?rows) { ?s KIND ?n ; :kind ?k } GROUP BY ?k",
    "SELECT ?o (SUM(?n) AS ?sum) (MAX(?o) AS ?max) { ?s KIND ?n ; :link ?o } GROUP BY ?o",
    "SELECT ?k (AVG(?n) AS ?mean) { ?s KIND ?n ; :link ?o . ?o :kind ?k } GROUP BY ?k",
    "SELECT ?k (SUM(?m) AS ?sum) (AVG(?m) AS ?mean) { ?s KIND ?n ; :kind ?k BIND(?n AS ?m) } \
     GROUP BY ?k",
    "SELECT (SUM(?n) AS ?sum) { { ?s KIND ?n } UNION { ?s :prices ?n } ?s :kind ?k }",
    "SELECT (SUM(DISTINCT ?n) AS ?sum) (VARIANCE(?n) AS ?spread) { ?s KIND ?n ; :kind ?k }",
];

fn number(kind: &str, chance: &mut StdRng) -> Literal {
    let price = f64::from(chance.random_range(-999_999..999_999)) / 100.0;
    match (kind, chance.random_range(0..4)) {
        ("floats", _) | ("mixed", 0) => (price as f32).into(),
        ("wide", _) => (price * 10f64.powi(chance.random_range(-30..30))).into(),
        ("huge", _) => 1e308f64.copysign(price).into(),
        ("mixed", 1) => (price as i64).into(),
        ("mixed", 2) => Literal::new_typed_literal(price.to_string(), oxrdf::vocab::xsd::DECIMAL),
        _ => price.into(),
    }
}

fn dataset() -> Dataset {
    let mut chance = StdRng::seed_from_u64(7);
    let mut dataset = Dataset::new();
    let node = |number: usize| iri(&format!("n{number}"));
    for subject in 0..SUBJECTS {
        let mut add = |predicate, object: Term| {
            let quad = Quad::new(node(subject), iri(predicate), object, GraphName::DefaultGraph);
            dataset.insert(&quad);
        };
        add("kind", node(subject % 3).into());
        add("link", node(chance.random_range(0..SUBJECTS / 3)).into());
        KINDS.iter().for_each(|kind| add(kind, number(kind, &mut chance).into()));
    }
    dataset
}

fn rows(database: &dyn Database, query: &str) -> Vec<String> {
    sorted(database.query(&format!("{} {query}", values::PREFIXES), None).expect(query).1)
}

#[test]
fn a_sum_is_rounded_once() {
    for database in [Memory::default(), values::plain(&Dataset::new())] {
        for (aggregate, numbers, expected) in [
            ("SUM", "1e16 1e0 -1e16", "1"),
            ("SUM", "1e308 1e308 -1e308 -1e308 0.5e0", "0.5"),
            ("SUM", "0.1e0 0.2e0 0.3e0", "0.6"),
            ("SUM", "9007199254740993 0.5e0 0.5", "9007199254740994"),
            ("SUM", "'16777216'^^xsd:float '1'^^xsd:float 1", "16777218"),
            ("SUM", "1e308 1e308", "INF"),
            ("SUM", "1e0 '-INF'^^xsd:float 2", "-INF"),
            ("AVG", "1e16 3e0 -1e16", "1"),
            ("VAR_POP", "0e0 1e9 1000000001e0 1e0", "250000000000000000"),
        ] {
            let query = format!(
                "{} SELECT (STR({aggregate}(?n)) AS ?x) {{ VALUES ?n {{ {numbers} }} }}",
                values::PREFIXES
            );
            let (_, found) = database.query(&query, None).unwrap();
            assert_eq!(found, [[Some(Literal::from(expected).into())]], "{aggregate} {numbers}");
        }
    }
}

#[test]
fn sums_are_the_same_with_threads_replicas_and_partitions() {
    let dataset = dataset();
    let plain = values::plain(&dataset);
    let sizes = || Sizes::tiny().with(Size::BatchRows, 100).with(Size::BatchCells, 1 << 20);
    let layouts = [
        Layout::one_node().sizes(sizes()),
        Layout::replicas(3).sizes(sizes().with(Size::SplitWork, 1)),
        Layout::partitions(3).sizes(sizes()),
    ];
    for (number, layout) in layouts.into_iter().enumerate() {
        let mut cluster = layout.start();
        cluster.replace(&dataset);
        for kind in KINDS {
            for query in QUERIES.map(|query| query.replace("KIND", &format!(":{kind}"))) {
                assert_eq!(rows(&cluster, &query), rows(&plain, &query), "{number}: {query}");
            }
        }
    }
}
