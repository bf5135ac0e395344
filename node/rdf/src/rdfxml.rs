//! Writes triples as RDF/XML: a description for each run of triples with one subject.
//!
//! The serializer of the library writes classes, properties and blank nodes that are no names in XML, so that other programs refuse
//! the whole document.

use super::prefixes::{is_letter, is_name_char};
use super::write::WriteError;
use oxrdf::vocab::xsd;
use oxrdf::{BaseDirection, Literal, NamedOrBlankNode, Term, Triple};
use quick_xml::escape::escape;
use std::io::{self, Write};

const RDF: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#";

/// The names in that namespace that are no properties in RDF/XML. `li` would be read as `rdf:_1`.
const SYNTAX_NAMES: [&str; 15] = [
    "RDF",
    "Description",
    "ID",
    "about",
    "parseType",
    "resource",
    "nodeID",
    "datatype",
    "li",
    "aboutEach",
    "aboutEachPrefix",
    "bagID",
    "version",
    "annotation",
    "annotationNodeID",
];

/// No document may declare these.
const RESERVED_NAMESPACES: [&str; 2] = ["http://www.w3.org/2000/xmlns/", "http://www.w3.org/XML/1998/namespace"];

pub(super) struct RdfXml<W> {
    output: W,
    /// The subject of the description that is open; none before the first triple.
    subject: Option<NamedOrBlankNode>,
}

impl<W: Write> RdfXml<W> {
    pub(super) fn new(output: W) -> RdfXml<W> {
        RdfXml { output, subject: None }
    }

    pub(super) fn write(&mut self, triple: &Triple) -> Result<(), WriteError> {
        if self.subject.as_ref() != Some(&triple.subject) {
            self.end_description()?;
            self.output.write_all(b"\n\t")?;
            self.start_description(&triple.subject)?;
            self.subject = Some(triple.subject.clone());
        }
        self.output.write_all(b"\n\t\t")?;
        self.property(triple)
    }

    pub(super) fn finish(mut self) -> io::Result<W> {
        self.end_description()?;
        self.output.write_all(b"\n</rdf:RDF>")?;
        Ok(self.output)
    }

    /// Before the first description, it starts the document instead.
    fn end_description(&mut self) -> io::Result<()> {
        if self.subject.is_some() {
            return self.output.write_all(b"\n\t</rdf:Description>");
        }
        writeln!(self.output, r#"<?xml version="1.0" encoding="UTF-8"?>"#)?;
        write!(self.output, r#"<rdf:RDF xmlns:rdf="{RDF}" xmlns:its="http://www.w3.org/2005/11/its">"#)
    }

    /// A label may begin with a digit, but a node id must not. So each one gets a letter in front.
    fn start_description(&mut self, subject: &NamedOrBlankNode) -> io::Result<()> {
        match subject {
            NamedOrBlankNode::NamedNode(node) => {
                write!(self.output, r#"<rdf:Description rdf:about="{}">"#, escape(node.as_str()))
            }
            NamedOrBlankNode::BlankNode(node) => {
                write!(self.output, r#"<rdf:Description rdf:nodeID="b{}">"#, node.as_str())
            }
        }
    }

    fn property(&mut self, triple: &Triple) -> Result<(), WriteError> {
        let (namespace, name) = split_property(triple.predicate.as_str())
            .ok_or_else(|| WriteError::Row(format!("RDF/XML has no name for the property {}", triple.predicate)))?;
        let prefix = if namespace == RDF { "rdf:" } else { "" };
        write!(self.output, "<{prefix}{name}")?;
        if namespace != RDF {
            write!(self.output, r#" xmlns="{}""#, escape(namespace))?;
        }
        match &triple.object {
            Term::NamedNode(node) => return Ok(write!(self.output, r#" rdf:resource="{}"/>"#, escape(node.as_str()))?),
            Term::BlankNode(node) => return Ok(write!(self.output, r#" rdf:nodeID="b{}"/>"#, node.as_str())?),
            Term::Literal(literal) => self.literal(literal)?,
            Term::Triple(inner) => {
                self.output.write_all(br#" rdf:version="1.2" rdf:parseType="Triple">"#)?;
                self.start_description(&inner.subject)?;
                self.property(inner)?;
                self.output.write_all(b"</rdf:Description>")?;
            }
        }
        Ok(write!(self.output, "</{prefix}{name}>")?)
    }

    /// The rest of the property's start tag, and the text.
    fn literal(&mut self, literal: &Literal) -> io::Result<()> {
        if let Some(language) = literal.language() {
            write!(self.output, r#" xml:lang="{language}""#)?;
        } else if literal.datatype() != xsd::STRING {
            write!(self.output, r#" rdf:datatype="{}""#, escape(literal.datatype().as_str()))?;
        }
        if let Some(direction) = literal.direction() {
            let direction = if direction == BaseDirection::Ltr { "ltr" } else { "rtl" };
            write!(self.output, r#" rdf:version="1.2-basic" its:version="2.0" its:dir="{direction}""#)?;
        }
        write!(self.output, ">{}", escape(literal.value()))
    }
}

/// A namespace, and the longest name in XML that the IRI ends with. None if there is no such name.
fn split_property(iri: &str) -> Option<(&str, &str)> {
    let tail = &iri[iri.trim_end_matches(|c| c == '.' || is_name_char(c)).len()..];
    let may_begin = |c: char| c == '_' || is_letter(c);
    let mut splits = tail.match_indices(may_begin).map(|(at, _)| iri.split_at(iri.len() - tail.len() + at));
    let (namespace, name) = splits.find(|(namespace, _)| !RESERVED_NAMESPACES.contains(namespace))?;
    (namespace != RDF || !SYNTAX_NAMES.contains(&name)).then_some((namespace, name))
}
