//! Text to algebra: parses a query or an update, and [rewrites](crate::algebra::rewrite) it, within
//! the limits of its request.
//!
//! [`cache`] keeps the algebra of texts that come again. [`source_text`] completes a text on the
//! command line, before it is sent.

pub mod all_graphs;
mod cache;
mod emptied;
mod source_text;
mod template_graphs;

pub use emptied::Emptied;
use oxrdf::Variable;
pub use source_text::{Request, SourceText};
use std::collections::BTreeMap;

use super::bindings::Substitution;
use super::rewrite::{Rewriter, expand_labels, expand_labels_of_update, resolve_dataset};
use crate::QueryError;
use crate::limits::Limits;
use crate::limits::memory::{Held, Memory};
use crate::limits::meter::Meter;
use all_graphs::delete_from_all_graphs;
use beam_rdf::convert::check_iri;
use beam_rdf::prefixes::COMMON;
use beam_sparql::algebra::{self, Form, Operation, OperationSpan};
use beam_wire::env::Env;
use beam_wire::message::request::{TemplateGraphs, UpdateOptions};
use beam_wire::message::scope::Dataset;
use beam_wire::{Term, codec};

/// The work of checking one byte of an IRI, in nanoseconds.
const IRI_BYTE_STEPS: usize = 8;

/// A query that can be evaluated.
#[derive(Debug)]
pub struct Query {
    /// Whether it has SERVICE.
    pub calls_out: bool,
    pub(crate) algebra: algebra::Query,
    /// The query's FROM asks for stated facts only, as in GraphDB.
    pub(crate) is_explicit: bool,
    /// The hash of the text, the base and the bindings. It seeds the labels of new blank nodes, so
    /// that a retry on another replica makes the same ones.
    pub(crate) hash: blake3::Hash,
    /// The variables of each triple that its rows fill, if it is the WHERE of an update that makes
    /// no blank nodes.
    pub(crate) templates: Option<Vec<Vec<Variable>>>,
    pub(crate) footprint: Footprint,
}

impl Query {
    /// Returns the algebra of the query, with the memory that this takes.
    pub fn into_algebra(self) -> (algebra::Query, Footprint) {
        (self.algebra, self.footprint)
    }
}

/// An update that can be planned.
#[derive(Debug)]
pub struct Update {
    /// Whether it has SERVICE or LOAD.
    pub calls_out: bool,
    /// Whether it is SPARQL-star.
    pub(crate) is_star: bool,
    pub(crate) operations: Vec<Operation>,
    /// Where the operations are written, and which of these places each DELETE or INSERT with a
    /// WHERE has, by its position.
    pub(crate) places: Vec<OperationSpan>,
    pub(crate) written: BTreeMap<usize, usize>,
    pub(crate) footprint: Footprint,
}

/// The memory of a parsed text.
#[derive(Debug)]
pub struct Footprint {
    /// The size of the algebra. It counts against the memory limit of each query that runs it.
    pub bytes: usize,
    /// The reservation of these bytes in the node's pool. An algebra in the cache has none.
    pub held: Option<Held>,
}

/// SPARQL, and what its request says beside it.
#[derive(Clone, Copy)]
pub struct Text<'a> {
    /// A query or an update.
    pub sparql: &'a str,
    /// The IRI against which relative IRIs are resolved.
    pub base: Option<&'a str>,
    /// The graphs that replace FROM or USING, as in the SPARQL 1.1 Protocol (sections 2.1.4 and
    /// 2.2.3).
    pub dataset: Option<&'a Dataset>,
    /// Names of variables, without `?`, and the terms that take their places.
    pub bindings: &'a [(String, Term)],
    /// What an update deletes without naming a graph, it deletes from all graphs.
    pub deletes_from_all_graphs: bool,
    /// The graphs that an update changes where it names none.
    pub template_graphs: Option<&'a TemplateGraphs>,
}

