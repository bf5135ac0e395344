//! RDF terms, and their ids of fixed size.
//!
//! A [`TermId`] has 17 bytes, which every node computes from the [`Term`], so that ids need no
//! central allocation. `id.rs` defines the bytes, and `inline.rs` how small values are stored in
//! the id itself. [`Term::check`] validates terms. Views reject entries by it, so its result must
//! never change: it does not depend on the definition of an IRI or language tag in another library.

mod family;
mod id;
mod inline;
mod reuse;
mod serial;
mod value;

pub use family::{Family, LOWEST_LITERAL};
pub use id::TermId;
pub use value::{InlineValue, Timestamp};

use serde::{Deserialize, Serialize};

/// An RDF 1.2 term.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub enum Term {
    /// An absolute IRI.
    Iri(String),
    /// A blank node. Its label is unique in the database.
    Blank(String),
    /// A literal with a datatype, which is `xsd:string` for simple literals.
    Literal {
        /// The lexical form, as written.
        lexical: String,
        /// The IRI of the datatype.
        datatype: String,
    },
    /// A literal with a language tag.
    LangLiteral {
        /// The lexical form, as written.
        lexical: String,
        /// The language tag, in lower case.
        language: String,
        /// RDF 1.2's base direction: `ltr` or `rtl`.
        direction: Option<Direction>,
    },
    /// A triple term: subject, predicate and object. Nested at most [`DEPTH_MAX`] deep.
    Triple(Box<[Term; 3]>),
}

/// The base direction of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Direction {
    /// Left to right.
    Ltr,
    /// Right to left.
    Rtl,
}

/// The maximum nesting depth of triple terms. A triple term without triple terms inside has
/// depth 1.
pub const DEPTH_MAX: usize = 64;

/// The namespace of XML Schema's datatypes.
pub const XSD: &str = "http://www.w3.org/2001/XMLSchema#";
/// The datatype of simple literals.
pub const XSD_STRING: &str = "http://www.w3.org/2001/XMLSchema#string";
const RDF_LANG_STRING: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#langString";
const RDF_DIR_LANG_STRING: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#dirLangString";

/// A term or fact is not valid RDF.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TermError {
    /// The IRI is invalid or relative.
    #[error(
        "invalid IRI {0:?}: it must be absolute, with a scheme, and without spaces or any of \
         <>\"{{}}|^`\\"
    )]
    Iri(String),
    /// The label of a blank node is invalid.
    #[error(
        "invalid blank node label {0:?}: use ASCII letters, digits and '_', and inside also '-' \
         and '.'"
    )]
    Blank(String),
    /// The language tag is invalid, or not in lower case.
    #[error(
        "invalid language tag {0:?}: use lower case, and parts of 1 to 8 characters, such as \
         \"en\" or \"de-ch\""
    )]
    Language(String),
    /// A literal with datatype `rdf:langString` or `rdf:dirLangString` has no language tag.
    #[error("a literal of datatype {0} needs a language tag")]
    NoLanguage(String),
    /// RDF does not allow this kind of term at this position.
    #[error("a {found} cannot be a {place}")]
    Place {
        /// The kind of term.
        found: &'static str,
        /// The position of the term.
        place: &'static str,
    },
    /// Triple terms are nested deeper than [`DEPTH_MAX`].
    #[error("triple terms are nested deeper than {DEPTH_MAX}")]
    Depth,
}

impl Term {
    /// A literal of datatype `xsd:string`.
    pub fn string(lexical: impl Into<String>) -> Term {
        Term::Literal { lexical: lexical.into(), datatype: XSD_STRING.into() }
    }

    /// Validates the term.
    ///
    /// # Errors
    /// If it is not valid RDF.
    pub fn check(&self) -> Result<(), TermError> {
        self.check_below(DEPTH_MAX)
    }

