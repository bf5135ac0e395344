//! A query or an update with more than its text.

use beam_wire::message::api::{ApiQuery, ApiUpdate};
use beam_wire::message::options::{ApiQueryWith, ApiUpdateWith, Purpose, RequestOptions};
use beam_wire::message::scope::{Dataset, Scope};
use beam_wire::own::own_statement;
use beam_wire::settings::SETTINGS_GRAPH;
use beam_wire::{Name, Position, TransactionId, Version};

/// The namespace of the names of the union and of the default graph.
const RESERVED_NAMES: &str = "urn:x-arq:";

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
}

impl Statement {
    /// The text alone.
    pub fn new(sparql: impl Into<String>) -> Statement {
        let sparql = sparql.into();
        let options = RequestOptions { federates: may_call_out(&sparql), ..RequestOptions::default() };
        Statement { sparql, base_iri: None, scope: Scope::default(), options }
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

    pub(crate) fn as_query(&self, position: Position) -> ApiQueryWith {
        let query = ApiQuery { sparql: self.sparql.clone(), base_iri: self.base_iri.clone(), position };
        ApiQueryWith { query, scope: self.scope.clone(), options: self.options.clone(), in_transaction: false }
    }

    pub(crate) fn as_update(&self, id: TransactionId, at_least: Option<Version>, counted: bool) -> ApiUpdateWith {
        let update = ApiUpdate { sparql: self.sparql.clone(), base_iri: self.base_iri.clone(), id, at_least };
        ApiUpdateWith { update, counted, scope: self.scope.clone(), options: self.options.clone(), condition: None }
    }

    /// Whether an api node without options would give a wrong answer. It takes the reserved names for those of empty graphs.
    pub(crate) fn needs_union(&self) -> bool {
        let dataset = self.scope.dataset.iter().flat_map(|dataset| dataset.default.iter().chain(&dataset.named));
        self.options.union_default_graph == Some(true)
            || self.options.infer == Some(true)
            || self.options.purpose != Purpose::Answer
            || dataset.chain([&self.sparql]).any(|text| text.contains(RESERVED_NAMES))
    }

    /// As [`Statement::needs_union`], for an update. Such a node would let any writer change the settings.
    pub(crate) fn needs_settings(&self) -> bool {
        self.needs_union() || self.sparql.contains(SETTINGS_GRAPH)
    }

    /// Whether it has options. If no api node knows them, the database has no settings either, and most can be left out.
    pub(crate) fn has_options(&self) -> bool {
        self.options != RequestOptions::default()
    }

    /// Whether it needs calls that api nodes of the first release do not have.
    pub(crate) fn is_scoped(&self) -> bool {
        self.scope != Scope::default()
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
