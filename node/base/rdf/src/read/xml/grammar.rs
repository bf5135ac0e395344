//! The grammar of RDF/XML (RDF 1.2 XML Syntax, section 6): elements for nodes and for properties
//! alternate.

use super::attributes::{Attributes, Scope, Version, is_syntax, name_in_rdf};
use super::events::{Event, Name, Tag};
use super::literal::Literal;
use super::short;
use super::terms::{Node, Terms, rdf};
use crate::prefixes::RDF;
use crate::read::budget::{Budget, Excess, FACT_BYTES};
use crate::read::text::LineAndColumn;
use crate::read::{Found, Invalid, Progress, Quad, fact_too_large, nesting};
use beam_wire::command::Builder;
use beam_wire::env::{Size, Sizes};
use beam_wire::term::{DEPTH_MAX, Term};

/// Why an event is not taken.
pub(super) enum Refusal {
    /// The event is skipped, and with a start tag its whole element.
    Invalid(String),
    /// The document exceeds a limit.
    Limit(String),
    Excess(Excess),
}

impl From<String> for Refusal {
    fn from(message: String) -> Refusal {
        Refusal::Invalid(message)
    }
}

type Outcome<T = ()> = Result<T, Refusal>;

/// An open element.
struct Frame {
    scope: Scope,
    kind: Kind,
    /// The memory of the frames around this one.
    outer_bytes: usize,
}

enum Kind {
    /// `rdf:RDF`.
    Root,
    /// A node, or a property with `rdf:parseType="Resource"`. `members` counts its `rdf:li`.
    Node {
        subject: Node,
        members: u64,
    },
    Property(Box<Property>),
}

struct Property {
    predicate: Term,
    /// The node of `rdf:ID`, which describes the fact as an `rdf:Statement`.
    statement: Option<Term>,
    reifiers: Vec<Term>,
    content: Content,
    place: LineAndColumn,
}

/// What a property has so far.
enum Content {
    /// Text, which a node may still replace if it is white space.
    Text {
        text: String,
        datatype: Option<String>,
    },
    Node(Node),
    Collection(Vec<Node>),
    Literal(Literal),
    /// The facts of the content are in [`Grammar::quoted`].
    Triple,
    /// A part of the value was invalid, so the property states nothing. The number counts the open
    /// elements within it.
    Lost(usize),
}

pub(super) struct Grammar {
    document: Scope,
    frames: Vec<Frame>,
    frames_bytes: usize,
    /// The first two facts in each open `rdf:parseType="Triple"`.
    quoted: Vec<Vec<[Term; 3]>>,
    terms: Terms,
    found: Vec<Found>,
    found_bytes: usize,
    memory_max: usize,
    sizes: Sizes,
    progress: Progress,
}

impl Grammar {
    pub fn new(base: Option<String>, budget: &Budget, progress: Progress) -> Grammar {
        Grammar {
            document: Scope { base: base.map(Into::into), ..Scope::default() },
            frames: Vec::new(),
            frames_bytes: 0,
            quoted: Vec::new(),
            terms: Terms::new(budget.odd_terms, progress.clone()),
            found: Vec::new(),
            found_bytes: 0,
            memory_max: budget.memory_max(0),
            sizes: budget.sizes.clone(),
            progress,
        }
    }

    /// The memory of the facts and errors that were not taken yet.
    pub fn found_bytes(&self) -> usize {
        self.found_bytes
    }

    pub fn held_bytes(&self) -> usize {
        self.frames_bytes + self.found_bytes
    }

    pub fn take_found(&mut self) -> Vec<Found> {
        self.found_bytes = 0;
        std::mem::take(&mut self.found)
    }

    /// The work since the last call, without that of the facts.
    pub fn take_steps(&mut self) -> usize {
        std::mem::take(&mut self.terms.steps)
    }

    pub fn report(&mut self, invalid: Invalid) {
        self.found_bytes += FACT_BYTES + invalid.bytes();
        self.found.push(Err(invalid));
    }

    pub fn add(&mut self, event: Event, place: LineAndColumn) -> Outcome {
        let outcome = self.take(event, place);
        for message in std::mem::take(&mut self.terms.repairs) {
            self.report(Invalid::repaired(Some(place), message));
        }
        outcome
    }

