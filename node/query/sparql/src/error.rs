//! Why a text is refused.

use crate::location;
use beam_functions::Stopped;
use std::ops::Range;

/// Why a text is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The text is not SPARQL, or its brackets nest too deep.
    #[error("line {line}, column {column}: {message}")]
    Syntax {
        /// What is wrong and what to do, then the line with a marker below it.
        message: String,
        /// Counted from 1.
        line: usize,
        /// Counted from 1, in characters.
        column: usize,
    },
    /// The base IRI of the request is not valid.
    #[error("invalid base IRI {0}")]
    Base(String),
    /// With its abbreviations written out, the text would be longer than this many bytes.
    #[error(
        "with its prefixes and repeated terms written out, the text has more than {} MiB",
        .0 >> 20
    )]
    Expansion(usize),
    /// The budget has stopped the parser, and knows why.
    #[error("parsing was stopped")]
    Stopped,
}

/// The result of reading a part of the text.
pub type Read<T = ()> = Result<T, Fault>;

/// An [`Error`] whose place is not worked out yet. It is boxed, so that results and stack frames
/// stay small.
#[derive(Debug)]
pub struct Fault(Box<Cause>);

#[derive(Debug)]
enum Cause {
    Mistake(Range<usize>, String),
    Other(Error),
}

impl Fault {
    /// A mistake in these bytes.
    pub fn new(at: Range<usize>, message: impl Into<String>) -> Fault {
        Fault(Box::new(Cause::Mistake(at, message.into())))
    }

    /// Whether it is a mistake that begins at a byte.
    pub fn is_at(&self, byte: usize) -> bool {
        matches!(&*self.0, Cause::Mistake(at, _) if at.start == byte)
    }

    /// The error, with line, column and an excerpt of the text.
    pub fn in_text(self, text: &str) -> Error {
        match *self.0 {
            Cause::Mistake(at, message) => {
                let (line, column) = location::line_column(text, at.start);
                Error::Syntax {
                    message: message + &location::excerpt(text, &at, line),
                    line,
                    column,
                }
            }
            Cause::Other(error) => error,
        }
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        Fault(Box::new(Cause::Other(error)))
    }
}

impl From<Stopped> for Fault {
    fn from(_: Stopped) -> Fault {
        Error::Stopped.into()
    }
}

/// The beginning of a text that may be long, for a message.
pub fn short(text: &str) -> String {
    const CHARACTERS_MAX: usize = 40;
    let line = text.chars().take_while(|c| !matches!(c, '\n' | '\r'));
    let shown: String = line.take(CHARACTERS_MAX).collect();
    let ellipsis = if shown.len() < text.len() { "…" } else { "" };
    shown.replace(location::is_invisible, "\u{FFFD}") + ellipsis
}
