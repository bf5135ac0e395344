//! Finds what a change touches directly: the constraints that read a changed fact, and the new
//! targets.

use super::change::{Change, Delta};
use super::triggers::{Effect, Trigger};
use crate::model::{ConstraintId, Direction, ShapeId, Test, single_step};
use crate::sets::{Nodes, Pairs, group, nodes_in, swapped, values_in, without};
use crate::targets::SINGLE_NODES_MAX;
use crate::validator::Validator;
use beam_engine::parts::sorted;
use beam_engine::{Id, Result};
use beam_sparql::algebra::Path;
use beam_wire::TermId;
use oxrdf::vocab::{rdf, rdfs};
use std::collections::{BTreeMap, BTreeSet};

/// A write of up to so many types looks up which of them were there before.
const LOOKED_UP_TYPES_MAX: usize = 256;

/// What may have another result than before.
#[derive(Default)]
pub(super) struct Touched {
    pub constraints: BTreeMap<ConstraintId, Touch>,
    /// The constraints for which that holds at any node.
    pub everywhere: BTreeSet<ConstraintId>,
    /// The nodes that may have become targets of each shape.
    pub candidates: BTreeMap<ShapeId, Vec<Id>>,
}

/// The focus nodes for which a constraint must be checked, in any order.
#[derive(Default)]
pub(super) struct Touch {
    /// With all their values.
    pub nodes: Vec<Id>,
    /// With only these values.
    pub pairs: Vec<(Id, Id)>,
}

struct Search<'a> {
    validator: &'a Validator<'a, 'a>,
    inserted: Delta<'a>,
    deleted: Delta<'a>,
    touched: Touched,
}

impl Touched {
    pub async fn by<'a>(validator: &'a Validator<'a, 'a>, change: &Change) -> Result<Touched> {
        let inserted = Delta::new(validator, &change.inserted).await?;
        let deleted = Delta::new(validator, &change.deleted).await?;
        let mut search = Search { validator, inserted, deleted, touched: Touched::default() };
        for trigger in search.triggers().await? {
            search.pull(&validator.shapes.triggers.all[trigger]).await?;
            validator.cx.work(0).await;
        }
        Box::pin(search.follow_classes(change.is_of_write)).await?;
        search.follow_types_of_vocabulary()?;
        Ok(search.touched)
    }

    pub fn add_nodes(&mut self, constraint: ConstraintId, nodes: &[Id]) {
        if !nodes.is_empty() {
            self.constraints.entry(constraint).or_default().nodes.extend(nodes);
        }
    }

    /// Adds the nodes that have some values whose own verdict may have changed.
    pub async fn add_values(
        &mut self,
        validator: &Validator<'_, '_>,
        constraint: ConstraintId,
        values: &[Id],
    ) -> Result<()> {
        let pairs = validator
            .pairs_with(validator.shapes.all[constraint.shape].path.as_ref(), values)
            .await?;
        match validator.shapes.constraint(constraint).test.is_of_single_values() {
            true => self.add_pairs(constraint, &pairs),
            false => self.add_nodes(constraint, &nodes_in(&pairs)),
        }
        Ok(())
    }

    fn add_pairs(&mut self, constraint: ConstraintId, pairs: &Pairs) {
        if !pairs.is_empty() {
            self.constraints.entry(constraint).or_default().pairs.extend(pairs);
        }
    }

    fn add_candidates(&mut self, shape: ShapeId, nodes: &[Id]) {
        self.candidates.entry(shape).or_default().extend(nodes);
    }
}

