//! Random facts, queries and updates, whose meaning is the same in Fuseki and at its URLs in Beam.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

const NODES: [&str; 4] = ["<urn:a>", "<urn:b>", "<urn:c>", "<urn:d>"];
const PREDICATES: [&str; 3] = ["<urn:p>", "<urn:q>", "<urn:r>"];
const LITERALS: [&str; 8] =
    ["1", "2", "2.5", "true", "'text'", "'colour'@en-GB", "'color'@en", "'字'@zh-Hant"];
const GRAPHS: [&str; 3] = ["<urn:g>", "<urn:h>", "<urn:i>"];
const CONDITIONS: [&str; 9] = [
    "LANG(?o) = 'en-GB'",
    "LANG(?o) NOT IN ('en-GB', '')",
    "STRENDS(LANG(?o), 'Hant')",
    "LANGMATCHES(LANG(?o), 'en')",
    "isNumeric(?o) && ?o > 1",
    "isIRI(?o) && ?o != ?s",
    "isLiteral(?o) && REGEX(STR(?o), '^col')",
    "EXISTS { ?o ?any ?other }",
    "NOT EXISTS { GRAPH ?other { ?s <urn:p> ?any } }",
];

pub struct Requests(StdRng);

impl Requests {
    pub fn new(seed: u64) -> Requests {
        Requests(StdRng::seed_from_u64(seed))
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices.choose(&mut self.0).unwrap()
    }

    fn triple(&mut self) -> String {
        let object = if self.0.random_bool(0.5) { self.pick(&NODES) } else { self.pick(&LITERALS) };
        format!("{} {} {object} .", self.pick(&NODES), self.pick(&PREDICATES))
    }

    fn perhaps_in_graph(&mut self, triples: &str) -> String {
        if self.0.random_bool(0.4) {
            triples.into()
        } else {
            format!("GRAPH {} {{ {triples} }}", self.pick(&GRAPHS))
        }
    }

    fn data(&mut self) -> String {
        let triples = String::from_iter((0..self.0.random_range(1..6)).map(|_| self.triple()));
        self.perhaps_in_graph(&triples)
    }

    /// Returns a random pattern that binds `?s` and `?o` in every row.
    fn pattern(&mut self) -> String {
        let (p, q) = (self.pick(&PREDICATES), self.pick(&PREDICATES));
        let triples = match self.0.random_range(0..7) {
            0 => format!("?s {p}/{q} ?o"),
            1 => format!("?s ({p}|^{q})+ ?o"),
            2 => format!("?s {p} ?o OPTIONAL {{ ?o {q} ?x }}"),
            3 => format!("{{ ?s {p} ?o }} UNION {{ ?s {q} ?o }}"),
            4 => format!("?s {p} ?o MINUS {{ ?s {q} ?o }}"),
            _ => "?s ?p ?o".into(),
        };
        let group = match self.0.random_range(0..5) {
            0 => format!("GRAPH ?g {{ {triples} }}"),
            1 => format!("GRAPH <urn:x-arq:UnionGraph> {{ {triples} }}"),
            _ => self.perhaps_in_graph(&triples),
        };
        if self.0.random_bool(0.5) {
            format!("{{ {group} FILTER({}) }}", self.pick(&CONDITIONS))
        } else {
            format!("{{ {group} }}")
        }
    }

    pub fn query(&mut self) -> String {
        let dataset = match self.0.random_range(0..8) {
            0 => format!("FROM {}", self.pick(&GRAPHS)),
            1 => format!("FROM {} FROM NAMED {}", self.pick(&GRAPHS), self.pick(&GRAPHS)),
            _ => String::new(),
        };
        let (form, modifiers) = match self.0.random_range(0..8) {
            0 => (format!("DESCRIBE {}", self.pick(&NODES)), ""),
            1 => ("DESCRIBE ?s".into(), ""),
            2 => (
                "CONSTRUCT { <urn:x> <urn:with> ?s . GRAPH ?g { <urn:x> <urn:has> ?o } GRAPH \
                 <urn:all> { <urn:x> ?p ?o } }"
                    .into(),
                "",
            ),
            3 => ("SELECT ?s (COUNT(DISTINCT ?o) AS ?n)".into(), "GROUP BY ?s"),
            4 => ("SELECT DISTINCT (LANG(?o) AS ?tag)".into(), ""),
            5 => ("ASK".into(), ""),
            _ => ("SELECT ?g ?s ?o ?x".into(), ""),
        };
        format!("{form} {dataset} WHERE {} {modifiers}", self.pattern())
    }

    pub fn update(&mut self) -> String {
        let [from, to] = [(); 2]
            .map(|()| self.pick(&["<urn:g>", "<urn:h>", "<urn:i>", "<urn:typo>", "DEFAULT"]));
        match self.0.random_range(0..10) {
            0 => format!("DELETE DATA {{ {} }}", self.data()),
            1 | 2 => format!(
                "{} {} {from} TO {to}",
                self.pick(&["ADD", "COPY", "MOVE"]),
                self.pick(&["", "SILENT"])
            ),
            3 => format!(
                "{} {}",
                self.pick(&["DROP GRAPH", "CLEAR SILENT GRAPH", "CREATE GRAPH"]),
                self.pick(&GRAPHS)
            ),
            4 => {
                let [delete, insert] =
                    ["?s <urn:p> ?o", "?s <urn:q> ?o"].map(|triple| self.perhaps_in_graph(triple));
                format!("DELETE {{ {delete} }} INSERT {{ {insert} }} WHERE {}", self.pattern())
            }
            _ => format!("INSERT DATA {{ {} {} }}", self.data(), self.data()),
        }
    }

    /// A number, a time or a boolean in any of its spellings, or a text with a language.
    pub fn value(&mut self) -> String {
        let sign = self.pick(&["", "", "-", "+"]);
        let (whole, fraction) = (self.0.random_range(0..1000), self.0.random_range(0..1000));
        let zone =
            self.pick(&["", "Z", "+00:00", "-00:00", "+05:30", "-08:00", "+01:07", "-00:15"]);
        let (lexical, datatype) = match self.0.random_range(0..9) {
            0 => (
                format!("{sign}{whole:04}"),
                self.pick(&["integer", "int", "long", "byte", "nonNegativeInteger"]),
            ),
            1 => (
                format!("{sign}0{}", self.0.random::<u64>() >> self.0.random_range(0..20)),
                "integer",
            ),
            2 => (
                format!("{sign}{whole:03}.{fraction}{}", self.pick(&["1", "0000000000001"])),
                "decimal",
            ),
            3 => (format!("{sign}{whole}.{fraction}0"), self.pick(&["double", "float"])),
            4 => (format!("{sign}{whole}e{}", self.0.random_range(-90..90)), "double"),
            5 => (
                format!("2026-05-01T10:00:00.{fraction:03}{}{zone}", self.pick(&["", "0", "45"])),
                "dateTime",
            ),
            6 if fraction < 500 => (format!("2026-05-01T24:00:00.0{zone}"), "dateTime"),
            6 => (format!("2026-05-01{zone}"), "date"),
            7 => (self.pick(&["0", "1", "true"]).into(), "boolean"),
            _ => return format!("'{whole}'@{}", self.pick(&["en-GB", "EN", "zh-hant"])),
        };
        format!("'{lexical}'^^<http://www.w3.org/2001/XMLSchema#{datatype}>")
    }
}
