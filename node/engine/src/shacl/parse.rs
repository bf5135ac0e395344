//! Reads the shapes that have targets, and all that they refer to. Ill-formed and recursive ones are refused.

use super::graph::{ShapesGraph, lexical, sh, to_oxrdf};
use super::model::{Constraint, PATH, Shape, Shapes, THIS, Target, Test, VALUE, ValueTest};
use crate::Result;
use crate::compile::prepared::Parameterized;
use crate::meter::Meter;
use beam_sparql::algebra::{Element, Expression, Name, Operator, Path, Pattern, TermPattern, TriplePattern};
use beam_wire::shacl::{SH, shown};
use beam_wire::term::XSD;
use beam_wire::{Term, TermId};
use oxrdf::vocab::{rdf, rdfs};
use oxrdf::{Literal, NamedNode, Variable};
use std::collections::BTreeMap;

/// How deep shapes nest, and paths.
const DEPTH_MAX: usize = 32;
/// The memory and the work of a constraint, a part of a path, or an item of a list.
const PART_BYTES: usize = 512;
const PART_STEPS: usize = 2000;
const OWL_CLASS: &str = "http://www.w3.org/2002/07/owl#Class";
/// The datatypes of XML Schema in which not every text has a value.
const PARSED_DATATYPES: &str = "boolean integer decimal float double long int short byte unsignedLong unsignedInt unsignedShort \
    unsignedByte positiveInteger negativeInteger nonNegativeInteger nonPositiveInteger dateTime date time gYear gYearMonth gMonthDay \
    gMonth gDay duration yearMonthDuration dayTimeDuration";

pub struct Parser<'g> {
    pub graph: &'g ShapesGraph,
    pub meter: &'g Meter<'g>,
    pub shapes: Shapes,
    /// The constraint components that the graph defines.
    pub components: Vec<&'g Term>,
    /// The position of each shape, and how deep others nest in it.
    known: BTreeMap<&'g Term, (usize, usize)>,
    /// The shapes that are being read, with that depth so far.
    open: Vec<(&'g Term, usize)>,
}

/// One value of one property of a shape.
#[derive(Clone, Copy)]
struct Parameter<'g> {
    graph: &'g ShapesGraph,
    shape: &'g Term,
    name: &'g str,
    value: &'g Term,
}

