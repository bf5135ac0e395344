//! An OPTIONAL is a plain join if a filter behind it drops the rows in which it finds nothing. The
//! join can then begin with it. If the filter drops the other rows, as `!BOUND` does, the OPTIONAL
//! is an anti-join.

use super::Compiler;
use super::block::Block;
use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::plan::{Action, JoinStep, Mode};
use crate::rows::bits::Bits;
use beam_sparql::algebra::{Element, Expression, Pattern};
use oxrdf::Variable;

/// Only a group with at most so many elements is looked at.
const ELEMENTS_MAX: usize = 64;
/// So many variables of its filters are followed.
const VARIABLES_MAX: usize = 32;

/// The functions that have a value although an argument has none.
const LENIENT: [&str; 3] = ["BOUND", "COALESCE", "IF"];

impl Compiler<'_> {
    /// A pattern that has the same rows behind some filters, and one OPTIONAL less. None if there
    /// is none.
    pub(super) fn with_required(
        &mut self,
        inner: &Pattern,
        conditions: &[Expression],
    ) -> Result<Option<Pattern>> {
        if !self.optimizes(Optimization::RequiredOptional) || !has_optional(inner) {
            return Ok(None);
        }
        let required =
            conditions.iter().flat_map(required_by_condition).take(VARIABLES_MAX).collect();
        self.with_variables(inner, required)
    }

    /// The same for the rows that bind some variables.
    fn with_variables<'p>(
        &mut self,
        pattern: &'p Pattern,
        mut required: Vec<&'p Variable>,
    ) -> Result<Option<Pattern>> {
        let elements = match pattern {
            Pattern::Sequence(elements) if elements.len() <= ELEMENTS_MAX => elements,
            Pattern::Filter(inner, own) => {
                return Ok(self
                    .with_variables(inner, required)?
                    .map(|inner| inner.filtered(own.clone())));
            }
            Pattern::Graph(name, inner) => {
                required.retain(|variable| variable.as_str() != name.as_str());
                return Ok(self
                    .with_variables(inner, required)?
                    .map(|inner| Pattern::Graph(name.clone(), inner.into())));
            }
            Pattern::Project(inner, kept) => {
                required.retain(|variable| kept.contains(variable));
                return Ok(self
                    .with_variables(inner, required)?
                    .map(|inner| Pattern::Project(inner.into(), kept.clone())));
            }
            _ => return Ok(None),
        };

        let mut visited = 0;
        while visited < required.len().min(VARIABLES_MAX) {
            let variable = required[visited];
            visited += 1;
            let Some(position) = self.only_binder(elements, variable)? else { continue };
            let before = elements[..position].iter().cloned();
            let mut joined = match &elements[position] {
                Element::Optional(pattern, own) if own.is_empty() => {
                    Vec::from_iter(before.chain([Element::Join(pattern.clone())]))
                }
                Element::Optional(pattern, own) => {
                    let both =
                        Pattern::Sequence(before.chain([Element::Join(pattern.clone())]).collect());
                    vec![Element::Join(both.filtered(own.clone()))]
                }
                Element::Join(inner) if has_optional(inner) => {
                    match self.with_variables(inner, vec![variable])? {
                        Some(simpler) => before.chain([Element::Join(simpler)]).collect(),
                        None => continue,
                    }
                }
                Element::Bind(_, expression) => {
                    required.extend(required_by_value(expression));
                    continue;
                }
                _ => continue,
            };
            joined.extend_from_slice(&elements[position + 1..]);
            return Ok(Some(Pattern::Sequence(joined)));
        }
        Ok(None)
    }

    /// Lets each OPTIONAL of a block drop the rows that it has a match for, if a condition is false
    /// for all of those.
    pub(super) fn negate_optionals(
        &mut self,
        block: &mut Block,
        condition: &Expression,
    ) -> Result<()> {
        let Expression::Not(operand) = condition else { return Ok(()) };
        let Some(("BOUND", [Expression::Variable(variable)])) = operand.as_call() else {
            return Ok(());
        };
        let var = self.var(variable);
        let always_binds = |step: &JoinStep| {
            matches!(step.action, Action::Triple(_) | Action::Path(_) | Action::Union(_))
                && !step.is_hint
                && step.binds.contains(var)
        };

        let recent = self.recent(block.steps.len());
        for step in &mut block.steps[recent] {
            let Action::Correlated { pattern, mode: mode @ Mode::Optional, .. } = &mut step.action
            else {
                continue;
            };
            self.meter.spend(super::spatial::VISIT_STEPS * pattern.steps.len())?;
            if pattern.steps.iter().any(always_binds) {
                *mode = Mode::Exists(false);
                step.binds = Bits::default();
                pattern.read_as_set();
            }
        }
        Ok(())
    }

    /// The position of the only element that may bind a variable. None if an outer row may bind it,
    /// too.
    fn only_binder(&mut self, elements: &[Element], variable: &Variable) -> Result<Option<usize>> {
        let mut visited = 0;
        let mut may_bind = |element: &Element| match element {
            Element::Join(pattern) | Element::Optional(pattern, _) | Element::Lateral(pattern) => {
                let mut is_mentioned = false;
                pattern.variables(&mut |own| {
                    visited += 1;
                    is_mentioned |= own == variable;
                });
                is_mentioned
            }
            Element::Bind(own, _) => own == variable,
            Element::Minus(_) => false,
        };
        let binders =
            Vec::from_iter((0..elements.len()).filter(|position| may_bind(&elements[*position])));
        self.meter.spend(super::spatial::VISIT_STEPS * visited)?;

        let var = self.var(variable);
        Ok(if let ([only], false) = (&binders[..], self.outer.maybe.contains(var)) {
            Some(*only)
        } else {
            None
        })
    }
}

