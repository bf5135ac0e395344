//! A shortcut for the lines that nearly all of a dump consists of: N-Triples and N-Quads without
//! comments, triple terms, and escapes in IRIs.
//!
//! It accepts only what the library accepts, with the same result. All other lines, and so all
//! errors, are the library's. A line is first divided into words, so that a caller who has seen a
//! word before need not make its term again.

use super::Quad;
use beam_wire::term::{Term, XSD_STRING};
use memchr::{memchr, memchr_iter, memchr2};
use oxrdf::NamedNodeRef;

/// The texts of the terms of a fact. Each has the form that its place demands, but may still be
/// invalid.
pub(crate) struct Words<'t> {
    pub fact: [&'t str; 3],
    pub graph: Option<&'t str>,
}

impl Words<'_> {
    pub(super) fn into_quad(self) -> Option<Quad> {
        let [subject, predicate, object] = self.fact;
        let fact = [term(subject)?, term(predicate)?, term(object)?];
        match self.graph {
            Some(graph) => Some(Quad { fact, graph: Some(term(graph)?) }),
            None => Some(Quad { fact, graph: None }),
        }
    }
}

/// Divides a line, which has no line break but at its end.
pub(super) fn words(mut line: &str, has_graphs: bool) -> Option<Words<'_>> {
    let rest = &mut line;
    let subject = take(rest, node_bytes)?;
    let predicate = take(rest, iri_bytes)?;
    let object =
        take(
            rest,
            |text| if text.starts_with(b"\"") { literal_bytes(text) } else { node_bytes(text) },
        )?;
    let graph =
        if has_graphs && !rest.starts_with('.') { Some(take(rest, node_bytes)?) } else { None };
    matches!(*rest, ".\n" | ".\r\n").then_some(Words { fact: [subject, predicate, object], graph })
}

/// Takes a word, and the one space or tab that must follow.
fn take<'t>(rest: &mut &'t str, bytes: impl Fn(&[u8]) -> Option<usize>) -> Option<&'t str> {
    let (word, after) = rest.split_at_checked(bytes(rest.as_bytes())?)?;
    *rest = after.strip_prefix([' ', '\t'])?;
    Some(word)
}

/// The length of letters and digits, with hyphens and underscores among them.
fn name_bytes(text: &[u8]) -> Option<usize> {
    let bytes = text.iter().position(|c| !c.is_ascii_alphanumeric() && *c != b'-' && *c != b'_')?;
    (bytes > 0 && text[0] != b'-').then_some(bytes)
}

fn node_bytes(text: &[u8]) -> Option<usize> {
    match text {
        [b'_', b':', label @ ..] => Some(2 + name_bytes(label)?),
        _ => iri_bytes(text),
    }
}

fn iri_bytes(text: &[u8]) -> Option<usize> {
    Some(2 + memchr(b'>', text.strip_prefix(b"<")?)?)
}

fn literal_bytes(text: &[u8]) -> Option<usize> {
    let quoted = quoted_bytes(text)?;
    match &text[quoted..] {
        [b'@', tag @ ..] => Some(quoted + 1 + name_bytes(tag)?),
        [b'^', b'^', datatype @ ..] => Some(quoted + 2 + iri_bytes(datatype)?),
        _ => Some(quoted),
    }
}

/// The length of a string with both its quotes.
pub(crate) fn quoted_bytes(text: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        at += memchr2(b'"', b'\\', text.get(at..)?)?;
        if text[at] == b'"' {
            return Some(at + 1);
        }
        at += 2;
    }
}

/// The term of one of the [`Words`], if it is valid.
pub(crate) fn term(word: &str) -> Option<Term> {
    match word.strip_prefix("_:") {
        Some(label) => Some(Term::Blank(label.into())),
        None if word.starts_with('"') => literal(word),
        None => Some(Term::Iri(iri(word)?.into())),
    }
}

fn iri(word: &str) -> Option<&str> {
    let iri = &word[1..word.len() - 1];
    (is_web_address(iri) || NamedNodeRef::new(iri).is_ok()).then_some(iri)
}

/// Whether it is an HTTP IRI of only unreserved ASCII characters, percent-encoded bytes, slashes
/// and at most one `#`. Each of those is valid.
pub(super) fn is_web_address(iri: &str) -> bool {
    /// 0 for the bytes that may be anywhere, 1 for `#`, 2 for the others.
    static WEIGHTS: [u8; 256] = {
        let (mut weights, mut c) = ([2; 256], 0u8);
        while c < 128 {
            if c.is_ascii_alphanumeric()
                || matches!(c, b'-' | b'.' | b'_' | b'~' | b'/' | b'%' | b'#')
            {
                weights[c as usize] = (c == b'#') as u8;
            }
            c += 1;
        }
        weights
    };
    let is_encoded = |at: usize| {
        iri.as_bytes().get(at + 1..at + 3).is_some_and(|two| two.iter().all(u8::is_ascii_hexdigit))
    };
    let rest = iri.strip_prefix("http://").or_else(|| iri.strip_prefix("https://"));
    rest.is_some_and(|rest| {
        rest.bytes().map(|c| usize::from(WEIGHTS[usize::from(c)])).sum::<usize>() <= 1
    }) && memchr_iter(b'%', iri.as_bytes()).all(is_encoded)
}

