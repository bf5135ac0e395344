//! A pipelined join of any number of steps, which routes each batch by itself, as an eddy does (Avnur and Hellerstein, SIGMOD 2000).
//!
//! Every group of patterns is one such join. For a batch, it [chooses](Join::choose) one of the pending steps and runs it. Each batch that
//! the step returns goes on with the remaining steps before the next is pulled. In `?s :job :pilot . ?s :name ?n . ?s :age ?a`, a batch
//! of pilots gets its names, then its ages, and is returned before more pilots are read. A later batch may take another order, when the
//! first ones have shown how many rows each step returns. The join holds a stack with one frame, and so a few batches, for each step.

use super::fragment::Star;
use super::gather::{gather, in_parts, is_gathered, note_terms};
use super::nested::{correlate, part};
use super::semi_join::semi_join;
use super::sets::{Remedy, Seen, TESTED_FANOUT, Watched};
use super::{EquiJoin, provided, traversal};
use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::context::release::Stretches;
use crate::context::slices::Slices;
use crate::context::streams::coalesce;
use crate::context::{Cx, HeldBatch};
use crate::plan::{Action, Consumer, Join, Place, Step};
use crate::rows::batch::{Batch, Rows, Var, later};
use crate::rows::bits::Bits;
use crate::rows::ids::UNBOUND;
use crate::rows::slot::Slot;
use crate::rows::values::is_equal_only_to_itself;
use async_fn_stream::try_fn_stream;
use beam_wire::TermId;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use oxrdf::Term;
use std::future::ready;

/// A row of very many columns counts as one more row of work for so many bytes.
const WIDE_ROW_BYTES: usize = 256;
/// A batch with this fraction of the full rows is worth handing to another thread.
const MORSEL_DIVISOR: usize = 4;
/// A row whose texts are read takes as long as so many rows of ids.
const SLOW_ROW_WEIGHT: usize = 16;

/// A step at work on one batch.
struct Frame<'a> {
    rows: Rows<'a>,
    /// What it has returned, split by what is bound.
    parts: Vec<Batch>,
    /// The steps that follow.
    pending: Bits,
    /// None if its rows say nothing about a single step.
    input: Option<Input>,
    returned: usize,
    /// It returns at most one row, and no other frame will run its step.
    is_sole: bool,
    /// None unless its ids are released on the way. `rows` is then the current stretch.
    scan: Option<LongScan<'a>>,
    /// None unless there is a better way for a step that multiplies rows.
    watched: Option<Watched>,
    /// The memory of its input.
    _held: Option<HeldBatch<'a>>,
}

impl<'a> Frame<'a> {
    /// Rows that are no step's.
    fn of(rows: Rows<'a>, pending: Bits) -> Frame<'a> {
        let (parts, input, scan, watched, _held) = Default::default();
        Frame { rows, parts, pending, input, returned: 0, is_sole: false, scan, watched, _held }
    }
}

/// The first step of a query, if it is a scan and nothing above the join holds ids.
struct LongScan<'a> {
    stretches: Stretches<'a>,
    /// The number of its step in an analysis.
    number: usize,
    /// The rows that it had returned at the last release.
    released: usize,
}

/// What a step was given.
struct Input {
    step: usize,
    bound: Bits,
    rows: usize,
}

/// How much of a join is run.
#[derive(Clone, Copy, PartialEq)]
pub enum Routing {
    Whole,
    /// Large batches are returned before their further steps, for [other threads](super::parallel).
    Dividing,
    /// The further steps of such a batch.
    Morsel,
    /// The steps of one side of an [`EquiJoin`].
    Side,
    /// The first steps of a [semi-join](super::semi_join).
    Probe,
}

/// Whether a join hands its large batches to other threads. These would not see each other's rows, so a set first tries by itself
/// whether many rows are [repeated](super::sets).
#[derive(Clone, Copy)]
enum Division {
    Never,
    Untried,
    /// A large batch was found with so many frames, and runs here.
    OnTrial(usize),
    Always,
}