/// Whether an OPTIONAL is among the parts of a group, or of the groups that it joins.
fn has_optional(pattern: &Pattern) -> bool {
    match pattern {
        Pattern::Sequence(elements) => elements.iter().any(|element| match element {
            Element::Join(inner) => has_optional(inner),
            other => matches!(other, Element::Optional(..)),
        }),
        Pattern::Filter(inner, _) | Pattern::Graph(_, inner) | Pattern::Project(inner, _) => {
            has_optional(inner)
        }
        _ => false,
    }
}

/// Some variables without which a condition cannot be true.
fn required_by_condition(condition: &Expression) -> Vec<&Variable> {
    match (condition, condition.as_call()) {
        (Expression::And(parts), _) => {
            parts.iter().flat_map(required_by_condition).take(VARIABLES_MAX).collect()
        }
        (Expression::Or(parts), _) => {
            let common = |all: Vec<_>, own: Vec<_>| {
                all.into_iter().filter(|variable| own.contains(variable)).collect()
            };
            parts.iter().map(required_by_condition).reduce(common).unwrap_or_default()
        }
        (Expression::In(operand, _), _) => required_by_value(operand),
        (_, Some(("BOUND", [Expression::Variable(variable)]))) => vec![variable],
        _ => required_by_value(condition),
    }
}

/// Some variables without which an expression has no value.
fn required_by_value(expression: &Expression) -> Vec<&Variable> {
    let operands: Vec<&Expression> = match expression {
        Expression::Variable(variable) => return vec![variable],
        Expression::Compare(_, operands) => operands.iter().collect(),
        Expression::Arithmetic(first, rest) => {
            rest.iter().map(|(_, operand)| operand).chain([&**first]).collect()
        }
        Expression::Not(operand) | Expression::Plus(operand) | Expression::Minus(operand) => {
            vec![operand]
        }
        Expression::In(operand, list) if !list.is_empty() => vec![operand],
        Expression::Call(function, arguments) if !LENIENT.contains(&function.name.as_str()) => {
            arguments.iter().collect()
        }
        _ => Vec::new(),
    };
    operands.into_iter().flat_map(required_by_value).take(VARIABLES_MAX).collect()
}
