//! Writes facts as a directory of Parquet files, with one row for each fact, for engines that speak
//! SQL.
//!
//! Several writers fill the directory at once, each with files of its own. The directory gets its
//! name when it is complete. `docs/data/load.md` describes the columns.

use super::FactWriter;
use beam_functions::Value;
use beam_rdf::quads::QuadsError;
use beam_rdf::write::text;
use beam_wire::env::files::{directory_of, sync_directory};
use beam_wire::term::{Direction, TermError, XSD};
use beam_wire::{Fact, Term, TermId, Version};
use parquet::basic::Compression;
use parquet::column::writer::ColumnWriter;
use parquet::data_type::ByteArray;
use parquet::errors::ParquetError;
use parquet::file::metadata::KeyValue;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use std::borrow::Cow;
use std::collections::HashMap;
use std::fs::{self, File};
use std::hash::BuildHasher;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tempfile::TempDir;

/// The columns of texts come first, in the order in which [`Group::add`] fills them.
const SCHEMA: &str = "message fact {
    optional binary graph (STRING);
    required binary subject (STRING);
    required binary predicate (STRING);
    required binary kind (STRING);
    required binary text (STRING);
    optional binary datatype (STRING);
    optional binary language (STRING);
    optional binary direction (STRING);
    optional double number;
}";
const TEXT_COLUMNS: usize = 8;

/// A writer holds a group of rows in memory until their texts have this size. That is some 100,000
/// facts.
const GROUP_BYTES: usize = 16 << 20;
/// A file ends after the group with which it reaches this size. Spark gives one task so many bytes.
const FILE_BYTES: usize = 128 << 20;

const LANG_STRING: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#langString";
const DIR_LANG_STRING: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#dirLangString";

/// A directory that is being written. Dropping it before [`ParquetDirectory::finish`] removes it.
pub struct ParquetDirectory {
    unfinished: TempDir,
    path: PathBuf,
    files: Arc<AtomicUsize>,
}

/// Writes some of the files of a directory.
pub struct ParquetWriter {
    directory: PathBuf,
    /// The number of files that all writers have begun.
    files: Arc<AtomicUsize>,
    version: Version,
    file: Option<SerializedFileWriter<File>>,
    group: Group,
}

impl ParquetDirectory {
    /// Begins a directory. Until it is complete, it has another name.
    ///
    /// # Errors
    /// If the path exists and is no empty directory, or nothing can be created beside it.
    pub fn create(path: &Path) -> io::Result<ParquetDirectory> {
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        // Engines read all files of a directory, so those of an earlier export would add their
        // facts.
        if path.exists() && !fs::read_dir(&path).is_ok_and(|mut entries| entries.next().is_none()) {
            let advice = "it exists already: remove it, or name a new or empty directory";
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, advice));
        }

        // As for any new directory, without what the umask denies.
        let permissions = fs::metadata(&path)
            .map_or(PermissionsExt::from_mode(0o777), |existing| existing.permissions());
        let name = format!(".{}.", path.file_name().unwrap_or_default().display());
        let mut unfinished = tempfile::Builder::new();
        let unfinished = unfinished.prefix(&name).suffix(".unfinished").permissions(permissions);
        Ok(ParquetDirectory {
            unfinished: unfinished.tempdir_in(directory_of(&path))?,
            path,
            files: Arc::default(),
        })
    }

    /// One more writer, for the facts of a version.
    pub fn writer(&self, version: Version) -> ParquetWriter {
        let directory = self.unfinished.path().to_owned();
        ParquetWriter {
            directory,
            files: self.files.clone(),
            version,
            file: None,
            group: Group::default(),
        }
    }

    /// Ends the files of all writers, durably, and gives the directory its name.
    ///
    /// # Errors
    /// If that fails. The directory is then removed.
    pub fn finish(mut self, mut writers: Vec<ParquetWriter>) -> io::Result<()> {
        writers.iter_mut().try_for_each(ParquetWriter::write_group)?;
        // Without a file, engines would not know the columns.
        if let Some(first) = writers.first_mut().filter(|_| self.files.load(Relaxed) == 0) {
            first.file = Some(first.begin_file()?);
        }
        writers.iter_mut().try_for_each(ParquetWriter::end_file)?;

        sync_directory(self.unfinished.path())?;
        fs::rename(self.unfinished.path(), &self.path)?;
        self.unfinished.disable_cleanup(true);
        sync_directory(directory_of(&self.path))
    }
}

impl FactWriter for ParquetWriter {
    fn write_facts(
        &mut self,
        facts: Vec<Fact>,
        terms: &HashMap<TermId, Term, impl BuildHasher>,
    ) -> Result<(), QuadsError> {
        for Fact { subject, predicate, object, graph } in facts {
            let graph = (graph != TermId::DEFAULT_GRAPH).then(|| &terms[&graph]);
            self.group.add([&terms[&subject], &terms[&predicate], &terms[&object]], graph)?;
            if self.group.bytes >= GROUP_BYTES {
                self.write_group()?;
            }
        }
        Ok(())
    }
}

impl ParquetWriter {
    fn begin_file(&self) -> io::Result<SerializedFileWriter<File>> {
        let name = format!("part-{:05}.parquet", self.files.fetch_add(1, Relaxed));
        let version = KeyValue::new("beam.version".into(), self.version.to_string());
        let properties = WriterProperties::builder()
            .set_compression(Compression::SNAPPY)
            .set_key_value_metadata(Some(vec![version]));
        let schema = parse_message_type(SCHEMA).expect("the schema is valid");
        let file = File::create_new(self.directory.join(name))?;
        SerializedFileWriter::new(file, schema.into(), properties.build().into()).map_err(to_io)
    }

