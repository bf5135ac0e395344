//! A hint for a filter whose alternatives fix different variables.
//!
//! For `?s ?p ?o FILTER(?s = :x || ?o = :x)`, a table has one row that binds only ?s, and one that binds only ?o. The join then looks up
//! both. A fact that passes both alternatives would come twice. So each row of the table has the number of its *side*, and a second
//! filter keeps a fact only for the first side that it passes.

use super::Compiler;
use super::block::Block;
use super::hints::add_hint;
use crate::Result;
use crate::plan::Step;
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
    terms: Vec<TermId>,
    conditions: Vec<Expression>,
}

impl Compiler<'_> {
    pub(super) fn add_alternatives(&mut self, block: &mut Block, condition: &Expression) -> Result<()> {
        let Some(sides) = self.fixed_sides(block, condition)?.filter(|sides| sides.len() > 1) else { return Ok(()) };
        let variable = Variable::new_unchecked(format!("_:side {}", self.number()));
        let number = self.var(&variable);

        let mut table = Batch::default();
        let mut is_first = Expression::Literal(false.into());
        for (position, Side { var, terms, conditions }) in sides.into_iter().enumerate().rev() {
            let mut ids = self.cx.ids.number(terms)?;
            ids.sort_unstable();
            ids.dedup();
            let position = Literal::from(position as i64);
            let numbers = vec![self.id(position.clone())?; ids.len()];
            table.append(Batch::of(ids.len()).with(var, ids).with(number, numbers));

            let passes =
                Expression::call("COALESCE", vec![Expression::Or(conditions), Expression::Literal(false.into())]);
            let operands = [Expression::Variable(variable.clone()), Expression::Literal(position)];
            is_first =
                Expression::call("IF", vec![passes, Expression::Compare(Operator::Equal, operands.into()), is_first]);
        }
        self.meter.take(table.bytes())?;

        // The hint is spent once any of its variables is bound, so it cannot follow the filter.
        let binds: Bits = table.vars();
        let steps = self.labelled_values(table, "alternatives for").steps;
        add_hint(block, steps.into_iter().map(|step| Step { binds: binds.clone(), ..step }));
        let is_unused = Expression::call("BOUND", vec![Expression::Variable(variable)]).negated();
        self.plain_filter(block, &Expression::Or(vec![is_unused, is_first]), "the first alternative that is true")
    }

    /// None unless each alternative of a condition allows only some terms for a variable that may be bound early.
    fn fixed_sides(&mut self, block: &Block, condition: &Expression) -> Result<Option<Vec<Side>>> {
        let Expression::Or(alternatives) = condition else { return Ok(None) };
        if Child::Expression(condition).is_volatile() || has_exists(condition) {
            return Ok(None);
        }

        let mut sides: Vec<Side> = Vec::new();
        for alternative in alternatives {
            let demands = self.demands(block, alternative)?;
            let fixed = |(var, ranges): (Var, Vec<_>)| {
                let ranges = self.possible(block, var, IdRanges::from_iter(ranges));
                let is_fixed = block.may_bind_early(var) && ranges.iter().all(|range| range.first == range.last);
                is_fixed.then(|| (var, Vec::from_iter(ranges.iter().map(|range| range.first))))
            };
            let Some((var, terms)) = demands.into_iter().find_map(fixed) else { return Ok(None) };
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
