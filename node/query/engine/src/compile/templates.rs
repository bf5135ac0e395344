//! Plans the rows of a pattern for [templates](crate::operators::templates).

use super::Compiler;
use crate::algebra::rewrite::Optimization;
use crate::plan::{Consumer, Modifier, Node, Templates};
use crate::rows::bits::Bits;

/// A pattern runs at most so often.
const GROUPS_MAX: usize = 64;

/// Whether a second run of the patterns so far has the same rows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reruns {
    Agree,
    /// The patterns have a sub-select with LIMIT or chance, which can keep its rows.
    AgreeIfSettled,
    /// The patterns have a LIMIT for each key, or an aggregate that may depend on the order of its
    /// rows.
    Differ,
}

impl Compiler<'_> {
    /// Tells a node that it does not matter how often a row comes.
    pub(super) fn as_set(&self, mut node: Node) -> Node {
        if self.optimizes(Optimization::Sets) {
            node.read_as_set();
        }
        node
    }

    /// Enough rows of a node for triples with these variables. If a template has a blank node, a
    /// step of the node must make it.
    pub(super) fn for_templates(
        &mut self,
        node: Node,
        templates: impl Iterator<Item = Bits>,
    ) -> Node {
        let mut node = self.as_set(node);
        let can_rerun =
            matches!(&node, Node::Join(join) if join.is_set) && self.reruns != Reruns::Differ;
        if !can_rerun || !self.optimizes(Optimization::SplitTemplates) {
            return node;
        }

        let mut groups: Vec<Bits> = Vec::new();
        for vars in templates {
            if !groups.iter().any(|group| vars.is_subset(group)) {
                groups.retain(|group| !group.is_subset(&vars));
                groups.push(vars);
            }
            if groups.len() > GROUPS_MAX {
                return node;
            }
        }
        if groups.len() < 2 {
            return node;
        }
        if let Node::Join(join) = &mut node {
            join.set_consumer(Consumer::Templates(groups.clone()));
        }
        let settles = self.reruns == Reruns::AgreeIfSettled;
        self.modified(node, Modifier::Templates(Templates { groups, settles }))
    }
}
