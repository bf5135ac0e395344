//! Runs queries and pieces, a slice of work at a time.
//!
//! Between two pages of its result a query is parked under a *cursor*. So a slow reader holds no
//! thread, no call, and no room in the connection that all calls of its api node share.

use super::service::ViewService;
use super::{crowding, inline};
use crate::query::ViewData;
use crate::refusal::Refusal;
use async_fn_stream::try_fn_stream;
use beam_engine::{
    Event, Limits, MEMORY_BYTES, Options, QueryError, Reads, Resources, Rights, ScratchSpace,
    UnusableValues, execute_fragment,
};
use beam_quarantine as quarantine;
use beam_quarantine::{Thread, in_database, request_text};
use beam_shacl::Task;
use beam_wire::env::{Control, Size};
use beam_wire::message::Call;
use beam_wire::message::contain::Involvement;
use beam_wire::message::fragment::{FragmentRows, ObjectSample, ViewSample};
use beam_wire::message::query::{Estimate, ResultChunk, ViewEstimate};
use beam_wire::message::request::ReadPatterns;
use beam_wire::message::request::{FragmentReply, FragmentRequest, ViewEvaluate};
use beam_wire::message::split::{Split, SplitReply};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Name, Range, Space, codec};
use futures::future::{FutureExt, maybe_done};
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::time::Instant;

/// Pauses of the engine and items in a slice.
const STEPS: usize = 12;
/// A slice also ends after so long, as it does with each shift of a query that has several threads.
const SLICE_TIME_MAX: Duration = Duration::from_millis(15);

/// The first slice, by which the view's latency is judged, ends at the first pause, or with an item
/// of this size.
const FIRST_BYTES: usize = 16 << 10;

/// How often a view shows that it is computing, and how long rows wait for more.
const HEARTBEAT: Duration = Duration::from_millis(50);
/// How often it shows that within one long step. That is rarer than the hedge delay, because the
/// step may be waiting for a failed disk.
const HEARTBEAT_IN_A_STEP: Duration = Duration::from_secs(1);
/// A query that is parked for longer, or that is the oldest of so many, is dropped. Its api node
/// starts it again.
const PARKED_MAX: Duration = Duration::from_secs(60);
const CURSORS_MAX: usize = 1024;

type Work<T> = BoxStream<'static, Result<T, QueryError>>;
type Parked = BTreeMap<u64, (Instant, Slices<ResultChunk>)>;

/// The parked queries of a view; none once it is closed. Clones share them.
#[derive(Clone)]
pub struct Cursors(Arc<Mutex<Option<Parked>>>);

impl Default for Cursors {
    fn default() -> Cursors {
        Cursors(Arc::new(Mutex::new(Some(Parked::new()))))
    }
}

impl Cursors {
    /// Drops the queries that nobody has come back for.
    pub fn expire(&self, now: Instant) {
        self.parked()
            .iter_mut()
            .for_each(|parked| parked.retain(|_, (since, _)| now - *since < PARKED_MAX));
    }

    /// Drops all queries, now and later: they keep the store open.
    pub(super) fn close(&self) {
        *self.parked() = None;
    }

    pub(super) fn take(&self, cursor: u64) -> Option<Slices<ResultChunk>> {
        self.parked().as_mut()?.remove(&cursor).map(|(_, slices)| slices)
    }

    fn park(&self, cursor: u64, now: Instant, slices: Slices<ResultChunk>) {
        let Some(parked) = &mut *self.parked() else { return };
        if parked.len() >= CURSORS_MAX
            && let Some((_, oldest)) =
                parked.iter().map(|(cursor, (since, _))| (*since, *cursor)).min()
        {
            parked.remove(&oldest);
        }
        parked.insert(cursor, (now, slices));
    }

    fn parked(&self) -> MutexGuard<'_, Option<Parked>> {
        self.0.lock().expect("no holder panics")
    }
}

