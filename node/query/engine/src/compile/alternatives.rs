//! A hint for a filter whose alternatives fix different variables.
//!
//! For `?s ?p ?o FILTER(?s = :x || ?o = :x)`, a table has one row that binds only ?s, and one that
//! binds only ?o. The join then looks up both. A fact that passes both alternatives would come
//! twice. So each row of the table has the number of its *side*, and a second filter keeps a fact
//! only for the first side that it passes. For `FILTER(?s = ?x || ?o = ?x)`, a union takes the
//! place of the table. Each of its branches copies ?x to the variable of one side.

use super::Compiler;
use super::block::Block;
use super::hints::{add_hint, equated};
use crate::Result;
use crate::plan::{Action, JoinStep};
use crate::rows::batch::{Batch, Var};
use crate::rows::bits::Bits;
use crate::rows::values::IdRanges;
use beam_sparql::Child;
use beam_sparql::algebra::{Expression, Operator};
use beam_wire::TermId;
use oxrdf::{Literal, Variable};

/// The join goes on for each side by itself.
const SIDES_MAX: usize = 8;

/// The alternatives that fix one variable.
struct Side {
    var: Var,
    /// Empty if they compare it with another variable.
    terms: Vec<TermId>,
    conditions: Vec<Expression>,
}

impl Compiler<'_> {
    pub(super) fn add_alternatives(
        &mut self,
        block: &mut Block,
        condition: &Expression,
    ) -> Result<()> {
        let Expression::Or(alternatives) = condition else { return Ok(()) };
        if Child::Expression(condition).is_volatile() || has_exists(condition) {
            return Ok(());
        }
        let source = self.common_variable(alternatives).filter(|var| block.certain.contains(*var));
        let Some(sides) =
            self.fixed_sides(block, alternatives, source)?.filter(|sides| sides.len() > 1)
        else {
            return Ok(());
        };

        let variable = Variable::new_unchecked(format!("_:side {}", self.number()));
        let number = self.var(&variable);
        let hint = match source {
            Some(source) => self.copies(&sides, number, source)?,
            None => self.table_of(&sides, number)?,
        };
        // The hint is spent once any of its variables is bound, so it cannot follow the filter.
        let binds: Bits = sides.iter().map(|side| side.var).chain([number]).collect();
        let needs = Bits::from_iter(source);
        add_hint(
            block,
            hint.steps.into_iter().map(|step| JoinStep {
                binds: binds.clone(),
                needs: needs.clone(),
                ..step
            }),
        );

        let mut is_first = Expression::Literal(false.into());
        for (position, Side { conditions, .. }) in sides.into_iter().enumerate().rev() {
            let passes = Expression::call(
                "COALESCE",
                vec![Expression::Or(conditions), Expression::Literal(false.into())],
            );
            let operands =
                [Expression::Variable(variable.clone()), Expression::Literal(number_of(position))];
            is_first = Expression::call(
                "IF",
                vec![passes, Expression::Compare(Operator::Equal, operands.into()), is_first],
            );
        }
        let is_unused = Expression::call("BOUND", vec![Expression::Variable(variable)]).negated();
        self.plain_filter(
            block,
            &Expression::Or(vec![is_unused, is_first]),
            "the first alternative that is true",
        )
    }

    /// A row for each term of each side.
    fn table_of(&mut self, sides: &[Side], number: Var) -> Result<Block> {
        let mut table = Batch::default();
        for (position, Side { var, terms, .. }) in sides.iter().enumerate().rev() {
            let mut ids = self.cx.ids.number(terms.iter().copied())?;
            ids.sort_unstable();
            ids.dedup();
            let numbers = vec![self.id(number_of(position))?; ids.len()];
            table.append(Batch::of(ids.len()).with(*var, ids).with(number, numbers));
        }
        self.meter.take(table.bytes())?;
        Ok(self.labelled_values(table, "alternatives for"))
    }

    /// A branch for each side, which gets the term of a variable.
    fn copies(&mut self, sides: &[Side], number: Var, from: Var) -> Result<Block> {
        let mut branches = Vec::new();
        for (position, Side { var: to, .. }) in sides.iter().enumerate() {
            let row = Batch::of(1).with(number, vec![self.id(number_of(position))?]);
            let mut branch = self.labelled_values(row, "alternatives for");
            let copy = Action::Copy { from, to: *to };
            branch.steps.push(self.step(
                copy,
                Bits::from_iter([from, *to]),
                Bits::from_iter([*to]),
            ));
            branches.push(branch);
        }
        Ok(self.union(branches))
    }

    /// The variable that each alternative equates with another one.
    fn common_variable(&mut self, alternatives: &[Expression]) -> Option<Var> {
        let is_in_all = |candidate: &&Variable| {
            alternatives.iter().all(|alternative| {
                equated_variables(alternative).is_some_and(|own| own.contains(candidate))
            })
        };
        let common = equated_variables(alternatives.first()?)?.into_iter().find(is_in_all)?;
        Some(self.var(common))
    }

    /// Groups the alternatives by the variable that they fix. Returns none unless each alternative
    /// fixes a variable that may be bound early: to some terms, or else to that of `source`.
    fn fixed_sides(
        &mut self,
        block: &Block,
        alternatives: &[Expression],
        source: Option<Var>,
    ) -> Result<Option<Vec<Side>>> {
        let mut sides: Vec<Side> = Vec::new();
        for alternative in alternatives {
            let fixed = match source.zip(equated_variables(alternative)) {
                Some((source, both)) => {
                    let other = both
                        .map(|variable| self.var(variable))
                        .into_iter()
                        .find(|var| *var != source);
                    other.filter(|var| block.may_bind_early(*var)).map(|var| (var, Vec::new()))
                }
                None => self.fixed_to_terms(block, alternative)?,
            };
            let Some((var, terms)) = fixed else { return Ok(None) };
            match sides.iter().position(|side| side.var == var) {
                Some(known) => {
                    sides[known].terms.extend(terms);
                    sides[known].conditions.push(alternative.clone());
                }
                None if sides.len() == SIDES_MAX => return Ok(None),
                None => sides.push(Side { var, terms, conditions: vec![alternative.clone()] }),
            }
        }
        Ok(Some(sides))
    }

    /// A variable that may be bound early, with the only terms that a condition allows for it.
    fn fixed_to_terms(
        &mut self,
        block: &Block,
        condition: &Expression,
    ) -> Result<Option<(Var, Vec<TermId>)>> {
        let demands = self.demands(block, condition)?;
        let fixed = |(var, ranges): (Var, Vec<_>)| {
            let ranges = self.possible(block, var, IdRanges::from_iter(ranges));
            let is_fixed =
                block.may_bind_early(var) && ranges.iter().all(|range| range.first == range.last);
            is_fixed.then(|| (var, Vec::from_iter(ranges.iter().map(|range| range.first))))
        };
        Ok(demands.into_iter().find_map(fixed))
    }
}

fn number_of(position: usize) -> Literal {
    Literal::from(position as i64)
}

fn equated_variables(condition: &Expression) -> Option<[&Variable; 2]> {
    match equated(condition)? {
        [Expression::Variable(a), Expression::Variable(b)] => Some([a, b]),
        _ => None,
    }
}

fn has_exists(expression: &Expression) -> bool {
    let mut is_found = false;
    expression.children(&mut |child| match child {
        Child::Pattern(_) => is_found = true,
        Child::Expression(operand) => is_found |= has_exists(operand),
        Child::Variable(_) => {}
    });
    is_found
}
