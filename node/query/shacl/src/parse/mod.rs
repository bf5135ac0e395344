//! Reads the shapes that have targets, and all that they refer to. It goes on after an obstacle, to
//! list them all.

mod annotations;
mod constraints;
mod datatypes;
mod matches;
mod parameter;
mod prebinding;
mod reach;
mod skip;
mod sparql;

use super::affected::Triggers;
use super::graph::{ShapesGraph, lexical, obstacle, sh, to_oxrdf};
use super::model::{
    Constraint, Direction, PATH, PatternId, Property, Shape, ShapeId, ShapeTarget, Shapes, THIS,
    VALUE,
};
use super::structure::{self, Structure};
use annotations::Annotations;
use beam_engine::Result;
use beam_engine::parts::{Meter, Parameterized, Sight, Vocabulary};
use beam_sparql::algebra::{Expression, Name, Path, Pattern, TermPattern, TriplePattern};
use beam_wire::shacl::SH;
use beam_wire::{Term, TermId};
use oxrdf::vocab::{rdf, rdfs};
use oxrdf::{NamedNode, Variable};
use parameter::Parameter;
use std::collections::{BTreeMap, BTreeSet};

/// How deep paths nest.
const DEPTH_MAX: usize = 32;
/// The memory and the work of a constraint, a part of a path, or an item of a list.
const PART_BYTES: usize = 512;
const PART_STEPS: usize = 2000;
const OWL_CLASS: &str = "http://www.w3.org/2002/07/owl#Class";
/// An instance of these classes is both a shape and a class.
const SHAPE_CLASSES: [&str; 2] =
    ["http://www.w3.org/ns/shacl#ShapeClass", "http://datashapes.org/dash#ShapeClass"];
/// The namespaces of the properties of node expressions.
const OF_EXPRESSIONS: [&str; 3] =
    [SH, "http://www.w3.org/ns/shacl-node-expr#", "http://www.w3.org/ns/sparql#"];
/// If a node of a path has several of these properties, the first one counts.
pub const PATH_OPERATORS: [&str; 5] =
    ["alternativePath", "inversePath", "zeroOrMorePath", "oneOrMorePath", "zeroOrOnePath"];
const TARGETS: [&str; 5] =
    ["targetNode", "targetClass", "targetSubjectsOf", "targetObjectsOf", "target"];

/// For how long the verdicts of shapes must hold.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Usage {
    /// For the version of one request.
    OneValidation,
    /// Until the next write, so they must follow from the data alone.
    Stored,
}

/// What becomes of shapes with a constraint or a target that cannot run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Unusable {
    Refuse,
    /// The [rest](skip) of them runs.
    Skip,
}

struct Parser<'g> {
    graph: &'g ShapesGraph,
    meter: &'g Meter<'g>,
    usage: Usage,
    shapes: Shapes,
    annotations: Annotations<'g>,
    /// The shapes with a constraint that could not be read.
    weakened: BTreeSet<ShapeId>,
    /// The constraint components that the graph defines.
    components: Vec<&'g Term>,
    /// The nodes of the shapes so far, with their names. Those beyond [`Shapes::all`] are still to
    /// be read.
    nodes: Vec<(&'g Term, String)>,
    positions: BTreeMap<&'g Term, ShapeId>,
    /// The pattern of each condition so far, by its text.
    filters: BTreeMap<String, PatternId>,
}

