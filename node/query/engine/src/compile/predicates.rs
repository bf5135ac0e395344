//! Gives a pattern its predicate if a filter or a table allows only a few. It then has the
//! statistics and the lists of that predicate.
//!
//! `?s ?p ?o VALUES ?p { :a :b }` runs as `{ ?s :a ?o VALUES ?p { :a } } UNION { ?s :b ?o VALUES ?p
//! { :b } }`. An api node leaves this to the views, whose fragments have the filter.

use super::Compiler;
use crate::algebra::rewrite::Optimization;
use crate::plan::{Action, Join, JoinStep, Triple};
use crate::rows::batch::Var;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::slot::Slot;

/// With more predicates, a pattern reads them as keys.
const PREDICATES_MAX: usize = 16;
/// Only a join of at most so many steps is looked at.
const STEPS_MAX: usize = 32;

impl Compiler<'_> {
    /// Replaces the patterns of one join whose predicate a table of that join binds.
    pub(super) fn fix_predicates(&mut self, steps: &mut [JoinStep]) {
        let is_small = steps.len() <= STEPS_MAX.min(self.cx.options.join_steps_max);
        let may_reorder = self.observers.is_empty() && self.each_graph.is_empty();
        if !(is_small
            && may_reorder
            && self.cx.setup.site.is_local()
            && self.optimizes(Optimization::FixedPredicates))
        {
            return;
        }
        for position in 0..steps.len() {
            let Some(triple) = steps[position].triple().cloned() else { continue };
            // All facts of one subject are found at once.
            let [Slot::Var(_), Slot::Var(var), _] = triple.slots else { continue };
            let tables = steps
                .iter()
                .enumerate()
                .filter_map(|(table, step)| Some((table, few_values(step, var)?)));
            let Some((table, predicates)) = tables.min_by_key(|(_, predicates)| predicates.len())
            else {
                continue;
            };

            let fixed = Vec::from_iter(
                predicates.iter().map(|predicate| self.with_predicate(&triple, *predicate)),
            );
            if let [only] = &fixed[..]
                && steps[table].mentions.iter().count() == 1
                && steps[table].after.iter().all(|earlier| {
                    steps[earlier].triple().is_some() && steps[earlier].after.is_empty()
                })
                && steps[position].after.is_empty()
            {
                let vars = only.vars();
                (steps[position].mentions, steps[position].binds) =
                    (vars.clone(), &steps[position].binds & &vars);
                steps[position].action = Action::Triple(only.clone());
                // The pattern may then begin the join, and be counted without being read.
                steps[table].after.insert(position);
                steps[table].is_hint = false;
            } else {
                let branches = fixed
                    .into_iter()
                    .zip(predicates)
                    .map(|(triple, id)| self.branch(triple, var, id));
                steps[position].action = Action::Union(branches.collect());
            }
        }
    }

    fn with_predicate(&mut self, triple: &Triple, predicate: Id) -> Triple {
        let [subject, _, object] = triple.slots;
        let slots = [subject, Slot::Constant(predicate), object];
        self.triples.push(self.triples[triple.number].with_slots(slots));
        self.owe(size_of::<JoinStep>() + triple.graphs.listed().map_or(0, size_of_val));
        Triple { number: self.triples.len() - 1, slots, ..triple.clone() }
    }

    /// A pattern, and the binding of a variable to its predicate.
    fn branch(&mut self, triple: Triple, var: Var, predicate: Id) -> Join {
        let mut branch = self.one_of(var, vec![predicate]);
        let vars = triple.vars();
        self.add(&mut branch, Action::Triple(triple), vars);
        self.join_of(branch.steps)
    }
}

/// The distinct terms of a variable in a step that is a small table, if all its rows have one.
fn few_values(step: &JoinStep, var: Var) -> Option<Vec<Id>> {
    let Action::Provider(provider) = &step.action else { return None };
    let rows = provider.table().filter(|rows| (1..=PREDICATES_MAX).contains(&rows.len))?;
    let mut ids = rows.get(var).filter(|ids| !ids.contains(&UNBOUND))?.to_vec();
    ids.sort_unstable();
    ids.dedup();
    Some(ids)
}
