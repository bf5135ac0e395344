//! Warns of what is skipped, or has no effect, in the shapes that an upload has changed.

use super::Findings;
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use beam_client::{Position, SHAPES_GRAPH, Term, Version};
use beam_shacl::{ShapesSummary, Usage};
use beam_wire::previous_release::OF_SHAPES;

/// The upload is committed at `version`, so a failure is only a further warning.
pub async fn warn_of_shapes(exchange: &Exchange<'_>, version: Version, findings: &Findings) {
    let warnings = match summary(exchange, version).await {
        Ok(summary) => summary.all_warnings().collect(),
        Err(problem) => vec![format!("they are stored, but could not be examined: {problem}")],
    };
    warnings
        .into_iter()
        .for_each(|warning| findings.warn_of_shapes(format!("{OF_SHAPES}{warning}")));
}

async fn summary(exchange: &Exchange<'_>, version: Version) -> Result<ShapesSummary, Problem> {
    let (client, graph) = (exchange.client()?, Term::Iri(SHAPES_GRAPH.into()));
    let triples = client.graph(Some(&graph), Position::Exact(version)).await?.all().await?.triples;

    let env = exchange.env().clone();
    let summary =
        exchange.env().blocking(move || ShapesSummary::of(&triples, Usage::Stored, &env)).await;
    summary.map_err(|error| Problem::invalid(error.to_string()))
}
