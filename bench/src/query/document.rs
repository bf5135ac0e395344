//! Reads the result of a query, as a server has sent it.

use anyhow::Result;
use beam_rdf::read::open;
use beam_wire::Term;
use serde::Deserialize;
use std::collections::BTreeMap;

/// A result has a boolean, rows or triples, depending on the form of the query.
#[derive(Default, Deserialize)]
pub struct Document {
    pub boolean: Option<bool>,
    pub results: Option<Results>,
    #[serde(skip)]
    pub triples: Vec<[Term; 3]>,
}

#[derive(Deserialize)]
pub struct Results {
    pub bindings: Vec<BTreeMap<String, Value>>,
}

#[derive(Deserialize)]
pub struct Value {
    pub r#type: String,
    pub value: String,
    pub datatype: Option<String>,
    #[serde(rename = "xml:lang")]
    pub language: Option<String>,
}

impl Document {
    /// Reads JSON or N-Triples.
    pub fn read(result: &[u8]) -> Result<Document> {
        if result.trim_ascii_start().starts_with(b"{") {
            return Ok(serde_json::from_slice(result)?);
        }
        let file = tempfile::NamedTempFile::with_suffix(".nt")?;
        std::fs::write(&file, result)?;
        let triples =
            open(file.path(), None, 1)?.map(|quad| Ok(quad?.fact)).collect::<Result<_>>()?;
        Ok(Document { triples, ..Document::default() })
    }
}
