//! Repairs the odd terms of Turtle and N-Triples at which even a lenient parser stops, or which it
//! would misread. Their text is changed before it is parsed. All others are [repaired as
//! terms](super::odd_terms).

use super::odd_terms::LONE_SURROGATES;
use crate::convert::beginning;
use crate::repair;

/// The text of a statement or a line with such terms replaced. `repairs` gets a message for each.
pub(super) fn respelled(text: &[u8], repairs: &mut Vec<String>) -> Vec<u8> {
    let whole = repair::without_lone_surrogates(text);
    if *whole != *text {
        repairs.push(LONE_SURROGATES.into());
    }
    let Ok(mut rest) = str::from_utf8(&whole) else { return whole.into_owned() };

    let (mut output, mut follows_string) = (String::with_capacity(rest.len()), false);
    while !rest.is_empty() {
        let token;
        (token, rest) = rest.split_at(token_bytes(rest));
        let new = if follows_string { language_tag(token) } else { None }.or_else(|| iri(token));
        if let Some(new) = &new {
            repairs.push(format!(
                "replaced {} by {}",
                beginning(token),
                if new.is_empty() { "nothing" } else { beginning(new) }
            ));
        }
        output += new.as_deref().unwrap_or(token);
        follows_string = token.starts_with(['"', '\'']);
    }
    output.into_bytes()
}

/// The length of the comment, IRI, string or tag that a text begins with. Anything else is one
/// character, or two after a backslash.
fn token_bytes(text: &str) -> usize {
    let characters = |count| text.chars().take(count).map(char::len_utf8).sum();
    match text.as_bytes() {
        [b'#', ..] => text.find(['\n', '\r']).unwrap_or(text.len()),
        [b'<', b'<', ..] | [b'\\', ..] => characters(2),
        [b'<', ..] => text.find('>').map_or(text.len(), |at| at + 1),
        [b'@', tag @ ..] => {
            1 + tag
                .iter()
                .take_while(|c| c.is_ascii_alphanumeric() || matches!(c, b'-' | b'_'))
                .count()
        }
        [a @ (b'"' | b'\''), b, c, ..] if a == b && b == c => string_bytes(text, &text[..3]),
        [b'"' | b'\'', ..] => string_bytes(text, &text[..1]),
        _ => characters(1),
    }
}

fn string_bytes(text: &str, quotes: &str) -> usize {
    let mut at = quotes.len();
    while let Some(rest) = text.as_bytes().get(at..).filter(|rest| !rest.is_empty()) {
        if rest.starts_with(quotes.as_bytes()) {
            return at + quotes.len();
        }
        at += if rest[0] == b'\\' { 2 } else { 1 };
    }
    text.len()
}

/// Another spelling of a tag that the grammar does not allow, such as `@en_US`.
fn language_tag(token: &str) -> Option<String> {
    let whole = token.strip_prefix('@')?;
    let tag = whole.strip_suffix("--ltr").or(whole.strip_suffix("--rtl")).unwrap_or(whole);
    let is_word = |part: &str| !part.is_empty() && !part.contains('_');
    let begins_with_letters =
        tag.bytes().take_while(|c| *c != b'-').all(|c| c.is_ascii_alphabetic());
    if tag.split('-').all(is_word) && begins_with_letters {
        return None;
    }
    Some(
        repair::language_tag(tag)
            .map_or_else(String::new, |new| format!("@{new}{}", &whole[tag.len()..])),
    )
}

/// Another spelling of an absolute IRI that spaces would make relative, or whose backslash begins
/// no escape sequence.
fn iri(token: &str) -> Option<String> {
    let written = token.strip_prefix('<')?.strip_suffix('>')?;
    let iri = Some(written.trim()).filter(|iri| beam_iri::is_absolute(iri)).unwrap_or(written);
    let is_stray = |at: usize, c: char| c == '\\' && !iri[at + 1..].starts_with(['u', 'U']);
    Some(format!("<{}>", repair::percent_encoded(iri, is_stray))).filter(|new| new != token)
}
