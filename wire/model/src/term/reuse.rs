//! Decodes a term into the memory of another. A reader of many rows then allocates nothing for
//! each.

use super::{Direction, Term};
use crate::codec::{self, DecodeError};
use serde::Deserialize;

/// The beginning of an encoded [`Term`]. Its texts are not checked yet.
#[derive(Deserialize)]
enum Encoded<'a> {
    Iri(&'a [u8]),
    Blank(&'a [u8]),
    Literal(&'a [u8], &'a [u8]),
    LangLiteral(&'a [u8], &'a [u8], Option<Direction>),
    Triple,
}

impl Term {
    /// Decodes a term from the start of `bytes`, as [`codec::take`] does. It reuses the texts of a
    /// term that is no longer needed.
    ///
    /// # Errors
    /// If the bytes are malformed.
    #[inline]
    pub fn take_reusing(bytes: &[u8], old: Option<Term>) -> Result<(Term, &[u8]), DecodeError> {
        let (first, second) = match old {
            Some(Term::Iri(text) | Term::Blank(text)) => (text, String::new()),
            Some(Term::Literal { lexical, datatype }) => (lexical, datatype),
            Some(Term::LangLiteral { lexical, language, .. }) => (lexical, language),
            Some(Term::Triple(_)) | None => Default::default(),
        };
        let (encoded, rest) = codec::take_borrowed(bytes)?;
        let term = match encoded {
            Encoded::Iri(iri) => Term::Iri(refill(first, iri)?),
            Encoded::Blank(label) => Term::Blank(refill(first, label)?),
            Encoded::Literal(lexical, datatype) => Term::Literal {
                lexical: refill(first, lexical)?,
                datatype: refill(second, datatype)?,
            },
            Encoded::LangLiteral(lexical, language, direction) => Term::LangLiteral {
                lexical: refill(first, lexical)?,
                language: refill(second, language)?,
                direction,
            },
            Encoded::Triple => return codec::take(bytes),
        };
        Ok((term, rest))
    }
}

#[inline]
fn refill(mut text: String, bytes: &[u8]) -> Result<String, DecodeError> {
    // Datatypes, predicates and subjects often repeat, and comparing is quicker than checking.
    if text.as_bytes() != bytes {
        let malformed = |error: std::str::Utf8Error| DecodeError::Malformed {
            what: "Term",
            why: error.to_string(),
        };
        std::str::from_utf8(bytes).map_err(malformed)?.clone_into(&mut text);
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_term_is_decoded_into_any_other_and_damage_is_found_as_without_one() {
        let iri = || Term::Iri("x:y".into());
        let terms = [
            iri(),
            Term::Blank("x:y".into()),
            Term::string(""),
            Term::string("a longer text, with é"),
            Term::LangLiteral {
                lexical: "t".into(),
                language: "ar".into(),
                direction: Some(Direction::Rtl),
            },
            Term::LangLiteral { lexical: "t".into(), language: "en".into(), direction: None },
            Term::Triple(Box::new([iri(), iri(), Term::string("o")])),
        ];
        for (term, old) in terms.iter().flat_map(|term| terms.iter().map(move |old| (term, old))) {
            let bytes = [codec::encode(term), vec![7]].concat();
            assert_eq!(Term::take_reusing(&bytes, Some(old.clone())), Ok((term.clone(), &[7][..])));
            for (at, flipped) in (0..bytes.len()).flat_map(|at| [(at, 1), (at, 4), (at, 0x80)]) {
                let mut damaged = bytes.clone();
                damaged[at] ^= flipped;
                assert_eq!(
                    Term::take_reusing(&damaged, Some(old.clone())).ok(),
                    codec::take(&damaged).ok()
                );
            }
        }
    }
}
