//! RDF/JSON: `{"SUBJECT": {"PREDICATE": [{"type": "uri", "value":
//! "…"}]}}`, with RDF4J's key `graphs` in a value.
//!
//! The text is held in memory, as that of JSON-LD is. An invalid term costs its fact, and any other
//! fault ends the document.

use super::budget::{Budget, FACT_BYTES};
use super::labels::written_blank;
use super::text::{LineAndColumn, Text};
use super::{Found, Invalid, PART_BYTES, Parser, Quad, check_size, too_large};
use crate::convert::beginning;
use beam_wire::command::Builder;
use beam_wire::env::Size;
use beam_wire::term::{Term, XSD};
use json_event_parser::{JsonEvent, LowLevelJsonParser};
use std::io::Read;

/// The graphs of one value.
const GRAPHS_MAX: usize = 10_000;

pub(super) struct RdfJson {
    /// The input; none once the text is read.
    input: Option<Text>,
    text: Vec<u8>,
    parser: LowLevelJsonParser,
    /// Where the last event begins and ends.
    event: (usize, usize),
    /// The last offset whose place was needed, and that place.
    cursor: (usize, LineAndColumn),
    level: Level,
    subject: String,
    predicate: String,
    /// The object whose facts are not all made yet, and their graphs.
    waiting: Option<(Term, std::vec::IntoIter<Option<String>>)>,
    budget: Budget,
}

/// What the next event is a part of.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    Start,
    Subjects,
    Predicates,
    Values,
    End,
}

/// The keys of a value.
#[derive(Default)]
struct Value {
    kind: Option<String>,
    text: Option<String>,
    language: Option<String>,
    datatype: Option<String>,
    /// The datatype that a text without quotes has, unless another is named.
    bare_datatype: Option<&'static str>,
    graphs: Vec<Option<String>>,
}

impl Parser for RdfJson {
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
        if let Some(input) = self.input.take() {
            self.read_text(input)?;
        }
        let (mut found, mut bytes) = (Vec::new(), 0);
        while self.level != Level::End && bytes < PART_BYTES {
            match self.next_quad() {
                Some(quad) => bytes += self.add(quad, &mut found)?,
                None => self.advance()?,
            }
        }
        Ok((!found.is_empty()).then_some(found))
    }
}

impl RdfJson {
    pub(super) fn new(text: Box<dyn Read + Send>, budget: Budget) -> RdfJson {
        RdfJson {
            input: Some(Text::new(text)),
            text: Vec::new(),
            parser: LowLevelJsonParser::new(),
            event: (0, 0),
            cursor: (0, LineAndColumn::START),
            level: Level::Start,
            subject: String::new(),
            predicate: String::new(),
            waiting: None,
            budget,
        }
    }

    fn read_text(&mut self, mut input: Text) -> Result<(), Invalid> {
        let sizes = &self.budget.sizes;
        input.fill(sizes.get(Size::FilePartBytes) + 1);
        input.end::<()>()?;
        if input.bytes().len() > sizes.get(Size::FilePartBytes) {
            return Err(Invalid::fatal(
                None,
                format!("{}: convert it to N-Quads", too_large("RDF/JSON document", sizes)),
            ));
        }
        self.text = input.into_bytes();
        Ok(())
    }

    fn next_quad(&mut self) -> Option<Quad> {
        let (object, graphs) = self.waiting.as_mut()?;
        let graph = graphs.next()?.as_deref().map(node);
        Some(Quad {
            fact: [node(&self.subject), Term::Iri(self.predicate.clone()), object.clone()],
            graph,
        })
    }

    /// Returns the memory of what it has added.
    fn add(&mut self, mut quad: Quad, found: &mut Vec<Found>) -> Result<usize, Invalid> {
        let bytes = FACT_BYTES + Builder::bytes_of(&quad.fact, quad.graph.as_ref());
        self.budget
            .spend(bytes)
            .map_err(|excess| self.fatal(self.budget.refuse(excess, "value")))?;

        let mut repairs = Vec::new();
        let mut terms = quad.fact.iter_mut().chain(&mut quad.graph);
        let admitted = terms.try_for_each(|term| self.budget.odd_terms.admit(term, &mut repairs));
        let admitted = admitted.and_then(|()| check_size(quad, &self.budget.sizes));
        found.extend(
            repairs.into_iter().map(|repair| Err(Invalid::repaired(Some(self.place()), repair))),
        );
        found.push(admitted.map_err(|message| Invalid::skippable(Some(self.place()), message)));
        Ok(bytes)
    }

    fn advance(&mut self) -> Result<(), Invalid> {
        self.level = match (self.level, self.event()?) {
            (Level::Start, JsonEvent::StartObject) | (Level::Predicates, JsonEvent::EndObject) => {
                Level::Subjects
            }
            (Level::Subjects, JsonEvent::ObjectKey(subject)) => {
                self.subject = subject.into_owned();
                self.expect(
                    &JsonEvent::StartObject,
                    "an object with the predicates of the subject",
                )?;
                Level::Predicates
            }
            (Level::Predicates, JsonEvent::ObjectKey(predicate)) => {
                self.predicate = predicate.into_owned();
                self.expect(&JsonEvent::StartArray, "an array with the values of the predicate")?;
                Level::Values
            }
            (Level::Values, JsonEvent::StartObject) => {
                let mut value = self.value()?;
                let graphs = if value.graphs.is_empty() {
                    vec![None]
                } else {
                    std::mem::take(&mut value.graphs)
                };
                self.waiting = Some((
                    value.term().map_err(|message| self.fatal(message))?,
                    graphs.into_iter(),
                ));
                Level::Values
            }
            (Level::Values, JsonEvent::EndArray) => Level::Predicates,
            (Level::Subjects, JsonEvent::EndObject) => match self.event_or_end()? {
                None => Level::End,
                Some(_) => return Err(self.fatal("the end is expected here".into())),
            },
            _ => return Err(self.fatal("an object is expected here".into())),
        };
        Ok(())
    }

