//! The object of `text:query`: properties, the search, and then a limit and options in any order.

use crate::{QueryError, Result};
use beam_text::{Highlight, Query};
use beam_wire::TermId;
use beam_wire::settings::{Analyzer, TextIndex};
use oxrdf::Term;
use oxrdf::vocab::{rdfs, xsd};

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Arguments {
    properties: Vec<TermId>,
    pub text: String,
    pub language: Option<String>,
    pub graph: Option<TermId>,
    pub limit: usize,
    pub highlight: Option<Highlight>,
}

impl Arguments {
    pub fn of(terms: Vec<Term>) -> Result<Arguments> {
        let mut arguments = Arguments { limit: usize::MAX, ..Arguments::default() };
        let mut terms = terms.into_iter().peekable();
        while let Some(Term::NamedNode(property)) = terms.next_if(Term::is_named_node) {
            arguments.properties.push(id_of(property.as_str()));
        }
        let Some(Term::Literal(text)) = terms.next() else {
            return Err(wrong("has no string to search for"));
        };
        arguments.text = text.value().into();
        for term in terms {
            if let Term::Literal(option) = &term
                && let Some(options) = option.value().strip_prefix("highlight:")
            {
                let highlight = Highlight::parse(options).map_err(|error| {
                    QueryError::Invalid(format!("text:query cannot highlight: {error}"))
                })?;
                arguments.highlight = Some(highlight);
                continue;
            }
            arguments.add_option(&term).ok_or_else(|| {
                wrong(&format!("does not support the argument {:.200}", term.to_string()))
            })?;
        }
        arguments.language = text.language().map(String::from).or(arguments.language);
        Ok(arguments)
    }

    fn add_option(&mut self, term: &Term) -> Option<()> {
        let Term::Literal(option) = term else { return None };
        match option.value().split_once(':') {
            Some(("lang", language)) => {
                self.language = (!language.is_empty()).then(|| language.into())
            }
            Some(("graph", graph)) => self.graph = Some(id_of(graph)),
            _ if option.value().is_empty() && option.datatype() == xsd::STRING => {}
            // As in Jena, 0 and less mean no limit.
            _ => {
                self.limit = usize::try_from(option.value().parse::<i128>().ok()?)
                    .ok()
                    .filter(|limit| *limit > 0)
                    .unwrap_or(usize::MAX)
            }
        }
        Some(())
    }

    /// The search, as an analyzer reads it.
    pub fn query(&self, analyzer: Analyzer) -> Result<Query> {
        Query::parse(&self.text, analyzer).map_err(|error| {
            QueryError::Invalid(format!("text:query \"{:.200}\", {error}", self.text))
        })
    }

    /// How each of its properties is searched, and whether that index is defined.
    pub fn indexes(&self, defined: &[TextIndex]) -> Vec<(TextIndex, bool)> {
        let mut properties = self.properties.clone();
        if properties.is_empty() {
            properties.push(id_of(rdfs::LABEL.as_str()));
            properties.extend(defined.iter().map(|index| index.predicate));
        }
        properties.sort_unstable();
        properties.dedup();
        let index_of = |predicate| match defined.iter().find(|index| index.predicate == predicate) {
            Some(index) => (*index, true),
            None => (TextIndex { predicate, analyzer: Analyzer::default() }, false),
        };
        properties.into_iter().map(index_of).collect()
    }
}

fn id_of(iri: &str) -> TermId {
    TermId::of(&beam_wire::Term::Iri(iri.into()))
}

fn wrong(what: &str) -> QueryError {
    QueryError::Invalid(format!(
        "text:query {what}: write (PROPERTY… 'search' LIMIT 'lang:en' 'highlight:'), of which \
         only the search is needed"
    ))
}