impl ViewService {
    pub(super) async fn query(self, mut call: Handle<ViewEvaluate>) -> Result<(), CallError> {
        let trace = call.trace.trace;
        let ViewEvaluate { body, at, wanted, repeatable, options: mut asked } =
            call.request.clone();
        Space::ALL.into_iter().try_for_each(|space| self.check_held(space, &Range::ALL))?;
        let text = in_database(request_text(&body, &asked), self.store.database());
        self.guard.quarantine.check(text.fingerprint).await?;
        if matches!(asked.split, Some(Split::Range(_))) && self.is_busy_beside(trace) {
            return call
                .reply(&ResultChunk::Rows(codec::encode(&SplitReply::Declined).into()))
                .await;
        }
        let control = Control::default();
        let running = self.guard.running.begin(trace, text, None, control.clone());
        self.wait_for(at, call.deadline).await?;
        let memory_bytes_max =
            asked.scope.memory_bytes.map_or(MEMORY_BYTES, |bytes| bytes as usize);
        let (rights, unusable) =
            (Rights::of(&asked.scope)?, asked.notices.then(UnusableValues::default));
        let resources = Resources { control, unusable: unusable.clone(), ..Resources::default() };
        let limits = Limits { memory_bytes_max, rights, resources, ..Limits::default() };
        let split = asked.split.take();
        let is_whole = split.is_none();
        let (service, mut options) = (
            self.detached(),
            Options {
                wanted,
                repeatable,
                schemas: Some(self.memo().schemas.clone()),
                version: Some(at),
                reads: asked.solves_update.then(Reads::default),
                split,
                ..self.options(limits, asked.tenant.as_ref())
            },
        );
        let (is_small, tenant) =
            (body.content().len() <= inline::TEXT_BYTES_MAX, asked.tenant.clone());
        let (limits, env) = (options.limits.clone(), self.env.clone());
        let mut parsing =
            Box::pin(maybe_done(async move { Task::prepare(&body, &asked, &limits, &env).await }));
        // Calls that have arrived in one packet with this one are counted only once they have
        // begun.
        if !call.is_from_this_process() {
            tokio::task::yield_now().await;
        }
        // Parsing is a stage of its own only beside other calls, because each step costs two writes
        // to the journal.
        if is_small && self.status.calls() > 1 {
            // If that takes more than a moment, the parser pauses, and goes on in a slice.
            running.steps().run(Thread::Network, || parsing.as_mut().now_or_never());
        }
        self.next_stage().await;
        let work = try_fn_stream(move |out| async move {
            parsing.as_mut().await;
            let task = parsing.as_mut().take_output().expect("it is done")?;
            let data = ViewData::whole(service, at)?
                .controlled_by(options.limits.resources.control.clone());
            let choices = task.choices;
            let settings = choices.need_settings().then(|| data.settings()).transpose()?;
            options.limits = choices.apply(settings.unwrap_or_default(), options.limits);
            let solves_update = options.reads.is_some();
            let mut events = task.execute(&data, options);
            let refusal = |error: QueryError| if solves_update { error.in_update() } else { error };
            while let Some(event) = events.try_next().await.map_err(refusal)? {
                let chunk = match event {
                    Event::Head(shape) => ResultChunk::Head(shape),
                    Event::Rows(rows) => ResultChunk::Rows(rows),
                    Event::End(summary) => {
                        if let Some(notice) = unusable.as_ref().and_then(UnusableValues::notice) {
                            out.emit(ResultChunk::Rows(notice.into_rows().into())).await;
                        }
                        if solves_update {
                            out.emit(ResultChunk::Rows(
                                ReadPatterns(summary.reads.patterns()).into_rows(),
                            ))
                            .await;
                        }
                        ResultChunk::End { facts: summary.facts, plan: summary.plan }
                    }
                };
                out.emit(chunk).await;
            }
            Ok(())
        });
        let slices = Slices::new(work.boxed(), is_small, Some(running)).of(tenant, self.env.now());
        self.page(call, Slices { is_whole, ..slices }, true).await
    }

