//! Lets a [spatial index](crate::operators::spatial) serve the patterns below a filter or an order.

use super::Compiler;
use super::block::Block;
use super::nearness::{Distance, Nearness};
use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::context::Cx;
use crate::data::site::Site;
use crate::operators::spatial::{SpatialPattern, Vicinity};
use crate::plan::expression::{Anchor, Code};
use crate::plan::nearest::Nearest;
use crate::plan::{Action, Join, JoinStep, Modifier, Node, Sort, Triple};
use crate::rows::batch::Var;
use crate::rows::bits::Bits;
use crate::rows::slot::Slot;
use beam_wire::TermId;
use beam_wire::settings::IndexDefinition;
use std::sync::Arc;

/// The filters of a query whose objects are counted before it runs.
const COUNTED_MAX: usize = 16;
/// The vicinities of one pattern, among which each step of planning chooses.
const VICINITIES_MAX: usize = 8;
/// The work of looking at a step.
pub(super) const VISIT_STEPS: usize = 10;

/// The predicates whose spatial indexes a query may use.
pub async fn indexed_predicates(cx: Cx<'_>) -> Result<Vec<TermId>> {
    let has_indexes = cx.setup.site == Site::View || cx.setup.site.sends_fragments();
    if !has_indexes || !cx.optimizes(Optimization::SpatialIndex) || !cx.setup.uses_geometries {
        return Ok(Vec::new());
    }
    let predicate = |index| {
        if let IndexDefinition::Spatial(predicate) = index { Some(predicate) } else { None }
    };
    Ok(cx.data.indexes(false).await?.into_iter().filter_map(predicate).collect())
}

