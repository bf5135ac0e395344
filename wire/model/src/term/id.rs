//! The 17 bytes of a [`TermId`]. `docs/internals/wire.md` specifies them. They can never change,
//! because they are the keys on the disks of all views and determine the partition of each fact.

use super::{Direction, Term, XSD, XSD_STRING, inline};
use crate::set_hash::hash_parts;
use crate::space::Point;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The id of a term: a type byte, then the value if it fits into 16 bytes, or else the first 16
/// bytes of a hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TermId(pub [u8; 17]);

/// The order of the bytes. Views sort and search ids all the time, and the derived comparison would
/// call `memcmp`.
impl Ord for TermId {
    #[inline]
    fn cmp(&self, other: &TermId) -> std::cmp::Ordering {
        let ([a @ .., last_a], [b @ .., last_b]) = (self.0, other.0);
        u128::from_be_bytes(a).cmp(&u128::from_be_bytes(b)).then(last_a.cmp(&last_b))
    }
}

impl PartialOrd for TermId {
    #[inline]
    fn partial_cmp(&self, other: &TermId) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

pub(super) const IRI: u8 = 0x01;
pub(super) const BLANK: u8 = 0x02;
pub(super) const TRIPLE: u8 = 0x03;
/// A literal of a datatype that has no type byte of its own.
pub(super) const OTHER: u8 = 0x04;
pub(super) const LTR: u8 = 0x05;
pub(super) const RTL: u8 = 0x06;
/// From here on, type bytes come in pairs: the even one for inline values, and the odd one after it
/// for hashes of values that do not fit or are not in canonical form.
pub(super) const STRING: u8 = 0x10;
pub(super) const LANG: u8 = 0x12;
pub(super) const BOOLEAN: u8 = 0x14;
pub(super) const INTEGER: u8 = 0x16;
pub(super) const DECIMAL: u8 = 0x18;
pub(super) const FLOAT: u8 = 0x1a;
pub(super) const DOUBLE: u8 = 0x1c;
pub(super) const DATE_TIME: u8 = 0x1e;
pub(super) const DATE: u8 = 0x20;
pub(super) const YEAR_MONTH: u8 = 0x22;
pub(super) const YEAR: u8 = 0x24;
pub(super) const NON_POSITIVE_INTEGER: u8 = 0x30;
pub(super) const NEGATIVE_INTEGER: u8 = 0x32;
pub(super) const LONG: u8 = 0x34;
pub(super) const INT: u8 = 0x36;
pub(super) const SHORT: u8 = 0x38;
pub(super) const BYTE: u8 = 0x3a;
pub(super) const NON_NEGATIVE_INTEGER: u8 = 0x3c;
pub(super) const UNSIGNED_LONG: u8 = 0x3e;
pub(super) const UNSIGNED_INT: u8 = 0x40;
pub(super) const UNSIGNED_SHORT: u8 = 0x42;
pub(super) const UNSIGNED_BYTE: u8 = 0x44;
pub(super) const POSITIVE_INTEGER: u8 = 0x46;
/// All type bytes are below this.
pub(super) const END: u8 = 0x48;

/// Datatypes with a type byte, by their name in the XML Schema namespace.
pub(super) const DATATYPES: [(u8, &str); 22] = [
    (STRING, "string"),
    (BOOLEAN, "boolean"),
    (INTEGER, "integer"),
    (DECIMAL, "decimal"),
    (FLOAT, "float"),
    (DOUBLE, "double"),
    (DATE_TIME, "dateTime"),
    (DATE, "date"),
    (YEAR_MONTH, "gYearMonth"),
    (YEAR, "gYear"),
    (NON_POSITIVE_INTEGER, "nonPositiveInteger"),
    (NEGATIVE_INTEGER, "negativeInteger"),
    (LONG, "long"),
    (INT, "int"),
    (SHORT, "short"),
    (BYTE, "byte"),
    (NON_NEGATIVE_INTEGER, "nonNegativeInteger"),
    (UNSIGNED_LONG, "unsignedLong"),
    (UNSIGNED_INT, "unsignedInt"),
    (UNSIGNED_SHORT, "unsignedShort"),
    (UNSIGNED_BYTE, "unsignedByte"),
    (POSITIVE_INTEGER, "positiveInteger"),
];

impl TermId {
    /// The default graph. No term has this id.
    pub const DEFAULT_GRAPH: TermId = TermId([0; 17]);

    /// The id of a term. It is the same on every node and in every release.
    pub fn of(term: &Term) -> TermId {
        match term {
            Term::Iri(iri) => hashed(IRI, &[iri.as_bytes()]),
            Term::Blank(label) => hashed(BLANK, &[label.as_bytes()]),
            Term::Literal { lexical, datatype } => literal(lexical, datatype),
            Term::LangLiteral { lexical, language, direction } => {
                let kind = match direction {
                    None => LANG,
                    Some(Direction::Ltr) => LTR,
                    Some(Direction::Rtl) => RTL,
                };
                match inline::language_string(lexical, language) {
                    Some(value) if kind == LANG => whole(LANG, value),
                    _ => {
                        let kind = if kind == LANG { LANG + 1 } else { kind };
                        hashed(kind, &[&length(language), language.as_bytes(), lexical.as_bytes()])
                    }
                }
            }
            Term::Triple(parts) => TermId::of_triple(parts.each_ref().map(TermId::of)),
        }
    }

    /// The id of a triple term, from those of its subject, predicate and object.
    pub fn of_triple([subject, predicate, object]: [TermId; 3]) -> TermId {
        hashed(TRIPLE, &[&subject.0, &predicate.0, &object.0])
    }

