//! Which graphs a query reads: those of FROM or of its request, the union of all, and the reserved names.
//!
//! | a pattern | reads |
//! | --- | --- |
//! | outside of GRAPH | the graphs of FROM; or else the default graph, with all named graphs if the union is on |
//! | in `GRAPH ?g` | each graph of FROM NAMED; or else each named graph but those of the settings and the shapes |
//! | in `GRAPH <urn:x-arq:UnionGraph>` | the same graphs, merged |
//! | in `GRAPH <urn:x-arq:DefaultGraph>` | the graphs of FROM; or else the stored default graph |
//!
//! All of these are limited to what the caller may read.

use crate::rewrite::relations::{names_relation, reads_relation};
use crate::rights::Rights;
use crate::{Limits, Query, Reads, Update};
use beam_sparql::Child;
use beam_sparql::algebra::{self, Expression, Form, Modify, Operation, Pattern};
use beam_wire::fact::GraphPattern;
use beam_wire::graphs::{Graphs, only};
use beam_wire::message::query::Piece;
use beam_wire::settings::{QuerySettings, RESERVED, Ruleset, SETTINGS_GRAPH, SHAPES_GRAPH};
use beam_wire::{Term, TermId};
use oxrdf::{NamedNode, Variable};

/// The default graph of a query or an update that names no dataset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DefaultGraph {
    /// All named graphs are merged into it.
    pub is_union: bool,
    /// The setting of the database has decided that, so a transaction conflicts with a change of the setting.
    pub is_setting: bool,
}

/// What a request has decided for itself. The settings of the database decide the rest.
#[derive(Clone, Copy, Debug)]
pub struct Choices {
    pub(crate) union: Option<bool>,
    pub(crate) infer: Option<bool>,
    /// The request has a relation of GeoSPARQL as a predicate.
    pub(crate) names_relation: bool,
}

impl Choices {
    /// Whether [`Choices::apply`] looks at the settings.
    pub fn need_settings(self) -> bool {
        self.union.is_none() || self.infer != Some(false) || self.names_relation
    }

    /// Sets the default graph, the inference and the meaning of spatial relations. A request that asks for inference gets
    /// all of it, unless a level is set.
    pub fn apply(self, settings: QuerySettings, limits: Limits) -> Limits {
        let default_graph =
            DefaultGraph { is_union: self.union.unwrap_or(settings.is_union), is_setting: self.union.is_none() };
        let inference = match (self.infer, settings.ruleset) {
            (Some(false), _) => None,
            (Some(true), Ruleset::None) => Some(Ruleset::Owl),
            (_, level) => Some(level),
        };
        let spatial_relations = self.names_relation.then_some(settings.has_spatial_relations);
        Limits { default_graph, inference, spatial_relations, ..limits }
    }
}

impl Limits {
    /// A transaction conflicts with a change of the settings that it has followed.
    pub(crate) fn record_settings(&self, reads: &mut Reads) {
        let [union, inference, relations] = QuerySettings::patterns();
        let followed = [
            self.default_graph.is_setting.then_some(union),
            self.inference.map(|_| inference),
            self.spatial_relations.map(|_| relations),
        ];
        followed.iter().flatten().for_each(|pattern| reads.record(pattern));
    }

    pub(crate) fn infers(&self) -> bool {
        self.inference > Some(Ruleset::None)
    }

    /// Whether a pattern with a relation of GeoSPARQL compares geometries.
    pub(crate) fn compares_geometries(&self) -> bool {
        self.spatial_relations == Some(true)
    }
}

/// The graphs of one query.
#[derive(Clone)]
pub struct Dataset {
    pub default: Graphs,
    pub named: Graphs,
    /// The graphs of `urn:x-arq:DefaultGraph`.
    stored_default: Graphs,
    /// Whether GRAPH can name the graph of the settings, and that of the shapes.
    has_system: [bool; 2],
}

impl Dataset {
    pub fn of(query: &algebra::Query, limits: &Limits) -> Dataset {
        let readable = |names| readable(names, &limits.rights);
        let ids =
            |names: &[NamedNode]| Vec::from_iter(names.iter().map(|iri| TermId::of(&Term::Iri(iri.as_str().into()))));
        let default = readable(match &query.dataset {
            Some(dataset) => ids(&dataset.default),
            None if limits.default_graph.is_union => vec![RESERVED.default, RESERVED.union],
            None => vec![RESERVED.default],
        });
        // WITH replaces only the default graph.
        let Some(names) = query.dataset.as_ref().and_then(|dataset| dataset.named.as_ref()) else {
            return Dataset {
                default,
                named: readable(vec![RESERVED.union]),
                stored_default: readable(vec![RESERVED.default]),
                has_system: RESERVED.system().map(|graph| limits.rights.may_read(only(graph))),
            };
        };
        let (own_default, names): (Vec<_>, Vec<_>) = ids(names).into_iter().partition(|id| *id == RESERVED.default);
        let stored_default = if own_default.is_empty() { default.clone() } else { readable(own_default) };
        let named = readable(names);
        Dataset { default, has_system: RESERVED.system().map(|graph| named.contains(&graph)), named, stored_default }
    }

