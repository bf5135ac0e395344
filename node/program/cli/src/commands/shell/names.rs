//! Completes a prefixed name, such as `rdfs:la`, from the data in all graphs.
//!
//! No index finds IRIs by their beginning, so a query reads facts and filters their terms. It reads
//! a bounded number of them: in a large database Tab finds the frequent names, which predicates and
//! classes are, and misses rare ones.

use beam_client::{Client, ClientError, Position, Statement, Term};
use beam_rdf::prefixes::Prefixes;
use beam_wire::own::own_statement;
use std::collections::BTreeSet;

/// The facts that one query reads.
const FACTS_MAX: usize = 200_000;
/// The names that are listed.
const NAMES_MAX: usize = 100;
/// Characters that need a backslash within a prefixed name (`PN_LOCAL_ESC`). A dot needs one at its
/// end, a hyphen at its beginning.
const ESCAPED: &str = "~!$&'()*+,;=/?#@";

/// A prefixed name that is being typed.
#[derive(Debug, PartialEq, Eq)]
pub struct Wanted<'a> {
    /// As much of the name as there is.
    pub typed: &'a str,
    prefix: &'a str,
    namespace: &'a str,
    place: ExpectedName,
}

/// What is expected where a name stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExpectedName {
    Class,
    Predicate,
    Graph,
    Any,
}

impl<'a> Wanted<'a> {
    /// The name at the end of a text. None if the text ends otherwise, or the prefix is unknown.
    pub fn at_end_of(text: &'a str, prefixes: &'a Prefixes) -> Option<Wanted<'a>> {
        let is_escaped = |at: usize| text[..at].ends_with('\\');
        let is_inside = |(at, c): &(usize, char)| is_plain(*c) || *c == '\\' || is_escaped(*at);
        let (start, _) = text.char_indices().rev().take_while(is_inside).last()?;
        let (before, typed) = text.split_at(start);
        let (prefix, _) =
            typed.split_once(':').filter(|_| !before.ends_with(['<', '?', '$', '"', '\'']))?;
        let (_, namespace) = prefixes.iter().find(|(name, _)| *name == prefix)?;
        Some(Wanted { typed, prefix, namespace, place: ExpectedName::after(before) })
    }

    /// A query for the IRIs at a place that begin as this name does.
    fn query(&self, place: ExpectedName) -> String {
        let some = |pattern: &str| {
            format!(
                "{{ SELECT DISTINCT ?name {{ SELECT ?name {{ {pattern} }} LIMIT {FACTS_MAX} }} }}"
            )
        };
        let names = match place {
            ExpectedName::Class => some("?s a ?name"),
            ExpectedName::Predicate => some("?s ?name ?o"),
            ExpectedName::Graph => some("GRAPH ?name { ?s ?p ?o }"),
            ExpectedName::Any => {
                ["?s ?name ?o", "?name ?p ?o", "?s ?p ?name"].map(some).join(" UNION ")
            }
        };
        // Neither part has a quotation mark: a namespace is an IRI, and the rest is left out here.
        let local = self.typed[self.prefix.len() + 1..].replace(['\\', '"'], "");
        let filter =
            format!("isIRI(?name) && STRSTARTS(STR(?name), \"{}{local}\")", self.namespace);
        format!("SELECT DISTINCT ?name {{ {names} FILTER ({filter}) }} LIMIT {}", NAMES_MAX + 1)
    }

    /// An IRI of the namespace as a prefixed name. None if no such name stands for it.
    fn name_of(&self, iri: &str) -> Option<String> {
        let local = iri.strip_prefix(self.namespace)?;
        let mut name = format!("{}:", self.prefix);
        for (at, c) in local.char_indices() {
            let is_at_edge =
                (at == 0 && matches!(c, '-' | '.')) || (at + 1 == local.len() && c == '.');
            if is_at_edge || ESCAPED.contains(c) {
                name.push('\\');
            } else if !is_plain(c) {
                return None;
            }
            name.push(c);
        }
        Some(name)
    }
}

/// Whether a prefixed name may contain this character without a backslash.
fn is_plain(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | ':' | '%')
}

