//! The setting `language-tags`, which says in which case results have their tags.
//!
//! Reading the setting takes a call, so a request asks for it only if its text or its result
//! depends on it.

use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::resolve;
use beam_client::{Answer, ClientError, LanguageTags, Row, Statement};
use beam_engine::{Dialect, shows_tags, usual_case};
use beam_wire::{Position, Term, Version};
use futures::future::BoxFuture;

/// Gives the tags of a result the case that its version has in the settings.
pub enum Case {
    Unknown(BoxFuture<'static, Result<LanguageTags, ClientError>>),
    Known(LanguageTags),
}

impl Case {
    pub fn of(exchange: &Exchange<'_>, version: Version) -> Case {
        let (known, client) = (
            exchange.gateway.known.clone(),
            exchange.client_within(exchange.caller.limits.timeout),
        );
        Case::Unknown(Box::pin(
            async move { Ok(known.settings(&client, version).await?.language_tags) },
        ))
    }

    pub async fn apply(&mut self, row: &mut Row) -> Result<(), ClientError> {
        for tag in row.iter_mut().flatten().filter_map(tag_of).filter(|tag| tag.contains('-')) {
            if let Case::Unknown(reading) = self {
                *self = Case::Known(reading.await?);
            }
            if matches!(self, Case::Known(LanguageTags::Usual)) {
                *tag = usual_case(tag);
            }
        }
        Ok(())
    }
}

fn tag_of(term: &mut Term) -> Option<&mut String> {
    match term {
        Term::LangLiteral { language, .. } => Some(language),
        Term::Triple(parts) => tag_of(&mut parts[2]),
        _ => None,
    }
}

/// Begins a query with the setting of the version that it reads.
///
/// It runs with the setting that was read last, and again if that was outdated. So it waits only
/// once for the latest version.
pub async fn query(
    exchange: &Exchange<'_>,
    statement: &Statement,
    at: Position,
) -> Result<Answer, Problem> {
    let client = exchange.client()?;
    if !shows_tags(&statement.sparql) {
        return Ok(client.query_statement(statement, at).await?);
    }
    let trying = async {
        let guess = exchange
            .known
            .last_settings(&client)
            .map(|settings| settings.language_tags)
            .unwrap_or_default();
        let guessed = with_case(statement.clone(), guess);
        let answer = client.query_statement(&guessed, at).await?;

        let version = answer.version();
        let case = exchange.known.settings(&client, version).await?.language_tags;
        if case == guess {
            return Ok(answer);
        }
        drop(answer);
        let statement = with_case(guessed, case);
        Ok(client.query_statement(&statement, Position::Exact(version)).await?)
    };
    Box::pin(trying).await
}

/// Gives an update, or a step of a transaction, the latest setting.
pub async fn complete(exchange: &Exchange<'_>, statement: Statement) -> Result<Statement, Problem> {
    if !shows_tags(&statement.sparql) {
        return Ok(statement);
    }
    let version = resolve(exchange, Position::Latest).await?.version;
    Ok(with_case(
        statement,
        exchange.known.settings(&exchange.client()?, version).await?.language_tags,
    ))
}

fn with_case(mut statement: Statement, case: LanguageTags) -> Statement {
    let (dialect, text) = Dialect::of(&statement.sparql);
    statement.sparql =
        Dialect { has_usual_case: case == LanguageTags::Usual, ..dialect }.mark(text).into_owned();
    statement
}
