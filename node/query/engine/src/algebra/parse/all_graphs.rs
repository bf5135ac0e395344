//! Marks the triples that an update deletes from every graph that has them.

use beam_sparql::algebra::{Name, Operation, Quads};
use oxrdf::NamedNode;

/// The graph of such triples. An IRI has no space.
pub const NAME: &str = "all graphs";

/// Makes the triples that an operation deletes without a graph reach all graphs.
pub fn delete_from_all_graphs(operation: &mut Operation) {
    let deleted = match operation {
        Operation::DeleteData(data) => data,
        Operation::Modify(modify) => &mut modify.delete,
        _ => return,
    };
    for quads in
        deleted.iter_mut().filter(|quads| quads.graph.is_none() && !quads.triples.is_empty())
    {
        quads.graph = Some(Name::Iri(NamedNode::new_unchecked(NAME)));
    }
}

/// Whether triples are deleted from all graphs.
pub fn is_in_all_graphs(quads: &Quads) -> bool {
    quads.graph.as_ref().is_some_and(is_all_graphs)
}

pub fn is_all_graphs(graph: &Name) -> bool {
    matches!(graph, Name::Iri(iri) if iri.as_str() == NAME)
}
