//! Converts between the terms of the parser library and Beam's.

use super::read::Quad;
use beam_wire::term::{DEPTH_MAX, Direction, Term, TermError, XSD_STRING};
use oxrdf::{
    BaseDirection, BlankNode, BlankNodeRef, GraphName, Literal, LiteralRef, NamedNode,
    NamedNodeRef, NamedOrBlankNode, TermRef, Triple,
};

/// Converts a parsed term to Beam's.
///
/// # Errors
/// If triple terms nest too deep.
pub fn from_oxrdf(term: oxrdf::Term) -> Result<Term, TermError> {
    from_oxrdf_below(term, DEPTH_MAX)
}

fn from_oxrdf_below(term: oxrdf::Term, depth: usize) -> Result<Term, TermError> {
    Ok(match term {
        oxrdf::Term::NamedNode(node) => Term::Iri(node.into_string()),
        oxrdf::Term::BlankNode(node) => Term::Blank(node.into_string()),
        oxrdf::Term::Literal(literal) => from_literal(literal),
        oxrdf::Term::Triple(triple) => {
            let depth = depth.checked_sub(1).ok_or(TermError::Depth)?;
            let Triple { subject, predicate, object } = *triple;
            let predicate = Term::Iri(predicate.into_string());
            Term::Triple(Box::new([
                from_node(subject),
                predicate,
                from_oxrdf_below(object, depth)?,
            ]))
        }
    })
}

fn from_literal(literal: Literal) -> Term {
    match literal.destruct() {
        (lexical, _, Some(mut language), direction) => {
            language.make_ascii_lowercase();
            let direction = direction.map(|direction| match direction {
                BaseDirection::Ltr => Direction::Ltr,
                BaseDirection::Rtl => Direction::Rtl,
            });
            Term::LangLiteral { lexical, language, direction }
        }
        (lexical, datatype, None, _) => {
            let datatype = datatype.map_or_else(|| XSD_STRING.into(), NamedNode::into_string);
            Term::Literal { lexical, datatype }
        }
    }
}

/// Checks the name of a graph.
///
/// # Errors
/// A message, if it is not an absolute IRI.
pub fn check_iri(iri: &str) -> Result<NamedNode, String> {
    NamedNode::new(iri).map_err(|error| {
        format!(
            "the name of a graph must be an absolute IRI, without < and >, not {iri:?}: {error}"
        )
    })
}

/// The IRI or language tag of a term that RFC 3987 or BCP 47 does not allow, and a message that
/// says why. JSON-LD skips such terms.
pub(crate) fn ill_formed(term: TermRef<'_>) -> Option<(&str, String)> {
    let iri = match term {
        TermRef::NamedNode(node) => node.as_str(),
        TermRef::Literal(literal) => match literal.language() {
            Some(tag) => {
                let error = Literal::new_language_tagged_literal("", tag).err()?;
                return Some((
                    tag,
                    format!("{:?} is not a valid language tag: {error}", beginning(tag)),
                ));
            }
            None => literal.datatype().as_str(),
        },
        TermRef::BlankNode(_) | TermRef::Triple(_) => return None,
    };
    let error = NamedNodeRef::new(iri).err()?;
    Some((iri, format!("{:?} is not a valid IRI: {error}", beginning(iri))))
}

/// As much of a text as a message quotes.
pub(crate) fn beginning(text: &str) -> &str {
    text.char_indices().nth(200).map_or(text, |(end, _)| &text[..end])
}

/// Converts a subject.
fn from_node(node: NamedOrBlankNode) -> Term {
    match node {
        NamedOrBlankNode::NamedNode(node) => Term::Iri(node.into_string()),
        NamedOrBlankNode::BlankNode(node) => Term::Blank(node.into_string()),
    }
}

/// Converts a parsed quad to Beam's fact.
///
/// # Errors
/// If triple terms nest too deep.
pub fn from_quad(quad: oxrdf::Quad) -> Result<Quad, TermError> {
    let graph = match quad.graph_name {
        GraphName::DefaultGraph => None,
        GraphName::NamedNode(node) => Some(Term::Iri(node.into_string())),
        GraphName::BlankNode(node) => Some(Term::Blank(node.into_string())),
    };
    let predicate = Term::Iri(quad.predicate.into_string());
    Ok(Quad { fact: [from_node(quad.subject), predicate, from_oxrdf(quad.object)?], graph })
}

/// Converts a term to the library's. Beam's terms were validated when they were read.
///
/// # Errors
/// If a triple term has a component where RDF does not allow it.
pub fn to_oxrdf(term: &Term) -> Result<oxrdf::Term, TermError> {
    Ok(match term {
        Term::Triple(parts) => to_triple(&parts[0], &parts[1], &parts[2])?.into(),
        term => as_oxrdf(term).expect("it is no triple term").into_owned(),
    })
}

