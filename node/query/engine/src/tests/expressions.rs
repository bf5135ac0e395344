//! Expressions as users write them, evaluated by whole queries.

use crate::QueryError;
use crate::testing::{Memory, answer, parse_query, rows};
use oxrdf::Term;
use oxrdfio::{RdfFormat, RdfParser};

const PREFIXES: &str =
    "PREFIX xsd: <http://www.w3.org/2001/XMLSchema#> PREFIX : <http://example.com/> ";

fn memory(turtle: &str) -> Memory {
    let text = format!("{PREFIXES}{turtle}");
    Memory::new(
        RdfParser::from_format(RdfFormat::Turtle).for_slice(&text).map(|q| q.expect("Turtle")),
    )
}

/// A number or a text as it is, others with their datatypes; `-` for an unbound variable.
fn short(term: &Option<Term>) -> String {
    match term {
        None => "-".into(),
        Some(Term::NamedNode(node)) => node.as_str().replace("http://example.com/", ":"),
        Some(Term::Literal(l)) if l.language().is_none() => {
            match l.datatype().as_str().strip_prefix("http://www.w3.org/2001/XMLSchema#") {
                Some("string" | "integer" | "boolean") => l.value().into(),
                Some(datatype) => format!("{}^^{datatype}", l.value()),
                None => l.to_string(),
            }
        }
        Some(term) => term.to_string(),
    }
}

fn ask(source: &Memory, query: &str) -> Vec<String> {
    let query =
        parse_query(&format!("{PREFIXES}{query}"), None).unwrap_or_else(|e| panic!("{query}: {e}"));
    rows(&answer(&query, source).unwrap())
        .iter()
        .map(|r| r.iter().map(short).collect::<Vec<_>>().join(" "))
        .collect()
}

#[track_caller]
fn check(expressions: &[(&str, &str)]) {
    let nothing = Memory::new([]);
    for (expression, value) in expressions {
        assert_eq!(
            ask(&nothing, &format!("SELECT ({expression} AS ?x) {{}}")),
            [*value],
            "{expression}"
        );
    }
}

#[test]
fn dates_are_compared_cast_and_taken_apart() {
    check(&[
        ("'2024-01-01'^^xsd:date < '2024-06-01'^^xsd:date", "true"),
        ("'2024-01-01'^^xsd:date != '2024-01-01'^^xsd:date", "false"),
        ("'2024-01-01'^^xsd:date = '2024-01-01Z'^^xsd:date", "-"),
        ("'2024'^^xsd:gYear >= '2023'^^xsd:gYear", "true"),
        ("'2024-02'^^xsd:gYearMonth > '2024-01'^^xsd:gYearMonth", "true"),
        ("'10:00:00'^^xsd:time < '09:59:59.5'^^xsd:time", "false"),
        ("'P1Y'^^xsd:yearMonthDuration = 'P12M'^^xsd:duration", "true"),
        ("'PT90M'^^xsd:dayTimeDuration > 'PT1H'^^xsd:dayTimeDuration", "true"),
        ("YEAR('2024-05-06'^^xsd:date)", "2024"),
        ("MONTH('2024-05-06'^^xsd:date)", "5"),
        ("DAY('2024-05-06'^^xsd:date)", "6"),
        ("YEAR('2024-05'^^xsd:gYearMonth)", "2024"),
        ("YEAR('-0044'^^xsd:gYear)", "-44"),
        ("HOURS('10:20:30.5'^^xsd:time)", "10"),
        ("SECONDS('10:20:30.5'^^xsd:time)", "30.5^^decimal"),
        ("HOURS('2024-05-06'^^xsd:date)", "-"),
        ("TIMEZONE('2024-05-06-05:00'^^xsd:date)", "-PT5H^^dayTimeDuration"),
        ("TZ('2024-05-06T00:00:00Z'^^xsd:dateTime)", "Z"),
        ("TZ('2024-05-06'^^xsd:date)", ""),
        ("xsd:date('2024-05-06T10:00:00Z'^^xsd:dateTime)", "2024-05-06Z^^date"),
        ("xsd:date(' 2024-05-06 ')", "2024-05-06^^date"),
        ("xsd:date('2024-02-30')", "-"),
        ("xsd:gYear('2024-05-06'^^xsd:date)", "2024^^gYear"),
        ("xsd:dateTime('2024-05-06'^^xsd:date)", "2024-05-06T00:00:00^^dateTime"),
        ("xsd:dayTimeDuration('PT36H')", "P1DT12H^^dayTimeDuration"),
        ("DATATYPE(xsd:date(NOW())) = xsd:date", "true"),
        ("NOW() - NOW()", "PT0S^^dayTimeDuration"),
    ]);
}

