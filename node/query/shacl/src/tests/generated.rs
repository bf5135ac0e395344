//! Generated shapes with a vocabulary: writes agree with whole validation, and that agrees with the
//! vocabulary as data.

use super::{database, quads, refusal, transaction, validate_all};
use beam_wire::Term;
use beam_wire::env::sim::{amount, seeds};
use beam_wire::shacl::{ValidationReport, shown};
use oxrdf::Quad;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;

const TARGETS: [&str; 6] = [
    "sh:targetClass :C%",
    "sh:targetSubjectsOf :p%",
    "sh:targetNode :n% ; sh:targetObjectsOf :t",
    "sh:target [ sh:select 'SELECT ?this { ?this a/<SUB>* <x:C%> }' ]",
    "sh:target [ sh:select 'SELECT ?this { ?this <x:t> [ <x:p%>/a <x:C%> ] }' ]",
    "sh:target [ sh:select 'SELECT ?this { ?this <x:t> ?o FILTER NOT EXISTS { ?this \
     <x:p%>/a/<SUB> <x:C%> } }' ]",
];
/// Each in SHACL and in SPARQL.
const PATHS: [[&str; 2]; 7] = [
    ["ONE", "ONE"],
    ["(ONE TWO)", "ONE/TWO"],
    ["(ONE [ sh:inversePath TWO ])", "ONE/^TWO"],
    ["[ sh:oneOrMorePath ONE ]", "ONE+"],
    ["[ sh:alternativePath (ONE (TWO [ sh:zeroOrOnePath ONE ])) ]", "ONE|TWO/ONE?"],
    ["(rdf:type [ sh:zeroOrMorePath <SUB> ])", "a/<SUB>*"],
    ["(rdf:type <SUB> ONE)", "a/<SUB>/ONE"],
];
const CONSTRAINTS: [&str; 26] = [
    "sh:minCount 1",
    "sh:maxCount 1",
    "sh:class :C%",
    "sh:not [ sh:class :C% ]",
    "sh:hasValue :v%",
    "sh:in (:v0 :v1 :n0 :C0)",
    "sh:nodeKind sh:IRI",
    "sh:maxInclusive 1",
    "sh:equals :p%",
    "sh:disjoint :p%",
    "sh:node [ sh:property [ sh:path :p% ; sh:minCount 1 ] ]",
    "sh:node [ sh:closed true ; sh:ignoredProperties (rdf:type :p0 :t) ]",
    "sh:or ([ sh:class :C% ] [ sh:path :p% ; sh:maxCount 0 ])",
    "sh:xone ([ sh:class :C% ] [ sh:path :p% ; sh:minCount 1 ])",
    "sh:qualifiedValueShape [ sh:class :C% ] ; sh:qualifiedMinCount 1",
    "sh:qualifiedValueShape [ sh:class :C% ] ; sh:qualifiedMaxCount 0",
    "sh:sparql [ sh:select 'SELECT $this ?value { $this $PATH ?value . ?value a/<SUB>* <x:C%> }' ]",
    "sh:sparql [ sh:select 'SELECT $this ?value { $this $PATH ?value FILTER NOT EXISTS { ?value \
     a/<SUB>* <x:C%> } }' ]",
    "sh:sparql [ sh:select 'SELECT $this ?value { $this ?p ?value . ?p rdfs:subPropertyOf+ <x:p%> \
     }' ; sh:prefixes :prefixes ]",
    "sh:sparql [ sh:select 'SELECT $this ?value { $this <x:p%> ?key . ?value <x:p%> ?key \
     FILTER(?value != $this) }' ]",
    "sh:sparql [ sh:select 'SELECT $this { $this <x:p%>/<x:p%> ?v } GROUP BY $this \
     HAVING(COUNT(*) > 1)' ]",
    "sh:sparql [ sh:select 'SELECT $this ?value { $this a ?c . ?c <SUB>+ ?value OPTIONAL { ?value \
     <x:p%> ?v } FILTER(!BOUND(?v)) }' ]",
    "sh:sparql [ sh:select 'SELECT $this ?value { $this <x:p%> ?value . <x:v%> <x:p%>* ?value }' ]",
    "sh:sparql [ sh:select 'SELECT $this ?value { ?p rdfs:subPropertyOf+ <x:p%> . $this ?p ?value \
     }' ; sh:prefixes :prefixes ]",
    "sh:sparql [ sh:select 'SELECT $this { $this <x:p%> [] FILTER NOT EXISTS { [] <x:p%>/a/<SUB>* \
     <x:C%> } }' ]",
    ":kind :C%",
];
const DEFINITIONS: &str = ":prefixes sh:declare [ sh:prefix 'rdfs' ; sh:namespace 'http://www.w3.org/2000/01/rdf-schema#'^^<ANY_URI> ] .
    :Kind a sh:ConstraintComponent ; sh:parameter [ sh:path :kind ] ; sh:validator [ sh:ask 'ASK { $value a/<SUB>* $kind }' ] .";

