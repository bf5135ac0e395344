//! A shortcut for the lines that nearly all of a dump consists of: N-Triples and N-Quads without escapes, comments and triple terms.
//!
//! It accepts only what the library accepts, with the same result. All other lines, and so all errors, are the library's.

use super::Quad;
use beam_wire::term::{Term, XSD_STRING};
use memchr::{memchr, memchr_iter, memchr2};
use oxrdf::NamedNodeRef;

/// The fact of a line, which has no line break but at its end.
pub(super) fn parse(mut line: &str, has_graphs: bool) -> Option<Quad> {
    let rest = &mut line;
    let fact =
        [node(rest)?, Term::Iri(iri(rest)?.into()), if rest.starts_with('"') { literal(rest)? } else { node(rest)? }];
    let graph = if has_graphs && !rest.starts_with('.') { Some(node(rest)?) } else { None };
    matches!(*rest, ".\n" | ".\r\n").then_some(Quad { fact, graph })
}

/// Takes some bytes, and the one space or tab that must follow.
fn take<'a>(rest: &mut &'a str, bytes: usize) -> Option<&'a str> {
    let (taken, after) = rest.split_at_checked(bytes)?;
    *rest = after.strip_prefix([' ', '\t'])?;
    Some(taken)
}

/// Takes letters and digits, with hyphens and underscores among them.
fn word<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let bytes = rest.bytes().position(|c| !c.is_ascii_alphanumeric() && c != b'-' && c != b'_')?;
    take(rest, bytes).filter(|word| word.starts_with(|c| c != '-'))
}

fn node(rest: &mut &str) -> Option<Term> {
    let Some(label) = rest.strip_prefix("_:") else { return Some(Term::Iri(iri(rest)?.into())) };
    *rest = label;
    Some(Term::Blank(word(rest)?.into()))
}

fn iri<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let end = memchr(b'>', rest.as_bytes())?;
    let iri = take(rest, end + 1)?[..end].strip_prefix('<')?;
    (is_web_address(iri) || NamedNodeRef::new(iri).is_ok()).then_some(iri)
}

/// Whether it is an HTTP IRI of only unreserved ASCII characters, percent-encoded bytes, slashes and at most one `#`. Each of those is valid.
fn is_web_address(iri: &str) -> bool {
    /// 0 for the bytes that may be anywhere, 1 for `#`, 2 for the others.
    static WEIGHTS: [u8; 256] = {
        let (mut weights, mut c) = ([2; 256], 0u8);
        while c < 128 {
            if c.is_ascii_alphanumeric() || matches!(c, b'-' | b'.' | b'_' | b'~' | b'/' | b'%' | b'#') {
                weights[c as usize] = (c == b'#') as u8;
            }
            c += 1;
        }
        weights
    };
    let is_encoded =
        |at: usize| iri.as_bytes().get(at + 1..at + 3).is_some_and(|two| two.iter().all(u8::is_ascii_hexdigit));
    let rest = iri.strip_prefix("http://").or_else(|| iri.strip_prefix("https://"));
    rest.is_some_and(|rest| rest.bytes().map(|c| usize::from(WEIGHTS[usize::from(c)])).sum::<usize>() <= 1)
        && memchr_iter(b'%', iri.as_bytes()).all(is_encoded)
}

fn literal(rest: &mut &str) -> Option<Term> {
    let (lexical, after) = rest[1..].split_at(memchr2(b'"', b'\\', &rest.as_bytes()[1..])?);
    let (lexical, after) = (lexical.into(), after.strip_prefix('"')?);
    let term = if let Some(tag) = after.strip_prefix('@') {
        *rest = tag;
        Term::LangLiteral { lexical, language: language(word(rest)?)?, direction: None }
    } else if let Some(datatype) = after.strip_prefix("^^") {
        *rest = datatype;
        Term::Literal { lexical, datatype: iri(rest)?.into() }
    } else {
        *rest = after;
        return take(rest, 0).map(|_| Term::Literal { lexical, datatype: XSD_STRING.into() });
    };
    term.check().is_ok().then_some(term)
}

/// A language of two or three letters, perhaps with a region of two.
fn language(tag: &str) -> Option<String> {
    let (language, region) = tag.split_once('-').map_or((tag, None), |(language, region)| (language, Some(region)));
    let fits = |part: &str, most| (2..=most).contains(&part.len()) && part.bytes().all(|c| c.is_ascii_alphabetic());
    (fits(language, 3) && region.is_none_or(|region| fits(region, 2))).then(|| tag.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxrdfio::{RdfFormat, RdfParser};

    #[test]
    fn each_line_that_it_accepts_means_the_same_to_the_library() {
        let lines = [
            "<http://a.b0/c%2F#d> <https://e> _:f-1 .",
            "_:0a\t<urn:p%20q> \"x\"@en-GB <http://g/> .",
            "<x:s> <x:p> \"é\" _:g .",
            "<x:s> <x:p> \"\"^^<http://www.w3.org/1999/02/22-rdf-syntax-ns#langStrinG> .",
        ];
        let characters = ('\0'..'\u{81}').chain(['é', '\u{feff}', '\u{ffff}']).filter(|c| !"\r\n".contains(*c));
        let changes: Vec<String> = characters.map(String::from).chain([String::new(), "\\u0041".into()]).collect();
        for line in lines {
            assert!(parse(&format!("{line}\r\n"), true).is_some(), "{line}");
            for (from, to) in line.char_indices().flat_map(|(at, c)| [(at, at), (at, at + c.len_utf8())]) {
                for line in changes.iter().map(|change| format!("{}{change}{}\n", &line[..from], &line[to..])) {
                    for format in [RdfFormat::NTriples, RdfFormat::NQuads] {
                        let Some(ours) = parse(&line, format.supports_datasets()) else { continue };
                        let theirs = RdfParser::from_format(format)
                            .for_slice(&line)
                            .map(|quad| super::super::check(quad.ok()?, &Default::default()).ok());
                        assert_eq!(theirs.collect::<Vec<_>>(), [Some(ours)], "{line:?}");
                    }
                }
            }
        }
    }
}