    /// Whether other work has most of its cores. A view that runs one range of a request takes a
    /// further one, which is hedged.
    fn is_busy_beside(&self, trace: u128) -> bool {
        let cores = self.store.cores();
        let _own = cores.occupy();
        !cores.are_idle() && self.guard.running.involvement(trace) != Involvement::Running
    }

    /// Replies with the next page of a result.
    pub(super) async fn page<C: Call<Reply = ResultChunk>>(
        self,
        mut call: Handle<C>,
        mut slices: Slices<ResultChunk>,
        is_first: bool,
    ) -> Result<(), CallError> {
        let (mut bytes, began) = (0, self.env.now());
        while let Some(chunks) = slices.next(&self, &mut call).await? {
            if is_first {
                self.next_stage().await;
            }
            for chunk in chunks {
                call.queue(&chunk)?;
                match chunk {
                    ResultChunk::Rows(rows) => bytes += rows.len(),
                    ResultChunk::End { .. } => return call.flush().await,
                    _ => {}
                }
            }
            // The first page ends with its first rows.
            let is_full = self.env.sizes().is_reached(Size::ResultPageBytes, bytes);
            let is_due = is_full || bytes > 0 && (is_first || self.env.now() - began >= HEARTBEAT);
            if is_due && slices.work.is_some() {
                let cursor = self.env.random_u64();
                self.cursors.park(
                    cursor,
                    self.env.now(),
                    Slices { is_small: false, returned_at: None, ..slices },
                );
                call.queue(&ResultChunk::More { cursor })?;
                return call.flush().await;
            }
            call.flush().await?;
        }
        Ok(())
    }

    pub(super) async fn fragment(self, mut call: Handle<FragmentRequest>) -> Result<(), CallError> {
        let trace = call.trace.trace;
        let request = call.request.clone();
        let FragmentRequest { at, range, fragment: ref piece, ref query, memory_bytes, .. } =
            request;
        self.guard.quarantine.check(query.fingerprint).await?;
        let limits = Limits { memory_bytes_max: memory_bytes as usize, ..Limits::default() };
        let running = self.guard.running.begin(
            trace,
            query.clone(),
            Some(&piece.sparql),
            limits.resources.control.clone(),
        );
        let is_small =
            piece.numbers.len() <= inline::KEYS_MAX && piece.sparql.len() <= inline::TEXT_BYTES_MAX;
        request.spaces().iter().try_for_each(|space| self.check_held(*space, &range))?;
        if !self.held.fits(&request) {
            return Err(Refusal::RangesChanged.into());
        }
        let range = request.options.ranges.is_empty().then_some(range);
        self.wait_for(at, call.deadline).await?;

        let (service, options) =
            (self.clone(), self.options(limits, request.options.tenant.as_ref()));
        let work = Box::pin(try_fn_stream(move |out| async move {
            let data =
                ViewData::whole(service, at)?.only(request.spaces(), range, request.fragment.share);
            let data = data.controlled_by(options.limits.resources.control.clone());
            let mut chunks = execute_fragment(&request, &data, options);
            while let Some(rows) = chunks.try_next().await? {
                out.emit(rows).await;
            }
            Ok(())
        }));
        let slices = Slices::new(work, is_small, Some(running))
            .of(call.request.options.tenant.clone(), self.env.now());
        self.send_all(&mut call, slices).await
    }

    /// Replies with all items of some work.
    pub(super) async fn send_all<C: Call<Reply: Item>>(
        &self,
        call: &mut Handle<C>,
        mut slices: Slices<C::Reply>,
    ) -> Result<(), CallError> {
        while let Some(chunks) = slices.next(self, call).await? {
            chunks.iter().try_for_each(|chunk| call.queue(chunk))?;
            call.flush().await?;
        }
        Ok(())
    }

