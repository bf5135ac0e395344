//! Tests of property paths and of the scope of GRAPH: their results, and how much is fetched for
//! them.

use crate::testing::{Memory, answer, answer_within, env, parse_query, parse_update, rows, run};
use crate::update::answer::Answer;
use crate::{Limits, QueryError, plan_update};
use beam_wire::Term;
use oxrdfio::{RdfFormat, RdfParser};
use std::sync::atomic::Ordering::Relaxed;

fn memory(trig: &str) -> Memory {
    let text = format!("@prefix : <x:> . {trig}");
    Memory::new(RdfParser::from_format(RdfFormat::TriG).for_slice(&text).map(|q| q.expect("TriG")))
}

/// `:n1 :next :n2 . :n2 :next :n3 . …`
fn chain(length: usize) -> String {
    (1..=length).map(|i| format!(":n{i} :next :n{} . ", i + 1)).collect()
}

fn within(source: &Memory, query: &str, limits: Limits) -> Result<Answer, QueryError> {
    let query = parse_query(&format!("PREFIX : <x:> {query}"), None).unwrap();
    answer_within(&query, source, limits)
}

/// The sorted rows, without the prefix of their IRIs.
fn ask(source: &Memory, query: &str) -> Vec<String> {
    let query = parse_query(&format!("PREFIX : <x:> {query}"), None).unwrap();
    let cell = |term: &Option<oxrdf::Term>| match term {
        None => "-".to_owned(),
        Some(oxrdf::Term::NamedNode(n)) => n.as_str().replace("x:", ":"),
        Some(oxrdf::Term::Literal(l)) => l.value().to_owned(),
        Some(other) => other.to_string(),
    };
    let found = answer(&query, source).unwrap();
    let mut lines: Vec<String> =
        rows(&found).iter().map(|row| row.iter().map(cell).collect::<Vec<_>>().join(" ")).collect();
    lines.sort();
    lines
}

/// Whether an ASK is true.
fn holds(source: &Memory, query: &str) -> bool {
    let answer = within(source, query, Limits::default()).unwrap();
    answer.shape == beam_wire::message::api::Shape::Boolean(true)
}

/// A path of length zero connects a given term with itself (SPARQL 1.1 Query, 18.4). `Memory`
/// refuses to look up terms that it does not have.
#[test]
fn a_path_may_begin_at_a_term_that_the_database_lacks() {
    let none = memory("");
    let long = "'a text that is too long for the id of a term'";
    assert_eq!(ask(&none, "SELECT ?x { :typo :p* ?x }"), [":typo"]);
    assert_eq!(ask(&none, "SELECT ?x { ?x :p? :typo }"), [":typo"]);
    assert_eq!(ask(&none, &format!("SELECT ?x {{ ?x :p* {long} }}")), [long.trim_matches('\'')]);
    assert_eq!(ask(&none, "SELECT (COUNT(?x) AS ?n) { :typo :p* ?x }"), ["1"]);
    assert_eq!(ask(&none, "SELECT (STR(?x) AS ?s) { :typo (:p|^:q)* ?x }"), ["x:typo"]);
    assert_eq!(ask(&none, "CONSTRUCT { ?x :is ?x } { :typo :p* ?x }"), [":typo :is :typo"]);
    assert_eq!(ask(&none, "DESCRIBE ?x { :typo :p* ?x }"), [""; 0]);
    assert!(holds(&none, "ASK { :typo :p* ?x FILTER(STRLEN(STR(?x)) > 3) }"));
    assert_eq!(ask(&none, "SELECT ?x { :typo :p+ ?x }"), [""; 0]);

    let some = memory(":a :class :C . :C :sub :D .");
    assert_eq!(ask(&some, "SELECT ?s ?k { VALUES ?k { :D :typo } ?s :class/:sub* ?k }"), [":a :D"]);
    assert_eq!(
        ask(&some, "SELECT * { ?s :class ?c OPTIONAL { :typo :sub* ?x } }"),
        [":a :C :typo"]
    );
    assert_eq!(ask(&some, "SELECT * { ?s :class ?c OPTIONAL { ?c :sub* :typo } }"), [":a :C"]);
    // A value of a variable is not given as an end: it must be a node of the graph.
    assert_eq!(ask(&some, "SELECT * { VALUES ?s { :typo :C } ?s :sub* ?x }"), [":C :C", ":C :D"]);
    // A term that FROM NAMED alone holds.
    assert_eq!(ask(&some, "SELECT ?g FROM NAMED :typo { GRAPH ?g {} }"), [":typo"]);

    let update =
        parse_update("INSERT { ?x <x:reached> 1 } WHERE { <x:typo> <x:p>* ?x }", None).unwrap();
    let changes = run(plan_update(&update, &some, Limits::default(), &env())).unwrap();
    let [made] = &changes.inserts[..] else { panic!("{changes:?}") };
    assert_eq!(made.fact[0], Term::Iri("x:typo".into()));
}

