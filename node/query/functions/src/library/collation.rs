//! The order of texts in a language: the Unicode Collation Algorithm (UTS #10) with the tailorings
//! of CLDR.
//!
//! The result is the sort key in hexadecimal digits. Such keys are ordinary strings, so every way
//! of sorting, comparing and aggregating strings follows the language without knowing of it.

use super::texts::text;
use crate::budget::{Context, Error, OrTypeError, reserve_term};
use crate::function::{Function, Implementation};
use crate::values::Cell;
use icu_collator::CollatorBorrowed;
use icu_collator::options::CollatorOptions;
use icu_locale_core::Locale;
use oxrdf::{Term, TermRef};

pub static FUNCTIONS: &[Function] = &[Function::new(
    iri!(afn: "collation"),
    2..=2,
    "a key that sorts the second argument by the alphabet of a language, such as `\"fi\"`",
    Implementation::Collation,
)];

/// Only so much of a text counts. A key is made in one step, which a query cannot interrupt.
const TEXT_BYTES_MAX: usize = 4096;
/// Only so much of a language tag counts. That is enough for all options of a collation.
const TAG_BYTES_MAX: usize = 64;

/// The steps for each byte of a text, and for finding the rules of a language.
const KEY_STEPS: usize = 50;
const RULES_STEPS: usize = 2000;

/// The scratch space for each byte of a text. The ligature U+FDFA has three bytes, and stands for
/// 18 letters.
const SCRATCH_BYTES: usize = 64;

/// One use of `afn:collation`.
pub struct CollationCall {
    /// The rules of a constant language.
    constant: Option<Box<CollatorBorrowed<'static>>>,
}

impl CollationCall {
    /// Refuses a constant that is no language tag.
    pub fn new(language: Option<&Term>, cx: &dyn Context) -> Result<CollationCall, Error> {
        let Some(language) = language else { return Ok(CollationCall { constant: None }) };
        let Some(locale) =
            Cell::Borrowed(language.as_ref()).text().and_then(|tag| locale(tag.value()))
        else {
            return Err(Error::Refused(format!(
                "the first argument of afn:collation is {:.100}, which is no language tag: write \
                 one such as \"fi\" or \"de-AT\"",
                language.to_string()
            )));
        };
        cx.reserve(size_of::<CollatorBorrowed<'_>>())?;
        Ok(CollationCall { constant: Some(Box::new(rules(&locale, cx)?)) })
    }

    pub fn evaluate<'a>(
        &self,
        arguments: &[Cell<'a>],
        cx: &dyn Context,
    ) -> Result<Cell<'a>, Error> {
        let of_row;
        let collator = match &self.constant {
            Some(constant) => &**constant,
            // Stored tags such as `x-klingon` name no language. Their texts get the order that
            // languages share.
            None => {
                of_row =
                    rules(&locale(text(&arguments[0])?.value()).unwrap_or(Locale::UNKNOWN), cx)?;
                &of_row
            }
        };
        arguments[1].with_term(|term| match term {
            TermRef::Literal(literal) => key(collator, literal.value(), cx),
            TermRef::NamedNode(iri) => key(collator, iri.as_str(), cx),
            TermRef::BlankNode(_) | TermRef::Triple(_) => Err(Error::Type),
        })
    }
}

/// The longest beginning of a tag that is a locale: `zh` for `zh-classical`. The empty tag stands
/// for no particular language.
fn locale(tag: &str) -> Option<Locale> {
    if tag.is_empty() {
        return Some(Locale::UNKNOWN);
    }
    let mut start = beginning(tag, TAG_BYTES_MAX);
    loop {
        match Locale::try_from_str(start) {
            Ok(locale) => return Some(locale),
            Err(_) => start = start.rsplit_once('-')?.0,
        }
    }
}

fn rules(locale: &Locale, cx: &dyn Context) -> Result<CollatorBorrowed<'static>, Error> {
    cx.work(RULES_STEPS)?;
    CollatorBorrowed::try_new(locale.into(), CollatorOptions::default()).ok().or_type_error()
}

fn key<'a>(
    collator: &CollatorBorrowed<'_>,
    text: &str,
    cx: &dyn Context,
) -> Result<Cell<'a>, Error> {
    let text = beginning(text, TEXT_BYTES_MAX);
    cx.work(text.len() * KEY_STEPS)?;
    cx.reserve(text.len() * SCRATCH_BYTES)?;
    let mut key = Vec::new();
    let Ok(()) = collator.write_sort_key_to(text, &mut key);

    reserve_term(2 * key.len(), cx)?;
    Ok(super::hashes::hexadecimal(&key).into())
}

/// The whole characters in the first bytes of a text.
fn beginning(text: &str, bytes_max: usize) -> &str {
    (0..=bytes_max.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}