    fn take(&mut self, event: Event, place: LineAndColumn) -> Outcome {
        let bytes_max = self.memory_max;
        match (event, content_of(&mut self.frames)) {
            (Event::Repaired(message), _) => self.terms.repairs.push(message),
            (Event::Start(_), Some(Content::Lost(depth))) => *depth += 1,
            (Event::End, Some(Content::Lost(depth @ 1..))) => *depth -= 1,
            (Event::End, Some(Content::Literal(literal))) if literal.depth() == 0 => self.end()?,
            (event, Some(content @ Content::Literal(_))) => {
                let grown = content.add_to_literal(event, bytes_max)?;
                self.terms.steps += grown;
                self.frames_bytes += grown;
            }
            (Event::End, _) => self.end()?,
            (Event::Comment(_) | Event::Instruction(_), _) | (_, Some(Content::Lost(_))) => {}
            (Event::Start(tag), _) => self.start(tag, place)?,
            (Event::Text(more), Some(Content::Text { text, .. })) => {
                self.frames_bytes += more.len();
                if text.is_empty() { *text = more } else { text.push_str(&more) }
            }
            (Event::Text(text), _) if text.trim_ascii().is_empty() => {}
            (Event::Text(text), _) => {
                return Err(format!(
                    "the text {:?} is not the value of a property",
                    short(text.trim_ascii())
                )
                .into());
            }
            (Event::Unreplaced(message), content) => {
                content.into_iter().for_each(Content::lose_text);
                return Err(message.into());
            }
        }
        Ok(())
    }

    fn start(&mut self, tag: Result<Tag, String>, place: LineAndColumn) -> Outcome {
        let expects_property =
            matches!(self.frames.last(), Some(Frame { kind: Kind::Node { .. }, .. }));
        let started = tag.map_err(Refusal::from).and_then(|Tag { name, attributes, declared }| {
            // A default namespace counts as a prefix of the file only in its root.
            for (prefix, namespace) in
                declared.iter().filter(|(prefix, _)| !prefix.is_empty() || self.frames.is_empty())
            {
                self.progress.found_prefix(prefix, namespace);
            }
            let outer = self.frames.last().map_or(&self.document, |frame| &frame.scope);
            let attributes = Attributes::of(attributes, outer)?;
            if expects_property {
                self.start_property(&name, attributes, place)
            } else {
                self.start_node(&name, attributes)
            }
        });
        if started.is_err() && !expects_property {
            content_of(&mut self.frames).into_iter().for_each(Content::lose_text);
        }
        started
    }

    fn start_node(&mut self, name: &Name, mut attributes: Attributes) -> Outcome {
        let class = match name_in_rdf(name).as_deref() {
            Some("RDF") if self.frames.is_empty() => return self.open(Kind::Root, &attributes, 0),
            Some("Description") => None,
            Some(local) if is_syntax(local) || local == "li" => {
                return Err(
                    format!("rdf:{local} cannot stand here, where a node is expected").into()
                );
            }
            _ => Some(self.terms.of_name(name, &attributes.scope)?),
        };
        content_of(&mut self.frames).map_or(Ok(()), |content| content.check_takes_node())?;
        attributes.allow_only(&["nodeID", "about"], "a node")?;

        let mut subject =
            Node(match (&attributes.id, &attributes.node_id, attributes.about.take()) {
                (None, None, None) => None,
                (Some(id), None, None) => Some(self.terms.of_id(id, &attributes.scope)?),
                (None, Some(label), None) => Some(self.terms.blank(label)?),
                (None, None, Some(about)) => Some(self.terms.iri(about, &attributes.scope)?),
                _ => {
                    return Err("a node has only one of rdf:ID, rdf:nodeID and rdf:about"
                        .to_owned()
                        .into());
                }
            });
        let described = self.properties_in(&mut attributes)?;
        for (predicate, object) in
            class.map(|class| (rdf("type"), class)).into_iter().chain(described)
        {
            let subject = self.terms.of_node(&mut subject);
            self.state([subject, predicate, object])?;
        }
        let bytes = subject.0.as_ref().map_or(0, Builder::bytes_of_term);
        self.open(Kind::Node { subject, members: 0 }, &attributes, bytes)
    }

