//! What a filter requires of ids, so that a join can begin with it. The filter still runs: a hint
//! never changes the result.

use super::Compiler;
use super::block::Block;
use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::context::join_cache::Runs;
use crate::operators::search::filters::{PROBES_MAX, Probe, tested};
use crate::operators::spatial::SpatialPattern;
use crate::plan::{Action, Join, JoinStep, Modifier, Node, Role, Subquery, Triple};
use crate::rows::batch::{Batch, Var};
use crate::rows::bits::Bits;
use crate::rows::slot::Slot;
use crate::rows::values::{IdRange, IdRanges};
use beam_sparql::algebra::{Expression as E, Operator};

/// A view searches its dictionary for each range of a pattern, without a pause.
const RANGES_MAX: usize = 4096;
/// Each way to begin makes planning longer, so EXISTS adds none to a join of more steps, and none
/// with more patterns.
const LEADING_STEPS_MAX: usize = 16;
/// The work of looking at a step, or at a range.
const VISIT_STEPS: usize = 10;

impl Compiler<'_> {
    /// Returns whether the estimates of the block now include the filter.
    pub(super) fn add_hints(&mut self, block: &mut Block, condition: &E) -> Result<bool> {
        let mut is_estimated = false;
        let demands = self.demands(block, condition)?;
        if demands.is_empty() && self.optimizes(Optimization::Alternatives) {
            self.add_alternatives(block, condition)?;
        }
        for (var, ranges) in demands {
            is_estimated |= self.add_demand(block, var, ranges.into_iter().collect())?;
        }
        if let E::Compare(Operator::Less | Operator::Greater, operands) = condition
            && let [Some(("STR", [a @ E::Variable(_)])), Some(("STR", [b @ E::Variable(_)]))] =
                operands.each_ref().map(E::as_call)
            && !is_estimated
            && self.optimizes(Optimization::StrictOrder)
        {
            self.filter(block, &E::call("sameTerm", vec![a.clone(), b.clone()]).negated())?;
        }
        if self.optimizes(Optimization::NegatedOptional) {
            self.negate_optionals(block, condition)?;
        }
        if self.optimizes(Optimization::EqualVariables) {
            self.add_copies(block, condition);
        }
        if self.optimizes(Optimization::TextFilters) && !self.cx.setup.site.lacks_terms() {
            self.add_candidates(block, condition)?;
        }
        Ok(is_estimated)
    }

    /// Notes a filter that a [text index](crate::operators::search::filters) may serve, and adds
    /// what that has found.
    fn add_candidates(&mut self, block: &mut Block, condition: &E) -> Result<()> {
        let Some((variable, query)) = tested(condition).filter(|_| self.probes.len() < PROBES_MAX)
        else {
            return Ok(());
        };
        let var = self.var(variable);
        self.meter.spend(VISIT_STEPS * block.steps.len())?;
        let has_object = |triple: &&Triple| {
            matches!(
                triple.slots,
                [Slot::Var(_), Slot::Constant(_), Slot::Var(own)]
                    if own == var
            )
        };
        let Some(triple) =
            triples(&block.steps).find(has_object).filter(|_| block.may_bind_early(var))
        else {
            return Ok(());
        };
        let predicate = triple.slots[1].term_id(&self.cx.ids)?.expect("it is a constant");
        let found = self.candidates.get(self.probes.len());
        self.probes.push(Probe {
            triple: triple.number,
            predicate,
            graphs: triple.graphs.clone(),
            query,
        });
        if let Some(Some(objects)) = found {
            let mut ids = self.cx.ids.number(objects.iter().copied())?;
            ids.sort_unstable();
            ids.dedup();
            add_hint(
                block,
                self.labelled_values(Batch::of(ids.len()).with(var, ids), "text index for").steps,
            );
        }
        Ok(())
    }

    /// Leaves only IRIs and blank nodes in the ranges of a variable that is a subject, a predicate
    /// or a graph.
    pub(super) fn possible(&self, block: &Block, var: Var, mut ranges: IdRanges) -> IdRanges {
        let recent = self.recent(block.steps.len());
        if triples(&block.steps[recent]).any(|triple| {
            triple.slots[..2].iter().chain(&triple.graph).any(|slot| *slot == Slot::Var(var))
        }) {
            ranges = ranges.intersection(
                &["isIRI", "isBLANK"].into_iter().filter_map(IdRange::of_test).collect(),
            );
        }
        ranges
    }

    fn add_demand(&mut self, block: &mut Block, var: Var, ranges: IdRanges) -> Result<bool> {
        let recent = self.recent(block.steps.len());
        let ranges = self.possible(block, var, ranges);
        let are_single = ranges.iter().all(|range| range.first == range.last);
        if are_single && block.may_bind_early(var) && self.optimizes(Optimization::Constants) {
            let ids = self.cx.ids.number(ranges.iter().map(|range| range.first))?;
            add_hint(block, self.one_of(var, ids).steps);
            return Ok(false);
        }
        Ok(self.optimizes(Optimization::ObjectRanges)
            && self.restrict(&mut block.steps[recent], var, &ranges.coarsened(RANGES_MAX))?)
    }

    /// Tells the patterns with a variable as their object which objects are wanted. Returns whether
    /// there are any.
    fn restrict(&mut self, steps: &mut [JoinStep], var: Var, ranges: &IdRanges) -> Result<bool> {
        self.meter.spend(VISIT_STEPS * steps.len())?;
        let mut is_estimated = false;
        for step in steps {
            match &mut step.action {
                Action::Triple(triple) if triple.slots[2] == Slot::Var(var) => {
                    let before = triple.objects.as_ref().map_or(0, |known| known.iter().len());
                    self.meter.spend(VISIT_STEPS * (before + ranges.iter().len()))?;
                    let objects = triple
                        .objects
                        .as_ref()
                        .map_or_else(|| ranges.clone(), |known| known.intersection(ranges));
                    self.meter
                        .take(objects.iter().len().saturating_sub(before) * size_of::<IdRange>())?;
                    triple.objects = Some(objects);
                    self.triples[triple.number].objects = triple.objects.clone();
                    is_estimated = true;
                }
                // What may be bound before a sub-select may also be filtered inside of it.
                Action::Subquery(Subquery {
                    node, pushable, forced, role: Role::Plain, ..
                }) if !step.is_hint && pushable.contains(var) && forced.is_empty() => {
                    self.restrict(steps_below(node), var, ranges)?;
                }
                Action::Union(branches) => {
                    let recent = self.recent(branches.len());
                    for branch in &mut branches[recent] {
                        self.restrict(&mut branch.steps, var, ranges)?;
                    }
                }
                _ => {}
            }
        }
        Ok(is_estimated)
    }

    /// Adds the distinct values that the patterns of an EXISTS have for the variables around it, so
    /// that the join can begin there.
    pub(super) fn add_leading_exists(&mut self, block: &mut Block, inner: &Block) -> Result<()> {
        let is_small = block.steps.len().max(inner.steps.len()) <= LEADING_STEPS_MAX;
        if !is_small || !self.optimizes(Optimization::LeadingExists) || !self.each_graph.is_empty()
        {
            return Ok(());
        }
        // The views decide how to begin a fragment.
        let is_in_star =
            |own: &Triple| triples(&block.steps).any(|outer| outer.slots[0] == own.slots[0]);
        let branches = || inner.steps.iter().flat_map(few_branches);
        let mut all =
            triples(&inner.steps).chain(branches().flat_map(|branch| triples(&branch.steps)));
        let searches = |step: &JoinStep| {
            matches!(
                &step.action,
                Action::Provider(provider)
                    if SpatialPattern::of(&**provider).is_some()
            )
        };
        if self.cx.setup.site.sends_fragments()
            && all.all(is_in_star)
            && !inner.steps.iter().any(searches)
        {
            return Ok(());
        }
        let mut patterns = self.patterns_and_tables(&inner.steps)?;
        for branches in inner.steps.iter().map(few_branches).filter(|branches| !branches.is_empty())
        {
            let copies = branches
                .iter()
                .map(|branch| self.patterns_and_tables(&branch.steps))
                .collect::<Result<_>>()?;
            patterns.append(self.union(copies));
        }
        let vars: Bits = patterns.certain.iter().filter(|var| block.may_bind_early(*var)).collect();
        if !vars.is_empty() {
            let input = self.node(patterns);
            let node = Box::new(
                self.modified(input, Modifier::Distinct { vars: vars.clone(), ordered: false }),
            );
            let values = Subquery {
                node,
                pushable: vars.clone(),
                forced: Bits::default(),
                role: Role::Plain,
                runs: Runs::AsNeeded,
            };
            add_hint(block, [self.step(Action::Subquery(values), vars.clone(), vars)]);
        }
        Ok(())
    }

    /// A copy of some steps, which has at least their rows.
    fn patterns_and_tables(&mut self, steps: &[JoinStep]) -> Result<Block> {
        let mut copy = Block::default();
        for step in steps.iter().take(LEADING_STEPS_MAX) {
            if let Some(triple) = step.triple() {
                self.pay_for_graphs(&triple.graphs)?;
                self.add(&mut copy, Action::Triple(triple.clone()), triple.vars());
            } else if let Action::Provider(provider) = &step.action
                && let Some(rows) = provider.table()
            {
                self.meter.take(rows.bytes())?;
                copy.append(self.values(rows.clone()));
            } else if let Action::Provider(provider) = &step.action
                && let Some(pattern) = SpatialPattern::of(&**provider)
            {
                self.pay_for_graphs(&pattern.triple.graphs)?;
                self.add(
                    &mut copy,
                    Action::Provider(Box::new(pattern.standalone())),
                    pattern.triple.vars(),
                );
            }
        }
        Ok(copy)
    }

    fn add_copies(&mut self, block: &mut Block, condition: &E) {
        let Some([E::Variable(a), E::Variable(b)]) = equated(condition) else { return };
        let [a, b] = [a, b].map(|variable| self.var(variable));
        for (from, to) in [(a, b), (b, a)] {
            if block.may_bind_early(to) {
                let mentions = Bits::from_iter([a, b]);
                add_hint(
                    block,
                    [self.step(Action::Copy { from, to }, mentions, Bits::from_iter([to]))],
                );
            }
        }
    }
}

pub fn add_hint(block: &mut Block, steps: impl IntoIterator<Item = JoinStep>) {
    block.steps.extend(steps.into_iter().map(|step| JoinStep { is_hint: true, ..step }));
}

fn few_branches(step: &JoinStep) -> &[Join] {
    match &step.action {
        Action::Union(branches) if branches.len() <= LEADING_STEPS_MAX => branches,
        _ => &[],
    }
}

fn steps_below(node: &mut Node) -> &mut [JoinStep] {
    match node {
        Node::Join(join) => &mut join.steps,
        Node::Modified { input, .. } => steps_below(input),
    }
}

fn triples(steps: &[JoinStep]) -> impl Iterator<Item = &Triple> {
    steps.iter().filter_map(JoinStep::triple)
}

/// The operands of `=` and of sameTerm.
pub fn equated(expression: &E) -> Option<[&E; 2]> {
    match (expression, expression.as_call()) {
        (E::Compare(Operator::Equal, operands), _) => Some(operands.each_ref()),
        (_, Some(("sameTerm", [a, b]))) => Some([a, b]),
        _ => None,
    }
}
