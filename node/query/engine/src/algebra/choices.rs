//! Which settings of the database the text of a request depends on.

use super::parse::{Query, Update};
use super::rewrite::relations::{names_relation, reads_relation, uses_geometries};
use crate::limits::unusable::Skipped;
use crate::limits::{DefaultGraph, Limits, Settings};
use beam_sparql::Child;
use beam_sparql::algebra::{self, Expression, Form, Modify, Operation, Pattern};
use beam_wire::message::request::{QueryOptions, UpdateOptions};
use beam_wire::settings::{QuerySettings, Ruleset, SETTINGS_GRAPH, SHAPES_GRAPH};
use oxrdf::Variable;

/// What a request has decided for itself. The settings of the database decide the rest.
#[derive(Clone, Copy, Debug)]
pub struct Choices {
    /// Whether the default graph is the union of all graphs.
    pub union: Option<bool>,
    /// Whether it sees inferred facts.
    pub infer: Option<bool>,
    /// The request has a relation of GeoSPARQL as a predicate.
    pub names_relation: bool,
    /// Whether it skips all geometries that it cannot use.
    pub skips: Option<bool>,
    /// What it skips otherwise.
    pub skipped_anyway: Skipped,
}

impl Choices {
    /// Whether [`Choices::apply`] looks at the settings.
    pub fn need_settings(self) -> bool {
        let is_open = self.union.is_none() || self.skips.is_none();
        is_open || self.infer != Some(false) || self.names_relation
    }

    /// Sets the default graph, the inference and what geometries mean. A request that
    /// asks for inference gets all of it, unless a level is set.
    pub fn apply(self, settings: QuerySettings, limits: Limits) -> Limits {
        let default_graph = DefaultGraph {
            is_union: self.union.unwrap_or(settings.is_union),
            is_setting: self.union.is_none(),
        };
        let inference = match (self.infer, settings.ruleset) {
            (Some(false), _) => None,
            (Some(true), Ruleset::None) => Some(Ruleset::Owl),
            (_, level) => Some(level),
        };
        let spatial_relations = self.names_relation.then_some(settings.has_spatial_relations);
        let skips_all = self.skips.unwrap_or(settings.skips_geometries);
        let skipped = if skips_all { Skipped::All } else { self.skipped_anyway };
        let settings =
            Settings { default_graph, inference, spatial_relations, skipped, ..limits.settings };
        Limits { settings, ..limits }
    }
}

impl Query {
    /// The choices of its request. What makes no difference to it needs no setting.
    pub fn choices(&self, options: &QueryOptions) -> Choices {
        let QueryOptions { union_default_graph: union, infer, skips_geometries, .. } = *options;
        let may_infer =
            !self.is_explicit && reads_outside(Child::Pattern(&self.algebra.pattern), is_system);
        Choices {
            union: union.or((!self.reads_default_graph()).then_some(false)),
            infer: if may_infer { infer } else { Some(false) },
            names_relation: names_relation(&self.algebra.pattern),
            skips: if uses_geometries(&self.algebra.pattern) {
                skips_geometries
            } else {
                Some(false)
            },
            skipped_anyway: if options.solves_update {
                Skipped::Nothing
            } else {
                Skipped::IllFormed
            },
        }
    }

    /// Whether its result depends on [`Settings::default_graph`](crate::Settings).
    pub fn reads_default_graph(&self) -> bool {
        let algebra::Query { form, dataset, pattern, .. } = &self.algebra;
        dataset.is_none()
            && (matches!(form, Form::Describe(..))
                || reads_outside(Child::Pattern(pattern), |_| true))
    }

    /// Whether it names the graph of the settings, which it cannot read in any other way.
    pub fn names_settings(&self) -> bool {
        let algebra::Query { dataset, pattern, .. } = &self.algebra;
        let mut listed = dataset
            .iter()
            .flat_map(|dataset| dataset.default.iter().chain(dataset.named.iter().flatten()));
        listed.any(|graph| graph.as_str() == SETTINGS_GRAPH)
            || has_graph(Child::Pattern(pattern), SETTINGS_GRAPH)
    }
}

impl Update {
    /// As [`Query::choices`].
    pub fn choices(&self, options: &UpdateOptions) -> Choices {
        let UpdateOptions { union_default_graph: union, infer, skips_geometries, .. } = *options;
        let is_spatial = |operation: &Operation| matches!(operation, Operation::Modify(modify) if uses_geometries(&modify.pattern));
        let reads_data = |operation: &Operation| {
            matches!(
                operation,
                Operation::Modify(modify)
                    if follows_inference(modify)
            )
        };
        let may_infer = self.operations.iter().any(reads_data);
        let depends_on_union = self.reads_default_graph() || self.deletes_without_graph();
        Choices {
            union: union.or((!depends_on_union).then_some(false)),
            infer: if may_infer { infer } else { Some(false) },
            names_relation: self.operations.iter().any(reads_relation),
            skips: if self.operations.iter().any(is_spatial) {
                skips_geometries
            } else {
                Some(false)
            },
            skipped_anyway: Skipped::Nothing,
        }
    }

    /// Whether its changes depend on [`Settings::default_graph`](crate::Settings).
    pub fn reads_default_graph(&self) -> bool {
        self.operations.iter().any(
            |operation| matches!(operation, Operation::Modify(modify) if follows_union(modify)),
        )
    }
}

/// Whether the rows of a WHERE depend on [`Settings::default_graph`](crate::Settings).
pub fn follows_union(modify: &Modify) -> bool {
    modify.using.is_none() && reads_outside(Child::Pattern(&modify.pattern), |_| true)
}

/// Whether the rows of a WHERE depend on [`Settings::inference`](crate::Settings).
pub fn follows_inference(modify: &Modify) -> bool {
    reads_outside(Child::Pattern(&modify.pattern), is_system)
}

fn is_system(graph: &str) -> bool {
    graph == SETTINGS_GRAPH || graph == SHAPES_GRAPH
}

/// Whether it has GRAPH with this name.
fn has_graph(node: Child<&Pattern, &Expression, &Variable>, iri: &str) -> bool {
    let mut has = false;
    let mut visit = |child| has = has || has_graph(child, iri);
    match node {
        Child::Pattern(Pattern::Graph(name, _)) if name.as_str() == iri => return true,
        Child::Variable(_) => {}
        Child::Pattern(pattern) => pattern.children(&mut visit),
        Child::Expression(expression) => expression.children(&mut visit),
    }
    has
}

/// Whether it reads facts outside of GRAPH with some names.
fn reads_outside(
    node: Child<&Pattern, &Expression, &Variable>,
    is_meant: fn(&str) -> bool,
) -> bool {
    let mut reads = false;
    let mut visit = |child| reads = reads || reads_outside(child, is_meant);
    match node {
        Child::Pattern(Pattern::Triples(triples)) => return !triples.is_empty(),
        Child::Pattern(Pattern::Path(_)) => return true,
        Child::Pattern(Pattern::Graph(name, _)) if is_meant(name.as_str()) => {}
        Child::Variable(_) => {}
        Child::Pattern(pattern) => pattern.children(&mut visit),
        Child::Expression(expression) => expression.children(&mut visit),
    }
    reads
}
