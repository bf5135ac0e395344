//! What GraphDB's clients need beyond the protocol: signing in, the repositories below `/rest`, and
//! their health.

use super::config::{self, Asked};
use super::path::repository_url;
use super::repositories::{self, commit};
use crate::access::{Caller, Sender};
use crate::gateway::Gateway;
use crate::http::body::{self, Incoming, Response, SizeLimit, header, json};
use crate::http::problem::Problem;
use crate::pipeline::creation;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::{Wanted, read_version, resolve};
use crate::rights::Right;
use beam_wire::{DatabaseName, Position};
use futures::TryStreamExt;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Method, StatusCode};
use serde_json::{Value, json};
use std::net::Ipv4Addr;
use std::time::Duration;

/// Far more than a password or the options of a repository have.
const JSON_BYTES_MAX: u64 = 64 << 10;

/// An unknown caller must not hold a connection for long.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

pub fn unknown() -> Problem {
    Problem::not_found(
        "of GraphDB's /rest, Beam has only login, and repositories to list, describe, create and \
         drop them",
    )
}

/// Checks a password, which is a token, and returns it in the header that the client will send.
pub async fn log_in(gateway: &Gateway, head: &Parts, body: Incoming) -> Result<Response, Problem> {
    if head.method != Method::POST {
        return Err(Problem::method("POST"));
    }
    let password = match header(&head.headers, "x-graphdb-password") {
        Some(password) => password.to_owned(),
        None => password_in(gateway, body).await?,
    };
    let mut authorization = HeaderValue::try_from(format!("GDB {password}"))
        .map_err(|_| Problem::unauthenticated("the password is no token"))?;
    authorization.set_sensitive(true);

    // Only a sender without a credential is known by its address.
    let sender = Sender::new(
        &HeaderMap::from_iter([(AUTHORIZATION, authorization.clone())]),
        None,
        Ipv4Addr::UNSPECIFIED.into(),
    );
    let mut response = describe_user(&*gateway.access.identify(&sender).await?);
    response.headers_mut().insert(AUTHORIZATION, authorization);
    Ok(response)
}

async fn password_in(gateway: &Gateway, body: Incoming) -> Result<String, Problem> {
    let limit = SizeLimit { bytes: JSON_BYTES_MAX, advice: "send only the user and the password" };
    let receiving = body::chunks(body, limit)?.map_ok(Vec::from).try_concat();
    let content =
        gateway.client.env().timeout(LOGIN_TIMEOUT, receiving).await.unwrap_or(Ok(Vec::new()))?;
    let password = serde_json::from_slice(&content)
        .ok()
        .and_then(|login: Value| login["password"].as_str().map(str::to_owned));
    password.ok_or_else(|| Problem::invalid(r#"send {"username": "beam", "password": "TOKEN"}"#))
}

/// GraphDB's client for JavaScript sends a password only after it has read this.
pub async fn user(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    Ok(describe_user(&exchange.caller))
}

fn describe_user(caller: &Caller) -> Response {
    let name = caller.token.as_ref().map_or("beam", |name| name.as_str());
    json(&json!({ "username": name, "authorities": [], "appSettings": {}, "external": false }))
}

/// A repository is healthy if it answers at the latest version.
pub async fn health(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    resolve(exchange, Position::Latest).await?;
    Ok(json(&json!({ "name": exchange.database.as_str(), "status": "green", "components": [] })))
}

pub async fn list(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let entry = |(name, title): (DatabaseName, String)| {
        let url = repository_url(exchange, &name);
        json!({
            "id": name.as_str(),
            "title": title,
            "uri": url,
            "externalUrl": url,
            "local": true,
            "location": "",
            "type": "graphdb",
            "sesameType": "graphdb:SailRepository",
            "state": "RUNNING",
            "readable": true,
            "writable": exchange.caller.has(Right::Write),
            "unsupported": false,
        })
    };
    Ok(json(&repositories::titles(exchange).await?.into_iter().map(entry).collect()))
}

pub async fn describe(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let respond = |version| async move {
        let settings = exchange.known.settings(&exchange.client()?, version).await?;
        Ok(json(&json!({
            "id": exchange.database.as_str(),
            "title": settings.title.as_deref().unwrap_or_default(),
            "location": "",
            "type": "graphdb",
            "sesameType": "graphdb:SailRepository",
            "params": {
                "ruleset": {
                    "name": "ruleset",
                    "label": "Ruleset",
                    "value": config::name_of(settings.ruleset),
                },
            },
        })))
    };
    read_version(exchange, Wanted::volatile(), respond).await
}

/// Creates the database that the configuration names.
pub async fn create(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let Asked { id, configuration } = read_config(exchange, body).await?;
    let name: DatabaseName = id
        .ok_or_else(|| Problem::invalid("the configuration has no id of a repository"))?
        .parse()?;
    exchange.record.database(&name);
    commit(exchange, StatusCode::CREATED, configuration.create(exchange, &name)).await
}

/// Changes the database of the URL, or creates it.
pub async fn put(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let configuration = read_config(exchange, body).await?.of(exchange.database)?;
    match creation::allowed(exchange)
        .await?
        .iter()
        .any(|database| database.name == *exchange.database)
    {
        true => {
            commit(exchange, StatusCode::OK, repositories::change(exchange, &configuration)).await
        }
        false => {
            commit(exchange, StatusCode::CREATED, configuration.create(exchange, exchange.database))
                .await
        }
    }
}

pub async fn drop_database(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    // A location names another server.
    if exchange.parameters.all("location").any(|location| !location.is_empty()) {
        return Err(Problem::invalid("Beam has no remote locations: leave `location` out"));
    }
    repositories::drop_with(exchange, StatusCode::OK, body).await
}

/// The configuration in RDF, in a form with a file of RDF, or in JSON.
async fn read_config(exchange: &Exchange<'_>, body: Incoming) -> Result<Asked, Problem> {
    if body::media_type(&exchange.head.headers)
        .is_none_or(|media_type| media_type.essence_str() != "application/json")
    {
        return repositories::read_config(exchange, body)
            .await?
            .ok_or_else(repositories::no_config);
    }
    let content = exchange
        .short_body(body, SizeLimit { bytes: JSON_BYTES_MAX, advice: "send only the options" })
        .await?;
    let bean: Value = serde_json::from_slice(&content)
        .map_err(|error| Problem::invalid(format!("the body is not JSON: {error}")))?;

    // An option is its value, or an object with that.
    let entries = [&bean, &bean["params"]].into_iter().filter_map(Value::as_object).flatten();
    let options = entries.filter_map(|(name, value)| match value.get("value").unwrap_or(value) {
        Value::String(text) => Some((name.as_str(), text.clone())),
        value @ (Value::Bool(_) | Value::Number(_)) => Some((name.as_str(), value.to_string())),
        _ => None,
    });
    config::of_options(options)
}
