//! A query that is split over replicas has the answer of the whole query. With small batches, a few
//! thousand facts make a query large.

use super::rows::sorted;
use crate::in_process::{Layout, LocalCluster, has_run_in_own_process};
use beam_client::{Scope, Statement};
use beam_engine::finished_splits;
use beam_engine::testing::differential::{compare, iri};
use beam_engine::testing::{Database, values};
use beam_wire::env::sim::amount;
use beam_wire::env::{Size, Sizes};
use beam_wire::message::scope::GraphSet;
use oxrdf::{Dataset, GraphName, Literal, Quad};

const SUBJECTS: u64 = 3000;
const REPLICAS: usize = 4;

/// One query for each thing that a range can return.
const SPLIT: &[&str] = &[
    // Partial groups, with numbers that no id holds, computed terms, errors, and no rows at all.
    "SELECT (COUNT(*) AS ?n) (SUM(STRLEN(?t)) AS ?sum) (AVG(STRLEN(?t)) AS ?mean) { ?s :text ?t }",
    "SELECT ?k (MIN(?t) AS ?min) (MAX(CONCAT(?t, '!')) AS ?max) (COUNT(?z) AS ?n) { ?s :text ?t ; \
     :kind ?k OPTIONAL { ?s :time ?z } } GROUP BY ?k",
    "SELECT (SUM(STRLEN(?t) * 100000000000000000000000000000000000000000) AS ?sum) (SUM(?t) AS \
     ?error) { ?s :text ?t }",
    "SELECT (COUNT(*) AS ?n) (SUM(STRLEN(?t)) AS ?sum) (MIN(?t) AS ?min) { ?s :text ?t FILTER \
     CONTAINS(?t, 'nowhere') }",
    "SELECT ?z (COUNT(*) AS ?n) { ?s :text ?t } GROUP BY (CONCAT('a text that no view has: ', \
     SUBSTR(?t, 1, 4)) AS ?z)",
    "SELECT (COUNT(DISTINCT ?t) AS ?n) { ?s :text ?t FILTER CONTAINS(?t, 'nowhere at all') }",
    "ASK { { SELECT (COUNT(*) AS ?n) { ?s :text ?t FILTER CONTAINS(?t, '7') } } FILTER(?n > 5) }",
    // Whole groups.
    "SELECT ?s (COUNT(*) AS ?n) { ?s :link ?o ; :text ?t FILTER CONTAINS(?t, ' ') ?o :link ?z } \
     GROUP BY ?s ORDER BY DESC(?n) ?s LIMIT 7",
    "SELECT ?s (COUNT(DISTINCT ?o) AS ?n) { ?s :link ?o ; :text ?t FILTER CONTAINS(?t, ' ') ?o \
     :link ?z } GROUP BY ?s HAVING (COUNT(*) > 3)",
    "SELECT ?s ?n ?t { { SELECT ?s (COUNT(*) AS ?n) { ?s :link ?o ; :text ?t FILTER CONTAINS(?t, \
     ' ') ?o :link ?z } GROUP BY ?s ORDER BY DESC(?n) ?s LIMIT 3 } ?s ?p ?t }",
    // Distinct, top and plain rows.
    "SELECT DISTINCT ?z { ?s :text ?t BIND(STRLEN(?t) > 0 AS ?z) } ORDER BY ?z",
    "SELECT ?s ?t { ?s :text ?t } ORDER BY DESC(UCASE(?t)) OFFSET 2 LIMIT 5",
    "SELECT ?s { ?s :text ?t FILTER CONTAINS(?t, STR(1)) } ORDER BY DESC(?s) LIMIT 5",
    "SELECT ?s { ?s :text ?t } ORDER BY DESC(STRLEN(?t)) ?s LIMIT 5",
    "SELECT ?s { ?s :text ?t FILTER STRENDS(?t, ' 777') } ORDER BY ?s",
    "SELECT (GROUP_CONCAT(?t) AS ?all) (MEDIAN(STRLEN(?t)) AS ?m) { ?s :text ?t FILTER \
     STRENDS(?t, ' 777') }",
];

/// Replicas would disagree about a part of these.
const NEVER_SPLIT: &[&str] = &[
    "SELECT (COUNT(DISTINCT ?b) AS ?n) { ?s :text ?t BIND(BNODE(?t) AS ?b) }",
    "SELECT (COUNT(*) AS ?n) { ?s :text ?t FILTER(STRLEN(?t) + RAND() > 0) }",
    "SELECT (COUNT(*) AS ?n) { ?s :text ?t FILTER EXISTS { ?s :text ?u { SELECT ?k { ?x :kind ?k \
     } LIMIT 1 } } }",
    "SELECT (COUNT(*) AS ?n) { ?s :text ?t FILTER NOT EXISTS { ?s :text ?u { SELECT ?s \
     (SUM(STRLEN(?v) / 3e0) AS ?m) { ?s :text ?v } GROUP BY ?s } FILTER(?m < STRLEN(?t) / 4) } \
     FILTER CONTAINS(?t, ' ') }",
];

fn dataset(subjects: std::ops::Range<u64>) -> Dataset {
    let text = |i: u64| {
        let text = Literal::from(format!("the text of subject {i}"));
        Quad::new(iri(&format!("n{i}")), iri("text"), text, GraphName::DefaultGraph)
    };
    let mut dataset = values::dataset(subjects.clone());
    dataset.extend(subjects.map(text));
    dataset
}

