//! Reads facts from files as a stream, whatever program has saved them.
//!
//! A file is one document, or an archive of several (`read/documents.rs`, `archive.rs`). A document
//! is decompressed (`compression.rs`), recognised (`content.rs`), decoded (`encoding.rs`) and
//! parsed in parts:
//! lines (`lines.rs`), statements (`turtle.rs`), elements (`xml.rs`) or nodes (`jsonld.rs`). So an
//! invalid part costs only itself, and memory is bounded by the largest part; `budget.rs` bounds
//! what a part expands to. Then blank nodes get new labels (`labels.rs`), and quoted triples their
//! reifiers (`source.rs`).

use super::convert;
pub use super::format::{Format, PeerFormat};
use super::label::LabelEncoding;
use super::tdb2::Literals;
pub use allowance::Allowance;
use beam_wire::command::Builder;
use beam_wire::env::{Env, Size, Sizes};
use beam_wire::term::{Term, TermError};
use documents::{Document, Documents, Input, Origin};
pub use encoding::Encoding;
pub use jsonld::{Contexts, Neighbours, StoredContexts, check_context};
use labels::Labels;
pub use labels::{Copies, FileNumber, Numbering};
use lines::{Lines, SomeLines};
pub use odd_terms::{OddTerms, Repairs};
pub use progress::{OtherMembers, Progress};
pub(crate) use source::Source;
use star::{Links, Quotations};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use text::LineAndColumn;

mod allowance;
mod archive;
mod binary;
mod budget;
mod compression;
mod content;
mod documents;
mod encoding;
mod hashed;
mod jsonld;
mod labels;
mod library_errors;
pub(crate) mod lines;
mod nesting;
mod odd_terms;
pub mod patch;
pub(crate) mod plain;
mod progress;
mod rdfjson;
mod records;
mod shape;
mod source;
mod spelling;
mod star;
mod statements;
mod text;
mod thrift;
mod turtle;
mod unnamed;
mod xml;

/// Size of reads from a file: large ones keep the decompressor busy.
const BUFFER_BYTES: usize = 256 * 1024;
/// Text that is read at a time.
const PART_BYTES: usize = 256 * 1024;
/// The size at which a [`Chunk`] ends, however few facts it has. Several are in memory at a time.
pub(crate) const CHUNK_BYTES: usize = 8 << 20;
/// How much of a part above [`Size::FilePartBytes`] is reported.
const EXCERPT_BYTES: usize = 100;

/// A fact as text: subject, predicate, object, and a graph unless it is in the default one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Quad {
    /// Subject, predicate, object.
    pub fact: [Term; 3],
    /// The named graph.
    pub graph: Option<Term>,
}

/// An error in a file, with its position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}{}: {message}", position(*line, *column))]
pub struct ReadError {
    /// The file's name as it was given, or `stdin`.
    pub file: String,
    /// Counted from 1; `None` if the error has no position in the text.
    pub line: Option<u64>,
    /// In characters, counted from 1.
    pub column: Option<u64>,
    /// The error message.
    pub message: String,
    /// The invalid part of the text, which may be empty, if reading can go on after it. `None` if
    /// it can't.
    pub skipped: Option<String>,
    /// Whether a patch ends too early, so that more bytes may cure the error.
    pub is_incomplete: bool,
}

impl ReadError {
    /// An error about a whole file.
    pub fn of_file(path: &Path, message: String) -> ReadError {
        failure(&file_name(path), message)
    }
}

fn position(line: Option<u64>, column: Option<u64>) -> String {
    match (line, column) {
        (Some(line), Some(column)) => format!(":{line}:{column}"),
        (Some(line), None) => format!(":{line}"),
        _ => String::new(),
    }
}