pub fn shapes(
    graph: &ShapesGraph,
    usage: Usage,
    unusable: Unusable,
    meter: &Meter<'_>,
) -> Result<Shapes> {
    let mut parser = Parser {
        graph,
        meter,
        usage,
        shapes: Shapes::default(),
        annotations: Annotations::of(graph),
        weakened: BTreeSet::new(),
        components: components(graph),
        nodes: Vec::new(),
        positions: BTreeMap::new(),
        filters: BTreeMap::new(),
    };
    parser.add_pattern(fact(Name::Variable(Variable::new_unchecked(PATH))), &[], Sight::Data);
    parser.step(rdf::TYPE.into());
    parser.step(rdfs::SUB_CLASS_OF.into());

    for node in graph.0.keys().filter(|node| !graph.is_on(node, "deactivated")) {
        meter.spend(PART_STEPS)?;
        let is_start = |parameter: Parameter<'_>| {
            TARGETS.contains(&parameter.name) || parameter.name == "entailment"
        };
        if parser.parameters(node).any(is_start) || parser.is_own_target(node) {
            parser.add_node(node, graph.name(node));
        }
    }
    while let Some((node, name)) = parser.nodes.get(parser.shapes.all.len()).cloned() {
        let shape = parser.read_shape(node, name)?;
        parser.shapes.all.push(shape);
    }

    let mut shapes = parser.shapes;
    if unusable == Unusable::Skip {
        skip::skip_unusable(&mut shapes, parser.weakened, meter)?;
    } else {
        for flaw in structure::analyse(&mut shapes.all) {
            shapes.obstacles.push(obstacle(&shapes.all[flaw.shape].name, flaw.why));
        }
    }
    shapes.vocabulary = Vocabulary::of(&graph.0, meter)?.into();
    shapes.triggers = Triggers::of(&shapes);
    Ok(shapes)
}

/// The constraint components that a graph defines.
pub fn components(graph: &ShapesGraph) -> Vec<&Term> {
    let is_component = |node: &&Term| {
        let is_core = matches!(node, Term::Iri(iri) if iri.starts_with(SH));
        !is_core
            && graph.all(node, "parameter").next().is_some()
            && graph.is_a(node, &[&format!("{SH}ConstraintComponent")])
    };
    graph.0.keys().filter(is_component).collect()
}

/// The node with the query that checks a component, in a shape with or without a path.
pub fn validator_of<'g>(
    graph: &'g ShapesGraph,
    component: &Term,
    has_path: bool,
) -> Option<&'g Term> {
    let own = if has_path { "propertyValidator" } else { "nodeValidator" };
    graph
        .all(component, own)
        .chain(graph.all(component, "validator"))
        .find(|node| graph.has_query(node))
}

/// Whether a value of `sh:targetNode` is a node expression of SHACL 1.2, and not the target itself.
pub fn is_expression(graph: &ShapesGraph, value: &Term) -> bool {
    let is_of_expression = |predicate: &String| {
        predicate == rdf::FIRST.as_str()
            || OF_EXPRESSIONS.iter().any(|namespace| predicate.starts_with(namespace))
    };
    matches!(value, Term::Blank(_))
        && graph.0.get(value).is_some_and(|own| own.keys().any(is_of_expression))
}

impl<'g> Parser<'g> {
    fn parameters(&self, shape: &'g Term) -> impl Iterator<Item = Parameter<'g>> + use<'g> {
        let graph = self.graph;
        let own = graph
            .0
            .get(shape)
            .into_iter()
            .flatten()
            .filter_map(|(predicate, values)| Some((predicate.strip_prefix(SH)?, values)));
        own.flat_map(move |(name, values)| {
            values.iter().map(move |value| Parameter { graph, shape, name, value })
        })
    }

    /// Whether a node is both a shape and a class.
    fn is_own_target(&self, node: &Term) -> bool {
        let is_shape =
            self.graph.is_a(node, &[&format!("{SH}NodeShape"), &format!("{SH}PropertyShape")]);
        (is_shape && self.graph.is_a(node, &[rdfs::CLASS.as_str(), OWL_CLASS]))
            || self.graph.is_a(node, &SHAPE_CLASSES)
    }

    /// The position of a shape that the current one refers to.
    fn shape(&mut self, node: &'g Term) -> Result<ShapeId> {
        if lexical(node).is_some() {
            return Err(self.graph.wrong(node, "a literal is no shape"));
        }
        if let Some(known) = self.positions.get(node) {
            return Ok(*known);
        }
        let own = self.graph.name(node);
        let name =
            if own.starts_with("_:") { self.nodes[self.shapes.all.len()].1.clone() } else { own };
        Ok(self.add_node(node, name))
    }