    fn check_below(&self, depth: usize) -> Result<(), TermError> {
        match self {
            Term::Iri(iri) if is_iri(iri) => Ok(()),
            Term::Iri(iri) => Err(TermError::Iri(iri.clone())),
            Term::Blank(label) if is_label(label) => Ok(()),
            Term::Blank(label) => Err(TermError::Blank(label.clone())),
            Term::Literal { datatype, .. }
                if datatype == RDF_LANG_STRING || datatype == RDF_DIR_LANG_STRING =>
            {
                Err(TermError::NoLanguage(datatype.clone()))
            }
            Term::Literal { datatype, .. } if is_iri(datatype) => Ok(()),
            Term::Literal { datatype, .. } => Err(TermError::Iri(datatype.clone())),
            Term::LangLiteral { language, .. } if is_language(language) => Ok(()),
            Term::LangLiteral { language, .. } => Err(TermError::Language(language.clone())),
            Term::Triple(parts) => {
                let depth = depth.checked_sub(1).ok_or(TermError::Depth)?;
                let [subject, predicate, object] = &**parts;
                subject.can_be_subject()?;
                predicate.can_be_predicate()?;
                [subject, predicate, object]
                    .into_iter()
                    .try_for_each(|part| part.check_below(depth))
            }
        }
    }

    /// Checks that the term can be a subject: an IRI or a blank node.
    ///
    /// # Errors
    /// [`TermError::Place`] if not.
    pub fn can_be_subject(&self) -> Result<(), TermError> {
        self.can_be("subject", matches!(self, Term::Iri(_) | Term::Blank(_)))
    }

    /// Checks that the term can be a predicate: an IRI.
    ///
    /// # Errors
    /// [`TermError::Place`] if not.
    pub fn can_be_predicate(&self) -> Result<(), TermError> {
        self.can_be("predicate", matches!(self, Term::Iri(_)))
    }

    /// Checks that the term can be the name of a graph: an IRI or a blank node.
    ///
    /// # Errors
    /// [`TermError::Place`] if not.
    pub fn can_be_graph(&self) -> Result<(), TermError> {
        self.can_be("graph", matches!(self, Term::Iri(_) | Term::Blank(_)))
    }

    fn can_be(&self, place: &'static str, allowed: bool) -> Result<(), TermError> {
        let found = match self {
            Term::Iri(_) => "IRI",
            Term::Blank(_) => "blank node",
            Term::Literal { .. } | Term::LangLiteral { .. } => "literal",
            Term::Triple(_) => "triple term",
        };
        if allowed { Ok(()) } else { Err(TermError::Place { found, place }) }
    }
}

/// Requires a scheme, a colon, and no character that `IRIREF` of N-Triples excludes. RFC 3987 is
/// stricter; this is enough to write the IRI in every RDF syntax.
fn is_iri(text: &str) -> bool {
    let bytes = text.as_bytes();
    let after_scheme =
        bytes.iter().find(|c| !c.is_ascii_alphanumeric() && !matches!(c, b'+' | b'-' | b'.'));
    let is_allowed = match bytes.last_chunk::<16>() {
        Some(last) => {
            bytes.as_chunks::<16>().0.iter().all(|chunk| are_in_iri(chunk)) && are_in_iri(last)
        }
        None => are_in_iri(bytes),
    };
    after_scheme == Some(&b':') && bytes[0].is_ascii_alphabetic() && is_allowed
}

/// Whether an IRI may have these bytes. Without branches, so that 16 are compared at once.
#[inline(always)]
fn are_in_iri(bytes: &[u8]) -> bool {
    // `<` and `>` differ in one bit, and so do `\` and `^`. `{`, `|` and `}` follow one another.
    let is_excluded = |c: u8| {
        (c <= b' ')
            | (c == b'"')
            | (c == b'`')
            | (c | 2 == b'>')
            | (c | 2 == b'^')
            | (c.wrapping_sub(b'{') < 3)
    };
    !bytes.iter().fold(false, |any, c| any | is_excluded(*c))
}

/// Whether the text is a valid label of a blank node: the ASCII part of `BLANK_NODE_LABEL` of
/// N-Triples.
pub fn is_label(text: &str) -> bool {
    let inner = |c: u8| c.is_ascii_alphanumeric() || matches!(c, b'_' | b'-' | b'.');
    text.bytes().all(inner)
        && !text.is_empty()
        && !text.starts_with(['-', '.'])
        && !text.ends_with('.')
}