    fn write_group(&mut self) -> io::Result<()> {
        let group = std::mem::take(&mut self.group);
        if group.bytes == 0 {
            return Ok(());
        }
        let file = match self.file.take() {
            Some(file) => file,
            None => self.begin_file()?,
        };
        let file = self.file.insert(file);
        group.write(file).map_err(to_io)?;
        if file.bytes_written() >= FILE_BYTES { self.end_file() } else { Ok(()) }
    }

    fn end_file(&mut self) -> io::Result<()> {
        self.file.take().map_or(Ok(()), |file| file.into_inner().map_err(to_io)?.sync_all())
    }
}

fn to_io(error: ParquetError) -> io::Error {
    match error {
        ParquetError::External(cause) => {
            cause.downcast().map_or_else(io::Error::other, |cause| *cause)
        }
        other => io::Error::other(other),
    }
}

/// Rows that are not written yet.
#[derive(Default)]
struct Group {
    texts: [TextColumn; TEXT_COLUMNS],
    numbers: Vec<f64>,
    /// For each row, 1 if it has a number and 0 if not.
    number_levels: Vec<i16>,
    bytes: usize,
}

#[derive(Default)]
struct TextColumn {
    bytes: Vec<u8>,
    /// Where each value that is not NULL ends.
    ends: Vec<usize>,
    /// For each row, 1 if it has a value and 0 if not.
    levels: Vec<i16>,
}

impl Group {
    fn add(
        &mut self,
        [subject, predicate, object]: [&Term; 3],
        graph: Option<&Term>,
    ) -> Result<(), TermError> {
        let graph = graph.map(text_of).transpose()?;
        let [subject, predicate, text] = [text_of(subject)?, text_of(predicate)?, text_of(object)?];
        let Details { kind, datatype, language, direction } = Details::of(object);

        let row = [
            graph.as_deref(),
            Some(&subject),
            Some(&predicate),
            Some(kind),
            Some(&text),
            datatype,
            language,
            direction,
        ];
        for (column, value) in self.texts.iter_mut().zip(row) {
            column.add(value);
            self.bytes += value.map_or(0, str::len);
        }

        let number = number_of(object);
        self.numbers.extend(number);
        self.number_levels.push(number.is_some().into());
        Ok(())
    }

    fn write(self, file: &mut SerializedFileWriter<File>) -> Result<(), ParquetError> {
        let mut group = file.next_row_group()?;
        let mut texts = self.texts.into_iter();
        while let Some(mut column) = group.next_column()? {
            match (column.untyped(), texts.next()) {
                (
                    ColumnWriter::ByteArrayColumnWriter(writer),
                    Some(TextColumn { bytes, ends, levels }),
                ) => {
                    let bytes = bytes::Bytes::from(bytes);
                    let starts = std::iter::once(&0).chain(&ends);
                    let values = starts
                        .zip(&ends)
                        .map(|(start, end)| ByteArray::from(bytes.slice(*start..*end)));
                    let is_optional = writer.get_descriptor().max_def_level() > 0;
                    writer.write_batch(
                        &Vec::from_iter(values),
                        is_optional.then_some(&levels[..]),
                        None,
                    )?
                }
                (ColumnWriter::DoubleColumnWriter(writer), None) => {
                    writer.write_batch(&self.numbers, Some(&self.number_levels), None)?
                }
                _ => unreachable!("the schema has texts, and then the number"),
            };
            column.close()?;
        }
        group.close().map(drop)
    }
}

impl TextColumn {
    fn add(&mut self, value: Option<&str>) {
        self.levels.push(value.is_some().into());
        if let Some(value) = value {
            self.bytes.extend_from_slice(value.as_bytes());
            self.ends.push(self.bytes.len());
        }
    }
}

/// What tells an object apart from others with the same text.
struct Details<'a> {
    kind: &'static str,
    datatype: Option<&'a str>,
    language: Option<&'a str>,
    direction: Option<&'static str>,
}

impl Details<'_> {
    fn of(object: &Term) -> Details<'_> {
        let only = |kind| Details { kind, datatype: None, language: None, direction: None };
        match object {
            Term::Iri(_) => only("iri"),
            Term::Blank(_) => only("blank"),
            Term::Triple(_) => only("triple"),
            Term::Literal { datatype, .. } => {
                Details { datatype: Some(datatype), ..only("literal") }
            }
            Term::LangLiteral { language, direction, .. } => Details {
                datatype: Some(if direction.is_some() { DIR_LANG_STRING } else { LANG_STRING }),
                language: Some(language),
                direction: direction
                    .map(|direction| if direction == Direction::Ltr { "ltr" } else { "rtl" }),
                ..only("literal")
            },
        }
    }
}

/// A node has the same text in every column, so that columns can be joined. No IRI begins with
/// `_:`.
fn text_of(term: &Term) -> Result<Cow<'_, str>, TermError> {
    Ok(match term {
        Term::Iri(text)
        | Term::Literal { lexical: text, .. }
        | Term::LangLiteral { lexical: text, .. } => text.into(),
        Term::Blank(_) | Term::Triple(_) => text(term)?.into(),
    })
}

/// The nearest double to a well-formed number of any of XML Schema's numeric types.
fn number_of(object: &Term) -> Option<f64> {
    let Term::Literal { lexical, datatype } = object else { return None };
    match Value::parse(datatype.strip_prefix(XSD)?, lexical)? {
        Value::Number(number) => Some(number.to_double()),
        _ => None,
    }
}
