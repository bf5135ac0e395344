//! Reads [RDF Patch](https://afs.github.io/rdf-delta/rdf-patch.html), the format in which Apache
//! Jena logs changes.
//!
//! ```text
//! H id <uuid:0686c69d-8f89-4496-acb5-744f0157a8db> .
//! TX .
//! PA "ex" <http://example.org/> .
//! D <_:b1> ex:age 41 ex:people .
//! A <_:b1> ex:age 42 ex:people .
//! TC .
//! ```
//!
//! A patch consists of *blocks*: a transaction, or a run of rows outside of any. [`PatchReader`]
//! adds the rows of a block to [`Changes`], all or none of them. Labels name the blank nodes of the
//! database, and are kept. `tokens.rs` reads the terms, `checks.rs` checks them, and `changes.rs`
//! turns rows that count in order into one transaction.

mod changes;
mod checks;
mod tokens;

pub use changes::{Changes, Savepoint, Selection, Totals};
pub use checks::{Checks, GraphCheck, Skip};
pub use tokens::RowBoundary;

use super::{Allowance, Encoding, Quad, ReadError, compression, encoding, fact_too_large, failure};
use crate::format::Compression;
use crate::star;
use beam_wire::Term;
use beam_wire::command::Builder;
use beam_wire::env::Size;
use beam_wire::message::api::FactChange;
use beam_wire::settings::{DEFAULT_GRAPH, PREFIXES_MAX};
use std::collections::BTreeMap;
use std::io::{self, BufReader, Read};
use tokens::{Stop, Tokens};

/// The media type of a patch.
pub const MEDIA_TYPE: &str = "application/rdf-patch";
/// The row that begins a transaction.
pub const BEGIN: &str = "TX .";
/// The row that commits a transaction.
pub const COMMIT: &str = "TC .";

/// Jena's names for the default graph.
const DEFAULT_GRAPHS: [&str; 2] = [DEFAULT_GRAPH, "urn:x-arq:DefaultGraphNode"];

/// The prefixes that a patch may declare, and the bytes of each: 20 MiB in all.
const DECLARED_MAX: usize = 10 * PREFIXES_MAX;
const PREFIX_BYTES_MAX: usize = 2048;

/// How many times the limit of a body its rows may have, with all names written out. They take that
/// room in a temporary file.
pub const EXPANSION_MAX: u64 = 20;

/// Whether a file with these first bytes is neither compressed nor UTF-16, so that
/// [`PatchReader::resume`] can read it.
pub fn is_plain(first: &[u8]) -> bool {
    let is_utf_16 = matches!(first, [0xfe | 0xff, ..]);
    !is_utf_16 && Compression::of_bytes(first).is_none() && !super::archive::is_zip(first)
}

/// Whether more bytes may mend an error in a file that is not [plain](is_plain). `input` is the
/// whole file.
pub fn is_cut_off(input: impl Read + Send + 'static, error: &ReadError) -> bool {
    let (first, input) = compression::peek_until_error(input, compression::MAGIC_BYTES);
    if Compression::of_bytes(&first).is_none() {
        return error.is_incomplete;
    }
    let text = compression::decompressed(input, &Allowance::of_file());
    let copied = text.and_then(|mut text| io::copy(&mut text, &mut io::sink()));
    copied.is_err_and(|error| error.kind() == io::ErrorKind::UnexpectedEof)
}

/// Reads the blocks of a patch. It must not be used after an error.
pub struct PatchReader {
    file: String,
    tokens: Tokens,
    allowance: Allowance,
    checks: Checks,
    /// The graph of rows that name none.
    graph: Option<Term>,
    prefixes: BTreeMap<String, String>,
    /// The prefixes that the current block has changed, each with its namespace before the block.
    replaced: BTreeMap<String, Option<String>>,
    links: Links,
    /// The line on which the current row begins.
    row_line: u64,
    /// The end of the last complete block.
    mark: RowBoundary,
}

