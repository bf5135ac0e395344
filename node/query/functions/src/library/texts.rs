//! Functions that measure, search, cut and join texts. Positions count characters, from 1.

use super::{casts, plain};
use crate::Name::Keyword;
use crate::budget::{
    Budget, Context, Error, OrTypeError, Stopped, append, chunks, make_room, reserve_term,
};
use crate::function::Function;
use crate::kernel::KernelKind;
use crate::values::{Cell, Number};
use memchr::memmem::Finder;
use oxrdf::{Literal, LiteralRef};

pub static FUNCTIONS: &[Function] = &[
    plain(Keyword("STRLEN"), 1..=1, LENGTH, length).with_kernel(KernelKind::Length),
    plain(iri!(fn: "string-length"), 1..=1, LENGTH, length).with_kernel(KernelKind::Length),
    plain(Keyword("CONTAINS"), 2..=2, CONTAINS, contains).with_kernel(KernelKind::Contains),
    plain(iri!(fn: "contains"), 2..=2, CONTAINS, contains).with_kernel(KernelKind::Contains),
    plain(Keyword("STRSTARTS"), 2..=2, STARTS, starts_with).with_kernel(KernelKind::StartsWith),
    plain(iri!(fn: "starts-with"), 2..=2, STARTS, starts_with).with_kernel(KernelKind::StartsWith),
    plain(Keyword("STRENDS"), 2..=2, ENDS, ends_with).with_kernel(KernelKind::EndsWith),
    plain(iri!(fn: "ends-with"), 2..=2, ENDS, ends_with).with_kernel(KernelKind::EndsWith),
    plain(Keyword("SUBSTR"), 2..=3, SUBSTRING, substring).with_kernel(KernelKind::Substring),
    plain(iri!(fn: "substring"), 2..=3, SUBSTRING, substring).with_kernel(KernelKind::Substring),
    plain(Keyword("STRBEFORE"), 2..=2, BEFORE, before).with_kernel(KernelKind::Before),
    plain(iri!(fn: "substring-before"), 2..=2, BEFORE, before).with_kernel(KernelKind::Before),
    plain(Keyword("STRAFTER"), 2..=2, AFTER, after).with_kernel(KernelKind::After),
    plain(iri!(fn: "substring-after"), 2..=2, AFTER, after).with_kernel(KernelKind::After),
    plain(
        Keyword("CONCAT"),
        0..=usize::MAX,
        "the texts joined, with their language if all have the same",
        concat,
    ),
    plain(
        iri!(fn: "concat"),
        0..=usize::MAX,
        "the arguments cast to `xsd:string` and joined",
        concat_values,
    ),
    plain(iri!(fn: "compare"), 2..=2, "-1, 0 or 1, by the code points of two texts", |a, _| {
        Ok(Cell::Integer(text(&a[0])?.value().cmp(text(&a[1])?.value()) as i64))
    }),
    plain(
        iri!(fn: "codepoint-equal"),
        2..=2,
        "whether two texts have the same characters",
        |a, _| Ok((text(&a[0])?.value() == text(&a[1])?.value()).into()),
    ),
    plain(
        Keyword("LANGMATCHES"),
        2..=2,
        "whether a language tag is in a range, such as `\"en\"` or `\"*\"`",
        |a, _| Ok(language_matches(simple(&a[0])?.as_bytes(), simple(&a[1])?.as_bytes()).into()),
    ),
];

const LENGTH: &str = "the number of characters";
const CONTAINS: &str = "whether the first text contains the second";
const STARTS: &str = "whether the first text starts with the second";
const ENDS: &str = "whether the first text ends with the second";
const SUBSTRING: &str = "the characters from a position, counted from 1, up to a length";
const BEFORE: &str = "the first text before the first occurrence of the second";
const AFTER: &str = "the first text after the first occurrence of the second";

/// The steps for each byte that is searched or searched for, at worst.
pub const SEARCH_STEPS: usize = 2;

/// A text of this length is too short for vector instructions, and is searched fastest by a plain
/// loop.
const SHORT_BYTES: usize = 24;

