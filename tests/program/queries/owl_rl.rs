//! Random ontologies give the answers that Python's owlrl stores. `.ci/install` installs it.
//!
//! The patterns ask about named individuals, classes and properties, because blank nodes have other
//! labels there.

use super::inference::numbered;
use super::rows::rows;
use crate::in_process::{LocalCluster, PREFIXES};
use crate::inputs::seed;
use crate::processes::succeeds;
use beam_engine::testing::Memory;
use oxrdfio::{RdfFormat, RdfParser};
use rand::seq::IndexedRandom;
use rand::{SeedableRng, rngs::StdRng};
use std::process::Command;

const ONTOLOGIES: usize = 30;
/// The individuals, the classes and the properties of each.
const NAMES: u8 = 5;
const AXIOMS: [&str; 23] = [
    ":C% rdfs:subClassOf :C%",
    ":C% owl:equivalentClass :C%",
    ":p% rdfs:subPropertyOf :p%",
    ":p% owl:equivalentProperty :p%",
    ":p% rdfs:domain :C%",
    ":p% rdfs:range :C%",
    ":p% owl:inverseOf :p%",
    ":p% a owl:SymmetricProperty",
    ":p% a owl:TransitiveProperty",
    ":p% owl:propertyChainAxiom (:p% :p%)",
    ":C% owl:equivalentClass [ owl:intersectionOf (:C% :C%) ]",
    ":C% owl:unionOf (:C% :C%)",
    ":C% owl:equivalentClass [ owl:onProperty :p% ; owl:someValuesFrom :C% ]",
    ":C% owl:equivalentClass [ owl:onProperty :p% ; owl:hasValue :n% ]",
    ":C% rdfs:subClassOf [ owl:onProperty :p% ; owl:someValuesFrom :C% ]",
    "[ owl:onProperty :p% ; owl:someValuesFrom owl:Thing ] rdfs:subClassOf :C%",
    ":p0 owl:propertyChainAxiom (:p0 :p%)",
    ":p% owl:propertyChainAxiom (:p% :p% :p%)",
    ":p% a [ rdfs:subClassOf owl:TransitiveProperty ]",
    ":C% owl:sameAs :C%",
    ":p% owl:sameAs :p%",
    ":C% rdfs:subClassOf [ owl:onProperty :p% ; owl:hasSelf true ]",
    ":C% owl:equivalentClass [ owl:onProperty :p% ; owl:hasSelf true ]",
];
const PATTERNS: [&str; 25] = [
    "?x a :C%",
    ":n% a ?c FILTER isIRI(?c)",
    "?x :p% ?y",
    "?x :p% ?x",
    ":n% ?p ?y FILTER isIRI(?y)",
    "?x ?p ?y FILTER(STRSTARTS(STR(?x), 'x:n') && isIRI(?y))",
    "?x a :C% ; :p% ?y . ?y a :C%",
    "?x :p%+ :n%",
    "VALUES (?c ?p) { (:C% :p%) } ?x a ?c OPTIONAL { ?x ?p ?y }",
    "?x :p% [] FILTER NOT EXISTS { ?x a :C% }",
    "SELECT (COUNT(*) AS ?n) { [] a :C% }",
    "SELECT ?x (COUNT(*) AS ?n) { ?x :p% ?y } GROUP BY ?x",
    "SELECT DISTINCT ?y { ?x :p% ?y . ?y a :C% }",
    ":n% a :C%",
    ":n% :p% ?y",
    "?x :p% :n%",
    "?x a ?c FILTER(STRSTARTS(STR(?x), 'x:n') && isIRI(?c))",
    "?x ?p :n% FILTER isIRI(?x)",
    "?x ?p :C% FILTER STRSTARTS(STR(?x), 'x:n')",
    "?x (:p%/^:p%?)+ ?y",
    ":n% (!a)+ ?y",
    "?c rdfs:subClassOf ?d FILTER(STRSTARTS(STR(?c), 'x:') && isIRI(?d))",
    "?c rdfs:subClassOf* :C% FILTER isIRI(?c)",
    "?p rdfs:subPropertyOf ?q",
    "?c owl:equivalentClass|owl:equivalentProperty ?d FILTER(isIRI(?c) && isIRI(?d) && ?c != ?d)",
];

#[test]
#[ignore = ".ci/long clients"]
fn random_ontologies_agree_with_owlrl() {
    let python = std::env::var("BEAM_PYTHON").unwrap_or("python3".into());
    if !Command::new(&python)
        .args(["-c", "import owlrl"])
        .output()
        .is_ok_and(|output| output.status.success())
    {
        return beam_testbed::skip("owlrl", "it is not installed: see tests/clients/install.sh");
    }
    let random = &mut StdRng::seed_from_u64(seed());
    let documents = Vec::from_iter((0..ONTOLOGIES).map(|number| document(number, random)));
    let turtle = documents.iter().map(|facts| format!("{PREFIXES} {facts}"));
    let closures = succeeds(
        &Command::new(python)
            .args(["-c", include_str!("owl_rl.py")])
            .args(turtle)
            .output()
            .unwrap(),
    );
    let closures = Vec::from_iter(closures.split("\n\n"));

    let mut clusters = [1, 2].map(LocalCluster::start);
    for (number, facts) in documents.iter().enumerate() {
        let cluster = &mut clusters[number % 2];
        cluster.infer = Some(true);
        let is_named = number % 3 == 2;
        let quads = if is_named {
            format!("GRAPH :g {{ {facts} }} :n0 a :C0 ; :p0 :n1")
        } else {
            facts.clone()
        };
        cluster.write(&format!("CLEAR ALL; INSERT DATA {{ {quads} }}")).unwrap();

        let closure = Memory::new(
            RdfParser::from_format(RdfFormat::NTriples)
                .for_slice(closures[number])
                .map(Result::unwrap),
        );
        for pattern in PATTERNS.map(|pattern| numbered(pattern, NAMES, random)) {
            let [own, expected] = match is_named {
                true => [
                    format!("GRAPH ?a {{ {pattern} }}"),
                    format!("VALUES ?a {{ :g }} {{ {pattern} }}"),
                ],
                false => [pattern.clone(), pattern],
            };
            assert_eq!(rows(&*cluster, &own), rows(&closure, &expected), "{own} in {facts}");
        }
    }
}

fn document(number: usize, random: &mut StdRng) -> String {
    let declarations = String::from_iter(
        (0..NAMES).map(|n| format!(":C{n} a owl:Class . :p{n} a owl:ObjectProperty . ")),
    );
    let mut axioms =
        String::from_iter((0..7).map(|_| format!("{} . ", AXIOMS.choose(random).unwrap())));
    // Many restrictions on one property get other rules than a few.
    if number % 5 == 4 {
        for class in 0..10 {
            let member = [":n% a", ":C% rdfs:subClassOf"].choose(random).unwrap();
            axioms += &format!(":D{class} a owl:Class . {member} :D{class} . ");
            axioms += &format!(
                "[ owl:onProperty :p0 ; owl:someValuesFrom :D{class} ] rdfs:subClassOf :C% . "
            );
        }
    }
    declarations
        + &numbered(
            &(axioms + &":n% a :C% . :n% :p% :n% . :n% :p% :n% . ".repeat(4)),
            NAMES,
            random,
        )
}
