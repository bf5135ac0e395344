//! RDF/XML, some descriptions at a time: the elements directly below `rdf:RDF`.
//!
//! The parser of the library gets a simpler text than the file has. Comments and processing instructions are left out, and CDATA sections
//! become text, so that text is in one piece; `xml:lang=""`, which the library refuses, becomes [`NO_LANGUAGE`]; line ends and
//! attribute values are normalised, which the library omits; XML literals become text (`xml/literal.rs`). `xml/scope.rs` estimates
//! what it will need. After an error, the library can't go on. So the property that is invalid is cut out of its description, which
//! is then parsed again.
//!
//! Not checked: whether two descriptions have the same `rdf:ID`.

mod description;
mod entities;
mod literal;
mod namespaces;
mod scope;

use super::budget::{Budget, Cost, Excess, Facts, PART_MEMORY_BYTES};
use super::progress::PREFIX_BYTES_MAX;
use super::text::Place;
use super::unnamed::Unnamed;
use super::{Found, Invalid, OddTerms, PART_BYTES, Parser, Progress, Quad, check, nesting, too_large};
use beam_wire::env::{Size, Sizes};
use beam_wire::term::{DEPTH_MAX, Term};
use description::{Description, Elements};
use entities::{ENTITIES_BYTES_MAX, Entities};
use literal::Literal;
use namespaces::Namespaces;
use oxrdf::GraphName;
use oxrdfxml::RdfXmlParser;
use quick_xml::Reader;
use quick_xml::escape::partial_escape;
use quick_xml::events::{BytesStart, Event};
use scope::Scopes;
use std::borrow::Cow;
use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read};

/// The language of text that has none, within this module.
const NO_LANGUAGE: &str = "x-beam-none";
const ENDS_EARLY: &str = "the file ends before its last end tag";
/// Each error needs another pass over its description.
const ERRORS_MAX: usize = 100;
/// The library should take no more steps between two reads of its input, where it notices a cancellation.
const STEPS_PER_READ: usize = 1 << 22;
/// The shortest element: `<a/>`.
const ELEMENT_BYTES_MIN: usize = 4;

pub(super) struct Xml {
    reader: Reader<Placed>,
    /// The last event was a text, so the reader has passed the `<` after it.
    is_after_text: bool,
    /// What each part needs before it: entities and the start tag of `rdf:RDF`.
    before: Vec<u8>,
    /// What each part needs after it: the end tag of `rdf:RDF`.
    after: Vec<u8>,
    entities: Entities,
    root: Root,
    elements: Elements,
    scopes: Scopes,
    namespaces: Namespaces,
    /// What `before` costs, again for each part.
    cost_before: Cost,
    base: Option<String>,
    unnamed: Unnamed,
    budget: Budget,
    progress: Progress,
    /// The errors of XML literals that were left out of the descriptions that were read.
    invalid: Vec<Found>,
    /// Descriptions that are parsed one at a time, because they have failed together.
    alone: VecDeque<Description>,
    /// What follows the descriptions that were read.
    next: Next,
}

/// Where the reader is, seen from `rdf:RDF`, or from the only description if there is no such element.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Root {
    Before,
    Within,
    After,
}

/// Why a text can't be parsed.
enum Fault {
    /// With the place of the first error, in bytes. None: in the tag of `rdf:RDF`.
    Invalid(Option<usize>, String),
    Excess(Excess),
}

impl From<Excess> for Fault {
    fn from(excess: Excess) -> Fault {
        Fault::Excess(excess)
    }
}

enum Next {
    Begin,
    Descriptions,
    Error(Invalid),
    End,
}

impl Xml {
    pub(super) fn new(base: Option<String>, text: Box<dyn Read + Send>, budget: Budget, progress: Progress) -> Xml {
        let input = BufReader::with_capacity(super::BUFFER_BYTES, text);
        Xml {
            reader: Reader::from_reader(Placed {
                input,
                place: Place::START,
                event_bytes: 0,
                sizes: budget.sizes.clone(),
            }),
            is_after_text: false,
            before: Vec::new(),
            after: Vec::new(),
            entities: Entities::default(),
            root: Root::Before,
            elements: Elements::default(),
            scopes: Scopes::new(base.as_ref().map_or(0, String::len)),
            namespaces: Namespaces::default(),
            cost_before: Cost::default(),
            base,
            unnamed: Unnamed::default(),
            budget,
            progress,
            invalid: Vec::new(),
            alone: VecDeque::new(),
            next: Next::Begin,
        }
    }

