//! Lists, adds and drops the indexes of the database, as `beam index` does.

use crate::http::body::{Response, json};
use crate::http::problem::Problem;
use crate::page::commit;
use crate::pipeline::exchange::Exchange;
use beam_client::{Analyzer, IndexKind, IndexList, IndexStatus};
use beam_rdf::convert::check_iri;
use beam_wire::{Position, Version};
use serde_json::{Value, json};

#[derive(Clone, Copy)]
enum Kind {
    Text,
    Spatial,
}

/// The indexes with their progress, and the views whose progress is unknown.
pub async fn list(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let IndexList { indexes, unknown, .. } = exchange.client()?.indexes().await?;
    let describe = |IndexStatus { kind, predicate, percent, bytes, .. }: &IndexStatus| {
        let analyzer =
            if let IndexKind::Text(analyzer) = kind { Some(analyzer.name()) } else { None };
        let kind = if analyzer.is_some() { "text" } else { "spatial" };
        json!({
            "kind": kind,
            "predicate": predicate,
            "analyzer": analyzer,
            "percent": percent,
            "bytes": bytes,
        })
    };
    let unknown = unknown.iter().map(|(node, why)| json!({ "node": node, "detail": why }));
    Ok(json(&json!({
        "indexes": Value::from_iter(indexes.iter().map(describe)),
        "unknown": Value::from_iter(unknown),
    })))
}

/// Defines an index, or gives a text index another analyzer. The views then build it in the
/// background.
pub async fn add(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let (client, (kind, predicate)) = (exchange.client()?, named(exchange)?);
    match (kind, exchange.parameters.one("analyzer")?) {
        (Kind::Text, name) => {
            let analyzer = name.map_or(Ok(Analyzer::default()), analyzer_of)?;
            commit(exchange, async { Ok(client.set_text_index(predicate, analyzer).await?) }).await
        }
        (Kind::Spatial, None) => {
            commit(exchange, async { Ok(client.set_spatial_index(predicate, true).await?) }).await
        }
        (Kind::Spatial, Some(_)) => Err(Problem::invalid("a spatial index has no `analyzer`")),
    }
}

/// Removes an index.
pub async fn remove(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let (client, (kind, predicate)) = (exchange.client()?, named(exchange)?);
    let removing = async {
        let settings = client.settings(Position::Latest).await?;
        Ok::<Version, Problem>(match kind {
            Kind::Text if settings.text_indexes.contains_key(predicate) => {
                client.set_text_index(predicate, None).await?
            }
            Kind::Spatial if settings.spatial_indexes.contains(predicate) => {
                client.set_spatial_index(predicate, false).await?
            }
            _ => {
                return Err(Problem::not_found(format!(
                    "<{predicate:.200}> has no such index. Nothing was changed"
                )));
            }
        })
    };
    commit(exchange, removing).await
}

/// The kind and the predicate that a request names.
fn named<'e>(exchange: &'e Exchange<'_>) -> Result<(Kind, &'e str), Problem> {
    let kind = match exchange.parameters.required("kind")? {
        "text" => Kind::Text,
        "spatial" => Kind::Spatial,
        other => {
            return Err(Problem::invalid(format!(
                "`kind` must be text or spatial, not {other:.100?}"
            )));
        }
    };
    let predicate = exchange.parameters.required("predicate")?;
    check_iri(predicate).map_err(|reason| Problem::invalid(format!("`predicate`: {reason}")))?;
    Ok((kind, predicate))
}

fn analyzer_of(name: &str) -> Result<Analyzer, Problem> {
    let names = Analyzer::ALL.map(Analyzer::name).join(", ");
    let unknown =
        || Problem::invalid(format!("`analyzer` must be one of {names}, not {name:.100?}"));
    Analyzer::ALL.into_iter().find(|analyzer| analyzer.name() == name).ok_or_else(unknown)
}
