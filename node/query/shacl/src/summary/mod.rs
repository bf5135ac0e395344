//! Tells the author of a shapes graph how many shapes are in force, what is skipped, and what has
//! no effect.

mod ineffective;
mod roles;

use super::graph::ShapesGraph;
use super::model::{Shape, ShapeTarget, Shapes, Test};
use super::parse::{self, Unusable, Usage};
use beam_engine::parts::Meter;
use beam_engine::{Limits, Memory, Result};
use beam_wire::Term;
use beam_wire::env::Env;
use beam_wire::shacl::{SH, shown};
use roles::{NodeRole, NodeRoles, is_of_shapes};
use std::collections::BTreeSet;

/// The search for a name passes so many blank nodes at most. Each step looks at the whole graph.
const OWNERS_MAX: usize = 32;

/// What a shapes graph does.
pub struct ShapesSummary {
    /// The shapes with targets, and all that they refer to.
    pub in_force: usize,
    /// The number of shapes that have targets.
    pub with_targets: usize,
    /// A sentence for each term that has no effect.
    pub warnings: Vec<String>,
    /// A sentence for each constraint or target that cannot run. Shapes with any are accepted only
    /// under `skip-unusable-shapes`.
    pub skipped: Vec<String>,
    /// The names of the shapes with a query that a write must run for all targets.
    pub slow: Vec<String>,
}

impl ShapesSummary {
    /// Reads the triples of a shapes graph, without a pause.
    ///
    /// # Errors
    /// If the shapes exceed the default memory of a query.
    pub fn of(triples: &[[Term; 3]], usage: Usage, env: &Env) -> Result<ShapesSummary> {
        let graph = &ShapesGraph::of(triples.iter().cloned());
        let limits = Limits::default();
        let memory = Memory::new(limits.memory_bytes_max, limits.resources.pool.clone());
        let shapes = parse::shapes(
            graph,
            usage,
            Unusable::Skip,
            &Meter::new(&limits, env, &memory, "the shapes"),
        )?;

        let node_roles = NodeRoles::of(graph, &shapes);
        let uses = ineffective::without_effect(graph, &shapes, &node_roles).into_iter();
        let mut warnings = Vec::from_iter(uses.map(|(key, nodes)| no_effect(graph, key, &nodes)));
        warnings.extend(unused(graph, &shapes, &node_roles));

        let slow = shapes.all.iter().filter(|shape| has_unconnected_query(shape));
        Ok(ShapesSummary {
            in_force: shapes
                .all
                .iter()
                .filter(|shape| !graph.is_on(&shape.node, "deactivated"))
                .count(),
            with_targets: shapes.all.iter().filter(|shape| !shape.targets.is_empty()).count(),
            warnings,
            skipped: shapes.skipped.clone(),
            slow: slow.map(|shape| shape.name.clone()).collect(),
        })
    }

    /// A sentence for all that is skipped or has no effect.
    pub fn all_warnings(&self) -> impl Iterator<Item = String> {
        let skipped = self
            .skipped
            .iter()
            .map(|reason| format!("a constraint or target is skipped, because {reason}"));
        skipped.chain(self.warnings.iter().cloned())
    }
}

/// A sentence for each constraint or target that has no effect, so that invalid data would pass.
pub(crate) fn lost_checks(graph: &ShapesGraph, shapes: &Shapes) -> Vec<String> {
    let node_roles = NodeRoles::of(graph, shapes);
    let mut lost = Vec::new();
    for (key, mut nodes) in ineffective::without_effect(graph, shapes, &node_roles) {
        nodes.retain(|node| ineffective::loses_a_check(graph, &node_roles, node, &key));
        if !nodes.is_empty() {
            lost.push(no_effect(graph, key, &nodes));
        }
    }
    lost
}

fn no_effect(graph: &ShapesGraph, (iri, reason): (&str, String), nodes: &[&Term]) -> String {
    let term = iri
        .strip_prefix(SH)
        .map_or_else(|| format!("<{iri:.200}>"), |name| format!("sh:{name:.200}"));
    format!("{term} has no effect in {}: {reason}", some_of(graph, nodes))
}

/// The shapes that are not in force, although nothing has deactivated them. A part of such a shape
/// is not listed.
fn unused(graph: &ShapesGraph, shapes: &Shapes, node_roles: &NodeRoles<'_>) -> Option<String> {
    let in_force = BTreeSet::from_iter(shapes.all.iter().map(|shape| &shape.node));
    let mut nodes = Vec::new();
    for (node, properties) in &graph.0 {
        let has_constraint =
            properties.keys().any(|predicate| predicate.strip_prefix(SH).is_some_and(is_of_shapes));
        let is_outermost = has_constraint
            && node_roles.has(node, NodeRole::Shape)
            && !node_roles.nested.contains(node);
        let is_node_shape = graph.all(node, "property").next().is_some()
            || graph.is_a(node, &[&format!("{SH}NodeShape")]);
        let is_listed = is_outermost || (is_node_shape && matches!(node, Term::Iri(_)));
        if is_listed && !in_force.contains(node) && !graph.is_on(node, "deactivated") {
            nodes.push(node);
        }
    }
    (!nodes.is_empty()).then(|| format!("no target leads to {}", some_of(graph, &nodes)))
}

fn some_of(graph: &ShapesGraph, nodes: &[&Term]) -> String {
    let first = located(graph, nodes[0]);
    if nodes.len() == 1 { first } else { format!("{first} and {} more", nodes.len() - 1) }
}

/// People find a blank node by its path or its target, or else by the nearest node with a name that
/// leads to it.
fn located(graph: &ShapesGraph, node: &Term) -> String {
    let mut here = node;
    for _ in 0..OWNERS_MAX {
        let name = match here {
            Term::Blank(_) if graph.name(here) == shown(here) => None,
            Term::Blank(_) => Some(format!("the shape {}", graph.name(here))),
            named => Some(shown(named)),
        };
        if let Some(name) = name {
            return if here == node { name } else { format!("a part of {name}") };
        }

        let annotated = graph.reified_by(here).next().map(|(shape, ..)| shape);
        let owner =
            || graph.0.iter().find(|(_, own)| own.values().any(|objects| objects.contains(here)));
        let Some(outer) = annotated.or_else(|| owner().map(|(owner, _)| owner)) else { break };
        here = outer;
    }
    shown(node)
}

fn has_unconnected_query(shape: &Shape) -> bool {
    let in_target = |target: &ShapeTarget| {
        matches!(
            target,
            ShapeTarget::Query(query)
                if !query.reach.unconnected.is_empty()
        )
    };
    let in_test =
        |test: &Test| matches!(test, Test::Sparql(query) if !query.reach.unconnected.is_empty());
    shape.targets.iter().any(in_target)
        || shape.constraints.iter().any(|constraint| in_test(&constraint.test))
}
