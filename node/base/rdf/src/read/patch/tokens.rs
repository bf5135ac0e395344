//! The words and terms of a patch. They are written as in Turtle, and a row may go on over several
//! lines.

use crate::convert::beginning;
use crate::label::from_foreign;
use crate::read::{Allowance, BUFFER_BYTES, too_large};
use crate::star;
use beam_wire::env::{Size, Sizes};
use beam_wire::term::{DEPTH_MAX, Direction, Term, TermError, XSD};
use memchr::{memchr, memchr2, memchr3};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};

const BYTE_ORDER_MARK: char = '\u{FEFF}';

/// A place between two rows of a patch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RowBoundary {
    /// The bytes of text before the place.
    pub bytes: u64,
    /// The line feeds before the place.
    pub lines: u64,
}

/// Why a row cannot be read.
pub(super) enum Stop {
    /// The text ends within the row.
    Ended,
    /// The row is invalid, for this reason.
    Invalid(String),
    /// As [`Stop::Invalid`], but the end of the row is known.
    Skippable(String),
    /// The next line cannot be read, for this reason.
    Unreadable(String),
}

impl From<TermError> for Stop {
    fn from(error: TermError) -> Stop {
        Stop::Invalid(error.to_string())
    }
}

/// A text, of which one line is in memory.
pub(super) struct Tokens {
    input: BufReader<Box<dyn Read + Send>>,
    line: String,
    /// The bytes of the line that are read.
    at: usize,
    /// Where the line begins.
    start: RowBoundary,
    /// Another program may be writing the last line right now.
    pub is_growing: bool,
    /// The next line is not read, because the row must end on this one.
    stays_on_line: bool,
    has_ended: bool,
    allowance: Allowance,
    pub sizes: Sizes,
}

impl Tokens {
    /// `start` is the place at which the input begins in its file.
    pub fn new(input: Box<dyn Read + Send>, start: RowBoundary, allowance: Allowance) -> Tokens {
        Tokens {
            input: BufReader::with_capacity(BUFFER_BYTES, input),
            line: String::new(),
            at: 0,
            start,
            is_growing: false,
            stays_on_line: false,
            has_ended: false,
            allowance,
            sizes: Sizes::default(),
        }
    }

    /// The number of the current line, counted from 1.
    pub fn line_number(&self) -> u64 {
        self.start.lines + 1
    }

    /// Whether the text ends with the current line, and without a line end.
    pub fn is_cut_off(&self) -> bool {
        !self.line.ends_with(['\n', '\r'])
    }

    /// The place after what is read.
    pub fn mark(&self) -> RowBoundary {
        RowBoundary { bytes: self.start.bytes + self.at as u64, lines: self.start.lines }
    }

    /// The text of the line from the next token on, after white space and comments.
    pub fn peek(&mut self) -> Result<&str, Stop> {
        loop {
            match self.rest().as_bytes() {
                [] => self.next_line()?,
                [b'\r' | b'\n', ..] if self.stays_on_line => return Err(Stop::Ended),
                [b' ' | b'\t' | b'\r' | b'\n', ..] => self.at += 1,
                [b'#', ..] => self.skip_line(),
                // Files that were joined have these marks within.
                [0xef, 0xbb, 0xbf, ..] => self.at += BYTE_ORDER_MARK.len_utf8(),
                _ => return Ok(self.rest()),
            }
        }
    }

    /// Takes a token if it comes next.
    pub fn take(&mut self, token: &str) -> Result<bool, Stop> {
        let is_next = self.peek()?.starts_with(token);
        if is_next {
            self.at += token.len();
        }
        Ok(is_next)
    }

    /// Takes a token that must come next.
    pub fn expect(&mut self, token: &str) -> Result<(), Stop> {
        if self.take(token)? { Ok(()) } else { Err(self.unexpected(&format!("`{token}`"))) }
    }

    /// The error for the next token.
    pub fn unexpected(&self, expected: &str) -> Stop {
        let found = beginning(self.rest().split_ascii_whitespace().next().unwrap_or_default());
        Stop::Invalid(format!("expected {expected}, not {found:?}"))
    }

    /// The keyword, number, label or prefixed name that comes next, without taking it. It is empty
    /// if there is none.
    pub fn peek_word(&mut self) -> Result<&str, Stop> {
        Ok(word(self.peek()?))
    }

    /// Takes the bytes of a token that was peeked at.
    pub fn pass(&mut self, bytes: usize) {
        self.at += bytes;
    }

    /// Takes the name of a header or a prefix: a word or a string.
    pub fn name(&mut self) -> Result<String, Stop> {
        if self.peek()?.starts_with(['"', '\'']) {
            return self.string();
        }
        match word(self.rest()).to_owned() {
            name if name.is_empty() => Err(self.unexpected("a name")),
            name => {
                self.at += name.len();
                Ok(name)
            }
        }
    }

