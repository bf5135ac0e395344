//! The meaning that another store gives a text.
//!
//! A gateway puts a mark before the text, so that no call needs an option for it. The mark is valid
//! SPARQL. The places in errors are counted from its end.

use crate::tokens::{Kind, tokens};
use std::borrow::Cow;

/// The prefixes that RDF4J declares for every query and update.
pub(crate) const RDF4J_PREFIXES: [(&str, &str); 7] = [
    ("rdf", "http://www.w3.org/1999/02/22-rdf-syntax-ns#"),
    ("rdfs", "http://www.w3.org/2000/01/rdf-schema#"),
    ("owl", "http://www.w3.org/2002/07/owl#"),
    ("xsd", "http://www.w3.org/2001/XMLSchema#"),
    ("fn", "http://www.w3.org/2005/xpath-functions#"),
    ("rdf4j", "http://rdf4j.org/schema/rdf4j#"),
    ("sesame", "http://www.openrdf.org/schema/sesame#"),
];

/// The words of a dialect stand between these two.
const MARK: [&str; 2] = ["VERSION \"beam:", "\" "];

/// A store whose programs Beam serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peer {
    /// DESCRIBE reads all graphs, CONSTRUCT takes GRAPH, and `<_:label>` is a stored blank node.
    /// CREATE never fails.
    Fuseki,
    /// DESCRIBE adds incoming facts, and `rdf4j:nil` names the default graph everywhere.
    Rdf4j,
}

/// How a text is read. The default is the meaning of the standard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Dialect {
    /// Whose meaning it has.
    pub peer: Option<Peer>,
    /// The prefixes of RDF4J need no declaration.
    pub has_prefixes: bool,
    /// The text is read as if it began with [`STAR_VERSION`](crate::STAR_VERSION).
    pub is_star: bool,
    /// LANG returns the case that RFC 5646 recommends.
    pub has_usual_case: bool,
}

impl Dialect {
    /// The text after the mark of this dialect.
    pub fn mark(self, text: &str) -> Cow<'_, str> {
        let is_used =
            |(name, _): &&(&str, &str)| self.has_prefixes && text.contains(&format!("{name}:"));
        let declarations =
            String::from_iter(RDF4J_PREFIXES.iter().filter(is_used).map(declaration));
        let words = [
            ("fuseki", self.peer == Some(Peer::Fuseki)),
            ("rdf4j", self.peer == Some(Peer::Rdf4j)),
            ("prefixes", !declarations.is_empty()),
            ("star", self.is_star),
            ("case", self.has_usual_case),
        ];
        let words =
            Vec::from_iter(words.into_iter().filter_map(|(word, is_on)| is_on.then_some(word)));
        if words.is_empty() {
            return text.into();
        }
        let text = text.strip_prefix('\u{FEFF}').unwrap_or(text);
        [&declarations, MARK[0], &words.join(","), MARK[1], text].concat().into()
    }

    /// The dialect that a text is marked with, and the text without the mark.
    pub fn of(marked: &str) -> (Dialect, &str) {
        let mut rest = marked;
        if rest.starts_with("PREFIX") {
            rest = RDF4J_PREFIXES
                .iter()
                .fold(rest, |rest, prefix| after_declaration(rest, prefix).unwrap_or(rest));
        }
        let found = rest.strip_prefix(MARK[0]).and_then(|rest| rest.split_once(MARK[1]));
        let is_words =
            |words: &str| words.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b',');
        let Some((words, text)) = found.filter(|(words, _)| is_words(words)) else {
            return (Dialect::default(), marked);
        };

        let has = |word| words.split(',').any(|own| own == word);
        let peer = has("fuseki").then_some(Peer::Fuseki).or(has("rdf4j").then_some(Peer::Rdf4j));
        (
            Dialect {
                peer,
                has_prefixes: has("prefixes"),
                is_star: has("star"),
                has_usual_case: has("case"),
            },
            text,
        )
    }
}

/// The names of the variables that may stand for `<_:label>` in the algebra of a marked text.
pub fn stored_blanks(marked: &str) -> impl Iterator<Item = &str> {
    let (dialect, text) = Dialect::of(marked);
    let searched =
        if dialect.peer == Some(Peer::Fuseki) && text.contains("<_:") { text } else { "" };
    tokens(searched)
        .filter(|token| token.kind == Kind::Iri && token.text.starts_with("<_:"))
        .map(|token| &token.text[1..])
}

fn declaration((name, namespace): &(&str, &str)) -> String {
    format!("PREFIX {name}: <{namespace}> ")
}

fn after_declaration<'t>(text: &'t str, (name, namespace): &(&str, &str)) -> Option<&'t str> {
    ["PREFIX ", name, ": <", namespace, "> "]
        .into_iter()
        .try_fold(text, |rest, part| rest.strip_prefix(part))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Options, parse_query};

    const RDF4J: Dialect = Dialect {
        peer: Some(Peer::Rdf4j),
        has_prefixes: true,
        is_star: true,
        has_usual_case: true,
    };

    #[test]
    fn a_mark_is_found_again_and_shifts_no_place() {
        let text = "ASK { ?s rdfs:label 'prefix xsd:', xsd:int FILTR }";
        let marked = RDF4J.mark(text);
        assert_eq!(Dialect::of(&marked), (RDF4J, text));
        let error = parse_query(&marked, &Options::default()).unwrap_err().to_string();
        assert!(error.starts_with("line 1, column 44: `FILTR`"), "{error}");

        let declared = declaration(&RDF4J_PREFIXES[0]) + "ASK {}";
        assert_eq!(
            Dialect::of(&Dialect::default().mark(&declared)),
            (Dialect::default(), declared.as_str())
        );
    }

    #[test]
    fn a_declaration_of_the_text_replaces_a_predeclared_prefix() {
        let parse = |text: &str| parse_query(text, &Options::default()).unwrap();
        assert_eq!(
            parse(&RDF4J.mark("PREFIX xsd: <urn:> ASK { ?s ?p xsd:a }")),
            parse("ASK { ?s ?p <urn:a> }")
        );
    }
}