    /// Otherwise, all of the file would be taken for text before the first tag.
    fn check_begin(&mut self) -> Result<(), Invalid> {
        let invalid = |message: String| Invalid::fatal(Some(Place::START), message);
        let bytes = self.reader.get_mut().fill_buf().map_err(|error| invalid(format!("reading failed: {error}")))?;
        match bytes.iter().find(|c| !c.is_ascii_whitespace()) {
            None | Some(b'<') => Ok(()),
            Some(_) => Err(invalid("this is no XML".into())),
        }
    }

    /// Reads one description, or text between them. None at the end of the file.
    fn description(&mut self) -> Result<Option<Description>, Invalid> {
        let (mut description, mut buffer) = (Description::default(), Vec::new());
        loop {
            let (event, place) = self.event(&mut buffer)?;
            let (is_between, is_root) = (self.elements.is_empty(), self.root != Root::Within);
            let fatal = |message: String| Invalid::fatal(Some(place), message);
            match event {
                Event::Eof if is_between && self.root == Root::Before => {
                    return Err(fatal(
                        "this has no element, so it is not XML. An empty graph is an empty rdf:RDF".into(),
                    ));
                }
                Event::Eof if is_between && is_root => return Ok(None),
                Event::Eof => return Err(fatal(ENDS_EARLY.into())),
                Event::Decl(_) | Event::PI(_) | Event::Comment(_) => {}
                Event::DocType(_) if self.root != Root::Before => {
                    return Err(fatal("a DOCTYPE must precede the first element".into()));
                }
                Event::DocType(text) => {
                    let text = with_line_feeds(&text);
                    let message = || format!("these entities stand for more than {} MiB", ENTITIES_BYTES_MAX >> 20);
                    self.entities = Entities::of(&text).ok_or_else(|| Invalid::fatal(Some(place), message()))?;
                    self.before = tag("<!DOCTYPE ", &text, ">");
                    self.cost_before = scope::cost_of_text(self.before.len() + self.entities.bytes());
                }
                Event::Start(_) | Event::Empty(_) if is_between && self.root == Root::After => {
                    return Err(Invalid::fatal(Some(place), "another document follows: split the file".into()));
                }
                Event::Start(start) if is_between && is_root && start.local_name().as_ref() == b"RDF" => {
                    self.cost_before += self.scopes.start(&start, &self.entities).map_err(fatal)?;
                    self.declare(&start);
                    self.before.extend(tag("<", &with_language(&start), ">"));
                    self.after = tag("</", start.name().as_ref(), ">");
                    self.root = Root::Within;
                }
                Event::Empty(start) if is_between && is_root && start.local_name().as_ref() == b"RDF" => {
                    self.root = Root::After;
                }
                Event::Start(start) => {
                    let is_literal = self.start(&mut description, &start, ">", place)?;
                    if is_between && is_root {
                        self.check_root(&start, &description, place)?;
                        self.root = Root::After;
                    }
                    if self.scopes.triple_depth() > DEPTH_MAX {
                        return Err(Invalid::fatal(Some(place), nesting::message()));
                    }
                    if is_literal {
                        self.add_literal(&mut description, start.name().as_ref())?;
                    }
                }
                Event::Empty(start) => {
                    self.start(&mut description, &start, "/>", place)?;
                    self.end(&mut description, &[], place);
                    if is_between && is_root {
                        self.root = Root::After;
                    }
                }
                Event::End(_) if is_between => self.root = Root::After,
                Event::End(end) => self.end(&mut description, &tag("</", &end, ">"), place),
                Event::Text(text) => self.add_text(&mut description, &text, place),
                Event::CData(text) => {
                    let text = text.escape().map_err(|error| Invalid::fatal(Some(place), error.to_string()))?;
                    self.add_text(&mut description, &text, place);
                }
            }
            self.check_size(&description, 0)?;
            if self.elements.is_empty() && !description.text.is_empty() {
                return Ok(Some(description));
            }
        }
    }