/// If these paths were followed from everywhere, they would connect 4.5 million pairs.
#[test]
fn a_path_is_followed_from_what_is_known() {
    let source =
        memory(&format!("{} :l :name 'list' ; :items :n1 . :n3000 :name 'last' .", chain(3_000)));
    let small = Limits { memory_bytes_max: 8 << 20, ..Limits::default() };
    for pattern in [
        ":n1 :next+ ?x",
        "VALUES ?s { :n1 } ?s :next+ ?x",
        "BIND(:n1 AS ?s) ?s :next+ ?x",
        "?l :items ?s . BIND(?s AS ?t) ?t :next+ ?x",
        "?s :next+ ?x FILTER(?s = :n1)",
        "BIND(IRI('x:n1') AS ?s) ?s :next+ ?x",
        ":l :items ?i . ?s :next+ ?x FILTER(?i = ?s)",
        ":l :items ?i . ?s :next+ ?x OPTIONAL { ?x :name ?n } FILTER(?i = ?s && ?x != :l)",
        ":n1 :next/:next* ?x",
        "?l :name 'list' . ?l :items ?s . ?s :next+ ?x",
        "?l :name 'list' . ?l :items/:next+ ?x",
        "?x :next* ?s . ?s :name 'last'",
        "{ SELECT ?s { :l :items ?s } } ?s :next+ ?x",
        "?l :items ?s OPTIONAL { ?s :next+ ?x }",
    ] {
        let counted =
            within(&source, &format!("SELECT (COUNT(*) AS ?n) {{ {pattern} }}"), small.clone());
        let counted = rows(&counted.unwrap_or_else(|e| panic!("{pattern}: {e}")));
        assert_eq!(counted[0][0], Some(oxrdf::Literal::from(3_000).into()), "{pattern}");
        assert!(source.facts.swap(0, Relaxed) < 10_000, "{pattern}");
    }
}

#[test]
fn a_path_is_followed_no_further_than_needed() {
    let source = memory(&format!("{} :n5 :other :n6 .", chain(2_000)));
    // Each of these needs only the first steps.
    for query in [
        "ASK { :n1 :next+ :n3 }",
        "ASK { :n3 ^:next+ :n1 }",
        "ASK { :n1 :next+ ?x }",
        "SELECT ?x { :n1 :next* ?x } LIMIT 3",
        "SELECT DISTINCT ?x { :n1 :next* ?x } LIMIT 3",
        "SELECT ?x { :n1 :next+ ?x } OFFSET 1 LIMIT 2",
    ] {
        within(&source, query, Limits::default()).unwrap();
        let facts = source.facts.swap(0, Relaxed);
        assert!(facts <= 8, "{facts} facts: {query}");
    }
    assert!(holds(&source, "ASK { :n1 :next+ :n3 }") && !holds(&source, "ASK { :n3 :next+ :n1 }"));
    assert_eq!(ask(&source, "SELECT ?x { :n1 :next* ?x } LIMIT 3").len(), 3);
    assert_eq!(ask(&source, "SELECT DISTINCT ?x { :n1 :next* ?x } LIMIT 3").len(), 3);
    assert_eq!(ask(&source, "SELECT DISTINCT (1 AS ?one) { :n1 :next* ?x } LIMIT 3").len(), 1);
    assert_eq!(ask(&source, "SELECT DISTINCT ?s { ?s (:next|:other)+ ?x } LIMIT 3").len(), 3);
    assert_eq!(ask(&source, "SELECT ?x { :n1999 :next+ ?x } LIMIT 3").len(), 2);
    assert_eq!(ask(&source, "SELECT * { ?s :next+ ?x } LIMIT 3").len(), 3);
    // A transaction conflicts with no more than these look-ups.
    let short =
        within(&memory(&chain(30)), "SELECT ?x { :n1 :next+ ?x }", Limits::default()).unwrap();
    assert_eq!(short.reads.hashes().len(), 31);
}

