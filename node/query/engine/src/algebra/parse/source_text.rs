//! SPARQL as people write and save it. On the command line, known prefixes need no declaration
//! ([`SourceText`]).

use crate::QueryError;
use crate::algebra::rewrite::relations::{names_relation, reads_relation};
use beam_rdf::prefixes::{COMMON, Prefixes};
use beam_sparql::Child;
use beam_sparql::algebra::{Expression, Form, Graphs, Operation, Pattern, Quads, Query};
use std::collections::BTreeSet;

/// Results are written with so many of a text's prefixes at most: each IRI is compared with all of
/// them.
const PREFIXES_MAX: usize = 1000;

/// What a text should be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// SELECT, ASK, CONSTRUCT or DESCRIBE.
    Query,
    /// A sequence of operations.
    Update,
}

/// A query or an update as its author wrote it, perhaps with prefixes that it does not declare.
pub struct SourceText<'k> {
    text: String,
    request: Request,
    /// Prefixes that need no declaration.
    known: &'k Prefixes,
    /// The declarations that the text lacks, on one line.
    declarations: String,
    /// The prefixes that the text declares, and the known ones.
    prefixes: Prefixes,
    /// The names of the variables that its request binds.
    bound: Vec<String>,
}

impl<'k> SourceText<'k> {
    /// Finds the prefixes that a text declares, and those of `known` that it uses without a
    /// declaration.
    pub fn new(text: &str, request: Request, known: &'k Prefixes) -> SourceText<'k> {
        let text = text.strip_prefix('\u{FEFF}').unwrap_or(text).to_owned();
        let used = beam_sparql::prefix_use(&text);
        let lacking = known.iter().filter(|(name, _)| used.undeclared.contains(name));
        let declarations = lacking.map(|(name, iri)| format!("PREFIX {name}: <{iri}> ")).collect();
        let mut prefixes = known.clone();
        used.declared.iter().take(PREFIXES_MAX).for_each(|(name, iri)| prefixes.declare(name, iri));
        SourceText { request, known, declarations, prefixes, text, bound: Vec::new() }
    }

    /// The same text in a request that binds these variables. A SELECT with groups may then return
    /// them.
    pub fn with_bound(self, names: impl Iterator<Item = String>) -> SourceText<'k> {
        SourceText { bound: names.collect(), ..self }
    }

    /// The names of the prefixes that a text uses without declaring them.
    pub fn undeclared(text: &str) -> BTreeSet<&str> {
        beam_sparql::prefix_use(text.strip_prefix('\u{FEFF}').unwrap_or(text)).undeclared
    }

    /// The names and namespaces that the text declares, in its order.
    pub fn declared(&self) -> Vec<(&str, &str)> {
        beam_sparql::prefix_use(&self.text).declared
    }

    /// The text with all declarations. Only the first line is longer.
    pub fn complete(&self) -> String {
        format!("{}{}", self.declarations, self.text)
    }

    /// Prefixes for writing the result: those of the text, and the known ones.
    pub fn prefixes(&self) -> &Prefixes {
        &self.prefixes
    }

    /// Why the text is not valid, with places as its author sees them; none if this release finds
    /// nothing wrong.
    pub fn mistake(&self) -> Option<QueryError> {
        self.parse().err().map(Into::into)
    }

    /// Whether the text is valid, and looks for facts in the default graph of the database: outside
    /// of GRAPH, and without FROM, WITH or USING.
    pub fn reads_default_graph(&self) -> bool {
        match self.parse() {
            Ok(Parsed::Query(query)) => {
                query.dataset.is_none()
                    && (matches!(query.form, Form::Describe(..)) || reads_default(&query.pattern))
            }
            Ok(Parsed::Update(operations)) => operations.iter().any(|operation| match operation {
                Operation::Modify(modify) => {
                    modify.using.is_none() && reads_default(&modify.pattern)
                }
                _ => false,
            }),
            Err(_) => false,
        }
    }

    /// Whether the text is valid, and has a pattern whose predicate is a relation of GeoSPARQL,
    /// such as `geo:sfWithin`.
    pub fn names_spatial_relation(&self) -> bool {
        match self.parse() {
            Ok(Parsed::Query(query)) => names_relation(&query.pattern),
            Ok(Parsed::Update(operations)) => operations.iter().any(reads_relation),
            Err(_) => false,
        }
    }

    /// Whether the text is a valid update that deletes facts from the default graph.
    pub fn deletes_from_default_graph(&self) -> bool {
        let is_default = |quads: &Quads| quads.graph.is_none() && !quads.triples.is_empty();
        let deletes = |operation: &Operation| match operation {
            Operation::DeleteData(data) => data.iter().any(is_default),
            Operation::Modify(modify) => modify.delete.iter().any(is_default),
            Operation::Clear(graphs) => *graphs == Graphs::Default,
            _ => false,
        };
        matches!(self.parse(), Ok(Parsed::Update(operations)) if operations.iter().any(deletes))
    }

    fn parse(&self) -> Result<Parsed, beam_sparql::Error> {
        let known: Vec<(&str, &str)> = self.known.iter().collect();
        let pre_bound = &Vec::from_iter(self.bound.iter().map(String::as_str));
        let options = beam_sparql::Options {
            prefixes: &known,
            suggestions: COMMON,
            pre_bound,
            ..Default::default()
        };
        Ok(match self.request {
            Request::Query => {
                Parsed::Query(Box::new(beam_sparql::parse_query(&self.text, &options)?))
            }
            Request::Update => {
                Parsed::Update(beam_sparql::parse_update(&self.text, &options)?.operations)
            }
        })
    }
}