/// `LANGTAG` of Turtle, in lower case, with the limit of 8 characters per part from BCP 47.
fn is_language(text: &str) -> bool {
    let mut parts = text.split('-');
    let fits = |part: &str| (1..=8).contains(&part.len());
    parts.next().is_some_and(|p| fits(p) && p.bytes().all(|c| c.is_ascii_lowercase()))
        && parts.all(|p| fits(p) && p.bytes().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lang(language: &str) -> Term {
        Term::LangLiteral { lexical: "x".into(), language: language.into(), direction: None }
    }

    #[test]
    fn each_excluded_character_is_found_anywhere_in_an_iri() {
        for (c, before) in ('\0'..'\u{100}').flat_map(|c| (0..40).map(move |before| (c, before))) {
            let iri = format!("x:{}{c}{}", "a".repeat(before), "b".repeat(before % 19));
            assert_eq!(is_iri(&iri), c > ' ' && !"<>\"{}|^`\\".contains(c), "{iri:?}");
        }
    }

    #[test]
    fn iris_are_absolute_and_valid_in_every_syntax() {
        for good in ["http://example.org/", "urn:x", "a:", "x+y-1.z:é", "http://例え.jp/%20"] {
            assert_eq!(Term::Iri(good.into()).check(), Ok(()), "{good}");
        }
        for bad in [
            "",
            ":",
            "a",
            "1:x",
            "/a:b",
            "http://a b",
            "x:<",
            "x:\"",
            "x:\\u0020",
            "x:\0",
            "x:\n",
            "x y:z",
        ] {
            assert_eq!(Term::Iri(bad.into()).check(), Err(TermError::Iri(bad.into())));
        }
    }

    #[test]
    fn language_tags_are_in_lower_case() {
        for good in ["en", "de-ch", "zh-hant-tw", "x-1a", "abcdefgh"] {
            assert_eq!(lang(good).check(), Ok(()));
        }
        for bad in ["", "EN", "en_US", "en-", "-en", "e1", "abcdefghi", "en-US", "é"] {
            assert_eq!(lang(bad).check(), Err(TermError::Language(bad.into())));
        }
        let no_language = Term::Literal { lexical: "x".into(), datatype: RDF_LANG_STRING.into() };
        assert!(matches!(no_language.check(), Err(TermError::NoLanguage(_))));
    }

    #[test]
    fn labels_are_valid_in_every_syntax() {
        for good in ["a", "0", "_", "a.b", "a-", "A_9"] {
            assert_eq!(Term::Blank(good.into()).check(), Ok(()));
        }
        for bad in ["", ".", "a.", "-a", "a b", "é", "a:b", "_:a"] {
            assert_eq!(Term::Blank(bad.into()).check(), Err(TermError::Blank(bad.into())));
        }
    }

    #[test]
    fn components_of_triple_terms_are_checked() {
        let iri = || Term::Iri("x:y".into());
        let triple = |s, p, o| Term::Triple(Box::new([s, p, o]));
        assert_eq!(
            triple(iri(), iri(), triple(Term::Blank("b".into()), iri(), lang("en"))).check(),
            Ok(())
        );
        let as_subject = triple(triple(iri(), iri(), iri()), iri(), iri());
        assert_eq!(
            as_subject.check(),
            Err(TermError::Place { found: "triple term", place: "subject" })
        );
        let as_predicate = triple(iri(), lang("en"), iri());
        assert_eq!(
            as_predicate.check(),
            Err(TermError::Place { found: "literal", place: "predicate" })
        );
    }

    #[test]
    fn triple_terms_nest_at_most_64_deep() {
        let nest = |depth| {
            let iri = || Term::Iri("x:y".into());
            (0..depth).fold(iri(), |inner, _| Term::Triple(Box::new([iri(), iri(), inner])))
        };
        assert_eq!(nest(DEPTH_MAX).check(), Ok(()));
        assert_eq!(nest(DEPTH_MAX + 1).check(), Err(TermError::Depth));
    }
}
