//! JSON as it is written: the tree of a value with its offsets, and the places where a document can
//! be divided into nodes.

use super::work::{Fault, Work};
use json_event_parser::{JsonEvent, LowLevelJsonParser};
use std::ops::Range;
use std::sync::Arc;

/// The nesting of objects and arrays. All that reads a tree recurses.
const DEPTH_MAX: usize = 128;

/// The memory of a value in a tree, without its string: it is copied once, from a vector that grows
/// by doubling.
const VALUE_BYTES: usize = 2 * size_of::<Entry>();

/// A value. A clone shares its content.
#[derive(Clone)]
pub(super) struct Json {
    /// The offset of its beginning. A document has less than 4 GiB.
    pub at: u32,
    pub value: Value,
}

#[derive(Clone)]
pub(super) enum Value {
    Null,
    Boolean(bool),
    Number(Arc<str>),
    String(Arc<str>),
    Array(Arc<[Json]>),
    /// Keys that are repeated stay, so that none of their values is lost.
    Object(Arc<[Entry]>),
    /// Stands for the array whose items are the nodes of the [`Outline`].
    Outlined,
}

#[derive(Clone)]
pub(super) struct Entry {
    pub key: Arc<str>,
    /// The offset of the key.
    pub at: u32,
    pub value: Json,
}

impl Json {
    /// Parses the value in a range of a text.
    pub fn parse(text: &[u8], range: Range<usize>, work: &mut Work) -> Result<Json, Fault> {
        let mut events = Events::new(&text[..range.end], range.start, work);
        let first = events.next()?;
        let tree = events.tree(first)?;
        events.next_or_end().map(|_| tree)
    }

    /// The items of an array, or else the value itself.
    pub fn items(&self) -> &[Json] {
        if let Value::Array(items) = &self.value { items } else { std::slice::from_ref(self) }
    }

    /// The entries of an object; none for other values.
    pub fn entries(&self) -> &[Entry] {
        if let Value::Object(entries) = &self.value { entries } else { &[] }
    }

    /// The last value of a key.
    pub fn get(&self, key: &str) -> Option<&Json> {
        self.entries().iter().rfind(|entry| &*entry.key == key).map(|entry| &entry.value)
    }

    pub fn as_str(&self) -> Option<&Arc<str>> {
        if let Value::String(text) = &self.value { Some(text) } else { None }
    }

    pub fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    pub fn is_object(&self) -> bool {
        matches!(self.value, Value::Object(_))
    }

    /// Whether the value says that a graph is empty: `[]`, or `{"@graph": []}` with at most a
    /// context and a name.
    pub fn is_empty_graph(&self) -> bool {
        if let Value::Array(items) = &self.value {
            return items.iter().all(|item| item.is_object() && item.is_empty_graph());
        }
        let is_frame =
            self.entries().iter().all(|entry| matches!(&*entry.key, "@graph" | "@context" | "@id"));
        is_frame && self.get("@graph").is_some_and(Json::is_empty_graph)
    }
}

/// Offsets and the order of keys do not count.
impl PartialEq for Json {
    fn eq(&self, other: &Json) -> bool {
        match (&self.value, &other.value) {
            (Value::Null, Value::Null) => true,
            (Value::Boolean(own), Value::Boolean(other)) => own == other,
            (Value::Number(own), Value::Number(other))
            | (Value::String(own), Value::String(other)) => own == other,
            (Value::Array(own), Value::Array(other)) => own == other,
            (Value::Object(own), Value::Object(other)) => {
                Arc::ptr_eq(own, other) || by_key(own) == by_key(other)
            }
            _ => false,
        }
    }
}

fn by_key(entries: &[Entry]) -> std::collections::BTreeMap<&str, &Json> {
    entries.iter().map(|entry| (&*entry.key, &entry.value)).collect()
}

/// The top-level nodes of a document: the items of its array, or of its `@graph`.
#[derive(Default)]
pub(super) struct Outline {
    /// Where the first node begins, and where each one ends.
    bounds: Vec<u32>,
}

