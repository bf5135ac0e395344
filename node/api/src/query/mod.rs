//! Everything that a query does: resolve its version, run it here or in a view ([`whole`]), and stream the result.

mod registry;
mod resume;
mod whole;

pub use registry::Registry;

use crate::ApiRole;
use async_fn_stream::try_fn_stream;
use beam_engine::{Event, Options, Remote, execute};
use beam_engine::{Limits, QueryError, Reads, Rights, Text};
use beam_fanout::Tally;
use beam_fanout::exposure::{Exposure, Origin};
use beam_fanout::lookup::Lookups;
use beam_quarantine::Work;
use beam_remote::view::{RemoteViews, Views};
use beam_wire::message::Call;
use beam_wire::message::api::{ApiQuery, ApiRead, QueryReply};
use beam_wire::message::query::{ApiExplain, ApiQueries, QueryPlan, ViewQuery, Wanted};
use beam_wire::message::scope::{ApiQueryScoped, Scope};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Position, Version};
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use std::pin::pin;
use tokio::time::Instant;

/// The calls with which a query is made.
pub(super) trait Answered: Call<Reply = QueryReply> {
    /// The caller is a transaction, and needs to know which facts the answer depends on.
    const READS: bool;

    /// The query, what its relative IRIs are relative to, and the position to read.
    fn asked(&self) -> (&str, Option<&str>, Position);

    /// What it sees and may use.
    fn scope(&self) -> &Scope {
        &UNRESTRICTED
    }
}

/// The scope of calls that have none.
pub(super) static UNRESTRICTED: Scope = Scope { dataset: None, read: None, write: None, memory_bytes: None };

impl Answered for ApiQueryScoped {
    const READS: bool = false;

    fn asked(&self) -> (&str, Option<&str>, Position) {
        self.query.asked()
    }

    fn scope(&self) -> &Scope {
        &self.scope
    }
}

impl Answered for ApiQuery {
    const READS: bool = false;

    fn asked(&self) -> (&str, Option<&str>, Position) {
        (&self.sparql, self.base_iri.as_deref(), self.position)
    }
}

impl Answered for ApiRead {
    const READS: bool = true;

    fn asked(&self) -> (&str, Option<&str>, Position) {
        (&self.sparql, self.base_iri.as_deref(), self.position)
    }
}

/// The chunks of a result that a query may hold while it waits for its reader.
const CHUNKS_HELD: usize = 16;
/// Longer texts may not fit into a request to a view.
const FORWARDED_BYTES_MAX: usize = 512 << 10;

/// A query as it was asked.
struct Asked {
    sparql: String,
    base_iri: Option<String>,
    position: Position,
    scope: Scope,
    wanted: Wanted,
    reads: bool,
}

impl Asked {
    fn new<C: Answered>(request: &C, wanted: Wanted) -> Asked {
        let ((sparql, base_iri, position), scope) = (request.asked(), request.scope().clone());
        Asked { sparql: sparql.into(), base_iri: base_iri.map(Into::into), position, scope, wanted, reads: C::READS }
    }

    fn text(&self) -> Text<'_> {
        Text { sparql: &self.sparql, base: self.base_iri.as_deref(), dataset: self.scope.dataset.as_ref() }
    }
}

/// An event, with the version and with the requests and hedges so far.
type Progress = (Event, Version, [u32; 2]);
type Events<'a> = BoxStream<'a, Result<Progress, CallError>>;

impl ApiRole {
    /// Answers a query: a head, rows or triples, for transactions the hashes of what was read, and a summary.
    pub(super) async fn query<C: Answered>(&self, mut call: Handle<C>, origin: Origin) -> Result<(), CallError> {
        let (asked, deadline) = (Asked::new(&call.request, Wanted::Result), origin.deadline);
        let exposure = self.requests.expose(origin, &asked.sparql).await?;
        let entry = self.queries.enter(&call.peer.hello.name, &asked.sparql, exposure.control());
        let mut events = self.events(asked, &exposure, deadline);
        let answering = async {
            while let Some((event, version, [requests, hedges])) = events.try_next().await? {
                match event {
                    Event::Head(shape) => call.queue(&QueryReply::Head { version, shape })?,
                    Event::Rows(rows) => call.reply_encoded(&rows).await?,
                    Event::End(summary) => {
                        if C::READS {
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
        let asked = Asked::new(&call.request.query, if call.request.analyze { Wanted::Analysis } else { Wanted::Plan });
        let deadline = origin.deadline;
        let exposure = self.requests.expose(origin, &asked.sparql).await?;
        let entry = self.queries.enter(&call.peer.hello.name, &asked.sparql, exposure.control());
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
        let _admitted = self.status_calls.enter()?;
        let cancel = |id| self.queries.cancel(id).into_iter().collect();
        for query in call.request.cancel.map_or_else(|| self.queries.list(), cancel) {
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
            let limits = self.limits(&asked.scope, exposure, deadline)?;
            let parsed =
                if is_whole { None } else { Some(Box::pin(asked.text().cached_query(&limits, &self.env)).await?) };
            let Asked { sparql, base_iri, position, scope, wanted, reads } = asked;
            // The version comes first: calls that wait for the log hold no slot.
            exposure.set_evaluating(false);
            let at = self.resolve(position, deadline).await?;
            let mut admitted = self.admit(at, deadline).await?;
            exposure.set_evaluating(true);
            // The result of a transaction's query is checked by the hashes of what it has read, so it need not be repeatable.
            let repeatable = matches!(position, Position::Exact(_)) && !reads;
            let tally = if wanted == Wanted::Analysis { Tally::detailed() } else { Tally::default() };
            let memory_bytes_max = limits.memory_bytes_max;
            let source = Lookups { tally, memory_bytes_max, exposure: Some(exposure), ..self.source(at, deadline) };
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

    /// The facts of one version.
    pub(super) fn source(&self, at: Version, deadline: Instant) -> Lookups<'_, RemoteViews> {
        let runs_pieces = self.views.table().iter().all(|view| view.record.runs_queries());
        let ApiRole { fanout, terms, estimates, harmless, .. } = self;
        Lookups {
            fanout,
            terms,
            estimates,
            at,
            runs_pieces,
            deadline,
            memory_bytes_max: self.options.limits.memory_bytes_max,
            tally: Tally::default(),
            exposure: None,
            harmless,
        }
    }

    /// What a query may use until its deadline.
    pub(super) fn limits(&self, scope: &Scope, exposure: &Exposure, deadline: Instant) -> Result<Limits, CallError> {
        let own = &self.options.limits;
        let memory_bytes_max = scope.memory_bytes.unwrap_or(u64::MAX).min(own.memory_bytes_max as u64) as usize;
        let control = exposure.control().clone();
        Ok(Limits { deadline: Some(deadline), memory_bytes_max, rights: Rights::of(scope)?, control, ..own.clone() })
    }
}
