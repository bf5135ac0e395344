//! The list of databases, their sizes, and their copies. The page creates and drops them by
//! Fuseki's routes.

use crate::http::body::{Response, json};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::parse_when;
use crate::pipeline::write::{Change, write};
use crate::rights::Right;
use beam_client::{CopyOptions, Database, DatabaseList, When};
use beam_control::size;
use beam_wire::{DatabaseName, LogIndex, Position, Version};
use serde_json::{Value, json};

/// The databases that the caller may use. An admin of all also gets the dropped ones, each with the
/// last version that had it.
pub async fn list(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let caller = &exchange.caller;
    let DatabaseList { version, mut databases, .. } =
        exchange.client()?.database_list(Position::Latest).await?;
    databases.retain(|database| caller.databases.allows(&database.name));
    databases.retain(|database| database.dropped.is_none() || caller.has(Right::ReadDropped));
    databases.sort_by_key(|database| database.dropped);

    let describe = |database: &Database| {
        let last =
            database.dropped.map(|dropped| Version { index: LogIndex(dropped.0 - 1), ..version });
        json!({
            "name": database.name.as_str(),
            "last_version": last.map(|version| version.to_string()),
        })
    };
    Ok(json(&json!({ "databases": Value::from_iter(databases.iter().map(describe)) })))
}

/// The size of the database that counts for its quota, with that quota and its title.
pub async fn size(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let client = exchange.client()?;
    let (bytes, settings) = futures::try_join!(client.size(), client.settings(Position::Latest))?;
    Ok(json(&json!({
        "bytes": bytes,
        "quota_bytes": settings.quota_bytes,
        "quota": settings.quota_bytes.map(size::text),
        "title": settings.title,
    })))
}

/// Copies the database `from`, as it was `at` a version, into the new database `to`.
pub async fn copy(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let name = |parameter| -> Result<DatabaseName, Problem> {
        Ok(exchange.parameters.required(parameter)?.parse()?)
    };
    let (source, target) = (name("from")?, name("to")?);
    exchange.record.database(&target);
    let when =
        exchange.parameters.one("at")?.map_or(Ok(When::Latest), |at| parse_when("at", at))?;

    let (client, mut facts) = (exchange.client()?, 0);
    let copying = async {
        let version = client.database(source.as_str()).named_version(when).await?;
        let options = CopyOptions::default().at(Position::Exact(version));
        let options = options.timeout(exchange.caller.limits.transfer_timeout);
        let copied = client.copy_database(source.as_str(), target.as_str(), options).await?;
        facts = copied.facts;
        Ok(copied.version)
    };
    let written = write(exchange, Change::Call(Box::pin(copying))).await?;

    exchange.record.rows(facts);
    Ok(written
        .label(json(&json!({ "version": written.committed.version.to_string(), "facts": facts }))))
}
