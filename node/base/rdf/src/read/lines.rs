//! N-Triples and N-Quads: one fact per line, so an invalid line never affects others.

use super::odd_terms::{ADVICE, OddTerms, READ_LENIENTLY};
use super::spelling::respelled;
use super::text::{LineAndColumn, Text};
use super::{
    CHUNK_BYTES, EXCERPT_BYTES, Found, Invalid, Options, PART_BYTES, Parser, Quad, ReadError,
    Source,
};
use super::{admit, check, check_size, nesting, plain, too_large};
use crate::{convert, star};
use beam_wire::Term;
use beam_wire::env::{Size, Sizes};
use oxrdf::GraphName;
use oxttl::{NQuadsParser, NTriplesParser, TurtleSyntaxError};
use std::io::Read;

/// Lines that are parsed at a time. Their facts are then still in the processor's cache when they
/// are used.
const LINES_MAX: usize = 64;

const NOT_IN_RDF_12: &str = "the file declares a version of RDF, which has no `<< s p o >>` here: \
                             write `<<( s p o )>>`, or remove the line VERSION to read RDF-star";

pub(super) struct Lines {
    sizes: Sizes,
    odd_terms: OddTerms,
    text: Text,
    /// How much of the text consists of complete lines.
    complete_bytes: usize,
    /// The size of the lines that were cut last.
    cut_bytes: usize,
    syntax: Syntax,
}

/// A format with one fact in each line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LineFormat {
    NTriples,
    NQuads,
}

/// Whether the library checks IRIs and language tags.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Checks {
    Strict,
    Lenient,
}

impl LineFormat {
    fn parse(
        self,
        text: &[u8],
        checks: Checks,
    ) -> Box<dyn Iterator<Item = Result<oxrdf::Quad, TurtleSyntaxError>> + '_> {
        let is_lenient = checks == Checks::Lenient;
        match self {
            LineFormat::NQuads => {
                let parser = NQuadsParser::new();
                Box::new(if is_lenient { parser.lenient() } else { parser }.for_slice(text))
            }
            LineFormat::NTriples => {
                let parser = NTriplesParser::new();
                let triples = if is_lenient { parser.lenient() } else { parser }.for_slice(text);
                Box::new(triples.map(|triple| Ok(triple?.in_graph(GraphName::DefaultGraph))))
            }
        }
    }
}

#[derive(Clone, Copy)]
struct Syntax {
    format: LineFormat,
    /// The file declares no version of RDF, so `<< s p o >>` is a quoted triple.
    may_be_star: bool,
}

/// Complete lines, cut from their file.
#[derive(Clone)]
pub(crate) struct SomeLines {
    text: Vec<u8>,
    /// The lines that are neither empty nor comments.
    facts: usize,
    /// The number of the first one.
    first: u64,
    syntax: Syntax,
    /// Why the next line could not be read.
    failure: Option<Box<Invalid>>,
}

/// A line with its end.
#[derive(Clone, Copy)]
pub(crate) struct Line<'t> {
    text: &'t [u8],
    number: u64,
    syntax: Syntax,
}

impl Lines {
    pub(super) fn new(
        format: LineFormat,
        may_be_star: bool,
        text: Box<dyn Read + Send>,
        options: &Options,
    ) -> Lines {
        let (sizes, odd_terms) = (options.sizes.clone(), options.odd_terms);
        let syntax = Syntax { format, may_be_star };
        Lines { sizes, odd_terms, text: Text::new(text), complete_bytes: 0, cut_bytes: 0, syntax }
    }

