//! Writes RDF4J's binary RDF, in version 1, which all releases of RDF4J read.

use super::WriteError;
use super::document::check_places;
use crate::binary::{MAGIC, record, value};
use beam_wire::term::{Term, XSD_STRING};
use std::io::{self, Write};

const VERSION: u32 = 1;

/// Writes facts with their graphs. Give it a buffered output: it writes in small pieces.
pub struct BinaryRdf<W> {
    output: W,
}

impl<W: Write> BinaryRdf<W> {
    /// Writes the header, and these prefixes with their namespaces.
    ///
    /// # Errors
    /// If the output fails.
    pub fn start(
        output: W,
        prefixes: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, WriteError> {
        let mut document = BinaryRdf { output };
        document.output.write_all(MAGIC)?;
        document.output.write_all(&VERSION.to_be_bytes())?;
        for (name, namespace) in prefixes {
            document.strings(record::NAMESPACE, &[&name, &namespace])?;
        }
        Ok(document)
    }

    /// Writes a triple of a graph; none is the default graph.
    ///
    /// # Errors
    /// If RDF does not allow a term at its position, a literal has a base direction, or the output
    /// fails.
    pub fn write(&mut self, triple: &[Term; 3], graph: Option<&Term>) -> Result<(), WriteError> {
        check_places(triple.each_ref())?;
        graph.map(Term::can_be_graph).transpose()?;
        self.output.write_all(&[record::STATEMENT])?;
        triple.iter().try_for_each(|term| self.term(term))?;
        match graph {
            Some(graph) => self.term(graph),
            None => Ok(self.output.write_all(&[value::NULL])?),
        }
    }

    /// Writes the end, and returns the output.
    ///
    /// # Errors
    /// If the output fails.
    pub fn finish(mut self) -> Result<W, WriteError> {
        self.output.write_all(&[record::END])?;
        Ok(self.output)
    }

    fn term(&mut self, term: &Term) -> Result<(), WriteError> {
        match term {
            Term::Iri(iri) => self.strings(value::IRI, &[iri])?,
            Term::Blank(label) => self.strings(value::BLANK, &[label])?,
            Term::Literal { lexical, datatype } if datatype == XSD_STRING => {
                self.strings(value::STRING, &[lexical])?
            }
            Term::Literal { lexical, datatype } => {
                self.strings(value::TYPED_LITERAL, &[lexical, datatype])?
            }
            Term::LangLiteral { lexical, language, direction: None } => {
                self.strings(value::LANGUAGE_STRING, &[lexical, language])?
            }
            Term::LangLiteral { direction: Some(_), .. } => {
                return Err(WriteError::Row(
                    "binary RDF has no literals with a base direction".into(),
                ));
            }
            Term::Triple(parts) => {
                self.output.write_all(&[value::TRIPLE])?;
                parts.iter().try_for_each(|part| self.term(part))?;
            }
        }
        Ok(())
    }

    /// Writes the kind of a record or a value, and its strings.
    fn strings(&mut self, kind: u8, strings: &[&str]) -> io::Result<()> {
        self.output.write_all(&[kind])?;
        for string in strings {
            let mut bytes = Vec::with_capacity(2 * string.len());
            string.encode_utf16().for_each(|unit| bytes.extend(unit.to_be_bytes()));
            let units = i32::try_from(bytes.len() / 2).map_err(io::Error::other)?;
            self.output.write_all(&units.to_be_bytes())?;
            self.output.write_all(&bytes)?;
        }
        Ok(())
    }
}
