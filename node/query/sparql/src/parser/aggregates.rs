//! Aggregates. Each is taken out of its expression, and a variable stands in its place (SPARQL 1.1
//! Query, 18.2.4.1).

use super::Parser;
use crate::Child;
use crate::algebra::{Aggregate, AggregateFunction, Expression};
use crate::error::{Read, short};
use crate::tokens::{Kind, Token};
use beam_functions::Statistic;
use oxrdf::{NamedNode, Variable};
use std::collections::HashMap;
use std::mem::replace;

/// Where an expression stands, and what the expressions of the current SELECT have used.
#[derive(Default)]
pub struct Clause<'t> {
    pub place: ClausePart,
    /// The variables outside of aggregates and EXISTS, unless the place is a pattern.
    pub used: Vec<Use<'t>>,
    /// Each with the variable that stands for it.
    pub aggregates: Vec<(Variable, Aggregate)>,
    /// The positions of the aggregates by their texts, so that one that is written twice is
    /// computed once.
    positions: HashMap<&'t str, usize>,
}

/// The part of a query in which an expression stands. It decides whether the expression may have
/// aggregates.
#[derive(Clone, Copy, Default, PartialEq)]
pub enum ClausePart {
    /// FILTER and BIND.
    #[default]
    Pattern,
    /// SELECT, HAVING and ORDER BY.
    Selection,
    GroupBy,
    Aggregate,
}

/// A variable in an expression.
pub struct Use<'t> {
    pub token: Token<'t>,
    /// Inside of BOUND and COALESCE it may be one that has no value in a group.
    pub is_guarded: bool,
}

impl<'t> Parser<'t> {
    /// Reads an aggregate that has a keyword.
    pub(super) fn aggregate(&mut self, name: &str) -> Read<Expression> {
        let word = self.advance()?;
        let outer = self.begin_aggregate(word)?;
        if !self.is("(") {
            return Err(self.unexpected(&format!("`(` after {name}")));
        }
        let open = self.open()?;
        let distinct = self.take_word("DISTINCT")?;
        if self.is(")") {
            return Err(word.wrong(format!("{name} needs an argument, such as {name}(?x)")));
        }
        let argument =
            if name == "COUNT" && self.take("*")? { None } else { Some(self.expression()?) };
        let function = match name {
            "GROUP_CONCAT" => AggregateFunction::GroupConcat(self.separator()?),
            _ if self.is(",") => return Err(self.wrong(format!("{name} takes one argument"))),
            "COUNT" => AggregateFunction::Count,
            "SUM" => AggregateFunction::Sum,
            "AVG" => AggregateFunction::Avg,
            "MIN" => AggregateFunction::Min,
            "MAX" => AggregateFunction::Max,
            "SAMPLE" => AggregateFunction::Sample,
            _ => AggregateFunction::Named(NamedNode::new_unchecked(Statistic::iri_of(name))),
        };
        self.end_of_expression(open)?;
        self.end_aggregate(word, outer, Aggregate { function, argument, distinct })
    }

    fn separator(&mut self) -> Read<String> {
        if self.is(",") {
            return Err(self.wrong(
                "the separator of GROUP_CONCAT follows a semicolon: (?x; SEPARATOR=\", \")",
            ));
        }
        if !self.take(";")? {
            return Ok(" ".into());
        }
        let is_separator = self.take_word("SEPARATOR")? && self.take("=")?;
        if !is_separator || self.next.kind != Kind::String {
            return Err(
                self.wrong("the separator of GROUP_CONCAT is a string: (?x; SEPARATOR=\", \")")
            );
        }
        self.string()
    }

    /// Checks that an aggregate may stand here, and returns that place.
    pub(super) fn begin_aggregate(&mut self, name: Token<'t>) -> Read<ClausePart> {
        let name_shown =
            || if name.kind == Kind::Word { name.text.to_uppercase() } else { short(name.text) };
        match replace(&mut self.clause.place, ClausePart::Aggregate) {
            ClausePart::Selection => Ok(ClausePart::Selection),
            ClausePart::Pattern => {
                let advice = "use HAVING after GROUP BY, or a SELECT in braces";
                let message = format!(
                    "{} computes a value from all solutions, not within a pattern: {advice}",
                    name_shown()
                );
                Err(name.wrong(message))
            }
            ClausePart::GroupBy => {
                Err(name
                    .wrong("GROUP BY cannot have an aggregate: compute it in a SELECT in braces"))
            }
            ClausePart::Aggregate => Err(name.wrong(
                "an aggregate cannot contain another aggregate: use a sub-select for the inner one",
            )),
        }
    }

    /// Returns the variable that stands for an aggregate.
    pub(super) fn end_aggregate(
        &mut self,
        first: Token<'t>,
        outer: ClausePart,
        aggregate: Aggregate,
    ) -> Read<Expression> {
        self.clause.place = outer;
        let written = &self.text[first.at..self.end];
        self.options.budget.work(written.len())?;
        let count = self.clause.aggregates.len();
        // Aggregates with the same text have the same value, unless they depend on chance.
        let is_volatile = aggregate
            .argument
            .as_ref()
            .is_some_and(|argument| Child::Expression(argument).is_volatile());
        let position = if is_volatile {
            count
        } else {
            *self.clause.positions.entry(written).or_insert(count)
        };
        if position == count {
            let result = Variable::new_unchecked(self.make_name());
            self.clause.aggregates.push((result, aggregate));
        }
        Ok(Expression::Variable(self.clause.aggregates[position].0.clone()))
    }
}
