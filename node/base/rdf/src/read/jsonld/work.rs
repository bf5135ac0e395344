//! What reading one document of JSON-LD has used, and what it has found wrong.

use super::context::Applied;
use super::sources::Sources;
use crate::read::budget::{Budget, Excess};
use crate::read::{Invalid, Progress};

/// The memory of an error, without its message.
const PROBLEM_BYTES: usize = 128;

/// The results of contexts that are kept from one top-level node to the next.
const APPLIED_BYTES_MAX: usize = 16 << 20;

/// Why a value is not read. A number is an offset in the text.
pub(super) enum Fault {
    /// The rest of the document can be read without the value.
    Invalid(u32, String),
    Fatal(Option<u32>, String),
    Excess(Excess),
}

impl From<Excess> for Fault {
    fn from(excess: Excess) -> Fault {
        Fault::Excess(excess)
    }
}

pub(super) fn invalid<T>(at: u32, message: impl Into<String>) -> Result<T, Fault> {
    Err(Fault::Invalid(at, message.into()))
}

pub(super) struct Work {
    pub budget: Budget,
    pub progress: Progress,
    pub sources: Sources,
    pub applied: Applied,
    /// While a context from another file is processed: the offset of the reference to it, and its
    /// name.
    pub included: Option<(u32, String)>,
    memory: usize,
    /// The memory of the frame, which all nodes need.
    kept: usize,
    memory_max: usize,
    problems: Vec<(u32, Invalid)>,
    problem_bytes: usize,
}

impl Work {
    pub fn new(sources: Sources, budget: Budget, progress: Progress) -> Work {
        Work {
            memory_max: budget.memory_max(0),
            budget,
            progress,
            sources,
            applied: Applied::default(),
            included: None,
            memory: 0,
            kept: 0,
            problems: Vec::new(),
            problem_bytes: 0,
        }
    }

    /// Begins a top-level node with so much text. The one before it was dropped.
    pub fn begin(&mut self, text_bytes: usize) {
        self.memory_max = self.budget.memory_max(text_bytes).max(self.memory_max);
        if self.applied.bytes > APPLIED_BYTES_MAX.min(self.memory_max / 4) {
            self.applied = Applied::default();
        }
        self.memory = self.kept + self.applied.bytes;
    }

    /// What is in memory now stays there for all nodes.
    pub fn keep(&mut self) {
        self.kept = self.memory - self.applied.bytes;
    }

    pub fn memory(&self) -> usize {
        self.memory
    }

    pub fn memory_max(&self) -> usize {
        self.memory_max
    }

    /// Counts memory, and the work of filling it.
    pub fn take(&mut self, bytes: usize) -> Result<(), Fault> {
        self.memory = self.memory.saturating_add(bytes);
        if self.memory > self.memory_max {
            return Err(Excess::Memory(self.memory_max).into());
        }
        Ok(self.budget.spend(bytes)?)
    }

    /// Forgets what was taken since [`Work::memory`] returned `before`, because that was dropped.
    pub fn release_to(&mut self, before: usize) {
        self.memory = before;
    }

    /// Reports an invalid value, so that reading goes on without it.
    pub fn tolerate<T>(&mut self, outcome: Result<T, Fault>) -> Result<Option<T>, Fault> {
        let Err(Fault::Invalid(at, message)) = outcome else { return outcome.map(Some) };
        let (at, message) = match &self.included {
            Some((reference, name)) => (*reference, format!("in the context {name}: {message}")),
            None => (at, message),
        };
        self.take(PROBLEM_BYTES + message.len())?;
        self.report(at, Invalid::skippable(None, message));
        Ok(None)
    }

    pub fn repaired(&mut self, at: u32, message: String) {
        self.report(at, Invalid::repaired(None, message));
    }

    fn report(&mut self, at: u32, problem: Invalid) {
        self.problem_bytes += PROBLEM_BYTES + problem.bytes();
        self.problems.push((at, problem));
    }

    /// The memory of the errors and repairs that were not taken yet.
    pub fn problem_bytes(&self) -> usize {
        self.problem_bytes
    }

    /// The errors and repairs by their offsets, each once.
    pub fn take_problems(&mut self) -> Vec<(u32, Invalid)> {
        let mut problems = std::mem::take(&mut self.problems);
        problems.sort_by_key(|(at, _)| *at);
        problems.dedup_by(|(at, problem), (other_at, other)| {
            at == other_at && problem.message == other.message
        });
        self.problem_bytes = 0;
        problems
    }
}
