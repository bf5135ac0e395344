//! The index that leads from a changed fact to the shapes that it can concern. It is made once for
//! a set of shapes.

use crate::model::{
    ConstraintId, Direction, Reach, ShapeId, ShapeTarget, Shapes, Test, ValueTest, properties_of,
};
use beam_sparql::algebra::Path;
use beam_wire::TermId;
use foldhash::HashMap;
use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub struct Triggers {
    pub(super) all: Vec<Trigger>,
    /// By the predicate of a changed fact. None stands for any predicate.
    pub(super) by_predicate: HashMap<Option<TermId>, Listed>,
    /// The shapes that have each class as a target.
    pub(super) targeting: HashMap<TermId, Vec<ShapeId>>,
    /// The shapes that have a query as a target.
    pub(super) selecting: BTreeSet<ShapeId>,
    /// The `sh:class` constraints of each class.
    pub(super) testing: HashMap<TermId, Vec<ConstraintId>>,
}

/// The positions of some triggers.
#[derive(Debug, Default)]
pub(super) struct Listed {
    pub always: Vec<usize>,
    /// The triggers that count only if the subject of the fact has a class. Thousands of shapes may
    /// share `rdfs:label`.
    pub by_class: HashMap<TermId, Vec<usize>>,
}

/// What follows for a shape if a path meets a changed fact.
#[derive(Debug)]
pub(super) struct Trigger {
    pub shape: ShapeId,
    pub path: Path,
    pub effect: Effect,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Effect {
    /// The path is that of the shape, so a node has other values.
    Values,
    /// A constraint may have another result for the node at which the path begins.
    Node(ConstraintId),
    /// The same for all nodes, if the path meets the fact from its
    /// [start](crate::model::Unconnected::start).
    AllNodes(ConstraintId, Option<TermId>),
    /// The subject of the fact may have a predicate that a closed shape forbids.
    Predicates(ConstraintId),
    /// The node may have got its first value of a property, and be a target now.
    FirstValue,
    /// The query of a target may select the node now.
    Selected,
    /// The same for all nodes, under the condition of [`Effect::AllNodes`].
    AllSelected(Option<TermId>),
}

impl Triggers {
    pub fn of(shapes: &Shapes) -> Triggers {
        let mut triggers = Triggers::default();
        for (shape, own) in
            shapes.all.iter().enumerate().filter(|(_, own)| !own.constraints.is_empty())
        {
            let mut effects = Vec::from_iter(own.path.clone().map(|path| (path, Effect::Values)));
            for target in &own.targets {
                effects.extend(triggers.add_target(shape, target));
            }
            for id in shapes.constraints_of(shape) {
                effects.extend(triggers.add_constraint(id, &shapes.constraint(id).test));
            }
            for (path, effect) in effects {
                triggers.add(shapes, Trigger { shape, path, effect });
            }
        }
        triggers
    }

    fn add_target(&mut self, shape: ShapeId, target: &ShapeTarget) -> Vec<(Path, Effect)> {
        match target {
            ShapeTarget::Nodes(_) => {}
            ShapeTarget::Class(class) => self.targeting.entry(*class).or_default().push(shape),
            ShapeTarget::Having(property, direction) => {
                let step = Path::Iri(property.clone());
                let path = if *direction == Direction::Forward {
                    step
                } else {
                    Path::Reverse(step.into())
                };
                return vec![(path, Effect::FirstValue)];
            }
            ShapeTarget::Query(query) => {
                self.selecting.insert(shape);
                return of_query(&query.reach, Effect::Selected, Effect::AllSelected);
            }
        }
        Vec::new()
    }

    fn add_constraint(&mut self, id: ConstraintId, test: &Test) -> Vec<(Path, Effect)> {
        match test {
            Test::Each(ValueTest::Class(classes)) => {
                classes.iter().for_each(|class| self.testing.entry(*class).or_default().push(id));
                Vec::new()
            }
            Test::Equals(path) | Test::Disjoint(path) | Test::Less(path, _) => {
                vec![(path.clone(), Effect::Node(id))]
            }
            Test::Closed(_) => vec![(Path::Except(Vec::new()), Effect::Predicates(id))],
            Test::Sparql(sparql) => {
                of_query(&sparql.reach, Effect::Node(id), |start| Effect::AllNodes(id, start))
            }
            Test::Each(_) | Test::Count(..) | Test::UniqueLanguages(_) | Test::Property(_) => {
                Vec::new()
            }
        }
    }

    fn add(&mut self, shapes: &Shapes, trigger: Trigger) {
        let classes = trigger.classes_of_subject(shapes);
        for property in properties_of(&trigger.path) {
            let listed = self
                .by_predicate
                .entry(property.map(|property| shapes.properties[property].id))
                .or_default();
            match &classes {
                Some(classes) => classes.iter().for_each(|class| {
                    listed.by_class.entry(*class).or_default().push(self.all.len())
                }),
                None => listed.always.push(self.all.len()),
            }
        }
        self.all.push(trigger);
    }
}

impl Trigger {
    /// The classes of which the subject of a changed fact must have one. None if that does not
    /// decide.
    fn classes_of_subject(&self, shapes: &Shapes) -> Option<Vec<TermId>> {
        let shape = &shapes.all[self.shape];
        let is_subject_focus = match self.effect {
            Effect::Values | Effect::Node(_) => matches!(self.path, Path::Iri(_) | Path::Except(_)),
            Effect::Predicates(_) => shape.path.is_none(),
            _ => false,
        };
        let owners = shape.structure.owners.as_ref().filter(|_| is_subject_focus)?;
        let targets = owners.iter().flat_map(|owner| &shapes.all[*owner].targets);
        targets
            .map(|target| if let ShapeTarget::Class(class) = target { Some(*class) } else { None })
            .collect()
    }
}

fn of_query(
    reach: &Reach,
    connected: Effect,
    unconnected: impl Fn(Option<TermId>) -> Effect,
) -> Vec<(Path, Effect)> {
    let connected = reach.paths.iter().map(|path| (path.clone(), connected));
    connected
        .chain(reach.unconnected.iter().map(|own| (own.path.clone(), unconnected(own.start))))
        .collect()
}
