//! `afn:collation` gives the order of a language in every kind of sort.

use crate::in_process::{LocalCluster, PREFIXES};
use beam_engine::testing::Database;
use beam_wire::env::Size;
use oxrdf::Term;

/// In the order of Finnish.
const LETTERS: [&str; 7] = ["a", "B", "š", "t", "Z", "å", "Ö"];

#[test]
fn sorts_follow_the_language_when_they_spill_and_in_all_partitions() {
    let pairs =
        || LETTERS.iter().flat_map(|first| LETTERS.map(|second| format!("{first}{second}")));
    let words =
        Vec::from_iter(pairs().flat_map(|pair| LETTERS.map(|third| format!("{pair}{third}"))));
    let reversed = Vec::from_iter(words.iter().rev().cloned());
    let cluster = LocalCluster::start(2);
    let facts = String::from_iter(words.iter().map(|word| format!("[] :label '{word}'@fi . ")));
    cluster.write(&format!("INSERT DATA {{ {facts} }}")).unwrap();

    for (query, expected) in [
        ("?l { @ } ORDER BY afn:collation('fi', ?l)", &words[..]),
        ("?l { @ } ORDER BY DESC(old:collation('fi', ?l))", &reversed[..]),
        ("?l { @ } ORDER BY afn:collation(LANG(?l), ?l) LIMIT 3 OFFSET 4", &words[4..7]),
        (
            "DISTINCT ?l { @ } ORDER BY DESC(afn:collation('fi', LCASE(?l))) STR(?l) LIMIT 9",
            &reversed[..9],
        ),
        (
            "?l { @ FILTER(afn:collation('fi', ?l) < afn:collation('fi', 'aaš')) } ORDER BY \
             DESC(?l)",
            &words[..2],
        ),
    ] {
        let text = format!(
            "{PREFIXES} PREFIX afn: <http://jena.apache.org/ARQ/function#> PREFIX old: <http://jena.hpl.hp.com/ARQ/function#>
            SELECT {}",
            query.replace('@', "?s :label ?l")
        );
        let label = |row: &Vec<Option<Term>>| match &row[0] {
            Some(Term::Literal(label)) => label.value().to_owned(),
            other => panic!("{other:?} is no label"),
        };
        assert_eq!(
            Vec::from_iter(cluster.query(&text, None).expect(query).1.iter().map(label)),
            expected,
            "{query}"
        );
    }
    assert!(!cluster.sizes.never_reached().contains(&Size::SpilledBytes));
}
