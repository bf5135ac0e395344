//! Reads RDF4J's [binary RDF](crate::binary), in versions 1 and 2, as [records](super::records).

use super::nesting::depth_of;
use super::records::{self, Fault, Input, Layout, malformed};
use super::{Progress, Quad};
use crate::binary::{MAGIC, record, value};
use crate::convert::beginning;
use beam_wire::term::{DEPTH_MAX, Term, TermError, XSD_STRING};
use std::collections::BTreeMap;

/// The bytes that [`is_binary`] needs.
pub(super) const HEAD_BYTES: u64 = 5;

/// The memory of a declared value without its strings: its place in a node of the map that is half
/// full.
const DECLARATION_BYTES: usize = 4 * size_of::<Term>();

/// Whether a document with these first bytes is binary RDF. No text has the zero byte that begins
/// the version.
pub(super) fn is_binary(head: &[u8]) -> bool {
    head.strip_prefix(MAGIC).is_some_and(|rest| rest.first() == Some(&0))
}

pub(super) struct Binary {
    state: State,
    declared: BTreeMap<u32, Declared>,
    progress: Progress,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Header,
    Records(Version),
    Ended,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    One,
    Two,
}

struct Declared {
    term: Term,
    bytes: usize,
}

/// Reads one record.
struct Reader<'a> {
    input: &'a mut Input,
    version: Version,
    declared: &'a mut BTreeMap<u32, Declared>,
}

impl Binary {
    pub(super) fn new(progress: Progress) -> Binary {
        Binary { state: State::Header, declared: BTreeMap::new(), progress }
    }
}

impl Layout for Binary {
    fn has_ended(&self, _: &mut Input) -> Result<bool, Fault> {
        Ok(self.state == State::Ended)
    }

    fn record(&mut self, input: &mut Input) -> Result<Option<Quad>, Fault> {
        let State::Records(version) = self.state else {
            self.state = State::Records(
                Reader { input, version: Version::Two, declared: &mut self.declared }.header()?,
            );
            return Ok(None);
        };
        let mut reader = Reader { input, version, declared: &mut self.declared };
        match reader.input.byte()? {
            record::STATEMENT => {
                return Ok(Some(Quad { fact: reader.triple(DEPTH_MAX)?, graph: reader.value(0)? }));
            }
            record::DECLARATION => reader.declare()?,
            record::NAMESPACE => self.progress.found_prefix(&reader.string()?, &reader.string()?),
            record::COMMENT => drop(reader.string()?),
            record::END if reader.input.is_empty()? => self.state = State::Ended,
            record::END => {
                return malformed(
                    "more bytes follow the end of the document: send each document by itself",
                );
            }
            kind => return malformed(format!("{kind} is no kind of record")),
        }
        Ok(None)
    }
}

impl Reader<'_> {
    fn header(&mut self) -> Result<Version, Fault> {
        if self.input.bytes()? != *MAGIC {
            return malformed("the document does not begin with `BRDF`");
        }
        match u32::from_be_bytes(self.input.bytes()?) {
            1 => Ok(Version::One),
            2 => match self.string()? {
                charset if charset.eq_ignore_ascii_case("UTF-8") => Ok(Version::Two),
                charset => malformed(format!(
                    "the charset is {:?}: leave the writer's charset at its default",
                    beginning(&charset)
                )),
            },
            other => {
                malformed(format!("the document has version {other}: write it in version 1 or 2"))
            }
        }
    }

    fn declare(&mut self) -> Result<(), Fault> {
        let number = self.number()?;
        self.input.reserve(DECLARATION_BYTES)?;
        let term = self.term(DEPTH_MAX)?;

        let replaced =
            self.declared.insert(number, Declared { term, bytes: self.input.record_bytes });
        self.input.declared_bytes += self.input.record_bytes;
        self.input.declared_bytes -= replaced.map_or(0, |replaced| replaced.bytes);
        Ok(())
    }

    /// `depth` is the number of triple terms that may still be nested.
    fn triple(&mut self, depth: usize) -> Result<[Term; 3], Fault> {
        records::triple([self.term(depth)?, self.term(depth)?, self.term(depth)?])
    }

    fn term(&mut self, depth: usize) -> Result<Term, Fault> {
        self.value(depth)?
            .map_or_else(|| malformed("only the graph of a statement may be null"), Ok)
    }

    /// A valid term; none for null.
    fn value(&mut self, depth: usize) -> Result<Option<Term>, Fault> {
        let term = match self.input.byte()? {
            value::NULL => return Ok(None),
            value::REFERENCE => return self.reference(depth).map(Some),
            value::TRIPLE => {
                let depth = depth.checked_sub(1).ok_or(TermError::Depth)?;
                self.input.reserve(size_of::<[Term; 3]>())?;
                return Ok(Some(Term::Triple(Box::new(self.triple(depth)?))));
            }
            value::IRI => Term::Iri(self.string()?),
            value::BLANK => {
                let label = self.string()?;
                self.input.blank(&label)?
            }
            value::STRING => {
                self.input.reserve(XSD_STRING.len())?;
                Term::string(self.string()?)
            }
            value::LANGUAGE_STRING => {
                let lexical = self.string()?;
                let mut language = self.string()?;
                language.make_ascii_lowercase();
                Term::LangLiteral { lexical, language, direction: None }
            }
            value::TYPED_LITERAL => {
                Term::Literal { lexical: self.string()?, datatype: self.string()? }
            }
            kind => return malformed(format!("{kind} is no kind of value")),
        };
        term.check()?;
        Ok(Some(term))
    }

    fn reference(&mut self, depth: usize) -> Result<Term, Fault> {
        let number = self.number()?;
        let Some(declared) = self.declared.get(&number) else {
            return malformed(format!("the value {number} is used before it is declared"));
        };
        if depth_of(&declared.term) > depth {
            return Err(TermError::Depth.into());
        }
        self.input.reserve(declared.bytes - DECLARATION_BYTES)?;
        Ok(declared.term.clone())
    }

    fn string(&mut self) -> Result<String, Fault> {
        let length = self.number()? as usize;
        match self.version {
            Version::One => self.input.utf16(length),
            Version::Two => self.input.utf8(length),
        }
    }

    /// A length or the number of a value. Java writes them as signed numbers of 32 bits.
    fn number(&mut self) -> Result<u32, Fault> {
        let number = match self.version {
            Version::One => u32::from_be_bytes(self.input.bytes()?).into(),
            Version::Two => self.input.leb128(32)?,
        };
        if number > i32::MAX as u64 {
            malformed("a length or a number is negative")
        } else {
            Ok(number as u32)
        }
    }
}

#[cfg(test)]
mod tests;
