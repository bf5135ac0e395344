//! Lists, creates, configures and drops databases, which the protocol calls repositories.

use super::config::{self, Asked};
use super::path::repository_url;
use crate::http::body::{Incoming, Response, empty};
use crate::http::problem::{Malformed, Problem};
use crate::http::results;
use crate::pipeline::creation;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::{Wanted, read_version, resolve};
use crate::pipeline::upload::Upload;
use crate::pipeline::write::{Change, write};
use crate::protocols::configuration::Configuration;
use crate::rights::Right;
use beam_client::Database;
use beam_wire::term::XSD;
use beam_wire::{Code, DatabaseName, Position, Term, Version};
use futures::stream::{self, StreamExt, TryStreamExt};
use hyper::StatusCode;
use hyper::body::Body;

/// The settings of so many databases are read at a time.
const TITLES_IN_FLIGHT: usize = 8;

/// Answers with the databases that the caller may use.
pub async fn list(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let boolean = |value: bool| Term::Literal {
        lexical: value.to_string(),
        datatype: format!("{XSD}boolean"),
    };
    let is_writable = exchange.caller.has(Right::Write);
    let row = |(name, title): (DatabaseName, String)| {
        let url = Term::Iri(repository_url(exchange, &name));
        [url, Term::string(name.as_str()), Term::string(title), boolean(true), boolean(is_writable)]
    };
    results::table(
        exchange,
        ["uri", "id", "title", "readable", "writable"],
        titles(exchange).await?.into_iter().map(row),
    )
}

/// The databases that the caller may use, each with its title, or else with its name.
pub(super) async fn titles(
    exchange: &Exchange<'_>,
) -> Result<Vec<(DatabaseName, String)>, Problem> {
    let databases = creation::allowed(exchange).await?;
    let client = &exchange.client()?;
    let version = resolve(exchange, Position::Latest).await?.version;
    let with_title = |Database { name, .. }| async move {
        let title = match exchange.known.settings(&client.database(name.as_str()), version).await {
            Ok(settings) => settings.title.clone(),
            // It was dropped meanwhile.
            Err(error) if error.code() == Some(Code::NoDatabase) => None,
            Err(error) => return Err(error.into()),
        };
        Ok((name.clone(), title.unwrap_or_else(|| name.to_string())))
    };
    stream::iter(databases).map(with_title).buffered(TITLES_IN_FLIGHT).boxed().try_collect().await
}

/// Creates the database of the URL, with what the configuration in the body asks for.
pub async fn create(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let asked = if body.is_end_stream() { None } else { read_config(exchange, body).await? };
    let configuration = asked.unwrap_or_default().of(exchange.database)?;
    commit(exchange, StatusCode::NO_CONTENT, configuration.create(exchange, exchange.database))
        .await
}

pub async fn drop_database(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    drop_with(exchange, StatusCode::NO_CONTENT, body).await
}

pub(super) async fn drop_with(
    exchange: &Exchange<'_>,
    status: StatusCode,
    body: Incoming,
) -> Result<Response, Problem> {
    // A request that was meant for `statements` must not drop the database.
    super::check_no_body(exchange, body).await?;
    commit(exchange, status, async {
        Ok(exchange.client()?.drop_database(exchange.database.as_str()).await?)
    })
    .await
}

/// Answers with a configuration that would create a database with the same inference and title.
pub async fn describe(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let respond = |version| async move {
        let settings = exchange.known.settings(&exchange.client()?, version).await?;
        results::graph(exchange, config::describe(exchange.database, &settings))
    };
    read_version(exchange, Wanted::volatile(), respond).await
}

/// Sets the inference and the title that the configuration in the body asks for.
pub async fn configure(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let configuration =
        read_config(exchange, body).await?.ok_or_else(no_config)?.of(exchange.database)?;
    commit(exchange, StatusCode::NO_CONTENT, change(exchange, &configuration)).await
}

pub(super) async fn change(
    exchange: &Exchange<'_>,
    configuration: &Configuration,
) -> Result<Version, Problem> {
    exchange.record.select([("inference", configuration.ruleset.name())].into_iter());
    let client = exchange.client()?;
    let version = client.set_ruleset(configuration.ruleset).await?;
    Ok(if configuration.title.is_some() {
        client.set_title(configuration.title.as_deref()).await?
    } else {
        version
    })
}

pub(super) async fn commit(
    exchange: &Exchange<'_>,
    status: StatusCode,
    call: impl Future<Output = Result<Version, Problem>> + Send,
) -> Result<Response, Problem> {
    Ok(write(exchange, Change::Call(Box::pin(call))).await?.label(empty(status)))
}

/// Reads the configuration in a body. Returns none if the body has no triples.
pub(super) async fn read_config(
    exchange: &Exchange<'_>,
    body: Incoming,
) -> Result<Option<Asked>, Problem> {
    let triples = Upload::of(exchange, body)?
        .triples()
        .await
        .map_err(|problem| problem.about(Malformed::Data))?;
    (!triples.is_empty()).then(|| config::of_triples(&triples)).transpose()
}

pub(super) fn no_config() -> Problem {
    Problem::invalid("the body is empty: send the configuration of a repository")
}
