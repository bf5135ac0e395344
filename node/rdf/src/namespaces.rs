//! Chooses the prefixes of a Turtle or TriG file by the terms of its first facts.

use super::prefixes::COMMON;
use beam_wire::Term;
use beam_wire::term::XSD_STRING;
use std::collections::BTreeMap;

/// Namespaces without a known prefix get one if at least this share of the IRIs is in them: 1 in 50.
const SHARE_MIN: usize = 50;
/// Every IRI is compared with all prefixes.
const OTHERS_MAX: usize = 8;

/// Names and namespaces: known ones that occur, and the most frequent others as `ns1`, `ns2` and so on.
pub fn prefixes_of<'a>(terms: impl IntoIterator<Item = &'a Term>) -> Vec<(String, String)> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for term in terms {
        count(term, &mut counts);
    }
    let all: usize = counts.values().sum();
    let (known, mut others): (Vec<_>, Vec<_>) =
        counts.into_iter().partition(|(namespace, _)| known_prefix(namespace).is_some());
    // `http://` alone is no namespace.
    others.retain(|(namespace, count)| {
        *count > 1 && count * SHARE_MIN >= all && !namespace.is_empty() && !namespace.ends_with("//")
    });
    others.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let known = known.into_iter().filter_map(|(namespace, _)| Some((known_prefix(namespace)?.to_owned(), namespace)));
    let others = others.into_iter().take(OTHERS_MAX).zip(1..).map(|((namespace, _), n)| (format!("ns{n}"), namespace));
    known.chain(others).map(|(name, namespace)| (name, namespace.to_owned())).collect()
}

fn count<'a>(term: &'a Term, counts: &mut BTreeMap<&'a str, usize>) {
    match term {
        Term::Iri(iri) => *counts.entry(namespace(iri)).or_default() += 1,
        // That of simple literals is not written.
        Term::Literal { datatype, .. } if datatype == XSD_STRING => {}
        Term::Literal { datatype, .. } => *counts.entry(namespace(datatype)).or_default() += 1,
        Term::Triple(parts) => parts.iter().for_each(|part| count(part, counts)),
        Term::Blank(_) | Term::LangLiteral { .. } => {}
    }
}

fn known_prefix(namespace: &str) -> Option<&'static str> {
    COMMON.iter().find(|(_, known)| *known == namespace).map(|(name, _)| *name)
}

/// The IRI up to its last `#` or `/`.
fn namespace(iri: &str) -> &str {
    iri.rfind(['#', '/']).map_or("", |end| &iri[..=end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_namespaces_have_their_prefix_and_frequent_others_a_number() {
        let iri = |text: &str| Term::Iri(text.into());
        let xsd = "http://www.w3.org/2001/XMLSchema#date";
        let rare = [iri("http://rare/x"), iri("urn:x"), iri("http://x"), Term::Blank("b".into()), Term::string("text")];
        let literal = Term::Literal { lexical: "2001-01-01".into(), datatype: xsd.into() };
        let triple = Term::Triple(Box::new([iri("http://b/1"), iri("http://b/2"), literal]));
        let many = (0..9).map(|n| iri(&format!("http://a/x/{n}")));
        let terms: Vec<Term> = many.chain(rare).chain([triple]).collect();
        let found = prefixes_of(&terms);
        let found: Vec<(&str, &str)> = found.iter().map(|(name, iri)| (name.as_str(), iri.as_str())).collect();
        let expected = [("xsd", "http://www.w3.org/2001/XMLSchema#"), ("ns1", "http://a/x/"), ("ns2", "http://b/")];
        assert_eq!(found, expected);
        assert_eq!(prefixes_of(&[]), []);
    }
}