    /// Waits for a step on another thread, and meanwhile shows the caller that the view is
    /// computing.
    async fn with_heartbeats<C: Call<Reply: Item>, T>(
        &self,
        call: &mut Handle<C>,
        step: impl Future<Output = T>,
    ) -> Result<T, CallError> {
        let mut step = pin!(step);
        loop {
            tokio::select! {
                biased;
                outcome = &mut step => return Ok(outcome),
                () = self.env.sleep(HEARTBEAT_IN_A_STEP) => {
                    call.reply(&C::Reply::heartbeat()).await?
                }
            }
        }
    }

    pub(super) async fn estimate(self, mut call: Handle<ViewEstimate>) -> Result<(), CallError> {
        let ViewEstimate { at, range, patterns } = call.request.clone();
        super::lookups::check_keys(patterns.len())?;
        self.check_held(Space::Subject, &range)?;
        self.wait_for(at, call.deadline).await?;
        let width = |range: &Range| range.last.0.saturating_sub(range.first.0) as f64 + 1.0;
        let share = width(&range) / self.held.ranges(Space::Subject).iter().map(width).sum::<f64>();
        let (snapshot, statistics) = (self.store.snapshot(), self.statistics.clone());
        let estimate = move || {
            patterns
                .iter()
                .map(|pattern| statistics.estimate(&snapshot, pattern))
                .collect::<Vec<_>>()
        };
        for estimate in self.read(estimate).await {
            let estimate = estimate.map_err(|error| self.refuse(error.into()))?;
            let [facts, subjects] =
                [estimate.facts, estimate.subjects].map(|n| (n as f64 * share).ceil() as u64);
            call.reply(&Estimate { facts, subjects, ..estimate }).await?;
        }
        Ok(())
    }

    pub(super) async fn sample(self, mut call: Handle<ViewSample>) -> Result<(), CallError> {
        let ViewSample { at, range, predicates } = call.request.clone();
        super::lookups::check_keys(predicates.len())?;
        self.check_held(Space::Subject, &range)?;
        self.wait_for(at, call.deadline).await?;
        for predicate in predicates {
            let (snapshot, statistics) = (self.store.snapshot(), self.statistics.clone());
            let objects = self.read(move || statistics.objects(&snapshot, predicate)).await;
            let objects = objects.map_err(|error| self.refuse(error.into()))?.to_vec();
            call.reply(&ObjectSample { objects }).await?;
        }
        Ok(())
    }

    /// Lets concurrent queries catch up, so that they pass each stage together. The code of one
    /// stage is then still in the processor's caches, which that of a whole query is not.
    async fn next_stage(&self) {
        if self.status.calls() > 1 {
            tokio::task::yield_now().await
        }
    }

    pub(super) fn options(&self, limits: Limits, tenant: Option<&Name>) -> Options {
        let scratch = ScratchSpace {
            directory: self.store.directory().into(),
            budget: self.store.budget().clone(),
        };
        let pool = self.pool.charging(self.store.database(), tenant);
        let limits = Limits {
            resources: Resources { pool, scratch: Some(scratch), ..limits.resources },
            ..limits
        };
        Options { cores: self.store.cores().clone(), ..Options::new(&self.env, limits) }
    }

    /// For a query that may be parked: it must not own the cursors that own it.
    fn detached(&self) -> ViewService {
        let mut service = self.clone();
        service.cursors = Cursors::default();
        service
    }
}

/// What work returns.
pub(super) trait Item: Send + 'static {
    /// Shows that the view is computing.
    fn heartbeat() -> Self;

    fn bytes(&self) -> usize;

    /// Whether it begins the result of a whole query.
    fn is_head(&self) -> bool {
        false
    }

    /// Whether it says that the work is complete.
    fn is_last(&self) -> bool {
        false
    }
}

impl Item for ResultChunk {
    fn heartbeat() -> Self {
        ResultChunk::Working
    }

    fn bytes(&self) -> usize {
        if let ResultChunk::Rows(rows) = self { rows.len() } else { 0 }
    }

