//! RDF/XML, some descriptions at a time: the elements directly below `rdf:RDF`.
//!
//! The parser of the library gets a simpler text than the file has. Comments and processing instructions are left out, and CDATA sections
//! become text, so that text is in one piece; `xml:lang=""`, which the library refuses, becomes [`NO_LANGUAGE`]. After an error, the
//! library can't go on. So the property that is invalid is cut out of its description, which is then parsed again.
//!
//! Not checked: whether two descriptions have the same `rdf:ID`.

mod description;
mod entities;

use super::text::Place;
use super::unnamed::Unnamed;
use super::{Found, Invalid, PART_BYTES, PART_BYTES_MAX, Parser, Quad, check, nesting, too_large};
use beam_wire::term::{DEPTH_MAX, Term};
use description::{Description, Elements};
use entities::{ENTITIES_BYTES_MAX, Entities};
use oxrdf::GraphName;
use oxrdfxml::RdfXmlParser;
use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};
use std::io::{self, BufRead, BufReader, Read};

/// The language of text that has none, within this module.
const NO_LANGUAGE: &str = "x-beam-none";
/// Each error needs another pass over its description.
const ERRORS_MAX: usize = 100;

pub(super) struct Xml {
    reader: Reader<Placed>,
    /// What each part needs before it: entities and the start tag of `rdf:RDF`.
    before: Vec<u8>,
    /// What each part needs after it: the end tag of `rdf:RDF`.
    after: Vec<u8>,
    entities: Entities,
    root: Root,
    elements: Elements,
    base: Option<String>,
    unnamed: Unnamed,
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

enum Next {
    Begin,
    Descriptions,
    Error(Invalid),
    End,
}

impl Xml {
    pub(super) fn new(base: Option<String>, text: Box<dyn Read + Send>) -> Xml {
        let input = BufReader::with_capacity(super::BUFFER_BYTES, text);
        Xml {
            reader: Reader::from_reader(Placed { input, place: Place::START }),
            before: Vec::new(),
            after: Vec::new(),
            entities: Entities::default(),
            root: Root::Before,
            elements: Elements::default(),
            base,
            unnamed: Unnamed::default(),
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
        let (mut description, mut buffer, mut after_text) = (Description::default(), Vec::new(), false);
        loop {
            buffer.clear();
            let mut place = self.reader.get_ref().place;
            // The reader has passed the `<` after a text.
            place.column -= u64::from(after_text);
            let event = self.reader.read_event_into(&mut buffer);
            let event = event.map_err(|error| Invalid::fatal(Some(place), error.to_string()))?;
            after_text = matches!(event, Event::Text(_));
            let (is_between, is_root) = (self.elements.is_empty(), self.root != Root::Within);
            match event {
                Event::Eof if is_between && is_root => return Ok(None),
                Event::Eof => return Err(Invalid::fatal(Some(place), "the file ends before its last end tag".into())),
                Event::Decl(_) | Event::PI(_) | Event::Comment(_) => {}
                Event::DocType(text) => {
                    let message = || format!("these entities stand for more than {} MiB", ENTITIES_BYTES_MAX >> 20);
                    self.entities = Entities::of(&text).ok_or_else(|| Invalid::fatal(Some(place), message()))?;
                    self.before = tag("<!DOCTYPE ", &text, ">");
                }
                Event::Start(_) | Event::Empty(_) if is_between && self.root == Root::After => {
                    return Err(Invalid::fatal(Some(place), "another document follows: split the file".into()));
                }
                Event::Start(start) if is_between && is_root && start.local_name().as_ref() == b"RDF" => {
                    self.before.extend(tag("<", &with_language(&start), ">"));
                    self.after = tag("</", start.name().as_ref(), ">");
                    self.root = Root::Within;
                }
                Event::Empty(start) if is_between && is_root && start.local_name().as_ref() == b"RDF" => {}
                Event::Start(start) => {
                    if is_between && is_root {
                        self.check_root(&start, place)?;
                        self.root = Root::After;
                    }
                    let text = if self.elements.is_literal() { start.to_vec() } else { with_language(&start) };
                    self.elements.start(&mut description, &start, &tag("<", &text, ">"), place);
                    if self.elements.triples() > DEPTH_MAX {
                        return Err(Invalid::fatal(Some(place), nesting::message()));
                    }
                }
                Event::Empty(start) => {
                    let text = if self.elements.is_literal() { start.to_vec() } else { with_language(&start) };
                    self.elements.start(&mut description, &start, &tag("<", &text, "/>"), place);
                    self.elements.end(&mut description, &[], place);
                }
                Event::End(_) if is_between => self.root = Root::After,
                Event::End(end) => self.elements.end(&mut description, &tag("</", &end, ">"), place),
                Event::Text(text) => self.elements.text(&mut description, &text, place),
                Event::CData(text) => {
                    let text = text.escape().map_err(|error| Invalid::fatal(Some(place), error.to_string()))?;
                    self.elements.text(&mut description, &text, place);
                }
            }
            if description.text.len() > PART_BYTES_MAX {
                return Err(Invalid::fatal(Some(description.place()), too_large("description")));
            }
            if self.elements.is_empty() && !description.text.is_empty() {
                return Ok(Some(description));
            }
        }
    }

    /// Without `rdf:RDF`, the root is a description. If it is none, it would be read to its end before that is noticed.
    fn check_root(&self, start: &BytesStart<'_>, place: Place) -> Result<(), Invalid> {
        let whole = [tag("<", &with_language(start), ">"), tag("</", start.name().as_ref(), ">")].concat();
        self.parse_text(&whole).map(drop).map_err(|(_, message)| Invalid::fatal(Some(place), message))
    }

    /// Parses descriptions together, because that is faster; if one is invalid, each on its own.
    fn parse(&mut self, descriptions: Vec<Description>) -> Result<Vec<Found>, Invalid> {
        let text: Vec<u8> = descriptions.iter().flat_map(|description| &description.text).copied().collect();
        if let Ok(quads) = self.parse_text(&text) {
            return Ok(self.numbered(quads, &text));
        }
        let mut found = Vec::new();
        for mut description in descriptions {
            let mut errors = 0;
            while !description.text.is_empty() {
                match self.parse_text(&description.text) {
                    Ok(quads) => {
                        found.extend(self.numbered(quads, &description.text));
                        break;
                    }
                    Err((None, message)) => return Err(Invalid::fatal(Some(description.place()), message)),
                    Err((Some(at), message)) => {
                        errors += 1;
                        let (place, left_out) = description.leave_out(at, errors == ERRORS_MAX);
                        let more = if errors == ERRORS_MAX { "; all of this description is skipped" } else { "" };
                        found.push(Err(Invalid::part(place, format!("{message}{more}"), &left_out)));
                    }
                }
            }
        }
        Ok(found)
    }

    fn numbered(&mut self, mut quads: Vec<Quad>, text: &[u8]) -> Vec<Found> {
        self.unnamed.number(&mut quads, text);
        quads.into_iter().map(Ok).collect()
    }

    /// The facts if all are valid, or where the first error is, in bytes, and its message. None: in the tag of `rdf:RDF`.
    fn parse_text(&self, text: &[u8]) -> Result<Vec<Quad>, (Option<usize>, String)> {
        let document = [&self.before, text, &self.after].concat();
        if self.entities.expanded(&document) - document.len() > PART_BYTES_MAX {
            return Err((None, too_large("description, with its entities,")));
        }
        let parser = self.base.iter().try_fold(RdfXmlParser::new(), |parser, base| parser.with_base_iri(base));
        let mut parser = parser.map_err(|error| (None, error.to_string()))?.for_slice(&document);
        let mut quads = Vec::new();
        while let Some(triple) = parser.next() {
            let triple = triple.map_err(|error| error.to_string());
            match triple.and_then(|triple| check(triple.in_graph(GraphName::DefaultGraph))) {
                Ok(mut quad) => {
                    without_language(&mut quad.fact[2]);
                    quads.push(quad);
                }
                Err(message) => {
                    let at = (parser.buffer_position() as usize).checked_sub(self.before.len()).filter(|at| *at > 0);
                    return Err((at, message));
                }
            }
        }
        Ok(quads)
    }
}

fn tag(open: &str, text: &[u8], close: &str) -> Vec<u8> {
    [open.as_bytes(), text, close.as_bytes()].concat()
}

/// A start tag without its brackets, where text without a language has [`NO_LANGUAGE`].
fn with_language(start: &BytesStart<'_>) -> Vec<u8> {
    let mut text = start.to_vec();
    let mut attributes = start.attributes();
    let empty = attributes.with_checks(false).flatten().find(|a| a.key.as_ref() == b"xml:lang" && a.value.is_empty());
    if let Some(attribute) = empty {
        // The value is a part of the tag.
        let at = attribute.value.as_ptr() as usize - start.as_ptr() as usize;
        text.splice(at..at, NO_LANGUAGE.bytes());
    }
    text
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
        match std::mem::replace(&mut self.next, Next::End) {
            Next::Begin => self.check_begin()?,
            Next::Descriptions => {}
            Next::Error(error) => return Err(error),
            Next::End => return Ok(None),
        }
        let (mut descriptions, mut bytes) = (Vec::new(), 0);
        self.next = Next::Descriptions;
        while bytes < PART_BYTES && matches!(self.next, Next::Descriptions) {
            match self.description() {
                Ok(Some(description)) => {
                    bytes += self.entities.expanded(&description.text);
                    descriptions.push(description);
                }
                Ok(None) => self.next = Next::End,
                Err(error) => self.next = Next::Error(error),
            }
        }
        self.parse(descriptions).map(Some)
    }
}

/// Knows the place of what was read.
struct Placed {
    input: BufReader<Box<dyn Read + Send>>,
    place: Place,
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
        self.input.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        self.place = self.place.after(&self.input.buffer()[..count]);
        self.input.consume(count);
    }
}
