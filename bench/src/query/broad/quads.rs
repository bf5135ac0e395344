//! Writes the facts of one subject after another as N-Quads. No generated text needs escapes.

use super::calendar::date;
use super::population::{BASE, Resource, XSD};
use std::fmt::{Display, Write};

const RDF_TYPE: &str = "<http://www.w3.org/1999/02/22-rdf-syntax-ns#type>";

#[derive(Default)]
pub struct Quads {
    /// The owner takes these lines away from time to time.
    pub lines: String,
    pub facts: u64,
    subject: String,
    /// The name of the current graph and a space, or nothing for the default graph.
    graph: String,
}

impl Quads {
    /// Sets the subject and the graph of the following facts.
    pub fn about(&mut self, subject: impl Display, graph: Option<Resource>) {
        self.subject = subject.to_string();
        self.graph = graph.map(|graph| format!("{graph} ")).unwrap_or_default();
    }

    /// Begins the description of a resource in the default graph with its class.
    pub fn begin(&mut self, resource: Resource) {
        self.about(resource, None);
        self.line(RDF_TYPE, format_args!("<{BASE}terms#{:?}>", resource.kind));
    }

    /// Adds a fact whose object is displayed in the syntax of N-Quads.
    pub fn add(&mut self, predicate: &str, object: impl Display) {
        self.line(format_args!("<{BASE}terms#{predicate}>"), object);
    }

    pub fn add_all(&mut self, predicate: &str, objects: impl IntoIterator<Item = Resource>) {
        objects.into_iter().for_each(|object| self.add(predicate, object));
    }

    pub fn string(&mut self, predicate: &str, text: impl Display) {
        self.add(predicate, format_args!("\"{text}\""));
    }

    pub fn tagged(&mut self, predicate: &str, text: impl Display, language: &str) {
        self.add(predicate, format_args!("\"{text}\"@{language}"));
    }

    pub fn integer(&mut self, predicate: &str, lexical: impl Display) {
        self.typed(predicate, lexical, "integer");
    }

    pub fn date(&mut self, predicate: &str, day: u32) {
        self.typed(predicate, date(day), "date");
    }

    /// Adds a literal with a datatype of XML Schema.
    pub fn typed(&mut self, predicate: &str, lexical: impl Display, datatype: &str) {
        self.add(predicate, format_args!("\"{lexical}\"^^<{XSD}{datatype}>"));
    }

    fn line(&mut self, predicate: impl Display, object: impl Display) {
        writeln!(self.lines, "{} {predicate} {object} {}.", self.subject, self.graph)
            .expect("text grows");
        self.facts += 1;
    }
}
