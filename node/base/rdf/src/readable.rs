//! Terms as people read them: `42`, `Ada`, `Ada@en`, `foaf:name`. The formats for programs are in
//! [`super::write`].
//!
//! Two different terms never look the same: a string that could be taken for something else is in
//! quotes. What a terminal would obey or hide is written as an escape.

use super::prefixes::Prefixes;
use beam_wire::term::{Direction, Term, XSD, XSD_STRING};
use std::fmt::Write as _;

/// A term for people.
pub fn readable(term: &Term, prefixes: &Prefixes) -> String {
    write(term, prefixes, false)
}

/// The same with quotes around every text, and without prefixes.
pub(crate) fn in_quotes(term: &Term) -> String {
    write(term, &Prefixes::default(), true)
}

/// `inside`: whether the term is a part of a triple term, where every text needs quotes.
fn write(term: &Term, prefixes: &Prefixes, inside: bool) -> String {
    let text = |lexical: &str| if inside { quoted(lexical) } else { text(lexical, prefixes) };
    match term {
        Term::Iri(iri) => name(iri, prefixes),
        Term::Blank(label) => format!("_:{}", escaped(label)),
        Term::Literal { lexical, datatype } if datatype == XSD_STRING => {
            let looks_different = type_of(lexical).is_some() || ends_with_type(lexical);
            if looks_different { quoted(lexical) } else { text(lexical) }
        }
        Term::Literal { lexical, datatype } => match datatype.strip_prefix(XSD) {
            Some(datatype) if type_of(lexical) == Some(datatype) => lexical.clone(),
            _ => format!("{}^^{}", text(lexical), name(datatype, prefixes)),
        },
        Term::LangLiteral { lexical, language, direction } => {
            let direction = match direction {
                None => "",
                Some(Direction::Ltr) => "--ltr",
                Some(Direction::Rtl) => "--rtl",
            };
            format!("{}@{language}{direction}", text(lexical))
        }
        Term::Triple(parts) => {
            let [subject, predicate, object] =
                parts.each_ref().map(|part| write(part, prefixes, true));
            format!("<<( {subject} {predicate} {object} )>>")
        }
    }
}

/// Whether a terminal would obey this character, or show nothing: control characters, line ends,
/// marks that change the direction of the text, and blanks without width.
pub fn is_invisible(c: char) -> bool {
    let hidden = |c| {
        matches!(
            c,
            '\u{200B}' | '\u{2028}'..='\u{202E}' | '\u{2060}' | '\u{2066}'..='\u{2069}' | '\u{FEFF}'
        )
    };
    c.is_control() || hidden(c)
}

fn name(iri: &str, prefixes: &Prefixes) -> String {
    prefixes.shorten(iri).unwrap_or_else(|| format!("<{}>", escaped(iri)))
}

/// A lexical form, in quotes where it would be taken for an IRI, a blank node or a quoted text, or
/// where its ends would not be seen.
fn text(lexical: &str, prefixes: &Prefixes) -> String {
    let is_name = lexical
        .split_once(':')
        .is_some_and(|(prefix, _)| prefix == "_" || prefixes.contains(prefix));
    let has_ends = !lexical.is_empty() && lexical.trim() == lexical;
    let is_plain =
        has_ends && !is_name && !lexical.starts_with(['"', '<']) && !lexical.contains(is_invisible);
    if is_plain { lexical.to_owned() } else { quoted(lexical) }
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", escaped(&text.replace('\\', "\\\\").replace('"', "\\\"")))
}

/// A message that a terminal shows as it is, whatever it quotes. Line breaks and tabs stay.
pub fn printable(message: &str) -> String {
    let line = |line: &str| Vec::from_iter(line.split('\t').map(escaped)).join("\t");
    Vec::from_iter(message.split('\n').map(line)).join("\n")
}

/// The text with escapes for what is invisible, as Turtle has them.
fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' => out += "\\n",
            '\r' => out += "\\r",
            '\t' => out += "\\t",
            c if is_invisible(c) => {
                write!(out, "\\u{:04X}", u32::from(c)).expect("a string takes everything")
            }
            c => out.push(c),
        }
    }
    out
}

