//! Fuseki's administration protocol below `/db/$`: lists, creates and drops databases, which Fuseki calls datasets.

use crate::http::body::{self, Incoming, Response, SizeLimit, empty, json, whole};
use crate::http::problem::Problem;
use crate::pipeline::admit;
use crate::pipeline::creation;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::write::{Change, write};
use crate::rights::Right;
use beam_client::Database;
use beam_wire::env::Env;
use beam_wire::{DatabaseName, Timestamp};
use hyper::StatusCode;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

/// Far more than a form with a name and a type has.
const FORM_BYTES_MAX: u64 = 64 << 10;

/// Fuseki's kinds of storage. Each of them makes the same database here.
const TYPES: [&str; 4] = ["mem", "tdb", "tdb1", "tdb2"];

/// The services of each database: type, description and endpoints.
const SERVICES: [(&str, &str, &[&str]); 6] = [
    ("query", "SPARQL Query", &["", "sparql", "query"]),
    ("update", "SPARQL Update", &["", "update"]),
    ("gsp-rw", "Graph Store Protocol", &["", "data"]),
    ("gsp-r", "Graph Store Protocol (Read)", &["get"]),
    ("upload", "File Upload", &["upload"]),
    ("shacl", "SHACL Validation", &["shacl"]),
];

pub fn unknown() -> Problem {
    Problem::not_found("of Fuseki's administration, Beam has only /db/$/datasets, /db/$/server and /db/$/ping")
}

/// Answers `/db/$/ping` with the time. Like `/health/live`, it needs no token and does not ask the cluster.
pub async fn ping(env: &Env) -> Result<Response, Problem> {
    Ok(whole("text/plain; charset=utf-8", format!("{}\n", Timestamp::from_unix(env.unix_time()))))
}

pub async fn list(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    Ok(json(&json!({ "datasets": descriptions(exchange).await? })))
}

/// The descriptions of the databases that the caller may use.
async fn descriptions(exchange: &Exchange<'_>) -> Result<Vec<Value>, Problem> {
    let databases = exchange.client()?.databases().await?;
    let allowed = databases.iter().filter(|database| exchange.caller.databases.allows(&database.name));
    Ok(allowed.map(describe).collect())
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
        return Err(Problem::invalid(format!("`dbType` must be one of {}, or be left out", TYPES.join(", "))));
    }

    let creating = async { Ok(exchange.client()?.create_database(name.as_str()).await?) };
    Ok(write(exchange, Change::Call(Box::pin(creating))).await?.label(empty(StatusCode::OK)))
}

fn new_name(exchange: &Exchange<'_>) -> Result<DatabaseName, Problem> {
    let Some(name) = exchange.parameters.one("dbName")? else {
        return Err(Problem::invalid("name the new database with the parameter `dbName`"));
    };
    Ok(name.strip_prefix('/').unwrap_or(name).parse()?)
}

/// Adds the form in the body, if there is one, to the parameters, and records the database that they name.
pub async fn read_name(exchange: &mut Exchange<'_>, body: Incoming) -> Result<(), Problem> {
    let limit = SizeLimit { bytes: FORM_BYTES_MAX, advice: "send only the parameter `dbName`" };
    let content = exchange.short_body(body, limit).await?;

    let media_type = body::media_type(&exchange.head.headers);
    let is_form = media_type.is_some_and(|media_type| media_type.essence_str() == "application/x-www-form-urlencoded");
    if !is_form && !content.is_empty() {
        return Err(Problem::media_type(
            "Beam reads no assembler descriptions. Nothing was created: send `dbName` in the URL or as \
             application/x-www-form-urlencoded, and change settings with `beam config set --database NAME`",
        ));
    }
    exchange.parameters.add(&content)?;
    new_name(exchange).iter().for_each(|name| exchange.record.database(name));
    Ok(())
}

/// The database that the path names, if the caller may use it.
fn allowed_name(exchange: &Exchange<'_>) -> Result<DatabaseName, Problem> {
    // Clients also append a `ds.name`, which begins with a slash.
    let name: DatabaseName = percent_decode_str(exchange.wildcard()).decode_utf8_lossy().trim_matches('/').parse()?;
    exchange.record.database(&name);
    admit::may_use(&exchange.caller, &name, exchange.record)?;
    Ok(name)
}

pub async fn show(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    Ok(json(&describe(&creation::find(exchange, &allowed_name(exchange)?).await?)))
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
