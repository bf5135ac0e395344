//! Searches in indexes give what a scan of the same facts in memory gives, with the same scores.

use super::rows::{rows, select, sorted};
use crate::in_process::{LocalCluster, PREFIXES};
use beam_client::{Analyzer, GraphSet, Position, SETTINGS_GRAPH, Scope, Statement};
use beam_engine::testing::{Database, Memory, convert};
use beam_testbed::eventually;
use beam_wire::env::sim::amount;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng, rngs::StdRng};

const WORDS: [&str; 12] = [
    "river",
    "Rivers",
    "bank",
    "café",
    "CAFE",
    "the",
    "the",
    "running",
    "runs",
    "東京都",
    "Straße",
    "a-b",
];
const QUERIES: [&str; 12] = [
    "river",
    "the cafe",
    "run AND bank",
    "the -river",
    "\"the river\"",
    "riv*",
    "*ank",
    "rivr~1",
    "京都",
    "strasse^3 (bank AND the)",
    "42",
    "bank,river",
];
/// `@` is the query, and `%` its predicate.
const PATTERNS: [&str; 8] = [
    "(?s ?score ?text) text:query (% '@')",
    "GRAPH ?g { (?s ?score ?text) text:query (% '@' 3) }",
    "GRAPH <urn:x-arq:UnionGraph> { (?s ?score) text:query (% '@' 5) }",
    "GRAPH :g1 { VALUES (?p ?lang) { (% 'lang:en*') (% 'lang:none') } (?s ?score ?text) \
     text:query (?p '@' 4 ?lang) . ?s ?p ?text }",
    "(?s ?score ?text ?g ?p) text:query ('@' 7)",
    "(?s ?score ?text ?g ?p) text:query ('@' 9 'highlight:z:8')",
    "VALUES ?s { :s1 :s2 UNDEF } (?s ?score) text:query (% '@' 2)",
    "?s % ?any FILTER NOT EXISTS { ?s text:query (% '@') }",
];

fn random_fact(random: &mut StdRng) -> String {
    let text =
        Vec::from_iter((0..random.random_range(1..5)).map(|_| *WORDS.choose(random).unwrap()))
            .join(" ");
    let tag = ["", "@en", "@en-gb", "@de", "^^:type"].choose(random).unwrap();
    let object = ["42", ":river"]
        .get(random.random_range(0..30))
        .map_or(format!("'{text}'{tag}"), |other| other.to_string());
    let fact = format!(
        ":s{} :{} {object} .",
        random.random_range(0..12),
        Analyzer::ALL.choose(random).unwrap().name()
    );
    let places =
        [fact.clone(), format!("GRAPH :g1 {{ {fact} }}"), format!("GRAPH :g2 {{ {fact} }}")];
    (0..2).map(|_| places.choose(random).unwrap().as_str()).collect()
}

fn write(cluster: &LocalCluster, memory: &mut Memory, update: &str) {
    let update = format!("{PREFIXES} {update}");
    cluster.block_on(cluster.client.update(&update)).unwrap();
    let facts = memory.update(&update, None).unwrap();
    memory.replace(&facts);
}

fn wait_for_index(cluster: &LocalCluster, pattern: &str) {
    let query = Statement::new(select(pattern));
    let plan = || {
        format!(
            "{:?}",
            cluster.block_on(cluster.client.explain_statement(&query, Position::Latest, true))
        )
    };
    eventually("the index is used")
        .sees_blocking(plan, |plan| plan.contains("text index") && !plan.contains("text scan"))
        .unwrap();
}

#[test]
fn indexes_agree_with_a_scan_at_every_version() {
    for &partitions in amount(&[1, 2][..], &[1, 2, 5]) {
        let (mut cluster, mut memory) = (LocalCluster::start(partitions), Memory::default());
        let random = &mut StdRng::seed_from_u64(partitions as u64);
        let facts = Vec::from_iter((0..300).map(|_| random_fact(random)));
        write(&cluster, &mut memory, &format!("INSERT DATA {{ {} }}", facts[..150].concat()));
        for analyzer in Analyzer::ALL {
            let definition =
                format!("<{SETTINGS_GRAPH}> <{}> :{}", analyzer.setting(), analyzer.name());
            write(
                &cluster,
                &mut memory,
                &format!("INSERT DATA {{ GRAPH <{SETTINGS_GRAPH}> {{ {definition} }} }}"),
            );
        }
        wait_for_index(&cluster, "?s text:query (:words :stemmed :keyword 'river')");
        let mut past = Vec::new();
        for round in 0..amount(11, 16) {
            let [deletes, inserts] = [(); 2].map(|()| {
                String::from_iter((0..20).map(|_| facts.choose(random).unwrap().as_str()))
            });
            let clear = if round == 9 { "CLEAR GRAPH :g2;" } else { "" };
            write(
                &cluster,
                &mut memory,
                &format!("{clear} DELETE DATA {{ {deletes} }}; INSERT DATA {{ {inserts} }}"),
            );
            for pattern in PATTERNS {
                let predicate = format!(":{}", Analyzer::ALL.choose(random).unwrap().name());
                let pattern =
                    pattern.replace('%', &predicate).replace('@', QUERIES.choose(random).unwrap());
                let expected = rows(&memory, &pattern);
                assert_eq!(
                    rows(&cluster, &pattern),
                    expected,
                    "{pattern} in round {round} on {partitions}"
                );
                past.push((cluster.snapshot(), pattern, expected));
            }
        }
        assert!(past.iter().filter(|(.., rows)| rows.is_empty()).count() < past.len() / 2);
        for (version, pattern, expected) in past {
            cluster.position = version;
            assert_eq!(
                rows(&cluster, &pattern),
                expected,
                "{pattern} at {version:?} on {partitions}"
            );
        }
        cluster.position = Position::Latest;
        filters_use_the_index(&cluster, &mut memory);
        hidden_graphs_change_no_score(&cluster, &memory);
    }
}

