//! Runs a query, and encodes its result.

use super::explain::explain;
use crate::algebra::parse::Query;
use crate::algebra::rewrite::relations::check_closures;
use crate::compile::compile;
use crate::context::slices::Slices;
use crate::context::{Context, Cx, Options};
use crate::data::Data;
use crate::data::dataset::Dataset;
use crate::limits::lock;
use crate::limits::reads::Reads;
use crate::rows::batch::{Batch, Var};
use crate::rows::terms::EncodedTerms;
use crate::{QueryError, Result};
use async_fn_stream::try_fn_stream;
use beam_wire::env::Size;
use beam_wire::message::api::Shape;
use beam_wire::message::notice::UnusableGeometries;
use beam_wire::message::query::{Operator, Wanted};
use beam_wire::quic::REPLY_BYTES_MAX;
use beam_wire::{Term, codec};
use bytes::Bytes;
use foldhash::HashMap;
use futures::stream::{BoxStream, TryStreamExt};
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

/// The usual [`Size::ResultChunkBytes`]: far below the frame limit, and large enough that the overhead of a frame is
/// negligible.
pub const CHUNK_BYTES: usize = 128 << 10;

/// The maximum size of a row. Together with a part that was not sent yet, it fits into one frame.
const ROW_BYTES_MAX: usize = REPLY_BYTES_MAX - CHUNK_BYTES - 4096;

/// Encoding so many bytes counts as the work of one row.
const CHUNK_BYTES_PER_ROW: usize = 256;

/// Ends the first line of a plan that has a relation of GeoSPARQL, but compares no geometries for it.
const RELATIONS_ARE_OFF: &str = " # spatial-relations is off, so relations match only stored facts";

/// What a query returns, in this order. If a plan is wanted, only the end.
#[derive(Debug)]
pub enum Event {
    /// It comes when the first rows are ready.
    Head(Shape),
    /// An encoded `QueryReply` with rows or triples.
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
    /// The engine leaves this to the owner of [`Resources::unusable`](crate::Resources::unusable), who may have it from a view.
    pub notice: Option<UnusableGeometries>,
}

/// Runs a query.
pub fn execute<'a>(query: &'a Query, data: &'a dyn Data, options: Options) -> BoxStream<'a, Result<Event>> {
    Box::pin(try_fn_stream(move |out| async move {
        if options.limits.settings.compares_geometries() {
            check_closures(&query.algebra.pattern)?;
        }
        let dataset = Dataset::of(&query.algebra, &options.limits);
        let wanted = options.wanted;
        let began = options.env.now();
        let mut cx = Context::new(data, options, dataset);
        cx.resources.memory.include(query.footprint.bytes);
        cx.setup.query_hash = *query.hash.as_bytes();
        cx.setup.templates.clone_from(&query.templates);
        let compiled = compile(&mut cx, &query.algebra).await?;
        let cx = &cx;
        // A run corrects the estimates, so the expected plan is listed before it.
        let shows_expected = wanted != Wanted::Result && !cx.measures_operators();
        let mut plan = if shows_expected { explain(cx, &compiled).await? } else { Vec::new() };
        let mut head = Some(compiled.shape.clone()).filter(|_| wanted == Wanted::Result);
        let mut count = 0;
        let vars = compiled.columns.iter().copied().collect();
        let is_graph = compiled.shape == Shape::Graph;
        let mut encoder = Encoder { cx, columns: &compiled.columns, is_graph, labels: HashMap::default() };
        let mut rows = compiled.root.run(cx, Batch::start(), &vars);
        while wanted != Wanted::Plan
            && let Some(batch) = rows.try_next().await?
        {
            if let Shape::Boolean(_) = compiled.shape {
                head = head.map(|_| Shape::Boolean(true));
                count = 1;
                break;
            }
            count += batch.len as u64;
            let mut slices = Slices::new(&batch, vars.clone());
            while let Some((mut slice, terms)) = slices.next(cx).await? {
                while !slice.is_empty() {
                    let chunk = encoder.chunk(&batch, &mut slice, &terms)?;
                    // Few terms may fill many rows, and a reader that is always ready makes no pause.
                    cx.work(chunk.len() / CHUNK_BYTES_PER_ROW).await;
                    if let Some(shape) = head.take() {
                        out.emit(Event::Head(shape)).await;
                    }
                    if wanted == Wanted::Result {
                        out.emit(Event::Rows(chunk)).await;
                    }
                }
            }
        }
        drop(rows);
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
        if let (Some(result), Some(false)) = (plan.first_mut(), cx.options.limits.settings.spatial_relations) {
            result.label += RELATIONS_ARE_OFF;
        }
        let reads = cx.state.reads.as_ref().map(|reads| std::mem::take(&mut *lock(reads))).unwrap_or_default();
        if reads.is_widened() {
            cx.sizes().note_reached(Size::ReadPaths);
        }
        out.emit(Event::End(Summary { facts: cx.state.facts.load(Relaxed), plan, reads, notice: None })).await;
        Ok(())
    }))
}

/// Writes the postcard of a `QueryReply` around terms that are encoded already.
struct Encoder<'a> {
    cx: Cx<'a>,
    columns: &'a [Var],
    is_graph: bool,
    /// In a repeatable result, new blank nodes are numbered in the order in which they appear.
    labels: HashMap<String, usize>,
}

impl Encoder<'_> {
    /// Takes rows until they fill a chunk.
    fn chunk(&mut self, batch: &Batch, rows: &mut Range<usize>, terms: &EncodedTerms) -> Result<Bytes> {
        /// Room for the variant and the number of rows.
        const HEADER: usize = 8;
        let first = rows.start;
        let width = codec::encode(&self.columns.len());
        let mut bytes = vec![0; HEADER];
        bytes.reserve((64 * rows.len() * self.columns.len()).min(CHUNK_BYTES + 4096));
        while (rows.start == first || !self.cx.sizes().is_reached(Size::ResultChunkBytes, bytes.len()))
            && let Some(row) = rows.next()
        {
            let start = bytes.len();
            bytes.extend(width.iter().filter(|_| !self.is_graph));
            for id in self.columns.iter().map(|var| batch.cell(*var, row)) {
                let text = terms.get(id);
                bytes.extend((!self.is_graph).then_some(u8::from(text.is_some())));
                match text {
                    Some(text) if self.cx.options.repeatable && self.cx.has_new_blank(id)? => {
                        let term = codec::decode(text).map_err(|_| QueryError::term_missing())?;
                        bytes.extend(codec::encode(&self.relabel(term)));
                    }
                    text => bytes.extend_from_slice(text.unwrap_or_default()),
                }
                if bytes.len() - start > ROW_BYTES_MAX {
                    let what = format!("one row of the result has more than {ROW_BYTES_MAX} bytes");
                    return Err(QueryError::TooLarge { what, advice: "select fewer variables" });
                }
            }
        }
        let header = codec::encode(&(1 + u8::from(self.is_graph), rows.start - first));
        bytes[HEADER - header.len()..HEADER].copy_from_slice(&header);
        Ok(Bytes::from(bytes).slice(HEADER - header.len()..))
    }

    fn relabel(&mut self, term: Term) -> Term {
        let (prefix, next) = (self.cx.blank_prefix(), self.labels.len());
        match term {
            Term::Blank(label) if label.starts_with(prefix) => {
                Term::Blank(format!("{prefix}x{:x}", self.labels.entry(label).or_insert(next)))
            }
            Term::Triple(parts) => Term::Triple(Box::new(parts.map(|part| self.relabel(part)))),
            other => other,
        }
    }
}
