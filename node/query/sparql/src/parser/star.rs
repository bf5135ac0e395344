//! Quoted triples in the expressions of RDF-star, and in its BIND and VALUES.
//!
//! A row has the reifier of a quoted triple, which is an IRI. So a function that looks into one
//! gets its triple term, and a function that makes one returns the reifier.

use super::{Parser, STAR_VERSION};
use crate::algebra::{Element, Expression, Pattern, TermPattern};
use crate::error::{Fault, Read};
use crate::tokens::{Kind, tokens};
use beam_functions::{QUOTE, REIFIER_PREFIX, UNQUOTE};
use oxrdf::{Literal, Term};
use std::mem::take;

const RDF: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#";

/// The names that RDF4J gives the functions for triples, each with the number of its arguments.
const ALIASES: [(&str, usize, &str); 5] = [
    ("isTriple", 1, "isTRIPLE"),
    ("subject", 1, "SUBJECT"),
    ("predicate", 1, "PREDICATE"),
    ("object", 1, "OBJECT"),
    ("Statement", 3, "TRIPLE"),
];

impl Parser<'_> {
    /// The call of a function with a keyword, as the dialect means it.
    pub(super) fn dialect_call(&self, keyword: &str, mut arguments: Vec<Expression>) -> Expression {
        match (keyword, &arguments[..]) {
            _ if !self.is_star => Expression::call(keyword, arguments),
            ("TRIPLE", _) => own_call(QUOTE, Expression::call(keyword, arguments)),
            // The planner knows this form, and so do all views.
            ("isIRI", [variable @ Expression::Variable(_)]) => {
                let is_plain = has_reifier_prefix(variable.clone()).negated();
                Expression::And(vec![Expression::call(keyword, arguments), is_plain])
            }
            ("isIRI" | "isTRIPLE" | "SUBJECT" | "PREDICATE" | "OBJECT", _) => {
                Expression::call(keyword, vec![own_call(UNQUOTE, arguments.remove(0))])
            }
            _ => Expression::call(keyword, arguments),
        }
    }

    /// The keyword of a function that RDF4J calls by an IRI.
    pub(super) fn alias(&self, iri: &str, arguments: usize) -> Option<&'static str> {
        let wanted = (iri.strip_prefix(RDF)?, arguments);
        let found =
            ALIASES.into_iter().find(|(name, count, _)| self.is_star && (*name, *count) == wanted);
        found.map(|(.., keyword)| keyword)
    }

    /// Refuses `<<` as a value, unless the text is RDF-star.
    pub(super) fn check_star(&self) -> Read {
        if self.is_star {
            return Ok(());
        }
        Err(self.wrong(format!(
            "`<<` stands where a value is expected: write the triple term <<( s p o )>>, or begin \
             with VERSION \"{STAR_VERSION}\" for a quoted triple"
        )))
    }

    /// Reads `<< s p o >>` in VALUES.
    pub(super) fn quoted_value(&mut self) -> Read<Term> {
        self.check_star()?;
        let open = self.open()?;
        self.no_value_as_subject()?;
        let terms = [self.quoted_part()?, self.property_iri()?.into(), self.quoted_part()?];
        self.close(open, ">>")?;
        let reifier = beam_functions::reifier(terms)
            .map_err(|error| Fault::new(open.at..self.end, error.to_string()))?;
        self.expand(beam_functions::term_bytes(reifier.as_ref()))?;
        Ok(reifier)
    }

    fn quoted_part(&mut self) -> Read<Term> {
        let first = self.next;
        self.value()?.ok_or_else(|| first.wrong("a quoted triple has no UNDEF: give each term"))
    }

    /// Whether a quoted triple comes next that has a variable without a value. After BIND, RDF4J
    /// then looks for the quoted triples that match.
    pub(super) fn begins_quoted_pattern(&self) -> bool {
        if !self.is_star || !self.is("<<") {
            return false;
        }
        let mut depth = 0;
        let mut inside = tokens(&self.text[self.next.at..]).take_while(|token| {
            depth += i32::from(token.text == "<<") - i32::from(token.text == ">>");
            depth > 0
        });
        inside.any(|token| token.kind == Kind::Variable && !self.scope.contains(&token.text[1..]))
    }

    /// Reads such a triple, and returns what binds a variable to the reifier of each match.
    pub(super) fn quoted_pattern(
        &mut self,
    ) -> Read<impl FnOnce(oxrdf::Variable) -> Element + use<>> {
        self.reified_or_term("a quoted triple")?;
        let mut links = take(&mut self.triples);
        Ok(move |variable| {
            let outermost = links.last_mut().expect("a quoted triple has a link");
            outermost.subject = TermPattern::Variable(variable);
            Element::Join(Pattern::Triples(links))
        })
    }
}

fn own_call(iri: &str, argument: Expression) -> Expression {
    Expression::Call(beam_functions::by_iri(iri).expect("the table has it"), vec![argument])
}

/// Whether the text of a term begins as that of a reifier does.
pub fn has_reifier_prefix(term: Expression) -> Expression {
    let prefix = Expression::Literal(Literal::new_simple_literal(REIFIER_PREFIX));
    Expression::call("STRSTARTS", vec![Expression::call("STR", vec![term]), prefix])
}