    /// The term, if the id contains its whole value. `TermId::of(term).inline()` is either exactly
    /// `term` or none. Invalid ids give none.
    pub fn inline(&self) -> Option<Term> {
        let (kind, value) = self.parts();
        if !(STRING..END).contains(&kind) || !kind.is_multiple_of(2) {
            return None;
        }
        let term = if kind == LANG {
            let (lexical, language) = inline::read_language_string(value)?;
            Term::LangLiteral { lexical, language, direction: None }
        } else {
            let (_, name) = DATATYPES.iter().find(|(byte, _)| *byte == kind)?;
            let lexical = if kind == STRING {
                inline::read_string(value)
            } else {
                inline::read(kind, value)
            }?;
            Term::Literal { lexical, datatype: format!("{XSD}{name}") }
        };
        (TermId::of(&term) == *self).then_some(term)
    }

    /// Appends the encoded term of a valid id, as [`TermId::inline`] returns it, but faster. False
    /// if the id contains none.
    pub fn encode_inline(&self, out: &mut Vec<u8>) -> bool {
        let mut put = |variant: u8, texts: [&[u8]; 2], end: &[u8]| {
            out.push(variant);
            for text in texts {
                out.push(text.len() as u8);
                out.extend_from_slice(text);
            }
            out.extend_from_slice(end);
            true
        };
        match self.parts() {
            (STRING, value) => put(2, [inline::unpadded(value), XSD_STRING.as_bytes()], &[]),
            (LANG, value) => inline::read_language(value).is_some_and(|letters| {
                put(3, [inline::unpadded(&value[..14]), inline::unpadded(&letters)], &[0])
            }),
            (kind, value) => {
                let Some(name) = self.datatype_name().filter(|_| self.is_inline()) else {
                    return false;
                };
                let Some(lexical) = inline::read(kind, value) else { return false };
                out.push(2);
                // The length is a varint. A double without an exponent has up to 330 digits.
                match lexical.len() {
                    short @ ..128 => out.push(short as u8),
                    long => out.extend([long as u8 | 0x80, (long >> 7) as u8]),
                }
                out.extend_from_slice(lexical.as_bytes());
                out.push((XSD.len() + name.len()) as u8);
                out.extend_from_slice(XSD.as_bytes());
                out.extend_from_slice(name.as_bytes());
                true
            }
        }
    }

    /// The point of the term, which determines its partition: the first 8 bytes of the BLAKE3 hash
    /// of the id, big-endian.
    pub fn point(&self) -> Point {
        let hash = blake3::hash(&self.0);
        let (first, _) = hash.as_bytes().split_first_chunk().expect("a hash has 32 bytes");
        Point(u64::from_be_bytes(*first))
    }

    /// Whether the id contains the whole value, so that no look-up in the term dictionary is
    /// needed.
    #[inline]
    pub fn is_inline(&self) -> bool {
        (STRING..END).contains(&self.0[0]) && self.0[0].is_multiple_of(2)
    }

    /// Whether this is the id of an IRI.
    #[inline]
    pub fn is_iri(&self) -> bool {
        self.0[0] == IRI
    }

    /// Whether this is the id of a blank node.
    #[inline]
    pub fn is_blank(&self) -> bool {
        self.0[0] == BLANK
    }

    /// Whether this is the id of a triple term.
    #[inline]
    pub fn is_triple(&self) -> bool {
        self.0[0] == TRIPLE
    }

    /// Whether this is the id of a literal.
    #[inline]
    pub fn is_literal(&self) -> bool {
        (OTHER..END).contains(&self.0[0])
    }

    /// Whether a term can have this id.
    pub fn is_valid(&self) -> bool {
        if self.is_inline() {
            self.inline().is_some()
        } else {
            (IRI..=RTL).contains(&self.0[0]) || self.is_literal()
        }
    }

    #[inline]
    pub(super) fn parts(&self) -> (u8, &[u8; 16]) {
        let (kind, value) = self.0.split_first().expect("17 bytes");
        (*kind, value.try_into().expect("16 bytes follow the type byte"))
    }
}

impl fmt::Display for TermId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

fn literal(lexical: &str, datatype: &str) -> TermId {
    if datatype == XSD_STRING {
        return match inline::string(lexical) {
            Some(value) => whole(STRING, value),
            None => hashed(STRING + 1, &[lexical.as_bytes()]),
        };
    }
    let own =
        datatype.strip_prefix(XSD).and_then(|name| DATATYPES.iter().find(|(_, n)| *n == name));
    match own {
        Some((kind, _)) => match inline::write(*kind, lexical) {
            Some(value) => whole(*kind, value),
            None => hashed(*kind + 1, &[lexical.as_bytes()]),
        },
        None => hashed(OTHER, &[&length(datatype), datatype.as_bytes(), lexical.as_bytes()]),
    }
}

#[inline]
pub(super) fn whole(kind: u8, value: [u8; 16]) -> TermId {
    let mut id = [kind; 17];
    id[1..].copy_from_slice(&value);
    TermId(id)
}

/// Includes the type byte in the hash, so that terms of different kinds have different hashes.
fn hashed(kind: u8, parts: &[&[u8]]) -> TermId {
    whole(kind, *hash_parts(kind, parts).as_bytes().first_chunk().expect("a hash has 32 bytes"))
}

/// The length prefix of a string that another one follows.
fn length(text: &str) -> [u8; 8] {
    (text.len() as u64).to_le_bytes()
}

#[cfg(test)]
mod tests;
