//! Makes the terms of RDF/XML from names and values, and checks them.

use super::attributes::Scope;
use super::events::Name;
use super::short;
use super::tokens::is_local_name;
use crate::prefixes::RDF;
use crate::read::labels::written_blank;
use crate::read::odd_terms::ADVICE;
use crate::read::{OddTerms, Progress};
use beam_wire::Term;
use foldhash::HashSet;
use xxhash_rust::xxh3::xxh3_64;

/// The values of `rdf:ID` that are remembered, to warn of one that comes again.
const IDS_MAX: usize = 1 << 16;

/// A subject, or an object that is no value. A node without a name gets its number in its first
/// fact.
#[derive(Clone, Default)]
pub(super) struct Node(pub Option<Term>);

pub(super) struct Terms {
    odd_terms: OddTerms,
    progress: Progress,
    unnamed: u64,
    ids: HashSet<u64>,
    /// The repairs that were not reported yet.
    pub repairs: Vec<String>,
    /// The bytes of the IRIs that were made since this was last taken.
    pub steps: usize,
}

impl Terms {
    pub fn new(odd_terms: OddTerms, progress: Progress) -> Terms {
        Terms {
            odd_terms,
            progress,
            unnamed: 0,
            ids: HashSet::default(),
            repairs: Vec::new(),
            steps: 0,
        }
    }

    pub fn of_node(&mut self, node: &mut Node) -> Term {
        node.0.get_or_insert_with(|| self.unnamed()).clone()
    }

    /// A new blank node.
    pub fn unnamed(&mut self) -> Term {
        self.unnamed += 1;
        Term::Blank(format!("-{}", self.unnamed))
    }

    /// The IRI of an element or an attribute.
    pub fn of_name(&mut self, name: &Name, scope: &Scope) -> Result<Term, String> {
        let no_namespace = || {
            format!("XML namespaces are required in RDF/XML, but {} has none", short(&name.written))
        };
        self.iri(
            [name.namespace.as_ref().ok_or_else(no_namespace)?, name.parts().1].concat(),
            scope,
        )
    }

    pub fn iri(&mut self, reference: String, scope: &Scope) -> Result<Term, String> {
        self.steps += reference.len() + scope.base.as_ref().map_or(0, |base| base.len());
        self.admit(Term::Iri(scope.resolve(reference)))
    }

    /// The IRI for `rdf:ID`.
    pub fn of_id(&mut self, id: &str, scope: &Scope) -> Result<Term, String> {
        self.check_name("rdf:ID", id)?;
        let iri = scope.resolve(format!("#{id}"));
        if self.ids.len() < IDS_MAX && !self.ids.insert(xxh3_64(iri.as_bytes())) {
            self.progress.warn(format!(
                "rdf:ID={:?} is used twice, and names one node in both places",
                short(id)
            ));
        }
        self.iri(iri, scope)
    }

    /// The blank node for `rdf:nodeID`.
    pub fn blank(&mut self, label: &str) -> Result<Term, String> {
        self.check_name("rdf:nodeID", label).map(|()| written_blank(label))
    }

    fn check_name(&mut self, attribute: &str, value: &str) -> Result<(), String> {
        let message = || format!("{attribute}={:?} is no name of XML", short(value));
        match self.odd_terms {
            _ if is_local_name(value) => {}
            OddTerms::Repair => self.repairs.push(format!("{}, and was read as one", message())),
            OddTerms::Keep => {}
            OddTerms::Refuse => return Err(message() + ADVICE),
        }
        Ok(())
    }

    /// A literal with the datatype, or else with the language of the scope.
    pub fn literal(
        &mut self,
        lexical: String,
        datatype: Option<String>,
        scope: &Scope,
    ) -> Result<Term, String> {
        let term = match (datatype, &scope.language) {
            (Some(datatype), _) => Term::Literal { lexical, datatype: scope.resolve(datatype) },
            (None, Some(tag)) => {
                Term::LangLiteral { lexical, language: tag.to_string(), direction: scope.direction }
            }
            (None, None) => return Ok(Term::string(lexical)),
        };
        self.admit(term)
    }

    fn admit(&mut self, mut term: Term) -> Result<Term, String> {
        self.odd_terms.admit(&mut term, &mut self.repairs).map(|()| term)
    }
}

/// An IRI in the namespace of RDF.
pub(super) fn rdf(local: &str) -> Term {
    Term::Iri([RDF, local].concat())
}
