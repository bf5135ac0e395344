//! A pipelined join of any number of steps, which routes each batch by itself, as an eddy does
//! (Avnur and Hellerstein, SIGMOD 2000).
//!
//! Every group of patterns is one such join. For a batch, it [chooses](Join::choose) one of the
//! pending steps and runs it. Each batch that the step returns goes on with the remaining steps
//! before the next is pulled. In `?s :job :pilot . ?s :name ?n . ?s :age ?a`, a batch of pilots
//! gets its names, then its ages, and is returned before more pilots are read. A later batch may
//! take another order, when the first ones have shown how many rows each step returns. The join
//! holds a stack with one frame, and so a few batches, for each step.

use super::fragment::Star;
use super::gather::{gather, is_gathered, note_terms};
use super::parallel::division::{Division, Morsel, Portion, Supply};
use super::semi_join::semi_join;
use super::sets::{Remedy, Seen, TESTED_FANOUT, Watched};
use super::{EquiJoin, traversal};
use crate::algebra::rewrite::Optimization;
use crate::context::Cx;
use crate::context::release::{Releaser, Stretches};
use crate::context::split::Confinement;
use crate::context::streams::coalesce;
use crate::context::task::HeldBatch;
use crate::plan::{Action, Consumer, Join, JoinCursor, Triple};
use crate::rows::batch::{Batch, Rows, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::ids::UNBOUND;
use crate::{QueryError, Result};
use async_fn_stream::try_fn_stream;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use std::future::ready;

/// A row of very many columns counts as one more row of work for so many bytes.
const WIDE_ROW_BYTES: usize = 256;
/// A scan is divided if this fraction of its expected rows would be. Otherwise its batches may
/// still be.
const SCAN_DIVISOR: usize = 2;

/// A step at work on one batch.
struct Frame<'a> {
    rows: Rows<'a>,
    /// What it has returned, split by what is bound.
    parts: Vec<Batch>,
    /// The steps that follow.
    pending: Bits,
    /// The input of the step; none if the frame's rows say nothing about a single step.
    input: Option<Input>,
    returned: usize,
    /// The frame returns at most one row, and no other frame will run its step.
    is_sole: bool,
    /// The long scan; none unless the frame's ids are released on the way. With a scan, `rows` is
    /// the current stretch.
    scan: Option<LongScan<'a>>,
    /// The supply of rows; none unless the frame's rows are [divided](super::parallel::division).
    /// With a supply, `rows` is empty.
    supply: Option<Supply<'a>>,
    /// The input of a step that may be given up; none unless there is a better way for a step that
    /// multiplies rows.
    watched: Option<Watched>,
    /// The input of a step that may meet a value which fails the query.
    kept_input: Option<Batch>,
    /// The memory of its input.
    _held: Option<HeldBatch<'a>>,
}

