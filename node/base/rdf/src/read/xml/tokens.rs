//! Divides XML into tags, texts and references.
//!
//! Some text that is not well-formed passes, because files have it and its meaning is clear:
//! control characters, `<` in the value of an attribute, `]]>` in a text, and `--` in a comment.

use super::short;
use crate::prefixes;
use memchr::{memchr, memchr2, memchr3, memmem};

/// The bytes that show the kind of a token. They also hold the references to both halves of a
/// character.
const LOOKAHEAD_BYTES: usize = 24;

/// A piece of text, without its delimiters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token<'t> {
    /// A start tag: its name, and its attributes.
    Start(&'t str),
    /// A tag that starts and ends an element.
    Empty(&'t str),
    End(&'t str),
    Text(&'t str),
    CData(&'t str),
    Reference(Reference<'t>),
    Comment(&'t str),
    Instruction(&'t str),
    Doctype(&'t str),
}

/// What begins with `&`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reference<'t> {
    Character(char),
    /// The number is no character. This is the one that a pair of surrogates stands for, or else
    /// U+FFFD.
    Odd(char),
    Entity(&'t str),
    /// No name with a semicolon follows.
    Broken,
}

/// The length of the token with which a text begins. None if the text ends before the token.
/// `is_all`: no more text follows.
pub(super) fn length(text: &[u8], is_all: bool) -> Option<usize> {
    let through =
        |from: usize, end: &[u8]| Some(from + memmem::find(text.get(from..)?, end)? + end.len());
    match text {
        [] => None,
        _ if text.len() < LOOKAHEAD_BYTES && !is_all => None,
        [b'<', b'!', b'-', b'-', ..] => through(4, b"-->"),
        [b'<', b'!', b'[', ..] => through(3, b"]]>"),
        [b'<', b'!', ..] => doctype_bytes(text),
        [b'<', b'?', ..] => through(2, b"?>"),
        [b'<', ..] => tag_bytes(text),
        [b'&', ..] => reference_bytes(text, is_all),
        _ => memchr2(b'<', b'&', text).or(is_all.then_some(text.len())),
    }
}

/// The token with this text, which has the [`length`] of one.
pub(super) fn token(text: &str) -> Result<Token<'_>, String> {
    let within = |open: &str, close: &str| text.strip_prefix(open)?.strip_suffix(close);
    let token = match text.as_bytes() {
        [b'<', b'!', b'-', b'-', ..] => within("<!--", "-->").map(Token::Comment),
        [b'<', b'!', b'[', ..] => within("<![CDATA[", "]]>").map(Token::CData),
        [b'<', b'!', ..] => match text.split_at_checked("<!DOCTYPE".len()) {
            Some((open, rest)) if open.eq_ignore_ascii_case("<!DOCTYPE") => {
                rest.strip_suffix('>').map(Token::Doctype)
            }
            _ => None,
        },
        [b'<', b'?', ..] => within("<?", "?>").map(Token::Instruction),
        [b'<', b'/', ..] => within("</", ">").map(|name| Token::End(name.trim_ascii_end())),
        [b'<', ..] => {
            within("<", "/>").map(Token::Empty).or_else(|| within("<", ">").map(Token::Start))
        }
        [b'&', ..] => Some(Token::Reference(reference(text))),
        _ => Some(Token::Text(text)),
    };
    token.ok_or_else(|| format!("`{}` is no tag, comment, CDATA section or DOCTYPE", short(text)))
}

/// The length of a tag or a declaration, in which `>` may stand between quotes.
pub(super) fn tag_bytes(text: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        at += memchr3(b'>', b'"', b'\'', &text[at..])?;
        if text[at] == b'>' {
            return Some(at + 1);
        }
        at += 2 + memchr(text[at], &text[at + 1..])?;
    }
}

fn doctype_bytes(text: &[u8]) -> Option<usize> {
    let (mut at, mut is_in_subset) = (2, false);
    loop {
        let rest = &text[at..];
        is_in_subset = rest.starts_with(b"[") || (is_in_subset && !rest.starts_with(b"]"));
        at += match rest {
            [] => return None,
            [b'>', ..] if !is_in_subset => return Some(at + 1),
            [quote @ (b'"' | b'\''), after @ ..] => 2 + memchr(*quote, after)?,
            [b'<', b'!', b'-', b'-', after @ ..] => 7 + memmem::find(after, b"-->")?,
            [b'<', b'?', after @ ..] => 4 + memmem::find(after, b"?>")?,
            _ => 1,
        };
    }
}

fn reference_bytes(text: &[u8], is_all: bool) -> Option<usize> {
    let one = |text: &[u8]| {
        let is_end = |c: &u8| c.is_ascii() && !c.is_ascii_alphanumeric() && !b"#:_-.".contains(c);
        let end = 1 + text.iter().skip(1).position(is_end)?;
        Some(if text[end] == b';' { end + 1 } else { 1 })
    };
    let first = one(text).or(is_all.then_some(1))?;
    let unit = |text: &[u8]| number(str::from_utf8(text).ok()?);
    if !matches!(unit(&text[..first]), Some(0xD800..0xDC00)) {
        return Some(first);
    }
    let second = one(&text[first..])
        .filter(|bytes| matches!(unit(&text[first..][..*bytes]), Some(0xDC00..0xE000)));
    Some(first + second.unwrap_or(0))
}

/// Takes the reference with which a whole value begins.
pub(super) fn take_reference<'t>(rest: &mut &'t str) -> Reference<'t> {
    let (own, after) = rest.split_at(reference_bytes(rest.as_bytes(), true).unwrap_or(1));
    *rest = after;
    reference(own)
}

fn reference(text: &str) -> Reference<'_> {
    let Some(name) = text.strip_prefix('&').and_then(|rest| rest.strip_suffix(';')) else {
        return Reference::Broken;
    };
    if !name.starts_with('#') {
        return Reference::Entity(name);
    }
    match Option::<Vec<u32>>::from_iter(text.split_inclusive(';').map(number)).as_deref() {
        Some([code]) => match char::from_u32(*code).filter(|c| *c != '\0') {
            Some(character) => Reference::Character(character),
            None => Reference::Odd(char::REPLACEMENT_CHARACTER),
        },
        Some([high, low]) => {
            let joined = char::decode_utf16([*high as u16, *low as u16]).flatten().next();
            Reference::Odd(joined.unwrap_or(char::REPLACEMENT_CHARACTER))
        }
        _ => Reference::Broken,
    }
}

/// The number in `&#233;` or `&#xE9;`.
fn number(reference: &str) -> Option<u32> {
    let digits = reference.strip_prefix("&#")?.strip_suffix(';')?;
    digits
        .strip_prefix('x')
        .map_or_else(|| digits.parse().ok(), |digits| u32::from_str_radix(digits, 16).ok())
}

/// Takes a name, after white space. The name is empty if something else follows.
pub(super) fn take_name<'t>(rest: &mut &'t str) -> &'t str {
    let text = rest.trim_ascii_start();
    let end = text.find(|c| !is_name_char(c) && !matches!(c, ':' | '.')).unwrap_or(text.len());
    *rest = &text[end..];
    &text[..end]
}

/// Takes a text in quotes of either kind, after white space.
pub(super) fn take_quoted<'t>(rest: &mut &'t str) -> Option<&'t str> {
    let text = rest.trim_ascii_start();
    let quote = text.chars().next().filter(|c| matches!(c, '"' | '\''))?;
    let (value, after) = text[1..].split_once(quote)?;
    *rest = after;
    Some(value)
}

