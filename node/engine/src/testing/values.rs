//! For tests: random queries over numbers, times and texts of all forms. A database must answer them as the engine does over facts in
//! memory with all optimizations switched off.

use super::differential::iri;
use super::generate::{Grammar, expand};
use super::{Database, Memory};
use crate::Optimization;
use beam_functions::sort_key;
use oxrdf::{Dataset, GraphName, Quad, Term};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

pub const PREFIXES: &str = "PREFIX : <http://example.com/> PREFIX xsd: <http://www.w3.org/2001/XMLSchema#>";

/// Sums of these are exact in any order.
const NUMBERS: &str = "0 1 2 3 4 5 6 7 8 9 10 11 -1 -7 01 +5 007 1.0 1.5 1.50 -0.25 +2.5 '3'^^xsd:int '9'^^xsd:byte '04'^^xsd:long \
    1.5E0 -2.0E0 8e0 '0.5'^^xsd:double '6'^^xsd:float '7.50'^^xsd:float";
const TIMES: &str = "'2020-01-01T00:00:00Z'^^xsd:dateTime '2019-12-31T19:00:00-05:00'^^xsd:dateTime '2020-01-01T00:00:00'^^xsd:dateTime \
    '2020-01-01T00:00:00+00:00'^^xsd:dateTime '2019-12-31T24:00:00Z'^^xsd:dateTime '2020-01-01T01:00:00+14:00'^^xsd:dateTime \
    '2020-02-29T23:59:59.5Z'^^xsd:dateTime '2020-02-29T23:59:59.500Z'^^xsd:dateTime '1969-07-20T20:17:40'^^xsd:dateTime \
    '2020-01-02T13:00:00Z'^^xsd:dateTime '2020-01-01T00:00:00Z'^^xsd:dateTimeStamp '12020-01-01T00:00:00Z'^^xsd:dateTime \
    '2020-01-01'^^xsd:date '2020-01-01Z'^^xsd:date '2021-06-30+02:00'^^xsd:date '2020'^^xsd:gYear '2019Z'^^xsd:gYear '2020-02'^^xsd:gYearMonth";
const OTHERS: &str = ":n1 :n2 '' 'a' 'ab' 'B' 'é' 'a-text-that-fits-into-no-id' 'http://example.com/n1' 'a'@en 'ab'@de 'a'@en-gb 'a'@ar--rtl \
    'a-text-that-fits-into-no-id'@en true false '1'^^xsd:boolean 'x'^^xsd:integer 'a'^^:type 'P1D'^^xsd:dayTimeDuration \
    'PT24H'^^xsd:duration 'P1M'^^xsd:yearMonthDuration '12:00:00'^^xsd:time <<(<x:a><x:b>1)>> <<(<x:a><x:b>01)>> 0.1 '0.1'^^xsd:float 1.0E-1 16777217 \
    '16777216'^^xsd:float 9007199254740993 9.007199254740992E15 -0.0E0 'NaN'^^xsd:double '-INF'^^xsd:float 1.0E300 -2.5 -0.5E0 \
    0.333333333333333333 0.1234567890123456789 170141183460469231731687303715884105727 -170141183460469231731687303715884105728 \
    1701411834604692317316873037158841057270 '9999-12-31T23:00:00-05:00'^^xsd:dateTime '10000-01-01T04:00:00Z'^^xsd:dateTime";

