//! Triples and their abbreviations: `;` and `,`, `[ … ]`, lists, reified triples and annotations.
//!
//! Each rule adds the triples that it stands for to [`Parser::triples`], and returns the term that
//! stands for it.

use super::{Parser, STAR_VERSION};
use crate::algebra::{
    Element, Name, Path, PathPattern, Pattern, QUOTED, Quads, TermPattern, TriplePattern,
};
use crate::dialect::Peer;
use crate::error::{Fault, Read};
use crate::tokens::Kind;
use crate::words::PATTERNS;
use oxrdf::vocab::rdf;
use oxrdf::{BlankNode, NamedNodeRef, Variable};
use std::mem::take;

/// Triples that are no pattern, and what they may have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Template {
    /// The keywords before them.
    pub name: &'static str,
    pub variables: bool,
    pub blanks: bool,
}

impl Template {
    pub const CONSTRUCT: Template = Template { name: "CONSTRUCT", variables: true, blanks: true };
    pub const CONSTRUCT_WHERE: Template =
        Template { name: "CONSTRUCT WHERE", ..Template::CONSTRUCT };
    pub const INSERT: Template = Template { name: "INSERT", variables: true, blanks: true };
    pub const INSERT_DATA: Template =
        Template { name: "INSERT DATA", variables: false, ..Template::INSERT };
    pub const DELETE: Template = Template { name: "DELETE", blanks: false, ..Template::INSERT };
    pub const DELETE_DATA: Template =
        Template { name: "DELETE DATA", variables: false, ..Template::DELETE };
    pub const DELETE_WHERE: Template = Template { name: "DELETE WHERE", ..Template::DELETE };
    pub const VALUES: Template = Template { name: "VALUES", variables: false, blanks: false };
}

/// What stands between a subject and its objects.
enum Verb {
    Name(Name),
    Path(Path),
}