pub fn shapes(triples: impl Iterator<Item = [Term; 3]>, meter: &Meter<'_>) -> Result<Shapes> {
    let graph = &ShapesGraph::of(triples);
    let is_component = |node: &&Term| {
        let is_core = matches!(node, Term::Iri(iri) if iri.starts_with(SH));
        !is_core
            && graph.all(node, "parameter").next().is_some()
            && graph.is_a(node, &[&format!("{SH}ConstraintComponent")])
    };
    let components = graph.0.keys().filter(is_component).collect();
    let mut parser =
        Parser { graph, meter, shapes: Shapes::default(), components, known: BTreeMap::new(), open: Vec::new() };
    parser.add_pattern(fact(Name::Variable(Variable::new_unchecked(PATH))), &[]);
    parser.step(rdf::TYPE.into());
    parser.step(rdfs::SUB_CLASS_OF.into());
    for node in graph.0.keys().filter(|node| !graph.is_on(node, "deactivated")) {
        meter.spend(PART_STEPS)?;
        let targets = parser.targets(node)?;
        if !targets.is_empty() {
            let position = parser.shape(node)?;
            parser.shapes.all[position].targets = targets;
        }
    }
    Ok(parser.shapes)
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
        own.flat_map(move |(name, values)| values.iter().map(move |value| Parameter { graph, shape, name, value }))
    }

    fn targets(&mut self, node: &'g Term) -> Result<Vec<Target>> {
        let (mut targets, mut nodes) = (Vec::new(), Vec::new());
        for parameter in self.parameters(node) {
            match parameter.name {
                "targetNode" => nodes.push(to_oxrdf(parameter.value)?),
                "targetClass" => targets.push(Target::Class(parameter.node()?)),
                "targetSubjectsOf" => targets.push(Target::SubjectsOf(self.step(parameter.iri()?), false)),
                "targetObjectsOf" => targets.push(Target::SubjectsOf(self.step(parameter.iri()?), true)),
                "target" | "entailment" => return Err(parameter.unsupported()),
                _ => {}
            }
        }
        let is_shape = self.graph.is_a(node, &[&format!("{SH}NodeShape"), &format!("{SH}PropertyShape")]);
        if is_shape && self.graph.is_a(node, &[rdfs::CLASS.as_str(), OWL_CLASS]) {
            targets.push(Target::Class(TermId::of(node)));
        }
        targets.extend((!nodes.is_empty()).then_some(Target::Nodes(nodes)));
        Ok(targets)
    }

    fn shape(&mut self, node: &'g Term) -> Result<usize> {
        if self.open.iter().any(|(open, _)| *open == node) {
            return Err(self
                .graph
                .wrong(node, "it refers to itself, which SHACL leaves undefined: use sh:class and a target instead"));
        }
        if self.open.len() + self.known.get(node).map_or(0, |(_, depth)| *depth) > DEPTH_MAX {
            return Err(self.graph.wrong(node, format!("shapes are nested more than {DEPTH_MAX} deep")));
        }
        if !self.known.contains_key(node) {
            self.open.push((node, 0));
            let shape = self.read_shape(node)?;
            let (_, depth) = self.open.pop().expect("it was pushed");
            self.known.insert(node, (self.shapes.all.len(), depth));
            self.shapes.all.push(shape);
        }
        let (position, depth) = self.known[node];
        if let Some((_, outer)) = self.open.last_mut() {
            *outer = (depth + 1).max(*outer);
        }
        Ok(position)
    }

    fn read_shape(&mut self, node: &'g Term) -> Result<Shape> {
        let graph = self.graph;
        if lexical(node).is_some() {
            return Err(graph.wrong(node, "a literal is no shape"));
        }
        let mut shape = Shape {
            node: node.clone(),
            path: graph.one(node, "path")?.map(|path| self.path(node, path, 0)).transpose()?,
            targets: Vec::new(),
            constraints: Vec::new(),
            severity: graph.one(node, "severity")?.cloned().unwrap_or_else(|| sh("Violation")),
            messages: graph.all(node, "message").cloned().collect(),
        };
        if graph.is_on(node, "deactivated") {
            return Ok(shape);
        }
        for parameter in self.parameters(node) {
            self.pay(1)?;
            if let Some((test, expects)) = self.test(parameter)? {
                let (initial, rest) = parameter.name.split_at(1);
                let component = sh(&format!("{}{rest}ConstraintComponent", initial.to_uppercase()));
                shape.constraints.push(Constraint { component, expects, test });
            }
        }
        self.add_sparql_constraints(&mut shape)?;
        Ok(shape)
    }

    /// The test of a parameter, and what it expects. None if it states no constraint.
    fn test(&mut self, parameter: Parameter<'g>) -> Result<Option<(Test, String)>> {
        let Parameter { graph, shape, name, value } = parameter;
        let named = shown(value);
        let needs_path = ["minCount", "maxCount", "uniqueLang", "lessThan", "lessThanOrEquals"].contains(&name);
        if needs_path && graph.one(shape, "path")?.is_none() {
            return Err(graph.wrong(shape, format!("sh:{name} needs an sh:path")));
        }
        Ok(Some(match name {
            "minCount" | "maxCount" => parameter.counted(Vec::new(), "")?,
            "qualifiedMinCount" | "qualifiedMaxCount" => match graph.one(shape, "qualifiedValueShape")? {
                Some(qualified) => parameter
                    .counted(self.qualified(shape, qualified)?, " that conform to its sh:qualifiedValueShape")?,
                None => return Ok(None),
            },
            "hasValue" => (
                Test::Count(1..=1, vec![ValueTest::In([TermId::of(value)].into())]),
                format!("must have the value {named}"),
            ),
            "uniqueLang" if graph.is_on(shape, name) => {
                let language = Element::Bind(Variable::new_unchecked(THIS), call("LANG"));
                let pattern = self.add_pattern(Pattern::Sequence(vec![language]), &[VALUE]);
                (Test::UniqueLanguages(pattern), "must have at most one value in each language".into())
            }
            "equals" => {
                (Test::Equals(Path::Iri(self.step(parameter.iri()?))), format!("must have the same values as {named}"))
            }
            "disjoint" => {
                (Test::Disjoint(Path::Iri(self.step(parameter.iri()?))), format!("must not be a value of {named}, too"))
            }
            "lessThan" | "lessThanOrEquals" => {
                let (operator, words) = comparison(name);
                let filter = self.add_filter(Expression::Compare(operator, [variable(VALUE), variable(THIS)].into()));
                (
                    Test::Less(Path::Iri(self.step(parameter.iri()?)), filter),
                    format!("must be {words} each value of {named}"),
                )
            }
            "property" if graph.one(value, "path")?.is_none() && !graph.is_on(value, "deactivated") => {
                return Err(parameter.must_be("a shape with an sh:path"));
            }
            "property" => (Test::Property(self.shape(value)?), String::new()),
            "closed" if graph.is_on(shape, name) => {
                let ignored = graph.one(shape, "ignoredProperties")?.map(|value| Parameter {
                    name: "ignoredProperties",
                    value,
                    ..parameter
                });
                let ignored = ignored.map(|list| self.items(list)).transpose()?.unwrap_or_default();
                let declared = graph.all(shape, "property").flat_map(|property| graph.all(property, "path"));
                (
                    Test::Closed(declared.chain(ignored).map(TermId::of).collect()),
                    "must not have this property: the shape is closed".into(),
                )
            }
            "js" | "expression" => return Err(parameter.unsupported()),
            _ => return Ok(self.value_test(parameter)?.map(|(test, expects)| (Test::Each(test), expects))),
        }))
    }

    fn value_test(&mut self, parameter: Parameter<'g>) -> Result<Option<(ValueTest, String)>> {
        let named = shown(parameter.value);
        let inner = match parameter.value {
            Term::Blank(_) => format!("of sh:{}", parameter.name),
            _ => named.clone(),
        };
        Ok(Some(match parameter.name {
            "class" => (ValueTest::Class(parameter.node()?), format!("must be an instance of {named}")),
            "in" => {
                let items = self.items(parameter)?;
                (
                    ValueTest::In(items.iter().copied().map(TermId::of).collect()),
                    format!("must be one of {}", listed(&items)),
                )
            }
            "node" => (
                ValueTest::Conforms(1..=1, vec![self.shape(parameter.value)?]),
                format!("must conform to the shape {inner}"),
            ),
            "not" => (
                ValueTest::Conforms(0..=0, vec![self.shape(parameter.value)?]),
                format!("must not conform to the shape {inner}"),
            ),
            name @ ("and" | "or" | "xone") => {
                let shapes =
                    self.items(parameter)?.into_iter().map(|item| self.shape(item)).collect::<Result<Vec<_>>>()?;
                let (range, words) = match name {
                    "and" => (shapes.len()..=shapes.len(), "all"),
                    "or" => (1..=usize::MAX, "at least one"),
                    _ => (1..=1, "exactly one"),
                };
                (ValueTest::Conforms(range, shapes), format!("must conform to {words} of the shapes of sh:{name}"))
            }
            "datatype" => {
                let datatype = parameter.iri()?;
                let is_parsed =
                    PARSED_DATATYPES.split(' ').any(|name| datatype.as_str().strip_prefix(XSD) == Some(name));
                let filter = self.add_filter(Expression::Compare(
                    Operator::Equal,
                    [call("DATATYPE"), Expression::Iri(datatype)].into(),
                ));
                (
                    if is_parsed { ValueTest::Datatype(filter) } else { ValueTest::Filter(filter) },
                    format!("must be a valid {named}"),
                )
            }
            _ => {
                return Ok(self
                    .condition(parameter)?
                    .map(|(condition, expects)| (ValueTest::Filter(self.add_filter(condition)), expects)));
            }
        }))
    }

    /// The tests that the standard defines by an expression of SPARQL.
    fn condition(&mut self, parameter: Parameter<'g>) -> Result<Option<(Expression, String)>> {
        let Parameter { graph, shape, name, value } = parameter;
        let (operator, words) = comparison(name);
        let compared =
            |left| Ok::<_, crate::QueryError>(Expression::Compare(operator, [left, parameter.literal()?].into()));
        let text = lexical(value).unwrap_or_default();
        Ok(Some(match name {
            "minInclusive" | "minExclusive" | "maxInclusive" | "maxExclusive" => {
                (compared(variable(VALUE))?, format!("must be {words} {text:.200}"))
            }
            "minLength" | "maxLength" => (
                compared(Expression::call("STRLEN", vec![call("STR")]))?,
                format!("must have {words} {} characters", parameter.count()?),
            ),
            "pattern" => {
                let flags = Expression::Literal(Literal::from(
                    graph.one(shape, "flags")?.and_then(lexical).unwrap_or_default(),
                ));
                (
                    Expression::call("REGEX", vec![call("STR"), parameter.literal()?, flags]),
                    format!("must match {text:.200}"),
                )
            }
            "languageIn" => {
                let ranges = self.items(parameter)?;
                let matches = |value: &&'g Term| {
                    Ok(Expression::call("LANGMATCHES", vec![call("LANG"), Parameter { value, ..parameter }.literal()?]))
                };
                (
                    any(ranges.iter().map(matches).collect::<Result<_>>()?),
                    format!("must have one of the languages {}", listed(&ranges)),
                )
            }
            "nodeKind" => {
                let kind = |name| match name {
                    "IRI" => Ok((call("isIRI"), "an IRI")),
                    "BlankNode" => Ok((call("isBLANK"), "a blank node")),
                    "Literal" => Ok((call("isLITERAL"), "a literal")),
                    _ => Err(parameter.must_be("a kind of node, such as sh:IRI")),
                };
                let iri = parameter.iri()?;
                let (tests, words): (_, Vec<_>) =
                    iri.as_str().trim_start_matches(SH).split("Or").map(kind).collect::<Result<_>>()?;
                (any(tests), format!("must be {}", words.join(" or ")))
            }
            _ => return Ok(None),
        }))
    }

    /// With `sh:qualifiedValueShapesDisjoint`, a value that conforms to the shape of a sibling does not count.
    fn qualified(&mut self, shape: &Term, qualified: &'g Term) -> Result<Vec<ValueTest>> {
        let graph = self.graph;
        let mut tests = vec![ValueTest::Conforms(1..=1, vec![self.shape(qualified)?])];
        if graph.is_on(shape, "qualifiedValueShapesDisjoint") {
            self.meter.spend(PART_STEPS * graph.0.len())?;
            let parents = graph.0.keys().filter(|parent| graph.all(parent, "property").any(|own| own == shape));
            let siblings = parents
                .flat_map(|parent| graph.all(parent, "property"))
                .flat_map(|own| graph.all(own, "qualifiedValueShape"));
            let others = siblings.filter(|own| *own != qualified).map(|own| self.shape(own)).collect::<Result<_>>()?;
            tests.push(ValueTest::Conforms(0..=0, others));
        }
        Ok(tests)
    }

    fn path(&mut self, shape: &Term, node: &'g Term, depth: usize) -> Result<Path> {
        let graph = self.graph;
        let wrong =
            || graph.wrong(shape, format!("its sh:path is no path of SHACL, or is nested more than {DEPTH_MAX} deep"));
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
            return parts(graph.list(list).filter(|items| !items.is_empty()).ok_or_else(wrong)?).map(Path::Alternative);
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
        let items = self.graph.list(parameter.value).ok_or_else(|| parameter.must_be("a list, such as ( a b )"))?;
        self.pay(items.len()).map(|()| items)
    }

    pub fn pay(&self, parts: usize) -> Result<()> {
        self.meter.take(parts.saturating_mul(PART_BYTES))?;
        self.meter.spend(parts.saturating_mul(PART_STEPS))
    }

    /// Adds the pattern of a property.
    fn step(&mut self, property: NamedNode) -> NamedNode {
        if !self.shapes.steps.contains_key(&property) {
            let pattern = self.add_pattern(fact(Name::Iri(property.clone())), &[]);
            self.shapes.steps.insert(property.clone(), (TermId::of(&Term::Iri(property.as_str().into())), pattern));
        }
        property
    }

    fn add_filter(&mut self, condition: Expression) -> usize {
        self.add_pattern(Pattern::default().filtered(vec![condition]), &[THIS, VALUE])
    }

    pub fn add_pattern(&mut self, pattern: Pattern, given: &[&str]) -> usize {
        self.shapes
            .patterns
            .push(Parameterized { pattern, given: given.iter().copied().map(Variable::new_unchecked).collect() });
        self.shapes.patterns.len() - 1
    }
}

