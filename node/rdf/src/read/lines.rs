//! N-Triples and N-Quads: one fact per line, so an invalid line never affects others.

use super::odd_terms::{ADVICE, OddTerms};
use super::text::{Place, Text};
use super::{CHUNK_BYTES, EXCERPT_BYTES, Found, Invalid, Options, PART_BYTES, Parser, Quad, ReadError, Source};
use super::{check, nesting, plain, too_large};
use beam_wire::env::{Size, Sizes};
use oxrdfio::{RdfFormat, RdfParser};
use std::io::Read;

/// Lines that are parsed at a time. Their facts are then still in the processor's cache when they are used.
const LINES_MAX: usize = 64;

pub(super) struct Lines {
    sizes: Sizes,
    odd_terms: OddTerms,
    text: Text,
    /// How much of the text consists of complete lines.
    complete_bytes: usize,
    /// The size of the lines that were cut last.
    cut_bytes: usize,
    format: RdfFormat,
}

/// Complete lines, cut from their file.
pub(crate) struct SomeLines {
    text: Vec<u8>,
    /// The number of the first one.
    first: u64,
    format: RdfFormat,
    /// Why the next line could not be read.
    failure: Option<Box<Invalid>>,
}

/// A line with its end.
#[derive(Clone, Copy)]
pub(crate) struct Line<'t> {
    text: &'t [u8],
    number: u64,
    format: RdfFormat,
}

impl Lines {
    pub(super) fn new(format: RdfFormat, text: Box<dyn Read + Send>, options: &Options) -> Lines {
        let (sizes, odd_terms) = (options.sizes.clone(), options.odd_terms);
        Lines { sizes, odd_terms, text: Text::new(text), complete_bytes: 0, cut_bytes: 0, format }
    }

    /// The next lines, of which up to so many may have a fact; none at the end.
    pub(super) fn cut(&mut self, facts_max: usize) -> Option<SomeLines> {
        let text = Vec::with_capacity(CHUNK_BYTES.min(self.cut_bytes + self.cut_bytes / 4));
        let mut cut = SomeLines { text, first: self.text.place().line, format: self.format, failure: None };
        let mut facts = 0;
        while facts < facts_max && cut.text.len() < CHUNK_BYTES {
            match self.complete() {
                Ok(true) => {}
                Ok(false) => break,
                Err(invalid) => return Some(SomeLines { failure: Some(Box::new(invalid)), ..cut }),
            }
            let (complete, mut end) = (&self.text.bytes()[..self.complete_bytes], 0);
            for line in split(complete) {
                end += line.len();
                facts += usize::from(!matches!(line.trim_ascii_start(), [] | [b'#', ..]));
                if facts == facts_max {
                    break;
                }
            }
            cut.text.extend_from_slice(&complete[..end]);
            self.pass(end);
        }
        self.cut_bytes = cut.text.len();
        (!cut.text.is_empty()).then_some(cut)
    }

    /// Reads until the text begins with complete lines. Returns false at its end. A line that is too long is skipped.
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
                let error = Invalid::part(self.text.place(), too_large("line", &self.sizes), &bytes[..EXCERPT_BYTES]);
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
        for line in numbered(complete, self.text.place().line, self.format).take(LINES_MAX) {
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
        numbered(&self.text, self.first, self.format)
    }

    /// Takes the error that follows the lines.
    pub fn take_failure(&mut self, source: &Source) -> Option<ReadError> {
        self.failure.take().map(|invalid| source.error(*invalid))
    }
}

impl<'t> Line<'t> {
    pub fn bytes(self) -> usize {
        self.text.len()
    }

    /// The texts of its terms, if it is a [`plain`] line.
    pub fn words(self) -> Option<plain::Words<'t>> {
        let short = str::from_utf8(self.text).ok().filter(|line| line.len() < PART_BYTES)?;
        plain::words(short, self.format.supports_datasets())
    }

    /// Calls `each` with its fact as the database gets it, or with its error.
    pub fn read(self, source: &Source, mut each: impl FnMut(Result<Quad, ReadError>)) {
        self.parse(&source.sizes, source.odd_terms, |found| {
            each(found.map_err(|invalid| source.error(invalid)).and_then(|quad| source.place(quad)));
        });
    }

    fn parse(self, sizes: &Sizes, odd_terms: OddTerms, mut each: impl FnMut(Found)) {
        if let Some(quad) = self.words().and_then(plain::Words::into_quad) {
            return each(Ok(quad));
        }
        // Joined files have byte-order marks within.
        let line = self.text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(self.text);
        let parser = RdfParser::from_format(self.format);
        let parsed = parse_line(&parser, line, sizes).or_else(|(column, message)| {
            match (parse_line(&parser.lenient(), line, sizes), odd_terms) {
                (Ok(quads), OddTerms::Keep) => Ok(quads),
                (Ok(_), OddTerms::Refuse) => Err((column, message + ADVICE)),
                (Err(_), _) => Err((column, message)),
            }
        });
        match parsed {
            Ok(quads) => quads.into_iter().for_each(|quad| each(Ok(quad))),
            Err((column, message)) => each(Err(Invalid::part(Place { line: self.number, column }, message, line))),
        }
    }
}

fn numbered(text: &[u8], first: u64, format: RdfFormat) -> impl Iterator<Item = Line<'_>> {
    split(text).zip(first..).map(move |(text, number)| Line { text, number, format })
}

/// The fact of a line, if it has one; or the column of the first error and its message.
pub(super) fn parse_line(parser: &RdfParser, line: &[u8], sizes: &Sizes) -> Result<Vec<Quad>, (u64, String)> {
    if nesting::is_deep(line) {
        return Err((1, nesting::message()));
    }
    let mut quads = Vec::new();
    for quad in parser.clone().for_slice(line) {
        match quad {
            Ok(quad) => quads.push(check(quad, sizes).map_err(|message| (1, message))?),
            Err(error) => {
                let column = error.location().map_or(1, |at| at.start.column + 1);
                return Err((column, message(&error.to_string())));
            }
        }
    }
    Ok(quads)
}

/// Says what is wrong with a line where the library would speak of the file.
fn message(error: &str) -> String {
    match super::without_place(error) {
        "Unexpected end of file" | "Unexpected end" => "the line ends within the fact".into(),
        message => message.into(),
    }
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

/// The end of the last complete line. A carriage return at the end may belong to a line feed that follows.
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
