//! Writes JSON-LD in its expanded form: an array, with a line for each run of facts with one graph
//! and subject.
//!
//! There is no context, because a prefix such as `geo` would change the meaning of the IRI
//! `geo:48.2,16.3`. The serializer of the library writes a whole graph as one object, which readers
//! must hold in memory, and terms that readers skip without an error.

use super::{Fact, WriteError};
use crate::convert::{as_oxrdf, ill_formed};
use beam_wire::term::{Direction, Term, XSD_STRING};
use json_event_parser::{JsonEvent, WriterJsonSerializer};
use std::io;

/// The facts of one object. This bounds the memory of a reader, and the search for a repeated key.
const FACTS_MAX: usize = 256;

#[derive(Default)]
pub(super) struct JsonLd {
    /// The current node; none before the first fact.
    node: Option<Node>,
}

/// The object that is open, within the array of its last property.
struct Node {
    graph: Option<Term>,
    subject: Term,
    properties: Vec<Term>,
    facts: usize,
}

impl JsonLd {
    pub(super) fn write(
        &mut self,
        text: &mut Vec<u8>,
        fact: Fact<'_>,
        graph: Option<&Term>,
    ) -> Result<(), WriteError> {
        fact.into_iter().chain(graph).try_for_each(check)?;
        let [subject, predicate, object] = fact;
        let goes_on = |node: &&mut Node| node.subject == *subject && node.graph.as_ref() == graph;
        match self.node.as_mut().filter(goes_on).filter(|node| node.facts < FACTS_MAX) {
            Some(node) if node.properties.last() == Some(predicate) => {
                text.push(b',');
                node.facts += 1;
            }
            // Of two equal keys, readers of JSON keep only one.
            Some(node) if !node.properties.contains(predicate) => {
                text.push(b']');
                key(text, predicate)?;
                node.properties.push(predicate.clone());
                node.facts += 1;
            }
            _ => self.begin_node(text, subject, predicate, graph)?,
        }
        Ok(value(text, object)?)
    }

    pub(super) fn end(&mut self, text: &mut Vec<u8>) {
        if self.end_node(text) {
            text.push(b'\n');
        }
        text.extend_from_slice(b"]\n");
    }

    fn begin_node(
        &mut self,
        text: &mut Vec<u8>,
        subject: &Term,
        predicate: &Term,
        graph: Option<&Term>,
    ) -> io::Result<()> {
        if self.end_node(text) {
            text.push(b',');
        }
        text.push(b'\n');
        if let Some(graph) = graph {
            begin_object(text, graph)?;
            text.extend_from_slice(br#","@graph":["#);
        }
        begin_object(text, subject)?;
        let properties = vec![predicate.clone()];
        self.node =
            Some(Node { graph: graph.cloned(), subject: subject.clone(), properties, facts: 1 });
        key(text, predicate)
    }

    /// Returns whether a node was open.
    fn end_node(&mut self, text: &mut Vec<u8>) -> bool {
        let Some(node) = self.node.take() else { return false };
        text.extend_from_slice(if node.graph.is_some() { b"]}]}" } else { b"]}" });
        true
    }
}

fn check(term: &Term) -> Result<(), WriteError> {
    let term =
        as_oxrdf(term).ok_or_else(|| WriteError::Row("JSON-LD has no triple terms".into()))?;
    match ill_formed(term) {
        Some((_, why)) => {
            Err(WriteError::Row(format!("readers of JSON-LD would skip a fact, because {why}")))
        }
        None => Ok(()),
    }
}

fn key(text: &mut Vec<u8>, predicate: &Term) -> io::Result<()> {
    text.push(b',');
    name(text, predicate)?;
    text.extend_from_slice(b":[");
    Ok(())
}

fn value(text: &mut Vec<u8>, object: &Term) -> io::Result<()> {
    match object {
        Term::Literal { lexical, datatype } => {
            entry(text, r#"{"@value":"#, lexical)?;
            if datatype != XSD_STRING {
                entry(text, r#","@type":"#, datatype)?;
            }
        }
        Term::LangLiteral { lexical, language, direction } => {
            entry(text, r#"{"@value":"#, lexical)?;
            entry(text, r#","@language":"#, language)?;
            if let Some(direction) = direction {
                entry(
                    text,
                    r#","@direction":"#,
                    if *direction == Direction::Ltr { "ltr" } else { "rtl" },
                )?;
            }
        }
        node => begin_object(text, node)?,
    }
    text.push(b'}');
    Ok(())
}

fn begin_object(text: &mut Vec<u8>, node: &Term) -> io::Result<()> {
    text.extend_from_slice(br#"{"@id":"#);
    name(text, node)
}

fn name(text: &mut Vec<u8>, node: &Term) -> io::Result<()> {
    match node {
        Term::Iri(iri) => entry(text, "", iri),
        Term::Blank(label) => entry(text, "", &format!("_:{label}")),
        _ => unreachable!("the places of terms were checked"),
    }
}

/// Writes `before` as it is, and then a string.
fn entry(text: &mut Vec<u8>, before: &str, string: &str) -> io::Result<()> {
    text.extend_from_slice(before.as_bytes());
    WriterJsonSerializer::new(text).serialize_event(JsonEvent::String(string.into()))
}
