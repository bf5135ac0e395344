//! The roles of the nodes of a shapes graph, such as a path or a query, and the terms of SHACL that
//! count in each.

use crate::graph::ShapesGraph;
use crate::model::Shapes;
use crate::parse::{self, PATH_OPERATORS};
use beam_wire::Term;
use beam_wire::shacl::SH;
use oxrdf::vocab::rdf;
use std::collections::{BTreeMap, BTreeSet};

/// The properties each of whose values is a constraint.
pub const CONSTRAINTS: &str = "class datatype nodeKind minCount maxCount minInclusive \
                               minExclusive maxInclusive maxExclusive minLength maxLength pattern \
                               languageIn uniqueLang equals disjoint lessThan lessThanOrEquals \
                               not and or xone node property qualifiedMinCount qualifiedMaxCount \
                               closed hasValue in sparql";

const IN_SHAPE: &str = "in a shape";
/// The terms that validation follows or that are meant for people, the roles in which they count,
/// and those roles in words.
const TERMS: [(&str, &[NodeRole], &str); 13] = [
    (CONSTRAINTS, &[NodeRole::Shape, NodeRole::Parameter], IN_SHAPE),
    (
        "path flags qualifiedValueShape qualifiedValueShapesDisjoint ignoredProperties",
        &[NodeRole::Shape, NodeRole::Parameter],
        IN_SHAPE,
    ),
    (
        "targetNode targetClass targetSubjectsOf targetObjectsOf target",
        &[NodeRole::Shape],
        IN_SHAPE,
    ),
    (
        "deactivated severity",
        &[NodeRole::Shape, NodeRole::Query, NodeRole::Annotation],
        "in a shape, in a value of sh:sparql, and in an annotation",
    ),
    (
        "message",
        &[
            NodeRole::Shape,
            NodeRole::Query,
            NodeRole::Annotation,
            NodeRole::Validator,
            NodeRole::Component,
        ],
        "in a shape, a value of sh:sparql, an annotation, a constraint component and a validator",
    ),
    (
        "inversePath alternativePath zeroOrMorePath oneOrMorePath zeroOrOnePath",
        &[NodeRole::Path],
        "in a blank node of an sh:path",
    ),
    (
        "select ask prefixes",
        &[NodeRole::Query, NodeRole::Validator, NodeRole::Target],
        "in the node of a query that sh:sparql, a target or a validator names",
    ),
    ("prefix namespace", &[NodeRole::Declaration], "in a value of sh:declare"),
    (
        "parameter",
        &[NodeRole::Component, NodeRole::Target],
        "in an sh:ConstraintComponent, and in the type of an sh:target",
    ),
    ("optional", &[NodeRole::Parameter], "in a value of sh:parameter"),
    (
        "validator nodeValidator propertyValidator",
        &[NodeRole::Component],
        "in an sh:ConstraintComponent with an sh:parameter",
    ),
    (
        "subject predicate object construct condition",
        &[NodeRole::Inert],
        "in rules, which are not run",
    ),
    ("shapesGraph declare labelTemplate name description order group defaultValue", &[], ""),
];

/// What a node is to the parser. A node that nothing gives another role may be a shape.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NodeRole {
    Shape,
    Path,
    /// A value of `sh:sparql`.
    Query,
    Validator,
    /// A node with the query of a target.
    Target,
    Component,
    Parameter,
    Declaration,
    /// A reifier.
    Annotation,
    /// A part of a rule, a function or a node expression, which is named once as a whole.
    Inert,
}

/// The roles of the nodes of one graph.
pub struct NodeRoles<'g> {
    graph: &'g ShapesGraph,
    by_node: BTreeMap<&'g Term, Vec<NodeRole>>,
    /// The nodes that another node refers to as shapes.
    pub nested: BTreeSet<&'g Term>,
}

/// All known terms, by their names in SHACL's namespace.
pub fn known_terms() -> impl Iterator<Item = &'static str> {
    TERMS.iter().flat_map(|(names, ..)| names.split(' '))
}

/// Whether a term constrains nodes, or says which ones.
pub fn is_of_shapes(name: &str) -> bool {
    TERMS
        .iter()
        .any(|(names, _, words)| *words == IN_SHAPE && names.split(' ').any(|own| own == name))
}

