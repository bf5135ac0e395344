//! How shapes use one another: which of them are recursive, negated or shared.
//!
//! SHACL leaves recursion undefined. Without a negation in the cycle, it has a greatest fixed
//! point: a node conforms unless some finite chain of reasons shows that it does not. With one it
//! may have none, so such shapes are refused.

use super::model::{ConstraintId, Polarity, Shape, ShapeId, Test};
use std::collections::BTreeSet;

/// How deep shapes nest. All shapes of a cycle count as one level.
const DEPTH_MAX: usize = 64;
/// A shape with more owners counts as one that can apply to any node.
const OWNERS_MAX: usize = 64;

/// The place of one shape among the others.
#[derive(Debug, Default)]
pub struct Structure {
    /// The constraints that refer to it.
    pub users: Vec<ConstraintId>,
    /// A number that it shares with the shapes that it refers to and that refer back to it.
    pub cycle: Option<usize>,
    /// A node that begins to conform to it can thereby break another shape.
    pub is_negated: bool,
    /// Whether the shape has nested shapes and several users, so that checking it for each use
    /// could take exponential time.
    pub is_shared: bool,
    /// All its results are violations, also those of its property shapes.
    pub is_strict: bool,
    /// The shapes whose targets are the only nodes that it is checked for. None if a path leads to
    /// it.
    pub owners: Option<BTreeSet<ShapeId>>,
}

/// Why a shape cannot be used.
pub struct Flaw {
    pub shape: ShapeId,
    /// The position of the constraint at fault. None for the whole shape.
    pub position: Option<usize>,
    pub why: String,
}

/// Gives each shape its structure, in place of an earlier one.
pub fn analyse(shapes: &mut [Shape]) -> Vec<Flaw> {
    shapes.iter_mut().for_each(|shape| shape.structure = Structure::default());
    let nested = Vec::from_iter(shapes.iter().enumerate().map(|(shape, own)| own.nested(shape)));
    for (user, inner, _) in nested.iter().flatten() {
        shapes[*inner].structure.users.push(*user);
    }
    let components = components(shapes, &nested);

    let mut flaws = Vec::new();
    let mut depths = vec![0; shapes.len()];
    for (number, members) in components.iter().enumerate() {
        let edges = || members.iter().flat_map(|shape| &nested[*shape]);
        let cycle = edges().any(|(_, inner, _)| members.contains(inner)).then_some(number);
        let is_negated = members.iter().any(|shape| shapes[*shape].structure.is_negated);
        let depth = members.iter().map(|shape| depths[*shape]).max().unwrap_or_default();

        for &shape in members {
            let owners = if cycle.is_some() { None } else { owners(shapes, shape) };
            let structure = &mut shapes[shape].structure;
            let is_shared = structure.users.len() > 1 && !nested[shape].is_empty();
            *structure =
                Structure { cycle, is_negated, is_shared, owners, ..std::mem::take(structure) };
            if depth == DEPTH_MAX + 1 {
                flaws.push(Flaw {
                    shape,
                    position: None,
                    why: format!("shapes are nested more than {DEPTH_MAX} deep"),
                });
            }
        }
        for &(user, inner, polarity) in edges() {
            shapes[inner].structure.is_negated |= is_negated || polarity == Polarity::Negative;
            depths[inner] = depths[inner].max(depth + 1);
            if polarity == Polarity::Negative && members.contains(&inner) {
                let why = "it refers to itself through sh:not, sh:xone, sh:qualifiedMaxCount or \
                           disjoint qualified shapes, so no verdict may fit: use sh:class and a \
                           target instead";
                flaws.push(Flaw {
                    shape: user.shape,
                    position: Some(user.position),
                    why: why.into(),
                });
            }
        }
    }
    mark_strict(shapes);
    flaws
}

/// The strongly connected components, each before those that it refers to (Kosaraju's algorithm).
fn components(
    shapes: &[Shape],
    nested: &[Vec<(ConstraintId, ShapeId, Polarity)>],
) -> Vec<BTreeSet<ShapeId>> {
    let mut finished = Vec::new();
    let mut is_waiting = vec![false; shapes.len()];
    for root in 0..shapes.len() {
        let mut stack = Vec::from_iter(
            (!std::mem::replace(&mut is_waiting[root], true)).then(|| (root, nested[root].iter())),
        );
        while let Some((shape, edges)) = stack.last_mut() {
            match edges.find(|(_, inner, _)| !std::mem::replace(&mut is_waiting[*inner], true)) {
                Some((_, inner, _)) => stack.push((*inner, nested[*inner].iter())),
                None => {
                    finished.push(*shape);
                    stack.pop();
                }
            }
        }
    }

    let mut components = Vec::new();
    for root in finished.into_iter().rev() {
        let mut members = BTreeSet::new();
        let mut open = vec![root];
        while let Some(shape) = open.pop() {
            if std::mem::take(&mut is_waiting[shape]) {
                members.insert(shape);
                open.extend(shapes[shape].structure.users.iter().map(|user| user.shape));
            }
        }
        components.extend((!members.is_empty()).then_some(members));
    }
    components
}

/// The users of the shape have their owners already.
fn owners(shapes: &[Shape], shape: ShapeId) -> Option<BTreeSet<ShapeId>> {
    let mut owners = BTreeSet::from_iter((!shapes[shape].targets.is_empty()).then_some(shape));
    for user in shapes[shape].structure.users.iter().map(|user| &shapes[user.shape]) {
        owners.extend(user.structure.owners.as_ref().filter(|_| user.path.is_none())?);
    }
    (owners.len() <= OWNERS_MAX).then_some(owners)
}

fn mark_strict(shapes: &mut [Shape]) {
    shapes.iter_mut().for_each(|shape| shape.structure.is_strict = true);
    let has_warning = |shape: &ShapeId| {
        shapes[*shape].constraints.iter().any(|constraint| constraint.is_warning())
    };
    let mut open = Vec::from_iter((0..shapes.len()).filter(has_warning));
    while let Some(shape) = open.pop() {
        if std::mem::take(&mut shapes[shape].structure.is_strict) {
            let is_property = |user: &&ConstraintId| {
                matches!(shapes[user.shape].constraints[user.position].test, Test::Property(_))
            };
            open.extend(
                shapes[shape].structure.users.iter().filter(is_property).map(|user| user.shape),
            );
        }
    }
}
