//! The settings of the database, and the hint that leads to one of them.

use crate::http::body::{Response, json};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::{Wanted, read_version};
use crate::pipeline::write::Change;
use crate::protocols::sparql;
use crate::rights::Right;
use beam_engine::Request;
use beam_wire::{Position, Version};
use serde_json::json;
use std::collections::BTreeMap;

/// The settings at the version that `at` names.
pub async fn read(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    read_version(exchange, Wanted::volatile(), |version| describe(exchange, version)).await
}

async fn describe(exchange: &Exchange<'_>, version: Version) -> Result<Response, Problem> {
    let mut settings = exchange.client()?.settings(Position::Exact(version)).await?;
    if !exchange.caller.has(Right::ReadPrefixes) {
        settings.prefixes.clear();
    }
    let indexes =
        BTreeMap::from_iter(settings.text_indexes.iter().map(|(predicate, analyzer)| (predicate, analyzer.name())));
    Ok(json(&json!({
        "union_default_graph": settings.union_default_graph,
        "prefixes": settings.prefixes,
        "text_indexes": indexes,
        "spatial_indexes": settings.spatial_indexes,
        "spatial_relations": settings.spatial_relations,
        "inference": settings.inference.name(),
    })))
}

/// The texts of the stored JSON-LD contexts by their URLs, for `beam load --url`, which reads its files itself.
pub async fn contexts(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let respond =
        |version| async move { Ok(json(&json!(exchange.client()?.contexts(Position::Exact(version)).await?))) };
    read_version(exchange, Wanted::volatile(), respond).await
}

/// Sets `union-default-graph` to the value of that parameter.
pub async fn write(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let is_on = exchange.parameters.switch("union-default-graph")?;
    let is_on = is_on.ok_or_else(|| Problem::invalid("name the setting: union-default-graph=true or false"))?;
    let setting = async { Ok(exchange.client()?.set_union_default_graph(is_on).await?) };
    let written = crate::pipeline::write::write(exchange, Change::Call(Box::pin(setting))).await?;
    Ok(written.label(json(&json!({ "version": written.committed.version.to_string() }))))
}

/// How many facts are in named graphs, if the caller's default graph is empty. Null otherwise.
///
/// It explains the result of a query, so it reads no older version than that query did.
pub async fn where_facts_are(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let statement = &sparql::statement(exchange, Request::Query, "")?;
    let respond = |version| async move {
        let found = exchange.client()?.where_facts_are(statement, version).await?;
        let found = found.map(|found| json!({ "facts": found.facts, "graphs": found.graphs, "exact": found.is_exact }));
        Ok(json(&found.unwrap_or_default()))
    };
    read_version(exchange, Wanted::volatile(), respond).await
}
