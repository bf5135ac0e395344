//! A query or an update with more than its text.

use beam_wire::message::scope::Scope;

/// SPARQL with a base IRI, a dataset, or restrictions: for [`crate::Client::query_statement`] and
/// [`crate::Client::update_statement`]. Api nodes enforce the restrictions, whatever the text says.
///
/// ```no_run
/// use beam_client::{GraphSet, Position, Scope, Statement};
/// # async fn example(client: beam_client::Client, text: &str) -> Result<(), beam_client::ClientError> {
/// let public = GraphSet { default: false, named: ["urn:public".to_owned()].into() };
/// let statement = Statement::new(text).scope(Scope { read: Some(public), ..Scope::default() });
/// let answer = client.query_statement(&statement, Position::Recent).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Statement {
    /// The text.
    pub sparql: String,
    /// The base for relative IRIs.
    pub base_iri: Option<String>,
    /// What it sees and may use.
    pub scope: Scope,
}

impl Statement {
    /// The text alone.
    pub fn new(sparql: impl Into<String>) -> Statement {
        Statement { sparql: sparql.into(), base_iri: None, scope: Scope::default() }
    }

    /// Sets the base for relative IRIs.
    pub fn base_iri(self, iri: impl Into<String>) -> Statement {
        Statement { base_iri: Some(iri.into()), ..self }
    }

    /// Sets what it sees and may use.
    pub fn scope(self, scope: Scope) -> Statement {
        Statement { scope, ..self }
    }

    /// Whether it needs calls that api nodes of the first release do not have.
    pub(crate) fn is_scoped(&self) -> bool {
        self.scope != Scope::default()
    }
}
