//! Bound variables as parameters: `$name=TERM`, as in the protocol of RDF4J.

use crate::http::parameters::Parameters;
use crate::http::problem::Problem;
use beam_rdf::label::from_foreign;
use beam_rdf::star;
use beam_wire::{Code, Term};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The names and terms of a request. Beside its text, a call to an api node has 1 MiB.
const BYTES_MAX: usize = 1_000_000;

/// The terms of a request, by the names of their variables. The api node checks the names.
pub fn of(parameters: &Parameters) -> Result<BTreeMap<String, Term>, Problem> {
    let bytes: usize =
        parameters.with_prefix('$').map(|(name, text)| name.len() + text.len()).sum();
    if bytes > BYTES_MAX {
        let detail = format!(
            "the bound variables have more than {BYTES_MAX} bytes: write long terms into the text"
        );
        return Err(Problem::of_code(Code::TooLarge, detail));
    }

    let mut bindings = BTreeMap::new();
    for (name, text) in parameters.with_prefix('$') {
        let term = parse(text).map_err(|reason| {
            Problem::invalid(format!("the parameter `${name:.100}`: {reason}"))
        })?;
        if bindings.insert(name.to_owned(), term).is_some() {
            return Err(Problem::invalid(format!(
                "the request has more than one `${name:.100}`: send only one"
            )));
        }
    }
    Ok(bindings)
}

/// Reads a term as N-Triples writes it. The label of a blank node is that of the database, or of
/// the system that sent it.
pub fn term(text: &str) -> Result<Term, Problem> {
    parse(text).map_err(Problem::invalid)
}

fn parse(text: &str) -> Result<Term, String> {
    match text.strip_prefix("_:") {
        Some(label) if !label.is_empty() => Ok(Term::Blank(from_foreign(label))),
        _ if text.starts_with("<<") && !text.starts_with("<<(") => {
            star::parse_reifier(&with_whole_characters(text))
        }
        _ => beam_engine::parse_term(&with_whole_characters(text)),
    }
}

/// Java writes a character beyond U+FFFF as the escapes of its two halves, which N-Triples does not
/// allow.
fn with_whole_characters(text: &str) -> Cow<'_, str> {
    if !text.contains("\\uD") && !text.contains("\\ud") {
        return text.into();
    }
    let unit = |escape: Option<&str>| u16::from_str_radix(escape?.strip_prefix("\\u")?, 16).ok();
    let pair = |rest: &str| {
        char::decode_utf16([unit(rest.get(..6))?, unit(rest.get(6..12))?])
            .next()?
            .ok()
            .filter(|c| c.len_utf16() == 2)
    };

    let (mut whole, mut rest) = (String::new(), text);
    while let Some(at) = rest.find('\\') {
        let character = pair(&rest[at..]);
        // The second of two backslashes begins no escape.
        let length = if character.is_some() {
            12
        } else {
            1 + usize::from(rest[at + 1..].starts_with('\\'))
        };
        whole += &rest[..if character.is_some() { at } else { at + length }];
        whole.extend(character);
        rest = &rest[at + length..];
    }
    (whole + rest).into()
}
