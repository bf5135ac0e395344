//! Has a view that holds everything run a whole query, and fetches the result page by page, as fast
//! as it is read.
//!
//! The first page is hedged like a look-up. If a later one fails, the query starts again on any
//! replica, and what was already returned is [skipped](super::resume). A view may also answer that
//! the query is better [split](super::split).

use super::FORWARDED_BYTES_MAX;
use super::resume::Returned;
use super::split::offer_in;
use crate::source::Sources;
use async_fn_stream::try_fn_stream;
use beam_engine::{Event, Memory, Reads, Summary};
use beam_fanout::exposure::{Exposure, Pass};
use beam_fanout::{Fanout, Question, Tally, Topic, is_final};
use beam_remote::view::{Asking, View, Views};
use beam_wire::env::Env;
use beam_wire::message::notice::UnusableGeometries;
use beam_wire::message::query::{ResultChunk, ViewNext};
use beam_wire::message::request::{ReadPatterns, ViewEvaluate};
use beam_wire::message::split::Split;
use beam_wire::{CallError, Code, Name, Range, Space, Term, codec};
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use std::time::Duration;
use tokio::time::Instant;

/// A view that sends nothing of a page for this long is given up. It sends heartbeats while it
/// computes.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// The most consecutive restarts of a query that return no new row.
const RESTARTS_MAX: u32 = 3;

pub(super) fn runs_whole_queries(view: &View) -> bool {
    let holds = |space| {
        view.status.serves.iter().any(|served| served.space == space && served.range == Range::ALL)
    };
    Space::ALL.into_iter().all(holds)
}

impl Sources {
    /// Whether every view holds all data. During a repartition this is false, and queries run in
    /// fragments.
    pub(crate) fn has_whole_views(&self) -> bool {
        let table = self.fanout.views().table();
        !table.is_empty() && table.iter().all(runs_whole_queries)
    }

    /// Whether a query with a text of this size and these bindings fits into a request to a view.
    pub(crate) fn can_forward(&self, text_bytes: usize, bindings: &[(String, Term)]) -> bool {
        text_bytes + codec::encode(&bindings).len() <= FORWARDED_BYTES_MAX
    }

    pub(crate) fn in_a_view<'a>(
        &'a self,
        env: &'a Env,
        mut query: ViewEvaluate,
        exposure: &'a Exposure,
        deadline: Instant,
        tally: &'a Tally,
    ) -> BoxStream<'a, Result<Event, CallError>> {
        Box::pin(try_fn_stream(move |out| async move {
            let memory =
                Memory::new(self.limits.memory_bytes_max, self.limits.resources.pool.clone());
            query.options.split = self.may_split(&query).then_some(Split::Allowed);
            let mut whole = Whole { query, exposure, dealt_to: None };
            let mut returned = Returned::new(memory);
            let mut has_head = false;
            let mut restarts = 0;
            let mut facts_of_ranges = 0;
            'runs: loop {
                let mut chunks = self.chunks(env, &whole, deadline, tally).await?;
                let mut notice = None;
                let mut reads = Reads::default();
                let error = loop {
                    match chunks.next().await {
                        Ok(ResultChunk::Head(shape)) if !has_head => {
                            has_head = true;
                            // If the query starts again, it must return a result.
                            whole.query.options.split.take_if(|split| *split == Split::Allowed);
                            out.emit(Event::Head(shape)).await;
                        }
                        Ok(ResultChunk::Rows(rows))
                            if !has_head && whole.query.options.split == Some(Split::Allowed) =>
                        {
                            drop(chunks);
                            let collected = Box::pin(self.run_ranges(
                                env,
                                &whole,
                                &offer_in(&rows)?,
                                deadline,
                                tally,
                            ))
                            .await?;
                            facts_of_ranges =
                                collected.as_ref().map_or(0, |collected| collected.facts);
                            whole.query.options.split = collected.map(|collected| collected.finish);
                            continue 'runs;
                        }
                        Ok(ResultChunk::Rows(rows)) => {
                            if let Some(sent) = UnusableGeometries::in_rows(&rows)? {
                                notice = Some(sent);
                                continue;
                            }
                            if let Some(ReadPatterns(patterns)) = ReadPatterns::in_rows(&rows)? {
                                patterns.iter().for_each(|pattern| reads.record(pattern));
                                continue;
                            }
                            for rows in returned.pass(rows)? {
                                restarts = 0;
                                out.emit(Event::Rows(rows)).await;
                            }
                        }
                        Ok(ResultChunk::End { facts, mut plan }) => {
                            returned.end()?;
                            if let Some(root) = plan.first_mut() {
                                root.traffic = tally.take_traffic();
                            }
                            out.emit(Event::End(Summary {
                                facts: facts + facts_of_ranges,
                                plan,
                                reads,
                                notice,
                            }))
                            .await;
                            return Ok(());
                        }
                        Ok(
                            ResultChunk::Head(_) | ResultChunk::Working | ResultChunk::More { .. },
                        ) => {}
                        Err(error) => break exposure.panics.count(error),
                    }
                };
                chunks.note_failure(&error);
                exposure.check_losses()?;
                restarts += 1;
                if is_final(&error) || restarts > RESTARTS_MAX {
                    return Err(error);
                }
                tracing::debug!("a query starts again: {error}");
                returned.restart()?;
            }
        }))
    }

    pub(super) async fn chunks<'a>(
        &'a self,
        env: &'a Env,
        query: &Whole<'a>,
        deadline: Instant,
        tally: &'a Tally,
    ) -> Result<Chunks<'a>, CallError> {
        let fanout = &*self.fanout;
        let (views, page): (Vec<_>, Vec<_>) =
            fanout.ask(query, deadline, tally).await?.found.into_iter().unzip();
        let view = views.into_iter().flatten().next().and_then(|node| fanout.views().find(&node));
        let pass = view.as_ref().map(|view| query.exposure.resume(&view.node));
        Ok(Chunks { env, fanout, view, pass, page: page.into_iter(), deadline, tally })
    }
}