/// As [`to_oxrdf`], without a copy. None for a triple term, which needs one.
pub fn as_oxrdf(term: &Term) -> Option<TermRef<'_>> {
    Some(match term {
        Term::Iri(iri) => NamedNodeRef::new_unchecked(iri).into(),
        Term::Blank(label) => BlankNodeRef::new_unchecked(label).into(),
        Term::Literal { lexical, datatype } => {
            LiteralRef::new_typed_literal(lexical, NamedNodeRef::new_unchecked(datatype)).into()
        }
        Term::LangLiteral { lexical, language, direction: None } => {
            LiteralRef::new_language_tagged_literal_unchecked(lexical, language).into()
        }
        Term::LangLiteral { lexical, language, direction: Some(direction) } => {
            let direction = match direction {
                Direction::Ltr => BaseDirection::Ltr,
                Direction::Rtl => BaseDirection::Rtl,
            };
            LiteralRef::new_directional_language_tagged_literal_unchecked(
                lexical, language, direction,
            )
            .into()
        }
        Term::Triple(_) => return None,
    })
}

/// Converts terms to the library's triple.
///
/// # Errors
/// If RDF does not allow a term at its position.
pub fn to_triple(subject: &Term, predicate: &Term, object: &Term) -> Result<Triple, TermError> {
    Ok(Triple {
        subject: to_node(subject)?,
        predicate: to_predicate(predicate)?,
        object: to_oxrdf(object)?,
    })
}

/// Converts a fact to the library's quad.
///
/// # Errors
/// If RDF does not allow a term at its position.
pub fn to_quad(quad: &Quad) -> Result<oxrdf::Quad, TermError> {
    let [subject, predicate, object] = &quad.fact;
    let graph = match &quad.graph {
        None => GraphName::DefaultGraph,
        Some(graph) => {
            graph.can_be_graph()?;
            to_node(graph)?.into()
        }
    };
    Ok(to_triple(subject, predicate, object)?.in_graph(graph))
}

fn to_node(term: &Term) -> Result<NamedOrBlankNode, TermError> {
    term.can_be_subject()?;
    Ok(match term {
        Term::Blank(label) => BlankNode::new_unchecked(label).into(),
        Term::Iri(iri) => NamedNode::new_unchecked(iri).into(),
        _ => unreachable!("only IRIs and blank nodes can be subjects"),
    })
}

fn to_predicate(term: &Term) -> Result<NamedNode, TermError> {
    term.can_be_predicate()?;
    match term {
        Term::Iri(iri) => Ok(NamedNode::new_unchecked(iri)),
        _ => unreachable!("only IRIs can be predicates"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_term_comes_back() {
        let iri = || Term::Iri("http://example.org/a".into());
        for term in [
            iri(),
            Term::Blank("b1".into()),
            Term::string("plain"),
            Term::Literal {
                lexical: "01".into(),
                datatype: "http://www.w3.org/2001/XMLSchema#integer".into(),
            },
            Term::LangLiteral { lexical: "text".into(), language: "en-gb".into(), direction: None },
            Term::LangLiteral {
                lexical: "نص".into(),
                language: "ar".into(),
                direction: Some(Direction::Rtl),
            },
            Term::LangLiteral {
                lexical: "text".into(),
                language: "en".into(),
                direction: Some(Direction::Ltr),
            },
            Term::Triple(Box::new([
                Term::Blank("b".into()),
                iri(),
                Term::Triple(Box::new([iri(), iri(), iri()])),
            ])),
        ] {
            assert_eq!(from_oxrdf(to_oxrdf(&term).unwrap()), Ok(term));
        }
    }

    #[test]
    fn terms_in_the_wrong_place_are_refused() {
        let iri = Term::Iri("http://example.org/a".into());
        let text = Term::string("text");
        assert!(to_triple(&text, &iri, &iri).is_err());
        assert!(to_triple(&iri, &Term::Blank("b".into()), &iri).is_err());
        assert!(
            to_quad(&Quad { fact: [iri.clone(), iri.clone(), iri.clone()], graph: Some(text) })
                .is_err()
        );
    }

    #[test]
    fn nesting_beyond_the_limit_is_refused() {
        let iri = || NamedNode::new_unchecked("x:y");
        let nest = |depth| {
            (0..depth)
                .fold(oxrdf::Term::from(iri()), |inner, _| Triple::new(iri(), iri(), inner).into())
        };
        assert!(from_oxrdf(nest(DEPTH_MAX)).is_ok());
        assert_eq!(from_oxrdf(nest(DEPTH_MAX + 1)), Err(TermError::Depth));
    }
}
