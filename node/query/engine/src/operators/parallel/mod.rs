//! Morsel-driven parallelism (Leis and others, SIGMOD 2014): each thread runs a whole pipeline,
//! from a part of the first scan to a partial result.
//!
//! In `SELECT ?city (SUM(STRLEN(?name)) AS ?n) { ?s :city ?city ; :name ?name } GROUP BY
//! ?city`, a *morsel* is some thousand facts of `:city`. One task reads them, joins their names,
//! reads those texts, and adds up the lengths for each city. That last part is the [`Stage`] of the
//! operator above the join. The query's own thread consumes the partial results in the order of
//! their morsels.
//!
//! | module | has |
//! | --- | --- |
//! | [`division`] | where a join cuts its rows into morsels |
//! | [`schedule`] | the queue of tasks, and the shifts in which other threads take them |
//! | [`partitions`] | large hash tables that several threads fill |
//! | [`buckets`] | the sample sort |
//!
//! A result has the same bytes with any number of threads. Morsels are cut in the same way even for
//! one, they are consumed in order, and none [learns](crate::context::experience) from another that
//! may still be running. Only a query that runs short of memory can return unsorted rows in another
//! order, because the moment at which it spills depends on what all its tasks hold.

pub mod buckets;
pub mod division;
pub mod partitions;
mod schedule;

pub use schedule::Output;

use super::join::{Routed, Routing};
use crate::context::experience::Experience;
use crate::context::split::Trial;
use crate::context::{Context, Cx};
use crate::limits::lock;
use crate::plan::Join;
use crate::rows::batch::{Batch, Rows};
use crate::rows::bits::Bits;
use crate::{QueryError, Result};
use async_fn_stream::{TryStreamEmitter, try_fn_stream};
use division::Morsel;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use schedule::{Next, Task, schedule};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

/// The most morsels that are made before the join learns from the first of them. That bounds the
/// threads of a query, too.
const LAG_MAX: usize = 256;
/// What a morsel is taken to hold for each of its rows, in bytes.
const ROW_BYTES: usize = 64;

/// A stream of partial results.
pub type Outputs<'a, T> = BoxStream<'a, Result<T>>;

/// The part of an operator's work that can be done for each batch by itself, and so on any thread.
pub trait Stage: Copy + Send + Sync {
    /// What it makes of a batch.
    type Output: Output;

    /// As how many rows of ids each row counts for its work. Zero if that is not worth another
    /// thread.
    fn row_weight(self) -> usize;

    /// Does the work for a batch.
    fn run<'m>(self, cx: Cx<'m>, batch: Batch) -> Outputs<'m, Self::Output>
    where
        Self: 'm;

    /// Does it for each batch of a stream, on the thread that reads the result.
    fn run_here<'m>(self, cx: Cx<'m>, rows: Rows<'m>) -> Outputs<'m, Self::Output>
    where
        Self: 'm,
    {
        rows.map_ok(move |batch| self.run(cx, batch)).try_flatten().boxed()
    }
}

/// The stage that does nothing.
#[derive(Clone, Copy)]
pub struct Unchanged;

impl Stage for Unchanged {
    type Output = Batch;

    fn row_weight(self) -> usize {
        0
    }

    fn run<'m>(self, _: Cx<'m>, batch: Batch) -> Rows<'m>
    where
        Self: 'm,
    {
        stream::iter([Ok(batch)]).boxed()
    }

    fn run_here<'m>(self, _: Cx<'m>, rows: Rows<'m>) -> Rows<'m>
    where
        Self: 'm,
    {
        rows
    }
}

