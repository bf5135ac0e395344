//! Validation with SHACL, and the check of the axioms. Both travel as queries.

use crate::{Client, ClientError, Statement};
use beam_wire::message::options::Purpose;
use beam_wire::own::own_statement;
use beam_wire::shacl::ValidationReport;
use beam_wire::{Position, Term, TermId};

impl Statement {
    /// A query whose triples are the SHACL report on a graph, or on all graphs together. [`crate::DEFAULT_GRAPH`] names the default graph.
    ///
    /// # Errors
    /// [`ClientError::Term`] if a term is not valid RDF.
    pub fn validation(shapes: &[[Term; 3]], graph: Option<&str>) -> Result<Statement, ClientError> {
        let graph = graph.map(|iri| Term::Iri(iri.into()));
        shapes.iter().flatten().chain(&graph).try_for_each(Term::check)?;
        let template = String::from_iter(shapes.iter().map(|triple| triple_text(triple) + " .\n"));
        let from = graph.map(|graph| format!("FROM {}", text(&graph))).unwrap_or_default();
        let mut statement = Statement::new(format!("CONSTRUCT {{\n{template}}} {from} WHERE {{}}"));
        statement.options.purpose = Purpose::Validate;
        Ok(statement.union_default_graph(true).infer(false).forbid_federation())
    }

    /// A query whose rows are the axioms that inference ignores: `subject`, `axiom`, `about` and `reason`.
    pub fn ignored_axioms() -> Statement {
        let mut statement = Statement::new(own_statement("ASK { ?s ?p ?o }"));
        statement.options.purpose = Purpose::CheckAxioms;
        statement.union_default_graph(true).infer(true)
    }
}

impl Client {
    /// Runs a [`Statement::validation`], and returns its whole report.
    ///
    /// # Errors
    /// As [`Client::query_all`]; [`beam_wire::Code::Invalid`] if a shape is ill-formed, or the graph is missing.
    pub async fn validate(&self, validation: &Statement, position: Position) -> Result<ValidationReport, ClientError> {
        let query = |client: Client| async move { client.query_statement(validation, position).await?.all().await };
        Ok(ValidationReport { triples: self.for_one_call().until_complete(query).await?.triples })
    }
}

fn triple_text(triple: &[Term; 3]) -> String {
    triple.each_ref().map(text).join(" ")
}

/// A valid term in SPARQL.
fn text(term: &Term) -> String {
    let quoted = |text: &str| {
        format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r"))
    };
    match term {
        Term::Iri(iri) => format!("<{iri}>"),
        Term::Blank(label) if label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') => {
            format!("_:{label}")
        }
        Term::Blank(_) => format!("_:b{:x}", TermId::of(term).point().0),
        Term::Literal { lexical, datatype } => format!("{}^^<{datatype}>", quoted(lexical)),
        Term::LangLiteral { lexical, language, direction } => {
            let direction = direction.map(|own| format!("--{own:?}").to_lowercase()).unwrap_or_default();
            format!("{}@{language}{direction}", quoted(lexical))
        }
        Term::Triple(triple) => format!("<<( {} )>>", triple_text(triple)),
    }
}
