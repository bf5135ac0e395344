//! Fills the templates of an update with the terms of a row.

use crate::QueryError;
use crate::limits::meter::Meter;
use beam_rdf::convert::from_oxrdf;
use beam_sparql::algebra::{Name, Quads, TermPattern, TriplePattern};
use beam_wire::Term;
use beam_wire::env::Env;
use beam_wire::term::DEPTH_MAX;
use oxrdf::{BlankNode, Variable};
use std::collections::{BTreeSet, HashMap};

/// The work of a term besides its bytes, and of a byte: it is copied and hashed, and its id is
/// looked up. In nanoseconds.
const TERM_STEPS: usize = 300;
const BYTE_STEPS: usize = 2;

/// The new nodes that stand for the blank nodes of a template.
pub type Blanks<'u> = HashMap<&'u BlankNode, Term>;

/// One solution of a WHERE. INSERT DATA and DELETE DATA have one solution without variables.
pub struct Row<'r> {
    pub columns: &'r HashMap<&'r Variable, usize>,
    pub values: &'r [Option<Term>],
    /// The source of the labels of new blank nodes.
    pub env: &'r Env,
    /// The meter that pays for each term that is copied.
    pub meter: &'r Meter<'r>,
}

impl Row<'_> {
    /// Returns the terms of a triple pattern in this row, or none if a variable is unbound, or has
    /// a term that isn't allowed in its place.
    pub fn triple<'u>(
        &self,
        triple: &'u TriplePattern,
        blanks: &mut Blanks<'u>,
    ) -> Result<Option<[Term; 3]>, QueryError> {
        if let (TermPattern::Blank(node), Some(quoted)) = (&triple.subject, triple.quoted()) {
            let Some(quoted) = self.triple(quoted, blanks)? else { return Ok(None) };
            blanks.insert(node, beam_rdf::star::reifier(&quoted).map_err(QueryError::Invalid)?);
        }
        let subject = self.term(&triple.subject, blanks)?.filter(is_node);
        let predicate = self.name(&triple.predicate)?.filter(|term| matches!(term, Term::Iri(_)));
        let object = self.term(&triple.object, blanks)?;
        Ok(subject
            .zip(predicate)
            .zip(object)
            .map(|((subject, predicate), object)| [subject, predicate, object]))
    }

    /// Returns the term of a graph's name in this row, or none as for [`Row::triple`].
    pub fn graph(&self, name: &Name) -> Result<Option<Term>, QueryError> {
        Ok(self.name(name)?.filter(is_node))
    }

    fn name(&self, name: &Name) -> Result<Option<Term>, QueryError> {
        match name {
            Name::Iri(iri) => {
                self.pay(iri.as_str().len()).map(|()| Some(Term::Iri(iri.as_str().into())))
            }
            Name::Variable(variable) => self.value(variable),
        }
    }

    fn term<'u>(
        &self,
        term: &'u TermPattern,
        blanks: &mut Blanks<'u>,
    ) -> Result<Option<Term>, QueryError> {
        match term {
            TermPattern::Variable(variable) => self.value(variable),
            TermPattern::Iri(_) | TermPattern::Literal(_) => {
                self.pay(term.heap_bytes()).map(|()| constant(term))
            }
            TermPattern::Blank(node) if term.is_quoted() => {
                let reifier = blanks.get(node);
                self.pay(reifier.map_or(0, bytes_of)).map(|()| reifier.cloned())
            }
            TermPattern::Blank(node) => {
                self.pay(term.heap_bytes())?;
                if let Some(label) = crate::algebra::bindings::stored_blank(node.as_str()) {
                    return Ok(Some(Term::Blank(label)));
                }
                let new = || Term::Blank(format!("b{:032x}", self.env.random_u128()));
                Ok(Some(blanks.entry(node).or_insert_with(new).clone()))
            }
            TermPattern::Triple(triple) => match self.triple(triple, blanks)? {
                Some(parts) if depth(&parts[2]) >= DEPTH_MAX => Err(QueryError::too_deep()),
                parts => Ok(parts.map(|parts| Term::Triple(Box::new(parts)))),
            },
        }
    }

    fn value(&self, variable: &Variable) -> Result<Option<Term>, QueryError> {
        let value = self.columns.get(variable).and_then(|column| self.values[*column].as_ref());
        self.pay(variable.as_str().len() + value.map_or(0, bytes_of))?;
        Ok(value.cloned())
    }

    fn pay(&self, bytes: usize) -> Result<(), QueryError> {
        self.meter.take(bytes)?;
        self.meter.spend(TERM_STEPS + BYTE_STEPS * bytes)
    }
}

/// The term of an IRI or a literal; none for anything else.
pub fn constant(term: &TermPattern) -> Option<Term> {
    match term {
        TermPattern::Iri(iri) => Some(Term::Iri(iri.as_str().into())),
        TermPattern::Literal(literal) => from_oxrdf(literal.clone().into()).ok(),
        _ => None,
    }
}

/// The variables of templates, each once.
pub fn variables<'u>(templates: impl Iterator<Item = &'u Quads>) -> BTreeSet<&'u Variable> {
    let mut found = BTreeSet::new();
    for Quads { graph, triples } in templates {
        if let Some(Name::Variable(variable)) = graph {
            found.insert(variable);
        }
        triples
            .iter()
            .for_each(|triple| triple.variables(&mut |variable| found.extend([variable])));
    }
    found
}

/// The memory that a term has allocated.
pub fn bytes_of(term: &Term) -> usize {
    match term {
        Term::Iri(text) | Term::Blank(text) => text.len(),
        Term::Literal { lexical, datatype: kind }
        | Term::LangLiteral { lexical, language: kind, .. } => lexical.len() + kind.len(),
        Term::Triple(parts) => size_of::<[Term; 3]>() + parts.iter().map(bytes_of).sum::<usize>(),
    }
}

/// Whether the term may be a subject or a graph.
fn is_node(term: &Term) -> bool {
    matches!(term, Term::Iri(_) | Term::Blank(_))
}

fn depth(term: &Term) -> usize {
    if let Term::Triple(parts) = term { 1 + depth(&parts[2]) } else { 0 }
}