/// How to read a file. The default recognises all that the file shows.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The format, whatever the file's name and content are. The members of an archive have their
    /// own.
    pub format: Option<Format>,
    /// The same for the formats of other stores.
    pub peer_format: Option<PeerFormat>,
    /// The format that a media type suggests. It takes the place of the file's name, so the content
    /// may overrule it.
    pub expected: Option<Format>,
    /// The encoding, if it is not UTF-8 and the file doesn't show it.
    pub encoding: Option<Encoding>,
    /// What relative IRIs are relative to. By default, that is the file's own URL.
    pub base: Option<String>,
    /// The graph of triples without one.
    pub graph: Option<Term>,
    /// That graph is not for N-Quads and TriG, whose triples stay in the default graph.
    pub keeps_default_graph: bool,
    /// Blank nodes keep their labels, and so name the nodes that the database has exported under
    /// these labels.
    pub keeps_labels: bool,
    /// How the file writes the labels that are kept.
    pub label_encoding: LabelEncoding,
    /// The form in which literals are stored.
    pub literals: Literals,
    /// What happens to IRIs and language tags that RDF does not allow.
    pub odd_terms: OddTerms,
    /// Is told of the terms that [`OddTerms::Repair`] has changed.
    pub repairs: Repairs,
    /// Turtle and TriG are RDF-star, unless they declare a version. Other formats show that
    /// themselves.
    pub is_rdf_star: bool,
    /// The facts are to be deleted. So quoted triples bring no `rdf:reifies`, which their other
    /// annotations still need.
    pub is_for_deleting: bool,
    /// Where the contexts of JSON-LD come from.
    pub contexts: Contexts,
    /// By URL: a downloaded file, and what its response has said about it. The options above take
    /// precedence.
    pub downloads: BTreeMap<PathBuf, (PathBuf, Options)>,
    /// The limits of a fact and of a part of the text.
    pub sizes: Sizes,
}

/// The facts of one file, in its order, and the errors in between. After an error without
/// [`ReadError::skipped`] it ends.
///
/// The members of an archive follow one another in the order of their names. Each has its own blank
/// nodes.
pub struct Quads {
    file: String,
    /// The source of the document that is being read.
    source: Arc<Source>,
    parser: Option<Box<dyn Parser>>,
    /// What the parser found last.
    found: std::vec::IntoIter<Found>,
    /// The facts that one of those has become, the next one last.
    placed: Vec<Quad>,
    quotations: Quotations,
    links: Links,
    /// Terms that begin with this were relative in the file, if the caller gave no base.
    directory: Option<String>,
    documents: Documents,
    /// Set if parsers may use all cores.
    env: Option<Env>,
    size: Option<u64>,
    progress: Progress,
}

/// A piece of a file that any thread can make into batches.
#[derive(Clone)]
pub(crate) enum Chunk {
    /// Lines that are not parsed yet.
    Lines(SomeLines),
    /// The facts of a format whose parts depend on each other, and the errors in between.
    Parsed(Vec<Result<Quad, ReadError>>),
}

/// Opens a file, or stdin for `-`, with default [`Options`] except for the format. `load`
/// distinguishes the blank nodes of this file from all others.
///
/// # Errors
/// As [`Options::open`].
pub fn open(path: &Path, format: Option<Format>, load: u64) -> Result<Quads, ReadError> {
    Options { format, ..Options::default() }.open(path, Some(load))
}

/// Reads facts from any input; `file` is its name for messages. See [`open`].
///
/// # Errors
/// If the first bytes cannot be read.
pub fn read(
    input: impl Read + Send + 'static,
    file: &str,
    format: Format,
    load: u64,
) -> Result<Quads, ReadError> {
    let options = Options { format: Some(format), ..Options::default() };
    options.read(Input::Stream(Box::new(input)), file, Origin::Stream, Labels::new(load.into()))
}