/// The positions that are searched between two calls of [`Budget::work`].
const SEARCH_WINDOW: usize = 1 << 20;

fn length<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    Ok(Cell::Integer(text(&arguments[0])?.value().chars().count() as i64))
}

/// The number of characters of a text in UTF-8.
#[inline]
pub fn count_characters(bytes: &[u8]) -> usize {
    if bytes.is_ascii() {
        bytes.len()
    } else {
        bytes.iter().filter(|byte| **byte & 0xc0 != 0x80).count()
    }
}

fn contains<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let (text, part) = compatible(arguments)?;
    Ok(find(text, part, cx)?.is_some().into())
}

fn starts_with<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    compatible(arguments).map(|(text, part)| text.starts_with(part).into())
}

fn ends_with<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    compatible(arguments).map(|(text, part)| text.ends_with(part).into())
}

fn before<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let (text, part) = compatible(arguments)?;
    let Some(start) = find(text, part, cx)? else { return Ok("".into()) };
    slice(&arguments[0], 0..start, cx)
}

fn after<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let (text, part) = compatible(arguments)?;
    let Some(start) = find(text, part, cx)? else { return Ok("".into()) };
    slice(&arguments[0], start + part.len()..text.len(), cx)
}

/// Two texts of which the second has no language, or that of the first (SPARQL 1.2, 17.4.3.1).
fn compatible<'c>(arguments: &'c [Cell<'_>]) -> Result<(&'c str, &'c str), Error> {
    let first = text(&arguments[0])?;
    let second = text(&arguments[1])?;
    let fits = second.language().is_none() || same_language(first, second);
    fits.then_some((first.value(), second.value())).or_type_error()
}

fn same_language(a: LiteralRef<'_>, b: LiteralRef<'_>) -> bool {
    a.language() == b.language() && a.direction() == b.direction()
}

fn find(text: &str, part: &str, budget: &dyn Budget) -> Result<Option<usize>, Stopped> {
    if part.len() > text.len() {
        return Ok(None);
    }
    if text.len() <= SHORT_BYTES {
        return Ok(search_short(text.as_bytes(), part.as_bytes()));
    }
    budget.work(part.len() * SEARCH_STEPS)?;
    search(text.as_bytes(), &Finder::new(part), budget)
}

/// The offset of the first occurrence of a part. It takes linear time, in windows that overlap by
/// the length of the part.
#[inline]
pub fn search(
    text: &[u8],
    part: &Finder<'_>,
    budget: &dyn Budget,
) -> Result<Option<usize>, Stopped> {
    if text.len() <= SHORT_BYTES {
        budget.work(SHORT_BYTES)?;
        return Ok(search_short(text, part.needle()));
    }
    let overlap = part.needle().len();
    let stride = SEARCH_WINDOW.max(overlap);
    let mut start = 0;
    loop {
        let end = text.len().min(start + stride + overlap);
        budget.work((end - start) * SEARCH_STEPS)?;
        let found = part.find(&text[start..end]);
        if found.is_some() || end == text.len() {
            return Ok(found.map(|at| start + at));
        }
        start += stride;
    }
}

#[inline]
fn search_short(text: &[u8], part: &[u8]) -> Option<usize> {
    let Some(first) = part.first() else { return Some(0) };
    text.windows(part.len()).position(|window| window[0] == *first && window == part)
}

/// The characters at the positions `p` with `round(start) <= p < round(start) + round(length)`.
fn substring<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let rounded = |cell: &Cell<'_>| match cell.integer() {
        Some(integer) => Ok(integer as f64),
        None => cell.number().map(|number| Number::rounded(number).to_double()).or_type_error(),
    };
    let text = text(&arguments[0])?.value();
    let first = rounded(&arguments[1])?;
    let beyond =
        arguments.get(2).map(rounded).transpose()?.map_or(f64::INFINITY, |length| first + length);
    if first.is_nan() || beyond.is_nan() {
        return slice(&arguments[0], 0..0, cx);
    }
    let first = first.max(1.0);
    let start = skip(text, (first - 1.0) as usize, cx)?;
    let end = start + skip(&text[start..], (beyond - first) as usize, cx)?;
    slice(&arguments[0], start..end, cx)
}

