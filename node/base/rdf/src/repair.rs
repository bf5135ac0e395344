//! The nearest valid spelling of an IRI or a language tag. Equal texts get equal spellings, so
//! links between facts survive.

use oxrdf::{Literal, NamedNodeRef};
use std::borrow::Cow;

/// The longest part of a language tag.
const SUBTAG_BYTES_MAX: usize = 8;

/// The parts of a language tag that may keep their meaning. BCP 47's registry has no tag with more.
const PUBLIC_SUBTAGS_MAX: usize = 8;

/// Whether the grammars of Turtle and SPARQL forbid a character between angle brackets.
pub fn is_forbidden_in_iri(c: char) -> bool {
    matches!(c, '\0'..=' ' | '<' | '>' | '"' | '{' | '}' | '|' | '^' | '`' | '\\')
}

/// Makes an IRI with a scheme valid by RFC 3987, by percent-encoding.
pub fn iri(iri: &str) -> String {
    let fragment = iri.find('#');
    let is_escape = |at: usize| {
        iri.as_bytes().get(at + 1..at + 3).is_some_and(|two| two.iter().all(u8::is_ascii_hexdigit))
    };
    let nearest = percent_encoded(iri, |at, c| match c {
        '%' => !is_escape(at),
        '#' => Some(at) != fragment,
        _ => {
            is_forbidden_in_iri(c) || matches!(c, '[' | ']') || c.is_control() || is_unassignable(c)
        }
    });
    if NamedNodeRef::new(&nearest).is_ok() {
        return nearest;
    }

    // The fault is a rare one, such as a port with letters.
    let colon = iri.find(':');
    percent_encoded(iri, |at, c| {
        Some(at) > colon && !c.is_ascii_alphanumeric() && !matches!(c, '-' | '.' | '_')
    })
}

/// Whether a character is for private use, or one of the specials, such as U+FFFD.
fn is_unassignable(c: char) -> bool {
    matches!(
        c,
        '\u{E000}'..='\u{F8FF}' | '\u{FDD0}'..='\u{FDEF}' | '\u{FFF0}'..='\u{FFFF}' | '\u{F0000}'..
    )
}

/// Encodes the characters that a function chooses by their offset.
pub fn percent_encoded(text: &str, is_chosen: impl Fn(usize, char) -> bool) -> String {
    let mut encoded = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        if is_chosen(at, c) {
            encoded.extend(c.encode_utf8(&mut [0; 4]).bytes().map(|byte| format!("%{byte:02X}")));
        } else {
            encoded.push(c);
        }
    }
    encoded
}

/// Makes a language tag valid by BCP 47. `en_US` becomes `en-us`, and what remains invalid becomes
/// private: `zh-classical` is `zh-x-classica-l`. None if the text has no letter or digit.
pub fn language_tag(text: &str) -> Option<String> {
    let text = text.to_ascii_lowercase();
    let parts = Vec::from_iter(
        text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|part| !part.is_empty()),
    );
    let is_valid = |tag: &str| Literal::new_language_tagged_literal("", tag).is_ok();
    if parts.is_empty() || is_valid(&parts.join("-")) {
        return Some(parts.join("-")).filter(|tag| !tag.is_empty());
    }

    let public = (1..parts.len().min(PUBLIC_SUBTAGS_MAX))
        .rfind(|count| is_valid(&parts[..*count].join("-")));
    let mut tag = public.map_or("und".to_owned(), |count| parts[..count].join("-")) + "-x";
    let private = parts[public.unwrap_or(0)..]
        .iter()
        .flat_map(|part| part.as_bytes().chunks(SUBTAG_BYTES_MAX));
    for subtag in private {
        tag.push('-');
        tag.extend(subtag.iter().map(|c| char::from(*c)));
    }
    Some(tag)
}

/// The text with `\uFFFD` for each `\uXXXX` that is half of a character and lacks its other half.
/// Every byte keeps its offset.
pub fn without_lone_surrogates(text: &[u8]) -> Cow<'_, [u8]> {
    let unit = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix(b"\\u")?;
        u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
    };
    let (mut repaired, mut at) = (Cow::Borrowed(text), 0);
    while let Some(found) = text.get(at..).and_then(|rest| memchr::memchr(b'\\', rest)) {
        at += found;
        match (unit(at), unit(at + 6)) {
            (Some(0xD800..0xDC00), Some(0xDC00..0xE000)) => at += 6,
            (Some(0xD800..0xE000), _) => repaired.to_mut()[at + 2..at + 6].copy_from_slice(b"FFFD"),
            _ => {}
        }
        at += 2;
    }
    repaired
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_language_tag_keeps_its_valid_beginning() {
        let table = [
            ("en_US", Some("en-us")),
            ("zh-classical", Some("zh-x-classica-l")),
            ("de-DE-1", Some("de-de-x-1")),
            ("12", Some("und-x-12")),
            ("e", Some("und-x-e")),
            (" -", None),
        ];
        for (odd, repaired) in table {
            assert_eq!(language_tag(odd).as_deref(), repaired);
        }
    }

    #[test]
    fn only_a_surrogate_without_its_other_half_is_replaced() {
        let repaired = without_lone_surrogates(br"\uD83D\uDE00 \uDE00\uD83D \\uD83D \");
        assert_eq!(*repaired, *br"\uD83D\uDE00 \uFFFD\uFFFD \\uD83D \");
    }
}
