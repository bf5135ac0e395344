//! Counts the work of one relation, against its budget and a fixed limit.

use crate::{Budget, Error, Result};
use std::cmp::Ordering;

/// The most steps of one relation: about half a minute. Two borders that share a million edges take
/// an eighth of that.
const STEPS_MAX: u64 = 20_000_000_000;

/// The steps between two reports to the budget.
const STEPS_PER_REPORT: usize = 1 << 20;

/// The nanoseconds for two comparisons and a swap.
const STEPS_PER_SIFT: usize = 30;

pub(crate) struct Meter<'a> {
    pub budget: &'a dyn Budget,
    unreported: usize,
    steps_left: u64,
}

impl<'a> Meter<'a> {
    pub fn new(budget: &'a dyn Budget) -> Self {
        Self::with_limit(budget, STEPS_MAX)
    }

    pub fn with_limit(budget: &'a dyn Budget, steps: u64) -> Self {
        Self { budget, unreported: 0, steps_left: steps }
    }

    /// Counts steps where the work can't stop. The next [`Meter::spend`] reports them.
    #[inline]
    pub fn add(&mut self, steps: usize) {
        self.unreported += steps;
    }

    #[inline]
    pub fn spend(&mut self, steps: usize) -> Result<()> {
        self.add(steps);
        if self.unreported < STEPS_PER_REPORT { Ok(()) } else { self.report() }
    }

    pub fn report(&mut self) -> Result<()> {
        let steps = std::mem::take(&mut self.unreported);
        self.steps_left = self.steps_left.checked_sub(steps as u64).ok_or_else(|| {
            let message = "relating two geometries takes too much work, because too many of their \
                           edges cross or lie close together; simplify the geometries, or split \
                           them into smaller ones";
            Error::TooLarge(message.into())
        })?;
        self.budget.work(steps)
    }

    /// A heapsort. Unlike the sorts of the standard library, it can be stopped.
    pub fn sort<T>(
        &mut self,
        items: &mut [T],
        order: impl Fn(&T, &T, &mut Self) -> Ordering,
    ) -> Result<()> {
        let mut sift = |heap: &mut [T], mut parent: usize| {
            while 2 * parent + 1 < heap.len() {
                let mut child = 2 * parent + 1;
                self.spend(STEPS_PER_SIFT)?;
                child += usize::from(
                    child + 1 < heap.len() && order(&heap[child], &heap[child + 1], self).is_lt(),
                );
                if order(&heap[parent], &heap[child], self).is_ge() {
                    break;
                }
                heap.swap(parent, child);
                parent = child;
            }
            Ok(())
        };
        for parent in (0..items.len() / 2).rev() {
            sift(items, parent)?;
        }
        for end in (1..items.len()).rev() {
            items.swap(0, end);
            sift(&mut items[..end], 0)?;
        }
        Ok(())
    }
}

/// Adds an item to a list that is used again and again, and asks the budget before the list grows.
#[inline]
pub(crate) fn push<T>(list: &mut Vec<T>, item: T, budget: &dyn Budget) -> Result<()> {
    if list.len() == list.capacity() {
        let more = list.len().max(8);
        budget.reserve(more * size_of::<T>())?;
        list.reserve_exact(more);
    }
    list.push(item);
    Ok(())
}
