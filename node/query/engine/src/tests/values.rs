//! Kernels, ranges and hashes of values agree with `beam-functions` on all pairs of some awkward
//! terms.

use crate::plan::Node;
use crate::testing::grammar::terms;
use crate::testing::values::{PREFIXES, compare, dataset, plain};
use crate::testing::{Database, Memory, run, with_plan};
use beam_rdf::convert::from_oxrdf;
use beam_wire::TermId;
use oxrdf::{Dataset, GraphName, Literal, NamedNode, Quad};
use std::collections::HashSet;
use std::sync::atomic::Ordering::Relaxed;

/// The rows of a pattern in which ?a, and ?b if it has that, take all terms.
fn rows(database: &Memory, pattern: &str) -> Vec<Vec<Option<oxrdf::Term>>> {
    let all = terms().join(" ");
    let second = if pattern.contains("?b") { &all } else { "1" };
    let query = format!(
        "{PREFIXES} SELECT ?a ?b ?x {{ VALUES ?a {{ {all} }} VALUES ?b {{ {second} }} {pattern} }}"
    );
    database.query(&query, None).unwrap_or_else(|error| panic!("{pattern}: {error}")).1
}

fn assert_plain_rows(pattern: &str) {
    let [found, expected] =
        [Memory::default(), plain(&Dataset::new())].map(|database| rows(&database, pattern));
    let [own, others] = [&found, &expected].map(HashSet::<_>::from_iter);
    assert_eq!(own.difference(&others).next(), None, "{pattern}");
    assert_eq!(others.difference(&own).next(), None, "{pattern}");
    assert_eq!(found.len(), expected.len(), "{pattern}");
}

/// Counts the rows of a pattern among resources with the numbers from 1 to 8.
fn assert_plain_count(pattern: &str) {
    let iri = |name: &str| NamedNode::new_unchecked(format!("http://example.com/{name}"));
    let fact = |i: i64| {
        Quad::new(iri(&format!("n{i}")), iri("number"), Literal::from(i), GraphName::DefaultGraph)
    };
    let (mut memory, facts) = (Memory::default(), (1..=8).map(fact).collect());
    memory.replace(&facts);
    let query = format!(
        "PREFIX : <http://example.com/> SELECT (COUNT(*) AS ?n) {{ {pattern} }} HAVING (COUNT(*) \
         > 0)"
    );
    let [found, expected] =
        [memory, plain(&facts)].map(|database| database.query(&query, None).unwrap().1);
    assert_eq!((expected.len(), found), (1, expected), "{pattern}");
}

#[test]
fn kernels_have_the_results_of_the_interpreter() {
    let functions = "YEAR MONTH DAY HOURS MINUTES SECONDS - ! ABS FLOOR CEIL ROUND isNUMERIC \
                     isLITERAL isTRIPLE STRLEN LANG DATATYPE xsd:double xsd:float xsd:decimal \
                     xsd:integer xsd:dateTime xsd:date";
    let others = "?a=?b ?a<?b ?a>=?b ?a+?b ?a-?b ?a*?b ?a/?b ?a/3*?a/7 ?a||?b IF(?a,?a,01) \
                  COALESCE(?a+1,?a) (?a)IN(1,'a') LANGMATCHES(LANG(?a),'EN') \
                  ?a+'PT36H'^^xsd:dayTimeDuration ?a-'P1D'^^xsd:duration \
                  ?a-?b>'PT1H'^^xsd:duration";
    for call in functions
        .split(' ')
        .map(|name| format!("{name}(?a)"))
        .chain(others.split(' ').map(Into::into))
    {
        // Some multiples of a duration fail the query.
        let durations = "{ 'P1D'^^xsd:dayTimeDuration 'P1M'^^xsd:yearMonthDuration }";
        let without = match call.as_str() {
            "?a*?b" | "?a/?b" => {
                format!("MINUS {{ VALUES ?a {durations} }} MINUS {{ VALUES ?b {durations} }}")
            }
            _ => String::new(),
        };
        assert_plain_rows(&format!("{without} BIND({call} AS ?x)"));
    }
}

#[test]
fn extremes_of_a_formula_are_those_of_the_interpreter() {
    for aggregate in
        ["MIN(IF(?first, ?a, ?b))", "MAX(IF(?first, ?a, ?b))", "MAX(IF(?first, ?a, ?b) * 1)"]
    {
        let all = terms().join(" ");
        let pairs = format!(
            "VALUES ?a {{ {all} }} VALUES ?b {{ 2 'a' '2020-01-01'^^xsd:date }} VALUES ?first {{ \
             true false }}"
        );
        let query =
            format!("{PREFIXES} SELECT ?a ?b ({aggregate} AS ?x) {{ {pairs} }} GROUP BY ?a ?b");
        let [found, expected] = [Memory::default(), plain(&Dataset::new())]
            .map(|database| HashSet::<_>::from_iter(database.query(&query, None).unwrap().1));
        assert_eq!(found.symmetric_difference(&expected).next(), None, "{aggregate}");
    }
}

