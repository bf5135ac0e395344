//! With `skip-unusable-shapes`, what cannot run is left out, and all else stays in force.

use super::{database, passing, quads, refusal, transaction, validate_all};
use beam_engine::testing::on_a_query_thread;

const SKIP: &str = "<urn:beam:config> <urn:beam:skip-unusable-shapes> true .";
const USABLE: &str = ":S sh:targetClass :Car ; sh:property [ sh:path :seats ; sh:minCount 1 ] .";

#[test]
fn each_kind_of_obstacle_is_skipped_alone() {
    on_a_query_thread(skip_each_obstacle);
}

fn skip_each_obstacle() {
    let deep = String::from_iter((0..200).map(|n| format!(":D{n} sh:node :D{} . ", n + 1)));
    for (unusable, says) in [
        (":S sh:property [ sh:path :seats ; sh:pattern '(?<=a)b' ]", "with the path <x:seats>"),
        (":S sh:sparql [ sh:select 'SELECT $this { FILTER(<x:function>($this)) }' ]", "x:function"),
        (":S sh:sparql [ sh:select 'SELECT {' ]", "in its query"),
        (":S sh:property :elsewhere", "a shape with an sh:path"),
        (":S sh:closed true ; sh:property :elsewhere", "an sh:path"),
        (":S sh:property [ sh:path 1 ; sh:class :None ]", "no path of SHACL"),
        (":S sh:property [ sh:path :owner ; sh:mincount 1 ]", "write sh:minCount"),
        (":S sh:closed 'true'", "without quotes"),
        (":S sh:closed sh:ByTypes", "sh:ByTypes is not supported"),
        (":S sh:property [ sh:path :seats ; sh:singleLine true ]", "sh:singleLine has no effect"),
        (":T sh:targetclass :Car ; sh:class :None", "write sh:targetClass"),
        (":T <https://www.w3.org/ns/shacl#targetClass> :Car", "is no term of SHACL"),
        (":Car a sh:Nodeshape ; sh:class :None", "write sh:NodeShape"),
        (":S sh:closed '1'^^<http://www.w3.org/2001/XMLSchema#boolean>", "without quotes"),
        (":S sh:node ([ sh:class :None ])", "a list is no shape"),
        (":S sh:node :Adress", "not defined"),
        (":S sh:or (:Adress [ sh:class :None ])", "not defined"),
        (":S sh:property [ sh:path :owner ; sh:qualifiedMinCount 1 ]", "sh:qualifiedValueShape"),
        (":S <http://www.w3.org/ns/shacl/class> :None", "is no term of SHACL"),
        (":S sh:js []", "sh:js is not supported"),
        (":S sh:not :S", "refers to itself"),
        (
            ":S sh:target [ sh:select 'SELECT ?this { ?this ?p ?o FILTER(<x:function>(?o)) }' ]",
            "x:function",
        ),
        (":S sh:targetClass 1", "must be an IRI"),
        (&format!("{deep} :S sh:node :D0"), "nested more than"),
    ] {
        let shapes = format!("{USABLE} {unusable}");
        let error = validate_all(&[], &quads(&format!("{shapes} ."))).unwrap_err().to_string();
        assert!(error.contains(says) && error.contains("skip-unusable-shapes"), "{error}");

        let shapes = format!("{SKIP} {shapes}");
        assert_eq!(
            passing(&shapes, [":car a :Car ; :seats 2", ":car a :Car"]),
            [true, false],
            "{unusable}"
        );
        let skipped = validate_all(&[], &quads(&format!("{shapes} ."))).unwrap().skipped();
        assert!(skipped.iter().any(|reason| reason.contains(says)), "{skipped:?}");
    }
}

#[test]
fn terms_that_check_nothing_are_no_obstacles() {
    let shapes = format!(
        "{USABLE} :S sh:severity sh:Info ; sh:rule [ sh:subject sh:this ] ; sh:closed false ;
            <http://datashapes.org/dash#viewer> :table ; <http://www.w3.org/2002/07/owl#imports> :o .
        :report sh:conforms false . :Off sh:deactivated true ; sh:mincount 1 ."
    );
    assert!(validate_all(&[], &quads(&shapes)).unwrap().conforms());
}

#[test]
fn the_negation_of_a_weakened_shape_refuses_nothing() {
    let wreck = ":Wreck sh:property [ sh:path :state ; sh:minCount 1 ; sh:pattern '(?<=a)b' ] .";
    for negation in [
        "sh:not :Wreck",
        "sh:not [ sh:node :Wreck ]",
        "sh:xone (:Wreck [ sh:class :Car ])",
        "sh:property [ sh:path [ sh:zeroOrOnePath :tows ] ; sh:qualifiedValueShape :Wreck ; \
         sh:qualifiedMaxCount 0 ]",
    ] {
        let shapes = format!("{SKIP} {USABLE} {wreck} :S {negation}");
        let writes = [":car a :Car ; :seats 2 ; :state 'new'", ":car a :Car ; :state 'new'"];
        assert_eq!(passing(&shapes, writes), [true, false], "{negation}");
    }
    assert_eq!(
        passing(
            &format!("{SKIP} {wreck} :S sh:targetClass :Car ; sh:node :Wreck"),
            [":car a :Car"]
        ),
        [false]
    );
}

#[test]
fn the_setting_of_the_database_counts_for_writes_and_requests() {
    let setting = quads(&format!("<urn:beam:config> {{ {SKIP} }}"));
    let shapes = quads(&format!(
        "{USABLE} :S sh:sparql [ sh:select 'SELECT $this {{ FILTER(<x:function>()) }}' ] ."
    ));
    assert_eq!(validate_all(&setting, &shapes).unwrap().skipped().len(), 1);

    let stored = database(&setting, &shapes);
    let passes = |facts| refusal(&stored, &transaction(&[], &quads(facts))).is_none();
    assert_eq!([":car a :Car ; :seats 2 .", ":car a :Car ."].map(passes), [true, false]);
}
