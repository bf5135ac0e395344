//! Lists, creates and drops databases, which Fuseki calls datasets.

use super::assembler;
use crate::http::body::{self, Incoming, Response, SizeLimit, empty, json, whole};
use crate::http::parameters::Charset;
use crate::http::problem::Problem;
use crate::pipeline::admit;
use crate::pipeline::creation;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::upload::Upload;
use crate::pipeline::write::{Change, write};
use crate::protocols::configuration::Configuration;
use crate::rights::Right;
use beam_client::{Database, LanguageTags};
use beam_wire::env::Env;
use beam_wire::{Code, DatabaseName, Timestamp};
use hyper::StatusCode;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

/// Far more than a form with a name and a type has.
const FORM_BYTES_MAX: u64 = 64 << 10;

/// Fuseki's kinds of storage. Each of them makes the same database here.
const TYPES: [&str; 4] = ["mem", "tdb", "tdb1", "tdb2"];

/// The services of each database: type, description and endpoints.
pub(super) const SERVICES: [(&str, &str, &[&str]); 7] = [
    ("query", "SPARQL Query", &["", "sparql", "query"]),
    ("update", "SPARQL Update", &["", "update"]),
    ("gsp-rw", "Graph Store Protocol", &["", "data"]),
    ("gsp-r", "Graph Store Protocol (Read)", &["get"]),
    ("upload", "File Upload", &["upload"]),
    ("shacl", "SHACL Validation", &["shacl"]),
    ("patch", "RDF Patch", &["patch"]),
];

pub fn unknown() -> Problem {
    Problem::not_found(
        "of Fuseki's administration, Beam has only datasets, server, ping, stats, metrics, \
         compact, tasks and backups-list. For a backup, use `beam backup`",
    )
}

/// Answers `/db/$/ping` with the time. Like `/health/live`, it needs no token and does not ask the
/// cluster.
pub async fn ping(env: &Env) -> Result<Response, Problem> {
    Ok(whole("text/plain; charset=utf-8", format!("{}\n", Timestamp::from_unix(env.unix_time()))))
}

pub async fn list(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    Ok(json(&json!({ "datasets": descriptions(exchange).await? })))
}

async fn descriptions(exchange: &Exchange<'_>) -> Result<Vec<Value>, Problem> {
    Ok(creation::allowed(exchange).await?.iter().map(describe).collect())
}

fn describe(database: &Database) -> Value {
    let services = SERVICES.map(|(kind, description, endpoints)| {
        json!({ "srv.type": kind, "srv.description": description, "srv.endpoints": endpoints })
    });
    json!({
        "ds.name": format!("/{}", database.name),
        "ds.state": true,
        "ds.services": services,
    })
}

/// Creates the database that [`read_name`] has read.
pub async fn create(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let name = new_name(exchange)?;
    let is_known = |kind: &str| TYPES.iter().any(|known| kind.eq_ignore_ascii_case(known));
    if !exchange.parameters.one("dbType")?.is_none_or(is_known) {
        return Err(Problem::invalid(format!(
            "`dbType` must be one of {}, or be left out",
            TYPES.join(", ")
        )));
    }

    let case = exchange
        .parameters
        .one("language-tags")?
        .map_or(Some(LanguageTags::Usual), LanguageTags::of_name);
    let configuration = Configuration {
        language_tags: case
            .ok_or_else(|| Problem::invalid("`language-tags` must be lower or usual"))?,
        is_union: exchange.parameters.switch("union-default-graph")? == Some(true),
        ..Configuration::default()
    };
    let creating = Box::pin(configuration.create(exchange, &name));
    Ok(write(exchange, Change::Call(creating)).await?.label(empty(StatusCode::OK)))
}

fn new_name(exchange: &Exchange<'_>) -> Result<DatabaseName, Problem> {
    let Some(name) = exchange.parameters.one("dbName")? else {
        return Err(Problem::invalid("name the new database with the parameter `dbName`"));
    };
    Ok(name.strip_prefix('/').unwrap_or(name).parse()?)
}

/// Adds the form or the assembler in the body to the parameters, and records the database that they
/// name.
pub async fn read_name(exchange: &mut Exchange<'_>, body: Incoming) -> Result<(), Problem> {
    let media_type = body::media_type(&exchange.head.headers);
    let is_form = media_type
        .is_none_or(|media_type| media_type.essence_str() == "application/x-www-form-urlencoded");
    if is_form || hyper::body::Body::is_end_stream(&body) {
        let limit = SizeLimit { bytes: FORM_BYTES_MAX, advice: "send only the parameter `dbName`" };
        let content = exchange.short_body(body, limit).await?;
        exchange.parameters.add(&content, Charset::Utf8)?;
    } else {
        exchange.caller.require(Right::ManageDatabases)?;
        let service = assembler::read(&Upload::of(exchange, body)?.triples().await?)?;
        exchange.parameters.retain(|name, _| name != "dbName");
        exchange.parameters.push("dbName", service.name);
        exchange.parameters.push("union-default-graph", service.is_union.to_string());
    }
    new_name(exchange).iter().for_each(|name| exchange.record.database(name));
    Ok(())
}

/// The database that the path names, if the caller may use it.
pub(super) fn allowed_name(exchange: &Exchange<'_>) -> Result<DatabaseName, Problem> {
    // Clients also append a `ds.name`, which begins with a slash.
    let name: DatabaseName =
        percent_decode_str(exchange.wildcard()).decode_utf8_lossy().trim_matches('/').parse()?;
    exchange.record.database(&name);
    admit::may_use(&exchange.caller, &name, exchange.record)?;
    Ok(name)
}

pub async fn show(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    Ok(json(&describe(&creation::find(exchange, &allowed_name(exchange)?).await?)))
}

/// A database is always active.
pub async fn set_state(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    creation::find(exchange, &allowed_name(exchange)?).await?;
    match exchange.parameters.one("state")? {
        Some("active") => Ok(empty(StatusCode::OK)),
        Some("offline") => Err(Problem::of_code(
            Code::Unsupported,
            "a database cannot be taken offline: revoke its tokens instead",
        )),
        _ => Err(Problem::invalid("`state` must be active or offline")),
    }
}

/// A database that the caller may not use looks missing, so the right is checked only here.
pub async fn drop_database(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let name = allowed_name(exchange)?;
    exchange.caller.require(Right::ManageDatabases)?;
    let dropping = async { Ok(exchange.client()?.drop_database(name.as_str()).await?) };
    Ok(write(exchange, Change::Call(Box::pin(dropping))).await?.label(empty(StatusCode::OK)))
}

pub async fn server(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let (datasets, started) = (descriptions(exchange).await?, exchange.gateway.started);
    Ok(json(&json!({
        "version": env!("CARGO_PKG_VERSION"),
        "startDateTime": Timestamp::from_unix(started).to_string(),
        "uptime": exchange.env().unix_time().saturating_sub(started).as_secs(),
        "datasets": datasets,
    })))
}
