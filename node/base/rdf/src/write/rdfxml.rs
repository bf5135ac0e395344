//! Writes triples as RDF/XML: a description for each run of triples with one subject.
//!
//! The serializer of the library writes classes, properties and blank nodes that are no names in
//! XML, so that other programs refuse the whole document.

use super::namespaces::Namespaces;
use super::xml::{Escaping, check_xml};
use super::{Fact, WriteError};
use crate::prefixes::{RDF, is_letter, is_name_char};
use beam_wire::term::{Direction, Term, XSD_STRING};
use quick_xml::escape::escape;
use std::collections::BTreeMap;
use std::io::{self, Write};

/// The namespace of the attribute for the direction of a text.
const ITS: &str = "http://www.w3.org/2005/11/its";

/// The names in the namespace of RDF that are no properties in RDF/XML. `li` would be read as
/// `rdf:_1`.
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
const RESERVED_NAMESPACES: [&str; 2] =
    ["http://www.w3.org/2000/xmlns/", "http://www.w3.org/XML/1998/namespace"];

#[derive(Default)]
pub(super) struct RdfXml {
    /// The subject of the description that is open.
    subject: Option<Term>,
}

impl RdfXml {
    pub(super) fn write(
        &mut self,
        text: &mut Vec<u8>,
        namespaces: &mut Namespaces,
        fact: Fact<'_>,
    ) -> Result<(), WriteError> {
        fact.into_iter().try_for_each(check_xml)?;
        let [subject, predicate, object] = fact;
        if self.subject.as_ref() != Some(subject) {
            self.end_description(text);
            text.extend_from_slice(b"\n\t");
            start_description(text, subject)?;
            self.subject = Some(subject.clone());
        }
        text.extend_from_slice(b"\n\t\t");
        property(text, namespaces, predicate, object)
    }

    pub(super) fn end(&mut self, text: &mut Vec<u8>) {
        self.end_description(text);
        text.extend_from_slice(b"\n</rdf:RDF>\n");
    }

    fn end_description(&mut self, text: &mut Vec<u8>) {
        if self.subject.take().is_some() {
            text.extend_from_slice(b"\n\t</rdf:Description>");
        }
    }
}

/// Whether a prefix is free for the caller's use. XML reserves the names that begin with `xml`.
pub(super) fn may_declare(name: &str, namespace: &str) -> bool {
    let is_reserved = matches!(name, "rdf" | "its") || name.to_ascii_lowercase().starts_with("xml");
    !is_reserved && name.chars().all(is_portable) && !RESERVED_NAMESPACES.contains(&namespace)
}