/// The vocabulary makes no `:n` a target, and the data no other node.
const VOCABULARY: [&str; 7] = [
    ":C% rdfs:subClassOf :C% .",
    ":C% rdfs:subClassOf :C% .",
    ":v% a :C% .",
    ":v% :p% :v% .",
    ":v% :p% % .",
    ":C% :p% :v% .",
    ":p% rdfs:subPropertyOf :p% .",
];
const DATA: [&str; 8] = [
    ":n% a :C% .",
    ":n% a :D% .",
    ":D% rdfs:subClassOf :C% .",
    ":n% :p% :v% .",
    ":n% :p% :v% .",
    ":n% :p% :n% .",
    ":n% :p% % .",
    ":n% :t :n% .",
];
/// Facts of either side that break that separation.
const MIXED: [&str; 5] = [
    ":n% :p% :v% .",
    ":n% a :C% .",
    ":v% :p% [ a :C% ; :p% :v% ] .",
    ":v% :t :n% .",
    ":v% :p% :n% .",
];

/// A shape with its vocabulary, and data for it.
pub struct Case {
    pub shape: String,
    pub vocabulary: String,
    pub data: String,
}

impl Case {
    /// A case for each kind of constraint.
    pub fn draw_all(random: &mut StdRng) -> Vec<Case> {
        let draw = |constraint: &str| {
            let target = TARGETS.choose(random).unwrap();
            let [path, in_sparql] = PATHS.choose(random).unwrap();
            // In a property shape, Jena skips a query for nodes without values, and takes a
            // composite `$PATH` for a variable.
            let constraint = match constraint.starts_with("sh:sparql") {
                true => constraint.replace("$PATH", in_sparql),
                false => format!("sh:property [ sh:path {path} ; {constraint} ]"),
            };
            let shape = format!(":S {target} ; {constraint} . {DEFINITIONS}");
            let shape = shape
                .replace("ONE", &numbered("<x:p%>", random))
                .replace("TWO", &numbered("<x:p%>", random));
            let shape = shape.replace("SUB", "http://www.w3.org/2000/01/rdf-schema#subClassOf");
            let shape = numbered(
                &shape.replace("ANY_URI", "http://www.w3.org/2001/XMLSchema#anyURI"),
                random,
            );
            Case {
                shape,
                vocabulary: drawn(&VOCABULARY, 14, random),
                data: drawn(&DATA, 16, random),
            }
        };
        CONSTRAINTS.map(draw).into()
    }

    pub fn shapes_graph(&self) -> Vec<Quad> {
        quads(&format!("{} {}", self.shape, self.vocabulary))
    }
}

/// Replaces each `%` by one of three digits.
fn numbered(template: &str, random: &mut StdRng) -> String {
    template
        .chars()
        .map(|c| if c == '%' { char::from(b'0' + random.random_range(0..3)) } else { c })
        .collect()
}