impl Division {
    /// Whether a large batch is handed on, if it is found with so many frames.
    fn divides(&mut self, depth: usize, seen: Option<&Seen>) -> bool {
        *self = match *self {
            Division::Untried => Division::OnTrial(depth),
            Division::OnTrial(_) if seen.is_some_and(|seen| seen.has_paid) => Division::Never,
            Division::OnTrial(began) if depth <= began => Division::Always,
            same => same,
        };
        matches!(self, Division::Always)
    }
}

pub enum Routed {
    /// A batch, and the steps that it still needs.
    Rows(Batch, Bits),
    /// All rows so far must be consumed before the join goes on, because it measures or releases their ids.
    Barrier,
}

fn finished(routed: BoxStream<'_, Result<Routed>>) -> Rows<'_> {
    routed
        .try_filter_map(|routed| ready(Ok(if let Routed::Rows(batch, _) = routed { Some(batch) } else { None })))
        .boxed()
}

impl Join {
    pub fn run<'a>(&'a self, cx: Cx<'a>, bindings: Batch, needed: &Bits) -> Rows<'a> {
        cx.measure(self.number, finished(self.route(cx, bindings, self.all(), needed, Routing::Whole)))
    }

    /// Runs some steps. The bindings must have what the others have bound.
    pub fn run_steps<'a>(
        &'a self,
        cx: Cx<'a>,
        bindings: Batch,
        steps: Bits,
        needed: &Bits,
        routing: Routing,
    ) -> Rows<'a> {
        finished(self.route(cx, bindings, steps, needed, routing))
    }

    pub(super) fn route<'a>(
        &'a self,
        cx: Cx<'a>,
        bindings: Batch,
        steps: Bits,
        needed: &Bits,
        routing: Routing,
    ) -> BoxStream<'a, Result<Routed>> {
        let needed = self.provides(needed);
        let rows = try_fn_stream(move |out| async move {
            let len = bindings.len;
            let is_sole = bindings.is_sole;
            let mut rows = bindings.into_rows_of(cx.setup.batch_rows);
            if is_gathered(cx, len) && self.has_step_for_gathered(&steps) {
                rows = gather(cx, rows, len);
            }
            let mut stack = vec![Frame { is_sole, ..Frame::of(rows, steps) }];
            let consumer = match routing {
                Routing::Side => &Consumer::Any,
                Routing::Probe => &Consumer::First,
                _ => &self.consumer,
            };
            let is_set = self.is_set && !matches!(routing, Routing::Side | Routing::Probe);
            let mut seen = is_set.then(|| Seen::new(cx));
            let mut division = match routing {
                Routing::Dividing if is_set && self.steps.iter().filter(|step| !step.is_expression()).count() > 1 => {
                    Division::Untried
                }
                Routing::Dividing => Division::Always,
                _ => Division::Never,
            };

            while let (depth, Some(frame)) = (stack.len(), stack.last_mut()) {
                if let Some(batch) = frame.parts.pop() {
                    let bound = batch.vars();
                    let pending = self.without_idle(self.unspent(&frame.pending, &bound), &bound, &needed);
                    let is_large =
                        batch.len > 1 && batch.len * self.row_weight(&pending) >= cx.full_rows() / MORSEL_DIVISOR;
                    if pending.is_empty() {
                        out.emit(Routed::Rows(batch.keep(&needed), pending)).await;
                    } else if is_large && division.divides(depth, seen.as_ref()) {
                        let mut morsels = self.morsels(cx, batch, &pending);
                        while let Some(morsel) = morsels.try_next().await? {
                            out.emit(Routed::Rows(morsel, pending.clone())).await;
                        }
                    } else {
                        let batch = self.without_losers(cx, batch, &pending, consumer).await?;
                        let mut batch = batch.keep(&(&needed | &self.mentioned_by(&pending)));
                        if let Some(seen) = &mut seen
                            && seen.drops_at(&pending, &batch.vars())
                        {
                            batch = seen.unseen(&pending, &batch)?;
                        }
                        if batch.len > 0 {
                            stack.push(self.advance(cx, batch, &pending, &needed, consumer, seen.as_mut()).await?);
                        }
                    }
                    continue;
                }
                if let Some(scan) = &frame.scan {
                    // The size of computed texts is known only when their morsels have run.
                    if routing == Routing::Dividing && self.computes_texts() {
                        out.emit(Routed::Barrier).await;
                    }
                    note_terms(cx, frame.returned - scan.released, scan.stretches.bytes_max());
                }
                let Some((mut batch, listed)) = cx.next_listed(&mut frame.rows).await? else {
                    if let Some(scan) = frame.scan.as_mut().filter(|scan| !scan.stretches.are_exhausted()) {
                        frame.rows = stream::empty().boxed();
                        out.emit(Routed::Barrier).await;
                        seen.iter_mut().try_for_each(Seen::forget)?;
                        scan.stretches.release()?;
                        scan.released = frame.returned;
                        frame.rows = self.in_batches(cx, scan.stretches.stretch(), scan.number, 1, &frame.pending);
                        continue;
                    }
                    if let Some(input) = &frame.input {
                        self.observe(input.step, &input.bound, input.rows, frame.returned);
                    }
                    stack.pop();
                    continue;
                };
                if let Some(seen) = &mut seen
                    && let Some(watched) = frame.watched.take_if(|watched| watched.is_exceeded_by(listed))
                    && let Some(better) = Box::pin(self.remedy(cx, watched, &needed, consumer, seen)).await?
                {
                    *frame = better;
                    continue;
                }
                batch.is_sole = frame.is_sole;
                debug_assert!(batch.is_well_formed());
                frame.returned += batch.len;
                cx.work(batch.len + batch.columns.len() + batch.bytes() / WIDE_ROW_BYTES).await;
                // Expressions keep the order of rows.
                if frame.pending.iter().all(|i| self.steps[i].is_expression()) {
                    frame.parts.push(batch);
                } else {
                    frame.parts = batch.split(&self.mentioned_by(&frame.pending));
                }
            }
            Ok(())
        });
        rows.boxed()
    }

    /// A large batch in parts for other threads.
    fn morsels<'a>(&self, cx: Cx<'_>, batch: Batch, pending: &Bits) -> Rows<'a> {
        let rows_max =
            if is_gathered(cx, batch.len) { batch.len } else { 2 * cx.full_rows() / self.row_weight(pending) };
        batch.into_rows_of(rows_max.max(1))
    }

    /// What replaces a step that has multiplied its rows; none if it had better go on.
    async fn remedy<'a>(
        &'a self,
        cx: Cx<'a>,
        Watched { batch, pending, remedy, .. }: Watched,
        needed: &Bits,
        consumer: &'a Consumer,
        seen: &mut Seen,
    ) -> Result<Option<Frame<'a>>> {
        if let Remedy::SemiJoin { first, others } = remedy {
            return self.test(cx, batch, [first, others], &pending, needed, seen).map(Some);
        }
        let distinct = seen.unseen(&pending, &batch)?;
        if 2 * distinct.len > batch.len {
            return Ok(None);
        }
        self.advance(cx, distinct, &pending, needed, consumer, Some(seen)).await.map(Some)
    }

    /// Begins a semi-join of a batch with some pending steps.
    fn test<'a>(
        &'a self,
        cx: Cx<'a>,
        batch: Batch,
        steps: [Bits; 2],
        pending: &Bits,
        needed: &Bits,
        seen: &mut Seen,
    ) -> Result<Frame<'a>> {
        let bound = batch.vars();
        let may_repeat = self.has_lost_variable(pending, &bound) && !seen.drops_at(pending, &bound);
        let batch = if may_repeat { seen.unseen(pending, &batch)? } else { batch };

        let pending = &(pending - &steps[0]) - &steps[1];
        let number = steps[0].iter().next().map_or(self.number, |first| self.steps[first].number);
        let (len, held) = (batch.len, cx.hold_batch(&batch)?);
        cx.note_of(number, "first matches");

        let rows = semi_join(cx, self, batch, steps, needed | &self.mentioned_by(&pending));
        let rows = rows.map_ok(move |batch| batch.into_rows_of(cx.setup.batch_rows)).try_flatten().boxed();
        let rows = coalesce(cx, rows, if cx.setup.has_limit { 1 } else { len });
        Ok(Frame { _held: Some(held), ..Frame::of(rows, pending) })
    }

    fn computes_texts(&self) -> bool {
        self.steps.iter().any(|step| matches!(&step.action, Action::Bind(_, expression) if expression.is_slow()))
    }

    /// As how many rows one counts, for the work of some steps.
    pub(super) fn row_weight(&self, steps: &Bits) -> usize {
        let is_slow = |i: usize| self.steps[i].expression().is_some_and(|expression| expression.is_slow());
        if steps.iter().any(is_slow) { SLOW_ROW_WEIGHT } else { 1 }
    }

    /// Drops the rows that cannot be among the first ones of ORDER BY with LIMIT, whatever the pending steps add to them.
    async fn without_losers(&self, cx: Cx<'_>, batch: Batch, pending: &Bits, consumer: &Consumer) -> Result<Batch> {
        if let Consumer::Top(sort) = consumer
            && batch.len > 2 * sort.limit
            && !cx.setup.site.lacks_terms()
            && cx.optimizes(Optimization::EarlyTopK)
            && sort.vars().next().is_some_and(|first| batch.get(first).is_some_and(|ids| !ids.contains(&UNBOUND)))
            && self.keeps_rows(pending, &batch.vars())
        {
            return Box::pin(sort.first_rows(cx, batch)).await;
        }
        Ok(batch)
    }

    /// Begins the next step for a batch. `seen` is none unless the rows are read as a set.
    async fn advance<'a>(
        &'a self,
        cx: Cx<'a>,
        batch: Batch,
        pending: &Bits,
        needed: &Bits,
        consumer: &'a Consumer,
        seen: Option<&mut Seen>,
    ) -> Result<Frame<'a>> {
        let bound = batch.vars();
        let len = batch.len;
        let held = cx.hold_batch(&batch)?;
        let chosen = self.choose(cx, pending, &bound, len as f64);
        assert!(pending.contains(chosen), "step {chosen} has run already");
        cx.work(cx.state.effort.renew()).await;

        let step = &self.steps[chosen];
        let place = Place { join: self, chosen, pending, bound: &bound, rows: len as f64, needed, consumer };
        let equi_join = EquiJoin::at(cx, place);
        let is_prefetched = equi_join.is_none() && self.prefetch(cx, chosen, pending, &batch).await?;
        let star = if is_prefetched || equi_join.is_some() { None } else { Star::at(cx, place)? };
        let taken = star.as_ref().map(|star| &star.steps).or(equi_join.as_ref().map(|equi_join| &equi_join.steps));
        let first = taken.cloned().unwrap_or_else(|| Bits::from_iter([chosen]));
        // A hash join on an equality lists only pairs that are likely to pass.
        let remedy = seen.as_deref().and_then(|seen| match Remedy::at(place, &first, &batch)? {
            Remedy::Distinct if seen.drops_at(pending, &bound) => None,
            Remedy::SemiJoin { .. } if equi_join.is_some() => None,
            remedy => Some(remedy),
        });
        let is_large = || step.cost(cx, &bound, len as f64).rows > (TESTED_FANOUT * len) as f64 + cx.few_rows();
        let watched = match (remedy, seen) {
            (Some(Remedy::SemiJoin { first, others }), Some(seen)) if !is_prefetched && is_large() => {
                return self.test(cx, batch, [first, others], pending, needed, seen);
            }
            (remedy, _) => remedy.map(|remedy| Watched::new(cx, batch.clone(), pending.clone(), remedy)),
        };

        let pending =
            taken.map_or_else(|| self.unspent(&pending.without(chosen), &step.binds), |steps| pending - steps);
        let needed = needed | &self.mentioned_by(&pending);
        let number = equi_join.as_ref().map_or(step.number, EquiJoin::number);
        if let Some(star) = &star {
            for other in star.steps.without(chosen).iter().filter(|i| !self.steps[*i].is_hint) {
                cx.note_fragment(self.steps[other].number, step.number);
            }
        }

        let is_sole = batch.is_sole && equi_join.is_none() && step.is_expression();
        // No other row is under way then, and this one has no ids.
        let may_release = self.releases && batch.is_sole && batch.is_unit() && !is_prefetched && watched.is_none();
        let mut scan = None;
        let mut first_stretch = |whole| {
            let long = scan.insert(LongScan { stretches: Stretches::of(cx, whole), number, released: 0 });
            long.stretches.stretch()
        };
        let triple =
            if let Action::Provider(provider) = &step.action { provider.scanned(cx, &bound) } else { step.triple() };
        let (rows, input) = match (equi_join, star, triple) {
            (Some(equi_join), ..) => (equi_join.run(cx, batch, needed), None),
            (None, Some(star), _) if may_release => (first_stretch(star.scan_all(cx, needed)), None),
            (None, Some(star), _) => (star.join(cx, batch, needed), None),
            (None, None, Some(triple)) if may_release => (first_stretch(triple.scan_all(cx, needed)), None),
            (None, None, _) => (step.run_gathered(cx, batch, needed), Some(Input { step: chosen, bound, rows: len })),
        };

        let rows = match consumer {
            Consumer::First => cx.measure(number, narrowed(cx, rows.try_filter(|batch| ready(batch.len > 0)).boxed())),
            _ => self.in_batches(cx, rows, number, len, &pending),
        };
        Ok(Frame { input, is_sole, scan, watched, _held: Some(held), ..Frame::of(rows, pending) })
    }

    /// Gives what the step with a number returns for so many rows the size that suits the pending steps.
    fn in_batches<'a>(&self, cx: Cx<'a>, rows: Rows<'a>, number: usize, input_rows: usize, pending: &Bits) -> Rows<'a> {
        let can_wait = cx.setup.reads_all || cx.setup.site.sends_fragments() && !cx.setup.has_limit && input_rows > 1;
        let first_rows = if can_wait { usize::MAX } else { input_rows };
        let rows = cx.measure(number, narrowed(cx, coalesce(cx, rows, first_rows)));
        if self.has_step_for_gathered(pending) { gather(cx, rows, input_rows) } else { rows }
    }

    /// Whether one of some steps gains from gathered batches.
    fn has_step_for_gathered(&self, steps: &Bits) -> bool {
        steps.iter().any(|i| self.steps[i].takes_gathered())
    }

    /// Fetches a traversal from a step on, if one is planned. Returns whether the step is a pattern whose facts are all here then.
    async fn prefetch(&self, cx: Cx<'_>, chosen: usize, pending: &Bits, batch: &Batch) -> Result<bool> {
        let is_covered =
            || matches!(&self.steps[chosen].action, Action::Triple(triple) if cx.state.traversed.covers(triple, batch));
        if is_covered() {
            return Ok(true);
        }
        let Some((traversal, graphs)) = traversal::plan(cx, self, chosen, pending, batch)? else { return Ok(false) };
        Box::pin(cx.state.traversed.fetch(cx, traversal, graphs)).await?;
        Ok(is_covered())
    }
}

