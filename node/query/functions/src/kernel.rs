//! Calls that work on the bytes of a string, so that no term has to be decoded or made.
//!
//! In `CONTAINS(LCASE(?title), "ship")`, a [`Rewrite`] hands its bytes to a [`Test`]. Languages are
//! lost on the way, so the outermost call must be a test, whose result does not depend on them.

use crate::budget::{Budget, Error};
use crate::library::rewrite::LOOKUP_STEPS;
use crate::library::texts::{SEARCH_STEPS, count_characters, search};
use crate::regex::Regex;
use crate::values::Cell;
use memchr::memmem::Finder;
use oxrdf::Term;
use oxrdf::vocab::xsd;
use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

/// A rewrite cannot be stopped, so it leaves longer texts to the plain form of its function.
const REWRITTEN_BYTES_MAX: usize = 64 << 10;

/// Which [`Kernel`] a function has.
#[derive(Clone, Copy)]
pub(crate) enum KernelKind {
    Length,
    Contains,
    StartsWith,
    EndsWith,
    Before,
    After,
    Substring,
    LowerCase,
    UpperCase,
}

/// A faster form of a call whose first argument is a string, and whose other arguments are
/// constants.
pub enum Kernel {
    Test(Test),
    Rewrite(Rewrite),
}

/// A call that returns a number or a boolean.
pub enum Test {
    Length,
    Contains(Box<Finder<'static>>),
    StartsWith(Box<[u8]>),
    EndsWith(Box<[u8]>),
    Matches(Arc<Regex>),
}

/// A call that returns a string.
pub enum Rewrite {
    Before(Box<Finder<'static>>),
    After(Box<Finder<'static>>),
    /// The characters at these positions, counted from 0.
    Substring(Range<usize>),
    LowerCase,
    UpperCase,
}

impl Kernel {
    /// Returns the kernel for a call, or none if the constants of the call do not allow it.
    pub(crate) fn new(
        kind: KernelKind,
        constants: &[Option<&Term>],
        budget: &dyn Budget,
    ) -> Result<Option<Kernel>, Error> {
        if let KernelKind::Substring = kind {
            return Ok(positions(&constants[1..])
                .map(|positions| Kernel::Rewrite(Rewrite::Substring(positions))));
        }
        // With a language in the second argument, the result depends on the language of the first.
        let part = match constants.get(1) {
            None => &[][..],
            Some(Some(Term::Literal(part))) if part.datatype() == xsd::STRING => {
                part.value().as_bytes()
            }
            Some(_) => return Ok(None),
        };
        budget.reserve(part.len())?;
        budget.work(part.len() * SEARCH_STEPS)?;

        let finder = || {
            budget
                .reserve(size_of::<Finder<'_>>())
                .map(|()| Box::new(Finder::new(part).into_owned()))
        };
        Ok(Some(match kind {
            KernelKind::Length => Kernel::Test(Test::Length),
            KernelKind::Contains => Kernel::Test(Test::Contains(finder()?)),
            KernelKind::StartsWith => Kernel::Test(Test::StartsWith(part.into())),
            KernelKind::EndsWith => Kernel::Test(Test::EndsWith(part.into())),
            KernelKind::Before => Kernel::Rewrite(Rewrite::Before(finder()?)),
            KernelKind::After => Kernel::Rewrite(Rewrite::After(finder()?)),
            KernelKind::LowerCase => Kernel::Rewrite(Rewrite::LowerCase),
            KernelKind::UpperCase => Kernel::Rewrite(Rewrite::UpperCase),
            KernelKind::Substring => unreachable!("its constants are numbers"),
        }))
    }
}

/// What the start and the length of SUBSTR select, if they are small integers.
fn positions(constants: &[Option<&Term>]) -> Option<Range<usize>> {
    let integer = |term: &Option<&Term>| {
        i32::try_from(Cell::Borrowed((*term)?.as_ref()).integer()?).ok().map(i64::from)
    };
    let first = integer(&constants[0])? - 1;
    let end = match constants.get(1) {
        Some(length) => first + integer(length)?,
        None => i64::MAX,
    };
    Some(first.max(0) as usize..end.max(first).max(0) as usize)
}

impl Test {
    /// The result for a first argument that is a string, with or without a language. `lexical` is
    /// its text in UTF-8.
    #[inline]
    pub fn evaluate(&self, lexical: &[u8], budget: &dyn Budget) -> Result<Cell<'static>, Error> {
        Ok(match self {
            Test::Length => {
                budget.work(lexical.len())?;
                Cell::Integer(count_characters(lexical) as i64)
            }
            Test::Matches(regex) => regex.is_match(lexical, budget)?.into(),
            Test::Contains(part) => search(lexical, part, budget)?.is_some().into(),
            Test::StartsWith(part) => {
                budget.work(part.len())?;
                lexical.starts_with(part).into()
            }
            Test::EndsWith(part) => {
                budget.work(part.len())?;
                lexical.ends_with(part).into()
            }
        })
    }
}

impl Rewrite {
    /// The text of the result, in UTF-8 like `lexical`. None if the plain form must compute it.
    #[inline]
    pub fn evaluate<'t>(
        &self,
        lexical: Cow<'t, [u8]>,
        budget: &dyn Budget,
    ) -> Result<Option<Cow<'t, [u8]>>, Error> {
        if lexical.len() > REWRITTEN_BYTES_MAX {
            return Ok(None);
        }
        budget.work(lexical.len())?;

        let kept = match self {
            Rewrite::Before(part) => 0..search(&lexical, part, budget)?.unwrap_or(0),
            Rewrite::After(part) => {
                let found = search(&lexical, part, budget)?;
                found.map_or(0..0, |start| start + part.needle().len()..lexical.len())
            }
            Rewrite::Substring(positions) => {
                offset(&lexical, positions.start)..offset(&lexical, positions.end)
            }
            Rewrite::LowerCase => {
                return in_case(&lexical, <[u8]>::to_ascii_lowercase, str::to_lowercase, budget);
            }
            Rewrite::UpperCase => {
                return in_case(&lexical, <[u8]>::to_ascii_uppercase, str::to_uppercase, budget);
            }
        };
        Ok(Some(match lexical {
            Cow::Borrowed(whole) => Cow::Borrowed(&whole[kept]),
            Cow::Owned(mut whole) => {
                whole.truncate(kept.end);
                whole.drain(..kept.start);
                Cow::Owned(whole)
            }
        }))
    }
}

/// Where the character at a position begins, or the end of a shorter text.
fn offset(text: &[u8], position: usize) -> usize {
    if position >= text.len() {
        return text.len();
    }
    let mut starts = (0..text.len()).filter(|at| text[*at] & 0xc0 != 0x80);
    starts.nth(position).unwrap_or(text.len())
}

fn in_case<'t>(
    text: &[u8],
    of_ascii: fn(&[u8]) -> Vec<u8>,
    of_unicode: fn(&str) -> String,
    budget: &dyn Budget,
) -> Result<Option<Cow<'t, [u8]>>, Error> {
    if text.is_ascii() {
        budget.reserve(text.len())?;
        return Ok(Some(of_ascii(text).into()));
    }
    // A character takes up to three times its bytes in the other case.
    budget.reserve(3 * text.len())?;
    budget.work(text.len() * LOOKUP_STEPS)?;
    Ok(str::from_utf8(text).ok().map(|text| of_unicode(text).into_bytes().into()))
}