    /// The next tag, text or comment, and its place.
    fn event<'b>(&mut self, buffer: &'b mut Vec<u8>) -> Result<(Event<'b>, Place), Invalid> {
        buffer.clear();
        let mut place = self.reader.get_ref().place;
        place.column -= u64::from(self.is_after_text);
        self.reader.get_mut().event_bytes = 0;
        let event = self.reader.read_event_into(buffer);
        let event = event.map_err(|error| Invalid::fatal(Some(place), error.to_string()))?;
        self.is_after_text = matches!(event, Event::Text(_));
        Ok((event, place))
    }

    /// `pending_bytes` were read for the description, and are not in its text yet.
    fn check_size(&self, description: &Description, pending_bytes: usize) -> Result<(), Invalid> {
        let bytes = description.text.len() + pending_bytes;
        let memory_max = self.budget.memory_max(bytes);
        if description.cost.memory > memory_max {
            return Err(self.refuse(Excess::Memory(memory_max), description.place()));
        }
        if bytes > self.budget.sizes.get(Size::FilePartBytes) {
            return Err(Invalid::fatal(Some(description.place()), too_large("description", &self.budget.sizes)));
        }
        Ok(())
    }

    /// Adds a start tag that ends with `close`. Returns whether it is a property with an XML literal.
    fn start(
        &mut self,
        description: &mut Description,
        start: &BytesStart<'_>,
        close: &str,
        place: Place,
    ) -> Result<bool, Invalid> {
        let cost = self.scopes.start(start, &self.entities).map_err(|message| Invalid::fatal(Some(place), message))?;
        description.add(cost);
        self.declare(start);
        // Before any entity of the tag is replaced.
        self.check_size(description, start.len())?;
        let is_property = self.elements.expects_property();
        let literal = is_property.then(|| literal::property_tag(start, &self.namespaces, &self.entities)).flatten();
        let is_literal = literal.is_some();
        let text = literal.unwrap_or_else(|| with_language(start));
        self.elements.start(description, start, &tag("<", &text, close), place);
        Ok(is_literal)
    }

    fn end(&mut self, description: &mut Description, tag: &[u8], place: Place) {
        self.scopes.end();
        self.namespaces.end();
        self.elements.end(description, tag, place);
    }

    /// Notes the namespaces of a start tag. A default namespace counts as a prefix of the file only in its root.
    fn declare(&mut self, start: &BytesStart<'_>) {
        for declaration in self.namespaces.start(start) {
            let is_prefix = self.root == Root::Before || !declaration.prefix.is_empty();
            if is_prefix
                && self.entities.expanded(&declaration.namespace) <= PREFIX_BYTES_MAX
                && let Ok(namespace) = self.entities.replaced(&declaration.namespace)
                && let Ok(name) = str::from_utf8(&declaration.prefix)
            {
                self.progress.found_prefix(name, &namespace);
            }
        }
    }

    /// Reads an XML literal, and the end tag of its property. If the literal is invalid, the property is left out.
    fn add_literal(&mut self, description: &mut Description, property: &[u8]) -> Result<(), Invalid> {
        let (mut literal, mut buffer) = (Literal::default(), Vec::new());
        let (mut depth, mut fault) = (0, None);
        let end_place = loop {
            let (event, place) = self.event(&mut buffer)?;
            let fatal = |message: String| Invalid::fatal(Some(place), message);
            match &event {
                Event::Eof => return Err(fatal(ENDS_EARLY.into())),
                Event::End(_) if depth == 0 => break place,
                Event::Start(start) | Event::Empty(start) => {
                    description.add(self.scopes.start(start, &self.entities).map_err(fatal)?);
                    self.namespaces.start(start);
                    depth += 1;
                }
                other => description.add(scope::cost_of_text(self.entities.expanded(other))),
            }
            self.check_size(description, literal.text.len() + event.len())?;
            if fault.is_none() {
                fault = literal.add(&event, &self.namespaces, &self.entities).err().map(|message| (place, message));
            }
            if matches!(event, Event::Empty(_) | Event::End(_)) {
                self.scopes.end();
                self.namespaces.end();
                depth -= 1;
            }
        };
        self.add_text(description, partial_escape(&literal.text).as_bytes(), end_place);
        self.end(description, &tag("</", property, ">"), end_place);
        let Some((place, message)) = fault else { return Ok(()) };
        description.errors += 1;
        if description.errors == ERRORS_MAX {
            return Err(Invalid::fatal(Some(place), message));
        }
        description.leave_out(description.text.len(), false);
        self.invalid.push(Err(Invalid::part(place, message, b"")));
        Ok(())
    }

    fn add_text(&mut self, description: &mut Description, text: &[u8], place: Place) {
        let is_between = self.elements.is_empty();
        if !is_between || !text.iter().all(u8::is_ascii_whitespace) {
            description.add(scope::cost_of_text(self.entities.expanded(text)));
            self.elements.text(description, &with_line_feeds(text), place);
        }
    }

    /// Without `rdf:RDF`, the root is a description. If it is none, it would be read to its end before that is noticed.
    fn check_root(&self, start: &BytesStart<'_>, description: &Description, place: Place) -> Result<(), Invalid> {
        let whole = [tag("<", &with_language(start), ">"), tag("</", start.name().as_ref(), ">")].concat();
        match self.parse_text(&whole, std::slice::from_ref(description)) {
            Ok(_) => Ok(()),
            Err(Fault::Invalid(_, message)) => Err(Invalid::fatal(Some(place), message)),
            Err(Fault::Excess(excess)) => Err(self.refuse(excess, place)),
        }
    }

    /// Parses descriptions together, because that is faster. If that fails, it leaves them to [`Xml::parse_alone`].
    fn parse(&mut self, descriptions: Vec<Description>) -> Vec<Found> {
        let text: Vec<u8> = descriptions.iter().flat_map(|description| &description.text).copied().collect();
        match self.parse_text(&text, &descriptions) {
            Ok(quads) => self.numbered(quads, &text),
            Err(_) => {
                self.alone = descriptions.into();
                Vec::new()
            }
        }
    }

    /// The facts of a description, or its next error. What is left of it after an error is parsed next.
    fn parse_alone(&mut self, mut description: Description) -> Result<Vec<Found>, Invalid> {
        match self.parse_text(&description.text, std::slice::from_ref(&description)) {
            Ok(quads) => Ok(self.numbered(quads, &description.text)),
            Err(Fault::Excess(excess)) => Err(self.refuse(excess, description.place())),
            Err(Fault::Invalid(None, message)) => Err(Invalid::fatal(Some(description.place()), message)),
            Err(Fault::Invalid(Some(at), message)) => {
                description.errors += 1;
                let is_last = description.errors == ERRORS_MAX;
                let (place, left_out) = description.leave_out(at, is_last);
                if !description.text.is_empty() {
                    self.alone.push_front(description);
                }
                let more = if is_last { "; all of this description is skipped" } else { "" };
                Ok(vec![Err(Invalid::part(place, format!("{message}{more}"), &left_out))])
            }
        }
    }

    fn refuse(&self, excess: Excess, place: Place) -> Invalid {
        Invalid::fatal(Some(place), self.budget.refuse(excess, "description"))
    }

    fn numbered(&mut self, mut quads: Vec<Quad>, text: &[u8]) -> Vec<Found> {
        self.unnamed.number(&mut quads, text);
        quads.into_iter().map(Ok).collect()
    }

    /// The facts of a text, if all are valid. It costs as much as these descriptions.
    fn parse_text(&self, text: &[u8], descriptions: &[Description]) -> Result<Vec<Quad>, Fault> {
        let document = [&self.before, text, &self.after].concat();
        if self.entities.expanded(&document) - document.len() > self.budget.sizes.get(Size::FilePartBytes) {
            return Err(Fault::Invalid(None, too_large("description, with its entities,", &self.budget.sizes)));
        }
        let mut cost = self.cost_before;
        descriptions.iter().for_each(|description| cost += description.cost);
        let memory_max = self.budget.memory_max(text.len());
        if cost.memory > memory_max {
            return Err(Excess::Memory(memory_max).into());
        }
        // The estimate includes the facts, which are counted again as they come.
        let mut facts = Facts::begin(&self.budget, Cost { memory: 0, steps: cost.steps }, memory_max)?;

        let slowest_steps = descriptions.iter().map(|description| description.slowest_steps).fold(1, usize::max);
        let portions = Portions { text: &document, bytes: ELEMENT_BYTES_MIN * (STEPS_PER_READ / slowest_steps).max(1) };
        let parser = match self.budget.odd_terms {
            OddTerms::Refuse => RdfXmlParser::new(),
            OddTerms::Keep => RdfXmlParser::new().lenient(),
        };
        let parser = self.base.iter().try_fold(parser, |parser, base| parser.with_base_iri(base));
        let parser = parser.map_err(|error| Fault::Invalid(None, error.to_string()))?;
        let mut parser = parser.for_reader(self.budget.allowance().until_cancelled(portions));
        while let Some(triple) = parser.next() {
            let triple = triple.map_err(|error| error.to_string());
            match triple.and_then(|triple| check(triple.in_graph(GraphName::DefaultGraph), &self.budget.sizes)) {
                Ok(mut quad) => {
                    without_language(&mut quad.fact[2]);
                    facts.push(quad)?;
                }
                Err(_) if self.budget.allowance().is_cancelled() => return Err(Excess::Cancelled.into()),
                Err(message) => {
                    let at = (parser.buffer_position() as usize).checked_sub(self.before.len()).filter(|at| *at > 0);
                    return Err(Fault::Invalid(at, message));
                }
            }
        }
        Ok(facts.into_quads())
    }
}

