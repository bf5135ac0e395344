//! Terms that the grammar of N-Triples allows and RDF does not: IRIs against RFC 3987, and language tags against BCP 47.
//!
//! The SDK stores them, so an export may have some. Only the reader's caller decides what happens to them, and never the text.

use super::check_well_formed;
use beam_wire::Term;

/// Follows the error about such a term.
pub(super) const ADVICE: &str = "; if Beam has exported it, set the option odd-terms to keep";

/// What a reader does with an IRI or a language tag that only [`Term::check`] accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OddTerms {
    /// It is an error.
    #[default]
    Refuse,
    /// It is read as it is. JSON-LD has no such terms.
    Keep,
}

impl OddTerms {
    /// Checks a term that has passed [`Term::check`].
    pub(super) fn check(self, term: &Term) -> Result<(), String> {
        match self {
            OddTerms::Refuse => check_well_formed(term).map_err(|message| message + ADVICE),
            OddTerms::Keep => Ok(()),
        }
    }
}