impl Parser<'_> {
    /// Reads `{ … }` with triples and GRAPH only.
    pub(super) fn quads(&mut self, template: Template) -> Read<Vec<Quads>> {
        let open = self.open_brace(template.name)?;
        let outer = self.template.replace(template);
        let mut quads = Vec::new();
        while !self.is("}") && self.next.kind != Kind::End {
            if self.take_word("GRAPH")? {
                quads.extend(self.default_quads());
                let graph = Some(self.name("the IRI of GRAPH")?);
                let inner = self.triples_in_braces(template)?;
                quads.push(Quads { graph, triples: inner });
                self.take(".")?;
            } else {
                self.template_triples(template)?;
                // The dot may be left out before a new subject.
                if !self.begins_subject() {
                    self.dot()?;
                }
            }
        }
        quads.extend(self.default_quads());
        self.template = outer;
        self.close(open, "}")?;
        Ok(quads)
    }

    /// Reads `{ … }` with triples only.
    pub(super) fn triples_in_braces(&mut self, template: Template) -> Read<Vec<TriplePattern>> {
        let open = self.open_brace(template.name)?;
        let outer = self.template.replace(template);
        while !self.is("}") && self.next.kind != Kind::End {
            self.template_triples(template)?;
            self.dot()?;
        }
        self.template = outer;
        self.close(open, "}")?;
        Ok(self.take_triples())
    }

    fn default_quads(&mut self) -> Option<Quads> {
        (!self.triples.is_empty()).then(|| Quads { graph: None, triples: self.take_triples() })
    }

    /// The triples so far, without the spare room that many short lists would add up to.
    fn take_triples(&mut self) -> Vec<TriplePattern> {
        self.triples.shrink_to_fit();
        take(&mut self.triples)
    }

    fn template_triples(&mut self, template: Template) -> Read {
        if self.is_word("GRAPH")
            && template.name.starts_with("CONSTRUCT")
            && !self.is_for(Peer::Fuseki)
        {
            let advice = "select the graph with SELECT, or use the routes of Fuseki \
                          (docs/applications/peers.md)";
            return Err(self.wrong(format!(
                "GRAPH in the template of CONSTRUCT is an extension of Jena: {advice}"
            )));
        }
        if let Some(keyword) = self.word_of(&PATTERNS) {
            return Err(self.wrong(format!(
                "{} takes only triples: {keyword} belongs in WHERE",
                template.name
            )));
        }
        if self.is("{") {
            return Err(
                self.wrong(format!("{} takes only triples, without more braces", template.name))
            );
        }
        self.same_subject()
    }

    /// Makes the triples so far an element of the current group.
    pub(super) fn end_triples(&mut self) {
        if self.triples.is_empty() {
            return;
        }
        let triples = self.take_triples();
        match self.elements.last_mut() {
            Some(Element::Join(Pattern::Triples(before))) => before.extend(triples),
            _ => self.elements.push(Element::Join(Pattern::Triples(triples))),
        }
    }

    /// Reads triples with the same subject.
    pub(super) fn same_subject(&mut self) -> Read {
        let before = (self.triples.len(), self.elements.len());
        let subject = self.subject(Self::node)?;
        // `[ :p ?o ]`, lists and reified triples may stand alone.
        let has_triples = before != (self.triples.len(), self.elements.len());
        if !has_triples || self.begins_property() {
            self.properties(&subject)?;
        }
        Ok(())
    }

    fn begins_subject(&self) -> bool {
        matches!(self.next.kind, Kind::Variable | Kind::Blank)
            || self.begins_iri()
            || self.is_one_of(&["[", "(", "<<"])
    }

    /// Reads the dot after triples, unless something follows that needs none.
    pub(super) fn dot(&mut self) -> Read {
        let ends = self.next.kind == Kind::End || self.is_one_of(&["}", "{", ")", "]"]);
        if self.take(".")? || ends || self.next.kind == Kind::Word && !self.begins_literal() {
            return Ok(());
        }
        Err(self.no_dot())
    }

    fn no_dot(&self) -> Fault {
        match self.next.kind {
            Kind::Language => self.no_term("the end of the triple"),
            Kind::String | Kind::Number => self.wrong(format!(
                "a comma is missing before `{}`: it separates objects",
                self.shown()
            )),
            Kind::Sign if !self.is_one_of(&["[", "(", "<<", "<<("]) => {
                self.unexpected("the end of the triple")
            }
            _ => {
                self.wrong(format!("a `.` is missing before `{}`: it ends a triple", self.shown()))
            }
        }
    }

    fn begins_property(&self) -> bool {
        self.next.kind == Kind::Variable
            || self.begins_iri()
            || self.is_word("a")
            || self.is_one_of(&["^", "!", "("])
    }

    /// Reads one or more properties with their objects.
    fn properties(&mut self, subject: &TermPattern) -> Read {
        let mut is_first = true;
        loop {
            let verb = self.verb()?;
            let verb_bytes = match &verb {
                Verb::Name(name) => name.as_str().len(),
                Verb::Path(path) => path.bytes(),
            };
            if !is_first {
                self.expand(size_of::<TermPattern>() + subject.heap_bytes())?;
            }
            is_first = false;
            self.object(subject, &verb)?;
            while self.take(",")? {
                self.expand(2 * size_of::<TermPattern>() + subject.heap_bytes() + verb_bytes)?;
                self.object(subject, &verb)?;
            }
            if !self.is(";") {
                return Ok(());
            }
            while self.take(";")? {}
            if !self.begins_property() {
                return Ok(());
            }
        }
    }

    fn verb(&mut self) -> Read<Verb> {
        if self.next.kind == Kind::Variable {
            let variable = self.bound_variable()?;
            if self.is_one_of(&["/", "|", "*", "+"]) {
                return Err(self.wrong("a path has no variables: write its properties as IRIs"));
            }
            return Ok(Verb::Name(Name::Variable(variable)));
        }
        let first = self.next;
        let path = self.path()?;
        if let Some(template) = self.template.filter(|_| self.end > first.end()) {
            return Err(first.wrong(format!(
                "{} takes no paths: write one triple for each step",
                template.name
            )));
        }
        Ok(match path {
            Path::Iri(iri) => Verb::Name(Name::Iri(iri)),
            path => Verb::Path(path),
        })
    }

    /// Reads an object with its annotations, and adds the triple.
    fn object(&mut self, subject: &TermPattern, verb: &Verb) -> Read {
        let object = self.node("an object")?;
        let subject = subject.clone();
        match verb {
            Verb::Name(predicate) => {
                let triple = TriplePattern { subject, predicate: predicate.clone(), object };
                self.annotations(&triple)?;
                self.triples.push(triple);
            }
            Verb::Path(_) if self.is_one_of(&["~", "{|"]) => {
                return Err(self.wrong(
                    "a path has no reifier and no annotation: write one triple for each step",
                ));
            }
            Verb::Path(path) => {
                self.end_triples();
                let pattern = PathPattern { subject, path: path.clone(), object };
                self.elements.push(Element::Join(Pattern::Path(Box::new(pattern))));
            }
        }
        Ok(())
    }

    /// Reads any number of `~ reifier` and `{| … |}`. A block is about the reifier directly before
    /// it, or else about a new one.
    fn annotations(&mut self, triple: &TriplePattern) -> Read {
        while self.is_one_of(&["~", "{|"]) {
            let reifier = self.reifier()?;
            self.expand(triple.bytes())?;
            self.add(&reifier, rdf::REIFIES, TermPattern::Triple(Box::new(triple.clone())))?;
            if self.is("{|") {
                let open = self.open()?;
                self.properties(&reifier)?;
                self.close(open, "|}")?;
            }
        }
        Ok(())
    }

    /// Reads `~` and its term, as far as they are there.
    fn reifier(&mut self) -> Read<TermPattern> {
        let is_quoted = self.is_star && !self.is("~");
        let is_named = self.take("~")?
            && (matches!(self.next.kind, Kind::Variable | Kind::Blank)
                || self.begins_iri()
                || self.is("["));
        match self.template {
            _ if is_named => self.term("a reifier"),
            Some(Template::DELETE_WHERE) if is_quoted => {
                Ok(TermPattern::Variable(Variable::new_unchecked(self.make_quoted_name())))
            }
            None
            | Some(
                Template::INSERT | Template::INSERT_DATA | Template::DELETE | Template::DELETE_DATA,
            ) if is_quoted => {
                Ok(TermPattern::Blank(BlankNode::new_unchecked(self.make_quoted_name())))
            }
            Some(Template { name, blanks: false, .. }) if name.starts_with("DELETE") => Err(self
                .wrong(format!(
                    "{name} takes no blank nodes, and this triple has one as its reifier: name \
                     the reifier after `~`. For data of RDF-star, begin the update with VERSION \
                     \"{STAR_VERSION}\""
                ))),
            _ => self.new_blank(),
        }
    }

    fn make_quoted_name(&mut self) -> String {
        self.make_name() + QUOTED
    }

    /// Reads a subject or an object.
    fn node(&mut self, role: &str) -> Read<TermPattern> {
        if self.is("[") {
            let blank = self.new_blank()?;
            let open = self.open()?;
            if !self.is("]") {
                self.properties(&blank)?;
            }
            self.close(open, "]")?;
            return Ok(blank);
        }
        if self.is("(") { self.list() } else { self.reified_or_term(role) }
    }

    fn list(&mut self) -> Read<TermPattern> {
        let open = self.open()?;
        let head = self.list_node()?;
        let mut node = head.clone();
        while matches!(node, TermPattern::Blank(_)) {
            let item = self.node("an item of the list")?;
            self.add(&node, rdf::FIRST, item)?;
            let rest = self.list_node()?;
            self.add(&node, rdf::REST, rest.clone())?;
            node = rest;
        }
        self.close(open, ")")?;
        Ok(head)
    }

    /// A blank node for the next item of a list, or `rdf:nil` at its end.
    fn list_node(&mut self) -> Read<TermPattern> {
        let ends = self.next.kind == Kind::End || self.is_one_of(&[")", "}", "]"]);
        if ends { Ok(TermPattern::Iri(rdf::NIL.into())) } else { self.new_blank() }
    }

    /// Reads `<< s p o ~ reifier >>`, which stands for its reifier, or else a term.
    pub(super) fn reified_or_term(&mut self, role: &str) -> Read<TermPattern> {
        if !self.is("<<") {
            return self.term(role);
        }
        let open = self.open()?;
        let subject = self.subject(Self::reified_or_term)?;
        let predicate = self.predicate()?;
        let object = self.reified_or_term("an object")?;
        let reifier = self.reifier()?;
        self.close(open, ">>")?;
        self.add(
            &reifier,
            rdf::REIFIES,
            TermPattern::Triple(Box::new(TriplePattern { subject, predicate, object })),
        )?;
        Ok(reifier)
    }

    /// Adds a triple that the text does not spell out.
    fn add(
        &mut self,
        subject: &TermPattern,
        predicate: NamedNodeRef<'_>,
        object: TermPattern,
    ) -> Read {
        self.expand(size_of::<TriplePattern>() + subject.heap_bytes() + predicate.as_str().len())?;
        self.triples.push(TriplePattern {
            subject: subject.clone(),
            predicate: Name::Iri(predicate.into()),
            object,
        });
        Ok(())
    }
}