/// The datatype of XML Schema that a text without quotes stands for: that of numbers and booleans
/// in SPARQL, and dates.
fn type_of(text: &str) -> Option<&'static str> {
    if matches!(text, "true" | "false") {
        return Some("boolean");
    }
    let shape: String = text.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
    if let Some(rest) = shape.strip_prefix("0000-00-00") {
        let time = rest
            .strip_prefix("T00:00:00")
            .map(|rest| rest.strip_prefix('.').map_or(rest, |r| r.trim_start_matches('0')));
        let is_zone = |rest: &str| matches!(rest, "" | "Z" | "+00:00" | "-00:00");
        return match time {
            Some(zone) => is_zone(zone).then_some("dateTime"),
            None => is_zone(rest).then_some("date"),
        };
    }
    let number = shape.strip_prefix(['+', '-']).unwrap_or(&shape);
    let (mantissa, exponent) =
        number.split_once(['e', 'E']).map_or((number, None), |(m, e)| (m, Some(e)));
    let (whole, decimals) = mantissa
        .split_once('.')
        .map_or((mantissa, None), |(whole, decimals)| (whole, Some(decimals)));
    let is_digits = |text: &str| text.bytes().all(|c| c == b'0');
    let has_digits = is_digits(whole) && decimals.is_none_or(is_digits) && mantissa.contains('0');
    match (exponent, decimals) {
        _ if !has_digits => None,
        (Some(exponent), _) => {
            let exponent = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
            (!exponent.is_empty() && is_digits(exponent)).then_some("double")
        }
        (None, Some(decimals)) => (!decimals.is_empty()).then_some("decimal"),
        (None, None) => Some("integer"),
    }
}

/// Whether a text ends as one with a language or datatype does: `Ada@en`, `7^^xsd:byte`.
fn ends_with_type(text: &str) -> bool {
    let is_language = |tag: &str| {
        tag.starts_with(|c: char| c.is_ascii_alphabetic())
            && tag.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'-')
    };
    text.contains("^^") || text.rsplit_once('@').is_some_and(|(_, tag)| is_language(tag))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn typed(lexical: &str, datatype: &str) -> Term {
        Term::Literal { lexical: lexical.into(), datatype: format!("{XSD}{datatype}") }
    }

    fn tagged(lexical: &str) -> Term {
        Term::LangLiteral { lexical: lexical.into(), language: "en".into(), direction: None }
    }

    #[test]
    fn terms_are_short_and_never_ambiguous() {
        let iri = |iri: &str| Term::Iri(iri.into());
        let triple = [iri("urn:a"), iri("http://xmlns.com/foaf/0.1/name"), Term::string("Ada")];
        let cases = [
            (typed("42", "integer"), "42"),
            (Term::string("42"), "\"42\""),
            (typed("42", "byte"), "42^^xsd:byte"),
            (Term::string("42^^xsd:byte"), "\"42^^xsd:byte\""),
            (typed("-4.2", "decimal"), "-4.2"),
            (typed("4.", "decimal"), "4.^^xsd:decimal"),
            (typed("4.2E1", "double"), "4.2E1"),
            (typed("42", "double"), "42^^xsd:double"),
            (typed("NaN", "double"), "NaN^^xsd:double"),
            (Term::string("NaN"), "NaN"),
            (Term::string("e"), "e"),
            (Term::string("."), "."),
            (typed("true", "boolean"), "true"),
            (Term::string("true"), "\"true\""),
            (typed("1", "boolean"), "1^^xsd:boolean"),
            (typed("1815-12-10", "date"), "1815-12-10"),
            (typed("1815-12-10+01:00", "date"), "1815-12-10+01:00"),
            (typed("1815-12-10T07:30:00.25Z", "dateTime"), "1815-12-10T07:30:00.25Z"),
            (Term::string("1815-12-10"), "\"1815-12-10\""),
            (typed("1815", "gYear"), "1815^^xsd:gYear"),
            (Term::string("Ada"), "Ada"),
            (Term::string("Ada Lovelace, \"Countess\""), "Ada Lovelace, \"Countess\""),
            (tagged("Ada"), "Ada@en"),
            (Term::string("Ada@en"), "\"Ada@en\""),
            (Term::string("ada@example.org"), "ada@example.org"),
            (tagged("42"), "42@en"),
            (tagged("\"Ada\""), "\"\\\"Ada\\\"\"@en"),
            (Term::string(""), "\"\""),
            (Term::string(" Ada"), "\" Ada\""),
            (Term::string("Note: this"), "Note: this"),
            (Term::string("foaf:name"), "\"foaf:name\""),
            (iri("http://xmlns.com/foaf/0.1/name"), "foaf:name"),
            (iri("urn:a"), "<urn:a>"),
            (Term::string("<urn:a>"), "\"<urn:a>\""),
            (Term::Blank("b1".into()), "_:b1"),
            (Term::string("_:b1"), "\"_:b1\""),
            (Term::string("one\ntwo\\"), "\"one\\ntwo\\\\\""),
            (Term::string("\u{1b}[31mred\u{9b}0m"), "\"\\u001B[31mred\\u009B0m\""),
            (Term::string("abc\u{202e}fed"), "\"abc\\u202Efed\""),
            (Term::string("日本語"), "日本語"),
            (Term::Triple(Box::new(triple)), "<<( <urn:a> foaf:name \"Ada\" )>>"),
        ];
        let prefixes = Prefixes::common();
        for (i, (term, text)) in cases.iter().enumerate() {
            assert_eq!(readable(term, &prefixes), *text, "{term:?}");
            assert!(
                cases[..i].iter().all(|(_, other)| other != text),
                "{text} stands for two terms"
            );
        }
    }
}
