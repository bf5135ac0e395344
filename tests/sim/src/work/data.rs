//! The data, the queries and the changes of the clients: each in SPARQL, and as a plain function of
//! the facts.
//!
//! The default graph has a few registers with one number each. Named graphs link a few things, and
//! give them texts and geometries. Each write also adds a mark with its own number, by which the
//! checkers find it in the log.

use super::geometries::{LIES_AT, Square, WKT};
use crate::chance::Chance;
use beam_wire::Term;
use beam_wire::term::XSD;
use std::collections::BTreeSet;

const TEXT_QUERY: &str = "http://jena.apache.org/text#query";
const REGISTERS: usize = 5;
const GRAPHS: usize = 3;
const THINGS: usize = 16;
/// A register starts over when it passes this.
const VALUE_MAX: u64 = 1_000_000_000;

/// A fact and its graph.
pub type Quad = ([Term; 3], Option<Term>);
pub type Facts = BTreeSet<Quad>;
pub type Row = Vec<Option<Term>>;

#[derive(Clone, Debug)]
pub enum Query {
    Register(usize),
    Registers,
    Subject(Term),
    Object(Term),
    Graph(Term),
    /// Two links in a row.
    Join(Term),
    /// All that a thing leads to in a graph.
    Reachable(Term, Term),
    /// The texts with this number.
    Search(u64),
    /// The geometries that meet a square.
    Window(Square),
    Marks,
    /// The same count with a filter on texts, which makes the query large enough to be split over
    /// replicas.
    FilteredMarks,
    GraphSizes,
    Everything,
}

impl Query {
    pub fn draw(chance: &Chance) -> Query {
        match chance.below(12) {
            0 => Query::Register(chance.below(REGISTERS)),
            1 => match chance.below(REGISTERS) {
                0 => Query::FilteredMarks,
                number => Query::Register(number),
            },
            2 => Query::Registers,
            3 => Query::Subject(thing(chance)),
            4 => Query::Search(chance.scaled(1..=8)),
            5 => Query::Object(thing(chance)),
            6 => Query::Graph(graph(chance)),
            7 => Query::Join(graph(chance)),
            8 => Query::Reachable(graph(chance), thing(chance)),
            9 => Query::GraphSizes,
            10 => Query::Window(Square::draw_window(chance)),
            _ => Query::Marks,
        }
    }

    pub fn sparql(&self) -> String {
        match self {
            Query::Register(number) => {
                format!("SELECT ?o {{ {} <urn:value> ?o }}", text(&register(*number)))
            }
            Query::Registers => "SELECT ?s ?o { ?s <urn:value> ?o }".into(),
            Query::Subject(thing) => {
                format!("SELECT ?g ?p ?o {{ GRAPH ?g {{ {} ?p ?o }} }}", text(thing))
            }
            Query::Object(thing) => {
                format!("SELECT ?g ?s ?p {{ GRAPH ?g {{ ?s ?p {} }} }}", text(thing))
            }
            Query::Graph(graph) => {
                format!("SELECT ?s ?p ?o {{ GRAPH {} {{ ?s ?p ?o }} }}", text(graph))
            }
            Query::Join(graph) => {
                format!(
                    "SELECT ?a ?b ?c {{ GRAPH {} {{ ?a <urn:link> ?b . ?b <urn:link> ?c }} }}",
                    text(graph)
                )
            }
            Query::Reachable(graph, from) => {
                format!("SELECT ?o {{ GRAPH {} {{ {} <urn:link>+ ?o }} }}", text(graph), text(from))
            }
            Query::Search(number) => format!(
                "SELECT ?g ?s ?o {{ GRAPH ?g {{ (?s [] ?o) <{TEXT_QUERY}> (<urn:says> 'tex* AND \
                 {number}') }} }}"
            ),
            Query::Window(window) => format!("SELECT ?g ?s ?o {{ {} }}", window.pattern()),
            Query::Marks => "SELECT (COUNT(*) AS ?n) { ?s <urn:is> ?o }".into(),
            Query::FilteredMarks => {
                "SELECT (COUNT(*) AS ?n) { ?s <urn:is> ?o FILTER(!CONTAINS(STR(?s), ' ')) }".into()
            }
            Query::GraphSizes => {
                "SELECT ?g (COUNT(*) AS ?n) { GRAPH ?g { ?s ?p ?o } } GROUP BY ?g".into()
            }
            Query::Everything => {
                "SELECT ?g ?s ?p ?o { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }".into()
            }
        }
    }

