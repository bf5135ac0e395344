//! Takes out of some shapes whatever cannot run, for the option `skip-unusable-shapes`.
//!
//! Only the constraints and targets at fault go. A shape that has lost a constraint is *weakened*:
//! more nodes conform to it than its author meant. Under a negation, that would refuse valid data,
//! so such a constraint goes, too.

use crate::graph::obstacle;
use crate::model::{ConstraintId, Polarity, ShapeId, ShapeTarget, Shapes};
use crate::structure;
use beam_engine::Result;
use beam_engine::parts::{Meter, mistakes, sorted};
use beam_sparql::algebra::Pattern;
use std::collections::{BTreeMap, BTreeSet};

/// `weakened` are the shapes of which the parser could not read a constraint. All obstacles become
/// [`Shapes::skipped`].
pub fn skip_unusable(
    shapes: &mut Shapes,
    mut weakened: BTreeSet<ShapeId>,
    meter: &Meter<'_>,
) -> Result<()> {
    weakened.extend(skip_mistaken_patterns(shapes, meter)?);
    loop {
        meter.spend(super::PART_STEPS * shapes.all.len())?;
        let unusable = ill_structured(shapes);
        if unusable.is_empty() {
            break;
        }
        weakened.extend(remove(shapes, unusable));
    }
    let negations = negations_of(shapes, weakened);
    remove(shapes, negations);

    structure::analyse(&mut shapes.all);
    shapes.skipped = sorted(std::mem::take(&mut shapes.obstacles));
    Ok(())
}

/// A write compiles only the patterns that it needs, so all are tried here. Returns the shapes that
/// have lost a constraint.
fn skip_mistaken_patterns(shapes: &mut Shapes, meter: &Meter<'_>) -> Result<BTreeSet<ShapeId>> {
    let mistakes =
        mistakes(&Vec::from_iter(shapes.patterns.iter().map(|(pattern, _)| pattern)), meter)?;
    for pattern in mistakes.keys() {
        shapes.patterns[*pattern].0.pattern = Pattern::default();
    }

    let mut unusable = Vec::new();
    for shape in 0..shapes.all.len() {
        for id in shapes.constraints_of(shape) {
            let mistake = shapes
                .constraint(id)
                .test
                .patterns()
                .into_iter()
                .find_map(|own| mistakes.get(&own));
            unusable.extend(mistake.map(|mistake| (id, mistake.to_string())));
        }

        let own = &mut shapes.all[shape];
        own.targets.retain(|target| {
            let ShapeTarget::Query(query) = target else { return true };
            let mistake = [query.all, query.among].iter().find_map(|pattern| mistakes.get(pattern));
            shapes.obstacles.extend(mistake.map(|mistake| obstacle(&own.name, mistake)));
            mistake.is_none()
        });
    }
    Ok(remove(shapes, unusable))
}

/// The constraints that are recursive through a negation, and those of shapes that are nested too
/// deep.
fn ill_structured(shapes: &mut Shapes) -> Vec<(ConstraintId, String)> {
    let mut unusable = Vec::new();
    for flaw in structure::analyse(&mut shapes.all) {
        let is_at_fault =
            |id: &ConstraintId| flaw.position.is_none_or(|position| position == id.position);
        unusable.extend(
            shapes.constraints_of(flaw.shape).filter(is_at_fault).map(|id| (id, flaw.why.clone())),
        );
    }
    unusable
}

/// The constraints that negate a weakened shape. A shape that refers to a weakened one in any way
/// is weakened itself.
fn negations_of(shapes: &Shapes, mut weakened: BTreeSet<ShapeId>) -> Vec<(ConstraintId, String)> {
    let mut users: BTreeMap<ShapeId, Vec<_>> = BTreeMap::new();
    for (user, inner, polarity) in
        shapes.all.iter().enumerate().flat_map(|(shape, own)| own.nested(shape))
    {
        users.entry(inner).or_default().push((user, polarity));
    }

    let mut negations = Vec::new();
    let mut open = Vec::from_iter(weakened.iter().copied());
    while let Some(inner) = open.pop() {
        for (user, polarity) in users.remove(&inner).unwrap_or_default() {
            if polarity == Polarity::Negative {
                let name = &shapes.all[inner].name;
                negations.push((
                    user,
                    format!(
                        "one of its constraints negates the shape {name}, which cannot run in full"
                    ),
                ));
            }
            if weakened.insert(user.shape) {
                open.push(user.shape);
            }
        }
    }
    negations
}

/// Removes constraints, and notes the reasons. Returns their shapes.
fn remove(shapes: &mut Shapes, unusable: Vec<(ConstraintId, String)>) -> BTreeSet<ShapeId> {
    let unusable = BTreeMap::from_iter(unusable);
    for (id, why) in unusable.iter().rev() {
        let shape = &mut shapes.all[id.shape];
        shape.constraints.remove(id.position);
        shapes.obstacles.push(obstacle(&shape.name, why));
    }
    unusable.keys().map(|id| id.shape).collect()
}
