//! The JSON-LD contexts that a database stores, so that documents can refer to them without a
//! connection.

use crate::client::Client;
use crate::error::ClientError;
use crate::statement::Statement;
use beam_wire::own::own_statement;
use beam_wire::settings::{CONTEXT, SETTINGS_GRAPH};
use beam_wire::{Position, Term, Version};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a load waits for the latest contexts, and then for recent ones.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);

impl Client {
    /// The texts of the stored JSON-LD contexts, by their URLs.
    ///
    /// # Errors
    /// As [`Client::query_all`].
    pub async fn contexts(
        &self,
        position: Position,
    ) -> Result<BTreeMap<String, String>, ClientError> {
        let sparql = format!("SELECT ?url ?text {{ {} }}", context("?text"));
        let statement = Statement::new(own_statement(&sparql)).infer(false);
        let rows = self.query_statement(&statement, position).await?.all().await?.rows;
        let contexts = rows.into_iter().filter_map(|mut row| match (row.pop()??, row.pop()??) {
            (Term::Literal { lexical, .. }, Term::Iri(url)) => Some((url, lexical)),
            _ => None,
        });
        Ok(contexts.collect())
    }

    /// Stores the text of a JSON-LD context under its URL, in the place of an earlier one. The text
    /// is not checked.
    ///
    /// # Errors
    /// As [`Client::update`]; [`beam_wire::Code::Denied`] unless the client is an admin;
    /// [`ClientError::Term`] if the URL is no IRI.
    pub async fn set_context(&self, url: &str, text: &str) -> Result<Version, ClientError> {
        let (old, new) = (context("?old"), context("?text"));
        let sparql =
            format!("DELETE {{ {old} }} INSERT {{ {new} }} WHERE {{ OPTIONAL {{ {old} }} }}");
        // The text is a part of the statement, because bound terms have a smaller limit.
        let escaped = text
            .replace('\\', "\\\\")
            .replace('"', "\\\"")
            .replace('\n', "\\n")
            .replace('\r', "\\r");
        let statement = of_url(&sparql.replace("?text", &format!("\"{escaped}\"")), url)?;
        Ok(self.update_statement(&statement, None, false).await?.0.version)
    }

    /// Removes a stored context, and returns a version without it.
    ///
    /// # Errors
    /// As [`Client::set_context`].
    pub async fn remove_context(&self, url: &str) -> Result<Version, ClientError> {
        let statement = of_url(&format!("DELETE WHERE {{ {} }}", context("?old")), url)?;
        Ok(self.update_statement(&statement, None, false).await?.0.version)
    }

    /// As [`Client::contexts`], for a load, which must not wait long for views that are behind or
    /// down. The error is a message.
    ///
    /// # Errors
    /// If no view answers in time.
    pub async fn contexts_for_load(&self) -> Result<BTreeMap<String, String>, String> {
        let client = self.within(ASK_TIMEOUT);
        match client.contexts(Position::Latest).await {
            Err(_) => client.contexts(Position::Recent).await.map_err(|error| error.to_string()),
            Ok(contexts) => Ok(contexts),
        }
    }
}

fn context(text: &str) -> String {
    format!("GRAPH <{SETTINGS_GRAPH}> {{ ?url <{CONTEXT}> {text} }}")
}

fn of_url(sparql: &str, url: &str) -> Result<Statement, ClientError> {
    let url = Term::Iri(url.into());
    url.check()?;
    Ok(Statement::new(own_statement(sparql)).infer(false).forbid_federation().bind("url", url))
}
