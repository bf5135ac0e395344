//! Reads the graphs of [RDF Thrift](crate::thrift), as [records](super::records).
//!
//! The crate `thrift` allocates whatever a length asks for, and knows no offsets. Jena writes the
//! fields of a struct in the order of its schema, and no other order is read.

use super::records::{self, Fault, Input, Layout, malformed};
use super::{Progress, Quad};
use crate::convert::beginning;
use crate::tdb2::java_text;
use crate::thrift::{STOP, kind, literal, row, term};
use beam_wire::term::{DEPTH_MAX, Direction, Term, TermError, XSD, XSD_STRING};
use std::collections::BTreeMap;

/// The memory of a prefix without its strings: its place in a node of the map that is half full.
const PREFIX_BYTES: usize = 4 * size_of::<String>();

/// Jena sends a decimal as two numbers only if they are short.
const SCALE_MAX: u64 = 1000;

pub(super) struct Thrift {
    prefixes: BTreeMap<String, String>,
    progress: Progress,
}

/// The number and the type of a field.
type Field = (u8, u8);

/// Reads one record.
struct Reader<'a> {
    input: &'a mut Input,
    prefixes: &'a BTreeMap<String, String>,
}

impl Thrift {
    pub(super) fn new(progress: Progress) -> Thrift {
        Thrift { prefixes: BTreeMap::new(), progress }
    }
}

impl Layout for Thrift {
    fn has_ended(&self, input: &mut Input) -> Result<bool, Fault> {
        input.is_empty()
    }

    fn record(&mut self, input: &mut Input) -> Result<Option<Quad>, Fault> {
        let mut reader = Reader { input, prefixes: &self.prefixes };
        let quad = match reader.field(0)? {
            Some((row::TRIPLE | row::QUAD, kind::STRUCT)) => reader.quad()?,
            Some((row::PREFIX, kind::STRUCT)) => {
                let [name, namespace] = reader.strings()?;
                reader.stop()?;
                input.reserve(PREFIX_BYTES)?;
                self.progress.found_prefix(&name, &namespace);
                input.declared_bytes += input.record_bytes;
                self.prefixes.insert(name, namespace);
                return Ok(None);
            }
            _ => return malformed("a prefix, a triple or a quad is expected"),
        };
        reader.stop().map(|()| Some(quad))
    }
}

