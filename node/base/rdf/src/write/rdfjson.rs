//! Writes RDF/JSON, with RDF4J's key `graphs`. Each subject is one key of an object, so the whole
//! document waits in memory.

use super::WriteError;
use beam_wire::term::{Term, XSD_STRING};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Write;

/// The memory of a document.
const BYTES_MAX: usize = 32 << 20;

/// The memory of a key without its text. A map with one entry has room for eleven.
const SUBJECT_BYTES: usize = 640;
const PREDICATE_BYTES: usize = 96;

/// Collects facts, and writes them at the end.
pub struct RdfJson<W> {
    output: W,
    /// The values by subject and predicate, with commas between them. Keys and values are JSON.
    subjects: BTreeMap<String, BTreeMap<String, String>>,
    bytes: usize,
}

impl<W: Write> RdfJson<W> {
    /// Writes nothing yet.
    pub fn start(output: W) -> Self {
        RdfJson { output, subjects: BTreeMap::new(), bytes: 0 }
    }

    /// Adds a triple of a graph; none is the default graph.
    ///
    /// # Errors
    /// If the format cannot express a term, or the document gets too large.
    pub fn write(
        &mut self,
        [subject, predicate, object]: &[Term; 3],
        graph: Option<&Term>,
    ) -> Result<(), WriteError> {
        let mut value = value(object)?;
        if let Some(graph) = graph {
            value["graphs"] = json!([name(graph)?]);
        }
        let [subject, predicate, value] =
            [name(subject)?, name(predicate)?, value].map(|json| json.to_string());

        let RdfJson { subjects, bytes, .. } = self;
        let properties = subjects.entry(subject).or_insert_with_key(|key| {
            *bytes += SUBJECT_BYTES + key.len();
            BTreeMap::new()
        });
        let values = properties.entry(predicate).or_insert_with_key(|key| {
            *bytes += PREDICATE_BYTES + key.len();
            String::new()
        });
        values.extend([if values.is_empty() { "" } else { "," }, &value]);
        *bytes += value.len();

        if *bytes > BYTES_MAX {
            let limit = BYTES_MAX >> 20;
            return Err(WriteError::Row(format!(
                "as RDF/JSON, it needs more than {limit} MiB of memory: ask for N-Quads"
            )));
        }
        Ok(())
    }

    /// Writes the document, and returns the output.
    ///
    /// # Errors
    /// If the output fails.
    pub fn finish(mut self) -> Result<W, WriteError> {
        self.output.write_all(b"{")?;
        for (number, (subject, properties)) in self.subjects.into_iter().enumerate() {
            let entries = Vec::from_iter(
                properties.into_iter().map(|(predicate, values)| format!("{predicate}:[{values}]")),
            );
            write!(
                self.output,
                "{}\n{subject}:{{{}}}",
                if number > 0 { "," } else { "" },
                entries.join(",")
            )?;
        }
        self.output.write_all(b"\n}\n")?;
        Ok(self.output)
    }
}

fn name(node: &Term) -> Result<Value, WriteError> {
    match node {
        Term::Iri(iri) => Ok(json!(iri)),
        Term::Blank(label) => Ok(json!(format!("_:{label}"))),
        _ => Err(WriteError::Row(
            "RDF/JSON has no triple terms, and no literals with a base direction".into(),
        )),
    }
}

fn value(term: &Term) -> Result<Value, WriteError> {
    Ok(match term {
        Term::Literal { lexical, datatype } if datatype == XSD_STRING => {
            json!({ "type": "literal", "value": lexical })
        }
        Term::Literal { lexical, datatype } => {
            json!({ "type": "literal", "value": lexical, "datatype": datatype })
        }
        Term::LangLiteral { lexical, language, direction: None } => {
            json!({ "type": "literal", "value": lexical, "lang": language })
        }
        Term::Blank(_) => json!({ "type": "bnode", "value": name(term)? }),
        _ => json!({ "type": "uri", "value": name(term)? }),
    })
}