    /// The next lines, of which up to so many may have a fact; none at the end.
    pub(super) fn cut(&mut self, facts_max: usize) -> Option<SomeLines> {
        let text = Vec::with_capacity(CHUNK_BYTES.min(self.cut_bytes + self.cut_bytes / 4));
        let mut cut = SomeLines {
            text,
            facts: 0,
            first: self.text.place().line,
            syntax: self.syntax,
            failure: None,
        };
        while cut.facts < facts_max && cut.text.len() < CHUNK_BYTES {
            match self.complete() {
                Ok(true) => {}
                Ok(false) => break,
                Err(invalid) => return Some(SomeLines { failure: Some(Box::new(invalid)), ..cut }),
            }
            let (complete, mut end) = (&self.text.bytes()[..self.complete_bytes], 0);
            for line in split(complete) {
                end += line.len();
                cut.facts += usize::from(!matches!(line.trim_ascii_start(), [] | [b'#', ..]));
                if cut.facts == facts_max {
                    break;
                }
            }
            cut.text.extend_from_slice(&complete[..end]);
            self.pass(end);
        }
        self.cut_bytes = cut.text.len();
        (!cut.text.is_empty()).then_some(cut)
    }

    /// Reads until the text begins with complete lines. Returns false at its end. A line that is
    /// too long is skipped.
    fn complete(&mut self) -> Result<bool, Invalid> {
        let mut wanted = PART_BYTES;
        while self.complete_bytes == 0 {
            self.text.fill(wanted);
            let bytes = self.text.bytes();
            self.complete_bytes = match self.text.has_ended() && !self.text.has_failed() {
                true => bytes.len(),
                false => last_end(bytes),
            };
            if self.complete_bytes > 0 {
                break;
            }
            if self.text.has_ended() {
                let ended = self.text.end::<()>();
                // What is left is a part of a line.
                self.text.pass(self.text.bytes().len());
                return ended.map(|_| false);
            }
            if bytes.len() >= self.sizes.get(Size::FilePartBytes) {
                let error = Invalid::part(
                    self.text.place(),
                    too_large("line", &self.sizes),
                    &bytes[..EXCERPT_BYTES],
                );
                // The end of the line stays, as an empty line.
                self.text.skip_until(|bytes, _| memchr::memchr2(b'\r', b'\n', bytes));
                return Err(error);
            }
            wanted = (2 * wanted).min(self.sizes.get(Size::FilePartBytes));
        }
        Ok(true)
    }

    fn pass(&mut self, bytes: usize) {
        self.text.pass(bytes);
        self.complete_bytes -= bytes;
    }
}

impl Parser for Lines {
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
        if !self.complete()? {
            return Ok(None);
        }
        let (mut found, mut end) = (Vec::with_capacity(LINES_MAX), 0);
        let complete = &self.text.bytes()[..self.complete_bytes];
        for line in numbered(complete, self.text.place().line, self.syntax).take(LINES_MAX) {
            end += line.text.len();
            line.parse(&self.sizes, self.odd_terms, |each| found.push(each));
        }
        self.pass(end);
        Ok(Some(found))
    }

    fn as_lines(&mut self) -> Option<&mut Lines> {
        Some(self)
    }
}

impl SomeLines {
    pub fn iter(&self) -> impl Iterator<Item = Line<'_>> {
        numbered(&self.text, self.first, self.syntax)
    }

    /// See [`super::Chunk::size`].
    pub fn size(&self) -> (usize, usize) {
        (self.facts, self.text.len())
    }

    /// The error that follows the lines.
    pub fn failure(&self, source: &Source) -> Option<ReadError> {
        self.failure.clone().map(|invalid| source.error(*invalid))
    }
}

impl<'t> Line<'t> {
    pub fn bytes(self) -> usize {
        self.text.len()
    }

