//! A term of SHACL either has its effect, or is named as having none.

use super::{passing, quads, triples, validate_all};
use crate::{ShapesSummary, Usage};
use beam_engine::testing::env;
use beam_wire::shacl::{SH, shown};

const COMPONENT: &str = ":Between a sh:ConstraintComponent ; sh:parameter [ sh:path :low ; sh:maxCount 1 ], [ sh:path :high ] ;
    sh:propertyValidator [ sh:select 'SELECT $this { $this $PATH ?v FILTER(?v < $low || ?v > $high) }' ; sh:message 'far' ] .";

fn summary(shapes: &str) -> ShapesSummary {
    ShapesSummary::of(&triples(&quads(&format!("{shapes} ."))), Usage::Stored, &env()).unwrap()
}

#[test]
fn a_select_expression_and_a_shape_class_make_targets() {
    for target in [
        "sh:targetNode [ sh:select 'SELECT ?x { ?x a <x:Car> }' ]",
        "sh:targetNode [ sh:select 'SELECT (?this AS ?car) { ?this a <x:Car> }' ]",
        "a sh:ShapeClass",
        "a <http://datashapes.org/dash#ShapeClass>",
    ] {
        let shapes = format!(
            ":Car {target} ; sh:property [ sh:path :seats ; sh:minCount 1 ; sh:maxCount 1 ]"
        );
        let writes = [":a a :Car ; :seats 1", ":a a :Car ; :seats 1, 2", ":a :seats 1, 2"];
        assert_eq!(passing(&shapes, writes), [true, false, true], "{target}");
        assert_eq!(summary(&shapes).warnings, [""; 0]);
    }
    assert_eq!(
        summary(":S sh:targetNode [ sh:select 'SELECT ?x { ?x a <x:Car> }' ]").slow,
        [""; 0]
    );
    let skipped = summary(":S sh:targetNode [ sh:select 'SELECT * { ?x a ?y }' ]").skipped;
    assert!(skipped.concat().contains("exactly one variable"), "{skipped:?}");
}

#[test]
fn an_annotation_concerns_its_own_constraint() {
    let query =
        "sh:sparql [ sh:select 'SELECT $this { $this <x:seats> 0 }' ; sh:severity sh:Info ]";
    for constraint in ["sh:minInclusive 1", query, ":high 9 ; :low 1"] {
        let results = |annotation: &str| {
            let shapes = format!(
                "{COMPONENT} :S sh:targetClass :Car ; sh:path :seats ; sh:minCount 2 ; sh:message 'few' ;
                    {constraint} {{| {annotation} |}}"
            );
            assert_eq!(summary(&shapes).warnings, [""; 0]);
            let report =
                validate_all(&quads(":a a :Car ; :seats 0 ."), &quads(&format!("{shapes} .")))
                    .unwrap();
            let results = report
                .results()
                .into_iter()
                .map(|own| format!("{} {}", shown(&own.severity), own.message));
            let mut results = Vec::from_iter(results.map(|text| text.replace(SH, "")));
            results.sort();
            results
        };
        assert_eq!(results("sh:deactivated true"), ["<Violation> few"], "{constraint}");
        assert_eq!(
            results("sh:severity sh:Warning ; sh:message 'none'"),
            ["<Violation> few", "<Warning> none"]
        );
    }
    let deactivated = ":S sh:targetClass :Car ; sh:property [ sh:path :seats ; sh:minCount 1 ] {| \
                       sh:deactivated true |}";
    assert_eq!(passing(deactivated, [":a a :Car"]), [true]);
}