impl<'a> Frame<'a> {
    /// Rows that are no step's.
    fn of(rows: Rows<'a>, pending: Bits) -> Frame<'a> {
        let (parts, input, scan, supply, watched, kept_input, _held) = Default::default();
        Frame {
            rows,
            parts,
            pending,
            input,
            returned: 0,
            is_sole: false,
            scan,
            supply,
            watched,
            kept_input,
            _held,
        }
    }

    fn of_supply(supply: Supply<'a>, pending: Bits) -> Frame<'a> {
        Frame { supply: Some(supply), ..Frame::of(stream::empty().boxed(), pending) }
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

/// What holds for all steps of one run of a join.
#[derive(Clone, Copy)]
struct Run<'r, 'a> {
    needed: &'r Bits,
    consumer: &'a Consumer,
    division: &'r Division<'a>,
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
    /// Many rows are returned as [morsels](super::parallel), before their further steps and a stage
    /// of this weight.
    Dividing {
        stage_weight: usize,
    },
    /// The steps of one side of an [`EquiJoin`].
    Side,
    /// The first steps of a [semi-join](super::semi_join).
    Probe,
}

/// What a join returns.
pub enum Routed {
    /// Rows that need no further step.
    Rows(Batch),
    Morsel(Morsel),
    /// All rows so far must be consumed before the join goes on, because it measures or releases
    /// their ids.
    Barrier,
}

fn finished(routed: BoxStream<'_, Result<Routed>>) -> Rows<'_> {
    routed
        .try_filter_map(|routed| {
            ready(Ok(if let Routed::Rows(batch) = routed { Some(batch) } else { None }))
        })
        .boxed()
}

impl Join {
    pub fn run<'a>(&'a self, cx: Cx<'a>, bindings: Batch, needed: &Bits) -> Rows<'a> {
        cx.measure(
            self.number,
            finished(self.route(cx, bindings, self.all(), needed, Routing::Whole)),
        )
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
            // Only the run of the whole join divides. Morsels and sides begin with the rows that
            // they are given.
            let first = match (routing, cx.confinement(self.number)) {
                (Routing::Dividing { .. }, Some(confinement)) => {
                    Box::pin(self.begin_range(cx, confinement, &needed)).await?
                }
                _ => Frame { is_sole, ..Frame::of(rows, steps) },
            };
            let mut stack = vec![first];
            let consumer = match routing {
                Routing::Side => &Consumer::Any,
                Routing::Probe => &Consumer::First,
                _ => &self.consumer,
            };
            let is_set = self.is_set && !matches!(routing, Routing::Side | Routing::Probe);
            let mut seen = is_set.then(|| Seen::new(cx, self.id));
            let mut division = Division::of(self, routing);

            while let (depth, Some(frame)) = (stack.len(), stack.last_mut()) {
                if let Some(batch) = frame.parts.pop() {
                    let bound = batch.vars();
                    let pending =
                        self.without_idle(self.unspent(&frame.pending, &bound), &bound, &needed);
                    if pending.is_empty() {
                        out.emit(Routed::Rows(batch.keep(&needed))).await;
                    } else if frame.supply.is_none()
                        && division.divides(cx, batch.len, &bound, &pending)
                    {
                        stack.push(Frame::of_supply(Supply::of_batch(batch), pending));
                    } else {
                        let batch = self.without_losers(cx, batch, &pending, consumer).await?;
                        let mut batch = batch.keep(&(&needed | &self.mentioned_by(&pending)));
                        if let Some(seen) = &mut seen
                            && seen.drops_at(&pending, &batch.vars())
                        {
                            batch = seen.unseen(&pending, &batch)?;
                        }
                        if batch.len > 0 {
                            let run = Run { needed: &needed, consumer, division: &division };
                            stack
                                .push(self.advance(cx, batch, &pending, run, seen.as_mut()).await?);
                        }
                    }
                    continue;
                }
                if let Some(supply) = frame.supply.as_mut().filter(|supply| supply.rows() > 0) {
                    if let Some(releaser) = &mut supply.releaser {
                        note_terms(cx, frame.returned, releaser.bytes_max());
                        if releaser.is_due() {
                            out.emit(Routed::Barrier).await;
                            seen.iter_mut().try_for_each(Seen::forget)?;
                            releaser.release()?;
                            frame.returned = 0;
                        }
                    }
                    match division.next(cx, depth, supply, &frame.pending) {
                        Portion::Task(morsel) => {
                            frame.returned += morsel.rows();
                            out.emit(Routed::Morsel(morsel)).await;
                        }
                        Portion::Own(morsel) => {
                            frame.returned += morsel.rows();
                            let batch = morsel.read(cx, self).await?;
                            cx.work(batch.len).await;
                            frame.parts = self.parts_of(batch, &frame.pending);
                        }
                    }
                    continue;
                }
                if let Some(scan) = &frame.scan {
                    // The size of computed texts is known only when their morsels have run.
                    if matches!(routing, Routing::Dividing { .. }) && self.computes_texts() {
                        out.emit(Routed::Barrier).await;
                    }
                    note_terms(cx, frame.returned - scan.released, scan.stretches.bytes_max());
                }
                let next = match cx.next_listed(&mut frame.rows).await {
                    Err(error @ (QueryError::Unusable(_) | QueryError::Limit(_))) => {
                        *frame = self.postponed(cx, frame, &needed).ok_or(error)?;
                        continue;
                    }
                    next => next?,
                };
                let Some((mut batch, listed)) = next else {
                    if let Some(scan) =
                        frame.scan.as_mut().filter(|scan| !scan.stretches.are_exhausted())
                    {
                        frame.rows = stream::empty().boxed();
                        out.emit(Routed::Barrier).await;
                        seen.iter_mut().try_for_each(Seen::forget)?;
                        scan.stretches.release()?;
                        scan.released = frame.returned;
                        frame.rows = self.in_batches(
                            cx,
                            scan.stretches.stretch(),
                            scan.number,
                            1,
                            &frame.pending,
                        );
                        continue;
                    }
                    if let Some(input) = &frame.input {
                        self.observe(cx, input.step, &input.bound, input.rows, frame.returned);
                    }
                    stack.pop();
                    continue;
                };
                if let Some(seen) = &mut seen
                    && let Some(watched) =
                        frame.watched.take_if(|watched| watched.is_exceeded_by(listed))
                    && let run = (Run { needed: &needed, consumer, division: &division })
                    && let Some(better) = Box::pin(self.remedy(cx, watched, run, seen)).await?
                {
                    *frame = better;
                    continue;
                }
                batch.is_sole = frame.is_sole;
                debug_assert!(batch.is_well_formed());
                frame.returned += batch.len;
                cx.work(batch.len + batch.columns.len() + batch.bytes() / WIDE_ROW_BYTES).await;
                frame.parts = self.parts_of(batch, &frame.pending);
            }
            Ok(())
        });
        rows.boxed()
    }

    /// Replaces a step that has met an unusable value by all steps that can run before it. So
    /// only a row that matches the whole group fails the query, in whichever order the steps were
    /// chosen. Returns none if there are no such steps, or the step has already returned rows.
    fn postponed<'a>(
        &'a self,
        cx: Cx<'a>,
        frame: &mut Frame<'a>,
        needed: &Bits,
    ) -> Option<Frame<'a>> {
        let (Some(batch), Some(input), 0) = (frame.kept_input.take(), &frame.input, frame.returned)
        else {
            return None;
        };
        let (mut later, mut bound) = (frame.pending.with(input.step), batch.vars());
        let mut first = Bits::default();
        while let Some(next) = (frame.pending.iter())
            .find(|i| later.contains(*i) && self.steps[*i].is_ready(&bound, &later))
        {
            first.insert(next);
            later = later.without(next);
            bound |= &self.steps[next].binds;
        }
        if first.is_empty() {
            return None;
        }
        let needed = needed | &self.mentioned_by(&later);
        let rows = self.run_steps(cx, batch, first, &needed, Routing::Side);
        Some(Frame { _held: frame._held.take(), ..Frame::of(rows, later) })
    }

    /// Begins with the scan of a range, whichever step would be chosen here.
    async fn begin_range<'a>(
        &'a self,
        cx: Cx<'a>,
        confinement: &Confinement,
        needed: &Bits,
    ) -> Result<Frame<'a>> {
        let Confinement { step, var, terms, .. } = *confinement;
        let triple = self.steps[step].triple().expect("a plan is cut at a pattern");
        let pending = self.unspent(&self.all().without(step), &self.steps[step].binds);
        let vars = &(needed | &self.mentioned_by(&pending)).with(var) & &triple.vars().with(WEIGHT);
        let extents = triple
            .extents_within(cx, Some((var, terms)))
            .await?
            .ok_or_else(QueryError::range_declined)?;
        let releaser = self.releases.then(|| Releaser::start(cx));
        Ok(Frame::of_supply(Supply::of_scan(step, vars, extents, releaser), pending))
    }

    /// A batch in parts that bind the same variables of the pending steps. None is empty.
    fn parts_of(&self, batch: Batch, pending: &Bits) -> Vec<Batch> {
        // Expressions keep the order of rows.
        if batch.len > 0 && pending.iter().all(|i| self.steps[i].is_expression()) {
            return vec![batch];
        }
        batch.split(&self.mentioned_by(pending))
    }

    /// What replaces a step that has multiplied its rows; none if it had better go on.
    async fn remedy<'a>(
        &'a self,
        cx: Cx<'a>,
        Watched { batch, pending, remedy, .. }: Watched,
        run: Run<'_, 'a>,
        seen: &mut Seen<'_>,
    ) -> Result<Option<Frame<'a>>> {
        if let Remedy::SemiJoin { first, others } = remedy {
            return self.test(cx, batch, [first, others], &pending, run.needed, seen).map(Some);
        }
        let distinct = seen.unseen(&pending, &batch)?;
        if 2 * distinct.len > batch.len {
            return Ok(None);
        }
        self.advance(cx, distinct, &pending, run, Some(seen)).await.map(Some)
    }

    /// Begins a semi-join of a batch with some pending steps.
    fn test<'a>(
        &'a self,
        cx: Cx<'a>,
        batch: Batch,
        steps: [Bits; 2],
        pending: &Bits,
        needed: &Bits,
        seen: &mut Seen<'_>,
    ) -> Result<Frame<'a>> {
        let bound = batch.vars();
        let may_repeat = self.has_lost_variable(pending, &bound) && !seen.drops_at(pending, &bound);
        let batch = if may_repeat { seen.unseen(pending, &batch)? } else { batch };

        let pending = &(pending - &steps[0]) - &steps[1];
        let number = steps[0].iter().next().map_or(self.number, |first| self.steps[first].number);
        let (len, held) = (batch.len, cx.hold_batch(&batch)?);
        cx.note_of(number, "first matches");

        let rows = semi_join(cx, self, batch, steps, needed | &self.mentioned_by(&pending));
        let rows =
            rows.map_ok(move |batch| batch.into_rows_of(cx.setup.batch_rows)).try_flatten().boxed();
        let rows = coalesce(cx, rows, if cx.setup.has_limit { 1 } else { len });
        Ok(Frame { _held: Some(held), ..Frame::of(rows, pending) })
    }

    fn computes_texts(&self) -> bool {
        self.steps
            .iter()
            .any(|step| matches!(&step.action, Action::Bind(_, expression) if expression.is_slow()))
    }

    /// Drops the rows that cannot be among the first ones of ORDER BY with LIMIT, whatever the
    /// pending steps add to them.
    async fn without_losers(
        &self,
        cx: Cx<'_>,
        batch: Batch,
        pending: &Bits,
        consumer: &Consumer,
    ) -> Result<Batch> {
        if let Consumer::Top(sort) = consumer
            && batch.len > 2 * sort.limit
            && !cx.setup.site.lacks_terms()
            && cx.optimizes(Optimization::EarlyTopK)
            && sort
                .vars()
                .next()
                .is_some_and(|first| batch.get(first).is_some_and(|ids| !ids.contains(&UNBOUND)))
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
        Run { needed, consumer, division }: Run<'_, 'a>,
        seen: Option<&mut Seen<'_>>,
    ) -> Result<Frame<'a>> {
        let bound = batch.vars();
        let len = batch.len;
        let held = cx.hold_batch(&batch)?;
        let chosen = self.choose(cx, pending, &bound, len as f64);
        assert!(pending.contains(chosen), "step {chosen} has run already");
        cx.work(cx.task.effort.renew()).await;

        let step = &self.steps[chosen];
        let place = JoinCursor {
            join: self,
            chosen,
            pending,
            bound: &bound,
            rows: len as f64,
            needed,
            consumer,
        };
        let equi_join = EquiJoin::at(cx, place);
        let is_prefetched =
            equi_join.is_none() && self.prefetch(cx, chosen, pending, &batch).await?;
        let star = if is_prefetched || equi_join.is_some() { None } else { Star::at(cx, place)? };
        let taken = star
            .as_ref()
            .map(|star| &star.steps)
            .or(equi_join.as_ref().map(|equi_join| &equi_join.steps));
        let first = taken.cloned().unwrap_or_else(|| Bits::from_iter([chosen]));
        // A hash join on an equality lists only pairs that are likely to pass.
        let remedy = seen.as_deref().and_then(|seen| match Remedy::at(place, &first, &batch)? {
            Remedy::Distinct if seen.drops_at(pending, &bound) => None,
            Remedy::SemiJoin { .. } if equi_join.is_some() => None,
            remedy => Some(remedy),
        });
        let is_large = || {
            step.cost(cx, &bound, len as f64).rows > (TESTED_FANOUT * len) as f64 + cx.few_rows()
        };
        let watched = match (remedy, seen) {
            (Some(Remedy::SemiJoin { first, others }), Some(seen))
                if !is_prefetched && is_large() =>
            {
                return self.test(cx, batch, [first, others], pending, needed, seen);
            }
            (remedy, _) => {
                remedy.map(|remedy| Watched::new(cx, batch.clone(), pending.clone(), remedy))
            }
        };

        let pending = taken.map_or_else(
            || self.unspent(&pending.without(chosen), &step.binds),
            |steps| pending - steps,
        );
        let needed = needed | &self.mentioned_by(&pending);
        let number = equi_join.as_ref().map_or(step.number, EquiJoin::number);
        if let Some(star) = &star {
            for other in star.steps.without(chosen).iter().filter(|i| !self.steps[*i].is_hint) {
                cx.note_fragment(self.steps[other].number, step.number);
            }
        }

        let is_sole = batch.is_sole && equi_join.is_none() && step.is_expression();
        // No other row is under way then, and this one has no ids.
        let may_release = self.releases && batch.is_start() && !is_prefetched && watched.is_none();
        let is_plain_scan =
            batch.is_unit() && equi_join.is_none() && star.is_none() && watched.is_none();
        let is_divided = |triple: &&Triple| {
            let rows = || triple.facts(cx) as usize / SCAN_DIVISOR;
            is_plain_scan
                && division.is_on(cx)
                && division.divides(cx, rows(), &step.binds, &pending)
        };
        // A large first scan is not read here. Morsels take it in parts.
        if let Some(triple) = step.triple().filter(is_divided)
            && let Some((vars, extents)) = Box::pin(triple.extents(cx, &needed)).await?
        {
            let supply =
                Supply::of_scan(chosen, vars, extents, may_release.then(|| Releaser::start(cx)));
            return Ok(Frame::of_supply(
                if batch.is_start() { supply.at_start() } else { supply },
                pending,
            ));
        }

        let may_guard =
            |i: usize| matches!(self.steps[i].action, Action::Filter(_) | Action::Subquery(_));
        let is_guarded = || step.is_expression() && pending.iter().any(may_guard);
        let may_fail = step.triple().is_none()
            && !step.is_volatile()
            && (cx.setup.uses_geometries || is_guarded());
        let kept_input = (may_fail && !pending.is_empty()).then(|| batch.clone());

        let mut scan = None;
        let mut first_stretch = |whole| {
            let long =
                scan.insert(LongScan { stretches: Stretches::of(cx, whole), number, released: 0 });
            long.stretches.stretch()
        };
        let triple = if let Action::Provider(provider) = &step.action {
            provider.scanned(cx, &bound)
        } else {
            step.triple()
        };
        let (rows, input) = match (equi_join, star, triple) {
            (Some(equi_join), ..) => (equi_join.run(cx, batch, needed), None),
            (None, Some(star), _) if may_release => {
                (first_stretch(star.scan_all(cx, needed)), None)
            }
            (None, Some(star), _) => (star.join(cx, batch, needed), None),
            (None, None, Some(triple)) if may_release => {
                (first_stretch(triple.scan_all(cx, needed)), None)
            }
            (None, None, _) => (
                step.run_gathered(cx, batch, needed),
                Some(Input { step: chosen, bound, rows: len }),
            ),
        };

        let rows = match consumer {
            Consumer::First => cx.measure(
                number,
                narrowed(cx, rows.try_filter(|batch| ready(batch.len > 0)).boxed()),
            ),
            _ => self.in_batches(cx, rows, number, len, &pending),
        };
        let _held = Some(held);
        Ok(Frame { input, is_sole, scan, watched, kept_input, _held, ..Frame::of(rows, pending) })
    }

    /// Gives what the step with a number returns for so many rows the size that suits the pending
    /// steps.
    fn in_batches<'a>(
        &self,
        cx: Cx<'a>,
        rows: Rows<'a>,
        number: usize,
        input_rows: usize,
        pending: &Bits,
    ) -> Rows<'a> {
        let can_wait = cx.setup.reads_all
            || cx.setup.site.sends_fragments() && !cx.setup.has_limit && input_rows > 1;
        let first_rows = if can_wait { usize::MAX } else { input_rows };
        let rows = cx.measure(number, narrowed(cx, coalesce(cx, rows, first_rows)));
        if self.has_step_for_gathered(pending) { gather(cx, rows, input_rows) } else { rows }
    }

    /// Whether one of some steps gains from gathered batches.
    pub(super) fn has_step_for_gathered(&self, steps: &Bits) -> bool {
        steps.iter().any(|i| self.steps[i].takes_gathered())
    }

    /// Fetches a traversal from a step on, if one is planned. Returns whether the step is a pattern
    /// whose facts are all here then.
    async fn prefetch(
        &self,
        cx: Cx<'_>,
        chosen: usize,
        pending: &Bits,
        batch: &Batch,
    ) -> Result<bool> {
        let is_covered = || {
            matches!(
                &self.steps[chosen].action,
                Action::Triple(triple)
                    if cx.state.traversed.covers(triple, batch)
            )
        };
        if is_covered() {
            return Ok(true);
        }
        let Some((traversal, graphs)) = traversal::plan(cx, self, chosen, pending, batch)? else {
            return Ok(false);
        };
        Box::pin(cx.state.traversed.fetch(cx, traversal, graphs)).await?;
        Ok(is_covered())
    }
}

/// In a query of very many variables, batches have fewer rows, since any step may give them all
/// those columns.
fn narrowed<'a>(cx: Cx<'a>, rows: Rows<'a>) -> Rows<'a> {
    if cx.setup.batch_rows == cx.full_rows() {
        return rows;
    }
    rows.map_ok(|batch| batch.into_rows_of(cx.setup.batch_rows)).try_flatten().boxed()
}