/// In a query of very many variables, batches have fewer rows, since any step may give them all those columns.
fn narrowed<'a>(cx: Cx<'a>, rows: Rows<'a>) -> Rows<'a> {
    if cx.setup.batch_rows == cx.full_rows() {
        return rows;
    }
    rows.map_ok(|batch| batch.into_rows_of(cx.setup.batch_rows)).try_flatten().boxed()
}

impl Step {
    fn takes_gathered(&self) -> bool {
        matches!(self.action, Action::Triple(_) | Action::Correlated { .. })
    }

    /// As [`Step::run`] for a batch that may have been gathered. It returns usual batches.
    fn run_gathered<'a>(&'a self, cx: Cx<'a>, batch: Batch, needed: Bits) -> Rows<'a> {
        if !is_gathered(cx, batch.len) {
            self.run(cx, batch, needed)
        } else if self.takes_gathered() {
            self.run(cx, batch, needed).map_ok(|batch| batch.into_rows_of(cx.full_rows())).try_flatten().boxed()
        } else {
            in_parts(cx, batch, move |part| self.run(cx, part, needed.clone()))
        }
    }

    /// Each variable that it mentions is bound in all rows of the batch, or has no column.
    pub fn run<'a>(&'a self, cx: Cx<'a>, batch: Batch, needed: Bits) -> Rows<'a> {
        let on = &batch.vars() & &self.mentions;
        match &self.action {
            Action::Triple(triple) => triple.join(cx, batch, needed),
            Action::Path(path) => provided::join(cx, path, batch, &on, needed),
            Action::Provider(rows) => provided::join(cx, &**rows, batch, &on, needed),
            Action::Union(branches) => {
                let run = move |i: usize| branches[i].run(cx, batch.clone(), &needed);
                stream::iter(0..branches.len()).flat_map(run).boxed()
            }
            Action::Subquery(subquery) => later(subquery.join(cx, self, batch, needed)),
            Action::Correlated { pattern, tag, mode } => correlate(cx, batch, &on, pattern, *tag, *mode, needed),
            Action::Part { join, tag } => part(cx, batch, join, *tag, needed),
            Action::Filter(condition) => stream::once(condition.filter(cx, batch)).boxed(),
            Action::Bind(var, expression) => stream::once(expression.bind(cx, batch, *var)).boxed(),
            Action::Copy { from, to } => stream::iter([copy(cx, batch, *from, *to)]).boxed(),
            Action::Unpack { term, parts } if parts.iter().all(|part| part.is_given(&on)) => {
                stream::iter([pack(cx, batch, *term, parts)]).boxed()
            }
            Action::Unpack { term, parts } => stream::once(unpack(cx, batch, *term, parts)).boxed(),
        }
    }
}

