//! Keeps the lexical forms of literals while the evaluator has them.
//!
//! The evaluator turns each number, boolean and date of an expression into a value, and writes it in canonical form: `01` would come back as
//! `1`. So such a literal has a datatype that the evaluator doesn't know, with a mark that no IRI can contain.

use beam_wire::term::XSD;
use oxrdf::vocab::xsd;
use oxrdf::{Literal, NamedNode, NamedNodeRef, Term, Triple};
use std::borrow::Cow;

const MARK: char = '\u{1}';

/// Whether the evaluator would read the value of the literal. Booleans in canonical form are left to it, because it needs them.
fn has_value(lexical: &str, datatype: NamedNodeRef<'_>) -> bool {
    datatype.as_str().starts_with(XSD)
        && datatype != xsd::STRING
        && !(datatype == xsd::BOOLEAN && matches!(lexical, "true" | "false"))
}

/// The term for the evaluator.
pub fn marked(term: Term) -> Term {
    match term {
        Term::Literal(literal) => marked_literal(literal).into(),
        Term::Triple(triple) => Triple { object: marked(triple.object), ..*triple }.into(),
        term => term,
    }
}

/// The literal for the evaluator.
pub fn marked_literal(literal: Literal) -> Literal {
    if literal.language().is_some() || !has_value(literal.value(), literal.datatype()) {
        return literal;
    }
    let datatype = NamedNode::new_unchecked(format!("{MARK}{}", literal.datatype().as_str()));
    Literal::new_typed_literal(literal.value(), datatype)
}

/// Whether the term or a part of it has a mark.
pub fn is_marked(term: &Term) -> bool {
    match term {
        Term::Literal(literal) => literal.datatype().as_str().starts_with(MARK),
        Term::Triple(triple) => is_marked(&triple.object),
        _ => false,
    }
}

/// The term that the evaluator passes, without marks.
pub fn plain(term: &Term) -> Cow<'_, Term> {
    match term {
        _ if !is_marked(term) => Cow::Borrowed(term),
        Term::Literal(literal) => {
            let datatype = literal.datatype().as_str().trim_start_matches(MARK);
            Cow::Owned(Literal::new_typed_literal(literal.value(), NamedNode::new_unchecked(datatype)).into())
        }
        Term::Triple(triple) => {
            let (subject, predicate) = (triple.subject.clone(), triple.predicate.clone());
            Cow::Owned(Triple { subject, predicate, object: plain(&triple.object).into_owned() }.into())
        }
        _ => Cow::Borrowed(term),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_taken_off_again() {
        for text in [
            "\"01\"^^<http://www.w3.org/2001/XMLSchema#integer>",
            "\"true\"^^<http://www.w3.org/2001/XMLSchema#boolean>",
            "\"a\"@en",
            "\"a\"",
            "<http://example.com/a>",
            "<<( <http://example.com/a> <http://example.com/p> \"1.0\"^^<http://www.w3.org/2001/XMLSchema#decimal> )>>",
        ] {
            let term: Term = text.parse().unwrap();
            assert_eq!(*plain(&marked(term.clone())), term);
        }
    }
}