/// The views have deleted facts and several segments.
fn loaded(subjects: u64, sizes: Sizes) -> (LocalCluster, Dataset) {
    let mut cluster = Layout::replicas(REPLICAS)
        .sizes(
            sizes
                .with(Size::BatchRows, subjects as usize / 3)
                .with(Size::BatchCells, 1 << 20)
                .with(Size::NumberedIds, usize::MAX),
        )
        .start();
    cluster.replace(&dataset(0..subjects - 100));
    let last = dataset(20..subjects);
    cluster.replace(&last);
    (cluster, last)
}

fn rows_of(database: &dyn Database, query: &str) -> Vec<String> {
    let (shape, rows) =
        database.query(&format!("{} {query}", values::PREFIXES), None).expect(query);
    if query.starts_with("ASK") {
        return vec![format!("{shape:?}")];
    }
    if query.contains("} ORDER BY") {
        rows.into_iter().flat_map(|row| sorted(vec![row])).collect()
    } else {
        sorted(rows)
    }
}

// Finds Bug::LastRangeLost.
#[test]
fn each_kind_of_range_gives_the_answer_of_the_plain_engine() {
    if has_run_in_own_process() {
        return;
    }

    let (cluster, dataset) = loaded(SUBJECTS, Sizes::tiny().with(Size::SplitWork, 1));
    let plain = values::plain(&dataset);
    let mut unsplit = Vec::new();
    for query in SPLIT {
        let (expected, before) = (rows_of(&plain, query), finished_splits());
        // A view that merges its segments is not idle.
        let is_split = (0..50).any(|_| {
            assert_eq!(rows_of(&cluster, query), expected, "{query}");
            finished_splits() > before
        });
        unsplit.extend((!is_split).then_some(*query));
    }
    assert_eq!(unsplit, [""; 0]);
}

#[test]
fn generated_queries_have_their_answers_on_four_replicas() {
    if has_run_in_own_process() {
        return;
    }

    // Some queries pair all subjects, and the plain engine must hold their results in memory.
    let (mut cluster, dataset) = loaded(SUBJECTS / 5, Sizes::tiny().with(Size::SplitWork, 1));
    let before = finished_splits();
    values::compare(&cluster, &dataset, 0..amount(100, 2000));
    assert!(finished_splits() > before + 5, "{} queries were split", finished_splits() - before);

    cluster = Layout::replicas(REPLICAS)
        .sizes(Sizes::tiny().with(Size::SplitWork, 1).with(Size::BatchRows, 4))
        .start();
    compare(&mut cluster, amount(0..1, 0..12), 3, |cluster, [dataset, _], _| {
        cluster.replace(dataset)
    });
}

#[test]
fn a_query_runs_whole_if_it_depends_on_chance_or_has_too_many_rows() {
    let (cluster, dataset) =
        loaded(SUBJECTS, Sizes::tiny().with(Size::SplitWork, 1).with(Size::SplitBytes, 2048));
    let requests = |query: &str| cluster.requests(&format!("{} {query}", values::PREFIXES));
    for query in NEVER_SPLIT {
        assert!((0..5).all(|_| requests(query) <= REPLICAS), "{query}");
    }

    let many = "SELECT ?s (COUNT(*) AS ?n) { ?s :link ?o ; :text ?t FILTER CONTAINS(?t, ' ') ?o \
                :link ?z } GROUP BY ?s HAVING (COUNT(*) > 0)";
    let expected = rows_of(&values::plain(&dataset), many);
    let is_declined = (0..50).any(|_| {
        assert_eq!(rows_of(&cluster, many), expected);
        !cluster.sizes.never_reached().contains(&Size::SplitBytes)
    });
    assert!(is_declined);
}

#[test]
fn all_ranges_have_the_time_and_the_rights_of_their_query() {
    if has_run_in_own_process() {
        return;
    }

    let (cluster, _) = loaded(SUBJECTS, Sizes::tiny().with(Size::SplitWork, 1));
    let hidden = String::from_iter(
        (0..200)
            .map(|i| format!("<x:{i}> <http://example.com/text> 'a hidden text, number {i}' . ")),
    );
    cluster.write(&format!("INSERT DATA {{ GRAPH :hidden {{ {hidden} }} }}")).unwrap();

    let query = "SELECT (COUNT(*) AS ?n) { ?s :text ?t FILTER(STRLEN(?t) > 0) } GROUP BY \
                 (CONCAT(STR(NOW()), SUBSTR(?t, 1, 0)))";
    let scope = Scope {
        read: Some(GraphSet { default: true, named: Default::default() }),
        ..Scope::default()
    };
    let statement = Statement::new(format!("{} {query}", values::PREFIXES))
        .union_default_graph(true)
        .scope(scope);
    let before = finished_splits();
    let is_split = (0..50).any(|_| {
        let rows = beam_engine::testing::convert(&cluster.ask(&statement).unwrap().rows);
        assert_eq!(rows, [[Some(Literal::from(SUBJECTS as i64 - 20).into())]]);
        finished_splits() > before
    });
    assert!(is_split);
}