    /// The predicates and objects of the attributes that state facts.
    fn properties_in(&mut self, attributes: &mut Attributes) -> Outcome<Vec<(Term, Term)>> {
        let (mut properties, mut bytes) = (Vec::new(), 0);
        for (name, value) in std::mem::take(&mut attributes.properties) {
            let predicate = self.terms.of_name(&name, &attributes.scope)?;
            let object = match name_in_rdf(&name).as_deref() {
                Some("type") => self.terms.iri(value, &attributes.scope)?,
                _ => self.terms.literal(value, None, &attributes.scope)?,
            };
            bytes +=
                FACT_BYTES + Builder::bytes_of_term(&predicate) + Builder::bytes_of_term(&object);
            self.check_memory(bytes)?;
            properties.push((predicate, object));
        }
        Ok(properties)
    }

    fn start_property(
        &mut self,
        name: &Name,
        mut attributes: Attributes,
        place: LineAndColumn,
    ) -> Outcome {
        let predicate = match name_in_rdf(name).as_deref() {
            Some("li") => rdf(&format!("_{}", self.next_member())),
            Some(local) if is_syntax(local) || local == "Description" => {
                return Err(
                    format!("rdf:{local} cannot stand here, where a property is expected").into()
                );
            }
            _ => self.terms.of_name(name, &attributes.scope)?,
        };
        let statement =
            attributes.id.as_ref().map(|id| self.terms.of_id(id, &attributes.scope)).transpose()?;
        let by_iri = attributes
            .annotation
            .take()
            .map(|iri| self.terms.iri(iri, &attributes.scope))
            .transpose()?;
        let by_label = attributes
            .annotation_node_id
            .take()
            .map(|label| self.terms.blank(&label))
            .transpose()?;
        let reifiers = Vec::from_iter(by_iri.into_iter().chain(by_label));

        let parse_type = attributes.parse_type.take();
        let content = match parse_type.as_deref() {
            None => self.content_by_attributes(&mut attributes)?,
            Some(parse_type) => self.content_by_type(parse_type, &attributes)?,
        };
        let object =
            if let Content::Node(Node(object)) = &content { object.as_ref() } else { None };
        let terms = [&predicate].into_iter().chain(&statement).chain(&reifiers).chain(object);
        let bytes = terms.map(Builder::bytes_of_term).sum::<usize>() + size_of::<Property>();
        let property = Property { predicate, statement, reifiers, content, place };
        if parse_type.as_deref() != Some("Resource") {
            return self.open(Kind::Property(Box::new(property)), &attributes, bytes);
        }

        let (subject, object) = (self.subject(), self.terms.unnamed());
        self.state_property(subject, property, object.clone())?;
        self.open(Kind::Node { subject: Node(Some(object)), members: 0 }, &attributes, 0)
    }

    fn content_by_attributes(&mut self, attributes: &mut Attributes) -> Outcome<Content> {
        attributes.allow_only(&["nodeID", "resource", "datatype"], "a property")?;
        let datatype = attributes.datatype.take();
        let mut object = Node(match (attributes.resource.take(), &attributes.node_id, &datatype) {
            (None, None, _) if attributes.properties.is_empty() => {
                return Ok(Content::Text { text: String::new(), datatype });
            }
            (None, None, _) => None,
            (Some(resource), None, None) => Some(self.terms.iri(resource, &attributes.scope)?),
            (None, Some(label), None) => Some(self.terms.blank(label)?),
            _ => {
                return Err("a property has only one of rdf:resource, rdf:nodeID and rdf:datatype"
                    .to_owned()
                    .into());
            }
        });
        for (predicate, value) in self.properties_in(attributes)? {
            let subject = self.terms.of_node(&mut object);
            self.state([subject, predicate, value])?;
        }
        Ok(Content::Node(object))
    }

