//! Writes Turtle and TriG, and their subsets N-Triples and N-Quads.
//!
//! It keeps to the forms on which readers agree. The serializer of the library also writes local
//! names with escapes, such as `p:a\/b\.`, and numbers such as `007` without quotes; other programs
//! read these as other terms, or not at all.

use super::Fact;
use super::namespaces::Namespaces;
use crate::convert::as_oxrdf;
use crate::prefixes::{RDF, is_local};
use beam_wire::term::{Term, XSD, XSD_STRING};
use oxrdf::LiteralRef;
use std::collections::BTreeMap;
use std::io::{self, Write};

/// Groups facts that follow one another by graph, subject and predicate.
#[derive(Default)]
pub(super) struct Turtle {
    /// The graph whose brace is open.
    graph: Option<Term>,
    /// The subject and the last predicate of the statement that is open.
    statement: Option<(Term, Term)>,
}

impl Turtle {
    pub(super) fn write(
        &mut self,
        text: &mut Vec<u8>,
        namespaces: &mut Namespaces,
        [subject, predicate, object]: Fact<'_>,
        graph: Option<&Term>,
    ) -> io::Result<()> {
        if self.graph.as_ref() != graph {
            self.end(text);
            if let Some(graph) = graph {
                short(text, namespaces, graph)?;
                text.extend_from_slice(b" {\n");
            }
            self.graph = graph.cloned();
        }
        let indent = if graph.is_some() { "\t" } else { "" };
        match &mut self.statement {
            Some((open, last)) if open == subject && last == predicate => {
                text.extend_from_slice(b" ,")
            }
            Some((open, last)) if open == subject => {
                write!(text, " ;\n\t{indent}")?;
                verb(text, namespaces, predicate)?;
                last.clone_from(predicate);
            }
            _ => {
                self.end_statement(text);
                text.extend_from_slice(indent.as_bytes());
                short(text, namespaces, subject)?;
                text.push(b' ');
                verb(text, namespaces, predicate)?;
                self.statement = Some((subject.clone(), predicate.clone()));
            }
        }
        text.push(b' ');
        short(text, namespaces, object)
    }

    /// Ends the statement and the graph that are open.
    pub(super) fn end(&mut self, text: &mut Vec<u8>) {
        self.end_statement(text);
        if self.graph.take().is_some() {
            text.extend_from_slice(b"}\n");
        }
    }

    fn end_statement(&mut self, text: &mut Vec<u8>) {
        if self.statement.take().is_some() {
            text.extend_from_slice(b" .\n");
        }
    }
}

pub(super) fn head(output: &mut impl Write, prefixes: &BTreeMap<&str, &str>) -> io::Result<()> {
    for (name, namespace) in prefixes {
        writeln!(output, "@prefix {name}: <{namespace}> .")?;
    }
    if prefixes.is_empty() { Ok(()) } else { writeln!(output) }
}

/// A line of N-Triples or N-Quads.
pub(super) fn line(text: &mut Vec<u8>, fact: Fact<'_>, graph: Option<&Term>) -> io::Result<()> {
    for term in fact.into_iter().chain(graph) {
        full(text, term)?;
        text.push(b' ');
    }
    text.write_all(b".\n")
}

/// A term as N-Triples has it.
fn full(text: &mut Vec<u8>, term: &Term) -> io::Result<()> {
    match term {
        Term::Triple(parts) => triple_term(text, parts, full),
        term => write!(text, "{}", as_oxrdf(term).expect("it is no triple term")),
    }
}

fn triple_term(
    text: &mut Vec<u8>,
    parts: &[Term; 3],
    mut write: impl FnMut(&mut Vec<u8>, &Term) -> io::Result<()>,
) -> io::Result<()> {
    text.extend_from_slice(b"<<( ");
    for part in parts {
        write(text, part)?;
        text.push(b' ');
    }
    text.write_all(b")>>")
}

fn verb(text: &mut Vec<u8>, namespaces: &mut Namespaces, predicate: &Term) -> io::Result<()> {
    match predicate {
        Term::Iri(iri) if iri.strip_prefix(RDF) == Some("type") => text.write_all(b"a"),
        predicate => short(text, namespaces, predicate),
    }
}

/// A term with the abbreviations of Turtle.
fn short(text: &mut Vec<u8>, namespaces: &mut Namespaces, term: &Term) -> io::Result<()> {
    match term {
        Term::Iri(iri) => name(text, namespaces, iri),
        Term::Literal { lexical, datatype } if needs_no_quotes(lexical, datatype) => {
            text.write_all(lexical.as_bytes())
        }
        Term::Literal { lexical, datatype } if datatype != XSD_STRING => {
            write!(text, "{}^^", LiteralRef::new_simple_literal(lexical))?;
            name(text, namespaces, datatype)
        }
        Term::Triple(parts) => triple_term(text, parts, |text, part| short(text, namespaces, part)),
        term => full(text, term),
    }
}

fn name(text: &mut Vec<u8>, namespaces: &mut Namespaces, iri: &str) -> io::Result<()> {
    match namespaces.shorten(iri, is_local) {
        Some((prefix, local)) => write!(text, "{prefix}:{local}"),
        None => write!(text, "<{iri}>"),
    }
}

/// Whether this is a boolean or a number whose text stays the same in a reader that converts it to
/// its value.
fn needs_no_quotes(lexical: &str, datatype: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|c| c.is_ascii_digit());
    let is_whole = |text: &str| is_digits(text) && (text == "0" || !text.starts_with('0'));
    let unsigned = lexical.strip_prefix('-').unwrap_or(lexical);
    match datatype.strip_prefix(XSD) {
        Some("boolean") => matches!(lexical, "true" | "false"),
        Some("integer") => is_whole(unsigned) && lexical != "-0",
        // Python gives smaller ones an exponent.
        Some("decimal") if unsigned.starts_with("0.000000") => false,
        Some("decimal") => {
            unsigned.split_once('.').is_some_and(|(whole, rest)| is_whole(whole) && is_digits(rest))
        }
        _ => false,
    }
}