#[test]
fn durations_are_added_and_subtracted() {
    check(&[
        (
            "'2024-03-01T00:00:00Z'^^xsd:dateTime - '2024-02-28T00:00:00Z'^^xsd:dateTime",
            "P2D^^dayTimeDuration",
        ),
        ("'2024-03-01'^^xsd:date - '2023-03-01'^^xsd:date", "P366D^^dayTimeDuration"),
        (
            "'2024-01-31T00:00:00'^^xsd:dateTime + 'P1M'^^xsd:duration",
            "2024-02-29T00:00:00^^dateTime",
        ),
        ("'P1M'^^xsd:yearMonthDuration + '2024-01-31'^^xsd:date", "2024-02-29^^date"),
        ("'2024-03-31'^^xsd:date - 'P1M'^^xsd:yearMonthDuration", "2024-02-29^^date"),
        ("'2024-01-01'^^xsd:date - 'P1D'^^xsd:dayTimeDuration", "2023-12-31^^date"),
        ("'P1D'^^xsd:dayTimeDuration / 2", "PT12H^^dayTimeDuration"),
        ("'P1D'^^xsd:dayTimeDuration + 1", "-"),
        ("-'P1D'^^xsd:dayTimeDuration", "-P1D^^dayTimeDuration"),
    ]);
    let ages = memory(
        ":a :from '2024-01-01'^^xsd:date ; :to '2024-01-03'^^xsd:date . :b :from \
         '2024-01-01'^^xsd:date ; :to '2024-01-05'^^xsd:date .",
    );
    let query =
        "SELECT (SUM(?t - ?f) AS ?s) (AVG(?t - ?f) AS ?a) (MAX(?t) AS ?m) { ?x :from ?f ; :to ?t }";
    assert_eq!(ask(&ages, query), ["P6D^^dayTimeDuration P3D^^dayTimeDuration 2024-01-05^^date"]);
}

#[test]
fn filters_keep_rows_with_dates() {
    let born = memory(
        ":a :born '1901-05-02'^^xsd:date . :b :born '1950-05-02'^^xsd:date . :c :born \
         '1950'^^xsd:gYear .",
    );
    let filtered = |filter: &str| {
        ask(&born, &format!("SELECT ?p {{ ?p :born ?d FILTER({filter}) }} ORDER BY ?p"))
    };
    assert_eq!(filtered("?d >= '1940-01-01'^^xsd:date"), [":b"]);
    assert_eq!(filtered("?d != '1950-05-02'^^xsd:date"), [":a", ":c"]);
    assert_eq!(filtered("YEAR(?d) = 1950"), [":b", ":c"]);
    assert_eq!(
        ask(
            &born,
            "SELECT ?y (COUNT(*) AS ?n) { ?p :born ?d } GROUP BY (YEAR(?d) AS ?y) ORDER BY ?y"
        ),
        ["1901 1", "1950 2"]
    );
}

#[test]
fn integers_have_no_bound() {
    check(&[
        ("9223372036854775807 + 1", "9223372036854775808"),
        (
            "170141183460469231731687303715884105728 * 10 - 1",
            "1701411834604692317316873037158841057279",
        ),
        ("18446744073709551616 > 18446744073709551615", "true"),
        ("'018446744073709551616'^^xsd:integer = 18446744073709551616.0", "true"),
        ("18446744073709551616 / 2", "9223372036854775808^^decimal"),
        ("ABS(-18446744073709551616)", "18446744073709551616"),
        ("isNumeric(18446744073709551616)", "true"),
        (
            "xsd:integer('99999999999999999999999999999999999999999')",
            "99999999999999999999999999999999999999999",
        ),
        ("xsd:integer(1e20)", "100000000000000000000"),
        ("IF(18446744073709551616, 1, 2)", "1"),
    ]);
    let big = memory(
        ":a :n 9223372036854775807 . :b :n 9223372036854775808 . :c :n 5 . :d :n \
         '07'^^xsd:integer .",
    );
    assert_eq!(
        ask(&big, "SELECT (SUM(?n) AS ?s) (MAX(?n) AS ?m) { ?x :n ?n }"),
        ["18446744073709551627 9223372036854775808"]
    );
    assert_eq!(ask(&big, "SELECT ?x { ?x :n ?n } ORDER BY DESC(?n)"), [":b", ":a", ":d", ":c"]);
    assert_eq!(ask(&big, "SELECT ?x { ?x :n ?n FILTER(?n > 9223372036854775807) }"), [":b"]);
    assert_eq!(
        ask(&big, "SELECT ?x { ?x :n ?n FILTER(?n IN (7, 9223372036854775808)) } ORDER BY ?x"),
        [":b", ":d"]
    );
}