/// Runs a join and a stage, morsel by morsel, into what consumes their results.
pub fn run_join<'a, S: Stage + 'a, U: Output>(
    cx: Cx<'a>,
    join: &'a Join,
    bindings: Batch,
    needed: &Bits,
    stage: S,
    consume: impl FnOnce(Outputs<'a, S::Output>) -> Outputs<'a, U>,
) -> Outputs<'a, U> {
    // A join that runs again and again for a few keys learns from run to run instead.
    let runs_once = bindings.is_sole || bindings.is_unit() || bindings.len as f64 >= cx.few_rows();
    let is_confined = cx.confinement(join.number).is_some();
    if is_confined && !(bindings.is_start() && cx.divides()) {
        return stream::iter([Err(QueryError::range_declined())]).boxed();
    }
    if !runs_once || !cx.divides() || !is_confined && join.is_certainly_small(cx, &bindings) {
        return consume(stage.run_here(cx, join.run(cx, bindings, needed)));
    }

    let needed = needed.clone();
    let source = try_fn_stream(move |out| async move {
        let own = &cx.for_source();
        let mut lessons = Lessons::default();
        let routing = Routing::Dividing { stage_weight: stage.row_weight() };
        let mut routed = join.route(own, bindings, join.all(), &needed, routing);
        while let Some(routed) = routed.try_next().await? {
            match routed {
                Routed::Rows(batch) => emit_stage(cx, stage, batch, &out).await,
                Routed::Barrier => out.emit(Next::Barrier).await,
                Routed::Morsel(morsel) => {
                    if let Some(later_tasks) = lessons.awaited() {
                        out.emit(Next::WaitForMorsels(later_tasks)).await;
                        lessons.absorb(own);
                    }
                    let (task_cx, lesson) = lessons.begin(own, morsel.rows());
                    out.emit(Next::Task(task_of(
                        task_cx,
                        join,
                        morsel,
                        needed.clone(),
                        stage,
                        lesson,
                    )))
                    .await;
                }
            }
        }
        Ok(())
    });
    schedule(cx, source.boxed(), consume)
}

fn task_of<'a, S: Stage + 'a>(
    cx: Context<'a>,
    join: &'a Join,
    morsel: Morsel,
    needed: Bits,
    stage: S,
    lesson: Lesson,
) -> Task<'a, S::Output> {
    let bytes = morsel.rows() * ROW_BYTES;
    let outputs = try_fn_stream(move |out| async move {
        let rows = morsel.rows();
        let first_scan = morsel.first_scan();
        let (mut found_rows, mut reduced_rows) = (0, 0);
        let found =
            morsel.run(&cx, join, &needed).await?.inspect_ok(|batch| found_rows += batch.len);
        let mut outputs = stage.run_here(&cx, found.boxed());
        while let Some(output) = outputs.try_next().await? {
            reduced_rows += output.rows();
            out.emit(output).await;
        }
        drop(outputs);

        if let Some((step, all_rows)) = first_scan
            && cx.is_on_trial()
        {
            let work = cx.work_so_far();
            cx.report_trial(Trial {
                join: join.number,
                step,
                all_rows,
                rows,
                work,
                found_rows,
                reduced_rows,
            });
        }
        *lock(&lesson) = cx.end_task();
        Ok(())
    });
    Task { outputs: outputs.boxed(), size: schedule::Size::Morsel { bytes } }
}

/// Where a morsel leaves what it has learnt.
type Lesson = Arc<Mutex<Experience>>;

/// The morsels from which a join has not learnt yet.
#[derive(Default)]
struct Lessons {
    /// Each with the rows of its morsel.
    pending: VecDeque<(Lesson, usize)>,
    morsels: usize,
    /// The rows of all morsels, and of those that the join has learnt from.
    rows: usize,
    absorbed_rows: usize,
}

impl Lessons {
    /// The join learns from one morsel for every four that it makes, so that ever more of them can
    /// be under way.
    fn lag(&self) -> usize {
        (2 + self.morsels * 3 / 4).min(LAG_MAX)
    }

    /// The number of morsels that may still be under way when the next is made. None if all may.
    fn awaited(&self) -> Option<usize> {
        (self.pending.len() > self.lag()).then(|| self.lag())
    }

    /// Learns from the morsels that were awaited.
    fn absorb(&mut self, cx: Cx<'_>) {
        for (lesson, rows) in self.pending.drain(..self.pending.len() - self.lag()) {
            cx.experience().absorb(std::mem::take(&mut *lock(&lesson)));
            self.absorbed_rows += rows;
        }
    }

