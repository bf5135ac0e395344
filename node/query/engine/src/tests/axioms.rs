//! `owl:hasSelf` and `owl:sameAs`. `tests/program/queries/` compares inference in a cluster with
//! another reasoner.

use crate::testing::{Database, Memory};
use beam_wire::settings::Ruleset;
use oxrdfio::{RdfFormat, RdfParser};

const PREFIXES: &str = "PREFIX : <x:> PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#> \
    PREFIX owl: <http://www.w3.org/2002/07/owl#>";

fn inferring(facts: &str) -> Memory {
    let text = format!("{PREFIXES} {facts} .");
    let mut memory =
        Memory::new(RdfParser::from_format(RdfFormat::Turtle).for_slice(&text).map(Result::unwrap));
    memory.configure = Some(|options| options.limits.settings.inference = Some(Ruleset::Owl));
    memory
}

/// The values of `?x` that have names, in ascending order.
fn found(memory: &Memory, pattern: &str) -> String {
    let (_, rows) = memory
        .query(&format!("{PREFIXES} SELECT ?x {{ {pattern} FILTER isIRI(?x) }} ORDER BY ?x"), None)
        .unwrap();
    Vec::from_iter(
        rows.into_iter().flatten().flatten().map(|term| term.to_string().replace(['<', '>'], "")),
    )
    .join(" ")
}

#[test]
fn the_members_of_a_self_restriction_link_to_themselves() {
    let memory = inferring(
        ":Command rdfs:subClassOf [ owl:onProperty :isCommand ; owl:hasSelf true ] . :Order rdfs:subClassOf :Command .
        :leads owl:propertyChainAxiom (:gives :isCommand :to) . :isCommand rdfs:range :Act ; owl:inverseOf :back .
        :ann :gives :order, :gift . :order a :Order ; :to :bob . :gift :to :cat .
        :Vain owl:equivalentClass [ owl:onProperty :likes ; owl:hasSelf true ] . :loves rdfs:subPropertyOf :likes .
        :ann :loves :ann . :bob :likes :ann .
        :Modest rdfs:subClassOf [ owl:onProperty :likes ; owl:hasSelf false ] . :cat a :Modest",
    );
    for (pattern, expected) in [
        (":ann :leads ?x", "x:bob"),
        ("?x :leads :bob", "x:ann"),
        ("?x :isCommand ?y", "x:order"),
        (":order :back ?x", "x:order"),
        ("?x a :Act", "x:order"),
        (":order ?x :order", "x:back x:isCommand"),
        (":ann :gives/:isCommand+ ?x", "x:order"),
        ("?x a :Vain", "x:ann"),
        ("?x :likes ?x", "x:ann"),
    ] {
        assert_eq!(found(&memory, pattern), expected, "{pattern}");
    }
}

#[test]
fn same_classes_and_properties_are_equivalent() {
    let facts = ":Person owl:sameAs :E21 . :Human owl:sameAs :E21 . :Human a owl:Class . :E21 rdfs:subClassOf :E39 .
        :knows owl:sameAs :P1 . :P1 rdfs:range :Known . :ann a :Person ; :knows :bob ; owl:sameAs :anna . :cat a :Human .
        :near a owl:SymmetricProperty ; owl:sameAs :beside . :ann :beside :cat";
    let individuals = String::from_iter((0..1000).map(|n| format!(":a{n} owl:sameAs :b{n} . ")));
    for others in ["", &individuals] {
        let memory = inferring(&format!("{others} {facts}"));
        for (pattern, expected) in [
            ("?x a :E39", "x:ann x:cat"),
            ("?x a :Person", "x:ann x:cat"),
            (":ann a ?x", "x:E21 x:E39 x:Human x:Person"),
            (":ann :P1 ?x", "x:bob"),
            ("?x a :Known", "x:bob"),
            (":cat :near ?x", "x:ann"),
            (":Person rdfs:subClassOf ?x", "x:E21 x:E39 x:Human x:Person"),
            (":P1 owl:equivalentProperty ?x", "x:knows"),
            (":anna ?p ?x", ""),
            (":ann rdfs:subClassOf|owl:equivalentProperty ?x", ""),
            ("?x owl:sameAs :E21", "x:Human x:Person"),
        ] {
            assert_eq!(found(&memory, pattern), expected, "{pattern}");
        }
    }
}

#[test]
fn a_few_links_need_no_declarations() {
    let memory =
        inferring(":Person owl:sameAs :E21 . :P1 owl:sameAs :knows . :ann a :Person ; :knows :bob");
    assert_eq!(found(&memory, "?x a :E21"), "x:ann");
    assert_eq!(found(&memory, ":ann :P1 ?x"), "x:bob");
}