#[test]
fn literals_keep_their_lexical_form() {
    check(&[
        ("STR('01'^^xsd:integer)", "01"),
        ("STR(1.50)", "1.50"),
        ("STR('1'^^xsd:boolean)", "1"),
        ("STR(<http://example.com/a>)", "http://example.com/a"),
        ("STR('x'@en)", "x"),
        ("STR(STRDT('01', xsd:integer))", "01"),
        ("STR(1 + 1)", "2"),
        ("xsd:string('01'^^xsd:integer)", "1"),
        ("DATATYPE('1'^^xsd:int) = xsd:int", "true"),
        ("sameTerm('01'^^xsd:integer, 1)", "false"),
        ("sameTerm(1 + 0, 1)", "true"),
        ("STRLEN(STR(007))", "3"),
        ("IF(true, 007, 1)", "007"),
        ("COALESCE(1/0, 1.0)", "1.0^^decimal"),
        ("CONCAT(STR(1.0), 'x')", "1.0x"),
        ("SUBSTR('abcdef', '02'^^xsd:integer, 1 + 1)", "bc"),
        ("OBJECT(<<( :a :b 01 )>>)", "01"),
    ]);
    let stored = memory(
        ":a :n '01'^^xsd:integer, 1.50, '2024-01-01T10:00:00.0+00:00'^^xsd:dateTime ; :t <<( :b \
         :c 007 )>> .",
    );
    let query = "SELECT (STR(?n) AS ?s) (STRLEN(STR(?n)) AS ?l) (IF(?n = 1, ?n, 0) AS ?i) { :a :n \
                 ?n } ORDER BY ?s";
    assert_eq!(ask(&stored, query), ["01 2 01", "1.50 4 0", "2024-01-01T10:00:00.0+00:00 27 0"]);
    assert_eq!(ask(&stored, "SELECT (STR(OBJECT(?t)) AS ?s) { ?x :t ?t }"), ["007"]);
    assert_eq!(ask(&stored, "SELECT ?x { VALUES ?t { <<( :b :c 007 )>> } ?x :t ?t }"), [":a"]);
    assert_eq!(
        ask(&stored, "SELECT (MIN(?n) AS ?m) (SAMPLE(?n) AS ?s) { :a :n ?n FILTER(?n = 1) }"),
        ["01 01"]
    );
}

#[test]
fn texts_are_concatenated_by_group() {
    let concat = |values: &str, aggregate: &str| {
        ask(&Memory::new([]), &format!("SELECT ({aggregate} AS ?x) {{ VALUES ?v {{ {values} }} }}"))
            .concat()
    };
    assert_eq!(concat("'a' 'b' ''", "GROUP_CONCAT(?v)"), "a b ");
    assert_eq!(concat("'a' 'b'", "GROUP_CONCAT(?v; SEPARATOR='')"), "ab");
    assert_eq!(concat("1 01 2.50 true", "GROUP_CONCAT(?v; SEPARATOR=',')"), "1,01,2.50,true");
    assert_eq!(concat("'a' 'a' 'b'", "GROUP_CONCAT(DISTINCT ?v; SEPARATOR=',')"), "a,b");
    assert_eq!(concat("1 01 1", "GROUP_CONCAT(DISTINCT ?v; SEPARATOR=',')"), "1,01");
    assert_eq!(concat("'a'@en 'b'@en", "GROUP_CONCAT(?v)"), "a b");
    assert_eq!(concat("'a'@en 'b'@de", "GROUP_CONCAT(?v)"), "a b");
    assert_eq!(concat("'a'@en 'b'", "GROUP_CONCAT(?v)"), "a b");
    assert_eq!(concat(":a :b", "GROUP_CONCAT(?v)"), "http://example.com/a http://example.com/b");
    assert_eq!(
        concat("'a' UNDEF 'b'", "GROUP_CONCAT(?v)"),
        "-",
        "an error for one solution is one for all"
    );
    assert_eq!(concat("'a' UNDEF 'b'", "GROUP_CONCAT(COALESCE(?v, '?'))"), "a ? b");
    assert_eq!(concat("", "GROUP_CONCAT(?v)"), "");
    assert_eq!(concat("1 2 'x'", "SUM(?v)"), "-");
    assert_eq!(concat("", "SUM(?v)"), "0");
    assert_eq!(concat("", "AVG(?v)"), "0");
    assert_eq!(concat("1 2", "AVG(?v)"), "1.5^^decimal");
    assert_eq!(concat("1 1.0 2e0", "SUM(DISTINCT ?v)"), "4^^double");
    assert_eq!(concat("", "MIN(?v)"), "-");
}