/// What [`PatchReader::read_block`] has found.
#[derive(Debug, PartialEq, Eq)]
pub enum Block {
    /// A whole block. Its rows were added, unless it ends with `TA`.
    Complete,
    /// The text ends within a block, of which nothing was added. The error is for a text that will
    /// not grow.
    Unfinished(ReadError),
    /// The text has no further block.
    End,
}

/// The headers that chain the patches of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Links {
    /// The IRI in the last `H id`.
    pub id: Option<String>,
    /// The IRI in the last `H prev`.
    pub previous: Option<String>,
}

/// The first word of a row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Code {
    Header,
    Begin,
    Commit,
    Abort,
    AddPrefix,
    DeletePrefix,
    Add,
    Delete,
    /// Jena may divide a transaction with these rows, which mean nothing.
    Segment,
}

/// Where a row is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Within {
    Nothing,
    /// Rows outside of any transaction.
    Run,
    /// The transaction that begins on this line.
    Transaction(u64),
}

/// How a block ends.
enum Ending {
    Kept,
    Aborted,
    NoBlock,
}

impl PatchReader {
    /// Reads from an input, which may be compressed or UTF-16. `file` is its name for messages.
    ///
    /// # Errors
    /// If the first bytes cannot be read.
    pub fn new(input: impl Read + Send + 'static, file: &str) -> Result<PatchReader, ReadError> {
        PatchReader::of_body(input, file, None, Allowance::of_file())
    }

    /// As [`PatchReader::new`], for the body of a request, which has limits and may name its
    /// encoding.
    ///
    /// # Errors
    /// If the first bytes cannot be read.
    pub fn of_body(
        input: impl Read + Send + 'static,
        name: &str,
        encoding: Option<Encoding>,
        allowance: Allowance,
    ) -> Result<PatchReader, ReadError> {
        let text = compression::decompressed(input, &allowance)
            .and_then(|bytes| {
                let bytes = allowance.until_cancelled(allowance.limit(bytes));
                encoding::decoded(BufReader::new(bytes), encoding, false)
            })
            .map_err(|error| failure(name, format!("reading failed: {error}")))?;
        Ok(PatchReader::of_text(text, name, RowBoundary::default(), allowance))
    }

    /// Reads the rest of a [plain](is_plain) file, from a place that [`PatchReader::mark`] has
    /// returned. The input begins there. Prefixes that were declared before that place are unknown.
    pub fn resume(input: impl Read + Send + 'static, file: &str, mark: RowBoundary) -> PatchReader {
        PatchReader::of_text(Box::new(input), file, mark, Allowance::of_file())
    }

    fn of_text(
        text: Box<dyn Read + Send>,
        file: &str,
        mark: RowBoundary,
        allowance: Allowance,
    ) -> PatchReader {
        PatchReader {
            file: file.to_owned(),
            tokens: Tokens::new(text, mark, allowance.clone()),
            allowance,
            checks: Checks::default(),
            graph: None,
            prefixes: BTreeMap::new(),
            replaced: BTreeMap::new(),
            links: Links::default(),
            row_line: mark.lines + 1,
            mark,
        }
    }

    /// For a file that another program is writing: a last line without a line end is not read,
    /// unless it ends a transaction.
    pub fn growing(mut self) -> PatchReader {
        self.tokens.is_growing = true;
        self
    }

    /// Takes over the prefixes that the reader of the text before this one has found.
    pub fn with_prefixes_of(self, earlier: PatchReader) -> PatchReader {
        PatchReader { prefixes: earlier.prefixes, ..self }
    }

    /// Rows that name no graph are for this one.
    pub fn with_graph(self, graph: Option<Term>) -> PatchReader {
        PatchReader { graph, ..self }
    }

    /// Chooses how invalid rows are treated.
    pub fn with_checks(self, checks: Checks) -> PatchReader {
        PatchReader { checks, ..self }
    }

    /// The end of the last complete block.
    pub fn mark(&self) -> RowBoundary {
        self.mark
    }

    /// The headers so far.
    pub fn links(&self) -> &Links {
        &self.links
    }

