//! Streams results: rows in the SPARQL result formats, triples in the RDF formats.

use super::convert;
use super::format::Format;
use beam_wire::term::{Term, TermError};
use oxrdf::Variable;
use oxrdfio::{JsonLdProfileSet, RdfFormat, RdfSerializer, WriterQuadSerializer};
use sparesults::{QueryResultsFormat, QueryResultsSerializer, WriterSolutionsSerializer};
use std::io::{self, Write};

/// The format of the rows of a SELECT, or the result of an ASK.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowFormat {
    /// SPARQL 1.1 Query Results JSON.
    Json,
    /// Values only, for spreadsheets.
    Csv,
    /// Terms as in Turtle.
    Tsv,
    /// SPARQL Query Results XML.
    Xml,
}

/// Why a result can't be written.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The output failed.
    #[error(transparent)]
    Output(#[from] io::Error),
    /// The result contains something that the format can't represent.
    #[error("the result can't be written in this format: {0}")]
    Term(#[from] TermError),
    /// A row doesn't fit the variables or the format.
    #[error("the result can't be written: {0}")]
    Row(String),
}

/// A term as N-Triples writes it.
///
/// # Errors
/// If it is not valid RDF.
pub fn text(term: &Term) -> Result<String, TermError> {
    Ok(convert::to_oxrdf(term)?.to_string())
}

/// Writes the result of an ASK.
///
/// # Errors
/// If the output fails.
pub fn boolean<W: Write>(format: RowFormat, output: W, value: bool) -> Result<W, WriteError> {
    Ok(format.serializer().serialize_boolean_to_writer(output, value)?)
}

impl RowFormat {
    fn serializer(self) -> QueryResultsSerializer {
        QueryResultsSerializer::from_format(match self {
            RowFormat::Json => QueryResultsFormat::Json,
            RowFormat::Csv => QueryResultsFormat::Csv,
            RowFormat::Tsv => QueryResultsFormat::Tsv,
            RowFormat::Xml => QueryResultsFormat::Xml,
        })
    }
}

/// Writes rows, a chunk at a time. Give it a buffered output: it writes in small pieces.
pub struct Rows<W: Write> {
    variables: Vec<Variable>,
    is_xml: bool,
    output: WriterSolutionsSerializer<W>,
}

impl<W: Write> Rows<W> {
    /// Writes the head.
    ///
    /// # Errors
    /// If a variable has no name that SPARQL allows, or the output fails.
    pub fn start(format: RowFormat, output: W, variables: &[String]) -> Result<Self, WriteError> {
        let variable =
            |name: &String| Variable::new(name).map_err(|e| WriteError::Row(format!("variable {name:?}: {e}")));
        let variables: Vec<Variable> = variables.iter().map(variable).collect::<Result<_, _>>()?;
        let output = format.serializer().serialize_solutions_to_writer(output, variables.clone())?;
        Ok(Rows { variables, is_xml: format == RowFormat::Xml, output })
    }

    /// Writes rows: for each variable of the head, a term or nothing.
    ///
    /// # Errors
    /// If a row has another number of terms than there are variables, or the output fails.
    pub fn write(&mut self, rows: &[Vec<Option<Term>>]) -> Result<(), WriteError> {
        for row in rows {
            if row.len() != self.variables.len() {
                return Err(WriteError::Row(format!("{} terms for {} variables", row.len(), self.variables.len())));
            }
            if self.is_xml {
                row.iter().flatten().try_for_each(check_xml)?;
            }
            let bound =
                || self.variables.iter().zip(row).filter_map(|(variable, term)| Some((variable, term.as_ref()?)));
            if bound().any(|(_, term)| matches!(term, Term::Triple(_))) {
                let copies: Vec<_> = bound().map(|(_, term)| convert::to_oxrdf(term)).collect::<Result<_, _>>()?;
                self.output.serialize(bound().map(|(variable, _)| variable).zip(&copies))?;
            } else {
                self.output
                    .serialize(bound().filter_map(|(variable, term)| Some((variable, convert::as_oxrdf(term)?))))?;
            }
        }
        Ok(())
    }

    /// Writes the end, and returns the output.
    ///
    /// # Errors
    /// If the output fails.
    pub fn finish(self) -> Result<W, WriteError> {
        Ok(self.output.finish()?)
    }
}

/// Writes triples, a chunk at a time. Give it a buffered output: it writes in small pieces.
pub struct Triples<W: Write> {
    is_xml: bool,
    output: WriterQuadSerializer<W>,
}

impl<W: Write> Triples<W> {
    /// Writes nothing yet.
    pub fn start(format: Format, output: W) -> Self {
        let is_xml = format == Format::RdfXml;
        let format = match format {
            Format::NTriples => RdfFormat::NTriples,
            Format::Turtle => RdfFormat::Turtle,
            Format::NQuads => RdfFormat::NQuads,
            Format::TriG => RdfFormat::TriG,
            Format::RdfXml => RdfFormat::RdfXml,
            Format::JsonLd => RdfFormat::JsonLd { profile: JsonLdProfileSet::empty() },
        };
        Triples { is_xml, output: RdfSerializer::from_format(format).for_writer(output) }
    }

    /// Writes triples: subject, predicate, object.
    ///
    /// # Errors
    /// If RDF does not allow a term at its position, or the output fails.
    pub fn write(&mut self, triples: &[[Term; 3]]) -> Result<(), WriteError> {
        for [subject, predicate, object] in triples {
            if self.is_xml {
                check_xml(object)?;
            }
            let triple = convert::to_triple(subject, predicate, object)?;
            self.output.serialize_triple(&triple)?;
        }
        Ok(())
    }

    /// Writes a triple as the SDK returns it.
    ///
    /// # Errors
    /// As [`Triples::write`], and if the row has not three terms.
    pub fn write_row(&mut self, row: Vec<Option<Term>>) -> Result<(), WriteError> {
        let Ok([Some(subject), Some(predicate), Some(object)]) = <[_; 3]>::try_from(row) else {
            return Err(WriteError::Row("a triple without three terms".into()));
        };
        self.write(&[[subject, predicate, object]])
    }

    /// Writes the end, and returns the output.
    ///
    /// # Errors
    /// If the output fails.
    pub fn finish(self) -> Result<W, WriteError> {
        Ok(self.output.finish()?)
    }
}

/// XML 1.0 has no way to write most control characters.
fn check_xml(term: &Term) -> Result<(), WriteError> {
    let is_forbidden =
        |c: &char| matches!(c, '\0'..='\x08' | '\x0B' | '\x0C' | '\x0E'..='\x1F' | '\u{FFFE}' | '\u{FFFF}');
    match term {
        Term::Literal { lexical, .. } | Term::LangLiteral { lexical, .. } => match lexical.chars().find(is_forbidden) {
            Some(c) => Err(WriteError::Row(format!(
                "a literal has the character U+{:04X}, which XML does not allow",
                c as u32
            ))),
            None => Ok(()),
        },
        Term::Triple(parts) => check_xml(&parts[2]),
        Term::Iri(_) | Term::Blank(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(format: RowFormat) -> String {
        let variables = ["a".to_string(), "b".to_string()];
        let mut rows = Rows::start(format, Vec::new(), &variables).unwrap();
        let label = Term::LangLiteral { lexical: "a \"b\", c".into(), language: "en".into(), direction: None };
        rows.write(&[vec![Some(Term::Iri("http://a/s".into())), Some(label)]]).unwrap();
        rows.write(&[vec![None, Some(Term::Blank("b1".into()))]]).unwrap();
        String::from_utf8(rows.finish().unwrap()).unwrap()
    }

    #[test]
    fn rows_are_written_in_every_format() {
        assert_eq!(rows(RowFormat::Csv), "a,b\r\nhttp://a/s,\"a \"\"b\"\", c\"\r\n,_:b1\r\n");
        assert_eq!(rows(RowFormat::Tsv), "?a\t?b\n<http://a/s>\t\"a \\\"b\\\", c\"@en\n\t_:b1\n");
        let json: serde_json::Value = serde_json::from_str(&rows(RowFormat::Json)).unwrap();
        assert_eq!(json["head"]["vars"], serde_json::json!(["a", "b"]));
        assert_eq!(json["results"]["bindings"][0]["b"]["xml:lang"], "en");
        assert_eq!(json["results"]["bindings"][1], serde_json::json!({"b": {"type": "bnode", "value": "b1"}}));
        assert!(rows(RowFormat::Xml).ends_with("<bnode>b1</bnode></binding></result></results></sparql>"));
    }

    #[test]
    fn no_rows_are_an_answer_too() {
        let rows = Rows::start(RowFormat::Json, Vec::new(), &[]).unwrap().finish().unwrap();
        assert!(serde_json::from_slice::<serde_json::Value>(&rows).is_ok());
    }

    #[test]
    fn an_ask_is_written() {
        let json = boolean(RowFormat::Json, Vec::new(), true).unwrap();
        assert_eq!(json, br#"{"head":{},"boolean":true}"#);
    }

    #[test]
    fn rows_that_do_not_fit_their_head_are_refused() {
        let mut rows = Rows::start(RowFormat::Csv, Vec::new(), &["a".to_string()]).unwrap();
        assert!(matches!(rows.write(&[vec![]]), Err(WriteError::Row(_))));
        assert!(matches!(Rows::start(RowFormat::Csv, Vec::new(), &["a b".to_string()]), Err(WriteError::Row(_))));
    }

    #[test]
    fn triples_are_written_and_can_be_read_again() {
        let iri = |text: &str| Term::Iri(text.into());
        let triples = [
            [iri("http://a/s"), iri("http://a/p"), Term::string("one\ntwo")],
            [iri("http://a/s"), iri("http://a/p"), iri("http://a/o")],
        ];
        for format in Format::NAMES.map(|name| Format::from_name(name).unwrap()) {
            let mut output = Triples::start(format, Vec::new());
            triples.chunks(1).for_each(|chunk| output.write(chunk).unwrap());
            let text = output.finish().unwrap();
            let quads = super::super::read::read(io::Cursor::new(text), "answer", format, 1).unwrap();
            let back: Vec<_> = quads.map(|quad| quad.unwrap().fact).collect();
            assert_eq!(back, triples, "{format:?}");
        }
        let mut output = Triples::start(Format::NTriples, Vec::new());
        assert!(matches!(output.write(&[[Term::string("s"), iri("x:p"), iri("x:o")]]), Err(WriteError::Term(_))));
    }
}
