//! Checks only what a [`change`] can affect, given that the data has conformed without it.
//!
//! The [`triggers`] of the changed predicates and classes lead to the [`touched`] constraints, each
//! with its nodes and values. A node that fails one of these is *broken* for that shape. If the
//! shape is in force for the node, that gives results. It also touches the constraints that refer
//! to the shape, for the nodes whose value it is. So the search goes outwards only as long as
//! something fails, and passes each pair of shape and node once.
//!
//! Under a negation, a node that has begun to conform matters, too. There every touched node is
//! passed outwards.

mod change;
mod touched;
mod triggers;

pub use change::Change;
pub use triggers::Triggers;

use super::check::{Findings, Purpose};
use super::model::{ConstraintId, Direction, ShapeId, Test, single_step};
use super::sets::{Nodes, Pairs, has, nodes_in, values_in, with_themselves, without};
use super::targets::SINGLE_NODES_MAX;
use super::validator::{Validator, refuse};
use beam_engine::parts::sorted;
use beam_engine::{Id, Result};
use foldhash::HashSet;
use std::collections::{BTreeMap, BTreeSet};
use touched::{Touch, Touched};

/// The search ends with so many findings, of which a refusal shows only a few.
const FINDINGS_MAX: usize = 10_000;

struct Outwards<'a> {
    validator: &'a Validator<'a, 'a>,
    touched: Touched,
    /// The new targets of each shape, which were checked whole.
    checked: BTreeMap<ShapeId, Nodes>,
    /// The nodes that were passed to the users of a shape.
    passed: HashSet<(ShapeId, Id)>,
    findings: Findings,
}

/// What is wrong after a change. A result may be missing if it only follows from that of another
/// target.
pub async fn check_affected<'a>(
    validator: &'a Validator<'a, 'a>,
    change: &Change,
) -> Result<Findings> {
    refuse(validator.shapes.obstacles.clone())?;
    let touched = Box::pin(Touched::by(validator, change)).await?;
    let mut search = Outwards {
        validator,
        touched,
        checked: BTreeMap::new(),
        passed: HashSet::default(),
        findings: Vec::new(),
    };

    Box::pin(search.check_new_targets()).await?;
    Box::pin(search.check_everywhere()).await?;
    // Nested shapes mostly have higher positions than their users, which then get all their nodes
    // at once.
    while search.wants_more()
        && let Some((constraint, touch)) = search.touched.constraints.pop_last()
    {
        Box::pin(search.check_touch(constraint, touch)).await?;
    }

    let mut seen = BTreeSet::new();
    search.findings.retain(|(_, own)| {
        seen.insert((own.source, own.focus, own.value, own.path, own.row.clone()))
    });
    Ok(search.findings)
}

