//! Facts as one document, in any RDF syntax.
//!
//! Prefixes are declared at the top, but which ones are useful shows only in the facts. So the
//! beginning of the text is held back. Later IRIs in other namespaces are written in full.

use super::jsonld::JsonLd;
use super::namespaces::{Declare, Namespaces};
use super::rdfxml::{self, RdfXml};
use super::turtle::{self, Turtle};
use super::{Fact, WriteError};
use crate::format::Format;
use beam_wire::term::{Term, TermError};
use std::collections::BTreeMap;
use std::io::{self, Write};

/// The text that is held back: about 1,000 facts.
const HELD_BYTES: usize = 64 << 10;

pub(crate) struct Document<W> {
    output: W,
    syntax: Syntax,
    namespaces: Namespaces,
    /// What is not in the output yet.
    text: Vec<u8>,
    has_head: bool,
}

enum Syntax {
    Lines,
    Turtle(Turtle),
    RdfXml(RdfXml),
    JsonLd(JsonLd),
}

impl<W: Write> Document<W> {
    /// A document without prefixes.
    pub(crate) fn new(format: Format, output: W) -> Document<W> {
        let syntax = match format {
            Format::NTriples | Format::NQuads => Syntax::Lines,
            Format::Turtle | Format::TriG => Syntax::Turtle(Turtle::default()),
            Format::RdfXml => Syntax::RdfXml(RdfXml::default()),
            Format::JsonLd => Syntax::JsonLd(JsonLd::default()),
        };
        Document {
            output,
            syntax,
            namespaces: Namespaces::default(),
            text: Vec::new(),
            has_head: false,
        }
    }

    /// Uses these prefixes and the common ones, if the syntax has prefixes.
    pub(crate) fn set_prefixes(&mut self, prefixes: BTreeMap<String, String>, declare: Declare) {
        assert!(!self.has_head && self.text.is_empty(), "prefixes are set before the first fact");
        match self.syntax {
            Syntax::Turtle(_) => self.namespaces = Namespaces::new(prefixes, declare, |_, _| true),
            Syntax::RdfXml(_) => {
                self.namespaces = Namespaces::new(prefixes, declare, rdfxml::may_declare)
            }
            Syntax::Lines | Syntax::JsonLd(_) => {}
        }
    }

    /// Writes a fact. It has a graph only if the format has graphs. After an error, the document is
    /// incomplete.
    pub(crate) fn write(&mut self, fact: Fact<'_>, graph: Option<&Term>) -> Result<(), WriteError> {
        check_places(fact)?;
        graph.map(Term::can_be_graph).transpose()?;
        let (text, namespaces) = (&mut self.text, &mut self.namespaces);
        match &mut self.syntax {
            Syntax::Lines => turtle::line(text, fact, graph)?,
            Syntax::Turtle(turtle) => turtle.write(text, namespaces, fact, graph)?,
            Syntax::RdfXml(xml) => xml.write(text, namespaces, fact)?,
            Syntax::JsonLd(json) => json.write(text, fact, graph)?,
        }
        if !self.namespaces.is_open() || self.text.len() >= HELD_BYTES {
            self.release()?;
        }
        Ok(())
    }

    /// Writes the end, and returns the output.
    pub(crate) fn finish(mut self) -> io::Result<W> {
        match &mut self.syntax {
            Syntax::Lines => {}
            Syntax::Turtle(turtle) => turtle.end(&mut self.text),
            Syntax::RdfXml(xml) => xml.end(&mut self.text),
            Syntax::JsonLd(json) => json.end(&mut self.text),
        }
        self.release()?;
        Ok(self.output)
    }

    fn release(&mut self) -> io::Result<()> {
        if !std::mem::replace(&mut self.has_head, true) {
            let prefixes = self.namespaces.close();
            match self.syntax {
                Syntax::Lines => {}
                Syntax::Turtle(_) => turtle::head(&mut self.output, &prefixes)?,
                Syntax::RdfXml(_) => rdfxml::head(&mut self.output, &prefixes)?,
                Syntax::JsonLd(_) => self.output.write_all(b"[")?,
            }
        }
        self.output.write_all(&self.text)?;
        self.text.clear();
        Ok(())
    }
}

pub(super) fn check_places([subject, predicate, object]: Fact<'_>) -> Result<(), TermError> {
    subject.can_be_subject()?;
    predicate.can_be_predicate()?;
    match object {
        Term::Triple(parts) => check_places(parts.each_ref()),
        _ => Ok(()),
    }
}
