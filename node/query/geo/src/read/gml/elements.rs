//! The elements and texts of a GML literal. Prefixes are ignored, because many literals do not
//! declare theirs. No entity is expanded.

use super::super::{DEPTH_MAX, Reading, too_deep};
use crate::{Error, Result};
use quick_xml::XmlVersion;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};
use std::borrow::Cow;

/// A member and its collection are two elements, and a polygon takes up to twelve more.
const ELEMENTS_DEPTH_MAX: usize = 2 * DEPTH_MAX + 12;

/// The parser takes about this many nanoseconds for a tag.
const STEPS_PER_EVENT: usize = 100;

/// The elements that only describe a geometry.
const DESCRIPTIONS: [&str; 6] =
    ["name", "description", "descriptionReference", "identifier", "metaDataProperty", "boundedBy"];

/// An element that has begun.
pub(super) struct Element<'a> {
    /// The name without its prefix.
    pub name: &'a str,
    tag: BytesStart<'a>,
}

pub(super) struct Elements<'r, 'a> {
    pub reading: &'r mut Reading<'a>,
    parser: quick_xml::Reader<&'a [u8]>,
    /// The offset at which the parser has begun.
    start: usize,
    /// The number of open elements.
    pub depth: usize,
}

impl<'r, 'a> Elements<'r, 'a> {
    pub fn new(reading: &'r mut Reading<'a>) -> Result<Self> {
        // The parser keeps the names of the open elements, and an attribute with an escape is
        // copied.
        reading.budget.reserve(reading.text.len())?;
        let start = reading.at;
        let mut parser = quick_xml::Reader::from_str(&reading.text[start..]);
        parser.config_mut().expand_empty_elements = true;
        Ok(Elements { reading, parser, start, depth: 0 })
    }

    /// The next child of the current element, without descriptions; none at the end of that
    /// element, or of the text.
    pub fn child(&mut self) -> Result<Option<Element<'a>>> {
        loop {
            match self.next()? {
                (Event::Start(tag), text) => {
                    // The text of a tag begins with `<` and its name.
                    let qualified = text.get(1..=tag.name().as_ref().len()).unwrap_or_default();
                    let name = qualified.rsplit(':').next().unwrap_or_default();
                    if !DESCRIPTIONS.contains(&name) {
                        return Ok(Some(Element { name, tag }));
                    }
                    self.skip()?;
                }
                (Event::End(_) | Event::Eof, _) => return Ok(None),
                (Event::Text(_), text) if text.trim().is_empty() => {}
                (Event::Text(_) | Event::CData(_) | Event::GeneralRef(_), _) => {
                    return Err(self.invalid("expected an element, but found text"));
                }
                _ => {}
            }
        }
    }

    /// The text of the current element, up to its end.
    pub fn text(&mut self) -> Result<Cow<'a, str>> {
        let mut all = Cow::Borrowed("");
        loop {
            let part = match self.next()? {
                (Event::End(_), _) => return Ok(all),
                (Event::Start(_), _) => {
                    return Err(self.invalid("expected numbers, but found an element"));
                }
                (Event::Text(text), _) => text.into_inner(),
                (Event::CData(data), _) => data.into_inner(),
                (Event::GeneralRef(_), reference) => {
                    unescape(reference).map_err(|error| self.malformed(error))?
                }
                _ => continue,
            };
            if all.is_empty() { all = part } else { all.to_mut().push_str(&part) }
        }
    }

    /// The value of an attribute, whatever its prefix is.
    pub fn attribute<'e>(
        &self,
        element: &'e Element<'a>,
        name: &str,
    ) -> Result<Option<Cow<'e, str>>> {
        // The check for repeated attributes takes quadratic time.
        for attribute in element.tag.attributes().with_checks(false) {
            let attribute = attribute.map_err(|error| self.malformed(error))?;
            if attribute.key.local_name().as_ref() == name
                && attribute.key.as_namespace_binding().is_none()
            {
                return attribute
                    .normalized_value(XmlVersion::Implicit1_0)
                    .map(Some)
                    .map_err(|error| self.malformed(error));
            }
        }
        Ok(None)
    }

    /// Reads the rest of the current element.
    fn skip(&mut self) -> Result<()> {
        let depth = self.depth;
        while self.depth >= depth {
            self.next()?;
        }
        Ok(())
    }

    /// The next event, with its text.
    fn next(&mut self) -> Result<(Event<'a>, &'a str)> {
        self.reading.budget.work(STEPS_PER_EVENT)?;
        let event = self.parser.read_event().map_err(|error| self.malformed(error))?;
        let begin = self.reading.at;
        self.reading.at = (self.start + self.parser.buffer_position() as usize)
            .clamp(begin, self.reading.text.len());
        self.reading.report()?;

        match event {
            Event::Start(_) if self.depth == ELEMENTS_DEPTH_MAX => return Err(too_deep()),
            Event::Start(_) => self.depth += 1,
            Event::End(_) => self.depth -= 1,
            Event::Eof if self.depth > 0 => {
                return Err(self.invalid("the text ends inside of an element"));
            }
            _ => {}
        }
        Ok((event, self.reading.text.get(begin..self.reading.at).unwrap_or_default()))
    }

    /// An error of the parser has its details in its source.
    #[cold]
    fn malformed(&self, error: impl std::error::Error) -> Error {
        self.invalid(&format!("{:.200}", error.source().unwrap_or(&error).to_string()))
    }

    /// An error at the last character that was read.
    #[cold]
    pub fn invalid(&self, problem: &str) -> Error {
        let character = self.reading.character(self.reading.at.saturating_sub(1));
        Error::Invalid(format!("invalid GML at character {character}: {problem}"))
    }
}