fn tag(open: &str, text: &[u8], close: &str) -> Vec<u8> {
    [open.as_bytes(), text, close.as_bytes()].concat()
}

/// The text with LF for each CR LF and each other CR (XML 1.0, 2.11).
fn with_line_feeds(text: &[u8]) -> Cow<'_, [u8]> {
    if memchr::memchr(b'\r', text).is_none() {
        return Cow::Borrowed(text);
    }
    let mut lines = text.split(|c| *c == b'\r');
    let mut normalised = lines.next().unwrap_or_default().to_vec();
    for line in lines {
        normalised.push(b'\n');
        normalised.extend_from_slice(line.strip_prefix(b"\n").unwrap_or(line));
    }
    Cow::Owned(normalised)
}

/// A start tag with a space for each line end and tab, as the values of attributes have them (XML 1.0, 3.3.3).
fn with_spaces(start: &[u8]) -> Vec<u8> {
    with_line_feeds(start).iter().map(|c| if matches!(c, b'\n' | b'\t') { b' ' } else { *c }).collect()
}

/// A normalised start tag without its brackets, where text without a language has [`NO_LANGUAGE`].
fn with_language(start: &BytesStart<'_>) -> Vec<u8> {
    let mut attributes = start.attributes();
    let empty = attributes.with_checks(false).flatten().find(|a| a.key.as_ref() == b"xml:lang" && a.value.is_empty());
    let Some(attribute) = empty else { return with_spaces(start) };
    // The value is a part of the tag.
    let at = attribute.value.as_ptr() as usize - start.as_ptr() as usize;
    with_spaces(&[&start[..at], NO_LANGUAGE.as_bytes(), &start[at..]].concat())
}