impl Options {
    /// Opens a file, or stdin for `-`. Archives, compressions, encodings and formats are recognised
    /// by their first bytes. `numbering` tells the blank nodes of this file from all others.
    ///
    /// # Errors
    /// If the file doesn't exist, or is no RDF.
    pub fn open(&self, path: &Path, numbering: impl Into<Numbering>) -> Result<Quads, ReadError> {
        let numbering = numbering.into();
        let error = |error: io::Error| failure(&file_name(path), error.to_string());
        let stream = |input: Box<dyn Read + Send>| {
            let (labels, input) = Labels::of_stream(input, numbering.clone(), self.graph.as_ref());
            (labels, Input::Stream(input))
        };
        if is_stdin(path) {
            let (labels, input) = stream(Box::new(io::stdin()));
            return self.clone().read(input, &file_name(path), Origin::Stream, labels);
        }
        let file = File::open(self.file_of(path)).map_err(error)?;
        let metadata = file.metadata().map_err(error)?;
        if metadata.is_dir() {
            return Err(failure(&file_name(path), "is a directory".into()));
        }

        let (labels, input) = match numbering {
            _ if !metadata.is_file() => stream(Box::new(file)),
            Numbering::Given(number) => (Labels::new(number.into()), Input::File(file)),
            Numbering::OfContent(_) => (self.labels_of(path), Input::File(file)),
        };
        let mut quads = match self.downloads.get(path) {
            Some((_, said)) => {
                let options = Options {
                    expected: said.expected,
                    encoding: self.encoding.or(said.encoding),
                    base: self.base.clone().or(said.base.clone()),
                    is_rdf_star: self.is_rdf_star || said.is_rdf_star,
                    ..self.clone()
                };
                options.read(input, &file_name(path), Origin::Stream, labels)?
            }
            None => self.clone().read(
                input,
                &file_name(path),
                Origin::File(absolute(path).map_err(error)?),
                labels,
            )?,
        };
        quads.size = metadata.is_file().then_some(metadata.len());
        Ok(quads)
    }

    /// The number that the content of a regular file gives its blank nodes.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn number_of(&self, path: &Path) -> io::Result<u64> {
        self.labels_of(path).load()
    }

    fn labels_of(&self, path: &Path) -> Labels {
        Labels::of_file(self.file_of(path).to_owned(), self.graph.as_ref())
    }

    /// Reads the body of an HTTP request; `name` is for messages. No file is read for it. Without a
    /// format, its name and its content decide.
    ///
    /// # Errors
    /// If the first bytes cannot be read, or are no RDF.
    pub fn read_body(
        &self,
        input: impl Read + Send + 'static,
        name: &str,
        format: impl Into<Option<Format>>,
        numbering: impl Into<Numbering>,
        allowance: Allowance,
    ) -> Result<Quads, ReadError> {
        let options = Options { format: format.into(), ..self.clone() };
        let (labels, input) = Labels::of_stream(input, numbering.into(), self.graph.as_ref());
        options.read(Input::Stream(input), name, Origin::Body(allowance), labels)
    }

    /// The file that has the content of a path or of a downloaded URL.
    pub fn file_of<'p>(&'p self, path: &'p Path) -> &'p Path {
        self.downloads.get(path).map_or(path, |(file, _)| file)
    }

    fn read(
        self,
        input: Input,
        file: &str,
        origin: Origin,
        labels: Labels,
    ) -> Result<Quads, ReadError> {
        let labels =
            Arc::new(if self.keeps_labels { labels.keeping(self.label_encoding) } else { labels });
        let progress = Progress::default();
        let (documents, first) =
            Documents::open(self, input, file, origin, labels, progress.clone())?;
        let Document { source, parser, directory } = first;
        Ok(Quads {
            file: file.into(),
            source,
            parser: Some(parser),
            found: Vec::new().into_iter(),
            placed: Vec::new(),
            quotations: Quotations::default(),
            links: Links::default(),
            directory,
            documents,
            env: None,
            size: None,
            progress,
        })
    }
}

/// Whether a file is RDF by its name or its content, or an archive with RDF. That holds for a
/// damaged archive and for a format that Beam does not read, too, so that its load says what is
/// wrong.
pub fn may_be_rdf(path: &Path) -> bool {
    if let Some(is_rdf) = documents::is_rdf_by_name(path) {
        return is_rdf;
    }
    let Ok(file) = File::open(path) else { return true };
    let (labels, progress) = (Arc::new(Labels::new(0.into())), Progress::default());
    // Under a name without an extension, only the content counts.
    let opened = Documents::open(
        Options::default(),
        Input::File(file),
        "",
        Origin::Stream,
        labels,
        progress.clone(),
    );
    opened.is_ok() || !progress.is_no_rdf()
}