    /// Takes the rest of a header row, and returns its name and value if it has these. Anything
    /// else on its line is skipped, and the dot may be missing: rdflib writes none after `H prev`.
    pub fn header(&mut self) -> Option<(String, Term)> {
        self.stays_on_line = true;
        let header = self.name().and_then(|name| Ok((name, self.term(&BTreeMap::new())?))).ok();
        if header.is_none() || !matches!(self.take("."), Ok(true)) {
            self.skip_line();
        }
        self.stays_on_line = false;
        header
    }

    /// Takes a term. The caller checks it.
    pub fn term(&mut self, prefixes: &BTreeMap<String, String>) -> Result<Term, Stop> {
        self.term_below(prefixes, DEPTH_MAX)
    }

    /// Takes the object of `rdf:reifies`. That predicate shows RDF 1.2, so `<< … >>` is the earlier
    /// spelling of a triple term.
    pub fn reified(&mut self, prefixes: &BTreeMap<String, String>) -> Result<Term, Stop> {
        if !matches!(self.peek()?.as_bytes(), [b'<', b'<', next, ..] if *next != b'(') {
            return self.term(prefixes);
        }
        Ok(Term::Triple(Box::new(self.triple(["<<", ">>"], prefixes, DEPTH_MAX)?)))
    }

    fn term_below(
        &mut self,
        prefixes: &BTreeMap<String, String>,
        depth: usize,
    ) -> Result<Term, Stop> {
        match self.peek()?.as_bytes() {
            [b'<', b'<', b'(', ..] => self
                .triple(["<<(", ")>>"], prefixes, depth)
                .map(|parts| Term::Triple(Box::new(parts))),
            [b'<', b'<', ..] => {
                star::reifier(&self.triple(["<<", ">>"], prefixes, depth)?).map_err(Stop::Invalid)
            }
            [b'<', ..] => {
                let iri = self.iri()?;
                Ok(match iri.strip_prefix("_:") {
                    Some(label) => Term::Blank(from_foreign(label)),
                    None => Term::Iri(iri),
                })
            }
            [b'"' | b'\'', ..] => self.literal(prefixes),
            _ => self.short_term(prefixes),
        }
    }

    fn triple(
        &mut self,
        [open, close]: [&str; 2],
        prefixes: &BTreeMap<String, String>,
        depth: usize,
    ) -> Result<[Term; 3], Stop> {
        let depth = depth.checked_sub(1).ok_or(TermError::Depth)?;
        self.at += open.len();

        // Only the object can be a triple term, which keeps the size of a term in proportion to its
        // depth.
        let subject = self.term_below(prefixes, depth)?;
        subject.can_be_subject()?;
        let predicate = self.term_below(prefixes, depth)?;
        predicate.can_be_predicate()?;
        let object = self.term_below(prefixes, depth)?;
        self.expect(close)?;
        Ok([subject, predicate, object])
    }

    /// Takes a text in angle brackets.
    pub fn iri(&mut self) -> Result<String, Stop> {
        let rest = &self.rest()[1..];
        let end = memchr(b'>', rest.as_bytes())
            .ok_or_else(|| Stop::Invalid("an IRI lacks its `>`".into()))?;
        let mut rest = &rest[..end];
        let mut iri = String::with_capacity(end);
        while let Some(at) = memchr(b'\\', rest.as_bytes()) {
            let (character, bytes) = escape(&rest[at..])?;
            iri.push_str(&rest[..at]);
            iri.push(character);
            rest = &rest[at + bytes..];
        }
        iri.push_str(rest);
        self.at += end + 2;
        self.check_size(&iri)?;
        Ok(iri)
    }

    fn literal(&mut self, prefixes: &BTreeMap<String, String>) -> Result<Term, Stop> {
        let lexical = self.string()?;
        if self.take("^^")? {
            let datatype = if self.peek()?.starts_with('<') {
                self.iri()?
            } else {
                self.prefixed_name(prefixes)?
            };
            return Ok(Term::Literal { lexical, datatype });
        }
        if !self.take("@")? {
            return Ok(Term::string(lexical));
        }

        let bytes = self
            .rest()
            .bytes()
            .take_while(|c| c.is_ascii_alphanumeric() || matches!(c, b'-' | b'_'))
            .count();
        let tag = &self.rest()[..bytes];
        let (language, direction) = match tag.rsplit_once("--") {
            Some((language, "ltr")) => (language, Some(Direction::Ltr)),
            Some((language, "rtl")) => (language, Some(Direction::Rtl)),
            _ => (tag, None),
        };
        let language = language.to_ascii_lowercase();
        self.at += bytes;
        Ok(Term::LangLiteral { lexical, language, direction })
    }

