//! Whole results, for updates and tests.

use crate::QueryError;
use crate::algebra::parse::Query;
use crate::context::Options;
use crate::data::remote::Remote;
use crate::data::source::Source;
use crate::limits::reads::Reads;
use crate::run::output::{Event, execute};
use beam_wire::message::api::{QueryReply, Shape};
use beam_wire::{CallError, Term, codec};
use futures::TryStreamExt;
use futures::stream::BoxStream;

/// The result of a query.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer {
    pub shape: Shape,
    /// Rows or triples.
    pub rows: Vec<Vec<Option<Term>>>,
    pub reads: Reads,
}

/// Runs a query to its end. The result counts towards the limit of memory by itself.
pub async fn evaluate(
    query: &Query,
    source: &dyn Source,
    options: Options,
) -> Result<Answer, QueryError> {
    let data =
        Remote { source, facts_max: options.limits.facts_max, sizes: options.env.sizes().clone() };
    let bytes_max = options.limits.memory_bytes_max;
    collect(execute(query, &data, options), bytes_max).await
}

/// The result of a query, if it takes no more memory than this.
pub async fn collect(
    mut events: BoxStream<'_, Result<Event, QueryError>>,
    bytes_max: usize,
) -> Result<Answer, QueryError> {
    let mut answer = Answer { shape: Shape::Graph, rows: Vec::new(), reads: Reads::default() };
    let mut bytes = 0;
    while let Some(event) = events.try_next().await? {
        match event {
            Event::Head(shape) => answer.shape = shape,
            Event::End(summary) => answer.reads = summary.reads,
            Event::Rows(chunk) => {
                let rows = match codec::decode(&chunk).map_err(CallError::from)? {
                    QueryReply::Rows(rows) => rows,
                    QueryReply::Triples(triples) => {
                        triples.into_iter().map(|triple| triple.map(Some).into()).collect()
                    }
                    other => unreachable!("the engine has encoded {other:?}"),
                };
                bytes += chunk.len()
                    + rows.iter().map(|row| size_of_val(row) + size_of_val(&**row)).sum::<usize>();
                answer.rows.extend(rows);
            }
        }
        if bytes > bytes_max {
            let what = format!("its solutions need more than {} MiB", bytes_max >> 20);
            return Err(QueryError::TooLarge {
                what,
                advice: "split it, by a sub-select with a LIMIT",
            });
        }
    }
    Ok(answer)
}
