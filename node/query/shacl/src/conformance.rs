//! Decides whether nodes conform to nested shapes. A shared shape is checked once for each node.
//!
//! In a cycle of shapes, a node is assumed to conform until its own check fails. That check waits
//! in a queue, so a list of any length needs no deep recursion. If it fails, the checks that have
//! relied on it run again. A check covers many nodes, and runs again as two halves, so that one
//! failure after another does not repeat it all each time.

use super::check::Purpose;
use super::model::ShapeId;
use super::sets::{Nodes, nodes_in, without};
use super::validator::{Extent, Validator, Warnings};
use beam_engine::parts::{lock, sorted};
use beam_engine::{Id, Result};
use foldhash::HashMap;
use futures::future::BoxFuture;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Verdicts {
    /// Whether a node conforms to a shape. In a cycle that is being solved, true is an assumption.
    conforms: HashMap<(ShapeId, Id), bool>,
    /// The cycles that are being solved, by their numbers.
    cycles: HashMap<usize, Cycle>,
}

#[derive(Default)]
struct Cycle {
    unchecked: BTreeMap<ShapeId, Vec<Id>>,
    /// The checks that must run again.
    outdated: Vec<(ShapeId, Nodes)>,
    /// The checks so far. The last one is running, and an outdated one has no nodes.
    checks: Vec<(ShapeId, Nodes)>,
    /// The positions of the checks that have relied on each assumption.
    relying: HashMap<(ShapeId, Id), Vec<usize>>,
}

impl Validator<'_, '_> {
    /// Returns the given nodes that do not conform to a shape.
    pub fn nonconforming<'f>(
        &'f self,
        shape: ShapeId,
        nodes: &'f [Id],
    ) -> BoxFuture<'f, Result<Nodes>> {
        Box::pin(async move {
            let structure = &self.shapes.all[shape].structure;
            let mut nodes = without(nodes, &self.checked_as_targets(shape, nodes).await?);
            if nodes.is_empty() || (structure.cycle.is_none() && !structure.is_shared) {
                return self.failing_check(shape, &nodes).await;
            }

            let new = lock(&self.verdicts).assume(shape, &nodes);
            self.remember(new.len())?;
            match structure.cycle {
                Some(cycle) => self.solve(cycle, shape, &nodes, new).await?,
                None => {
                    let failing = self.failing_check(shape, &new).await?;
                    lock(&self.verdicts).refute(shape, &failing);
                }
            }

            let verdicts = lock(&self.verdicts);
            nodes.retain(|node| !verdicts.conforms[&(shape, *node)]);
            Ok(nodes)
        })
    }

    async fn failing_check(&self, shape: ShapeId, nodes: &[Id]) -> Result<Nodes> {
        Ok(nodes_in(&self.check(shape, nodes, Purpose::Verdict).await?))
    }

    /// A write is refused anyway unless all targets conform. So a link to one need not check all
    /// that lies behind it.
    async fn checked_as_targets(&self, shape: ShapeId, nodes: &[Id]) -> Result<Nodes> {
        let structure = &self.shapes.all[shape].structure;
        let is_enforced = structure.is_strict || self.warnings == Warnings::Count;
        match self.extent == Extent::Affected && is_enforced && !structure.is_negated {
            true => self.targets_among(shape, nodes).await,
            false => Ok(Vec::new()),
        }
    }

    /// Inside of a check of the same cycle, this only notes that the check relies on the nodes.
    async fn solve(&self, number: usize, shape: ShapeId, nodes: &[Id], new: Nodes) -> Result<()> {
        let is_inside =
            lock(&self.verdicts).cycles.entry(number).or_default().add(shape, nodes, new);
        if is_inside {
            return self.remember(2 * nodes.len());
        }
        loop {
            let next = lock(&self.verdicts).next_check(number, self.cx.full_rows());
            let Some((shape, nodes)) = next else { return Ok(()) };
            let failing = self.failing_check(shape, &nodes).await?;

            let mut verdicts = lock(&self.verdicts);
            verdicts.refute(shape, &failing);
            verdicts.cycles.get_mut(&number).expect("it is being solved").outdate(shape, &failing);
        }
    }
}

impl Verdicts {
    /// Lets the nodes without a verdict conform, and returns them.
    fn assume(&mut self, shape: ShapeId, nodes: &[Id]) -> Nodes {
        let new = Vec::from_iter(
            nodes.iter().copied().filter(|node| !self.conforms.contains_key(&(shape, *node))),
        );
        self.conforms.extend(new.iter().map(|node| ((shape, *node), true)));
        new
    }

    fn refute(&mut self, shape: ShapeId, nodes: &[Id]) {
        self.conforms.extend(nodes.iter().map(|node| ((shape, *node), false)));
    }

    /// Begins the next check of a cycle. Without one, the cycle is solved, and its assumptions
    /// hold.
    fn next_check(&mut self, number: usize, nodes_max: usize) -> Option<(ShapeId, Nodes)> {
        let mut cycle = self.cycles.remove(&number)?;
        let (shape, mut nodes) = cycle.unchecked.pop_first().or_else(|| cycle.outdated.pop())?;
        if nodes.len() > nodes_max {
            let last = nodes.split_off(nodes.len() - nodes_max);
            cycle.unchecked.insert(shape, std::mem::replace(&mut nodes, last));
        }
        let nodes = sorted(nodes.into_iter().filter(|node| self.conforms[&(shape, *node)]));

        cycle.checks.push((shape, nodes.clone()));
        self.cycles.insert(number, cycle);
        Some((shape, nodes))
    }
}

impl Cycle {
    /// Returns whether a check is running, which then relies on the nodes.
    fn add(&mut self, shape: ShapeId, nodes: &[Id], new: Nodes) -> bool {
        if !new.is_empty() {
            self.unchecked.entry(shape).or_default().extend(new);
        }
        let Some(running) = self.checks.len().checked_sub(1) else { return false };
        nodes.iter().for_each(|node| self.relying.entry((shape, *node)).or_default().push(running));
        true
    }

    fn outdate(&mut self, shape: ShapeId, refuted: &[Id]) {
        for check in
            refuted.iter().filter_map(|node| self.relying.remove(&(shape, *node))).flatten()
        {
            let (user, nodes) = std::mem::take(&mut self.checks[check]);
            self.outdated.extend(
                nodes.chunks(nodes.len().div_ceil(2).max(1)).map(|half| (user, half.to_vec())),
            );
        }
    }
}