#[test]
fn aggregates_are_used_by_later_expressions() {
    let nothing = Memory::new([]);
    let query = "SELECT (SUM(?v) AS ?t) (COUNT(?v) AS ?n) (?t/?n AS ?avg) { VALUES ?v { 1 2 6 } }";
    assert_eq!(ask(&nothing, query), ["9 3 3^^decimal"]);
    let query = "SELECT ?g (COUNT(*) AS ?n) (?n * 2 AS ?m) (CONCAT(?g, '(AS ?n)') AS ?t)
                 { { SELECT ?g (MAX(?v) AS ?x) (?x + 1 AS ?y) { VALUES (?g ?v) { ('a' 1) ('b' 2) } } GROUP BY ?g } }
                 GROUP BY ?g HAVING (COUNT(*) > 0) ORDER BY ?m ?g";
    assert_eq!(ask(&nothing, query), ["a 1 2 a(AS ?n)", "b 1 2 b(AS ?n)"]);
    for (wrong, reason) in [
        (
            "SELECT (SUM(?v) AS ?t) (?v + 1 AS ?n) { VALUES ?v { 1 } }",
            "`?v` has many values in each group",
        ),
        (
            "SELECT (?n + 1 AS ?t) (SUM(?v) AS ?n) { VALUES ?v { 1 } }",
            "`?n` has many values in each group",
        ),
        ("SELECT (SUM(?v) AS ?t) (?t + 1 AS ?t) { VALUES ?v { 1 } }", "`?t` has a value already"),
        ("SELECT ?v (COUNT(*) AS ?n) { VALUES ?v { 1 } }", "`?v` has many values in each group"),
        (
            "SELECT (SUM(COUNT(?v) + 1) AS ?n) { VALUES ?v { 1 } }",
            "cannot contain another aggregate",
        ),
    ] {
        let error = parse_query(wrong, None).unwrap_err().to_string();
        assert!(error.contains(reason), "{wrong}: {error}");
    }
}

#[test]
fn conditions_are_true_false_or_errors() {
    check(&[
        ("1 < 'a'", "-"),
        ("1 < 'a' || true", "true"),
        ("!('a' = 1)", "true"),
        ("'a'^^:t = 'b'^^:t", "-"),
        ("false < true", "true"),
        ("!('NaN'^^xsd:double < 1)", "true"),
        ("2 IN (1/0, 2)", "true"),
        ("2 IN (3, 1/0)", "-"),
        ("2 IN ()", "false"),
        ("1/0 IN ()", "false"),
        ("?unbound NOT IN ()", "true"),
        ("2 IN (<http://example/iri>, 'str', 2.0)", "true"),
        ("'b' NOT IN ('a', 'b', 1)", "false"),
        ("'c' NOT IN ('a', 'b', 1)", "true"),
        ("'a'^^:t IN ('a')", "-"),
        ("'' || 0 || '0'^^xsd:byte", "false"),
        ("!'2024-01-01'^^xsd:date", "-"),
        ("1/0", "-"),
        ("1e0/0", "INF^^double"),
        ("ROUND(-2.5)", "-2^^decimal"),
        ("FLOOR(-2.5e0)", "-3^^double"),
        ("<<( :a :b 1 )>> = <<( :a :b 01 )>>", "true"),
        ("<<( :a :b 1 )>> = <<( :c :b 'x'^^:t )>>", "false"),
    ]);
    // Terms of all kinds in one column, some more than once.
    let mixed = "VALUES ?v { 10 9 '10' '9' 'a' 'a'@en 9.5 true '5' 5 :a :b UNDEF \
                 '2024-01-01'^^xsd:date 'x'^^:t 7e0 11 '11' 8 '8' 12 '12' 13 }";
    let sorted = ask(&Memory::new([]), &format!("SELECT ?v {{ {mixed} }} ORDER BY ?v"));
    assert_eq!(sorted[..9], ["-", ":a", ":b", "5", "7e0^^double", "8", "9", "9.5^^decimal", "10"]);
    assert_eq!(sorted[sorted.len() - 2..], ["\"a\"@en", "\"x\"^^<http://example.com/t>"]);
    // Equal values are sorted by the next key.
    let ties = "SELECT ?b { VALUES (?a ?b) { (1 3) (01 2) (1.0 1) } } ORDER BY ?a ?b";
    assert_eq!(ask(&Memory::new([]), ties), ["1", "2", "3"]);
}

