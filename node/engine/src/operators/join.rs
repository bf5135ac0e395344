//! Takes each batch through the steps of a join, depth first, so that it holds a few batches for each step.

use super::nested::{correlate, join_with, part};
use crate::Result;
use crate::batch::{Batch, Rows, Var, WEIGHT, coalesce, later};
use crate::bits::Bits;
use crate::context::{Cx, HeldBatch};
use crate::fragment::Star;
use crate::ids::UNBOUND;
use crate::plan::{Action, Join, Slot, Step};
use crate::table::Table;
use crate::terms::Slices;
use crate::traversal;
use async_fn_stream::try_fn_stream;
use beam_wire::TermId;
use futures::stream::{self, StreamExt, TryStreamExt};
use oxrdf::Term;

/// A row of very many columns counts as one more row of work for so many bytes.
const WIDE_ROW_BYTES: usize = 256;

/// A step at work on one batch.
struct Frame<'a> {
    rows: Rows<'a>,
    /// What it has returned, split by what is bound.
    parts: Vec<Batch>,
    /// The steps that follow.
    pending: Bits,
    /// The step, and the variables and rows of its input.
    input: Option<(usize, Bits, usize)>,
    returned: usize,
    /// It holds no ids between its batches.
    is_scan: bool,
    /// The memory of its input.
    _held: Option<HeldBatch<'a>>,
}

impl Join {
    pub fn run<'a>(&'a self, cx: Cx<'a>, bindings: Batch, mut needed: Bits) -> Rows<'a> {
        if self.steps.iter().any(Step::is_volatile) {
            needed = needed.without(WEIGHT);
        }
        let rows = try_fn_stream(move |out| async move {
            let rows = bindings.into_rows_of(cx.batch_rows);
            let constants = cx.ids.end();
            let first = Frame {
                rows,
                parts: Vec::new(),
                pending: self.all(),
                input: None,
                returned: 0,
                is_scan: false,
                _held: None,
            };
            let mut stack = vec![first];
            while let (depth, Some(frame)) = (stack.len(), stack.last_mut()) {
                if let Some(batch) = frame.parts.pop() {
                    let next = self.advance(cx, batch, &frame.pending, &needed).await?;
                    stack.push(next);
                    continue;
                }
                if self.releases && depth == 2 && frame.is_scan && cx.ids.bytes() > cx.memory.max / 4 {
                    cx.caches.clear();
                    cx.indexes.clear();
                    cx.traversed.clear()?;
                    cx.ids.release(constants)?;
                }
                let Some(batch) = frame.rows.try_next().await? else {
                    frame
                        .input
                        .iter()
                        .for_each(|(step, bound, rows)| self.observe(*step, bound, *rows, frame.returned));
                    stack.pop();
                    continue;
                };
                frame.returned += batch.len;
                cx.work(batch.len + batch.columns.len() + batch.bytes() / WIDE_ROW_BYTES).await;
                match frame.pending.is_empty() {
                    true => out.emit(batch.keep(&needed)).await,
                    // Expressions keep the order of rows.
                    false if frame.pending.iter().all(|i| self.steps[i].is_expression()) => frame.parts.push(batch),
                    false => frame.parts = batch.split(&self.mentioned_by(&frame.pending)),
                }
            }
            Ok(())
        });
        cx.measure(self.number, rows.boxed())
    }

    /// Begins the next step for a batch.
    async fn advance<'a>(&'a self, cx: Cx<'a>, batch: Batch, pending: &Bits, needed: &Bits) -> Result<Frame<'a>> {
        let batch = batch.keep(&(needed | &self.mentioned_by(pending)));
        let (bound, len) = (batch.vars(), batch.len);
        let held = cx.hold_batch(&batch)?;
        let chosen = self.choose(cx, pending, &bound, len as f64);
        cx.work(cx.effort.renew()).await;
        let step = &self.steps[chosen];
        let is_covered = || matches!(&step.action, Action::Triple(triple) if cx.traversed.covers(triple, &batch));
        let mut is_traversed = is_covered();
        if !is_traversed && let Some(traversal) = traversal::plan(cx, self, chosen, pending, &batch)? {
            Box::pin(cx.traversed.fetch(cx, traversal)).await?;
            is_traversed = is_covered();
        }
        let star = if is_traversed { None } else { Star::around(cx, self, chosen, pending, &bound)? };
        let pending = star.as_ref().map_or_else(|| pending.without(chosen), |star| pending - &star.steps);
        let needed = needed | &self.mentioned_by(&pending);
        let is_scan = !is_traversed && matches!(&step.action, Action::Triple(triple) if !triple.is_merged());
        let (rows, input) = match star {
            Some(star) => {
                star.steps
                    .without(chosen)
                    .iter()
                    .for_each(|other| cx.note_fragment(self.steps[other].number, step.number));
                (star.join(cx, batch, needed), None)
            }
            None => (step.run(cx, batch, needed), Some((chosen, bound, len))),
        };
        let rows =
            cx.measure(step.number, narrowed(cx, coalesce(cx, rows, if cx.reads_all { usize::MAX } else { len })));
        Ok(Frame { rows, parts: Vec::new(), pending, input, returned: 0, is_scan, _held: Some(held) })
    }
}