fn filters_use_the_index(cluster: &LocalCluster, memory: &mut Memory) {
    write(cluster, memory, "INSERT DATA { :a :words 'Großer Ölbaum'@de, 'grosser olbaum' }");
    for filter in
        ["CONTAINS(?o, 'ßer Ölb')", "STRSTARTS(LCASE(?o), 'groß')", "REGEX(?o, 'ÖLBAU.$', 'i')"]
    {
        let pattern = format!("?s :words ?o FILTER {filter}");
        wait_for_index(cluster, &pattern);
        assert_eq!(rows(cluster, &pattern).len(), 1, "{filter}");
    }
    let with_iris = "GRAPH ?g { ?s :words ?o } FILTER CONTAINS(STR(?o), 'x:riv')";
    assert_eq!(rows(cluster, with_iris), rows(memory, with_iris));
}

fn hidden_graphs_change_no_score(cluster: &LocalCluster, memory: &Memory) {
    let search = "{ (?s ?score) text:query (:stemmed 'rivers') }";
    let scope = Scope {
        read: Some(GraphSet { default: false, named: ["x:g1".into()].into() }),
        ..Scope::default()
    };
    let query = Statement::new(select(search)).union_default_graph(true).scope(scope);
    let found = cluster.ask(&query);
    assert_eq!(sorted(convert(&found.unwrap().rows)), rows(memory, &format!("GRAPH :g1 {search}")));
}

#[test]
fn a_named_subject_is_found_beyond_the_limit_and_the_default_graph_has_a_name() {
    let mut memory = Memory::default();
    let facts = memory
        .update("INSERT DATA { <x:a> <x:p> 'river' . <x:b> <x:p> 'a long river' }", None)
        .unwrap();
    memory.replace(&facts);
    assert_eq!(rows(&memory, "(:b ?score) text:query (:p 'river' 1)").len(), 1);
    assert_eq!(rows(&memory, "?s text:query (:p 'river' 'graph:urn:x-arq:DefaultGraph')").len(), 2);
}

