//! XML as a sequence of elements and texts: with its entities replaced, its line ends normalized,
//! and its namespaces resolved.

use super::doctype::{Doctype, Replacement, Unreplaced};
use super::short;
use super::tokens::{self, Token};
use crate::read::budget::Budget;
use crate::read::text::{LineAndColumn, Text};
use crate::read::{Invalid, PART_BYTES, too_large};
use beam_wire::env::{Size, Sizes};
use foldhash::{HashMap, HashSet};
use std::borrow::Cow;
use std::io::Read;
use std::sync::Arc;

/// The namespace of the prefix `xml`.
pub(super) const XML: &str = "http://www.w3.org/XML/1998/namespace";

/// The memory of an open element or of a namespace, without its strings.
const ENTRY_BYTES: usize = 128;

pub(super) enum Event {
    /// An element begins. The error is a message; the element is open nevertheless.
    Start(Result<Tag, String>),
    End,
    /// A piece of text. Several may follow one another.
    Text(String),
    Comment(String),
    Instruction(String),
    /// A reference in a text cannot be replaced, for this reason.
    Unreplaced(String),
    /// An odd reference in the next event was replaced.
    Repaired(String),
}

pub(super) struct Tag {
    pub name: Name,
    /// The attributes that declare no namespace.
    pub attributes: Vec<(Name, String)>,
    /// The prefixes that the tag declares, with their namespaces. The default namespace has the
    /// empty prefix.
    pub declared: Vec<(String, Arc<str>)>,
}

pub(super) struct Name {
    pub written: String,
    pub namespace: Option<Arc<str>>,
}

impl Name {
    /// The prefix, which may be empty, and the local name.
    pub fn parts(&self) -> (&str, &str) {
        self.written.split_once(':').unwrap_or(("", &self.written))
    }
}

pub(super) struct Events {
    text: Text,
    /// The length of the last token of the text, which is passed before the next one is read.
    token_bytes: usize,
    /// The entities whose text is being read, the innermost last.
    entities: Vec<Entity>,
    /// The last token as it is written.
    written: String,
    /// The events that follow the last one, in reverse order.
    waiting: Vec<Event>,
    elements: Elements,
    doctype: Doctype,
    /// XML 1.1 has two more line ends.
    is_version_1_1: bool,
    sizes: Sizes,
}

struct Entity {
    text: Arc<str>,
    /// How much of the text was read.
    at: usize,
    /// The number of elements that were open before the entity.
    depth: usize,
}

impl Events {
    pub fn new(text: Box<dyn Read + Send>, budget: &Budget) -> Events {
        Events {
            text: Text::new(text),
            token_bytes: 0,
            entities: Vec::new(),
            written: String::new(),
            waiting: Vec::new(),
            elements: Elements::default(),
            doctype: Doctype::new(
                budget.allowance().clone(),
                budget.memory_max(0),
                budget.odd_terms,
            ),
            is_version_1_1: false,
            sizes: budget.sizes.clone(),
        }
    }

    /// Where the last event begins. For the content of an entity, that is the place of its
    /// reference.
    pub fn place(&self) -> LineAndColumn {
        self.text.place()
    }

    /// The text of the last event.
    pub fn written(&self) -> &str {
        &self.written
    }

    /// The number of open elements.
    pub fn depth(&self) -> usize {
        self.elements.open.len()
    }

    pub fn held_bytes(&self) -> usize {
        self.elements.held_bytes + self.doctype.held_bytes
    }

    /// Passes the rest of the element that has begun last. Returns the element as it is written, or
    /// the beginning of a long one.
    pub fn skip_element(&mut self) -> Result<String, Invalid> {
        let (depth, entities, mut text) = (self.depth(), self.entities.len(), self.written.clone());
        while self.depth() >= depth {
            let is_new_token = self.waiting.is_empty();
            self.next()?;
            if is_new_token && self.entities.len() <= entities && text.len() < PART_BYTES {
                text.push_str(&self.written);
            }
        }
        Ok(text)
    }

    /// Returns the next event, or none at the end of the document.
    pub fn next(&mut self) -> Result<Option<Event>, Invalid> {
        while self.waiting.is_empty() {
            if !self.read_token()? {
                return self.end();
            }
            let written = std::mem::take(&mut self.written);
            self.interpret(&written)?;
            self.written = written;
            self.waiting.extend(self.doctype.repairs.drain(..).map(Event::Repaired));
        }
        let event = self.waiting.pop();
        if matches!(event, Some(Event::End)) {
            self.elements.close();
        }
        Ok(event)
    }

    fn end(&mut self) -> Result<Option<Event>, Invalid> {
        self.text.end::<()>()?;
        if !self.text.bytes().is_empty() || self.depth() > 0 {
            return Err(self.fatal("the file ends before its last end tag"));
        }
        if !self.elements.has_root {
            return Err(self.fatal(
                "this has no element, so it is not XML. An empty graph is an empty rdf:RDF",
            ));
        }
        Ok(None)
    }

