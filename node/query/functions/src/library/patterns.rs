//! REGEX and REPLACE: their arguments, and when a pattern is compiled.
//!
//! A constant that is invalid refuses the query, because it would hide all rows. An invalid pattern
//! from the data is an error of its row.

use super::texts::{like, simple, slice, text};
use crate::Name::Keyword;
use crate::budget::{Budget, Error};
use crate::function::{Function, Implementation};
use crate::regex::{Flags, Regex, Replacement};
use crate::values::Cell;
use foldhash::HashMap;
use oxrdf::Term;
use oxrdf::vocab::xsd;
use std::sync::{Arc, Mutex, PoisonError};

pub static FUNCTIONS: &[Function] = &[
    Function::new(Keyword("REGEX"), 2..=3, MATCHES, Implementation::Pattern(Purpose::Match)),
    Function::new(iri!(fn: "matches"), 2..=3, MATCHES, Implementation::Pattern(Purpose::Match)),
    Function::new(Keyword("REPLACE"), 3..=4, REPLACE, Implementation::Pattern(Purpose::Replace)),
    Function::new(iri!(fn: "replace"), 3..=4, REPLACE, Implementation::Pattern(Purpose::Replace)),
];

const MATCHES: &str = "whether the text contains a match of the pattern; flags come last";
const REPLACE: &str =
    "the text with each match of the pattern replaced by the third argument; flags come last";

/// The memory for the compiled patterns of one call that takes them from the data: 150 small ones,
/// or `.{0,5000}`. A larger pattern is compiled for each row.
const CACHE_BYTES: usize = 128 << 10;

/// What the cache holds for a pattern besides its text and its program.
const ENTRY_BYTES: usize = 128;

/// The steps for each letter of the flags.
const FLAG_STEPS: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Match,
    Replace,
}

/// A call of REGEX or REPLACE.
pub struct PatternCall {
    purpose: Purpose,
    source: Source,
    has_constant_pattern: bool,
    has_constant_replacement: bool,
}

enum Source {
    Constant(Arc<Regex>, Flags),
    /// The pattern or the flags differ from row to row.
    Data(Mutex<Cache>),
}

/// Compiled patterns by their flags and text. It is emptied when it is full.
#[derive(Default)]
struct Cache {
    patterns: HashMap<Flags, HashMap<Box<str>, Arc<Regex>>>,
    bytes: usize,
}

impl Purpose {
    /// The index of the flags among the arguments.
    fn flags(self) -> usize {
        if self == Purpose::Match { 2 } else { 3 }
    }

    fn compile(self, pattern: &str, flags: Flags, budget: &dyn Budget) -> Result<Regex, Error> {
        // An `Arc` adds two counters.
        budget.reserve(size_of::<Regex>() + 2 * size_of::<usize>())?;
        let regex = Regex::new(pattern, flags, budget)?;
        if self == Purpose::Replace {
            regex.check_for_replace(pattern, budget)?;
        }
        Ok(regex)
    }
}

impl PatternCall {
    pub fn new(
        purpose: Purpose,
        constants: &[Option<&Term>],
        budget: &dyn Budget,
    ) -> Result<Self, Error> {
        let pattern = constant_text(constants[1], "pattern")?;
        let replacement = if purpose == Purpose::Replace {
            constant_text(constants[2], "replacement")?
        } else {
            None
        };
        let flags = constants
            .get(purpose.flags())
            .map_or(Ok(Some("")), |flags| constant_text(*flags, "flags"))?;
        let flags = flags.map(|letters| parse_flags(letters, budget)).transpose()?;
        if let Some((replacement, flags)) = replacement.zip(flags) {
            Replacement::new(replacement, flags, budget)?;
        }
        let source = match pattern.zip(flags) {
            Some((pattern, flags)) => {
                let regex = purpose.compile(pattern, flags, budget)?;
                let regex = if purpose == Purpose::Match { regex.with_dfa(budget)? } else { regex };
                Source::Constant(Arc::new(regex), flags)
            }
            None => {
                budget.reserve(CACHE_BYTES)?;
                Source::Data(Mutex::default())
            }
        };
        Ok(Self {
            purpose,
            source,
            has_constant_pattern: pattern.is_some(),
            has_constant_replacement: replacement.is_some(),
        })
    }

    /// The pattern of a REGEX whose pattern and flags are constants.
    pub fn constant_test(&self) -> Option<Arc<Regex>> {
        match &self.source {
            Source::Constant(regex, _) if self.purpose == Purpose::Match => Some(regex.clone()),
            _ => None,
        }
    }

    pub fn evaluate<'a>(
        &self,
        arguments: &[Cell<'a>],
        budget: &dyn Budget,
    ) -> Result<Cell<'a>, Error> {
        let text = text(&arguments[0])?;
        let compiled;
        let (regex, flags) = match &self.source {
            Source::Constant(regex, flags) => (regex, *flags),
            Source::Data(cache) => {
                let letters = arguments.get(self.purpose.flags()).map_or(Ok(""), simple)?;
                let flags = blame(parse_flags(letters, budget), false)?;
                compiled = blame(
                    self.cached(cache, simple(&arguments[1])?, flags, budget),
                    self.has_constant_pattern,
                )?;
                (&compiled, flags)
            }
        };
        if self.purpose == Purpose::Match {
            return Ok(regex.is_match(text.value().as_bytes(), budget)?.into());
        }
        let replacement = blame(
            Replacement::new(simple(&arguments[2])?, flags, budget),
            self.has_constant_replacement,
        )?;
        match regex.replace(text.value(), replacement, budget)? {
            Some(replaced) => like(text, replaced, budget),
            None => slice(&arguments[0], 0..text.value().len(), budget),
        }
    }

    fn cached(
        &self,
        cache: &Mutex<Cache>,
        pattern: &str,
        flags: Flags,
        budget: &dyn Budget,
    ) -> Result<Arc<Regex>, Error> {
        let lock = || cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(regex) = lock().patterns.get(&flags).and_then(|patterns| patterns.get(pattern))
        {
            return Ok(regex.clone());
        }
        let regex = Arc::new(self.purpose.compile(pattern, flags, budget)?);
        let bytes = ENTRY_BYTES + pattern.len() + regex.bytes();
        if bytes <= CACHE_BYTES {
            let mut cache = lock();
            if cache.bytes + bytes > CACHE_BYTES {
                *cache = Cache::default();
            }
            cache.bytes += bytes;
            cache.patterns.entry(flags).or_default().insert(pattern.into(), regex.clone());
        }
        Ok(regex)
    }
}

/// The text of an argument, if it is a constant.
fn constant_text<'t>(constant: Option<&'t Term>, role: &str) -> Result<Option<&'t str>, Error> {
    match constant {
        None => Ok(None),
        Some(Term::Literal(text)) if text.datatype() == xsd::STRING => Ok(Some(text.value())),
        Some(_) => Err(Error::Refused(format!(
            "the {role} of a regular expression must be a string without a language; put STR(…) \
             around it"
        ))),
    }
}

fn parse_flags(letters: &str, budget: &dyn Budget) -> Result<Flags, Error> {
    budget.work(letters.len() * FLAG_STEPS)?;
    Flags::parse(letters)
}

/// Only a constant refuses the query.
fn blame<T>(result: Result<T, Error>, is_constant: bool) -> Result<T, Error> {
    match result {
        Err(Error::Refused(_)) if !is_constant => Err(Error::Type),
        result => result,
    }
}
