//! Everything that a query does: resolve its version, run it here or in a view ([`whole`]), and stream the result.

mod registry;
mod resume;
mod whole;

pub use registry::Registry;

use crate::settings::Settings;
use crate::source::Sources;
use crate::version::Versions;
use async_fn_stream::try_fn_stream;
use beam_engine::{Event, Options, Remote, execute};
use beam_engine::{QueryError, Reads, Text};
use beam_fanout::Tally;
use beam_fanout::exposure::{Exposure, Origin, Requests};
use beam_fanout::lookup::Lookups;
use beam_quarantine::{Work, request_text};
use beam_wire::env::Env;
use beam_wire::message::Call;
use beam_wire::message::api::{ApiQuery, ApiRead, QueryReply};
use beam_wire::message::options::{ApiExplainWith, ApiQueryWith, RequestOptions, ViewQueryWith};
use beam_wire::message::query::{ApiExplain, ApiQueries, QueryPlan, ViewQuery, Wanted};
use beam_wire::message::scope::{ApiQueryScoped, Scope};
use beam_wire::quic::Handle;
use beam_wire::settings::QuerySettings;
use beam_wire::{CallError, Position, Version};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use futures::{FutureExt, TryFutureExt};
use std::pin::pin;
use std::sync::Arc;
use tokio::time::Instant;

/// The calls with which a query is run or explained.
pub(super) trait Asking: Call {
    fn asked(&self) -> Asked;
}

impl Asking for ApiQuery {
    fn asked(&self) -> Asked {
        Asked::new(&self.sparql, self.base_iri.clone(), self.position)
    }
}

impl Asking for ApiQueryScoped {
    fn asked(&self) -> Asked {
        Asked { scope: self.scope.clone(), ..self.query.asked() }
    }
}

impl Asking for ApiQueryWith {
    fn asked(&self) -> Asked {
        let ApiQueryWith { query, scope, options, in_transaction } = self;
        Asked { scope: scope.clone(), options: options.clone(), reads: *in_transaction, ..query.asked() }
    }
}

impl Asking for ApiRead {
    fn asked(&self) -> Asked {
        Asked { reads: true, ..Asked::new(&self.sparql, self.base_iri.clone(), self.position) }
    }
}

impl Asking for ApiExplain {
    fn asked(&self) -> Asked {
        self.query.asked().for_plan(self.analyze)
    }
}

impl Asking for ApiExplainWith {
    fn asked(&self) -> Asked {
        self.query.asked().for_plan(self.analyze)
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
    options: RequestOptions,
    wanted: Wanted,
    /// The caller is a transaction, and needs to know which facts the answer depends on.
    reads: bool,
}

impl Asked {
    fn new(sparql: &str, base_iri: Option<String>, position: Position) -> Asked {
        let (scope, options) = Default::default();
        Asked { sparql: sparql.into(), base_iri, position, scope, options, wanted: Wanted::Result, reads: false }
    }

    fn for_plan(self, analyze: bool) -> Asked {
        Asked { wanted: if analyze { Wanted::Analysis } else { Wanted::Plan }, ..self }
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
    pub settings: Arc<Settings>,
    pub registry: Registry,
}

impl Queries {
    /// Answers a query: a head, rows or triples, for transactions the hashes of what was read, and a summary.
    pub(super) async fn query<C: Asking<Reply = QueryReply>>(
        &self,
        mut call: Handle<C>,
        origin: Origin,
    ) -> Result<(), CallError> {
        let asked = call.request.asked();
        let wants_reads = asked.reads;
        let deadline = origin.deadline;
        let exposure = self.requests.expose(origin, request_text(&asked.sparql, &asked.scope, &asked.options)).await?;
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

    pub(super) async fn explain<C: Asking<Reply = QueryPlan>>(
        &self,
        mut call: Handle<C>,
        origin: Origin,
    ) -> Result<(), CallError> {
        let asked = call.request.asked();
        let deadline = origin.deadline;
        let exposure = self.requests.expose(origin, request_text(&asked.sparql, &asked.scope, &asked.options)).await?;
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
        let is_whole = !asked.reads
            && asked.sparql.len() <= FORWARDED_BYTES_MAX
            && self.has_whole_views()
            && !beam_engine::calls_out(&asked.sparql);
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
            let mut limits = self.sources.limits_of(&asked.scope, exposure, deadline)?;
            let parsed =
                if is_whole { None } else { Some(Box::pin(asked.text().cached_query(&limits, &self.env)).await?) };
            let Asked { sparql, base_iri, position, scope, options, wanted, reads } = asked;
            // The version comes first: calls that wait for the log hold no slot.
            exposure.set_evaluating(false);
            if parsed.as_ref().is_some_and(|query| query.calls_out) {
                limits.web = Some(Box::pin(self.sources.outside.enter(options.federates, deadline)).await?);
            }
            let at = match reads {
                true => self.versions.resolve_snapshot(position, deadline).await?,
                false => self.versions.resolve(position, deadline).await?,
            };
            let mut admitted = self.versions.admit_for(at, options.tenant.as_ref(), deadline).await?;
            exposure.set_evaluating(true);
            // The result of a transaction's query is checked by the hashes of what it has read, so it need not be repeatable.
            let repeatable = matches!(position, Position::Exact(_)) && !reads;
            // The size of a reply may depend on facts that the caller may not read.
            let shows_traffic = wanted == Wanted::Analysis && scope.read.is_none();
            let tally = if shows_traffic { Tally::detailed() } else { Tally::default() };
            let memory_bytes_max = limits.memory_bytes_max;
            let source = Lookups { tally, memory_bytes_max, exposure: Some(exposure), ..self.sources.at(at, deadline) };
            let data = Remote { source: &source, facts_max: limits.facts_max, sizes: source.fanout.sizes().clone() };
            let RequestOptions { union_default_graph, infer, purpose, .. } = options;
            let mut events = match &parsed {
                Some(query) => {
                    let (choices, limits, data) = (query.choices(union_default_graph, infer), &limits, &data);
                    let run = move |settings| -> BoxStream<'_, Result<Event, CallError>> {
                        let (version, reads) = (Some(at), reads.then(Reads::default));
                        let limits = choices.apply(settings, limits.clone());
                        let options =
                            Options { wanted, version, repeatable, reads, purpose, ..Options::new(&self.env, limits) };
                        execute(query, data, options).err_into().boxed()
                    };
                    if choices.need_settings() {
                        self.by_setting(at, deadline, run)
                    } else {
                        run(QuerySettings::default())
                    }
                }
                None => {
                    let scope = Scope { memory_bytes: Some(limits.memory_bytes_max as u64), ..scope };
                    let query = ViewQuery { at, sparql, base_iri, scope, wanted, repeatable };
                    self.in_a_view(
                        ViewQueryWith { query, union_default_graph, infer, purpose },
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

    /// The events of a query that depends on the settings. The first one waits until those are known.
    fn by_setting<'a>(
        &'a self,
        at: Version,
        deadline: Instant,
        run: impl Fn(QuerySettings) -> BoxStream<'a, Result<Event, CallError>> + Send + 'a,
    ) -> BoxStream<'a, Result<Event, CallError>> {
        let begin = move |settings| {
            let begun = run(settings).into_future();
            begun.map(|(first, rest)| Ok(stream::iter(first).chain(rest))).boxed()
        };
        self.settings.run_with(at, deadline, begin).try_flatten_stream().boxed()
    }
}