/// Takes the name of an attribute, and its value as it is written. None at the end of the tag.
pub(super) fn take_attribute<'t>(rest: &mut &'t str) -> Result<Option<(&'t str, &'t str)>, String> {
    let written = rest.trim_ascii_start();
    if written.is_empty() {
        return Ok(None);
    }
    let name = take_name(rest);
    let value =
        rest.trim_ascii_start().strip_prefix('=').filter(|_| !name.is_empty()).and_then(|after| {
            *rest = after;
            take_quoted(rest)
        });
    let value = value.ok_or_else(|| {
        format!("an attribute is written as name=\"value\", not as {}", short(written))
    })?;
    Ok(Some((name, value)))
}

/// Whether a text is a name of XML without a colon.
pub(super) fn is_local_name(text: &str) -> bool {
    text.starts_with(|c| is_letter(c) || c == '_')
        && text.chars().all(|c| is_name_char(c) || c == '.')
}

/// The names of XML have the letters of Turtle, with those that [`prefixes::is_letter`] leaves out.
fn is_letter(c: char) -> bool {
    prefixes::is_letter(c) || matches!(c, '\u{FF01}'..='\u{FF65}' | '\u{10000}'..='\u{EFFFF}')
}

fn is_name_char(c: char) -> bool {
    prefixes::is_name_char(c) || is_letter(c)
}
