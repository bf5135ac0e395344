//! Counts the work and the scratch memory of tight loops, and asks the budget for them in portions.

use crate::budget::{Budget, Error, Stopped};
use crate::library::texts::SEARCH_STEPS;
use memchr::memmem::Finder;
use smallvec::SmallVec;

/// Portions of work double from the first to the largest, so that a short call asks for little, and
/// a long one seldom.
const PORTION_STEPS_FIRST: usize = 256;
const PORTION_STEPS_MAX: usize = 256 << 10;

/// Scratch memory that is not reserved. What compiling reserves stays reserved for the whole query,
/// so thousands of small patterns would otherwise pay for memory that each of them has freed again.
const SCRATCH_BYTES_FREE: usize = 32 << 10;

/// The size of one stack or table. Copying it when it grows takes about 30 ms.
const SCRATCH_BYTES_MAX: usize = 64 << 20;

pub struct Meter<'b> {
    pub budget: &'b dyn Budget,
    /// Steps that the budget has granted, and that have not been taken yet.
    credit: usize,
    portion: usize,
    /// The scratch memory that is in use, and that may be used without asking again.
    held_bytes: usize,
    granted_bytes: usize,
}

impl<'b> Meter<'b> {
    pub fn new(budget: &'b dyn Budget) -> Self {
        Self {
            budget,
            credit: 0,
            portion: PORTION_STEPS_FIRST,
            held_bytes: 0,
            granted_bytes: SCRATCH_BYTES_FREE,
        }
    }

    /// As [`Budget::work`].
    #[inline]
    pub fn work(&mut self, steps: usize) -> Result<(), Stopped> {
        if steps > self.credit {
            self.ask(steps)?;
        }
        self.credit -= steps;
        Ok(())
    }

    #[cold]
    fn ask(&mut self, steps: usize) -> Result<(), Stopped> {
        let asked = steps.max(self.portion);
        self.budget.work(asked)?;
        self.credit += asked;
        self.portion = (self.portion * 2).min(PORTION_STEPS_MAX);
        Ok(())
    }

    /// As [`Budget::reserve`], for memory that is freed before the call returns.
    pub fn scratch(&mut self, bytes: usize) -> Result<(), Stopped> {
        self.held_bytes += bytes;
        if self.held_bytes > self.granted_bytes {
            self.budget.reserve(self.held_bytes - self.granted_bytes)?;
            self.granted_bytes = self.held_bytes;
        }
        Ok(())
    }

    /// Runs something that frees all its scratch memory, which can then be used again.
    pub fn scoped<T>(&mut self, run: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.held_bytes;
        let result = run(self);
        self.held_bytes = before;
        result
    }

    /// Makes room for more elements in a vector of scratch memory.
    #[inline]
    pub fn make_room<T, const N: usize>(
        &mut self,
        vector: &mut SmallVec<T, N>,
        more: usize,
    ) -> Result<(), Error> {
        if more > vector.capacity() - vector.len() { self.grow(vector, more) } else { Ok(()) }
    }

    #[cold]
    fn grow<T, const N: usize>(
        &mut self,
        vector: &mut SmallVec<T, N>,
        more: usize,
    ) -> Result<(), Error> {
        let capacity = (vector.len() + more).max(vector.capacity() * 2);
        let bytes = capacity * size_of::<T>();
        if bytes > SCRATCH_BYTES_MAX {
            return Err(Error::TooLarge(format!(
                "a regular expression needs more than {} MiB for this text; use fewer groups and \
                 back-references",
                SCRATCH_BYTES_MAX >> 20
            )));
        }
        // The old elements exist twice while they are copied.
        self.scratch(bytes)?;
        self.work(bytes)?;
        vector.grow(capacity);
        Ok(())
    }

    /// Appends to a vector of scratch memory.
    #[inline]
    pub fn push<T, const N: usize>(
        &mut self,
        vector: &mut SmallVec<T, N>,
        element: T,
    ) -> Result<(), Error> {
        self.make_room(vector, 1)?;
        vector.push(element);
        Ok(())
    }

    /// The offset of the first occurrence of a part. The windows that are searched double, so the
    /// work that is counted is in proportion to that offset, and finding all occurrences counts as
    /// linear.
    pub fn search(&mut self, text: &[u8], part: &Finder<'_>) -> Result<Option<usize>, Stopped> {
        let overlap = part.needle().len();
        let mut start = 0;
        loop {
            let stride = start.clamp(16, PORTION_STEPS_MAX).max(overlap);
            let end = text.len().min(start + stride + overlap);
            self.work((end - start) * SEARCH_STEPS)?;
            let found = part.find(&text[start..end]);
            if found.is_some() || end == text.len() {
                return Ok(found.map(|at| start + at));
            }
            start += stride;
        }
    }
}