/// The path without links and `..` in its directory, so that IRIs relative to it are always the
/// same.
fn absolute(path: &Path) -> io::Result<PathBuf> {
    let directory =
        path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    Ok(directory.canonicalize()?.join(path.file_name().unwrap_or_default()))
}

/// Whether this stands for standard input.
pub fn is_stdin(path: &Path) -> bool {
    path == Path::new("-")
}

/// The name of a file in messages.
pub fn file_name(path: &Path) -> String {
    if is_stdin(path) { "stdin".into() } else { path.display().to_string() }
}

fn failure(file: &str, message: String) -> ReadError {
    ReadError {
        file: file.into(),
        line: None,
        column: None,
        message,
        skipped: None,
        is_incomplete: false,
    }
}

/// Parses a text in parts.
trait Parser: Send {
    /// What the next part has: facts in their order, and errors. `None` at the end.
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid>;

    /// Lets it parse on all cores, if it can.
    fn use_cores(&mut self, _env: &Env) {}

    /// Itself, if each fact has a line of its own.
    fn as_lines(&mut self) -> Option<&mut Lines> {
        None
    }
}

type Found = Result<Quad, Invalid>;

/// A text is not valid.
#[derive(Clone, Debug)]
struct Invalid {
    place: Option<LineAndColumn>,
    message: String,
    fate: Fate,
    cause: Option<Cause>,
}

/// The causes of an invalid text on which its advice depends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    NotUtf8,
    /// Turtle has braces, as graphs and the formulas of N3 have.
    Braces,
}

/// What becomes of an invalid text.
#[derive(Clone, Debug)]
enum Fate {
    /// The rest of the text can't be read.
    Fatal,
    /// Reading can go on after this part, which may be empty.
    Skippable(String),
    /// The facts are read, with the change that the message names.
    Repaired,
}

impl Invalid {
    fn fatal(place: Option<LineAndColumn>, message: String) -> Invalid {
        Invalid { place, message, fate: Fate::Fatal, cause: None }
    }

    fn part(place: LineAndColumn, message: String, text: &[u8]) -> Invalid {
        let fate = Fate::Skippable(String::from_utf8_lossy(text).trim().to_owned());
        Invalid { place: Some(place), message, fate, cause: None }.in_text(text)
    }

    /// For a part whose text is of no use to the user.
    fn skippable(place: Option<LineAndColumn>, message: String) -> Invalid {
        Invalid { place, message, fate: Fate::Skippable(String::new()), cause: None }
    }

    fn repaired(place: Option<LineAndColumn>, message: String) -> Invalid {
        Invalid { place, message, fate: Fate::Repaired, cause: None }
    }

    fn because(self, cause: Cause) -> Invalid {
        Invalid { cause: Some(cause), ..self }
    }

    /// Notes whether a parser has failed at the encoding of this text.
    fn in_text(self, text: &[u8]) -> Invalid {
        let is_not_utf_8 =
            library_errors::is_about_utf_8(&self.message) && str::from_utf8(text).is_err();
        if is_not_utf_8 { self.because(Cause::NotUtf8) } else { self }
    }

    /// The memory of its strings.
    fn bytes(&self) -> usize {
        self.message.len() + if let Fate::Skippable(text) = &self.fate { text.len() } else { 0 }
    }
}

/// Converts a fact, and checks all that views require, except for labels of blank nodes.
fn check(quad: oxrdf::Quad, sizes: &Sizes) -> Result<Quad, String> {
    let quad = convert::from_quad(quad).map_err(|error| error.to_string())?;
    quad.fact
        .iter()
        .chain(&quad.graph)
        .try_for_each(check_term)
        .map_err(|error| error.to_string())?;
    check_size(quad, sizes)
}

