//! What SERVICE and LOAD ask of other servers.

use super::Limits;
use super::memory::{Held, Memory};
use crate::{QueryError, Result};
use beam_rdf::read::{Quad, StoredContexts};
use beam_rdf::solutions::Row;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use oxrdf::Variable;
use std::sync::Arc;

/// A query for an endpoint.
pub struct Select {
    /// The text of the query.
    pub text: String,
    /// The variables to read from its result.
    pub variables: Vec<Variable>,
    /// The most rows of its complete result, if a LIMIT bounds them.
    pub rows_max: Option<usize>,
}

/// What an endpoint has done with a query.
pub enum Selected {
    /// The endpoint has returned all rows.
    Complete(Solutions),
    /// The endpoint has cut the result, or refused the size of the query. The error is for a query
    /// that cannot be split.
    TooLarge(QueryError),
}

/// The result of a [`Select`]. Its blank nodes are new.
pub struct Solutions {
    /// Rows with a cell for each variable that was asked for.
    pub rows: Vec<Row>,
    /// The memory of the rows.
    pub held: Held,
}

/// The servers that one request may call, with its limits. SILENT hides every error that comes from
/// here.
pub trait Web: Send + Sync + std::fmt::Debug {
    /// Refuses a URL that may not be called. It makes no request.
    fn check(&self, url: &str) -> Result<()>;

    /// Asks an endpoint. The response and its rows count against `memory`.
    fn select<'a>(
        &'a self,
        url: &'a str,
        select: Select,
        memory: Arc<Memory>,
    ) -> BoxFuture<'a, Result<Selected>>;

    /// The facts of a document, a bounded amount at a time. Its triples go into `graph`. `contexts`
    /// are those of the database.
    fn load<'a>(
        &'a self,
        url: &'a str,
        graph: Option<&'a str>,
        contexts: StoredContexts,
        memory: Arc<Memory>,
    ) -> BoxStream<'a, Result<Vec<Quad>>>;

    /// Some keys of JSON-LD that the documents so far have left undefined.
    fn ignored_keys(&self) -> Vec<String>;
}

impl Limits {
    /// The way to a URL, unless that is refused.
    pub(crate) fn web_for(&self, url: &str) -> Result<&dyn Web> {
        let missing = || {
            QueryError::Unsupported(
                "this node calls no other servers: upgrade all api nodes".into(),
            )
        };
        let web = self.resources.web.as_deref().ok_or_else(missing)?;
        web.check(url).map(|()| web)
    }
}

impl QueryError {
    /// Says which clause has failed.
    pub(crate) fn of_clause(self, keyword: &str, url: &str) -> QueryError {
        let mut error = beam_wire::CallError::from(self);
        error.message = format!("{keyword} <{url:.200}>: {}", error.message);
        error.into()
    }
}