impl<'a> Text<'a> {
    /// The text alone.
    pub fn new(sparql: &'a str) -> Text<'a> {
        Text {
            sparql,
            base: None,
            dataset: None,
            bindings: &[],
            deletes_from_all_graphs: false,
            template_graphs: None,
        }
    }

    /// The text of an update, with the options of its request.
    pub fn of_update(sparql: &'a str, options: &'a UpdateOptions) -> Text<'a> {
        Text {
            sparql,
            base: options.base_iri.as_deref(),
            dataset: options.scope.dataset.as_ref(),
            bindings: &options.bindings,
            deletes_from_all_graphs: options.deletes_from_all_graphs,
            template_graphs: Some(&options.template_graphs),
        }
    }

    /// Parses a query. An error of syntax names the mistake, its place and the remedy.
    pub async fn query(self, limits: &Limits, env: &Env) -> Result<Query, QueryError> {
        let mut calls_out = false;
        let bound = Vec::from_iter(self.bindings.iter().map(|(name, _)| name.as_str()));
        let (mut algebra, footprint) = metered(limits, env, |meter| {
            let substitution = Substitution::new(self.bindings, self.sparql, meter)?;
            let mut query = beam_sparql::parse_query(self.sparql, &self.options(&bound, meter))
                .map_err(|e| refusal(e, meter))?;
            expand_labels(&mut query, meter)?;
            substitution.query(&mut query)?;
            let mut rewriter = Rewriter::new(meter);
            rewriter.pattern(&mut query.pattern)?;
            calls_out = rewriter.calls_out;
            query.dataset = given_dataset(self.dataset, meter)?.or(query.dataset);
            Ok(query)
        })
        .await?;
        let mut hasher = blake3::Hasher::new();
        hasher
            .update(self.base.unwrap_or_default().as_bytes())
            .update(b"\n")
            .update(self.sparql.as_bytes());
        if !self.bindings.is_empty() {
            hasher.update(&codec::encode(&self.bindings));
        }
        let is_explicit = resolve_dataset(&mut algebra.dataset)?.is_some();
        Ok(Query {
            algebra,
            is_explicit,
            calls_out,
            hash: hasher.finalize(),
            templates: None,
            footprint,
        })
    }

    /// Parses an update, as [`Text::query`] does a query.
    pub async fn update(self, limits: &Limits, env: &Env) -> Result<Update, QueryError> {
        let (mut calls_out, mut is_star) = (false, false);
        let bound = Vec::from_iter(self.bindings.iter().map(|(name, _)| name.as_str()));
        let ((operations, places, written), footprint) = metered(limits, env, |meter| {
            let substitution = Substitution::new(self.bindings, self.sparql, meter)?;
            let update = beam_sparql::parse_update(self.sparql, &self.options(&bound, meter))
                .map_err(|e| refusal(e, meter))?;
            self.check_dataset_is_used(&update.operations)?;
            is_star = update.is_star;
            let mut operations = Vec::with_capacity(update.operations.len());
            let mut written = BTreeMap::new();
            for (place, mut operation) in update.operations.into_iter().enumerate() {
                self.give_dataset(&mut operation, meter)?;
                limits.rights.check_source(&operation)?;
                if let Operation::Modify(modify) = &mut operation {
                    expand_labels_of_update(modify, meter)?;
                    written.insert(operations.len(), place);
                }
                substitution.operation(&mut operation)?;
                if let Some(graphs) = self.template_graphs {
                    template_graphs::give(graphs, &mut operation, meter)?;
                }
                if self.deletes_from_all_graphs {
                    delete_from_all_graphs(&mut operation);
                }
                let mut rewriter = Rewriter::new(meter);
                rewriter.operation(operation, &mut operations)?;
                calls_out |= rewriter.calls_out;
            }
            Ok((operations, update.places, written))
        })
        .await?;
        Ok(Update { operations, places, written, calls_out, is_star, footprint })
    }