impl Parameter<'_> {
    fn must_be(self, what: &str) -> crate::QueryError {
        self.graph.wrong(self.shape, format!("its sh:{} must be {what}, not {}", self.name, shown(self.value)))
    }

    fn unsupported(self) -> crate::QueryError {
        self.graph.wrong(
            self.shape,
            format!("sh:{} is not supported: use SHACL Core or sh:sparql, or deactivate the shape", self.name),
        )
    }

    fn iri(self) -> Result<NamedNode> {
        if let Term::Iri(iri) = self.value { Ok(NamedNode::new_unchecked(iri)) } else { Err(self.must_be("an IRI")) }
    }

    fn node(self) -> Result<TermId> {
        if lexical(self.value).is_none() { Ok(TermId::of(self.value)) } else { Err(self.must_be("an IRI")) }
    }

    fn literal(self) -> Result<Expression> {
        Literal::try_from(to_oxrdf(self.value)?).map(Expression::Literal).map_err(|_| self.must_be("a literal"))
    }

    fn count(self) -> Result<usize> {
        let is_number = matches!(self.value, Term::Literal { datatype, .. } if !datatype.ends_with("#string"));
        lexical(self.value)
            .filter(|_| is_number)
            .and_then(|text| text.parse().ok())
            .ok_or_else(|| self.must_be("a whole number of 0 or more"))
    }

    fn counted(self, tests: Vec<ValueTest>, which: &str) -> Result<(Test, String)> {
        let count = self.count()?;
        let (operator, words) = comparison(self.name);
        let range = if operator == Operator::LessOrEqual { 0..=count } else { count..=usize::MAX };
        Ok((Test::Count(range, tests), format!("the number of values{which} must be {words} {count}")))
    }
}