#[test]
fn known_terms_in_places_without_effect_are_named() {
    let query = "sh:select 'SELECT $this { $this <x:p> 0 }'";
    for (terms, says) in [
        ("sh:closed sh:ByTypes", "sh:closed has no effect in <x:S>: sh:ByTypes is not supported"),
        (
            "sh:targetNode [ sh:path :p ]",
            "sh:targetNode has no effect in <x:S>: of all node expressions",
        ),
        (
            "sh:targetClass (:A :B)",
            "sh:targetClass has no effect in <x:S>: a list or a class expression",
        ),
        (query, "sh:select has no effect in <x:S>: it counts only in the node of a query"),
        (&format!("sh:hasValue [ {query} ]"), "sh:select has no effect in a part of <x:S>"),
        (&format!("sh:prefixes :P ; sh:sparql [ {query} ]"), "sh:prefixes has no effect in <x:S>"),
        (
            &format!("sh:sparql [ {query} ; sh:minCount 1 ]"),
            "sh:minCount has no effect in a part of <x:S>",
        ),
        (&format!("sh:sparql [ {query} ; sh:ask 'ASK {{}}' ]"), "sh:ask has no effect"),
        (&format!("sh:target [ {query} ; sh:deactivated true ]"), "sh:deactivated has no effect"),
        ("sh:inversePath :p", "sh:inversePath has no effect in <x:S>"),
        ("sh:path [ sh:inversePath :p ; sh:minCount 1 ]", "sh:minCount has no effect"),
        ("sh:path [ sh:inversePath :p ; sh:oneOrMorePath :p ]", "sh:oneOrMorePath has no effect"),
        ("sh:optional true", "sh:optional has no effect"),
        ("sh:object :o", "sh:object has no effect"),
        (
            "sh:severity sh:Warning ; sh:property [ sh:path :p ; sh:minCount 1 ]",
            "sh:severity has no effect in <x:S>",
        ),
        ("sh:property [ sh:path :p ] {| sh:severity sh:Info |}", "take it from the property shape"),
        ("sh:targetClass :Van {| sh:deactivated true |}", "counts only on a constraint"),
        ("sh:class :C {| sh:minCount 1 |}", "sh:minCount has no effect in a part of <x:S>"),
        ("sh:class :C . << :S sh:class :D >> sh:deactivated true", "counts only on a constraint"),
        ("sh:class [ sh:datatype :d ]", "no target leads to a part of <x:S>"),
        ("sh:class :C . :T sh:class :D", "no target leads to <x:T>"),
        ("a sh:Nodeshape", "write sh:NodeShape"),
        (
            &format!(
                "sh:class :C . :f a sh:SPARQLFunction ; sh:parameter [ sh:path :x ] ; {query}"
            ),
            "are not run",
        ),
        (
            "sh:class :C . :K sh:validator [ sh:ask 'ASK {}' ]",
            "sh:validator has no effect in <x:K>",
        ),
        (":low 1 ; :high 2", "no validator for shapes without an sh:path"),
        ("sh:path :p ; :low 1", "lacks another parameter"),
    ] {
        let warnings = summary(&format!("{COMPONENT} :S sh:targetClass :Car ; {terms}")).warnings;
        assert!(
            !warnings.is_empty() && warnings.iter().all(|warning| warning.contains(says)),
            "{terms}: {warnings:?}"
        );
    }
}

#[test]
fn terms_in_their_places_are_not_named() {
    let shapes = format!(
        "{COMPONENT} :P sh:declare [ sh:prefix 'x' ; sh:namespace 'x:' ] .
        :Having a sh:SPARQLTargetType ; sh:parameter [ sh:path :has ; sh:optional false ] ; sh:select 'SELECT ?this {{ ?this $has [] }}' .
        :S a sh:NodeShape ; sh:target [ a :Having ; :has :p ] ; sh:severity sh:Info ; sh:or ([ sh:class :C ] [ sh:not :T ]) ;
            sh:sparql [ sh:prefixes :P ; sh:select 'SELECT $this {{ $this x:p 0 }}' ; sh:message 'zero' ; sh:deactivated false ] ;
            sh:property [ sh:path (:p [ sh:alternativePath (:q [ sh:inversePath :r ]) ]) ; :low 1 ; :high 2 ; sh:name 'p' ] .
        :T sh:pattern 'a' ; sh:flags 'i'"
    );
    let summary = summary(&shapes);
    assert_eq!([summary.warnings, summary.skipped], [[""; 0]; 2]);
}

#[test]
fn a_geometry_must_be_well_formed() {
    for (datatype, valid, invalid) in [
        ("geo:wktLiteral", "POINT(5 52)", "POINT(5"),
        ("geo:wktLiteral", "CIRCULARSTRING(0 0, 1 1, 2 0)", "a place"),
        ("geo:geoJSONLiteral", r#"{"type":"Point","coordinates":[5,52]}"#, r#"{"type":"Point"}"#),
    ] {
        let writes = [valid, invalid].map(|text| format!(":a :at '{text}'^^{datatype}"));
        let shapes = format!(":S sh:targetObjectsOf :at ; sh:datatype {datatype}");
        assert_eq!(
            passing(&shapes, writes.each_ref().map(String::as_str)),
            [true, false],
            "{valid}"
        );
    }

    let gml = r#"<gml:Point xmlns:gml="http://www.opengis.net/gml/3.2"><gml:pos>5 52</gml:pos></gml:Point>"#;
    for (datatype, text) in [("geo:gmlLiteral", gml), ("rdf:XMLLiteral", "<p>no place</p>")] {
        let shapes = format!(":S sh:targetObjectsOf :at ; sh:datatype {datatype}");
        assert_eq!(
            passing(&shapes, [&format!(":a :at '{text}'^^{datatype}")]),
            [true],
            "{datatype}"
        );
    }
}
