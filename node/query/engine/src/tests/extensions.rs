//! What other stores add to SPARQL. The rows of LATERAL, counted paths and statistics are those of
//! Jena 5.6.

use super::stories::{PREFIX, ask, memory, plan};
use crate::testing::{Memory, answer, parse_query};

const WIKIBASE: &str =
    "PREFIX wikibase: <http://wikiba.se/ontology#> PREFIX bd: <http://www.bigdata.com/rdf#>
    PREFIX wd: <http://www.wikidata.org/entity/> PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>
    PREFIX skos: <http://www.w3.org/2004/02/skos/core#> PREFIX schema: <http://schema.org/>
    PREFIX hint: <http://www.bigdata.com/queryHints#> PREFIX afn: <http://jena.apache.org/ARQ/function#> ";

fn diamond() -> Memory {
    memory(
        ":a :p :b, :c . :b :p :d . :c :p :d . :d :p :a . :a :n 1, 2, 4, 8 . :b :n 3 . :d :n 'x', \
         1 .",
    )
}

/// The sorted rows, without namespaces and the datatypes of numbers.
fn rows(facts: &Memory, query: &str) -> String {
    let mut text = ask(facts, &format!("{WIKIBASE}{query}")).join(" | ");
    for datatype in ["integer", "decimal", "double"] {
        text = text.replace(&format!("^^<http://www.w3.org/2001/XMLSchema#{datatype}>"), "");
    }
    ["<http://example.com/", "<http://www.wikidata.org/entity/", ">", "\""]
        .iter()
        .fold(text, |text, part| text.replace(part, ""))
}

fn refusal(query: &str) -> String {
    let parsed = parse_query(&format!("{PREFIX}{WIKIBASE}{query}"), None);
    parsed.and_then(|query| answer(&query, &diamond())).expect_err(query).to_string()
}

#[test]
fn lateral_has_the_rows_of_jena() {
    for (query, expected) in [
        ("SELECT ?s ?o { ?s :p :d LATERAL { ?x :p ?s BIND(?x AS ?o) } }", "b a | c a"),
        (
            "SELECT * { VALUES ?s { :a :b :c } LATERAL { SELECT * { ?s :n ?n } ORDER BY DESC(?n) \
             LIMIT 2 } }",
            "a 4 | a 8 | b 3",
        ),
        // A sub-select sees only the variables that it selects.
        (
            "SELECT * { VALUES ?s { :b :c } LATERAL { SELECT ?o { ?s :p ?o } ORDER BY ?o LIMIT 1 \
             } }",
            "b a | c a",
        ),
        // With `*` it sees all, also those that only its filter has.
        (
            "SELECT * { VALUES ?m { 1 2 } LATERAL { SELECT * { :a :n ?n FILTER(?n > ?m) } ORDER \
             BY ?n LIMIT 1 } }",
            "1 2 | 2 4",
        ),
        (
            "SELECT * { VALUES ?m { 1 2 } LATERAL { SELECT ?n { SELECT * { :a :n ?n FILTER(?n > \
             ?m) } } } }",
            "",
        ),
        (
            "SELECT * { VALUES ?s { :b :c } LATERAL { OPTIONAL { SELECT * { ?s :n ?n } LIMIT 1 } \
             } }",
            "b 3 | c -",
        ),
        (
            "SELECT * { VALUES ?s { :a :c } LATERAL { SELECT ?s (COUNT(*) AS ?c) { ?s :n ?n } \
             GROUP BY ?s } }",
            "a 4",
        ),
        (
            "SELECT * { VALUES ?s { :a :b } LATERAL { ?s :n ?n MINUS { ?s :p :d } FILTER(?n > 2) \
             } }",
            "a 4 | a 8",
        ),
        (
            "SELECT * { VALUES ?m { 3 7 } LATERAL { { :a :n ?n FILTER(?n > ?m) } UNION { BIND(-?m \
             AS ?n) } } }",
            "3 -3 | 3 4 | 3 8 | 7 -7 | 7 8",
        ),
        (
            "SELECT * { VALUES ?s { :b UNDEF } LATERAL { SELECT * { ?s :p ?o } ORDER BY ?s ?o \
             LIMIT 1 } }",
            "a b | b d",
        ),
    ] {
        assert_eq!(rows(&diamond(), query), expected, "{query}");
    }
    for right in [
        "BIND(1 AS ?s)",
        "VALUES ?s { :a }",
        "SELECT (1 AS ?s) {}",
        "OPTIONAL { {} UNION { BIND(1 AS ?s) } }",
    ] {
        let message = refusal(&format!("SELECT * {{ ?s :p ?o LATERAL {{ {right} }} }}"));
        assert!(message.contains("`?s` has a value before LATERAL"), "{message}");
    }
    assert_eq!(
        rows(&diamond(), "SELECT ?x { :b :p ?s LATERAL { SELECT (?s AS ?x) { BIND(1 AS ?s) } } }"),
        "1"
    );
}