    /// Reads the next token into `written`. Returns false if the text has none.
    fn read_token(&mut self) -> Result<bool, Invalid> {
        self.written.clear();
        while let Some(entity) = self.entities.last_mut() {
            let rest = &entity.text[entity.at..];
            if let Some(length) = tokens::length(rest.as_bytes(), true) {
                self.written.push_str(&rest[..length]);
                entity.at += length;
                return Ok(true);
            }
            if !rest.is_empty() || entity.depth != self.elements.open.len() {
                return Err(self.fatal("this entity ends within a tag or an element"));
            }
            self.entities.pop();
        }

        self.text.pass(std::mem::take(&mut self.token_bytes));
        let Some(length) = self.token_length()? else { return Ok(false) };
        let Ok(token) = str::from_utf8(&self.text.bytes()[..length]) else {
            let valid =
                self.text.bytes().utf8_chunks().next().map_or(0, |chunk| chunk.valid().len());
            return Err(Invalid::fatal(
                Some(self.place().at(self.text.bytes(), valid)),
                "this is not UTF-8".into(),
            )
            .because(crate::read::Cause::NotUtf8));
        };
        self.written.push_str(token);
        self.token_bytes = length;
        self.doctype.text_bytes += length;
        Ok(true)
    }

    /// Reads until the text begins with a whole token.
    fn token_length(&mut self) -> Result<Option<usize>, Invalid> {
        loop {
            let (bytes, is_all) =
                (self.text.bytes(), self.text.has_ended() && !self.text.has_failed());
            // Otherwise, all of another kind of file would be read as the text before the first
            // tag.
            if !self.elements.has_root
                && bytes.trim_ascii_start().first().is_some_and(|first| *first != b'<')
            {
                return Err(self.fatal("this is no XML"));
            }
            let length = tokens::length(bytes, is_all);
            if length.is_some() || self.text.has_ended() {
                return Ok(length);
            }

            let limit = self.sizes.get(Size::FilePartBytes);
            if bytes.len() >= limit {
                return Err(self.fatal(too_large("tag, text or comment", &self.sizes)));
            }
            self.text.fill((2 * bytes.len()).max(PART_BYTES).min(limit));
        }
    }

    /// Adds the events of a token to those that wait.
    fn interpret(&mut self, written: &str) -> Result<(), Invalid> {
        // The text of an entity was normalized with its declaration. A carriage return in it comes
        // from `&#13;`, and stays.
        let is_in_entity = !self.entities.is_empty();
        let text = if is_in_entity {
            written.into()
        } else {
            with_line_feeds(written, self.is_version_1_1)
        };
        let token = tokens::token(&text).map_err(|message| self.fatal(message))?;
        if self.depth() == 0 && !matches!(token, Token::Start(_) | Token::Empty(_)) {
            return self.interpret_outside(token);
        }

        let event = match token {
            Token::Start(tag) => self.start(tag)?,
            Token::Empty(tag) => {
                self.waiting.push(Event::End);
                self.start(tag)?
            }
            Token::End(name) => self.check_end(name).map(|()| Event::End)?,
            Token::Text(text) | Token::CData(text) => Event::Text(text.into()),
            Token::Comment(text) => Event::Comment(text.into()),
            Token::Instruction(text) => Event::Instruction(text.into()),
            Token::Doctype(_) => return Err(self.fatal("a DOCTYPE must precede the first element")),
            Token::Reference(reference) => {
                match self.doctype.replace(reference, self.entities.len()) {
                    Ok(Replacement::Character(character)) => Event::Text(character.into()),
                    Ok(Replacement::Text(text)) => {
                        self.entities.push(Entity { text, at: 0, depth: self.depth() });
                        return Ok(());
                    }
                    Err(Unreplaced::Invalid(message)) => Event::Unreplaced(message),
                    Err(Unreplaced::Limit(message)) => return Err(self.fatal(message)),
                }
            }
        };
        self.waiting.push(event);
        Ok(())
    }

    /// Reads a token before or after the root.
    fn interpret_outside(&mut self, token: Token<'_>) -> Result<(), Invalid> {
        match token {
            Token::Instruction(mut rest) => {
                let is_declaration = tokens::take_name(&mut rest) == "xml";
                while is_declaration && let Ok(Some(attribute)) = tokens::take_attribute(&mut rest)
                {
                    self.is_version_1_1 |= attribute == ("version", "1.1");
                    self.doctype.is_standalone |= attribute == ("standalone", "yes");
                }
                Ok(())
            }
            Token::Comment(_) => Ok(()),
            Token::Text(text) if text.trim_ascii().is_empty() => Ok(()),
            Token::Doctype(text) if !self.elements.has_root => {
                self.doctype.read(text).map_err(|(offset, message)| {
                    let place = self.place().after(b"<!DOCTYPE").at(text.as_bytes(), offset);
                    Invalid::fatal(Some(place), message)
                })
            }
            _ => Err(self.fatal(
                "this stands outside of the document's root element: remove it, or split the file",
            )),
        }
    }

