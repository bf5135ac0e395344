//! The prefixes that RDF4J declares for every query and update, so that programs which were written for it leave them out.

use std::borrow::Cow;

const PREDECLARED: [(&str, &str); 7] = [
    ("rdf:", "http://www.w3.org/1999/02/22-rdf-syntax-ns#"),
    ("rdfs:", "http://www.w3.org/2000/01/rdf-schema#"),
    ("owl:", "http://www.w3.org/2002/07/owl#"),
    ("xsd:", "http://www.w3.org/2001/XMLSchema#"),
    ("fn:", "http://www.w3.org/2005/xpath-functions#"),
    ("rdf4j:", "http://rdf4j.org/schema/rdf4j#"),
    ("sesame:", "http://www.openrdf.org/schema/sesame#"),
];

/// A text after the declarations that it seems to lack. They are put on its first line, so that errors name the sender's lines.
///
/// The text is not parsed. A declaration too many changes nothing, because those of the text replace it.
pub fn complete(text: &str) -> Cow<'_, str> {
    let lacking = PREDECLARED.iter().filter(|(name, _)| is_first_used_undeclared(text, name));
    let prologue = String::from_iter(lacking.map(|(name, namespace)| format!("PREFIX {name} <{namespace}> ")));
    if prologue.is_empty() { text.into() } else { (prologue + text).into() }
}

/// Whether a text has a prefix, and the first place that has it is no declaration.
fn is_first_used_undeclared(text: &str, name: &str) -> bool {
    const KEYWORD: &[u8; 6] = b"PREFIX";
    let mut places = text.match_indices(name).map(|(at, _)| &text[..at]);
    let Some(before) = places.find(|before| !before.ends_with(|c: char| c.is_alphanumeric() || c == '_')) else {
        return false;
    };
    let is_declaration =
        before.trim_end().as_bytes().last_chunk::<6>().is_some_and(|word| word.eq_ignore_ascii_case(KEYWORD));
    let is_in_comment = before.rsplit('\n').next().is_some_and(|line| line.trim_start().starts_with('#'));
    !is_declaration || is_in_comment
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_prefix_that_is_used_without_a_declaration_is_added() {
        for text in ["ASK {}", "prefix\trdfs: <urn:> ASK { ?s rdfs:label ?o }", "ASK { ?s bowl:size ?o }"] {
            assert_eq!(complete(text), text);
        }
        for text in ["ASK { ?s ?p '1'^^xsd:int }", "# PREFIX xsd: <urn:>\nASK { ?s ?p xsd:int }"] {
            assert_eq!(complete(text), format!("PREFIX xsd: <http://www.w3.org/2001/XMLSchema#> {text}"));
        }
    }
}