/// SPARQL 1.1 Query, 18.6: the pattern of GRAPH is evaluated in each graph by itself, and the graph
/// is joined to its rows.
#[test]
fn graph_is_evaluated_in_each_graph_by_itself() {
    let source = memory(
        ":g1 { :a :p :b . :a :p :c . :b :q :c . :g1 :label 'one' } :g2 { :a :p :d . :d :q :d } :g3 { :x :q :y }
         :g1 :kind :K .",
    );
    let ask = |query: &str| ask(&source, query);
    assert_eq!(ask("SELECT * { GRAPH ?g {} }"), [":g1", ":g2", ":g3"]);
    // A sub-select reads the same graph, whether or not it returns it.
    assert_eq!(
        ask("SELECT ?g ?o { GRAPH ?g { ?s :q ?o { SELECT ?s { ?z :p ?s } } } }"),
        [":g1 :c", ":g2 :d"]
    );
    assert_eq!(
        ask("SELECT ?g ?n { GRAPH ?g { SELECT (COUNT(*) AS ?n) { ?s :p ?o } } }"),
        [":g1 2", ":g2 1", ":g3 0"]
    );
    assert_eq!(
        ask("SELECT ?g ?s ?n { GRAPH ?g { SELECT ?s (COUNT(*) AS ?n) { ?s :p ?o } GROUP BY ?s } }"),
        [":g1 :a 2", ":g2 :a 1"]
    );
    assert_eq!(ask("SELECT ?g ?s { GRAPH ?g { SELECT ?s { ?s ?p ?o } LIMIT 1 } }").len(), 3);
    assert_eq!(ask("SELECT * { GRAPH :none { SELECT (COUNT(*) AS ?n) { ?s :p ?o } } }"), [""; 0]);
    // The graph is no variable that both sides of MINUS share.
    assert_eq!(
        ask("SELECT ?g ?o { GRAPH ?g { ?s :p ?o MINUS { ?x :q ?y } } }"),
        [":g1 :b", ":g1 :c", ":g2 :d"]
    );
    assert_eq!(ask("SELECT ?g ?o { GRAPH ?g { ?s :p ?o MINUS { ?x :q ?o } } }"), [":g1 :b"]);
    // Inside, the graph's variable is bound only by what binds it there.
    assert_eq!(ask("SELECT * { GRAPH ?g { ?s :p ?o FILTER(BOUND(?g)) } }"), [""; 0]);
    assert_eq!(ask("SELECT ?g { GRAPH ?g { ?s :p :d } FILTER(?g = :g2) }"), [":g2"]);
    assert_eq!(ask("SELECT ?g ?l { GRAPH ?g { ?g :label ?l FILTER(?g = :g1) } }"), [":g1 one"]);
    assert_eq!(ask("SELECT ?g ?x { GRAPH ?g { ?s :p :d BIND(?g AS ?x) } }"), [":g2 -"]);
    assert_eq!(
        ask("SELECT ?g ?n { GRAPH ?g { SELECT (COUNT(?g) AS ?n) { ?g :p ?o } } }"),
        [":g1 2", ":g2 1", ":g3 0"]
    );
    // In :g1 the label belongs to the graph. Elsewhere there is none, and the rows stay.
    assert_eq!(
        ask("SELECT ?g ?o ?l { GRAPH ?g { ?s :p ?o OPTIONAL { ?g :label ?l } } }"),
        [":g1 :b one", ":g1 :c one", ":g2 :d -"]
    );
    assert_eq!(ask("SELECT ?g { GRAPH ?g { ?s :p ?o OPTIONAL { ?g :q ?l } } }"), [""; 0]);
    // Groups without triples, and graphs in graphs.
    assert_eq!(ask("SELECT * { GRAPH ?g { VALUES ?x { 1 } } }"), [":g1 1", ":g2 1", ":g3 1"]);
    assert_eq!(
        ask("SELECT ?g ?h { GRAPH ?g { GRAPH ?h { :x :q ?y } } }"),
        [":g1 :g3", ":g2 :g3", ":g3 :g3"]
    );
    assert_eq!(ask("SELECT ?g { GRAPH ?g { GRAPH ?g { :x :q ?y } } }"), [":g3"]);
    assert_eq!(
        ask("SELECT ?g { ?g :kind :K . GRAPH ?g { { SELECT (COUNT(*) AS ?n) {} } } }"),
        [":g1"]
    );
    // A given term is connected with itself in every graph.
    assert_eq!(
        ask("SELECT * { GRAPH ?g { :typo :p* ?x } }"),
        [":g1 :typo", ":g2 :typo", ":g3 :typo"]
    );
    assert_eq!(ask("SELECT * { GRAPH :g3 { :typo :p* ?x } }"), [":typo"]);
    assert_eq!(ask("SELECT * { GRAPH :none { :typo :p* ?x } }"), [""; 0]);
}

#[test]
fn an_aggregate_is_computed_in_each_of_many_graphs() {
    let source = memory(&(0..1_001).map(|i| format!(":g{i} {{ :a :p :b }} ")).collect::<String>());
    let each = "GRAPH ?g { SELECT (COUNT(*) AS ?n) { ?s :p ?o } }";
    assert_eq!(ask(&source, &format!("SELECT * {{ {each} }}")).len(), 1_001);
    assert_eq!(
        ask(&source, &format!("SELECT * {{ VALUES ?g {{ :g1 :g2 }} {each} }}")),
        [":g1 1", ":g2 1"]
    );
    let outside = "SELECT ?g (COUNT(*) AS ?n) { GRAPH ?g { ?s :p ?o } } GROUP BY ?g";
    assert_eq!(ask(&source, outside).len(), 1_001);
}
