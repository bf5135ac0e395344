//! For tests: random queries over the terms of [`super::differential`]. Their results do not depend on the order of evaluation.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

/// The alternatives of each symbol. The first three are taken when the depth is used up.
pub type Grammar<'a> = [(char, &'a [&'a str])];

const GRAMMAR: &Grammar<'_> = &[
    (
        'G',
        &[
            "#T",
            "#T #T",
            "?a #P #O ; #P #O .",
            "#G #G",
            "{ #G } { #G }",
            "#G OPTIONAL { #G }",
            "#T OPTIONAL { #G FILTER(#E) } #G",
            "#G MINUS { #G }",
            "{ #G } UNION { #G }",
            "#G FILTER(#E)",
            "#G FILTER NOT EXISTS { #X }",
            "#G FILTER EXISTS { #X }",
            "#G FILTER(#E || EXISTS { #X })",
            "#G VALUES (?a ?b) { (:n1 UNDEF) (:n2 :n0) (UNDEF 1) }",
            "#T #V #R #V .",
            ":n1 #R #V . #G",
            "{ GRAPH ?g { #T OPTIONAL { #T } } } #G",
            "GRAPH :g1 { #T MINUS { #T } }",
            "{ SELECT ?a ?b { #G } }",
            "{ SELECT DISTINCT ?a ?c { #G } } #G",
            "{ SELECT ?a (COUNT(#C) AS ?n) { #T OPTIONAL { #T } } GROUP BY ?a } #G",
            "{ SELECT ?b (COALESCE(#V + 1, #V) AS ?x) { #T } } #G",
            "#G { SELECT ?a { ?a #P #O } ORDER BY DESC(?a) LIMIT 3 }",
        ],
    ),
    ('X', &["#T", "#T #T", "#T FILTER(#E)", "#T FILTER NOT EXISTS { #X }", "{ #T } UNION { #T }"]),
    ('T', &["#V #P #O .", "?a #P ?b .", "?b #P ?c .", ":n1 #P #V .", "#V ?p #O ."]),
    ('E', &["BOUND(#V)", "#V = #O", "#V != #V", "#V + 1 > 1", "!(#E)", "#E && #E", "STR(#V) < STR(#V)", "isIRI(#V)"]),
    ('R', &["#P+", "#P*", "#P?", "(#P|^#P)+", "(#P/#P)*", "^(#P/#P?)+", "(!#P)+"]),
    ('C', &["*", "?b", "DISTINCT ?c"]),
    ('O', &["#V", "#V", "#V", "#V", ":n2", "1"]),
    ('V', &["?a", "?b", "?c", "?d"]),
    ('P', &[":p0", ":p1", ":p2"]),
];

const QUERIES: [&str; 4] = [
    "SELECT * { #G }",
    "SELECT * { #G #G }",
    "SELECT DISTINCT ?a ?c { #G }",
    "SELECT ?b (COUNT(#C) AS ?m) { #G } GROUP BY ?b",
];

pub fn query(seed: u64) -> String {
    let mut chance = StdRng::seed_from_u64(seed);
    expand(GRAMMAR, QUERIES.choose(&mut chance).unwrap(), chance.random_range(1..4), &mut chance)
}

pub fn expand(grammar: &Grammar<'_>, text: &str, depth: u32, chance: &mut StdRng) -> String {
    let mut parts = text.split('#');
    let mut expanded = parts.next().unwrap().to_owned();
    for part in parts {
        let (symbol, all) = grammar.iter().find(|(symbol, _)| part.starts_with(*symbol)).unwrap();
        let allowed = if depth == 0 && "GX".contains(*symbol) { &all[..3] } else { all };
        expanded += &expand(grammar, allowed.choose(chance).unwrap(), depth.saturating_sub(1), chance);
        expanded += &part[1..];
    }
    expanded
}
