//! Variables to which a request gives terms beside its text.
//!
//! A term replaces its variable in every place, also in sub-selects and templates, before the text
//! is [rewritten](crate::algebra::rewrite). So the plan is that of a text with the term in it.
//! These places need more than that:
//!
//! | place | what happens |
//! | --- | --- |
//! | the projection of the query | The variable stays, and has the term in every row. |
//! | VALUES, and after AS | Only the rows remain that have the term there, or no term. |
//! | MINUS | If both sides have the variable, they still share it. |
//! | GROUP BY | The key is the same in all rows, and no rows still make no group. |
//! | SERVICE | See [`service`]. |
//!
//! SPARQL cannot write every term in every place: a blank node in a pattern would be a variable,
//! and a predicate cannot be a literal. Such a term goes into a table of one row, which is joined
//! there. Rows reach the views as ids, so the term is never a part of the text of a fragment.

pub mod service;
mod substitute;

pub use substitute::Substitution;

use crate::limits::meter::Meter;
use crate::{QueryError, Result};
use beam_rdf::convert::{from_oxrdf, to_oxrdf};
use beam_sparql::algebra::TermPattern;
use beam_wire::Term;
use oxrdf::{Literal, NamedNode, Variable};
use std::collections::BTreeMap;
use std::fmt::Display;

/// The parser compares each variable of a grouped SELECT with all bound ones. Many terms are a job
/// for VALUES.
const BINDINGS_MAX: usize = 1000;

/// The work of checking one byte of a name or a term, in nanoseconds.
const BYTE_STEPS: usize = 10;

/// How terms are written, for messages.
const TERMS: &str = r#"<IRI>, "text", "text"@en, "text"^^<IRI>, a number or _:label"#;

/// Reads a term as N-Triples writes it. Numbers and booleans may be bare, as in Turtle.
///
/// # Errors
/// A message that says what is wrong, and how terms are written.
pub fn parse_term(text: &str) -> std::result::Result<Term, String> {
    let refuse = |reason: &dyn Display| {
        // The parser takes all else for a number, so its reason would mislead.
        let has_reason = text.trim().starts_with(['<', '"', '_']);
        let reason =
            if has_reason { format!(" ({:.200})", reason.to_string()) } else { String::new() };
        format!("`{text:.200}` is not a term{reason}: write {TERMS}")
    };
    let parsed = text.trim().parse::<oxrdf::Term>().map_err(|error| refuse(&error))?;
    let term = from_oxrdf(parsed).map_err(|error| refuse(&error))?;
    term.check().map_err(|error| refuse(&error))?;
    Ok(term)
}

/// Checks that a text has the variable of each binding.
///
/// # Errors
/// If it lacks one. The variable that was meant would match everything.
pub fn check_used(bindings: &[(String, Term)], text: &str) -> Result<()> {
    // Invalid names get a message of their own.
    let names =
        bindings.iter().map(|(name, _)| name.as_str()).filter(|name| Variable::new(*name).is_ok());
    let Some(name) = beam_sparql::missing_variable(text, names) else { return Ok(()) };
    Err(QueryError::Invalid(format!(
        "cannot bind the variable `{name:.200}`: the text has no ?{name:.200}. Correct the name, \
         or use the option allow-unused-bindings"
    )))
}

/// The label of the stored node, if a variable or a blank node with this name stands for Jena's
/// `<_:label>`.
pub fn stored_blank(name: &str) -> Option<String> {
    beam_sparql::algebra::stored_label(name).map(beam_rdf::label::from_foreign)
}

/// The term of a variable.
struct Bound {
    term: oxrdf::Term,
    /// The same term, if a SPARQL text can have it as a constant.
    constant: Option<TermPattern>,
}

/// Checks the names and the terms of a request.
fn checked(bindings: &[(String, Term)], meter: &Meter<'_>) -> Result<BTreeMap<Variable, Bound>> {
    if bindings.len() > BINDINGS_MAX {
        let what = format!("it binds more than {BINDINGS_MAX} variables");
        return Err(QueryError::TooLarge { what, advice: "put the terms into VALUES" });
    }
    let mut all = BTreeMap::new();
    for (name, term) in bindings {
        let invalid = |reason: &str| {
            QueryError::Invalid(format!("cannot bind the variable `{name:.200}`: {reason:.400}"))
        };
        let variable =
            Variable::new(name).map_err(|_| invalid("a name has only letters, digits and `_`"))?;
        let term = term
            .check()
            .and_then(|()| to_oxrdf(term))
            .map_err(|error| invalid(&error.to_string()))?;

        let bytes = name.len() + beam_functions::term_bytes(term.as_ref());
        meter.take(2 * (size_of::<Bound>() + bytes))?;
        meter.spend(BYTE_STEPS * bytes)?;
        if all.insert(variable, Bound { constant: constant(&term), term }).is_some() {
            return Err(invalid("it has two terms. Give it one, or put both into VALUES"));
        }
    }
    Ok(all)
}

/// A database may have IRIs and language tags that the parser of a view would refuse in a fragment.
fn constant(term: &oxrdf::Term) -> Option<TermPattern> {
    let is_iri = |iri: &str| NamedNode::new(iri).is_ok();
    match term {
        oxrdf::Term::NamedNode(iri) => is_iri(iri.as_str()).then(|| TermPattern::Iri(iri.clone())),
        oxrdf::Term::Literal(literal) => {
            let is_well_formed = match literal.language() {
                Some(tag) => Literal::new_language_tagged_literal("", tag).is_ok(),
                None => is_iri(literal.datatype().as_str()),
            };
            is_well_formed.then(|| TermPattern::Literal(literal.clone()))
        }
        oxrdf::Term::BlankNode(_) | oxrdf::Term::Triple(_) => None,
    }
}
