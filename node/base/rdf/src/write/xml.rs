//! What XML demands of any text in it.

use super::WriteError;
use beam_wire::Term;
use std::io::{self, Write};

/// Writes each carriage return in XML as a reference: readers turn a plain one into a line feed
/// (XML 1.0, 2.11).
pub(super) struct Escaping<W> {
    pub output: W,
    pub is_xml: bool,
}

impl<W: Write> Write for Escaping<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while self.is_xml
            && let Some(at) = memchr::memchr(b'\r', bytes)
        {
            self.output.write_all(&bytes[..at])?;
            self.output.write_all(b"&#13;")?;
            bytes = &bytes[at + 1..];
        }
        self.output.write_all(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

/// XML 1.0 has no way to write most control characters.
pub(super) fn check_xml(term: &Term) -> Result<(), WriteError> {
    let is_forbidden = |c: &char| {
        matches!(
            c,
            '\0'..='\x08' | '\x0B' | '\x0C' | '\x0E'..='\x1F' | '\u{FFFE}' | '\u{FFFF}'
        )
    };
    let check = |what: &str, text: &str| match text.chars().find(is_forbidden) {
        Some(c) => Err(WriteError::Row(format!(
            "{what} has the character U+{:04X}, which XML does not allow",
            c as u32
        ))),
        None => Ok(()),
    };
    match term {
        Term::Iri(iri) => check("an IRI", iri),
        Term::Literal { lexical, datatype } => {
            check("a literal", lexical).and_then(|()| check("an IRI", datatype))
        }
        Term::LangLiteral { lexical, .. } => check("a literal", lexical),
        Term::Triple(parts) => parts.iter().try_for_each(check_xml),
        Term::Blank(_) => Ok(()),
    }
}
