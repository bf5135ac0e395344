//! Answers do not depend on the number of threads. With tiny sizes, a morsel has a few rows.

use super::rows::sorted;
use crate::in_process::{Layout, LocalCluster, has_run_in_own_process};
use beam_client::{ClientError, Position, Scope, Statement};
use beam_engine::testing::differential::iri;
use beam_engine::testing::generate::Generator;
use beam_engine::testing::grammar::VALUE_QUERIES;
use beam_engine::testing::{Database, values};
use beam_wire::Code;
use beam_wire::env::sim::amount;
use beam_wire::env::{Size, Sizes};
use oxrdf::{Dataset, GraphName, Literal, Quad};
use std::time::Duration;

const CORES: [usize; 3] = [1, 2, 16];
/// One query for each way in which work is divided. Their results have one right set of rows.
const PIPELINES: &[&str] = &[
    "SELECT * { ?s ?p ?o }",
    "SELECT * { ?s :link ?o . ?o :kind ?k OPTIONAL { ?s :time ?t } }",
    "SELECT ?s ?z { ?s :other ?o BIND(CONCAT(STR(?s), '/', STR(isLiteral(?o))) AS ?z) \
     FILTER(CONTAINS(STR(?s), '1')) }",
    "SELECT (SUM(STRLEN(STR(?s))) AS ?n) (COUNT(DISTINCT ?o) AS ?m) { ?s ?p ?o }",
    "SELECT ?s (COUNT(*) AS ?n) (COUNT(DISTINCT ?p) AS ?m) { ?s ?p ?o } GROUP BY ?s",
    "SELECT ?k (COUNT(DISTINCT ?s) AS ?n) (MAX(STR(?s)) AS ?m) { ?s :link/:kind ?k } GROUP BY ?k",
    "SELECT ?z (COUNT(*) AS ?n) { ?s :link ?o } GROUP BY (CONCAT(SUBSTR(STR(?s), 21), STR(?o)) AS \
     ?z)",
    "SELECT ?p (COUNT(DISTINCT ?o) AS ?n) { ?s ?p ?o } GROUP BY ?p",
    "SELECT DISTINCT ?s ?k { ?s :link ?o . ?o :link/:kind ?k }",
    "SELECT DISTINCT ?z { ?s :link ?o BIND(CONCAT(STR(?s), SUBSTR(STR(?o), 21)) AS ?z) }",
    "SELECT ?s ?o { ?s :link ?o } ORDER BY DESC(STR(?o)) ?s",
    "SELECT ?s ?o { ?s :link ?o } ORDER BY ?o DESC(?s) LIMIT 50",
    "SELECT ?s (COUNT(*) AS ?n) { ?s :link+ ?o } GROUP BY ?s",
    "SELECT ?s ?o { ?s :kind :n1 . ?s :link* ?o }",
    "SELECT (COUNT(*) AS ?n) { ?a :link ?x . ?b :link ?x FILTER NOT EXISTS { ?b :kind :n1 } }",
    "CONSTRUCT { ?o :linked ?s } { ?s :link ?o }",
];

/// Queries whose results depend on the order in which rows are taken.
const ORDER_DEPENDENT: &[&str] = &[
    "SELECT (SUM(?x) AS ?sum) (AVG(?x) AS ?mean) { ?s :float ?x }",
    "SELECT ?o (SUM(?x) AS ?sum) { ?s :float ?x ; :link ?o } GROUP BY ?o",
    "SELECT ?k (SAMPLE(?s) AS ?one) (GROUP_CONCAT(STR(?s)) AS ?all) { ?s :kind ?k } GROUP BY ?k",
    "SELECT * { ?s :link ?o . ?o :kind ?k } OFFSET 200 LIMIT 100",
    "SELECT ?s { ?s :kind ?k } ORDER BY ?k LIMIT 100",
];

/// With floats of all magnitudes, whose sum shows the order of the additions.
fn dataset() -> Dataset {
    let float = |i: u64| {
        let value = (i as f64).sin() * 10f64.powi(i as i32 % 17);
        Quad::new(
            iri(&format!("n{i}")),
            iri("float"),
            Literal::from(value),
            GraphName::DefaultGraph,
        )
    };
    let subjects = amount(0..300, 0..600);
    let mut dataset = values::dataset(subjects.clone());
    dataset.extend(subjects.map(float));
    dataset
}

fn loaded(cores: usize, sizes: &Sizes, dataset: &Dataset) -> LocalCluster {
    let mut cluster = Layout::one_node().cores(cores).sizes(sizes.clone()).start();
    cluster.replace(dataset);
    cluster
}

