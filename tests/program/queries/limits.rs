//! What one partition answers within a limit of memory, several partitions answer within the same
//! limit.

use super::rows::rows;
use crate::in_process::{Layout, PREFIXES};
use beam_client::{Scope, Statement};
use beam_wire::env::{Size, Sizes};

const NODES: usize = 9_000;
/// Less than the term ids of the nodes take in a hash table.
const MEMORY_BYTES: u64 = 512 << 10;

const QUERIES: [&str; 19] = [
    "SELECT ?o (MIN(?text) AS ?first) (MAX(?text) AS ?last) { ?s :p ?o ; :text ?text } GROUP BY \
     ?o ORDER BY ?o",
    "SELECT ?k (STRLEN(GROUP_CONCAT(?text)) AS ?n) { ?s :text ?text } GROUP BY \
     (SUBSTR(MD5(?text), 1, 2) AS ?k) ORDER BY ?k",
    "SELECT (COUNT(*) AS ?n) { ?a :next+ ?b }",
    "SELECT (COUNT(*) AS ?n) { SELECT DISTINCT ?s ?o { ?s ?p ?o } }",
    "SELECT (COUNT(*) AS ?n) { SELECT DISTINCT ?a ?d { ?a :p ?b . ?b :p ?c . ?c :p ?d } }",
    "SELECT ?p (COUNT(DISTINCT ?s) AS ?a) (COUNT(DISTINCT ?o) AS ?b) { ?s ?p ?o } GROUP BY ?p \
     ORDER BY ?p",
    "SELECT ?c (COUNT(*) AS ?n) { ?a :p ?b . ?b :p ?c } GROUP BY ?c ORDER BY ?c",
    "SELECT ?s { ?s :text ?text } ORDER BY DESC(?text)",
    "SELECT DISTINCT ?o { ?s ?p ?o FILTER(isIRI(?o)) } ORDER BY DESC(?s) ?o",
    "SELECT (COUNT(DISTINCT CONCAT(?text, STR(?b))) AS ?n) { ?a :p ?b ; :text ?text }",
    "SELECT ?long { ?s :p ?o BIND(CONCAT(STR(?s), ' is a node that is linked with ', STR(?o)) AS \
     ?long) } ORDER BY ?long",
    "SELECT ?item ?n { :catalogue :item ?item ; :edition ?n } ORDER BY ?item ?n",
    "SELECT (COUNT(*) AS ?n) { { SELECT DISTINCT ?b { ?a :p ?b } } { SELECT ?b (COUNT(*) AS ?k) { \
     ?b ?p ?o } GROUP BY ?b } }",
    "SELECT ?text { ?a :p ?b . ?b :text ?text } ORDER BY DESC(LCASE(?text)) LIMIT 2000",
    "SELECT (COUNT(?text) AS ?n) { ?a :p ?b OPTIONAL { ?c :p ?b ; :text ?text \
     FILTER(CONTAINS(?text, '7')) } }",
    "SELECT ?k (MIN(CONCAT(?text, STR(?s))) AS ?first) { ?s :text ?text } GROUP BY \
     (SUBSTR(MD5(?text), 1, 3) AS ?k) ORDER BY ?k",
    "SELECT (COUNT(*) AS ?n) { ?a :p ?b FILTER(STRENDS(STR(?a), '1') || STRENDS(STR(?b), '2')) }",
    "SELECT (REPLACE(REPLACE(?text, 'long', ?text), '^(.)(.|x)*(.)$', '$1$3') AS ?ends) { :n17 \
     :text ?text }",
    "SELECT ?k (STRLEN(GROUP_CONCAT(DISTINCT ?item)) AS ?n) { VALUES ?m { 1 2 3 4 5 6 7 8 } :catalogue :item ?item ; :edition ?e
        BIND(CONCAT(STR(?m), SUBSTR(STR(?item), 4, 1)) AS ?k) } GROUP BY ?k ORDER BY ?k",
];

#[test]
#[ignore = ".ci/long large"]
fn groups_sorts_and_their_terms_spill_with_any_number_of_partitions() {
    let mut expected = Vec::new();
    for partitions in [1, 3] {
        let cluster = Layout::partitions(partitions)
            .sizes(Sizes::default().with(Size::ResidentTerms, 3000))
            .start();
        let padding = "long ".repeat(50);
        for first in (0..NODES).step_by(1000) {
            let facts = |i: usize| {
                format!(
                    ":n{i} :p :n{} ; :text '{i} {padding}' . :catalogue :item :n{i} .\n",
                    7 * i % NODES
                )
            };
            let facts = String::from_iter((first..first + 1000).map(facts));
            cluster.write(&format!("INSERT DATA {{ {facts} :catalogue :edition 1, 2 }}")).unwrap();
        }

        // Paths are long from only some nodes, so the first walks do not show how many fit
        // together.
        let links = (0..3000)
            .filter(|i| *i < 200 || i % 2 == 1)
            .map(|i| format!(":n{i} :next :n{} .\n", i + 1));
        cluster.write(&format!("INSERT DATA {{ {} }}", String::from_iter(links))).unwrap();

        let rows = |query: &str, memory_bytes| {
            let statement = Statement::new(format!("{PREFIXES} {query}"))
                .scope(Scope { memory_bytes, ..Scope::default() });
            cluster
                .ask(&statement)
                .unwrap_or_else(|error| panic!("{query} in {partitions}: {error}"))
                .rows
        };
        if expected.is_empty() {
            expected.extend(QUERIES.map(|query| rows(query, None)));
        }
        for (query, expected) in QUERIES.iter().zip(&expected) {
            assert!(rows(query, Some(MEMORY_BYTES)) == *expected, "{query} in {partitions}");
        }
    }
}

#[test]
fn a_range_of_steps_under_distinct_does_not_follow_each_chain() {
    let cluster = Layout::partitions(1).sizes(Sizes::default()).start();
    let links = |i| [i + 1, 7 * i + 3, 11 * i + 5].map(|to| format!(":n{i} :p :n{} . ", to % 200));
    let facts = String::from_iter((0..200).flat_map(links));
    cluster.write(&format!("INSERT DATA {{ {facts} }}")).unwrap();
    assert_eq!(rows(&cluster, "SELECT DISTINCT ?t { :n0 :p{1,32} ?t }").len(), 200);
}
