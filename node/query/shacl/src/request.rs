//! Validates a graph with the shapes of a request.

use super::graph::ShapesGraph;
use super::parse::{Unusable, Usage};
use super::report;
use super::scopes::{Links, ScopedShapes};
use super::validator::{Extent, Validator, Warnings};
use async_fn_stream::try_fn_stream;
use beam_engine::parts::{
    Context, Dataset, Footprint, count_up_to, empty_query, given_dataset, look_up, metered,
    readable, terms_with,
};
use beam_engine::{CHUNK_BYTES, Data, Event, Limits, Options, QueryError, Result, Summary};
use beam_rdf::convert::{check_iri, from_oxrdf};
use beam_sparql::algebra;
use beam_wire::command::Builder;
use beam_wire::env::Env;
use beam_wire::graphs::Graphs;
use beam_wire::message::api::{QueryReply, Shape};
use beam_wire::message::{request, scope};
use beam_wire::settings::{DEFAULT_GRAPH, RESERVED, UNION_GRAPH, UNUSABLE_SKIPPED};
use beam_wire::shacl::{RESULTS_MAX, SH};
use beam_wire::{Fact, Term, TermId, codec};
use futures::stream::BoxStream;
use std::collections::BTreeMap;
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
        let invalid =
            |why: String| QueryError::Invalid(format!("the shapes are not valid RDF: {why}"));
        let decoding = metered(limits, env, |meter| {
            let mut shapes = Vec::new();
            for triple in request.triples() {
                let triple = triple.map_err(|error| invalid(error.to_string()))?;
                let bytes = Builder::bytes_of(&triple, None);
                meter.take(size_of_val(&triple) + bytes)?;
                meter.spend(BYTE_STEPS * bytes)?;
                triple
                    .iter()
                    .try_for_each(Term::check)
                    .map_err(|error| invalid(error.to_string()))?;
                triple[1].can_be_predicate().map_err(|error| invalid(error.to_string()))?;
                shapes.push(triple);
            }
            Ok((shapes, given_dataset(given, meter)?))
        });
        let ((shapes, given), footprint) = decoding.await?;

        let graph =
            request.graph.as_deref().map(check_iri).transpose().map_err(QueryError::Invalid)?;
        let own =
            graph.map(|graph| algebra::Dataset { default: vec![graph], named: Some(Vec::new()) });
        Ok(Validation { shapes, dataset: given.or(own), footprint })
    }
}

