//! Compiles the pattern of EXISTS, in which the terms of the outer row count as constants (SPARQL
//! 1.1 Query, 18.6).
//!
//! The pattern runs with the outer rows as its input bindings. A nested group may
//! [hide](super::block) a variable from the steps around it, but must still see it if the outer row
//! has bound it. Whether that is so can differ by row:
//!
//! ```sparql
//! ?s a :T OPTIONAL { ?s :v ?v } FILTER EXISTS { ?s :w ?v { FILTER(?v > 5) } }
//! ```
//!
//! Here the pattern begins by copying `?v` to a *witness*, a variable that nothing else binds. The
//! inner group begins by copying it back. So the filter sees the `?v` of the outer row, and never
//! that of `:w`.

use super::Compiler;
use super::block::Block;
use super::formulas::Wanted;
use crate::Result;
use crate::algebra::rewrite::name_inside_graph;
use crate::plan::Action;
use crate::plan::expression::{Code, Expression, Uses};
use crate::rows::batch::Var;
use crate::rows::bits::Bits;
use beam_sparql::algebra::{self, Name, Pattern};
use std::collections::BTreeMap;
use std::mem::{replace, take};

/// The variables of the rows around an EXISTS.
#[derive(Clone, Default)]
pub struct Outer {
    /// The variables that every outer row binds, and those that some may.
    pub certain: Bits,
    pub maybe: Bits,
}

/// The variables that the pattern of an EXISTS binds before all else, because some part of it has
/// asked for them.
#[derive(Default)]
pub struct Preamble {
    /// The witness of each outer variable that has one.
    witnesses: BTreeMap<Var, Var>,
    /// A new blank node for each outer row.
    row: Option<Var>,
}

impl Compiler<'_> {
    pub(super) fn exists(&mut self, outer: &Block, pattern: &Pattern) -> Result<Block> {
        let beside = take(&mut self.beside);
        let around = Outer {
            certain: &(&self.outer.certain | &outer.certain) | &beside.certain,
            maybe: &(&self.outer.maybe | &outer.maybe) | &beside.maybe,
        };
        let enclosing = self.preamble.replace(Preamble::default());
        let inner = self.within(around, |this| this.pattern(pattern))?;
        let Preamble { witnesses, row } =
            replace(&mut self.preamble, enclosing).expect("it was set above");
        self.beside = beside;

        let mut bindings = Vec::from_iter(
            witnesses.into_iter().map(|(var, witness)| (witness, self.copy_of(var))),
        );
        if let Some(row) = row {
            let new_node = algebra::Expression::call("BNODE", Vec::new());
            bindings.push((row, self.expression(&mut Block::default(), &new_node, Wanted::Term)?));
        }
        Ok(self.after_bindings(bindings, inner))
    }

    /// Compiles a pattern that is evaluated for each of these outer rows.
    pub(super) fn within(
        &mut self,
        rows: Outer,
        compile: impl FnOnce(&mut Self) -> Result<Block>,
    ) -> Result<Block> {
        self.owed_steps += rows.certain.heap_bytes() + rows.maybe.heap_bytes();
        let outer = replace(&mut self.outer, rows);
        let block = compile(self);
        self.outer = outer;
        block
    }

    /// The variable that has the outer row's term for another one, and is unbound if the outer row
    /// has none. None if no outer row can have one.
    pub(super) fn witness(&mut self, var: Var) -> Option<Var> {
        if self.outer.certain.contains(var) {
            return Some(var);
        }
        if !self.outer.maybe.contains(var) {
            return None;
        }
        let known = self.preamble.as_ref()?.witnesses.get(&var).copied();
        let witness = known.unwrap_or_else(|| self.fresh());
        self.preamble.as_mut()?.witnesses.insert(var, witness);
        Some(witness)
    }

    /// A variable with another term for each outer row. None outside of EXISTS.
    pub(super) fn outer_row(&mut self) -> Option<Var> {
        let known = self.preamble.as_ref()?.row;
        let row = known.unwrap_or_else(|| self.fresh());
        self.preamble.as_mut()?.row = Some(row);
        Some(row)
    }

    /// The variables whose terms come from the outer row alone. They are never hidden.
    pub(super) fn outer_constants(&self) -> Bits {
        let own = self
            .preamble
            .iter()
            .flat_map(|preamble| preamble.witnesses.values().copied().chain(preamble.row));
        &self.outer.certain | &own.collect()
    }

    /// Makes a block from which some variables are hidden see those that the outer row binds.
    pub(super) fn with_outer_terms(&mut self, block: Block, hidden: &Bits) -> Block {
        let mut bindings = Vec::new();
        for var in (hidden & &self.outer.maybe).iter() {
            if let Some(witness) = self.witness(var) {
                bindings.push((var, self.copy_of(witness)));
            }
        }
        self.after_bindings(bindings, block)
    }

    /// Compiles the pattern of GRAPH. If its variable has another name inside, the outer row binds
    /// that, too.
    pub(super) fn inside_graph(&mut self, name: &Name, inner: &Pattern) -> Result<Block> {
        let Some((own, witness)) = self.renamed_outer_variable(name, inner) else {
            return self.pattern(inner);
        };

        let mut around = self.outer.clone();
        around.maybe.insert(own);
        if around.certain.contains(witness) {
            around.certain.insert(own);
        }
        let before = self.preamble.as_mut().and_then(|preamble| preamble.witnesses.remove(&own));
        let block = self.within(around, |this| this.pattern(inner))?;

        // The witness of the inner name is bound here, and not at the start of the EXISTS.
        let mut bindings = vec![(own, self.copy_of(witness))];
        if let Some(preamble) = &mut self.preamble {
            let own_witness = preamble.witnesses.remove(&own);
            preamble.witnesses.extend(before.map(|before| (own, before)));
            bindings.extend(own_witness.map(|own_witness| (own_witness, self.copy_of(witness))));
        }
        Ok(self.after_bindings(bindings, block))
    }

    /// The name that the variable of a GRAPH has in its pattern, and the witness of that variable.
    fn renamed_outer_variable(&mut self, name: &Name, inner: &Pattern) -> Option<(Var, Var)> {
        let Name::Variable(variable) = name else { return None };
        let graph = self.var(variable);
        if !self.outer.maybe.contains(graph) {
            return None;
        }
        let renamed = name_inside_graph(variable);
        let mut is_renamed = false;
        inner.variables(&mut |own| is_renamed |= *own == renamed);
        if is_renamed { Some((self.var(&renamed), self.witness(graph)?)) } else { None }
    }

    /// The expression that is only a variable.
    pub(super) fn copy_of(&mut self, var: Var) -> Expression {
        self.interpreted(
            Code::Variable(var),
            Uses { vars: Bits::from_iter([var]), ..Uses::default() },
        )
    }

    /// A block that binds some variables before its own steps.
    fn after_bindings(&mut self, bindings: Vec<(Var, Expression)>, block: Block) -> Block {
        if bindings.is_empty() {
            return block;
        }
        let mut whole = Block::default();
        for (var, expression) in bindings {
            whole.sensitive |= &expression.uses.vars;
            whole.volatile |= expression.uses.volatile;
            let mentions = expression.uses.vars.with(var);
            whole.steps.push(self.step(
                Action::Bind(var, expression),
                mentions,
                Bits::from_iter([var]),
            ));
        }
        self.append_after(&mut whole, block);
        whole
    }
}
