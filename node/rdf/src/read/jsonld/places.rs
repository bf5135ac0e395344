//! Finds the place of an invalid term in a document. The library knows no places, so the term is looked for among the strings of the text.

use super::super::text::Place;
use super::super::{Found, Invalid};
use json_event_parser::{JsonEvent, SliceJsonParser};
use std::borrow::Cow;
use std::collections::{HashMap, VecDeque};
use std::ops::Range;

/// At how many of its separators an IRI is split, to find what the document has of it.
const SPLITS_MAX: usize = 16;

/// The offsets of the strings in a text: by their value, and by what follows their prefix.
#[derive(Default)]
pub(super) struct Strings<'t>(HashMap<Cow<'t, str>, VecDeque<usize>>);

impl<'t> Strings<'t> {
    /// Those in some ranges of a text that is valid JSON. No range begins within a string.
    pub(super) fn of(text: &'t [u8], ranges: impl IntoIterator<Item = Range<usize>>) -> Strings<'t> {
        let mut strings = Strings::default();
        for Range { start: mut at, end } in ranges {
            while let Some(start) = memchr::memchr(b'"', &text[at..end]).map(|found| at + found) {
                at = start + 1;
                while text[at] != b'"' {
                    at += if text[at] == b'\\' { 2 } else { 1 };
                }
                at += 1;
                if let Ok(JsonEvent::String(value)) = SliceJsonParser::new(&text[start..at]).parse_next() {
                    strings.add(value, start);
                }
            }
        }
        strings
    }

    fn add(&mut self, value: Cow<'t, str>, offset: usize) {
        if let Some((_, local)) = value.split_once(':') {
            self.0.entry(local.to_owned().into()).or_default().push_back(offset);
        }
        self.0.entry(value).or_default().push_back(offset);
    }

    /// The offset of the string that is this term, or else the longest end of it. Each call returns the next one, up to the last.
    pub(super) fn find(&mut self, term: &str) -> Option<usize> {
        let splits = term.match_indices([':', '/', '#']).take(SPLITS_MAX).flat_map(|(at, _)| [at, at + 1]);
        let mut ends = splits.map(|at| &term[at..]).filter(|end| !end.is_empty());
        let found = if self.0.contains_key(term) { term } else { ends.find(|end| self.0.contains_key(*end))? };
        let offsets = self.0.get_mut(found)?;
        if offsets.len() > 1 { offsets.pop_front() } else { offsets.front().copied() }
    }
}

/// Converts offsets to places. Ascending offsets take one pass over the text.
#[derive(Clone, Copy)]
pub(super) struct Cursor {
    offset: usize,
    place: Place,
}

impl Cursor {
    pub(super) const START: Cursor = Cursor { offset: 0, place: Place::START };

    /// The errors at these offsets, in their order. The cursor stays at `start`, the beginning of their part.
    pub(super) fn place_errors(&mut self, text: &[u8], start: usize, mut errors: Vec<(usize, String)>) -> Vec<Found> {
        if errors.is_empty() {
            return Vec::new();
        }
        errors.sort_by_key(|(offset, _)| *offset);
        self.move_to(text, start);
        let (mut before, mut within) = (Cursor::START, *self);
        let placed = errors.into_iter().map(|(offset, message)| {
            let cursor = if offset < start { &mut before } else { &mut within };
            Err(Invalid::part(cursor.move_to(text, offset), message, b""))
        });
        placed.collect()
    }

    /// No offset lies within a line end.
    fn move_to(&mut self, text: &[u8], offset: usize) -> Place {
        if offset < self.offset {
            *self = Cursor::START;
        }
        *self = Cursor { offset, place: self.place.at(&text[self.offset..], offset - self.offset) };
        self.place
    }
}