    /// Takes a string in any of Turtle's four kinds of quotes.
    fn string(&mut self) -> Result<String, Stop> {
        let quote = self.rest().as_bytes()[0];
        let is_long = self.rest().as_bytes().starts_with(&[quote; 3]);
        let quotes = &[quote; 3][..if is_long { 3 } else { 1 }];
        self.at += quotes.len();

        let mut text = String::new();
        loop {
            let rest = self.rest();
            let at = memchr3(quote, b'\\', b'\n', rest.as_bytes()).unwrap_or(rest.len());
            text.push_str(&rest[..at]);
            self.at += at;
            self.check_size(&text)?;

            let (character, bytes) = match self.rest().as_bytes() {
                rest if rest.starts_with(quotes) => {
                    self.at += quotes.len();
                    return Ok(text);
                }
                [b'\\', ..] => escape(self.rest())?,
                [other, ..] if is_long => (char::from(*other), 1),
                [] if is_long => {
                    self.next_line()?;
                    continue;
                }
                _ => {
                    return Err(Stop::Invalid(
                        "a string lacks its closing quote: write a line end as \\n".into(),
                    ));
                }
            };
            text.push(character);
            self.at += bytes;
        }
    }

    /// Takes a blank node, a number, a boolean or a prefixed name.
    fn short_term(&mut self, prefixes: &BTreeMap<String, String>) -> Result<Term, Stop> {
        let word = word(self.rest());
        let term = match (word.strip_prefix("_:"), datatype_of(word)) {
            (Some(""), _) => return Err(self.unexpected("the label of a blank node")),
            (Some(label), _) => Term::Blank(from_foreign(label)),
            (None, Some(datatype)) => {
                Term::Literal { lexical: word.into(), datatype: format!("{XSD}{datatype}") }
            }
            (None, None) => return self.prefixed_name(prefixes).map(Term::Iri),
        };
        self.check_size(word)?;
        self.at += word.len();
        Ok(term)
    }

    fn prefixed_name(&mut self, prefixes: &BTreeMap<String, String>) -> Result<String, Stop> {
        let word = word(self.rest());
        let Some((prefix, local)) = word.split_once(':') else {
            return Err(self.unexpected("an RDF term"));
        };
        let Some(namespace) = prefixes.get(prefix) else {
            let prefix = beginning(prefix);
            return Err(Stop::Invalid(format!(
                "the prefix {prefix:?} is not declared: add a row `PA {prefix:?} <IRI> .`"
            )));
        };
        let iri = format!("{namespace}{}", local.replace('\\', ""));
        self.check_size(&iri)?;
        self.at += word.len();
        Ok(iri)
    }

    fn check_size(&self, text: &str) -> Result<(), Stop> {
        if self.sizes.is_exceeded(Size::FileFactBytes, text.len()) {
            let limit = self.sizes.get(Size::FileFactBytes);
            return Err(Stop::Invalid(format!(
                "a term exceeds the {limit} bytes that a fact may have"
            )));
        }
        Ok(())
    }

    fn rest(&self) -> &str {
        &self.line[self.at..]
    }

    /// The current line, without its line end.
    pub fn line(&self) -> &str {
        self.line.trim_end()
    }

    /// Whether the current line is certain to end with the row that begins on it. A long string may
    /// go on, and a writer that has crashed within a row may have begun its next transaction on the
    /// same line.
    pub fn has_whole_row(&self) -> bool {
        let before_dot = self.line().strip_suffix('.').map(str::trim_end);
        let ends_row = before_dot
            .is_some_and(|text| !["TX", "TB", "TC", "TA"].iter().any(|code| text.ends_with(code)));
        ends_row && !["\"\"\"", "'''", "H id "].iter().any(|text| self.line.contains(text))
    }

    /// Takes the rest of the current line.
    pub fn skip_line(&mut self) {
        let rest = self.rest().as_bytes();
        self.at += memchr2(b'\r', b'\n', rest).unwrap_or(rest.len());
    }

    /// Goes on to the next line. At the end of the text, the last line stays the current one.
    fn next_line(&mut self) -> Result<(), Stop> {
        if self.stays_on_line || self.has_ended {
            return Err(Stop::Ended);
        }
        let limit = self.sizes.get(Size::FilePartBytes);
        let mut bytes = Vec::new();
        let read = self.input.by_ref().take(limit as u64).read_until(b'\n', &mut bytes);
        self.allowance.release();

        // A growing file may get more bytes at any time, which would not begin a line.
        self.has_ended = !bytes.ends_with(b"\n");
        let may_go_on = self.is_growing && self.has_ended && !ends_transaction(&bytes);
        let problem = match read {
            Err(error) => Some(format!("reading failed: {error}")),
            Ok(count) if count == limit => Some(too_large("line", &self.sizes)),
            Ok(_) => None,
        };
        if problem.is_none() && (bytes.is_empty() || may_go_on) {
            return Err(Stop::Ended);
        }

        self.start.bytes += self.line.len() as u64;
        self.start.lines += u64::from(self.line.ends_with('\n'));
        self.line.clear();
        self.at = 0;
        self.line = problem.map_or_else(|| text_of(bytes), Err).map_err(Stop::Unreadable)?;
        Ok(())
    }
}