    /// The standard takes an unknown `rdf:parseType` for `Literal`, but whole descriptions would
    /// then vanish into a string.
    fn content_by_type(&mut self, parse_type: &str, attributes: &Attributes) -> Outcome<Content> {
        if !matches!(parse_type, "Resource" | "Collection" | "Triple" | "Literal") {
            let types = "write Resource, Collection, Triple, or Literal to keep the markup as text";
            return Err(
                format!("rdf:parseType=\"{}\" is unknown: {types}", short(parse_type)).into()
            );
        }
        // Some programs name the datatype of an XML literal, too.
        let names_xml = parse_type == "Literal"
            && attributes.datatype.as_deref() == Some(oxrdf::vocab::rdf::XML_LITERAL.as_str());
        attributes.allow_only(
            if names_xml { &["datatype"] } else { &[] },
            "a property with rdf:parseType",
        )?;
        if let Some((name, _)) = attributes.properties.first() {
            return Err(format!(
                "a property with rdf:parseType cannot have the attribute {}",
                short(&name.written)
            )
            .into());
        }
        Ok(match parse_type {
            "Resource" => Content::Node(Node::default()),
            "Collection" => Content::Collection(Vec::new()),
            "Triple" if attributes.scope.version != Version::V12 => {
                let warning = "properties with rdf:parseType=\"Triple\" were ignored: add \
                               rdf:version=\"1.2\" to rdf:RDF";
                self.progress.warn(warning.into());
                Content::Lost(0)
            }
            "Triple" if self.quoted.len() == DEPTH_MAX => {
                return Err(Refusal::Limit(nesting::message()));
            }
            "Triple" => {
                // Unnamed nodes are numbered in the order in which the fact has them.
                self.subject();
                self.quoted.push(Vec::new());
                Content::Triple
            }
            _ => Content::Literal(Literal::default()),
        })
    }

    fn open(&mut self, kind: Kind, attributes: &Attributes, bytes: usize) -> Outcome {
        self.frames.push(Frame {
            scope: attributes.scope.clone(),
            kind,
            outer_bytes: self.frames_bytes,
        });
        self.frames_bytes += 2 * size_of::<Frame>() + attributes.scope_bytes + bytes;
        self.terms.steps += attributes.scope_bytes;
        self.check_memory(0)
    }

    fn end(&mut self) -> Outcome {
        let Some(Frame { scope, kind, outer_bytes }) = self.frames.pop() else { return Ok(()) };
        self.frames_bytes = outer_bytes;
        match (kind, content_of(&mut self.frames)) {
            (Kind::Node { subject, .. }, Some(Content::Collection(members))) => {
                self.frames_bytes +=
                    2 * size_of::<Node>() + subject.0.as_ref().map_or(0, Builder::bytes_of_term);
                members.push(subject);
            }
            (Kind::Node { subject, .. }, Some(content @ Content::Text { .. })) => {
                *content = Content::Node(subject)
            }
            (Kind::Property(property), _) => {
                let place = property.place;
                match self.end_property(*property, &scope) {
                    Err(Refusal::Invalid(message)) => {
                        self.report(Invalid::part(place, message, b""))
                    }
                    other => other?,
                }
            }
            (Kind::Node { .. } | Kind::Root, _) => {}
        }
        Ok(())
    }

    fn end_property(&mut self, mut property: Property, scope: &Scope) -> Outcome {
        let value = match std::mem::replace(&mut property.content, Content::Lost(0)) {
            Content::Lost(_) => return Ok(()),
            Content::Collection(members) => return self.state_collection(property, members),
            Content::Node(node) => node,
            Content::Text { text, datatype } => {
                Node(Some(self.terms.literal(text, datatype, scope)?))
            }
            Content::Literal(literal) => Node(Some(Term::Literal {
                lexical: literal.text,
                datatype: format!("{RDF}XMLLiteral"),
            })),
            Content::Triple => match <[_; 1]>::try_from(self.quoted.pop().unwrap_or_default()) {
                Ok([triple]) => Node(Some(Term::Triple(Box::new(triple)))),
                Err(_) => {
                    return Err("rdf:parseType=\"Triple\" must hold exactly one triple"
                        .to_owned()
                        .into());
                }
            },
        };
        let subject = self.subject();
        let object = value.0.unwrap_or_else(|| self.terms.unnamed());
        self.state_property(subject, property, object)
    }