impl Outwards<'_> {
    fn wants_more(&self) -> bool {
        self.findings.len() < FINDINGS_MAX
    }

    fn for_report(&self) -> Purpose {
        self.validator.for_report(self.validator.warnings)
    }

    async fn check_new_targets(&mut self) -> Result<()> {
        let validator = self.validator;
        for (shape, candidates) in std::mem::take(&mut self.touched.candidates) {
            let targets = validator.targets_among(shape, &sorted(candidates)).await?;
            for nodes in targets.chunks(validator.cx.full_rows()) {
                if self.wants_more() {
                    self.findings.extend(validator.check(shape, nodes, self.for_report()).await?);
                    validator.forget_if_short_of_memory()?;
                }
            }
            self.checked.insert(shape, targets);
        }
        Ok(())
    }

    /// Checks the constraints that may have changed at any node, and those around them, for all
    /// targets.
    async fn check_everywhere(&mut self) -> Result<()> {
        let validator = self.validator;
        let mut open = Vec::from_iter(self.touched.everywhere.iter().copied());
        while let Some(constraint) = open.pop() {
            let users = validator.shapes.all[constraint.shape].structure.users.iter().copied();
            open.extend(users.filter(|user| self.touched.everywhere.insert(*user)));

            let nodes = validator.targets(constraint.shape).await?;
            self.findings
                .extend(self.evaluate(constraint, &nodes, &Vec::new(), self.for_report()).await?);
        }
        Ok(())
    }

    async fn check_touch(&mut self, constraint: ConstraintId, touch: Touch) -> Result<()> {
        let shape = constraint.shape;
        let (mut nodes, mut pairs) = (sorted(touch.nodes), sorted(touch.pairs));
        let relevant =
            self.relevant(shape, sorted([nodes.clone(), nodes_in(&pairs)].concat())).await?;
        nodes.retain(|node| has(&relevant, node));
        pairs.retain(|(node, _)| has(&relevant, node) && !has(&nodes, node));

        let broken = nodes_in(&self.evaluate(constraint, &nodes, &pairs, Purpose::Verdict).await?);
        let in_force = self.in_force_for(shape, &broken).await?;
        nodes.retain(|node| has(&in_force, node));
        pairs.retain(|(node, _)| has(&in_force, node));
        self.findings.extend(self.evaluate(constraint, &nodes, &pairs, self.for_report()).await?);

        let is_negated = self.validator.shapes.all[shape].structure.is_negated;
        self.pass_outwards(shape, if is_negated { relevant } else { broken }).await
    }

    /// At least those nodes whose verdict for a shape matters, and has not counted already.
    async fn relevant(&self, shape: ShapeId, nodes: Nodes) -> Result<Nodes> {
        let Some(owners) = &self.validator.shapes.all[shape].structure.owners else {
            return Ok(nodes);
        };
        let mut relevant = Vec::new();
        for owner in owners {
            let checked = self.checked.get(owner).map_or(&[][..], Vec::as_slice);
            relevant.extend(self.validator.targets_among(*owner, &without(&nodes, checked)).await?);
        }
        Ok(sorted(relevant))
    }

    /// Checks a constraint for all values of some nodes, and for some further pairs.
    async fn evaluate(
        &self,
        constraint: ConstraintId,
        nodes: &[Id],
        pairs: &Pairs,
        purpose: Purpose,
    ) -> Result<Findings> {
        let validator = self.validator;
        let path = validator.shapes.all[constraint.shape].path.as_ref();
        let needs_values = validator.shapes.constraint(constraint).test.needs_values();

        let mut findings = Vec::new();
        for nodes in
            self.unless_enough_values(constraint, nodes).await?.chunks(validator.cx.full_rows())
        {
            let pairs =
                if needs_values { validator.values(path, nodes).await? } else { Vec::new() };
            findings.extend(
                Box::pin(validator.check_constraint(constraint, nodes, &pairs, purpose)).await?,
            );
            validator.check_room(2 * findings.len())?;
            validator.forget_if_short_of_memory()?;
        }
        for pairs in pairs.chunks(validator.cx.full_rows()).map(Vec::from) {
            findings.extend(
                Box::pin(validator.check_constraint(
                    constraint,
                    &nodes_in(&pairs),
                    &pairs,
                    purpose,
                ))
                .await?,
            );
            validator.check_room(2 * findings.len())?;
            validator.forget_if_short_of_memory()?;
        }
        Ok(findings)
    }

    /// Leaves out the nodes whose first values satisfy an `sh:minCount`, however many more they
    /// have.
    async fn unless_enough_values(&self, constraint: ConstraintId, nodes: &[Id]) -> Result<Nodes> {
        let shapes = self.validator.shapes;
        let mut open = nodes.to_vec();
        if let Test::Count(range, tests) = &shapes.constraint(constraint).test
            && let Some(step) = shapes.all[constraint.shape].path.as_ref().and_then(single_step)
            && tests.is_empty()
            && *range.end() == usize::MAX
            && nodes.len() <= SINGLE_NODES_MAX
        {
            for node in nodes {
                if self.validator.has_values(step, *node, *range.start(), &[]).await? {
                    open.retain(|other| other != node);
                }
            }
        }
        Ok(open)
    }

    /// Returns the given nodes whose results for a shape are reported: its targets, and what
    /// `sh:property` leads to from any target.
    async fn in_force_for(&self, shape: ShapeId, nodes: &[Id]) -> Result<Nodes> {
        let validator = self.validator;
        let mut in_force = Vec::new();
        let mut seen = HashSet::default();
        let mut open = vec![(shape, with_themselves(nodes))];
        while let Some((shape, mut pairs)) = open.pop() {
            pairs.retain(|pair| seen.insert((shape, *pair)));
            if pairs.is_empty() {
                continue;
            }
            validator.check_room(seen.len())?;
            let targets = validator.targets_among(shape, &values_in(&pairs)).await?;
            in_force.extend(
                pairs.extract_if(.., |(_, focus)| has(&targets, focus)).map(|(node, _)| node),
            );

            for user in &validator.shapes.all[shape].structure.users {
                match (
                    &validator.shapes.constraint(*user).test,
                    &validator.shapes.all[user.shape].path,
                ) {
                    (Test::Property(_), None) => open.push((user.shape, pairs.clone())),
                    (Test::Property(_), Some(path)) => open.push((
                        user.shape,
                        validator.follow(pairs.clone(), path, Direction::Backward).await?,
                    )),
                    _ => {}
                }
            }
        }
        Ok(sorted(in_force))
    }

    /// Touches the constraints that depend on the verdicts of some nodes. That of `sh:property`
    /// needs no check of its own.
    async fn pass_outwards(&mut self, shape: ShapeId, nodes: Nodes) -> Result<()> {
        let validator = self.validator;
        let mut open = vec![(shape, nodes)];
        while let Some((shape, mut nodes)) = open.pop() {
            nodes.retain(|node| self.passed.insert((shape, *node)));
            if nodes.is_empty() {
                continue;
            }
            validator.check_room(self.passed.len())?;
            for user in &validator.shapes.all[shape].structure.users {
                if let Test::Property(_) = validator.shapes.constraint(*user).test {
                    let pairs = validator
                        .pairs_with(validator.shapes.all[user.shape].path.as_ref(), &nodes)
                        .await?;
                    open.push((user.shape, nodes_in(&pairs)));
                } else {
                    self.touched.add_values(validator, *user, &nodes).await?;
                }
            }
        }
        Ok(())
    }
}
