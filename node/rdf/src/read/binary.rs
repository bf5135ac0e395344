//! Reads RDF4J's [binary RDF](crate::binary), in versions 1 and 2.
//!
//! A document has no lines, so an error names the offset of its record. Nothing shows where the next record begins, so every error
//! ends the document. The exception is a whole statement that fails only [`check_well_formed`](super::check_well_formed).
//!
//! No length or number in the input decides what is allocated. A string grows as its bytes arrive, the declared values are in a map,
//! and all of them count against the [`Budget`].

use super::budget::{Budget, Excess, FACT_BYTES};
use super::nesting::depth_of;
use super::{Found, Invalid, PART_BYTES, Parser, Progress, Quad, fact_too_large};
use crate::binary::{MAGIC, record, value};
use crate::convert::beginning;
use crate::{label, star};
use beam_wire::command::Builder;
use beam_wire::env::Size;
use beam_wire::term::{DEPTH_MAX, Term, TermError, XSD_STRING};
use std::collections::BTreeMap;
use std::io::{self, BufRead, Read};

/// The bytes that [`is_binary`] needs.
pub(super) const HEAD_BYTES: u64 = 5;

/// The memory of a declared value without its strings: its place in a node of the map that is half full.
const DECLARATION_BYTES: usize = 4 * size_of::<Term>();

/// Whether a document with these first bytes is binary RDF. No text has the zero byte that begins the version.
pub(super) fn is_binary(head: &[u8]) -> bool {
    head.strip_prefix(MAGIC).is_some_and(|rest| rest.first() == Some(&0))
}

pub(super) struct Binary<R> {
    input: R,
    /// The bytes that were read.
    offset: u64,
    state: State,
    declared: BTreeMap<u32, Declared>,
    declared_bytes: usize,
    /// The memory of the record that is being read.
    record_bytes: usize,
    budget: Budget,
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

/// Why a record cannot be read.
#[derive(Debug, thiserror::Error)]
enum Fault {
    #[error("the document is cut off: it ends without the record that marks its end")]
    CutOff,
    #[error("reading failed: {0}")]
    Input(io::Error),
    #[error("{0}")]
    Malformed(String),
    #[error("{}", beginning(&.0.to_string()))]
    Term(#[from] TermError),
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Fault {
        if error.kind() == io::ErrorKind::UnexpectedEof { Fault::CutOff } else { Fault::Input(error) }
    }
}

fn malformed<T>(message: impl Into<String>) -> Result<T, Fault> {
    Err(Fault::Malformed(message.into()))
}

impl<R: BufRead + Send> Parser for Binary<R> {
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
        let mut found = Vec::new();
        let mut found_bytes = 0;
        while self.state != State::Ended && found_bytes < PART_BYTES {
            let offset = self.offset;
            let placed = |message: String| format!("binary RDF at byte {offset}: {message}");
            if let Some(quad) = self.record().map_err(|fault| Invalid::fatal(None, placed(fault.to_string())))? {
                found_bytes += FACT_BYTES + self.record_bytes;
                let mut repairs = Vec::new();
                let admitted = self.admit(quad, &mut repairs);
                found.extend(repairs.into_iter().map(|repair| Err(Invalid::repaired(None, placed(repair)))));
                found.push(admitted.map_err(|message| Invalid::skippable(None, placed(message))));
            }
        }
        Ok((!found.is_empty()).then_some(found))
    }
}

impl<R: BufRead> Binary<R> {
    pub(super) fn new(input: R, budget: Budget, progress: Progress) -> Binary<R> {
        let declared = BTreeMap::new();
        Binary {
            input,
            offset: 0,
            state: State::Header,
            declared,
            declared_bytes: 0,
            record_bytes: 0,
            budget,
            progress,
        }
    }

    /// Checks the terms of a fact. This format is RDF-star, so its triples become reifiers, unless `rdf:reifies` shows RDF 1.2.
    fn admit(&self, mut quad: Quad, repairs: &mut Vec<String>) -> Result<Quad, String> {
        quad.fact.iter_mut().chain(&mut quad.graph).try_for_each(|term| self.budget.odd_terms.admit(term, repairs))?;
        star::replace_quoted(&mut quad.fact).map(|()| quad)
    }