/// The result of one view. Dropping it ends the query there.
pub(super) struct Chunks<'a> {
    env: &'a Env,
    fanout: &'a Fanout,
    view: Option<View>,
    /// Counts the view as running the query, which it also does between two pages.
    pass: Option<Pass<'a>>,
    page: std::vec::IntoIter<ResultChunk>,
    deadline: Instant,
    tally: &'a Tally,
}

impl Chunks<'_> {
    /// Notes that the result has broken off, perhaps because its view was lost.
    pub fn note_failure(&mut self, error: &CallError) {
        if let Some(pass) = self.pass.take() {
            pass.failed(error);
        }
    }

    pub async fn next(&mut self) -> Result<ResultChunk, CallError> {
        let lost = || {
            CallError::elsewhere(Code::Unavailable, "the view that runs the query does not answer")
        };
        let silent = |_| CallError { code: Code::Disconnected, ..lost() };
        let chunk = self.page.next().ok_or_else(lost)?;
        if let ResultChunk::More { cursor } = chunk {
            let view = self.view.as_ref().ok_or_else(lost)?;
            let mut page = Vec::new();
            let mut replies = self.fanout.views().call(
                view,
                Asking::Page,
                ViewNext { cursor, close: false },
                self.deadline,
            );
            [self.tally, &*self.fanout.total].iter().for_each(|tally| tally.add(1, false));
            while let Some(reply) =
                self.env.timeout(SILENCE_MAX, replies.try_next()).await.map_err(silent)??
            {
                page.push(reply);
            }
            self.page = page.into_iter();
        }
        Ok(chunk)
    }
}

impl Drop for Chunks<'_> {
    fn drop(&mut self) {
        if let (Some(view), Some(ResultChunk::More { cursor })) =
            (&self.view, self.page.next_back())
        {
            let deadline = self.env.now() + SILENCE_MAX;
            let closing = self.fanout.views().call(
                view,
                Asking::Page,
                ViewNext { cursor, close: true },
                deadline,
            );
            // If this fails, the cursor expires.
            self.env.tasks().serve("api.close", closing.for_each(|_| async {})).detach();
        }
    }
}

/// The request to run a whole query, for a view that holds all data.
pub(super) struct Whole<'a> {
    pub query: ViewEvaluate,
    pub exposure: &'a Exposure,
    /// For a range, the view that is asked first.
    pub dealt_to: Option<Name>,
}

impl Question for Whole<'_> {
    type Call = ViewEvaluate;
    type Found = (Option<Name>, ResultChunk);

    fn topic(&self) -> Topic<'_> {
        Topic {
            asking: Asking::Query,
            at: self.query.at,
            space: Some(Space::Subject),
            wanted: &[Range::ALL],
        }
    }

    fn exposure(&self) -> Option<&Exposure> {
        Some(self.exposure)
    }

    fn accepts(&self, view: &View) -> bool {
        runs_whole_queries(view)
    }

    fn prefers(&self) -> Option<&Name> {
        self.dealt_to.as_ref()
    }

    /// A view has run the beginning of the query before it has offered ranges.
    fn is_harmless(&self) -> bool {
        self.dealt_to.is_some()
    }

    fn request(&self, _: Range) -> ViewEvaluate {
        self.query.clone()
    }

    fn take(&self, _: &ViewEvaluate, chunk: ResultChunk) -> Result<Vec<Self::Found>, CallError> {
        Ok(if chunk == ResultChunk::Working { Vec::new() } else { vec![(None, chunk)] })
    }

    fn came_from(&self, view: &Name, (node, chunk): &mut Self::Found) {
        *node = matches!(chunk, ResultChunk::More { .. }).then(|| view.clone());
    }
}