    /// The texts of its terms, if it is a [`plain`] line.
    pub fn words(self) -> Option<plain::Words<'t>> {
        let short = str::from_utf8(self.text).ok().filter(|line| line.len() < PART_BYTES)?;
        plain::words(short, self.syntax.format == LineFormat::NQuads)
    }

    /// Calls `each` with its fact as the database gets it and the links of its quoted triples, or
    /// with its error.
    pub fn read(self, source: &Source, mut each: impl FnMut(Result<(Quad, Vec<Quad>), ReadError>)) {
        self.parse(&source.sizes, source.odd_terms, |found| match found {
            Ok(quad) => each(source.place(quad)),
            Err(invalid) => source.report(invalid).unwrap_or_else(|error| each(Err(error))),
        });
    }

    fn parse(self, sizes: &Sizes, odd_terms: OddTerms, mut each: impl FnMut(Found)) {
        if let Some(quad) = self.words().and_then(plain::Words::into_quad) {
            return each(Ok(quad));
        }
        // Joined files have byte-order marks within.
        let line = self.text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(self.text);
        if is_version(line) {
            return;
        }
        let Syntax { format, may_be_star } = self.syntax;
        let place = |column| LineAndColumn { line: self.number, column };
        let (column, message) = match parse_line(format, line, sizes) {
            Ok(quads) => return quads.into_iter().for_each(|quad| each(Ok(quad))),
            Err(error) => error,
        };

        let mut repairs = Vec::new();
        let mut lenient = |odd_terms| parse_leniently(line, format, odd_terms, sizes, &mut repairs);
        let (column, message) = match (lenient(odd_terms), odd_terms) {
            (Ok(Parsed::Star(_)), _) if !may_be_star => (column, NOT_IN_RDF_12.into()),
            (Ok(quads), OddTerms::Keep | OddTerms::Repair) | (Ok(quads @ Parsed::Star(_)), _) => {
                repairs
                    .into_iter()
                    .for_each(|repair| each(Err(Invalid::repaired(Some(place(column)), repair))));
                return quads.into_quads().into_iter().for_each(|quad| each(Ok(quad)));
            }
            (Err(Some(in_star)), _) => in_star,
            (_, OddTerms::Refuse) if lenient(OddTerms::Repair).is_ok() => {
                (column, message + ADVICE)
            }
            _ => (column, message),
        };
        each(Err(Invalid::part(place(column), message, line)));
    }
}

/// Whether a line is the directive `VERSION "1.2"`, perhaps with a comment.
pub(super) fn is_version(line: &[u8]) -> bool {
    let Some(rest) = line.trim_ascii_start().strip_prefix(b"VERSION") else { return false };
    let parts = Vec::from_iter(rest.splitn(3, |byte| *byte == b'"').map(<[u8]>::trim_ascii));
    matches!(parts[..], [[], _, [] | [b'#', ..]])
}

/// What a line has that the strict parser refuses.
enum Parsed {
    Odd(Vec<Quad>),
    Star(Quad),
}

impl Parsed {
    fn into_quads(self) -> Vec<Quad> {
        match self {
            Parsed::Odd(quads) => quads,
            Parsed::Star(quad) => vec![quad],
        }
    }
}

/// The error has a column and a message only for a line of RDF-star. For any other, that of the
/// strict parser is the better one.
fn parse_leniently(
    line: &[u8],
    format: LineFormat,
    odd_terms: OddTerms,
    sizes: &Sizes,
    repairs: &mut Vec<String>,
) -> Result<Parsed, Option<(u64, String)>> {
    let text = if odd_terms == OddTerms::Repair { respelled(line, repairs) } else { line.to_vec() };
    if let Some(text) = str::from_utf8(&text).ok().filter(|text| has_quoted_triple(text)) {
        let mut rest = text;
        let quad = parse_star(&mut rest, format, odd_terms, repairs)
            .and_then(|quad| check_size(quad, sizes));
        let column = text[..text.len() - rest.len()].chars().count() as u64 + 1;
        return quad.map(Parsed::Star).map_err(|message| Some((column, message)));
    }
    if nesting::is_deep(&text) {
        return Err(None);
    }

    let parser = format.parse(&text, Checks::Lenient);
    let quads = parser
        .map(|quad| admit(quad.ok()?, odd_terms, sizes, repairs).ok())
        .collect::<Option<_>>()
        .ok_or(None)?;
    if repairs.is_empty() {
        repairs.extend((odd_terms == OddTerms::Repair).then(|| READ_LENIENTLY.into()));
    }
    Ok(Parsed::Odd(quads))
}

/// Whether `<<` without a parenthesis stands before the first string of a line. A quoted triple
/// cannot follow a string.
pub(super) fn has_quoted_triple(line: &str) -> bool {
    let before_strings = line.split('"').next().unwrap_or_default();
    before_strings.split("<<").skip(1).any(|after| !after.starts_with('('))
}

