//! Finds the terms of a shapes graph that have no effect: unknown ones, and known ones where the
//! parser does not look for them.

use super::roles::{CONSTRAINTS, NodeRole, NodeRoles, is_of_shapes, known_terms};
use crate::graph::{ShapesGraph, boolean, sh};
use crate::model::{Shape, Shapes, Test};
use crate::parse::{self, PATH_OPERATORS};
use beam_wire::Term;
use beam_wire::shacl::SH;
use oxrdf::vocab::{rdf, rdfs, xsd};
use std::collections::BTreeMap;

/// The classes of SHACL that say what a node is, and need no code.
const CLASSES: &str = "Shape NodeShape PropertyShape ShapeClass ConstraintComponent Parameter \
                       Parameterizable PropertyGroup SPARQLConstraint SPARQLTarget \
                       SPARQLTargetType Target TargetType SPARQLAskValidator \
                       SPARQLSelectValidator Validator SPARQLExecutable SPARQLAskExecutable \
                       SPARQLSelectExecutable SelectExpression PrefixDeclaration Severity \
                       NodeKind Rule TripleRule SPARQLRule";
const SWITCHES: [&str; 5] =
    ["closed", "uniqueLang", "deactivated", "qualifiedValueShapesDisjoint", "optional"];
/// Properties that count only beside one of some others.
const COMPANIONS: [(&str, &[&str]); 6] = [
    ("flags", &["pattern"]),
    ("ignoredProperties", &["closed"]),
    ("qualifiedValueShape", &["qualifiedMinCount", "qualifiedMaxCount"]),
    ("qualifiedMinCount", &["qualifiedValueShape"]),
    ("qualifiedMaxCount", &["qualifiedValueShape"]),
    ("qualifiedValueShapesDisjoint", &["qualifiedValueShape"]),
];
const MISSPELT_SH: [&str; 3] =
    ["https://www.w3.org/ns/shacl#", "http://www.w3.org/ns/shacl/", "https://www.w3.org/ns/shacl/"];
/// The extensions of other validators.
const FOREIGN: [&str; 3] = [
    "http://datashapes.org/dash#",
    "http://rdf4j.org/shacl-extensions#",
    "http://topbraid.org/tosh#",
];
/// The local names of terms that never make a validator refuse data: those of SHACL 1.0 and 1.2,
/// and DASH's hints for forms.
const HARMLESS: &str = "message severity flags ignoredProperties rule prefixes values intent \
                        agentInstruction codeIdentifier formalized unit suggestedShapesGraph \
                        abstract apiStatus applicableToClass composite defaultViewForRole editor \
                        generateClass hidden localConstraint propertyRole readOnly viewer \
                        suggestionGenerator imports";
const IMPORTS: &str = "http://www.w3.org/2002/07/owl#imports";
const OWL_CLASS: &str = "http://www.w3.org/2002/07/owl#Class";
const UNKNOWN: &str = "it is no term of SHACL Core or SHACL-SPARQL 1.0";
const UNDEFINED: &str = "it names a shape that is not defined, so correct the name, or add it";
const LACKS_PARAMETER: &str = "the shape lacks another parameter of its constraint component";
const NOT_INHERITED: &str =
    "the results of sh:property take it from the property shape, so write it there";

/// The nodes in which a term has no effect, by the IRI of the term and the reason.
pub type Uses<'g> = BTreeMap<(&'g str, String), Vec<&'g Term>>;

struct Search<'g> {
    graph: &'g ShapesGraph,
    node_roles: &'g NodeRoles<'g>,
    in_force: BTreeMap<&'g Term, &'g Shape>,
    /// The components that the graph defines, by the properties of their parameters.
    components: BTreeMap<&'g str, Vec<&'g Term>>,
}

pub fn without_effect<'g>(
    graph: &'g ShapesGraph,
    shapes: &'g Shapes,
    node_roles: &'g NodeRoles<'g>,
) -> Uses<'g> {
    let in_force = shapes.all.iter().map(|shape| (&shape.node, shape)).collect();
    let mut search = Search { graph, node_roles, in_force, components: BTreeMap::new() };
    for component in parse::components(graph) {
        for (_, property) in search.parameters(component) {
            search.components.entry(property).or_default().push(component);
        }
    }

    let mut uses = Uses::new();
    for (node, properties) in &graph.0 {
        let of_properties =
            properties.keys().map(|predicate| (predicate, search.why_not(node, predicate)));
        let classes = graph.objects(node, rdf::TYPE.as_str());
        let classes =
            classes.filter_map(|class| if let Term::Iri(iri) = class { Some(iri) } else { None });
        for (term, reason) in
            of_properties.chain(classes.map(|class| (class, why_not_class(class))))
        {
            if let Some(reason) = reason {
                uses.entry((term, reason)).or_default().push(node);
            }
        }
    }
    uses
}

