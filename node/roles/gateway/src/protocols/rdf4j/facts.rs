//! The facts in the body of a request, with the graphs that the request gives them.

use super::operation::base_iri;
use super::path::is_graph_store;
use super::selection::{Selection, stored_graph};
use crate::http::body::{self, Incoming};
use crate::http::negotiate::{GRAPHS, essence};
use crate::http::problem::{Malformed, Problem};
use crate::pipeline::exchange::Exchange;
use crate::pipeline::upload::{Forward, Upload, Uploaded};
use beam_client::Graphs;
use beam_rdf::isomorphism::has_blank_node;
use beam_rdf::read::{Format, Quad};
use beam_wire::Term;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use tokio::sync::mpsc;

/// Facts and their graphs. A fact has [`Graphs::All`] if neither the body nor a `context` names its
/// graph.
pub type Batch = Vec<([Term; 3], Graphs)>;

/// What the labels of blank nodes in a body mean.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Labels {
    /// The labels stand for new nodes.
    New,
    /// The labels name the nodes of the database.
    Stored,
    /// The same, in facts that are to be deleted.
    Deleted,
}

impl Labels {
    /// By the parameter `preserveNodeId`.
    pub fn of(exchange: &Exchange<'_>) -> Result<Labels, Problem> {
        Ok(if exchange.parameters.switch("preserveNodeId")? == Some(true) {
            Labels::Stored
        } else {
            Labels::New
        })
    }
}

/// Checks what the headers say of a body, and returns its facts, which are read as fast as they are
/// taken. Each fact is returned once for each graph of the selection, if that has any. `uploaded`
/// is filled in before the stream ends.
pub fn read<'e>(
    exchange: &'e Exchange<'e>,
    body: Incoming,
    labels: Labels,
    selection: &'e Selection,
    uploaded: &'e mut Uploaded,
) -> Result<BoxStream<'e, Result<Batch, Problem>>, Problem> {
    let upload = Upload::of(exchange, body)?;
    let loses_labels = labels != Labels::New && is_rdf_xml(exchange);
    let keeps_labels = labels != Labels::New && !loses_labels;
    let (batches, mut parsed) = mpsc::channel(1);
    let base = base_iri(exchange)?.or_else(|| own_graph(exchange, selection));
    let forward =
        Forward { base, keeps_labels, is_for_deleting: labels == Labels::Deleted, batches };

    let parsing = stream::once(async move {
        *uploaded =
            upload.forward(&forward).await.map_err(|problem| problem.about(Malformed::Data))?;
        Ok(Batch::new())
    });
    let checked =
        stream::poll_fn(move |context| parsed.poll_recv(context)).map(move |quads: Vec<Quad>| {
            if loses_labels && quads.iter().any(|quad| has_blank_node(&quad.fact, None)) {
                let detail =
                    "RDF/XML cannot name the blank nodes of the database: send another format";
                return Err(Problem::invalid(detail).about(Malformed::Data));
            }
            Ok(stream::iter(in_graphs(quads, selection)).map(Ok::<_, Problem>))
        });
    Ok(stream::select(parsing, checked.try_flatten()).boxed())
}

/// The graph into which a fact is inserted; none is the default graph.
pub fn destination(graphs: Graphs) -> Option<Term> {
    match graphs {
        Graphs::Named(name) => Some(name),
        _ => None,
    }
}

fn in_graphs(
    quads: Vec<Quad>,
    selection: &Selection,
) -> Box<dyn Iterator<Item = Batch> + Send + '_> {
    let one = |graph: Option<Term>| graph.map_or(Graphs::Default, Graphs::Named);
    if selection.graphs.is_empty() {
        let own = |Quad { fact, graph }| (fact, graph.map(stored_graph).map_or(Graphs::All, one));
        return Box::new(std::iter::once(quads.into_iter().map(own).collect()));
    }
    let copy = move |graph: &Option<Term>| {
        quads.iter().map(|quad| (quad.fact.clone(), one(graph.clone()))).collect()
    };
    Box::new(selection.graphs.iter().map(copy))
}

/// The IRI of the graph that a URL below `rdf-graphs` names. It is the base of the body, as it is
/// at `/store`.
fn own_graph(exchange: &Exchange<'_>, selection: &Selection) -> Option<String> {
    match selection.graphs.first()? {
        Some(Term::Iri(iri)) if is_graph_store(exchange) => Some(iri.clone()),
        _ => None,
    }
}

/// The parser of RDF/XML gives new labels to all blank nodes.
fn is_rdf_xml(exchange: &Exchange<'_>) -> bool {
    let Some(declared) = body::media_type(&exchange.head.headers) else { return false };
    GRAPHS.iter().any(|(known, format)| {
        *format == Format::RdfXml && essence(known) == declared.essence_str()
    })
}