const QUERIES: &[&str] = &[
    "SELECT * { #G }",
    "SELECT * { ?s #P ?x FILTER(#C) }",
    "SELECT * { ?s ?p ?x FILTER(#C) }",
    "SELECT (COUNT(*) AS ?n) (COUNT(?y) AS ?m) { #G }",
    "SELECT (COUNT(*) AS ?n) { #G }",
    "SELECT (MIN(?x) AS ?least) (MAX(#V) AS ?most) { #G }",
    "SELECT (MAX(?x) AS ?most) (COUNT(*) AS ?n) { #G }",
    "SELECT ?k (#A AS ?a) (#A AS ?b) { #G ?s :kind ?k ; :number ?n } GROUP BY ?k",
    "SELECT ?k (#A AS ?a) { ?s :number ?n ; :link ?o . ?o :link/:kind ?k ; #P ?x } GROUP BY ?k",
    "SELECT (#A AS ?a) (SUM(?m) AS ?b) { ?s :number ?n ; :link ?o . ?o :number ?m }",
    "SELECT ?k (COUNT(*) AS ?n) { #G } GROUP BY (#F AS ?k)",
    "SELECT ?x { #G } ORDER BY #D(?x) #L",
    "SELECT ?s ?x ?y { #G } ORDER BY #D(?x) ?s ?y #L",
    "SELECT DISTINCT ?x { #G } ORDER BY #D(?x) #L",
    "SELECT ?z { #G BIND(#F AS ?z) } ORDER BY #D(?z) #L",
    "SELECT (COUNT(*) AS ?n) { { SELECT * { #G } #L } }",
    "SELECT ?p (COUNT(*) AS ?n) { ?s ?p #K } GROUP BY ?p",
    "SELECT (COUNT(*) AS ?n) { ?a #P ?x . ?b #P ?x }",
    "SELECT * { ?a :other ?x OPTIONAL { ?b :kind ?x } FILTER NOT EXISTS { ?c :number ?x } }",
    "SELECT (COUNT(*) AS ?n) { { SELECT DISTINCT ?x { #G } #L } }",
    "SELECT ?o (COUNT(*) AS ?n) { ?o :kind :n0 . ?a :link ?o OPTIONAL { ?b :other ?o } } GROUP BY ?o",
];

const GRAMMAR: &Grammar<'_> = &[
    (
        'G',
        &[
            "?s #P ?x .",
            "?s #P ?x FILTER(#C)",
            "?s #P ?x . #M",
            "?s #P ?x FILTER(#C) #M",
            "?s #P ?x . #M FILTER(#C)",
            "{ ?s #P ?x } UNION { ?s :link ?o ; #P ?x }",
        ],
    ),
    (
        'M',
        &[
            "?s #P ?y .",
            "?s :kind :n1 .",
            "OPTIONAL { ?s #P ?y }",
            "OPTIONAL { ?s #P ?y ; :link ?o FILTER(?y > #K) }",
            "{ ?s #P ?y } UNION { ?s :link ?o }",
            "MINUS { ?s :link ?o ; :kind :n0 }",
            "OPTIONAL { ?s #P ?y FILTER(?y #O ?x) } OPTIONAL { ?s :other ?y FILTER(?y #O #K) }",
            "OPTIONAL { ?s :other ?y FILTER(?y < 'b') } FILTER(!BOUND(?y) || ?y != #K)",
            "FILTER NOT EXISTS { ?s #P ?v FILTER(?v #O ?x) }",
            "MINUS { ?s :other ?v FILTER(?v #O #K) }",
            "FILTER EXISTS { { ?o :link ?s } UNION { ?s :link ?o } ?o :kind ?v FILTER(?v = :n2) }",
            "FILTER EXISTS { ?o :link ?s ; :kind :n2 }",
            "?s :link ?o . ?o :kind :n2 ; #P ?y .",
            "BIND(#F AS ?y) FILTER(?y != #K)",
            "?t #P ?y FILTER(?x = ?y)",
            "?t #P ?y FILTER(#F = ?y)",
            "OPTIONAL { ?t #P ?y FILTER(STR(?y) = STR(?x)) }",
            "{ SELECT (MAX(?v) AS ?y) { ?t :number ?v } GROUP BY ?t } FILTER(?y = ?x)",
        ],
    ),
    (
        'C',
        &[
            "?x #O #K",
            "?x #O #K",
            "#K #O ?x",
            "?x >= #K && ?x < #K",
            "?x < #K || ?x = #K",
            "?x IN (#K, #K, #K)",
            "#F #O #K",
            "!(?x #O #K)",
            "YEAR(?x) #O 2020",
            "sameTerm(?x, #K)",
            "sameTerm(?x, 01) || ?x > 7",
            "STRSTARTS(?x, 'a')",
            "LANG(?x) = 'en'",
            "isNUMERIC(?x)",
            "isIRI(?x)",
            "?x #O ?y",
        ],
    ),
    ('F', &["?x + 1", "?x * #K", "ABS(?x)", "YEAR(?x)", "STR(?x)", "LANG(?x)", "DATATYPE(?x)", "IF(?x > #K, ?x, #K)"]),
    (
        'A',
        &[
            "SUM(?n)",
            "AVG(?n)",
            "SUM(?n * 2 - 1)",
            "MIN(?n)",
            "MAX(?x)",
            "COUNT(?x + 1)",
            "COUNT(DISTINCT ?x)",
            "SUM(STRLEN(STR(?n)))",
        ],
    ),
    ('L', &["LIMIT 1", "LIMIT 2", "LIMIT 3 OFFSET 2", "LIMIT 5 OFFSET 40", "LIMIT 0"]),
    ('O', &["<", "<=", "=", ">=", ">"]),
    ('P', &[":number", ":number", ":time", ":other"]),
    ('D', &["ASC", "DESC"]),
    ('V', &["?x", "?x", "?y"]),
];