#[test]
fn a_hash_join_finds_all_equal_values() {
    ["?a = ?b", "COALESCE(?a) = COALESCE(?b)", "?a * 1 = -?b"]
        .map(|condition| format!("FILTER({condition})"))
        .iter()
        .for_each(|filter| assert_plain_rows(filter));
}

#[test]
fn a_hash_join_waits_for_what_only_some_rows_bind() {
    for binder in
        ["{ ?c :number ?z } UNION { ?a :number ?t }", "VALUES (?z ?a) { (1 UNDEF) (UNDEF :none) }"]
    {
        assert_plain_count(&format!("?a :number ?x . ?c :number ?y {binder} FILTER(?x = ?y + ?z)"));
    }
}

#[test]
fn ranges_come_from_bound_constants_and_reach_into_sub_selects() {
    for pattern in [
        "BIND(2 + 3 AS ?low) ?s :number ?x FILTER(?x > ?low)",
        "VALUES ?low { 5 } ?s :number ?x FILTER(?x > ?low)",
        "VALUES ?low { 5 1 } ?s :number ?x FILTER(?x > ?low)",
        "{ BIND(5 AS ?low) } UNION { BIND(1 AS ?low) } ?s :number ?x FILTER(?x > ?low)",
        "{ SELECT ?x { ?s :number ?x } GROUP BY ?x } FILTER(?x > 5)",
        "{ SELECT DISTINCT ?x { SELECT ?x { ?s :number ?x } ORDER BY ?x LIMIT 7 } } FILTER(?x > 5)",
    ] {
        assert_plain_count(pattern);
    }
}

#[test]
fn ranges_have_all_terms_that_pass_their_filter_and_few_others() {
    let plain = plain(&Dataset::new());
    let ids = |pattern: &str| {
        Vec::from_iter(
            rows(&plain, pattern)
                .into_iter()
                .map(|row| TermId::of(&from_oxrdf(row[0].clone().unwrap()).unwrap())),
        )
    };
    let ranges = |condition: &str| {
        let query = format!("{PREFIXES} SELECT * {{ ?s :p ?a FILTER({condition}) }}");
        let objects = run(with_plan(&Memory::default(), &query, None, async |_, plan| {
            let Node::Join(join) = plan.root else { unreachable!("it has no modifier") };
            Ok(join.steps[0].triple().unwrap().objects.clone())
        }));
        objects.unwrap()
    };
    let comparisons = terms()
        .into_iter()
        .flat_map(|term| ["<=", "=", ">="].map(|operator| format!("?a {operator} {term}")));
    let others = [
        "YEAR(?a) = 2019",
        "YEAR(?a) > 2019",
        "2020 > YEAR(?a)",
        "STR(?a) = '1'",
        "STRSTARTS(?a, 'a')",
    ];
    for condition in comparisons.chain(others.map(Into::into)) {
        let Some(ranges) = ranges(&condition) else { continue };
        let missed =
            ids(&format!("FILTER({condition})")).into_iter().find(|id| !ranges.contains(id));
        assert_eq!(missed.map(|id| id.inline()), None, "{condition}");
    }
    let narrow = ranges("?a >= 6 && ?a <= 7").unwrap();
    assert_eq!(ids("").iter().filter(|id| id.is_inline() && narrow.contains(id)).count(), 3);
}

#[test]
fn kinds_and_datatypes_need_no_texts() {
    let mut memory = Memory::default();
    memory.replace(&dataset(0..60));
    let pattern =
        "?s :number|:link ?x FILTER(isIRI(?x) || DATATYPE(?x) = xsd:integer && LANG(?x) = '')";
    memory.query(&format!("{PREFIXES} SELECT (COUNT(*) AS ?n) {{ {pattern} }}"), None).unwrap();
    assert!(memory.facts.load(Relaxed) > 100 && memory.terms.load(Relaxed) == 0);
}

#[test]
fn generated_queries_have_the_same_answers_with_and_without_optimizations() {
    let (mut memory, facts) = (Memory::default(), dataset(0..40));
    memory.replace(&facts);
    compare(&memory, &facts, 0..400);
}
