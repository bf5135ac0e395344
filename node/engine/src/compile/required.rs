//! An OPTIONAL is a plain join if a spatial filter behind it drops the rows in which it finds nothing. An index can then serve it.

use super::Compiler;
use crate::Result;
use beam_sparql::Child;
use beam_sparql::algebra::{Element, Expression, Function, Pattern};
use oxrdf::Variable;

/// Only a group with at most so many elements is looked at.
const ELEMENTS_MAX: usize = 64;

/// The functions that have a value although an argument has none.
const LENIENT: [&str; 3] = ["BOUND", "COALESCE", "IF"];

impl Compiler<'_> {
    /// A pattern that has the same rows behind some filters, and one OPTIONAL less. None if there is none.
    pub(super) fn with_required_geometry(
        &mut self,
        inner: &Pattern,
        conditions: &[Expression],
    ) -> Result<Option<Pattern>> {
        let Pattern::Sequence(elements) = inner else { return Ok(None) };
        if self.spatial_predicates.is_empty() || elements.len() > ELEMENTS_MAX {
            return Ok(None);
        }

        let mut required = Required::default();
        conditions.iter().for_each(|condition| required.add_condition(condition));
        // A BIND reads only what is before it, so one pass from the end finds all.
        for (position, element) in elements.iter().enumerate().rev() {
            if let Element::Bind(variable, expression) = element
                && required.variables.contains(&variable)
                && self.only_binder(elements, variable)? == Some(position)
            {
                required.add(expression);
            }
        }

        for variable in required.geometries.iter().chain(&required.variables) {
            let Some(position) = self.only_binder(elements, variable)? else { continue };
            let Element::Optional(pattern, own) = &elements[position] else { continue };
            if !required.geometries.contains(variable) && !Child::Pattern(pattern).calls(Function::is_spatial) {
                continue;
            }
            let mut joined = elements[..position].to_vec();
            joined.push(Element::Join(pattern.clone()));
            if !own.is_empty() {
                joined = vec![Element::Join(Pattern::Sequence(joined).filtered(own.clone()))];
            }
            joined.extend_from_slice(&elements[position + 1..]);
            return Ok(Some(Pattern::Sequence(joined)));
        }
        Ok(None)
    }

    /// The position of the only element that may bind a variable. None if an outer row may bind it, too.
    fn only_binder(&mut self, elements: &[Element], variable: &Variable) -> Result<Option<usize>> {
        let mut visited = 0;
        let mut may_bind = |element: &Element| match element {
            Element::Join(pattern) | Element::Optional(pattern, _) => {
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
        let binders = Vec::from_iter((0..elements.len()).filter(|position| may_bind(&elements[*position])));
        self.meter.spend(super::spatial::VISIT_STEPS * visited)?;

        let var = self.var(variable);
        Ok(if let ([only], false) = (&binders[..], self.outer.maybe.contains(var)) { Some(*only) } else { None })
    }
}

/// The variables without which a condition cannot be true, and those of them that are read as geometries.
#[derive(Default)]
struct Required<'e> {
    variables: Vec<&'e Variable>,
    geometries: Vec<&'e Variable>,
}

impl<'e> Required<'e> {
    fn add_condition(&mut self, condition: &'e Expression) {
        match condition {
            Expression::And(parts) => parts.iter().for_each(|part| self.add_condition(part)),
            other => self.add(other),
        }
    }

    /// Adds the variables without which an expression has no value.
    fn add(&mut self, expression: &'e Expression) {
        match expression {
            Expression::Variable(variable) => self.variables.push(variable),
            Expression::Compare(_, operands) => operands.iter().for_each(|operand| self.add(operand)),
            Expression::Arithmetic(first, _) => self.add(first),
            Expression::Call(function, arguments) if !LENIENT.contains(&function.name.as_str()) => {
                for argument in arguments {
                    match argument {
                        Expression::Variable(variable) if function.is_spatial() => self.geometries.push(variable),
                        other => self.add(other),
                    }
                }
            }
            _ => {}
        }
    }
}