#[test]
fn exists_compares_the_parts_of_triple_terms() {
    let source = memory(":x :says <<( :a :p :b )>> . :a :is :b . :c :is 'a text' . :d :is :p .");
    let query = |pattern: &str| {
        ask(
            &source,
            &format!(
                "SELECT ?s {{ ?s :is ?o FILTER EXISTS {{ ?x :says {pattern} }} }} ORDER BY ?s"
            ),
        )
    };
    assert_eq!(query("<<( ?s :p ?o )>>"), [":a"]);
    assert_eq!(query("<<( ?o :p ?z )>>"), [""; 0], "a text is no subject");
    assert_eq!(query("<<( ?z ?o ?y )>>"), [":d"]);
    assert_eq!(query("<<( ?z :p ?z )>>"), [""; 0]);
    assert_eq!(query("<<( ?z :p ?y )>>"), [":a", ":c", ":d"]);
}

#[test]
fn names_may_be_repeated_grouped_and_used_in_having() {
    let nothing = Memory::new([]);
    for (query, expected) in [
        ("SELECT ?a ?b ?a { VALUES (?a ?b) { (1 True) } }", &["1 true"][..]),
        (
            "SELECT ?k (COUNT(*) AS ?n) { VALUES ?t { 'a' 'a' 'b' } } GROUP BY (?t AS ?k) ORDER \
             BY ?k",
            &["a 2", "b 1"],
        ),
        (
            "SELECT ?t (COUNT(*) AS ?n) { VALUES ?t { 'a' 'a' 'b' } } GROUP BY ?t HAVING (?n > 1) \
             (?t != 'c')",
            &["a 2"],
        ),
        ("SELECT (SUM(?n) AS ?n) { VALUES ?n { 1 2 } } HAVING (?n = 3 && MAX(?n) = 2)", &["3"]),
        (
            "SELECT ?t (COUNT(*) AS ?n) { VALUES ?t { 'a' 'a' 'b' } } GROUP BY ?t HAVING EXISTS { \
             FILTER(?n > 1) }",
            &["a 2"],
        ),
    ] {
        assert_eq!(ask(&nothing, query), expected, "{query}");
    }
}

#[test]
fn a_constant_that_no_function_can_use_refuses_the_query() {
    for (call, reason) in [
        ("REGEX(?o, '(')", "("),
        ("REGEX(?o, CONCAT('^', UCASE('(a')))", "("),
        ("REGEX(?o, 'a', 'u')", "flag"),
        ("REPLACE(?o, 'a', '$')", "$"),
        ("REGEX(?o, '((a{1000}){1000}){1000}')", "too large"),
        (
            "<http://www.w3.org/2005/xpath-functions/math#sqr>(?o)",
            "did you mean <http://www.w3.org/2005/xpath-functions/math#sqrt>?",
        ),
        ("xsd:int(?o, 1)", "takes 1 argument, not 2"),
    ] {
        // Also where there is no row.
        let query =
            parse_query(&format!("{PREFIXES} ASK {{ ?s :p ?o FILTER({call}) }}"), None).unwrap();
        let error: QueryError = answer(&query, &Memory::new([])).unwrap_err();
        assert!(error.to_string().contains(reason), "{call}: {error}");
    }
}

#[test]
fn the_manual_lists_the_functions_of_the_table() {
    let manual = include_str!("../../../../../docs/query/sparql.md");
    let table = beam_functions::manual();
    assert!(manual.contains(&table), "docs/query/sparql.md must contain:\n{table}");
}