    /// The right answer, sorted.
    pub fn rows(&self, facts: &Facts) -> Vec<Row> {
        let system = [beam_client::SETTINGS_GRAPH, beam_client::SHAPES_GRAPH]
            .map(|name| Some(Term::Iri(name.into())));
        let all = || {
            facts
                .iter()
                .filter(|(_, g)| !system.contains(g))
                .map(|([s, p, o], g)| (g.as_ref(), s, p, o))
        };
        let row = |terms: &[&Term]| terms.iter().map(|term| Some((*term).clone())).collect::<Row>();
        let [value, link, is] = ["value", "link", "is"].map(iri);
        let links = |graph: &Term| {
            Vec::from_iter(
                all()
                    .filter(|(g, _, p, _)| *g == Some(graph) && **p == link)
                    .map(|(_, s, _, o)| (s, o)),
            )
        };
        let mut rows: Vec<Row> = match self {
            Query::Register(number) => {
                values(facts, *number).map(|([.., o], _)| row(&[o])).collect()
            }
            Query::Registers => {
                all().filter(|(_, _, p, _)| **p == value).map(|(_, s, _, o)| row(&[s, o])).collect()
            }
            Query::Subject(thing) => all()
                .filter(|(_, s, ..)| *s == thing)
                .filter_map(|(g, _, p, o)| Some(row(&[g?, p, o])))
                .collect(),
            Query::Object(thing) => all()
                .filter(|(.., o)| *o == thing)
                .filter_map(|(g, s, p, _)| Some(row(&[g?, s, p])))
                .collect(),
            Query::Graph(graph) => all()
                .filter(|(g, ..)| *g == Some(graph))
                .map(|(_, s, p, o)| row(&[s, p, o]))
                .collect(),
            Query::Join(graph) => {
                let links = links(graph);
                let pairs =
                    links.iter().flat_map(|first| links.iter().map(move |second| (first, second)));
                pairs
                    .filter(|((_, b), (other, _))| b == other)
                    .map(|((a, b), (_, c))| row(&[a, b, c]))
                    .collect()
            }
            Query::Reachable(graph, from) => {
                let (links, mut reached, mut open) = (links(graph), BTreeSet::new(), vec![from]);
                while let Some(thing) = open.pop() {
                    open.extend(
                        links
                            .iter()
                            .filter(|(s, o)| *s == thing && reached.insert(*o))
                            .map(|(_, o)| *o),
                    );
                }
                reached.into_iter().map(|thing| row(&[thing])).collect()
            }
            Query::Search(number) => all()
                .filter(|(.., o)| **o == saying(*number))
                .filter_map(|(g, s, _, o)| Some(row(&[g?, s, o])))
                .collect(),
            Query::Window(window) => {
                let hits = window.hits();
                all()
                    .filter(|(.., o)| hits.contains(o))
                    .filter_map(|(g, s, _, o)| Some(row(&[g?, s, o])))
                    .collect()
            }
            Query::Marks | Query::FilteredMarks => {
                vec![row(&[&integer(all().filter(|(_, _, p, _)| **p == is).count() as u64)])]
            }
            Query::GraphSizes => {
                let graphs: BTreeSet<&Term> = all().filter_map(|(g, ..)| g).collect();
                let size =
                    |graph| integer(all().filter(|(g, ..)| *g == Some(graph)).count() as u64);
                graphs.into_iter().map(|graph| row(&[graph, &size(graph)])).collect()
            }
            Query::Everything => {
                all().map(|(g, s, p, o)| [vec![g.cloned()], row(&[s, p, o])].concat()).collect()
            }
        };
        rows.sort();
        rows
    }
}

/// What a write is meant to do, besides adding its mark.
#[derive(Clone, Debug)]
pub enum Change {
    /// Clears a graph, deletes, and then inserts.
    Facts { clear: Option<Term>, deletes: Vec<Quad>, inserts: Vec<Quad> },
    /// Sets a register to the sum of two registers and the write's number.
    Sum { of: [usize; 2], into: usize },
    /// Sets a register to the sum of the write's number and the count of the geometries that meet a
    /// square.
    Count { window: Square, into: usize },
    /// Replaces a graph by the facts of another.
    CopyGraph { from: Term, to: Term },
    /// Deletes all facts of a subject.
    Forget(Term),
}