    /// Adds all blocks, of which there must be at least one: a patch without any was cut off.
    ///
    /// # Errors
    /// As [`PatchReader::read_rest`].
    pub fn read_all(&mut self, changes: &mut Changes) -> Result<(), ReadError> {
        if self.read_rest(changes)? == 0 {
            let message = format!(
                "the patch is incomplete: it has no transaction, from `{BEGIN}` to `{COMMIT}`"
            );
            return Err(ReadError { is_incomplete: true, ..failure(&self.file, message) });
        }
        Ok(())
    }

    /// Adds all further blocks, and returns their number.
    ///
    /// # Errors
    /// If a row is invalid, or the text ends within a block. The blocks before that one were added.
    pub fn read_rest(&mut self, changes: &mut Changes) -> Result<u64, ReadError> {
        let mut blocks = 0;
        loop {
            match self.read_block(changes)? {
                Block::Complete => blocks += 1,
                Block::Unfinished(error) => return Err(error),
                Block::End => return Ok(blocks),
            }
        }
    }

    /// Adds the rows and the prefixes of the next block.
    ///
    /// # Errors
    /// If a row is invalid. Nothing of its block was added.
    pub fn read_block(&mut self, changes: &mut Changes) -> Result<Block, ReadError> {
        let before = changes.totals();
        let mut within = Within::Nothing;
        let ending = self.read_rows(changes, &mut within);

        if matches!(ending, Ok(Ending::Kept)) {
            self.keep_prefixes(changes);
        } else {
            self.restore_prefixes();
        }
        if !matches!(ending, Ok(Ending::Kept)) && changes.totals() != before {
            changes.truncate(before).map_err(|error| failure(&self.file, error.to_string()))?;
        }
        match ending {
            Ok(Ending::Kept | Ending::Aborted) => Ok(Block::Complete),
            Ok(Ending::NoBlock) => Ok(Block::End),
            Err(Stop::Ended) => {
                let error = self.error(self.tokens.line_number(), incomplete(within));
                Ok(Block::Unfinished(ReadError { is_incomplete: true, ..error }))
            }
            Err(Stop::Unreadable(message)) => Err(self.error(self.tokens.line_number(), message)),
            Err(Stop::Invalid(message))
                if self.tokens.is_cut_off() && matches!(within, Within::Transaction(_)) =>
            {
                let message =
                    format!("{message}. The patch may be incomplete: it ends on this line");
                Err(ReadError { is_incomplete: true, ..self.error(self.row_line, message) })
            }
            Err(Stop::Invalid(message)) => Err(self.error(self.row_line, message)),
            Err(Stop::Skippable(message)) => Err(ReadError {
                skipped: Some(String::new()),
                ..self.error(self.row_line, message)
            }),
        }
    }

    fn read_rows(&mut self, changes: &mut Changes, within: &mut Within) -> Result<Ending, Stop> {
        let mut end_of_run = self.mark;
        let (ending, mark) = loop {
            let next = match self.peek_code() {
                Err(Stop::Ended) => None,
                next => Some(next?),
            };
            let code = match (next, *within) {
                (None, Within::Nothing) => break (Ending::NoBlock, self.mark),
                (None | Some((Code::Begin | Code::Header, _)), Within::Run) => {
                    break (Ending::Kept, end_of_run);
                }
                (None, Within::Transaction(_)) => return Err(Stop::Ended),
                (Some((code, bytes)), _) => {
                    self.tokens.pass(bytes);
                    code
                }
            };

            match (code, *within) {
                (Code::Header, _) => {
                    self.header();
                    continue;
                }
                (Code::Begin, Within::Transaction(line)) => return Err(nested(line)),
                (Code::Begin, _) => *within = Within::Transaction(self.row_line),
                (Code::Commit | Code::Abort, Within::Nothing | Within::Run) => {
                    return Err(Stop::Invalid(format!(
                        "this row ends a transaction, but no `{BEGIN}` has begun one"
                    )));
                }
                (Code::Commit | Code::Abort | Code::Segment, _) => {}
                (Code::AddPrefix | Code::DeletePrefix, _) => self.prefix(code)?,
                (Code::Add | Code::Delete, _) => self.change(code, changes)?,
            }
            if !matches!(code, Code::Add | Code::Delete) {
                self.tokens.expect(".")?;
            }

            end_of_run = self.tokens.mark();
            match code {
                Code::Commit => break (Ending::Kept, self.tokens.mark()),
                Code::Abort => break (Ending::Aborted, self.tokens.mark()),
                _ if *within == Within::Nothing => *within = Within::Run,
                _ => {}
            }
        };
        self.mark = mark;
        Ok(ending)
    }

