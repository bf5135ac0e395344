//! RDF/XML, as a stream: memory is bounded by the open elements, and not by the size of a
//! description.
//!
//! `xml/tokens.rs` divides the text, and `doctype.rs` reads the declarations of entities and of
//! attributes. `events.rs` replaces the entities and resolves the namespaces. `grammar.rs` makes
//! facts of those events, with `attributes.rs`, `terms.rs` and `literal.rs`.
//!
//! Text that is not well-formed ends the document. An element that RDF/XML does not allow is
//! skipped with its content.

mod attributes;
mod doctype;
mod events;
mod grammar;
mod literal;
mod terms;
mod tokens;

use super::budget::{Budget, Excess};
use super::text::LineAndColumn;
use super::{EXCERPT_BYTES, Found, Invalid, PART_BYTES, Parser, Progress};
use events::{Event, Events};
use grammar::{Grammar, Refusal};
use std::io::Read;

/// The work of an event, without its bytes.
const EVENT_STEPS: usize = 200;

pub(super) struct Xml {
    events: Events,
    grammar: Grammar,
    budget: Budget,
    /// The error that follows the facts which were returned last.
    failure: Option<Invalid>,
}

impl Xml {
    pub(super) fn new(
        base: Option<String>,
        text: Box<dyn Read + Send>,
        budget: Budget,
        progress: Progress,
    ) -> Xml {
        let grammar = Grammar::new(base, &budget, progress);
        Xml { events: Events::new(text, &budget), grammar, budget, failure: None }
    }

    /// Reads one event. Returns false at the end of the document.
    fn step(&mut self) -> Result<bool, Invalid> {
        let Some(event) = self.events.next()? else { return Ok(false) };
        let (place, found_before) = (self.events.place(), self.grammar.found_bytes());
        let is_start = matches!(event, Event::Start(_));
        let is_root = is_start && self.events.depth() == 1;

        match self.grammar.add(event, place) {
            Ok(()) => {}
            Err(Refusal::Invalid(message)) if is_root => {
                return Err(Invalid::fatal(Some(place), message));
            }
            Err(Refusal::Invalid(message)) => {
                let text = if is_start {
                    self.events.skip_element()?
                } else {
                    self.events.written().to_owned()
                };
                self.grammar.report(Invalid::part(place, message, text.as_bytes()));
            }
            Err(Refusal::Limit(message)) => return Err(Invalid::fatal(Some(place), message)),
            Err(Refusal::Excess(excess)) => return Err(self.refuse(excess, place)),
        }

        let memory_max = self.budget.memory_max(0);
        if self.events.held_bytes() + self.grammar.held_bytes() > memory_max {
            return Err(self.refuse(Excess::Memory(memory_max), place));
        }
        let steps =
            EVENT_STEPS + self.grammar.take_steps() + self.grammar.found_bytes() - found_before;
        self.budget.spend(steps).map_err(|excess| self.refuse(excess, place))?;
        Ok(true)
    }

    fn refuse(&self, excess: Excess, place: LineAndColumn) -> Invalid {
        Invalid::fatal(Some(place), self.budget.refuse(excess, "element"))
    }
}

impl Parser for Xml {
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
        while self.failure.is_none() && self.grammar.found_bytes() < PART_BYTES {
            match self.step() {
                Ok(true) => {}
                Ok(false) => break,
                Err(invalid) => self.failure = Some(invalid),
            }
        }
        match self.grammar.take_found() {
            found if found.is_empty() => self.failure.take().map_or(Ok(None), Err),
            found => Ok(Some(found)),
        }
    }
}

/// As much of a name or a text as a message quotes.
fn short(text: &str) -> &str {
    text.char_indices().nth(EXCERPT_BYTES).map_or(text, |(end, _)| &text[..end])
}
