//! What the validation of a write reads, and so which other writes it conflicts with.

use crate::testing::{Memory, env, run};
use crate::{Affected, Limits, QueryError, Write};
use beam_rdf::convert::from_quad;
use beam_wire::command::{AccessPath, Builder, Transact};
use beam_wire::settings::SHAPES_GRAPH;
use beam_wire::shacl::Violation;
use beam_wire::{Epoch, Fact, LogIndex, TransactionId};
use oxrdf::Quad;
use oxrdfio::{RdfFormat, RdfParser};
use std::collections::BTreeSet;

/// A catalogue whose items have a unique key, and name their catalogue.
const SHAPES: &str = "
    :S sh:targetSubjectsOf :item ; sh:property [ sh:path :item ; sh:class :Item ; sh:minCount 1 ] .
    :T sh:targetClass :Item ; sh:property [ sh:path :in ; sh:node :S ] ;
        sh:sparql [ sh:select 'SELECT $this { $this <x:code> ?code . ?other <x:code> ?code ; a <x:Item> FILTER(?other != $this) }' ]";

#[test]
fn writers_of_different_items_do_not_conflict() {
    let items = String::from_iter((0..10).map(|number| item(number, number)));
    let stored = Memory::new(quads(&format!("{items} <{SHAPES_GRAPH}> {{ {SHAPES} }}")));
    let reads = validate(&stored, &item(20, 20)).unwrap();

    assert!(reads.is_disjoint(&written_paths(&item(21, 21))));
    assert!(!reads.is_disjoint(&written_paths(&item(21, 20))), "two writers of one key must conflict");

    let refusal = validate(&stored, &item(20, 7)).unwrap_err();
    assert!(Violation::of(&refusal.into()).is_some());
}

fn item(number: u32, code: u32) -> String {
    format!(":all :item :i{number} . :i{number} a :Item ; :code {code} ; :in :all . ")
}

/// Returns the read set of an insert.
fn validate(stored: &Memory, facts: &str) -> Result<BTreeSet<u64>, QueryError> {
    let insert = transaction(facts);
    let mut write = Write::clearing(&[], &Limits::default());
    write.add(&insert.terms, &insert.term_ids(), &[], &insert.inserts)?;
    run(async {
        let shape_facts = write.shape_facts(stored).await?;
        let shapes = write.shapes(&shape_facts, stored, Limits::default(), &env()).await?;
        let reads = write.validate(&shapes, &Affected::ByWrite, stored, Limits::default(), &env()).await?;
        Ok(reads.into_iter().collect())
    })
}

fn written_paths(facts: &str) -> BTreeSet<u64> {
    let insert = transaction(facts);
    let ids = insert.term_ids();
    let paths = |Fact { subject, predicate, object, graph }| {
        AccessPath::classes([subject, predicate, object, graph].map(|term| term.point()))
    };
    insert.inserts.iter().flat_map(|fact| paths(fact.fact(&ids))).collect()
}

fn transaction(facts: &str) -> Transact {
    let mut builder = Builder::new();
    for quad in quads(facts) {
        builder.insert(from_quad(quad).unwrap().fact, None).unwrap();
    }
    builder.build(Epoch(1), TransactionId::new(LogIndex(1), 1), LogIndex(1), Vec::new())
}

fn quads(trig: &str) -> Vec<Quad> {
    let text = format!("PREFIX : <x:> PREFIX sh: <http://www.w3.org/ns/shacl#> {trig}");
    RdfParser::from_format(RdfFormat::TriG).for_slice(&text).map(Result::unwrap).collect()
}