impl Search<'_> {
    /// The positions of the triggers for the changed predicates, and for the classes of their
    /// subjects.
    async fn triggers(&self) -> Result<BTreeSet<usize>> {
        let validator = self.validator;
        let mut lists = BTreeMap::new();
        let mut subjects = Vec::new();
        for (predicate, pairs) in
            self.inserted.by_predicate.iter().chain(&self.deleted.by_predicate)
        {
            for key in [Some(*predicate), None] {
                let Some(listed) = validator.shapes.triggers.by_predicate.get(&key) else {
                    continue;
                };
                lists.insert(key, listed);
                if !listed.by_class.is_empty() {
                    subjects.extend(nodes_in(pairs));
                }
            }
        }

        let types = values_in(&validator.stated_types(&sorted(subjects)).await?);
        let classes = validator
            .cx
            .ids
            .term_ids(&values_in(&validator.hierarchy(&types, Direction::Forward).await?))?;
        let mut triggers = BTreeSet::new();
        for listed in lists.into_values() {
            triggers.extend(
                listed
                    .always
                    .iter()
                    .chain(classes.iter().filter_map(|class| listed.by_class.get(class)).flatten()),
            );
        }
        Ok(triggers)
    }

    async fn pull(&mut self, &Trigger { shape, ref path, effect }: &Trigger) -> Result<()> {
        match effect {
            Effect::Values => self.follow_values(shape, path).await?,
            Effect::Node(constraint) => {
                let nodes = self.origins(path).await?;
                self.touched.add_nodes(constraint, &nodes);
            }
            Effect::AllNodes(_, Some(start)) | Effect::AllSelected(Some(start))
                if !self.is_origin(start, path).await? => {}
            Effect::AllNodes(constraint, _) => self.touched.everywhere.extend([constraint]),
            Effect::Predicates(constraint) => self.follow_predicates(constraint).await?,
            Effect::FirstValue => {
                let nodes = self.with_first_value(path).await?;
                self.touched.add_candidates(shape, &nodes);
            }
            Effect::Selected => {
                let nodes = self.origins(path).await?;
                self.touched.add_candidates(shape, &nodes);
            }
            Effect::AllSelected(_) => {
                self.touched.add_candidates(shape, &Box::pin(self.validator.targets(shape)).await?)
            }
        }
        Ok(())
    }

    async fn origins(&self, path: &Path) -> Result<Vec<Id>> {
        let of_inserts = self.inserted.origins(path, Direction::Forward).await?;
        Ok([of_inserts, self.deleted.origins(path, Direction::Forward).await?].concat())
    }

    /// Whether a path from one node meets a changed fact.
    async fn is_origin(&self, node: TermId, path: &Path) -> Result<bool> {
        let node = self.validator.cx.ids.number([node])?[0];
        Ok(self.origins(path).await?.contains(&node))
    }

    /// A new value cannot break a minimum, and a lost one nothing but that and `sh:equals`. Either
    /// may mend a constraint, which matters only under a negation.
    async fn follow_values(&mut self, shape: ShapeId, path: &Path) -> Result<()> {
        let shapes = self.validator.shapes;
        let gained = self.inserted.pairs(path, Direction::Forward).await?;
        let with_more = nodes_in(&gained);
        let with_fewer = self.deleted.origins(path, Direction::Forward).await?;

        for constraint in shapes.constraints_of(shape) {
            let (more_matter, fewer_matter) = match &shapes.constraint(constraint).test {
                _ if self.is_negated(shape) => (true, true),
                test if test.is_of_single_values() => {
                    self.touched.add_pairs(constraint, &gained);
                    continue;
                }
                Test::Count(range, _) => (*range.end() < usize::MAX, *range.start() > 0),
                Test::Equals(_) => (true, true),
                test => (test.needs_values(), false),
            };
            if more_matter {
                self.touched.add_nodes(constraint, &with_more);
            }
            if fewer_matter {
                self.touched.add_nodes(constraint, &with_fewer);
            }
        }
        Ok(())
    }

    async fn follow_predicates(&mut self, constraint: ConstraintId) -> Result<()> {
        let Test::Closed(allowed) = &self.validator.shapes.constraint(constraint).test else {
            unreachable!("only sh:closed has this effect")
        };
        let forbidden = |delta: &Delta<'_>| {
            delta.steps_where(Direction::Forward, |predicate| !allowed.contains(predicate))
        };
        let mut facts = forbidden(&self.inserted);
        if self.is_negated(constraint.shape) {
            facts.extend(forbidden(&self.deleted));
        }
        self.touched.add_values(self.validator, constraint, &nodes_in(&facts)).await
    }

    /// At least the nodes all of whose values of a property are new.
    async fn with_first_value(&self, path: &Path) -> Result<Nodes> {
        let step @ (property, direction) = single_step(path).expect("a target names one property");
        let new = self.inserted.steps(property, direction);
        let nodes = nodes_in(&new);
        if nodes.len() > SINGLE_NODES_MAX {
            return Ok(nodes);
        }
        let mut first = Vec::new();
        for node in nodes {
            if !self.validator.has_values(step, node, 1, &values_in(group(&new, node))).await? {
                first.push(node);
            }
        }
        Ok(first)
    }

    /// A node that joins a class may be a new target, and one that leaves it may fail `sh:class`.
    async fn follow_classes(&mut self, is_of_write: bool) -> Result<()> {
        let validator = self.validator;
        let triggers = &validator.shapes.triggers;
        if triggers.targeting.is_empty() && triggers.testing.is_empty() {
            return Ok(());
        }
        let tests_of = |class: &TermId| triggers.testing.get(class).into_iter().flatten().copied();

        let mut types = self.inserted.steps(&rdf::TYPE.into(), Direction::Forward);
        if is_of_write && types.len() <= LOOKED_UP_TYPES_MAX {
            types = without(&types, &validator.stored_among(&rdf::TYPE.into(), &types).await?);
        }
        for (class, joined) in self.members(&self.inserted, &types).await? {
            for shape in triggers.targeting.get(&class).into_iter().flatten() {
                self.touched.add_candidates(*shape, &joined);
            }
            for constraint in tests_of(&class) {
                if self.is_negated(constraint.shape) {
                    self.touched.add_values(validator, constraint, &joined).await?;
                }
            }
        }

        let types = self.deleted.steps(&rdf::TYPE.into(), Direction::Forward);
        for (class, left) in self.members(&self.deleted, &types).await? {
            for constraint in tests_of(&class) {
                self.touched.add_values(validator, constraint, &left).await?;
            }
        }
        Ok(())
    }

    /// For the classes that shapes name, at least the nodes whose way to them has one of some
    /// types, or a changed subclass.
    async fn members(&self, delta: &Delta<'_>, types: &Pairs) -> Result<BTreeMap<TermId, Nodes>> {
        let validator = self.validator;
        let triggers = &validator.shapes.triggers;
        let is_named = |class: &TermId| {
            triggers.targeting.contains_key(class) || triggers.testing.contains_key(class)
        };

        let mut members = BTreeMap::new();
        let by_class = swapped(validator.with_superclasses(types).await?);
        for own in by_class.chunk_by(|a, b| a.0 == b.0) {
            members.insert(validator.cx.ids.term_id(own[0].0)?, values_in(own));
        }

        // A way may have had several deleted facts, so all nodes below any of them count for all
        // classes above any.
        let subclasses = delta.steps(&rdfs::SUB_CLASS_OF.into(), Direction::Forward);
        let above =
            values_in(&validator.hierarchy(&values_in(&subclasses), Direction::Forward).await?);
        let above = Vec::from_iter(validator.cx.ids.term_ids(&above)?.into_iter().filter(is_named));
        if !above.is_empty() {
            let moved = nodes_in(&subclasses);
            let below = [
                validator.instances(&moved).await?,
                validator.named_values(&moved).await?,
                nodes_in(types),
            ];
            let below = sorted(below.concat());
            validator.check_room(below.len().saturating_mul(above.len()) / 4)?;
            members.extend(above.into_iter().map(|class| (class, below.clone())));
        }
        Ok(members)
    }

    /// A node of the vocabulary that a query selects becomes a target when the data gives it a
    /// type.
    fn follow_types_of_vocabulary(&mut self) -> Result<()> {
        let selecting = &self.validator.shapes.triggers.selecting;
        if selecting.is_empty() {
            return Ok(());
        }
        let typed = nodes_in(&self.inserted.steps(&rdf::TYPE.into(), Direction::Forward));
        let typed = self.validator.in_vocabulary_among(&typed)?;
        selecting.iter().for_each(|shape| self.touched.add_candidates(*shape, &typed));
        Ok(())
    }

    fn is_negated(&self, shape: ShapeId) -> bool {
        self.validator.shapes.all[shape].structure.is_negated
    }
}