/// Binds a variable to another, where that has a term which no other one is equal to.
fn copy(cx: Cx<'_>, batch: Batch, from: Var, to: Var) -> Result<Batch> {
    let ids = batch.column(from);
    let copied = |(id, term): (&_, TermId)| if is_equal_only_to_itself(&term) { *id } else { UNBOUND };
    let copies = ids.iter().zip(cx.ids.term_ids(&ids)?).map(copied).collect();
    Ok(batch.with(to, copies))
}

/// Binds a triple term from its parts.
fn pack(cx: Cx<'_>, batch: Batch, term: Var, parts: &[Slot; 3]) -> Result<Batch> {
    let [s, p, o] = parts.map(|part| part.column(&batch));
    let id =
        |row: usize| Ok(TermId::of_triple([cx.ids.term_id(s[row])?, cx.ids.term_id(p[row])?, cx.ids.term_id(o[row])?]));
    let terms: Vec<TermId> = (0..batch.len).map(id).collect::<Result<_>>()?;
    Ok(batch.bind(term, cx.ids.number(terms)?))
}

/// Binds the parts of a triple term.
async fn unpack(cx: Cx<'_>, batch: Batch, term: Var, parts: &[Slot; 3]) -> Result<Batch> {
    let batch = cx.filter_by_kind(batch, term, TermId::is_triple)?;
    let mut unpacked = Batch::default();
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
