//! SPARQL 1.2 Query Results XML Format. Unknown elements are skipped outside of `<results>`.

use super::term::{Annotations, position_in_triple};
use super::{Result, RowBuilder, SKIPPED_LEVELS_MAX, SolutionsError, check_depth, invalid};
use beam_wire::term::DEPTH_MAX;
use oxrdf::Term;
use quick_xml::XmlVersion;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};
use std::borrow::Cow;
use std::error::Error;

pub fn read(text: &[u8], builder: &mut RowBuilder<'_>) -> Result<()> {
    let mut reader = Reader { parser: quick_xml::Reader::from_reader(text), builder };
    reader.parser.config_mut().expand_empty_elements = true;
    reader.child_named("sparql")?;

    let mut has_results = false;
    while let Some(element) = reader.child()? {
        if element.local_name().as_ref() == "results" {
            has_results = true;
            while reader.child_named("result")?.is_some() {
                reader.row()?;
            }
        } else {
            reader.skip_element()?;
        }
    }
    if has_results { Ok(()) } else { Err(invalid("it has no <results>")) }
}

/// An error of the parser has its details in its source.
fn malformed(error: impl Error) -> SolutionsError {
    invalid(error.source().unwrap_or(&error))
}

struct Reader<'t, 'r, 'b> {
    parser: quick_xml::Reader<&'t [u8]>,
    builder: &'r mut RowBuilder<'b>,
}

impl<'t> Reader<'t, '_, '_> {
    fn row(&mut self) -> Result<()> {
        let mut row = self.builder.empty_row()?;
        while let Some(binding) = self.child_named("binding")? {
            let name = self
                .attribute(&binding, "name")?
                .ok_or_else(|| invalid("a <binding> has no name"))?;
            match self.builder.columns.get(&*name).copied() {
                Some(column) => row[column] = self.term(0)?,
                None => self.skip_element()?,
            }
        }
        self.builder.rows.push(row);
        Ok(())
    }

    /// Reads the rest of an element that holds a term or nothing. `depth` triple terms are around
    /// it.
    fn term(&mut self, depth: usize) -> Result<Option<Term>> {
        check_depth(depth, DEPTH_MAX)?;
        let Some(element) = self.child()? else { return Ok(None) };
        let term = match element.local_name().as_ref() {
            "triple" => Some(self.triple(depth + 1)?),
            _ => self.simple_term(&element)?,
        };
        if self.child()?.is_some() { Err(invalid("a binding has several terms")) } else { Ok(term) }
    }

    fn triple(&mut self, depth: usize) -> Result<Term> {
        let mut parts = [const { None }; 3];
        while let Some(element) = self.child()? {
            let position = position_in_triple(element.local_name().as_ref());
            parts[position.ok_or_else(|| invalid("a <triple> has an unknown part"))?] =
                self.term(depth)?;
        }
        self.builder.triple(parts)
    }

    fn simple_term(&mut self, element: &BytesStart<'_>) -> Result<Option<Term>> {
        let text = self.text()?;
        Ok(Some(match element.local_name().as_ref() {
            "uri" => self.builder.iri(text.trim_ascii())?.into(),
            "bnode" => self.builder.blank_node(text.trim_ascii())?.into(),
            "literal" => {
                let annotations = Annotations {
                    datatype: self.attribute(element, "datatype")?,
                    language: self.attribute(element, "lang")?,
                    direction: self.attribute(element, "dir")?,
                };
                self.builder.literal(text, annotations)?.into()
            }
            "unbound" => return Ok(None),
            _ => return Err(invalid("a term has no known type")),
        }))
    }

    /// Reads the rest of an element without children.
    fn text(&mut self) -> Result<Cow<'t, str>> {
        let mut text = Cow::Borrowed("");
        loop {
            match self.event()? {
                Event::Text(part) => text += part.xml10_content(),
                Event::CData(part) => text += part.xml10_content(),
                Event::GeneralRef(name) => {
                    let reference = format!("&{};", &*name);
                    text.to_mut().push_str(&unescape(&reference).map_err(malformed)?);
                }
                Event::Start(_) => return Err(invalid("a term has an element in its text")),
                Event::End(_) => return Ok(text),
                _ => {}
            }
        }
    }

    fn attribute<'e>(
        &mut self,
        element: &'e BytesStart<'_>,
        local_name: &str,
    ) -> Result<Option<Cow<'e, str>>> {
        // The check for duplicates would take quadratic time.
        for attribute in element.attributes().with_checks(false) {
            self.builder.take(0)?;
            let attribute = attribute.map_err(malformed)?;
            if attribute.key.local_name().as_ref() == local_name {
                return attribute
                    .normalized_value(XmlVersion::Implicit1_0)
                    .map(Some)
                    .map_err(malformed);
            }
        }
        Ok(None)
    }

    fn child_named(&mut self, name: &str) -> Result<Option<BytesStart<'t>>> {
        match self.child()? {
            Some(other) if other.local_name().as_ref() != name => {
                Err(invalid(format!("another element stands in the place of <{name}>")))
            }
            child => Ok(child),
        }
    }

    /// The start of the next child of the current element; none at the end of that element.
    fn child(&mut self) -> Result<Option<BytesStart<'t>>> {
        loop {
            match self.event()? {
                Event::Start(element) => return Ok(Some(element)),
                Event::End(_) => return Ok(None),
                _ => {}
            }
        }
    }

    fn skip_element(&mut self) -> Result<()> {
        let mut depth = 1;
        while depth > 0 {
            check_depth(depth, SKIPPED_LEVELS_MAX)?;
            depth = if self.child()?.is_some() { depth + 1 } else { depth - 1 };
        }
        Ok(())
    }

    fn event(&mut self) -> Result<Event<'t>> {
        self.builder.take(0)?;
        match self.parser.read_event().map_err(malformed)? {
            Event::Eof => Err(invalid("it is cut off")),
            event => Ok(event),
        }
    }
}