/// Whether a line is complete even without its line end.
fn ends_transaction(line: &[u8]) -> bool {
    matches!(line.trim_ascii(), b"TC ." | b"TA ." | b"TC." | b"TA.")
}

/// A line that is only a comment may have any bytes.
fn text_of(line: Vec<u8>) -> Result<String, String> {
    String::from_utf8(line).or_else(|error| {
        let text = String::from_utf8_lossy(error.as_bytes());
        let text = text.trim_matches([BYTE_ORDER_MARK, ' ', '\t', '\r', '\n']);
        if !text.starts_with('#') || text.contains('\r') {
            return Err("this is not UTF-8: convert the patch, for example with iconv".to_owned());
        }
        // The line keeps its length, so that marks count the bytes of the file.
        Ok(error.as_bytes().iter().map(|byte| if *byte == b'\n' { '\n' } else { '#' }).collect())
    })
}

/// The word at the beginning of a text. A dot at its end is not a part of it, unless a backslash
/// precedes the dot.
fn word(text: &str) -> &str {
    let bytes = text.as_bytes();
    let mut at = 0;
    let mut end = 0;
    loop {
        match bytes[at..] {
            [b'.', ..] => {
                at += 1;
                continue;
            }
            [b'\\', escaped, ..] if escaped.is_ascii_punctuation() => at += 2,
            [c, ..] if c.is_ascii_alphanumeric() || !c.is_ascii() || b"_-+:%".contains(&c) => {
                at += 1
            }
            _ => return &text[..end],
        }
        end = at;
    }
}

/// The datatype of a number or a boolean in Turtle's short form.
fn datatype_of(word: &str) -> Option<&'static str> {
    let are_digits = |text: &str| !text.is_empty() && text.bytes().all(|c| c.is_ascii_digit());
    let is_integer = |text: &str| are_digits(text.strip_prefix(['+', '-']).unwrap_or(text));
    let is_decimal = |text: &str| {
        let is_whole = |whole| matches!(whole, "" | "+" | "-") || is_integer(whole);
        text.split_once('.')
            .is_some_and(|(whole, fraction)| is_whole(whole) && are_digits(fraction))
    };
    let is_double = |(mantissa, exponent): (&str, &str)| {
        is_integer(exponent)
            && (is_decimal(mantissa) || is_integer(mantissa.strip_suffix('.').unwrap_or(mantissa)))
    };
    match word {
        "true" | "false" => Some("boolean"),
        _ if is_integer(word) => Some("integer"),
        _ if is_decimal(word) => Some("decimal"),
        _ if word.split_once(['e', 'E']).is_some_and(is_double) => Some("double"),
        _ => None,
    }
}

/// The character of the escape sequence at the beginning of a text, and the length of that
/// sequence.
fn escape(text: &str) -> Result<(char, usize), Stop> {
    let number = |from: usize, to: usize| {
        text.get(from..to)?
            .chars()
            .try_fold(0, |number, digit| Some(number << 4 | digit.to_digit(16)?))
    };
    // Java writes a character beyond U+FFFF as two surrogates.
    let surrogates = || {
        let second = number(8, 12).filter(|_| text.get(6..8) == Some("\\u"))?;
        char::decode_utf16([number(2, 6)? as u16, second as u16]).next()?.ok()
    };
    let found = match text.as_bytes().get(1) {
        Some(b't') => Some(('\t', 2)),
        Some(b'b') => Some(('\u{8}', 2)),
        Some(b'n') => Some(('\n', 2)),
        Some(b'r') => Some(('\r', 2)),
        Some(b'f') => Some(('\u{c}', 2)),
        Some(same @ (b'"' | b'\'' | b'\\')) => Some((char::from(*same), 2)),
        Some(b'u') => number(2, 6)
            .and_then(char::from_u32)
            .zip(Some(6))
            .or_else(|| surrogates().zip(Some(12))),
        Some(b'U') => number(2, 10).and_then(char::from_u32).zip(Some(10)),
        _ => None,
    };
    found.ok_or_else(|| {
        let sequence: String =
            text.chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '\\').take(10).collect();
        Stop::Invalid(format!(
            "`{sequence}` is no valid escape sequence: write a backslash as \\\\"
        ))
    })
}
