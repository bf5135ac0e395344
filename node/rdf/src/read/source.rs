//! What all parts of one file share, on whichever thread they are parsed.

use super::labels::Labels;
use super::{Invalid, OddTerms, Quad, ReadError, failure};
use beam_wire::Term;
use beam_wire::env::Sizes;
use beam_wire::settings::DEFAULT_GRAPH;
use std::sync::Arc;

pub(crate) struct Source {
    /// Its name in messages.
    pub(super) file: String,
    /// The graph of facts without one.
    pub graph: Option<Term>,
    /// Relative IRIs are errors, but would not be with a base.
    pub(super) lacks_base: bool,
    /// How its sender names an encoding.
    pub(super) encoding_example: &'static str,
    /// Its name says N3, of which only Turtle is read.
    pub(super) is_n3: bool,
    pub(super) labels: Arc<Labels>,
    /// Its number in its archive, which keeps its blank nodes apart from those of other members.
    pub(super) member: u64,
    pub sizes: Sizes,
    pub(super) odd_terms: OddTerms,
}

impl Source {
    /// A fact of the text as the database gets it.
    pub(super) fn place(&self, Quad { mut fact, graph }: Quad) -> Result<Quad, ReadError> {
        fact.iter_mut().try_for_each(|term| self.rename(term))?;
        Ok(Quad { fact, graph: self.place_graph(graph)? })
    }

    /// The same for the graph of a fact.
    pub fn place_graph(&self, graph: Option<Term>) -> Result<Option<Term>, ReadError> {
        match graph {
            None => Ok(self.graph.clone()),
            // Apache Jena writes this name for the default graph.
            Some(Term::Iri(iri)) if iri == DEFAULT_GRAPH => Ok(self.graph.clone()),
            Some(mut graph) => self.rename(&mut graph).map(|()| Some(graph)),
        }
    }

    /// Gives the blank nodes of a term their new labels.
    pub fn rename(&self, term: &mut Term) -> Result<(), ReadError> {
        self.labels.rename(term, self.member).map_err(|error| failure(&self.file, format!("reading failed: {error}")))
    }

    /// An error about a fact that is well-formed but can't be stored.
    pub fn refuse(&self, message: String) -> ReadError {
        ReadError { skipped: Some(String::new()), ..failure(&self.file, message) }
    }

    pub(super) fn error(&self, Invalid { place, mut message, skipped }: Invalid) -> ReadError {
        if self.lacks_base && message.ends_with("No scheme found in an absolute IRI") {
            message += ": add --base IRI, which relative IRIs are relative to";
        }
        if message.contains("UTF-8") {
            message = format!("this is not UTF-8: name the encoding, for example {}", self.encoding_example);
        }
        if self.is_n3 && skipped.is_some() && !message.contains("N3") {
            message += " (Beam reads only the part of N3 that is Turtle)";
        }
        let (line, column) = (place.map(|place| place.line), place.map(|place| place.column));
        ReadError { file: self.file.clone(), line, column, message, skipped }
    }
}
