//! Facts as a dataset for spareval that keeps the lexical forms of literals.

use super::marks::plain;
use super::order::{Ranks, is_order_term};
use oxrdf::vocab::xsd;
use oxrdf::{Dataset, GraphName, Term};
use spareval::{ExpressionTerm, ExpressionTriple, InternalQuad, QueryableDataset};
use std::cell::RefCell;
use std::convert::Infallible;

type Id = u32;

#[derive(Default)]
pub struct Local {
    quads: Vec<([Id; 3], Option<Id>)>,
    terms: RefCell<Vec<Term>>,
    ranks: RefCell<Ranks>,
}

impl Local {
    pub fn new(dataset: &Dataset) -> Local {
        let mut local = Local::default();
        for quad in dataset.iter().map(|quad| quad.into_owned()) {
            let graph = match quad.graph_name {
                GraphName::DefaultGraph => None,
                GraphName::NamedNode(iri) => Some(local.number(iri.into())),
                GraphName::BlankNode(node) => Some(local.number(node.into())),
            };
            let triple = [quad.subject.into(), quad.predicate.into(), quad.object].map(|term| local.number(term));
            local.quads.push((triple, graph));
        }
        local
    }

    fn number(&self, term: Term) -> Id {
        let mut terms = self.terms.borrow_mut();
        terms.iter().position(|known| *known == term).unwrap_or_else(|| {
            terms.push(term);
            terms.len() - 1
        }) as Id
    }
}

/// Marks the numbers of terms that ORDER BY compares.
const ORDER: Id = 1 << 31;

/// The term for expressions, with its lexical form: the evaluator would read the value of a literal.
fn expression_term(term: Term) -> ExpressionTerm {
    match term {
        Term::Literal(literal) if literal.language().is_none() && literal.datatype() != xsd::STRING => {
            match (literal.datatype() == xsd::BOOLEAN, literal.value()) {
                (true, "true") => return true.into(),
                (true, "false") => return false.into(),
                _ => {}
            }
            match literal.destruct() {
                (value, Some(datatype), ..) => ExpressionTerm::OtherTypedLiteral { value, datatype },
                (value, None, ..) => ExpressionTerm::StringLiteral(value),
            }
        }
        Term::Triple(triple) => {
            let oxrdf::Triple { subject, predicate, object } = *triple;
            ExpressionTriple { subject, predicate, object: expression_term(object) }.into()
        }
        term => term.into(),
    }
}

impl<'a> QueryableDataset<'a> for &'a Local {
    type InternalTerm = Id;
    type Error = Infallible;

    fn internal_quads_for_pattern(
        &self,
        subject: Option<&Id>,
        predicate: Option<&Id>,
        object: Option<&Id>,
        graph_name: Option<Option<&Id>>,
    ) -> impl Iterator<Item = Result<InternalQuad<Id>, Infallible>> + use<'a> {
        let (given, wanted) = ([subject, predicate, object].map(|id| id.copied()), graph_name.map(|id| id.copied()));
        let matches = move |(triple, graph): &([Id; 3], Option<Id>)| {
            wanted.map_or(graph.is_some(), |wanted| wanted == *graph)
                && (0..3).all(|i| given[i].is_none_or(|id| id == triple[i]))
        };
        let quads = self.quads.iter().copied().filter(matches);
        quads.map(|([subject, predicate, object], graph_name)| {
            Ok(InternalQuad { subject, predicate, object, graph_name })
        })
    }

    fn internalize_term(&self, term: Term) -> Result<Id, Infallible> {
        Ok(self.number(plain(&term).into_owned()))
    }

    fn internalize_expression_term(&self, term: ExpressionTerm) -> Result<Id, Infallible> {
        match term {
            ExpressionTerm::Triple(triple) if is_order_term(&triple) => {
                let number = self.internalize_term(triple.object.into())?;
                self.ranks.borrow_mut().add(number);
                Ok(number | ORDER)
            }
            term => self.internalize_term(term.into()),
        }
    }

    fn externalize_expression_term(&self, term: Id) -> Result<ExpressionTerm, Infallible> {
        if term & ORDER == 0 {
            return Ok(expression_term(self.externalize_term(term)?));
        }
        let text = |number| self.externalize_term(number).ok();
        Ok(self.ranks.borrow_mut().rank(term & !ORDER, text))
    }

    fn externalize_term(&self, term: Id) -> Result<Term, Infallible> {
        Ok(self.terms.borrow()[term as usize].clone())
    }
}