impl Change {
    /// Up to `size` deletes and as many inserts. The facts may or may not exist.
    pub fn draw_facts(chance: &Chance, size: u64, may_clear: bool) -> Change {
        let some = || (0..chance.scaled(1..=size)).map(|_| quad(chance)).collect();
        Change::Facts {
            clear: (may_clear && chance.one_in(3)).then(|| graph(chance)),
            deletes: some(),
            inserts: some(),
        }
    }

    /// For a large transaction. Every other one deletes no single facts, so that views can adopt
    /// what they have drafted of it.
    pub fn draw_large(chance: &Chance) -> Change {
        match Change::draw_facts(chance, 150, true) {
            Change::Facts { clear, mut inserts, .. } if chance.one_in(2) => {
                if clear.is_some() {
                    inserts.iter_mut().for_each(|(_, graph)| graph.clone_from(&clear));
                }
                Change::Facts { clear, deletes: Vec::new(), inserts }
            }
            // Its own writes would conflict with most readers of the graph, and so hide whether the
            // clear does.
            Change::Facts { clear: clear @ Some(_), .. } if chance.one_in(2) => {
                Change::Facts { clear, deletes: Vec::new(), inserts: Vec::new() }
            }
            change => change,
        }
    }

    pub fn draw_sum(chance: &Chance) -> Change {
        Change::Sum {
            of: [chance.below(REGISTERS), chance.below(REGISTERS)],
            into: chance.below(REGISTERS),
        }
    }

    pub fn draw_any(chance: &Chance) -> Change {
        let (from, to) = (graph(chance), graph(chance));
        match chance.below(9) {
            0 if from != to => Change::CopyGraph { from, to },
            1 => Change::Forget(thing(chance)),
            2 | 3 => Change::draw_facts(chance, 4, false),
            4 => {
                Change::Count { window: Square::draw_window(chance), into: chance.below(REGISTERS) }
            }
            _ => Change::draw_sum(chance),
        }
    }

    pub fn sparql(&self, number: u64) -> String {
        let change = match self {
            Change::Facts { clear, deletes, inserts } => {
                let clear = clear
                    .iter()
                    .map(|graph| format!("CLEAR SILENT GRAPH {} ;", text(graph)))
                    .collect::<String>();
                format!(
                    "{clear} DELETE DATA {{ {} }} ; INSERT DATA {{ {} }}",
                    quads(deletes),
                    quads(inserts)
                )
            }
            Change::Sum { of: [a, b], into } => {
                let [a, b, into] = [a, b, into].map(|number| text(&register(*number)));
                format!(
                    "DELETE {{ {into} <urn:value> ?old }} INSERT {{ {into} <urn:value> ?new }} \
                     WHERE {{ OPTIONAL {{ {a} <urn:value> ?a }} OPTIONAL {{ {b} <urn:value> ?b }} \
                     OPTIONAL {{ {into} <urn:value> ?old }} BIND(COALESCE(?a, 0) + COALESCE(?b, \
                     0) AS ?sum) BIND(IF(?sum > {VALUE_MAX}, 0, ?sum) + {number} AS ?new) }}"
                )
            }
            Change::Count { window, into } => {
                let (pattern, into) = (window.pattern(), text(&register(*into)));
                format!(
                    "DELETE {{ {into} <urn:value> ?old }} INSERT {{ {into} <urn:value> ?new }} \
                     WHERE {{ {{ SELECT (COUNT(*) + {number} AS ?new) {{ {pattern} }} }} OPTIONAL \
                     {{ {into} <urn:value> ?old }} }}"
                )
            }
            Change::CopyGraph { from, to } => {
                let (from, to) = (text(from), text(to));
                format!(
                    "CLEAR SILENT GRAPH {to} ; INSERT {{ GRAPH {to} {{ ?s ?p ?o }} }} WHERE {{ \
                     GRAPH {from} {{ ?s ?p ?o }} }}"
                )
            }
            Change::Forget(thing) => {
                format!("DELETE WHERE {{ GRAPH ?g {{ {} ?p ?o }} }}", text(thing))
            }
        };
        format!("{change} ; INSERT DATA {{ {} }}", quads(&[mark(number)]))
    }

