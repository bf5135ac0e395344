//! What the two binary formats share: a document is a sequence of records, and each is read within
//! the [`Budget`].
//!
//! A document has no lines, so an error names the offset of its record. Nothing shows where the
//! next record begins, so every error ends the document. The exception is a whole statement that
//! fails only [`check_well_formed`](super::check_well_formed).
//!
//! No length or number in the input decides what is allocated: a string grows as its bytes arrive.

use super::budget::{Budget, Excess, FACT_BYTES};
use super::{Found, Invalid, PART_BYTES, Parser, Quad, fact_too_large};
use crate::convert::beginning;
use crate::{label, star};
use beam_wire::command::Builder;
use beam_wire::env::Size;
use beam_wire::term::{Term, TermError};
use std::io::{self, BufRead, Read};

/// A binary format.
pub(super) trait Layout: Send {
    /// Whether the document is complete.
    fn has_ended(&self, input: &mut Input) -> Result<bool, Fault>;

    /// Reads one record. Returns its fact, if it is a statement.
    fn record(&mut self, input: &mut Input) -> Result<Option<Quad>, Fault>;
}

pub(super) struct Records {
    /// The name of the format, for messages.
    name: &'static str,
    layout: Box<dyn Layout>,
    /// Whether a triple in a fact is a quoted one, and no triple term.
    is_rdf_star: bool,
    input: Input,
}

/// The bytes of a document.
pub(super) struct Input {
    bytes: Box<dyn BufRead + Send>,
    /// The bytes that were read.
    offset: u64,
    /// The memory of the record that is being read.
    pub record_bytes: usize,
    /// The memory of what earlier records have declared.
    pub declared_bytes: usize,
    budget: Budget,
}

/// Why a record cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum Fault {
    #[error("the document is cut off before its end")]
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
        if error.kind() == io::ErrorKind::UnexpectedEof {
            Fault::CutOff
        } else {
            Fault::Input(error)
        }
    }
}

pub(super) fn malformed<T>(message: impl Into<String>) -> Result<T, Fault> {
    Err(Fault::Malformed(message.into()))
}

impl Records {
    pub fn new(
        name: &'static str,
        layout: Box<dyn Layout>,
        is_rdf_star: bool,
        bytes: Box<dyn BufRead + Send>,
        budget: Budget,
    ) -> Records {
        Records {
            name,
            layout,
            is_rdf_star,
            input: Input { bytes, offset: 0, record_bytes: 0, declared_bytes: 0, budget },
        }
    }

    /// Checks the terms of a fact. In RDF-star, a triple becomes a reifier, unless
    /// `rdf:reifies` shows RDF 1.2.
    fn admit(&self, mut quad: Quad, repairs: &mut Vec<String>) -> Result<Quad, String> {
        let odd_terms = self.input.budget.odd_terms;
        quad.fact
            .iter_mut()
            .chain(&mut quad.graph)
            .try_for_each(|term| odd_terms.admit(term, repairs))?;
        if self.is_rdf_star {
            return star::replace_quoted(&mut quad.fact).map(|()| quad);
        }
        let mut fact = &quad.fact;
        while let [Term::Iri(_) | Term::Blank(_), _, Term::Triple(inner)] = fact {
            fact = inner;
        }
        if let Term::Triple(_) = fact[0] {
            return Err("only RDF-star has a triple as a subject: use the option rdf-star".into());
        }
        Ok(quad)
    }
}

impl Parser for Records {
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
        let mut found = Vec::new();
        let mut found_bytes = 0;
        while found_bytes < PART_BYTES {
            let (name, offset) = (self.name, self.input.offset);
            let placed = |message: String| format!("{name} at byte {offset}: {message}");
            let fatal = |fault: Fault| Invalid::fatal(None, placed(fault.to_string()));
            if self.layout.has_ended(&mut self.input).map_err(fatal)? {
                break;
            }

            self.input.record_bytes = 0;
            let Some(quad) = self.layout.record(&mut self.input).map_err(fatal)? else { continue };
            self.input.check(&quad).map_err(fatal)?;
            found_bytes += FACT_BYTES + self.input.record_bytes;

            let mut repairs = Vec::new();
            let admitted = self.admit(quad, &mut repairs);
            found.extend(
                repairs.into_iter().map(|repair| Err(Invalid::repaired(None, placed(repair)))),
            );
            found.push(admitted.map_err(|message| Invalid::skippable(None, placed(message))));
        }
        Ok((!found.is_empty()).then_some(found))
    }
}

