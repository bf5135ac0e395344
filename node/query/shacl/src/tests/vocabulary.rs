//! Targets, `sh:class`, paths and queries see the facts that are published beside the shapes.

use super::{database, passing, quads, refusal, transaction, validate_all};

const CARS: &str = ":Van rdfs:subClassOf :Car . :sample a :Van ; :seats 0 .";
const IS_CAR: &str = "a/rdfs:subClassOf* <x:Car>";

#[test]
fn queries_see_the_published_classes() {
    let writes = [
        ":v a :Van ; :seats 0",
        ":v a :Van ; :seats 1",
        ":v a :Mini ; :seats 0 . :Mini rdfs:subClassOf :Van",
    ];
    let component = format!(
        ":NoSeats a sh:ConstraintComponent ; sh:parameter [ sh:path :never ] ;
            sh:validator [ sh:ask 'ASK {{ FILTER NOT EXISTS {{ $value {IS_CAR} ; <x:seats> $never }} }}' ] ."
    );
    for shape in [
        format!(
            ":S sh:targetClass :Car ; sh:sparql [ sh:select 'SELECT $this {{ $this {IS_CAR} ; \
             <x:seats> 0 }}' ]"
        ),
        format!(
            ":S sh:target [ sh:select 'SELECT ?this {{ ?this {IS_CAR} }}' ] ; sh:path :seats ; \
             sh:minInclusive 1"
        ),
        format!(
            ":S sh:targetNode [ sh:select 'SELECT ?x {{ ?x {IS_CAR} }}' ] ; sh:path :seats ; \
             sh:minInclusive 1"
        ),
        format!("{component} :S sh:targetSubjectsOf :seats ; :never 0"),
    ] {
        assert_eq!(passing(&format!("{CARS} {shape}"), writes), [false, true, false], "{shape}");
    }
}

#[test]
fn a_negated_query_and_a_path_accept_a_published_subclass() {
    for constraint in [
        format!(
            "sh:sparql [ sh:select 'SELECT $this {{ FILTER NOT EXISTS {{ $this {IS_CAR} }} }}' ]"
        ),
        "sh:path (rdf:type [ sh:zeroOrMorePath rdfs:subClassOf ]) ; sh:hasValue :Car".into(),
        "sh:class :Car".into(),
    ] {
        let shapes = format!("{CARS} :S sh:targetObjectsOf :drives ; {constraint}");
        let writes =
            [":ann :drives :v . :v a :Van", ":ann :drives :sample", ":ann :drives :v . :v a :Boat"];
        assert_eq!(passing(&shapes, writes), [true, true, false], "{constraint}");
    }
}

#[test]
fn published_properties_and_values_count_once() {
    let vocabulary = ":width rdfs:subPropertyOf :size . :metre :measures :length ; :factor [ \
                      :exponent 1 ] . :gram :measures :mass .";
    let by_property =
        "SELECT $this { $this ?p ?size . ?p rdfs:subPropertyOf+ <x:size> FILTER(?size < 0) }";
    let counted = "SELECT $this { $this <x:unit> ?u OPTIONAL { ?u <x:measures> ?kind } } \
                   HAVING(COUNT(?kind) != 1)";
    let shapes = format!(
        "{vocabulary} :S sh:targetSubjectsOf :unit ; sh:sparql [ sh:select '{by_property}' ], [ sh:select '{counted}' ] ;
            sh:property [ sh:path (:unit :measures) ; sh:hasValue :length ; sh:maxCount 1 ] ;
            sh:property [ sh:path (:unit :factor :exponent) ; sh:minCount 1 ]"
    );
    let writes = [
        ":box :unit :metre ; :width 1",
        ":box :unit :metre . :metre :measures :length",
        ":box :unit :metre ; :width -1",
        ":box :unit :gram",
        ":box :unit :metre . :metre :measures :time",
    ];
    assert_eq!(passing(&shapes, writes), [true, true, false, false, false]);
}

#[test]
fn a_write_finds_the_nodes_behind_a_published_step() {
    let query = "SELECT $this { $this a/rdfs:subClassOf*/<x:isBanned> true }";
    let path = "(rdf:type rdfs:subClassOf :isBanned)";
    for constraint in
        [format!("sh:sparql [ sh:select '{query}' ]"), format!("sh:path {path} ; sh:maxCount 0")]
    {
        let shapes = quads(&format!("{CARS} :S sh:targetSubjectsOf :seats ; {constraint} ."));
        let stored = database(&quads(":v a :Van ; :seats 2 ."), &shapes);
        let report = refusal(&stored, &transaction(&[], &quads(":Car :isBanned true .")))
            .expect(&constraint);
        assert_eq!(
            Vec::from_iter(report.results().into_iter().map(|own| own.focus)),
            [beam_wire::Term::Iri("x:v".into())]
        );
    }
}

#[test]
fn a_published_node_is_a_target_only_through_the_data() {
    let writes = [":ann :likes :sample . :sample :colour :red", ":sample a :Van"];
    for target in [
        "sh:targetClass :Car".into(),
        format!("sh:target [ sh:select 'SELECT ?this {{ ?this {IS_CAR} }}' ]"),
    ] {
        let shapes = format!("{CARS} :S {target} ; sh:path :seats ; sh:minInclusive 1");
        assert_eq!(passing(&shapes, writes), [true, false], "{target}");
    }
    let by_seats = "sh:target [ sh:select 'SELECT ?this { ?this <x:seats> ?seats }' ]";
    assert_eq!(
        passing(&format!("{CARS} :S {by_seats} ; sh:path :seats ; sh:minInclusive 1"), writes),
        [true, false]
    );

    for target in [
        "sh:targetObjectsOf :seats",
        "sh:target [ sh:select 'SELECT ?this { ?car <x:seats> ?this }' ]",
    ] {
        let shapes = format!("{CARS} :S {target} ; sh:minInclusive 1");
        assert_eq!(passing(&shapes, [":v :seats 1", ":v :seats 0"]), [true, false], "{target}");
    }
}

#[test]
fn a_pattern_inside_of_graph_sees_only_the_data() {
    let query = "SELECT $this { $this <x:seats> ?n GRAPH <urn:x-arq:DefaultGraph> { ?other \
                 <x:seats> ?n } FILTER(?other != $this) }";
    let shapes =
        format!("{CARS} :S sh:targetSubjectsOf :seats ; sh:sparql [ sh:select '{query}' ]");
    assert_eq!(passing(&shapes, [":v :seats 0", ":v :seats 0 . :w :seats 0"]), [true, false]);
}

#[test]
fn one_file_may_be_both_the_data_and_the_shapes() {
    let file = ":ann a :Person ; :address [ :zip 1 ] .
        :S sh:targetClass :Person ; sh:property [ sh:path :address ; sh:minCount 1 ; sh:maxCount 1 ] ;
            sh:sparql [ sh:select 'SELECT $this { $this <x:address> ?one, ?other FILTER(?one != ?other) }' ]";
    let without_shapes = ":ann a :Person ; :address [ :zip 1 ]";
    assert_eq!(passing(file, [file, without_shapes, ":ann a :Person"]), [true, false, true]);

    // Without the rest of the copy, the published address is a second one.
    let shapes = quads(&format!("{file} ."));
    let data = quads(&format!("{file} ."));
    let target = quads(":S sh:targetClass :Person .");
    assert!(refusal(&database(&data, &shapes), &transaction(&target, &[])).is_some());
    let rest = Vec::from_iter(data.iter().filter(|quad| !target.contains(quad)).cloned());
    assert!(!validate_all(&rest, &shapes).unwrap().conforms());
}