#[test]
fn a_counted_path_has_a_row_for_each_way() {
    for (count, expected) in [
        ("{0}", "a"),
        ("{2}", "d | d"),
        ("{1,3}", "a | a | b | c | d | d"),
        ("{,2}", "a | b | c | d | d"),
        ("{2,}", "a | a | b | b | c | c | d | d"),
    ] {
        assert_eq!(
            rows(&diamond(), &format!("SELECT ?o {{ :a :p{count} ?o }}")),
            expected,
            "{count}"
        );
    }
    for (count, advice) in [
        ("{3,1}", "smaller number"),
        ("{33}", "0 to 32 times"),
        ("{}", ":p{1,3}"),
        ("{1.5}", "0 to 32"),
    ] {
        let message = refusal(&format!("SELECT ?o {{ :a :p{count} ?o }}"));
        assert!(message.contains(advice), "{message}");
    }
}

#[test]
fn statistics_have_the_values_of_jena() {
    let of = |aggregate: &str| {
        rows(&diamond(), &format!("SELECT ?s ({aggregate} AS ?x) {{ ?s :n ?n }} GROUP BY ?s"))
    };
    assert_eq!(of("MEDIAN(?n)"), "a 3 | b 3 | d -");
    assert_eq!(of("STDEV(?n)"), "a 3.095695936834452 | b - | d -");
    assert_eq!(of("stdev_pop(?n)"), "a 2.680951323690902 | b 0 | d -");
    assert_eq!(
        of("<http://jena.apache.org/ARQ/function/aggregate#var_pop>(?n)"),
        "a 7.1875 | b 0 | d -"
    );
    assert_eq!(of("VARIANCE(?n + 1000000000000)"), "a 9.583333333333334 | b - | d -");

    // Each of the two ways to `:d` counts, unless the values are distinct.
    let weighted = "SELECT (MEDIAN(?n) AS ?x) (MEDIAN(DISTINCT ?n) AS ?y) { VALUES (?s ?n) { (:d \
                    10) (:b 1) } ?o :p ?s }";
    assert_eq!(rows(&diamond(), weighted), "10 5.5");
    assert_eq!(
        rows(&diamond(), "SELECT (MEDIAN(?n) AS ?x) (STDEV(?n) AS ?y) { ?s :none ?n }"),
        "0 -"
    );
}

fn items() -> Memory {
    memory(&format!(
        "{WIKIBASE} wd:Q1 a :T ; :of wd:Q2 ; rdfs:label 'one'@en, 'un'@fr ; skos:altLabel 'first one'@en ; schema:description 'Zahl'@de .
         wd:Q2 a :T ; :of 'text' ; rdfs:label 'two'@en-GB, 'zwei'@de ; skos:altLabel 'pair'@de, 'pair'@fr . :three a :T ."
    ))
}

#[test]
fn the_label_service_takes_the_first_language_that_has_a_text() {
    let service = |languages: &str, triples: &str| {
        format!(
            "SERVICE wikibase:label {{ bd:serviceParam wikibase:language '{languages}' . \
             {triples} }}"
        )
    };
    let labels = |languages| {
        rows(&items(), &format!("SELECT ?sLabel {{ {} ?s a :T }}", service(languages, "")))
    };
    assert_eq!(labels("fr, en-GB,de"), "http://example.com/three | two@en-gb | un@fr");
    assert_eq!(labels("[AUTO_LANGUAGE],en"), "Q2 | http://example.com/three | one@en");

    let english = service("en,de", "");
    for (query, expected) in [
        (
            format!("SELECT ?s ?sAltLabel ?sDescription {{ ?s :of ?o {english} }}"),
            "Q1 first one@en Zahl@de | Q2 pair@de -",
        ),
        (
            format!("SELECT ?oLabel {{ ?s a :T OPTIONAL {{ ?s :of ?o }} {english} }}"),
            "text | zwei@de | -",
        ),
        (format!("SELECT ?s {{ ?s :of ?o {english} }} ORDER BY DESC(?sLabel) LIMIT 1"), "Q2"),
        (
            format!("SELECT ?sLabel (COUNT(*) AS ?n) {{ ?s :of ?o {english} }} GROUP BY ?sLabel"),
            "one@en 1 | zwei@de 1",
        ),
        (
            format!(
                "SELECT (STRLEN(?sLabel) AS ?n) {{ ?s :of ?o {english} FILTER(LANG(?sLabel) = \
                 'de') }}"
            ),
            "4",
        ),
        (
            format!("CONSTRUCT {{ ?s :name ?sLabel }} {{ ?s :of wd:Q2 {english} }}"),
            "Q1 name one@en",
        ),
        (format!("SELECT ?sLabel {{ ?s :of ?sLabel {english} }}"), "text | Q2"),
        (
            format!(
                "SELECT * {{ {{ SELECT ?sLabel {{ ?s :of wd:Q2 OPTIONAL {{ {english} }} }} }} }}"
            ),
            "one@en",
        ),
        (
            format!(
                "SELECT * {{ ?s :of wd:Q2 {} }}",
                service("fr", "?s rdfs:label ?name . wd:Q2 skos:altLabel ?b")
            ),
            "Q1 un@fr pair@fr",
        ),
    ] {
        assert_eq!(rows(&items(), &query), expected, "{query}");
        assert!(!crate::calls_out(&format!("{WIKIBASE}{query}")), "{query}");
    }
    assert!(crate::calls_out(&format!(
        "{WIKIBASE} PREFIX wikibase: <http://example.com/> ASK {{ {english} }}"
    )));

    let update = format!(
        "{WIKIBASE} INSERT {{ ?s :name ?sName }} WHERE {{ ?s :of wd:Q2 {} }}",
        service("fr", "?s rdfs:label ?sName")
    );
    assert_eq!(plan(&items(), &update).unwrap().inserts.len(), 1);
    let by_name =
        format!("{WIKIBASE} INSERT {{ ?s :name ?sLabel }} WHERE {{ ?s :of ?o {english} }}");
    assert_eq!(plan(&items(), &by_name).unwrap().inserts.len(), 2);
    let several = memory(&format!("{WIKIBASE} :a a :T ; skos:altLabel 'x'@en, 'y'@en ."));
    let joined = rows(&several, &format!("SELECT ?sAltLabel {{ ?s a :T {english} }}"));
    assert!(["x, y@en", "y, x@en"].contains(&joined.as_str()), "{joined}");
}

