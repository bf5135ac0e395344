//! JSON as it is written: the tree of a part, and the places where a document can be divided into parts.

use super::super::Invalid;
use super::super::budget::{Budget, Excess};
use super::super::text::Place;
use json_event_parser::{JsonEvent, LowLevelJsonParser};
use std::borrow::Cow;
use std::ops::Range;

/// The nesting of objects and arrays. The library recurses, and buffers each level.
const DEPTH_MAX: usize = 128;

/// The memory of a value in a tree, without its string.
const VALUE_BYTES: usize = 2 * size_of::<(Cow<'_, str>, Json<'_>)>();

/// A value. An object keeps keys that are repeated, as the library does.
pub(super) enum Json<'a> {
    /// A number, a boolean or null, with the length of its text.
    Other(usize),
    String(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    Object(Vec<(Cow<'a, str>, Json<'a>)>),
}

/// Why a text can't be read.
pub(super) enum Fault {
    Invalid(Invalid),
    Excess(Excess),
}

impl From<Excess> for Fault {
    fn from(excess: Excess) -> Fault {
        Fault::Excess(excess)
    }
}

impl<'a> Json<'a> {
    /// Parses a text into a tree of at most `memory_max` bytes.
    pub(super) fn parse(text: &'a [u8], budget: &Budget, memory_max: usize) -> Result<Json<'a>, Fault> {
        let mut events = Events::new(text, budget);
        events.memory_max = Some(memory_max);
        let first = events.next()?;
        Json::of(first, &mut events)
    }

    /// The value that begins with this event.
    fn of(first: JsonEvent<'a>, events: &mut Events<'a, '_>) -> Result<Json<'a>, Fault> {
        Ok(match first {
            JsonEvent::String(text) => Json::String(text),
            JsonEvent::Number(text) => Json::Other(text.len()),
            JsonEvent::StartArray => {
                let mut items = Vec::new();
                loop {
                    match events.next()? {
                        JsonEvent::EndArray => break Json::Array(items),
                        first => items.push(Json::of(first, events)?),
                    }
                }
            }
            JsonEvent::StartObject => {
                let mut entries = Vec::new();
                while let JsonEvent::ObjectKey(key) = events.next()? {
                    entries.push((key, Json::of(events.next()?, events)?));
                }
                Json::Object(entries)
            }
            _ => Json::Other(0),
        })
    }

    /// The items of an array, or else the value itself.
    pub(super) fn items(&self) -> &[Json<'a>] {
        match self {
            Json::Array(items) => items,
            other => std::slice::from_ref(other),
        }
    }

    /// The entries of an object; none for other values.
    pub(super) fn entries(&self) -> &[(Cow<'a, str>, Json<'a>)] {
        if let Json::Object(entries) = self { entries } else { &[] }
    }

    pub(super) fn get(&self, key: &str) -> Option<&Json<'a>> {
        self.entries().iter().find(|(own, _)| own == key).map(|(_, value)| value)
    }

    /// Whether the value says that a graph is empty: `[]`, or `{"@graph": []}` with at most a context and a name.
    pub(super) fn is_empty_graph(&self) -> bool {
        if let Json::Array(items) = self {
            return items.iter().all(|item| matches!(item, Json::Object(_)) && item.is_empty_graph());
        }
        let is_frame = self.entries().iter().all(|(key, _)| matches!(key.as_ref(), "@graph" | "@context" | "@id"));
        is_frame && self.get("@graph").is_some_and(Json::is_empty_graph)
    }

    pub(super) fn as_str(&self) -> Option<&str> {
        if let Json::String(text) = self { Some(text) } else { None }
    }
}

/// The top-level nodes of a document: the items of its array, or of its `@graph`.
///
/// With some of them left out, the document has the same meaning for the others. That holds only if the object around `@graph` says
/// nothing itself, so any other document has no nodes here, and is parsed whole.
#[derive(Default)]
pub(super) struct Nodes {
    /// Where the first node begins, and where each one ends. A document has less than 4 GiB.
    bounds: Vec<u32>,
}

impl Nodes {
    /// Checks that the text is JSON, and finds its nodes.
    pub(super) fn of(text: &[u8], budget: &Budget) -> Result<Nodes, Fault> {
        let mut events = Events::new(text, budget);
        let (mut nodes, mut is_divisible) = (Nodes::default(), true);
        match events.next()? {
            JsonEvent::StartArray => nodes = Nodes::of_array(&mut events)?,
            JsonEvent::StartObject => {
                while let JsonEvent::ObjectKey(key) = events.next()? {
                    match (key.as_ref(), events.next()?) {
                        ("@graph", JsonEvent::StartArray) if nodes.bounds.is_empty() => {
                            nodes = Nodes::of_array(&mut events)?;
                        }
                        ("@context", _) | ("@id", JsonEvent::String(_)) => {}
                        _ => is_divisible = false,
                    }
                    events.skip_to_depth(1)?;
                }
            }
            _ => {}
        }
        while events.next()? != JsonEvent::Eof {}
        Ok(if is_divisible { nodes } else { Nodes::default() })
    }