fn drawn(templates: &[&str], count: usize, random: &mut StdRng) -> String {
    numbered(
        &Vec::from_iter((0..count).map(|_| *templates.choose(random).unwrap())).join(" "),
        random,
    )
}

/// The focus node, the component and the value of each result.
pub fn results(report: &ValidationReport) -> BTreeSet<[String; 3]> {
    let text = |term: Option<Term>| term.as_ref().map(shown).unwrap_or_default();
    report
        .results()
        .into_iter()
        .map(|own| [Some(own.focus), Some(own.component), own.value].map(text))
        .collect()
}

/// The results about the nodes of the data.
pub fn results_of_data(report: &ValidationReport) -> BTreeSet<[String; 3]> {
    results(report).into_iter().filter(|[focus, ..]| focus.starts_with("<x:n")).collect()
}

#[test]
fn a_vocabulary_acts_as_data_that_need_not_conform() {
    let mut changed_by_vocabulary = 0;
    for seed in seeds(0..amount(4, 20)) {
        for case in Case::draw_all(&mut StdRng::seed_from_u64(seed)) {
            let Case { shape, vocabulary, data } = &case;
            let found = results(&validate_all(&quads(data), &case.shapes_graph()).unwrap());
            let as_data =
                validate_all(&quads(&format!("{data} {vocabulary}")), &quads(shape)).unwrap();
            assert_eq!(found, results_of_data(&as_data), "{shape}\n{vocabulary}\n{data}");

            changed_by_vocabulary +=
                usize::from(found != results(&validate_all(&quads(data), &quads(shape)).unwrap()));
        }
    }
    assert!(changed_by_vocabulary > 0, "no case has needed its vocabulary");
}

#[test]
fn writes_agree_with_whole_validation() {
    let all_facts = [&VOCABULARY[..], &DATA, &DATA, &MIXED].concat();
    let mut outcomes = BTreeSet::new();
    for seed in seeds(0..amount(2, 10)) {
        let random = &mut StdRng::seed_from_u64(seed);
        for mut case in Case::draw_all(random) {
            case.vocabulary += &drawn(&MIXED, 3, random);
            let shapes = case.shapes_graph();
            let mut data = Vec::new();
            if !validate_all(&data, &shapes).unwrap().conforms() {
                continue; // The node of an `sh:targetNode` lacks something.
            }

            for _ in 0..20 {
                let count = random.random_range(0..3);
                let deletes = Vec::from_iter(data.sample(random, count).cloned());
                let is_copy = random.random_ratio(1, 20);
                let mut inserts = if is_copy {
                    case.shapes_graph()
                } else {
                    quads(&drawn(&all_facts, 2, random))
                };
                inserts.retain(|quad| !deletes.contains(quad));

                let mut after = data.clone();
                after.retain(|quad| !deletes.contains(quad) && !inserts.contains(quad));
                after.extend(inserts.iter().cloned());
                let all = results(&validate_all(&after, &shapes).unwrap());
                let refused = refusal(&database(&data, &shapes), &transaction(&deletes, &inserts));

                let found = refused.as_ref().map(results).unwrap_or_default();
                let lines = |quads: &[Quad]| {
                    String::from_iter(quads.iter().map(|quad| format!("{quad} .\n")))
                };
                assert!(
                    found.is_subset(&all) && refused.is_none() == all.is_empty(),
                    "{found:?} instead of {all:?} under {} {}\nwith\n{}deleting\n{}inserting\n{}",
                    case.shape,
                    case.vocabulary,
                    lines(&data),
                    lines(&deletes),
                    lines(&inserts),
                );
                outcomes.insert(refused.is_none());
                if refused.is_none() {
                    data = after;
                }
            }
        }
    }
    assert_eq!(outcomes.len(), 2, "some writes must pass, and some must be refused");
}