fn literal(word: &str) -> Option<Term> {
    let (quoted, after) = word.split_at(quoted_bytes(word.as_bytes())?);
    let lexical = unescaped(&quoted[1..quoted.len() - 1])?;
    let term = if let Some(tag) = after.strip_prefix('@') {
        Term::LangLiteral { lexical, language: language(tag)?, direction: None }
    } else if let Some(datatype) = after.strip_prefix("^^") {
        Term::Literal { lexical, datatype: iri(datatype)?.into() }
    } else {
        return Some(Term::Literal { lexical, datatype: XSD_STRING.into() });
    };
    term.check().is_ok().then_some(term)
}

fn unescaped(mut rest: &str) -> Option<String> {
    let mut text = String::with_capacity(rest.len());
    while let Some(at) = memchr(b'\\', rest.as_bytes()) {
        text.push_str(&rest[..at]);
        let (character, bytes) = match &rest.as_bytes()[at + 1..] {
            [b't', ..] => ('\t', 2),
            [b'n', ..] => ('\n', 2),
            [b'r', ..] => ('\r', 2),
            [same @ (b'"' | b'\'' | b'\\'), ..] => (char::from(*same), 2),
            [b'u', digits @ ..] => (character(digits.get(..4)?)?, 6),
            [b'U', digits @ ..] => (character(digits.get(..8)?)?, 10),
            _ => return None,
        };
        text.push(character);
        rest = &rest[at + bytes..];
    }
    text.push_str(rest);
    Some(text)
}

/// The character with these hexadecimal digits.
fn character(digits: &[u8]) -> Option<char> {
    let number = digits
        .iter()
        .try_fold(0, |number, digit| Some(number << 4 | char::from(*digit).to_digit(16)?));
    char::from_u32(number?)
}

/// A language of two or three letters, perhaps with a region of two.
fn language(tag: &str) -> Option<String> {
    let (language, region) =
        tag.split_once('-').map_or((tag, None), |(language, region)| (language, Some(region)));
    let fits = |part: &str, most| {
        (2..=most).contains(&part.len()) && part.bytes().all(|c| c.is_ascii_alphabetic())
    };
    (fits(language, 3) && region.is_none_or(|region| fits(region, 2)))
        .then(|| tag.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read::lines::{LineFormat, parse_line};

    fn parse(line: &str, has_graphs: bool) -> Option<Quad> {
        words(line, has_graphs)?.into_quad()
    }

    #[test]
    fn each_line_that_it_accepts_means_the_same_to_the_library() {
        let lines = [
            "<http://a.b0/c%2F#d> <https://e> _:f-1 .",
            "_:0a\t<urn:p%20q> \"x\"@en-GB <http://g/> .",
            "<x:s> <x:p> \"é\" _:g .",
            r#"<x:s> <x:p> "\t\"\\n\uD7fF\U0010FFFF\'\r\\"@de ."#,
            "<x:s> <x:p> \"\"^^<http://www.w3.org/1999/02/22-rdf-syntax-ns#langStrinG> .",
        ];
        let characters =
            ('\0'..'\u{81}').chain(['é', '\u{feff}', '\u{ffff}']).filter(|c| !"\r\n".contains(*c));
        let changes: Vec<String> =
            characters.map(String::from).chain([String::new(), "\\u0041".into()]).collect();
        for line in lines {
            assert!(parse(&format!("{line}\r\n"), true).is_some(), "{line}");
            for (from, to) in
                line.char_indices().flat_map(|(at, c)| [(at, at), (at, at + c.len_utf8())])
            {
                for line in changes
                    .iter()
                    .map(|change| format!("{}{change}{}\n", &line[..from], &line[to..]))
                {
                    for format in [LineFormat::NTriples, LineFormat::NQuads] {
                        let has_graphs = format == LineFormat::NQuads;
                        let Some(ours) = parse(&line, has_graphs) else { continue };
                        let theirs = parse_line(format, line.as_bytes(), &Default::default());
                        assert_eq!(theirs, Ok(vec![ours]), "{line:?}");
                    }
                }
            }
        }
    }
}