impl<'g> NodeRoles<'g> {
    pub fn of(graph: &'g ShapesGraph, shapes: &'g Shapes) -> NodeRoles<'g> {
        let values_of =
            |name: &'static str| graph.0.keys().flat_map(move |node| graph.all(node, name));
        let lists = ["and", "or", "xone"]
            .into_iter()
            .flat_map(values_of)
            .filter_map(|list| graph.list(list));
        let single =
            ["property", "node", "not", "qualifiedValueShape"].into_iter().flat_map(values_of);
        let mut node_roles = NodeRoles {
            graph,
            by_node: BTreeMap::new(),
            nested: single.chain(lists.flatten()).collect(),
        };

        node_roles.add(NodeRole::Shape, node_roles.nested.clone());
        node_roles.add(NodeRole::Shape, shapes.all.iter().map(|shape| &shape.node));
        node_roles.add(
            NodeRole::Path,
            node_roles.with_blank_parts(values_of("path").filter(is_blank), is_part_of_path),
        );
        node_roles.add(NodeRole::Query, values_of("sparql"));
        node_roles.add(
            NodeRole::Validator,
            ["validator", "nodeValidator", "propertyValidator"].into_iter().flat_map(values_of),
        );
        node_roles.add(NodeRole::Parameter, values_of("parameter"));
        node_roles.add(NodeRole::Declaration, values_of("declare"));
        node_roles.add(
            NodeRole::Annotation,
            graph.0.keys().filter(|node| graph.reified_by(node).next().is_some()),
        );

        let is_core = |node: &&Term| matches!(node, Term::Iri(iri) if iri.starts_with(SH));
        node_roles.add(
            NodeRole::Component,
            parse::components(graph).into_iter().chain(graph.0.keys().filter(is_core)),
        );

        let types_of_targets =
            values_of("target").flat_map(|target| graph.objects(target, rdf::TYPE.as_str()));
        let expressions = values_of("targetNode").filter(|node| parse::is_expression(graph, node));
        let (selecting, others): (Vec<_>, Vec<_>) =
            expressions.partition(|node| graph.has_query(node));
        node_roles
            .add(NodeRole::Target, values_of("target").chain(types_of_targets).chain(selecting));

        let functions =
            graph.0.keys().filter(|node| graph.is_a(node, &[&format!("{SH}SPARQLFunction")]));
        node_roles.add(
            NodeRole::Inert,
            node_roles.with_blank_parts(values_of("rule").chain(functions).chain(others), |_| true),
        );
        node_roles
    }

    fn add(&mut self, role: NodeRole, nodes: impl IntoIterator<Item = &'g Term>) {
        for node in nodes {
            let node_roles = self.by_node.entry(node).or_default();
            if !node_roles.contains(&role) {
                node_roles.push(role);
            }
        }
    }

    /// Some nodes, and the blank nodes that some predicates lead to from them.
    fn with_blank_parts(
        &self,
        nodes: impl Iterator<Item = &'g Term>,
        is_followed: fn(&str) -> bool,
    ) -> BTreeSet<&'g Term> {
        let mut open = Vec::from_iter(nodes);
        let mut reached = BTreeSet::new();
        while let Some(node) = open.pop() {
            if reached.insert(node) {
                let followed = self
                    .graph
                    .0
                    .get(node)
                    .into_iter()
                    .flatten()
                    .filter(|(own, _)| is_followed(own));
                open.extend(followed.flat_map(|(_, objects)| objects).filter(is_blank));
            }
        }
        reached
    }

    pub fn has(&self, node: &Term, role: NodeRole) -> bool {
        self.by_node
            .get(node)
            .map_or(role == NodeRole::Shape, |node_roles| node_roles.contains(&role))
    }

    /// Why a known term has no effect in a node. None if that is a role for it.
    pub fn why_misplaced(&self, node: &Term, name: &str) -> Option<String> {
        let (_, node_roles, words) =
            TERMS.iter().find(|(names, ..)| names.split(' ').any(|own| own == name))?;
        let has_role = node_roles.is_empty() || node_roles.iter().any(|role| self.has(node, *role));
        (!has_role && !self.has(node, NodeRole::Inert)).then(|| format!("it counts only {words}"))
    }
}

fn is_blank(node: &&Term) -> bool {
    matches!(node, Term::Blank(_))
}

fn is_part_of_path(predicate: &str) -> bool {
    let is_of_list = [rdf::FIRST, rdf::REST].iter().any(|own| own.as_str() == predicate);
    is_of_list || predicate.strip_prefix(SH).is_some_and(|name| PATH_OPERATORS.contains(&name))
}
