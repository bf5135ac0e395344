//! The values of literals whose ids are hashes.

use super::Scalar;
use crate::rows::terms::borrow;
use beam_wire::TermId;
use oxrdf::TermRef;

/// A longer encoded literal is left to `beam-functions`, which counts the work of parsing it.
const PARSED_BYTES_MAX: usize = 128;

pub fn parse(encoded: &[u8]) -> Scalar {
    Some(encoded)
        .filter(|bytes| bytes.len() <= PARSED_BYTES_MAX)
        .and_then(borrow)
        .map_or(Scalar::Unknown, Scalar::of_literal)
}

/// What a view remembers of a literal whose id is a hash: its language, or the canonical form of
/// its value.
pub fn digest(encoded: &[u8]) -> Option<TermId> {
    let TermRef::Literal(literal) = borrow(encoded)? else { return None };
    literal.language().map_or_else(|| parse(encoded).id(), TermId::of_text)
}