/// As [`check`], for a fact of a lenient parser. `repairs` gets a message for each term that is
/// changed.
fn admit(
    quad: oxrdf::Quad,
    odd_terms: OddTerms,
    sizes: &Sizes,
    repairs: &mut Vec<String>,
) -> Result<Quad, String> {
    let mut quad = convert::from_quad(quad).map_err(|error| error.to_string())?;
    quad.fact
        .iter_mut()
        .chain(&mut quad.graph)
        .try_for_each(|term| odd_terms.admit(term, repairs))?;
    check_size(quad, sizes)
}

fn check_size(quad: Quad, sizes: &Sizes) -> Result<Quad, String> {
    match Builder::bytes_of(&quad.fact, quad.graph.as_ref()) {
        bytes if sizes.is_exceeded(Size::FileFactBytes, bytes) => {
            Err(fact_too_large(&quad, bytes, sizes))
        }
        _ => Ok(quad),
    }
}

fn check_term(term: &Term) -> Result<(), TermError> {
    match term {
        Term::Blank(_) => Ok(()),
        Term::Triple(parts) => parts.iter().try_for_each(check_term),
        term => term.check(),
    }
}

/// Checks the IRIs and the language tag of a term as the parsers of texts do, which is stricter
/// than [`Term::check`].
///
/// # Errors
/// A message, if RFC 3987 or BCP 47 does not allow one of them.
pub fn check_well_formed(term: &Term) -> Result<(), String> {
    match term {
        Term::Triple(parts) => parts.iter().try_for_each(check_well_formed),
        Term::Iri(iri) | Term::Literal { datatype: iri, .. } if plain::is_web_address(iri) => {
            Ok(())
        }
        term => convert::as_oxrdf(term)
            .and_then(convert::ill_formed)
            .map_or(Ok(()), |(_, message)| Err(message)),
    }
}

/// The message for a fact above the limit.
pub(crate) fn fact_too_large(quad: &Quad, bytes: usize, sizes: &Sizes) -> String {
    let subject = convert::to_oxrdf(&quad.fact[0])
        .map_or_else(|_| "a subject".into(), |term| term.to_string());
    let subject: String = subject.chars().take(EXCERPT_BYTES).collect();
    format!(
        "a fact about {subject} has {bytes} bytes; the limit is {}",
        sizes.get(Size::FileFactBytes)
    )
}

/// The message for a part above the limit.
fn too_large(part: &str, sizes: &Sizes) -> String {
    sizes.note_reached(Size::FilePartBytes);
    format!("this {part} has more than {} MiB", sizes.get(Size::FilePartBytes) >> 20)
}

/// The beginning of a part that is too large to be reported whole.
fn excerpt(part: &[u8]) -> &[u8] {
    &part[..EXCERPT_BYTES.min(part.len())]
}

impl Quads {
    /// The file's size on disk in bytes, if it is a regular file.
    pub fn size_bytes(&self) -> Option<u64> {
        self.size
    }

    /// What is known of the file while it is read, for other threads.
    pub fn progress(&self) -> Progress {
        self.progress.clone()
    }

    /// The file's name, for messages.
    pub fn file(&self) -> &str {
        &self.file
    }

    /// The number in the labels of the file's blank nodes.
    pub fn number(&self) -> FileNumber {
        self.source.labels.number()
    }

    /// An error about a fact that is well-formed but can't be stored.
    pub fn refuse(&self, message: String) -> ReadError {
        self.source.refuse(message)
    }

    /// Lets the parser use all cores.
    pub(crate) fn use_cores(&mut self, env: &Env) {
        self.env = Some(env.clone());
        if let Some(parser) = &mut self.parser {
            parser.use_cores(env);
        }
    }

    /// Begins the next member of an archive, if there is one.
    fn advance(&mut self) -> Result<(), ReadError> {
        self.parser = None;
        if let Some(Document { source, mut parser, directory }) = self.documents.next()? {
            self.env.iter().for_each(|env| parser.use_cores(env));
            (self.source, self.parser, self.directory) = (source, Some(parser), directory);
        }
        Ok(())
    }