/// All sample terms, as SPARQL writes them.
pub fn terms() -> Vec<&'static str> {
    [NUMBERS, TIMES, OTHERS].into_iter().flat_map(|terms| terms.split(' ')).collect()
}

/// The engine without optimizations.
pub fn plain(dataset: &Dataset) -> Memory {
    let mut memory =
        Memory { configure: Some(|options| options.disabled = Optimization::ALL.into()), ..Memory::default() };
    memory.replace(dataset);
    memory
}

/// Facts about some subjects. A subject has the same facts in all datasets.
pub fn dataset(subjects: std::ops::Range<u64>) -> Dataset {
    let parsed = |terms: &str| -> Vec<Term> {
        let (_, rows) =
            Memory::default().query(&format!("{PREFIXES} SELECT * {{ VALUES ?x {{ {terms} }} }}"), None).unwrap();
        rows.into_iter().flatten().flatten().collect()
    };
    let nodes = |count| Vec::from_iter((0..count).map(|i| iri(&format!("n{i}")).into()));
    let kinds = [nodes(1), nodes(1), nodes(2), nodes(3)].concat();
    let objects = [
        ("number", parsed(NUMBERS)),
        ("time", parsed(TIMES)),
        ("other", parsed(OTHERS)),
        ("link", nodes(40)),
        ("kind", kinds),
    ];
    let mut dataset = Dataset::new();
    for subject in subjects {
        let mut chance = StdRng::seed_from_u64(subject);
        for (predicate, objects) in &objects {
            for _ in 0..chance.random_range(0..3) {
                let object = objects.choose(&mut chance).unwrap().clone();
                dataset.insert(&Quad::new(
                    iri(&format!("n{subject}")),
                    iri(predicate),
                    object,
                    GraphName::DefaultGraph,
                ));
            }
        }
    }
    dataset
}

/// Panics unless a database with these facts has the plain answers to the queries of some seeds.
pub fn compare(database: &dyn Database, dataset: &Dataset, seeds: std::ops::Range<u64>) {
    let plain = plain(dataset);
    let constants = terms();
    let grammar = [GRAMMAR, &[('K', &constants)]].concat();
    let mut differences = Vec::new();
    for seed in seeds {
        let query =
            expand(&grammar, QUERIES[seed as usize % QUERIES.len()], u32::MAX, &mut StdRng::seed_from_u64(seed));
        let [found, expected] = [database, &plain].map(|database| answer(database, &query));
        let first = (0..found.len().max(expected.len())).find(|row| found.get(*row) != expected.get(*row));
        differences.extend(
            first.map(|row| format!("{query}\n  row {row}: {:?} instead of {:?}", found.get(row), expected.get(row))),
        );
    }
    assert!(
        differences.is_empty(),
        "{} differ:\n{}",
        differences.len(),
        differences[..differences.len().min(12)].join("\n")
    );
}

/// Of equal values, ORDER BY, MIN and MAX may choose any. So their rows are compared by their sort keys.
fn answer(database: &dyn Database, query: &str) -> Vec<Vec<Option<String>>> {
    let (_, rows) =
        database.query(&format!("{PREFIXES} {query}"), None).unwrap_or_else(|error| panic!("{query}: {error}"));
    let is_by_value = ["ORDER BY", "MIN(", "MAX("].iter().any(|word| query.contains(word));
    let text = |term: Term| if is_by_value { sort_key(&term) } else { term.to_string() };
    let mut rows = Vec::from_iter(rows.into_iter().map(|row| row.into_iter().map(|cell| cell.map(text)).collect()));
    if !query.contains("ORDER BY") {
        rows.sort();
    }
    rows
}