    /// The facts to delete and those to insert, if it runs alone on these facts.
    pub fn effect(&self, number: u64, facts: &Facts) -> (Vec<Quad>, Vec<Quad>) {
        let in_graph = |graph: &Term| {
            Vec::from_iter(facts.iter().filter(|(_, g)| g.as_ref() == Some(graph)).cloned())
        };
        let (deletes, mut inserts) = match self {
            Change::Facts { clear, deletes, inserts } => (
                [clear.as_ref().map(in_graph).unwrap_or_default(), deletes.clone()].concat(),
                inserts.clone(),
            ),
            Change::Sum { of, into } => {
                let sum: u64 = of
                    .iter()
                    .flat_map(|source| values(facts, *source))
                    .map(|([.., value], _)| number_of(value))
                    .sum();
                let new = integer(if sum > VALUE_MAX { number } else { sum + number });
                (values(facts, *into).cloned().collect(), vec![value(*into, new)])
            }
            Change::Count { window, into } => {
                let count = Query::Window(*window).rows(facts).len() as u64;
                (
                    values(facts, *into).cloned().collect(),
                    vec![value(*into, integer(count + number))],
                )
            }
            Change::CopyGraph { from, to } => (
                in_graph(to),
                in_graph(from).into_iter().map(|(fact, _)| (fact, Some(to.clone()))).collect(),
            ),
            Change::Forget(thing) => {
                (facts.iter().filter(|([s, ..], _)| s == thing).cloned().collect(), Vec::new())
            }
        };
        inserts.push(mark(number));
        (deletes, inserts)
    }
}

pub fn mark(number: u64) -> Quad {
    ([iri(&format!("write:{number}")), iri("is"), integer(number)], None)
}

/// The number of a write, if this is its mark.
pub fn marked(([_, predicate, object], _): &Quad) -> Option<u64> {
    matches!(predicate, Term::Iri(iri) if iri == "urn:is").then(|| number_of(object))
}

/// The fact that a register has a value.
pub fn value(number: usize, value: Term) -> Quad {
    ([register(number), iri("value"), value], None)
}

fn values(facts: &Facts, number: usize) -> impl Iterator<Item = &Quad> {
    let register = register(number);
    facts.iter().filter(move |([subject, ..], _)| *subject == register)
}

fn quad(chance: &Chance) -> Quad {
    let (predicate, object) = match chance.below(6) {
        0 | 1 => (iri("says"), saying(chance.scaled(1..=40))),
        2 => (Term::Iri(LIES_AT.into()), Square::draw_geometry(chance).literal()),
        _ => (iri("link"), thing(chance)),
    };
    ([thing(chance), predicate, object], Some(graph(chance)))
}

fn saying(number: u64) -> Term {
    Term::string(format!("a text that is too long to lie in an id, number {number}"))
}

pub fn thing(chance: &Chance) -> Term {
    iri(&format!("thing:{}", chance.below(THINGS)))
}

pub fn graph(chance: &Chance) -> Term {
    iri(&format!("graph:{}", chance.below(GRAPHS)))
}

fn register(number: usize) -> Term {
    iri(&format!("register:{number}"))
}

pub fn iri(name: &str) -> Term {
    Term::Iri(format!("urn:{name}"))
}

pub fn integer(number: u64) -> Term {
    Term::Literal { lexical: number.to_string(), datatype: format!("{XSD}integer") }
}

fn number_of(term: &Term) -> u64 {
    text(term).parse().expect("registers and marks have numbers")
}

/// A term in SPARQL.
pub fn text(term: &Term) -> String {
    match term {
        Term::Iri(iri) => format!("<{iri}>"),
        Term::Literal { lexical, datatype } if datatype.ends_with("integer") => lexical.clone(),
        Term::Literal { lexical, datatype } if datatype == WKT => format!("\"{lexical}\"^^<{WKT}>"),
        Term::Literal { lexical, .. } => format!("\"{lexical}\""),
        other => format!("{other:?}"),
    }
}

/// Facts in SPARQL.
pub fn quads<'a>(quads: impl IntoIterator<Item = &'a Quad>) -> String {
    let one = |(fact, graph): &Quad| {
        let fact = fact.each_ref().map(text).join(" ");
        graph
            .as_ref()
            .map_or(format!("{fact} . "), |graph| format!("GRAPH {} {{ {fact} }} ", text(graph)))
    };
    quads.into_iter().map(one).collect()
}
