//! Finds the rows of an update's WHERE, where a SELECT would: in a view that holds all facts, or
//! else here.
//!
//! A view gets the text of the one operation, and returns the rows with their read set. Views know
//! nothing of the changes that earlier operations have planned, also when they run only fragments.
//! So their rows count only if none of these changes is in the read set. That is the test by which
//! the log judges a conflict, and it is enough for the [same reason](crate::limits::reads).

use super::answer::{Answer, collect, evaluate};
use super::{Plan, template};
use crate::algebra::parse::{Footprint, Query, Text, Update};
use crate::algebra::rewrite::is_transfer;
use crate::context::Options;
use crate::data::overlay::{Overlay, Planned};
use crate::limits::Limits;
use crate::limits::reads::Reads;
use crate::run::output::Event;
use crate::{QueryError, Result};
use beam_sparql::algebra::{self, Form, Modify, Name, Operation, TermPattern, TriplePattern};
use beam_wire::env::Env;
use beam_wire::message::api::Shape;
use beam_wire::{CallError, Code};
use futures::stream::BoxStream;
use oxrdf::Variable;

/// After so many operations that have read the changes of earlier ones, the rest of the update is
/// likely to do so, too.
const DISCARDED_MAX: usize = 4;

/// Views that hold all facts of the version that an update reads.
pub trait WholeViews: Send + Sync {
    /// The text of the update.
    fn text(&self) -> &str;

    /// Has one of them run [`Text::solutions`] for a text with one operation. None if they cannot.
    fn solutions(&self, operation: String, limits: &Limits)
    -> Option<BoxStream<'_, Result<Event>>>;
}

impl Text<'_> {
    /// Parses an update that is one DELETE or INSERT with a WHERE. The query has the rows that its
    /// templates need.
    pub async fn solutions(self, limits: &Limits, env: &Env) -> Result<Query> {
        let Update { operations, footprint, .. } = self.update(limits, env).await?;
        match &operations[..] {
            // New blank nodes must differ from those of the same operation in any other update.
            [Operation::Modify(modify)] => {
                Ok(Query { hash: env.random::<32>().into(), ..query_of(modify, footprint) })
            }
            _ => Err(QueryError::Invalid("the text is not one operation with a WHERE".into())),
        }
    }
}

impl Update {
    /// The operation at a position as an update of its own, with all declarations before it. `text`
    /// is the whole update. None if a rewrite has made the operation.
    fn operation_text(&self, position: usize, text: &str) -> Option<String> {
        let (own, earlier) = self.places[..=*self.written.get(&position)?].split_last()?;
        let part = |from: usize, to: usize| &text[text.len() - from..text.len() - to];

        let mark = part(text.len(), self.places[0].prologue);
        let declarations =
            earlier.iter().chain([own]).map(|place| part(place.prologue, place.start));
        Some([mark].into_iter().chain(declarations).chain([part(own.start, own.end)]).collect())
    }
}

/// The variables of the rows of an operation, in their order.
pub fn columns(modify: &Modify) -> Vec<&Variable> {
    template::variables(modify.delete.iter().chain(&modify.insert)).into_iter().collect()
}

fn query_of(modify: &Modify, footprint: Footprint) -> Query {
    let pattern = algebra::Pattern::Project(
        modify.pattern.clone().into(),
        columns(modify).into_iter().cloned().collect(),
    );
    let algebra = algebra::Query {
        form: Form::Select,
        dataset: modify.using.clone(),
        pattern,
        base: modify.base.clone(),
    };
    let templates = variables_of_triples(modify);
    Query {
        algebra,
        is_explicit: false,
        calls_out: false,
        hash: blake3::hash(&[]),
        templates,
        footprint,
    }
}

/// The variables of each triple of the templates. None if these make blank nodes, so that each row
/// counts.
fn variables_of_triples(modify: &Modify) -> Option<Vec<Vec<Variable>>> {
    let mut all = Vec::new();
    for quads in modify.delete.iter().chain(&modify.insert) {
        for triple in &quads.triples {
            if has_blank(triple) {
                return None;
            }
            let mut variables = Vec::new();
            if let Some(Name::Variable(graph)) = &quads.graph {
                variables.push(graph.clone());
            }
            triple.variables(&mut |variable| variables.push(variable.clone()));
            all.push(variables);
        }
    }
    Some(all)
}

fn has_blank(triple: &TriplePattern) -> bool {
    [&triple.subject, &triple.object].into_iter().any(|term| match term {
        TermPattern::Triple(inner) => has_blank(inner),
        other => matches!(other, TermPattern::Blank(_)),
    })
}

impl Plan<'_> {
    /// The rows of an operation, which may be written at a position of an update. What they depend
    /// on is added to the read set.
    pub(super) async fn solutions(
        &mut self,
        written: Option<(&Update, usize)>,
        modify: &Modify,
    ) -> Result<Answer> {
        if let Some((update, position)) = written
            && !update.calls_out
            && self.discarded < DISCARDED_MAX
            && let Some(outcome) = Box::pin(self.without_changes(update, position, modify)).await
        {
            // A rewrite may have given other names to its variables in the text by itself.
            let variables =
                columns(modify).into_iter().map(|variable| variable.as_str().into()).collect();
            let expected = Shape::Solutions { variables };
            match outcome {
                Ok(answer) if answer.shape == expected && !self.planned.is_in(&answer.reads) => {
                    self.reads.merge(&answer.reads);
                    return Ok(answer);
                }
                Ok(_) => self.discarded += 1,
                // With the changes, the rows may be fewer.
                Err(error) if !self.planned.is_empty() && is_caused_by_rows(&error) => {
                    self.discarded += 1
                }
                Err(error) => return Err(error),
            }
        }

        let reads = std::mem::take(&mut self.reads);
        let mut answer = self.here(modify, Facts::Changed, reads).await?;
        self.reads = std::mem::take(&mut answer.reads);
        Ok(answer)
    }

    /// The rows of an operation in the stored version. None unless views find these faster than the
    /// rows with the changes.
    async fn without_changes(
        &mut self,
        update: &Update,
        position: usize,
        modify: &Modify,
    ) -> Option<Result<Answer>> {
        let in_a_view = self.views.and_then(|views| {
            let text = update.operation_text(position, views.text())?;
            views.solutions(text, self.limits)
        });
        match in_a_view {
            Some(events) => Some(collect(events, self.limits.memory_bytes_max).await),
            None if self.planned.is_empty() || self.source.fragments().is_none() => None,
            None => Some(self.here(modify, Facts::Stored, Reads::default()).await),
        }
    }

    /// Runs the WHERE of an operation at this node, after the changes so far or before them. It
    /// adds to a read set.
    async fn here(&mut self, modify: &Modify, facts: Facts, reads: Reads) -> Result<Answer> {
        let query = query_of(modify, Footprint { bytes: self.memory.used(), held: None });
        let mut limits = self.limits.clone();
        if is_transfer(modify) {
            limits.settings.inference = None;
        }
        let options = Options { reads: Some(reads), ..Options::new(self.env, limits) };

        let unchanged = Planned::default();
        let changes = match facts {
            Facts::Stored => &unchanged,
            Facts::Changed => &self.planned,
        };
        evaluate(&query, &Overlay::new(self.source, changes), options).await
    }
}

/// The facts that a WHERE reads.
enum Facts {
    Stored,
    Changed,
}

/// A geometry that cannot be used is invalid.
fn is_caused_by_rows(error: &QueryError) -> bool {
    let code = CallError::from(error.clone()).code;
    matches!(code, Code::QueryTooLarge | Code::TooLarge | Code::Invalid)
}