    /// Reads the header or one record. Returns its fact, if it is a statement.
    fn record(&mut self) -> Result<Option<Quad>, Fault> {
        self.record_bytes = 0;
        let State::Records(version) = self.state else {
            self.state = State::Records(self.header()?);
            return Ok(None);
        };
        match self.byte()? {
            record::STATEMENT => return self.statement(version).map(Some),
            record::DECLARATION => self.declare(version)?,
            record::NAMESPACE => {
                let name = self.string(version)?;
                let namespace = self.string(version)?;
                self.progress.found_prefix(&name, &namespace);
            }
            record::COMMENT => drop(self.string(version)?),
            record::END if self.input.fill_buf()?.is_empty() => self.state = State::Ended,
            record::END => return malformed("more bytes follow the end of the document: send each document by itself"),
            kind => return malformed(format!("{kind} is no kind of record")),
        }
        Ok(None)
    }

    fn header(&mut self) -> Result<Version, Fault> {
        if self.bytes()? != *MAGIC {
            return malformed("the document does not begin with `BRDF`");
        }
        match u32::from_be_bytes(self.bytes()?) {
            1 => Ok(Version::One),
            2 => match self.string(Version::Two)? {
                charset if charset.eq_ignore_ascii_case("UTF-8") => Ok(Version::Two),
                charset => malformed(format!(
                    "the charset is {:?}: leave the writer's charset at its default",
                    beginning(&charset)
                )),
            },
            other => malformed(format!("the document has version {other}: write it in version 1 or 2")),
        }
    }

    fn statement(&mut self, version: Version) -> Result<Quad, Fault> {
        let fact = self.triple(version, DEPTH_MAX)?;
        let graph = self.value(version, 0)?;
        graph.as_ref().map(Term::can_be_graph).transpose()?;

        let quad = Quad { fact, graph };
        let bytes = Builder::bytes_of(&quad.fact, quad.graph.as_ref());
        if self.budget.sizes.is_exceeded(Size::FileFactBytes, bytes) {
            return malformed(fact_too_large(&quad, bytes, &self.budget.sizes));
        }
        Ok(quad)
    }

    fn declare(&mut self, version: Version) -> Result<(), Fault> {
        let number = self.number(version)?;
        self.reserve(DECLARATION_BYTES)?;
        let term = self.term(version, DEPTH_MAX)?;

        let replaced = self.declared.insert(number, Declared { term, bytes: self.record_bytes });
        self.declared_bytes += self.record_bytes;
        self.declared_bytes -= replaced.map_or(0, |replaced| replaced.bytes);
        Ok(())
    }

    /// `depth` is the number of triple terms that may still be nested.
    fn triple(&mut self, version: Version, depth: usize) -> Result<[Term; 3], Fault> {
        let subject = self.term(version, depth)?;
        if !matches!(subject, Term::Triple(_)) {
            subject.can_be_subject()?;
        }
        let predicate = self.term(version, depth)?;
        predicate.can_be_predicate()?;
        Ok([subject, predicate, self.term(version, depth)?])
    }

    fn term(&mut self, version: Version, depth: usize) -> Result<Term, Fault> {
        self.value(version, depth)?.map_or_else(|| malformed("only the graph of a statement may be null"), Ok)
    }