    /// The code of the next row, and its length.
    fn peek_code(&mut self) -> Result<(Code, usize), Stop> {
        self.tokens.peek()?;
        self.row_line = self.tokens.line_number();
        let word = self.tokens.peek_word()?;
        let code = match word {
            "A" => Code::Add,
            "D" => Code::Delete,
            "H" => Code::Header,
            "TX" | "TB" => Code::Begin,
            "TC" => Code::Commit,
            "TA" => Code::Abort,
            "PA" => Code::AddPrefix,
            "PD" => Code::DeletePrefix,
            "Z" => Code::Segment,
            _ => {
                return Err(self.tokens.unexpected(
                    "a row of RDF Patch, which begins with A, D, TX, TC, TA, PA, PD or H",
                ));
            }
        };
        Ok((code, word.len()))
    }

    fn header(&mut self) {
        let Some((name, Term::Iri(value))) = self.tokens.header() else { return };
        match name.as_str() {
            "id" => self.links.id = Some(value),
            "prev" | "previous" => self.links.previous = Some(value),
            _ => {}
        }
    }

    /// Reads the rest of `PA` or `PD`. Beam has one set of prefixes for all graphs, so the graph of
    /// such a row is ignored.
    fn prefix(&mut self, code: Code) -> Result<(), Stop> {
        let name = self.tokens.name()?;
        let name = name.strip_suffix(':').unwrap_or(&name).to_owned();
        let namespace = match code {
            Code::AddPrefix if self.tokens.peek()?.starts_with('<') => Some(self.tokens.iri()?),
            Code::AddPrefix if self.tokens.peek()?.starts_with(['"', '\'']) => {
                Some(self.tokens.name()?)
            }
            Code::AddPrefix => {
                return Err(self.tokens.unexpected("a namespace in `<>` or in quotes"));
            }
            _ => None,
        };
        // rdflib's form of `PD` repeats the namespace, which reads like a graph.
        if !self.tokens.peek()?.starts_with('.') {
            self.tokens.term(&self.prefixes)?;
        }

        if name.len() + namespace.as_ref().map_or(0, String::len) > PREFIX_BYTES_MAX {
            return Err(Stop::Invalid(format!(
                "a prefix and its namespace may have {PREFIX_BYTES_MAX} bytes"
            )));
        }
        let before = match namespace {
            Some(namespace) => self.prefixes.insert(name.clone(), namespace),
            None => self.prefixes.remove(&name),
        };
        self.replaced.entry(name).or_insert(before);
        if self.prefixes.len().max(self.replaced.len()) > DECLARED_MAX {
            return Err(Stop::Invalid(format!(
                "a patch may declare {DECLARED_MAX} prefixes: split it"
            )));
        }
        Ok(())
    }

    /// Reads the rest of `A` or `D`, with its dot.
    fn change(&mut self, code: Code, changes: &mut Changes) -> Result<(), Stop> {
        let change = match self.terms(code) {
            Err(Stop::Invalid(message))
                if self.tokens.line_number() == self.row_line && self.tokens.has_whole_row() =>
            {
                self.skip(message)?;
                self.tokens.skip_line();
                return Ok(());
            }
            change => change?,
        };
        let mut repairs = Vec::new();
        let own = match self.checks.changes(change, &mut repairs) {
            Ok(own) => own,
            Err(message) => return self.skip(message),
        };
        if let Err(message) = own.iter().try_for_each(|change| self.check_size(change)) {
            return self.skip(message);
        }
        for repair in repairs {
            self.checks
                .repairs
                .report(self.error(self.row_line, repair))
                .map_err(|error| Stop::Unreadable(error.message))?;
        }

        if changes.totals().bytes > self.allowance.bytes_max().saturating_mul(EXPANSION_MAX) {
            self.allowance.note_exceeded();
            return Err(Stop::Invalid(format!(
                "with all names written out, the rows exceed {EXPANSION_MAX} times the limit of \
                 the body: split it"
            )));
        }
        own.iter()
            .try_for_each(|change| changes.add(change))
            .map_err(|error| Stop::Unreadable(error.to_string()))
    }