#[test]
fn hints_change_nothing() {
    let hinted = "SELECT ?o { hint:Query hint:optimizer 'None' . :a :p+ ?o . hint:Prior \
                  hint:gearing 'forward' . ?o :n 3 }";
    assert_eq!(rows(&diamond(), hinted), "b");
}

#[test]
fn other_extensions_are_named_with_their_remedy() {
    for (query, advice) in [
        ("SELECT * { SERVICE wikibase:mwapi { ?a ?b ?c } }", "text:query"),
        ("SELECT * { SERVICE SILENT wikibase:around { ?a ?b ?c } }", "geof:distance"),
        ("SELECT * { SERVICE bd:sample { ?a ?b ?c } }", "ORDER BY RAND()"),
        ("SELECT * { ?s :p ?o SERVICE wikibase:label { } }", "wikibase:language \"en\""),
        (
            "SELECT ?s WITH { SELECT ?s { ?s :p ?o } } AS %a WHERE { INCLUDE %a }",
            "named sub-queries",
        ),
        ("SELECT ?s { ?s :p ?o OPTION (TRANSITIVE) }", "Virtuoso's options"),
        ("DEFINE input:inference 'a' SELECT * {}", "Virtuoso's pragmas"),
        (
            "SELECT ?s { ?s :p ?o . ?o bif:contains 'a' }",
            "Virtuoso's functions, which Beam does not serve: search with text:query",
        ),
        ("SELECT ?s { ?o bds:search 'a' }", "text:query"),
        ("SELECT * { ?s <http://www.ontotext.com/path#findPath> ?o }", "write a property path"),
        ("SELECT * { LET (?a := 1) }", "BIND("),
        ("SELECT (MODE(?n) AS ?m) { ?s :n ?n }", "GROUP BY"),
        ("SELECT (afn:strjoin('-', 'a', 'b') AS ?x) {}", "CONCAT"),
        ("SELECT (afn:sprintf('%d', 1) AS ?x) {}", "CONCAT"),
        ("SELECT (afn:now() AS ?x) {}", "NOW()"),
        ("ASK { FILTER wikibase:isSomeValue(1) }", "isBLANK"),
        ("CONSTRUCT { GRAPH :g { ?s :p ?o } } { ?s :p ?o }", "extension of Jena"),
    ] {
        let message = refusal(query);
        assert!(message.contains(advice), "{query}: {message}");
    }
}

#[test]
fn the_label_service_binds_a_name_that_only_an_inner_scope_has() {
    let facts = memory(
        "PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>
        :a a :T ; rdfs:label 'Ann'@en . :b a :T ; rdfs:label 'Bo'@en, 'Beau'@fr .",
    );
    let service = |triples| {
        format!("SERVICE wikibase:label {{ bd:serviceParam wikibase:language 'en' . {triples} }}")
    };
    let french = "?i rdfs:label ?iLabel FILTER(LANG(?iLabel) = 'fr')";
    for (pattern, expected) in [
        (format!("FILTER NOT EXISTS {{ {french} }}"), "a Ann@en"),
        (format!("MINUS {{ {french} }}"), "a Ann@en"),
        (format!("{{ SELECT ?i {{ {french} }} }}"), "b Bo@en"),
        ("{ SELECT ?i ?iLabel { ?i a :T } }".into(), "a Ann@en | b Bo@en"),
    ] {
        let query = format!("SELECT ?i ?iLabel {{ ?i a :T {pattern} {} }}", service(""));
        assert_eq!(rows(&facts, &query), expected, "{pattern}");
    }

    let named = service("?i rdfs:label ?n");
    let query = format!("SELECT ?i ?j {{ ?i a :T {named} ?j rdfs:label ?n }}");
    assert_eq!(rows(&facts, &query), "a a | b b");
}