impl ExpectedName {
    /// Judges by the last two words of the text before a name.
    fn after(text: &str) -> ExpectedName {
        let spaced = text.replace('{', " { ");
        let mut words = spaced.split_whitespace().rev();
        let last = words.next().unwrap_or_default();
        let begins_triple = |word: &str| word.ends_with(['{', '.', '}']);
        let follows_subject = !begins_triple(last)
            && !last.ends_with(['(', ','])
            && words.next().is_some_and(begins_triple);
        match last.to_ascii_uppercase().as_str() {
            "A" | "RDF:TYPE" => ExpectedName::Class,
            "GRAPH" | "FROM" | "NAMED" | "WITH" | "USING" | "INTO" => ExpectedName::Graph,
            _ if last.ends_with("^^") => ExpectedName::Any,
            _ if follows_subject || last.ends_with([';', '[', '/', '|', '^']) => {
                ExpectedName::Predicate
            }
            _ => ExpectedName::Any,
        }
    }
}

/// The names that begin as the wanted one does, in order, and whether the list is complete. Those
/// that fit its place come alone, if there are any. Each query takes the timeout of the client at
/// most.
pub async fn find(client: &Client, wanted: &Wanted<'_>) -> (Vec<String>, bool) {
    let mut names = BTreeSet::new();
    let mut searched = search(client, wanted, wanted.place, &mut names).await;
    if searched.is_ok() && names.is_empty() && wanted.place != ExpectedName::Any {
        searched = search(client, wanted, ExpectedName::Any, &mut names).await;
    }
    if let Err(error) = &searched {
        tracing::debug!("Tab has not read all names: {error}");
    }
    let is_all = searched.is_ok() && names.len() <= NAMES_MAX;
    (names.into_iter().take(NAMES_MAX).collect(), is_all)
}

async fn search(
    client: &Client,
    wanted: &Wanted<'_>,
    place: ExpectedName,
    names: &mut BTreeSet<String>,
) -> Result<(), ClientError> {
    let statement =
        Statement::new(own_statement(&wanted.query(place))).union_default_graph(true).infer(false);
    let mut answer = client.query_statement(&statement, Position::Recent).await?;
    while let Some(row) = answer.next().await? {
        if let [Some(Term::Iri(iri))] = row.as_slice() {
            names.extend(wanted.name_of(iri));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::session::is_valid;
    use super::*;

    #[test]
    fn the_words_before_a_name_say_what_is_expected() {
        let prefixes = Prefixes::common();
        for (text, typed, place) in [
            ("ASK { ?s rdfs:la", "rdfs:la", ExpectedName::Predicate),
            ("ASK {?s rdfs:", "rdfs:", ExpectedName::Predicate),
            ("ASK { ?s ?p ?o ;\n foaf:n", "foaf:n", ExpectedName::Predicate),
            ("ASK { ?s foaf:knows/foaf:n", "foaf:n", ExpectedName::Predicate),
            ("ASK { ?s a foaf:P", "foaf:P", ExpectedName::Class),
            ("ASK { graph dbr:", "dbr:", ExpectedName::Graph),
            ("ASK { ?s ?p ?o . dbr:Rome_\\(c", "dbr:Rome_\\(c", ExpectedName::Any),
            ("ASK { ?s ?p dbr:é", "dbr:é", ExpectedName::Any),
        ] {
            let wanted = Wanted::at_end_of(text, &prefixes).expect(text);
            assert_eq!((wanted.typed, wanted.place), (typed, place), "{text}");
            assert!(is_valid(&wanted.query(place)), "{}", wanted.query(place));
        }
        for text in [
            "",
            "ASK { ?s rdfs",
            "ASK { unknown:a",
            "ASK { <geo:1",
            "ASK { ?s ?p 'dc:",
            "ASK { dc:a ",
        ] {
            assert_eq!(Wanted::at_end_of(text, &prefixes), None, "{text}");
        }
    }

    #[test]
    fn names_are_written_so_that_sparql_reads_them() {
        let prefixes = Prefixes::common();
        let wanted = Wanted::at_end_of("dbr:", &prefixes).unwrap();
        let name = |local: &str| wanted.name_of(&format!("http://dbpedia.org/resource/{local}"));
        for (local, written) in
            [("Washington,_D.C.", r"dbr:Washington\,_D.C\."), ("-1/a%20b", r"dbr:\-1\/a%20b")]
        {
            assert_eq!(name(local).as_deref(), Some(written));
            assert!(is_valid(&format!("DESCRIBE {written}")), "{written}");
        }
        assert_eq!(name("a\u{202E}b"), None);
    }
}
