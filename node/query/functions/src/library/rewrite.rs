//! Functions that change a text character by character. All of them work in chunks, so that they
//! can be stopped.

use super::plain;
use super::texts::{like, simple, text};
use crate::Name::Keyword;
use crate::budget::{Budget, Context, Error, append, chunks, make_room};
use crate::function::Function;
use crate::kernel::KernelKind;
use crate::values::Cell;
use foldhash::HashMap;
use std::collections::hash_map::Entry;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::{canonical_combining_class, decompose_compatible};

pub static FUNCTIONS: &[Function] = &[
    plain(Keyword("UCASE"), 1..=1, "the text in upper case", upper_case)
        .with_kernel(KernelKind::UpperCase),
    plain(iri!(fn: "upper-case"), 1..=1, "the text in upper case", upper_case)
        .with_kernel(KernelKind::UpperCase),
    plain(Keyword("LCASE"), 1..=1, "the text in lower case", lower_case)
        .with_kernel(KernelKind::LowerCase),
    plain(iri!(fn: "lower-case"), 1..=1, "the text in lower case", lower_case)
        .with_kernel(KernelKind::LowerCase),
    plain(Keyword("ENCODE_FOR_URI"), 1..=1, ENCODE, encode_for_uri),
    plain(iri!(fn: "encode-for-uri"), 1..=1, ENCODE, encode_for_uri),
    plain(
        iri!(fn: "iri-to-uri"),
        1..=1,
        "the text with the characters that no URI has percent-encoded",
        |a, cx| {
            percent_encode(
                &a[0],
                |byte| byte.is_ascii_graphic() && !br#"<>"{}|\^`"#.contains(&byte),
                cx,
            )
        },
    ),
    plain(
        iri!(fn: "escape-html-uri"),
        1..=1,
        "the text with all but printable ASCII percent-encoded",
        |a, cx| percent_encode(&a[0], |byte| (b' '..=b'~').contains(&byte), cx),
    ),
    plain(
        iri!(fn: "normalize-space"),
        1..=1,
        "the words of the text, with one space between them",
        normalize_space,
    ),
    plain(
        iri!(fn: "normalize-unicode"),
        1..=2,
        "the text in NFC, or in the form NFD, NFKC or NFKD",
        normalize_unicode,
    ),
    plain(iri!(fn: "translate"), 3..=3, TRANSLATE, translate),
];

const ENCODE: &str = "the text with all but `A-Z a-z 0-9 - _ . ~` percent-encoded";
const TRANSLATE: &str =
    "the text with each character of the second argument replaced by its counterpart in the third";

/// The steps for each byte whose character is looked up in a table.
pub const LOOKUP_STEPS: usize = 16;

/// The steps for each byte that is normalized.
const NORMALIZE_STEPS: usize = 64;

/// The combining marks in a row that can be normalized. They are sorted in one step, and no script
/// needs more than 30 (UAX 15).
const MARKS_MAX: usize = 10_000;

/// The characters on each side of a chunk that show whether a sigma in it ends a word. Only accents
/// and the like are skipped for that.
const SIGMA_CONTEXT: usize = 64;

fn upper_case<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let text = text(&arguments[0])?;
    let mut upper = String::new();
    make_room(&mut upper, text.value().len(), cx)?;
    for chunk in chunks(text.value(), LOOKUP_STEPS, cx) {
        let (_, chunk) = chunk?;
        if chunk.is_ascii() {
            append_ascii(&mut upper, chunk, str::make_ascii_uppercase, cx)?;
        } else {
            append(&mut upper, &chunk.to_uppercase(), cx)?;
        }
    }
    like(text, upper, cx)
}

fn lower_case<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let text = text(&arguments[0])?;
    let whole = text.value();
    let mut lower = String::new();
    make_room(&mut lower, whole.len(), cx)?;
    for chunk in chunks(whole, LOOKUP_STEPS, cx) {
        let (start, chunk) = chunk?;
        if chunk.is_ascii() {
            append_ascii(&mut lower, chunk, str::make_ascii_lowercase, cx)?;
            continue;
        }
        // Σ becomes ς at the end of a word and σ elsewhere, so the chunk is converted with its
        // neighbours. Both have the same length.
        let end = start + chunk.len();
        let before: usize =
            whole[..start].chars().rev().take(SIGMA_CONTEXT).map(char::len_utf8).sum();
        let after: usize = whole[end..].chars().take(SIGMA_CONTEXT).map(char::len_utf8).sum();
        let converted = whole[start - before..end + after].to_lowercase();
        let from = whole[start - before..start].to_lowercase().len();
        let to = converted.len() - whole[end..end + after].to_lowercase().len();
        append(&mut lower, &converted[from..to], cx)?;
    }
    like(text, lower, cx)
}

