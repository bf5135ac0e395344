//! Keeps a database apart from dropped ones of the same name.
//!
//! At a past version, a name stands for the database that had it then. Api nodes let only admins of
//! all databases read a dropped one, but they see the gateway's certificate, and not the caller's
//! token. So each request that names a version is checked here.

use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::rights::Right;
use beam_client::Database;
use beam_wire::{Code, DatabaseName, LogIndex, Version};

/// The database that has a name now.
pub async fn find(exchange: &Exchange<'_>, name: &DatabaseName) -> Result<Database, Problem> {
    let databases = Box::pin(exchange.client()?.databases()).await?;
    databases
        .into_iter()
        .find(|database| database.name == *name)
        .ok_or_else(|| Problem::no_database(name))
}

/// The databases that the caller may use.
pub async fn allowed(exchange: &Exchange<'_>) -> Result<Vec<Database>, Problem> {
    let databases = exchange.client()?.databases().await?;
    Ok(databases
        .into_iter()
        .filter(|database| exchange.caller.databases.allows(&database.name))
        .collect())
}

/// The entry that has created the database of a request.
pub async fn created(exchange: &Exchange<'_>) -> Result<LogIndex, Problem> {
    if exchange.database.is_default() {
        return Ok(LogIndex(0));
    }
    Ok(find(exchange, exchange.database).await?.created)
}

/// The first index at which the caller may read the database of a request.
pub async fn first_readable(exchange: &Exchange<'_>) -> Result<LogIndex, Problem> {
    if exchange.caller.has(Right::ReadDropped) { Ok(LogIndex(0)) } else { created(exchange).await }
}

/// Refuses a version before the [first readable one](first_readable), whether or not another
/// database had the name then.
pub fn check(
    exchange: &Exchange<'_>,
    first_readable: LogIndex,
    version: Version,
) -> Result<(), Problem> {
    if version.index >= first_readable {
        return Ok(());
    }
    // An api node has the same words for a version at which no database had the name.
    let (name, created) = (exchange.database, Version { index: first_readable, ..version });
    let detail = format!(
        "database `{name}` did not exist at version {version}: it was created at version {created}"
    );
    Err(Problem::of_code(Code::NoDatabase, detail))
}