    /// Only these graphs exist, and together they are the default graph.
    pub fn of_graphs(graphs: Graphs) -> Dataset {
        let named = Graphs::from_ids(graphs.ids().into_iter().filter(|id| *id != TermId::DEFAULT_GRAPH).collect());
        Dataset { default: graphs.clone(), named, stored_default: graphs, has_system: [false; 2] }
    }

    /// The api node has applied the rights, and has replaced the reserved names.
    pub fn of_fragment(fragment: &Piece) -> Dataset {
        let named = Graphs::from_ids(fragment.named_graphs.clone().unwrap_or_else(|| vec![RESERVED.union]));
        Dataset {
            default: Graphs::from_ids(fragment.default_graphs.clone()),
            has_system: RESERVED.system().map(|graph| fragment.named_graphs.is_none() || named.contains(&graph)),
            named,
            stored_default: Graphs::Only(Vec::new()),
        }
    }

    /// The graphs that GRAPH reads with this name.
    pub fn graph(&self, name: TermId) -> Graphs {
        let is_readable = match name {
            _ if name == RESERVED.union => return self.named.clone(),
            _ if name == RESERVED.default => return self.stored_default.clone(),
            _ if name == RESERVED.settings => self.has_system[0],
            _ if name == RESERVED.shapes => self.has_system[1],
            _ => self.named.contains(&name),
        };
        Graphs::Only(Vec::from_iter(is_readable.then_some(name)))
    }
}

/// Whether a name stands for graphs that have other names, or none.
pub fn is_alias(name: &TermId) -> bool {
    *name == RESERVED.union || *name == RESERVED.default
}

/// Whether a graph is among some graphs. "All graphs" and "all named graphs" never include the settings and the shapes.
pub fn includes(graphs: GraphPattern, graph: &TermId) -> bool {
    graphs.matches(graph) && (!RESERVED.is_system(graph) || graphs == GraphPattern::Named(*graph))
}

/// The graphs with these names that may be read.
pub fn readable(mut names: Vec<TermId>, rights: &Rights) -> Graphs {
    names.iter_mut().filter(|name| **name == RESERVED.default).for_each(|name| *name = TermId::DEFAULT_GRAPH);
    if !rights.may_read(GraphPattern::Any) {
        if names.contains(&RESERVED.union) {
            let id = |graph| if let GraphPattern::Named(id) = graph { Some(id) } else { None };
            names.extend(rights.expand(GraphPattern::AnyNamed).into_iter().filter_map(id));
        }
        names.retain(|graph| rights.may_read(only(*graph)));
    }
    Graphs::from_ids(names)
}

impl Query {
    /// The choices of its request. What makes no difference to it needs no setting.
    pub fn choices(&self, union: Option<bool>, infer: Option<bool>) -> Choices {
        let may_infer = !self.is_explicit && reads_outside(Child::Pattern(&self.algebra.pattern), is_system);
        Choices {
            union: union.or((!self.reads_default_graph()).then_some(false)),
            infer: if may_infer { infer } else { Some(false) },
            names_relation: names_relation(&self.algebra.pattern),
        }
    }

    /// Whether its result depends on [`Limits::default_graph`].
    pub fn reads_default_graph(&self) -> bool {
        let algebra::Query { form, dataset, pattern, .. } = &self.algebra;
        dataset.is_none() && (matches!(form, Form::Describe(..)) || reads_outside(Child::Pattern(pattern), |_| true))
    }

    /// Whether it names the graph of the settings, which it cannot read in any other way.
    pub fn names_settings(&self) -> bool {
        let algebra::Query { dataset, pattern, .. } = &self.algebra;
        let mut listed =
            dataset.iter().flat_map(|dataset| dataset.default.iter().chain(dataset.named.iter().flatten()));
        listed.any(|graph| graph.as_str() == SETTINGS_GRAPH) || has_graph(Child::Pattern(pattern), SETTINGS_GRAPH)
    }
}

impl Update {
    /// As [`Query::choices`].
    pub fn choices(&self, union: Option<bool>, infer: Option<bool>) -> Choices {
        let reads_data =
            |operation: &Operation| matches!(operation, Operation::Modify(modify) if follows_inference(modify));
        let may_infer = self.operations.iter().any(reads_data);
        Choices {
            union: union.or((!self.reads_default_graph()).then_some(false)),
            infer: if may_infer { infer } else { Some(false) },
            names_relation: self.operations.iter().any(reads_relation),
        }
    }

    /// Whether its changes depend on [`Limits::default_graph`].
    pub fn reads_default_graph(&self) -> bool {
        self.operations.iter().any(|operation| matches!(operation, Operation::Modify(modify) if follows_union(modify)))
    }
}

/// Whether the rows of a WHERE depend on [`Limits::default_graph`].
pub fn follows_union(modify: &Modify) -> bool {
    modify.using.is_none() && reads_outside(Child::Pattern(&modify.pattern), |_| true)
}

/// Whether the rows of a WHERE depend on [`Limits::inference`].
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
fn reads_outside(node: Child<&Pattern, &Expression, &Variable>, is_meant: fn(&str) -> bool) -> bool {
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
