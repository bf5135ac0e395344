//! Streams results: rows in the SPARQL result formats, triples in the RDF formats.

use super::convert;
use super::format::Format;
use super::rdfxml::RdfXml;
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
    output: WriterSolutionsSerializer<Escaping<W>>,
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
        let is_xml = format == RowFormat::Xml;
        let output =
            format.serializer().serialize_solutions_to_writer(Escaping { output, is_xml }, variables.clone())?;
        Ok(Rows { variables, is_xml, output })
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
        Ok(self.output.finish()?.output)
    }
}

/// Writes triples, a chunk at a time. Give it a buffered output: it writes in small pieces.
pub struct Triples<W: Write>(Serializer<W>);

enum Serializer<W: Write> {
    Xml(RdfXml<Escaping<W>>),
    Other(Box<WriterQuadSerializer<W>>),
}

impl<W: Write> Triples<W> {
    /// Writes nothing yet.
    pub fn start(format: Format, output: W) -> Self {
        let format = match format {
            Format::NTriples => RdfFormat::NTriples,
            Format::Turtle => RdfFormat::Turtle,
            Format::NQuads => RdfFormat::NQuads,
            Format::TriG => RdfFormat::TriG,
            Format::RdfXml => return Triples(Serializer::Xml(RdfXml::new(Escaping { output, is_xml: true }))),
            Format::JsonLd => RdfFormat::JsonLd { profile: JsonLdProfileSet::empty() },
        };
        Triples(Serializer::Other(Box::new(RdfSerializer::from_format(format).for_writer(output))))
    }

    /// Writes triples: subject, predicate, object.
    ///
    /// # Errors
    /// If RDF does not allow a term at its position, or the output fails.
    pub fn write(&mut self, triples: &[[Term; 3]]) -> Result<(), WriteError> {
        for [subject, predicate, object] in triples {
            let triple = convert::to_triple(subject, predicate, object)?;
            match &mut self.0 {
                Serializer::Xml(output) => {
                    [subject, predicate, object].into_iter().try_for_each(check_xml)?;
                    output.write(&triple)?;
                }
                Serializer::Other(output) => output.serialize_triple(&triple)?,
            }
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
        Ok(match self.0 {
            Serializer::Xml(output) => output.finish()?.output,
            Serializer::Other(output) => output.finish()?,
        })
    }
}

/// Writes each carriage return in XML as a reference: readers turn a plain one into a line feed (XML 1.0, 2.11).
struct Escaping<W> {
    output: W,
    is_xml: bool,
}

impl<W: Write> Write for Escaping<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while self.is_xml
            && let Some(at) = memchr::memchr(b'\r', bytes)
        {
            self.output.write_all(&bytes[..at])?;
            self.output.write_all(b"&#13;")?;
            bytes = &bytes[at + 1..];
        }
        self.output.write_all(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

/// XML 1.0 has no way to write most control characters.
fn check_xml(term: &Term) -> Result<(), WriteError> {
    let is_forbidden =
        |c: &char| matches!(c, '\0'..='\x08' | '\x0B' | '\x0C' | '\x0E'..='\x1F' | '\u{FFFE}' | '\u{FFFF}');
    let check = |what: &str, text: &str| match text.chars().find(is_forbidden) {
        Some(c) => {
            Err(WriteError::Row(format!("{what} has the character U+{:04X}, which XML does not allow", c as u32)))
        }
        None => Ok(()),
    };
    match term {
        Term::Iri(iri) => check("an IRI", iri),
        Term::Literal { lexical, datatype } => check("a literal", lexical).and_then(|()| check("an IRI", datatype)),
        Term::LangLiteral { lexical, .. } => check("a literal", lexical),
        Term::Triple(parts) => parts.iter().try_for_each(check_xml),
        Term::Blank(_) => Ok(()),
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

    fn xml(triples: &[[Term; 3]]) -> Result<String, WriteError> {
        let mut output = Triples::start(Format::RdfXml, Vec::new());
        output.write(triples)?;
        Ok(String::from_utf8(output.finish()?).unwrap())
    }

    #[test]
    fn a_carriage_return_is_a_reference_in_xml() {
        let text = Term::string("one\r\ntwo\rthree");
        let mut rows = Rows::start(RowFormat::Xml, Vec::new(), &["a".to_string()]).unwrap();
        rows.write(&[vec![Some(text.clone())]]).unwrap();
        let rows = String::from_utf8(rows.finish().unwrap()).unwrap();
        for written in [rows, xml(&[[Term::Iri("x:s".into()), Term::Iri("x:p".into()), text]]).unwrap()] {
            assert!(written.contains(">one&#13;\ntwo&#13;three<") && !written.contains('\r'), "{written}");
        }
    }

    #[test]
    fn rdf_xml_has_only_names_that_xml_allows() {
        const RDF: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#";
        let iri = |text: &str| Term::Iri(text.into());
        let language = |direction| Term::LangLiteral { lexical: " <a> ".into(), language: "ar".into(), direction };
        let triples = [
            [iri("x:s?a&b"), iri(&format!("{RDF}type")), iri("http://example.org/id/73211009")],
            [iri("x:s?a&b"), iri("http://a/?a&b=1st.näme"), language(None)],
            [iri("x:t"), iri("http://www.w3.org/2000/xmlns/ab"), language(Some(beam_wire::term::Direction::Rtl))],
            [iri("x:t"), iri(&format!("{RDF}_1")), Term::Literal { lexical: String::new(), datatype: "x:&".into() }],
            [iri("x:t"), iri("x:p"), Term::Triple(Box::new([iri("x:s"), iri("y:q"), Term::string("")]))],
        ];
        let read = |text: String| -> Vec<[Term; 3]> {
            let quads = super::super::read::read(io::Cursor::new(text), "answer", Format::RdfXml, 1).unwrap();
            quads.map(|quad| quad.unwrap().fact).collect()
        };
        let text = xml(&triples).unwrap();
        assert!(text.contains(r#"<rdf:type rdf:resource="http://example.org/id/73211009"/>"#), "{text}");
        assert_eq!(read(text), triples);
        assert!(read(xml(&[]).unwrap()).is_empty());

        let blank = || Term::Blank("4dd7-1".into());
        let back = read(xml(&[[blank(), iri("x:p"), blank()]]).unwrap());
        assert!(matches!(&back[0], [subject @ Term::Blank(_), _, object] if subject == object));

        for property in ["http://a/42", "http://a/p/", "urn:p:1", &format!("{RDF}li"), "x:\u{FFFF}p"] {
            let within = Term::Triple(Box::new([iri("x:s"), iri(property), iri("x:o")]));
            for triple in [[iri("x:s"), iri(property), iri("x:o")], [iri("x:s"), iri("x:p"), within]] {
                assert!(matches!(xml(&[triple]), Err(WriteError::Row(_))), "{property}");
            }
        }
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
