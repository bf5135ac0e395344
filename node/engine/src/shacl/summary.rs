//! Tells the author of a shapes graph how many shapes are in force, and what has no effect.

use super::graph::{ShapesGraph, boolean};
use super::model::{Shape, Shapes, Target, Test};
use super::parse::{self, Usage};
use crate::meter::Meter;
use crate::{Limits, Memory, Result};
use beam_wire::Term;
use beam_wire::env::Env;
use beam_wire::shacl::{SH, shown};
use std::collections::{BTreeMap, BTreeSet};

/// The properties of SHACL that validation follows, and those that are only meant for people and forms.
const KNOWN: &str = "targetNode targetClass targetSubjectsOf targetObjectsOf target shapesGraph deactivated severity \
    message path inversePath alternativePath zeroOrMorePath oneOrMorePath zeroOrOnePath class datatype nodeKind minCount \
    maxCount minInclusive minExclusive maxInclusive maxExclusive minLength maxLength pattern flags languageIn uniqueLang \
    equals disjoint lessThan lessThanOrEquals not and or xone node property qualifiedValueShape qualifiedMinCount \
    qualifiedMaxCount qualifiedValueShapesDisjoint closed ignoredProperties hasValue in sparql select ask prefixes declare \
    prefix namespace parameter optional validator nodeValidator propertyValidator labelTemplate name description order \
    group defaultValue";
/// The parts of an `sh:rule`, which is named once for all of them.
const OF_RULES: &str = "subject predicate object construct condition";
const SWITCHES: [&str; 5] = ["closed", "uniqueLang", "deactivated", "qualifiedValueShapesDisjoint", "optional"];
/// Properties that count only beside one of some others.
const COMPANIONS: [(&str, &[&str]); 6] = [
    ("flags", &["pattern"]),
    ("ignoredProperties", &["closed"]),
    ("qualifiedValueShape", &["qualifiedMinCount", "qualifiedMaxCount"]),
    ("qualifiedMinCount", &["qualifiedValueShape"]),
    ("qualifiedMaxCount", &["qualifiedValueShape"]),
    ("qualifiedValueShapesDisjoint", &["qualifiedValueShape"]),
];
/// The extensions of other validators, and a frequent misspelling of SHACL's namespace.
const FOREIGN: [&str; 4] = [
    "http://datashapes.org/dash#",
    "http://rdf4j.org/shacl-extensions#",
    "http://topbraid.org/tosh#",
    "https://www.w3.org/ns/shacl#",
];
const IMPORTS: &str = "http://www.w3.org/2002/07/owl#imports";

/// What a shapes graph does.
pub struct ShapesSummary {
    /// The shapes with targets, and all that they refer to.
    pub in_force: usize,
    /// Those with targets.
    pub with_targets: usize,
    /// A sentence for each term that has no effect.
    pub warnings: Vec<String>,
    /// The names of the shapes with a query that a write must run for all targets.
    pub slow: Vec<String>,
}

impl ShapesSummary {
    /// Reads the triples of a shapes graph, without a pause.
    ///
    /// # Errors
    /// If the shapes exceed the default memory of a query.
    pub fn of(triples: &[[Term; 3]], env: &Env) -> Result<ShapesSummary> {
        let graph = &ShapesGraph::of(triples.iter().cloned());
        let limits = Limits::default();
        let memory = Memory::new(limits.memory_bytes_max, limits.pool.clone());
        let shapes = parse::shapes(graph, Usage::OneValidation, &Meter::new(&limits, env, &memory, "the shapes"))?;

        let mut warnings = without_effect(graph);
        warnings.extend(unused(graph, &shapes));
        Ok(ShapesSummary {
            in_force: shapes.all.iter().filter(|shape| !graph.is_on(&shape.node, "deactivated")).count(),
            with_targets: shapes.all.iter().filter(|shape| !shape.targets.is_empty()).count(),
            warnings,
            slow: shapes
                .all
                .iter()
                .filter(|shape| has_unconnected_query(shape))
                .map(|shape| shape.name.clone())
                .collect(),
        })
    }
}

