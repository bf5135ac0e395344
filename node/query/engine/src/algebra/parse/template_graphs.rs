//! Gives the triples of an update that name no graph those of its request, as RDF4J's
//! `insert-graph-uri` and `remove-graph-uri` do.

use crate::limits::meter::Meter;
use crate::{QueryError, Result};
use beam_rdf::convert::check_iri;
use beam_sparql::algebra::{Graphs, Name, Operation, Quads, TriplePattern};
use beam_wire::message::request::TemplateGraphs;

/// GRAPH and WITH take precedence.
pub(super) fn give(
    graphs: &TemplateGraphs,
    operation: &mut Operation,
    meter: &Meter<'_>,
) -> Result<()> {
    let TemplateGraphs { insert, delete } = graphs;
    match operation {
        Operation::InsertData(data) => place(data, insert.as_slice(), meter),
        Operation::DeleteData(data) => place(data, delete, meter),
        Operation::Modify(modify) => {
            place(&mut modify.delete, delete, meter)?;
            place(&mut modify.insert, insert.as_slice(), meter)
        }
        Operation::Clear(Graphs::Default | Graphs::Named | Graphs::All) if !delete.is_empty() => {
            let why = "remove-graph-uri does not restrict CLEAR and DROP: write CLEAR GRAPH, or \
                       send the update without it";
            Err(QueryError::Invalid(why.into()))
        }
        _ => Ok(()),
    }
}

/// Repeats the triples without a graph in each of some graphs.
fn place(template: &mut Vec<Quads>, graphs: &[String], meter: &Meter<'_>) -> Result<()> {
    if graphs.is_empty() {
        return Ok(());
    }
    let unplaced = template.extract_if(.., |quads| quads.graph.is_none());
    let triples = Vec::from_iter(unplaced.flat_map(|quads| quads.triples));
    let bytes: usize =
        triples.iter().map(|triple| size_of::<TriplePattern>() + triple.bytes()).sum();

    for graph in graphs.iter().filter(|_| !triples.is_empty()) {
        meter.take(size_of::<Quads>() + graph.len() + bytes)?;
        meter.spend(super::IRI_BYTE_STEPS * graph.len() + bytes)?;
        let graph = Some(Name::Iri(check_iri(graph).map_err(QueryError::Invalid)?));
        template.push(Quads { graph, triples: triples.clone() });
    }
    Ok(())
}
