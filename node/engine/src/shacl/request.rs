//! Validates a graph with the shapes of a request.

use super::validator::Validator;
use super::{parse, report};
use crate::Limits;
use crate::compile::prepared::prepare;
use crate::context::{Context, Options};
use crate::count::count_up_to;
use crate::dataset::Dataset;
use crate::parse::{Footprint, given_dataset, metered};
use crate::task::empty_query;
use crate::{CHUNK_BYTES, Data, Event, Query, QueryError, Result, Summary};
use async_fn_stream::try_fn_stream;
use beam_rdf::convert::{check_iri, from_oxrdf};
use beam_sparql::algebra::{self, Form, TermPattern, TriplePattern};
use beam_wire::command::Builder;
use beam_wire::env::Env;
use beam_wire::message::api::{QueryReply, Shape};
use beam_wire::message::{request, scope};
use beam_wire::settings::{DEFAULT_GRAPH, UNION_GRAPH};
use beam_wire::shacl::{RESULTS_MAX, SH};
use beam_wire::{Term, codec};
use futures::stream::BoxStream;
use std::sync::atomic::Ordering::Relaxed;

/// The work of adding a triple to a shapes graph, in nanoseconds.
const TRIPLE_STEPS: usize = 2000;
/// The work of decoding and checking one byte of a triple, in nanoseconds.
const BYTE_STEPS: usize = 8;

/// Shapes, and the dataset whose default graph they validate.
pub struct Validation {
    shapes: Vec<[Term; 3]>,
    dataset: Option<algebra::Dataset>,
    footprint: Footprint,
}

impl Validation {
    /// A dataset that is `given` beside the request takes precedence over its graph.
    pub async fn decode(
        request: &request::Validation,
        given: Option<&scope::Dataset>,
        limits: &Limits,
        env: &Env,
    ) -> Result<Validation> {
        let invalid = |why: String| QueryError::Invalid(format!("the shapes are not valid RDF: {why}"));
        let decoding = metered(limits, env, |meter| {
            let mut shapes = Vec::new();
            for triple in request.triples() {
                let triple = triple.map_err(|error| invalid(error.to_string()))?;
                let bytes = Builder::bytes_of(&triple, None);
                meter.take(size_of_val(&triple) + bytes)?;
                meter.spend(BYTE_STEPS * bytes)?;
                triple.iter().try_for_each(Term::check).map_err(|error| invalid(error.to_string()))?;
                triple[1].can_be_predicate().map_err(|error| invalid(error.to_string()))?;
                shapes.push(triple);
            }
            Ok((shapes, given_dataset(given, meter)?))
        });
        let ((shapes, given), footprint) = decoding.await?;

        let graph = request.graph.as_deref().map(check_iri).transpose().map_err(QueryError::Invalid)?;
        let own = graph.map(|graph| algebra::Dataset { default: vec![graph], named: Some(Vec::new()) });
        Ok(Validation { shapes, dataset: given.or(own), footprint })
    }

    /// Takes the shapes from the template of a CONSTRUCT.
    pub fn of_template(Query { algebra, footprint, .. }: Query) -> Result<Validation> {
        let Form::Construct(template) = &algebra.form else {
            return Err(QueryError::Invalid("a validation needs a CONSTRUCT whose template has the shapes".into()));
        };
        Ok(Validation { shapes: template.iter().filter_map(stated).collect(), dataset: algebra.dataset, footprint })
    }
}

/// Streams the report.
pub fn validate<'a>(validation: &'a Validation, data: &'a dyn Data, options: Options) -> BoxStream<'a, Result<Event>> {
    Box::pin(try_fn_stream(move |out| async move {
        // Any data conforms to a wrong file.
        if !validation.shapes.iter().any(is_of_shacl) {
            return Err(QueryError::Invalid(format!("there are no shapes: give a document with terms of <{SH}>")));
        }

        let query = &empty_query(validation.dataset.clone());
        let dataset = Dataset::of(query, &options.limits);
        // The report has an order of its own.
        let mut cx = Context::new(data, Options { repeatable: false, ..options }, dataset);
        cx.memory.include(2 * validation.footprint.bytes);
        check_graph_exists(&cx, query).await?;
        let mut meter = cx.meter("its shapes");
        meter.prepare_for(TRIPLE_STEPS * validation.shapes.len()).await?;
        let shapes = meter.run(|meter| parse::shapes(validation.shapes.iter().cloned(), meter)).await?;
        let _held = meter.into_held();
        let prepared = prepare(&mut cx, query, &shapes.patterns).await?;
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
async fn check_graph_exists(cx: &Context<'_>, query: &algebra::Query) -> Result<()> {
    let Some([graph]) = query.dataset.as_ref().map(|dataset| &dataset.default[..]) else { return Ok(()) };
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

fn is_of_shacl([_, predicate, object]: &[Term; 3]) -> bool {
    [predicate, object].iter().any(|term| matches!(term, Term::Iri(iri) if iri.starts_with(SH)))
}