pub(super) fn head(output: &mut impl Write, prefixes: &BTreeMap<&str, &str>) -> io::Result<()> {
    writeln!(output, r#"<?xml version="1.0" encoding="UTF-8"?>"#)?;
    write!(output, r#"<rdf:RDF xmlns:rdf="{RDF}""#)?;
    for (name, namespace) in prefixes {
        let colon = if name.is_empty() { "" } else { ":" };
        write!(output, "\n\txmlns{colon}{name}=\"{}\"", escape(*namespace))?;
    }
    output.write_all(b">")
}

/// A label may begin with a digit, but a node id must not. So each one gets a letter in front.
fn start_description(text: &mut Vec<u8>, subject: &Term) -> io::Result<()> {
    match subject {
        Term::Iri(iri) => write!(text, r#"<rdf:Description rdf:about="{}">"#, escape(iri)),
        Term::Blank(label) => write!(text, r#"<rdf:Description rdf:nodeID="b{label}">"#),
        _ => unreachable!("the places of terms were checked"),
    }
}

fn property(
    text: &mut Vec<u8>,
    namespaces: &mut Namespaces,
    predicate: &Term,
    object: &Term,
) -> Result<(), WriteError> {
    let Term::Iri(iri) = predicate else { unreachable!("the places of terms were checked") };
    let name = start_property(text, namespaces, iri)?;
    match object {
        Term::Iri(iri) => return Ok(write!(text, r#" rdf:resource="{}"/>"#, escape(iri))?),
        Term::Blank(label) => return Ok(write!(text, r#" rdf:nodeID="b{label}"/>"#)?),
        Term::Literal { lexical, datatype } => {
            if datatype != XSD_STRING {
                write!(text, r#" rdf:datatype="{}""#, escape(datatype))?;
            }
            content(text, lexical)?;
        }
        Term::LangLiteral { lexical, language, direction } => {
            write!(text, r#" xml:lang="{language}""#)?;
            if let Some(direction) = direction {
                let direction = if *direction == Direction::Ltr { "ltr" } else { "rtl" };
                write!(
                    text,
                    r#" rdf:version="1.2-basic" xmlns:its="{ITS}" its:version="2.0" its:dir="{direction}""#
                )?;
            }
            content(text, lexical)?;
        }
        Term::Triple(parts) => {
            // Elements within must not inherit the default namespace that this one may have
            // declared.
            let mut none = Namespaces::default();
            text.extend_from_slice(br#" rdf:version="1.2" rdf:parseType="Triple">"#);
            start_description(text, &parts[0])?;
            property(text, &mut none, &parts[1], &parts[2])?;
            text.extend_from_slice(b"</rdf:Description>");
        }
    }
    Ok(write!(text, "</{name}>")?)
}

/// Writes the beginning of the start tag, and returns the name of the element.
fn start_property(
    text: &mut Vec<u8>,
    namespaces: &mut Namespaces,
    iri: &str,
) -> Result<String, WriteError> {
    let (namespace, local) = split_property(iri)
        .ok_or_else(|| WriteError::Row(format!("RDF/XML has no name for the property <{iri}>")))?;
    let is_local = |local: &str| local.starts_with(may_begin) && local.chars().all(is_portable);
    let shortened =
        if namespace == RDF { Some(("rdf", local)) } else { namespaces.shorten(iri, is_local) };
    let name = match shortened {
        Some(("", local)) => local.to_owned(),
        Some((prefix, local)) => format!("{prefix}:{local}"),
        None => local.to_owned(),
    };
    write!(text, "<{name}")?;
    if shortened.is_none() {
        write!(text, r#" xmlns="{}""#, escape(namespace))?;
    }
    Ok(name)
}

/// Ends a start tag, and writes the text of a literal.
fn content(text: &mut Vec<u8>, lexical: &str) -> io::Result<()> {
    write!(Escaping { output: text, is_xml: true }, ">{}", escape(lexical))
}

/// A namespace, and the longest name in XML that the IRI ends with: a portable one, if it has any.
/// None if there is no such name.
fn split_property(iri: &str) -> Option<(&str, &str)> {
    split_name(iri, is_portable).or_else(|| split_name(iri, |c| c == '.' || is_name_char(c)))
}

fn split_name(iri: &str, is_in_name: fn(char) -> bool) -> Option<(&str, &str)> {
    let tail = &iri[iri.trim_end_matches(is_in_name).len()..];
    let mut splits =
        tail.match_indices(may_begin).map(|(at, _)| iri.split_at(iri.len() - tail.len() + at));
    let (namespace, name) =
        splits.find(|(namespace, _)| !RESERVED_NAMESPACES.contains(namespace))?;
    (namespace != RDF || !SYNTAX_NAMES.contains(&name)).then_some((namespace, name))
}

/// Whether a name in XML may begin with this character.
fn may_begin(c: char) -> bool {
    c == '_' || is_letter(c)
}

/// Whether the fourth edition of XML 1.0, which expat and Xerces follow, certainly allows this
/// character in a name. The fifth edition allows many more, such as `ț`. These are the common
/// letters of appendix B.
fn is_portable(c: char) -> bool {
    let is_latin =
        matches!(c, 'À'..='Ö' | 'Ø'..='ö' | 'ø'..='ı' | 'Ĵ'..='ľ' | 'Ł'..='ň' | 'Ŋ'..='ž');
    let is_greek = matches!(c, '\u{391}'..='\u{3A1}' | '\u{3A3}'..='\u{3CE}');
    let is_cyrillic = matches!(c, '\u{40E}'..='\u{44F}' | '\u{451}'..='\u{45C}');
    let is_east_asian = matches!(
        c,
        '\u{3041}'..='\u{3094}'
            | '\u{30A1}'..='\u{30FA}'
            | '\u{4E00}'..='\u{9FA5}'
            | '\u{AC00}'..='\u{D7A3}'
    );
    c.is_ascii_alphanumeric()
        || matches!(c, '-' | '_' | '.')
        || is_latin
        || is_greek
        || is_cyrillic
        || is_east_asian
}
