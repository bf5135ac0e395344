//! A query or an update with more than its text.

use beam_wire::message::request::{
    ApiEvaluate, ApiModify, QueryBody, QueryOptions, TemplateGraphs, UpdateOptions,
};
use beam_wire::message::scope::{Dataset, Scope};
use beam_wire::own::own_statement;
use beam_wire::{Name, Position, Term, TransactionId, Version};
use std::collections::BTreeMap;

/// SPARQL with a base IRI, a dataset, bound variables or restrictions: for
/// [`crate::Client::query_statement`] and [`crate::Client::update_statement`]. Api nodes enforce
/// the restrictions, whatever the text says.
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
    /// The terms of its [bound](Statement::bind) variables, by their names without `?`.
    pub bindings: BTreeMap<String, Term>,
    /// See [`Statement::allow_unused_bindings`].
    pub allows_unused_bindings: bool,
    /// See [`Statement::delete_from_all_graphs`].
    pub deletes_from_all_graphs: bool,
    /// See [`Statement::skip_unusable_geometries`].
    pub skips_unusable_geometries: Option<bool>,
    /// The graphs that an update changes where it names none, for RDF4J's protocol.
    pub(crate) template_graphs: TemplateGraphs,
    /// What is run in place of the text: a validation, or the check of the axioms.
    pub(crate) check: Option<QueryBody>,
}

/// The options of a query or an update. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestOptions {
    /// Whether all graphs together are the default graph; none for the setting of the database.
    pub union_default_graph: Option<bool>,
    /// An update may not write the settings, even if the client is an admin.
    pub protects_settings: bool,
    /// The requests of one tenant get only a share of the slots of an api node.
    pub tenant: Option<Name>,
    /// SERVICE and LOAD may call the URLs that the operator has listed.
    pub federates: bool,
    /// Whether it sees inferred facts; none for the setting of the database.
    pub infer: Option<bool>,
}

impl Statement {
    /// The text alone.
    pub fn new(sparql: impl Into<String>) -> Statement {
        let sparql = sparql.into();
        let options =
            RequestOptions { federates: may_call_out(&sparql), ..RequestOptions::default() };
        Statement {
            sparql,
            base_iri: None,
            scope: Scope::default(),
            options,
            bindings: BTreeMap::new(),
            allows_unused_bindings: false,
            deletes_from_all_graphs: false,
            skips_unusable_geometries: None,
            template_graphs: TemplateGraphs::default(),
            check: None,
        }
    }

    /// An ASK that is true if a graph has a stated fact. A named graph exists only then.
    pub fn graph_exists(iri: impl Into<String>) -> Statement {
        let dataset = Some(Dataset { default: vec![iri.into()], named: Vec::new() });
        Statement::new(own_statement("ASK { ?s ?p ?o }"))
            .infer(false)
            .scope(Scope { dataset, ..Scope::default() })
    }

    /// Puts a term in the place of a variable, everywhere in a query or an update. The term never
    /// becomes text, so it needs no escaping, and a blank node means that node of the database. A
    /// selected variable has the term in every row.
    ///
    /// The name may begin with `?` or `$`. A second term replaces the first. The api node refuses
    /// an invalid name or term with [`beam_wire::Code::Invalid`], and also a name that the text
    /// lacks: the variable that was meant would match everything.
    ///
    /// ```
    /// use beam_client::{Statement, Term};
    ///
    /// let statement = Statement::new("SELECT ?person { ?person <urn:name> ?name }")
    ///     .bind("name", Term::string("O'Hara"));
    /// assert_eq!(statement.bindings["name"], Term::string("O'Hara"));
    /// ```
    pub fn bind(mut self, name: &str, term: Term) -> Statement {
        self.bindings.insert(name.strip_prefix(['?', '$']).unwrap_or(name).to_owned(), term);
        self
    }

    /// Lets the api node ignore the bindings whose variables the text lacks, for a program that
    /// shares one set of bindings among several texts.
    pub fn allow_unused_bindings(self, is_on: bool) -> Statement {
        Statement { allows_unused_bindings: is_on, ..self }
    }

    /// Makes an update delete a triple from every graph that it may read, if neither GRAPH nor WITH
    /// names a graph for the triple. RDF4J and GraphDB do that. The settings and the shapes stay,
    /// and the update is refused if it may not write one of the graphs that have the triple.
    /// Without this option, such a triple is deleted from the stored default graph only.
    pub fn delete_from_all_graphs(self, is_on: bool) -> Statement {
        Statement { deletes_from_all_graphs: is_on, ..self }
    }