    fn add_node(&mut self, node: &'g Term, name: String) -> ShapeId {
        self.positions.insert(node, self.nodes.len());
        self.nodes.push((node, name));
        self.nodes.len() - 1
    }

    /// Runs a step. If the shapes are at fault, that becomes an obstacle, and there is no result.
    fn attempt<T>(&mut self, step: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        match step(self) {
            Err(error) if error.is_mistake() => {
                self.shapes.obstacles.push(error.to_string());
                Ok(None)
            }
            outcome => outcome.map(Some),
        }
    }

    fn read_shape(&mut self, node: &'g Term, name: String) -> Result<Shape> {
        let graph = self.graph;
        let mut shape = Shape {
            node: node.clone(),
            name,
            path: None,
            targets: Vec::new(),
            constraints: Vec::new(),
            messages: graph.all(node, "message").cloned().collect(),
            structure: Structure::default(),
        };
        self.pay(1)?;
        if graph.is_on(node, "deactivated") {
            return Ok(shape);
        }

        let path = self.attempt(|this| {
            graph.one(node, "path")?.map(|path| this.path(node, path, 0)).transpose()
        })?;
        let is_path_readable = path.is_some();
        shape.path = path.flatten();
        shape.targets = self.targets(&shape, node)?;
        let severity = self.attempt(|_| graph.one(node, "severity"))?.flatten().cloned();
        let severity = severity.unwrap_or_else(|| sh("Violation"));

        let earlier_obstacles = self.shapes.obstacles.len();
        for parameter in self.parameters(node) {
            self.pay(1)?;
            shape
                .constraints
                .extend(self.attempt(|this| this.constraint(parameter, &severity))?.flatten());
        }
        self.add_sparql_constraints(&mut shape, &severity)?;

        if !is_path_readable {
            shape.constraints.clear();
        }
        if !is_path_readable || self.shapes.obstacles.len() > earlier_obstacles {
            self.weakened.insert(self.shapes.all.len());
        }
        Ok(shape)
    }

    /// Returns the constraint that a parameter states. Returns none if it states no constraint of
    /// SHACL Core, or an annotation deactivates it.
    fn constraint(
        &mut self,
        parameter: Parameter<'g>,
        of_shape: &Term,
    ) -> Result<Option<Constraint>> {
        let annotation = self
            .annotations
            .on(parameter.shape, &[(&[SH, parameter.name].concat(), parameter.value)])?;
        if annotation.is_deactivated {
            return Ok(None);
        }
        let Some((test, expects)) = self.test(parameter)? else { return Ok(None) };

        let (initial, rest) = parameter.name.split_at(1);
        let component = sh(&format!("{}{rest}ConstraintComponent", initial.to_uppercase()));
        let severity = annotation.severity.unwrap_or_else(|| of_shape.clone());
        Ok(Some(Constraint { component, expects, severity, messages: annotation.messages, test }))
    }

    fn targets(&mut self, shape: &Shape, node: &'g Term) -> Result<Vec<ShapeTarget>> {
        let mut targets =
            Vec::from_iter(self.is_own_target(node).then(|| ShapeTarget::Class(TermId::of(node))));
        for parameter in self.parameters(node) {
            targets
                .extend(self.attempt(|this| this.target(shape, parameter))?.into_iter().flatten());
        }

        let listed =
            self.graph.all(node, "targetNode").filter(|own| !is_expression(self.graph, own));
        let listed = listed.map(|own| Ok((TermId::of(own), to_oxrdf(own)?)));
        let listed: BTreeMap<_, _> = listed.collect::<Result<_>>()?;
        targets.extend((!listed.is_empty()).then_some(ShapeTarget::Nodes(listed)));
        Ok(targets)
    }