/// In a query of very many variables, batches have fewer rows, since any step may give them all those columns.
fn narrowed<'a>(cx: Cx<'a>, rows: Rows<'a>) -> Rows<'a> {
    if cx.batch_rows == cx.full_rows() {
        return rows;
    }
    rows.map_ok(|batch| batch.into_rows_of(cx.batch_rows)).try_flatten().boxed()
}

impl Step {
    fn run<'a>(&'a self, cx: Cx<'a>, batch: Batch, needed: Bits) -> Rows<'a> {
        let on = &batch.vars() & &self.mentions;
        match &self.action {
            Action::Triple(triple) => triple.join(cx, batch, needed),
            Action::Path(path) => {
                let table = Table::new(batch, &on);
                join_with(cx, path.pairs(cx, table.keys()), table, needed)
            }
            Action::Values(values) => {
                let starts = (0..values.len).step_by(cx.batch_rows);
                let rows = starts.map(move |start| Ok(values.slice(start..values.len.min(start + cx.batch_rows))));
                join_with(cx, stream::iter(rows).boxed(), Table::new(batch, &on), needed)
            }
            Action::Union(branches) => {
                let run = move |i: usize| branches[i].run(cx, batch.clone(), needed.clone());
                stream::iter(0..branches.len()).flat_map(run).boxed()
            }
            Action::Subquery(subquery) => later(subquery.join(cx, self, batch, needed)),
            Action::Correlated { pattern, tag, mode } => {
                correlate(cx, Table::new(batch, &on), pattern, *tag, *mode, needed)
            }
            Action::Part { join, tag } => part(cx, batch, join, *tag, needed),
            Action::Filter(condition) => stream::once(condition.filter(cx, batch)).boxed(),
            Action::Bind(var, expression) => Box::pin(stream::once(async move {
                let values = expression.values(cx, &batch).await?;
                Ok(batch.bind(*var, values))
            })),
            Action::Copy { to, .. } if on.contains(*to) => batch.into_rows(cx),
            Action::Copy { from, to } => {
                let node = |id: &_| Ok(if cx.is_node(*id)? { *id } else { UNBOUND });
                let nodes: Result<_> = batch.column(*from).iter().map(node).collect();
                stream::iter([nodes.map(|nodes| batch.with(*to, nodes))]).boxed()
            }
            Action::Unpack { term, parts } if parts.iter().all(|part| part.is_given(&on)) => {
                stream::iter([pack(cx, batch, *term, parts)]).boxed()
            }
            Action::Unpack { term, parts } => stream::once(unpack(cx, batch, *term, parts)).boxed(),
        }
    }
}

fn pack(cx: Cx<'_>, batch: Batch, term: Var, parts: &[Slot; 3]) -> Result<Batch> {
    let [s, p, o] = parts.map(|part| part.column(&batch));
    let id =
        |row: usize| Ok(TermId::of_triple([cx.ids.term_id(s[row])?, cx.ids.term_id(p[row])?, cx.ids.term_id(o[row])?]));
    let terms: Vec<TermId> = (0..batch.len).map(id).collect::<Result<_>>()?;
    Ok(batch.bind(term, cx.ids.number(terms)?))
}

async fn unpack(cx: Cx<'_>, batch: Batch, term: Var, parts: &[Slot; 3]) -> Result<Batch> {
    let (batch, mut unpacked) = (cx.filter_by_kind(batch, term, TermId::is_triple)?, Batch::default());
    let mut slices = Slices::new(&batch, Bits::from_iter([term]));
    while let Some((rows, terms)) = slices.next(cx).await? {
        let mut columns = [const { Vec::new() }; 3];
        for row in rows.clone() {
            let Term::Triple(triple) = terms.term(batch.cell(term, row))? else {
                return Err(crate::QueryError::term_missing());
            };
            for (column, part) in
                columns.iter_mut().zip([triple.subject.into(), triple.predicate.into(), triple.object])
            {
                column.push(cx.ids.add(part)?);
            }
        }
        unpacked.append(Slot::bind_all(batch.slice(rows), parts.iter().copied().zip(columns)));
    }
    Ok(unpacked)
}