/// Whether a term without effect was meant to have some data refused. A shapes graph may also hold
/// other things, such as a report.
pub fn loses_a_check(
    graph: &ShapesGraph,
    node_roles: &NodeRoles<'_>,
    node: &Term,
    (term, reason): &(&str, String),
) -> bool {
    let name = term.rsplit(['#', '/']).next().unwrap_or_default();
    let is_class = graph.objects(node, term).next().is_none();
    let is_misspelt_class = CLASSES.split(' ').any(|known| known.eq_ignore_ascii_case(name))
        || graph.is_a(node, &[rdfs::CLASS.as_str(), OWL_CLASS]);
    let is_harmless = HARMLESS.split(' ').any(|own| own == name)
        || (is_class && !is_misspelt_class)
        || node_roles.has(node, NodeRole::Inert)
        || graph.is_on(node, "deactivated");
    // The W3C's tests demand that a component without all of its parameters is ignored, also a
    // lone count in a node shape, and that only `true` turns sh:uniqueLang on, and not `1`.
    let has_path = graph.all(node, "path").next().is_some();
    let is_lone_count = matches!(name, "qualifiedMinCount" | "qualifiedMaxCount") && !has_path;
    let is_incomplete = reason == LACKS_PARAMETER || is_lone_count;
    let turns_off = |value: &Term| match value {
        Term::Literal { lexical, .. } if name == "closed" && lexical == "1" => false,
        Term::Literal { datatype, .. } => datatype == xsd::BOOLEAN.as_str(),
        _ => false,
    };
    let is_off = SWITCHES.contains(&name) && graph.objects(node, term).all(turns_off);

    let is_shape_term = |predicate: &String| {
        let name = [SH].iter().chain(&MISSPELT_SH).find_map(|start| predicate.strip_prefix(start));
        let meant = name.and_then(|name| known_terms().find(|own| own.eq_ignore_ascii_case(name)));
        meant.is_some_and(is_of_shapes)
    };
    let is_of_a_shape = graph.0[node].keys().any(is_shape_term)
        || graph.is_a(node, &[&format!("{SH}NodeShape"), &format!("{SH}PropertyShape")])
        || node_roles.nested.contains(node)
        || node_roles.has(node, NodeRole::Query);
    is_of_a_shape && !is_harmless && !is_incomplete && !is_off
}

impl<'g> Search<'g> {
    fn why_not(&self, node: &Term, predicate: &str) -> Option<String> {
        match (self.components.get(predicate), predicate.strip_prefix(SH)) {
            (Some(components), Some(name)) => self
                .why_not_parameter(node, components)
                .and_then(|_| self.why_not_of_shacl(node, name)),
            (Some(components), None) => self.why_not_parameter(node, components).map(String::from),
            (None, Some(name)) => self.why_not_of_shacl(node, name),
            _ if predicate == IMPORTS => {
                Some("other files are not fetched, so load them with this one".into())
            }
            _ if FOREIGN.iter().chain(&MISSPELT_SH).any(|start| predicate.starts_with(start)) => Some(
                "it is no term of SHACL, and no constraint component of these shapes defines it"
                    .into(),
            ),
            _ => None,
        }
    }

