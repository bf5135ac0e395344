//! Which joins are read as sets, and which of their steps add nothing to such a set.

use super::{Action, Aggregation, Function, Join, JoinCursor, Modifier, Node};
use crate::context::join_cache::Runs;
use crate::rows::bits::Bits;

impl Node {
    /// Tells its joins that it does not matter how often a row comes.
    pub fn read_as_set(&mut self) {
        match self {
            Node::Join(join) => join.read_as_set(),
            Node::Modified { input, modifier: Modifier::Sort(sort), .. }
                if sort.limit == usize::MAX =>
            {
                input.read_as_set()
            }
            Node::Modified { .. } => {}
        }
    }
}

impl Aggregation {
    /// Whether its result is the same if rows are repeated.
    pub fn ignores_repeats(&self) -> bool {
        self.distinct.is_some()
            || self.function.extreme().is_some()
            || matches!(self.function, Function::Sample)
    }
}

impl Join {
    /// As [`Node::read_as_set`]. A step that depends on chance, or that calls another server, must
    /// run once for each row.
    pub fn read_as_set(&mut self) {
        if self.is_set || self.is_volatile || self.has_observer {
            return;
        }
        self.is_set = true;
        for step in &mut self.steps {
            match &mut step.action {
                Action::Union(branches) => branches.iter_mut().for_each(Join::read_as_set),
                Action::Correlated { pattern, .. } => pattern.read_as_set(),
                Action::Subquery(subquery) if subquery.runs == Runs::AsNeeded => {
                    subquery.node.read_as_set()
                }
                _ => {}
            }
        }
    }

    /// Whether rows no longer have a variable of the steps that have run, so that they may be
    /// repeated.
    pub fn has_lost_variable(&self, pending: &Bits, bound: &Bits) -> bool {
        !self.mentioned_by(&(&self.all() - pending)).is_subset(bound)
    }

    /// The pending steps without each OPTIONAL and BIND whose variables nothing reads, if the join
    /// is a set.
    pub fn without_idle(&self, pending: Bits, bound: &Bits, needed: &Bits) -> Bits {
        if !self.is_set {
            return pending;
        }
        let mut mentioned = Bits::default();
        let mut shared = needed.clone();
        for step in pending.iter().map(|i| &self.steps[i]) {
            shared |= &(&mentioned & &step.mentions);
            mentioned |= &step.mentions;
        }

        let is_idle = |i: usize| match &self.steps[i].action {
            Action::Bind(var, _) => !bound.contains(*var) && !shared.contains(*var),
            Action::Correlated { mode: super::Mode::Optional, .. } => {
                !(&self.steps[i].binds - bound).meets(&shared)
            }
            _ => false,
        };
        pending.iter().filter(|i| !is_idle(*i)).collect()
    }
}

impl JoinCursor<'_, '_> {
    /// Some steps, with all pending ones that their unbound variables or their order connect them
    /// with. None if one of those variables is needed: otherwise it only matters whether these
    /// steps have a match.
    pub fn only_tested(&self, first: &Bits) -> Option<Bits> {
        let JoinCursor { join, pending, bound, needed, .. } = *self;
        let mut steps = first.clone();
        loop {
            let vars = &join.mentioned_by(&steps) - bound;
            if vars.meets(needed) {
                return None;
            }
            let is_connected = |i: &usize| {
                let step = &join.steps[*i];
                let precedes = || steps.iter().any(|own| join.steps[own].after.contains(*i));
                step.mentions.meets(&vars) || step.after.meets(&steps) || precedes()
            };
            let more: Bits = (pending - &steps).iter().filter(is_connected).collect();
            if more.is_empty() {
                return Some(steps);
            }
            steps |= &more;
        }
    }
}