    /// A valid term; none for null.
    fn value(&mut self, version: Version, depth: usize) -> Result<Option<Term>, Fault> {
        let term = match self.byte()? {
            value::NULL => return Ok(None),
            value::REFERENCE => return self.reference(version, depth).map(Some),
            value::TRIPLE => {
                let depth = depth.checked_sub(1).ok_or(TermError::Depth)?;
                self.reserve(size_of::<[Term; 3]>())?;
                return Ok(Some(Term::Triple(Box::new(self.triple(version, depth)?))));
            }
            value::IRI => Term::Iri(self.string(version)?),
            value::BLANK => {
                let foreign = self.string(version)?;
                // An escaped label has two digits for each byte.
                self.reserve(2 * foreign.len())?;
                Term::Blank(label::from_foreign(&foreign))
            }
            value::STRING => {
                self.reserve(XSD_STRING.len())?;
                Term::string(self.string(version)?)
            }
            value::LANGUAGE_STRING => {
                let lexical = self.string(version)?;
                let mut language = self.string(version)?;
                language.make_ascii_lowercase();
                Term::LangLiteral { lexical, language, direction: None }
            }
            value::TYPED_LITERAL => Term::Literal { lexical: self.string(version)?, datatype: self.string(version)? },
            kind => return malformed(format!("{kind} is no kind of value")),
        };
        term.check()?;
        Ok(Some(term))
    }

    fn reference(&mut self, version: Version, depth: usize) -> Result<Term, Fault> {
        let number = self.number(version)?;
        let Some(declared) = self.declared.get(&number) else {
            return malformed(format!("the value {number} is used before it is declared"));
        };
        if depth_of(&declared.term) > depth {
            return Err(TermError::Depth.into());
        }
        self.reserve(declared.bytes - DECLARATION_BYTES)?;
        Ok(self.declared[&number].term.clone())
    }

    fn string(&mut self, version: Version) -> Result<String, Fault> {
        let length = self.number(version)? as usize;
        if length > self.budget.sizes.get(Size::FileFactBytes) {
            let limit = self.budget.sizes.get(Size::FileFactBytes);
            return malformed(format!("a string has the length {length}; the limit of a fact is {limit} bytes"));
        }
        let count = if version == Version::One { 2 * length } else { length };
        // A code unit of UTF-16 takes up to three bytes in UTF-8.
        self.reserve(if version == Version::One { 3 * length } else { length })?;

        let mut bytes = Vec::with_capacity(count.min(PART_BYTES));
        self.offset += self.input.by_ref().take(count as u64).read_to_end(&mut bytes)? as u64;
        if bytes.len() < count {
            return Err(Fault::CutOff);
        }
        let mut string = match version {
            Version::One => {
                let units = bytes.as_chunks().0.iter().map(|unit| u16::from_be_bytes(*unit));
                let decoded: Result<String, _> = char::decode_utf16(units).collect();
                decoded.or_else(|_| malformed("a string has half of a surrogate pair, which is no character"))?
            }
            Version::Two => String::from_utf8(bytes).or_else(|_| malformed("a string is not valid in its charset"))?,
        };
        string.shrink_to_fit();
        Ok(string)
    }

    /// A length or the number of a value. Java writes them as signed numbers of 32 bits.
    fn number(&mut self, version: Version) -> Result<u32, Fault> {
        let number = match version {
            Version::One => u32::from_be_bytes(self.bytes()?).into(),
            Version::Two => self.leb128()?,
        };
        if number > i32::MAX as u64 { malformed("a length or a number is negative") } else { Ok(number as u32) }
    }

    fn leb128(&mut self) -> Result<u64, Fault> {
        let mut number = 0;
        for shift in (0..32).step_by(7) {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        malformed("a length or a number has more than five bytes")
    }

    fn byte(&mut self) -> Result<u8, Fault> {
        self.bytes().map(|[byte]| byte)
    }

    fn bytes<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        let mut bytes = [0; N];
        self.input.read_exact(&mut bytes)?;
        self.offset += N as u64;
        Ok(bytes)
    }

    /// Counts memory for the current record, before it is allocated. The record counts twice, for the buffers that decode it.
    fn reserve(&mut self, bytes: usize) -> Result<(), Fault> {
        self.record_bytes += bytes;
        let memory_max = self.budget.memory_max(0);
        let spent = match self.declared_bytes + 2 * self.record_bytes {
            held if held > memory_max => Err(Excess::Memory(memory_max)),
            _ => self.budget.spend(bytes),
        };
        spent.or_else(|excess| malformed(self.budget.refuse(excess, "record")))
    }
}

#[cfg(test)]
mod tests;
