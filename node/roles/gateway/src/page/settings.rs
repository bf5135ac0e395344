//! The settings of the database, and the hint that leads to one of them.

use crate::http::body::{Incoming, Response, SizeLimit, json};
use crate::http::problem::Problem;
use crate::page::commit;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::{Wanted, read_version, resolve};
use crate::protocols::sparql;
use crate::rights::Right;
use crate::settings::{self, CONTEXTS_BYTES_MAX, Key, SettingError};
use beam_engine::Request;
use beam_wire::{Position, Version};
use serde_json::{Map, json};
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
    // Some values name graphs, which other callers may not know of.
    let values = exchange.caller.has(Right::ChangeSettings).then(|| {
        let named = settings::values(settings.clone())
            .into_iter()
            .filter(|(key, _)| !matches!(key, Key::Prefix(_)));
        Map::from_iter(named.map(|(key, value)| (key.to_string(), value)))
    });
    let indexes = BTreeMap::from_iter(
        settings.text_indexes.iter().map(|(predicate, analyzer)| (predicate, analyzer.name())),
    );
    Ok(json(&json!({
        "union_default_graph": settings.union_default_graph,
        "prefixes": settings.prefixes,
        "text_indexes": indexes,
        "spatial_indexes": settings.spatial_indexes,
        "spatial_relations": settings.spatial_relations,
        "inference": settings.inference.name(),
        "values": values,
    })))
}

/// The texts of the stored JSON-LD contexts by their URLs, for `beam load --url`, which reads its
/// files itself.
pub async fn contexts(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let respond = |version| async move {
        Ok(json(&json!(exchange.client()?.contexts(Position::Exact(version)).await?)))
    };
    read_version(exchange, Wanted::volatile(), respond).await
}

/// Gives the `setting` that a request names its `value`. The value of a context is the body.
pub async fn write(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let client = exchange.client()?;
    if let Some(is_on) = exchange.parameters.switch("union-default-graph")? {
        return commit(exchange, async { Ok(client.set_union_default_graph(is_on).await?) }).await;
    }

    let key = key_in(exchange)?;
    if let Key::Context(url) = &key {
        let limit =
            SizeLimit { bytes: CONTEXTS_BYTES_MAX as u64, advice: "send a smaller context" };
        let content = exchange.short_body(body, limit).await?;
        return commit(exchange, async {
            Ok(settings::set_context(&client, url, content, "the file").await?)
        })
        .await;
    }
    let value = exchange.parameters.required("value")?;
    commit(exchange, async { Ok(settings::set(&client, &key, value).await?) }).await
}

/// Takes the `setting` that a request names away, or returns it to its default.
pub async fn remove(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let (client, key) = (exchange.client()?, key_in(exchange)?);
    let removing = async {
        settings::remove(&client, &key).await?;
        Ok(resolve(exchange, Position::Latest).await?.version)
    };
    commit(exchange, removing).await
}

fn key_in(exchange: &Exchange<'_>) -> Result<Key, Problem> {
    exchange.parameters.required("setting")?.parse().map_err(Problem::invalid)
}

impl From<SettingError> for Problem {
    fn from(error: SettingError) -> Problem {
        match error {
            SettingError::Invalid(why) => Problem::invalid(why),
            SettingError::Client(error) => error.into(),
        }
    }
}

/// How many facts are in named graphs, if the caller's default graph is empty. Null otherwise.
///
/// It explains the result of a query, so it reads no older version than that query did.
pub async fn where_facts_are(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let statement = &sparql::statement(exchange, Request::Query, "")?;
    let respond = |version| async move {
        let found = exchange.client()?.where_facts_are(statement, version).await?;
        let found = found.map(|found| {
            json!({
                "facts": found.facts,
                "graphs": found.graphs,
                "exact": found.is_exact,
            })
        });
        Ok(json(&found.unwrap_or_default()))
    };
    read_version(exchange, Wanted::volatile(), respond).await
}
