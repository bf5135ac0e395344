//! SPARQL Query Results JSON as a gateway writes it, with its head first. Terms are taken as they
//! are, also the labels of blank nodes.

use super::Part;
use anyhow::Result;
use beam_client::{Shape, Term};
use beam_wire::term::{Direction, XSD_STRING};
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::collections::HashMap;
use std::fmt;
use std::io::Read;

/// Passes on the shape and the rows of a document. Fails unless the document is complete.
pub fn read(text: impl Read, send: &mut dyn FnMut(Part) -> Result<()>) -> Result<()> {
    let mut document = serde_json::Deserializer::from_reader(text);
    let read = Reader { variables: Vec::new(), send }
        .deserialize(&mut document)
        .and_then(|()| document.end());
    // The place in the document says nothing about a connection that has broken off.
    read.map_err(
        |error| if error.is_io() { std::io::Error::from(error).into() } else { error.into() },
    )
}

/// Visits the document, the object `results` in it, and the array `bindings` in that.
struct Reader<'s> {
    variables: Vec<String>,
    send: &'s mut dyn FnMut(Part) -> Result<()>,
}

#[derive(Deserialize)]
struct Head {
    #[serde(default)]
    vars: Vec<String>,
}

#[derive(Deserialize)]
struct Notice {
    message: String,
}

impl<'de> DeserializeSeed<'de> for &mut Reader<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Reader<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("the result of a query")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(key) = map.next_key::<String>()? {
            match key.as_str() {
                "head" => self.variables = map.next_value::<Head>()?.vars,
                "boolean" => (self.send)(Part::Shape(Shape::Boolean(map.next_value()?)))
                    .map_err(Error::custom)?,
                "results" | "bindings" => map.next_value_seed(&mut *self)?,
                "notice" => (self.send)(Part::Notice(map.next_value::<Notice>()?.message))
                    .map_err(Error::custom)?,
                _ => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut rows: A) -> Result<(), A::Error> {
        (self.send)(Part::Shape(Shape::Solutions { variables: self.variables.clone() }))
            .map_err(Error::custom)?;
        while let Some(mut bindings) = rows.next_element::<HashMap<String, Binding>>()? {
            let row =
                self.variables.iter().map(|name| bindings.remove(name).map(Term::from)).collect();
            if !bindings.is_empty() {
                return Err(Error::custom("a row has a variable that the head lacks"));
            }
            (self.send)(Part::Row(row)).map_err(Error::custom)?;
        }
        Ok(())
    }
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum Binding {
    Uri {
        value: String,
    },
    Bnode {
        value: String,
    },
    Literal {
        value: String,
        datatype: Option<String>,
        #[serde(rename = "xml:lang")]
        language: Option<String>,
        #[serde(rename = "its:dir")]
        direction: Option<String>,
    },
    Triple {
        value: Box<Triple>,
    },
}

#[derive(Deserialize)]
struct Triple {
    subject: Binding,
    predicate: Binding,
    object: Binding,
}

impl From<Binding> for Term {
    fn from(binding: Binding) -> Term {
        match binding {
            Binding::Uri { value } => Term::Iri(value),
            Binding::Bnode { value } => Term::Blank(value),
            Binding::Literal { value, language: Some(language), direction, .. } => {
                let direction = direction
                    .map(|name| if name == "rtl" { Direction::Rtl } else { Direction::Ltr });
                Term::LangLiteral { lexical: value, language, direction }
            }
            Binding::Literal { value, datatype, .. } => Term::Literal {
                lexical: value,
                datatype: datatype.unwrap_or_else(|| XSD_STRING.into()),
            },
            Binding::Triple { value } => Term::Triple(Box::new(
                [value.subject, value.predicate, value.object].map(Term::from),
            )),
        }
    }
}