enum Parsed {
    Query(Box<Query>),
    Update(Vec<Operation>),
}

/// Whether a pattern has a triple or a path outside of GRAPH and SERVICE.
fn reads_default(pattern: &Pattern) -> bool {
    match pattern {
        Pattern::Triples(triples) => !triples.is_empty(),
        Pattern::Path(_) => true,
        Pattern::Graph(..) | Pattern::Service(..) => false,
        _ => {
            let mut reads = false;
            pattern.children(&mut |child| reads |= child_reads_default(child));
            reads
        }
    }
}

fn child_reads_default<V>(child: Child<&Pattern, &Expression, V>) -> bool {
    match child {
        Child::Pattern(pattern) => reads_default(pattern),
        Child::Expression(expression) => {
            let mut reads = false;
            expression.children(&mut |child| reads |= child_reads_default(child));
            reads
        }
        Child::Variable(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{parse_query, parse_update};

    #[test]
    fn blanks_of_editors_are_accepted() {
        let text = "\u{FEFF}SELECT\u{A0}* {\u{3000}?s ?p 'a\u{A0}b' # \u{A0}\n\u{200B}}";
        let plain = parse_query("SELECT * { ?s ?p 'a\u{A0}b' }", None).unwrap();
        assert_eq!(parse_query(text, None).unwrap().algebra, plain.algebra);
        assert_eq!(parse_update("\u{FEFF}INSERT DATA\u{A0}{}", None).map(drop), Ok(()));
    }

    #[test]
    fn common_prefixes_need_no_declaration() {
        let complete =
            |text: &str, request| SourceText::new(text, request, &Prefixes::common()).complete();
        let foaf = "PREFIX foaf: <http://xmlns.com/foaf/0.1/> ";
        let query = "SELECT ?n {\n?s foaf:name ?n FILTER(?n != 'dc:title' && ?n<owl:x) }";
        assert_eq!(
            complete(query, Request::Query),
            format!("PREFIX owl: <http://www.w3.org/2002/07/owl#> {foaf}{query}")
        );
        let declared = "PREFIX foaf: <urn:other> SELECT * { ?s foaf:name ?n }";
        assert_eq!(complete(declared, Request::Query), declared);
        let update = "INSERT DATA { <urn:a> foaf:name 'Ada' }";
        assert_eq!(complete(update, Request::Update), format!("{foaf}{update}"));
        assert_eq!(parse_update(&complete(update, Request::Update), None).map(drop), Ok(()));
    }

    #[test]
    fn results_are_written_with_the_prefixes_of_the_query() {
        let query = "PREFIX p: <http://xmlns.com/foaf/0.1/> SELECT * { ?s p:name ?n }";
        let known = Prefixes::common();
        let written = SourceText::new(query, Request::Query, &known);
        assert_eq!(
            written.prefixes().shorten("http://xmlns.com/foaf/0.1/name").as_deref(),
            Some("p:name")
        );
        assert_eq!(
            written.prefixes().shorten("http://www.w3.org/2002/07/owl#Thing").as_deref(),
            Some("owl:Thing")
        );
    }

    #[test]
    fn only_some_texts_depend_on_the_default_graph() {
        let known = Prefixes::common();
        let reads =
            |text: &str| SourceText::new(text, Request::Query, &known).reads_default_graph();
        for text in [
            "DESCRIBE foaf:a",
            "ASK { ?s foaf:knows+ ?o }",
            "ASK { GRAPH ?g {} FILTER EXISTS { ?g ?p ?o } }",
        ] {
            assert!(reads(text), "{text}");
        }
        for text in
            ["ASK {}", "ASK { GRAPH ?g { ?s ?p ?o } }", "ASK FROM <urn:g> { ?s ?p ?o }", "ASK { ?s"]
        {
            assert!(!reads(text), "{text}");
        }
        for (text, reads_and_deletes) in [
            ("DELETE WHERE { ?s ?p ?o }", (true, true)),
            ("INSERT { GRAPH <urn:g> { ?s ?p ?o } } WHERE { ?s ?p ?o }", (true, false)),
            ("DELETE DATA { foaf:a foaf:b 1 }", (false, true)),
            ("WITH <urn:g> DELETE { ?s ?p ?o } WHERE { ?s ?p ?o }", (false, false)),
            ("INSERT DATA { foaf:a foaf:b 1 }", (false, false)),
        ] {
            let written = SourceText::new(text, Request::Update, &known);
            assert_eq!(
                (written.reads_default_graph(), written.deletes_from_default_graph()),
                reads_and_deletes,
                "{text}"
            );
        }
    }

    #[test]
    fn places_are_those_of_the_text_as_written() {
        let known = Prefixes::common();
        let mistake = |text: &str| {
            SourceText::new(text, Request::Query, &known).mistake().map(|e| e.to_string())
        };
        assert_eq!(mistake("SELECT * { ?s foaf:name ?n }"), None);
        let text = "SELECT * { ?s foaf:name ?n . ?s ?p }";
        let message =
            "line 1, column 36: this triple is not complete: the object is missing before `}`";
        let line = format!("\n  1 | {text}\n    | {:35}^", "");
        assert_eq!(mistake(text), Some(format!("{message}{line}")));
        let several_lines =
            mistake("\u{FEFF}SELECT *\r\n{ ?s foaf:name ?n\r\n\t?s xyz:p ?o }").unwrap();
        assert!(several_lines.starts_with("line 3, column 2: "), "{several_lines}");
    }
}
