//! The door for requests that read one version: queries, validations, and checks of the axioms.

use crate::{Validation, validate};
use beam_engine::parts::{check_axioms, given_dataset, metered};
use beam_engine::{Choices, Data, Event, Limits, Options, Query, Result, Skipped, Text, execute};
use beam_sparql::algebra;
use beam_wire::env::Env;
use beam_wire::message::request::{QueryBody, QueryOptions};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use std::sync::Arc;

/// A request that is ready to run.
pub struct Task {
    /// What the request has decided for itself.
    pub choices: Choices,
    work: Work,
}

enum Work {
    Query(Arc<Query>),
    Validate(Box<Validation>),
    CheckAxioms(Option<algebra::Dataset>),
}

impl Task {
    /// Parses or decodes the body of a request, within its limits.
    pub fn prepare<'a>(
        body: &'a QueryBody,
        options: &'a QueryOptions,
        limits: &'a Limits,
        env: &'a Env,
    ) -> BoxFuture<'a, Result<Task>> {
        Box::pin(async move {
            let dataset = options.scope.dataset.as_ref();
            let base = options.base_iri.as_deref();
            let text =
                |sparql| Text { base, dataset, bindings: &options.bindings, ..Text::new(sparql) };
            let work = match body {
                QueryBody::Sparql(sparql) if options.solves_update => {
                    Work::Query(Box::pin(text(sparql).solutions(limits, env)).await?.into())
                }
                QueryBody::Sparql(sparql) => {
                    Work::Query(text(sparql).cached_query(limits, env).await?)
                }
                QueryBody::Validate(request) => Work::Validate(
                    Box::pin(Validation::decode(request, dataset, limits, env)).await?.into(),
                ),
                QueryBody::Retired => {
                    return Err(beam_engine::QueryError::Unsupported(
                        "a validation must send its shapes as triples: use `Statement::validation`"
                            .into(),
                    ));
                }
                QueryBody::CheckAxioms => Work::CheckAxioms(
                    metered(limits, env, |meter| given_dataset(dataset, meter)).await?.0,
                ),
            };

            let union = options.union_default_graph;
            let of_check = Choices {
                union,
                infer: options.infer,
                names_relation: false,
                skips: options.skips_geometries,
                skipped_anyway: Skipped::Nothing,
            };
            let choices = match &work {
                Work::Query(query) => query.choices(options),
                Work::Validate(_) => {
                    Choices { union: union.or(Some(false)), infer: Some(false), ..of_check }
                }
                Work::CheckAxioms(_) => of_check,
            };
            Ok(Task { choices, work })
        })
    }

    /// Whether it has SERVICE.
    pub fn calls_out(&self) -> bool {
        matches!(&self.work, Work::Query(query) if query.calls_out)
    }

    /// Runs it on one version.
    pub fn execute<'a>(
        &'a self,
        data: &'a dyn Data,
        options: Options,
    ) -> BoxStream<'a, Result<Event>> {
        match &self.work {
            Work::Query(query) => execute(query, data, options),
            Work::Validate(validation) => validate(validation, data, options),
            Work::CheckAxioms(dataset) => check_axioms(dataset.clone(), data, options),
        }
    }
}