    fn terms(&mut self, code: Code) -> Result<FactChange, Stop> {
        let mut term = || self.tokens.term(&self.prefixes);
        let [subject, predicate] = [term()?, term()?];
        let object = match star::is_reifies(&predicate) {
            true => self.tokens.reified(&self.prefixes)?,
            false => self.tokens.term(&self.prefixes)?,
        };
        let fact = [subject, predicate, object];
        let graph = self.graph_of_row()?;
        self.tokens.expect(".")?;
        Ok(FactChange { inserted: code == Code::Add, fact, graph })
    }

    fn check_size(&self, FactChange { fact, graph, .. }: &FactChange) -> Result<(), String> {
        let bytes = Builder::bytes_of(fact, graph.as_ref());
        if self.tokens.sizes.is_exceeded(Size::FileFactBytes, bytes) {
            return Err(fact_too_large(
                &Quad { fact: fact.clone(), graph: graph.clone() },
                bytes,
                &self.tokens.sizes,
            ));
        }
        Ok(())
    }

    /// Reports the current row as skipped, or fails if rows are not to be skipped.
    fn skip(&self, message: String) -> Result<(), Stop> {
        let Some(skip) = &self.checks.skip else { return Err(Stop::Skippable(message)) };
        let error = ReadError {
            skipped: Some(self.tokens.line().to_owned()),
            ..self.error(self.row_line, message)
        };
        skip(&error)
            .map_err(|error| Stop::Unreadable(format!("cannot list the skipped row: {error}")))
    }

    fn graph_of_row(&mut self) -> Result<Option<Term>, Stop> {
        if self.tokens.peek()?.starts_with('.') {
            return Ok(self.graph.clone());
        }
        if !self.tokens.peek()?.starts_with('<') && !self.tokens.peek_word()?.contains(':') {
            return Err(self.tokens.unexpected("a graph, or the `.` that ends the row"));
        }
        let graph = self.tokens.term(&self.prefixes)?;
        let is_default = matches!(&graph, Term::Iri(iri) if DEFAULT_GRAPHS.contains(&iri.as_str()));
        Ok(if is_default { self.graph.clone() } else { Some(graph) })
    }

    fn keep_prefixes(&mut self, changes: &mut Changes) {
        for name in std::mem::take(&mut self.replaced).into_keys() {
            match self.prefixes.get(&name) {
                Some(namespace) if changes.prefixes.len() < DECLARED_MAX => {
                    changes.prefixes.insert(name, namespace.clone())
                }
                _ => changes.prefixes.remove(&name),
            };
        }
    }

    fn restore_prefixes(&mut self) {
        for (name, before) in std::mem::take(&mut self.replaced) {
            match before {
                Some(namespace) => self.prefixes.insert(name, namespace),
                None => self.prefixes.remove(&name),
            };
        }
    }

    fn error(&self, line: u64, message: String) -> ReadError {
        ReadError { line: Some(line), ..failure(&self.file, message) }
    }
}

fn incomplete(within: Within) -> String {
    match within {
        Within::Transaction(line) => {
            format!(
                "the patch is incomplete: the transaction that begins on line {line} lacks its \
                 last row, `{COMMIT}`"
            )
        }
        Within::Nothing | Within::Run => "the patch is incomplete: it ends within a row".into(),
    }
}

fn nested(line: u64) -> Stop {
    Stop::Invalid(format!(
        "the transaction that begins on line {line} has no end: put `{COMMIT}` before this row to \
         apply it, or `TA .` to discard it"
    ))
}

#[cfg(test)]
mod tests;
