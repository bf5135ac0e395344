//! Regular expressions of XPath (Functions 3.1, section 5.6; XML Schema 1.1, part 2, appendix G).
//!
//! A pattern is [parsed](parse) into a tree and compiled into a [program] over characters. A class
//! is one instruction, however many characters it has, so `\p{L}{2,1000}` is as small as
//! `a{2,1000}`. Three matchers run a program:
//!
//! | matcher | finds | steps for each character | is used |
//! | --- | --- | --- | --- |
//! | [`dfa`] | whether there is a match | one | first, while its cache has room |
//! | [`backtrack`] | the match and its groups | few, up to the size of the program | next, and for back-references |
//! | [`pike`] | the match and its groups | up to the size of the program | when a match is too long for the backtracker |
//!
//! The `regex` crate is not used, because its searches can't be interrupted, and it has no
//! back-references. Here, all work and memory go through a [`Meter`], and no matcher recurses.

mod backtrack;
mod class;
mod dfa;
mod meter;
mod parse;
mod pike;
mod program;
mod replace;
#[cfg(test)]
mod tests;
mod text;
mod tree;

pub use parse::Flags;
pub use replace::Replacement;

use crate::budget::{Budget, Error};
use crate::library::texts::{SEARCH_STEPS, search};
use backtrack::{Backtracker, Outcome};
use dfa::Dfa;
use memchr::memmem::Finder;
use meter::Meter;
use program::{Program, Slots};
use std::sync::Mutex;

/// A compiled pattern.
pub struct Regex {
    program: Program,
    /// A text that every match contains.
    required: Option<Box<Finder<'static>>>,
    /// Whether the pattern is nothing but the required text.
    is_literal: bool,
    dfa: Option<Mutex<Dfa>>,
}

impl Regex {
    /// Compiles a pattern. [`Error::Refused`] says what is wrong with it, and where.
    pub fn new(pattern: &str, flags: Flags, budget: &dyn Budget) -> Result<Regex, Error> {
        let mut meter = Meter::new(budget);
        let tree = parse::parse(pattern, flags, &mut meter)?;
        let (literal, is_literal) = tree.root.longest_literal(&mut meter)?;
        // Most texts contain any one letter.
        let is_worth_a_search = is_literal || literal.len() > 1;
        let mut required = None;
        if is_worth_a_search {
            budget.reserve(size_of::<Finder<'_>>() + literal.len())?;
            meter.work(literal.len() * SEARCH_STEPS)?;
            required = Some(Box::new(Finder::new(&literal).into_owned()));
        }
        let program = Program::compile(tree, pattern, &mut meter)?;
        Ok(Regex { program, required, is_literal, dfa: None })
    }

    /// Adds a cache that makes [`Regex::is_match`] faster, and reserves all that it can grow to.
    pub fn with_dfa(mut self, budget: &dyn Budget) -> Result<Regex, Error> {
        if !self.is_literal && !self.program.has_back_references {
            self.dfa = Some(Mutex::new(Dfa::new(&self.program, budget)?));
        }
        Ok(self)
    }

    /// The memory that it holds, without that of [`Regex::with_dfa`].
    pub fn bytes(&self) -> usize {
        let required =
            self.required.as_ref().map_or(0, |text| size_of::<Finder<'_>>() + text.needle().len());
        size_of::<Regex>() + self.program.bytes() + required
    }

    /// Whether the pattern matches anywhere in a text in UTF-8.
    pub fn is_match(&self, text: &[u8], budget: &dyn Budget) -> Result<bool, Error> {
        if let Some(required) = &self.required {
            let found = search(text, required, budget)?.is_some();
            if !found || self.is_literal {
                return Ok(found);
            }
        }
        let from = self.program.earliest_start(text);
        // A thread that finds the cache in use does without it.
        if let Some(Ok(mut dfa)) = self.dfa.as_ref().map(Mutex::try_lock)
            && let Some(found) = dfa.is_match(&self.program, text, from, budget)?
        {
            return Ok(found);
        }
        Matches::new(self, text, budget)?.find(from)
    }
}

/// Searches one text, several times if need be.
struct Matches<'m> {
    regex: &'m Regex,
    text: &'m [u8],
    meter: Meter<'m>,
    backtracker: Backtracker,
    /// Where the last match and its groups begin and end.
    slots: Slots,
}

impl<'m> Matches<'m> {
    fn new(regex: &'m Regex, text: &'m [u8], budget: &'m dyn Budget) -> Result<Self, Error> {
        if text.len() >= program::UNSET as usize {
            return Err(Error::TooLarge(
                "a regular expression can't search a text of 4 GiB".into(),
            ));
        }
        let slots = regex.program.new_slots();
        let backtracker = Backtracker::new(text.len(), budget.shortcut_bytes());
        Ok(Self { regex, text, meter: Meter::new(budget), backtracker, slots })
    }

    /// Finds the first match that begins at `from` or later.
    fn find(&mut self, from: usize) -> Result<bool, Error> {
        let Self { regex, text, meter, backtracker, slots } = self;
        if let Some(literal) = regex.required.as_ref().filter(|_| regex.is_literal) {
            let Some(start) = meter.search(&text[from..], literal)? else { return Ok(false) };
            slots[0] = (from + start) as u32;
            slots[1] = slots[0] + literal.needle().len() as u32;
            return Ok(true);
        }
        match backtracker.find(&regex.program, text, from, slots, meter)? {
            Outcome::Found => Ok(true),
            Outcome::NotFound => Ok(false),
            Outcome::TooLong { start } => {
                meter.scoped(|meter| pike::find(&regex.program, text, start, slots, meter))
            }
        }
    }

    /// The bytes of a group of the last match. Group 0 is the whole match.
    fn group(&self, number: usize) -> Option<std::ops::Range<usize>> {
        program::group(&self.slots, number).filter(|_| number <= self.regex.program.groups)
    }
}

/// Runs a pattern with each matcher that can, and panics if they disagree. For tests and fuzzing.
pub fn compare_matchers(
    pattern: &str,
    flags: &str,
    text: &str,
    budget: &dyn Budget,
) -> Result<(), Error> {
    let regex = Regex::new(pattern, Flags::parse(flags)?, budget)?.with_dfa(budget)?;
    let bytes = text.as_bytes();
    let mut matches = Matches::new(&regex, bytes, budget)?;
    let found = matches.find(0)?;
    // The second time, the cache is filled.
    for _ in 0..2 {
        assert_eq!(regex.is_match(bytes, budget)?, found, "{pattern:?} {flags:?} in {text:?}");
    }
    if !regex.program.has_back_references {
        let mut slots = regex.program.new_slots();
        let found_by_pike =
            pike::find(&regex.program, bytes, 0, &mut slots, &mut Meter::new(budget))?;
        assert_eq!(
            found_by_pike.then_some(slots),
            found.then_some(matches.slots),
            "{pattern:?} {flags:?} in {text:?}"
        );
    }
    Ok(())
}

/// The beginning of a pattern or a replacement in quotes, for a message.
fn excerpt(text: &str) -> String {
    const CHARACTERS_MAX: usize = 60;
    match text.char_indices().nth(CHARACTERS_MAX) {
        Some((end, _)) => format!("`{}…`", &text[..end]),
        None => format!("`{text}`"),
    }
}
