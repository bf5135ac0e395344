//! `POST /shacl` validates a version against the shapes in its body, as in Fuseki.

use crate::http::body::{Incoming, Response};
use crate::http::problem::Problem;
use crate::http::{negotiate, results};
use crate::pipeline::download;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::{Wanted, read};
use crate::pipeline::upload::Upload;
use beam_client::{DEFAULT_GRAPH, Statement, UNION_GRAPH};
use beam_rdf::convert::check_iri;
use beam_wire::shacl::{RESULTS_MAX, SH};
use beam_wire::term::XSD;
use beam_wire::{Code, Term};
use std::collections::{BTreeMap, BTreeSet};

const SKIP_UNUSABLE: &str = "skip-unusable-shapes";

/// Answers with the report, whether the data conforms or not.
pub async fn serve(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    negotiate::triples(exchange)?;
    let target = exchange
        .parameters
        .one("target")?
        .map(|iri| check_iri(iri).map(|_| Term::Iri(iri.to_owned())));
    let target =
        target.transpose().map_err(|reason| Problem::invalid(format!("`target`: {reason}")))?;
    let caller = &exchange.caller;
    let graph = match exchange
        .parameters
        .one("graph")?
        .or(exchange.parameters.flag("default")?.and(Some(DEFAULT_GRAPH)))
    {
        None => None,
        Some("union" | UNION_GRAPH) => Some(UNION_GRAPH),
        Some("default" | DEFAULT_GRAPH) => caller.may_read(None).map(|()| Some(DEFAULT_GRAPH))?,
        named => caller.may_read(download::term(named).as_ref()).map(|()| named)?,
    };
    let statement = match exchange.parameters.switch(SKIP_UNUSABLE)? {
        Some(true) => Statement::validation_skipping_unusable,
        _ => Statement::validation,
    };
    let shapes = Upload::of(exchange, body)?.triples().await?;
    let named = graph.filter(|graph| ![UNION_GRAPH, DEFAULT_GRAPH].contains(graph));
    let graph = graph.map(str::to_owned);
    let validation = exchange.env().blocking(move || statement(&shapes, graph.as_deref())).await?;

    let begin = |position| async move {
        if named.is_some() && !download::look_for(exchange, named, position).await?.1 {
            return Err(download::missing(named));
        }
        let answer = exchange.client()?.query_statement(&caller.own(validation), position).await?;
        let version = answer.version();
        let responding = async move {
            match target {
                None => results::respond(exchange, answer, ()).await,
                Some(node) => results::graph(exchange, about(&node, answer.all().await?.triples)?),
            }
        };
        Ok((version, responding))
    };
    read(exchange, Wanted::volatile(), begin).await
}

/// The part of a report whose results have one focus node.
fn about(node: &Term, report: Vec<[Term; 3]>) -> Result<Vec<[Term; 3]>, Problem> {
    let is = |predicate: &Term, name| {
        matches!(
            predicate,
            Term::Iri(iri)
                if iri.strip_prefix(SH) == Some(name)
        )
    };
    if report.iter().filter(|[_, predicate, _]| is(predicate, "result")).count() >= RESULTS_MAX {
        let detail = format!(
            "the graph has {RESULTS_MAX} results or more, so those of `target` may be missing: \
             give the shapes an sh:targetNode"
        );
        return Err(Problem::of_code(Code::TooLarge, detail));
    }
    let focused =
        report.iter().filter(|[_, predicate, object]| is(predicate, "focusNode") && object == node);
    let wanted = BTreeSet::from_iter(focused.map(|[result, ..]| result.clone()));

    let (mut by_subject, mut next) = (BTreeMap::<Term, Vec<[Term; 3]>>::new(), Vec::new());
    for mut triple in report
        .into_iter()
        .filter(|[_, predicate, object]| !is(predicate, "result") || wanted.contains(object))
    {
        if is(&triple[1], "conforms") {
            triple[2] = Term::Literal {
                lexical: wanted.is_empty().to_string(),
                datatype: format!("{XSD}boolean"),
            };
            next.push(triple[0].clone());
        }
        by_subject.entry(triple[0].clone()).or_default().push(triple);
    }

    let mut kept = Vec::new();
    while let Some(subject) = next.pop() {
        let triples = by_subject.remove(&subject).unwrap_or_default();
        next.extend(triples.iter().map(|[.., object]| object.clone()));
        kept.extend(triples);
    }
    Ok(kept)
}
