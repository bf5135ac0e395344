//! Writes [RDF Thrift](crate::thrift). Blank nodes have the labels that Jena has sent.

use super::WriteError;
use crate::label::to_foreign;
use crate::thrift::{STOP, kind, literal, row, term};
use beam_wire::term::{Direction, Term, XSD_STRING};
use std::io::{self, Write};

/// Writes facts, or the rows of a result. A document has no end.
pub struct Thrift<W>(pub W);

impl<W: Write> Thrift<W> {
    /// Writes a prefix of a graph.
    ///
    /// # Errors
    /// If the output fails.
    pub fn prefix(&mut self, name: &str, namespace: &str) -> Result<(), WriteError> {
        self.field(row::PREFIX, kind::STRUCT)?;
        self.strings(&[(1, name), (2, namespace)])?;
        Ok(self.stop()?)
    }

    /// Writes a triple of a graph; none is the default graph.
    ///
    /// # Errors
    /// If the output fails.
    pub fn fact(&mut self, triple: &[Term; 3], graph: Option<&Term>) -> Result<(), WriteError> {
        self.field(if graph.is_some() { row::QUAD } else { row::TRIPLE }, kind::STRUCT)?;
        self.terms(triple.iter().chain(graph))?;
        Ok(self.stop()?)
    }

    pub(super) fn variables(&mut self, names: &[String]) -> io::Result<()> {
        self.list(names.len())?;
        names.iter().try_for_each(|name| self.strings(&[(1, name)]))?;
        self.stop()
    }

    pub(super) fn row(&mut self, row: &[Option<Term>]) -> io::Result<()> {
        self.list(row.len())?;
        row.iter().try_for_each(|term| self.term(term.as_ref()))?;
        self.stop()
    }

    fn term(&mut self, term: Option<&Term>) -> io::Result<()> {
        let number = match term {
            None => term::UNBOUND,
            Some(Term::Iri(_)) => term::IRI,
            Some(Term::Blank(_)) => term::BLANK,
            Some(Term::Literal { .. } | Term::LangLiteral { .. }) => term::LITERAL,
            Some(Term::Triple(_)) => term::TRIPLE,
        };
        self.field(number, kind::STRUCT)?;
        match term {
            None => self.stop()?,
            Some(Term::Iri(iri)) => self.strings(&[(1, iri)])?,
            Some(Term::Blank(label)) => self.strings(&[(1, &to_foreign(label))])?,
            Some(Term::Literal { lexical, datatype }) if datatype == XSD_STRING => {
                self.strings(&[(literal::LEXICAL, lexical)])?
            }
            Some(Term::Literal { lexical, datatype }) => {
                self.strings(&[(literal::LEXICAL, lexical), (literal::DATATYPE, datatype)])?
            }
            Some(Term::LangLiteral { lexical, language, direction }) => {
                let mut fields =
                    vec![(literal::LEXICAL, lexical.as_str()), (literal::LANGUAGE, language)];
                fields.extend(direction.map(|own| {
                    (literal::DIRECTION, if own == Direction::Ltr { "ltr" } else { "rtl" })
                }));
                self.strings(&fields)?;
            }
            Some(Term::Triple(parts)) => self.terms(parts.iter())?,
        }
        self.stop()
    }

    /// Writes a struct whose fields are terms.
    fn terms<'t>(&mut self, terms: impl Iterator<Item = &'t Term>) -> io::Result<()> {
        for term in terms {
            self.field(1, kind::STRUCT)?;
            self.term(Some(term))?;
        }
        self.stop()
    }

    /// Writes a struct whose fields are strings, by their ascending numbers.
    fn strings(&mut self, fields: &[(u8, &str)]) -> io::Result<()> {
        let mut last = 0;
        for (number, text) in fields {
            self.field(number - std::mem::replace(&mut last, *number), kind::STRING)?;
            self.length(text.len())?;
            self.0.write_all(text.as_bytes())?;
        }
        self.stop()
    }

    /// Begins a struct whose only field is a list of structs.
    fn list(&mut self, length: usize) -> io::Result<()> {
        const IS_LONG: u8 = 15;
        self.field(1, kind::LIST)?;
        match u8::try_from(length) {
            Ok(short @ ..IS_LONG) => self.field(short, kind::STRUCT),
            _ => self.field(IS_LONG, kind::STRUCT).and_then(|()| self.length(length)),
        }
    }

    fn field(&mut self, difference: u8, kind: u8) -> io::Result<()> {
        self.0.write_all(&[difference << 4 | kind])
    }

    fn length(&mut self, mut length: usize) -> io::Result<()> {
        while length >= 0x80 {
            self.0.write_all(&[length as u8 | 0x80])?;
            length >>= 7;
        }
        self.0.write_all(&[length as u8])
    }

    fn stop(&mut self) -> io::Result<()> {
        self.0.write_all(&[STOP])
    }
}
