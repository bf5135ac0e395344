//! The prefixes of a database, which the protocol calls namespaces.
//!
//! As with an upload, any writer of all graphs may add a prefix whose name is new. Only an admin
//! changes or removes one. Other callers get [prefixes of their own](super::own_prefixes).

use super::operation;
use crate::http::body::{Incoming, Response, SizeLimit, empty};
use crate::http::notice::NOTICE;
use crate::http::problem::Problem;
use crate::http::results;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::{Wanted, read_version, resolve};
use crate::pipeline::write::{Change, write};
use crate::pipeline::{key, precondition};
use crate::rights::Right;
use beam_client::{ClientError, SETTINGS_GRAPH, Statement};
use beam_wire::own::own_statement;
use beam_wire::settings::{PREFIX, PREFIXES_MAX, check_prefix, check_prefix_name};
use beam_wire::{Code, Position, Term, Version};
use hyper::StatusCode;
use hyper::header::HeaderValue;
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;

/// Far more than a valid namespace has.
const BODY_BYTES_MAX: u64 = 64 << 10;

/// Answers with all prefixes. A caller who may not see them gets none, so that its client can go
/// on.
pub async fn list(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let respond = |version| async move {
        let rows = visible(exchange, version)
            .await?
            .into_iter()
            .map(|(name, namespace)| [name, namespace].map(Term::string));
        results::table(exchange, ["prefix", "namespace"], rows)
    };
    read_version(exchange, Wanted::volatile(), respond).await
}

/// Removes all prefixes.
pub async fn clear(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    super::check_no_body(exchange, body).await?;
    let setting = setting("?name ?namespace");
    commit(
        exchange,
        &format!(
            "DELETE {{ {setting} }} WHERE {{ {setting} FILTER(STRSTARTS(STR(?name), '{PREFIX}')) \
             }}"
        ),
    )
    .await
}

/// The prefix that the path names.
fn name_in(exchange: &Exchange<'_>) -> String {
    percent_decode_str(exchange.wildcard()).decode_utf8_lossy().into_owned()
}

/// Answers with the namespace of a prefix.
pub async fn read(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let name = &name_in(exchange);
    let respond = |version| async move {
        let unknown = || Problem::not_found(format!("the database has no prefix `{name:.100}`"));
        Ok(super::text(visible(exchange, version).await?.remove(name).ok_or_else(unknown)?))
    };
    read_version(exchange, Wanted::volatile(), respond).await
}

/// Removes a prefix.
pub async fn remove(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    super::check_no_body(exchange, body).await?;
    let name = name_in(exchange);
    check_prefix_name(&name).map_err(ClientError::from)?;
    commit(exchange, &removal(&name)).await
}

/// The prefixes of a version that the caller may see.
async fn visible(
    exchange: &Exchange<'_>,
    version: Version,
) -> Result<BTreeMap<String, String>, Problem> {
    let mut prefixes = BTreeMap::new();
    if exchange.caller.has(Right::ReadPrefixes) {
        prefixes = exchange.known.settings(&exchange.client()?, version).await?.prefixes.clone();
    }
    prefixes.extend(exchange.gateway.own_prefixes.of(exchange));
    Ok(prefixes)
}

/// Sets a prefix to the namespace in the body.
pub async fn set(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let name = &name_in(exchange);
    let limit = SizeLimit { bytes: BODY_BYTES_MAX, advice: "send only the IRI of the namespace" };
    let content = exchange.short_body(body, limit).await?;
    let text = beam_wire::env::text::decode(&content)
        .map_err(|_| Problem::invalid("the namespace is not UTF-8 text"))?;
    let namespace = text.trim();
    exchange.record.select([("namespace", namespace)].into_iter());
    check_prefix(name, namespace).map_err(ClientError::from)?;

    if !exchange.caller.has(Right::ChangeSettings) && !exchange.caller.has(Right::WriteAll) {
        precondition::refuse(exchange).and(key::refuse(exchange))?;
        resolve(exchange, Position::Latest).await?;
        exchange.gateway.own_prefixes.set(exchange, name, namespace);
        let mut response = empty(StatusCode::NO_CONTENT);
        response.headers_mut().insert(NOTICE, HeaderValue::from_static("prefix_not_stored"));
        return Ok(response);
    }
    if exchange.caller.has(Right::ChangeSettings) {
        let fact = setting(&format!("<{PREFIX}{name}> <{namespace}>"));
        return commit(exchange, &format!("{} ; INSERT DATA {{ {fact} }}", removal(name))).await;
    }
    Ok(write(exchange, Change::Call(Box::pin(add(exchange, name, namespace))))
        .await?
        .label(empty(StatusCode::NO_CONTENT)))
}

/// Stores a prefix, unless its name has another namespace.
async fn add(exchange: &Exchange<'_>, name: &str, namespace: &str) -> Result<Version, Problem> {
    let client = exchange.client()?;
    client.add_prefixes([(name, namespace)]).await?;

    let version = resolve(exchange, Position::Latest).await?.version;
    match exchange.known.settings(&client, version).await?.prefixes.get(name) {
        Some(stored) if stored == namespace => Ok(version),
        Some(stored) => Err(Problem::denied(format!(
            "the prefix `{name}` stands for <{stored}>, and only admins change it"
        ))),
        None => {
            let detail =
                format!("the database has {PREFIXES_MAX} prefixes: ask an admin to remove some");
            Err(Problem::of_code(Code::TooLarge, detail))
        }
    }
}

/// Commits a change of the settings, with all headers of a write. The names and IRIs in the text
/// are checked.
async fn commit(exchange: &Exchange<'_>, update: &str) -> Result<Response, Problem> {
    let statement = Statement::new(own_statement(update)).infer(false).forbid_federation();
    operation::commit(exchange, &exchange.caller.own(statement)).await
}

fn removal(name: &str) -> String {
    format!("DELETE WHERE {{ {} }}", setting(&format!("<{PREFIX}{name}> ?namespace")))
}

fn setting(predicate_and_object: &str) -> String {
    format!("GRAPH <{SETTINGS_GRAPH}> {{ <{SETTINGS_GRAPH}> {predicate_and_object} }}")
}