/// How a value must compare with the parameter of this name.
fn comparison(name: &str) -> (Operator, &'static str) {
    match name {
        "minExclusive" => (Operator::Greater, "greater than"),
        "maxExclusive" | "lessThan" => (Operator::Less, "less than"),
        "minInclusive" | "minLength" | "minCount" | "qualifiedMinCount" => (Operator::GreaterOrEqual, "at least"),
        _ => (Operator::LessOrEqual, "at most"),
    }
}

fn fact(predicate: Name) -> Pattern {
    let [subject, object] = [THIS, VALUE].map(|name| TermPattern::Variable(Variable::new_unchecked(name)));
    Pattern::Triples(vec![TriplePattern { subject, predicate, object }])
}

fn variable(name: &str) -> Expression {
    Expression::Variable(Variable::new_unchecked(name))
}

/// A function of `?value`.
fn call(keyword: &str) -> Expression {
    Expression::call(keyword, vec![variable(VALUE)])
}

fn any(mut conditions: Vec<Expression>) -> Expression {
    if conditions.len() > 1 {
        Expression::Or(conditions)
    } else {
        conditions.pop().unwrap_or(Expression::Literal(false.into()))
    }
}

fn listed(items: &[&Term]) -> String {
    const SHOWN: usize = 8;
    let more = (items.len() > SHOWN).then(|| "…".into());
    Vec::from_iter(items.iter().copied().take(SHOWN).map(shown).chain(more)).join(", ")
}
