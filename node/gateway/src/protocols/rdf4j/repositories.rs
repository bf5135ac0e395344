//! Lists, creates, configures and drops databases, which the protocol calls repositories.

use super::config;
use super::path::repository_url;
use crate::http::body::{Incoming, Response, empty};
use crate::http::problem::{Malformed, Problem};
use crate::http::results;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::{Wanted, read_version};
use crate::pipeline::upload::Upload;
use crate::pipeline::write::{Change, write};
use crate::rights::Right;
use beam_client::{Database, Inference};
use beam_wire::term::XSD;
use beam_wire::{Code, Term, Version};
use hyper::StatusCode;
use hyper::body::Body;

/// Answers with the databases that the caller may use.
pub async fn list(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let boolean = |value: bool| Term::Literal { lexical: value.to_string(), datatype: format!("{XSD}boolean") };
    let is_writable = exchange.caller.has(Right::Write);
    let row = |Database { name, .. }| {
        let url = Term::Iri(repository_url(exchange, &name));
        [url, Term::string(name.as_str()), Term::string(name.as_str()), boolean(true), boolean(is_writable)]
    };
    let databases = exchange.client()?.databases().await?;
    let allowed = databases.into_iter().filter(|database| exchange.caller.databases.allows(&database.name));
    results::table(exchange, ["uri", "id", "title", "readable", "writable"], allowed.map(row))
}

/// Creates the database of the URL, with the inference that the configuration in the body asks for.
pub async fn create(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let inference =
        if body.is_end_stream() { None } else { read_config(exchange, body).await? }.unwrap_or(Inference::None);
    commit(exchange, create_with(exchange, inference)).await
}

async fn create_with(exchange: &Exchange<'_>, inference: Inference) -> Result<Version, Problem> {
    let (client, name) = (exchange.client()?, exchange.database);
    let mut version = client.create_database(name.as_str()).await?;
    if inference != Inference::None {
        version = client.set_inference(inference).await.map_err(|error| {
            let detail = format!(
                "the database `{name}` was created, but its inference may not be set ({error}): run \
                 `beam config set inference {} --database {name}`",
                inference.name()
            );
            Problem::of_code(Code::OutcomeUnknown, detail)
        })?;
    }
    Ok(version)
}

pub async fn drop_database(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    // A request that was meant for `statements` must not drop the database.
    super::check_no_body(exchange, body).await?;
    exchange.parameters.only(&["timeout"])?;
    commit(exchange, async { Ok(exchange.client()?.drop_database(exchange.database.as_str()).await?) }).await
}

/// Answers with a configuration that would create a database with the same inference.
pub async fn describe(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let respond = |version| async move {
        let inference = exchange.known.settings(&exchange.client()?, version).await?.inference;
        results::graph(exchange, config::describe(exchange.database, inference))
    };
    read_version(exchange, Wanted::volatile(), respond).await
}

/// Sets the inference that the configuration in the body asks for.
pub async fn configure(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let no_config = || Problem::invalid("the body is empty: send the configuration of a repository");
    let inference = read_config(exchange, body).await?.ok_or_else(no_config)?;
    exchange.record.select([("inference", inference.name())].into_iter());
    commit(exchange, async { Ok(exchange.client()?.set_inference(inference).await?) }).await
}

async fn commit(
    exchange: &Exchange<'_>,
    call: impl Future<Output = Result<Version, Problem>> + Send,
) -> Result<Response, Problem> {
    Ok(write(exchange, Change::Call(Box::pin(call))).await?.label(empty(StatusCode::NO_CONTENT)))
}

/// None if the body has no triples.
async fn read_config(exchange: &Exchange<'_>, body: Incoming) -> Result<Option<Inference>, Problem> {
    let triples = Upload::of(exchange, body)?.triples().await.map_err(|problem| problem.about(Malformed::Data))?;
    (!triples.is_empty()).then(|| config::inference(exchange.database, &triples)).transpose()
}
