//! SHACL Core and SHACL-SPARQL.
//!
//! A shapes [`graph`] is [parsed](parse) into the [`model`]. Each step of a path, each test of a value and each [query](sparql) becomes a
//! pattern, which the engine compiles. The [`validator`] runs these for thousands of nodes at a time, to [`check`] either all targets or
//! those that a [write](mod@write) has [`affected`]. So validation has the access paths, the limits and the read set of any query. It sees
//! only stated facts. [`report`] turns what it finds into RDF.

mod affected;
mod check;
mod graph;
mod matches;
mod model;
mod parse;
mod report;
mod sparql;
mod validator;
mod write;

pub use model::Shapes;
pub use write::{Affected, Write};

use crate::compile::prepared::prepare;
use crate::context::{Context, Options};
use crate::count::count_up_to;
use crate::dataset::Dataset;
use crate::{CHUNK_BYTES, Data, Event, Query, QueryError, Result, Summary};
use async_fn_stream::try_fn_stream;
use beam_rdf::convert::from_oxrdf;
use beam_sparql::algebra::{Form, TermPattern, TriplePattern};
use beam_wire::command::Builder;
use beam_wire::message::api::{QueryReply, Shape};
use beam_wire::settings::{DEFAULT_GRAPH, UNION_GRAPH};
use beam_wire::shacl::{RESULTS_MAX, SH};
use beam_wire::{Term, codec};
use futures::stream::BoxStream;
use std::sync::atomic::Ordering::Relaxed;
use validator::Validator;

/// The work of adding a triple to a shapes graph, in nanoseconds.
const TRIPLE_STEPS: usize = 2000;

/// Validates the default graph of a CONSTRUCT against the shapes in its template.
pub fn validate<'a>(query: &'a Query, data: &'a dyn Data, options: Options) -> BoxStream<'a, Result<Event>> {
    Box::pin(try_fn_stream(move |out| async move {
        let Form::Construct(template) = &query.algebra.form else {
            return Err(QueryError::Invalid("a validation needs a CONSTRUCT whose template has the shapes".into()));
        };
        // Any data conforms to a wrong file.
        if !template.iter().any(is_of_shacl) {
            return Err(QueryError::Invalid(format!("there are no shapes: give a document with terms of <{SH}>")));
        }
        let dataset = Dataset::of(&query.algebra, &options.limits);
        // The report has an order of its own.
        let mut cx = Context::new(data, Options { repeatable: false, ..options }, dataset);
        cx.memory.include(2 * query.footprint.bytes);
        check_graph_exists(&cx, query).await?;
        let mut meter = cx.meter("its shapes");
        meter.prepare_for(TRIPLE_STEPS * template.len()).await?;
        let shapes = meter.run(|meter| parse::shapes(template.iter().filter_map(stated), meter)).await?;
        let _held = meter.into_held();
        let prepared = prepare(&mut cx, &query.algebra, &shapes.patterns).await?;
        let results = Validator::new(&cx, &shapes, &prepared)?.check_all(RESULTS_MAX).await?;
        out.emit(Event::Head(Shape::Graph)).await;
        let (mut chunk, mut bytes) = (Vec::new(), 0);
        let mut triples = report::triples(&shapes, results.is_empty(), results).peekable();
        while let Some(triple) = triples.next() {
            bytes += Builder::bytes_of(&triple, None);
            chunk.push(triple);
            if bytes >= CHUNK_BYTES || triples.peek().is_none() {
                cx.work(std::mem::take(&mut bytes) / 16).await;
                out.emit(Event::Rows(codec::encode(&QueryReply::Triples(std::mem::take(&mut chunk))).into())).await;
            }
        }
        out.emit(Event::End(Summary { facts: cx.facts.load(Relaxed), ..Summary::default() })).await;
        Ok(())
    }))
}

/// A misspelt graph has no facts, and would conform to most shapes.
async fn check_graph_exists(cx: &Context<'_>, query: &Query) -> Result<()> {
    let Some([graph]) = query.algebra.dataset.as_ref().map(|dataset| &dataset.default[..]) else { return Ok(()) };
    if [DEFAULT_GRAPH, UNION_GRAPH].contains(&graph.as_str()) {
        return Ok(());
    }
    let is_empty = count_up_to(cx, [None; 3], &cx.dataset.default, 0).await?.is_some();
    if is_empty {
        let message = format!("the graph {graph} does not exist: it has no facts to validate. Check its name");
        return Err(QueryError::Invalid(message));
    }
    Ok(())
}

/// As in any template, a triple with a variable is left out.
fn stated(triple: &TriplePattern) -> Option<[Term; 3]> {
    let term = |term: &TermPattern| match term {
        TermPattern::Blank(node) => Some(Term::Blank(node.as_str().into())),
        other => from_oxrdf(other.ground()?).ok(),
    };
    Some([term(&triple.subject)?, term(&triple.predicate.clone().into())?, term(&triple.object)?])
}

fn is_of_shacl(TriplePattern { predicate, object, .. }: &TriplePattern) -> bool {
    predicate.as_str().starts_with(SH) || matches!(object, TermPattern::Iri(iri) if iri.as_str().starts_with(SH))
}
