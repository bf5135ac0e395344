//! The formats of an export, and the file or directory that each is written to.

use beam_backup::export::FactWriter;
use beam_backup::export::output::Output;
use beam_backup::export::parquet::{ParquetDirectory, ParquetWriter};
use beam_rdf::quads::{QuadFormat, Quads, QuadsError};
use beam_wire::settings::RESERVED;
use beam_wire::{Fact, Term, TermId, Version};
use clap::ValueEnum;
use clap::builder::PossibleValue;
use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher;
use std::io;
use std::path::Path;
use std::sync::LazyLock;

/// More writers would only wait for the views. Each holds some 50 MB.
const PARQUET_WRITERS_MAX: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Rdf(QuadFormat),
    Parquet,
}

impl Format {
    /// The format of standard output, unless another is chosen.
    pub const STREAM: Format = Format::Rdf(QuadFormat::NQuads);

    pub fn of_path(path: &Path) -> Option<Format> {
        let is_parquet =
            path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("parquet"));
        if is_parquet { Some(Format::Parquet) } else { QuadFormat::of_path(path).map(Format::Rdf) }
    }

    pub fn has_prefixes(self) -> bool {
        matches!(self, Format::Rdf(format) if format.has_prefixes())
    }
}

impl ValueEnum for Format {
    fn value_variants<'a>() -> &'a [Format] {
        static ALL: LazyLock<Vec<Format>> = LazyLock::new(|| {
            QuadFormat::value_variants()
                .iter()
                .copied()
                .map(Format::Rdf)
                .chain([Format::Parquet])
                .collect()
        });
        &ALL
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        match self {
            Format::Rdf(format) => format.to_possible_value(),
            Format::Parquet => Some(
                PossibleValue::new("parquet")
                    .help("Parquet: a directory of files, for SQL engines"),
            ),
        }
    }
}

/// Where an export goes. Dropping it, or its writers, removes what is unfinished.
pub enum ExportOutput {
    /// The output for RDF; none once its writer is taken.
    Rdf(Option<Box<Quads<Output>>>),
    Parquet(ParquetDirectory),
}

pub struct Writer {
    sink: Sink,
    /// The writer has had a fact outside of the graph of the shapes.
    has_data: bool,
}

impl Writer {
    fn of(sink: Sink) -> Writer {
        Writer { sink, has_data: false }
    }

    pub fn has_data(&self) -> bool {
        self.has_data
    }
}

enum Sink {
    Rdf(Box<Quads<Output>>),
    Parquet(Box<ParquetWriter>),
}

impl ExportOutput {
    /// Without a path, RDF goes to standard output. `one_graph` is as in [`Quads::new`].
    pub fn create(
        format: Format,
        path: Option<&Path>,
        one_graph: bool,
    ) -> io::Result<ExportOutput> {
        match format {
            Format::Rdf(format) => {
                let output = path.map_or_else(|| Ok(Output::stdout()), Output::create)?;
                Ok(ExportOutput::Rdf(Some(Quads::new(format, one_graph, output).into())))
            }
            Format::Parquet => ParquetDirectory::create(path.ok_or(io::ErrorKind::NotADirectory)?)
                .map(ExportOutput::Parquet),
        }
    }

    /// The writers of a version: one for RDF, and up to one for each of the `cores` for Parquet. It
    /// is called once.
    pub fn writers(
        &mut self,
        at: Version,
        prefixes: BTreeMap<String, String>,
        cores: usize,
    ) -> Vec<Writer> {
        match self {
            ExportOutput::Rdf(quads) => Vec::from_iter(
                quads
                    .take()
                    .map(|quads| Writer::of(Sink::Rdf(quads.with_prefixes(prefixes).into()))),
            ),
            ExportOutput::Parquet(directory) => (0..cores.min(PARQUET_WRITERS_MAX))
                .map(|_| Writer::of(Sink::Parquet(directory.writer(at).into())))
                .collect(),
        }
    }

    /// Completes what the writers have written.
    pub fn finish(self, writers: Vec<Writer>) -> Result<(), QuadsError> {
        let mut of_directory = Vec::new();
        for writer in writers {
            match writer.sink {
                Sink::Rdf(quads) => quads.finish()?.finish()?,
                Sink::Parquet(writer) => of_directory.push(*writer),
            }
        }
        match self {
            ExportOutput::Rdf(_) => Ok(()),
            ExportOutput::Parquet(directory) => Ok(directory.finish(of_directory)?),
        }
    }
}

impl FactWriter for Writer {
    fn write_facts(
        &mut self,
        facts: Vec<Fact>,
        terms: &HashMap<TermId, Term, impl BuildHasher>,
    ) -> Result<(), QuadsError> {
        self.has_data = self.has_data || facts.iter().any(|fact| fact.graph != RESERVED.shapes);
        match &mut self.sink {
            Sink::Rdf(quads) => quads.write_facts(facts, terms),
            Sink::Parquet(writer) => writer.write_facts(facts, terms),
        }
    }
}
