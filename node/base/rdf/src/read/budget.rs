//! Bounds the memory and the work of parsing, which the size of a text does not: each short name
//! may stand for a long IRI.
//!
//! The library for Turtle allocates without asking. So the [`Cost`] of a part is estimated from its
//! text before the library sees it, and [`Facts`] counts what comes out. The other parsers count as
//! they go. Work is counted in steps: one step is about the time to copy or check one byte. A text
//! earns steps with each of its bytes, so parsing takes linear time, or is refused.

use super::{Allowance, OddTerms, Options, Quad};
use beam_wire::Term;
use beam_wire::env::Sizes;
use std::cell::Cell;

/// The memory for one part of a file: this much, and more for a long part. A dense statement needs
/// about 50 times its size.
const FILE_MEMORY_BYTES: usize = 512 << 20;
const FILE_MEMORY_PER_BYTE: usize = 128;
const FILE_MEMORY_BYTES_MAX: usize = 16 << 30;

/// The steps that any text may take, and those that each of its bytes earns. The densest text
/// without long IRIs, a Turtle list of digits, takes 600 for each byte.
const FREE_STEPS: usize = 512 << 20;
const STEPS_PER_BYTE: usize = 2000;

/// What several statements or nodes that are parsed together should take at most. Larger parts are
/// no faster.
pub(super) const PART_MEMORY_BYTES: usize = 32 << 20;

/// The memory of a fact without its strings: its place in a vector that grows by doubling.
pub(super) const FACT_BYTES: usize = 2 * size_of::<Quad>();

/// What parsing a part takes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cost {
    /// The most that is held at once, in bytes.
    pub memory: usize,
    pub steps: usize,
}

/// Why parsing must not go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Excess {
    /// The part needs more than this many bytes. Other parts may fit.
    Memory(usize),
    Work,
    Cancelled,
}

/// What the parser of one document may still use. A clone counts by itself.
#[derive(Clone)]
pub(super) struct Budget {
    allowance: Allowance,
    steps_spent: Cell<usize>,
    /// Text that counts in addition to the document's own.
    included_bytes: Cell<usize>,
    pub(super) sizes: Sizes,
    pub(super) odd_terms: OddTerms,
}

impl Budget {
    pub(super) fn new(allowance: Allowance, options: &Options) -> Budget {
        let (sizes, odd_terms) = (options.sizes.clone(), options.odd_terms);
        Budget {
            allowance,
            steps_spent: Cell::new(0),
            included_bytes: Cell::new(0),
            sizes,
            odd_terms,
        }
    }

    pub(super) fn allowance(&self) -> &Allowance {
        &self.allowance
    }

    /// The memory for a part of this size, in bytes.
    pub(super) fn memory_max(&self, text_bytes: usize) -> usize {
        match self.allowance.memory_bytes() {
            Some(bytes) => usize::try_from(bytes).unwrap_or(usize::MAX),
            None => {
                (FILE_MEMORY_BYTES + FILE_MEMORY_PER_BYTE * text_bytes).min(FILE_MEMORY_BYTES_MAX)
            }
        }
    }

    /// Earns the steps of text that the document includes from another file.
    pub(super) fn include(&self, text_bytes: usize) {
        self.included_bytes.set(self.included_bytes.get().saturating_add(text_bytes));
    }

    pub(super) fn steps_spent(&self) -> usize {
        self.steps_spent.get()
    }

    /// Takes steps, before they are made.
    pub(super) fn spend(&self, steps: usize) -> Result<(), Excess> {
        if self.allowance.is_cancelled() {
            return Err(Excess::Cancelled);
        }
        self.steps_spent.set(self.steps_spent.get().saturating_add(steps));
        let text_bytes = (self.allowance.used() as usize).saturating_add(self.included_bytes.get());
        let earned = text_bytes.saturating_mul(STEPS_PER_BYTE).saturating_add(FREE_STEPS);
        if self.steps_spent.get() > earned { Err(Excess::Work) } else { Ok(()) }
    }

    /// The message for an error that is returned to the caller. `part` is what the format calls the
    /// text that was refused.
    pub(super) fn refuse(&self, excess: Excess, part: &str) -> String {
        let advice = "shorten its namespaces, or convert the file to N-Quads";
        let message = match excess {
            Excess::Memory(max) => {
                format!(
                    "parsing this {part} needs more than {} MiB of memory: split it, {advice}",
                    max >> 20
                )
            }
            Excess::Work => {
                format!("up to this {part}, the text expands to too much for its size: {advice}")
            }
            Excess::Cancelled => return "parsing was cancelled".into(),
        };
        self.allowance.note_exceeded();
        message
    }
}

/// The facts of one part, within its memory.
pub(super) struct Facts<'b> {
    budget: &'b Budget,
    quads: Vec<Quad>,
    memory: usize,
    memory_max: usize,
}

impl<'b> Facts<'b> {
    /// Begins a part, for which the library will need `cost` in addition to the facts.
    pub(super) fn begin(
        budget: &'b Budget,
        cost: Cost,
        memory_max: usize,
    ) -> Result<Facts<'b>, Excess> {
        let mut facts = Facts { budget, quads: Vec::new(), memory: 0, memory_max };
        facts.add(cost)?;
        Ok(facts)
    }

    pub(super) fn push(&mut self, quad: Quad) -> Result<(), Excess> {
        let bytes = FACT_BYTES + quad.fact.iter().chain(&quad.graph).map(heap_bytes).sum::<usize>();
        self.add(Cost { memory: bytes, steps: bytes })?;
        self.quads.push(quad);
        Ok(())
    }

    /// Whether a part of twice the size would fit easily.
    pub(super) fn has_room(&self) -> bool {
        self.memory < self.memory_max / 4
    }

    pub(super) fn into_quads(self) -> Vec<Quad> {
        self.quads
    }

    fn add(&mut self, cost: Cost) -> Result<(), Excess> {
        self.memory = self.memory.saturating_add(cost.memory);
        if self.memory > self.memory_max {
            return Err(Excess::Memory(self.memory_max));
        }
        self.budget.spend(cost.steps)
    }
}

/// Capacity counts, not length: an IRI that was resolved keeps room for its base.
fn heap_bytes(term: &Term) -> usize {
    match term {
        Term::Iri(text) | Term::Blank(text) => text.capacity(),
        Term::Literal { lexical, datatype } => lexical.capacity() + datatype.capacity(),
        Term::LangLiteral { lexical, language, .. } => lexical.capacity() + language.capacity(),
        Term::Triple(parts) => size_of::<[Term; 3]>() + parts.iter().map(heap_bytes).sum::<usize>(),
    }
}
