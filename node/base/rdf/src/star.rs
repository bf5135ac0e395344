//! Converts the quoted triples of RDF-star to the reifiers of RDF 1.2. Every reader and the updates
//! of SPARQL-star use this conversion.
//!
//! ```text
//! << :a :p 1 >> :by :me .     becomes     R :by :me .
//!                                         R rdf:reifies <<( :a :p 1 )>> .
//! ```
//!
//! `R` is the IRI under which RDF4J and GraphDB write that triple in formats without RDF-star:
//! [`PREFIX`], and the triple's text in Base64. So a triple always gets the same reifier, and the
//! clients of those systems read a reifier as the quoted triple again.
//!
//! Within this module, a [`Term::Triple`] is a quoted triple, whose subject may be one, too.

use crate::convert::as_oxrdf;
use crate::read::lines::parse_term;
use base64::Engine;
use base64::engine::general_purpose::{URL_SAFE, URL_SAFE_NO_PAD};
use beam_wire::Term;
use oxrdf::vocab::rdf;

/// What the IRI of a reifier begins with.
pub const PREFIX: &str = "urn:rdf4j:triple:";

/// The reifier of each level repeats the text of all levels below it, so both have limits.
pub(crate) const DEPTH_MAX: usize = 16;
pub(crate) const TEXT_BYTES_MAX: usize = 1 << 20;

/// The reifier of a quoted triple. Its subject and its object may be quoted triples, or their
/// reifiers.
///
/// # Errors
/// A message, if RDF-star does not allow a term in its place, or the triple exceeds the limits.
pub fn reifier(triple: &[Term; 3]) -> Result<Term, String> {
    let mut text = String::new();
    write(triple, DEPTH_MAX, &mut text)?;
    Ok(Term::Iri(format!("{PREFIX}{}", URL_SAFE.encode(text))))
}

/// Replaces the triples in a fact by their reifiers. The object of `rdf:reifies` stays a triple
/// term, because it shows RDF 1.2.
pub(crate) fn replace_quoted([subject, predicate, object]: &mut [Term; 3]) -> Result<(), String> {
    let stays = is_reifies(predicate) && object.check().is_ok();
    for term in [Some(subject), (!stays).then_some(object)].into_iter().flatten() {
        if let Term::Triple(triple) = term {
            *term = reifier(triple)?;
        }
    }
    Ok(())
}

/// The quoted triple that a term stands for, if the term is such a reifier.
pub fn quoted(term: &Term) -> Option<[Term; 3]> {
    let Term::Iri(iri) = term else { return None };
    let digits = iri.strip_prefix(PREFIX).filter(|digits| digits.len() <= 2 * TEXT_BYTES_MAX)?;
    let text =
        String::from_utf8(URL_SAFE_NO_PAD.decode(digits.trim_end_matches('=')).ok()?).ok()?;
    parse(&text).ok()
}

/// The facts with `rdf:reifies` that a graph needs for a term: one for each quoted triple in it,
/// the outermost last.
pub fn links(term: &Term) -> Vec<[Term; 3]> {
    let mut links = Vec::new();
    // A reifier beyond the limits is an ordinary IRI.
    let is_reifier =
        has_prefix(term) && convert(&mut term.clone(), &mut |_| Ok(()), &mut links).is_ok();
    if is_reifier { links } else { Vec::new() }
}

/// The terms of the quoted triple that an IRI stands for. Those that are quoted are reifiers, too.
pub fn parts(iri: &str) -> Option<[Term; 3]> {
    let iri = iri.starts_with(PREFIX).then(|| Term::Iri(iri.into()))?;
    if let [_, _, Term::Triple(parts)] = links(&iri).pop()? { Some(*parts) } else { None }
}

/// Whether a fact is the one that links such a reifier to its triple.
pub fn is_link([subject, predicate, _]: &[Term; 3]) -> bool {
    is_reifies(predicate) && has_prefix(subject)
}

pub(crate) fn is_reifies(predicate: &Term) -> bool {
    matches!(predicate, Term::Iri(iri) if iri == rdf::REIFIES.as_str())
}

/// Whether a term may be a reifier, or a triple term with one.
pub(crate) fn has_prefix(term: &Term) -> bool {
    match term {
        Term::Iri(iri) => iri.starts_with(PREFIX),
        Term::Triple(parts) => parts.iter().any(has_prefix),
        _ => false,
    }
}

/// Gives each reifier in a term its one spelling, after `prepare` has changed its triple. `links`
/// gets the facts with `rdf:reifies` for that triple and for those in it.
pub(crate) fn convert(
    term: &mut Term,
    prepare: &mut impl FnMut(&mut Term) -> Result<(), String>,
    links: &mut Vec<[Term; 3]>,
) -> Result<(), String> {
    if let Term::Triple(parts) = term {
        convert(&mut parts[0], prepare, links)?;
        return convert(&mut parts[2], prepare, links);
    }
    if let Some(mut triple) = quoted(term) {
        triple.iter_mut().try_for_each(prepare)?;
        *term = link(Term::Triple(Box::new(triple)), links)?;
    }
    Ok(())
}

