//! Everything that a query does: resolve its version, run it here or in a view ([`whole`]), and stream the result.

mod registry;
mod resume;
mod whole;

pub use registry::Registry;

use crate::source::Sources;
use crate::version::Versions;
use async_fn_stream::try_fn_stream;
use beam_engine::{Event, Options, Remote, execute};
use beam_engine::{QueryError, Reads, Text};
use beam_fanout::Tally;
use beam_fanout::exposure::{Exposure, Origin, Requests};
use beam_fanout::lookup::Lookups;
use beam_quarantine::Work;
use beam_wire::env::Env;
use beam_wire::message::Call;
use beam_wire::message::api::{ApiQuery, ApiRead, QueryReply};
use beam_wire::message::query::{ApiExplain, ApiQueries, QueryPlan, ViewQuery, Wanted};
use beam_wire::message::scope::{ApiQueryScoped, Scope};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Position, Version};
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use std::pin::pin;
use std::sync::Arc;
use tokio::time::Instant;

/// The calls with which a query is made.
pub(super) trait Answered: Call<Reply = QueryReply> {
    fn asked(&self) -> Asked;
}

/// The scope of calls that have none.
pub(super) static UNRESTRICTED: Scope = Scope { dataset: None, read: None, write: None, memory_bytes: None };

impl Answered for ApiQuery {
    fn asked(&self) -> Asked {
        Asked::new(&self.sparql, self.base_iri.clone(), self.position)
    }
}

impl Answered for ApiQueryScoped {
    fn asked(&self) -> Asked {
        Asked { scope: self.scope.clone(), ..self.query.asked() }
    }
}

impl Answered for ApiRead {
    fn asked(&self) -> Asked {
        Asked { reads: true, ..Asked::new(&self.sparql, self.base_iri.clone(), self.position) }
    }
}

/// The chunks of a result that a query may hold while it waits for its reader.
const CHUNKS_HELD: usize = 16;
/// Longer texts may not fit into a request to a view.
const FORWARDED_BYTES_MAX: usize = 512 << 10;

/// A query as it was asked.
pub(super) struct Asked {
    sparql: String,
    base_iri: Option<String>,
    position: Position,
    scope: Scope,
    wanted: Wanted,
    /// The caller is a transaction, and needs to know which facts the answer depends on.
    reads: bool,
}

impl Asked {
    fn new(sparql: &str, base_iri: Option<String>, position: Position) -> Asked {
        let scope = UNRESTRICTED.clone();
        Asked { sparql: sparql.into(), base_iri, position, scope, wanted: Wanted::Result, reads: false }
    }

    fn text(&self) -> Text<'_> {
        Text { sparql: &self.sparql, base: self.base_iri.as_deref(), dataset: self.scope.dataset.as_ref() }
    }
}

/// An event, with the version and with the requests and hedges so far.
type Progress = (Event, Version, [u32; 2]);
type Events<'a> = BoxStream<'a, Result<Progress, CallError>>;

/// What queries need.
pub(crate) struct Queries {
    pub env: Env,
    pub versions: Arc<Versions>,
    pub sources: Arc<Sources>,
    pub requests: Arc<Requests>,
    pub registry: Registry,
}

impl Queries {
    /// Answers a query: a head, rows or triples, for transactions the hashes of what was read, and a summary.
    pub(super) async fn query<C: Answered>(&self, mut call: Handle<C>, origin: Origin) -> Result<(), CallError> {
        let asked = call.request.asked();
        let wants_reads = asked.reads;
        let deadline = origin.deadline;
        let exposure = self.requests.expose(origin, &asked.sparql).await?;
        let entry = self.registry.enter(&call.peer.hello.name, &asked.sparql, exposure.control());
        let mut events = self.events(asked, &exposure, deadline);
        let answering = async {
            while let Some((event, version, [requests, hedges])) = events.try_next().await? {
                match event {
                    Event::Head(shape) => call.queue(&QueryReply::Head { version, shape })?,
                    Event::Rows(rows) => call.reply_encoded(&rows).await?,
                    Event::End(summary) => {
                        if wants_reads {
                            let (fine, coarse) = (summary.reads.hashes(), summary.reads.coarsened().hashes());
                            call.reply(&QueryReply::Reads { fine, coarse }).await?;
                        }
                        call.reply(&QueryReply::Summary { facts_fetched: summary.facts, requests, hedges }).await?;
                    }
                }
            }
            Ok(())
        };
        entry.run(pin!(answering)).await
    }