    fn state_collection(&mut self, property: Property, members: Vec<Node>) -> Outcome {
        let subject = self.subject();
        let mut members = members.into_iter().peekable();
        let mut cell = if members.peek().is_some() { self.terms.unnamed() } else { rdf("nil") };
        self.state_property(subject, property, cell.clone())?;

        while let Some(mut member) = members.next() {
            let rest = if members.peek().is_some() { self.terms.unnamed() } else { rdf("nil") };
            let first = self.terms.of_node(&mut member);
            self.state([cell.clone(), rdf("rest"), rest.clone()])?;
            self.state([std::mem::replace(&mut cell, rest), rdf("first"), first])?;
        }
        Ok(())
    }

    /// States the fact of a property, and those about that fact.
    fn state_property(&mut self, subject: Term, property: Property, object: Term) -> Outcome {
        let fact = [subject, property.predicate, object];
        if let Some(statement) = property.statement {
            self.state([statement.clone(), rdf("type"), rdf("Statement")])?;
            for (role, term) in ["subject", "predicate", "object"].into_iter().zip(fact.clone()) {
                self.state([statement.clone(), rdf(role), term])?;
            }
        }
        for reifier in property.reifiers {
            if nesting::depth_of(&fact[2]) >= DEPTH_MAX {
                return Err(Refusal::Limit(nesting::message()));
            }
            self.state([reifier, rdf("reifies"), Term::Triple(Box::new(fact.clone()))])?;
        }
        self.state(fact)
    }

    fn state(&mut self, fact: [Term; 3]) -> Outcome {
        let bytes = Builder::bytes_of(&fact, None);
        if let Some(quoted) = self.quoted.last_mut() {
            self.terms.steps += bytes;
            quoted.extend((quoted.len() < 2).then_some(fact));
            return Ok(());
        }
        let quad = Quad { fact, graph: None };
        if self.sizes.is_exceeded(Size::FileFactBytes, bytes) {
            return Err(fact_too_large(&quad, bytes, &self.sizes).into());
        }
        self.found_bytes += FACT_BYTES + bytes;
        self.found.push(Ok(quad));
        self.check_memory(0)
    }

    /// The subject of the node whose properties are being read.
    fn subject(&mut self) -> Term {
        match self.frames.last_mut() {
            Some(Frame { kind: Kind::Node { subject, .. }, .. }) => self.terms.of_node(subject),
            _ => unreachable!("a property begins only in a node"),
        }
    }

    fn next_member(&mut self) -> u64 {
        let Some(Frame { kind: Kind::Node { members, .. }, .. }) = self.frames.last_mut() else {
            unreachable!("a property begins only in a node")
        };
        *members += 1;
        *members
    }

    fn check_memory(&self, more_bytes: usize) -> Outcome {
        let fits = self.held_bytes() + more_bytes <= self.memory_max;
        if fits { Ok(()) } else { Err(Refusal::Excess(Excess::Memory(self.memory_max))) }
    }
}

/// The content of the innermost element, if that is a property.
fn content_of(frames: &mut [Frame]) -> Option<&mut Content> {
    match &mut frames.last_mut()?.kind {
        Kind::Property(property) => Some(&mut property.content),
        Kind::Root | Kind::Node { .. } => None,
    }
}

impl Content {
    fn check_takes_node(&self) -> Result<(), String> {
        match self {
            Content::Text { text, .. } if !text.trim_ascii().is_empty() => {
                Err("a property has text or a node, and not both. For markup, add \
                     rdf:parseType=\"Literal\""
                    .into())
            }
            Content::Text { datatype: Some(_), .. } => {
                Err("a property with rdf:datatype has a text, and no node: remove one of them"
                    .into())
            }
            Content::Node(_) => {
                Err("this property has its value already: repeat it for each further one".into())
            }
            _ => Ok(()),
        }
    }

    /// What is left of a text without one of its parts is not the value.
    fn lose_text(&mut self) {
        if matches!(self, Content::Text { .. }) {
            *self = Content::Lost(0);
        }
    }

    /// Returns by how many bytes the memory of the literal has grown.
    fn add_to_literal(&mut self, event: Event, bytes_max: usize) -> Result<usize, String> {
        let Content::Literal(literal) = self else { return Ok(0) };
        let before = literal.held_bytes();
        match literal.add(event, bytes_max) {
            Ok(()) => Ok(literal.held_bytes().saturating_sub(before)),
            Err(message) => {
                *self = Content::Lost(literal.depth());
                Err(message)
            }
        }
    }
}
