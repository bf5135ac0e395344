//! Validation of data in memory. `tests/program/queries/` has the tests that need a cluster.

mod generated;
mod jena;
mod reads;
mod skip;
mod terms;
mod vocabulary;

use crate::{Affected, Validation, Write};
use beam_engine::testing::{Memory, env, run};
use beam_engine::{Event, Limits, Options, Remote, Result};
use beam_rdf::convert::from_quad;
use beam_wire::command::{Builder, Transact};
use beam_wire::message::api::QueryReply;
use beam_wire::message::request;
use beam_wire::settings::SHAPES_GRAPH;
use beam_wire::shacl::{ValidationReport, Violation};
use beam_wire::{Epoch, LogIndex, Term, TransactionId, codec};
use futures::TryStreamExt;
use oxrdf::{NamedNode, Quad};
use oxrdfio::{RdfFormat, RdfParser};
use std::collections::BTreeSet;

const PREFIXES: &str =
    "PREFIX : <x:> PREFIX sh: <http://www.w3.org/ns/shacl#> PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>
    PREFIX rdf: <http://www.w3.org/1999/02/22-rdf-syntax-ns#> PREFIX geo: <http://www.opengis.net/ont/geosparql#>";

/// Each call gives the blank nodes new labels.
fn quads(trig: &str) -> Vec<Quad> {
    let text = format!("{PREFIXES} {trig}");
    let parsed = RdfParser::from_format(RdfFormat::TriG).for_slice(&text);
    parsed.map(|quad| quad.unwrap_or_else(|error| panic!("{error} in {trig}"))).collect()
}

fn triples(quads: &[Quad]) -> Vec<[Term; 3]> {
    quads.iter().map(|quad| from_quad(quad.clone()).unwrap().fact).collect()
}

/// A database with some data and some stored shapes.
fn database(data: &[Quad], shapes: &[Quad]) -> Memory {
    let stored = |quad: &Quad| Quad {
        graph_name: NamedNode::new_unchecked(SHAPES_GRAPH).into(),
        ..quad.clone()
    };
    Memory::new(shapes.iter().map(stored).chain(data.iter().cloned()))
}

fn transaction(deletes: &[Quad], inserts: &[Quad]) -> Transact {
    let mut builder = Builder::new();
    for quad in deletes.iter().map(|quad| from_quad(quad.clone()).unwrap()) {
        builder.delete(quad.fact, quad.graph).unwrap();
    }
    for quad in inserts.iter().map(|quad| from_quad(quad.clone()).unwrap()) {
        builder.insert(quad.fact, quad.graph).unwrap();
    }
    builder.build(Epoch(1), TransactionId::new(LogIndex(1), 1), LogIndex(1), Vec::new())
}

/// Validates what a write affects, and returns the read set.
fn validate_write(stored: &Memory, transaction: &Transact) -> Result<BTreeSet<u64>> {
    let mut write = Write::clearing(&[], &Limits::default());
    write.add(
        &transaction.terms,
        &transaction.term_ids(),
        &transaction.deletes,
        &transaction.inserts,
    )?;
    run(async {
        let shape_facts = write.shape_facts(stored).await?;
        let shapes = write.shapes(&shape_facts, stored, Limits::default(), &env()).await?;
        let reads =
            write.validate(&shapes, &Affected::ByWrite, stored, Limits::default(), &env()).await?;
        Ok(reads.into_iter().collect())
    })
}

/// The report with which a write is refused. None if it passes.
fn refusal(stored: &Memory, transaction: &Transact) -> Option<ValidationReport> {
    let error = validate_write(stored, transaction).err()?;
    Some(Violation::of(&error.clone().into()).unwrap_or_else(|| panic!("{error}")).report)
}

/// Validates all graphs with the shapes of a request.
fn validate_all(data: &[Quad], shapes: &[Quad]) -> Result<ValidationReport> {
    let env = env();
    let limits = Limits::default().with_union(true);
    let source = Memory::new(data.iter().cloned());
    let data = Remote { source: &source, facts_max: limits.facts_max, sizes: env.sizes().clone() };
    run(async {
        let validation = Validation::decode(
            &request::Validation::new(&triples(shapes), None),
            None,
            &limits,
            &env,
        )
        .await?;
        let mut events = crate::validate(&validation, &data, Options::new(&env, limits));
        let mut report = ValidationReport::default();
        while let Some(event) = events.try_next().await? {
            if let Event::Rows(chunk) = event
                && let QueryReply::Triples(triples) = codec::decode(&chunk).unwrap()
            {
                report.triples.extend(triples);
            }
        }
        Ok(report)
    })
}

/// Whether some shapes let each of some inserts into an empty database. A whole validation must say
/// the same.
#[track_caller]
fn passing<const N: usize>(shapes: &str, inserts: [&str; N]) -> [bool; N] {
    let shapes = quads(&format!("{shapes} ."));
    let conforms = |data: &[Quad]| validate_all(data, &shapes).unwrap().conforms();
    assert!(conforms(&[]), "the shapes graph itself must not have to conform");

    inserts.map(|facts| {
        let inserted = quads(&format!("{facts} ."));
        let passes = refusal(&database(&[], &shapes), &transaction(&[], &inserted)).is_none();
        assert_eq!(
            passes,
            conforms(&inserted),
            "the write of {facts} differs from a whole validation"
        );
        passes
    })
}