impl Reader<'_> {
    fn quad(&mut self) -> Result<Quad, Fault> {
        let fact = self.triple(DEPTH_MAX)?;
        let graph = match self.field(3)? {
            None => return Ok(Quad { fact, graph: None }),
            Some((4, kind::STRUCT)) => self.term(0)?,
            Some(field) => return unexpected(field),
        };
        self.stop()?;
        // Jena has a second name for the default graph of a parsed file.
        let is_default = matches!(&graph, Term::Iri(iri) if iri == "urn:x-arq:DefaultGraphNode");
        Ok(Quad { fact, graph: (!is_default).then_some(graph) })
    }

    /// Reads three fields. `depth` is the number of triple terms that may still be nested.
    fn triple(&mut self, depth: usize) -> Result<[Term; 3], Fault> {
        let mut part = |number| self.expect((number, kind::STRUCT)).and_then(|()| self.term(depth));
        records::triple([part(1)?, part(2)?, part(3)?])
    }

    fn term(&mut self, depth: usize) -> Result<Term, Fault> {
        let typed = |lexical, name| Term::Literal { lexical, datatype: format!("{XSD}{name}") };
        self.input.reserve(XSD_STRING.len())?;
        let term = match self.field(0)? {
            Some((term::TRIPLE, kind::STRUCT)) => {
                self.input.reserve(size_of::<[Term; 3]>())?;
                let triple = self.triple(depth.checked_sub(1).ok_or(TermError::Depth)?)?;
                self.stop()?;
                return self.stop().map(|()| Term::Triple(Box::new(triple)));
            }
            Some((term::IRI, kind::STRUCT)) => self.strings().map(|[iri]| Term::Iri(iri))?,
            Some((term::BLANK, kind::STRUCT)) => {
                self.strings().and_then(|[label]| self.input.blank(&label))?
            }
            Some((term::LITERAL, kind::STRUCT)) => self.literal()?,
            Some((term::PREFIXED_NAME, kind::STRUCT)) => Term::Iri(self.prefixed_name()?),
            Some((term::INTEGER, kind::I64)) => typed(self.integer()?.to_string(), "integer"),
            Some((term::DOUBLE, kind::DOUBLE)) => {
                typed(java_text(f64::from_le_bytes(self.input.bytes()?)), "double")
            }
            Some((term::DECIMAL, kind::STRUCT)) => typed(self.decimal()?, "decimal"),
            _ => return malformed("a term of RDF is expected"),
        };
        term.check()?;
        self.stop().map(|()| term)
    }

    fn literal(&mut self) -> Result<Term, Fault> {
        self.expect((literal::LEXICAL, kind::STRING))?;
        let lexical = self.string()?;
        let (mut language, mut datatype, mut direction) = (String::new(), None, None);
        let mut last = literal::LEXICAL;
        while let Some(field) = self.field(last)? {
            match field {
                (literal::LANGUAGE, kind::STRING) => language = self.string()?.to_ascii_lowercase(),
                (literal::DATATYPE, kind::STRING) => datatype = Some(self.string()?),
                (literal::PREFIXED_DATATYPE, kind::STRUCT) => {
                    datatype = Some(self.prefixed_name()?)
                }
                (literal::DIRECTION, kind::STRING) => direction = self.direction()?,
                _ => return unexpected(field),
            }
            last = field.0;
        }
        Ok(match language.is_empty() {
            true => Term::Literal {
                lexical,
                datatype: datatype.unwrap_or_else(|| XSD_STRING.to_owned()),
            },
            false => Term::LangLiteral { lexical, language, direction },
        })
    }

    fn direction(&mut self) -> Result<Option<Direction>, Fault> {
        match self.string()?.as_str() {
            "" => Ok(None),
            "ltr" => Ok(Some(Direction::Ltr)),
            "rtl" => Ok(Some(Direction::Rtl)),
            other => malformed(format!("{:?} is no base direction", beginning(other))),
        }
    }

    fn prefixed_name(&mut self) -> Result<String, Fault> {
        let [name, local] = self.strings()?;
        let Some(namespace) = self.prefixes.get(&name) else {
            return malformed(format!(
                "the prefix {:?} is used before it is declared",
                beginning(&name)
            ));
        };
        self.input.reserve(namespace.len() + local.len())?;
        Ok(format!("{namespace}{local}"))
    }

    /// A decimal is its digits, and how many of them follow the point.
    fn decimal(&mut self) -> Result<String, Fault> {
        let value = self.expect((1, kind::I64)).and_then(|()| self.integer())?;
        let scale = self.expect((2, kind::I32)).and_then(|()| self.integer())?;
        self.stop()?;
        if scale.unsigned_abs() > SCALE_MAX {
            return malformed(format!("a decimal has more than {SCALE_MAX} digits"));
        }

        let (sign, places) = (if value < 0 { "-" } else { "" }, scale.unsigned_abs() as usize);
        self.input.reserve(places)?;
        if scale <= 0 {
            return Ok(format!("{value}{}", "0".repeat(places)));
        }
        let digits = format!("{:0width$}", value.unsigned_abs(), width = places + 1);
        let (whole, fraction) = digits.split_at(digits.len() - places);
        Ok(format!("{sign}{whole}.{fraction}"))
    }

    /// Reads a struct whose fields are strings.
    fn strings<const N: usize>(&mut self) -> Result<[String; N], Fault> {
        let mut strings = [const { String::new() }; N];
        for (string, number) in strings.iter_mut().zip(1..) {
            self.expect((number, kind::STRING))?;
            *string = self.string()?;
        }
        self.stop().map(|()| strings)
    }

    fn string(&mut self) -> Result<String, Fault> {
        let length = self.input.leb128(32)?;
        self.input.utf8(length as usize)
    }

    /// The lowest bit is the sign.
    fn integer(&mut self) -> Result<i64, Fault> {
        self.input.leb128(64).map(|bits| (bits >> 1) as i64 ^ -((bits & 1) as i64))
    }

    /// Begins the field after the one with the number `last`. None at the end of the struct.
    fn field(&mut self, last: u8) -> Result<Option<Field>, Fault> {
        let head = self.input.byte()?;
        let number = match head >> 4 {
            _ if head == STOP => return Ok(None),
            0 => u8::try_from(self.integer()?)
                .or_else(|_| malformed("a field has no number that RDF Thrift knows"))?,
            difference => last + difference,
        };
        Ok(Some((number, head & 0xf)))
    }

    fn expect(&mut self, expected: Field) -> Result<(), Fault> {
        match self.field(expected.0 - 1)? {
            Some(field) if field == expected => Ok(()),
            Some(field) => unexpected(field),
            None => malformed(format!("a struct lacks its field {}", expected.0)),
        }
    }

    fn stop(&mut self) -> Result<(), Fault> {
        if self.input.byte()? == STOP {
            Ok(())
        } else {
            malformed("a struct has more fields than RDF Thrift allows")
        }
    }
}

fn unexpected<T>((number, kind): Field) -> Result<T, Fault> {
    malformed(format!("RDF Thrift has no field {number} of type {kind} here"))
}