/// The bytes of the first characters of a text, or of all if it has fewer.
fn skip(text: &str, mut characters: usize, budget: &dyn Budget) -> Result<usize, Stopped> {
    if characters >= text.len() {
        return Ok(text.len());
    }
    for chunk in chunks(text, 1, budget) {
        let (offset, chunk) = chunk?;
        if let Some((at, _)) = chunk.char_indices().nth(characters) {
            return Ok(offset + at);
        }
        characters -= chunk.chars().count();
    }
    Ok(text.len())
}

fn concat<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let Some(first) = arguments.first().map(text).transpose()? else { return Ok("".into()) };
    let mut bytes = 0;
    let mut has_one_language = true;
    for argument in arguments {
        let text = text(argument)?;
        bytes += text.value().len();
        has_one_language &= same_language(first, text);
    }
    let mut joined = String::new();
    make_room(&mut joined, bytes, cx)?;
    joined.extend(arguments.iter().filter_map(Cell::literal).map(LiteralRef::value));
    if has_one_language { like(first, joined, cx) } else { Ok(joined.into()) }
}

fn concat_values<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let mut joined = String::new();
    for argument in arguments {
        cx.work(argument.steps())?;
        append(&mut joined, &casts::to_text(argument)?, cx)?;
    }
    Ok(joined.into())
}

/// Basic filtering (RFC 4647, 3.3.1).
pub fn language_matches(tag: &[u8], range: &[u8]) -> bool {
    if range == b"*" {
        return !tag.is_empty();
    }
    let Some((start, rest)) = tag.split_at_checked(range.len()) else { return false };
    start.eq_ignore_ascii_case(range) && matches!(rest.first(), None | Some(b'-'))
}

/// An argument that must be a string, with or without a language.
pub fn text<'c>(cell: &'c Cell<'_>) -> Result<LiteralRef<'c>, Error> {
    cell.text().or_type_error()
}

/// An argument that must be a string without a language.
pub fn simple<'c>(cell: &'c Cell<'_>) -> Result<&'c str, Error> {
    cell.simple().or_type_error()
}

/// A copy of a text, as a string without a language.
pub fn copied<'a>(text: &str, budget: &dyn Budget) -> Result<Cell<'a>, Error> {
    reserve_term(text.len(), budget)?;
    Ok(text.to_owned().into())
}

/// Some bytes of a string, in its language. They are copied only if the cell owns them.
pub fn slice<'a>(
    cell: &Cell<'a>,
    bytes: std::ops::Range<usize>,
    budget: &dyn Budget,
) -> Result<Cell<'a>, Error> {
    if let Some(oxrdf::TermRef::Literal(whole)) = cell.borrowed() {
        let part = &whole.value()[bytes];
        let literal = match (whole.language(), whole.direction()) {
            (Some(tag), Some(direction)) => {
                LiteralRef::new_directional_language_tagged_literal_unchecked(part, tag, direction)
            }
            (Some(tag), None) => LiteralRef::new_language_tagged_literal_unchecked(part, tag),
            (None, _) => LiteralRef::new_simple_literal(part),
        };
        return Ok(Cell::Borrowed(literal.into()));
    }
    let whole = text(cell)?;
    reserve_term(bytes.len(), budget)?;
    like(whole, whole.value()[bytes].to_owned(), budget)
}

/// A new text in the language of another.
pub fn like<'a>(
    model: LiteralRef<'_>,
    mut text: String,
    budget: &dyn Budget,
) -> Result<Cell<'a>, Error> {
    let Some(tag) = model.language() else { return Ok(text.into()) };
    crate::budget::check_term(text.len() + tag.len())?;
    budget.reserve(tag.len())?;
    text.shrink_to_fit();
    let literal = match model.direction() {
        Some(direction) => {
            Literal::new_directional_language_tagged_literal_unchecked(text, tag, direction)
        }
        None => Literal::new_language_tagged_literal_unchecked(text, tag),
    };
    Ok(Cell::Owned(literal.into()))
}
