//! SPARQL 1.2 Query Results JSON Format. Unknown keys are skipped.

use super::term::{Annotations, position_in_triple};
use super::{Result, RowBuilder, SKIPPED_LEVELS_MAX, check_depth, invalid};
use beam_wire::term::DEPTH_MAX;
use json_event_parser::{JsonEvent, SliceJsonParser};
use oxrdf::Term;
use std::borrow::Cow;

pub fn read(text: &[u8], builder: &mut RowBuilder<'_>) -> Result<()> {
    let mut reader = Reader { parser: SliceJsonParser::new(text), builder };
    reader.member("results", |results| results.member("bindings", Reader::rows))?;
    match reader.parser.next().transpose().map_err(invalid)? {
        None => Ok(()),
        Some(_) => Err(invalid("more text follows its end")),
    }
}

struct Reader<'t, 'r, 'b> {
    parser: SliceJsonParser<'t>,
    builder: &'r mut RowBuilder<'b>,
}

impl<'t> Reader<'t, '_, '_> {
    /// Reads an object, of which one member is needed.
    fn member(&mut self, name: &str, read_value: impl Fn(&mut Self) -> Result<()>) -> Result<()> {
        self.expect(&JsonEvent::StartObject, "an object is missing")?;
        let mut is_found = false;
        while let Some(key) = self.key()? {
            if key == name {
                is_found = true;
                read_value(self)?;
            } else {
                self.skip_value()?;
            }
        }
        if is_found { Ok(()) } else { Err(invalid(format!("it has no {name:?}"))) }
    }

    fn rows(&mut self) -> Result<()> {
        self.expect(&JsonEvent::StartArray, "its bindings are no array")?;
        loop {
            match self.event()? {
                JsonEvent::StartObject => self.row()?,
                JsonEvent::EndArray => return Ok(()),
                _ => return Err(invalid("a row is no object")),
            }
        }
    }

    fn row(&mut self) -> Result<()> {
        let mut row = self.builder.empty_row()?;
        while let Some(name) = self.key()? {
            match self.builder.columns.get(&*name).copied() {
                Some(column) => row[column] = self.term(0)?,
                None => self.skip_value()?,
            }
        }
        self.builder.rows.push(row);
        Ok(())
    }

    /// `depth` triple terms are around the term. Some endpoints write `null` for an unbound
    /// variable.
    fn term(&mut self, depth: usize) -> Result<Option<Term>> {
        check_depth(depth, DEPTH_MAX)?;
        match self.event()? {
            JsonEvent::StartObject => {}
            JsonEvent::Null => return Ok(None),
            _ => return Err(invalid("a term is no object")),
        }

        let mut kind = None;
        let mut text = None;
        let mut parts = [const { None }; 3];
        let mut annotations = Annotations::default();
        while let Some(key) = self.key()? {
            match &*key {
                "type" => kind = text_of(self.event()?)?,
                "datatype" => annotations.datatype = text_of(self.event()?)?,
                "xml:lang" => annotations.language = text_of(self.event()?)?,
                "its:dir" => annotations.direction = text_of(self.event()?)?,
                "value" => match self.event()? {
                    JsonEvent::StartObject => parts = self.parts(depth + 1)?,
                    other => text = text_of(other)?,
                },
                _ => self.skip_value()?,
            }
        }

        Ok(Some(match (kind.as_deref(), text) {
            (Some("uri"), Some(text)) => self.builder.iri(&text)?.into(),
            (Some("bnode"), Some(label)) => self.builder.blank_node(&label)?.into(),
            (Some("literal" | "typed-literal"), Some(text)) => {
                self.builder.literal(text, annotations)?.into()
            }
            (Some("triple"), None) => self.builder.triple(parts)?,
            _ => return Err(invalid("a term has no known type, or no value")),
        }))
    }

    fn parts(&mut self, depth: usize) -> Result<[Option<Term>; 3]> {
        let mut parts = [const { None }; 3];
        while let Some(key) = self.key()? {
            match position_in_triple(&key) {
                Some(position) => parts[position] = self.term(depth)?,
                None => self.skip_value()?,
            }
        }
        Ok(parts)
    }

    /// The next key of the current object; none at its end.
    fn key(&mut self) -> Result<Option<Cow<'t, str>>> {
        Ok(if let JsonEvent::ObjectKey(key) = self.event()? { Some(key) } else { None })
    }

    fn skip_value(&mut self) -> Result<()> {
        let mut depth = 0;
        loop {
            match self.event()? {
                JsonEvent::StartObject | JsonEvent::StartArray => depth += 1,
                JsonEvent::EndObject | JsonEvent::EndArray if depth > 0 => depth -= 1,
                _ => {}
            }
            if depth == 0 {
                return Ok(());
            }
            check_depth(depth, SKIPPED_LEVELS_MAX)?;
        }
    }

    fn expect(&mut self, expected: &JsonEvent<'_>, otherwise: &str) -> Result<()> {
        if self.event()? == *expected { Ok(()) } else { Err(invalid(otherwise)) }
    }

    fn event(&mut self) -> Result<JsonEvent<'t>> {
        self.builder.take(0)?;
        self.parser.next().ok_or_else(|| invalid("it is cut off"))?.map_err(invalid)
    }
}

fn text_of(event: JsonEvent<'_>) -> Result<Option<Cow<'_, str>>> {
    match event {
        JsonEvent::String(text) | JsonEvent::Number(text) => Ok(Some(text)),
        JsonEvent::Boolean(truth) => Ok(Some(truth.to_string().into())),
        JsonEvent::Null => Ok(None),
        _ => Err(invalid("a part of a term is no string")),
    }
}