    fn of_array(events: &mut Events<'_, '_>) -> Result<Nodes, Fault> {
        let (mut bounds, depth) = (vec![events.at as u32], events.depth);
        while events.next()? != JsonEvent::EndArray {
            events.skip_to_depth(depth)?;
            bounds.push(events.at as u32);
        }
        Ok(Nodes { bounds })
    }

    pub(super) fn len(&self) -> usize {
        self.bounds.len().saturating_sub(1)
    }

    /// How many nodes from `first` on fit into this many bytes; at least one.
    pub(super) fn within(&self, first: usize, bytes: usize) -> usize {
        let Some((begin, ends)) = self.bounds.get(first..).and_then(<[u32]>::split_first) else { return 1 };
        ends.partition_point(|end| (end - begin) as usize <= bytes).max(1)
    }

    /// The bytes of a document of this size that each part repeats.
    pub(super) fn frame_bytes(&self, document_bytes: usize) -> usize {
        let nodes_bytes = self.bounds.last().zip(self.bounds.first()).map_or(0, |(end, begin)| end - begin);
        document_bytes - nodes_bytes as usize
    }

    /// Where these nodes are in the text, and what is before and after all nodes. Without nodes, the first range is the whole text.
    pub(super) fn ranges(&self, text: &[u8], nodes: Range<usize>) -> [Range<usize>; 3] {
        let bound = |node: usize| self.bounds[node] as usize;
        let (own, before, after) = match self.len() {
            0 => (0..text.len(), 0..0, 0..0),
            all => (bound(nodes.start)..bound(nodes.end), 0..bound(0), bound(all)..text.len()),
        };
        let gap = text[own.clone()].iter().take_while(|c| c.is_ascii_whitespace() || **c == b',').count();
        [own.start + gap..own.end, before, after]
    }

    /// The document with only these nodes.
    pub(super) fn document<'t>(&self, text: &'t [u8], nodes: Range<usize>) -> Cow<'t, [u8]> {
        if nodes.len() >= self.len() {
            return Cow::Borrowed(text);
        }
        let [own, before, after] = self.ranges(text, nodes);
        [&text[before], &text[own], &text[after]].concat().into()
    }
}

/// The events of a text, within the limits.
struct Events<'a, 'b> {
    parser: LowLevelJsonParser,
    text: &'a [u8],
    /// Where the last event ends.
    at: usize,
    depth: usize,
    budget: &'b Budget,
    /// The size of a tree of the events so far, and its limit if one is built.
    memory: usize,
    memory_max: Option<usize>,
}

impl<'a, 'b> Events<'a, 'b> {
    fn new(text: &'a [u8], budget: &'b Budget) -> Events<'a, 'b> {
        Events { parser: LowLevelJsonParser::new(), text, at: 0, depth: 0, budget, memory: 0, memory_max: None }
    }

    fn next(&mut self) -> Result<JsonEvent<'a>, Fault> {
        let parsed = self.parser.parse_next(&self.text[self.at..], true);
        self.at += parsed.consumed_bytes;
        self.budget.spend(parsed.consumed_bytes)?;
        let event = parsed.event.expect("the parser has the whole text").map_err(|error| {
            let at = error.location().start;
            let place = Place { line: at.line + 1, column: at.column + 1 };
            Fault::Invalid(Invalid::fatal(Some(place), error.message().to_owned()))
        })?;
        match event {
            JsonEvent::StartArray | JsonEvent::StartObject => self.depth += 1,
            JsonEvent::EndArray | JsonEvent::EndObject => self.depth -= 1,
            _ => {}
        }
        if self.depth > DEPTH_MAX {
            let message = format!("objects and arrays nest deeper than {DEPTH_MAX} levels: flatten the document");
            return Err(Fault::Invalid(Invalid::fatal(Some(Place::START.at(self.text, self.at - 1)), message)));
        }
        self.memory += VALUE_BYTES;
        match self.memory_max {
            Some(max) if self.memory > max => Err(Excess::Memory(max).into()),
            _ => Ok(event),
        }
    }

    /// Passes the rest of the arrays and objects that are open below this depth.
    fn skip_to_depth(&mut self, depth: usize) -> Result<(), Fault> {
        while self.depth > depth {
            self.next()?;
        }
        Ok(())
    }
}
