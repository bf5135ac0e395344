//! Streams results: rows in the SPARQL result formats, triples in the RDF formats.
//!
//! What is written, a reader that follows the format's specification reads as the same terms. A
//! term that the format cannot express is an error. Only CSV loses something by design: it has no
//! datatypes and languages.

mod binary;
mod csv;
mod document;
mod json;
mod jsonld;
mod namespaces;
pub mod patch;
mod rdfjson;
mod rdfxml;
mod table;
mod thrift;
mod turtle;
mod xml;

use self::csv::Csv;
use super::convert;
use super::format::Format;
use beam_wire::term::{Term, TermError};
pub use binary::BinaryRdf;
pub(crate) use document::Document;
use json::Json;
pub(crate) use namespaces::Declare;
use oxrdf::Variable;
pub use rdfjson::RdfJson;
use sparesults::{QueryResultsFormat, QueryResultsSerializer, WriterSolutionsSerializer};
use std::io::{self, Write};
use table::Table;
pub use thrift::Thrift;
use xml::{Escaping, check_xml};

/// Subject, predicate and object.
type Fact<'a> = [&'a Term; 3];

/// The format of the rows of a SELECT, or the result of an ASK.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowFormat {
    /// SPARQL 1.1 Query Results JSON.
    Json,
    /// Values only, as the standard has them.
    Csv,
    /// CSV for people to open. A cell that a spreadsheet would run as a formula begins with an
    /// apostrophe, and numbers stay as they are. The file begins with a byte-order mark.
    Spreadsheet,
    /// Terms as in Turtle.
    Tsv,
    /// SPARQL Query Results XML.
    Xml,
    /// A table of text, for people.
    Table,
    /// Jena's binary format, which has no booleans.
    Thrift,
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
/// If the format has no booleans, or the output fails.
pub fn boolean<W: Write>(format: RowFormat, mut output: W, value: bool) -> Result<W, WriteError> {
    let format = match format {
        RowFormat::Json => QueryResultsFormat::Json,
        RowFormat::Csv | RowFormat::Spreadsheet => QueryResultsFormat::Csv,
        RowFormat::Tsv => QueryResultsFormat::Tsv,
        RowFormat::Xml => QueryResultsFormat::Xml,
        RowFormat::Table => {
            return Ok(writeln!(output, "{}", if value { "yes" } else { "no" }).map(|()| output)?);
        }
        RowFormat::Thrift => return Err(WriteError::Row("Thrift has no booleans".into())),
    };
    Ok(QueryResultsSerializer::from_format(format).serialize_boolean_to_writer(output, value)?)
}

/// Writes rows, a chunk at a time. Give it a buffered output: it writes in small pieces.
pub struct Rows<W: Write> {
    variables: Vec<Variable>,
    is_xml: bool,
    output: RowOutput<W>,
}

enum RowOutput<W: Write> {
    Json(Json<W>),
    Csv(Csv<W>),
    Table(Table<W>),
    Thrift(Thrift<W>),
    Library(Box<WriterSolutionsSerializer<Escaping<W>>>),
}

impl<W: Write> Rows<W> {
    /// Writes the head.
    ///
    /// # Errors
    /// If a variable has no name that SPARQL allows, or the output fails.
    pub fn start(format: RowFormat, output: W, names: &[String]) -> Result<Self, WriteError> {
        let variable = |name: &String| {
            Variable::new(name).map_err(|e| WriteError::Row(format!("variable {name:?}: {e}")))
        };
        let variables: Vec<Variable> = names.iter().map(variable).collect::<Result<_, _>>()?;
        let is_xml = format == RowFormat::Xml;
        let library = |format, output| {
            let serializer = QueryResultsSerializer::from_format(format);
            serializer
                .serialize_solutions_to_writer(Escaping { output, is_xml }, variables.clone())
                .map(Box::new)
        };
        let output = match format {
            RowFormat::Csv => RowOutput::Csv(Csv::start(output, names, false)?),
            RowFormat::Spreadsheet => RowOutput::Csv(Csv::start(output, names, true)?),
            RowFormat::Json => RowOutput::Json(Json::start(output, names)?),
            RowFormat::Tsv => RowOutput::Library(library(QueryResultsFormat::Tsv, output)?),
            RowFormat::Xml => RowOutput::Library(library(QueryResultsFormat::Xml, output)?),
            RowFormat::Table => RowOutput::Table(Table::start(output, names)),
            RowFormat::Thrift => {
                let mut output = Thrift(output);
                output.variables(names)?;
                RowOutput::Thrift(output)
            }
        };
        Ok(Rows { variables, is_xml, output })
    }