    /// The parameters of a component, each with its property.
    fn parameters(&self, component: &Term) -> Vec<(&'g Term, &'g str)> {
        let with_property = |parameter: &'g Term| match self.graph.all(parameter, "path").next()? {
            Term::Iri(property) => Some((parameter, property.as_str())),
            _ => None,
        };
        self.graph.all(component, "parameter").filter_map(with_property).collect()
    }

    /// Why none of the components with some parameter checks a node.
    fn why_not_parameter(&self, node: &Term, components: &[&Term]) -> Option<&'static str> {
        let graph = self.graph;
        let is_checked = |component: &&&Term, has_path| {
            parse::validator_of(graph, component, has_path).is_some()
        };
        if !components
            .iter()
            .any(|component| is_checked(&component, true) || is_checked(&component, false))
        {
            return Some("its constraint component has no validator in SPARQL");
        }

        let has_path = self.in_force.get(node)?.path.is_some();
        let fitting =
            Vec::from_iter(components.iter().filter(|component| is_checked(component, has_path)));
        let is_given = |(parameter, property): &(&Term, &str)| {
            graph.is_on(parameter, "optional") || graph.objects(node, property).next().is_some()
        };
        if fitting.is_empty() && has_path {
            Some("its constraint component has no validator for shapes with an sh:path")
        } else if fitting.is_empty() {
            Some("its constraint component has no validator for shapes without an sh:path")
        } else if !fitting.iter().any(|component| self.parameters(component).iter().all(is_given)) {
            Some(LACKS_PARAMETER)
        } else {
            None
        }
    }

    fn why_not_of_shacl(&self, node: &Term, name: &str) -> Option<String> {
        if name == "rule" {
            return Some("rules are not run".into());
        }
        if !known_terms().any(|known| known == name) {
            return Some(why_unknown(name, known_terms()));
        }
        let misplaced = self.node_roles.why_misplaced(node, name);
        misplaced
            .or_else(|| self.why_not_value(node, name).map(String::from))
            .or_else(|| self.why_not_beside(node, name))
    }

    /// Why a value of a term has no effect.
    fn why_not_value(&self, node: &Term, name: &str) -> Option<&'static str> {
        let graph = self.graph;
        let is_undefined =
            |shape: &Term| matches!(shape, Term::Iri(_)) && !graph.0.contains_key(shape);
        graph.all(node, name).find_map(|value| match name {
            "node" | "qualifiedValueShape" if graph.list(value).is_some() => {
                Some("a list is no shape, so write it after sh:and or sh:or")
            }
            "node" | "qualifiedValueShape" if is_undefined(value) => Some(UNDEFINED),
            "and" | "or" if graph.list(value).into_iter().flatten().any(is_undefined) => {
                Some(UNDEFINED)
            }
            "closed" if *value == sh("ByTypes") => {
                Some("sh:ByTypes is not supported, so the shape stays open")
            }
            "targetNode" if parse::is_expression(graph, value) && !graph.has_query(value) => {
                Some("of all node expressions, only one with sh:select is supported")
            }
            "targetClass" if matches!(value, Term::Blank(_)) && graph.0.contains_key(value) => {
                Some(
                    "a list or a class expression selects nothing, so write one sh:targetClass \
                     for each class",
                )
            }
            _ if SWITCHES.contains(&name) && ![true, false].map(boolean).contains(value) => {
                Some("write true or false, without quotes")
            }
            _ => None,
        })
    }

    /// Why the other terms of a node leave one without effect.
    fn why_not_beside(&self, node: &Term, name: &str) -> Option<String> {
        let graph = self.graph;
        let has = |name: &str| graph.all(node, name).next().is_some();
        if let Some((_, companions)) = COMPANIONS.iter().find(|(own, _)| *own == name) {
            return (!companions.iter().any(|companion| has(companion)))
                .then(|| format!("it needs sh:{}", companions.join(" or sh:")));
        }
        let reason = match name {
            "deactivated" | "severity" | "message"
                if self.node_roles.has(node, NodeRole::Annotation) =>
            {
                self.why_not_annotation(node, name)?
            }
            "severity" | "message"
                if self.has_only_properties(node) && !self.is_default(node, name) =>
            {
                NOT_INHERITED
            }
            "ask" if has("select") => "the sh:select of the same node is run instead",
            _ if PATH_OPERATORS.contains(&name) => {
                let is_first = graph.list(node).is_none()
                    && PATH_OPERATORS.into_iter().find(|own| has(own)) == Some(name);
                (!is_first).then_some(
                    "a node of a path is one list or has one operator, so nest the others in it",
                )?
            }
            _ => return None,
        };
        Some(reason.into())
    }

    fn why_not_annotation(&self, reifier: &Term, name: &str) -> Option<&'static str> {
        let mut reason = "an annotation counts only on a constraint that its shape states";
        for (shape, predicate, value) in self.graph.reified_by(reifier) {
            let own = predicate.strip_prefix(SH).unwrap_or_default();
            let is_constraint = CONSTRAINTS.split(' ').any(|known| known == own)
                || self.components.contains_key(predicate);
            let is_stated = self.graph.objects(shape, predicate).any(|stated| stated == value);
            if own == "property" && name != "deactivated" {
                reason = NOT_INHERITED;
            } else if is_constraint && is_stated {
                return None;
            }
        }
        Some(reason)
    }

    /// Whether a node is a shape in force that has no results of its own.
    fn has_only_properties(&self, node: &Term) -> bool {
        let constraints = self.in_force.get(node).map_or(&[][..], |shape| &shape.constraints);
        !constraints.is_empty()
            && constraints.iter().all(|constraint| matches!(constraint.test, Test::Property(_)))
    }

    fn is_default(&self, node: &Term, name: &str) -> bool {
        self.graph.all(node, name).all(|value| *value == sh("Violation"))
    }
}

fn why_not_class(class: &str) -> Option<String> {
    match class.strip_prefix(SH)? {
        "SPARQLFunction" => Some("functions that shapes define are not run".into()),
        name if CLASSES.split(' ').any(|known| known == name) => None,
        name => Some(why_unknown(name, CLASSES.split(' '))),
    }
}

fn why_unknown(name: &str, mut known: impl Iterator<Item = &'static str>) -> String {
    known
        .find(|known| known.eq_ignore_ascii_case(name))
        .map_or(UNKNOWN.into(), |meant| format!("write sh:{meant}"))
}