#[test]
fn what_is_bound_before_a_search_narrows_it_before_its_limit() {
    let data = ":a :p 'the long old river' ; a :Poem . :b :p 'river' . :c :p 'river bank' . :d :q 'a river', 'river b c' .
        GRAPH :g1 { :u :p 'river' . :v :p 'river two' } GRAPH :g2 { :w :p 'river three far away' }";
    let mut memory = Memory::default();
    let facts = memory.update(&format!("{PREFIXES} INSERT DATA {{ {data} }}"), None).unwrap();
    memory.replace(&facts);
    for (pattern, subjects) in [
        ("?s a :Poem . @", "a"),
        ("VALUES ?s { :a :c } @", "ac"),
        ("BIND(:a AS ?s) @", "a"),
        ("BIND(:a AS ?s) { @ BIND(UUID() AS ?u) }", "a"),
        ("BIND(:a AS ?s) { SELECT DISTINCT ?s { @ } }", "a"),
        ("?s a :Poem FILTER EXISTS { @ }", "a"),
        ("BIND(:a AS ?s) FILTER EXISTS { @ }", "a"),
        ("?s a :Poem FILTER NOT EXISTS { @ }", ""),
        ("?s a :Poem OPTIONAL { @ BIND(1 AS ?hit) } FILTER(?hit)", "a"),
        ("?s a+ :Poem { @ } UNION { @ }", "aa"),
        ("?s text:query (:p 'old') . @", "a"),
        ("?s a :Poem ; text:query (:p ?words 1) VALUES ?words { 'river' }", "a"),
        ("VALUES ?s { :a UNDEF } @", "ab"),
        ("VALUES ?g { :g2 } GRAPH ?g { @ }", "w"),
        ("GRAPH ?g { @ }", "uw"),
        ("GRAPH <urn:x-arq:UnionGraph> { (?s ?score ?text :g2) text:query (:p 'river' 1) }", "w"),
        ("VALUES ?text { 'river bank' } (?s ?score ?text) text:query (:p 'river' 1)", "c"),
        ("VALUES ?p { :p :q } (?s ?score ?text ?g ?p) text:query (:p :q 'river' 1)", "bd"),
        // Nothing else narrows it, however cheap it would be to begin there.
        ("@ . ?s a :Poem", ""),
        ("@ VALUES ?s { :a }", ""),
        ("(?s ?score) text:query (:p 'river' 1) FILTER(?s = :a)", ""),
        ("VALUES ?s { :c UNDEF } @ VALUES ?s { :a }", ""),
        ("?s a :Poem { SELECT ?s { @ } LIMIT 5 }", ""),
        ("?s a :Poem MINUS { @ }", "a"),
    ] {
        let query =
            format!("SELECT ?s {{ {} }}", pattern.replace('@', "?s text:query (:p 'river' 1)"));
        let expected = Vec::from_iter(subjects.chars().map(|name| format!("<x:{name}> ")));
        assert_eq!(rows(&memory, &query), expected, "{pattern}");
    }

    let update = format!(
        "{PREFIXES} INSERT {{ ?s a :Hit }} WHERE {{ ?s a :Poem ; text:query (:p 'river' 1) }}"
    );
    let facts = memory.update(&update, None).unwrap();
    memory.replace(&facts);
    assert_eq!(rows(&memory, "?s a :Hit"), ["<x:a> "]);
}

#[test]
fn each_hit_is_highlighted_by_the_analyzer_of_its_predicate() {
    let data = ":a :p 'Rivers'@en--ltr, 'a river'^^:type ; :q 'Rivers'@en, 'by the river'@en .
        GRAPH <urn:beam:config> { <urn:beam:config> <urn:beam:text-index:stemmed> :p }";
    let mut memory = Memory::default();
    let facts = memory.update(&format!("{PREFIXES} INSERT DATA {{ {data} }}"), None).unwrap();
    memory.replace(&facts);
    let texts = |arguments: &str| {
        rows(&memory, &format!("SELECT ?text {{ (?s ?score ?text) text:query ({arguments}) }}"))
    };
    assert_eq!(
        texts(":p :q 'river' 'highlight:'"),
        ["\"a ↦river↤\" ", "\"by the ↦river↤\"@en ", "\"↦Rivers↤\"@en--ltr "]
    );
    assert_eq!(texts(":q 'riv*' 'highlight:s:<b> | e:</b>' 'lang:en' 1").len(), 1);
    assert_eq!(rows(&memory, "?s text:query (:q 'river' 'highlight:')"), ["<x:a> "]);
}

#[test]
fn an_operation_searches_the_index_that_an_earlier_one_has_defined() {
    let define = "INSERT DATA { :a :p 'zebra' GRAPH <urn:beam:config> { <urn:beam:config> \
                  <urn:beam:text-index:words> :p } }";
    let update =
        format!("{PREFIXES} {define} ; INSERT {{ ?s a :Hit }} WHERE {{ ?s text:query 'zebra' }}");
    let mut memory = Memory::default();
    let facts = memory.update(&update, None).unwrap();
    memory.replace(&facts);
    assert_eq!(rows(&memory, "?s a :Hit"), ["<x:a> "]);
}

#[test]
fn what_is_not_served_is_an_error() {
    for (pattern, says) in [
        ("?o <bif:contains> 'river'", "docs/query/text-search.md"),
        ("?s text:search 'river'", "docs/query/text-search.md"),
        ("?s ?p ?o FILTER(<bif:contains>(?o, 'river'))", "bif:contains"),
        ("?s text:query '(river'", "text:query"),
        ("?s text:query ?unbound", "text:query"),
        ("?s text:query ('river' 'highlight:z:0')", "`z:0` needs a number above 0"),
    ] {
        let error = Memory::default().query(&select(pattern), None).expect_err(pattern);
        assert!(error.contains(says), "{error}");
    }
}

#[test]
fn an_index_of_another_predicate_hides_no_label() {
    let cluster = LocalCluster::start(1);
    let index = format!("<{SETTINGS_GRAPH}> <{}> rdfs:comment", Analyzer::Words.setting());
    let facts = ":a rdfs:label 'river' . :b rdfs:comment 'river'";
    cluster
        .write(&format!("INSERT DATA {{ {facts} GRAPH <{SETTINGS_GRAPH}> {{ {index} }} }}"))
        .unwrap();
    assert_eq!(rows(&cluster, "?s text:query 'river'").len(), 2);
}