    /// The next piece of the file, with up to so many facts, and the document in which it ends;
    /// none at the end of the file.
    pub(crate) fn chunk(&mut self, facts_max: usize) -> Option<(Chunk, Arc<Source>)> {
        let is_drained = |quads: &Quads| quads.found.len() == 0 && quads.placed.is_empty();
        while is_drained(self)
            && let Some(lines) = self.parser.as_mut()?.as_lines()
        {
            if let Some(lines) = lines.cut(facts_max) {
                return Some((Chunk::Lines(lines), self.source.clone()));
            }
            if let Err(error) = self.advance() {
                return Some((Chunk::Parsed(vec![Err(error)]), self.source.clone()));
            }
        }
        let (mut found, mut bytes) = (Vec::new(), 0);
        while found.len() < facts_max
            && bytes < CHUNK_BYTES
            && let Some(next) = self.next()
        {
            bytes += bytes_of(&next);
            found.push(next);
        }
        (!found.is_empty()).then(|| (Chunk::Parsed(found), self.source.clone()))
    }

    /// Lets the parser find more, or begins the next document. Returns false at the end of the
    /// file.
    fn find_more(&mut self) -> Result<bool, ReadError> {
        let Some(parser) = &mut self.parser else { return Ok(false) };
        match parser.next().map_err(|invalid| self.source.error(invalid))? {
            Some(found) => {
                if self.source.is_rdf_star {
                    self.quotations = Quotations::of(found.iter().flatten());
                }
                self.found = found.into_iter();
            }
            None => self.advance()?,
        }
        Ok(true)
    }

    /// Makes what a parser has found into facts of the database.
    fn place(&mut self, found: Found) -> Result<(), ReadError> {
        let mut quad = match found {
            Ok(quad) => quad,
            Err(invalid) => return self.source.report(invalid),
        };
        if self.source.is_rdf_star {
            self.quotations.convert(&mut quad.fact).map_err(|message| self.refuse(message))?;
        }
        if let Some(directory) = &self.directory {
            let is_relative =
                |term: &Term| matches!(term, Term::Iri(iri) if iri.starts_with(directory));
            if quad.fact.iter().chain(&quad.graph).any(is_relative) {
                self.progress.found_relative_iris();
                self.directory = None;
            }
        }

        let Quads { source, placed, links, .. } = self;
        let (quad, own_links) = source.place(quad)?;
        let is_wanted = |quad: &Quad| {
            !(source.is_for_deleting && source.is_rdf_star && crate::star::is_link(&quad.fact))
        };
        placed.extend(
            [quad]
                .into_iter()
                .chain(own_links)
                .filter(|quad| is_wanted(quad) && !links.repeats(quad)),
        );
        Ok(())
    }

    fn next_quad(&mut self) -> Result<Option<Quad>, ReadError> {
        while self.placed.is_empty() {
            match self.found.next() {
                Some(found) => self.place(found)?,
                None if self.find_more()? => {}
                None => break,
            }
        }
        Ok(self.placed.pop())
    }
}

impl Iterator for Quads {
    type Item = Result<Quad, ReadError>;

    fn next(&mut self) -> Option<Result<Quad, ReadError>> {
        let next = self.next_quad();
        if matches!(&next, Err(error) if error.skipped.is_none()) {
            (self.parser, self.found) = (None, Vec::new().into_iter());
        }
        next.transpose()
    }
}

impl Chunk {
    /// The most facts that it may have, without the links of quoted triples in lines, and its size
    /// in bytes.
    pub(crate) fn size(&self) -> (usize, usize) {
        match self {
            Chunk::Lines(lines) => lines.size(),
            Chunk::Parsed(found) => (found.len(), found.iter().map(bytes_of).sum()),
        }
    }
}

fn bytes_of(found: &Result<Quad, ReadError>) -> usize {
    match found {
        Ok(quad) => Builder::bytes_of(&quad.fact, quad.graph.as_ref()),
        Err(error) => error.skipped.as_ref().map_or(0, String::len),
    }
}

#[cfg(test)]
pub(super) mod tests;
