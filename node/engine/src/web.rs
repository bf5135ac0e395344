//! What SERVICE and LOAD ask of other servers.

use crate::{Limits, QueryError, Result};
use beam_rdf::read::Quad;
use futures::stream::BoxStream;
use oxrdf::{Term, Variable};

/// Rows with a cell for each variable that was asked for.
pub type Solutions = Vec<Vec<Option<Term>>>;

/// The servers that one request may call, with its limits. SILENT hides every error that comes from here.
pub trait Web: Send + Sync + std::fmt::Debug {
    /// Refuses a URL that may not be called. It makes no request.
    fn check(&self, url: &str) -> Result<()>;

    /// The result of a query at an endpoint, a bounded amount at a time. Its blank nodes are new.
    fn select<'a>(&'a self, url: &'a str, query: String, variables: Vec<Variable>) -> BoxStream<'a, Result<Solutions>>;

    /// The facts of a document, in the same way. Its triples go into `graph`.
    fn load<'a>(&'a self, url: &'a str, graph: Option<&'a str>) -> BoxStream<'a, Result<Vec<Quad>>>;
}

impl Limits {
    /// The way to a URL, unless that is refused.
    pub(crate) fn web_for(&self, url: &str) -> Result<&dyn Web> {
        let missing = || QueryError::Unsupported("this node calls no other servers: upgrade all api nodes".into());
        let web = self.web.as_deref().ok_or_else(missing)?;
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
