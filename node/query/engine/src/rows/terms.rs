//! The terms of some ids, encoded as on the disk and on the wire.

use super::ids::Id;
use crate::{QueryError, Result};
use beam_rdf::convert::to_oxrdf;
use beam_wire::codec;
use foldhash::HashMap;
use oxrdf::vocab::xsd;
use oxrdf::{BlankNodeRef, LiteralRef, NamedNodeRef, Term, TermRef};
use std::ops::Range;

/// Encoded terms by their ids.
#[derive(Default)]
pub struct EncodedTerms {
    pub(crate) bytes: Vec<u8>,
    pub(crate) spans: HashMap<Id, Range<u32>>,
    bytes_max: usize,
}

impl EncodedTerms {
    /// An empty set that is full beyond so many bytes.
    pub(crate) fn within(bytes_max: usize) -> EncodedTerms {
        EncodedTerms { bytes_max, ..EncodedTerms::default() }
    }

    /// Adds an encoded term.
    pub fn add(&mut self, id: Id, term: &[u8]) {
        self.spans.insert(id, self.bytes.len() as u32..(self.bytes.len() + term.len()) as u32);
        self.bytes.extend_from_slice(term);
    }

    /// The size of its terms.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Whether it has too much. Fewer terms are then asked for.
    pub fn is_full(&self) -> bool {
        self.bytes.len() > self.bytes_max
    }

    #[inline]
    pub(crate) fn get(&self, id: Id) -> Option<&[u8]> {
        self.spans.get(&id).map(|span| &self.bytes[span.start as usize..span.end as usize])
    }

    pub(crate) fn term(&self, id: Id) -> Result<Term> {
        decode(self.get(id).ok_or_else(QueryError::term_missing)?)
    }
}

pub fn decode(encoded: &[u8]) -> Result<Term> {
    let term = borrow(encoded)
        .map(TermRef::into_owned)
        .or_else(|| to_oxrdf(&codec::decode(encoded).ok()?).ok());
    term.ok_or_else(QueryError::term_missing)
}

/// Reads an encoded term without copying it. None for triple terms and texts with a direction.
#[inline]
pub fn borrow(encoded: &[u8]) -> Option<TermRef<'_>> {
    let (variant, mut rest) = encoded.split_first()?;
    let text = str::from_utf8(take_text(&mut rest)?).ok()?;
    // The first variants of `beam_wire::Term`.
    Some(match (variant, take_text(&mut rest)) {
        (0, _) => NamedNodeRef::new_unchecked(text).into(),
        (1, _) => BlankNodeRef::new_unchecked(text).into(),
        (2, Some(kind)) if kind == xsd::STRING.as_str().as_bytes() => {
            LiteralRef::new_simple_literal(text).into()
        }
        (2, Some(kind)) => LiteralRef::new_typed_literal(
            text,
            NamedNodeRef::new_unchecked(str::from_utf8(kind).ok()?),
        )
        .into(),
        (3, Some(tag)) if rest == [0] => {
            LiteralRef::new_language_tagged_literal_unchecked(text, str::from_utf8(tag).ok()?)
                .into()
        }
        _ => return None,
    })
}

/// The UTF-8 of an encoded string, with or without a language. With `any`, also that of another
/// literal or an IRI.
#[inline]
pub fn lexical(encoded: &[u8], any: bool) -> Option<&[u8]> {
    let (variant, mut rest) = encoded.split_first()?;
    let text = take_text(&mut rest)?;
    let is_text = match variant {
        0 => any,
        2 => any || take_text(&mut rest)? == xsd::STRING.as_str().as_bytes(),
        _ => *variant == 3,
    };
    is_text.then_some(text)
}

#[inline]
fn take_text<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length;
    (length, *input) = match input.split_first()? {
        (short @ ..128, rest) => (usize::from(*short), rest),
        _ => codec::take(input).ok()?,
    };
    input.split_off(..length)
}