    /// The context for the next morsel, and the place for its lesson.
    fn begin<'a>(&mut self, cx: &Context<'a>, rows: usize) -> (Context<'a>, Lesson) {
        let tried_rows = division::trial_rows(cx);
        let scale = (tried_rows + self.rows) as f64 / (tried_rows + self.absorbed_rows) as f64;
        let lesson = Lesson::default();
        self.pending.push_back((lesson.clone(), rows));
        self.morsels += 1;
        self.rows += rows;
        (cx.for_morsel(scale), lesson)
    }
}

/// What the source of some rows does with their ids.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ids {
    Kept,
    /// The source may [release](crate::context::release) the ids as soon as it is asked for the
    /// next batch.
    Released,
}

/// Runs a stage for the batches of a stream, into what consumes its results.
pub fn run_stage<'a, S: Stage + 'a, U: Output>(
    cx: Cx<'a>,
    mut rows: Rows<'a>,
    ids: Ids,
    stage: S,
    consume: impl FnOnce(Outputs<'a, S::Output>) -> Outputs<'a, U>,
) -> Outputs<'a, U> {
    if stage.row_weight() == 0 || !cx.divides() {
        return consume(stage.run_here(cx, rows));
    }
    let source = try_fn_stream(move |out| async move {
        while let Some(batch) = rows.try_next().await? {
            emit_stage(cx, stage, batch, &out).await;
            if ids == Ids::Released {
                out.emit(Next::Barrier).await;
            }
        }
        Ok(())
    });
    schedule(cx, source.boxed(), consume)
}

/// Makes the tasks that run a stage for a batch.
async fn emit_stage<'a, S: Stage + 'a>(
    cx: Cx<'a>,
    stage: S,
    batch: Batch,
    out: &TryStreamEmitter<Next<'a, S::Output>, QueryError>,
) {
    let weight = stage.row_weight();
    if batch.len * weight < cx.full_rows() / 2 {
        return out
            .emit(Next::Task(Task { outputs: stage.run(cx, batch), size: schedule::Size::Small }))
            .await;
    }
    let task = |part: Batch| {
        let outputs = try_fn_stream(move |out| async move {
            let cx = cx.for_leaf();
            let mut outputs = stage.run(&cx, part);
            while let Some(output) = outputs.try_next().await? {
                out.emit(output).await;
            }
            drop(outputs);
            cx.end_task();
            Ok(())
        });
        Next::Task(Task { outputs: outputs.boxed(), size: schedule::Size::Large })
    };
    let parts = (batch.len * weight).div_ceil(2 * cx.full_rows());
    if parts <= 1 {
        return out.emit(task(batch)).await;
    }
    for part in batch.chunks(batch.len.div_ceil(parts)) {
        out.emit(task(part)).await;
    }
}

/// Runs streams at the same time, and returns their items one stream after the other. Each must
/// have a context of its own.
pub fn chain<'a, T: Output>(cx: Cx<'a>, streams: Outputs<'a, Outputs<'a, T>>) -> Outputs<'a, T> {
    if !cx.divides() {
        return streams.try_flatten().boxed();
    }
    let tasks = streams.map_ok(|outputs| Next::Task(Task { outputs, size: schedule::Size::Large }));
    schedule(cx, tasks.boxed(), |outputs| outputs)
}

/// Runs jobs at the same time, and returns their results in order. Each must have a context of its
/// own.
pub async fn all<'a, T: Send + 'a>(
    cx: Cx<'a>,
    jobs: Vec<BoxFuture<'a, Result<T>>>,
) -> Result<Vec<T>> {
    let results = Vec::from_iter(jobs.iter().map(|_| Mutex::new(None)));
    let tasks = Vec::from_iter(jobs.into_iter().zip(&results).map(|(job, result)| {
        let keeping = async move { job.await.map(|done| *lock(result) = Some(done)) };
        Ok(Next::Task(Task { outputs: stream::once(keeping).boxed(), size: schedule::Size::Large }))
    }));
    schedule(cx, stream::iter(tasks).boxed(), at_the_end).try_collect::<()>().await?;
    Ok(results.iter().map(|result| lock(result).take().expect("each job has ended")).collect())
}

/// One item when all others have come.
fn at_the_end(done: Outputs<'_, ()>) -> Outputs<'_, ()> {
    stream::once(done.try_collect::<()>()).boxed()
}
