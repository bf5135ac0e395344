//! Makes terms of what an endpoint has written.
//!
//! Terms are later printed without escapes, in results and in the requests to other endpoints. So
//! an IRI or a language tag that the grammar of SPARQL does not allow gets the nearest spelling
//! that it allows.

use super::{Result, RowBuilder, invalid};
use crate::repair::{self, is_forbidden_in_iri, percent_encoded};
use oxrdf::vocab::rdf;
use oxrdf::{BaseDirection, BlankNode, Literal, NamedNode, NamedNodeRef, Term, Triple};
use std::borrow::Cow;

/// What the allocator adds to a text.
const ALLOCATION_BYTES: usize = 16;
/// The new label of a blank node.
const LABEL_BYTES: usize = 48;

/// What a literal has beside its text.
#[derive(Default)]
pub struct Annotations<'t> {
    pub datatype: Option<Cow<'t, str>>,
    pub language: Option<Cow<'t, str>>,
    pub direction: Option<Cow<'t, str>>,
}

impl RowBuilder<'_> {
    pub(super) fn iri(&mut self, text: &str) -> Result<NamedNode> {
        let length = text.len() + 2 * text.matches(is_forbidden_in_iri).count();
        self.take(ALLOCATION_BYTES + length)?;
        let mut iri = percent_encoded(text, |_, c| is_forbidden_in_iri(c));

        if !beam_iri::is_absolute(&iri) {
            self.take(self.base.len())?;
            iri = beam_iri::resolve(self.base.as_str(), &iri);
        }
        if NamedNodeRef::new(&iri).is_err() {
            self.take(2 * iri.len())?;
            iri = repair::iri(&iri);
        }
        Ok(NamedNode::new_unchecked(iri))
    }

    pub(super) fn blank_node(&mut self, label: &str) -> Result<BlankNode> {
        if !self.labels.contains_key(label) {
            self.take(2 * size_of::<(String, usize)>() + ALLOCATION_BYTES + label.len())?;
            self.labels.insert(label.into(), self.labels.len());
        }
        self.take(LABEL_BYTES)?;
        Ok(BlankNode::new_unchecked(format!("s{:016x}x{:x}", self.number, self.labels[label])))
    }

    pub(super) fn literal(
        &mut self,
        text: Cow<'_, str>,
        annotations: Annotations<'_>,
    ) -> Result<Literal> {
        let language = annotations.language.unwrap_or_default();
        self.take(2 * ALLOCATION_BYTES + text.len() + language.len())?;
        if let Some(tag) = language_tag(&language) {
            let direction = match annotations.direction.as_deref() {
                Some("ltr") => BaseDirection::Ltr,
                Some("rtl") => BaseDirection::Rtl,
                _ => return Ok(Literal::new_language_tagged_literal_unchecked(text, tag)),
            };
            return Ok(Literal::new_directional_language_tagged_literal_unchecked(
                text, tag, direction,
            ));
        }

        let unusable = ["", rdf::LANG_STRING.as_str(), rdf::DIR_LANG_STRING.as_str()];
        Ok(match annotations.datatype.as_deref().filter(|datatype| !unusable.contains(datatype)) {
            None => Literal::new_simple_literal(text),
            Some(datatype) => Literal::new_typed_literal(text, self.iri(datatype)?),
        })
    }

    pub(super) fn triple(&mut self, parts: [Option<Term>; 3]) -> Result<Term> {
        self.take(size_of::<Triple>())?;
        let [Some(subject), Some(predicate), Some(object)] = parts else {
            return Err(invalid("a triple term lacks one of its parts"));
        };
        Triple::from_terms(subject, predicate, object).map(Term::from).map_err(invalid)
    }
}

/// The position in a triple term that both formats give this name.
pub fn position_in_triple(name: &str) -> Option<usize> {
    ["subject", "predicate", "object"].iter().position(|own| *own == name)
}

/// Joins the runs of letters and digits by hyphens, so that `en_US` becomes `en-us`. None if there
/// are none.
fn language_tag(text: &str) -> Option<String> {
    let mut parts =
        text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|part| !part.is_empty());
    let first = parts.next()?;
    let mut tag = if first.bytes().all(|c| c.is_ascii_alphabetic()) {
        first.into()
    } else {
        format!("und-{first}")
    };
    tag.extend(parts.flat_map(|part| ["-", part]));
    tag.make_ascii_lowercase();
    Some(tag)
}
