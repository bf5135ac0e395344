//! What the validation of a write reads, and so which other writes it conflicts with.

use super::{database, quads, refusal, transaction, validate_write};
use beam_wire::Fact;
use beam_wire::command::{AccessPath, Transact};
use std::collections::BTreeSet;

/// A catalogue whose items have a unique key, and name their catalogue.
const SHAPES: &str = "
    :S sh:targetSubjectsOf :item ; sh:property [ sh:path :item ; sh:class :Item ; sh:minCount 1 ] .
    :T sh:targetClass :Item ; sh:property [ sh:path :in ; sh:node :S ] ;
        sh:sparql [ sh:select 'SELECT $this { $this <x:code> ?code . ?other <x:code> ?code ; a <x:Item> FILTER(?other != $this) }' ] .";

#[test]
fn writers_of_different_items_do_not_conflict() {
    let items = quads(&String::from_iter((0..10).map(|number| item(number, number))));
    for vocabulary in ["", ":Item rdfs:subClassOf [] . :sample a :Item ; :code 99 ."] {
        let stored = database(&items, &quads(&format!("{SHAPES} {vocabulary}")));
        let reads = validate_write(&stored, &insert(20, 20)).unwrap();

        assert!(reads.is_disjoint(&written_paths(&insert(21, 21))));
        assert!(
            !reads.is_disjoint(&written_paths(&insert(21, 20))),
            "two writers of one key must conflict"
        );
        assert!(refusal(&stored, &insert(20, 7)).is_some());
    }
}

#[test]
fn a_pattern_without_the_focus_node_matters_only_if_a_write_changes_its_rows() {
    let query = "SELECT $this { ?p a/rdfs:subClassOf* <x:Secret> . $this ?p ?o }";
    let shapes = format!(
        ":S sh:targetClass :Item ; sh:sparql [ sh:select '{query}' ] . :Pin rdfs:subClassOf \
         :Secret ."
    );
    let stored = database(&quads(&item(1, 1)), &quads(&shapes));

    let reads = validate_write(&stored, &insert(20, 20)).unwrap();
    assert!(
        reads.is_disjoint(&written_paths(&insert(21, 21))),
        "the write has checked all targets"
    );
    assert!(refusal(&stored, &transaction(&[], &quads(":code a :Pin ."))).is_some());
}

fn item(number: u32, code: u32) -> String {
    format!(":all :item :i{number} . :i{number} a :Item ; :code {code} ; :in :all . ")
}

fn insert(number: u32, code: u32) -> Transact {
    transaction(&[], &quads(&item(number, code)))
}

fn written_paths(insert: &Transact) -> BTreeSet<u64> {
    let ids = insert.term_ids();
    let paths = |Fact { subject, predicate, object, graph }| {
        AccessPath::classes([subject, predicate, object, graph].map(|term| term.point()))
    };
    insert.inserts.iter().flat_map(|fact| paths(fact.fact(&ids))).collect()
}