fn without_language(term: &mut Term) {
    match term {
        Term::LangLiteral { lexical, language, .. } if language == NO_LANGUAGE => {
            *term = Term::string(std::mem::take(lexical));
        }
        Term::Triple(parts) => without_language(&mut parts[2]),
        _ => {}
    }
}

impl Parser for Xml {
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
        if let Some(description) = self.alone.pop_front() {
            return self.parse_alone(description).map(Some);
        }
        match std::mem::replace(&mut self.next, Next::End) {
            Next::Begin => self.check_begin()?,
            Next::Descriptions => {}
            Next::Error(error) => return Err(error),
            Next::End => return Ok(None),
        }
        let (mut descriptions, mut bytes, mut memory) = (Vec::new(), 0, 0);
        let memory_wanted = PART_MEMORY_BYTES.min(self.budget.memory_max(0) / 4);
        self.next = Next::Descriptions;
        while bytes < PART_BYTES && memory < memory_wanted && matches!(self.next, Next::Descriptions) {
            match self.description() {
                Ok(Some(description)) => {
                    bytes += self.entities.expanded(&description.text);
                    memory += description.cost.memory;
                    descriptions.push(description);
                }
                Ok(None) => self.next = Next::End,
                Err(error) => self.next = Next::Error(error),
            }
        }
        let mut found = std::mem::take(&mut self.invalid);
        found.extend(self.parse(descriptions));
        Ok(Some(found))
    }
}

/// Gives the library a few bytes with each read.
struct Portions<'a> {
    text: &'a [u8],
    bytes: usize,
}

impl Read for Portions<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = into.len().min(self.bytes);
        self.text.read(&mut into[..count])
    }
}

/// Knows the place of what was read, and bounds the tag, text or comment that is being read.
struct Placed {
    input: BufReader<Box<dyn Read + Send>>,
    place: Place,
    event_bytes: usize,
    sizes: Sizes,
}

impl Read for Placed {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(out)?;
        self.consume(count);
        Ok(count)
    }
}

impl BufRead for Placed {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.event_bytes > self.sizes.get(Size::FilePartBytes) {
            return Err(io::Error::other(too_large("tag, text or comment", &self.sizes)));
        }
        self.input.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        self.place = self.place.at(self.input.buffer(), count);
        self.event_bytes += count;
        self.input.consume(count);
    }
}