fn with_prefixes(query: &str) -> String {
    format!("{} {query}", values::PREFIXES)
}

// Finds Bug::MorselOvertakes.
#[test]
fn any_number_of_threads_gives_the_same_rows_in_the_same_order() {
    // Short memory makes a query go on with one thread, at a point that depends on timing.
    let sizes =
        Sizes::tiny().with(Size::SpilledBytes, usize::MAX).with(Size::ReleasedBytes, usize::MAX);
    let dataset = dataset();
    let clusters = CORES.map(|cores| loaded(cores, &sizes, &dataset));

    let generate = |seed: u64| {
        Generator::new(seed).fill(VALUE_QUERIES[seed as usize % VALUE_QUERIES.len()], u32::MAX)
    };
    let written = PIPELINES.iter().chain(ORDER_DEPENDENT).map(|query| query.to_string());
    let mut differing = Vec::new();
    for query in written.chain((0..amount(63, 420)).step_by(amount(3, 1)).map(generate)) {
        let [one, others @ ..] = clusters
            .each_ref()
            .map(|cluster| cluster.query(&with_prefixes(&query), None).expect(&query));
        differing.extend(others.iter().any(|other| *other != one).then_some(query));
    }
    assert_eq!(differing, [""; 0]);
}

#[test]
fn divided_work_gives_the_answers_of_the_plain_engine_also_if_it_spills() {
    if has_run_in_own_process() {
        return;
    }

    let dataset = dataset();
    let plain = values::plain(&dataset);
    let in_memory =
        Sizes::tiny().with(Size::SpilledBytes, usize::MAX).with(Size::ReleasedBytes, usize::MAX);
    let mut clusters = Vec::new();
    for sizes in [Sizes::tiny(), in_memory] {
        for &cores in amount(&[1, 16][..], &CORES) {
            clusters.push(loaded(cores, &sizes, &dataset));
        }
    }

    for query in PIPELINES {
        let rows_of = |database: &dyn Database| {
            let (_, rows) = database.query(&with_prefixes(query), None).expect(query);
            let in_order = query.contains("ORDER BY").then(|| rows.clone());
            (sorted(rows), in_order)
        };
        let expected = rows_of(&plain);
        for (number, cluster) in clusters.iter().enumerate() {
            let before = beam_cores::parallel_time();
            assert!(rows_of(cluster) == expected, "cluster {number}: {query}");
            assert!(
                beam_cores::parallel_time() > before,
                "cluster {number} has not divided {query}"
            );
        }
    }
}

#[test]
fn all_threads_of_a_query_keep_its_limits_and_give_their_cores_back() {
    if has_run_in_own_process() {
        return;
    }

    let cluster = loaded(16, &Sizes::tiny().with(Size::SpilledBytes, usize::MAX), &dataset());
    let ask = |query: &str, scope: Scope, limit: Duration| {
        let (client, statement) =
            (cluster.client.within(limit), Statement::new(with_prefixes(query)).scope(scope));
        let asked =
            async { client.query_statement(&statement, Position::Latest).await?.all().await };
        cluster
            .block_on(asked)
            .map(|result| result.rows.len())
            .map_err(|error: ClientError| error.code())
    };
    let product = "{ ?a :link ?b . ?c :link ?d . ?e :link ?f . ?g :link ?h }";

    let endless =
        format!("SELECT (SUM(STRLEN(CONCAT(STR(?a), STR(?c), STR(?e), STR(?g)))) AS ?n) {product}");
    assert_eq!(
        ask(&endless, Scope::default(), Duration::from_millis(300)),
        Err(Some(Code::Deadline))
    );
    let long = format!(
        "SELECT (GROUP_CONCAT(CONCAT(STR(?a), STR(?c), STR(?e), STR(?g))) AS ?all) {product}"
    );
    let small = Scope { memory_bytes: Some(1 << 20), ..Scope::default() };
    assert_eq!(ask(&long, small, Duration::from_secs(100)), Err(Some(Code::QueryTooLarge)));
    assert_eq!(
        ask(&format!("SELECT * {product} LIMIT 5000"), Scope::default(), Duration::from_secs(100)),
        Ok(5000)
    );

    let mut times = Vec::new();
    let parallel_time = async || {
        times.push(beam_cores::parallel_time());
        anyhow::Ok(times.last_chunk().is_some_and(|[a, _, _, b]| a == b))
    };
    let rests = beam_testbed::eventually("all helpers have stopped").every_ms(50);
    cluster.block_on(rests.sees(parallel_time, |has_stopped| *has_stopped)).unwrap();
}
