//! N-Triples and N-Quads: one fact per line, so an invalid line never affects others.

use super::text::{Place, Text};
use super::{EXCERPT_BYTES, Found, Invalid, PART_BYTES, Parser, Quad, check, nesting, plain, too_large};
use beam_wire::env::{Size, Sizes};
use oxrdfio::{RdfFormat, RdfParser};
use std::io::Read;

/// Lines that are parsed at a time. Their facts are then still in the processor's cache when they are used.
const LINES_MAX: usize = 64;

pub(super) struct Lines {
    sizes: Sizes,
    text: Text,
    /// How much of the text consists of complete lines.
    complete_bytes: usize,
    parser: RdfParser,
}

impl Lines {
    pub(super) fn new(format: RdfFormat, text: Box<dyn Read + Send>, sizes: Sizes) -> Lines {
        Lines { sizes, text: Text::new(text), complete_bytes: 0, parser: RdfParser::from_format(format) }
    }

    /// Parses some of the complete lines, and passes them.
    fn parse(&mut self) -> Vec<Found> {
        let (lines, mut end) = (&self.text.bytes()[..self.complete_bytes], 0);
        let (mut found, has_graphs) = (Vec::with_capacity(LINES_MAX), self.parser.format().supports_datasets());
        for (line, number) in split(lines).zip(self.text.place().line..).take(LINES_MAX) {
            end += line.len();
            let short = str::from_utf8(line).ok().filter(|line| line.len() < PART_BYTES);
            if let Some(quad) = short.and_then(|line| plain::parse(line, has_graphs)) {
                found.push(Ok(quad));
                continue;
            }
            // Joined files have byte-order marks within.
            let line = line.strip_prefix(b"\xef\xbb\xbf").unwrap_or(line);
            match parse_line(&self.parser, line, &self.sizes) {
                Ok(quads) => found.extend(quads.into_iter().map(Ok)),
                Err((column, message)) => {
                    found.push(Err(Invalid::part(Place { line: number, column }, message, line)));
                }
            }
        }
        self.text.pass(end);
        self.complete_bytes -= end;
        found
    }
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

impl Parser for Lines {
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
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
                return self.text.end();
            }
            if bytes.len() >= self.sizes.get(Size::FilePartBytes) {
                let error = Invalid::part(self.text.place(), too_large("line", &self.sizes), &bytes[..EXCERPT_BYTES]);
                self.text.skip_until(|bytes, _| bytes.iter().position(|c| *c == b'\n').map(|at| at + 1));
                return Ok(Some(vec![Err(error)]));
            }
            wanted = (2 * wanted).min(self.sizes.get(Size::FilePartBytes));
        }
        Ok(Some(self.parse()))
    }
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
