//! A parsed pattern, and what can be known of its matches without a text.

use super::class::Class;
use super::meter::Meter;
use super::text::Look;
use crate::budget::Stopped;

/// The length of the text that is searched for before a pattern is run. A longer one would exclude
/// hardly more.
const REQUIRED_BYTES_MAX: usize = 4096;

pub struct Tree {
    pub root: Node,
    pub classes: Vec<Class>,
    /// The number of capturing groups.
    pub groups: usize,
    pub has_back_references: bool,
}

pub enum Node {
    Character(char),
    /// An index into [`Tree::classes`].
    Class(u32),
    Look(Look),
    /// A capturing group and its number, from 1.
    Group(u32, Box<Node>),
    BackReference {
        group: u32,
        ignores_case: bool,
    },
    Sequence(Vec<Node>),
    /// Earlier alternatives are preferred.
    Alternatives(Vec<Node>),
    Repeat {
        body: Box<Node>,
        count: Count,
    },
}

#[derive(Clone, Copy)]
pub struct Count {
    pub least: u32,
    pub most: Option<u32>,
    pub is_greedy: bool,
}

/// How the matches of a node can begin.
#[derive(Clone, Copy)]
pub struct Beginning {
    /// The ASCII characters that can be the first.
    pub ascii: u128,
    pub can_be_empty: bool,
}

impl Node {
    /// An upper bound of its instructions, with `loop_instructions` for each unbounded repetition.
    /// It is at least 1, so that it also bounds the work of repeating nothing.
    pub fn size(&self, loop_instructions: usize) -> usize {
        let sum = |nodes: &[Node]| {
            nodes.iter().map(|node| node.size(loop_instructions)).fold(0, usize::saturating_add)
        };
        match self {
            Node::Character(_) | Node::Class(_) | Node::Look(_) | Node::BackReference { .. } => 1,
            Node::Group(_, body) => body.size(loop_instructions).saturating_add(2),
            Node::Sequence(nodes) => sum(nodes).max(1),
            Node::Alternatives(nodes) => sum(nodes).saturating_add(2 * (nodes.len() - 1)),
            Node::Repeat { body, count } => {
                let copies = count.most.unwrap_or(count.least).max(1) as usize;
                let forks =
                    count.most.map_or(loop_instructions, |most| (most - count.least) as usize);
                body.size(loop_instructions).saturating_mul(copies).saturating_add(forks)
            }
        }
    }

    pub fn beginning(&self, classes: &[Class]) -> Beginning {
        let one_of = |ascii| Beginning { ascii, can_be_empty: false };
        let empty = Beginning { ascii: 0, can_be_empty: true };
        match self {
            Node::Character(c) => one_of(1u128.checked_shl(*c as u32).unwrap_or(0)),
            Node::Class(class) => one_of(classes[*class as usize].ascii.bits()),
            Node::Look(_) => empty,
            Node::Group(_, body) => body.beginning(classes),
            Node::BackReference { .. } => Beginning { ascii: u128::MAX, can_be_empty: true },
            Node::Sequence(nodes) => {
                let mut all = empty;
                for next in nodes.iter().map(|node| node.beginning(classes)) {
                    all = Beginning {
                        ascii: all.ascii | next.ascii,
                        can_be_empty: next.can_be_empty,
                    };
                    if !all.can_be_empty {
                        break;
                    }
                }
                all
            }
            Node::Alternatives(nodes) => {
                nodes.iter().map(|node| node.beginning(classes)).fold(one_of(0), |a, b| Beginning {
                    ascii: a.ascii | b.ascii,
                    can_be_empty: a.can_be_empty || b.can_be_empty,
                })
            }
            Node::Repeat { body, count } => {
                let body = body.beginning(classes);
                Beginning { can_be_empty: body.can_be_empty || count.least == 0, ..body }
            }
        }
    }

    /// Whether every match is known to touch the start or the end of the text.
    pub fn is_anchored(&self, edge: Look) -> bool {
        match self {
            Node::Look(look) => *look == edge,
            Node::Group(_, body) => body.is_anchored(edge),
            Node::Sequence(nodes) => {
                let outer = if edge == Look::TextStart { nodes.first() } else { nodes.last() };
                outer.is_some_and(|node| node.is_anchored(edge))
            }
            Node::Alternatives(nodes) => nodes.iter().all(|node| node.is_anchored(edge)),
            _ => false,
        }
    }

    /// The characters of the longest match, if there is a bound.
    pub fn longest(&self) -> Option<usize> {
        match self {
            Node::Character(_) | Node::Class(_) => Some(1),
            Node::Look(_) => Some(0),
            Node::Group(_, body) => body.longest(),
            Node::BackReference { .. } => None,
            Node::Sequence(nodes) => {
                nodes.iter().try_fold(0usize, |sum, node| sum.checked_add(node.longest()?))
            }
            Node::Alternatives(nodes) => {
                nodes.iter().try_fold(0, |most, node| Some(node.longest()?.max(most)))
            }
            Node::Repeat { body, count } => body.longest()?.checked_mul(count.most? as usize),
        }
    }

    /// The longest run of plain characters that every match contains, and whether that is the whole
    /// pattern.
    pub fn longest_literal(&self, meter: &mut Meter<'_>) -> Result<(String, bool), Stopped> {
        let nodes =
            if let Node::Sequence(nodes) = self { &nodes[..] } else { std::slice::from_ref(self) };
        meter.work(nodes.len())?;
        let character = |node: &Node| if let Node::Character(c) = node { Some(*c) } else { None };
        let run = nodes
            .split(|node| character(node).is_none())
            .max_by_key(|run| run.len())
            .unwrap_or_default();
        let run = &run[..run.len().min(REQUIRED_BYTES_MAX / size_of::<char>())];
        Ok((run.iter().filter_map(character).collect(), run.len() == nodes.len()))
    }
}
