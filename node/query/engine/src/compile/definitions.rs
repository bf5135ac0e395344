//! Follows a BIND that only renames a variable, or applies a simple function to one.
//!
//! After `?s :age ?a BIND(?a AS ?b)`, a filter on ?b is one on ?a, and a pattern that binds ?b has
//! found ?a.

use super::Compiler;
use super::block::Block;
use super::hints::add_hint;
use crate::algebra::rewrite::Optimization;
use crate::plan::Action;
use crate::rows::batch::Var;
use crate::rows::bits::Bits;
use beam_sparql::algebra::Expression;

/// The functions of which a comparison [demands](super::demands) ranges.
const FUNCTIONS: [&str; 3] = ["YEAR", "LANG", "STR"];

/// A variable, or a function of one.
#[derive(Clone, Copy)]
pub struct Definition {
    pub function: Option<&'static str>,
    pub var: Var,
}

impl Compiler<'_> {
    /// What an operand computes, after the BINDs of a block. None unless that is a variable, or a
    /// simple function of one.
    pub(super) fn definition(&mut self, block: &Block, operand: &Expression) -> Option<Definition> {
        let (function, variable) = match (operand, operand.as_call()) {
            (Expression::Variable(variable), _) => (None, variable),
            (_, Some((function, [Expression::Variable(variable)])))
                if FUNCTIONS.contains(&function) =>
            {
                (Some(function), variable)
            }
            _ => return None,
        };
        let var = self.var(variable);
        Some(match block.definitions.get(&var) {
            Some(known) if function.is_none() || known.function.is_none() => {
                Definition { function: function.or(known.function), var: known.var }
            }
            _ => Definition { function, var },
        })
    }

    /// Notes that a block has bound a variable to an expression.
    pub(super) fn define(&mut self, block: &mut Block, var: Var, source: &Expression) {
        if !self.optimizes(Optimization::Definitions) || self.outer.maybe.contains(var) {
            return;
        }
        if let Some(definition) =
            self.definition(block, source).filter(|found| block.may_bind_early(found.var))
        {
            block.definitions.insert(var, definition);
        }
    }

    /// Joins two blocks. If one binds a variable that the other has made by renaming, the join may
    /// go on from there.
    pub(super) fn join_with_aliases(&mut self, mut left: Block, mut right: Block) -> Block {
        let mut copies = Vec::new();
        for (own, other) in [(&left, &right), (&right, &left)] {
            let is_met = |(var, found): &(&Var, &Definition)| {
                found.function.is_none() && other.certain.contains(**var)
            };
            copies.extend(own.definitions.iter().filter(is_met).map(|(var, found)| (*var, *found)));
        }
        left.forget_functions(&right.maybe);
        right.forget_functions(&left.maybe);

        let mut block = self.join_blocks(left, right);
        for (from, Definition { var: to, .. }) in copies {
            // A part that has become a subquery has lost its definitions.
            if block.definitions.contains_key(&from) && !block.sensitive.contains(to) {
                let step = self.step(
                    Action::Copy { from, to },
                    Bits::from_iter([from, to]),
                    Bits::from_iter([to]),
                );
                add_hint(&mut block, [step]);
            }
        }
        block
    }
}

impl Block {
    /// Forgets how functions define some variables, which a pattern may bind in the rows where the
    /// function has no value.
    pub fn forget_functions(&mut self, vars: &Bits) {
        self.definitions.retain(|var, found| found.function.is_none() || !vars.contains(*var));
    }
}