/// A triple, if RDF-star allows its terms in their places.
pub(super) fn triple(terms: [Term; 3]) -> Result<[Term; 3], Fault> {
    if !matches!(terms[0], Term::Triple(_)) {
        terms[0].can_be_subject()?;
    }
    terms[1].can_be_predicate()?;
    Ok(terms)
}

impl Input {
    fn check(&self, quad: &Quad) -> Result<(), Fault> {
        quad.graph.as_ref().map(Term::can_be_graph).transpose()?;
        let bytes = Builder::bytes_of(&quad.fact, quad.graph.as_ref());
        if self.budget.sizes.is_exceeded(Size::FileFactBytes, bytes) {
            return malformed(fact_too_large(quad, bytes, &self.budget.sizes));
        }
        Ok(())
    }

    pub fn is_empty(&mut self) -> Result<bool, Fault> {
        Ok(self.bytes.fill_buf()?.is_empty())
    }

    pub fn byte(&mut self) -> Result<u8, Fault> {
        self.bytes().map(|[byte]| byte)
    }

    pub fn bytes<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        let mut bytes = [0; N];
        self.bytes.read_exact(&mut bytes)?;
        self.offset += N as u64;
        Ok(bytes)
    }

    /// A number of up to so many bits, with seven in each byte and the lowest first.
    pub fn leb128(&mut self, bits: usize) -> Result<u64, Fault> {
        let mut number = 0;
        for shift in (0..bits).step_by(7) {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        malformed(format!("a length or a number has more than {} bytes", bits.div_ceil(7)))
    }

    /// A string of so many bytes.
    pub fn utf8(&mut self, length: usize) -> Result<String, Fault> {
        self.reserve_string(length, 1)?;
        let mut string = String::from_utf8(self.take(length)?)
            .or_else(|_| malformed("a string is not valid in its charset"))?;
        string.shrink_to_fit();
        Ok(string)
    }

    /// A string of so many code units, with the upper byte first.
    pub fn utf16(&mut self, length: usize) -> Result<String, Fault> {
        // A code unit takes up to three bytes in UTF-8.
        self.reserve_string(length, 3)?;
        let bytes = self.take(2 * length)?;
        let units = bytes.as_chunks().0.iter().map(|unit| u16::from_be_bytes(*unit));
        let decoded: Result<String, _> = char::decode_utf16(units).collect();
        let mut string = decoded.or_else(|_| {
            malformed("a string has half of a surrogate pair, which is no character")
        })?;
        string.shrink_to_fit();
        Ok(string)
    }

    fn reserve_string(&mut self, length: usize, unit_bytes: usize) -> Result<(), Fault> {
        let limit = self.budget.sizes.get(Size::FileFactBytes);
        if length > limit {
            return malformed(format!(
                "a string has the length {length}; the limit of a fact is {limit} bytes"
            ));
        }
        self.reserve(unit_bytes * length)
    }

    fn take(&mut self, count: usize) -> Result<Vec<u8>, Fault> {
        let mut bytes = Vec::with_capacity(count.min(PART_BYTES));
        self.offset += self.bytes.by_ref().take(count as u64).read_to_end(&mut bytes)? as u64;
        if bytes.len() < count { Err(Fault::CutOff) } else { Ok(bytes) }
    }

    /// The blank node with a label of Java's, which may be any text.
    pub fn blank(&mut self, label: &str) -> Result<Term, Fault> {
        // An escaped label has two digits for each byte.
        self.reserve(2 * label.len())?;
        Ok(Term::Blank(label::from_foreign(label)))
    }

    /// Counts memory for the current record, before it is allocated. The record counts twice, for
    /// the buffers that decode it.
    pub fn reserve(&mut self, bytes: usize) -> Result<(), Fault> {
        self.record_bytes += bytes;
        let memory_max = self.budget.memory_max(0);
        let spent = match self.declared_bytes + 2 * self.record_bytes {
            held if held > memory_max => Err(Excess::Memory(memory_max)),
            _ => self.budget.spend(bytes),
        };
        spent.or_else(|excess| malformed(self.budget.refuse(excess, "record")))
    }
}
