//! Gives SERVICE and `text:query` the bindings that precede them in the text, and no others.
//!
//! Other steps have the same effect wherever a join runs them. But a SERVICE shows its bindings to
//! another server, and the limit of a search depends on its bindings. Such a step *observes* the
//! variables that [precede](Preceding) it. In its own join and in each join around it, it runs
//! after the earlier steps, and before the later steps that could bind one of those variables. Its
//! other variables are only compared with its rows, so any step may bind them first.

use super::Compiler;
use super::block::Block;
use crate::Result;
use crate::plan::provider::Demand;
use crate::plan::{Action, Join, JoinStep, Mode, Node};
use crate::rows::bits::Bits;
use beam_sparql::Child;
use beam_sparql::algebra::{Element, Pattern};
use std::mem::take;

/// The variables of the patterns before the current one, in its group and in the groups around it.
#[derive(Clone, Default)]
pub struct Preceding {
    /// The variables that every row binds, and those that some may.
    pub certain: Bits,
    pub maybe: Bits,
    /// The variables on the left of a MINUS around the pattern. They may select among its rows, but
    /// not change them.
    pub compared: Bits,
}

impl Compiler<'_> {
    /// What precedes the current pattern, including the rows around an EXISTS.
    pub(super) fn preceding(&self) -> Preceding {
        let mut all = self.preceding.clone();
        all.certain |= &self.outer.certain;
        all.maybe |= &self.outer.maybe;
        all
    }

    /// Compiles a part of a group, which the block precedes.
    pub(super) fn element_after(&mut self, block: Block, element: &Element) -> Result<Block> {
        let around = self.preceding.clone();
        self.preceding.certain |= &block.certain;
        self.preceding.maybe |= &block.maybe;
        if let Element::Join(inner) | Element::Optional(inner, _) | Element::Lateral(inner) =
            element
            && self.preceding.certain != self.preceding.maybe
            && Child::Pattern(inner).is_volatile()
        {
            // Such a group runs once, without the rows before it. So a search in it must be ready
            // for any of their terms.
            self.preceding.certain = self.preceding.maybe.clone();
        }
        if matches!(element, Element::Minus(_)) {
            let compared = &self.preceding.compared | &self.preceding.maybe;
            self.preceding = Preceding { compared, ..Preceding::default() };
        }
        self.owed_steps += self.preceding.maybe.heap_bytes();

        let block = self.element(block, element);
        self.preceding = around;
        block
    }

    /// Compiles the pattern below a LIMIT, whose rows do not depend on the patterns before it.
    pub(super) fn pattern_by_itself(&mut self, pattern: &Pattern) -> Result<Block> {
        let around = take(&mut self.preceding);
        let block = self.pattern(pattern);
        self.preceding = around;
        block
    }

    /// Orders the steps of a join, which stand in the order of the text, around those that observe
    /// variables.
    pub(super) fn order_observers(&mut self, steps: &mut [JoinStep]) {
        if self.observers.is_empty() {
            return;
        }
        // The variables that earlier steps bind in every row. A later step cannot give them other
        // values.
        let mut settled = Bits::default();
        for position in 0..steps.len() {
            if let Some(observed) = self.observed_by(&steps[position]) {
                self.order_around(steps, position, &(&observed - &settled));
                pass_bindings(&mut steps[position], &observed);
                self.observers.insert(steps[position].number, observed);
            }
            if always_binds(&steps[position]) {
                settled |= &steps[position].binds;
            }
        }
    }

    fn order_around(&mut self, steps: &mut [JoinStep], position: usize, open: &Bits) {
        let earlier = Bits::from_iter(self.recent(position).filter(|i| !steps[*i].is_hint));
        steps[position].after |= &earlier;

        // Steps that are further away are in later parts of the join.
        let reach = self.cx.options.join_steps_max;
        for later in steps[position + 1..].iter_mut().take(reach) {
            let only_drops = matches!(
                later.action,
                Action::Filter(_) | Action::Correlated { mode: Mode::Exists(_), .. }
            );
            if !only_drops && later.mentions.meets(open) {
                later.after.insert(position);
            }
        }
        self.owed_steps += reach * (1 + open.heap_bytes());
    }

    /// Whether a step observes variables, or any step inside of it.
    pub(super) fn has_observer(&self, step: &JoinStep) -> bool {
        match &step.action {
            Action::Union(branches) => branches.iter().any(|branch| branch.has_observer),
            Action::Correlated { pattern: join, .. } | Action::Part { join, .. } => {
                join.has_observer
            }
            Action::Subquery(subquery) => join_below(&subquery.node).has_observer,
            _ => self.observers.contains_key(&step.number),
        }
    }

    /// The variables that a step or the steps inside of it observe; none if there is no such step.
    fn observed_by(&self, step: &JoinStep) -> Option<Bits> {
        let joins = match &step.action {
            Action::Union(branches) => &branches[..],
            Action::Correlated { pattern: join, .. } | Action::Part { join, .. } => {
                std::slice::from_ref(join)
            }
            // A sub-select that takes no bindings has the same effect wherever it runs.
            Action::Subquery(subquery) if subquery.pushable.is_empty() => return None,
            Action::Subquery(subquery) => std::slice::from_ref(join_below(&subquery.node)),
            _ => return self.observers.get(&step.number).cloned(),
        };
        let observed =
            joins.iter().flat_map(|join| &join.steps).filter_map(|inner| match inner.action {
                // Parts are made after their steps were ordered, so they have no entry.
                Action::Part { .. } => self.observed_by(inner),
                _ => self.observers.get(&inner.number).cloned(),
            });
        observed.reduce(|all, more| &all | &more)
    }
}

/// Settles how a step runs the observer inside of it.
fn pass_bindings(step: &mut JoinStep, observed: &Bits) {
    match &mut step.action {
        // Otherwise costs would decide whether a sub-select gets the bindings.
        Action::Subquery(subquery) => subquery.forced |= &(&subquery.pushable & observed),
        Action::Correlated { pattern, mode: Mode::Exists(_) | Mode::BindExists(_), .. } => {
            if let [JoinStep { action: Action::Provider(provider), .. }] = &mut pattern.steps[..] {
                provider.set_demand(Demand::OneForEachKey);
            }
        }
        _ => {}
    }
}

fn always_binds(step: &JoinStep) -> bool {
    match &step.action {
        Action::Triple(_) | Action::Path(_) | Action::Union(_) => true,
        Action::Provider(provider) => provider.table().is_some() && !step.is_hint,
        _ => false,
    }
}

fn join_below(node: &Node) -> &Join {
    match node {
        Node::Join(join) => join,
        Node::Modified { input, .. } => join_below(input),
    }
}
