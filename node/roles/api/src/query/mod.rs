//! Everything that a query does: resolve its version, run it here or in a view ([`whole`]), and
//! stream the result.

mod registry;
mod resume;
mod split;
mod whole;

pub use registry::Registry;

use crate::database::dropped_midway;
use crate::open::Reading;
use crate::settings::Settings;
use crate::source::Sources;
use crate::version::Versions;
use crate::write::FormatInForce;
use async_fn_stream::try_fn_stream;
use beam_engine::{Event, Options, QueryError, Reads, Remote, Rights, Source, UnusableValues};
use beam_fanout::Tally;
use beam_fanout::exposure::{Exposure, Origin, Requests};
use beam_fanout::lookup::Lookups;
use beam_quarantine::{in_database, request_text};
use beam_shacl::Task;
use beam_wire::env::Env;
use beam_wire::message::api::QueryReply;
use beam_wire::message::contain::QueryText;
use beam_wire::message::notice::Noticed;
use beam_wire::message::query::{ApiQueries, QueryPlan, Wanted};
use beam_wire::message::request::{ApiEvaluate, ApiPlan, QueryBody, QueryOptions, ViewEvaluate};
use beam_wire::quic::Handle;
use beam_wire::settings::QuerySettings;
use beam_wire::{CallError, Code, Position, Version};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use futures::{FutureExt, TryFutureExt};
use std::pin::pin;
use std::sync::Arc;
use tokio::time::Instant;

/// The chunks of a result that a query may hold while it waits for its reader.
const CHUNKS_HELD: usize = 16;
/// Longer texts may not fit into a request to a view.
const FORWARDED_BYTES_MAX: usize = 512 << 10;

/// The fields that the requests to evaluate and to explain a query have in common.
struct QueryInput<'a> {
    body: QueryBody,
    position: Position,
    options: QueryOptions,
    wanted: Wanted,
    /// The open transaction that the query reads instead of its position.
    open: Option<&'a Reading<'a>>,
}

/// An event of a query, its version, and the numbers of requests and hedges so far.
type Progress = (Event, Version, [u32; 2]);
type Events<'a> = BoxStream<'a, Result<Progress, CallError>>;

/// Runs the queries of one database.
pub(crate) struct Queries {
    pub env: Env,
    pub versions: Arc<Versions>,
    pub sources: Arc<Sources>,
    pub requests: Arc<Requests>,
    pub settings: Arc<Settings>,
    pub registry: Arc<Registry>,
    pub format: Arc<FormatInForce>,
}

impl Queries {
    /// Answers a query: a head, rows or triples, for transactions the hashes of what was read, and
    /// a summary.
    pub(super) async fn query(
        &self,
        call: &mut Handle<ApiEvaluate>,
        origin: Origin,
        open: Option<&Reading<'_>>,
    ) -> Result<(), CallError> {
        let ApiEvaluate { body, position, options } = call.request.clone();
        check_bindings(&body, &options)?;
        let wants_reads = options.in_transaction;
        let rights = &if open.is_some() { Rights::of(&options.scope)? } else { Rights::default() };
        let input = QueryInput { body, position, options, wanted: Wanted::Result, open };
        let deadline = origin.deadline;
        let exposure = self.requests.expose(origin, self.text_of(&input)).await?;
        let entry =
            self.registry.enter(&call.peer.hello.name, input.body.label(), exposure.control());
        let mut events = self.events(input, &exposure, deadline);
        let answering = async {
            while let Some((event, version, [requests, hedges])) = events.try_next().await? {
                match event {
                    Event::Head(shape) => {
                        if let Some(open) = open {
                            open.begin(rights);
                        }
                        call.queue(&QueryReply::Head { version, shape })?;
                    }
                    Event::Rows(rows) => call.reply_encoded(&rows).await?,
                    Event::End(summary) => {
                        if let Some(open) = open {
                            open.end(&summary.reads);
                        }
                        if wants_reads {
                            let conflicts = self.format.conflicts(version.epoch);
                            let fine = summary.reads.hashes_for(conflicts);
                            let coarse = summary.reads.coarsened().hashes_for(conflicts);
                            call.reply(&QueryReply::Reads { fine, coarse }).await?;
                        }
                        let reply =
                            QueryReply::Summary { facts_fetched: summary.facts, requests, hedges };
                        call.reply_encoded(&Noticed { reply, notice: summary.notice }.encode())
                            .await?;
                    }
                }
            }
            Ok(())
        };
        entry.run(pin!(answering)).await
    }

    pub(super) async fn explain(
        &self,
        call: &mut Handle<ApiPlan>,
        origin: Origin,
    ) -> Result<(), CallError> {
        let ApiPlan { body, position, analyze, options } = call.request.clone();
        if options.open.is_some() {
            return Err(CallError::never(
                Code::Unsupported,
                "a query cannot be explained within an open transaction",
            ));
        }
        check_bindings(&body, &options)?;
        let wanted = if analyze { Wanted::Analysis } else { Wanted::Plan };
        let input = QueryInput { body, position, options, wanted, open: None };
        let deadline = origin.deadline;
        let exposure = self.requests.expose(origin, self.text_of(&input)).await?;
        let entry =
            self.registry.enter(&call.peer.hello.name, input.body.label(), exposure.control());
        let mut events = self.events(input, &exposure, deadline);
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

    fn text_of(&self, input: &QueryInput<'_>) -> QueryText {
        in_database(request_text(&input.body, &input.options), self.sources.database.id)
    }

    fn events<'a>(
        &'a self,
        input: QueryInput<'a>,
        exposure: &'a Exposure,
        deadline: Instant,
    ) -> Events<'a> {
        let is_whole = !input.options.in_transaction
            && input.open.is_none()
            && self.sources.can_forward(input.body.content().len(), &input.options.bindings)
            && self.sources.has_whole_views()
            && !matches!(&input.body, QueryBody::Sparql(text) if beam_engine::calls_out(text));
        let is_evaluated = input.wanted != Wanted::Plan;
        let mut events = self.evaluate(input, is_whole, exposure, deadline);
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
                            if let Some(work) = &work {
                                work.completed();
                            }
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