/// Streams the report.
pub fn validate<'a>(
    validation: &'a Validation,
    data: &'a dyn Data,
    options: Options,
) -> BoxStream<'a, Result<Event>> {
    Box::pin(try_fn_stream(move |out| async move {
        // Any data conforms to a wrong file.
        if !validation.shapes.iter().any(is_of_shacl) {
            return Err(QueryError::Invalid(format!(
                "there are no shapes: give a document with terms of <{SH}>"
            )));
        }

        let query = &empty_query(validation.dataset.clone());
        let whole = Dataset::of(query, &options.limits);
        let cx = Context::new(data, options, whole.clone());
        cx.resources.memory.include(2 * validation.footprint.bytes);
        check_graph_exists(&cx, query).await?;

        let links = Links::in_triples(&validation.shapes)
            .for_dataset(validation.dataset.as_ref().map(|_| &whole.default));
        let linked = linked_shapes(&cx, &links).await?;
        let unusable = setting_for_unusable(&cx).await?;
        let graphs = || linked.iter().chain([(&RESERVED.shapes, &validation.shapes)]);
        let mut meter = cx.meter("its shapes");
        meter
            .prepare_for(TRIPLE_STEPS * graphs().map(|(_, triples)| triples.len()).sum::<usize>())
            .await?;
        let parsing = meter.run(|meter| {
            let graphs = graphs()
                .map(|(name, triples)| (*name, ShapesGraph::of(triples.iter().cloned())))
                .collect();
            ScopedShapes::parse(&graphs, &links, Usage::OneValidation, unusable, meter)
        });
        let scoped = parsing.await?;
        let _held = meter.into_held();
        scoped.check_have_effect()?;

        let mut results = Vec::new();
        for (shapes, scope) in scoped.each() {
            // The report has an order of its own, so rows need none.
            let Options { env, limits, version, cores, .. } = &cx.options;
            let options = Options {
                version: *version,
                cores: cores.clone(),
                ..Options::new(env, limits.clone())
            };
            let own =
                Validator::context(shapes, data, options, scope.dataset(&whole, &limits.rights));
            own.resources.memory.include(cx.resources.memory.used());

            let validator = Validator::new(&own, shapes, Extent::AllTargets, Warnings::Count);
            results.extend(validator.check_all(RESULTS_MAX - results.len()).await?);
            cx.state.facts.fetch_add(own.state.facts.load(Relaxed), Relaxed);
        }

        out.emit(Event::Head(Shape::Graph)).await;
        let (mut chunk, mut bytes) = (Vec::new(), 0);
        let truncated = (results.len() == RESULTS_MAX).then(report::truncated);
        let mut triples = report::triples(results.is_empty(), results)
            .chain(truncated)
            .chain(report::skipped(scoped.skipped()))
            .peekable();
        while let Some(triple) = triples.next() {
            bytes += Builder::bytes_of(&triple, None);
            chunk.push(triple);
            if bytes >= CHUNK_BYTES || triples.peek().is_none() {
                cx.work(std::mem::take(&mut bytes) / 16).await;
                out.emit(Event::Rows(
                    codec::encode(&QueryReply::Triples(std::mem::take(&mut chunk))).into(),
                ))
                .await;
            }
        }
        out.emit(Event::End(Summary { facts: cx.state.facts.load(Relaxed), ..Summary::default() }))
            .await;
        Ok(())
    }))
}

/// The facts of the graphs that some shapes link to, as far as the caller may read them.
async fn linked_shapes(
    cx: &Context<'_>,
    links: &Links,
) -> Result<BTreeMap<TermId, Vec<[Term; 3]>>> {
    let mut graphs = BTreeMap::new();
    for graph in links.other_graphs() {
        let facts = look_up(
            cx,
            &[[None; 3]],
            &readable(vec![graph], &cx.options.limits.rights),
            usize::MAX,
        )
        .await?;
        let ids = cx
            .ids
            .number(facts.iter().flat_map(|fact| [fact.subject, fact.predicate, fact.object]))?;
        let term = |term| from_oxrdf(term).map_err(|error| QueryError::Invalid(error.to_string()));
        let terms = terms_with(cx, ids).await?.into_iter().map(term).collect::<Result<Vec<_>>>()?;
        graphs.insert(graph, terms.as_chunks().0.to_vec());
    }
    Ok(graphs)
}

/// What the setting `skip-unusable-shapes` says, whatever the caller may read.
async fn setting_for_unusable(cx: &Context<'_>) -> Result<Unusable> {
    let Fact { subject, predicate, object, graph } = *UNUSABLE_SKIPPED;
    let found =
        look_up(cx, &[[subject, predicate, object].map(Some)], &Graphs::Only(vec![graph]), 1)
            .await?;
    Ok(if found.is_empty() { Unusable::Refuse } else { Unusable::Skip })
}

/// A misspelt graph has no facts, and would conform to most shapes.
async fn check_graph_exists(cx: &Context<'_>, query: &algebra::Query) -> Result<()> {
    let Some([graph]) = query.dataset.as_ref().map(|dataset| &dataset.default[..]) else {
        return Ok(());
    };
    if [DEFAULT_GRAPH, UNION_GRAPH].contains(&graph.as_str()) {
        return Ok(());
    }
    let is_empty = count_up_to(cx, [None; 3], &cx.setup.dataset.default, 0).await?.is_some();
    if is_empty {
        let message = format!(
            "the graph {graph} does not exist: it has no facts to validate. Check its name"
        );
        return Err(QueryError::Invalid(message));
    }
    Ok(())
}

fn is_of_shacl([_, predicate, object]: &[Term; 3]) -> bool {
    [predicate, object].iter().any(|term| matches!(term, Term::Iri(iri) if iri.starts_with(SH)))
}