/// Returns the reifier of a quoted triple, and any other term as it is.
fn link(term: Term, links: &mut Vec<[Term; 3]>) -> Result<Term, String> {
    let Term::Triple(triple) = term else { return Ok(term) };
    let own = reifier(&triple)?;
    let [subject, predicate, object] = *triple;
    let triple = Term::Triple(Box::new([link(subject, links)?, predicate, link(object, links)?]));
    links.push([own.clone(), Term::Iri(rdf::REIFIES.as_str().into()), triple]);
    Ok(own)
}

/// Writes a quoted triple as RDF4J does. `depth` is the number of levels that are left.
fn write(triple: &[Term; 3], depth: usize, text: &mut String) -> Result<(), String> {
    let depth = depth.checked_sub(1).ok_or_else(too_deep)?;
    check_places(triple)?;
    text.push_str("<<");
    let [subject, predicate, object] = triple;
    for (part, decoded, after) in
        [(subject, quoted(subject), " "), (predicate, None, " "), (object, quoted(object), ">>")]
    {
        match (part, decoded) {
            (Term::Triple(inner), _) => write(inner, depth, text)?,
            (_, Some(inner)) => write(&inner, depth, text)?,
            _ => text.extend(as_oxrdf(part).map(|term| term.to_string())),
        }
        text.push_str(after);
        if text.len() > TEXT_BYTES_MAX {
            return Err(too_long());
        }
    }
    Ok(())
}

fn check_places([subject, predicate, _]: &[Term; 3]) -> Result<(), String> {
    let subject =
        if matches!(subject, Term::Triple(_)) { Ok(()) } else { subject.can_be_subject() };
    subject.and(predicate.can_be_predicate()).map_err(|error| error.to_string())
}

pub(crate) fn too_deep() -> String {
    format!("quoted triples nest deeper than {DEPTH_MAX} levels")
}

pub(crate) fn too_long() -> String {
    format!("a quoted triple has more than {} MiB", TEXT_BYTES_MAX >> 20)
}

/// The reifier of a quoted triple in the syntax of N-Triples-star, whose labels name the blank
/// nodes of the database.
///
/// # Errors
/// A message, if the text is something else.
pub fn parse_reifier(text: &str) -> Result<Term, String> {
    let mut triple = parse(text)?;
    triple.iter_mut().for_each(keep_labels);
    reifier(&triple)
}

/// Gives the blank nodes of a quoted triple the labels under which those of another system are
/// stored.
pub(crate) fn keep_labels(term: &mut Term) {
    match term {
        Term::Blank(label) => *label = crate::label::from_foreign(label),
        Term::Triple(parts) => parts.iter_mut().for_each(keep_labels),
        _ => {}
    }
}

/// Reads a text that is one quoted triple. Its terms may be odd.
fn parse(text: &str) -> Result<[Term; 3], String> {
    let mut rest = text;
    match take_term(&mut rest)? {
        Term::Triple(triple) if rest.trim().is_empty() => Ok(*triple),
        _ => Err("a quoted triple is written as << subject predicate object >>".into()),
    }
}

/// Takes a term of N-Triples-star from the beginning of a text. The term may be odd. After an
/// error, the text begins with its cause.
pub(crate) fn take_term(rest: &mut &str) -> Result<Term, String> {
    take_below(rest, DEPTH_MAX)
}

fn take_below(rest: &mut &str, depth: usize) -> Result<Term, String> {
    *rest = rest.trim_start();
    let Some(inner) = rest.strip_prefix("<<") else {
        let (word, after) = rest.split_at(word_bytes(rest));
        let term = match word.strip_prefix("_:") {
            Some(label) if !label.is_empty() => Term::Blank(label.into()),
            _ => parse_term(word)
                .ok_or("an IRI, a blank node, a literal or a quoted triple is expected here")?,
        };
        *rest = after;
        return Ok(term);
    };

    let depth = depth.checked_sub(1).ok_or_else(too_deep)?;
    let (inner, close) = inner.strip_prefix('(').map_or((inner, ">>"), |inner| (inner, ")>>"));
    *rest = inner;
    let triple = [take_below(rest, depth)?, take_below(rest, depth)?, take_below(rest, depth)?];
    check_places(&triple)?;
    *rest = rest.trim_start();
    *rest = rest
        .strip_prefix(close)
        .ok_or_else(|| format!("`{close}` is expected here, after three terms"))?;
    Ok(Term::Triple(Box::new(triple)))
}

/// The length of the IRI, blank node or literal with which a text begins.
fn word_bytes(text: &str) -> usize {
    let iri_end = |from: usize| text[from..].find('>').map_or(text.len(), |at| from + at + 1);
    let name_end = |from: usize| {
        let name = text[from..]
            .split(|c: char| c.is_whitespace() || matches!(c, '<' | '>' | ')' | '#'))
            .next();
        from + name.unwrap_or_default().trim_end_matches('.').len()
    };
    if text.starts_with('<') {
        return iri_end(0);
    }
    if !text.starts_with('"') {
        return name_end(0);
    }
    match crate::read::plain::quoted_bytes(text.as_bytes()) {
        Some(end) if text[end..].starts_with("^^") => iri_end(end),
        Some(end) => name_end(end),
        None => text.len(),
    }
}