    pub(super) async fn explain(&self, mut call: Handle<ApiExplain>, origin: Origin) -> Result<(), CallError> {
        let wanted = if call.request.analyze { Wanted::Analysis } else { Wanted::Plan };
        let asked = Asked { wanted, ..call.request.query.asked() };
        let deadline = origin.deadline;
        let exposure = self.requests.expose(origin, &asked.sparql).await?;
        let entry = self.registry.enter(&call.peer.hello.name, &asked.sparql, exposure.control());
        let mut events = self.events(asked, &exposure, deadline);
        let answering = async {
            while let Some((Event::End(summary), version, _)) = events.try_next().await? {
                call.reply(&QueryPlan { version, operators: summary.plan }).await?;
            }
            Ok(())
        };
        entry.run(pin!(answering)).await
    }

    pub(super) async fn list_queries(&self, mut call: Handle<ApiQueries>) -> Result<(), CallError> {
        let cancel = |id| self.registry.cancel(id).into_iter().collect();
        for query in call.request.cancel.map_or_else(|| self.registry.list(), cancel) {
            call.reply(&query).await?;
        }
        Ok(())
    }

    fn events<'a>(&'a self, asked: Asked, exposure: &'a Exposure, deadline: Instant) -> Events<'a> {
        let is_whole = !asked.reads && asked.sparql.len() <= FORWARDED_BYTES_MAX && self.has_whole_views();
        let is_evaluated = asked.wanted != Wanted::Plan;
        let mut events = self.evaluate(asked, is_whole, exposure, deadline);
        Box::pin(try_fn_stream(move |out| async move {
            // A query that a view runs as a whole is not even parsed here.
            let work = (!is_whole).then(|| self.requests.work(exposure));
            loop {
                let next = match &work {
                    Some(work) => work.polling(events.next()).await,
                    None => events.next().await,
                };
                match next {
                    Some(Ok(progress)) => {
                        if is_evaluated && matches!(progress.0, Event::End(_)) {
                            work.iter().for_each(Work::completed);
                            self.requests.completed(exposure);
                        }
                        out.emit(progress).await;
                    }
                    Some(Err(error)) => return Err(exposure.failed(error).await),
                    None => return Ok(()),
                }
            }
        }))
    }

    fn evaluate<'a>(&'a self, asked: Asked, is_whole: bool, exposure: &'a Exposure, deadline: Instant) -> Events<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            exposure.set_evaluating(true);
            let limits = self.sources.limits_of(&asked.scope, exposure, deadline)?;
            let parsed =
                if is_whole { None } else { Some(Box::pin(asked.text().cached_query(&limits, &self.env)).await?) };
            let Asked { sparql, base_iri, position, scope, wanted, reads } = asked;
            // The version comes first: calls that wait for the log hold no slot.
            exposure.set_evaluating(false);
            let at = self.versions.resolve(position, deadline).await?;
            let mut admitted = self.versions.admit(at, deadline).await?;
            exposure.set_evaluating(true);
            // The result of a transaction's query is checked by the hashes of what it has read, so it need not be repeatable.
            let repeatable = matches!(position, Position::Exact(_)) && !reads;
            let tally = if wanted == Wanted::Analysis { Tally::detailed() } else { Tally::default() };
            let memory_bytes_max = limits.memory_bytes_max;
            let source = Lookups { tally, memory_bytes_max, exposure: Some(exposure), ..self.sources.at(at, deadline) };
            let data = Remote { source: &source, facts_max: limits.facts_max, sizes: source.fanout.sizes().clone() };
            let mut events = match &parsed {
                Some(query) => {
                    let (version, reads) = (Some(at), reads.then(Reads::default));
                    let options = Options { wanted, version, repeatable, reads, ..Options::new(&self.env, limits) };
                    execute(query, &data, options).err_into().boxed()
                }
                None => {
                    let scope = Scope { memory_bytes: Some(limits.memory_bytes_max as u64), ..scope };
                    self.in_a_view(
                        ViewQuery { at, sparql, base_iri, scope, wanted, repeatable },
                        exposure,
                        deadline,
                        &source.tally,
                    )
                }
            };
            while let Some(event) =
                self.env.timeout_at(deadline, events.try_next()).await.map_err(|_| QueryError::Deadline)??
            {
                if let Event::Head(_) = event {
                    admitted.evaluated(CHUNKS_HELD);
                }
                out.emit((event, at, [source.tally.requests() as u32, source.tally.hedges() as u32])).await;
            }
            Ok(())
        }))
    }
}
