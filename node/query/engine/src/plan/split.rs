//! Where a plan can be cut into ranges, and how much of it a replica can run for one range.
//!
//! A range has the facts of a first scan in which one variable has a term between two bounds. So
//! the rows of that join are those of all ranges together. The same holds for the nodes above it,
//! as long as these never combine rows that differ in the variable: groups that have it as a key,
//! for example.

use super::{Action, Aggregation, Consumer, Group, Join, JoinStep, Modifier, Node, Role, Triple};
use crate::context::join_cache::Runs;
use crate::rows::batch::Var;
use crate::rows::bits::Bits;

/// A node, with the variables that may be needed of it.
#[derive(Clone)]
pub struct Level<'a> {
    pub node: &'a Node,
    pub needed: Bits,
}

/// What each range runs.
pub struct RangePlan<'a> {
    pub triple: &'a Triple,
    /// The highest node whose rows are those of all ranges together.
    pub top: Level<'a>,
    /// The modifier above that node, if a range can do a part of its work.
    pub reducer: Option<Reducer<'a>>,
    /// Whether each range has whole groups or distinct rows, and whether a FILTER drops some of
    /// those.
    pub has_groups: bool,
    pub has_having: bool,
}

/// What makes fewer rows of those of a range, from which the same modifier later gets the same
/// result.
#[derive(Clone)]
pub enum Reducer<'a> {
    /// Partial rows.
    Groups(&'a Modifier, &'a Group),
    /// The rows of this DISTINCT or top-k sort.
    Itself(Level<'a>),
}

impl<'a> RangePlan<'a> {
    /// The plan for ranges by a variable of a step. `path` leads from the root to its join. None if
    /// that cannot be cut.
    pub fn of(path: &[Level<'a>], step: usize, var: Var) -> Option<RangePlan<'a>> {
        let (mut top, mut above) = path.split_last()?;
        let Node::Join(join) = top.node else { return None };
        let first = join
            .steps
            .get(step)
            .filter(|step| !step.is_hint && step.is_ready(&Bits::default(), &join.all()))?;
        let triple = first
            .triple()
            .filter(|triple| triple.slots.iter().any(|slot| slot.var() == Some(var)))?;
        if !join.is_read_whole() || !join.is_same_in_replicas() {
            return None;
        }

        let (mut has_groups, mut has_having) = (false, false);
        while let Some((parent, higher)) =
            above.split_last().filter(|(parent, _)| parent.node.keeps_apart(var))
        {
            has_groups |= matches!(parent.node, Node::Modified { .. });
            has_having |= has_groups && parent.node.has_filter();
            (top, above) = (parent, higher);
        }
        let reducer = above.last().and_then(|parent| Reducer::of(parent, var));
        Some(RangePlan { triple, top: top.clone(), reducer, has_groups, has_having })
    }

    /// The most rows that a range returns, if that is known.
    pub fn rows_max(&self) -> Option<usize> {
        match &self.reducer {
            Some(Reducer::Itself(Level {
                node: Node::Modified { modifier: Modifier::Sort(sort), .. },
                ..
            })) => Some(sort.limit),
            Some(Reducer::Groups(_, group)) if group.keys.is_empty() => Some(1),
            _ => None,
        }
    }
}

impl<'a> Reducer<'a> {
    fn of(level: &Level<'a>, var: Var) -> Option<Reducer<'a>> {
        let Node::Modified { modifier, .. } = level.node else { return None };
        // No two ranges have the same distinct value if the variable is a part of it.
        let can_merge = |aggregation: &Aggregation| {
            aggregation.has_partial_results()
                && aggregation.distinct.as_ref().is_none_or(|vars| vars.contains(var))
        };
        match modifier {
            Modifier::Group(group)
                if group.aggregates.iter().all(can_merge) && !group.is_volatile() =>
            {
                Some(Reducer::Groups(modifier, group))
            }
            Modifier::Distinct { .. } => Some(Reducer::Itself(level.clone())),
            Modifier::Sort(sort) if sort.limit < usize::MAX => Some(Reducer::Itself(level.clone())),
            _ => None,
        }
    }
}

impl Node {
    pub fn number(&self) -> usize {
        match self {
            Node::Join(Join { number, .. }) | Node::Modified { number, .. } => *number,
        }
    }

    /// The nodes from this one down to the join with a number, through modifiers and sub-selects.
    /// Empty if there is no such join.
    pub fn path_to(&self, join: usize, needed: Bits) -> Vec<Level<'_>> {
        let below = match self {
            Node::Join(own) if own.number == join => return vec![Level { node: self, needed }],
            Node::Join(own) => {
                let mut paths = own.steps.iter().filter_map(|step| {
                    Some(step.plain_subquery()?.path_to(join, step.mentions.clone()))
                });
                paths.find(|path| !path.is_empty()).unwrap_or_default()
            }
            Node::Modified { input, modifier, .. } => input.path_to(join, modifier.needs(&needed)),
        };
        if below.is_empty() {
            below
        } else {
            [Level { node: self, needed }].into_iter().chain(below).collect()
        }
    }

    /// Whether it never combines rows of its input that differ in a variable.
    fn keeps_apart(&self, var: Var) -> bool {
        match self {
            Node::Modified { modifier: Modifier::Group(group), .. } => {
                group.keys.contains(var) && !group.is_volatile()
            }
            Node::Modified { modifier: Modifier::Distinct { vars, .. }, .. } => vars.contains(var),
            Node::Modified { .. } => false,
            Node::Join(join) => {
                join.only_subquery().is_some() && join.is_read_whole() && !join.is_volatile
            }
        }
    }

    fn is_same_in_replicas(&self) -> bool {
        match self {
            Node::Join(join) => join.is_same_in_replicas(),
            Node::Modified { modifier: Modifier::Slice { .. }, .. } => false,
            // The order of rows decides about a sample, and which of equal values is the least.
            Node::Modified { modifier: Modifier::Group(group), .. } if !group.only_counts() => {
                false
            }
            Node::Modified { input, .. } => input.is_same_in_replicas(),
        }
    }

    fn has_filter(&self) -> bool {
        matches!(
            self,
            Node::Join(join)
                if join.steps.iter().any(|step| matches!(step.action, Action::Filter(_)))
        )
    }
}

impl Join {
    /// Whether its reader waits for all rows.
    fn is_read_whole(&self) -> bool {
        matches!(self.consumer, Consumer::Any | Consumer::Top(_))
    }

    /// Whether nothing in it depends on chance, or on which rows come first.
    fn is_same_in_replicas(&self) -> bool {
        !self.is_volatile
            && !self.has_observer
            && self.steps.iter().all(JoinStep::is_same_in_replicas)
    }
}

impl JoinStep {
    fn plain_subquery(&self) -> Option<&Node> {
        match &self.action {
            Action::Subquery(subquery) if matches!(subquery.role, Role::Plain) => {
                Some(&subquery.node)
            }
            _ => None,
        }
    }

    fn is_same_in_replicas(&self) -> bool {
        match &self.action {
            Action::Union(branches) => branches.iter().all(Join::is_same_in_replicas),
            Action::Correlated { pattern: join, .. } | Action::Part { join, .. } => {
                join.is_same_in_replicas()
            }
            Action::Subquery(subquery) => {
                subquery.runs == Runs::AsNeeded && subquery.node.is_same_in_replicas()
            }
            _ => true,
        }
    }
}
