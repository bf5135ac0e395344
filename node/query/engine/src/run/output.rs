//! Runs a query.

use super::encode::{Chunk, Encoder, Labels};
use super::explain::explain;
use super::split;
use crate::algebra::parse::Query;
use crate::algebra::rewrite::relations::check_closures;
use crate::compile::compile;
use crate::context::split::Part;
use crate::context::{Context, Options};
use crate::data::Data;
use crate::data::dataset::Dataset;
use crate::limits::lock;
use crate::limits::reads::Reads;
use crate::operators::parallel::Stage;
use crate::rows::batch::Batch;
use crate::{QueryError, Result};
use async_fn_stream::{TryStreamEmitter, try_fn_stream};
use beam_wire::codec;
use beam_wire::env::Size;
use beam_wire::message::api::Shape;
use beam_wire::message::notice::UnusableGeometries;
use beam_wire::message::query::{Operator, Wanted};
use beam_wire::message::split::{Split, SplitReply};
use bytes::Bytes;
use futures::stream::{BoxStream, TryStreamExt};
use std::ops::ControlFlow;
use std::sync::atomic::Ordering::Relaxed;

/// Ends the first line of a plan that has a relation of GeoSPARQL, but compares no geometries for
/// it.
const RELATIONS_ARE_OFF: &str = " # spatial-relations is off, so relations match only stored facts";

/// What a query returns, in this order. If a plan is wanted, only the end.
#[derive(Debug)]
pub enum Event {
    /// The head, which comes when the first rows are ready.
    Head(Shape),
    /// An encoded `QueryReply` with rows or triples. Without a head before it, it is a
    /// [`SplitReply`].
    Rows(Bytes),
    /// Nothing follows.
    End(Summary),
}

/// What a query has done.
#[derive(Debug, Default)]
pub struct Summary {
    /// Facts that were read, and rows of fragments.
    pub facts: u64,
    /// Empty unless it was wanted.
    pub plan: Vec<Operator>,
    /// Empty unless [`Options::reads`] was given.
    pub reads: Reads,
    /// The engine leaves this to the owner of [`Resources::unusable`](crate::Resources::unusable),
    /// who may have it from a view.
    pub notice: Option<UnusableGeometries>,
}

/// Runs a query.
pub fn execute<'a>(
    query: &'a Query,
    data: &'a dyn Data,
    mut options: Options,
) -> BoxStream<'a, Result<Event>> {
    Box::pin(try_fn_stream(move |out| async move {
        if options.limits.settings.compares_geometries() {
            check_closures(&query.algebra.pattern)?;
        }
        let dataset = Dataset::of(&query.algebra, &options.limits);
        let wanted = options.wanted;
        let began = options.env.now();
        let split = options.split.take();
        let mut cx = Context::new(data, options, dataset);
        split.iter().for_each(|split| split::agree_on_time(&mut cx, split));
        cx.resources.memory.include(query.footprint.bytes);
        cx.setup.query_hash = *query.hash.as_bytes();
        cx.setup.templates.clone_from(&query.templates);
        let compiled = compile(&mut cx, &query.algebra).await?;
        match &split {
            Some(Split::Range(range)) => {
                let reply = Box::pin(split::run_range(&mut cx, &compiled, range)).await?;
                return end_with(&cx, reply, &out).await;
            }
            Some(Split::Finish(cut, rows)) => split::prepare_finish(&mut cx, &compiled, cut, rows)?,
            // A query that may end after its first rows is not known to be large.
            Some(Split::Allowed) if cx.setup.reads_all || !cx.setup.has_limit => {
                cx.setup.part = Part::OnTrial(Default::default())
            }
            Some(Split::Allowed) | None => {}
        }

        let cx = &cx;
        // A run corrects the estimates, so the expected plan is listed before it.
        let shows_expected = wanted != Wanted::Result && !cx.measures_operators();
        let mut plan = if shows_expected { explain(cx, &compiled).await? } else { Vec::new() };
        let mut head = (wanted == Wanted::Result).then(|| compiled.shape.clone());
        let mut count = 0;
        let vars = compiled.columns.iter().copied().collect();
        let is_graph = compiled.shape == Shape::Graph;
        if let (Shape::Boolean(_), Wanted::Result | Wanted::Analysis) = (&compiled.shape, wanted) {
            let first = match split::first_or_offer(
                cx,
                &compiled,
                &mut compiled.root.run(cx, Batch::start(), &vars),
            )
            .await?
            {
                ControlFlow::Continue(first) => first,
                ControlFlow::Break(offer) => {
                    return end_with(cx, SplitReply::Offer(offer), &out).await;
                }
            };
            if first.is_some() {
                head = head.map(|_| Shape::Boolean(true));
                count = 1;
            }
        } else if wanted != Wanted::Plan {
            let labels = &Labels::default();
            let encoder = Encoder { columns: &compiled.columns, is_graph, labels };
            // The labels of a repeatable result are given out in the order of its rows.
            let mut chunks = match cx.options.repeatable {
                true => encoder.run_here(cx, compiled.root.run(cx, Batch::start(), &vars)),
                false => {
                    compiled.root.run_into(cx, Batch::start(), &vars, encoder, |chunks| chunks)
                }
            };
            let mut next = match split::first_or_offer(cx, &compiled, &mut chunks).await? {
                ControlFlow::Continue(first) => first,
                ControlFlow::Break(offer) => {
                    return end_with(cx, SplitReply::Offer(offer), &out).await;
                }
            };
            while let Some(Chunk { rows, bytes }) = next {
                count += rows as u64;
                if let Some(shape) = head.take() {
                    out.emit(Event::Head(shape)).await;
                }
                if wanted == Wanted::Result {
                    out.emit(Event::Rows(bytes)).await;
                }
                next = chunks.try_next().await?;
            }
        }
        if let Some(shape) = head {
            out.emit(Event::Head(shape)).await;
        }
        if wanted == Wanted::Analysis {
            let time = cx.options.env.now() - began;
            if cx.measures_operators() {
                plan = explain(cx, &compiled).await?;
            }
            plan[0].rows = count;
            plan[0].time = time;
        }
        if let (Some(result), Some(false)) =
            (plan.first_mut(), cx.options.limits.settings.spatial_relations)
        {
            result.label += RELATIONS_ARE_OFF;
        }
        let reads = cx
            .state
            .reads
            .as_ref()
            .map(|reads| std::mem::take(&mut *lock(reads)))
            .unwrap_or_default();
        if reads.is_widened() {
            cx.sizes().note_reached(Size::ReadPaths);
        }
        out.emit(Event::End(Summary {
            facts: cx.state.facts.load(Relaxed),
            plan,
            reads,
            notice: None,
        }))
        .await;
        Ok(())
    }))
}

/// Ends a run that returns no result, because its query is split.
async fn end_with(
    cx: &Context<'_>,
    reply: SplitReply,
    out: &TryStreamEmitter<Event, QueryError>,
) -> Result<()> {
    out.emit(Event::Rows(codec::encode(&reply).into())).await;
    out.emit(Event::End(Summary { facts: cx.state.facts.load(Relaxed), ..Summary::default() }))
        .await;
    Ok(())
}
