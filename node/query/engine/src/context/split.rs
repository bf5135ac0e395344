//! The part that one run has in a query which is [split over replicas](crate::run::split).

use super::Context;
use crate::limits::lock;
use crate::rows::batch::{Batch, Var};
use crate::rows::values::IdRange;
use crate::{QueryError, Result};
use beam_wire::env::Size;
use beam_wire::probe::{Branch, reached};
use std::sync::Mutex;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

static FINISHED: AtomicU64 = AtomicU64::new(0);

/// The number of queries that this process has finished with the rows of their ranges.
pub fn finished_splits() -> u64 {
    FINISHED.load(Relaxed)
}

/// The part of a split query that one run evaluates.
pub enum Part {
    Whole,
    /// The query runs as a whole, unless a trial shows that a split would pay. The cell has a trial
    /// that waits to be judged.
    OnTrial(Mutex<Option<Trial>>),
    Range(Confinement),
    /// The rows of the node with this number have come from the ranges.
    Finish(usize, Vec<Batch>),
}

/// What the first morsel of a first scan has shown.
#[derive(Clone, Copy, Debug)]
pub struct Trial {
    /// The number of the join, and the position of its scan.
    pub join: usize,
    pub step: usize,
    /// The rows of the whole scan, and those of the morsel.
    pub all_rows: usize,
    pub rows: usize,
    pub work: usize,
    /// The rows that the join has found, and what its stage has left of them.
    pub found_rows: usize,
    pub reduced_rows: usize,
}

impl Trial {
    /// How much of something the whole scan is expected to have.
    pub fn scaled(&self, of_morsel: usize) -> usize {
        of_morsel.saturating_mul(self.all_rows) / self.rows.max(1)
    }
}

/// A join begins with a step, and takes only the facts in which a variable has a term of a range.
pub struct Confinement {
    pub join: usize,
    pub step: usize,
    pub var: Var,
    pub terms: IdRange,
}

impl QueryError {
    /// A view cannot run a range, although it could run the whole query. No caller sees this error.
    pub(crate) fn range_declined() -> QueryError {
        QueryError::Evaluation("a range is declined".into())
    }
}

impl Context<'_> {
    /// Whether the query may still be split: that is allowed, and it has returned nothing yet.
    pub(crate) fn is_on_trial(&self) -> bool {
        matches!(self.setup.part, Part::OnTrial(_)) && !self.state.has_result.load(Relaxed)
    }

    /// Keeps a trial that shows a large query.
    pub(crate) fn report_trial(&self, trial: Trial) {
        let work_per_core = trial.scaled(trial.work) / self.options.cores.count();
        tracing::debug!(work_per_core, ?trial, "a query may be split");
        if let Part::OnTrial(reported) = &self.setup.part
            && self.sizes().is_reached(Size::SplitWork, work_per_core)
        {
            *lock(reported) = Some(trial);
        }
    }

    /// Whether a trial waits to be judged. The query pauses for that.
    pub(crate) fn has_trial(&self) -> bool {
        matches!(
            &self.setup.part,
            Part::OnTrial(reported)
                if self.is_on_trial() && lock(reported).is_some()
        )
    }

    pub(crate) fn take_trial(&self) -> Option<Trial> {
        if let Part::OnTrial(reported) = &self.setup.part { lock(reported).take() } else { None }
    }

    /// Whether this run is that of a range. All rows of its join must then come from the confined
    /// scan.
    pub(crate) fn runs_range(&self) -> bool {
        matches!(self.setup.part, Part::Range(_))
    }

    /// What confines the join with a number.
    pub(crate) fn confinement(&self, join: usize) -> Option<&Confinement> {
        match &self.setup.part {
            Part::Range(confinement) if confinement.join == join => Some(confinement),
            _ => None,
        }
    }

    /// Whether the ranges have found the rows that the node with a number has for some bindings.
    pub(crate) fn has_rows_of_ranges(&self, node: usize, bindings: &Batch) -> bool {
        matches!(self.setup.part, Part::Finish(own, _) if own == node && bindings.is_start())
    }

    /// The rows that the ranges have found. Taking them counts the query as split.
    pub(crate) fn rows_of_ranges(&self) -> Vec<Batch> {
        FINISHED.fetch_add(1, Relaxed);
        reached(Branch::QuerySplit);
        if let Part::Finish(_, rows) = &self.setup.part { rows.clone() } else { Vec::new() }
    }
}

impl Confinement {
    /// Keeps those rows of the scan that are in the range.
    pub fn filter(&self, cx: &Context<'_>, batch: Batch) -> Result<Batch> {
        let are_in = cx.ids.are_in(&batch.column(self.var), self.terms)?;
        Ok(batch.filter(|row| are_in[row]))
    }
}