impl Outline {
    /// Checks that the text is JSON. Also returns the document without those nodes, unless it is an
    /// array.
    pub fn of(text: &[u8], work: &mut Work) -> Result<(Option<Json>, Outline), Fault> {
        let (mut events, mut outline) = (Events::new(text, 0, work), Outline::default());
        let frame = match events.next()? {
            (_, JsonEvent::StartArray) => {
                outline = events.outline()?;
                None
            }
            (at, JsonEvent::StartObject) => {
                let mut entries = Vec::new();
                while let (at, JsonEvent::ObjectKey(key)) = events.next()? {
                    let value = match events.next()? {
                        (at, JsonEvent::StartArray)
                            if key == "@graph" && outline.bounds.is_empty() =>
                        {
                            outline = events.outline()?;
                            Json { at, value: Value::Outlined }
                        }
                        first => events.tree(first)?,
                    };
                    entries.push(Entry { key: events.string(&key)?, at, value });
                }
                Some(Json { at, value: Value::Object(entries.into()) })
            }
            first => Some(events.tree(first)?),
        };
        events.next_or_end().map(|_| (frame, outline))
    }

    /// Where a node is. The range may begin with a comma.
    pub fn node(&self, number: usize) -> Option<Range<usize>> {
        Some(*self.bounds.get(number)? as usize..*self.bounds.get(number + 1)? as usize)
    }
}

/// The events of a text with their offsets, within the limits.
struct Events<'t, 'w> {
    parser: LowLevelJsonParser,
    text: &'t [u8],
    /// Where the last event ends.
    at: usize,
    depth: usize,
    work: &'w mut Work,
}

impl<'t, 'w> Events<'t, 'w> {
    fn new(text: &'t [u8], start: usize, work: &'w mut Work) -> Events<'t, 'w> {
        let mut events =
            Events { parser: LowLevelJsonParser::new(), text, at: start, depth: 0, work };
        if start > 0 {
            events.at = events.next_offset();
        }
        events
    }

    fn next_offset(&self) -> usize {
        let is_between = |c: &&u8| c.is_ascii_whitespace() || matches!(c, b',' | b':');
        self.at + self.text[self.at..].iter().take_while(is_between).count()
    }

    fn next(&mut self) -> Result<(u32, JsonEvent<'t>), Fault> {
        Ok(self.next_or_end()?.expect("the parser reports a value that is cut off"))
    }

    fn next_or_end(&mut self) -> Result<Option<(u32, JsonEvent<'t>)>, Fault> {
        let at = self.next_offset() as u32;
        let parsed = self.parser.parse_next(&self.text[self.at..], true);
        self.at += parsed.consumed_bytes;
        self.work.budget.spend(parsed.consumed_bytes)?;
        let Some(event) = parsed.event else { return Ok(None) };
        // Only a text that is read from its beginning can have an error.
        let event = event.map_err(|error| {
            let at = error.location().start.offset.min(self.text.len() as u64);
            Fault::Fatal(Some(at as u32), error.message().to_owned())
        })?;
        match event {
            JsonEvent::StartArray | JsonEvent::StartObject => self.depth += 1,
            JsonEvent::EndArray | JsonEvent::EndObject => self.depth -= 1,
            _ => {}
        }
        if self.depth > DEPTH_MAX {
            let message = format!(
                "objects and arrays nest deeper than {DEPTH_MAX} levels: flatten the document"
            );
            return Err(Fault::Fatal(Some(at), message));
        }
        Ok(Some((at, event)))
    }

    /// The value that begins with this event.
    fn tree(&mut self, (at, first): (u32, JsonEvent<'t>)) -> Result<Json, Fault> {
        self.work.take(VALUE_BYTES)?;
        let value = match first {
            JsonEvent::String(text) => Value::String(self.string(&text)?),
            JsonEvent::Number(text) => Value::Number(self.string(&text)?),
            JsonEvent::Boolean(value) => Value::Boolean(value),
            JsonEvent::StartArray => {
                let mut items = Vec::new();
                loop {
                    match self.next()? {
                        (_, JsonEvent::EndArray) => break Value::Array(items.into()),
                        first => items.push(self.tree(first)?),
                    }
                }
            }
            JsonEvent::StartObject => {
                let mut entries = Vec::new();
                while let (at, JsonEvent::ObjectKey(key)) = self.next()? {
                    let first = self.next()?;
                    entries.push(Entry { key: self.string(&key)?, at, value: self.tree(first)? });
                }
                Value::Object(entries.into())
            }
            _ => Value::Null,
        };
        Ok(Json { at, value })
    }

    fn string(&mut self, text: &str) -> Result<Arc<str>, Fault> {
        self.work.take(2 * size_of::<usize>() + text.len()).map(|()| text.into())
    }

    /// Passes the items of the array that has just begun.
    fn outline(&mut self) -> Result<Outline, Fault> {
        let (mut bounds, depth) = (vec![self.at as u32], self.depth);
        while self.next()?.1 != JsonEvent::EndArray {
            while self.depth > depth {
                self.next()?;
            }
            bounds.push(self.at as u32);
        }
        Ok(Outline { bounds })
    }
}