    fn value(&mut self) -> Result<Value, Invalid> {
        let mut value = Value::default();
        while let JsonEvent::ObjectKey(key) = self.event()? {
            let slot = match &*key {
                "type" => &mut value.kind,
                "value" => &mut value.text,
                "lang" => &mut value.language,
                "datatype" => &mut value.datatype,
                "graphs" => {
                    value.graphs = self.graphs()?;
                    continue;
                }
                _ => {
                    return Err(self.fatal(format!(
                        "a value has no key {:?}: use type, value, lang, datatype and graphs",
                        beginning(&key)
                    )));
                }
            };
            // DBpedia writes the values of literals without quotes.
            let (text, datatype) = match (self.event()?, &*key, slot.is_none()) {
                (JsonEvent::String(text), _, true) => (text.into_owned(), None),
                (JsonEvent::Boolean(truth), "value", true) => (truth.to_string(), Some("boolean")),
                (JsonEvent::Number(text), "value", true) => {
                    let datatype =
                        if text.contains(['.', 'e', 'E']) { "double" } else { "integer" };
                    (text.into_owned(), Some(datatype))
                }
                _ => return Err(self.fatal(format!("a value must have one string for {key:?}"))),
            };
            *slot = Some(text);
            value.bare_datatype = value.bare_datatype.or(datatype);
        }
        Ok(value)
    }

    /// RDF4J writes the default graph as null, with or without quotes.
    fn graphs(&mut self) -> Result<Vec<Option<String>>, Invalid> {
        self.expect(&JsonEvent::StartArray, "an array with the names of graphs")?;
        let mut graphs = Vec::new();
        loop {
            match self.event()? {
                JsonEvent::EndArray => return Ok(graphs),
                JsonEvent::Null => graphs.push(None),
                JsonEvent::String(name) => {
                    graphs.push(Some(name.into_owned()).filter(|name| name != "null"))
                }
                _ => return Err(self.fatal("the name of a graph is a string".into())),
            }
            if graphs.len() > GRAPHS_MAX {
                return Err(self.fatal(format!(
                    "a value has more than {GRAPHS_MAX} graphs: repeat it for the others"
                )));
            }
        }
    }

    fn expect(&mut self, expected: &JsonEvent<'_>, what: &str) -> Result<(), Invalid> {
        if self.event()? == *expected {
            Ok(())
        } else {
            Err(self.fatal(format!("{what} is expected here")))
        }
    }

    fn event(&mut self) -> Result<JsonEvent<'static>, Invalid> {
        self.event_or_end()?.ok_or_else(|| self.fatal("the text ends too early".into()))
    }

    fn event_or_end(&mut self) -> Result<Option<JsonEvent<'static>>, Invalid> {
        let rest = &self.text[self.event.1..];
        let between =
            rest.iter().take_while(|c| c.is_ascii_whitespace() || matches!(c, b',' | b':')).count();
        let parsed = self.parser.parse_next(rest, true);
        self.event = (self.event.1 + between, self.event.1 + parsed.consumed_bytes);

        let Some(event) = parsed.event else { return Ok(None) };
        Ok(Some(match event {
            Ok(JsonEvent::ObjectKey(key)) => JsonEvent::ObjectKey(key.into_owned().into()),
            Ok(JsonEvent::String(text)) => JsonEvent::String(text.into_owned().into()),
            Ok(JsonEvent::StartObject) => JsonEvent::StartObject,
            Ok(JsonEvent::EndObject) => JsonEvent::EndObject,
            Ok(JsonEvent::StartArray) => JsonEvent::StartArray,
            Ok(JsonEvent::EndArray) => JsonEvent::EndArray,
            Ok(JsonEvent::Null) => JsonEvent::Null,
            Ok(JsonEvent::Number(text)) => JsonEvent::Number(text.into_owned().into()),
            Ok(JsonEvent::Boolean(truth)) => JsonEvent::Boolean(truth),
            Err(error) => return Err(self.fatal(error.message().to_owned()).in_text(&self.text)),
        }))
    }

    /// The place of the last event.
    fn place(&mut self) -> LineAndColumn {
        let (from, place) = self.cursor;
        self.cursor = (self.event.0, place.at(&self.text[from..], self.event.0 - from));
        self.cursor.1
    }

    fn fatal(&self, message: String) -> Invalid {
        Invalid::fatal(Some(LineAndColumn::START.at(&self.text, self.event.0)), message)
    }
}

impl Value {
    fn term(self) -> Result<Term, String> {
        let text = self.text.ok_or("a value lacks the key \"value\"")?;
        Ok(match (self.kind.as_deref(), self.language.filter(|tag| !tag.is_empty())) {
            (Some("uri"), _) => Term::Iri(text),
            (Some("bnode"), _) => written_blank(text.strip_prefix("_:").unwrap_or(&text)),
            (Some("literal"), Some(tag)) => Term::LangLiteral {
                lexical: text,
                language: tag.to_ascii_lowercase(),
                direction: None,
            },
            (Some("literal"), None) => Term::Literal {
                lexical: text,
                datatype: self
                    .datatype
                    .unwrap_or_else(|| [XSD, self.bare_datatype.unwrap_or("string")].concat()),
            },
            _ => return Err("the \"type\" of a value must be uri, bnode or literal".into()),
        })
    }
}

fn node(name: &str) -> Term {
    name.strip_prefix("_:").map_or_else(|| Term::Iri(name.to_owned()), written_blank)
}
