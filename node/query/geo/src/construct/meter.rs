//! The work and the memory of one construction, and their fixed limits.

use crate::{Budget, Error, Result};

/// The work of one construction, in steps of about a nanosecond. The union of two borders of a
/// million points takes a fifth of it.
const STEPS_MAX: u64 = 20_000_000_000;

/// Steps that are collected before the budget hears of them.
const STEPS_PER_REPORT: usize = 1_000_000;

/// Edges in memory at once, after they are cut where they cross. Two geometries of a million points
/// fit.
const EDGES_MAX: usize = 3_000_000;

/// The memory for one edge, with its box, its place in a sweep and its copy in the result.
const EDGE_BYTES: usize = 128;

/// Charges a [`Budget`], and refuses what is beyond the limits whatever the budget allows.
pub(super) struct Meter<'a> {
    budget: &'a dyn Budget,
    steps: u64,
    unreported_steps: usize,
    reserved_bytes: usize,
}

impl<'a> Meter<'a> {
    /// Runs one construction.
    pub fn run<T>(
        budget: &'a dyn Budget,
        construct: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let mut meter = Self { budget, steps: 0, unreported_steps: 0, reserved_bytes: 0 };
        let result = construct(&mut meter)?;
        meter.report()?;
        Ok(result)
    }

    /// Charges work.
    #[inline]
    pub fn spend(&mut self, steps: usize) -> Result<()> {
        self.unreported_steps = self.unreported_steps.saturating_add(steps);
        if self.unreported_steps < STEPS_PER_REPORT { Ok(()) } else { self.report() }
    }

    /// Says how much memory the construction needs now. Only growth beyond the peak so far is
    /// reserved.
    pub fn hold(&mut self, bytes: usize) -> Result<()> {
        if bytes > self.reserved_bytes {
            let peak = bytes.max(self.reserved_bytes + self.reserved_bytes / 16);
            self.budget.reserve(peak - self.reserved_bytes)?;
            self.reserved_bytes = peak;
        }
        Ok(())
    }

    /// Like [`Meter::hold`], for a number of edges.
    pub fn hold_edges(&mut self, edges: usize) -> Result<()> {
        if edges > EDGES_MAX {
            return Err(Error::TooLarge(format!(
                "computing the geometry needs more than {EDGES_MAX} edges and crossings; simplify \
                 its arguments"
            )));
        }
        self.hold(edges * EDGE_BYTES)
    }

    fn report(&mut self) -> Result<()> {
        let steps = std::mem::take(&mut self.unreported_steps);
        self.steps = self.steps.saturating_add(steps as u64);
        if self.steps > STEPS_MAX {
            return Err(Error::TooLarge(
                "computing the geometry takes too much work, because too many edges cross or lie \
                 close together; simplify its arguments"
                    .into(),
            ));
        }
        self.budget.work(steps)
    }
}
