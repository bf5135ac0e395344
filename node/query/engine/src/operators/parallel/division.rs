//! Where a join cuts its rows into morsels.
//!
//! A join divides its first scan, and any large batch that it meets later. It first runs a few of
//! those rows itself, as a *trial*. That shows how many rows each step returns, which all morsels
//! then know, and how much work a row is. A morsel is about a millisecond of work, or less if there
//! would be too few of them for many cores.
//!
//! Nothing here depends on time or on the number of threads.

use crate::Result;
use crate::context::Cx;
use crate::context::release::Releaser;
use crate::data::Extent;
use crate::operators::gather::{gathered_rows, is_gathered};
use crate::operators::join::Routing;
use crate::plan::{Action, Join};
use crate::rows::batch::{Batch, Rows};
use crate::rows::bits::Bits;
use std::collections::VecDeque;

/// A row whose texts are read takes as long as so many rows of ids.
pub const SLOW_ROW_WEIGHT: usize = 16;
/// A trial has this fraction of the rows of a full batch. That of a set has more, in order to meet
/// repeated rows.
const TRIAL_ONE_IN: usize = 16;
const SET_TRIAL_ONE_IN: usize = 4;
/// If the first rows may be enough, a join begins with so many times fewer.
const FIRST_ONE_IN: usize = 4;
/// The rows so far make at least so many morsels, unless these would have less than a quarter of a
/// full batch.
const MORSELS_MIN: usize = 32;
/// The work of a morsel, in full batches of ids.
const WORK_BATCHES: usize = 8;
/// A few rows are divided, too, if their steps are expected to cost as much as scanning so many
/// batches.
const COSTLY_BATCHES: f64 = 64.0;

/// The rows of a usual trial.
pub fn trial_rows(cx: Cx<'_>) -> usize {
    cx.full_rows().div_ceil(TRIAL_ONE_IN)
}

/// Some rows of a join, and the steps that they still need.
pub struct Morsel {
    input: Input,
    pending: Bits,
    /// If it is the first task of the scan with which its join has begun, the rows of that scan.
    first_of: Option<usize>,
}

enum Input {
    Rows(Batch),
    /// The values of some variables in a part of the facts of a step.
    Facts {
        step: usize,
        vars: Bits,
        extent: Extent,
    },
}

impl Morsel {
    /// An upper bound on the number of rows that the morsel reads.
    pub fn rows(&self) -> usize {
        match &self.input {
            Input::Rows(batch) => batch.len,
            Input::Facts { extent, .. } => extent.len(),
        }
    }

    /// For the first task of a join's first scan, the position of that step, and the rows of the
    /// whole scan.
    pub fn first_scan(&self) -> Option<(usize, usize)> {
        match self.input {
            Input::Facts { step, .. } => Some((step, self.first_of?)),
            Input::Rows(_) => None,
        }
    }

    /// Reads its rows.
    pub async fn read(self, cx: Cx<'_>, join: &Join) -> Result<Batch> {
        match self.input {
            Input::Rows(batch) => Ok(batch),
            Input::Facts { step, vars, extent } => {
                let triple = join.steps[step].triple().expect("only a pattern has extents");
                let batch = triple.read_extent(cx, extent, vars).await?;
                match cx.confinement(join.number).filter(|confinement| confinement.step == step) {
                    Some(confinement) => confinement.filter(cx, batch),
                    None => Ok(batch),
                }
            }
        }
    }

    /// Runs its pending steps.
    pub async fn run<'a>(mut self, cx: Cx<'a>, join: &'a Join, needed: &Bits) -> Result<Rows<'a>> {
        let pending = std::mem::take(&mut self.pending);
        Ok(join.run_steps(cx, self.read(cx, join).await?, pending, needed, Routing::Whole))
    }
}

/// Rows that a join takes a portion at a time.
pub struct Supply<'a> {
    rest: Rest,
    /// The releaser of the rows' ids; none unless they are released on the way.
    pub releaser: Option<Releaser<'a>>,
    /// See [`Morsel::first_of`].
    first_of: Option<usize>,
}

enum Rest {
    Rows { batch: Batch, next: usize },
    Facts { step: usize, vars: Bits, extents: VecDeque<Extent> },
}