fn without_effect(graph: &ShapesGraph) -> Vec<String> {
    let parameters = parameters(graph);
    let mut uses: BTreeMap<_, Vec<&Term>> = BTreeMap::new();
    for (node, properties) in &graph.0 {
        for predicate in properties.keys() {
            let reason = match (parameters.get(predicate.as_str()), predicate.strip_prefix(SH)) {
                (Some(true), _) => None,
                (_, Some(name)) => why_not_of_shacl(graph, node, name),
                (Some(false), _) => Some("its constraint component has no validator in SPARQL".into()),
                _ if predicate == IMPORTS => Some("other files are not fetched, so load them with this one".into()),
                _ if FOREIGN.iter().any(|namespace| predicate.starts_with(namespace)) => {
                    Some("it is no term of SHACL, and no constraint component of these shapes defines it".into())
                }
                _ => None,
            };
            if let Some(reason) = reason {
                uses.entry((predicate, reason)).or_default().push(node);
            }
        }
    }

    let sentence = |((predicate, reason), nodes): ((&String, String), Vec<&Term>)| {
        let term =
            predicate.strip_prefix(SH).map_or_else(|| format!("<{predicate:.200}>"), |name| format!("sh:{name:.200}"));
        format!("{term} has no effect in {}: {reason}", some_of(graph, &nodes))
    };
    uses.into_iter().map(sentence).collect()
}

/// The parameters of the components that a graph defines, and whether a query checks them.
fn parameters(graph: &ShapesGraph) -> BTreeMap<&str, bool> {
    let mut all = BTreeMap::new();
    for component in parse::components(graph) {
        let mut validators =
            ["validator", "nodeValidator", "propertyValidator"].into_iter().flat_map(|name| graph.all(component, name));
        let is_checked = validators.any(|validator| graph.has_query(validator));
        for path in graph.all(component, "parameter").flat_map(|parameter| graph.all(parameter, "path")) {
            if let Term::Iri(property) = path {
                *all.entry(property.as_str()).or_default() |= is_checked;
            }
        }
    }
    all
}

fn why_not_of_shacl(graph: &ShapesGraph, node: &Term, name: &str) -> Option<String> {
    if name == "rule" {
        return Some("rules are not run".into());
    }
    if !KNOWN.split(' ').chain(OF_RULES.split(' ')).any(|known| known == name) {
        return Some(match KNOWN.split(' ').find(|known| known.eq_ignore_ascii_case(name)) {
            Some(meant) => format!("write sh:{meant}"),
            None => "it is no term of SHACL Core or SHACL-SPARQL 1.0".into(),
        });
    }
    if SWITCHES.contains(&name) && graph.all(node, name).any(|value| ![true, false].map(boolean).contains(value)) {
        return Some("write true or false, without quotes".into());
    }
    let (_, companions) = COMPANIONS.iter().find(|(own, _)| *own == name)?;
    let is_alone = companions.iter().all(|companion| graph.all(node, companion).next().is_none());
    is_alone.then(|| format!("it needs sh:{}", companions.join(" or sh:")))
}

/// The named shapes that are not in force, although nothing has deactivated them.
fn unused(graph: &ShapesGraph, shapes: &Shapes) -> Option<String> {
    let in_force = BTreeSet::from_iter(shapes.all.iter().map(|shape| &shape.node));
    let is_shape =
        |node: &Term| graph.all(node, "property").next().is_some() || graph.is_a(node, &[&format!("{SH}NodeShape")]);
    let is_unused = |node: &&Term| {
        matches!(node, Term::Iri(_)) && !in_force.contains(node) && is_shape(node) && !graph.is_on(node, "deactivated")
    };
    let nodes = Vec::from_iter(graph.0.keys().filter(is_unused));
    (!nodes.is_empty()).then(|| format!("no target leads to {}", some_of(graph, &nodes)))
}

fn some_of(graph: &ShapesGraph, nodes: &[&Term]) -> String {
    let first = match nodes[0] {
        Term::Blank(_) => format!("the shape {}", graph.name(nodes[0])),
        named => shown(named),
    };
    if nodes.len() == 1 { first } else { format!("{first} and {} more", nodes.len() - 1) }
}

fn has_unconnected_query(shape: &Shape) -> bool {
    let in_target = |target: &Target| matches!(target, Target::Query(query) if !query.reach.unconnected.is_empty());
    let in_test = |test: &Test| matches!(test, Test::Sparql(query) if !query.reach.unconnected.is_empty());
    shape.targets.iter().any(in_target) || shape.constraints.iter().any(|constraint| in_test(&constraint.test))
}
