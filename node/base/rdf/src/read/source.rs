//! What all parts of one file share, on whichever thread they are parsed.

use super::labels::Labels;
use super::{
    Cause, Fate, Invalid, OddTerms, Quad, ReadError, Repairs, check_size, failure, library_errors,
};
use crate::star;
use crate::tdb2::Literals;
use beam_wire::Term;
use beam_wire::env::Sizes;
use beam_wire::settings::DEFAULT_GRAPH;
use std::sync::Arc;

pub(crate) struct Source {
    /// The name of the file in messages.
    pub(super) file: String,
    /// The graph of facts without one.
    pub graph: Option<Term>,
    /// Relative IRIs are errors, but would not be with a base.
    pub(super) lacks_base: bool,
    /// How its sender names an encoding.
    pub(super) encoding_example: &'static str,
    /// Whether the name of the file says N3, of which only Turtle is read.
    pub(super) is_n3: bool,
    pub(super) labels: Arc<Labels>,
    /// The number of the file in its archive, which keeps its blank nodes apart from those of other
    /// members.
    pub(super) member: u64,
    pub sizes: Sizes,
    pub literals: Literals,
    pub(super) odd_terms: OddTerms,
    pub(super) repairs: Repairs,
    /// The unnamed reifiers of its parser stand for quoted triples.
    pub(super) is_rdf_star: bool,
    pub(super) is_for_deleting: bool,
}

impl Source {
    /// A fact of the text as the database gets it, and the facts that link its quoted triples to
    /// their reifiers.
    pub(super) fn place(
        &self,
        Quad { mut fact, graph }: Quad,
    ) -> Result<(Quad, Vec<Quad>), ReadError> {
        fact.iter_mut().try_for_each(|term| self.rename(term))?;
        self.literals.apply(&mut fact[2]);
        let mut quad = Quad { fact, graph: self.place_graph(graph)? };
        if !star::has_prefix(&quad.fact[0]) && !star::has_prefix(&quad.fact[2]) {
            return Ok((quad, Vec::new()));
        }

        let (mut links, mut repairs) = (Vec::new(), Vec::new());
        let mut prepare = |term: &mut Term| {
            self.odd_terms.admit(term, &mut repairs)?;
            self.rename(term).map_err(|error| error.message)
        };
        let [subject, _, object] = &mut quad.fact;
        let converted = [subject, object]
            .into_iter()
            .try_for_each(|term| star::convert(term, &mut prepare, &mut links));
        converted.map_err(|message| self.refuse(format!("in a quoted triple: {message}")))?;
        repairs
            .into_iter()
            .try_for_each(|message| self.report(Invalid::repaired(None, message)))?;

        links.retain(|link| !self.is_for_deleting && *link != quad.fact);
        let links =
            Vec::from_iter(links.into_iter().map(|fact| Quad { fact, graph: quad.graph.clone() }));
        Ok((check_size(quad, &self.sizes).map_err(|message| self.refuse(message))?, links))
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
        self.labels
            .rename(term, self.member)
            .map_err(|error| failure(&self.file, format!("reading failed: {error}")))
    }

    /// An error about a fact that is well-formed but can't be stored.
    pub fn refuse(&self, message: String) -> ReadError {
        ReadError { skipped: Some(String::new()), ..failure(&self.file, message) }
    }

    /// Reports a repair, or returns any other error.
    pub(super) fn report(&self, invalid: Invalid) -> Result<(), ReadError> {
        match invalid.fate {
            Fate::Repaired => self.repairs.report(self.error(invalid)),
            Fate::Fatal | Fate::Skippable(_) => Err(self.error(invalid)),
        }
    }

    pub(super) fn error(&self, Invalid { place, mut message, fate, cause }: Invalid) -> ReadError {
        let skipped = if let Fate::Skippable(text) = fate { Some(text) } else { None };
        if self.lacks_base && library_errors::is_about_relative_iri(&message) {
            message += ": add --base IRI, which relative IRIs are relative to";
        }
        if cause == Some(Cause::NotUtf8) {
            message = format!(
                "this is not UTF-8: name the encoding, for example {}",
                self.encoding_example
            );
        }
        if self.is_n3 && skipped.is_some() && cause != Some(Cause::Braces) {
            message += " (Beam reads only the part of N3 that is Turtle)";
        }
        let (line, column) = (place.map(|place| place.line), place.map(|place| place.column));
        ReadError { line, column, skipped, ..failure(&self.file, message) }
    }
}