impl<'a> Supply<'a> {
    pub fn of_batch(batch: Batch) -> Supply<'a> {
        Supply { rest: Rest::Rows { batch, next: 0 }, releaser: None, first_of: None }
    }

    /// The values of `vars` in all facts of a step.
    pub fn of_scan(
        step: usize,
        vars: Bits,
        extents: Vec<Extent>,
        releaser: Option<Releaser<'a>>,
    ) -> Supply<'a> {
        Supply {
            rest: Rest::Facts { step, vars, extents: extents.into() },
            releaser,
            first_of: None,
        }
    }

    /// The same as the first step of its join, for the row with which a query begins.
    pub fn at_start(self) -> Supply<'a> {
        Supply { first_of: Some(self.rows()), ..self }
    }

    pub fn rows(&self) -> usize {
        match &self.rest {
            Rest::Rows { batch, next } => batch.len - next,
            Rest::Facts { extents, .. } => extents.iter().map(Extent::len).sum(),
        }
    }

    /// Takes about so many rows, of at least one. A small rest goes with them.
    fn take(&mut self, rows: usize) -> Input {
        let share_of = |left: usize| if left <= rows + rows / 4 { left } else { rows };
        match &mut self.rest {
            Rest::Rows { batch, next } => {
                let first = std::mem::replace(next, *next + share_of(batch.len - *next));
                Input::Rows(batch.slice(first..*next))
            }
            Rest::Facts { step, vars, extents } => {
                let rest = extents.front_mut().expect("it has rows");
                let end = rest.rows.start + share_of(rest.len()) as u64;
                let extent = Extent {
                    table: rest.table,
                    rows: std::mem::replace(&mut rest.rows.start, end)..end,
                };
                if rest.rows.is_empty() {
                    extents.pop_front();
                }
                Input::Facts { step: *step, vars: vars.clone(), extent }
            }
        }
    }
}

/// Who runs a portion of a supply.
pub enum Portion {
    /// The join itself.
    Own(Morsel),
    Task(Morsel),
}

/// How far one run of a join has got with dividing its rows.
pub struct Division<'a> {
    join: &'a Join,
    phase: Phase,
    /// See [`Stage::row_weight`](super::Stage::row_weight).
    stage_weight: usize,
    /// The rows that it has taken from all supplies.
    taken: usize,
}

/// A depth is the number of frames that the join has with a supply.
#[derive(Clone, Copy)]
enum Phase {
    Never,
    Untried,
    /// So many rows are on trial, since the task had done so much work.
    OnTrial {
        depth: usize,
        rows: usize,
        work: usize,
    },
    /// A row of that depth is so much work.
    Tried {
        depth: usize,
        row_work: usize,
    },
}