    fn start(&mut self, mut tag: &str) -> Result<Event, Invalid> {
        if self.depth() == 0 && self.elements.has_root {
            return Err(self.fatal("another document follows: split the file"));
        }
        let name = tokens::take_name(&mut tag);
        if name.is_empty() {
            return Err(self.fatal("this `<` begins no tag: write it as &lt;"));
        }

        self.elements.open(name);
        Ok(Event::Start(match self.doctype.attributes_of(name, tag) {
            Ok(attributes) => self.elements.resolve(name, attributes),
            Err(Unreplaced::Invalid(message)) => Err(message),
            Err(Unreplaced::Limit(message)) => return Err(self.fatal(message)),
        }))
    }

    fn check_end(&self, name: &str) -> Result<(), Invalid> {
        if self.entities.last().is_some_and(|entity| entity.depth == self.depth()) {
            return Err(self.fatal("this entity ends an element that it has not begun"));
        }
        match self.elements.open.last().filter(|element| element.name != name) {
            Some(open) => Err(self.fatal(format!(
                "expected `</{}>`, not `</{}>`",
                short(&open.name),
                short(name)
            ))),
            None => Ok(()),
        }
    }

    fn fatal(&self, message: impl Into<String>) -> Invalid {
        Invalid::fatal(Some(self.place()), message.into())
    }
}

/// The text with LF for each line end (XML 1.0 and 1.1, section 2.11).
fn with_line_feeds(text: &str, is_version_1_1: bool) -> Cow<'_, str> {
    if is_version_1_1 {
        return text
            .replace("\r\n", "\n")
            .replace("\r\u{85}", "\n")
            .replace(['\r', '\u{85}', '\u{2028}'], "\n")
            .into();
    }
    if text.contains('\r') {
        text.replace("\r\n", "\n").replace('\r', "\n").into()
    } else {
        text.into()
    }
}

/// The open elements, and the namespaces that they declare.
#[derive(Default)]
struct Elements {
    open: Vec<Element>,
    /// The namespaces of each prefix, the innermost last. An empty one takes the declaration back.
    namespaces: HashMap<String, Vec<Arc<str>>>,
    has_root: bool,
    held_bytes: usize,
}

struct Element {
    name: String,
    prefixes: Vec<String>,
    /// What was held before the element.
    outer_bytes: usize,
}

impl Elements {
    fn open(&mut self, name: &str) {
        self.open.push(Element {
            name: name.to_owned(),
            prefixes: Vec::new(),
            outer_bytes: self.held_bytes,
        });
        self.held_bytes += ENTRY_BYTES + name.len();
        self.has_root = true;
    }

    fn close(&mut self) {
        let Some(Element { prefixes, outer_bytes, .. }) = self.open.pop() else { return };
        self.held_bytes = outer_bytes;
        for prefix in prefixes {
            let namespaces = self.namespaces.get_mut(&prefix).expect("the element has declared it");
            namespaces.pop();
            if namespaces.is_empty() {
                self.namespaces.remove(&prefix);
            }
        }
    }

    /// Declares the namespaces of the element that was opened last, and resolves its names.
    fn resolve(&mut self, name: &str, attributes: Vec<(String, String)>) -> Result<Tag, String> {
        let mut seen = HashSet::default();
        if let Some((name, _)) =
            attributes.iter().find(|(name, _)| attributes.len() > 1 && !seen.insert(name))
        {
            return Err(format!("this tag has the attribute {} twice", short(name)));
        }

        let (mut declared, mut others) = (Vec::new(), Vec::new());
        for (name, value) in attributes {
            match name.strip_prefix("xmlns:").or((name == "xmlns").then_some("")) {
                Some(prefix) => declared.push((prefix.to_owned(), Arc::<str>::from(value))),
                None => others.push((name, value)),
            }
        }
        for (prefix, namespace) in &declared {
            self.held_bytes += ENTRY_BYTES + 2 * prefix.len() + namespace.len();
            self.namespaces.entry(prefix.clone()).or_default().push(namespace.clone());
            self.open.last_mut().expect("the element is open").prefixes.push(prefix.clone());
        }

        let attributes =
            others.into_iter().map(|(name, value)| Ok((self.name(name, None)?, value)));
        let attributes = attributes.collect::<Result<_, String>>()?;
        Ok(Tag { name: self.name(name.to_owned(), self.namespace(""))?, attributes, declared })
    }

    /// `default` is the namespace of a name without a prefix.
    fn name(&self, written: String, default: Option<Arc<str>>) -> Result<Name, String> {
        let namespace = match written.split_once(':') {
            None => default,
            Some(("xml", _)) => Some(XML.into()),
            Some((prefix, _)) => {
                let namespace = self.namespace(prefix).filter(|_| !prefix.is_empty());
                Some(
                    namespace
                        .ok_or_else(|| format!("the prefix {}: is not declared", short(prefix)))?,
                )
            }
        };
        Ok(Name { written, namespace })
    }

    fn namespace(&self, prefix: &str) -> Option<Arc<str>> {
        self.namespaces.get(prefix)?.last().filter(|namespace| !namespace.is_empty()).cloned()
    }
}
