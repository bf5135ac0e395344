//! For tests: random queries over numbers, times and texts of all forms. A database must answer
//! them as the engine does over facts in memory with all optimizations switched off.

use super::differential::iri;
use super::generate::Generator;
use super::grammar::{NUMBERS, OTHERS, TIMES, VALUE_QUERIES};
use super::{Database, Memory};
use crate::Optimization;
use beam_functions::sort_key;
use oxrdf::{Dataset, GraphName, Quad, Term};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

pub const PREFIXES: &str =
    "PREFIX : <http://example.com/> PREFIX xsd: <http://www.w3.org/2001/XMLSchema#>";

/// The engine without optimizations.
pub fn plain(dataset: &Dataset) -> Memory {
    let mut memory = Memory {
        configure: Some(|options| options.disabled = Optimization::ALL.into()),
        ..Memory::default()
    };
    memory.replace(dataset);
    memory
}

/// Facts about some subjects. A subject has the same facts in all datasets.
pub fn dataset(subjects: std::ops::Range<u64>) -> Dataset {
    let parsed = |terms: &str| -> Vec<Term> {
        let (_, rows) = Memory::default()
            .query(&format!("{PREFIXES} SELECT * {{ VALUES ?x {{ {terms} }} }}"), None)
            .unwrap();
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
    let mut differences = Vec::new();
    for seed in seeds {
        let query =
            Generator::new(seed).fill(VALUE_QUERIES[seed as usize % VALUE_QUERIES.len()], u32::MAX);
        let expected = match answer(&plain, &query) {
            // Another plan need not meet the row whose value is beyond a limit.
            Err(error) if error.contains("keep its operands out") => continue,
            expected => expected.unwrap_or_else(|error| panic!("{query}: {error}")),
        };
        let found = answer(database, &query).unwrap_or_else(|error| panic!("{query}: {error}"));
        let first =
            (0..found.len().max(expected.len())).find(|row| found.get(*row) != expected.get(*row));
        differences.extend(first.map(|row| {
            format!("{query}\n  row {row}: {:?} instead of {:?}", found.get(row), expected.get(row))
        }));
    }
    assert!(
        differences.is_empty(),
        "{} differ:\n{}",
        differences.len(),
        differences[..differences.len().min(12)].join("\n")
    );
}

/// Returns the rows of a query for comparison. ORDER BY, MIN and MAX may choose any of several
/// equal values, so their rows are compared by their sort keys.
fn answer(database: &dyn Database, query: &str) -> Result<Vec<Vec<Option<String>>>, String> {
    let (_, rows) = database.query(&format!("{PREFIXES} {query}"), None)?;
    let is_by_value = ["ORDER BY", "MIN(", "MAX("].iter().any(|word| query.contains(word));
    let text = |term: Term| if is_by_value { sort_key(&term) } else { term.to_string() };
    let mut rows = Vec::from_iter(
        rows.into_iter().map(|row| row.into_iter().map(|cell| cell.map(text)).collect()),
    );
    if !query.contains("ORDER BY") {
        rows.sort();
    }
    Ok(rows)
}