    fn target(&mut self, shape: &Shape, parameter: Parameter<'g>) -> Result<Vec<ShapeTarget>> {
        Ok(match parameter.name {
            "targetClass" => vec![ShapeTarget::Class(parameter.node()?)],
            "targetSubjectsOf" => {
                vec![ShapeTarget::Having(self.step(parameter.iri()?), Direction::Forward)]
            }
            "targetObjectsOf" => {
                vec![ShapeTarget::Having(self.step(parameter.iri()?), Direction::Backward)]
            }
            "target" => self.query_targets(shape, parameter)?,
            "targetNode"
                if is_expression(self.graph, parameter.value)
                    && self.graph.has_query(parameter.value) =>
            {
                vec![self.select_expression(shape, parameter.value)?]
            }
            "entailment" => return Err(parameter.unsupported()),
            _ => Vec::new(),
        })
    }

    fn path(&mut self, shape: &Term, node: &'g Term, depth: usize) -> Result<Path> {
        let graph = self.graph;
        let wrong = || {
            graph.wrong(
                shape,
                format!("its sh:path is no path of SHACL, or is nested more than {DEPTH_MAX} deep"),
            )
        };
        self.pay(1)?;
        match node {
            _ if depth > DEPTH_MAX => return Err(wrong()),
            Term::Iri(iri) => return Ok(Path::Iri(self.step(NamedNode::new_unchecked(iri)))),
            _ => {}
        }
        let mut parts = |items: Vec<&'g Term>| {
            items.into_iter().map(|item| self.path(shape, item, depth + 1)).collect::<Result<_>>()
        };
        if let Some(items) = graph.list(node) {
            return parts(items).map(Path::Sequence);
        }
        if let Some(list) = graph.one(node, "alternativePath")? {
            return parts(graph.list(list).filter(|items| !items.is_empty()).ok_or_else(wrong)?)
                .map(Path::Alternative);
        }
        let operators = [
            ("inversePath", Path::Reverse as fn(_) -> _),
            ("zeroOrMorePath", Path::ZeroOrMore),
            ("oneOrMorePath", Path::OneOrMore),
            ("zeroOrOnePath", Path::ZeroOrOne),
        ];
        let (inner, operator) = operators
            .iter()
            .find_map(|(name, operator)| Some((graph.all(node, name).next()?, operator)))
            .ok_or_else(wrong)?;
        Ok(operator(self.path(shape, inner, depth + 1)?.into()))
    }

    fn items(&self, parameter: Parameter<'g>) -> Result<Vec<&'g Term>> {
        let items = self
            .graph
            .list(parameter.value)
            .ok_or_else(|| parameter.must_be("a list, such as ( a b )"))?;
        self.pay(items.len()).map(|()| items)
    }

    fn pay(&self, parts: usize) -> Result<()> {
        self.meter.take(parts.saturating_mul(PART_BYTES))?;
        self.meter.spend(parts.saturating_mul(PART_STEPS))
    }

    /// Adds the pattern of a property.
    fn step(&mut self, property: NamedNode) -> NamedNode {
        if !self.shapes.properties.contains_key(&property) {
            let id = TermId::of(&Term::Iri(property.as_str().into()));
            let pattern = self.add_pattern(fact(Name::Iri(property.clone())), &[], Sight::Data);
            self.shapes.properties.insert(property.clone(), Property { id, pattern });
        }
        property
    }

    fn add_filter(&mut self, condition: Expression) -> PatternId {
        let text = condition.to_string();
        if let Some(known) = self.filters.get(&text) {
            return *known;
        }
        let pattern = self.add_pattern(
            Pattern::default().filtered(vec![condition]),
            &[THIS, VALUE],
            Sight::Data,
        );
        self.filters.insert(text, pattern);
        pattern
    }

    fn add_pattern(&mut self, pattern: Pattern, given: &[&str], sight: Sight) -> PatternId {
        let given = given.iter().copied().map(Variable::new_unchecked).collect();
        self.shapes.patterns.push((Parameterized { pattern, given, sight }, self.shapes.all.len()));
        self.shapes.patterns.len() - 1
    }
}

fn fact(predicate: Name) -> Pattern {
    let [subject, object] =
        [THIS, VALUE].map(|name| TermPattern::Variable(Variable::new_unchecked(name)));
    Pattern::Triples(vec![TriplePattern { subject, predicate, object }])
}
