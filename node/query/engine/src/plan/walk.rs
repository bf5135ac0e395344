//! Visits the triple patterns of a plan.

use super::{Action, Join, JoinStep, Node, Triple};

impl Node {
    /// Visits the patterns of its steps. Paths and providers have none.
    pub fn triples<'a>(&'a self, visit: &mut dyn FnMut(&'a Triple)) {
        match self {
            Node::Join(join) => join.triples(visit),
            Node::Modified { input, .. } => input.triples(visit),
        }
    }
}

impl Join {
    fn triples<'a>(&'a self, visit: &mut dyn FnMut(&'a Triple)) {
        self.steps.iter().for_each(|step| step.triples(visit));
    }
}

impl JoinStep {
    /// As [`Node::triples`].
    pub fn triples<'a>(&'a self, visit: &mut dyn FnMut(&'a Triple)) {
        match &self.action {
            Action::Triple(triple) => visit(triple),
            Action::Union(branches) => branches.iter().for_each(|branch| branch.triples(visit)),
            Action::Subquery(subquery) => subquery.node.triples(visit),
            Action::Correlated { pattern: join, .. } | Action::Part { join, .. } => {
                join.triples(visit)
            }
            _ => {}
        }
    }
}
