//! Validation with SHACL, and the check of the axioms.

use crate::{Client, ClientError, Statement};
use beam_wire::message::request::{QueryBody, Validation};
use beam_wire::settings::{SETTINGS_GRAPH, SKIP_UNUSABLE};
use beam_wire::shacl::ValidationReport;
use beam_wire::term::XSD;
use beam_wire::{Position, Term};

impl Statement {
    /// A query whose triples are the SHACL report on a graph, or on all graphs together.
    /// [`crate::DEFAULT_GRAPH`] names the default graph.
    ///
    /// # Errors
    /// [`ClientError::Term`] if a term is not valid RDF.
    pub fn validation(shapes: &[[Term; 3]], graph: Option<&str>) -> Result<Statement, ClientError> {
        let name = graph.map(|iri| Term::Iri(iri.into()));
        shapes.iter().flatten().chain(&name).try_for_each(Term::check)?;

        let validation = Validation::new(shapes, graph.map(String::from));
        let statement = Statement::of_check(QueryBody::Validate(validation));
        Ok(statement.union_default_graph(true).infer(false).forbid_federation())
    }

    /// As [`Statement::validation`], but the constraints and targets that cannot run are skipped,
    /// whatever [the setting](crate::Settings::skip_unusable_shapes) says.
    /// [`ValidationReport::skipped`] lists them.
    ///
    /// # Errors
    /// As [`Statement::validation`].
    pub fn validation_skipping_unusable(
        shapes: &[[Term; 3]],
        graph: Option<&str>,
    ) -> Result<Statement, ClientError> {
        let is_on = Term::Literal { lexical: "true".into(), datatype: format!("{XSD}boolean") };
        let setting = [Term::Iri(SETTINGS_GRAPH.into()), Term::Iri(SKIP_UNUSABLE.into()), is_on];
        Statement::validation(&[shapes, &[setting]].concat(), graph)
    }

    /// A query whose rows are the axioms that inference ignores: `subject`, `axiom`, `about` and
    /// `reason`.
    pub fn ignored_axioms() -> Statement {
        Statement::of_check(QueryBody::CheckAxioms).union_default_graph(true).infer(true)
    }

    fn of_check(check: QueryBody) -> Statement {
        let statement = Statement::new(check.label());
        Statement { check: Some(check), ..statement }
    }
}

impl Client {
    /// Runs a [`Statement::validation`], and returns its whole report.
    ///
    /// # Errors
    /// As [`Client::query_all`]; [`beam_wire::Code::Invalid`] if a shape is ill-formed, or the
    /// graph is missing.
    pub async fn validate(
        &self,
        validation: &Statement,
        position: Position,
    ) -> Result<ValidationReport, ClientError> {
        let query = |client: Client| async move {
            client.query_statement(validation, position).await?.all().await
        };
        Ok(ValidationReport { triples: self.for_one_call().until_complete(query).await?.triples })
    }

    /// As [`Client::validate`], but returns a notice instead of logging it: the queries of the
    /// shapes have met geometries that they could not use, so the report may lack results.
    ///
    /// # Errors
    /// As [`Client::validate`].
    pub async fn validate_with_notice(
        &self,
        validation: &Statement,
        position: Position,
    ) -> Result<(ValidationReport, Option<crate::Notice>), ClientError> {
        let query = |client: Client| async move {
            client.query_statement(validation, position).await?.all_with_notice().await
        };
        let (result, notice) = self.for_one_call().until_complete(query).await?;
        Ok((ValidationReport { triples: result.triples }, notice))
    }
}