    /// Writes rows: for each variable of the head, a term or nothing.
    ///
    /// # Errors
    /// If a row has another number of terms than there are variables, the format cannot express a
    /// term, or the output fails.
    pub fn write(&mut self, rows: &[Vec<Option<Term>>]) -> Result<(), WriteError> {
        rows.iter().try_for_each(|row| self.write_row(row))
    }

    /// Writes one row.
    ///
    /// # Errors
    /// As [`Rows::write`].
    pub fn write_row(&mut self, row: &[Option<Term>]) -> Result<(), WriteError> {
        if row.len() != self.variables.len() {
            return Err(WriteError::Row(format!(
                "{} terms for {} variables",
                row.len(),
                self.variables.len()
            )));
        }
        let output = match &mut self.output {
            RowOutput::Json(output) => return output.write(row),
            RowOutput::Csv(output) => return Ok(output.write(row)?),
            RowOutput::Table(output) => return Ok(output.write(row)?),
            RowOutput::Thrift(output) => return Ok(output.row(row)?),
            RowOutput::Library(output) => output,
        };
        if self.is_xml {
            row.iter().flatten().try_for_each(check_xml)?;
        }
        let bound = || {
            self.variables
                .iter()
                .zip(row)
                .filter_map(|(variable, term)| Some((variable, term.as_ref()?)))
        };
        if bound().any(|(_, term)| matches!(term, Term::Triple(_))) {
            let copies: Vec<_> =
                bound().map(|(_, term)| convert::to_oxrdf(term)).collect::<Result<_, _>>()?;
            output.serialize(bound().map(|(variable, _)| variable).zip(&copies))?;
        } else {
            output.serialize(
                bound().filter_map(|(variable, term)| Some((variable, convert::as_oxrdf(term)?))),
            )?;
        }
        Ok(())
    }

    /// Writes the end, and returns the output.
    ///
    /// # Errors
    /// If the output fails.
    pub fn finish(self) -> Result<W, WriteError> {
        Ok(match self.output {
            RowOutput::Json(json) => json.finish()?,
            RowOutput::Csv(csv) => csv.output,
            RowOutput::Table(table) => table.finish()?,
            RowOutput::Thrift(Thrift(output)) => output,
            RowOutput::Library(output) => output.finish()?.output,
        })
    }
}

/// Writes triples, a chunk at a time. Give it a buffered output: it writes in small pieces.
pub struct Triples<W: Write>(Document<W>);

impl<W: Write> Triples<W> {
    /// Writes nothing yet. IRIs are written in full.
    pub fn start(format: Format, output: W) -> Self {
        Triples(Document::new(format, output))
    }

    /// In Turtle, TriG and RDF/XML, writes IRIs with these names and namespaces, and with the
    /// [common](super::prefixes::COMMON) ones. It declares those that the first 64 KiB of the text
    /// use.
    ///
    /// # Panics
    /// If a triple was written before.
    pub fn with_prefixes(
        mut self,
        prefixes: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>,
    ) -> Self {
        let prefixes =
            prefixes.into_iter().map(|(name, namespace)| (name.into(), namespace.into()));
        self.0.set_prefixes(prefixes.collect(), Declare::Used);
        self
    }

    /// Writes triples: subject, predicate, object.
    ///
    /// # Errors
    /// If RDF does not allow a term at its position, the format cannot express it, or the output
    /// fails.
    pub fn write(&mut self, triples: &[[Term; 3]]) -> Result<(), WriteError> {
        triples.iter().try_for_each(|triple| self.0.write(triple.each_ref(), None))
    }

    /// Writes a triple of a graph; none is the default graph. The format must have graphs.
    ///
    /// # Errors
    /// As [`Triples::write`].
    pub fn write_in_graph(
        &mut self,
        triple: &[Term; 3],
        graph: Option<&Term>,
    ) -> Result<(), WriteError> {
        self.0.write(triple.each_ref(), graph)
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
        Ok(self.0.finish()?)
    }
}

#[cfg(test)]
mod tests;