impl<'a> Division<'a> {
    /// The labels of new blank nodes follow the order of their making, so a volatile join is not
    /// divided.
    pub fn of(join: &'a Join, routing: Routing) -> Division<'a> {
        let (phase, stage_weight) = match routing {
            Routing::Dividing { stage_weight } if !join.is_volatile => {
                (Phase::Untried, stage_weight)
            }
            _ => (Phase::Never, 0),
        };
        Division { join, phase, stage_weight, taken: 0 }
    }

    /// Whether it makes morsels now. These would not see each other's rows, so a set keeps its rows
    /// together if many are repeated.
    pub fn is_on(&self, cx: Cx<'_>) -> bool {
        match self.phase {
            Phase::Never => false,
            Phase::OnTrial { .. } if self.looks_for_repeats() => false,
            _ => !self.join.is_set || !cx.experience().has_repeats(self.join.id),
        }
    }

    fn looks_for_repeats(&self) -> bool {
        self.join.is_set && self.join.steps.iter().filter(|step| !step.is_expression()).count() > 1
    }

    /// Whether so many rows with some bound variables are worth dividing for the pending steps.
    pub fn divides(&self, cx: Cx<'_>, rows: usize, bound: &Bits, pending: &Bits) -> bool {
        if rows <= 1 || !self.is_on(cx) {
            return false;
        }
        let weight = self.join.row_weight(pending).max(self.stage_weight);
        let is_costly = || {
            let cost = self.join.cost_of(cx, pending, bound, rows as f64);
            cost.work >= COSTLY_BATCHES * cx.full_rows() as f64
        };
        rows * weight >= cx.full_rows() / 2
            || rows as f64 >= cx.few_rows() && !pending.is_empty() && is_costly()
    }

    /// Takes the next portion of a supply, which is not empty.
    pub fn next(
        &mut self,
        cx: Cx<'_>,
        depth: usize,
        supply: &mut Supply<'_>,
        pending: &Bits,
    ) -> Portion {
        let trial_rows = self.rows_of_next_trial(cx, depth, pending);
        let rows =
            trial_rows.unwrap_or_else(|| self.morsel_rows(cx, depth, supply.rows(), pending));
        let morsel = Morsel { input: supply.take(rows), pending: pending.clone(), first_of: None };
        self.taken += morsel.rows();
        if trial_rows.is_some() {
            self.phase = Phase::OnTrial { depth, rows: morsel.rows(), work: cx.work_so_far() };
            return Portion::Own(morsel);
        }
        if !self.is_on(cx) {
            return Portion::Own(morsel);
        }
        cx.expect_work(morsel.rows() * self.join.row_weight(pending) * pending.iter().count());
        Portion::Task(Morsel { first_of: supply.first_of.take(), ..morsel })
    }

    /// Ends the trial that has run from a depth, if there is one. Returns the rows of a further
    /// one.
    fn rows_of_next_trial(
        &mut self,
        cx: Cx<'_>,
        own_depth: usize,
        pending: &Bits,
    ) -> Option<usize> {
        let one_in = if self.looks_for_repeats() { SET_TRIAL_ONE_IN } else { TRIAL_ONE_IN };
        let whole = cx.full_rows().div_ceil(one_in * self.join.row_weight(pending));
        let first = trial_rows(cx).div_ceil(FIRST_ONE_IN);
        match self.phase {
            Phase::Untried if cx.setup.reads_all => Some(whole),
            Phase::Untried => Some(first.min(whole)),
            Phase::OnTrial { depth, .. } if own_depth <= depth && self.taken < whole => Some(whole),
            Phase::OnTrial { depth, rows, work } if own_depth <= depth => {
                self.phase = Phase::Tried { depth, row_work: (cx.work_so_far() - work) / rows };
                None
            }
            _ => None,
        }
    }

    fn morsel_rows(&self, cx: Cx<'_>, own_depth: usize, left: usize, pending: &Bits) -> usize {
        if self.join.has_step_for_gathered(pending) {
            let gathered = gathered_rows(cx, self.taken);
            if is_gathered(cx, gathered) {
                return gathered;
            }
        }
        let full = cx.full_rows();
        if !self.is_on(cx) {
            return full;
        }

        let row_work = match self.phase {
            Phase::Tried { depth, row_work } if depth == own_depth => row_work,
            _ => 0,
        };
        let weight = self.join.row_weight(pending).max(self.stage_weight);
        let by_number = ((self.taken + left) / MORSELS_MIN).clamp(full.div_ceil(4), full);
        let by_work = WORK_BATCHES * full / (row_work + self.stage_weight).max(2 * weight);
        // If the first rows may be enough, morsels grow with what has been read.
        let by_need =
            if cx.setup.has_limit && !cx.setup.reads_all { 2 * self.taken } else { usize::MAX };
        by_number.min(by_work).min(by_need).max(1)
    }
}

impl Join {
    /// As how many rows one counts, for the work of some steps.
    fn row_weight(&self, steps: &Bits) -> usize {
        let is_slow =
            |i: usize| self.steps[i].expression().is_some_and(|expression| expression.is_slow());
        if steps.iter().any(is_slow) { SLOW_ROW_WEIGHT } else { 1 }
    }

    /// Whether it is a single pattern with a few facts, as most look-ups are.
    pub fn is_certainly_small(&self, cx: Cx<'_>, bindings: &Batch) -> bool {
        let [step] = &self.steps[..] else { return false };
        bindings.is_unit()
            && matches!(&step.action, Action::Triple(triple) if triple.facts(cx) < cx.few_rows())
    }
}
