//! A query or an update with more than its text.

use beam_wire::message::options::{Purpose, RequestOptions};
use beam_wire::message::request::{ApiEvaluate, ApiModify, QueryBody, QueryOptions, UpdateOptions, Validation};
use beam_wire::message::scope::{Dataset, Scope};
use beam_wire::own::own_statement;
use beam_wire::{Name, Position, SetHash, TransactionId, Version};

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
    /// How it is run.
    pub options: RequestOptions,
    /// The shapes of a validation, with the hash of the text that stands for them.
    pub(crate) validation: Option<(Validation, SetHash)>,
}

impl Statement {
    /// The text alone.
    pub fn new(sparql: impl Into<String>) -> Statement {
        let sparql = sparql.into();
        let options = RequestOptions { federates: may_call_out(&sparql), ..RequestOptions::default() };
        Statement { sparql, base_iri: None, scope: Scope::default(), options, validation: None }
    }

    /// An ASK that is true if a graph has a stated fact. A named graph exists only then.
    pub fn graph_exists(iri: impl Into<String>) -> Statement {
        let dataset = Some(Dataset { default: vec![iri.into()], named: Vec::new() });
        Statement::new(own_statement("ASK { ?s ?p ?o }")).infer(false).scope(Scope { dataset, ..Scope::default() })
    }

    /// Refuses its SERVICE and LOAD. For a client that runs the text of a user without that right.
    pub fn forbid_federation(mut self) -> Statement {
        self.options.federates = false;
        self
    }

    /// Sets the base for relative IRIs.
    pub fn base_iri(self, iri: impl Into<String>) -> Statement {
        Statement { base_iri: Some(iri.into()), ..self }
    }

    /// Sets what it sees and may use.
    pub fn scope(self, scope: Scope) -> Statement {
        Statement { scope, ..self }
    }

    /// Makes all graphs together its default graph, or only the stored default graph. With none, the
    /// [setting](crate::Settings::union_default_graph) of the database decides. FROM, USING, WITH and a dataset take precedence.
    pub fn union_default_graph(mut self, is_on: impl Into<Option<bool>>) -> Statement {
        self.options.union_default_graph = is_on.into();
        self
    }

    /// Lets it see inferred facts, or only stated ones. With none, the [setting](crate::Settings::inference) of the database decides.
    pub fn infer(mut self, is_on: impl Into<Option<bool>>) -> Statement {
        self.options.infer = is_on.into();
        self
    }

    /// Refuses it if it would change the settings or the shapes. For an admin's client that runs the text of a user who is no admin.
    pub fn protect_settings(mut self) -> Statement {
        self.options.protects_settings = true;
        self
    }

    /// Names the user for whom it is run. The statements of one tenant get only a share of each api node, and the history names
    /// it as the writer.
    pub fn tenant(mut self, tenant: Name) -> Statement {
        self.options.tenant = Some(tenant);
        self
    }

    pub(crate) fn as_query(&self, position: Position) -> ApiEvaluate {
        let RequestOptions { union_default_graph, infer, tenant, federates, .. } = self.options.clone();
        let options = QueryOptions {
            base_iri: self.base_iri.clone(),
            scope: self.scope.clone(),
            union_default_graph,
            infer,
            tenant,
            federates,
            in_transaction: false,
        };
        ApiEvaluate { body: self.body(), position, options }
    }

    fn body(&self) -> QueryBody {
        match (self.options.purpose, &self.validation) {
            (Purpose::Answer, _) => QueryBody::Sparql(self.sparql.clone()),
            (Purpose::CheckAxioms, _) => QueryBody::CheckAxioms,
            (Purpose::Validate, Some((validation, text))) if *text == SetHash::of(self.sparql.as_bytes()) => {
                QueryBody::Validate(validation.clone())
            }
            // The caller has written or changed the text.
            (Purpose::Validate, _) => QueryBody::ValidateTemplate(self.sparql.clone()),
        }
    }

    pub(crate) fn as_update(&self, id: TransactionId, at_least: Option<Version>, counted: bool) -> ApiModify {
        let RequestOptions { union_default_graph, infer, tenant, federates, protects_settings, .. } =
            self.options.clone();
        let options = UpdateOptions {
            base_iri: self.base_iri.clone(),
            scope: self.scope.clone(),
            union_default_graph,
            infer,
            tenant,
            federates,
            at_least,
            counted,
            protects_settings,
            condition: None,
        };
        ApiModify { sparql: self.sparql.clone(), id, options }
    }
}

/// Whether a text seems to have SERVICE or LOAD. In a string or a comment, that costs only the hedging of its request.
pub(crate) fn may_call_out(sparql: &str) -> bool {
    let is_in_name = |byte: &u8| byte.is_ascii_alphabetic() || b":/_-".contains(byte);
    let bytes = sparql.as_bytes();
    let mut start = 0;
    bytes.split(|byte| !is_in_name(byte)).any(|word| {
        let is_keyword = word.eq_ignore_ascii_case(b"SERVICE") || word.eq_ignore_ascii_case(b"LOAD");
        let is_name = matches!(bytes[..start].last(), Some(b'?' | b'$' | b'#'));
        start += word.len() + 1;
        is_keyword && !is_name && may_begin_url(&bytes[start - 1..])
    })
}

/// Whether SILENT, an IRI, a variable or a comment comes next.
fn may_begin_url(rest: &[u8]) -> bool {
    let rest = rest.trim_ascii_start();
    let is_in_prefix = |byte: &&u8| byte.is_ascii_alphanumeric() || !byte.is_ascii() || b"_-.".contains(byte);
    let (word, after) = rest.split_at(rest.iter().take(256).take_while(is_in_prefix).count());
    matches!((word, after), ([], [b'<' | b'?' | b'$' | b'#', ..]) | (_, [b':', ..]))
        || word.eq_ignore_ascii_case(b"SILENT")
}