    fn options<'m>(
        &'m self,
        pre_bound: &'m [&'m str],
        meter: &'m Meter<'_>,
    ) -> beam_sparql::Options<'m> {
        beam_sparql::Options {
            base: self.base,
            prefixes: &[],
            suggestions: COMMON,
            pre_bound,
            budget: meter,
        }
    }

    /// A dataset is for patterns. Beside none, it was meant to restrict the CLEAR.
    fn check_dataset_is_used(&self, operations: &[Operation]) -> Result<(), QueryError> {
        let has_pattern = operations.iter().any(|own| matches!(own, Operation::Modify(_)));
        let clears_many = |own: &Operation| match own {
            Operation::Clear(graphs) => !matches!(graphs, algebra::Graphs::One(_)),
            _ => false,
        };
        if self.dataset.is_some() && !has_pattern && operations.iter().any(clears_many) {
            let why = "using-graph-uri and using-named-graph-uri do not restrict CLEAR and DROP: \
                       write CLEAR GRAPH, or send the update without them";
            return Err(QueryError::Invalid(why.into()));
        }
        Ok(())
    }

    fn give_dataset(&self, operation: &mut Operation, meter: &Meter<'_>) -> Result<(), QueryError> {
        let conflict = match operation {
            _ if self.dataset.is_none() => return Ok(()),
            // With another dataset, MOVE would drop facts that it has not copied.
            Operation::Transfer { .. } => {
                "ADD, COPY and MOVE name their own graphs: send them without using-graph-uri and \
                 using-named-graph-uri"
            }
            Operation::Modify(modify) if modify.using.is_some() => {
                "the update has USING or WITH, and the request names a dataset, too: keep only one"
            }
            Operation::Modify(modify) => {
                return given_dataset(self.dataset, meter).map(|given| modify.using = given);
            }
            _ => return Ok(()),
        };
        Err(QueryError::Invalid(conflict.into()))
    }
}

/// The dataset that a request names beside its text.
pub fn given_dataset(
    dataset: Option<&Dataset>,
    meter: &Meter<'_>,
) -> Result<Option<algebra::Dataset>, QueryError> {
    let Some(dataset) = dataset else { return Ok(None) };
    let graph = |iri: &String| {
        meter.take(size_of::<String>() + iri.len())?;
        meter.spend(IRI_BYTE_STEPS * iri.len())?;
        check_iri(iri).map_err(QueryError::Invalid)
    };
    let graphs = |iris: &[String]| iris.iter().map(graph).collect::<Result<Vec<_>, _>>();
    Ok(Some(algebra::Dataset {
        default: graphs(&dataset.default)?,
        named: Some(graphs(&dataset.named)?),
    }))
}

/// Runs work that cannot pause within the limits of a request. Returns the memory of its result,
/// too.
pub async fn metered<T>(
    limits: &Limits,
    env: &Env,
    parse: impl FnMut(&Meter<'_>) -> Result<T, QueryError>,
) -> Result<(T, Footprint), QueryError> {
    let memory = Memory::new(limits.memory_bytes_max, limits.resources.pool.clone());
    let mut meter = Meter::new(limits, env, &memory, "the terms and patterns of its text");
    let parsed = meter.run(parse).await?;
    Ok((parsed, Footprint { bytes: meter.reserved(), held: Some(meter.into_held()) }))
}

/// The error of a text. If the parser was stopped, it names the limit.
pub fn refusal(error: beam_sparql::Error, meter: &Meter<'_>) -> QueryError {
    if error == beam_sparql::Error::Stopped { meter.refusal() } else { error.into() }
}

/// An empty query, within which patterns are compiled that no query has.
pub fn empty_query(dataset: Option<algebra::Dataset>) -> algebra::Query {
    algebra::Query { form: Form::Ask, dataset, pattern: Default::default(), base: None }
}