    fn evaluate<'a>(
        &'a self,
        input: QueryInput<'a>,
        is_whole: bool,
        exposure: &'a Exposure,
        deadline: Instant,
    ) -> Events<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            exposure.set_evaluating(true);
            let QueryInput { body, position, mut options, wanted, open } = input;
            if options.solves_update {
                return Err(CallError::never(
                    Code::Invalid,
                    "only a view returns the rows of an update: send a SELECT",
                ));
            }
            if options.split.is_some() {
                return Err(CallError::never(
                    Code::Invalid,
                    "only an api node splits a query: leave that option out",
                ));
            }
            let bounded = options.bounded.take();
            let reads = options.in_transaction || open.is_some();
            let mut limits = self.sources.limits_of(
                &options.scope,
                options.tenant.as_ref(),
                exposure,
                deadline,
            )?;
            limits.resources.unusable =
                (options.notices && !is_whole).then(UnusableValues::default);
            let parsed = if is_whole {
                None
            } else {
                Some(Task::prepare(&body, &options, &limits, &self.env).await?)
            };

            // The version comes first: calls that wait for the log hold no slot.
            exposure.set_evaluating(false);
            if parsed.as_ref().is_some_and(Task::calls_out) {
                limits.resources.web = Some(
                    Box::pin(self.sources.web_access.enter(
                        options.federates,
                        options.tenant.as_ref(),
                        deadline,
                    ))
                    .await?,
                );
            }
            let at = match open {
                Some(open) => open.at,
                None if reads => self.versions.resolve_snapshot(position, deadline).await?,
                None => self.versions.resolve_bounded(position, bounded, deadline).await?,
            };
            let mut admitted =
                self.versions.admit_for(at, options.tenant.as_ref(), deadline).await?;
            exposure.set_evaluating(true);
            // The result of a transaction's query is checked by the hashes of what it has read, so
            // it need not be repeatable.
            let repeatable = matches!(position, Position::Exact(_)) && !reads;
            // The size of a reply may depend on facts that the caller may not read.
            let shows_traffic = wanted == Wanted::Analysis && options.scope.read.is_none();
            let tally = if shows_traffic { Tally::detailed() } else { Tally::default() };
            let memory_bytes_max = limits.memory_bytes_max;
            let source = Lookups {
                tally,
                memory_bytes_max,
                exposure: Some(exposure),
                ..self.sources.at(at, deadline)
            };
            let changed =
                open.filter(|open| !open.changes.is_empty()).map(|open| open.changes.over(&source));
            let facts = changed.as_ref().map_or(&source as &dyn Source, |changed| changed);
            let data = Remote {
                source: facts,
                facts_max: limits.facts_max,
                sizes: source.fanout.sizes().clone(),
            };

            let mut events = match &parsed {
                Some(task) => {
                    let choices = task.choices;
                    let limits = &limits;
                    let data = &data;
                    let run = move |settings| -> BoxStream<'_, Result<Event, CallError>> {
                        let version = Some(at);
                        let reads = reads.then(Reads::default);
                        let limits = choices.apply(settings, limits.clone());
                        let options = Options {
                            wanted,
                            version,
                            repeatable,
                            reads,
                            ..Options::new(&self.env, limits)
                        };
                        task.execute(data, options).err_into().boxed()
                    };
                    if choices.need_settings() {
                        self.with_settings(at, deadline, run)
                    } else {
                        run(QuerySettings::default())
                    }
                }
                None => {
                    options.scope.memory_bytes = Some(limits.memory_bytes_max as u64);
                    self.sources.in_a_view(
                        &self.env,
                        ViewEvaluate { body, at, wanted, repeatable, options },
                        exposure,
                        deadline,
                        &source.tally,
                    )
                }
            };
            let mut next = self
                .env
                .timeout_at(deadline, events.try_next())
                .await
                .map_err(|_| QueryError::Deadline)??;
            // A query such as `ASK {}` has asked no view.
            self.sources.confirm(at, deadline).await?;
            while let Some(mut event) = next {
                match (&mut event, &limits.resources.unusable) {
                    (Event::Head(_), _) => admitted.evaluated(CHUNKS_HELD),
                    (Event::End(summary), Some(unusable)) => summary.notice = unusable.notice(),
                    _ => {}
                }
                out.emit((
                    event,
                    at,
                    [source.tally.requests() as u32, source.tally.hedges() as u32],
                ))
                .await;
                let in_time = self
                    .env
                    .timeout_at(deadline, events.try_next())
                    .await
                    .map_err(|_| QueryError::Deadline)?;
                next = in_time.map_err(dropped_midway)?;
            }
            Ok(())
        }))
    }

    /// Runs a query that depends on the settings. Its first event is held back until the settings
    /// of the version are known.
    fn with_settings<'a>(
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

/// Refuses bindings that the query does not use, if the caller asks for that. The check comes
/// first, because a query that a view runs as a whole is not parsed on this node.
fn check_bindings(body: &QueryBody, options: &QueryOptions) -> Result<(), CallError> {
    match body {
        QueryBody::Sparql(text) if options.checks_bindings => {
            Ok(beam_engine::check_used(&options.bindings, text)?)
        }
        _ => Ok(()),
    }
}
