//! Terms that RDF does not allow, although files have them: IRIs against RFC 3987, and language
//! tags against BCP 47.
//!
//! The SDK stores those that the grammar of N-Triples allows, so an export may have some. Only the
//! reader's caller decides what happens to them, and never the text.

use super::{ReadError, check_well_formed};
use crate::convert::{as_oxrdf, beginning};
use crate::prefixes::RDF;
use crate::repair;
use beam_wire::Term;
use std::sync::Arc;
use std::{fmt, io};

/// Follows the error about such a term.
pub(super) const ADVICE: &str =
    "; set the option odd-terms to repair, or to keep if Beam has exported the term";

/// Reports what [`repair::without_lone_surrogates`] has done.
pub(super) const LONE_SURROGATES: &str =
    "replaced each \\u that is only half of a character by U+FFFD";

/// Reports a text that only the lenient parser takes, although no term had to be changed.
pub(super) const READ_LENIENTLY: &str =
    "read an escape sequence that the format does not allow, such as a pair of surrogates";

/// What a reader does with an IRI or a language tag that RDF does not allow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OddTerms {
    /// The term is an error.
    #[default]
    Refuse,
    /// The term is read as it is, if [`Term::check`] accepts it.
    Keep,
    /// The term gets its nearest valid spelling, and that is reported.
    Repair,
}

/// Takes the place and the description of each repair, from any thread. An error ends the reading.
#[derive(Clone)]
pub struct Repairs(Arc<Report>);

type Report = dyn Fn(&ReadError) -> io::Result<()> + Send + Sync;

impl Repairs {
    /// Calls a function for each repair.
    pub fn new(report: impl Fn(&ReadError) -> io::Result<()> + Send + Sync + 'static) -> Repairs {
        Repairs(Arc::new(report))
    }

    pub(super) fn report(&self, repair: ReadError) -> Result<(), ReadError> {
        self.0(&repair).map_err(|error| ReadError {
            message: format!("a repair cannot be reported: {error}"),
            skipped: None,
            ..repair
        })
    }
}

impl Default for Repairs {
    fn default() -> Repairs {
        Repairs::new(|_| Ok(()))
    }
}

impl fmt::Debug for Repairs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Repairs")
    }
}

impl OddTerms {
    /// Checks a term, except for the labels of blank nodes. If the term is changed, `repairs` gets
    /// a message.
    pub(super) fn admit(self, term: &mut Term, repairs: &mut Vec<String>) -> Result<(), String> {
        match term {
            Term::Blank(_) => return Ok(()),
            Term::Triple(parts) => {
                return parts.iter_mut().try_for_each(|part| self.admit(part, repairs));
            }
            _ => {}
        }
        let unstorable = term.check().err().map(|error| beginning(&error.to_string()).to_owned());
        if self == OddTerms::Keep && unstorable.is_none() {
            return Ok(());
        }
        let Some(message) = check_well_formed(term).err().or(unstorable) else { return Ok(()) };

        match (repaired(term), self) {
            (None, _) | (_, OddTerms::Keep) => Err(message),
            (Some(_), OddTerms::Refuse) => Err(message + ADVICE),
            (Some(new), OddTerms::Repair) => {
                repairs.push(format!("replaced {} by {}", shown(term), shown(&new)));
                *term = new;
                Ok(())
            }
        }
    }
}

/// Returns the repaired term, or none for a relative IRI, which needs a base and no repair.
fn repaired(term: &Term) -> Option<Term> {
    let iri =
        |iri: &str| Some(iri.trim()).filter(|iri| beam_iri::is_absolute(iri)).map(repair::iri);
    Some(match term {
        Term::Iri(text) => Term::Iri(iri(text)?),
        Term::Literal { lexical, datatype } => match datatype.strip_prefix(RDF) {
            Some("langString" | "dirLangString") => Term::string(lexical),
            _ => Term::Literal { lexical: lexical.clone(), datatype: iri(datatype)? },
        },
        Term::LangLiteral { lexical, language, direction } => {
            match repair::language_tag(language) {
                Some(language) => {
                    Term::LangLiteral { lexical: lexical.clone(), language, direction: *direction }
                }
                None => Term::string(lexical),
            }
        }
        Term::Blank(_) | Term::Triple(_) => return None,
    })
}

/// The part of a term that can be odd.
fn shown(term: &Term) -> String {
    match term {
        Term::LangLiteral { language, .. } => format!("@{}", beginning(language)),
        Term::Literal { datatype, .. } => format!("^^<{}>", beginning(datatype)),
        term => {
            as_oxrdf(term).map_or_else(String::new, |term| beginning(&term.to_string()).to_owned())
        }
    }
}
