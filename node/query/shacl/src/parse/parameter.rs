//! One value of one property of a shape, and the forms that it must have.

use crate::graph::{ShapesGraph, lexical, to_oxrdf};
use beam_engine::{QueryError, Result};
use beam_sparql::algebra::Expression;
use beam_wire::shacl::shown;
use beam_wire::{Term, TermId};
use oxrdf::{Literal, NamedNode};

#[derive(Clone, Copy)]
pub struct Parameter<'g> {
    pub graph: &'g ShapesGraph,
    pub shape: &'g Term,
    /// The name of the property in SHACL's namespace.
    pub name: &'g str,
    pub value: &'g Term,
}

impl Parameter<'_> {
    pub fn must_be(self, what: &str) -> QueryError {
        self.graph.wrong(
            self.shape,
            format!("its sh:{} must be {what}, not {}", self.name, shown(self.value)),
        )
    }

    pub fn unsupported(self) -> QueryError {
        self.graph.wrong(
            self.shape,
            format!(
                "sh:{} is not supported: use SHACL Core or sh:sparql, or deactivate the shape",
                self.name
            ),
        )
    }

    pub fn iri(self) -> Result<NamedNode> {
        if let Term::Iri(iri) = self.value {
            Ok(NamedNode::new_unchecked(iri))
        } else {
            Err(self.must_be("an IRI"))
        }
    }

    pub fn node(self) -> Result<TermId> {
        if lexical(self.value).is_none() {
            Ok(TermId::of(self.value))
        } else {
            Err(self.must_be("an IRI"))
        }
    }

    pub fn literal(self) -> Result<Expression> {
        Literal::try_from(to_oxrdf(self.value)?)
            .map(Expression::Literal)
            .map_err(|_| self.must_be("a literal"))
    }

    pub fn count(self) -> Result<usize> {
        let is_number =
            matches!(self.value, Term::Literal { datatype, .. } if !datatype.ends_with("#string"));
        lexical(self.value)
            .filter(|_| is_number)
            .and_then(|text| text.parse().ok())
            .ok_or_else(|| self.must_be("a whole number of 0 or more"))
    }
}