/// Reads a line of N-Triples-star or N-Quads-star. Its quoted triples become reifiers. After an
/// error, the text begins with its cause.
pub(super) fn parse_star(
    rest: &mut &str,
    format: LineFormat,
    odd_terms: OddTerms,
    repairs: &mut Vec<String>,
) -> Result<Quad, String> {
    let mut term = |rest: &mut &str| {
        let (before, mut term) = (rest.trim_start(), star::take_term(rest)?);
        odd_terms.admit(&mut term, repairs).inspect_err(|_| *rest = before)?;
        if let Term::Triple(triple) = &term { star::reifier(triple) } else { Ok(term) }
    };
    let fact = [term(rest)?, term(rest)?, term(rest)?];
    let has_graph = format == LineFormat::NQuads && !rest.trim_start().starts_with('.');
    let graph = has_graph.then(|| term(rest)).transpose()?;

    *rest = rest.trim_start();
    let after = rest
        .strip_prefix('.')
        .map(str::trim)
        .filter(|after| after.is_empty() || after.starts_with('#'));
    after.ok_or("the `.` that ends the line is expected here")?;
    let places = fact[0]
        .can_be_subject()
        .and(fact[1].can_be_predicate())
        .and(graph.iter().try_for_each(Term::can_be_graph));
    places.map(|()| Quad { fact, graph }).map_err(|error| error.to_string())
}

/// The IRI or the literal with this text. It may be odd.
pub(crate) fn parse_term(word: &str) -> Option<Term> {
    let line = format!("<x:> <x:> {word} .\n");
    let plain = plain::words(&line, false).and_then(|words| plain::term(words.fact[2]));
    plain.or_else(|| {
        let quad = LineFormat::NTriples.parse(line.as_bytes(), Checks::Lenient).next()?.ok()?;
        convert::from_oxrdf(quad.object).ok()
    })
}

fn numbered(text: &[u8], first: u64, syntax: Syntax) -> impl Iterator<Item = Line<'_>> {
    split(text).zip(first..).map(move |(text, number)| Line { text, number, syntax })
}

/// The fact of a line, if it has one; or the column of the first error and its message.
pub(super) fn parse_line(
    format: LineFormat,
    line: &[u8],
    sizes: &Sizes,
) -> Result<Vec<Quad>, (u64, String)> {
    if nesting::is_deep(line) {
        return Err((1, nesting::message()));
    }
    let mut quads = Vec::new();
    for quad in format.parse(line, Checks::Strict) {
        match quad {
            Ok(quad) => quads.push(check(quad, sizes).map_err(|message| (1, message))?),
            Err(error) => {
                let column = error.location().start.column + 1;
                return Err((column, super::library_errors::of_line(&error.to_string())));
            }
        }
    }
    Ok(quads)
}

/// The lines, each with its end: `\n`, `\r\n` or `\r`.
fn split(mut text: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let end = match memchr::memchr2(b'\r', b'\n', text) {
            Some(at) if text[at..].starts_with(b"\r\n") => at + 2,
            Some(at) => at + 1,
            None => text.len(),
        };
        let (line, rest) = text.split_at(end);
        text = rest;
        Some(line).filter(|line| !line.is_empty())
    })
}

/// The end of the last complete line. A carriage return at the end may belong to a line feed that
/// follows.
fn last_end(text: &[u8]) -> usize {
    let last = |text: &[u8], end| text.iter().rposition(|c| *c == end).map(|at| at + 1);
    last(text, b'\n').or_else(|| last(&text[..text.len().saturating_sub(1)], b'\r')).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_split_as_the_parser_counts_them() {
        let lines = |text: &'static str| -> Vec<&str> {
            split(text.as_bytes()).map(|line| std::str::from_utf8(line).unwrap()).collect()
        };
        assert_eq!(lines("a\r\nb\nc"), ["a\r\n", "b\n", "c"]);
        assert_eq!(lines("a\rb\r\n\r\n\n"), ["a\r", "b\r\n", "\r\n", "\n"]);
        assert_eq!((last_end(b"a\r\nb"), last_end(b"a\rb\r"), last_end(b"a\r")), (3, 2, 0));
    }
}