fn append_ascii(
    text: &mut String,
    more: &str,
    convert: fn(&mut str),
    budget: &dyn Budget,
) -> Result<(), Error> {
    let start = text.len();
    append(text, more, budget)?;
    convert(&mut text[start..]);
    Ok(())
}

fn encode_for_uri<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    percent_encode(
        &arguments[0],
        |byte| byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte),
        cx,
    )
}

fn percent_encode<'a>(
    cell: &Cell<'_>,
    stays: impl Fn(u8) -> bool,
    budget: &dyn Budget,
) -> Result<Cell<'a>, Error> {
    let digit = |value: u8| char::from(b"0123456789ABCDEF"[usize::from(value)]);
    let mut encoded = String::new();
    for chunk in chunks(text(cell)?.value(), LOOKUP_STEPS, budget) {
        let (_, chunk) = chunk?;
        make_room(
            &mut encoded,
            chunk.bytes().map(|byte| if stays(byte) { 1 } else { 3 }).sum(),
            budget,
        )?;
        for byte in chunk.bytes() {
            if stays(byte) {
                encoded.push(char::from(byte));
            } else {
                encoded.extend(['%', digit(byte >> 4), digit(byte & 15)]);
            }
        }
    }
    Ok(encoded.into())
}

fn normalize_space<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let text = text(&arguments[0])?;
    like(text, collapse_spaces(text.value(), cx)?, cx)
}

/// The text without white space at its ends, and with one space for each other run of white space.
pub fn collapse_spaces(text: &str, budget: &dyn Budget) -> Result<String, Error> {
    let mut collapsed = String::new();
    make_room(&mut collapsed, text.len(), budget)?;
    let mut after_space = false;
    for chunk in chunks(text, LOOKUP_STEPS, budget) {
        for c in chunk?.1.chars() {
            let is_space = XML_SPACES.contains(&c);
            if !is_space {
                if after_space && !collapsed.is_empty() {
                    collapsed.push(' ');
                }
                collapsed.push(c);
            }
            after_space = is_space;
        }
    }
    Ok(collapsed)
}

/// White space as XML defines it.
pub const XML_SPACES: [char; 4] = [' ', '\t', '\n', '\r'];

fn normalize_unicode<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let text = text(&arguments[0])?;
    let form = arguments.get(1).map_or(Ok("NFC"), simple)?.trim_matches(XML_SPACES);
    let is = |name: &str| form.eq_ignore_ascii_case(name);
    let characters = text.value().chars();
    let normalized: &mut dyn Iterator<Item = char> = match () {
        () if is("NFC") => &mut characters.nfc(),
        () if is("NFD") => &mut characters.nfd(),
        () if is("NFKC") => &mut characters.nfkc(),
        () if is("NFKD") => &mut characters.nfkd(),
        () if is("") => &mut { characters },
        () => return Err(Error::Type),
    };
    check_marks(text.value(), cx)?;
    let mut result = String::new();
    make_room(&mut result, text.value().len(), cx)?;
    for c in normalized {
        cx.work(NORMALIZE_STEPS)?;
        append(&mut result, c.encode_utf8(&mut [0; 4]), cx)?;
    }
    like(text, result, cx)
}

fn check_marks(text: &str, budget: &dyn Budget) -> Result<(), Error> {
    let mut marks = 0;
    for chunk in chunks(text, NORMALIZE_STEPS, budget) {
        for c in chunk?.1.chars() {
            decompose_compatible(c, |part| {
                marks = if canonical_combining_class(part) == 0 { 0 } else { marks + 1 }
            });
            if marks > MARKS_MAX {
                let reason = format!(
                    "fn:normalize-unicode takes at most {MARKS_MAX} combining marks in a row"
                );
                return Err(Error::TooLarge(reason));
            }
        }
    }
    Ok(())
}

fn translate<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    /// An entry of the map, with the room that a growing hash table leaves.
    const ENTRY_BYTES: usize = 32;
    let original = text(&arguments[0])?;
    let mut counterparts = text(&arguments[2])?.value().chars();
    let mut map: HashMap<char, Option<char>> = HashMap::default();
    for chunk in chunks(text(&arguments[1])?.value(), LOOKUP_STEPS, cx) {
        for c in chunk?.1.chars() {
            let counterpart = counterparts.next();
            if let Entry::Vacant(entry) = map.entry(c) {
                cx.reserve(ENTRY_BYTES)?;
                entry.insert(counterpart);
            }
        }
    }
    let mut translated = String::new();
    make_room(&mut translated, original.value().len(), cx)?;
    for chunk in chunks(original.value(), LOOKUP_STEPS, cx) {
        for c in chunk?.1.chars().filter_map(|c| map.get(&c).copied().unwrap_or(Some(c))) {
            append(&mut translated, c.encode_utf8(&mut [0; 4]), cx)?;
        }
    }
    like(original, translated, cx)
}