    /// Lets spatial functions skip the values that they cannot use, with a [notice](crate::Notice).
    /// With none, the [setting](crate::Settings::skip_unusable_geometries) of the database decides.
    pub fn skip_unusable_geometries(self, is_on: impl Into<Option<bool>>) -> Statement {
        Statement { skips_unusable_geometries: is_on.into(), ..self }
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

    /// Makes all graphs together its default graph, or only the stored default graph. With none,
    /// the [setting](crate::Settings::union_default_graph) of the database decides. FROM, USING,
    /// WITH and a dataset take precedence.
    pub fn union_default_graph(mut self, is_on: impl Into<Option<bool>>) -> Statement {
        self.options.union_default_graph = is_on.into();
        self
    }

    /// Lets it see inferred facts, or only stated ones. With none, the
    /// [setting](crate::Settings::inference) of the database decides.
    pub fn infer(mut self, is_on: impl Into<Option<bool>>) -> Statement {
        self.options.infer = is_on.into();
        self
    }

    /// Refuses it if it would change the settings or the shapes. For an admin's client that runs
    /// the text of a user who is no admin.
    pub fn protect_settings(mut self) -> Statement {
        self.options.protects_settings = true;
        self
    }

    /// Names the user for whom it is run. The statements of one tenant get only a share of each api
    /// node, and the history names it as the writer.
    pub fn tenant(mut self, tenant: Name) -> Statement {
        self.options.tenant = Some(tenant);
        self
    }

    pub(crate) fn as_query(&self, position: Position) -> ApiEvaluate {
        let RequestOptions { union_default_graph, infer, tenant, federates, .. } =
            self.options.clone();
        let options = QueryOptions {
            base_iri: self.base_iri.clone(),
            scope: self.scope.clone(),
            union_default_graph,
            infer,
            tenant,
            federates,
            bindings: self.bindings.clone().into_iter().collect(),
            checks_bindings: self.checks_bindings(),
            skips_geometries: self.skips_unusable_geometries,
            notices: true,
            ..QueryOptions::default()
        };
        ApiEvaluate { body: self.body(), position, options }
    }

    fn checks_bindings(&self) -> bool {
        !self.bindings.is_empty() && !self.allows_unused_bindings
    }

    fn body(&self) -> QueryBody {
        self.check.clone().unwrap_or_else(|| QueryBody::Sparql(self.sparql.clone()))
    }

    /// The bytes that count against the limit of a text.
    pub(crate) fn content(&self) -> &[u8] {
        self.check.as_ref().map_or(self.sparql.as_bytes(), QueryBody::content)
    }

    pub(crate) fn as_update(
        &self,
        id: TransactionId,
        at_least: Option<Version>,
        counted: bool,
    ) -> ApiModify {
        let RequestOptions {
            union_default_graph, infer, tenant, federates, protects_settings, ..
        } = self.options.clone();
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
            bindings: self.bindings.clone().into_iter().collect(),
            checks_bindings: self.checks_bindings(),
            deletes_from_all_graphs: self.deletes_from_all_graphs,
            template_graphs: self.template_graphs.clone(),
            skips_geometries: self.skips_unusable_geometries,
            notices: true,
            reports_keys: true,
            ..UpdateOptions::default()
        };
        ApiModify { sparql: self.sparql.clone(), id, options }
    }
}

/// Whether a text seems to have SERVICE or LOAD. In a string or a comment, that costs only the
/// hedging of its request.
pub(crate) fn may_call_out(sparql: &str) -> bool {
    let is_in_name =
        |byte: &u8| byte.is_ascii_alphabetic() || matches!(byte, b':' | b'/' | b'_' | b'-');
    let bytes = sparql.as_bytes();
    let is_call_at = |start: usize, keyword: &[u8]| {
        let (before, Some((word, after))) =
            (bytes[..start].last(), bytes[start..].split_at_checked(keyword.len()))
        else {
            return false;
        };
        word.eq_ignore_ascii_case(keyword)
            && !before.is_some_and(|byte| is_in_name(byte) || matches!(byte, b'?' | b'$' | b'#'))
            && !after.first().is_some_and(is_in_name)
            && may_begin_url(after)
    };
    let has = |keyword: &[u8]| {
        memchr::memchr2_iter(keyword[0], keyword[0].to_ascii_lowercase(), bytes)
            .any(|at| is_call_at(at, keyword))
    };
    has(b"SERVICE") || has(b"LOAD")
}

/// Whether SILENT, an IRI, a variable or a comment comes next.
fn may_begin_url(rest: &[u8]) -> bool {
    let rest = rest.trim_ascii_start();
    let is_in_prefix =
        |byte: &&u8| byte.is_ascii_alphanumeric() || !byte.is_ascii() || b"_-.".contains(byte);
    let (word, after) = rest.split_at(rest.iter().take(256).take_while(is_in_prefix).count());
    matches!((word, after), ([], [b'<' | b'?' | b'$' | b'#', ..]) | (_, [b':', ..]))
        || word.eq_ignore_ascii_case(b"SILENT")
}

impl Statement {
    /// The graphs that an update changes where it names none, for RDF4J's protocol.
    pub fn template_graphs(&self) -> &TemplateGraphs {
        &self.template_graphs
    }

    /// Sets [`Statement::template_graphs`].
    pub fn set_template_graphs(&mut self, graphs: TemplateGraphs) {
        self.template_graphs = graphs;
    }
}