    fn is_head(&self) -> bool {
        matches!(self, ResultChunk::Head(_))
    }

    fn is_last(&self) -> bool {
        matches!(self, ResultChunk::End { .. })
    }
}

impl Item for FragmentReply {
    fn heartbeat() -> Self {
        FragmentReply::Rows(FragmentRows::default())
    }

    fn bytes(&self) -> usize {
        if let FragmentReply::Rows(chunk) = self { chunk.rows.ids.len() } else { 0 }
    }
}

/// Polls work where it may block. It never waits for anything: it is pending only when it pauses.
pub(super) struct Slices<T> {
    is_small: bool,
    work: Option<Work<T>>,
    returned_at: Option<Instant>,
    /// The query that each slice is a step of; none for work without a text.
    running: Option<quarantine::Work>,
    /// Whether its end shows that the text is harmless. That of an offer to split a query, or of a
    /// range, does not.
    is_whole: bool,
    /// With the time from which its work counts as long.
    tenant: Option<(Name, Instant)>,
}

impl<T: Item> Slices<T> {
    pub(super) fn new(
        work: Work<T>,
        is_small: bool,
        running: Option<quarantine::Work>,
    ) -> Slices<T> {
        Slices {
            is_small,
            work: Some(work),
            returned_at: None,
            running,
            is_whole: true,
            tenant: None,
        }
    }

    /// The same work, for a tenant from now on.
    fn of(self, tenant: Option<Name>, now: Instant) -> Slices<T> {
        Slices { tenant: tenant.map(|tenant| (tenant, now + crowding::LONG)), ..self }
    }

    /// The items of one slice, or a heartbeat if one is due. None after the end.
    async fn next<C: Call<Reply = T>>(
        &mut self,
        service: &ViewService,
        call: &mut Handle<C>,
    ) -> Result<Option<Vec<T>>, CallError> {
        let Some(mut work) = self.work.take() else { return Ok(None) };
        let is_first = self.returned_at.is_none();
        let (cores, env) = (service.store.cores().clone(), service.env.clone());
        let slice = move || {
            let _core = cores.occupy();
            let end = (!is_first).then(|| env.now() + SLICE_TIME_MAX);
            let mut items = Vec::new();
            for _ in 0..STEPS {
                match work.poll_next_unpin(&mut Context::from_waker(Waker::noop())) {
                    Poll::Ready(Some(item)) => items.push(item?),
                    Poll::Ready(None) => return Ok((None, items)),
                    Poll::Pending if is_first => break,
                    Poll::Pending => {}
                }
                if is_first && items.last().is_some_and(|item| item.bytes() >= FIRST_BYTES) {
                    break;
                }
                if end.is_some_and(|end| env.now() >= end) {
                    break;
                }
            }
            Ok::<_, QueryError>((Some(work), items))
        };
        let steps = self.running.as_ref().map(|running| running.steps().clone());
        let step = move |thread| match steps {
            Some(steps) => steps.run(thread, slice),
            None => slice(),
        };
        let reading = match self
            .tenant
            .as_ref()
            .filter(|(_, long_from)| !is_first && service.env.now() >= *long_from)
        {
            Some((tenant, _)) => {
                Box::pin(service.read_for(tenant, || step(Thread::Blocking))).left_future()
            }
            None => service.read_slice(is_first && self.is_small, step).right_future(),
        };
        let (work, mut items) = service.with_heartbeats(call, reading).await??;
        self.is_whole |= items.iter().any(Item::is_head);
        let has_ended = work.is_none() || items.last().is_some_and(Item::is_last);
        if let Some(running) = self.running.as_ref().filter(|_| has_ended && self.is_whole) {
            running.completed();
        }
        let now = service.env.now();
        if work.is_some() && self.returned_at.is_none_or(|at| now - at >= HEARTBEAT) {
            self.returned_at = Some(now);
            items.extend(items.is_empty().then(T::heartbeat));
        }
        self.work = work;
        Ok(Some(items))
    }
}