impl Compiler<'_> {
    /// Lets the patterns of a block search for the geometries that may pass a filter.
    pub(super) fn add_vicinities(&mut self, block: &mut Block, condition: &Code) -> Result<()> {
        if self.spatial_predicates.is_empty() {
            return Ok(());
        }
        let Some(Nearness { ends, radius }) = self.demanded_nearness(&block.steps, condition)?
        else {
            return Ok(());
        };
        for (shape, anchor) in sides(&ends) {
            let recent = self.recent(block.steps.len());
            self.add_vicinity(&mut block.steps[recent], shape, &|| {
                Vicinity::new(anchor.clone(), radius)
            })?;
        }
        Ok(())
    }

    /// Gives a vicinity to each indexed pattern of a shape, also in unions and among inferred
    /// facts. Returns the variables that the steps now mention, too.
    fn add_vicinity(
        &mut self,
        steps: &mut [JoinStep],
        shape: Var,
        vicinity: &dyn Fn() -> Vicinity,
    ) -> Result<Bits> {
        self.meter.spend(VISIT_STEPS * steps.len())?;
        let mut all_inputs = Bits::default();
        for step in steps.iter_mut().filter(|step| step.mentions.contains(shape)) {
            if let Some(triple) = step.triple()
                && let Some(predicate) = self.indexed_predicate(triple, shape)?
            {
                self.pay_for_graphs(&triple.graphs)?;
                let pattern = SpatialPattern::new(triple.clone(), predicate, shape, Vec::new());
                step.action = Action::Provider(Box::new(pattern));
            }

            let mut inputs = Bits::default();
            let branches = match &mut step.action {
                Action::Union(branches) => &mut branches[..],
                Action::Provider(provider) => provider.alternatives_mut(),
                _ => &mut [],
            };
            let recent = self.recent(branches.len());
            for branch in &mut branches[recent] {
                let own = self.add_vicinity(&mut branch.steps, shape, vicinity)?;
                branch.mentions |= &own;
                inputs |= &own;
            }

            if let Action::Provider(provider) = &mut step.action
                && let Some(pattern) = SpatialPattern::of_mut(&mut **provider)
                && pattern.shape == shape
                && pattern.vicinities.len() < VICINITIES_MAX
            {
                self.meter.take(size_of::<SpatialPattern>() + size_of::<Vicinity>())?;
                let vicinity = Arc::new(vicinity());
                inputs = vicinity.inputs();
                if inputs.is_empty() && self.uncounted.len() < COUNTED_MAX {
                    self.uncounted.push((pattern.predicate, vicinity.clone()));
                }
                pattern.vicinities.push(vicinity);
            }
            step.mentions |= &inputs;
            all_inputs |= &inputs;
        }
        Ok(all_inputs)
    }

    /// The predicate of a pattern, if an index can propose its objects for a variable.
    fn indexed_predicate(&self, triple: &Triple, shape: Var) -> Result<Option<TermId>> {
        let has_shape =
            matches!(triple.slots, [Slot::Var(_), _, Slot::Var(object)] if object == shape);
        let predicate = triple.slots[1].term_id(&self.cx.ids)?;
        Ok(predicate.filter(|own| {
            has_shape && !triple.repeats_variable() && self.spatial_predicates.contains(own)
        }))
    }

    /// If the first key of a sort is a distance that its input computes, lets an index find the
    /// first rows.
    pub(super) fn order_by_distance(&mut self, input: &mut Node, sort: &mut Sort) -> Result<()> {
        let join = match input {
            Node::Modified { input, modifier: Modifier::Distinct { .. }, .. } => &mut **input,
            other => other,
        };
        let (Node::Join(join), Some(&(key, descends))) = (join, sort.keys.first()) else {
            return Ok(());
        };
        let Some(Distance { ends, scale }) = self.distance(&join.steps, &Code::Variable(key))?
        else {
            return Ok(());
        };
        // Equal distances are common, and their order must not depend on how their rows were found.
        sort.breaks_ties = true;
        if descends || join.is_volatile {
            return Ok(());
        }

        for (shape, centre) in sides(&ends) {
            let Some(centre_steps) = steps_binding(join, centre.var(), shape) else { continue };
            for (position, step) in
                join.steps.iter_mut().enumerate().filter(|(_, step)| step.after.is_empty())
            {
                let triple = match &mut step.action {
                    Action::Triple(triple) => Some(&*triple),
                    Action::Provider(provider) => {
                        SpatialPattern::of(&**provider).map(|pattern| &pattern.triple)
                    }
                    _ => None,
                };
                let Some(triple) = triple else { continue };
                let Some(predicate) = self.indexed_predicate(triple, shape)? else { continue };
                self.pay_for_graphs(&triple.graphs)?;
                let (triple, centre) = (triple.clone(), centre.clone());
                join.nearest.push(Nearest {
                    triple,
                    position,
                    predicate,
                    shape,
                    centre,
                    centre_steps,
                    scale,
                });
                break;
            }
        }
        Ok(())
    }
}

/// Each end that is a variable, with the other end.
fn sides([a, b]: &[Anchor; 2]) -> impl Iterator<Item = (Var, &Anchor)> {
    let sides = [(a, b), (b, a)].into_iter().filter_map(|(own, other)| Some((own.var()?, other)));
    sides.filter(|(var, other)| other.var() != Some(*var))
}

/// The steps that are connected with the variable of a centre. None if they cannot run before the
/// shape is bound.
fn steps_binding(join: &Join, centre: Option<Var>, shape: Var) -> Option<Bits> {
    let mut vars = Bits::from_iter(centre);
    let mut steps = Bits::default();
    let belongs = |step: &JoinStep, vars: &Bits| match step.action {
        Action::Filter(_) => {
            !step.mentions.is_empty() && step.mentions.is_subset(vars) && step.after.is_empty()
        }
        Action::Correlated { .. } | Action::Copy { .. } => false,
        _ => !step.is_hint && step.binds.meets(vars),
    };
    while let Some(i) =
        (0..join.steps.len()).find(|i| !steps.contains(*i) && belongs(&join.steps[*i], &vars))
    {
        let step = &join.steps[i];
        steps.insert(i);
        vars |=
            if matches!(step.action, Action::Provider(_)) { &step.binds } else { &step.mentions };
    }
    (!vars.contains(shape) && steps.iter().all(|i| join.steps[i].after.is_subset(&steps)))
        .then_some(steps)
}
